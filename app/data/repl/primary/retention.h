/* app/data/repl/primary/retention.h - keeps the stream for replicas that are expected back, within
 * the budget of app/data/stream/stream_budget.h.
 *
 *     a replica's link ends, or this node replaces its primary --> absent --> its next PSYNC
 *                                                                         --> given up
 *
 * - While a replica is absent, the backlog grows up to the budget. Its file may end before the
 *   last byte that it was sent, so nothing is dropped that the backlog had when it left.
 * - A replica is given up when the stream no longer reaches back to where it left, or after 10
 *   minutes. One that is not recognised at its return costs memory only until then.
 * - Nothing is kept if repl-backlog-size is below its default, since that asks for little memory.
 * Any data lcore may call these functions.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/stream/stream_budget.h"

#define RETENTION_ABSENT_MAX 8u /* further ones gain from what is kept for these */

struct repl;
struct repl_lcore;
struct replica_entry;
struct text;

struct absent_replica {
	/* When it is given up. 0: the place is free; UINT64_MAX: an lcore is changing it. */
	_Atomic uint64_t until_us;
	_Atomic uint64_t position; /* in the stream: it has nothing beyond this */
	_Atomic uint64_t address;  /* a hash of its host and port */
	_Atomic uint32_t peer;     /* its index in peers.h, or PEER_NONE */
};

struct retention {
	/* The control lcore writes these fields of struct stream_means. */
	_Atomic uint64_t room, room_with_swap, keys_growth;
	_Atomic uint64_t budget; /* bytes */
	_Atomic enum stream_limit limit, absent_limit;
	struct absent_replica absent[RETENTION_ABSENT_MAX];
};

/* Call this before the lcores run, when the stream has been set up. */
void retention_init(struct repl *repl);
/* Renews the budget, and gives replicas up. Call it ten times a second, and after CONFIG SET. */
void retention_watch(struct repl_lcore *l);
/* Returns whether the output limit of replicas differs from that of stock's redis.conf. */
bool retention_has_own_limit(const struct repl_lcore *l);
/* Call the first when the link of a replica ends that was sent the stream up to this offset, before
 * its need is withdrawn. Call the second when a replica's sync has begun. */
void retention_await_replica(struct repl_lcore *l, const struct replica_entry *entry,
			     uint64_t sent);
void retention_welcome(struct repl_lcore *l, const struct replica_entry *entry);
/* Call the first at a promotion, while repl.applied still names the old primary. Call the second
 * when the node becomes a replica. */
void retention_await_primary(struct repl_lcore *l);
void retention_forget_all(struct repl *repl);
/* Appends its lines of INFO replication. */
void retention_info(const struct repl *repl, struct text *out);
