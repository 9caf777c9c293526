/* app/node/cluster/save.c - nodes.conf: read and locked at start, then replaced by
 * the helper, one save at a time.
 *
 * An operator who moves a thousand slots changes owners and marks some thousand times a second, and
 * an fsync takes milliseconds. Such a save (SAVE_SLOTS) is a line behind the text, written here
 * without waiting for the disk; a new text follows within SAVE_FOLD_MS. Rejected: writing over the
 * text, which readers and power failures can find half done, and a new file without an fsync, which
 * some file systems leave empty.
 *
 * What may be written later follows with the next text, or when SAVE_JOIN_MS have passed since the
 * last one began.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/node/cluster/cluster_node_state.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "cluster/formats/nodes_file.h"
#include "proto/base/assert.h"

#define SAVE_JOIN_MS 100
#define SAVE_FOLD_MS 1000

static bool
lock(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	struct disk_replace *job = &node->save.job;
	switch (disk_lock_file(job->path, &job->lock_fd)) {
	case DISK_LOCKED:
		return true;
	case DISK_LOCK_HELD:
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "%.180s is used by another node: give each its own cluster-config-file",
			 job->path);
		break;
	case DISK_LOCK_FAILED:
		snprintf(error, CLUSTER_NODE_ERROR_MAX, "cluster-config-file %.160s: %s", job->path,
			 rte_strerror(errno));
		break;
	}
	job->lock_fd = -1;
	return false;
}

/* A file of a stock server or of an earlier release has no key. A new node's is saved together with
 * its id. */
static bool
take_key(struct cluster_node *node, bool is_new, char error[CLUSTER_NODE_ERROR_MAX])
{
	node->save.dirty |= !is_new && !node->cluster->own_key.exists;
	if (gate_follow_identity(node->gate))
		return true;
	snprintf(error, CLUSTER_NODE_ERROR_MAX,
		 "cannot make a key for the cluster bus: check that OpenSSL offers Ed25519");
	return false;
}

static bool
load(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	struct disk_replace *job = &node->save.job;
	size_t len;
	uint32_t line;
	uint8_t *text = disk_read_file(job->lock_fd, &len);
	if (text == NULL) {
		snprintf(error, CLUSTER_NODE_ERROR_MAX, "cluster-config-file %.160s: %s", job->path,
			 rte_strerror(errno));
		return false;
	}
	enum nodes_file_status status =
		nodes_file_read(node->cluster, (struct span){text, len}, &line);
	free(text);
	node->save.dirty = status == NODES_FILE_OK && position_note_restart(node->cluster);
	const struct node *me = view_myself(node->cluster);
	if (status == NODES_FILE_OK)
		log_notice("Node configuration loaded, I'm %.*s", NODE_ID_LEN, me->id.bytes);
	else if (status == NODES_FILE_EMPTY)
		log_notice("No cluster configuration found, I'm %.*s", NODE_ID_LEN, me->id.bytes);
	else if (line == 0) /* the fault is in no single line */
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "%.110s: %s: restore it, or move it away to start as a new node",
			 job->path, nodes_file_status_text(status));
	else
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "%.110s, line %u: %s: restore it, or move it away to start as a new node",
			 job->path, line, nodes_file_status_text(status));
	if (status != NODES_FILE_OK && status != NODES_FILE_EMPTY) {
		log_warning("Unrecoverable error: corrupted cluster config file.");
		return false;
	}
	if (!set_folder_fits(node, error) || !knock_begin(node, error))
		return false;
	node->save.dirty |= set_folder_record(node) && status == NODES_FILE_OK;
	return take_key(node, status == NODES_FILE_EMPTY, error);
}

static void
make_text(struct cluster_node *node)
{
	struct save *s = &node->save;
	const struct cluster_facts times = {
		.now_ms = node->now_ms,
		.unix_ms = clock_unix_ms(node->of.clock, node->now_us),
	};
	size_t len = nodes_file_write(node->cluster, &times, s->text, s->size);
	ASSERT(len <= s->size);
	s->job.text = s->text;
	s->job.len = len;
	s->dirty = false;
	s->fold_at_ms = 0;
}

/* The note of the last shutdown is true only until this node replicates again, so it must be gone
 * from the disk before that. */
static bool
take_note(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	struct disk_replace *job = &node->save.job;
	struct sync_note *note = &node->cluster->consent.note;
	node->of.facts->note = *note;
	if (!note->exists)
		return true;
	note->exists = false;
	make_text(node);
	disk_run_replace(&job->job);
	if (job->job.result != 0)
		snprintf(error, CLUSTER_NODE_ERROR_MAX, "cluster-config-file %.160s: %s", job->path,
			 rte_strerror(-job->job.result));
	return job->job.result == 0;
}

/* Saves the count of restarts, since no later process may serve in the generation of this one, and
 * a new key. A full disk does not prevent the start: both then go into the next save. */
static void
save_start(struct cluster_node *node)
{
	struct save *s = &node->save;
	if (!s->dirty)
		return;
	make_text(node);
	disk_run_replace(&s->job.job);
	if (s->job.job.result != 0)
		persist_want(node->cluster);
}

/* This runs on the helper. */
static void
run_save(struct disk_job *job)
{
	struct save *s = (struct save *)((char *)job - offsetof(struct save, job));
	disk_run_replace(job);
	activity_rest(&s->activity);
}

uint64_t
cluster_node_save_stalled_us(struct cluster_node *node, uint64_t now_us)
{
	return activity_stalled_us(&node->save.activity, true, now_us);
}

bool
save_open(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	struct disk_replace *job = &node->save.job;
	job->job.run = run_save;
	job->lock_fd = -1;
	folder_path(job->path, node->of.config->dir, node->of.config->cluster_config_file);
	folder_pin(&(const char *){job->path}); /* the file stays there after CONFIG SET dir */
	/* A save must not fail for lack of memory, so the longest text has room from the start. */
	node->save.size = nodes_file_size_max(node->of.config->cluster_nodes_max);
	node->save.text = malloc(node->save.size);
	if (node->save.text == NULL) {
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "out of memory for nodes.conf: lower cluster-nodes-max");
		return false;
	}
	if (!lock(node, error) || !load(node, error) || !take_note(node, error))
		return false;
	save_start(node);
	disk_reserve_spare(job);
	node->disk = disk_create(node->of.idle, false);
	if (node->disk == NULL)
		snprintf(error, CLUSTER_NODE_ERROR_MAX, "cannot start the disk thread: %s",
			 rte_strerror(errno));
	return node->disk != NULL;
}

/* What was decided during the last save has not been handed to save_begin() yet. */
void
save_close(struct cluster_node *node)
{
	struct save *s = &node->save;
	disk_destroy(node->disk);
	if (node->disk != NULL && (s->dirty || s->fold_at_ms != 0 || node->cluster->save_wanted)) {
		make_text(node);
		disk_run_replace(&s->job.job);
	}
	/* With a note, the next start fails unless it can save: take_note(). */
	if (node->disk != NULL && !node->cluster->consent.note.exists)
		disk_release_spare(&s->job);
	if (node->save.job.lock_fd >= 0)
		close(node->save.job.lock_fd);
	free(node->save.text);
}

static void
submit(struct cluster_node *node)
{
	struct save *s = &node->save;
	s->retry_at_ms = 0;
	s->begun_ms = node->now_ms;
	if (!s->in_file)
		activity_step(&s->activity);
	s->with_helper = disk_submit(node->disk, &s->job.job);
	if (!s->with_helper)
		s->retry_at_ms = node->now_ms + 1;
}

/* Hands the helper a new text if a save is awaited, or changes have collected long enough. */
static void
write_if_due(struct cluster_node *node)
{
	struct save *s = &node->save;
	bool due = s->waits || (s->dirty && node->now_ms >= s->begun_ms + SAVE_JOIN_MS) ||
		   (s->fold_at_ms != 0 && node->now_ms >= s->fold_at_ms);
	if (!due || s->fatal || s->with_helper || s->retry_at_ms != 0)
		return;
	s->waits = false;
	make_text(node);
	submit(node);
}

/*
 * Appends the changed slots to nodes.conf, unless the helper thread is replacing the file or has
 * yet to write a change that the lines may depend on. Even such a write can wait for a busy disk,
 * which cluster-shard-timeout does not allow. With appendfsync always, a mark must be as durable as
 * the keys that it protects.
 */
static bool
append_slots(struct cluster_node *node)
{
	struct save *s = &node->save;
	const struct config *config = node->of.config;
	if (!s->extensible || s->with_helper || s->dirty || config->cluster_shard_timeout_ms != 0 ||
	    (config->appendonly && config->appendfsync == AOF_SYNC_ALWAYS))
		return false;
	size_t len = nodes_file_write_slots(node->cluster, s->text, s->size);
	ASSERT(len <= s->size);
	s->extensible = disk_append(s->job.lock_fd, s->text, len) == 0;
	if (s->extensible && s->fold_at_ms == 0)
		s->fold_at_ms = node->now_ms + SAVE_FOLD_MS;
	return s->extensible;
}

void
save_begin(struct cluster_node *node, const struct effect *persist)
{
	struct save *s = &node->save;
	ASSERT(s->number == 0);
	s->number = persist->number;
	s->quiesce = node->quiesce_asked;
	bool appended = persist->save == SAVE_SLOTS && append_slots(node);
	s->in_file = appended || persist->save == SAVE_LATER;
	s->waits = !s->in_file;
	s->dirty = s->dirty || !appended;
	if (s->waits && s->with_helper)
		activity_step(&s->activity);
	write_if_due(node);
}

bool
save_is_current(const struct cluster_node *node)
{
	return node->save.in_file && !node->cluster->save_wanted;
}

static void
landed(struct cluster_node *node)
{
	struct save *s = &node->save;
	int result = s->job.job.result;
	s->with_helper = false;
	if (result == 0) {
		s->in_file = !s->waits;
		s->extensible = true;
		counter_add(&node->counters.saves, 1);
		return;
	}
	s->dirty = true;
	counter_add(&node->counters.saves_failed, 1);
	if (node->of.config->cluster_config_save_behavior == CONFIG_SAVE_SYNC) {
		log_warning(
			"Fatal: can't update cluster config file. %s cannot be written (%s), and "
			"cluster-config-save-behavior is sync",
			s->job.path, rte_strerror(-result));
		s->fatal = true;
		return;
	}
	log_warning("%s cannot be written (%s). Retrying; votes and configuration changes are "
		    "delayed until the file is saved",
		    s->job.path, rte_strerror(-result));
	s->retry_at_ms = node->now_ms + DISK_RETRY_MS;
	s->failures = (struct save_failures){s->failures.count + 1, -result};
}

struct save_failures
cluster_node_save_failures(const struct cluster_node *node)
{
	return node->save.failures;
}

bool
cluster_node_must_exit(const struct cluster_node *node)
{
	return node->save.fatal || knock_has_found(node) || node->is_outgrown;
}

bool
save_is_over(const struct cluster_node *node)
{
	const struct save *s = &node->save;
	return s->number != 0 && s->in_file && node->quiesce_answered >= s->quiesce;
}

uint64_t
save_turn(struct cluster_node *node)
{
	struct save *s = &node->save;
	struct disk_job *job;
	while ((job = disk_done(node->disk)) != NULL)
		if (job == &s->job.job)
			landed(node);
	if (s->retry_at_ms != 0 && node->now_ms >= s->retry_at_ms)
		submit(node);
	set_folder_watch_shards(node);
	write_if_due(node);
	if (!save_is_over(node))
		return 0;
	uint64_t number = s->number;
	s->number = 0;
	return number;
}
