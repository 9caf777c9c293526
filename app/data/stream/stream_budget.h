/* app/data/stream/stream_budget.h - how much of the stream is kept for replicas beyond the backlog.
 *
 * - The budget is the size of the data, since a full sync is cheaper than a longer stream. It is at
 *   least 512 MB, or 64 MB for absent replicas. An output limit other than the default replaces it.
 * - Rule "Room for the keys". The stream does not count towards maxmemory, so no key is evicted for
 *   it. It takes at most half of the memory that will be left when the keys have reached maxmemory.
 *   For a connected replica to reach the output limit, as in Redis, it may take 3/4 of what is left
 *   now. The budget falls as the keys or a snapshot grow.
 * - Free swap counts as room for the output limit, where Redis would use it too. Nothing is
 *   swapped out for a longer stream, or for an absent replica.
 * - The backlog is always kept, because the operator has sized the node for it.
 */
#pragma once
#include <stdint.h>

#define STREAM_BUDGET_BASE (UINT64_C(256) << 20) /* the hard output limit of stock's redis.conf */

enum stream_limit : uint8_t {
	STREAM_LIMIT_DATA,
	STREAM_LIMIT_OUTPUT,
	STREAM_LIMIT_MEMORY,
	STREAM_LIMIT_ADDRESSES,
	STREAM_LIMIT_BACKLOG,
	STREAM_LIMIT_COUNT
};

struct stream_means { /* in bytes */
	uint64_t data;
	uint64_t room; /* below the limit of the container or machine, without the stream */
	uint64_t room_with_swap;
	uint64_t keys_growth; /* the part of room which the keys may still take */
	uint64_t addresses;   /* stream_capacity() */
	uint64_t backlog;
	uint64_t output_limit; /* the operator's; UINT64_MAX: unlimited; 0: the default applies */
};

struct stream_bound {
	uint64_t bytes;
	enum stream_limit limit; /* which has decided bytes */
};

struct stream_budget {
	struct stream_bound connected;
	struct stream_bound absent; /* an output limit lowers this, but does not raise it */
};

struct stream_budget stream_budget_of(const struct stream_means *means);
/* These return the limit's name in INFO, and its description for the log. */
const char *stream_limit_name(enum stream_limit limit);
const char *stream_limit_text(enum stream_limit limit);
