/* app/sys/threads/ipc/message_inbox.h - the part of messages.h that a receiver shares with its
 * senders. A position counts all bytes that a queue has ever had. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define MESSAGE_SENDERS_MAX 16u
/* Each lcore has the inbox of its number. Data lcore 1 has this one too, for the cluster bus. */
#define INBOX_OF_BUS MESSAGE_SENDERS_MAX
#define INBOX_COUNT  (INBOX_OF_BUS + 1)

struct message_queue {
	/* The sender writes these. It changes first only while all has been read. */
	alignas(64) _Atomic uint64_t end;
	struct message_block *first; /* it begins at first_at */
	uint64_t first_at;
	/* The receiver writes these. */
	alignas(64) _Atomic uint64_t read;
	struct message_block *block; /* that has the last message which was read */
};

struct message_inbox {
	alignas(64) _Atomic uint64_t posted; /* numbers the batches of all senders, from 1 */
	_Atomic uint32_t senders;            /* a bit for each that has ever posted */
	_Atomic bool lost;          /* a message was lost, so all subscribers must be closed */
	alignas(64) uint64_t begun; /* batches whose first message has been read */
	bool stopped;               /* the receiver has left a message */
	struct message_queue from[MESSAGE_SENDERS_MAX];
};

/* Returns whether its receiver, who alone may ask, has something to do. */
static inline bool
inbox_has_messages(const struct message_inbox *in)
{
	return atomic_load(&in->posted) != in->begun || in->stopped || atomic_load(&in->lost);
}
