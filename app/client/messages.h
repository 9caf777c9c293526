/* app/client/messages.h - what clients publish, on its way to other lcores: collected in a turn,
 * then one mail to each lcore that has subscribers.
 *
 *     messages_add(to 2) messages_add(to 3) messages_add(to 2) --messages_post()-->
 *         MAIL_MESSAGES: a list of parts (remote_call.h)
 *     receiver: messages_read() each, then each part goes back to the lcore that made it
 *     (MAIL_PART_DONE)
 *
 * L1  Messages to one lcore arrive in the order they were added.
 * L2  If more than MESSAGES_QUEUED_MAX bytes wait for an lcore that does not read its mail, further
 *     messages are dropped and counted; a single message may be longer.
 * One per lcore, control included.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/client/remote_call.h"
#include "app/ipc/mail.h"

#define MESSAGES_QUEUED_MAX ((size_t)64 << 20)

struct messages {
	struct allocator *allocator;
	unsigned self;
	uint32_t waiting;         /* bit i: there are messages for lcore i */
	_Atomic uint64_t dropped; /* read by control */
	struct {
		struct remote_parts parts;
		size_t queued;
	} to[MAIL_LCORES_MAX];
};

/* Valid as long as its part. */
struct message {
	unsigned kind; /* enum channel_kind */
	struct span channel, text;
};

void messages_init(struct messages *m, struct allocator *allocator, unsigned self);
void messages_add(struct messages *m, unsigned to, const struct message *message);
/* Sends the messages, at the end of a turn. True: some wait for room in a ring. */
bool messages_post(struct messages *m, struct mailboxes *mailboxes);
/* The next message of a part; *at begins as 0. False: that was all. */
bool messages_read(const struct remote_part *part, size_t *at, struct message *out);
