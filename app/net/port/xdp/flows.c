/* app/net/port/xdp/flows.c - the hash is multilinear, which takes few BPF instructions. */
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

/* The last step spreads consecutive ports, whose sums have equal distances. */
uint64_t
flows_hash(const struct flows *flows, const struct flow *flow)
{
	const struct flow as_sent = {flow->remote, htobe16(flow->remote_port),
				     htobe16(flow->local_port)};
	uint32_t words[FLOWS_KEY_WORDS];
	uint64_t sum = 0;
	memcpy(words, &as_sent, sizeof(words));
	for (size_t i = 0; i < FLOWS_KEY_WORDS; i++)
		sum += words[i] * flows->secret[i];
	return (sum ^ sum >> 32) * FLOWS_MIXER | 1;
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
