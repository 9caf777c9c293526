/* app/data/persist/arrived_slots.h - schedules a save when slots have moved to our shard. Their
 * source deletes its saved copy, and the next save point may be an hour away.
 *
 * - The save is due when no slot has arrived, and no import has been open, for 1 s. A long reshard,
 *   or an import that stays open, delays it by a minute at most.
 * - A node begins at most one such save a minute, because full syncs and exports wait for saves.
 * - It needs save points. An append-only file has the keys already.
 * Data lcore 1 calls the function.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct persist_lcore;

struct arrived_slots { /* all zero at first */
	/* These describe the slot table as it was last seen. */
	uint32_t generation, primary;
	struct slot_bitmap foreign; /* the last owner of each was another node than that primary */
	bool imports;
	/* These are monotonic times. */
	uint64_t unsaved_since_us; /* 0: no arrival waits for a save */
	uint64_t quiet_at_us, allowed_at_us;
};

/* Call this up to ten times a second. */
void arrived_slots_watch(struct persist_lcore *first);
