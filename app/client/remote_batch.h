/* app/client/remote_batch.h - the remote calls of many clients on their way to one lcore, packed
 * into few cache lines.
 *
 *     home lcore                                        serving lcore
 *     remote_batch_add()           --MAIL_BATCH-->      remote_batch_unpack(); the replies go
 *     remote_batch_get_replies() <--MAIL_BATCH_DONE--   into a struct batch_writer
 *
 * A remote call that travels itself moves ten cache lines to the serving lcore and back, which
 * costs more than a GET. In a batch a GET has one line that only home writes, and its reply one
 * that only the serving lcore writes. The remote calls stay in home's cache.
 *
 * U1  A batch has only commands about keys that use nothing of their session but its flags, its
 *     protocol and its origin, and change none of these: remote_batch_takes().
 * U2  The serving lcore may detach a remote call, and then treats it as if it had come by
 *     MAIL_CALLS. So waiting, refusing and long replies need no second implementation.
 * U3  Home frees the batch when it is back. A detached remote call may have been freed before.
 * One lcore at a time uses a batch: the one to which it was mailed last.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/client/remote_call.h"

/* This limits commands, and so remote calls too. It is as many as a device delivers frames at once;
 * scripts/bench-lcores measures what a command costs on another lcore. */
#define REMOTE_BATCH_CALLS_MAX 32u
#define REMOTE_BATCH_ARGS_MAX  128u
#define REMOTE_BATCH_BYTES     16384u /* of replies; remote calls beyond them are detached */

struct batched_remote_call {
	struct remote_call *remote_call;
	uint32_t session_flags;
	uint8_t protocol;
	bool follows;                   /* its earlier is not NULL */
	uint8_t first_call, call_count; /* its part of the batch's calls */
};

struct batched_call {
	struct key key;
	uint16_t row;             /* in command_table */
	uint16_t first_arg, argc; /* its part of the batch's args */
};

/* This says how much of a batch is in use. The mail carries a copy, so that the receiver can
 * prefetch the batch without reading it. */
union remote_batch_extent {
	struct {
		uint16_t remote_calls, calls, args, bytes;
	};
	uint64_t word;
};

struct remote_batch {
	struct batched_remote_call remote_calls[REMOTE_BATCH_CALLS_MAX];
	struct batched_call calls[REMOTE_BATCH_CALLS_MAX];
	struct span args[REMOTE_BATCH_ARGS_MAX]; /* they point into home's input (Q1) */
	/* The serving lcore writes the rest. */
	STAILQ_ENTRY(remote_batch) link; /* in the list where it waits */
	union remote_batch_extent used;
	uint32_t home;
	uint32_t detached; /* a bit for each remote call (U2) */
	uint16_t
		reply_ends[REMOTE_BATCH_CALLS_MAX]; /* of each call, from its remote call's first */
	uint8_t bytes[REMOTE_BATCH_BYTES];          /* the replies, one after the other */
};

STAILQ_HEAD(remote_batch_list, remote_batch);

/* This writes the replies of one remote call into its batch. If they outgrow their room there, or
 * one refers to a value, it detaches the remote call and moves them into that. */
struct batch_writer {
	struct resp_writer writer;
	struct remote_batch *batch;
	unsigned index, replies;      /* the remote call's number, and its complete replies */
	struct remote_call *detached; /* NULL: the replies are in the batch */
	unsigned lcore;               /* the serving lcore */
	struct allocator *allocator;  /* its allocator, for parts */
};

/* Returns whether a remote call may travel in a batch (U1). */
bool remote_batch_takes(const struct remote_call *remote_call);
/* Makes the batch an empty one of lcore home. */
void remote_batch_init(struct remote_batch *batch, unsigned home);
/* Adds a remote call that remote_batch_takes(). Returns false if there is no room; an empty batch
 * has room for any. */
bool remote_batch_add(struct remote_batch *batch, struct remote_call *remote_call);

/* These prefetch what the serving lcore, and afterwards home, will use. They read nothing. */
void remote_batch_prefetch_calls(const struct remote_batch *batch, union remote_batch_extent used);
void remote_batch_prefetch_replies(const struct remote_batch *batch,
				   union remote_batch_extent used);
/* Takes the lines that the serving lcore has read out of its cache. Otherwise each store to them
 * would wait for that in turn, when home fills the batch again. */
void remote_batch_prefetch_for_reuse(const struct remote_batch *batch);

/* Fills in calls, which needs room for its call_count, and their session from remote call number i.
 * member is the serving lcore's. They are valid until the batch or that remote call is mailed. */
void remote_batch_unpack(const struct remote_batch *batch, unsigned i, unsigned member,
			 struct session *session, struct call *calls);
/* Begins the replies of remote call number i. Call it in the order of i, with w's batch, lcore and
 * allocator set. */
void batch_writer_open(struct batch_writer *w, unsigned i);
/* Call this after each command. */
void batch_writer_end_reply(struct batch_writer *w);
/* Returns NULL, or the remote call if it was detached: then it has its replies, and the caller
 * sends it home. */
struct remote_call *batch_writer_close(struct batch_writer *w);
/* Gives each remote call that was not detached its replies, as if it had come back itself at the
 * monotonic time now_ms. Writes those to out, and returns their number. */
unsigned remote_batch_get_replies(const struct remote_batch *batch, uint64_t now_ms,
				  struct remote_call *out[REMOTE_BATCH_CALLS_MAX]);

/* Returns whether a batch that has so many calls and arguments has room for the remote call. */
static inline bool
remote_batch_has_room(uint32_t calls, uint32_t args, const struct remote_call *remote_call)
{
	return calls + remote_call->count <= REMOTE_BATCH_CALLS_MAX &&
	       args + remote_call->args_used <= REMOTE_BATCH_ARGS_MAX;
}

static inline bool
remote_batch_is_detached(const struct remote_batch *batch, unsigned i)
{
	return (batch->detached >> i & 1) != 0;
}

/* Returns remote call number i, for which the batch is then no longer responsible (U2). */
static inline struct remote_call *
remote_batch_detach(struct remote_batch *batch, unsigned i)
{
	batch->detached |= UINT32_C(1) << i;
	return batch->remote_calls[i].remote_call;
}
