/* tests/unit/proto/inet/known_neighbour.h - fills a neighbour cache without any packets. */
#pragma once
#include "proto/base/assert.h"
#include "proto/inet/neighbour_cache.h"

/* Adds a reachable neighbour that never needs to be asked again. */
static inline void
know_neighbour(struct neighbour_cache *cache, struct address address, const uint8_t mac[MAC_SIZE],
	       uint64_t now_us)
{
	struct neighbour *entry = neighbour_add(cache, address, now_us);
	ASSERT(entry != NULL);
	neighbour_learn(cache, entry, mac, true, now_us);
	entry->next_at_us = UINT64_MAX;
}
