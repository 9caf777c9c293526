/* tests/sim/cluster/disk.h - a host's nodes.conf: what is there now, and what is on its way.
 *
 * The node writes a temporary file and renames it, so that after a crash there is the old text or
 * the new one, never a mixture; which of the two is chance as long as the write is under way.
 * What it appends (SAVE_SLOTS) outlives a kill, but a power failure may cut it off at any byte.
 * What may be written later (SAVE_LATER) counts at once, and a crash may come before it.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "cluster/effect.h"

#define DISK_US_MAX 2000u /* for a save, unless the disk is slow or broken */

struct world;
struct host;

struct disk_facts { /* what a text says of its own node, read by the simulator's own parser */
	bool valid, primary;
	struct node_id id, replica_of;
	uint64_t current_epoch, last_vote_epoch, config_epoch;
	struct slot_bitmap slots; /* its own, or its primary's */
};

struct disk {
	char *text; /* NULL: never written */
	size_t len;
	size_t unsynced; /* bytes of len that were appended, and may be lost */
	bool owed;       /* something counts that is not in the text yet */
	struct disk_facts facts;
	char *in_flight_text;
	size_t in_flight_len;
	uint64_t in_flight_number;       /* 0: nothing is under way */
	uint64_t done_number;            /* the last that this process completed */
	uint64_t slow_until_us, slow_us; /* every write that begins before takes slow_us more */
	uint64_t broken_until_us;        /* writes fail, and are tried again, until then */
};

struct disk_facts disk_parse(const char *text, size_t len);
void disk_persist(struct world *w, struct host *h, const struct effect *persist);
/* EVENT_PERSISTED: the write that was under way is complete. */
void disk_done(struct world *w, struct host *h, uint64_t number);
void disk_crash(struct world *w, struct host *h, bool power);
/* Somebody edits the file of a replica that is down, so that it names no
 * primary. False: it is no replica's. */
bool disk_lose_primary(struct disk *disk);
void disk_free(struct disk *disk);
