/* app/data/persist/aof/aof_writer.c - one job of a helper thread, which runs until the node ends.
 *
 * The writer reads the stream itself. With a job for each batch, every sync would have to wait for
 * a turn of data lcore 1, which may be running a long command.
 */
#include "app/data/persist/aof/aof_writer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/aof/aof_mark.h"
#include "app/data/persist/persist.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/thread.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

#define INPUT_SIZE    ((size_t)512 << 10)
#define OUTPUT_SIZE   (2 * INPUT_SIZE)
#define BEHIND_STEP   ((uint64_t)4 << 20) /* see write_behind() */
#define BEHIND_WINDOW (16 * BEHIND_STEP)  /* earlier bytes may still have been on their way */
#define SECOND_US     UINT64_C(1000000)
/* Unless replies wait for it, the writer rests so long between two batches. Lcores then need no
 * system call to wake it. */
#define BATCH_US      1000u
#define POLL_US       150u  /* outlasts the round trip of a near client */
#define SPARE_POLL_US 1000u /* the same on a spare core; below a time slice of the kernel */
#define GATHER_MAX_US 2000u /* see sync_due_at() */
#define SLOW_SYNC_US  (2 * SECOND_US) /* as in Redis */
#define LOG_EVERY_US  (30 * SECOND_US)
/* With more unwritten bytes than this, a file that cannot be written is given up. Only a replica
 * gets that far, because a primary refuses writes. */
#define RETRY_BYTES_MAX (4 * AOF_BEHIND_MAX)

static_assert(AOF_ID_LEN == RDB_KEYS_ID_LEN, "ids are copied to and from position marks");

static const struct aof_hooks *
hooks_of(const struct aof_writer *w)
{
	return w->node->hooks->aof;
}

static void *
replication_of(const struct aof_writer *w)
{
	return w->node->by_server[0]->replication;
}

static uint64_t
now_us(const struct aof_writer *w)
{
	return clock_now_us(w->node->clock);
}

static void
wake_lcores(const struct aof_writer *w)
{
	for (unsigned i = 0; i < w->node->lcores; i++)
		idle_wake(&w->node->idles[i]);
}

/* Waits until the second thread has no sync. Returns whether it had one. */
static bool
await_syncer(struct aof_writer *w)
{
	if (!w->syncer_is_busy)
		return false;
	while (disk_done(w->syncer) == NULL)
		relax_sleep_briefly();
	w->syncer_is_busy = false;
	atomic_store(&w->syncing, false);
	return true;
}

/* ---- errors ---- */

static void
close_file(struct aof_writer *w)
{
	await_syncer(w);
	if (w->fd >= 0)
		close(w->fd);
	w->fd = -1;
	w->follows = false;
	hooks_of(w)->need(replication_of(w), UINT64_MAX);
}

/* Ends the process if it can neither refuse the writes that fail nor acknowledge them. */
static void
exit_if_fatal(const struct aof_writer *w, const char *action, int error)
{
	if (!atomic_load(&w->exits))
		return;
	if (atomic_load(&w->policy) == AOF_SYNC_ALWAYS)
		log_warning(
			"Can't recover from AOF %s error when the AOF fsync policy is 'always': "
			"%s. Exiting...",
			action, strerrordesc_np(error));
	else
		log_warning("Replica was unable to %s the AOF file: %s. Exiting, because "
			    "replica-ignore-disk-write-errors is no",
			    action, strerrordesc_np(error));
	log_flush();
	_exit(EXIT_FAILURE);
}

/* Gives the file up (rule "Failed sync"), and returns the error as a result. */
static int
lose(struct aof_writer *w, const char *action, int error)
{
	log_warning("Fail to %s the AOF file: %s. The file is given up, and will be rewritten",
		    action, strerrordesc_np(error));
	exit_if_fatal(w, action, error);
	close_file(w);
	atomic_store(&w->error, error);
	atomic_store(&w->lost, true);
	wake_lcores(w);
	return -error;
}

/* Handles a batch that could not be written (rule "Write errors"), and returns the error as a
 * result. */
static int
retry_later(struct aof_writer *w, int error, uint64_t batch_len)
{
	uint64_t now = now_us(w);
	if (now >= w->log_at_us) {
		log_warning("Error writing to the AOF file: %s", strerrordesc_np(error));
		w->log_at_us = now + LOG_EVERY_US;
	}
	if (ftruncate(w->fd, (off_t)w->size) < 0)
		return lose(w, "truncate", errno);
	if (batch_len > RETRY_BYTES_MAX)
		return lose(w, "write", error);
	exit_if_fatal(w, "write", error);
	w->retry_at_us = now + SECOND_US;
	atomic_store(&w->error, error);
	wake_lcores(w);
	return -error;
}

/* Drops a batch that has only marks, and returns whether that was possible. A node that gets no
 * writes then runs on a full disk, as Redis does. The next command brings the mark. */
static bool
drop_marks(struct aof_writer *w, const struct aof_encoder *before)
{
	if (w->encoder.commands != before->commands || w->encoder.is_exact ||
	    ftruncate(w->fd, (off_t)w->size) < 0)
		return false;
	w->encoder.select_due = before->select_due;
	w->encoder.miscounts = true;
	w->retry_at_us = now_us(w) + SECOND_US;
	return true;
}

/* ---- writing ---- */

/* Adds the output to the checksum, and appends that at the end of a batch (rule
 * "Checksum per batch"). */
static void
sum_up(struct aof_writer *w, struct aof_output *out, bool ends_batch)
{
	aof_checksum_add(&w->checksum, (struct span){out->at, out->len});
	if (ends_batch && w->checksum.is_due && !w->encoder.scanner.in_transaction)
		out->len += aof_checksum_lines(&w->checksum, out->at + out->len);
}

/* Encodes and writes the stream from position on, up to limit or as much as the buffers hold, and
 * adds to *written. Returns the position after that, or sets *error. ENODATA means that the stream
 * no longer has these bytes, or that they are not commands. */
static uint64_t
write_some(struct aof_writer *w, uint64_t position, uint64_t limit, uint64_t *written, int *error)
{
	size_t len = limit - position < INPUT_SIZE ? (size_t)(limit - position) : INPUT_SIZE;
	struct span in = {w->input, len};
	struct aof_output out = {.at = w->output, .size = OUTPUT_SIZE - AOF_CHECKSUM_MAX};
	uint64_t stamp_s =
		atomic_load(&w->stamps) ? clock_unix_ms(w->node->clock, now_us(w)) / 1000 : 0;
	*error = ENODATA;
	if (!hooks_of(w)->read(replication_of(w), position, w->input, len) ||
	    !aof_encode(&w->encoder, &in, &out, stamp_s) || (len > 0 && in.len == len))
		return position;
	position += len - in.len;
	if (position == limit && aof_scanner_in_command(&w->encoder.scanner))
		return position;
	if (position == limit)
		aof_encode_end(&w->encoder, &out);
	sum_up(w, &out, position == limit);
	*error = -disk_write_all(w->fd, out.at, out.len);
	*written += out.len;
	activity_step(&w->activity);
	return position;
}

/* Has the disk take the file as it grows. The sync then has little left to do, so the stream does
 * not pile up meanwhile, and the kernel reuses a few pages instead of caching the whole file. */
static void
write_behind(const struct aof_writer *w, uint64_t written)
{
	uint64_t end = (w->size + written) / BEHIND_STEP * BEHIND_STEP;
	uint64_t begin = w->size / BEHIND_STEP * BEHIND_STEP;
	if (end > begin)
		disk_write_behind(w->fd, elapsed(BEHIND_WINDOW, begin), end);
}

/* Appends one batch: the stream up to limit. Returns 0 or negative errno. */
static int
append(struct aof_writer *w, uint64_t limit)
{
	const struct aof_encoder before = w->encoder;
	const struct aof_checksum checksum = w->checksum;
	uint64_t from = counter_read(&w->taken), position = from, written = 0, began = now_us(w);
	int error = 0;
	ASSERT(w->follows);
	if (limit < from) /* an order has taken the writer past the lcores' limit */
		limit = from;
	if (atomic_load(&w->delay_us) > 0 && limit > from)
		relax_sleep(&w->ordered, 0, (unsigned)atomic_load(&w->delay_us));
	while (hooks_of(w)->committed(replication_of(w)) < limit)
		relax_sleep_briefly(); /* another lcore is still copying its bytes */
	do
		position = write_some(w, position, limit, &written, &error);
	while (error == 0 && position < limit);
	if (error != 0)
		w->checksum = checksum;
	if (error != 0 && error != ENODATA && position == limit && drop_marks(w, &before)) {
		written = 0;
	} else if (error != 0) {
		w->encoder = before;
		return error == ENODATA ? lose(w, "continue", error)
					: retry_later(w, error, limit - from);
	}
	/* A batch ends between commands, so the file can be cut back to it after an error. */
	ASSERT(position == limit && !aof_scanner_in_command(&w->encoder.scanner));
	reply_fences_set_written(w->node->fences, w->encoder.position.offset);
	write_behind(w, written);
	w->size += written;
	counter_add(&w->bytes, written);
	counter_raise(&w->write_us, now_us(w) - began);
	atomic_store(&w->taken, limit);
	hooks_of(w)->need(replication_of(w), limit);
	if (atomic_load(&w->error) != 0) {
		log_warning("AOF write error looks solved, Redis can write again.");
		atomic_store(&w->error, 0);
		wake_lcores(w);
	}
	return 0;
}

/* ---- syncing ---- */

static uint64_t
unsynced_commands(const struct aof_writer *w)
{
	return w->encoder.commands - w->synced_commands;
}

static void
publish_durable(struct aof_writer *w, uint64_t offset)
{
	struct reply_fences *fences = w->node->fences;
	activity_step(&w->sync_activity);
	if (atomic_load(&fences->durable) == offset)
		return;
	atomic_store(&fences->durable, offset);
	wake_lcores(w); /* also for WAITAOF, and for a replica's ACK */
}

static void
run_sync(struct disk_job *job)
{
	job->result = disk_sync_data(((struct aof_sync *)job)->fd);
}

static void
begin_sync(struct aof_writer *w)
{
	/* One sync runs at a time, and none on a file that was given up. */
	ASSERT(w->follows && !w->syncer_is_busy);
	w->sync = (struct aof_sync){.job.run = run_sync,
				    .fd = w->fd,
				    .began_us = now_us(w),
				    .position = counter_read(&w->taken),
				    .offset = w->encoder.position.offset,
				    .commands = w->encoder.commands};
	atomic_store(&w->syncing, true);
}

/* Reports a sync once if it is slow and writes have arrived since it began. */
static void
note_slow_sync(struct aof_writer *w)
{
	uint64_t took_us = now_us(w) - w->sync.began_us;
	if (w->sync.was_slow || took_us < SLOW_SYNC_US ||
	    atomic_load(&w->limit) <= w->sync.position)
		return;
	w->sync.was_slow = true;
	counter_add(&w->slow_syncs, 1);
	log_notice("Asynchronous AOF fsync is taking too long (disk is busy?): %lu ms",
		   took_us / 1000);
}

/* Takes the result of a sync, and returns it. */
static int
end_sync(struct aof_writer *w)
{
	int rc = w->sync.job.result;
	activity_step(&w->activity);
	atomic_store(&w->syncing, false);
	if (rc < 0 && w->safe_size < w->size && atomic_load(&w->exits))
		/* Cut off what was not synced, or a restart would load it from the page cache. */
		(void)!ftruncate(w->fd, (off_t)w->safe_size);
	if (rc < 0)
		return lose(w, "fsync", -rc);
	w->sync.ended_us = now_us(w);
	w->synced_commands = w->sync.commands;
	counter_raise(&w->sync_us, w->sync.ended_us - w->sync.began_us);
	note_slow_sync(w);
	return 0;
}

/* Syncs all that has been written, on this thread. */
static int
sync_file(struct aof_writer *w)
{
	if (await_syncer(w) && end_sync(w) < 0)
		return w->sync.job.result;
	begin_sync(w);
	run_sync(&w->sync.job);
	int rc = end_sync(w);
	if (rc == 0)
		w->safe_size = w->size;
	if (rc == 0 && !w->encoder.scanner.in_transaction)
		aof_claim_note_sync(&w->claim, w->sync.offset);
	return rc;
}

/* With everysec a second thread syncs, so that writing goes on meanwhile. */
static void
sync_in_background(struct aof_writer *w)
{
	begin_sync(w);
	w->syncer_is_busy = disk_submit(w->syncer, &w->sync.job);
	ASSERT(w->syncer_is_busy);
}

static void
watch_syncer(struct aof_writer *w)
{
	if (!disk_waiting(w->syncer))
		note_slow_sync(w);
	else if (await_syncer(w) && end_sync(w) == 0)
		publish_durable(w, w->sync.offset);
}

/* Syncs a group of commands. The next group is expected to have their clients again, and also the
 * commands that have arrived during this sync. */
static void
commit(struct aof_writer *w)
{
	uint64_t commands = unsynced_commands(w);
	if (sync_file(w) < 0)
		return;
	idle_busy(&w->idle);
	uint64_t arrived = atomic_load(&w->limit);
	/* Read after the limit, so that no byte overtakes its order. */
	bool ordered = aof_writer_has_order(w);
	ASSERT(unsynced_commands(w) == 0);
	publish_durable(w, w->encoder.position.offset);
	if (!ordered && atomic_load(&w->error) == 0 && arrived > counter_read(&w->taken))
		append(w, arrived);
	w->group = commands + unsynced_commands(w);
}

/* Returns when the file has to be synced.
 *
 * With always, clients that wait for each reply would fall into two groups that take turns, and
 * each write would take two syncs. So the writer waits for the clients that it has just released,
 * for at most half the time of the last sync. */
static uint64_t
sync_due_at(const struct aof_writer *w)
{
	uint64_t gather_us = (w->sync.ended_us - w->sync.began_us) / 2;
	if (unsynced_commands(w) == 0 || w->syncer_is_busy)
		return UINT64_MAX;
	if (atomic_load(&w->node->fences->durable) < atomic_load(&w->urgent))
		return 0;
	if (w->seen_policy == AOF_SYNC_NO)
		return UINT64_MAX;
	if (w->seen_policy == AOF_SYNC_EVERYSEC)
		return w->sync.began_us + SECOND_US;
	if (unsynced_commands(w) >= w->group)
		return 0;
	return w->sync.ended_us + (gather_us < GATHER_MAX_US ? gather_us : GATHER_MAX_US);
}

/* ---- orders ---- */

void
aof_writer_init_encoder(struct aof_encoder *encoder, const struct snapshot_history *history)
{
	struct aof_position position = {.offset = history->offset, .epoch = history->sync_epoch};
	memcpy(position.id, history->id, sizeof(position.id));
	aof_encoder_init(encoder, &position, history->stream_db);
}

static void
begin_following(struct aof_writer *w, const struct aof_order *order)
{
	aof_writer_init_encoder(&w->encoder, &order->history);
	w->encoder.is_exact = aof_claim_exists(&w->claim);
	w->checksum = order->kind == AOF_ORDER_RESUME ? order->checksum : (struct aof_checksum){0};
	w->follows = true;
	w->safe_size = w->size = (uint64_t)lseek(w->fd, 0, SEEK_END);
	w->synced_commands = w->group = w->retry_at_us = 0;
	if (order->kind != AOF_ORDER_ROTATE) { /* the offsets may have fallen */
		atomic_store(&w->urgent, 0);
		atomic_store(&w->required, 0);
	}
	reply_fences_set_written(w->node->fences, w->encoder.position.offset);
	publish_durable(w, w->encoder.position.offset);
}

/* Ends the file at position, complete and synced. */
static int
complete(struct aof_writer *w, uint64_t position)
{
	if (!w->follows)
		return -ENODATA;
	int rc = append(w, position);
	if (rc == 0)
		rc = sync_file(w);
	if (rc == 0)
		publish_durable(w, w->encoder.position.offset);
	return rc;
}

static int
adopt(const struct aof_writer *w, const struct aof_order *order)
{
	int rc = w->follows ? aof_mark_install(&order->folder, &order->base) : -ENODATA;
	if (rc == 0)
		log_notice("The snapshot of the full sync is the new AOF base file");
	return rc;
}

static int
rotate(struct aof_writer *w, const struct aof_order *order)
{
	int rc = complete(w, order->position);
	int fd = rc == 0 ? aof_folder_rotate(&order->folder) : rc;
	if (fd == -ENOENT) /* somebody has removed the folder or the manifest */
		return lose(w, "find", ENOENT);
	if (fd < 0)
		return fd;
	ASSERT(unsynced_commands(w) == 0); /* only the last file may have a torn end */
	close(w->fd);
	w->fd = fd;
	w->safe_size = w->size = 0;
	w->checksum = (struct aof_checksum){0};
	aof_encoder_next_file(&w->encoder);
	return 0;
}

static int
stop(struct aof_writer *w, uint64_t position)
{
	int rc = w->follows ? complete(w, position) : 0;
	if (rc < 0)
		log_warning("The AOF file is closed without its last writes: %s",
			    strerrordesc_np(-rc));
	close_file(w);
	if (w->folder.path[0] != '\0')
		aof_folder_abandon(&w->folder);
	w->folder.path[0] = '\0';
	atomic_store(&w->error, 0);
	atomic_store(&w->lost, false);
	return rc;
}

/* A claim that stays would become wrong with the next write that is not synced. */
static int
retract(struct aof_writer *w)
{
	int rc = aof_claim_retract(&w->claim);
	w->encoder.is_exact = false;
	if (rc == 0)
		return 0;
	log_warning("Can't empty %s: %s. Exiting...", w->claim.path, strerrordesc_np(-rc));
	log_flush();
	_exit(EXIT_FAILURE);
}

/* Writes the claim with the order's history, or else retracts it. */
static int
store_claim(struct aof_writer *w, const struct aof_order *order)
{
	memcpy(w->claim.claim.id, order->history.id, AOF_ID_LEN);
	w->claim.claim.lineage = order->lineage;
	int rc = aof_claim_store(&w->claim);
	if (rc == 0)
		return 0;
	if (now_us(w) >= w->log_at_us) {
		log_warning("Can't write %s: %s. This node would not be whole after a crash",
			    w->claim.path, strerrordesc_np(-rc));
		w->log_at_us = now_us(w) + LOG_EVERY_US;
	}
	retract(w);
	return rc;
}

static int
make_claim(struct aof_writer *w, const struct aof_order *order)
{
	int rc = order->history.id[0] != '\0' ? complete(w, order->position) : -ENODATA;
	if (rc < 0)
		return rc;
	w->claim.claim.exact_from = w->claim.claim.synced = w->encoder.position.offset;
	w->encoder.is_exact = true;
	w->encoder.record_sum = 0;
	return store_claim(w, order);
}

static int
relabel(struct aof_writer *w, const struct aof_order *order)
{
	aof_encoder_set_id(&w->encoder, order->history.id);
	return aof_claim_exists(&w->claim) ? store_claim(w, order) : 0;
}

static int
clean(const struct aof_order *order)
{
	int rc = order->base.mark.dbfilename[0] == '\0' ? aof_mark_remove(&order->folder) : 0;
	return order->base.keeps_history || rc < 0 ? rc : aof_folder_clean(&order->folder);
}

static int
obey(struct aof_writer *w, const struct aof_order *order)
{
	switch (order->kind) {
	case AOF_ORDER_OPEN:
		if (order->retracts)
			retract(w);
		w->fd = aof_folder_open(&order->folder, &order->tear, &order->base,
					&order->first_base);
		return w->fd < 0 ? w->fd : 0;
	case AOF_ORDER_START:
		w->folder = order->folder;
		w->fd = aof_folder_start(&order->folder);
		if (w->fd < 0)
			return w->fd;
		begin_following(w, order);
		return 0;
	case AOF_ORDER_RESUME:
		begin_following(w, order);
		return 0;
	case AOF_ORDER_ADOPT:
		return adopt(w, order);
	case AOF_ORDER_ROTATE:
		return rotate(w, order);
	case AOF_ORDER_RELABEL:
		return relabel(w, order);
	case AOF_ORDER_CLAIM:
		return make_claim(w, order);
	case AOF_ORDER_RETRACT:
		return retract(w);
	case AOF_ORDER_STOP:
		return stop(w, order->position);
	case AOF_ORDER_CLEAN:
		break;
	}
	return clean(order);
}

/* ---- the loop ---- */

static bool
has_work(void *aof_writer)
{
	const struct aof_writer *w = aof_writer;
	return aof_writer_has_order(w) || atomic_load(&w->closing) || disk_waiting(w->syncer) ||
	       atomic_load(&w->limit) != w->seen_limit || atomic_load(&w->policy) != w->seen_policy;
}

/* Beside lcores that poll, a writer with a core of its own polls for any number of clients. */
static void
sleep_until(struct aof_writer *w, uint64_t at_us)
{
	uint64_t now = now_us(w);
	bool has_core = w->has_spare_core && w->node->idles[0].never_sleeps;
	bool expects = atomic_load(&w->is_awaited) &&
		       (has_core || atomic_load(&w->node->fences->few_wait));
	activity_rest(&w->activity);
	if (!expects || !idle_poll(&w->idle, w->node->clock, has_core ? SPARE_POLL_US : POLL_US))
		idle_wait(&w->idle, at_us > now ? at_us - now : 0, has_work, w);
}

/* Does the next step of writing, syncing or waiting. */
static void
follow(struct aof_writer *w)
{
	bool is_due = w->seen_limit > counter_read(&w->taken) ||
		      (w->encoder.miscounts && now_us(w) >= w->retry_at_us);
	bool fails = atomic_load(&w->error) != 0;
	bool wrote =
		(fails ? now_us(w) >= w->retry_at_us : is_due) && append(w, w->seen_limit) == 0;
	if (wrote)
		idle_busy(&w->idle);
	if (w->syncer_is_busy)
		watch_syncer(w);
	if (!w->follows)
		return;
	if (unsynced_commands(w) == 0) /* what the file leaves out needs no sync */
		publish_durable(w, w->encoder.position.offset);
	uint64_t due_us = sync_due_at(w);
	if (now_us(w) >= due_us && w->seen_policy == AOF_SYNC_EVERYSEC)
		sync_in_background(w);
	else if (now_us(w) >= due_us)
		commit(w);
	else if (wrote && !atomic_load(&w->is_awaited))
		relax_sleep(&w->ordered, 0, BATCH_US);
	else if (atomic_load(&w->error) != 0 || w->retry_at_us > now_us(w))
		sleep_until(w, sooner(w->retry_at_us, due_us));
	else
		sleep_until(w, due_us);
}

static void
run(struct disk_job *job)
{
	struct aof_writer *w = (struct aof_writer *)job;
	for (;;) {
		activity_step(&w->activity);
		bool closing = atomic_load(&w->closing);
		w->seen_policy = atomic_load(&w->policy);
		if (w->seen_policy != AOF_SYNC_ALWAYS)
			w->safe_size = UINT64_MAX;
		/* Read before the order, which no byte may overtake. */
		w->seen_limit = atomic_load(&w->limit);
		if (aof_writer_has_order(w)) {
			w->order.result = obey(w, &w->order);
			w->order.bytes = counter_read(&w->bytes);
			atomic_store(&w->ordered, 0);
			wake_lcores(w);
		} else if (closing) {
			break;
		} else if (w->follows) {
			follow(w);
		} else {
			sleep_until(w, UINT64_MAX);
		}
	}
	bool follows = w->follows;
	job->result = stop(w, w->seen_limit);
	w->is_complete = follows && job->result == 0;
}

/* ---- for the lcores ---- */

bool
aof_writer_open(struct aof_writer *w, struct persist *node)
{
	w->job.run = run;
	w->node = node;
	w->fd = -1;
	w->has_spare_core = thread_has_spare_core();
	w->input = malloc(INPUT_SIZE);
	w->output = malloc(OUTPUT_SIZE);
	if (w->input == NULL || w->output == NULL || idle_init(&w->idle) < 0)
		return false;
	idle_sleep_at_once(&w->idle);
	w->disk = disk_create(&node->idles[0], false);
	w->syncer = disk_create(&w->idle, false);
	return w->disk != NULL && w->syncer != NULL;
}

static void
wake(struct aof_writer *w)
{
	relax_wake(&w->ordered);
	idle_wake(&w->idle);
}

bool
aof_writer_close(struct aof_writer *w)
{
	atomic_store(&w->closing, true);
	if (w->running)
		wake(w);
	disk_destroy(w->disk);
	disk_destroy(w->syncer);
	idle_close(&w->idle);
	free(w->input);
	free(w->output);
	return w->is_complete && w->encoder.position.id[0] != '\0';
}

void
aof_writer_order(struct aof_writer *w)
{
	const struct aof_order *order = &w->order;
	ASSERT(!aof_writer_has_order(w));
	if (order->kind == AOF_ORDER_START || order->kind == AOF_ORDER_RESUME) {
		/* The writer does not follow the stream now, so these two are ours. */
		hooks_of(w)->need(replication_of(w), order->position);
		atomic_store(&w->taken, order->position);
		atomic_store(&w->limit, order->position);
	}
	atomic_store(&w->ordered, 1);
	if (!w->running)
		w->running = disk_submit(w->disk, &w->job);
	ASSERT(w->running);
	wake(w);
}

void
aof_writer_allow(struct aof_writer *w, uint64_t position)
{
	uint64_t limit = atomic_load_explicit(&w->limit, memory_order_relaxed);
	while (limit < position)
		if (atomic_compare_exchange_weak(&w->limit, &limit, position)) {
			/* Otherwise the writer has been woken already, and has yet to look. */
			if (limit <= atomic_load(&w->seen_limit))
				idle_wake(&w->idle);
			return;
		}
}
