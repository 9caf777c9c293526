/* proto/base/counter.h - a counter that one thread writes and any thread may read.
 *
 * Two counters that are read together may be of different moments; a single one is never torn.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

/* Only the one writer may call this: it is a load and a store, not a locked instruction. */
static inline void
counter_add(_Atomic uint64_t *counter, uint64_t more)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + more,
			      memory_order_relaxed);
}

/* Raises the counter to value if that is greater. Only the one writer may call this. */
static inline void
counter_raise(_Atomic uint64_t *counter, uint64_t value)
{
	if (value > atomic_load_explicit(counter, memory_order_relaxed))
		atomic_store_explicit(counter, value, memory_order_relaxed);
}

static inline uint64_t
counter_read(const _Atomic uint64_t *counter)
{
	return atomic_load_explicit(counter, memory_order_relaxed);
}
