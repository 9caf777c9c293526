/* app/db/exec/pubsub/held_messages.h - the pub/sub messages that a client's own command causes for
 * it. They follow the command's reply, because inside a reply such as that of EXEC they would count
 * as one of its elements. The reply of a command that needed a barrier is sent later, and so
 * follows them.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/buffer.h"
#include "proto/resp/writer.h"

struct server;
struct session;

struct held_messages {
	struct resp_writer w; /* must be first: its sink casts it back */
	const struct session *session;
	struct allocator *allocator;
	struct buffer bytes;
};

/* Begins to collect the session's messages in held, unless those of some session are being held
 * already. */
void held_messages_begin(struct server *server, const struct session *session,
			 struct held_messages *held);
/* Sends them. The reply must be complete. */
void held_messages_end(struct server *server, struct held_messages *held);
