/* app/repl/psync.h - whether a replica that names a history and an offset can go on from there. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct repl;

enum psync_answer {
	PSYNC_CONTINUES,
	PSYNC_ANEW,          /* it has no history */
	PSYNC_OTHER_HISTORY, /* neither ours nor the one that we went on with */
	PSYNC_BEYOND_SECOND, /* it followed that one further than we did */
	PSYNC_NO_BACKLOG,    /* the stream does not hold its next byte, and will not */
	PSYNC_ANSWER_COUNT,
};

/* offset: of the next byte that the replica needs; the first one's is 1. */
enum psync_answer psync_answer(const struct repl *repl, struct span id, int64_t offset);
