/* tests/sim/node/lossless/address.h - the invariants of a replica set's service address.
 *
 * A1  A member announces the address only as a primary, while no other member has a lease, and
 *     never after a member with a later term has announced it.
 * A2  When the faults have ended, the primary holds the address, and the others are in standby.
 *     They know as many connections there as it has.
 * A3  If a successor knew of a connection that only waits, that connection ends within 1 s of the
 *     successor's first announcement. If a frame for it is lost, it may take all rounds of tickles.
 *
 * The *waiters* of A3 are idle, blocked or subscribed clients without a timeout. A successor knows
 * of one if A2 has held since it connected, and the successor has not restarted since. A3 demands
 * nothing of a successor that has a fault of its own before the connection has ended.
 */
#pragma once
#include <stdint.h>

#include "tests/sim/node/lossless/faults.h"

/* These count the waiters whose holder was replaced. */
struct address_totals {
	uint64_t moves;          /* of the address, to another process */
	uint64_t ended, at_once; /* under A3; at_once: by the first round of tickles */
	uint64_t longest_us;     /* of those, from the announcement */
	/* These were left waiting, because: */
	uint64_t left_unknown; /* no running member is sure to have known of them */
	uint64_t left_restart; /* one did, but the successor had restarted */
	uint64_t left_fault;   /* the successor had a fault before they ended */
};

/* Starts the waiters and the checks of A1 and A3. It adds to the totals until address_stop(). */
void address_start(struct shard *s, struct address_totals *totals);
void address_stop(void);
/* Checks A2 on a shard that has recovered, and waits for the outcome of A3. The roles may change.
 * Returns false after a violation. */
bool address_await(struct episode *e, const char *after);
void address_print(const struct address_totals *totals);
