/* app/data/persist/allowance.h - how much memory a snapshot may hold. The code is pure.
 *
 * A snapshot keeps the old value of each key that is written before its turn, and an export keeps
 * the changes that its target has not taken. Together they are the *pile*.
 *
 * - Rule "Allowance". The pile may be as large as the memory that is still free, so it gets half of
 *   the room. That leaves the other half for the stream, new keys and clients, but never more than
 *   ALLOWANCE_SPARE_MAX. A pile of ALLOWANCE_LEAST is always allowed.
 * - Only growth since the cut counts, because a deleted value takes no new memory. The holes that
 *   deleted keys leave are of no use to buffers, so the two are counted apart.
 * - A node that grows has the room of its container or machine, with swap. Any other has its free
 *   pages, and the half of the overdraft that snapshots may use.
 */
#pragma once
#include <stdint.h>

#define ALLOWANCE_LEAST     (UINT64_C(4) << 20)
#define ALLOWANCE_SPARE_MAX (UINT64_C(128) << 20)

struct memory_use {       /* in bytes */
	uint64_t keys;    /* including old values that are kept by reference */
	uint64_t buffers; /* of snapshots and exports */
	uint64_t stream;  /* outside the node's pages */
	/* What the kernel would give beyond the rest of the node, for the stream and for growth. It
	 * is measured ten times a second. */
	uint64_t room;
};

struct allowance_facts { /* in bytes */
	uint64_t pile;
	struct memory_use at_cut, now;
	bool node_grows;
	bool lacks_pages; /* what is free of the capacity consists of holes */
	uint64_t capacity, overdraft_size, overdraft_used;
};

uint64_t allowance_free_bytes(const struct allowance_facts *f);
bool allowance_is_exceeded(const struct allowance_facts *f);
