/* app/data/repl/set/member.c - data lcore 1 watches the node's state in each turn. */
#include "app/data/repl/set/member.h"

#include "app/data/repl/repl.h"
#include "app/data/repl/repl_role.h"
#include "app/data/stream/peers.h"
#include "app/db/cmd/scripts/functions.h"
#include "app/db/exec/admit/sync_wait.h"
#include "proto/base/elapsed.h"

#define WATCH_US 10000 /* how often a state that ends with time is looked at */

/* ---- the report ---- */

static bool
has_data(struct server *server)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (keyspace_slot_may_have_keys(server_keys(server), (uint16_t)slot))
			return true;
	return functions_records_max(server_group(server)) > 0;
}

/* A new node has a shard id too, but that is no set ID until it has the slots. */
static struct node_id
set_id_of(const struct peers *peers, const struct peer *me)
{
	struct peer peer;
	if (!me->is_primary)
		return me->shard;
	for (uint32_t i = 0; i < atomic_load(&peers->count); i++)
		if (peers_get(peers, i, &peer) && peer.has_slots)
			return peer.shard;
	return (struct node_id){0};
}

void
set_member_report(const struct repl_lcore *l, struct set_report *report)
{
	const struct repl *repl = l->node;
	const struct config *config = server_config(l->server);
	bool is_founding = atomic_load(&repl->set.is_founding); /* it outlasts SET_NEW */
	struct peer me = {.is_primary = true};
	bool has_started = peers_get(repl->peers, 0, &me) &&
			   atomic_load(&repl->facts->roles_taken) != 0 &&
			   !group_has(repl->group, STOP_LOADING_FILE);
	*report = (struct set_report){
		.set = config->replica_set,
		.state = set_state_of(repl->group),
		.node = me.id,
		.set_id = set_id_of(repl->peers, &me),
		.term = me.term,
		.is_founding = is_founding,
		.bus_port = config->cluster_announce_bus_port != 0
				    ? config->cluster_announce_bus_port
				    : repl->set.bus_port,
	};
	if (report->state == SET_NEW && (!has_started || me.has_slots))
		report->state = SET_WAITING;
	report->has_data = report->state == SET_NEW && has_data(l->server);
}

void
set_member_info(const struct repl_lcore *l, struct text *out)
{
	struct set_report report;
	if (!group_is_replica_set(l->node->group))
		return;
	set_member_report(l, &report);
	set_report_write(&report, out);
}

/* ---- dismissing clients ---- */

static void
dismiss_clients(struct repl_lcore *l)
{
	atomic_store(&l->node->set.dismissed_ms, l->now_us / 1000);
	for (unsigned i = 0; i < l->node->lcores; i++)
		idle_wake(&l->node->idles[i]);
}

/* See rule "Catching up". */
static void
watch_replica(struct repl_lcore *l)
{
	struct set_member *m = &l->node->set;
	uint32_t mode = group_mode(l->node->group);
	if (role_in(mode) != ROLE_REPLICA || (mode & SLOT_MODE_SETTLED)) {
		m->follows_since_us = 0;
	} else if (m->follows_since_us == 0) {
		m->follows_since_us = l->now_us;
		dismiss_clients(l);
	} else if ((mode & SLOT_MODE_LINK_UP) &&
		   l->now_us >= m->follows_since_us + SET_CATCH_UP_US) {
		dismiss_clients(l);
		repl_change_mode(l->node, SLOT_MODE_SETTLED, 0);
	}
}

/* See rule "Stranded primary". */
static void
watch_primary(struct repl_lcore *l)
{
	struct set_member *m = &l->node->set;
	uint32_t stop = (stops_written(l->node->group) & STOP_NO_SYNC) + 1;
	if (set_state_of(l->node->group) != SET_WAITING ||
	    !server_allows(l->server, ACTION_USE_KEYS)) {
		m->stopped_since_us = m->dismissed_for = 0;
	} else if (m->stopped_since_us == 0) {
		m->stopped_since_us = l->now_us;
	} else if (stop > m->dismissed_for &&
		   l->now_us >= sync_wait_deadline(l->server, m->stopped_since_us)) {
		m->dismissed_for = stop;
		dismiss_clients(l);
	}
}

/* ---- turns ---- */

static bool
is_in_charge(const struct repl_lcore *l)
{
	return l->self == 1 && group_is_replica_set(l->node->group) && !l->node->set.has_stopped;
}

bool
set_member_turn(struct repl_lcore *l)
{
	if (!is_in_charge(l))
		return false;
	watch_replica(l);
	watch_primary(l);
	survey_turn(l);
	set_handover_turn(l);
	return false;
}

uint64_t
set_member_next_at(const struct repl_lcore *l)
{
	const struct set_member *m = &l->node->set;
	if (!is_in_charge(l))
		return UINT64_MAX;
	bool watches = m->follows_since_us != 0 || m->stopped_since_us != 0;
	return sooner(watches ? l->now_us + WATCH_US : UINT64_MAX,
		      sooner(survey_next_at(l), set_handover_next_at(l)));
}

void
set_member_stop(struct repl_lcore *l)
{
	if (!is_in_charge(l))
		return;
	survey_stop(l);
	set_handover_stop(l);
	l->node->set.has_stopped = true;
}
