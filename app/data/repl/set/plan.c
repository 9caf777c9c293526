/* app/data/repl/set/plan.c - each check returns what it finds in the way, or SET_WAIT_NONE. */
#include "app/data/repl/set/plan.h"

#include <stdio.h>
#include <string.h>

#define NOBODY SET_MEMBERS

static const struct {
	const char *name;
	bool names_member; /* the text follows that member's address */
	const char *text;
} waits[SET_WAIT_COUNT] = {
	/* clang-format off */
	[SET_WAIT_NONE] = {"none", false, "nothing is in the way"},
	[SET_WAIT_INIT] = {"init", false,
		"all three nodes are new. Send CLUSTER INIT to the one that has keys, or else to "
		"any. If the set has existed before, check dir and the volumes instead"},
	[SET_WAIT_LOAD] = {"load", true, "is still loading its files"},
	[SET_WAIT_ANSWER] = {"answer", true, "does not answer. Start it, or correct replica-set"},
	[SET_WAIT_LOGIN] = {"login", true,
		"refuses AUTH or INFO. Give all three nodes the same requirepass, or a masteruser "
		"who may run INFO"},
	[SET_WAIT_SAME_NAME] = {"same_name", true,
		"is not in a set of this name. Unless it is still copying the keys of an older "
		"server, correct replica-set, here or there"},
	[SET_WAIT_SAME_LIST] = {"same_list", true,
		"lists other addresses. Give all nodes the same replica-set"},
	[SET_WAIT_OWN_ADDRESS] = {"own_address", false,
		"none of the three addresses is this node's. Correct replica-set"},
	[SET_WAIT_OWN_ID] = {"own_id", true,
		"has the same node ID as another listed address. List each node once, and do not "
		"copy nodes.conf"},
	[SET_WAIT_EMPTY_NODE] = {"empty_node", true,
		"has data. Send CLUSTER INIT to the node whose data the set is to keep. The other "
		"two must have none"},
	[SET_WAIT_EMPTY_FOLDER] = {"empty_folder", false,
		"the set exists, and joining it would delete this node's data. Stop this node, and "
		"move its files away"},
	[SET_WAIT_OTHER_INIT] = {"other_init", true, "has received CLUSTER INIT, and is founding the set"},
	[SET_WAIT_ONE_SET_ID] = {"one_history", true,
		"has another history of the set, as after a second CLUSTER INIT. Stop the node with "
		"the wrong one, and move its files away"},
	[SET_WAIT_PRIMARY] = {"primary", true,
		"is a member of the set, whose primary does not answer. If both other members are "
		"lost, send CLUSTER FAILOVER TAKEOVER there"},
	[SET_WAIT_JOIN] = {"join", true, "is a member of the set, and this node is joining it"},
	/* clang-format on */
};

const char *
set_wait_name(enum set_wait wait)
{
	return waits[wait].name;
}

const char *
set_plan_text(const struct set_survey *survey, struct set_plan plan, char text[SET_PLAN_TEXT_MAX])
{
	char address[SET_ADDRESS_MAX] = "";
	if (waits[plan.wait].names_member)
		set_address_text(&survey->own.set.members[plan.member], address);
	snprintf(text, SET_PLAN_TEXT_MAX, "%s%s%s", address, *address != '\0' ? " " : "",
		 waits[plan.wait].text);
	return text;
}

/* ---- the listed nodes ---- */

static unsigned
own_place(const struct set_survey *s)
{
	unsigned i = 0;
	while (i < SET_MEMBERS && s->listed[i].answer != ANSWER_OURSELVES)
		i++;
	return i;
}

/* Returns the report of a listed node, or NULL unless it has our set's name. */
static const struct set_report *
report_of(const struct set_survey *s, unsigned member)
{
	const struct set_finding *f = &s->listed[member];
	if (f->answer == ANSWER_OURSELVES)
		return &s->own;
	bool is_ours =
		f->answer == ANSWER_REPORT && strcmp(f->report.set.name, s->own.set.name) == 0;
	return is_ours ? &f->report : NULL;
}

static bool
has_set_id(const struct set_report *report)
{
	return report != NULL && !node_id_is_nobody(&report->set_id);
}

static bool
lists_us(const struct set_survey *s, const struct set_report *report)
{
	unsigned own = own_place(s);
	return own != NOBODY && replica_set_lists(&report->set, &s->own.set.members[own]);
}

/* Returns the other node that is a primary in the latest term, or NOBODY. It need not serve: a
 * founder does not before the first node has joined. */
static unsigned
find_primary(const struct set_survey *s)
{
	unsigned best = NOBODY;
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		const struct set_report *r = report_of(s, i);
		if (r != &s->own && has_set_id(r) &&
		    (r->state == SET_PRIMARY || r->state == SET_WAITING) &&
		    (best == NOBODY || r->term > report_of(s, best)->term))
			best = i;
	}
	return best;
}

/* ---- checks ---- */

static bool
is_listed_before(const struct set_survey *s, unsigned member, const struct node_id *id)
{
	for (unsigned i = 0; i < member; i++) {
		const struct set_report *r = report_of(s, i);
		if (r != NULL && node_id_equal(&r->node, id))
			return true;
	}
	return false;
}

static struct set_plan
check_pairs(const struct set_survey *s)
{
	const struct set_report *first = has_set_id(&s->own) ? &s->own : NULL;
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		const struct set_report *r = report_of(s, i);
		if (r != NULL && is_listed_before(s, i, &r->node))
			return (struct set_plan){SET_WAIT_OWN_ID, i};
		if (!has_set_id(r))
			continue;
		if (first != NULL && !node_id_equal(&first->set_id, &r->set_id))
			return (struct set_plan){SET_WAIT_ONE_SET_ID, i};
		first = r;
	}
	return (struct set_plan){SET_WAIT_NONE, 0};
}

static enum set_wait
check_answer(const struct set_survey *s, unsigned member)
{
	if (s->listed[member].answer == ANSWER_MISSING)
		return SET_WAIT_ANSWER;
	if (s->listed[member].answer == ANSWER_REFUSED)
		return SET_WAIT_LOGIN;
	return report_of(s, member) == NULL ? SET_WAIT_SAME_NAME : SET_WAIT_NONE;
}

static enum set_wait
check_set_id(const struct set_survey *s, unsigned member)
{
	const struct set_report *r = report_of(s, member);
	if (r == &s->own || !has_set_id(r))
		return SET_WAIT_NONE;
	return lists_us(s, r) ? SET_WAIT_PRIMARY : SET_WAIT_SAME_LIST;
}

static enum set_wait
check_founder(const struct set_survey *s, unsigned member)
{
	const struct set_report *r = report_of(s, member);
	if (!replica_set_same_members(&r->set, &s->own.set))
		return SET_WAIT_SAME_LIST;
	if (has_set_id(r)) /* this node has met a primary, which is gone */
		return SET_WAIT_ONE_SET_ID;
	if (r != &s->own && r->is_founding)
		return SET_WAIT_OTHER_INIT;
	if (r->state != SET_NEW)
		return SET_WAIT_LOAD;
	return r != &s->own && r->has_data ? SET_WAIT_EMPTY_NODE : SET_WAIT_NONE;
}

static struct set_plan
check_each(const struct set_survey *s, enum set_wait (*check)(const struct set_survey *, unsigned))
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (check(s, i) != SET_WAIT_NONE)
			return (struct set_plan){check(s, i), i};
	return (struct set_plan){SET_WAIT_NONE, 0};
}

/* ---- plans ---- */

static struct set_plan
plan_join(const struct set_survey *s, unsigned primary)
{
	if (!lists_us(s, report_of(s, primary)))
		return (struct set_plan){SET_WAIT_SAME_LIST, primary};
	if (s->own.state != SET_NEW)
		return (struct set_plan){SET_WAIT_LOAD, own_place(s)};
	return (struct set_plan){s->own.has_data ? SET_WAIT_EMPTY_FOLDER : SET_WAIT_JOIN, primary};
}

static struct set_plan
plan_founding(const struct set_survey *s)
{
	struct set_plan plan = check_each(s, check_set_id);
	if (plan.wait == SET_WAIT_NONE)
		plan = check_each(s, check_answer);
	if (plan.wait == SET_WAIT_NONE)
		plan = check_each(s, check_founder);
	return plan.wait != SET_WAIT_NONE ? plan : (struct set_plan){SET_WAIT_INIT, 0};
}

/* A node recognises itself by its INFO, so an address that has refused INFO may be ours. */
static struct set_plan
plan_without_place(const struct set_survey *s)
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (s->listed[i].answer == ANSWER_REFUSED)
			return (struct set_plan){SET_WAIT_LOGIN, i};
	return (struct set_plan){SET_WAIT_OWN_ADDRESS, 0};
}

struct set_plan
set_plan_new(const struct set_survey *survey)
{
	if (own_place(survey) == NOBODY)
		return plan_without_place(survey);
	struct set_plan plan = check_pairs(survey);
	if (plan.wait != SET_WAIT_NONE)
		return plan;
	unsigned primary = find_primary(survey);
	return primary != NOBODY ? plan_join(survey, primary) : plan_founding(survey);
}

/* A later term than that of a set which serves is one that a TAKEOVER has given up. It would
 * replace the primary, and the writes since then. */
static enum set_wait
check_host(const struct set_survey *s, unsigned member)
{
	const struct set_report *r = report_of(s, member);
	if (r == &s->own || s->listed[member].answer == ANSWER_MISSING)
		return SET_WAIT_NONE;
	if (r == NULL)
		return check_answer(s, member);
	if (!lists_us(s, r))
		return SET_WAIT_SAME_LIST;
	if (!has_set_id(r))
		return SET_WAIT_NONE;
	return s->own.term > r->term && r->state != SET_WAITING ? SET_WAIT_ONE_SET_ID
								: SET_WAIT_JOIN;
}

struct set_plan
set_plan_forgotten(const struct set_survey *survey)
{
	struct set_plan plan = check_pairs(survey);
	return plan.wait != SET_WAIT_NONE ? plan : check_each(survey, check_host);
}
