/* tests/sim/cluster/history.h - the writes that a host has, described by a replication history and
 * an offset in it.
 *
 *     n1 leads   ======= a =======>      a replica of n1 that is 20 bytes behind has {a, end - 20}
 *     n4 leads        \===== b ====>     n4 had {a, 700} when it took over: b begins there
 *
 * A history begins whenever a host becomes a primary. It contains the writes of the history before
 * it up to `at`, then its own.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "cluster/election/history_stamp.h"

#define HISTORY_NONE 0u

struct copy { /* all writes of history up to offset end; HISTORY_NONE: no data at all */
	uint32_t history;
	uint64_t end;
};

struct history {
	uint32_t before; /* HISTORY_NONE: it began with an empty data set */
	uint64_t at;
	struct history_stamp stamp; /* that of the history before it, until its primary serves */
};

struct histories {
	struct history *list; /* by number; 0 is HISTORY_NONE */
	size_t count, room;
};

/* Begins the history of a host that becomes a primary with this data. Returns its copy. */
struct copy history_begin(struct histories *all, struct copy from);
/* Bytes of writes that are in `all_of` and not in `copy`. */
uint64_t history_lacks(const struct histories *all, struct copy copy, struct copy all_of);
void histories_free(struct histories *all);
