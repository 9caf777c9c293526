/* app/store/budget.h - how much memory the data lcores of a node hold together,
 * to within a credit or two each.
 *
 *     lcore 1   used 3.70 MB   credit 3.75 MB --\
 *     lcore 2   used 0.20 MB   credit 0.25 MB ---+-->  taken 4.00 MB        compared with maxmemory
 *
 * An lcore counts its own use and takes credit in steps of BUDGET_CREDIT, so that an atomic add
 * happens once in many commands. Once every lcore has called budget_settle(), taken is at least
 * what is used. Any lcore may call these functions.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define BUDGET_CREDIT     65536u
#define BUDGET_LCORES_MAX 16u

struct budget {
	uint8_t before[64]; /* padding, so that the counters share no cache line */
	_Atomic uint64_t taken;
	_Atomic uint64_t peak;    /* of taken */
	_Atomic uint64_t full_at; /* taken when memory became short; 0: it is not short */
	/* An lcore's bit is set if its last search for something to evict found nothing. */
	_Atomic uint32_t cannot_evict;
	uint8_t between[64];
	/* The score of each lcore's last candidate for eviction (evict.h). */
	_Atomic uint64_t victim_scores[BUDGET_LCORES_MAX];
	uint8_t behind[64];
};

static inline uint64_t
budget_taken(const struct budget *b)
{
	return atomic_load_explicit(&b->taken, memory_order_relaxed);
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

/* Adjusts the calling lcore's *credit, 0 at first, to the bytes that it uses. Returns the credit of
 * all lcores together. */
static inline uint64_t
budget_settle(struct budget *b, uint64_t *credit, uint64_t used)
{
	if (used <= *credit && *credit - used < (uint64_t)2 * BUDGET_CREDIT)
		return budget_taken(b);
	uint64_t want = (used + BUDGET_CREDIT - 1) / BUDGET_CREDIT * BUDGET_CREDIT;
	uint64_t more = want - *credit; /* wraps around to give credit back */
	uint64_t taken = atomic_fetch_add_explicit(&b->taken, more, memory_order_relaxed) + more;
	*credit = want;
	budget_raise_peak(b, taken);
	return taken;
}

/* Sets or clears the bit of one data lcore; lcore is its member number, counted from 0. */
static inline void
budget_set_cannot_evict(struct budget *b, unsigned lcore, uint32_t cannot_evict)
{
	uint32_t bit = UINT32_C(1) << lcore;
	uint32_t now = atomic_load_explicit(&b->cannot_evict, memory_order_relaxed);
	if (((now & bit) != 0) == (cannot_evict != 0))
		return;
	if (cannot_evict)
		atomic_fetch_or_explicit(&b->cannot_evict, bit, memory_order_relaxed);
	else
		atomic_fetch_and_explicit(&b->cannot_evict, ~bit, memory_order_relaxed);
}
