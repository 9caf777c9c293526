/* app/data/persist/rdb/rdb_file.c - when a save begins, and what becomes of its file. */
#include "app/data/persist/rdb/rdb_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/aof/aof.h"
#include "app/data/persist/persist.h"
#include "app/data/persist/snapshot.h"
#include "app/db/exec/info_fields.h"
#include "app/db/store/slot_table.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define FLUSHED "all keys have been flushed"
#define OTHER_CHILD(kind)                                                                          \
	"ERR Another child process is active (" kind "?): can't BGSAVE right now. Use BGSAVE "     \
	"SCHEDULE in order to schedule a BGSAVE whenever possible."

/* ---- on the helper ---- */

static int
log_begin(void *persist)
{
	const struct persist *node = persist;
	log_notice("%s", node->file.began);
	return 0;
}

static int
give_name(void *persist, int rc, const char *given_up)
{
	struct persist *node = persist;
	const struct rdb_file *file = &node->file;
	if (rc == 0)
		rc = recall_file_replace_rdb(&node->recall, file->out.temporary, file->path);
	if (rc == -ECANCELED) {
		log_notice("Background saving was cancelled: %s", given_up);
	} else if (rc < 0) {
		log_warning("Background saving error: %s: %s", file->path, strerrordesc_np(-rc));
	} else {
		outdated_aof_move(&node->outdated);
		log_notice("DB saved on disk: %s, %lu bytes", file->path, file->out.size);
		log_notice("Background saving terminated with success");
	}
	return rc;
}

/* ---- data lcore 1 ---- */

uint64_t
rdb_file_changes(const struct persist *node)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < node->lcores; i++)
		sum += atomic_load_explicit(&node->by_server[i]->changes, memory_order_relaxed);
	return sum;
}

bool
rdb_file_is_saving(const struct rdb_file *file)
{
	return snapshot_file_is_busy(&file->out);
}

static bool
last_has_failed(const struct persist *node)
{
	return node->file.lacked_memory || atomic_load(&node->group->save_failed);
}

void
rdb_file_begin(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	const struct config *config = server_config(first->server);
	folder_path(file->path, config->dir, config->dbfilename);
	char name[64];
	snprintf(name, sizeof(name), "temp-%d.rdb", (int)getpid());
	folder_path(file->out.temporary, config->dir, name);
	bool urgent = file->urgent || last_has_failed(node);
	file->began_urgent = file->urgent;
	memcpy(file->began, file->why, sizeof(file->began));
	file->began_unattended = file->unattended;
	file->scheduled = file->urgent = file->unattended = false;
	file->number++;
	file->cut_at_us = first->now_us;
	/* Writes that this barrier has made before are below the offset, too, and counted. */
	struct snapshot_history history;
	bool has_history = node->hooks->save_begins(first->replication, &history);
	file->changes_at_cut = rdb_file_changes(node);
	file->position_at_cut = node->hooks->aof->end(first->replication);
	outdated_aof_begin_save(first);
	snapshot_file_begin(first, &file->out, has_history ? &history : NULL, urgent);
}

uint64_t
rdb_file_schedule(struct rdb_file *file, const char *why, enum rdb_save_kind kind)
{
	snprintf(file->why, sizeof(file->why), "%s", why);
	file->unattended = (file->scheduled && file->unattended) || kind != RDB_SAVE_AWAITED;
	file->scheduled = true;
	file->urgent |= kind != RDB_SAVE_BACKGROUND;
	return file->number + 1;
}

uint64_t
rdb_file_awaited(const struct rdb_file *file)
{
	return file->number + file->scheduled;
}

void
rdb_file_give_up(struct persist *node, const char *why)
{
	snapshot_file_give_up(node, &node->file.out, why);
}

/* Handles FLUSHALL like Redis's flushAllDataAndResetRDB(), which kills the child: a replica that is
 * being sent the keys has to sync anew, too. */
static const char *
save_flushed(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	aof_restart_rewrite(node, FLUSHED);
	snapshot_file_give_up(node, &node->kept.out, FLUSHED);
	if (snapshot_is_under_way(&node->snapshot))
		snapshot_cancel(&node->snapshot);
	rdb_file_give_up(node, FLUSHED);
	if (server_config(first->server)->save_points.count == 0)
		return "no save points are configured";
	/*
	 * Save later: our primary's stream may be half applied in this barrier, and the file names
	 * an offset.
	 */
	rdb_file_schedule(file, "All keys have been flushed. Saving...", RDB_SAVE_AWAITED);
	return NULL;
}

/* Handles FLUSHDB. A save begins anew, because it would keep the memory of the old keys;
 * redis-server's child goes on, and leaves a file with them. As with redis-server, a replica that
 * is being sent the keys gets all of them, and then the flush. */
static const char *
save_anew(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	if (!rdb_file_is_saving(file))
		return "no save is in progress";
	rdb_file_give_up(node, FLUSHED);
	rdb_file_schedule(file, "All keys have been flushed. Saving...",
			  file->began_unattended ? RDB_SAVE_URGENT : RDB_SAVE_AWAITED);
	return NULL;
}

/* A save for which a client or a shutdown waits is not a background save, and goes on. */
static const char *
save_cancel(struct persist *node, bool *later)
{
	struct rdb_file *file = &node->file;
	*later = !rdb_file_is_saving(file) || file->began_urgent ||
		 snapshot_file_is_finishing(&file->out);
	if (!*later)
		rdb_file_give_up(node, "BGSAVE CANCEL");
	else if (file->scheduled && !file->urgent)
		file->scheduled = false;
	else
		return "ERR Background saving is currently not in progress or scheduled";
	return NULL;
}

const char *
rdb_file_save(struct persist_lcore *first, enum save_how how, bool *later)
{
	struct rdb_file *file = &first->node->file;
	if (first->node->load.is_damaged)
		return "ERR The files of this node are damaged, and it has no keys to save";
	if (how == SAVE_FLUSHED)
		return save_flushed(first);
	if (how == SAVE_CANCEL)
		return save_cancel(first->node, later);
	if (how == SAVE_ANEW)
		return save_anew(first);
	*later = snapshot_is_under_way(&first->node->snapshot);
	if (rdb_file_is_saving(file))
		return "ERR Background save already in progress";
	if (*later && how == SAVE_NOW)
		return aof_takes_snapshot(first->node) ? OTHER_CHILD("AOF") : OTHER_CHILD("RDB");
	if (how == SAVE_AWAIT)
		rdb_file_schedule(file, "Saving...", RDB_SAVE_AWAITED);
	else
		rdb_file_schedule(file, "Background saving started", RDB_SAVE_BACKGROUND);
	if (!*later)
		rdb_file_begin(first);
	return NULL;
}

/* A part of a data set is not saved while it loads. After a load that broke off, the old file stays
 * unless a client asks for a new one. */
bool
rdb_file_wants_barrier(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	const struct rdb_file *file = &node->file;
	return file->scheduled && !snapshot_is_under_way(&node->snapshot) &&
	       !rdb_file_is_saving(file) &&
	       (file->urgent ? !group_has(node->group, STOP_LOADING_SYNC)
			     : server_allows(l->server, ACTION_SAVE));
}

bool
rdb_file_hurry_if_current(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	const struct config *config = server_config(first->server);
	char path[DISK_PATH_MAX];
	folder_path(path, config->dir, config->dbfilename);
	if (!rdb_file_is_saving(file) || file->out.failed || file->scheduled ||
	    folder_has_namesake() || file->changes_at_cut != rdb_file_changes(node) ||
	    strcmp(path, file->path) != 0 ||
	    file->position_at_cut != node->hooks->aof->end(first->replication))
		return false;
	file->began_urgent = true;
	file->began_unattended = false;
	atomic_store(&node->snapshot.is_reused, true);
	atomic_store(&node->snapshot.is_gentle, false);
	snapshot_file_hurry(&file->out);
	return true;
}

void
rdb_file_watch(struct persist_lcore *first)
{
	struct rdb_file *file = &first->node->file;
	char why[RDB_FILE_WHY_MAX];
	uint64_t now_s = server_unix_ms(first->server) / 1000;
	bool failed = last_has_failed(first->node);
	if (!rdb_file_is_saving(file) && !snapshot_is_under_way(&first->node->snapshot) &&
	    !first->node->pieces.open)
		folder_close_earlier();
	if (rdb_file_is_saving(file) || file->scheduled ||
	    !server_allows(first->server, ACTION_SAVE) ||
	    (failed && first->now_us < file->cut_at_us + RDB_FILE_RETRY_US))
		return;
	const struct save_point *point =
		save_points_due(&server_config(first->server)->save_points,
				now_s > file->saved_at_s ? now_s - file->saved_at_s : 0,
				rdb_file_changes(first->node) - file->changes_saved);
	/* If writes are refused, no save point may ever become due. */
	if (point == NULL && failed &&
	    (file->lacked_memory || server_config(first->server)->save_points.count > 0))
		rdb_file_schedule(file, "The last background save has failed. Saving...",
				  RDB_SAVE_BACKGROUND);
	if (point == NULL)
		return;
	snprintf(why, sizeof(why), "%u changes in %u seconds. Saving...", point->changes,
		 point->seconds);
	rdb_file_schedule(file, why, RDB_SAVE_BACKGROUND);
}

static void
on_saved(struct persist_lcore *l, int result)
{
	struct rdb_file *file = &l->node->file;
	l->node->outdated.is_moving = false;
	file->last_took_s = elapsed(file->cut_at_us, l->now_us) / 1000000;
	if (result == 0) {
		file->saves++;
		file->saved_at_s = server_unix_ms(l->server) / 1000;
		file->changes_saved = file->changes_at_cut;
	}
	bool failed = result < 0 && result != -ECANCELED;
	if (result == 0 || file->began_unattended)
		file->lacked_memory = snapshot_file_lacked_memory(&file->out, result);
	if (result == 0 || (failed && file->began_unattended && !file->lacked_memory))
		atomic_store(&l->node->group->save_failed, failed);
	/* If a save was given up, its clients wait for the one that takes its place. */
	if (result == -ECANCELED && file->scheduled)
		return;
	if (!failed)
		atomic_store(&file->settled, file->number);
	atomic_store(&file->ended, file->number);
}

bool
rdb_file_open(struct persist *node)
{
	static const struct snapshot_file_use use = {
		.begin = log_begin, .end = give_name, .ended = on_saved};
	node->file.out = (struct snapshot_file){
		.disk = disk_create(&node->idles[0], true), .use = &use, .owner = node, .fd = -1};
	return node->file.out.disk != NULL;
}

bool
rdb_file_turn(struct persist_lcore *first)
{
	/* A full sync's snapshot is older than this one, so it must get the file's name first. */
	return snapshot_file_turn(first, &first->node->file.out,
				  !file_pieces_keeps(&first->node->pieces));
}

uint64_t
rdb_file_next_at(const struct persist_lcore *first)
{
	return server_config(first->server)->save_points.count > 0 ||
			       first->node->file.lacked_memory
		       ? first->watch_at_us + JOB_IDLE_US
		       : UINT64_MAX;
}

bool
rdb_file_has_work(const struct persist_lcore *first)
{
	return disk_waiting(first->node->file.out.disk);
}

uint64_t
rdb_file_saved_at_s(const struct persist_lcore *l)
{
	return l->node->file.saved_at_s;
}

void
rdb_file_info(const struct persist_lcore *l, struct text *out)
{
	const struct persist *node = l->node;
	const struct rdb_file *file = &node->file;
	bool failed = last_has_failed(node), busy = rdb_file_is_saving(file);
	bool walks = snapshot_is_under_way(&node->snapshot);
	uint64_t taken = 0;
	for (unsigned i = 0; walks && i < node->lcores; i++)
		taken += node->by_server[i]->keys_taken;
	long took_s = atomic_load(&file->ended) > 0 ? (long)file->last_took_s : -1;
	long runs_s = busy ? (long)(elapsed(file->cut_at_us, l->now_us) / 1000000) : -1;
	const struct info_field fields[] = {
		INFO_NUMBER("rdb_changes_since_last_save",
			    rdb_file_changes(node) - file->changes_saved),
		INFO_NUMBER("rdb_bgsave_in_progress", busy || (walks && !aof_takes_snapshot(node))),
		INFO_NUMBER("rdb_last_save_time", file->saved_at_s),
		INFO_TEXT("rdb_last_bgsave_status", failed ? "err" : "ok"),
		INFO_SIGNED("rdb_last_bgsave_time_sec", took_s),
		INFO_SIGNED("rdb_current_bgsave_time_sec", runs_s),
		INFO_NUMBER("rdb_saves", file->saves),
		INFO_NUMBER("snapshots_given_up", atomic_load(&node->pile.given_up)),
		INFO_NUMBER("current_save_keys_processed", taken),
		INFO_NUMBER("current_save_keys_total", walks ? node->snapshot.keys : 0),
	};
	INFO_ADD(out, fields);
	rdb_load_info(&node->load, l->now_us, out);
}

void
rdb_file_close(struct rdb_file *file)
{
	snapshot_file_close(&file->out);
}
