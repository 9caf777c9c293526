/* app/db/store/keyspace_lock.c - a lock is its holder's number in the state word of the slot's
 * table in database 0, so that it costs no further cache line there. Unlocking is a plain store. */
#include "app/db/store/keyspace_lock.h"

#include "app/db/store/keyspace_handover.h"
#include "app/db/store/keyspace_internal.h"
#include "proto/base/compiler.h"

#define SPINS_MAX 64u /* of about 30 ns each */

static inline void
pause_core(void)
{
#if defined(__x86_64__)
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ volatile("isb");
#endif
}

ALWAYS_INLINE bool
keyspace_needs_locks(const struct keyspace *ks)
{
	return ks->needs_locks;
}

ALWAYS_INLINE void
keyspace_interleave(const struct keyspace *ks, enum lock_moment moment)
{
	if (__builtin_expect(ks->watch != NULL && ks->watch->interleave != NULL, 0))
		ks->watch->interleave(ks->watch->owner, moment);
}

ALWAYS_INLINE bool
keyspace_holds(const struct keyspace *ks, uint32_t slot)
{
	return holds(ks, slot);
}

unsigned
keyspace_holder(const struct keyspace *ks, uint32_t slot)
{
	unsigned holder = state_of(lock_of(ks, slot)) & STATE_HOLDER;
	return holder == STATE_RESERVED ? 0 : holder;
}

static ALWAYS_INLINE bool
take(struct keyspace *ks, uint32_t slot, uint32_t state, unsigned flags)
{
	uint32_t obstacles = flags & LOCK_YIELDS ? STATE_HOLDER | STATE_WANTED : STATE_HOLDER;
	uint32_t taken = (flags & LOCK_URGENT ? state & ~STATE_WANTED : state) | (ks->index + 1);
	if ((state & obstacles) != 0 ||
	    !atomic_compare_exchange_strong_explicit(&lock_of(ks, slot)->state, &state, taken,
						     memory_order_acquire, memory_order_relaxed))
		return false;
	ks->held[ks->held_count++] = (uint16_t)slot;
	keyspace_interleave(ks, AFTER_LOCK);
	return true;
}

static NOINLINE bool
spin(struct keyspace *ks, uint32_t slot, unsigned flags)
{
	for (unsigned spins = 0; spins < SPINS_MAX; spins++) {
		pause_core();
		uint32_t state = state_of(lock_of(ks, slot));
		if (take(ks, slot, state, flags))
			return true;
		if ((state & STATE_WANTED) && (flags & LOCK_YIELDS))
			break;
	}
	return false;
}

ALWAYS_INLINE bool
keyspace_lock(struct keyspace *ks, uint32_t slot, unsigned flags)
{
	if (!ks->needs_locks)
		return true;
	uint32_t state = state_of(lock_of(ks, slot));
	return (state & STATE_HOLDER) == ks->index + 1 || take(ks, slot, state, flags) ||
	       ((flags & LOCK_SPINS) && spin(ks, slot, flags));
}

/* The holder's next store may overwrite the mark. It is then set again by the next call. */
bool
keyspace_may_lock(struct keyspace *ks, uint32_t slot, bool urgent)
{
	uint32_t state = state_of(lock_of(ks, slot));
	if ((state & STATE_HOLDER) == 0)
		return urgent || (state & STATE_WANTED) == 0;
	if (urgent && (state & STATE_WANTED) == 0)
		atomic_fetch_or_explicit(&lock_of(ks, slot)->state, STATE_WANTED,
					 memory_order_relaxed);
	return false;
}

void
keyspace_unwant(struct keyspace *ks, uint32_t slot)
{
	atomic_fetch_and(&lock_of(ks, slot)->state, ~STATE_WANTED);
}

ALWAYS_INLINE uint32_t
keyspace_locks_held(const struct keyspace *ks)
{
	return ks->held_count;
}

/* Does what note_fewer() has put off, for all held slots but the first so many. */
static NOINLINE void
weigh_emptied(struct keyspace *ks, uint32_t keep)
{
	for (uint32_t db = ks->emptied_from; db < ks->emptied_end; db++) {
		struct database *d = database_of(ks, db);
		for (uint32_t i = keep; d != NULL && i < ks->held_count; i++) {
			uint32_t slot = ks->held[i];
			if (slot >= SLOT_COUNT)
				continue;
			slot_tally_note(&d->all, slot, d->tables[slot].count);
			slot_tally_note(&d->expiring, slot, d->expires_in[slot]);
		}
	}
	if (keep == 0)
		ks->emptied_from = ks->emptied_end = 0;
}

ALWAYS_INLINE void
keyspace_unlock(struct keyspace *ks, uint32_t keep)
{
	if (ks->held_count <= keep)
		return;
	keyspace_interleave(ks, BEFORE_UNLOCK);
	keyspace_publish(ks);
	if (ks->emptied_end != 0)
		weigh_emptied(ks, keep);
	while (ks->held_count > keep) {
		struct table *t = lock_of(ks, ks->held[--ks->held_count]);
		atomic_store_explicit(&t->state, state_of(t) & ~STATE_HOLDER, memory_order_release);
	}
}

void
keyspace_hand_over(struct keyspace *ks, uint32_t count)
{
	keyspace_publish(ks);
	if (ks->emptied_end != 0)
		weigh_emptied(ks, 0);
	for (uint32_t i = 0; i < count; i++) {
		struct table *t = lock_of(ks, ks->held[i]);
		atomic_store_explicit(&t->state, state_of(t) | STATE_RESERVED,
				      memory_order_relaxed);
	}
	ks->held_count -= count;
	memmove(ks->held, ks->held + count, ks->held_count * sizeof(ks->held[0]));
}

void
keyspace_take_over(struct keyspace *ks, uint32_t slot)
{
	struct table *t = lock_of(ks, slot);
	uint32_t state = state_of(t);
	if ((state & STATE_HOLDER) == ks->index + 1)
		return;
	ASSERT((state & STATE_HOLDER) == STATE_RESERVED);
	atomic_store_explicit(&t->state, (state & ~STATE_HOLDER) | (ks->index + 1),
			      memory_order_relaxed);
	ks->held[ks->held_count++] = (uint16_t)slot;
	keyspace_interleave(ks, AFTER_LOCK);
}

void
keyspace_set_exclusive(struct keyspace *ks, bool exclusive)
{
	struct shared_keys *shared = ks->shared;
	for (unsigned i = 0; i < shared->view_count; i++) {
		keyspace_publish(shared->views[i]);
		weigh_emptied(shared->views[i], 0); /* a script may hold locks */
		shared->views[i]->needs_locks = !exclusive && shared->view_count > 1;
	}
}
