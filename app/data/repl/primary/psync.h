/* app/data/repl/primary/psync.h - whether a replica that names a history and an offset can go on
 * from there. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct repl;

enum psync_answer {
	PSYNC_CONTINUES,
	PSYNC_ANEW,          /* the replica has no history */
	PSYNC_OTHER_HISTORY, /* its id is neither our replid nor our replid2 */
	PSYNC_BEYOND_SECOND, /* it followed replid2 further than we did */
	PSYNC_NO_BACKLOG,    /* the stream does not hold its next byte, and will not */
	/* It would discard a transaction in the backlog (feed.h "Atomic units"). */
	PSYNC_NEWER_COMMANDS,
	PSYNC_ANSWER_COUNT,
};

/* Decides a PSYNC. offset is that of the next byte that the replica needs, counted from 1. lacks
 * has the kinds of commands that it lacks. Any data lcore may call it. */
enum psync_answer psync_answer(const struct repl *repl, struct span id, int64_t offset,
			       unsigned lacks);
/* Returns whether the stream from this offset on has a transaction with one of those kinds. */
bool psync_would_discard(const struct repl *repl, uint64_t from, unsigned lacks);
/* Returns the lowest stream offset from which a replica may go on. */
uint64_t psync_oldest(const struct repl *repl);
