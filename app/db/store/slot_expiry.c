/* app/db/store/slot_expiry.c - the earliest time of each slot, of groups of slots, and of shares.
 * Accesses are sequentially consistent, which rule "Only the visitor raises times" needs. */
#include "app/db/store/slot_expiry.h"

#include <stddef.h>

static unsigned
share_of(const struct slot_expiry *x, uint32_t slot)
{
	return slot / SLOTS_PER_GROUP % x->count;
}

static bool
lower(_Atomic uint64_t *time, uint64_t to_ms)
{
	uint64_t seen = atomic_load(time);
	while (to_ms < seen)
		if (atomic_compare_exchange_weak(time, &seen, to_ms))
			return true;
	return false;
}

/* Sets a minimum to the earliest of every step-th time before end. */
static void
renew(_Atomic uint64_t *minimum, const _Atomic uint64_t *times, size_t end, size_t step)
{
	uint64_t first = EXPIRY_NEVER;
	atomic_store(minimum, EXPIRY_NEVER);
	for (size_t i = 0; i < end; i += step) {
		uint64_t at_ms = atomic_load(&times[i]);
		first = at_ms < first ? at_ms : first;
	}
	lower(minimum, first);
}

void
slot_expiry_clear(struct slot_expiry *x)
{
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		atomic_init(&x->due_ms[slot], EXPIRY_NEVER);
	for (uint32_t group = 0; group < SLOT_GROUPS; group++)
		atomic_init(&x->group_ms[group], EXPIRY_NEVER);
	for (unsigned share = 0; share < EXPIRY_SHARES_MAX; share++)
		atomic_init(&x->shares[share], EXPIRY_NEVER);
}

bool
slot_expiry_lower(struct slot_expiry *x, unsigned own, uint32_t slot, uint64_t at_ms)
{
	atomic_store(&x->due_ms[slot], at_ms);
	return lower(&x->group_ms[slot / SLOTS_PER_GROUP], at_ms) &&
	       lower(&x->shares[share_of(x, slot)], at_ms) && share_of(x, slot) != own;
}

static uint32_t
find_from(const struct slot_expiry *x, unsigned share, uint32_t slot, uint64_t now_ms)
{
	while (slot < SLOT_COUNT) {
		uint32_t group = slot / SLOTS_PER_GROUP, end = (group + 1) * SLOTS_PER_GROUP;
		if (atomic_load(&x->group_ms[group]) <= now_ms && share_of(x, slot) == share)
			for (; slot < end; slot++)
				if (slot_expiry_of_slot(x, slot) <= now_ms)
					return slot;
		slot = end;
	}
	return SLOT_COUNT;
}

uint32_t
slot_expiry_find(const struct slot_expiry *x, unsigned share, uint32_t slot, uint64_t now_ms)
{
	if (slot_expiry_of_share(x, share) > now_ms)
		return SLOT_COUNT;
	slot = find_from(x, share, slot, now_ms);
	return slot < SLOT_COUNT ? slot : find_from(x, share, 0, now_ms);
}

void
slot_expiry_begin(struct slot_expiry *x, uint32_t slot, uint64_t now_ms)
{
	size_t group = slot / SLOTS_PER_GROUP;
	unsigned share = share_of(x, slot);
	atomic_store(&x->due_ms[slot], EXPIRY_NEVER);
	for (uint32_t next = slot + 1; next % SLOTS_PER_GROUP != 0; next++)
		if (slot_expiry_of_slot(x, next) <= now_ms)
			return; /* the group stays due, and its last visit renews the minima */
	renew(&x->group_ms[group], &x->due_ms[group * SLOTS_PER_GROUP], SLOTS_PER_GROUP, 1);
	renew(&x->shares[share], &x->group_ms[share], SLOT_GROUPS - share, x->count);
}
