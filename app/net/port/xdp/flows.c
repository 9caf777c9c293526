/* app/net/port/xdp/flows.c - buckets of hashes, which lcores change with compare-and-swap. */
#include "app/net/port/xdp/flows.h"

#include <endian.h>
#include <string.h>

#define BUCKET_LOAD 4 /* connections, on average */

uint32_t
flows_buckets_for(uint32_t count)
{
	uint32_t buckets = 1;
	while (buckets < count / BUCKET_LOAD)
		buckets *= 2;
	return buckets;
}

uint64_t
flows_hash(const struct flows *flows, const struct flow *flow)
{
	union xdp_key key = {.remote_port = htobe16(flow->remote_port),
			     .local_port = htobe16(flow->local_port)};
	memcpy(key.remote, flow->remote.bytes, sizeof(key.remote));
	return xdp_hash(flows->secret, &key);
}

static bool
replace(const struct flows *flows, uint64_t hash, uint64_t old, uint64_t new)
{
	struct flows_bucket *bucket = &flows->buckets[hash >> 32 & (flows->bucket_count - 1)];
	for (unsigned i = 0; i < FLOWS_BUCKET_SIZE; i++) {
		uint64_t found = atomic_load(&bucket->hashes[i]);
		if (found == old && atomic_compare_exchange_strong(&bucket->hashes[i], &found, new))
			return true;
	}
	return false;
}

bool
flows_add(const struct flows *flows, const struct flow *flow)
{
	uint64_t hash = flows_hash(flows, flow);
	return replace(flows, hash, 0, hash);
}

void
flows_remove(const struct flows *flows, const struct flow *flow)
{
	uint64_t hash = flows_hash(flows, flow);
	replace(flows, hash, hash, 0);
}
