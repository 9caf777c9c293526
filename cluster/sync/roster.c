/* cluster/sync/roster.c - the rules on rosters, and their text. */
#include "cluster/sync/roster.h"

#include "cluster/formats/text.h"
#include "proto/base/assert.h"
#include "proto/base/fields.h"

bool
sync_set_has(const struct sync_set *set, const struct node_id *id)
{
	for (uint32_t i = 0; i < set->count; i++)
		if (node_id_equal(&set->ids[i], id))
			return true;
	return false;
}

void
sync_set_add(struct sync_set *set, const struct node_id *id)
{
	ASSERT(set->count < SYNC_SET_MAX);
	set->ids[set->count++] = *id;
}

struct sync_set
sync_set_without(const struct sync_set *set, const struct node_id *id)
{
	struct sync_set rest = {0};
	for (uint32_t i = 0; i < set->count; i++)
		if (!node_id_equal(&set->ids[i], id))
			sync_set_add(&rest, &set->ids[i]);
	return rest;
}

bool
sync_set_equal(const struct sync_set *a, const struct sync_set *b)
{
	for (uint32_t i = 0; i < a->count; i++)
		if (!sync_set_has(b, &a->ids[i]))
			return false;
	return a->count == b->count;
}

bool
sync_is_ahead(struct sync_position a, struct sync_position b)
{
	return a.epoch != b.epoch ? a.epoch > b.epoch : a.offset > b.offset;
}

bool
roster_equal(const struct roster *a, const struct roster *b)
{
	return a->exists == b->exists && a->since.epoch == b->since.epoch &&
	       a->since.offset == b->since.offset && a->pending == b->pending &&
	       a->tiebreak.number == b->tiebreak.number &&
	       node_id_equal(&a->primary, &b->primary) &&
	       sync_set_equal(&a->members, &b->members) && sync_set_equal(&a->set, &b->set);
}

bool
roster_names(const struct roster *roster, const struct node_id *id)
{
	return node_id_equal(&roster->primary, id) || sync_set_has(&roster->members, id);
}

/* Within an epoch, a saved roster that is ahead of a whole node is left from a shard that began
 * afresh. */
bool
roster_replaces(const struct roster *roster, const struct roster *saved, bool whole)
{
	if (!roster->exists || roster_equal(roster, saved))
		return false;
	return !saved->exists || sync_is_ahead(roster->since, saved->since) ||
	       (whole && roster->since.epoch == saved->since.epoch);
}

/* ---- elections (RULES.md "Election by consent") ---- */

struct group {
	const struct witness *const *at;
	uint32_t count;
};

static bool
has(struct group group, const struct node_id *id, bool whole)
{
	for (uint32_t i = 0; i < group.count; i++)
		if (node_id_equal(&group.at[i]->id, id) && (group.at[i]->whole || !whole))
			return true;
	return false;
}

static uint32_t
count_in(struct group group, const struct sync_set *set, bool whole)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < set->count; i++)
		count += has(group, &set->ids[i], whole);
	return count;
}

static const struct roster *
greatest_saved_roster(struct group group)
{
	const struct roster *greatest = &group.at[0]->saved_roster;
	for (uint32_t i = 1; i < group.count; i++) {
		const struct roster *saved = &group.at[i]->saved_roster;
		if (saved->exists &&
		    (!greatest->exists || sync_is_ahead(saved->since, greatest->since)))
			greatest = saved;
	}
	return greatest;
}

static uint32_t
votes(struct group group, const struct roster *roster)
{
	return has(group, &roster->primary, false) + count_in(group, &roster->members, false);
}

/* Nothing is committed without the only replica, so it is a quorum by itself. A tiebreak gives that
 * right to its winner instead. The primary cannot use a pending one, because the replica may still
 * go by the roster before it. */
static bool
is_quorum(struct group group, const struct roster *roster)
{
	bool alone = sync_set_without(&roster->members, &group.at[0]->id).count == 0;
	if (roster->tiebreak.number != 0)
		alone = group.at[0]->tiebreak_won == roster->tiebreak.number;
	if (roster->pending && count_in(group, &roster->set, false) == 0)
		return false;
	return alone || votes(group, roster) >= 2;
}

/* A primary that lacks its own roster's record has started from an old copy of its files. */
static bool
has_whole_primary(struct group group, const struct roster *roster)
{
	for (uint32_t i = 0; i < group.count; i++)
		if (node_id_equal(&group.at[i]->id, &roster->primary))
			return group.at[i]->whole &&
			       !sync_is_ahead(roster->since, group.at[i]->position);
	return false;
}

static bool
has_all_commits(struct group group, const struct roster *roster)
{
	const struct sync_set *set = &roster->set;
	return has_whole_primary(group, roster) ||
	       (set->count > 0 && count_in(group, set, true) == set->count);
}

static enum roster_verdict
judge(struct group group, const struct roster *roster)
{
	const struct witness *asker = group.at[0];
	bool has_record = !sync_is_ahead(roster->since, asker->position);
	if (!roster->exists || !roster_names(roster, &asker->id))
		return ROSTER_DENIED;
	if (has_record && is_quorum(group, roster) && has_all_commits(group, roster))
		return ROSTER_PROOF;
	bool all = votes(group, roster) == roster->members.count + 1;
	return all && (roster->members.count > 0 || has_record) ? ROSTER_CENSUS : ROSTER_DENIED;
}

/* A winner keeps the old members, and adds those that consented to the set. One that wins alone has
 * no members. */
static struct roster
first_roster(struct group group, const struct roster *old)
{
	const struct node_id *asker = &group.at[0]->id;
	struct roster first = {.exists = true, .primary = *asker};
	if (votes(group, old) < 2)
		return first;
	first.members = sync_set_without(&old->members, asker);
	if (!node_id_equal(&old->primary, asker))
		sync_set_add(&first.members, &old->primary);
	first.tiebreak = old->tiebreak;
	first.pending = old->pending && !sync_set_has(&old->set, asker);
	for (uint32_t i = 0; i < first.members.count; i++) {
		const struct node_id *id = &first.members.ids[i];
		if (sync_set_has(&old->set, id) || (!first.pending && has(group, id, false)))
			sync_set_add(&first.set, id);
	}
	return first;
}

/* A third node's saved roster may be ahead of a pair that has a proof. */
enum roster_verdict
roster_judge(const struct witness *const *witnesses, uint32_t count, struct roster *first)
{
	struct group group = {witnesses, count};
	enum roster_verdict verdict = judge(group, greatest_saved_roster(group));
	for (uint32_t i = 1; i < count && verdict != ROSTER_PROOF; i++) {
		struct group pair = {(const struct witness *const[]){witnesses[0], witnesses[i]},
				     2};
		if (judge(pair, greatest_saved_roster(pair)) == ROSTER_PROOF) {
			*first = first_roster(pair, greatest_saved_roster(pair));
			return ROSTER_PROOF;
		}
	}
	if (verdict != ROSTER_DENIED)
		*first = first_roster(group, greatest_saved_roster(group));
	return verdict;
}

/* ---- changes (RULES.md "Roster change") ---- */

static bool
change_set(struct roster *roster, const struct roster_links *links)
{
	for (uint32_t i = 0; i < roster->members.count && roster->members.count > 1; i++) {
		const struct node_id *id = &roster->members.ids[i];
		const struct node_id *other = &roster->members.ids[1 - i];
		if (!sync_set_has(&roster->set, id) && sync_set_has(&links->keep_up, id)) {
			roster->set = roster->members; /* the other is in it */
			return true;
		}
		if (roster->set.count > 1 && sync_set_has(&links->lag, id) &&
		    sync_set_has(&links->keep_up, other)) {
			roster->set = sync_set_without(&roster->set, id);
			return true;
		}
	}
	return false;
}

static bool
must_go(const struct roster_links *links, const struct node_id *id)
{
	return sync_set_has(&links->leave, id) ||
	       (sync_set_has(&links->lag, id) && links->spare != NULL);
}

static bool
drop_member(struct roster *roster, const struct roster_links *links)
{
	for (uint32_t i = 0; i < SYNC_SET_MAX; i++) {
		const struct node_id *id = &roster->members.ids[i];
		const struct node_id *other = &roster->members.ids[1 - i];
		if (must_go(links, id) && sync_set_has(&links->keep_up, other) &&
		    (links->spare != NULL || !sync_set_has(&links->leave, other))) {
			roster->members = roster->set = sync_set_without(&roster->members, id);
			return true;
		}
	}
	return false;
}

static bool
add_member(struct roster *roster, const struct roster_links *links)
{
	if (links->spare == NULL || links->keep_up.count < roster->members.count ||
	    (roster->members.count == 0 && links->tiebreaks.is_coming))
		return false;
	roster->pending = roster->members.count > 0;
	roster->tiebreak = roster->pending ? (struct tiebreak){0} : links->tiebreaks.wanted;
	sync_set_add(&roster->members, links->spare);
	if (!roster->pending)
		roster->set = roster->members;
	return true;
}

static bool
change_tiebreak(struct roster *roster, const struct roster_links *links)
{
	const struct tiebreak_orders *orders = &links->tiebreaks;
	if (links->keep_up.count == 0 || orders->is_coming ||
	    orders->wanted.number == roster->tiebreak.number)
		return false;
	roster->tiebreak = orders->wanted;
	roster->pending = orders->wanted.number != 0;
	return true;
}

bool
roster_change(struct roster *roster, const struct roster_links *links)
{
	uint64_t won = links->tiebreaks.won;
	if (won != 0 && won == roster->tiebreak.number && !roster->pending) {
		*roster = (struct roster){
			.exists = true, .since = roster->since, .primary = roster->primary};
		return true;
	}
	if (!links->committed)
		return !roster->pending && change_set(roster, links);
	if (roster->pending) {
		roster->pending = false;
		roster->set = roster->members;
		return true;
	}
	if (roster->members.count < SYNC_SET_MAX)
		return add_member(roster, links) || change_tiebreak(roster, links);
	return drop_member(roster, links) || change_set(roster, links);
}

/* ---- text ---- */

size_t
roster_format(const struct roster *roster, uint8_t text[ROSTER_TEXT_MAX])
{
	struct text_writer t = text_buffer(text, ROSTER_TEXT_MAX);
	text_word(&t, "2,");
	text_number(&t, roster->since.epoch);
	text_word(&t, ",");
	text_number(&t, roster->since.offset);
	text_word(&t, ",");
	text_id(&t, &roster->primary);
	for (uint32_t i = 0; i < roster->members.count; i++) {
		const struct node_id *id = &roster->members.ids[i];
		text_word(&t, sync_set_has(&roster->set, id) ? ",+"
			      : roster->pending              ? ",?"
							     : ",-");
		text_id(&t, id);
	}
	if (roster->tiebreak.number != 0) {
		text_word(&t, roster->pending ? ",!" : ",@");
		text_id(&t, &roster->tiebreak.arbiter);
		text_word(&t, ":");
		text_number(&t, roster->tiebreak.number);
	}
	ASSERT(t.len <= ROSTER_TEXT_MAX);
	return t.len;
}

static bool
take_member(struct span field, struct roster *roster)
{
	struct node_id id;
	if (field.len == 0 || !node_id_parse((struct span){field.at + 1, field.len - 1}, &id) ||
	    roster->members.count == SYNC_SET_MAX || roster_names(roster, &id))
		return false;
	sync_set_add(&roster->members, &id);
	if (field.at[0] == '+')
		sync_set_add(&roster->set, &id);
	roster->pending |= field.at[0] == '?';
	return field.at[0] == '+' || field.at[0] == '-' || field.at[0] == '?';
}

static bool
take_tiebreak(struct span text, struct roster *roster)
{
	struct tiebreak *tiebreak = &roster->tiebreak;
	struct span rest = {text.at + 1, text.len - 1};
	roster->pending = text.at[0] == '!';
	return roster->members.count == 1 &&
	       node_id_parse(field_next(&rest, ":"), &tiebreak->arbiter) &&
	       field_number(rest, INT64_MAX, &tiebreak->number) && tiebreak->number != 0;
}

static bool
parse(struct span text, bool is_stored, struct roster *roster)
{
	struct span version = field_next(&text, ",");
	struct roster read = {.exists = true};
	bool is_first_form = is_stored && span_equal(version, SPAN("1"));
	if ((!is_first_form && !span_equal(version, SPAN("2"))) ||
	    !field_number(field_next(&text, ","), INT64_MAX, &read.since.epoch) ||
	    !field_number(field_next(&text, ","), INT64_MAX, &read.since.offset))
		return false;
	struct span primary = field_next(&text, ",");
	if (!(is_first_form && span_equal(primary, SPAN("*"))) &&
	    !node_id_parse(primary, &read.primary))
		return false;
	while (text.len > 0 && text.at[0] != '@' && text.at[0] != '!')
		if (!take_member(field_next(&text, ","), &read))
			return false;
	if (text.len > 0 && !take_tiebreak(text, &read))
		return false;
	if (read.members.count > 0 && read.set.count == 0)
		return false;
	*roster = read;
	return true;
}

bool
roster_parse(struct span text, struct roster *roster)
{
	return parse(text, false, roster);
}

bool
roster_parse_stored(struct span text, struct roster *roster)
{
	return parse(text, true, roster);
}
