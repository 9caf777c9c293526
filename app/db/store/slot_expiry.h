/* app/db/store/slot_expiry.h - when something in each slot is due next: the expiry cycle visits
 * slots by time and never walks through all keys.
 *
 *     due_ms[slot]     nothing in the slot is due earlier; EXPIRY_NEVER: nothing in it has a time
 *     group_ms[group]  the same for SLOTS_PER_GROUP neighbours
 *     shares[n]        the same for the groups that lcore n visits: n, n + count, and so on
 *
 * - Noting a time takes a few instructions. The key may be deleted or live longer afterwards:
 *   then a visit of its slot finds nothing due.
 * - Rule "A visit starts afresh". A visit begins by forgetting the slot's time. It then notes every
 *   time that it sees, in as many steps as it needs, while writers go on noting theirs.
 * - Rule "Only the visitor raises times". Any lcore lowers times, under the slot's lock. Only the
 *   lcore that visits a group raises them: it clears a minimum before it reads the times below, so
 *   no concurrent note is lost.
 * Times are Unix times in ms.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/limits.h"

#define EXPIRY_NEVER      UINT64_MAX
#define EXPIRY_SHARES_MAX 15u
#define SLOTS_PER_GROUP   128u
#define SLOT_GROUPS       (SLOT_COUNT / SLOTS_PER_GROUP)

struct slot_expiry {
	_Atomic uint64_t due_ms[SLOT_COUNT];
	_Atomic uint64_t group_ms[SLOT_GROUPS];
	_Atomic uint64_t shares[EXPIRY_SHARES_MAX];
	unsigned count; /* of shares */
};

/* Forgets all times, and leaves count as it is. No other lcore may run. */
void slot_expiry_clear(struct slot_expiry *x);
/* Lowers the slot's time. Returns true if another share than own is now due earlier. */
bool slot_expiry_lower(struct slot_expiry *x, unsigned own, uint32_t slot, uint64_t at_ms);

static inline uint64_t
slot_expiry_of_slot(const struct slot_expiry *x, uint32_t slot)
{
	return atomic_load_explicit(&x->due_ms[slot], memory_order_relaxed);
}

static inline uint64_t
slot_expiry_of_share(const struct slot_expiry *x, unsigned share)
{
	return atomic_load_explicit(&x->shares[share], memory_order_relaxed);
}

/* Returns the share's next due slot from this one on, round robin, or SLOT_COUNT. */
uint32_t slot_expiry_find(const struct slot_expiry *x, unsigned share, uint32_t slot,
			  uint64_t now_ms);
/* Begins the visit of a slot of the caller's share (rule "A visit starts afresh"). The caller holds
 * the slot's lock. */
void slot_expiry_begin(struct slot_expiry *x, uint32_t slot, uint64_t now_ms);
