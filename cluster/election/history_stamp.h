/* cluster/election/history_stamp.h - what a cluster primary writes into its replication id
 * (position.h). */
#pragma once
#include <stdint.h>

/* An id without a stamp has random bits in its place, so it names no shard. */
struct history_stamp {
	uint64_t generation; /* 0: none */
	uint32_t shard;      /* a digest of the shard id */
};
