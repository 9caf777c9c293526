/* app/client/remote_call.h - commands of one client that run on another lcore, and their replies.
 *
 *     home lcore                                       serving lcore
 *     remote_call_create, remote_call_add --MAIL_CALLS--> runs the calls; replies go into it
 *     serve_deliver                   <--MAIL_REPLIES--
 *       parts it sends by reference  --MAIL_PART_DONE--> gives their memory back
 *
 *     With ROUTE_BARRIER the home lcore runs the calls itself, while all stand still.
 *
 * Q1  Arguments stay where they arrived, at home: the client is parked until the remote call is
 *     back, so nothing moves them.
 * Q2  The session travels as a copy; serve_deliver() takes over what commands may have changed in
 *     it.
 * Q3  A client that has disconnected, or sent a FIN, does not wait: home sets left, and the lcore
 *     that has the remote call returns it without a reply if it would have to wait for a key or for
 *     the end of a pause. CLIENT KILL sets it in its barrier: when that command has
 *     answered, nothing is done for that client any more.
 * Q4  Memory is freed by the lcore whose allocator it came from: the remote call by home, parts of
 *     replies by the lcore that served it.
 * Replies up to REMOTE_CALL_INLINE bytes lie in the remote call itself and cost no second mail.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/cmd/blocked_client.h"
#include "app/cmd/gather.h"
#include "app/cmd/server.h"
#include "app/store/allocator.h"
#include "proto/resp/writer.h"

#define REMOTE_CALL_ARGS_MAX   64   /* of all its calls; a command with more travels alone */
#define REMOTE_CALL_INLINE     1024 /* bytes of replies */
#define REMOTE_CALL_SPARES_MAX 256
#define REMOTE_PART            ((size_t)16 * 1024)

struct client;

struct remote_part { /* a piece of the replies */
	struct remote_part *next;
	struct span bytes;
	unsigned lcore; /* the lcore that made the part, and frees it */
	struct allocator *allocator;
	void (*release)(void *owner, void *object); /* NULL: bytes follow the part */
	void *owner, *object;
	size_t size; /* of the part's memory */
	/* Only in a snapshot (snapshot.c): its number on that lcore, and whether the last record
	 * goes on in the lcore's next part. */
	uint32_t snapshot;
	bool goes_on;
	bool functions;   /* it holds libraries, and no keys */
	uint32_t sharers; /* how many replicas besides one still need its bytes */
};

struct remote_parts { /* in order */
	struct remote_part *first, *last;
};

/* What every journey needs lies together, since each cache line changes cores twice. */
struct remote_call {
	STAILQ_ENTRY(remote_call) link; /* in the list where it waits */
	struct client *client;          /* home only */
	unsigned home, to;
	unsigned lcore; /* the lcore that runs the calls */
	uint32_t count, args_used, args_size, inline_len;
	/* Statistics of calls that control runs are kept at home. failed: a bit for each that got
	 * an error; sent_ticks: when they left. */
	uint32_t failed;
	uint64_t sent_ticks;
	bool leaves;           /* it is in serve->leaving */
	_Atomic bool left;     /* Q3; read by the lcore that has the call */
	bool paused;           /* it waits for the end of a pause, not for a MIGRATE */
	bool unanswered;       /* it came back because of Q3 */
	bool gathers;          /* ROUTE_GATHER: it is on its way from member to member */
	struct config *config; /* CONFIG REWRITE: a copy of home's configuration; else NULL */
	struct allocator *allocator;
	struct remote_parts parts;
	struct resp_writer writer;
	struct session session;

	/* WAIT: answered when so many replicas have acknowledged wait_offset, or at
	 * wait_until_us. */
	uint64_t wait_offset, wait_until_us;
	int64_t wait_count;
	/* Its client has left, and it may wait for a key. */
	TAILQ_ENTRY(remote_call) leaving;
	/* ROUTE_GATHER: what members have told so far; body: what they have written. */
	struct gathered gathered;
	struct remote_parts body;
	struct blocked_client blocked_client; /* of a call that may block */
	struct call calls[CALL_BATCH_MAX];
	uint8_t bytes[REMOTE_CALL_INLINE];
	struct span args[]; /* args_size */
};

STAILQ_HEAD(remote_call_list, remote_call);

/* Where an lcore's remote calls come from. It keeps used ones for the next burst, because the
 * allocator caches only twenty blocks of this size, and takes a lock for the others. */
struct remote_call_pool {
	struct allocator *allocator;
	uint32_t spare_count;
	struct remote_call *spares[REMOTE_CALL_SPARES_MAX];
};

/* Called at home. args: room for at least so many arguments. NULL: no memory. */
struct remote_call *remote_call_create(struct remote_call_pool *pool, uint32_t args);
void remote_call_free(struct remote_call_pool *pool, struct remote_call *remote_call);
/* Gives the spare ones back to the allocator. */
void remote_call_pool_trim(struct remote_call_pool *pool);
/* False: full. The call's arguments are copied as spans. */
bool remote_call_add(struct remote_call *remote_call, const struct call *call);
/* Asks for the cache lines that one call with a short reply uses. Reads nothing. */
void remote_call_prefetch(const struct remote_call *remote_call);
/* Asks for those of its further calls, and of the replies that it has. */
void remote_call_prefetch_rest(const struct remote_call *remote_call);
/* Called by the serving lcore before it runs the calls: replies go into the remote call, and into
 * parts from allocator. */
void remote_call_open(struct remote_call *remote_call, unsigned lcore, struct allocator *allocator);
void remote_call_close(struct remote_call *remote_call);
/* Makes a part that belongs to lcore, with room for so many bytes; bytes.len is 0. NULL: no
 * memory. */
struct remote_part *remote_part_create(struct allocator *allocator, unsigned lcore, size_t room);
void remote_parts_add(struct remote_parts *parts, struct remote_part *part);
/* Moves all of more behind parts. */
void remote_parts_join(struct remote_parts *parts, struct remote_parts *more);
/* Called by the lcore that the part belongs to. */
void remote_part_free(struct remote_part *part);
