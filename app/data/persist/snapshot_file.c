/* app/data/persist/snapshot_file.c - parts of a snapshot become jobs of a helper thread, in the
 * order they come. */
#include "app/data/persist/snapshot_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "app/data/persist/persist.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/monotonic.h"
#include "proto/base/crc64.h"
#include "proto/base/elapsed.h"
#include "proto/rdb/writer.h"

/* Bytes after which the helper thread waits until the disk has them. Small steps make a save take
 * longer, and leave time for others who use the disk or share the helper's core. The clients'
 * latency during a save is what scripts/bench sync --only snapshot measures. */
#define GENTLE_STEP ((uint64_t)64 << 10)
#define URGENT_STEP ((uint64_t)4 << 20) /* as rdb-save-incremental-fsync of Redis */
/* After so many bytes, a gentle save also empties the disk's own cache. Otherwise the fsync() of a
 * vote would have to. */
#define FLUSH_STEP ((uint64_t)2 << 20)
/* On a disk with a long latency, a step has so many bytes for each microsecond of the shortest
 * wait. Clients feel the kernel's work for a step: with 3 times as many bytes, a save takes 0.4 of
 * the time, but their p99 doubles (scripts/bench bulk). */
#define STEP_BYTES_PER_US 36u
#define FIRST_STEPS       4u /* are gentle, so that one slow wait decides nothing */

/* ---- on the helper ---- */

/* Sends pages to the disk as they are written: one fsync() of hundreds of megabytes would hold up
 * everything on this machine for tens of milliseconds. The file is durable only after the fsync()
 * at the end. */
static int
write_out(struct snapshot_file *file)
{
	uint64_t step = file->step, begun = file->size - file->size % GENTLE_STEP;
	if (file->waits >= FIRST_STEPS)
		step = greater(step, sooner(file->least_wait_us * STEP_BYTES_PER_US, URGENT_STEP));
	if (begun < file->written_out + step - step % GENTLE_STEP)
		return 0;
	uint64_t began_us = monotonic_us();
	bool flushes =
		file->step == GENTLE_STEP && begun / FLUSH_STEP != file->written_out / FLUSH_STEP;
	int rc = flushes ? disk_sync(file->fd)
			 : disk_write_out(file->fd, file->written_out, begun,
					  SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
	file->least_wait_us = sooner(file->least_wait_us, monotonic_us() - began_us);
	file->waits++;
	file->written_out = begun;
	return rc;
}

int
snapshot_file_write(struct snapshot_file *file, struct span bytes)
{
	file->size += bytes.len;
	int rc = disk_write_all(file->fd, bytes.at, bytes.len);
	return rc == 0 ? write_out(file) : rc;
}

static int
write_summed(void *snapshot_file, struct span bytes)
{
	struct snapshot_file *file = snapshot_file;
	file->crc = crc64(file->crc, bytes.at, bytes.len);
	return file->use->convert != NULL ? file->use->convert(file->owner, bytes)
					  : snapshot_file_write(file, bytes);
}

/* The checksum is linear. So it changes by that of a file which has these bytes at offset, and
 * zeros everywhere else. */
static int
fill_in(void *snapshot_file, uint64_t offset, struct span bytes)
{
	static const uint8_t zeros[4096];
	struct snapshot_file *file = snapshot_file;
	uint64_t change = crc64(0, bytes.at, bytes.len);
	for (uint64_t at = offset + bytes.len; at < file->size; at += sizeof(zeros))
		change = crc64(change, zeros,
			       file->size - at < sizeof(zeros) ? file->size - at : sizeof(zeros));
	file->crc ^= change;
	ssize_t n = pwrite(file->fd, bytes.at, bytes.len, (off_t)offset);
	return n < 0 ? -errno : (size_t)n < bytes.len ? -EIO : 0;
}

static int
create(struct snapshot_file *file)
{
	int rc = file->use->unnamed ? 0 : file->use->begin(file->owner);
	if (rc < 0)
		return rc;
	allocator_init_libc(&file->heap);
	if (file->compresses)
		file->compress = rdb_compress_create(&file->heap, &file->compression);
	if (file->compresses && file->compress == NULL)
		return -ENOMEM;
	file->fd = folder_open(file->temporary, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
	if (file->fd < 0)
		return -errno;
	return file->use->unnamed && folder_unlink(file->temporary) < 0 ? -errno : 0;
}

static void
run_part(struct disk_job *job)
{
	struct snapshot_file_job *j = (struct snapshot_file_job *)job;
	struct snapshot_file *file = j->file;
	if (file->error == 0 && file->fd < 0)
		file->error = create(file);
	if (file->error == 0 && j->complete) /* after a failure, records may be cut off */
		file->error = file->compresses ? rdb_compress_add(file->compress, j->part->bytes)
					       : write_summed(file, j->part->bytes);
	job->result = file->error;
}

static int
finish(struct snapshot_file *file)
{
	uint8_t end[RDB_FOOTER_MAX];
	int rc = file->compresses ? rdb_compress_flush(file->compress) : 0;
	if (rc == 0)
		rc = write_summed(file,
				  (struct span){end, rdb_footer(end, RDB_OF_FILE, file->crc)});
	return rc == 0 && !file->use->unnamed ? disk_sync(file->fd) : rc;
}

static void
run_end(struct disk_job *job)
{
	struct snapshot_file_job *j = (struct snapshot_file_job *)job;
	struct snapshot_file *file = j->file;
	int rc = file->error;
	if (rc == 0 && j->given_up != NULL)
		rc = -ECANCELED;
	if (rc == 0)
		rc = j->complete && file->fd >= 0 ? finish(file) : -ENOMEM;
	rdb_compress_free(file->compress);
	file->compress = NULL;
	job->result = rc;
	if (file->fd >= 0 && (rc < 0 || !file->use->unnamed)) {
		close(file->fd);
		file->fd = -1;
	}
	if (file->use->unnamed)
		return;
	job->result = file->use->end(file->owner, rc, j->given_up);
	if (job->result < 0)
		folder_unlink(file->temporary);
}

/* ---- the sender ---- */

static bool
put_header(struct persist_lcore *first, struct snapshot_file *file,
	   const struct snapshot_history *history)
{
	enum overdraw before = allocator_allow(first->allocator, OVERDRAW_RESERVE);
	/* The part is given lcore 0, so that it does not count among any share's parts under
	 * way. */
	struct remote_part *part = remote_part_create(first->allocator, 0, SNAPSHOT_HEADER_MAX);
	allocator_allow(first->allocator, before);
	if (part == NULL)
		return false;
	part->bytes.len = snapshot_header(first, history, file->reader, (uint8_t *)(part + 1));
	remote_parts_add(&file->parts, part);
	return true;
}

static void
take_part(void *snapshot_file, struct remote_part *part)
{
	struct snapshot_file *file = snapshot_file;
	remote_parts_add(&file->parts, part);
}

static void
note_failure(void *snapshot_file)
{
	struct snapshot_file *file = snapshot_file;
	file->failed = true;
}

static void
note_end(void *snapshot_file)
{
	struct snapshot_file *file = snapshot_file;
	file->taking = false;
	file->ending = true;
}

static const struct snapshot_sink to_file = {
	.part = take_part, .fail = note_failure, .end = note_end, .delays_writes = true};
static const struct snapshot_sink to_compressor = {.part = take_part,
						   .fail = note_failure,
						   .end = note_end,
						   .delays_writes = true,
						   .prefers_listpacks = true};

void
snapshot_file_begin(struct persist_lcore *first, struct snapshot_file *file,
		    const struct snapshot_history *history, bool urgent)
{
	const struct config *config = server_config(first->server);
	file->compresses = config->rdb_compression && !file->uncompressed;
	file->compression = (struct rdb_compress_options){
		.hash = {config->hash_max_listpack_entries, config->hash_max_listpack_value},
		.zset = {config->zset_max_listpack_entries, config->zset_max_listpack_value},
		.set = {config->set_max_listpack_entries, config->set_max_listpack_value},
		.intset_items = config->set_max_intset_entries,
		.raises_version = config->rdb_set_listpacks && file->reader == SNAPSHOT_FOR_FILE,
		.write = write_summed,
		.fill_in = fill_in,
		.owner = file};
	file->error = 0;
	file->crc = file->size = file->written_out = file->waits = 0;
	file->least_wait_us = UINT64_MAX;
	file->step = urgent ? URGENT_STEP : GENTLE_STEP;
	file->taking = true;
	file->given_up = NULL;
	file->failed = !put_header(first, file, history);
	snapshot_begin_slots(first, file->compresses ? &to_compressor : &to_file, file, file->slots,
			     file->reader);
	atomic_store(&first->node->snapshot.is_gentle, !urgent);
}

void
snapshot_file_hurry(struct snapshot_file *file)
{
	file->step = URGENT_STEP;
}

void
snapshot_file_give_up(struct persist *node, struct snapshot_file *file, const char *why)
{
	if (!snapshot_file_is_busy(file))
		return;
	if (file->taking)
		snapshot_cancel(&node->snapshot);
	file->given_up = why;
	file->failed = true;
}

static struct snapshot_file_job *
job_take(struct snapshot_file *file)
{
	for (unsigned i = 0; i < SNAPSHOT_FILE_JOBS; i++)
		if (!file->jobs[i].in_use)
			return &file->jobs[i];
	return NULL;
}

/* Gives the helper a part, or the end of the file if part is NULL. False: no job is free. */
static bool
submit(struct snapshot_file *file, struct remote_part *part)
{
	struct snapshot_file_job *j = job_take(file);
	if (j == NULL)
		return false;
	*j = (struct snapshot_file_job){.job = {.run = part != NULL ? run_part : run_end},
					.file = file,
					.part = part,
					.in_use = true,
					.complete = !file->failed,
					.given_up = file->given_up};
	if (!disk_submit(file->disk, &j->job)) {
		j->in_use = false;
		return false;
	}
	file->jobs_under_way++;
	return true;
}

static void
release(struct persist_lcore *first, struct remote_part *part)
{
	if (part->lcore == 0)
		remote_part_free(part);
	else
		snapshot_part_used(first, part);
}

bool
snapshot_file_turn(struct persist_lcore *first, struct snapshot_file *file, bool may_end)
{
	struct snapshot_file_job *j;
	bool busy = false;
	if (!snapshot_file_is_busy(file))
		return false;
	if (file->taking && snapshot_piled_bytes(first) > ALLOWANCE_LEAST) {
		snapshot_file_hurry(file);
		atomic_store_explicit(&first->node->snapshot.is_gentle, false,
				      memory_order_relaxed);
	}
	while ((j = (struct snapshot_file_job *)disk_done(file->disk)) != NULL) {
		busy = true;
		j->in_use = false;
		file->jobs_under_way--;
		if (j->part != NULL)
			release(first, j->part);
		else
			file->use->ended(first, j->job.result);
	}
	while (file->parts.first != NULL) {
		struct remote_part *part = file->parts.first, *next = part->next;
		bool is_submitted = submit(file, part);
		if (!is_submitted && !file->failed)
			return busy;
		if (!is_submitted) /* its memory must not wait for a disk that hangs */
			release(first, part);
		file->parts.first = next;
		busy = true;
	}
	if (file->ending && may_end && submit(file, NULL))
		file->ending = false;
	return busy;
}

/* A slow disk may still have had parts when the lcores stopped. */
static void
free_parts(struct snapshot_file *file)
{
	remote_parts_free(file->parts.first);
	file->parts.first = NULL;
	for (struct snapshot_file_job *j = file->jobs; j < file->jobs + SNAPSHOT_FILE_JOBS; j++) {
		if (j->in_use && j->part != NULL)
			remote_part_free(j->part);
		j->in_use = false;
	}
}

void
snapshot_file_close(struct snapshot_file *file)
{
	disk_destroy(file->disk);
	file->disk = NULL;
	free_parts(file);
	rdb_compress_free(file->compress);
	file->compress = NULL;
	if (file->fd < 0)
		return;
	close(file->fd);
	folder_unlink(file->temporary);
	file->fd = -1;
}
