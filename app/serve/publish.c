/* app/serve/publish.c - delivers the messages that other lcores and the cluster bus have sent to
 * our subscribers, and to clients that track keys. */
#include "app/serve/connections.h"
#include "app/serve/post.h"
#include "app/serve/serve.h"
#include "app/server/pubsub.h"
#include "app/server/tracking/tracking.h"

#define PUBSUB_BURST 8 /* mails of messages that are taken from the rings at once */

/* Messages from the bus (from is 0) come to this lcore alone, which passes them on, so that they
 * keep their order. */
static void
deliver_messages(struct serve *serve, struct remote_part *part, unsigned from)
{
	bool was_plain = serve->plain_messages; /* a command may be running */
	while (part != NULL) {
		struct remote_part *next = part->next;
		struct message m;
		for (size_t at = 0; messages_read(part, &at, &m);) {
			serve->plain_messages = from == 0 || (m.kind & SERVE_MESSAGE_PLAIN) != 0;
			m.kind &= ~SERVE_MESSAGE_PLAIN;
			if (from == 0)
				pubsub_send(serve->of.server, (enum channel_kind)m.kind, m.channel,
					    m.text, false);
			else if (m.kind >= CHANNEL_KIND_COUNT)
				tracking_receive(serve->of.server, (enum tracking_message)m.kind,
						 m.channel, m.text);
			else
				pubsub_deliver(serve->of.server, (enum channel_kind)m.kind,
					       m.channel, m.text);
		}
		serve_part_done(serve, part);
		part = next;
	}
	serve->plain_messages = was_plain;
}

/* messages.h L3. A message from the bus would have gone to the other lcores too. */
static void
close_subscribers(struct serve *serve, unsigned from)
{
	struct session *session;
	tracking_note_lost_mail(serve->of.server);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link) {
		if ((session->flags & (SESSION_SUBSCRIBED | SESSION_MONITOR)) == 0)
			continue;
		client_of_session(session)->beyond_limit = true;
		serve_mark_end(serve, client_of_session(session), CLIENT_END_OUTPUT);
	}
	for (unsigned to = 1; from == 0 && to <= server_group(serve->of.server)->count; to++)
		if (to != serve->of.self)
			messages_lose(&serve->messages, to);
}

unsigned
serve_receive_messages(struct serve *serve)
{
	struct mailboxes *mailboxes = serve->of.mailboxes;
	struct mail mails[PUBSUB_BURST];
	unsigned count = mail_pubsub_count(mailboxes, serve->of.self),
		 n = 0; /* later mail is for the next turn */
	for (unsigned left = count; left > 0; left -= n) {
		n = mail_receive_pubsub(mailboxes, serve->of.self, mails,
					left < PUBSUB_BURST ? left : PUBSUB_BURST);
		if (n == 0)
			break;
		for (unsigned i = 0; i < n; i++) {
			deliver_messages(serve, (struct remote_part *)(uintptr_t)mails[i].a,
					 mails[i].from);
			if (mails[i].b != 0)
				close_subscribers(serve, mails[i].from);
		}
	}
	return count;
}

void
serve_catch_up(void *publisher)
{
	serve_receive_messages(publisher);
}

/* A blocked client has no reply until it is claimed, and neither has a paused one. */
bool
serve_owes_reply(struct session *session)
{
	const struct waiter *waiter = client_of_session(session)->waiter;
	if (waiter == NULL)
		return false;
	if (waiter->blocked_client.waits)
		return atomic_load(&waiter->blocked_client.claimed);
	return session->wait != WAIT_PAUSE && session->wait != WAIT_REPLICAS;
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
