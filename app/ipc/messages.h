/* app/ipc/messages.h - published messages on their way to other lcores. They are collected
 * during a turn, and then each lcore that has subscribers gets one mail.
 *
 *     messages_add(to 2) messages_add(to 3) messages_add(to 2) --messages_post()-->
 *         MAIL_MESSAGES: a list of parts (part.h)
 *     The receiver calls messages_read() on each part, and returns it with MAIL_PART_DONE.
 *
 * L1  Messages to one lcore arrive in the order they were added.
 * L2  If more than MESSAGES_QUEUED_MAX bytes wait for one lcore, because it does not read its mail
 *     or one command has published them all, further messages are dropped and counted; a single
 *     message may be longer. So are messages for which there is no memory.
 * L3  A subscriber never misses a message and stays connected. After a message for a data lcore
 *     was dropped, the next mail has b = 1, and that lcore closes all its subscribers.
 * Each lcore has one struct messages, the control lcore too.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/ipc/mail.h"
#include "app/ipc/part.h"

#define MESSAGES_QUEUED_MAX ((size_t)64 << 20)

struct messages {
	struct allocator *allocator;
	unsigned self;
	uint32_t waiting;         /* bit i: there are messages for lcore i */
	_Atomic uint64_t dropped; /* read by control */
	struct {
		struct remote_parts parts;
		size_t queued;
		bool lost; /* L3 */
	} to[MAIL_LCORES_MAX];
};

/* After messages_read() the spans point into the part, and are valid until that is returned. */
struct message {
	unsigned kind; /* enum channel_kind */
	struct span channel, text;
};

void messages_init(struct messages *m, struct allocator *allocator, unsigned self);
/* Queues a copy of the message for lcore to. It is dropped and counted without memory, or by L2. */
void messages_add(struct messages *m, unsigned to, const struct message *message);
/* Records that a message for data lcore to is lost (L3). */
void messages_lose(struct messages *m, unsigned to);
/* Moves the messages for lcore to from one queue of this lcore to another, which has none. */
void messages_move(struct messages *m, struct messages *from, unsigned to);
/* Frees the messages for lcore to. */
void messages_drop(struct messages *m, unsigned to);
/* Mails the queued messages. Call it at the end of a turn. Returns true if some are left because a
 * ring is full. */
bool messages_post(struct messages *m, struct mailboxes *mailboxes);
/* Reads the next message of a part; set *at to 0 first. Returns false at the end. */
bool messages_read(const struct remote_part *part, size_t *at, struct message *out);
