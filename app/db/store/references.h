/* app/db/store/references.h - counts the references to a blob or a tree node.
 *
 * COPY, snapshots and replies share values, and release them without a slot's lock, on any lcore.
 * A value with one reference belongs to its holder. One with more is immutable.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

static inline bool
references_are_shared(const _Atomic uint32_t *count)
{
	return atomic_load_explicit(count, memory_order_acquire) > 1;
}

static inline void
references_add(_Atomic uint32_t *count)
{
	atomic_fetch_add_explicit(count, 1, memory_order_relaxed);
}

/* Drops a reference unless it is the last one, and returns whether it did. After false the caller
 * is the only holder, and has to free the value. */
static inline bool
references_drop(_Atomic uint32_t *count)
{
	uint32_t seen = atomic_load_explicit(count, memory_order_acquire);
	while (seen > 1)
		if (atomic_compare_exchange_weak_explicit(
			    count, &seen, seen - 1, memory_order_acq_rel, memory_order_acquire))
			return true;
	return false;
}
