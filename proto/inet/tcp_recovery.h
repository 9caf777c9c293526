/* proto/inet/tcp_recovery.h - state that a connection needs only while bytes are missing or have
 * arrived twice, in either direction.
 *
 *     struct tcp --recovery--> struct tcp_recovery  what of ours is lost (scoreboard), what of
 *         |                         ^               theirs came early (ooo) or twice (again)
 *         |                         |
 *         '--config->recovery_pool--'               taken when the first segment is missing, given
 *                                                   back when none is
 *
 * So an idle or undisturbed connection is small. The pool may run dry: then bytes ahead of their
 * turn are dropped (TCP_DROP_OOO_FULL), and losses of ours are repaired as for a peer without SACK
 * (RFC 6582). Nothing else depends on it.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/ranges.h"
#include "proto/inet/scoreboard.h"

#define TCP_SACK_RECENT 3 /* blocks that fit beside a timestamp */

struct tcp_recovery {
	struct tcp_recovery *next_free;
	/* Sending. */
	struct scoreboard scoreboard; /* count 0: nothing of ours is missing */
	struct scoreboard_rack rack;
	uint64_t rto_at_us;      /* the retransmit timer behind RACK's shorter one */
	uint64_t reorder_at_us;  /* RACK's: what is late then is lost; TCP_NEVER: nothing waits */
	uint32_t recover_flight; /* proportional rate reduction (RFC 6937), since recovery began */
	uint32_t delivered, sent;
	/* Bytes sent again that the peer has not reported as duplicates (RFC 2883); 0 ends the
	 * count. */
	uint32_t resent;
	/* Receiving. */
	struct ranges ooo;
	struct range again; /* arrived twice, and not reported yet (RFC 2883); empty: nothing */
	/* A byte of the runs that grew last, newest first (RFC 2018 4). */
	tcp_seq recent[TCP_SACK_RECENT];
	uint8_t recent_count;
};

struct tcp_recovery_pool {
	struct tcp_recovery *free;
	struct tcp_recovery *unused; /* the rest of the array, whose pages are not touched yet */
	uint32_t free_count, count;
	uint64_t refused; /* times that it was empty */
};

/* recoveries is an array of count entries, which must outlive the pool. The pool has no lock: all
 * connections that use it must belong to one thread. */
void tcp_recovery_pool_init(struct tcp_recovery_pool *pool, struct tcp_recovery *recoveries,
			    uint32_t count);
