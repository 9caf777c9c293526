/* app/data/persist/aof/aof_rewrite.c - replaces the files by a new base, without a fork.
 *
 *     barrier: cut --+--> writer: syncs the incr file at the cut, and begins the next one
 *                    '--> snapshot --> temporary base --> listed with that next file
 *
 * Until the last step the old base and all incr files are listed, so a failure loses nothing.
 */
#include <errno.h>
#include <string.h>

#include "app/data/persist/aof/aof_commands.h"
#include "app/data/persist/aof/aof_mark.h"
#include "app/data/persist/aof/aof_state.h"
#include "app/db/exec/stats/latency.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define SECOND_US 1000000ul
/* After so many failures in a row, the next attempts wait 1, 2, 4 ... minutes, as in Redis. Each
 * attempt adds an incr file. */
#define QUICK_RETRIES     3u
#define RETRY_MINUTES_MAX 60u

/* ---- on the helper ---- */

static int
write_commands(void *aof_rewrite, struct span bytes)
{
	struct aof_rewrite *r = aof_rewrite;
	aof_checksum_add(&r->checksum, bytes);
	return snapshot_file_write(&r->file, bytes);
}

/* A base of commands ends with its position, if it has one, and a checksum. */
static int
mark_base(struct aof_rewrite *r)
{
	uint8_t bytes[AOF_ADDED_MAX + AOF_CHECKSUM_MAX];
	struct aof_output out = {.at = bytes, .size = AOF_ADDED_MAX};
	struct aof_encoder encoder;
	aof_writer_init_encoder(&encoder, &r->history);
	aof_encode_end(&encoder, &out);
	aof_checksum_add(&r->checksum, (struct span){bytes, out.len});
	out.len += aof_checksum_lines(&r->checksum, bytes + out.len);
	r->file.size += out.len;
	return aof_folder_extend_base(&r->folder, (struct span){bytes, out.len});
}

static int
begin_base(void *aof_rewrite)
{
	struct aof_rewrite *r = aof_rewrite;
	log_notice("Background append only file rewriting started");
	if (r->base.as_commands) {
		allocator_init_libc(&r->heap);
		r->commands = aof_commands_create(&r->heap, write_commands, r, r->stamp_s);
		if (r->commands == NULL)
			return -ENOMEM;
	}
	return aof_folder_make(&r->folder);
}

static int
convert_base(void *aof_rewrite, struct span bytes)
{
	struct aof_rewrite *r = aof_rewrite;
	return r->commands != NULL ? aof_commands_convert(r->commands, bytes)
				   : snapshot_file_write(&r->file, bytes);
}

static int
end_base(void *aof_rewrite, int result, const char *given_up)
{
	struct aof_rewrite *r = aof_rewrite;
	aof_commands_free(r->commands);
	r->commands = NULL;
	if (result == 0 && r->base.as_commands)
		result = mark_base(r);
	if (result == 0) {
		log_notice("Background AOF rewrite terminated with success");
		result = aof_mark_install(&r->folder, &r->base);
	}
	if (result == 0)
		log_notice("Background AOF rewrite finished successfully");
	else if (result == -ECANCELED)
		log_notice("Background AOF rewrite was cancelled: %s", given_up);
	else
		log_warning("Background AOF rewrite terminated with error: %s",
			    strerrordesc_np(-result));
	return result;
}

/* ---- data lcore 1 ---- */

void
aof_rewrite_note_base(struct persist_lcore *first, uint64_t size)
{
	struct aof *aof = first->node->aof;
	struct aof_rewrite *r = &aof->rewrite;
	r->last_failed = false;
	r->failures = 0;
	r->retry_at_us = 0;
	aof->listed_size = size;
	aof->listed_bytes = r->bytes_at_cut;
	aof->base_size = aof_size(aof);
	if (aof->state == AOF_STARTING && !aof->broken) {
		aof->hole = 0;
		aof_set_state(first, AOF_ON);
	}
}

/* Without a base nothing is durable, and attempts add no files. They then wait 1 minute at most,
 * or 1 s if writes wait for that base. */
static void
on_failure(struct persist_lcore *first)
{
	struct aof *aof = first->node->aof;
	struct aof_rewrite *r = &aof->rewrite;
	unsigned minutes = 1;
	r->last_failed = true;
	r->retry_at_us = first->now_us + SECOND_US;
	if (++r->failures < QUICK_RETRIES || aof->state == AOF_OFF || aof->awaits_base)
		return;
	for (unsigned i = QUICK_RETRIES; aof->state == AOF_ON && i < r->failures; i++)
		minutes = 2 * minutes < RETRY_MINUTES_MAX ? 2 * minutes : RETRY_MINUTES_MAX;
	r->retry_at_us = first->now_us + SECOND_US * 60 * minutes;
	notes_add(
		first->notes, NOTE_WARNING,
		"Background AOF rewrite has repeatedly failed and triggered the limit, will retry "
		"in %u minutes",
		minutes);
}

static void
on_end(struct persist_lcore *first, int result)
{
	struct aof *aof = first->node->aof;
	struct aof_rewrite *r = &aof->rewrite;
	r->last_took_s = (int64_t)(elapsed(r->began_us, first->now_us) / SECOND_US);
	if (result == 0 && r->base.sequel == AOF_SEQUEL_NONE)
		outdated_aof_note_written(first, &r->folder, r->changes_at_cut);
	if (result == 0) {
		aof_rewrite_note_base(first, r->file.size);
		return;
	}
	if (result != -ECANCELED || r->sequel_failed)
		on_failure(first);
	r->scheduled |=
		snapshot_file_lacked_memory(&r->file, result) && r->failures < QUICK_RETRIES;
	if (aof->state == AOF_STARTING)
		aof_break(first->node, 0);
}

const struct snapshot_file_use aof_base_file = {
	.begin = begin_base, .convert = convert_base, .end = end_base, .ended = on_end};

void
aof_rewrite_begin(struct persist_lcore *l)
{
	const struct config *config = server_config(l->server);
	struct aof *aof = l->node->aof;
	struct aof_rewrite *r = &aof->rewrite;
	r->scheduled = r->sequel_failed = false;
	r->count++;
	r->began_us = server_now_us(l->server);
	r->stamp_s = config->aof_timestamp_enabled ? server_unix_ms(l->server) / 1000 : 0;
	r->bytes_at_cut = atomic_load(&aof->writer.bytes);
	r->changes_at_cut = rdb_file_changes(l->node);
	r->base = (struct aof_base){.as_commands = !config->aof_use_rdb_preamble,
				    .keeps_history = config->aof_disable_auto_gc,
				    .mark = aof->mark};
	r->file.uncompressed = r->base.as_commands;
	aof_folder_init(&r->folder, config);
	aof_folder_temporary_base(&r->folder, r->file.temporary);
	if (aof->state == AOF_ON) {
		r->base.sequel = AOF_SEQUEL_LISTED;
		aof_order(l, AOF_ORDER_ROTATE);
	} else if (aof->state == AOF_WAITING) {
		r->base.sequel = AOF_SEQUEL_TEMPORARY;
		aof_order(l, AOF_ORDER_START);
		aof_set_state(l, AOF_STARTING);
	}
	r->history =
		aof->state != AOF_OFF ? aof->writer.order.history : (struct snapshot_history){0};
	r->checksum = (struct aof_checksum){0};
	snapshot_file_begin(l->node->by_server[0], &r->file,
			    r->history.id[0] != '\0' ? &r->history : NULL,
			    aof->state == AOF_STARTING);
}

void
aof_rewrite_note_sequel(struct persist *node, const struct aof_order *order)
{
	struct aof_rewrite *r = &node->aof->rewrite;
	r->bytes_at_cut = order->bytes;
	r->sequel_failed = order->result < 0;
	if (r->sequel_failed)
		snapshot_file_give_up(node, &r->file, "its incr file could not be created");
}

bool
aof_takes_snapshot(const struct persist *node)
{
	return node->aof->rewrite.file.taking;
}

void
aof_hurry_rewrite(struct persist *node)
{
	snapshot_file_hurry(&node->aof->rewrite.file);
}

void
aof_restart_rewrite(struct persist *node, const char *why)
{
	struct aof_rewrite *r = &node->aof->rewrite;
	if (!r->file.taking || r->file.given_up != NULL)
		return;
	snapshot_file_give_up(node, &r->file, why);
	r->scheduled = true;
}

const char *
aof_rewrite(void *persist_lcore, bool *later)
{
	const struct persist_lcore *l = persist_lcore;
	struct aof_rewrite *r = &l->node->aof->rewrite;
	if (snapshot_file_is_busy(&r->file) ? r->file.given_up == NULL : aof_rewrite_is_due(l))
		return "ERR Background append only file rewriting already in progress";
	r->scheduled = true;
	l->node->aof->dormant = false; /* a single data lcore runs this without a barrier */
	*later = !aof_rewrite_is_due(l);
	return NULL;
}

/* Records the longest write or sync since the last call for LATENCY. */
static void
note_latency(const struct persist_lcore *first, enum latency_event event, _Atomic uint64_t *longest)
{
	uint64_t us = atomic_exchange(longest, 0);
	int64_t threshold_ms = server_config(first->server)->latency_monitor_threshold;
	if (threshold_ms > 0 && us / 1000 >= (uint64_t)threshold_ms)
		latency_note(first->server, event, us);
}

void
aof_watch(struct persist_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct aof *aof = first->node->aof;
	struct aof_rewrite *r = &aof->rewrite;
	if (aof->state != AOF_ON)
		return;
	note_latency(first, LATENCY_AOF_WRITE, &aof->writer.write_us);
	if (atomic_load(&aof->writer.policy) == AOF_SYNC_ALWAYS)
		note_latency(first, LATENCY_AOF_FSYNC, &aof->writer.sync_us);
	else
		atomic_store(&aof->writer.sync_us, 0);
	uint64_t size = aof_size(aof), base = aof->base_size > 0 ? aof->base_size : 1;
	uint64_t growth = size > base ? (size - base) * 100 / base : 0;
	if (r->scheduled || snapshot_file_is_busy(&r->file) || first->now_us < r->retry_at_us ||
	    config->auto_aof_rewrite_percentage == 0 || size <= config->auto_aof_rewrite_min_size ||
	    growth < config->auto_aof_rewrite_percentage)
		return;
	notes_add(first->notes, NOTE_NOTICE, "Starting automatic rewriting of AOF on %lu%% growth",
		  growth);
	r->scheduled = true;
}
