/* app/sys/memory/eal_heap.h - gives EAL's heap of hugepages a fixed size.
 *
 * For EAL, -m and --socket-mem are only a minimum. Its heap maps further pages for the thread that
 * asks, which takes 0.1 s per GB, and they may be those of a node that is restarting. With
 * --no-huge or --legacy-mem the size is fixed already, and these functions do nothing.
 */
#pragma once
#include <stdint.h>

/* Fixes the size on each NUMA node for which EAL was given one. If it was given none, the heap
 * first takes all free hugepages that it may have, and their bytes are returned. Otherwise it
 * returns 0. Call it when EAL has started. */
uint64_t eal_heap_fix_size(void);
/* Does the same for the other NUMA nodes, which keep what a card or an lcore there has needed. Call
 * it when all fixed structures have been allocated. */
void eal_heap_close(void);
