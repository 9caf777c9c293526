/* app/data/persist/departed_slots.c - finds the slots, and keeps the file by a hard link. */
#include "app/data/persist/departed_slots.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/file_facts.h"
#include "app/data/persist/persist.h"
#include "app/db/exec/databases.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

#define KEPT_PATH_MAX (DISK_PATH_MAX + 32)

/* ---- on the helper ---- */

static bool
is_same_file(const char *path, const char *other_path)
{
	struct stat one, other;
	return folder_stat(path, &one) == 0 && folder_stat(other_path, &other) == 0 &&
	       one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

/* The link takes no room now. But it will beside the next file, and the one that replaces that. */
static bool
leaves_room(const char *path)
{
	struct stat file;
	return folder_stat(path, &file) < 0 || file_system_room(path) / 2 >= (uint64_t)file.st_size;
}

/* An earlier start may have kept this very file. */
static int
keep_file(const char *path, char kept[KEPT_PATH_MAX])
{
	for (unsigned number = 1; number <= KEPT_FILES_MAX; number++) {
		snprintf(kept, KEPT_PATH_MAX, "%s.moved-%u", path, number);
		if (folder_access(kept, F_OK) < 0 && !leaves_room(path))
			return -ENOSPC;
		int error = folder_link(path, kept) < 0 ? errno : 0;
		if (error == 0 || is_same_file(path, kept))
			return disk_sync_directory(kept);
		if (error != EEXIST)
			return -error;
	}
	return -EEXIST;
}

static void
run(struct disk_job *job)
{
	const struct departed_slots *d = (struct departed_slots *)job;
	char kept[KEPT_PATH_MAX], slots[SHARD_SLOTS_LOGGED_MAX];
	shard_slots_for_log(&d->saved.slots, slots);
	job->result = keep_file(d->path, kept);
	if (job->result == 0)
		log_warning("Slots%s have moved to other shards since the RDB file was saved, so "
			    "their keys are not used. The file is kept as %s: remove that if the "
			    "new owners have the keys",
			    slots, kept);
	else
		log_warning("Slots%s have moved to other shards since the RDB file was saved. "
			    "Their old keys stay, because the file could not be kept as %s: %s",
			    slots, kept, strerrordesc_np(-job->result));
}

/* ---- data lcore 1 ---- */

void
departed_slots_note_load(struct persist_lcore *l, const struct rdb_keys *keys)
{
	struct departed_slots *d = &l->node->departed;
	const struct config *config = server_config(l->server);
	if (!config->cluster_enabled || config->sync_replication || l->node->load.from_aof ||
	    !shard_slots_parse(keys->shard_slots, &d->saved))
		return;
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(&d->saved.slots, slot) &&
		    server_slot_count(l->server, slot) == 0)
			slot_bitmap_set(&d->saved.slots, slot, false);
	d->path = l->node->load.path;
	d->job.run = run;
	d->state = DEPARTED_UNCHECKED;
}

/* The helper has no other job: the load is over, and a full sync waits (replaced_files_keep()). */
bool
departed_slots_settle(struct persist_lcore *first)
{
	static const struct slot_bitmap none;
	struct persist *node = first->node;
	struct departed_slots *d = &node->departed;
	if (d->state == DEPARTED_UNCHECKED &&
	    node->hooks->narrow_to_departed(first->replication, &d->saved)) {
		bool keeps = memcmp(&d->saved.slots, &none, sizeof(none)) != 0 &&
			     disk_submit(node->pieces.disk, &d->job);
		d->state = keeps ? DEPARTED_KEEPING : DEPARTED_NONE;
	}
	if (d->state == DEPARTED_KEEPING && disk_done(node->pieces.disk) != NULL)
		d->state = d->job.result == 0 ? DEPARTED_FOUND : DEPARTED_NONE;
	return !departed_slots_are_pending(d);
}

static void
add_slots(const struct departed_slots *d, struct slot_bitmap *to)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		to->bytes[byte] |= d->saved.slots.bytes[byte];
}

bool
departed_slots_take(struct departed_slots *d, struct slot_bitmap *to_drop)
{
	if (d->state != DEPARTED_FOUND)
		return false;
	add_slots(d, to_drop);
	d->state = DEPARTED_DROPPING;
	return true;
}

void
departed_slots_end(struct departed_slots *d)
{
	if (d->state == DEPARTED_DROPPING)
		d->state = DEPARTED_NONE;
}

void
departed_slots_list(const struct departed_slots *d, struct shard_slots *list)
{
	if (d->state != DEPARTED_FOUND && d->state != DEPARTED_DROPPING)
		return;
	add_slots(d, &list->slots);
	list->config_epoch = d->saved.config_epoch;
}
