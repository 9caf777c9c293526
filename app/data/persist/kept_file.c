/* app/data/persist/kept_file.c - an urgent snapshot file. Most nodes never write one, so its helper
 * thread starts with the first. */
#include "app/data/persist/kept_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "app/data/persist/file_facts.h"
#include "app/data/persist/persist.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define GATHER_US     10000 /* the slots of one claim arrive in many mails */
#define RESERVE_LEAST (UINT64_C(4) << 20)
#define PATH_SIZE     (DISK_PATH_MAX + 32)
#define CAUSE_SIZE    (SHARD_SLOTS_LOGGED_MAX + 100)

static const struct {
	const char *suffix;
	unsigned files_max;
} kinds[] = {[KEPT_SLOTS] = {"lost", KEPT_FILES_MAX}, [KEPT_ALL] = {"replaced", 2}};

static const char *
cause_of(const struct kept_keys *keys, char text[CAUSE_SIZE])
{
	char slots[SHARD_SLOTS_LOGGED_MAX];
	if (keys->kind == KEPT_ALL)
		return "The primary has a new history, and a full sync replaces this node's keys";
	snprintf(text, CAUSE_SIZE, "Slots%s went to another shard without their keys",
		 shard_slots_for_log(&keys->slots, slots));
	return text;
}

/* ---- on the helper ---- */

static int
measure_room(void *kept_file)
{
	struct kept_file *k = kept_file;
	k->size_max = elapsed(k->reserve, file_system_room(k->rdb_path));
	return k->size_max > 0 ? 0 : -ENOSPC;
}

static int
write_if_room(void *kept_file, struct span bytes)
{
	struct kept_file *k = kept_file;
	return k->out.size + bytes.len > k->size_max ? -ENOSPC
						     : snapshot_file_write(&k->out, bytes);
}

/* Rule "First and latest". A free name has the size -1, which beats every name before it. */
static void
choose_path(const struct kept_file *k, char path[PATH_SIZE])
{
	const char *suffix = kinds[k->taken.kind].suffix;
	unsigned chosen = 0;
	off_t least = 0;
	for (unsigned number = kinds[k->taken.kind].files_max; number > 0; number--) {
		struct stat file;
		snprintf(path, PATH_SIZE, "%s.%s-%u", k->rdb_path, suffix, number);
		off_t size = folder_stat(path, &file) == 0 ? file.st_size : -1;
		if (chosen == 0 || size < least / 2) {
			chosen = number;
			least = size;
		}
	}
	if ((off_t)k->out.size < least / 2)
		chosen = kinds[k->taken.kind].files_max + 1;
	snprintf(path, PATH_SIZE, "%s.%s-%u", k->rdb_path, suffix, chosen);
}

static int
give_name(void *kept_file, int result, const char *given_up)
{
	const struct kept_file *k = kept_file;
	char path[PATH_SIZE], text[CAUSE_SIZE];
	const char *cause = cause_of(&k->taken, text);
	choose_path(k, path);
	if (result == 0)
		result = folder_rename(k->out.temporary, path) < 0 ? -errno
								   : disk_sync_directory(path);
	if (result == 0)
		log_warning("%s. They are kept in %s: remove that when it is no longer needed",
			    cause, path);
	else
		log_warning("%s. They could not be kept in %s: %s", cause, path,
			    result == -ECANCELED ? given_up
			    : result == -ENOSPC
				    ? "that would leave too little disk space for a save"
				    : strerrordesc_np(-result));
	return result;
}

/* ---- data lcore 1 ---- */

static void
on_end(struct persist_lcore *first, int result)
{
	first->node->kept.count += result == 0;
}

static bool
start_helper(struct persist *node)
{
	static const struct snapshot_file_use use = {
		.begin = measure_room, .convert = write_if_room, .end = give_name, .ended = on_end};
	struct kept_file *k = &node->kept;
	if (k->out.disk == NULL)
		k->out = (struct snapshot_file){.disk = disk_create(&node->idles[0], true),
						.use = &use,
						.owner = k,
						.fd = -1};
	return k->out.disk != NULL;
}

/* The file has to wait for a save or rewrite that is under way. */
static bool
ask(struct persist_lcore *l, enum kept_kind kind)
{
	struct kept_file *k = &l->node->kept;
	const struct config *config = server_config(l->server);
	if (config->save_points.count == 0 && !config->appendonly)
		return false;
	k->wanted.kind = kind > k->wanted.kind ? kind : k->wanted.kind;
	k->begin_at_us = server_now_us(l->server) + GATHER_US;
	snapshot_file_hurry(&l->node->file.out);
	aof_hurry_rewrite(l->node);
	return true;
}

void
kept_file_ask_all(struct persist_lcore *l)
{
	ask(l, KEPT_ALL);
}

void
kept_file_ask_slot(struct persist_lcore *l, uint16_t slot)
{
	if (ask(l, KEPT_SLOTS))
		slot_bitmap_set(&l->node->kept.wanted.slots, slot, true);
}

void
kept_file_withdraw(struct kept_file *k)
{
	k->wanted = (struct kept_keys){KEPT_NOTHING};
}

/* Another lcore may end the snapshot that is under way, and wakes nobody. */
uint64_t
kept_file_next_at(const struct persist_lcore *first)
{
	return first->node->kept.wanted.kind != KEPT_NOTHING ? first->now_us + GATHER_US
							     : UINT64_MAX;
}

bool
kept_file_wants_barrier(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	return node->kept.wanted.kind != KEPT_NOTHING &&
	       server_now_us(l->server) >= node->kept.begin_at_us &&
	       !snapshot_file_is_busy(&node->kept.out) && !snapshot_is_under_way(&node->snapshot);
}

/* Rule "Room for the next save". */
static uint64_t
room_to_leave(const struct config *config, uint64_t keys)
{
	uint64_t growth = greater((uint64_t)config->auto_aof_rewrite_min_size,
				  keys / 100 * (uint64_t)config->auto_aof_rewrite_percentage);
	return RESERVE_LEAST + keys + (config->appendonly ? growth : 0);
}

/* The temporary name is always the same, so crashes leave one such file at most. */
void
kept_file_act(struct persist_lcore *l)
{
	const struct config *config = server_config(l->server);
	struct kept_file *k = &l->node->kept;
	char name[DISK_PATH_MAX], text[CAUSE_SIZE];
	k->taken = k->wanted;
	kept_file_withdraw(k);
	if (!start_helper(l->node)) {
		notes_add(l->notes, NOTE_WARNING, "%s. No thread could be started to keep them: %s",
			  cause_of(&k->taken, text), strerrordesc_np(errno));
		return;
	}
	folder_path(k->rdb_path, config->dir, config->dbfilename);
	snprintf(name, sizeof(name), "temp-%s.kept", config->dbfilename);
	folder_path(k->out.temporary, config->dir, name);
	k->reserve = room_to_leave(config, keyspace_used(server_keys(l->server)));
	k->out.slots = k->taken.kind == KEPT_SLOTS ? &k->taken.slots : NULL;
	snapshot_file_begin(l, &k->out, NULL, true);
}

bool
kept_file_turn(struct persist_lcore *first)
{
	return snapshot_file_turn(first, &first->node->kept.out, true);
}

bool
kept_file_has_work(const struct persist_lcore *first)
{
	return first->node->kept.out.disk != NULL && disk_waiting(first->node->kept.out.disk);
}

void
kept_file_close(struct kept_file *k)
{
	if (k->out.disk != NULL)
		snapshot_file_close(&k->out);
}
