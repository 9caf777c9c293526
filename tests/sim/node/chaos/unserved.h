/* tests/sim/node/chaos/unserved.h - measures for how long each shard takes no writes in a round.
 *
 * Every 250 ms, a probe for each slot deletes a missing key, which changes nothing. It asks the
 * node that has taken the slot last, and follows redirections, so the delays of client libraries do
 * not count. An error counts at once. A missing reply counts only after another failure, because
 * the network also loses frames without a fault. A shard has the time of its worst slot.
 */
#pragma once
#include <stdint.h>

/* run_tell() calls this in random rounds. A scenario that needs the times calls it too. */
void unserved_begin(void);
/* Returns the slot's time so far. */
uint64_t unserved_us(unsigned slot);
/* Returns the longest part of that without a break. */
uint64_t unserved_longest_us(unsigned slot);
/* Ends the probes if they run, and adds a sample for each shard to the world's. */
void unserved_end(void);
