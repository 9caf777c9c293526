/* app/db/store/budget.h - how much memory the data lcores of a node hold together,
 * to within a credit or two each.
 *
 *     lcore 1   used 370 KB   credit 384 KB --\
 *     lcore 2   used  20 KB   credit  32 KB ---+-->  taken 416 KB        compared with maxmemory
 *
 * An lcore counts its own use and takes credit in steps of BUDGET_CREDIT, so that an atomic add
 * happens once in many commands. Once every lcore has called budget_settle(), taken is at least
 * what is used. Any lcore may call these functions.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define BUDGET_CREDIT INT64_C(16384)

struct budget {
	uint8_t before[64]; /* padding, so that the counters share no cache line */
	_Atomic int64_t taken;
	_Atomic uint64_t peak;           /* of taken */
	_Atomic uint64_t full_at;        /* taken when memory became short; 0: it is not short */
	_Atomic uint64_t short_until_us; /* after a refused write (memory_is_short()) */
	_Atomic uint64_t snapshots;      /* bytes of their buffers, which taken does not count */
	uint8_t behind[64];
};

static inline uint64_t
budget_taken(const struct budget *b)
{
	int64_t taken = atomic_load_explicit(&b->taken, memory_order_relaxed);
	return taken > 0 ? (uint64_t)taken : 0;
}

static inline void
budget_raise_peak(struct budget *b, uint64_t bytes)
{
	uint64_t peak = atomic_load_explicit(&b->peak, memory_order_relaxed);
	while (bytes > peak &&
	       !atomic_compare_exchange_weak_explicit(&b->peak, &peak, bytes, memory_order_relaxed,
						      memory_order_relaxed))
		;
}

/* Adjusts the calling lcore's *credit, 0 at first, to the bytes that it uses. Those are negative if
 * it has freed more than it has allocated. Returns the credit of all lcores together. */
static inline uint64_t
budget_settle(struct budget *b, int64_t *credit, int64_t used)
{
	if (used <= *credit && *credit - used < 2 * BUDGET_CREDIT)
		return budget_taken(b);
	int64_t want = (used > 0 ? used + BUDGET_CREDIT - 1 : used) / BUDGET_CREDIT * BUDGET_CREDIT;
	atomic_fetch_add_explicit(&b->taken, want - *credit, memory_order_relaxed);
	*credit = want;
	uint64_t taken = budget_taken(b);
	budget_raise_peak(b, taken);
	return taken;
}
