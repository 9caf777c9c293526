/* app/db/exec/pubsub/held_messages.c - a growing buffer, which pubsub.c uses in place of the
 * client's writer. */
#include "app/db/exec/pubsub/held_messages.h"

#include "app/db/exec/server_internal.h"

static bool
grow(struct resp_writer *w, size_t need)
{
	struct held_messages *held = (struct held_messages *)w;
	return buffer_extend_writer(&held->bytes, held->allocator, w, need);
}

void
held_messages_begin(struct server *server, const struct session *session,
		    struct held_messages *held)
{
	static const struct resp_sink sink = {grow, NULL};
	*held = (struct held_messages){.w.sink = &sink,
				       .session = session_origin(session),
				       .allocator = server->allocator};
	if (server->pubsub.held == NULL)
		server->pubsub.held = held;
}

/* If a message found no memory, the client is disconnected, as for any other output. */
void
held_messages_end(struct server *server, struct held_messages *held)
{
	if (server->pubsub.held != held)
		return;
	server->pubsub.held = NULL;
	if (held->bytes.size == 0 && !held->w.failed)
		return;
	struct resp_writer *w = pubsub_writer(server, held->session);
	if (w != NULL && held->w.failed)
		w->failed = true;
	else if (w != NULL)
		resp_raw(w, (struct span){held->bytes.at, (size_t)(held->w.at - held->bytes.at)});
	buffer_free(&held->bytes, held->allocator);
}
