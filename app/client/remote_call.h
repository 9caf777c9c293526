/* app/client/remote_call.h - commands of one client that run on another lcore, and their replies.
 *
 *     home lcore                                       serving lcore
 *     remote_call_create, remote_call_add --MAIL_CALLS--> runs the calls; replies go into it
 *     serve_deliver                   <--MAIL_REPLIES--
 *       parts it sends by reference  --MAIL_PART_DONE--> gives their memory back
 *
 *     With ROUTE_BARRIER the home lcore runs the calls itself, while all stand still.
 *
 * Q1  The arguments stay at home, where they arrived. The client is parked until the remote call is
 *     back, so nothing moves them.
 * Q2  The session travels as a copy, and serve_deliver() copies back what commands have changed.
 * Q3  A client that has disconnected or sent a FIN does not wait. Home sets left, and the lcore
 *     that has the remote call returns it without a reply if it would have to wait for a key or for
 *     the end of a pause. CLIENT KILL sets left inside its barrier, so after its reply nothing is
 *     done for the killed client.
 * Q4  Memory is freed by the lcore that allocated it: the remote call by home, and the parts of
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
#define REMOTE_CALL_INLINE     1536 /* bytes of replies: sixteen values of 64 bytes, and more */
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
	/* Only snapshots use the rest (snapshot.c). These have the snapshot's number on that lcore,
	 * and say whether the last record continues in the lcore's next part. */
	uint32_t snapshot;
	bool goes_on;
	bool functions;   /* it contains function libraries, and no keys */
	uint32_t sharers; /* how many replicas besides one still need its bytes */
};

struct remote_parts { /* in order */
	struct remote_part *first, *last;
};

/* With fewer commands the lcores wait for each other: "one connection" of scripts/bench-lcores. */
#define SCATTER_CALLS_MAX        256u
#define SCATTER_REMOTE_CALLS_MAX 32u /* 256 commands in remote calls of 16, over 15 members */

/* Remote calls of one client that are under way at the same time (app/serve/serve_scatter.c). Only
 * the home lcore uses it. */
struct scatter {
	uint32_t count, remote_call_count; /* commands, and remote calls */
	uint32_t pending;                  /* remote calls that are not back yet */
	/* By member: the index of the remote call that takes its next command, plus 1; 0: none. */
	uint8_t open[SERVER_GROUP_MAX];
	struct remote_call *remote_calls[SCATTER_REMOTE_CALLS_MAX];
	uint8_t order[SCATTER_CALLS_MAX]; /* for each command, the index of its remote call */
};

/* The fields that every round trip uses come first, since each cache line changes cores twice. */
struct remote_call {
	STAILQ_ENTRY(remote_call) link; /* in the list where it waits */
	struct client *client;          /* home only */
	unsigned home, to;              /* the client's lcore, and the one that it is mailed to */
	unsigned lcore;                 /* the lcore that runs the calls */
	uint32_t count, args_used, args_size, inline_len;
	uint32_t inline_written; /* of inline_len: what home has given to the client */
	/* Home keeps the statistics of calls that the control lcore runs. failed has a bit for each
	 * call that got an error, and sent_ticks says when they were mailed. */
	uint32_t failed;
	uint64_t sent_ticks;
	bool leaves;       /* it is in serve->leaving */
	_Atomic bool left; /* Q3; read by the lcore that has the call */
	bool paused;       /* it waits for the end of a pause, not for a MIGRATE */
	bool unanswered;   /* it came back because of Q3 */
	bool gathers;      /* ROUTE_GATHER: it is on its way from member to member */
	bool prefetched;   /* serve_prefetch_mail() has prefetched its keys */
	bool queued;       /* it is in a list of paused remote calls */
	/* This is the remote call before it of the same scatter for the same lcore, or NULL. */
	const struct remote_call *earlier;
	struct scatter *scatter; /* NULL: it is its client's only one */
	struct config *config;   /* CONFIG REWRITE: a copy of home's configuration; else NULL */
	struct allocator *allocator;
	struct remote_parts parts;
	struct resp_writer writer;
	struct session session;

	/* A WAIT is answered when wait_count replicas have acknowledged wait_offset, or at
	 * wait_until_us. */
	uint64_t wait_offset, wait_until_us;
	int64_t wait_count;
	/* This links it in serve->leaving if its client has left while it may be blocked. */
	TAILQ_ENTRY(remote_call) leaving;
	/* With ROUTE_GATHER these have the members' sums so far, and the output of their shares. */
	struct gathered gathered;
	struct remote_parts body;
	struct blocked_client blocked_client; /* of a call that may block */
	struct call calls[CALL_GROUP_MAX];
	uint32_t reply_ends[CALL_GROUP_MAX]; /* in a scatter: bytes up to each reply's end */
	uint8_t bytes[REMOTE_CALL_INLINE];
	struct span args[]; /* args_size */
};

STAILQ_HEAD(remote_call_list, remote_call);

/* An lcore keeps used remote calls here for the next burst, because the allocator caches only
 * twenty blocks of this size and takes a lock for the others. */
struct remote_call_pool {
	struct allocator *allocator;
	uint32_t spare_count;
	struct remote_call *spares[REMOTE_CALL_SPARES_MAX];
};

/* Returns an empty remote call with room for at least args arguments, or NULL without memory. Only
 * the home lcore creates and frees it. */
struct remote_call *remote_call_create(struct remote_call_pool *pool, uint32_t args);
void remote_call_free(struct remote_call_pool *pool, struct remote_call *remote_call);
/* Frees the pool's spare remote calls. */
void remote_call_pool_trim(struct remote_call_pool *pool);
/* Adds a copy of the call, whose arguments still point to the same bytes (Q1). Returns false if
 * there is no room. */
bool remote_call_add(struct remote_call *remote_call, const struct call *call);
/* Sets left (Q3), also in the other remote calls of its scatter. */
void remote_call_leave(struct remote_call *remote_call);
/* Returns whether the serving lcore, which alone may ask, has dropped an earlier one (Q3). */
bool remote_call_follows_unanswered(const struct remote_call *remote_call);
/* Prefetches the cache lines that one call with a short reply uses, without reading any. */
void remote_call_prefetch(const struct remote_call *remote_call);
/* Prefetches the other calls and the inline replies. It reads their counts. */
void remote_call_prefetch_rest(const struct remote_call *remote_call);
/* The serving lcore calls these before and after it writes replies to remote_call->writer. They go
 * into the remote call, and then into parts from allocator. */
void remote_call_open(struct remote_call *remote_call, unsigned lcore, struct allocator *allocator);
void remote_call_close(struct remote_call *remote_call);
/* Updates the session's copy as running all its commands at the monotonic time now_ms would have,
 * if they ran with another session (remote_batch.h). */
void remote_call_note_run(struct remote_call *remote_call, uint64_t now_ms);
/* Records where the reply to call number i ends, which a scatter needs to merge replies. */
void remote_call_end_reply(struct remote_call *remote_call, uint32_t i);
/* Returns an empty part that belongs to lcore and has room for so many bytes, or NULL without
 * memory. */
struct remote_part *remote_part_create(struct allocator *allocator, unsigned lcore, size_t room);
void remote_parts_add(struct remote_parts *parts, struct remote_part *part);
/* Moves all parts of more to the end of parts. */
void remote_parts_join(struct remote_parts *parts, struct remote_parts *more);
/* Frees a part and releases the value that it refers to. Only part->lcore may call it (Q4). */
void remote_part_free(struct remote_part *part);
