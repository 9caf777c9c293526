/* app/data/persist/aof/aof.c - brings the state of the append-only file in line with the
 * configuration and the replication history, one order to the writer at a time. */
#include "app/data/persist/aof/aof.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/aof/aof_commands.h"
#include "app/data/persist/aof/aof_mark.h"
#include "app/data/persist/aof/aof_state.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/info_fields.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

bool
aof_open(struct persist *node)
{
	struct aof *aof = aligned_alloc(alignof(struct aof), sizeof(*aof));
	if (aof == NULL)
		return false;
	memset(aof, 0, sizeof(*aof));
	node->aof = aof;
	node->fences->wake_disk = aof_wake;
	node->fences->disk = node;
	aof->config_version = UINT64_MAX;
	activity_step(&aof->base_activity);
	aof->writer.claim.fd = -1;
	aof->rewrite.last_took_s = -1;
	aof->rewrite.file = (struct snapshot_file){.disk = disk_create(&node->idles[0], true),
						   .use = &aof_base_file,
						   .owner = &aof->rewrite,
						   .fd = -1};
	return aof->rewrite.file.disk != NULL && aof_writer_open(&aof->writer, node);
}

static bool
has_saved_at_shutdown(const struct persist *node)
{
	const struct shutdown *shutdown = &node->shutdown;
	return shutdown->state == SHUTDOWN_DONE && shutdown->save != 0 &&
	       atomic_load(&node->file.settled) >= shutdown->save &&
	       node->file.changes_saved == node->file.changes_at_cut; /* it was not cancelled */
}

void
aof_close(struct persist *node)
{
	struct aof *aof = node->aof;
	if (aof == NULL)
		return;
	snapshot_file_close(&aof->rewrite.file);
	aof_commands_free(aof->rewrite.commands);
	if (aof->state == AOF_ON)
		log_notice("Calling fsync() on the AOF file.");
	if (aof->feeds)
		aof_wake(node);
	if (aof_writer_close(&aof->writer) && aof->state == AOF_ON)
		aof_folder_close(&aof->folder, aof->writer.checksum.file.crc);
	if (aof->mark.dbfilename[0] != '\0' ? has_saved_at_shutdown(node) : aof->clean_due)
		aof_mark_remove(&aof->folder);
	if (node->load.is_damaged)
		aof_claim_retract(&aof->writer.claim);
	if (aof_claim_exists(&aof->writer.claim))
		close(aof->writer.claim.fd);
	free(aof);
	node->aof = NULL;
}

/* ---- what the state means for others ---- */

static uint64_t
stream_end_of(const struct persist_lcore *l)
{
	return l->node->hooks->aof->end(l->replication);
}

static bool
follows_stream(const struct aof *aof)
{
	return atomic_load_explicit(&aof->state, memory_order_relaxed) >= AOF_STARTING;
}

ALWAYS_INLINE uint64_t
aof_unwritten(const struct persist_lcore *l)
{
	const struct aof *aof = l->node->aof;
	return follows_stream(aof) ? elapsed(counter_read(&aof->writer.taken), stream_end_of(l))
				   : 0;
}

static int
current_error(const struct aof *aof)
{
	return aof->hole == 0 && follows_stream(aof) ? atomic_load(&aof->writer.error) : aof->hole;
}

static bool
is_lost(const struct aof *aof)
{
	return follows_stream(aof) && atomic_load(&aof->writer.lost);
}

/* Data lcore 1 or the actor of a barrier calls this. */
static ALWAYS_INLINE struct aof_facts
facts_of(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	const struct aof *aof = node->aof;
	int error = current_error(aof);
	return (struct aof_facts){
		.state = aof->state,
		.claim = aof->whole.state,
		.broken = aof->broken || is_lost(aof),
		.has_error = error != 0,
		.error_changed = error != aof->error,
		.ordering = aof->ordering || node->outdated.is_moving,
		.stop_due = aof->stop_due,
		.relabel_due = aof->relabel_due,
		.clean_due = aof->clean_due,
		.adopts = aof_adopts(aof),
		.received_is_synced = aof_adopts(aof) && !file_pieces_keeps(&node->pieces),
		.claim_is_wanted = aof_whole_is_wanted(node),
		.claim_may_retry = l->now_us >= aof->whole.retry_at_us,
		.rewriting = snapshot_file_is_busy(&aof->rewrite.file),
		.rewrite_scheduled = aof->rewrite.scheduled,
		.rewrite_may_retry = l->now_us >= aof->rewrite.retry_at_us,
		.can_snapshot = !snapshot_is_under_way(&node->snapshot) &&
				server_allows(l->server, ACTION_REWRITE),
	};
}

bool
aof_rewrite_is_due(const struct persist_lcore *l)
{
	const struct aof_facts facts = facts_of(l);
	return aof_can_rewrite(&facts);
}

/* Passes the configuration on to the writer and the reply fences. */
static void
apply_settings(const struct persist_lcore *l)
{
	const struct config *config = server_config(l->server);
	struct aof *aof = l->node->aof;
	/* While the file claims to have every write, it is synced as with appendfsync always. */
	bool is_bound = aof->whole.state != AOF_CLAIM_NONE;
	enum aof_policy policy = is_bound ? AOF_SYNC_ALWAYS : config->appendfsync;
	bool on = aof->state == AOF_ON, holds = is_bound || (on && policy == AOF_SYNC_ALWAYS);
	bool is_replica = node_acts_as_replica(group_mode(l->node->group));
	atomic_store(&aof->writer.stamps, config->aof_timestamp_enabled);
	atomic_store(&aof->writer.exits,
		     holds || (on && is_replica && !config->replica_ignore_disk_write_errors));
	if (atomic_exchange(&aof->writer.policy, policy) != policy)
		idle_wake(&aof->writer.idle);
	reply_fences_need(l->node->fences, FENCE_DURABLE, holds);
	/* While writes are refused, a script or transaction must not wait for earlier ones. */
	bool holds_writes = on && !holds && config->aof_write_before_reply && aof->error == 0;
	reply_fences_need(l->node->fences, FENCE_WRITTEN, holds_writes);
	atomic_store(&aof->writer.is_awaited,
		     policy == AOF_SYNC_ALWAYS || (holds_writes && !is_replica));
	aof->is_interrupted &= !on && aof->state != AOF_OFF;
	aof->awaits_base = aof->is_interrupted && aof->hole == 0 &&
			   (policy == AOF_SYNC_ALWAYS || aof_adopts(aof) ||
			    !server_allows(l->server, ACTION_SAVE));
}

void
aof_set_state(struct persist_lcore *l, enum aof_state state)
{
	l->node->aof->state = state;
	if (state == AOF_ON)
		outdated_aof_note_written(l, &l->node->aof->folder, UINT64_MAX);
	apply_settings(l);
}

/* Disconnects the clients whose replies wait for the file. */
static void
abandon_replies(const struct persist *node)
{
	uint32_t needs = atomic_load(&node->fences->needs);
	if ((needs & FENCE_DURABLE) ||
	    ((needs & FENCE_WRITTEN) && aof_unwritten(node->by_server[0]) > 0))
		reply_fences_abandon(node->fences);
}

/* Makes the servers refuse writes, or accept them again (rule "Failing or slow disk"). Only a
 * barrier may end the refusal, so that the first new write has its fence. */
static void
show_error(struct persist *node)
{
	int error = current_error(node->aof);
	if (error == node->aof->error)
		return;
	node->aof->error = error;
	if (error != 0) {
		abandon_replies(node);
		atomic_store(&node->group->aof_errno, error);
	}
	stops_set(node->group, STOP_AOF_FAILED, error != 0);
}

bool
aof_needs_stream(const struct persist *node)
{
	return node->aof->state != AOF_OFF;
}

bool
aof_durable(const struct persist *node, uint64_t *offset)
{
	bool known = node->aof->state == AOF_ON && !node->aof->broken;
	*offset = atomic_load(&node->fences->durable);
	return known;
}

static bool
awaits_sync(const struct persist *node, uint64_t offset)
{
	uint64_t durable;
	return aof_durable(node, &durable) && durable < offset &&
	       atomic_load(&node->aof->writer.error) == 0;
}

bool
aof_lacks(const struct persist *node, uint64_t offset)
{
	uint64_t durable;
	return aof_durable(node, &durable) ? durable < offset
					   : group_has(node->group, STOP_AOF_FAILED);
}

bool
aof_sync_now(struct persist *node, uint64_t offset)
{
	struct aof_writer *w = &node->aof->writer;
	if (!awaits_sync(node, offset))
		return true;
	if (atomic_load(&w->urgent) < offset)
		atomic_store(&w->urgent, offset);
	idle_wake(&w->idle);
	return false;
}

void
aof_require_sync(struct persist *node, uint64_t offset)
{
	atomic_store(&node->aof->writer.required, offset);
}

bool
aof_is_behind(const struct persist_lcore *l)
{
	const struct aof *aof = l->node->aof;
	return aof->awaits_base ||
	       (aof_unwritten(l) > AOF_BEHIND_MAX && atomic_load(&aof->writer.error) == 0);
}

/* The stream also grows by PINGs, for which nobody waits. So a primary's stall begins with a held
 * reply, and goes on if that client gives up. */
uint64_t
aof_stalled_us(struct persist *node, uint64_t offset, uint64_t now_us)
{
	struct aof *aof = node->aof;
	const struct persist_lcore *first = node->by_server[0];
	bool is_replica = node_acts_as_replica(group_mode(node->group));
	bool lags = reply_fences_in_file(node->fences) < offset;
	bool is_needed = is_replica || atomic_load(&node->fences->waiting) != 0 ||
			 activity_is_timed(&aof->writer.activity);
	bool loads = group_has(node->group, STOP_LOADING_FILE);
	uint64_t writer_us =
		activity_stalled_us(&aof->writer.activity,
				    loads || (lags && is_needed) || aof_is_behind(first), now_us);
	uint64_t base_us =
		activity_stalled_us(&aof->base_activity, aof->awaits_base && !is_replica, now_us);
	bool holds_slots = !is_replica && awaits_sync(node, atomic_load(&aof->writer.required));
	uint64_t sync_us = activity_stalled_us(&aof->writer.sync_activity, holds_slots, now_us);
	return greater(greater(writer_us, base_us), sync_us);
}

bool
aof_was_edited(const struct persist *node)
{
	return node->aof->was_edited;
}

bool
aof_is_settling(const struct persist *node)
{
	return node->aof->settling;
}

uint64_t
aof_size(const struct aof *aof)
{
	return aof->listed_size + counter_read(&aof->writer.bytes) - aof->listed_bytes;
}

bool
aof_delays_shutdown(const struct persist *node)
{
	return node->aof->relabel_due || aof_adopts(node->aof);
}

bool
aof_refuses_shutdown(struct persist_lcore *first, bool forced)
{
	const struct aof *aof = first->node->aof;
	const char *outcome = forced ? ". Exit anyway." : ", can't exit.";
	if (aof->state < AOF_WAITING || !server_allows(first->server, ACTION_SAVE))
		return false;
	if (aof->error != 0)
		notes_add(first->notes, NOTE_WARNING, "Errors writing to the AOF file: %s%s",
			  strerrordesc_np(aof->error), outcome);
	else if (aof->state != AOF_ON)
		notes_add(first->notes, NOTE_WARNING, "Writing initial AOF%s", outcome);
	return !forced && (aof->error != 0 || aof->state != AOF_ON);
}

/* ---- orders ---- */

void
aof_order_at(struct persist_lcore *l, enum aof_order_kind kind, uint64_t position,
	     const struct snapshot_history *history)
{
	struct aof *aof = l->node->aof;
	struct aof_order *order = &aof->writer.order;
	ASSERT(!aof->ordering);
	order->kind = kind;
	order->folder = aof->folder;
	order->position = position;
	if (history != NULL) {
		order->history = *history;
		order->lineage = *l->node->hooks->aof->lineage(l->replication);
		memcpy(aof->id, order->history.id, sizeof(aof->id));
	}
	if (kind == AOF_ORDER_RESUME) { /* the files were synced when they were opened */
		reply_fences_set_written(l->node->fences, order->history.offset);
		reply_fences_set_durable(l->node->fences, order->history.offset);
	}
	aof->ordering = true;
	aof_writer_order(&aof->writer);
}

void
aof_order(struct persist_lcore *l, enum aof_order_kind kind)
{
	if (kind == AOF_ORDER_OPEN || kind == AOF_ORDER_ADOPT || kind == AOF_ORDER_STOP ||
	    kind == AOF_ORDER_CLEAN || kind == AOF_ORDER_RETRACT) {
		aof_order_at(l, kind, atomic_load(&l->node->aof->writer.limit), NULL);
		return;
	}
	struct snapshot_history history = l->node->hooks->aof->history(l->replication);
	aof_order_at(l, kind, stream_end_of(l), &history);
}

bool
aof_collect(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	const struct aof_order *order = &aof->writer.order;
	if (!aof->ordering || aof_writer_has_order(&aof->writer))
		return false;
	aof->ordering = false;
	aof->settling = aof->stop_due || aof->clean_due;
	if (order->kind == AOF_ORDER_START || order->kind == AOF_ORDER_ROTATE)
		aof_rewrite_note_sequel(l->node, order);
	if (order->kind == AOF_ORDER_CLAIM || order->kind == AOF_ORDER_RETRACT ||
	    (order->kind == AOF_ORDER_RELABEL && order->result < 0))
		aof_whole_note_order(l, order);
	else if (aof_adopts(aof))
		aof_received_note_order(l, order);
	return true;
}

/* Returns whether the writer marks the stream with an id that it no longer has. */
static bool
has_old_id(struct persist_lcore *l)
{
	const struct aof *aof = l->node->aof;
	if (aof->state == AOF_OFF)
		return false;
	struct snapshot_history history = l->node->hooks->aof->history(l->replication);
	return follows_stream(aof) && history.id[0] != '\0' &&
	       memcmp(history.id, aof->id, sizeof(aof->id)) != 0;
}

static void
take_next_step(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	const struct aof_facts facts = facts_of(l);
	switch (aof_decide(&facts)) {
	case AOF_STEP_NONE:
		break;
	case AOF_STEP_RETRACT:
	case AOF_STEP_CLAIM:
		aof_whole_step(l);
		break;
	case AOF_STEP_STOP:
		aof->stop_due = false;
		aof_order(l, AOF_ORDER_STOP);
		break;
	case AOF_STEP_RELABEL:
		aof->relabel_due = false;
		aof_order(l, AOF_ORDER_RELABEL);
		break;
	case AOF_STEP_RECEIVED:
		aof_received_step(l);
		aof->relabel_due = has_old_id(l);
		break;
	case AOF_STEP_CLEAN:
		aof->clean_due = false;
		aof->writer.order.base =
			(struct aof_base){.keeps_history = aof->keeps_history, .mark = aof->mark};
		aof_order(l, AOF_ORDER_CLEAN);
		break;
	case AOF_STEP_REWRITE:
		aof_rewrite_begin(l);
		break;
	}
}

/* ---- changes of state ---- */

void
aof_break(struct persist *node, int error)
{
	struct aof *aof = node->aof;
	if (aof->state == AOF_LOADING)
		return;
	aof->broken = true;
	aof->dormant = false;
	aof->feeds = false;
	if (error != 0 && aof->state == AOF_ON)
		aof->hole = error;
	show_error(node);
}

/* Ends the incr file at the writer's limit, and with it the rewrite that it may belong to. */
static void
detach(struct persist_lcore *l, enum aof_state next, const char *why)
{
	struct aof *aof = l->node->aof;
	snapshot_file_give_up(l->node, &aof->rewrite.file, why);
	aof->stop_due |= follows_stream(aof);
	aof->relabel_due = false;
	aof->received.size = 0;
	aof_set_state(l, next);
}

static void
turn_off(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	if (snapshot_file_is_busy(&aof->rewrite.file))
		notes_add(l->notes, NOTE_NOTICE,
			  "Killing running AOF rewrite child: appendonly was turned off");
	outdated_aof_note_switch(l);
	detach(l, AOF_OFF, "appendonly was turned off");
	aof->clean_due |= aof->mark.dbfilename[0] != '\0';
	aof->mark = (struct aof_mark){};
	aof->settling |= aof->stop_due;
	aof->rewrite.scheduled = false;
	aof->hole = 0;
}

void
aof_start_over(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	abandon_replies(l->node);
	aof->is_interrupted |= aof->state == AOF_ON;
	if (aof->state == AOF_OFF) /* a rewrite may be under way all the same */
		aof_restart_rewrite(l->node, "the keys have been replaced");
	else
		detach(l, AOF_WAITING, "it has to start over");
	aof->broken = false;
}

static void
follow_config(struct persist_lcore *l)
{
	const struct config *config = server_config(l->server);
	struct aof *aof = l->node->aof;
	struct aof_folder folder;
	aof_folder_init(&folder, config);
	bool moved = strcmp(folder.path, aof->folder.path) != 0;
	aof->folder = folder;
	if (aof->feeds && (moved || !config->appendonly)) /* it ends with this barrier's writes */
		aof_writer_allow(&aof->writer, stream_end_of(l));
	if (!config->appendonly && aof->state != AOF_OFF) {
		turn_off(l);
	} else if (config->appendonly && (aof->state == AOF_OFF || moved)) {
		memcpy(aof->mark.dbfilename, config->dbfilename, sizeof(aof->mark.dbfilename));
		detach(l, AOF_WAITING, "appendonly was turned on, or dir has changed");
		aof->rewrite.retry_at_us = 0;
	}
	aof->clean_due |= aof->keeps_history && !config->aof_disable_auto_gc;
	aof->settling |= aof->clean_due && !snapshot_file_is_busy(&aof->rewrite.file);
	aof->keeps_history = config->aof_disable_auto_gc;
	aof->wants_always = config->appendfsync == AOF_SYNC_ALWAYS;
	aof->config_version = config->version;
}

void
aof_act(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	aof->dormant = false;
	if (aof->state == AOF_LOADING)
		return;
	aof_collect(l);
	if (is_lost(aof)) {
		aof->rewrite.sequel_failed = true;
		aof_break(l->node, atomic_load(&aof->writer.error));
	}
	if (aof->broken)
		aof_start_over(l);
	if (aof->config_version != server_config(l->server)->version)
		follow_config(l);
	aof->relabel_due = has_old_id(l);
	take_next_step(l);
	aof->feeds = follows_stream(aof) && !aof->relabel_due;
	show_error(l->node);
	if (aof->state != AOF_OFF) /* the role may have changed too */
		apply_settings(l);
}

static NOINLINE bool
has_step_due(const struct persist_lcore *l)
{
	const struct aof_facts facts = facts_of(l);
	return aof_needs_barrier(&facts);
}

static NOINLINE bool
is_idle(const struct persist_lcore *l)
{
	const struct aof_facts facts = facts_of(l);
	return aof_is_idle(&facts);
}

ALWAYS_INLINE bool
aof_wants_barrier(const struct persist_lcore *l)
{
	return !l->node->aof->dormant && has_step_due(l);
}

static void
await_writer(struct persist_lcore *l)
{
	while (l->node->aof->ordering && !aof_collect(l))
		relax_sleep_briefly();
}

bool
aof_suspend(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	while (snapshot_file_is_finishing(&aof->rewrite.file))
		if (!snapshot_file_turn(l->node->by_server[0], &aof->rewrite.file, false))
			relax_sleep_briefly();
	do {
		await_writer(l);
		aof_act(l);
	} while (aof->ordering);
	if (aof->state != AOF_ON)
		return false;
	aof_writer_allow(&aof->writer, stream_end_of(l));
	aof_order(l, AOF_ORDER_STOP);
	await_writer(l);
	aof->feeds = false;
	aof->state = AOF_LOADING; /* replies that are held stay so */
	return true;
}

/* ---- turns ---- */

void
aof_wake(void *persist)
{
	struct persist *node = persist;
	/* The limit rises only outside barriers, so a barrier's orders precede its bytes. */
	if (node->aof->feeds && node->group->actor == NULL)
		aof_writer_allow(&node->aof->writer, stream_end_of(node->by_server[0]));
}

bool
aof_defer(struct persist_lcore *l, unsigned frames, unsigned writers, uint64_t turn_us)
{
	const struct aof *aof = l->node->aof;
	if (frames == 0 && l->batch.until_us == 0)
		return false;
	if (!atomic_load_explicit(&aof->feeds, memory_order_relaxed) ||
	    !atomic_load_explicit(&aof->writer.is_awaited, memory_order_relaxed)) {
		l->batch.until_us = 0;
		return false;
	}
	uint64_t now_us = frames > 0 ? clock_now_us(l->node->clock) : turn_us;
	return aof_batch_goes_on(&l->batch, frames, writers, turn_us, now_us);
}

bool
aof_turn(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	if (atomic_load_explicit(&aof->feeds, memory_order_relaxed) && l->batch.until_us == 0 &&
	    !server_feed(l->server)->failed)
		aof_wake(l->node);
	DASSERT(l->self != 1 || !aof->dormant || is_idle(l));
	if (l->self != 1 || aof->dormant)
		return false;
	bool busy = aof_collect(l);
	busy |= snapshot_file_turn(l, &aof->rewrite.file, !aof->ordering);
	if (busy || (aof->awaits_base && aof->rewrite.file.jobs_under_way == 0 && !aof_adopts(aof)))
		activity_step(&aof->base_activity);
	if (aof->state == AOF_OFF)
		aof->dormant = is_idle(l);
	return busy || has_step_due(l);
}

bool
aof_has_work(const struct persist_lcore *first)
{
	const struct aof *aof = first->node->aof;
	return (aof->ordering && !aof_writer_has_order(&aof->writer)) ||
	       disk_waiting(aof->rewrite.file.disk) || current_error(aof) != aof->error;
}

uint64_t
aof_next_at(const struct persist_lcore *first)
{
	bool is_watched = first->node->aof->state != AOF_OFF || first->node->aof->rewrite.scheduled;
	return is_watched ? first->watch_at_us + JOB_IDLE_US : UINT64_MAX;
}

void
aof_delay(void *persist_lcore, uint64_t us)
{
	const struct persist_lcore *l = persist_lcore;
	atomic_store(&l->node->aof->writer.delay_us, us);
}

/* ---- INFO ---- */

void
aof_info(const struct persist_lcore *l, struct text *out)
{
	const struct aof *aof = l->node->aof;
	const struct aof_rewrite *r = &aof->rewrite;
	bool enabled = server_config(l->server)->appendonly, busy = snapshot_file_is_busy(&r->file);
	bool runs = busy || aof_adopts(aof) || aof_rewrite_is_due(l);
	bool waits = !runs && (r->scheduled || aof->state == AOF_WAITING);
	long runs_s = busy ? (long)(elapsed(r->began_us, l->now_us) / 1000000) : -1;
	const struct info_field fields[] = {
		INFO_NUMBER("aof_enabled", enabled),
		INFO_NUMBER("aof_rewrite_in_progress", runs),
		INFO_NUMBER("aof_rewrite_scheduled", waits),
		INFO_SIGNED("aof_last_rewrite_time_sec", r->last_took_s),
		INFO_SIGNED("aof_current_rewrite_time_sec", runs_s),
		INFO_TEXT("aof_last_bgrewrite_status", r->last_failed ? "err" : "ok"),
		INFO_NUMBER("aof_rewrites", r->count),
		INFO_NUMBER("aof_rewrites_consecutive_failures", r->failures),
		INFO_TEXT("aof_last_write_status", aof->error != 0 ? "err" : "ok"),
		INFO_NUMBER("aof_last_cow_size", 0),
	};
	INFO_ADD(out, fields);
	if (!enabled)
		return;
	bool sync_repl = server_config(l->server)->sync_replication;
	const struct info_field file[] = {
		INFO_NUMBER("aof_current_size", aof_size(aof)),
		INFO_NUMBER("aof_base_size", aof->base_size),
		INFO_NUMBER("aof_pending_rewrite", waits),
		INFO_NUMBER("aof_buffer_length", aof_unwritten(l)),
		INFO_NUMBER("aof_pending_bio_fsync", atomic_load(&aof->writer.syncing)),
		INFO_NUMBER("aof_delayed_fsync",
			    counter_read(&aof->writer.slow_syncs) - aof->slow_syncs_reset),
		INFO_NUMBER("aof_claims_whole", aof->whole.state == AOF_CLAIM_HELD,
			    .absent = !sync_repl),
		INFO_NUMBER("aof_damaged_tail_bytes", aof->whole.damaged_bytes,
			    .absent = !sync_repl),
	};
	INFO_ADD(out, file);
}

void
aof_reset_stats(struct persist *node)
{
	struct aof *aof = node->aof;
	aof->rewrite.count = aof->rewrite.failures = 0;
	aof->slow_syncs_reset = counter_read(&aof->writer.slow_syncs);
}
