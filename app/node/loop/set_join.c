/* app/node/loop/set_join.c - a command that fails is not followed up, because the next survey leads
 * to it again. */
#include "app/node/loop/set_join.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/data/repl/repl.h"
#include "app/db/config/set_settings.h"
#include "app/node/cluster/cluster_node.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/resolver.h"
#include "cluster/core/view.h"
#include "cluster/sync/witness.h"
#include "proto/base/elapsed.h"

#define LOOK_US      200000 /* between two looks at the view, and two surveys */
#define FORGOTTEN_MS 2000   /* a node that runs and knows us has dialled us by then */

/* ---- the view ---- */

struct named_member {           /* the other node that announces a listed name */
	uint32_t node;          /* 0: there is none, or others dial it by name anyway */
	struct address address; /* none: another node has answered there */
	bool is_linked;
};

struct look {
	const struct set_join *join;
	const struct node_id *wanted; /* may be NULL */
	bool knows_wanted, is_new;
	bool was_released;       /* the roster no longer names the replaced node */
	struct node_id replaced; /* a node that has lost its address to another; nobody: none */
	uint64_t forgetters;     /* as surveyor.whom */
	struct named_member named[SET_MEMBERS];
};

/* A guarded bus closes the link of a node that it does not know, after it has shown its own ID. One
 * without a password leaves the link open, and answers. A slow or loading node does neither. */
static bool
has_forgotten_us(const struct cluster *c, const struct node *n, const struct config *config)
{
	bool is_there = (n->linked_ms != 0 && elapsed(n->linked_ms, c->now_ms) < FORGOTTEN_MS) ||
			(n->out_up && config_primary_password(config).len == 0);
	return is_there && (!n->out_up || n->pong_on_out) && n->in == 0 &&
	       elapsed(n->in_lost_ms, c->now_ms) > FORGOTTEN_MS;
}

/* A name that has got a new member also has the old one, until that is forgotten. */
static void
note_name(struct look *look, const struct node *n, uint32_t index)
{
	struct named_member found = {
		.node = index,
		.is_linked = n->out_up || (n->in != 0 && !node_has(n, NODE_PFAIL | NODE_FAIL))};
	bool is_lost = node_has(n, NODE_NOADDR);
	if (!is_lost && !address_parse(span_of(n->ip), &found.address))
		return;
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		const struct set_address *listed = &look->join->config->replica_set.members[i];
		bool has_port = is_lost || listed->port == n->port || listed->port == n->pport;
		if (has_port && strcasecmp(listed->host, n->hostname) == 0 &&
		    (look->named[i].node == 0 || !look->named[i].is_linked))
			look->named[i] = found;
	}
}

static void
inspect(void *owner, const struct cluster *c, uint64_t)
{
	struct look *look = owner;
	look->is_new = node_is_primary(&c->nodes[0]) && !node_votes(&c->nodes[0]);
	look->knows_wanted = look->wanted != NULL && view_find(c, look->wanted) != NODE_NONE;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || node_has(n, NODE_HANDSHAKE))
			continue;
		note_name(look, n, i);
		if (node_has(n, NODE_NOADDR))
			look->replaced = n->id;
		else if (i < SURVEY_PEERS_MAX && has_forgotten_us(c, n, look->join->config))
			look->forgetters |= UINT64_C(1) << i;
	}
	const struct roster *roster = witness_roster(c);
	look->was_released = roster->exists && !roster_names(roster, &look->replaced);
}

static struct look
look_at_view(const struct set_join *join, const struct node_id *wanted)
{
	struct look look = {.join = join, .wanted = wanted};
	cluster_node_inspect(join->cluster, inspect, &look);
	return look;
}

/* ---- commands ---- */

static void
run(const struct set_join *join, const struct span *argv, uint32_t argc)
{
	static const uint32_t no_keys[SLOT_COUNT]; /* for REPLICATE; the plan has checked that */
	struct resp_writer nowhere = {.sink = &call_nowhere, .protocol = 2};
	struct cluster_call call = {.argv = argv, .argc = argc};
	if (cluster_node_wants_keys(join->cluster, argv, argc) != CLUSTER_NODE_NO_KEYS)
		call.slot_keys = no_keys;
	cluster_node_command(join->cluster, &call, &nowhere);
}

static void
run_on_node(const struct set_join *join, struct span subcommand, const struct node_id *id)
{
	run(join, (struct span[]){SPAN("CLUSTER"), subcommand, {id->bytes, NODE_ID_LEN}}, 3);
}

static void
meet(const struct set_join *join, const struct set_finding *finding, uint16_t client_port)
{
	char ip[ADDRESS_TEXT_MAX], port[sizeof("65535")], bus_port[sizeof("65535")];
	snprintf(port, sizeof(port), "%u", client_port);
	snprintf(bus_port, sizeof(bus_port), "%u", finding->report.bus_port);
	const struct span argv[] = {SPAN("CLUSTER"), SPAN("MEET"),
				    span_of(address_text(finding->address, ip)), span_of(port),
				    span_of(bus_port)};
	run(join, argv, 5);
}

/* Returns whether it has given the member a new address. Each is tried only once, so that a member
 * at whose address another node answers stays without one, and is forgotten. */
static bool
follow_name(struct set_join *join, unsigned place, const struct named_member *member)
{
	const struct set_address *listed = &join->config->replica_set.members[place];
	struct address found;
	char ip[ADDRESS_TEXT_MAX];
	if (member->is_linked)
		join->tried[place] = member->address;
	if (member->node == 0 || member->is_linked ||
	    resolver_lookup(span_of(listed->host), &found) != RESOLVE_DONE ||
	    address_equal(found, join->tried[place]))
		return false;
	join->tried[place] = found;
	if (address_equal(found, member->address))
		return false;
	log_notice("Looking for the member %s at %s", listed->host, address_text(found, ip));
	cluster_node_moved(join->cluster, member->node, ip, listed->port);
	return true;
}

/* ---- surveys ---- */

static struct surveyor *
surveyor_of(const struct set_join *join)
{
	return &join->repl->set.surveyor;
}

static void
ask_survey(struct set_join *join, uint64_t whom)
{
	join->surveys_asked++;
	surveyor_of(join)->whom = whom;
	atomic_store(&surveyor_of(join)->stage, SURVEY_ASKED);
	idle_wake(&join->repl->idles[0]);
}

static void
adopt_plan(struct set_join *join, const struct set_survey *survey, struct set_plan plan)
{
	char text[SET_PLAN_TEXT_MAX];
	bool is_same = plan.wait == join->plan.wait && plan.member == join->plan.member;
	if (!is_same && plan.wait != SET_WAIT_NONE)
		log_warning("Replica set %s: %s", survey->own.set.name,
			    set_plan_text(survey, plan, text));
	join->plan = plan;
	atomic_store(&join->repl->set.wait, plan.wait);
}

static void
take_survey(struct set_join *join)
{
	const struct set_survey *survey = &surveyor_of(join)->result;
	bool is_new = surveyor_of(join)->whom == SURVEY_EVERYBODY;
	join->surveys_taken++;
	adopt_plan(join, survey, is_new ? set_plan_new(survey) : set_plan_forgotten(survey));
	if (join->plan.wait != SET_WAIT_JOIN)
		return;
	const struct set_finding *host = &survey->listed[join->plan.member];
	if (is_new && look_at_view(join, &host->report.node).knows_wanted)
		run_on_node(join, SPAN("REPLICATE"), &host->report.node);
	else
		meet(join, host, survey->own.set.members[join->plan.member].port);
}

/* ---- the interface ---- */

/* Without a lease the roster cannot change, and the missing folders may be all that can help. */
static bool
has_lease(const struct set_join *join)
{
	return cluster_node_is_primary(join->cluster) &&
	       !group_has(join->repl->group, STOP_NO_SYNC_READS);
}

/* A replica can miss its primary's FORGET if that primary crashes right afterwards. */
static bool
may_forget(const struct set_join *join, const struct look *look)
{
	return look->is_new || has_lease(join) ||
	       (look->was_released && set_state_of(join->repl->group) == SET_REPLICA);
}

void
set_join_turn(struct set_join *join, uint64_t now_us)
{
	if (join->repl == NULL || atomic_load(&surveyor_of(join)->stage) != SURVEY_IDLE)
		return;
	if (join->surveys_taken != join->surveys_asked) {
		take_survey(join);
		join->look_at_us = now_us + LOOK_US;
		return;
	}
	if (now_us < join->look_at_us && join->init_survey <= join->surveys_asked)
		return;
	join->look_at_us = now_us + LOOK_US;
	struct look look = look_at_view(join, NULL);
	if (set_state_of(join->repl->group) == SET_PRIMARY)
		atomic_store(&join->repl->set.is_founding, false);
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (follow_name(join, i, &look.named[i]))
			return;
	if (!node_id_is_nobody(&look.replaced) && may_forget(join, &look)) {
		log_notice("Forgetting node %.*s, because another node answers at its address",
			   NODE_ID_LEN, (const char *)look.replaced.bytes);
		run_on_node(join, SPAN("FORGET"), &look.replaced);
	}
	/* A member that ends its silence may answer a moment before its own link has a frame. */
	uint64_t forgetters = look.forgetters & join->forgetters;
	join->forgetters = look.forgetters;
	if (look.is_new || forgetters != 0)
		ask_survey(join, look.is_new ? SURVEY_EVERYBODY : forgetters);
}

/* See rule "One founder". */
static bool
outranks_rival(const struct set_join *join)
{
	const struct set_survey *survey = &surveyor_of(join)->result;
	const struct node_id *rival = &survey->listed[join->plan.member].report.node;
	return join->plan.wait == SET_WAIT_OTHER_INIT &&
	       memcmp(survey->own.node.bytes, rival->bytes, NODE_ID_LEN) < 0;
}

enum set_init
set_join_init(struct set_join *join, struct resp_writer *w)
{
	const struct span all[] = {SPAN("CLUSTER"), SPAN("ADDSLOTSRANGE"), SPAN("0"),
				   SPAN("16383")};
	char text[SET_PLAN_TEXT_MAX];
	bool is_new = look_at_view(join, NULL).is_new;
	if (is_new && join->init_survey == 0) {
		atomic_store(&join->repl->set.is_founding, true);
		join->init_survey = join->surveys_asked + 1;
	}
	if (is_new && (join->surveys_taken < greater(join->init_survey, join->surveys_asked) ||
		       outranks_rival(join)))
		return SET_INIT_WAITS;
	join->init_survey = 0;
	if (is_new && join->plan.wait == SET_WAIT_INIT) {
		log_warning("Founding the replica set %s", join->config->replica_set.name);
		run(join, all, 4);
		return SET_INIT_DONE;
	}
	atomic_store(&join->repl->set.is_founding, false);
	if (is_new)
		resp_errorf(w, "ERR The set cannot be founded here: %s",
			    set_plan_text(&surveyor_of(join)->result, join->plan, text));
	else
		resp_error(w, "ERR This node is already a member of its replica set");
	return SET_INIT_REFUSED;
}
