/* app/net/port/xdp/flows.h - the connections of the node's stacks, in memory that the XDP program
 * reads (program.h). Only the node writes it, so no packet can take a connection away.
 *
 * A connection is known by a keyed hash of 63 bits, so one atomic store adds or removes it. These
 * functions make no system call, and are for any thread.
 */
#pragma once
#include <stdatomic.h>

#include "app/net/port/xdp/maps.h"
#include "proto/inet/flow.h"

struct flows {
	uint64_t secret[FLOWS_KEY_WORDS];
	uint32_t bucket_count; /* a power of two */
	struct flows_bucket *buckets;
};

/* Returns so many buckets that with count connections, at most 1 in 200,000 is full. */
uint32_t flows_buckets_for(uint32_t count);
/* The result is odd, and its upper half selects the bucket. */
uint64_t flows_hash(const struct flows *flows, const struct flow *flow);
/* Returns false if the connection's bucket is full. */
bool flows_add(const struct flows *flows, const struct flow *flow);
void flows_remove(const struct flows *flows, const struct flow *flow);
