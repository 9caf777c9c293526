/* tests/sim/node/arena.h - functions of arena.c for the simulation itself; the others replace
 * app/sys/memory/arena.h for the nodes. */
#pragma once

#define ARENA_POISON 0xdd /* fills a block that has been freed */

/* These enclose the time for which an lcore is stopped with pointers that it has read without a
 * lock. Blocks that are freed meanwhile are overwritten but stay readable, as in a real arena. */
void arena_begin_stale_reads(void);
void arena_end_stale_reads(void);
