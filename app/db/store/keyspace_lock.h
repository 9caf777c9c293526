/* app/db/store/keyspace_lock.h - a lock for each slot of a keyspace that several lcores share.
 *
 * - Rule "Use under the lock". Whatever belongs to a slot is used only under its lock, or while the
 *   keyspace is exclusive: its table, entries and collections, its listeners, its guards and its
 *   expiry time. Debug builds assert that in every function of keyspace.h.
 * - Rule "Short spins". No function waits for more than about 2 us. A caller that cannot get a lock
 *   releases the others and tries again later, so there is no deadlock.
 * - Rule "Wanted slots". A caller that has waited for long marks the slot as wanted. Others then
 *   leave the lock to it, until they have waited as long.
 * - Rule "No locks when alone". A keyspace with one view takes no locks, and neither does one that
 *   is exclusive. There every attempt succeeds, and every slot counts as held.
 */
#pragma once
#include <stdint.h>

#include "proto/base/limits.h"

struct keyspace;

/* These locks follow those of the slots, and work like them. Each has a cache line of its own. */
enum {
	LOCK_ANY_KEY = SLOT_COUNT, /* its holder may wait for slots while it holds others */
	LOCK_DEFRAG = SLOT_COUNT + 2,
	LOCK_COUNT = SLOT_COUNT + 4,
};

/* Flags of an attempt. With none, the lock is tried once, whether it is wanted or not. */
enum lock_flag {
	LOCK_SPINS = 1,  /* it waits for up to about 2 us */
	LOCK_YIELDS = 2, /* it fails if the slot is wanted (rule "Wanted slots") */
	LOCK_URGENT = 4, /* success ends the slot's being wanted */
};

/* Where keyspace_watch.interleave is called. */
enum lock_moment {
	AFTER_LOCK,
	BEFORE_APPEND,
	BEFORE_UNLOCK,
	BETWEEN_PREFETCHES,
	BETWEEN_COUNTS,
	BEFORE_INNER_CALL,
};

/* Returns false if this view has the keyspace to itself (rule "No locks when alone"). */
bool keyspace_needs_locks(const struct keyspace *ks);
/* Takes a slot's lock, unless this view holds it already. Returns false if it is busy. */
bool keyspace_lock(struct keyspace *ks, uint32_t slot, unsigned flags);
bool keyspace_holds(const struct keyspace *ks, uint32_t slot);
/* Returns the number of the view that holds the lock, counted from 1, or 0. */
unsigned keyspace_holder(const struct keyspace *ks, uint32_t slot);
/* Returns whether an attempt would succeed now. If not, and urgent is true, it marks the slot as
 * wanted (rule "Wanted slots"). */
bool keyspace_may_lock(struct keyspace *ks, uint32_t slot, bool urgent);
/* Takes that mark back. */
void keyspace_unwant(struct keyspace *ks, uint32_t slot);
/* Returns how many locks this view holds. */
uint32_t keyspace_locks_held(const struct keyspace *ks);
/* Releases all locks but the first so many that were taken. */
void keyspace_unlock(struct keyspace *ks, uint32_t keep);
/* Call this when all other lcores have stopped, and with false before they go on. */
void keyspace_set_exclusive(struct keyspace *ks, bool exclusive);
/* Lets a simulator run other lcores at this moment. */
void keyspace_interleave(const struct keyspace *ks, enum lock_moment moment);
