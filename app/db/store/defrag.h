/* app/db/store/defrag.h - moves keys and values out of pages that are mostly empty, so that those
 * can be used for values of other sizes.
 *
 * A pass visits all keys, in bounded steps. It begins when the waste, which is the allocator's
 * mapped less used bytes, is a share of its memory above its least value since the last pass began.
 * So the work is in proportion to what was deleted. Values that a snapshot or a reply refers to
 * stay where they are.
 *
 * The pages that this frees are scattered. So a pass may also empty one area of the memory
 * (allocator.close_area), to make room for long values. It does so after defrag_begin(), and in
 * advance while memory is short.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/keyspace.h"

struct defrag_counters {
	uint64_t moved, kept; /* keys */
};

struct defrag { /* a keyspace has one; all zero: no pass so far */
	bool running;
	bool has_area;               /* the pass has closed one */
	bool met_snapshot;           /* so another pass may be due after it */
	struct defrag_counters step; /* of the last step */
	size_t waste, used;          /* at the start of the running pass */
	size_t least_waste;          /* since the last pass began */
	/* The pass goes on here. If keys have changed meanwhile, it may miss some. */
	uint32_t db, slot, bucket, entry;
	uint32_t refusals; /* times in a row that the slot was busy */
	uint64_t rank;     /* in the entry's collection: collection_move_some() */
};

/* Begins a pass if one is due, which is much sooner while memory is short. Then it visits about so
 * many allocations, unless another lcore is doing so or holds the next slot. Pointers to entries
 * become invalid. While a long string is being copied, it copies so many KB of that instead. */
struct defrag_counters defrag_step(struct keyspace *ks, bool memory_is_short, unsigned steps);
size_t defrag_waste(const struct keyspace *ks); /* bytes */
bool defrag_is_running(const struct keyspace *ks);
/* Returns whether its steps are copying a long string, for which a write may be waiting. */
bool defrag_is_copying(const struct keyspace *ks);
/* Returns whether a step would begin a pass although memory is not short. */
bool defrag_is_due(struct keyspace *ks);
/* Begins a pass although none is due, to move data back from the overdraft. Returns false if one is
 * running, or another lcore is in a step. */
bool defrag_begin(struct keyspace *ks);
