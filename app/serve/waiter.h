/* app/serve/waiter.h - a command that is not answered in its group, and its reply.
 *
 *     home lcore                                    another lcore
 *     remote_call_create, remote_call_add --MAIL_CALLS--> CLUSTER, INFO: runs it, or adds its share
 *         it blocks on a key ----------------------------> a writer of the key serves it
 *     serve_deliver                   <--MAIL_REPLIES--
 *       parts it sends by reference  --MAIL_PART_DONE--> gives their memory back
 *
 *     A command that waits for the barrier, a pause or replicas stays at home.
 *
 * Q1  The arguments stay at home, where they arrived. Nothing of the client is parsed until the
 *     remote call is back, so nothing moves them.
 * Q2  The session travels as a copy, and serve_deliver() copies back what commands have changed.
 * Q3  A client that has disconnected or sent a FIN does not wait. Home sets left, and the call ends
 *     without a reply if it would have to wait for a key or for the end of a pause.
 * Q4  Memory is freed by the lcore that allocated it: the remote call by home, and the parts of
 *     replies by the lcore that wrote them.
 * Replies up to REMOTE_CALL_INLINE bytes lie in the remote call itself and cost no second mail.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/ipc/part.h"
#include "app/server/blocked_client.h"
#include "app/server/gather.h"
#include "app/server/server.h"
#include "app/store/allocator.h"
#include "proto/resp/writer.h"

#define REMOTE_CALL_ARGS_MAX 64   /* of all its calls; a command with more travels alone */
#define REMOTE_CALL_INLINE   1536 /* bytes of replies */

struct client;

struct remote_call {
	STAILQ_ENTRY(remote_call) link; /* in the list where it waits */
	struct client *client;          /* home only */
	unsigned home, to;              /* the client's lcore, and the one that it is mailed to */
	unsigned lcore;                 /* the lcore that runs the calls */
	uint32_t count, args_used, args_size, inline_len;
	/* Home keeps the statistics of calls that the control lcore runs. failed has a bit for each
	 * call that got an error, and sent_ticks says when they were mailed. */
	uint32_t failed;
	uint64_t sent_ticks;
	_Atomic bool left;     /* Q3; read by the lcore that has the call */
	bool paused;           /* it waits for the end of a pause, not for a MIGRATE */
	bool unanswered;       /* it came back because of Q3 */
	bool bounced;          /* it came back without having run, and has to be parked */
	bool gathers;          /* ROUTE_GATHER: it is on its way from member to member */
	struct config *config; /* CONFIG REWRITE: a copy of home's configuration; else NULL */
	struct allocator *allocator;
	struct remote_parts parts;
	struct resp_writer writer;
	struct session session;

	/* A WAIT is answered when wait_count replicas have acknowledged wait_offset, or at
	 * wait_until_us. */
	uint64_t wait_offset, wait_until_us;
	int64_t wait_count;
	/* With ROUTE_GATHER these have the members' sums so far, and the output of their shares. */
	struct gathered gathered;
	struct remote_parts body;
	struct blocked_client blocked_client; /* of a call that may block */
	struct call calls[CALL_GROUP_MAX];    /* only the control lcore gets more than one */
	uint8_t bytes[REMOTE_CALL_INLINE];
	struct span args[]; /* args_size */
};

STAILQ_HEAD(remote_call_list, remote_call);

/* Returns an empty remote call with room for at least args arguments, or NULL without memory. Only
 * the home lcore creates and frees it. */
struct remote_call *remote_call_create(struct allocator *allocator, uint32_t args);
void remote_call_free(struct allocator *allocator, struct remote_call *remote_call);
/* Adds a copy of the call, whose arguments still point to the same bytes (Q1). Returns false if
 * there is no room. */
bool remote_call_add(struct remote_call *remote_call, const struct call *call);
/* The serving lcore calls these before and after it writes replies to remote_call->writer. They go
 * into the remote call, and then into parts from allocator. */
void remote_call_open(struct remote_call *remote_call, unsigned lcore, struct allocator *allocator);
void remote_call_close(struct remote_call *remote_call);
