/* app/store/defrag.h - moves keys and values out of pages that are mostly empty, so that those can
 * be used for values of other sizes.
 *
 * A pass visits all keys, in bounded steps. It begins when the waste, which is the allocator's
 * mapped less used bytes, has grown by a share of its memory since the last pass. So the work is in
 * proportion to what was deleted. Values that a snapshot, a reply or a copy refers to stay where
 * they are, and so do the long members of sorted sets and the consumer groups of streams.
 *
 * The pages that this frees are scattered. So a pass may also empty one area of the memory
 * (allocator.close_area), to make room for long values. It does so when it is asked to, and in
 * advance while memory is short.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/store/keyspace.h"

struct defrag_counters {
	uint64_t moved, kept; /* keys */
};

struct defrag { /* a keyspace has one; all zero: no pass so far */
	bool running;
	bool has_area;               /* the pass has closed one */
	size_t area_for;             /* the size that defrag_empty_area() has asked for */
	struct defrag_counters step; /* of the last step */
	size_t waste; /* at the start of the running pass, or the least since the last one */
	size_t used;  /* at the start of the running pass */
	/* The pass goes on here. If keys have changed meanwhile, it may miss some. */
	uint32_t db, slot, bucket, entry;
	uint32_t refusals; /* times in a row that the slot was busy */
	uint64_t rank;     /* in the entry's collection: collection_move_some() */
};

/* Begins a pass if one is due, which is much sooner while memory is short. Then it visits about so
 * many allocations, unless another lcore is doing so or holds the next slot. Pointers to entries
 * become invalid. */
struct defrag_counters defrag_step(struct keyspace *ks, bool memory_is_short, unsigned steps);
bool defrag_is_running(const struct keyspace *ks);
/* Begins a pass that empties an area for size bytes, unless the running one does. The result is
 * STEP_BUSY if another lcore is in a step, STEP_DONE if no such area can be had, and else
 * STEP_MORE. Then the pass is over when defrag_areas() no longer returns *areas. */
enum step_result defrag_empty_area(struct keyspace *ks, size_t size, uint32_t *areas);
/* Returns how many areas have been opened again. */
uint32_t defrag_areas(const struct keyspace *ks);
