/* app/data/persist/pile.h - keeps the memory of a snapshot or an export within its allowance
 * (allowance.h), so that neither can end the node or make it refuse writes.
 *
 *     pile above ALLOWANCE_LEAST     a file is hurried (snapshot_file.h)
 *     pile above the allowance       writes wait
 *     ... and no progress for 1 s    the snapshot or the export is given up
 *
 * A snapshot for a replica or a backup client is given up without that second, because a slow
 * replica must not slow its primary.
 * Any data lcore may call the functions.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/persist/allowance.h"

struct persist_lcore;

struct pile { /* all zero at first */
	/* These two are written in the barrier of the last cut. */
	struct memory_use at_cut;
	bool delays_writes;       /* snapshot_sink.delays_writes */
	_Atomic bool is_given_up; /* the snapshot of that cut */
	/* An export sets this while it collects changes. It must end if it finds it cleared. */
	_Atomic bool has_export;
	_Atomic uint64_t moved_us; /* when a part or a change last left */
	_Atomic uint64_t given_up; /* snapshots and exports so far */
};

/* Call this at the cut of a snapshot. */
void pile_begin(struct persist_lcore *l, bool delays_writes);
/* Call this when bytes of the pile have left. */
void pile_note_progress(struct persist_lcore *l);
/* Call this each turn while a snapshot or an export is under way. Returns whether writes wait. */
bool pile_limit(struct persist_lcore *l);
