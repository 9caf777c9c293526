/* app/node/requests/publish.c - delivers the messages that other lcores and the cluster bus have
 * sent to our subscribers, and to clients that track keys. */
#include "app/db/exec/locks.h"
#include "app/db/exec/pubsub/pubsub.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/serve.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"

#define RELAYED_MAX 256u /* in one turn */

static bool
deliver(void *server, const struct message *m)
{
	unsigned kind = m->kind & ~SERVE_MESSAGE_PLAIN;
	pubsub_set_plain(server, (m->kind & SERVE_MESSAGE_PLAIN) != 0);
	if (kind >= CHANNEL_KIND_COUNT)
		tracking_receive(server, (enum tracking_message)kind, m->channel, m->text);
	else
		pubsub_deliver(server, (enum channel_kind)kind, m->channel, m->text);
	return true;
}

/* A subscriber must not miss a message and stay connected, so a lost message closes them all. */
static void
close_subscribers(struct serve *serve)
{
	struct session *session;
	tracking_note_lost_mail(serve->of.server);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link) {
		if ((session->flags & (SESSION_SUBSCRIBED | SESSION_MONITOR)) == 0)
			continue;
		client_of_session(session)->beyond_limit = true;
		serve_mark_end(serve, client_of_session(session), CLIENT_END_OUTPUT);
	}
}

static NOINLINE unsigned
read_inbox(struct serve *serve, struct message_inbox *in)
{
	struct server *server = serve->of.server;
	bool was_plain = pubsub_is_plain(server); /* a command may be running */
	unsigned count = messages_read(in, deliver, server);
	pubsub_set_plain(server, was_plain);
	if (messages_were_lost(in))
		close_subscribers(serve);
	return count;
}

unsigned
serve_receive_messages(struct serve *serve)
{
	struct message_inbox *in = mail_inbox(serve->of.mailboxes, serve->of.self);
	return inbox_has_messages(in) ? read_inbox(serve, in) : 0;
}

/* A message from the bus takes the lock of its channel, as a client's PUBLISH does. */
static bool
relay(void *owner, const struct message *m)
{
	struct serve *serve = owner;
	struct server *server = serve->of.server;
	struct keyspace *keys = server_keys(server);
	uint16_t slot = key_slot(m->channel.at, m->channel.len);
	if (serve->relayed == RELAYED_MAX || (serve->relayed > 0 && turn_is_spent(server)))
		return false;
	serve->relay_waits = pubsub_is_congested(server);
	if (serve->relay_waits)
		return false;
	serve->relay_waits = !keyspace_lock(keys, slot, LOCK_SPINS | LOCK_URGENT);
	if (serve->relay_waits) {
		keyspace_may_lock(keys, slot, true);
		return false;
	}
	serve_receive_messages(serve);
	pubsub_set_plain(server, true);
	pubsub_send(server, (enum channel_kind)m->kind, m->channel, m->text, false);
	pubsub_set_plain(server, false);
	serve->relayed++;
	return true;
}

bool
serve_can_relay(const struct serve *serve)
{
	return serve->of.self == 1 && !serve->relay_waits &&
	       inbox_has_messages(mail_inbox(serve->of.mailboxes, INBOX_OF_BUS));
}

unsigned
serve_relay_messages(struct serve *serve)
{
	struct message_inbox *in = mail_inbox(serve->of.mailboxes, INBOX_OF_BUS);
	serve->relay_waits = false;
	if (!serve_can_relay(serve))
		return 0;
	serve->relayed = 0;
	messages_read(in, relay, serve);
	if (messages_were_lost(in))
		for (unsigned to = 1; to <= server_group(serve->of.server)->count; to++)
			messages_lose(&serve->messages, to);
	server_unlock(serve->of.server);
	return serve->relayed;
}

void
serve_catch_up(void *publisher)
{
	serve_receive_messages(publisher);
}

/* A blocked client has no reply until it is claimed. */
bool
serve_owes_reply(struct session *session)
{
	const struct waiter *waiter = client_of_session(session)->waiter;
	if (waiter == NULL)
		return false;
	if (waiter->blocked_client.waits)
		return atomic_load(&waiter->blocked_client.claimed);
	return session->wait != WAIT_REPLICAS;
}

static void
flush_pushes(void *owner, struct session *session)
{
	struct serve *serve = owner;
	struct client *client = client_of_session(session);
	if (!client_flush(client) || client_exceeds_limits(client, server_now_us(serve->of.server)))
		serve_mark_end(serve, client, CLIENT_END_OUTPUT);
}

void
serve_flush_listeners(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	tracking_end_turn(serve->of.server, flush_pushes, serve);
	while ((session = pubsub_next_to_flush(serve->of.server)) != NULL)
		flush_pushes(serve, session);
	serve_end_marked(serve, now_us);
	serve_post_messages(serve);
}
