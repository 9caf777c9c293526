/* app/db/store/references.h - counts the references to a blob or a tree node.
 *
 * COPY, snapshots and replies share values, and release them without a slot's lock, on any lcore.
 * A value with one reference belongs to its holder. One with more is immutable.
 *
 * A reference is *kept* if it is a snapshot's, and otherwise *live*. A node's references to its
 * content are live as long as the node has a live one. So memory without a live reference is what
 * would be free without the snapshot. Whoever lets go of the last live reference *hands over* that
 * memory: it turns the references to the content into kept ones, and adds to allocator.kept.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

/* The value of each is what it adds to the count. */
enum reference_kind { REFERENCE_LIVE = 1, REFERENCE_KEPT = 1 << 22 };

/* These keep both parts of the count from overflowing. A reply copies a value that has so many live
 * references. At most so many snapshots wait to be freed, each with up to two references. */
#define REFERENCES_LIVE_MAX      (1u << 21)
#define REFERENCES_SNAPSHOTS_MAX 256u

static inline uint32_t
references_live(const _Atomic uint32_t *count)
{
	return atomic_load_explicit(count, memory_order_acquire) % REFERENCE_KEPT;
}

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

/* The caller must have a live reference. */
static inline void
references_add_as(_Atomic uint32_t *count, enum reference_kind kind)
{
	atomic_fetch_add_explicit(count, kind, memory_order_relaxed);
}

/* Replaces a live reference with what `by` counts, unless it is the last live one. */
static inline bool
references_replace(_Atomic uint32_t *count, uint32_t by)
{
	uint32_t seen = atomic_load_explicit(count, memory_order_acquire);
	while (seen % REFERENCE_KEPT > 1)
		if (atomic_compare_exchange_weak_explicit(count, &seen, seen - 1 + by,
							  memory_order_acq_rel,
							  memory_order_acquire))
			return true;
	return false;
}

/* Drops a live reference unless it is the last live one, and returns whether it did. After false
 * the caller has to free the value, or to hand it over if it is still shared. */
static inline bool
references_drop(_Atomic uint32_t *count)
{
	return references_replace(count, 0);
}

/* Turns a live reference into a kept one. Returns true if no live one is left. */
static inline bool
references_hand_over(_Atomic uint32_t *count)
{
	uint32_t before =
		atomic_fetch_add_explicit(count, REFERENCE_KEPT - 1, memory_order_acq_rel);
	return before % REFERENCE_KEPT == 1;
}

/* Drops a kept reference unless it is the last of all, and returns whether it did. */
static inline bool
references_drop_kept(_Atomic uint32_t *count)
{
	uint32_t seen = atomic_load_explicit(count, memory_order_acquire);
	while (seen != REFERENCE_KEPT)
		if (atomic_compare_exchange_weak_explicit(count, &seen, seen - REFERENCE_KEPT,
							  memory_order_acq_rel,
							  memory_order_acquire))
			return true;
	return false;
}
