/* app/node/requests/places.h - counts the clients of all lcores, so that there are never more than
 * maxclients. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

/* Counts a new client. Returns false if the limit, most, is reached. Any lcore may call it. */
static inline bool
places_take(_Atomic uint32_t *taken, uint32_t most)
{
	uint32_t now = atomic_load_explicit(taken, memory_order_relaxed);
	while (now < most)
		if (atomic_compare_exchange_weak_explicit(
			    taken, &now, now + 1, memory_order_relaxed, memory_order_relaxed))
			return true;
	return false;
}

/* Takes a client that has ended off the count. */
static inline void
places_give(_Atomic uint32_t *taken)
{
	atomic_fetch_sub_explicit(taken, 1, memory_order_relaxed);
}
