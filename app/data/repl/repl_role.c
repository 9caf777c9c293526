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
	if (!group_has(repl->group, STOP_OWES_HISTORY)) /* at start this happens every time */
		notes_add(l->notes, NOTE_WARNING,
			  "Setting secondary replication ID to %s, valid up to offset: %lu. New "
			  "replication ID is %s",
			  repl->id2, repl->second_offset, repl->id);
	repl_drop_replicas(repl);
}

/* Generations must grow even if another server has dropped our restart count from nodes.conf. */
static void
take_stamp(struct repl *repl, struct history_stamp stamp)
{
	struct history_stamp held = repl_id_stamp(repl->id);
	if (stamp.generation != 0 && held.shard == stamp.shard &&
	    held.generation >= stamp.generation)
		stamp.generation = held.generation + 1;
	repl->stamp = stamp;
}

/* A write under the id of our files would take offsets that a successor has used for others. So
 * clients' writes are refused, and repl_flush_all() gives up the id if one runs nevertheless. */
static void
owe_history(struct repl *repl, bool owes)
{
	stops_set(repl->group, STOP_OWES_HISTORY, owes);
	repl->owed_offset = stream_end(&repl->stream);
}

/* What a primary wrote after the file was saved is lost, so it must not go on with the same
 * history. */
void
repl_begin_history(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	take_stamp(repl, repl->applied.stamp);
	if (group_has(repl->group, STOP_RESTORED) ||
	    (repl->slots != NULL && stream_end(&repl->stream) > 0))
		shift_history(l);
	else if (repl->slots != NULL)
		repl_new_id(repl, server_prng(l->server));
	owe_history(repl, false);
	repl_show_dataset(repl);
	stops_settle_all(l->server);
}

/* A restarted primary may learn late that it was replaced, as with Sentinel. If nothing was written
 * or sent under its new id, the id of its files names the same data, and the successor knows it. */
static void
take_back_unused_id(struct repl *repl)
{
	if (node_follows(repl->group) || repl->applied.promotions != 0 || repl->sync_repl.on ||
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
	repl->backlog = true;
	stops_set(repl->group, STOP_RESTORED, true);
}

/* Outside a cluster, clients and Sentinel must not take an empty replica for a copy until a stream
 * has confirmed that. It may have been an empty primary, or have the file of a first sync. */
static bool
lacks_copy(const struct repl *repl)
{
	const struct dataset *d = &repl->dataset;
	if (repl->slots != NULL)
		return !dataset_is_whole(d);
	return node_acts_as_replica(group_mode(repl->group)) &&
	       (!dataset_is_whole(d) ||
		(d->fresh_us == 0 && keyspace_count(server_keys(repl->group->servers[0])) == 0));
}

static void
show_copy(struct repl *repl)
{
	uint32_t no_copy = lacks_copy(repl) ? SLOT_MODE_NO_COPY : 0;
	if ((group_mode(repl->group) & SLOT_MODE_NO_COPY) != no_copy)
		repl_change_mode(repl, no_copy, no_copy ^ SLOT_MODE_NO_COPY);
}

void
repl_show_dataset(struct repl *repl)
{
	dataset_check(&repl->dataset);
	atomic_store(&repl->facts->history, repl_id_digest(repl));
	bool lags = stream_end(&repl->stream) < repl_generation_start(repl);
	struct history_stamp stamp = repl_id_stamp(lags ? repl->id2 : repl->id);
	atomic_store(&repl->facts->stamp_generation, stamp.generation);
	atomic_store(&repl->facts->stamp_shard, stamp.shard);
	atomic_store_explicit(&repl->facts->dataset, dataset_pack(&repl->dataset),
			      memory_order_release);
	stops_set(repl->group, STOP_PARTIAL, repl->dataset.state == DATASET_PARTIAL);
	show_copy(repl);
}

/* Readers must not conclude that the keys do not exist. */
void
repl_set_damaged(struct repl *repl, bool is_damaged)
{
	uint32_t stale = repl->slots == NULL ? SLOT_MODE_STALE_REFUSED : 0;
	stops_set(repl->group, STOP_DAMAGED, is_damaged);
	repl_change_mode(repl, is_damaged ? stale : 0, is_damaged ? 0 : stale);
}

void
repl_delete_data(struct repl *repl)
{
	aof_break(repl->persist, 0);
	memory_flush(repl->group->servers[0]);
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
	const struct config *config = server_config(repl->group->servers[0]);
	uint16_t port = config->replicaof_port;
	struct role_change change;
	repl_facts_role(repl->facts, &change);
	change.promotions += node_follows(repl->group) && port == 0;
	change.is_replica = port != 0;
	change.port = port;
	static_assert(sizeof(change.host) == sizeof(config->replicaof_host), "it is copied");
	memcpy(change.host, config->replicaof_host, sizeof(change.host));
	repl_facts_ask_role(repl->facts, &change);
	idle_wake(&repl->idles[0]);
	repl_change_mode(repl, port != 0 ? SLOT_MODE_REPLICA : 0,
			 port != 0 ? SLOT_MODE_LINK_UP : SLOT_MODE_REPLICA);
	show_copy(repl);
}

void
repl_set_primary(struct repl_lcore *l, struct span host, uint16_t port)
{
	struct repl *repl = l->node;
	for (unsigned i = 0; i < repl->lcores; i++) {
		struct config *config = server_config(repl->group->servers[i]);
		snprintf(config->replicaof_host, sizeof(config->replicaof_host), "%.*s",
			 (int)host.len, (const char *)host.at);
		config->replicaof_port = port;
	}
	server_add_wants(l->server, SERVER_WANT_CONFIG_CHANGED);
	repl_follow(repl);
	recall_cancel(repl);
	stops_settle_all(l->server);
}

bool
repl_role_is_pending(const struct repl *repl)
{
	return repl->slots == NULL && !repl_facts_role_is_settled(repl->facts);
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
	bool follows = change->is_replica;
	if (repl->recall.state == RECALL_ENDING) /* it starts as if from its file */
		stops_set(repl->group, STOP_RESTORED, true);
	bool restored = group_has(repl->group, STOP_RESTORED);
	if (atomic_load(&repl->facts->roles_taken) == 0 || restored) {
		repl->facts->lacks_offset = dataset_is_whole(&repl->dataset) && !restored;
		owe_history(repl, !follows && repl->stamp.generation == 0);
	}
	if (group_has(repl->group, STOP_OWES_HISTORY) &&
	    (server_allows(l->server, ACTION_NEW_HISTORY) || repl->sync_repl.on))
		repl_begin_history(l);
	stops_set(repl->group, STOP_RESTORED, false);
	repl_change_mode(repl, follows ? SLOT_MODE_FOLLOWS : 0,
			 follows ? 0 : SLOT_MODE_FOLLOWS | SLOT_MODE_SETTLED);
	repl_feed_everywhere(l, !follows && (repl->backlog || aof_needs_stream(repl->persist)));
	sync_repl_change_role(l, other_shard);
	if (!follows)
		take_over_stream(repl);
	if (rdb_load_feed_expired(l->persist))
		repl_flush_all(repl);
	moving_tell(&repl->moving, MOVING_ROLE, NULL, SPAN(""));
	if (follows)
		blocked_clients_end_all(l->server, UNBLOCK_ROLE);
	if (follows && (change->host[0] != '\0' || repl->recall.state == RECALL_WAITING))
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
	if (other_shard && change->is_replica && !node_follows(l->node->group))
		repl_keep_lost_slots(l);
	if (change->promotions != applied->promotions) {
		take_stamp(l->node, change->stamp);
		shift_history(l);
		retention_await_primary(l);
	}
	set_role(l, change, other_shard);
	return true;
}
