/* app/sys/memory/reservation.h - large mappings that are made at startup, and are mostly unused.
 *
 * Their pages take no memory until they are used, but count against ulimit -v, and some against
 * ulimit -d and strict overcommit. They are left out of core dumps, which would otherwise be as
 * long as the machine's memory.
 */
#pragma once
#include <stddef.h>

/* Under a limit, reservations and keys leave so much to malloc() and to the stacks of new threads.
 * Saves, rewrites and full syncs need those, also when they first run on a full node. */
#define RESERVATION_HEAP_ROOM ((size_t)32 << 20)

enum reservation_kind {
	RESERVATION_ADDRESSES, /* private, and without access until mprotect() */
	RESERVATION_PRIVATE,
	RESERVATION_SHARED, /* with the spare keeper, as in shared.h */
};

/* Returns zeroed pages for munmap(), or NULL if the limits do not allow them. */
[[nodiscard]] void *reservation_map(size_t size, enum reservation_kind kind);
