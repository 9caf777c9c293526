/* app/data/repl/repl_role.c - the node becomes a primary or a replica, and what that does to its
 * replication history. Control asks, a barrier does it. */
#include "app/data/repl/repl_role.h"
#include "app/data/repl/lost_slots.h"
#include "app/data/repl/replica/sync.h"

#include <stdio.h>
#include <string.h>

#include "app/db/cmd/scripts/functions.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/node_role.h"
#include "app/db/store/slot_table.h"
#include "app/sys/threads/clock.h"

void
repl_retire_id(struct repl *repl)
{
	memcpy(repl->id2, repl->id, sizeof(repl->id2));
	repl->second_offset = stream_end(&repl->stream) + 1;
	aof_lineage_add(&repl->lineage, repl->id, stream_end(&repl->stream));
}

/* PSYNC2: replicas that have the old history up to here can go on with the new one (Redis:
 * shiftReplicationId()). */
static void
shift_history(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	if (!repl->backlog) { /* without a stream nobody can go on from here */
		repl_break_history(l);
		return;
	}
	repl_retire_id(repl);
	repl_new_id(repl, server_prng(l->server));
	if (!repl->restored && !repl->owes_history) /* at start this happens every time */
		notes_add(l->notes, NOTE_WARNING,
			  "Setting secondary replication ID to %s, valid up to offset: %lu. New "
			  "replication ID is %s",
			  repl->id2, repl->second_offset, repl->id);
	repl_drop_replicas(repl);
}

/* Terms must grow even if another server has rewritten nodes.conf without our count of restarts. */
static void
take_stamp(struct repl *repl, struct history_stamp stamp)
{
	struct history_stamp held = repl_id_stamp(repl->id);
	if (stamp.term != 0 && held.shard == stamp.shard && held.term >= stamp.term)
		stamp.term = held.term + 1;
	repl->stamp = stamp;
}

/* A write under the id of our files would take offsets that a successor has used for others. So
 * clients' writes are refused, and repl_flush_all() gives up the id if one runs nevertheless. */
static void
owe_history(struct repl *repl, bool owes)
{
	repl->owes_history = owes;
	repl->owed_offset = stream_end(&repl->stream);
	if (owes)
		atomic_fetch_or(&repl->group->closed, GROUP_UNDECIDED);
	else
		atomic_fetch_and(&repl->group->closed, ~(uint32_t)GROUP_UNDECIDED);
}

/* What a primary wrote after the file was saved is lost, so it must not go on with the same
 * history. */
void
repl_begin_history(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	take_stamp(repl, repl->applied.stamp);
	if (repl->restored || (repl->slots != NULL && stream_end(&repl->stream) > 0))
		shift_history(l);
	else if (repl->slots != NULL)
		repl_new_id(repl, server_prng(l->server));
	owe_history(repl, false);
	repl_show_dataset(repl);
	repl_settle_everywhere(l);
}

/* A restarted primary may learn late that it was replaced, as with Sentinel. If nothing was written
 * or sent under its new id, the id of its files names the same data, and the successor knows it. */
static void
take_back_unused_id(struct repl *repl)
{
	if (repl->role != REPL_PRIMARY || repl->applied.promotions != 0 || repl->sync_repl.on ||
	    atomic_load(&repl->replicas_taken) != 0 ||
	    repl->second_offset != stream_end(&repl->stream) + 1)
		return;
	memcpy(repl->id, repl->id2, sizeof(repl->id));
	memset(repl->id2, '0', REPL_ID_LEN);
	repl->second_offset = 0;
	repl->lineage = (struct aof_lineage){0};
}

void
repl_restore(struct repl *repl, const char id[REPL_ID_LEN], uint64_t offset)
{
	memcpy(repl->id, id, REPL_ID_LEN);
	if (stream_end(&repl->stream) != offset) /* otherwise the load has rebuilt a backlog */
		stream_restart(&repl->stream, offset);
	repl->backlog = repl->restored = true;
}

void
repl_show_dataset(struct repl *repl)
{
	dataset_check(&repl->dataset);
	atomic_store(&repl->facts->history, repl_id_digest(repl));
	bool lags = stream_end(&repl->stream) < repl_term_start(repl);
	struct history_stamp stamp = repl_id_stamp(lags ? repl->id2 : repl->id);
	atomic_store(&repl->facts->stamp_term, stamp.term);
	atomic_store(&repl->facts->stamp_shard, stamp.shard);
	atomic_store_explicit(&repl->facts->dataset, dataset_pack(&repl->dataset),
			      memory_order_release);
	uint32_t no_copy = dataset_is_whole(&repl->dataset) ? 0 : SLOT_MODE_NO_COPY;
	if (repl->slots != NULL && (slot_table_mode(repl->slots) & SLOT_MODE_NO_COPY) != no_copy)
		repl_change_mode(repl, no_copy, no_copy ^ SLOT_MODE_NO_COPY);
}

void
repl_delete_data(struct repl *repl)
{
	aof_break(repl->persist, 0);
	memory_flush(repl->group->members[0]);
	functions_clear(repl->group);
	moving_clear(&repl->moving);
}

/* The old primary's history is given up, too, so that no replica goes on with it from an empty
 * node. */
static void
drop_all(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	sync_destroy(l);
	repl_delete_data(repl);
	repl->backlog = false;
	dataset_clear(&repl->dataset);
	repl_show_dataset(repl);
}

void
repl_change_mode(struct repl *repl, uint32_t set, uint32_t clear)
{
	if (repl->slots != NULL)
		slot_table_change_mode(repl->slots, set, clear);
	else
		slot_mode_change(&repl->group->mode, set, clear);
}

void
repl_follow(struct repl *repl)
{
	const struct config *config = server_config(repl->group->members[0]);
	uint16_t port = config->replicaof_port;
	struct role_change change;
	repl_facts_role(repl->facts, &change);
	change.promotions += repl->role == REPL_REPLICA && port == 0;
	change.is_replica = port != 0;
	change.port = port;
	static_assert(sizeof(change.host) == sizeof(config->replicaof_host), "it is copied");
	memcpy(change.host, config->replicaof_host, sizeof(change.host));
	repl_facts_ask_role(repl->facts, &change);
	idle_wake(&repl->idles[0]);
	repl_change_mode(repl, port != 0 ? SLOT_MODE_REPLICA : 0,
			 port != 0 ? SLOT_MODE_LINK_UP : SLOT_MODE_REPLICA);
}

void
repl_set_primary(struct repl_lcore *l, struct span host, uint16_t port)
{
	struct repl *repl = l->node;
	for (unsigned i = 0; i < repl->lcores; i++) {
		struct config *config = server_config(repl->group->members[i]);
		snprintf(config->replicaof_host, sizeof(config->replicaof_host), "%.*s",
			 (int)host.len, (const char *)host.at);
		config->replicaof_port = port;
	}
	server_add_wants(l->server, SERVER_WANT_CONFIG_CHANGED);
	repl_follow(repl);
	repl_settle_everywhere(l);
}

bool
repl_role_is_pending(const struct repl *repl)
{
	return repl->slots == NULL && !repl_facts_role_is_settled(repl->facts);
}

enum repl_role
repl_role_shown(const struct repl *repl)
{
	if (group_is_new_member(repl->group)) /* nobody must take it for an empty primary */
		return REPL_REPLICA;
	if (!repl_role_is_pending(repl))
		return repl->role;
	return node_acts_as_replica(group_mode(repl->group)) ? REPL_REPLICA : REPL_PRIMARY;
}

struct role_change
repl_primary_shown(const struct repl *repl)
{
	struct role_change shown = repl->applied;
	if (repl_role_is_pending(repl))
		repl_facts_role(repl->facts, &shown);
	if (shown.host[0] == '\0')
		snprintf(shown.host, sizeof(shown.host), "0.0.0.0");
	return shown;
}

/* Replicas go on from the old primary's stream, in the database that it selected last. We may not
 * know which: an RDB file names database 0 if its writer was about to send a SELECT. */
static void
take_over_stream(struct repl *repl)
{
	repl_flush_all(repl);
	repl_owe_select(repl);
}

static void
set_role(struct repl_lcore *l, const struct role_change *change, bool other_shard)
{
	struct repl *repl = l->node;
	sync_destroy(l);
	repl->applied = *change;
	if (change->is_replica) {
		retention_forget_all(repl);
		take_back_unused_id(repl);
		repl->stamp = (struct history_stamp){0};
		owe_history(repl, false);
	}
	if (!address_parse(span_of(change->host), &repl->primary_address))
		repl->primary_address = ADDRESS_NONE;
	repl->role = change->is_replica ? REPL_REPLICA : REPL_PRIMARY;
	if (atomic_load(&repl->facts->roles_taken) == 0) {
		repl->facts->lacks_offset = dataset_is_whole(&repl->dataset) && !repl->restored;
		owe_history(repl, repl->role == REPL_PRIMARY && repl->stamp.term == 0);
	}
	if (repl->owes_history && (!repl_facts_undecided(repl->facts) || repl->sync_repl.on))
		repl_begin_history(l);
	repl->restored = false;
	bool follows = repl->role == REPL_REPLICA;
	repl_change_mode(repl, follows ? SLOT_MODE_FOLLOWS : 0,
			 follows ? 0 : SLOT_MODE_FOLLOWS | SLOT_MODE_SETTLED);
	repl_feed_everywhere(l, !follows && (repl->backlog || aof_needs_stream(repl->persist)));
	sync_repl_change_role(l, other_shard);
	if (repl->role == REPL_PRIMARY)
		take_over_stream(repl);
	if (rdb_load_feed_expired(l->persist))
		repl_flush_all(repl);
	moving_tell(&repl->moving, MOVING_ROLE, NULL, SPAN(""));
	if (repl->role == REPL_REPLICA)
		blocked_clients_end_all(l->server, UNBLOCK_ROLE);
	if (repl->role == REPL_REPLICA && change->host[0] != '\0')
		sync_create(l);
	if (follows)
		dataset_follow(&repl->dataset, !other_shard);
	else
		dataset_lead(&repl->dataset);
	repl_show_dataset(repl);
	if (repl->clock != NULL)
		atomic_store(&repl->facts->role_taken_us, clock_now_us(repl->clock));
}

bool
repl_change_role(struct repl_lcore *l, const struct role_change *change)
{
	const struct role_change *applied = &l->node->applied;
	bool resets = change->resets != applied->resets;
	bool other_shard = change->shard_moves != applied->shard_moves;
	if ((!resets && sync_catch_up(l, other_shard)) ||
	    sync_repl_delays_role(l, change->is_replica))
		return false;
	if (resets)
		drop_all(l);
	if (other_shard && change->is_replica && l->node->role == REPL_PRIMARY)
		repl_keep_lost_slots(l);
	if (change->promotions != applied->promotions) {
		take_stamp(l->node, change->stamp);
		shift_history(l);
		retention_await_primary(l);
	}
	set_role(l, change, other_shard);
	return true;
}
