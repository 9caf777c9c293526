/* app/data/persist/departed_slots.h - the slots that have left the shard since the RDB file from
 * which a primary starts was saved. Their keys are old copies, and must not come back.
 *
 *     the load ends --> UNCHECKED --the cluster's view is there--> KEEPING the file --> FOUND
 *                           '--> NONE <-------------the file cannot be kept--'          |
 *                                  '<------------------- DROPPING their keys <----------'
 *
 * - Rule "Departed slots". A slot has departed if the file lists it for our shard (shard_slots.h),
 *   and a node of another shard owns it with a greater config epoch than the file names. A smaller
 *   epoch would mean that the file is newer than nodes.conf. An open slot has not departed, nor has
 *   one that an atomic migration hands over.
 * - Rule "The file is kept". The new owner may have lost the keys, so they are deleted only after
 *   the file has got a second name, dbfilename.moved-N. No such file is ever replaced or removed.
 *   The keys stay if there are KEPT_FILES_MAX of them, or the disk lacks room for two more saves.
 * - Until the keys are deleted, each snapshot lists their slots as the loaded file did.
 * - Append-only files record the deletion of moved keys, and with sync-replication no acknowledged
 *   key is given up. Nothing departs in these cases.
 * Other keys of foreign slots open an import (cluster/RULES.md "Keys found at a start").
 * Data lcore 1 calls the functions, or the actor of a barrier.
 */
#pragma once
#include "app/data/persist/shard_slots.h"
#include "app/sys/threads/disk.h"

struct persist_lcore;
struct rdb_keys;

enum departed_state {
	DEPARTED_NONE,
	DEPARTED_UNCHECKED,
	DEPARTED_KEEPING,
	DEPARTED_FOUND,
	DEPARTED_DROPPING,
};

struct departed_slots { /* job must be first; all zero at first */
	struct disk_job job;
	enum departed_state state;
	/* The helper thread of persist.pieces reads these while the file is being kept. */
	struct shard_slots saved; /* the file's list, less the slots that are ruled out */
	const char *path;
};

static inline bool
departed_slots_are_pending(const struct departed_slots *d)
{
	return d->state == DEPARTED_UNCHECKED || d->state == DEPARTED_KEEPING;
}

/* Notes the listed slots that have keys, in the barrier that ends the load. */
void departed_slots_note_load(struct persist_lcore *l, const struct rdb_keys *keys);
/* Call this each turn, once the loaded file is closed, until it returns true. */
bool departed_slots_settle(struct persist_lcore *first);
/* Adds the slots whose keys are to be deleted to a map, once. Returns whether there are any. */
bool departed_slots_take(struct departed_slots *d, struct slot_bitmap *to_drop);
/* Call this when all slots of that map have been dealt with. */
void departed_slots_end(struct departed_slots *d);
/* Adds the slots whose old keys are still there to the list of a snapshot. */
void departed_slots_list(const struct departed_slots *d, struct shard_slots *list);
