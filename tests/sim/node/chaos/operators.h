/* tests/sim/node/chaos/operators.h - what an operator does after a fault, by the manual's steps. */
#pragma once

/* Sends CLUSTER FAILOVER TAKEOVER to the best replica outside the zone, for each primary in it. */
void operators_take_over(unsigned zone);
/* Has all nodes forget the old ID of each node in run.strangers, and makes it a replica in its
 * former shard. Returns false if that shard has no other primary. */
bool operators_rejoin(void);
