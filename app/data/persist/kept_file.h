/* app/data/persist/kept_file.h - saves keys under a name of their own before the node deletes what
 * may be their last copy.
 *
 *     kept_file_ask_all()  --barrier--> cut --> temporary file --> dbfilename.replaced-N
 *     kept_file_ask_slot() --barrier--> cut --> temporary file --> dbfilename.lost-N
 *
 * - The caller deletes the keys when kept_file_is_pending() has become false, also after a failure,
 *   which is logged.
 * - Rule "First and latest". A file gets the first free number. If there is none, it replaces the
 *   file with the last number: in a crash loop, the first ones have the keys. A file of less
 *   than half its size goes instead, since that is from an earlier incident. A new file of less
 *   than half the size of the one that it would replace gets one more number instead.
 * - Rule "Room for the next save". A file is given up before it leaves less free space than the
 *   keys take in memory, and the append-only file until its rewrite. A full disk stops writes.
 * - A node without save points and without an append-only file keeps nothing.
 * Data lcore 1 calls the functions, or the actor of a barrier.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/persist/snapshot_file.h"
#include "proto/bus/msg.h"

#define KEPT_FILES_MAX 16u /* with the keys of slots; departed_slots.h has as many */

struct persist_lcore;

enum kept_kind { KEPT_NOTHING, KEPT_SLOTS, KEPT_ALL }; /* each includes those before it */

struct kept_keys {
	enum kept_kind kind;
	struct slot_bitmap slots; /* with KEPT_SLOTS */
};

struct kept_file { /* all zero at first */
	struct snapshot_file out;
	struct kept_keys wanted; /* for the next file */
	uint64_t begin_at_us;
	_Atomic unsigned count; /* of the files that this process has kept; any lcore may read it */
	/* The helper thread owns these fields while the file is busy. */
	struct kept_keys taken;
	char rdb_path[DISK_PATH_MAX];
	uint64_t reserve, size_max; /* bytes of the disk that must stay free; what that leaves */
};

static inline bool
kept_file_is_pending(const struct kept_file *k)
{
	return k->wanted.kind != KEPT_NOTHING || snapshot_file_is_busy(&k->out);
}

/* These ask for a file with all keys, and for one with those of a slot that another shard has
 * taken. Slots that are named in quick succession share a file. */
void kept_file_ask_all(struct persist_lcore *l);
void kept_file_ask_slot(struct persist_lcore *l, uint16_t slot);
/* Drops a request whose keys are deleted although its file has not begun. */
void kept_file_withdraw(struct kept_file *k);
/* The background job (background.h). Its act begins the file. */
bool kept_file_turn(struct persist_lcore *first);
uint64_t kept_file_next_at(const struct persist_lcore *first);
bool kept_file_has_work(const struct persist_lcore *first);
bool kept_file_wants_barrier(const struct persist_lcore *l);
void kept_file_act(struct persist_lcore *l);
/* Ends the helper, and removes a file that is half written. Call it when the lcores have ended. */
void kept_file_close(struct kept_file *k);
