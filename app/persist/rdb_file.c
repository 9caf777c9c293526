/* app/persist/rdb_file.c - saving: parts of a snapshot become jobs of a helper thread, in the order
 * they come. */
#include "app/persist/rdb_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/env/log.h"
#include "app/persist/persist.h"
#include "app/persist/snapshot.h"
#include "app/server/text.h"
#include "app/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/base/elapsed.h"
#include "proto/rdb/writer.h"

/* Bytes after which the helper thread waits until the disk has them. Small steps make a save take
 * longer, and leave time for others who use the disk or share the helper's core. The clients'
 * latency during a save is what scripts/bench-sync --only snapshot measures. */
#define GENTLE_STEP ((uint64_t)64 << 10)
#define URGENT_STEP ((uint64_t)4 << 20) /* as rdb-save-incremental-fsync of Redis */

#define FLUSHED "all keys have been flushed"

void
rdb_file_path(char path[DISK_PATH_MAX], const char *dir, const char *name)
{
	size_t len = strlen(dir);
	bool here = name[0] == '/' || len == 0 || (len == 1 && dir[0] == '.');
	const char *slash = len > 0 && dir[len - 1] == '/' ? "" : "/";
	snprintf(path, DISK_PATH_MAX, "%s%s%s", here ? "" : dir, here ? "" : slash, name);
}

/* ---- on the helper ---- */

/* Sends pages to the disk as they are written: one fsync() of hundreds of megabytes would hold up
 * everything on this machine for tens of milliseconds. Only the fsync() at the end makes them
 * durable. */
static void
write_out(struct rdb_file *file)
{
	uint64_t begun = file->total / file->step * file->step;
	if (begun == file->written_out)
		return;
	sync_file_range(file->fd, (off_t)file->written_out, (off_t)(begun - file->written_out),
			SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
	file->written_out = begun;
}

static int
write_summed(struct rdb_file *file, const uint8_t *at, size_t len)
{
	file->crc = crc64(file->crc, at, len);
	file->total += len;
	int rc = disk_write_all(file->fd, at, len);
	if (rc == 0)
		write_out(file);
	return rc;
}

static void
run_part(struct disk_job *job)
{
	struct rdb_file_job *j = (struct rdb_file_job *)job;
	struct rdb_file *file = j->file;
	if (file->error == 0 && file->fd < 0) {
		log_notice("%s", file->began);
		file->fd = open(file->temporary, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
		file->error = file->fd < 0 ? -errno : 0;
	}
	if (file->error == 0)
		file->error = write_summed(file, j->part->bytes.at, j->part->bytes.len);
	job->result = file->error;
}

static int
finish(struct rdb_file *file)
{
	uint8_t end[1] = {RDB_OP_END}, sum[8];
	int rc = write_summed(file, end, sizeof(end));
	store_le64(sum, file->crc);
	if (rc == 0)
		rc = disk_write_all(file->fd, sum, sizeof(sum));
	if (rc == 0)
		rc = disk_sync(file->fd);
	if (rc == 0 && rename(file->temporary, file->path) < 0)
		rc = -errno;
	return rc == 0 ? disk_sync_directory(file->path) : rc;
}

static void
run_end(struct disk_job *job)
{
	struct rdb_file_job *j = (struct rdb_file_job *)job;
	struct rdb_file *file = j->file;
	int rc = file->error;
	if (rc == 0 && j->given_up != NULL)
		rc = -ECANCELED;
	if (rc == 0)
		rc = j->keep && file->fd >= 0 ? finish(file) : -ENOMEM;
	if (file->fd >= 0)
		close(file->fd);
	file->fd = -1;
	if (rc < 0)
		unlink(file->temporary);
	if (rc == -ECANCELED) {
		log_notice("Background saving was cancelled: %s", j->given_up);
	} else if (rc < 0) {
		log_warning("Background saving error: %s: %s", file->path, strerrordesc_np(-rc));
	} else {
		log_notice("DB saved on disk: %s, %lu bytes", file->path, file->total + 8);
		log_notice("Background saving terminated with success");
	}
	job->result = rc;
}

/* ---- data lcore 1 ---- */

uint64_t
rdb_file_changes(const struct persist *node)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < node->lcores; i++)
		sum += atomic_load_explicit(&node->members[i]->changes, memory_order_relaxed);
	return sum;
}

static bool
put_header(struct persist_lcore *first, const struct snapshot_history *history)
{
	/* The part is given lcore 0, so that it does not count among any share's parts under
	 * way. */
	struct remote_part *part = remote_part_create(first->allocator, 0, SNAPSHOT_HEADER_MAX);
	if (part == NULL)
		return false;
	part->bytes.len =
		snapshot_header(first, history, SNAPSHOT_FOR_POLLIS, (uint8_t *)(part + 1));
	remote_parts_add(&first->node->file.parts, part);
	return true;
}

static bool
under_way(const struct rdb_file *file)
{
	return file->taking || file->ending || file->jobs_under_way > 0;
}

bool
rdb_file_is_saving(const struct rdb_file *file)
{
	return under_way(file);
}

static void
take_part(void *rdb_file, struct remote_part *part)
{
	struct rdb_file *file = rdb_file;
	remote_parts_add(&file->parts, part);
}

static void
note_failure(void *rdb_file)
{
	struct rdb_file *file = rdb_file;
	file->failed = true;
}

static void
note_end(void *rdb_file)
{
	struct rdb_file *file = rdb_file;
	file->taking = false;
	file->ending = true;
}

static const struct snapshot_sink to_file = {
	.part = take_part, .fail = note_failure, .end = note_end};

static void
begin(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	const struct config *config = server_config(first->server);
	rdb_file_path(file->path, config->dir, config->dbfilename);
	char name[64];
	snprintf(name, sizeof(name), "temp-%d.rdb", (int)getpid());
	rdb_file_path(file->temporary, config->dir, name);
	file->fd = -1;
	file->error = 0;
	file->crc = file->total = file->written_out = 0;
	file->step = file->urgent ? URGENT_STEP : GENTLE_STEP;
	memcpy(file->began, file->why, sizeof(file->began));
	file->scheduled = file->urgent = false;
	file->number++;
	file->cut_at_us = first->now_us;
	/* Writes that this barrier has made before are below the offset, too, and counted. */
	struct snapshot_history history;
	bool has_history = node->hooks->save_begins(first->replication, &history);
	file->changes_at_cut = rdb_file_changes(node);
	file->taking = true;
	file->given_up = NULL;
	file->failed = !put_header(first, has_history ? &history : NULL);
	snapshot_begin(first, &to_file, file, SNAPSHOT_AHEAD, SNAPSHOT_FOR_POLLIS);
}

uint64_t
rdb_file_schedule(struct rdb_file *file, const char *why, bool urgent)
{
	snprintf(file->why, sizeof(file->why), "%s", why);
	file->scheduled = true;
	file->urgent |= urgent;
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
	struct rdb_file *file = &node->file;
	if (!under_way(file))
		return;
	if (file->taking)
		snapshot_cancel(&node->snapshot);
	file->given_up = why;
	file->failed = true;
}

/* Handles FLUSHALL like Redis's flushAllDataAndResetRDB(), which kills the child: a replica that is
 * being sent the keys has to sync anew, too. */
static const char *
save_flushed(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct rdb_file *file = &node->file;
	if (snapshot_is_under_way(&node->snapshot))
		snapshot_cancel(&node->snapshot);
	rdb_file_give_up(node, FLUSHED);
	if (server_config(first->server)->save_points.count == 0)
		return "no save points are configured";
	/*
	 * Save later: our primary's stream may be half applied in this barrier, and the file names
	 * an offset.
	 */
	rdb_file_schedule(file, "All keys have been flushed. Saving...", true);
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
	if (!under_way(file))
		return "no save is in progress";
	rdb_file_give_up(node, FLUSHED);
	rdb_file_schedule(file, "All keys have been flushed. Saving...", true);
	return NULL;
}

const char *
rdb_file_save(struct persist_lcore *first, enum save_how how, bool *later)
{
	struct rdb_file *file = &first->node->file;
	if (how == SAVE_FLUSHED)
		return save_flushed(first);
	if (how == SAVE_ANEW)
		return save_anew(first);
	*later = snapshot_is_under_way(&first->node->snapshot);
	if (under_way(file))
		return "ERR Background save already in progress";
	if (*later && how == SAVE_NOW)
		return "ERR Another child process is active (RDB?): can't BGSAVE right now. Use "
		       "BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.";
	if (how == SAVE_AWAIT)
		rdb_file_schedule(file, "Saving...", true);
	else
		rdb_file_schedule(file, "Background saving started", false);
	if (!*later)
		begin(first);
	return NULL;
}

/* A part of a data set is not saved while it loads. After a load that broke off, the old file stays
 * unless a client asks for a new one. */
bool
rdb_file_wants_barrier(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	const struct rdb_file *file = &node->file;
	return l->self == 1 && file->scheduled && !snapshot_is_under_way(&node->snapshot) &&
	       !under_way(file) && !(group_mode(node->group) & SLOT_MODE_LOADING) &&
	       (file->urgent || !node->hooks->dataset_is_partial(l->replication));
}

/* True: a MIGRATE is under way. Its keys are deleted when their target has them, and the last file
 * must not bring them back. */
static bool
moves_keys(const struct persist *node)
{
	return atomic_load(&node->group->transfers) > 0;
}

void
rdb_file_act(struct persist_lcore *l)
{
	bool last = l->node->shutdown.state == SHUTDOWN_SAVING;
	if (rdb_file_wants_barrier(l) && !(last && moves_keys(l->node)))
		begin(l);
}

bool
rdb_file_is_loading(const struct persist_lcore *l)
{
	return l->node->load.under_way || l->node->hooks->dataset_is_partial(l->replication) ||
	       (group_mode(l->node->group) & SLOT_MODE_LOADING) != 0;
}

void
rdb_file_watch(struct persist_lcore *first)
{
	struct rdb_file *file = &first->node->file;
	char why[RDB_FILE_WHY_MAX];
	uint64_t now_s = server_unix_ms(first->server) / 1000;
	bool failed = atomic_load_explicit(&first->node->group->save_failed, memory_order_relaxed);
	if (under_way(file) || file->scheduled || rdb_file_is_loading(first) ||
	    (failed && first->now_us < file->cut_at_us + RDB_FILE_RETRY_US))
		return;
	const struct save_point *point =
		save_points_due(&server_config(first->server)->save_points,
				now_s > file->saved_at_s ? now_s - file->saved_at_s : 0,
				rdb_file_changes(first->node) - file->changes_saved);
	if (point == NULL)
		return;
	snprintf(why, sizeof(why), "%u changes in %u seconds. Saving...", point->changes,
		 point->seconds);
	rdb_file_schedule(file, why, false);
}

static struct rdb_file_job *
job_take(struct rdb_file *file)
{
	for (unsigned i = 0; i < RDB_FILE_JOBS; i++)
		if (!file->jobs[i].in_use)
			return &file->jobs[i];
	return NULL;
}

/* Gives the helper a part, or the end of the file if part is NULL. False: no job is free. */
static bool
submit(struct rdb_file *file, struct remote_part *part)
{
	struct rdb_file_job *j = job_take(file);
	if (j == NULL)
		return false;
	*j = (struct rdb_file_job){.job = {.run = part != NULL ? run_part : run_end},
				   .file = file,
				   .part = part,
				   .in_use = true,
				   .keep = !file->failed,
				   .given_up = file->given_up};
	if (!disk_submit(file->disk, &j->job)) {
		j->in_use = false;
		return false;
	}
	file->jobs_under_way++;
	return true;
}

static void
on_saved(struct persist_lcore *l, int result)
{
	struct rdb_file *file = &l->node->file;
	file->last_took_s = elapsed(file->cut_at_us, l->now_us) / 1000000;
	if (result == 0) {
		file->saves++;
		file->saved_at_s = server_unix_ms(l->server) / 1000;
		file->changes_saved = file->changes_at_cut;
	}
	if (result != -ECANCELED)
		atomic_store(&l->node->group->save_failed, result < 0);
	/* If a save was given up, its clients wait for the one that takes its place. */
	if (result != -ECANCELED || !file->scheduled)
		atomic_store(&file->ended, file->number);
}

bool
rdb_file_turn(struct persist_lcore *l)
{
	struct rdb_file *file = &l->node->file;
	struct rdb_file_job *j;
	bool busy = false;
	if (l->self != 1 || !under_way(file))
		return false;
	while ((j = (struct rdb_file_job *)disk_done(file->disk)) != NULL) {
		busy = true;
		j->in_use = false;
		file->jobs_under_way--;
		if (j->part != NULL && j->part->lcore == 0)
			remote_part_free(j->part);
		else if (j->part != NULL)
			snapshot_part_used(l, j->part);
		else
			on_saved(l, j->job.result);
	}
	while (file->parts.first != NULL) {
		struct remote_part *part = file->parts.first, *next = part->next;
		if (!submit(file, part))
			return busy;
		file->parts.first = next;
		busy = true;
	}
	/* A full sync's snapshot is older than this one, so it must get the file's name first. */
	if (file->ending && !file_pieces_keeps(&l->node->pieces) && submit(file, NULL))
		file->ending = false;
	return busy;
}

bool
rdb_file_waiting(const struct rdb_file *file)
{
	return disk_waiting(file->disk);
}

uint64_t
rdb_file_saved_at_s(const struct persist_lcore *l)
{
	return l->node->file.saved_at_s;
}

void
rdb_file_info(const struct persist_lcore *l, struct text *out)
{
	const struct rdb_file *file = &l->node->file;
	bool failed = atomic_load(&l->node->group->save_failed), busy = under_way(file);
	text_add(out, "rdb_changes_since_last_save:%lu\r\nrdb_bgsave_in_progress:%d\r\n",
		 rdb_file_changes(l->node) - file->changes_saved,
		 busy || snapshot_is_under_way(&l->node->snapshot));
	text_add(out, "rdb_last_save_time:%lu\r\nrdb_last_bgsave_status:%s\r\n", file->saved_at_s,
		 failed ? "err" : "ok");
	text_add(out,
		 "rdb_last_bgsave_time_sec:%ld\r\nrdb_current_bgsave_time_sec:%ld\r\n"
		 "rdb_saves:%lu\r\n",
		 atomic_load(&file->ended) > 0 ? (long)file->last_took_s : -1L,
		 busy ? (long)(elapsed(file->cut_at_us, l->now_us) / 1000000) : -1L, file->saves);
	rdb_load_info(&l->node->load, l->now_us, out);
}

void
rdb_file_close(struct rdb_file *file)
{
	disk_destroy(file->disk);
	file->disk = NULL;
	if (file->fd < 0)
		return;
	close(file->fd);
	unlink(file->temporary);
	file->fd = -1;
}
