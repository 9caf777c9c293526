/* app/node/requests/waiter.h - a command that is not answered at once, and the reply that it gets.
 *
 * A client has at most one waiter. Its session's wait state (session.h) gives the reason, and
 * until_us the deadline. The waiter is in one of the queues of its home lcore (queues.h), blocked
 * on keys, in a MIGRATE job, or in the mail:
 *
 *     home lcore                              another lcore
 *     waiter_create, waiter_add --MAIL_CALLS--> runs CLUSTER, or adds its share to INFO
 *     serve_deliver             <--MAIL_REPLIES--
 *       parts sent by reference --MAIL_PART_DONE--> frees them
 *
 * - Rule "Input is frozen". The arguments stay in the client's input. No more of that is parsed
 *   until the reply has been delivered, so nothing moves them.
 * - The waiter has a copy of the session. serve_deliver() copies back what commands have changed.
 * - Rule "Departed clients". A client that has disconnected or sent a FIN does not wait. Home sets
 *   left, and the call ends without a reply if it would have to wait for a key or for replicas.
 * - Rule "The allocating lcore frees". Memory is freed by the lcore that allocated it: the waiter
 *   by home, and the parts of replies by the lcore that wrote them.
 * Replies up to WAITER_INLINE bytes are stored in the waiter itself and need no second mail.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/gather.h"
#include "app/db/exec/server.h"
#include "app/db/store/allocator.h"
#include "app/sys/threads/ipc/part.h"
#include "proto/resp/writer.h"

#define WAITER_ARGS_MAX 64   /* of all its calls; a command with more travels alone */
#define WAITER_INLINE   1536 /* bytes of replies */

struct client;

struct waiter {
	STAILQ_ENTRY(waiter) link; /* in the list where it waits */
	struct client *client;     /* home only */
	unsigned home, to;         /* the client's lcore, and the one that it is mailed to */
	unsigned lcore;            /* the lcore that runs the calls */
	uint32_t count, args_used, args_size, inline_len;
	/* Home keeps the statistics of calls that the control lcore runs. failed has a bit for each
	 * call that got an error, and sent_ticks says when they were mailed. */
	uint32_t failed;
	uint64_t sent_ticks;
	/* Of the fences, when its reply was written (reply_fences.h "Generations"). */
	uint32_t generation;
	_Atomic bool left;     /* its client is gone; read by the lcore that has the call */
	bool blocked;          /* it counts in blocked_clients of INFO */
	bool unanswered;       /* it came back because its client is gone */
	uint8_t postponed;     /* enum verdict: why it came back without having run */
	bool gathers;          /* ROUTE_GATHER: it is on its way from server to server */
	struct config *config; /* CONFIG REWRITE: a copy of home's configuration; else NULL */
	void *unquoted;        /* it owns this copy of an inline command; or NULL */
	size_t unquoted_size;
	struct allocator *allocator;
	struct remote_parts parts;
	struct resp_writer writer;
	struct session session;

	/* What has to be reached: the stream offset of a WAIT, the number of a save or shutdown, or
	 * the version of the configuration. */
	uint64_t target;
	uint64_t until_us;         /* the deadline; UINT64_MAX: none */
	int64_t replicas;          /* WAIT: how many have to acknowledge the target */
	bool on_disk, on_own_disk; /* WAITAOF: they have to sync it; so has this node */
	/* With ROUTE_GATHER these have the servers' sums so far, and the output of their shares. */
	struct gathered gathered;
	struct remote_parts body;
	struct blocked_client blocked_client; /* of a call that may block */
	struct call calls[CALL_GROUP_MAX];    /* only the control lcore gets more than one */
	uint8_t bytes[WAITER_INLINE];
	struct span args[]; /* args_size */
};

STAILQ_HEAD(waiter_list, waiter);

static inline bool
waiter_has_left(const struct waiter *waiter)
{
	return atomic_load_explicit(&waiter->left, memory_order_relaxed);
}

/* Returns an empty waiter with room for at least args arguments, or NULL without memory. Only
 * the home lcore creates and frees it. */
[[nodiscard]] struct waiter *waiter_create(struct allocator *allocator, uint32_t args);
void waiter_free(struct allocator *allocator, struct waiter *waiter);
/* Adds a copy of the call, whose arguments still point to the same bytes (rule "Input is frozen").
 * Returns false if there is no room. */
bool waiter_add(struct waiter *waiter, const struct call *call);
/* The serving lcore calls these before and after it writes replies to waiter->writer. They go
 * into the waiter, and then into parts from allocator. */
void waiter_open(struct waiter *waiter, unsigned lcore, struct allocator *allocator);
void waiter_close(struct waiter *waiter);
