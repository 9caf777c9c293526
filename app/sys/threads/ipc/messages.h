/* app/sys/threads/ipc/messages.h - published messages on their way to other lcores. They travel as
 * bytes, in a queue of blocks for each pair of lcores.
 *
 *     | read: the sender frees it | posted | added |
 *
 * - What one messages_post() reveals to an lcore is a batch. Batches arrive in the order in which
 *   they were posted, whichever lcores posted them. Posting cannot fail.
 * - Rule "Congested inbox". From MESSAGES_CONGESTED unread bytes on, commands that could add more
 *   wait. Beyond MESSAGES_QUEUED_MAX, or without memory, messages are dropped and counted; a single
 *   message may be longer. The queues to and from the cluster bus have no such maximum.
 * - Rule "No silent loss". A subscriber never misses a message and stays connected. A data lcore
 *   whose inbox has lost one closes all its subscribers.
 * - Rule "Inbox before commands". A data lcore reads its inbox to the end before it runs the
 *   commands that came in the same turn, so that subscribers hear an earlier message before one
 *   that those commands publish.
 * Each lcore has one struct messages, the control lcore too.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/store/allocator.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/span.h"

#define MESSAGES_CONGESTED  ((size_t)4 << 20)
#define MESSAGES_QUEUED_MAX ((size_t)256 << 20)
/* These bits of messages.congested concern only messages for other nodes. The second is for those
 * that the lcore has yet to add, because they wait for a fence. */
#define MESSAGES_FOR_BUS UINT32_C(1)
#define MESSAGES_FENCED  (UINT32_C(1) << INBOX_COUNT)

struct message_outbox {
	struct message_block *oldest, *newest; /* NULL: all has been read and freed */
	struct message_head *batch;            /* the first message that is not posted, or NULL */
	uint64_t end;
};

struct messages {
	struct allocator *allocator;
	struct mailboxes *mailboxes;
	unsigned self;
	/* These have a bit for each inbox: with messages to post, with blocks, and with too
	 * many. */
	uint32_t waiting, holding, congested;
	_Atomic uint64_t dropped; /* read by control */
	struct message_outbox to[INBOX_COUNT];
};

struct message {
	unsigned kind; /* enum channel_kind */
	struct span channel, text;
};

void messages_init(struct messages *m, struct allocator *allocator, struct mailboxes *mailboxes,
		   unsigned self);
/* Frees all blocks. No lcore may run any more. */
void messages_free(struct messages *m);
/* Queues a copy of the message for an inbox, or drops it (rule "Congested inbox"). */
void messages_add(struct messages *m, unsigned to, const struct message *message);
/* Returns the bytes that this lcore has added to an inbox, and that have not been read. */
uint64_t messages_unread(const struct messages *m, unsigned to);
/* Records that a message for that inbox is lost (rule "No silent loss"). */
void messages_lose(struct messages *m, unsigned to);
/* Reveals the added messages, and wakes their receivers. */
void messages_post(struct messages *m);
/* Frees the blocks that have been read. Call it once a turn, and again while holding is not 0. */
void messages_reclaim(struct messages *m);
/* Passes what has been posted so far to take(), and returns the number of messages. If take()
 * returns false, that message and the later ones stay. Its spans are valid only during the call. */
unsigned messages_read(struct message_inbox *in,
		       bool (*take)(void *owner, const struct message *message), void *owner);
/* Returns whether a message has been lost since the last call. */
bool messages_were_lost(struct message_inbox *in);
