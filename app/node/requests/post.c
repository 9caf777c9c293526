/* app/node/requests/post.c - mails waiters, parts of replies and published messages to other
 * lcores. */
#include "app/node/requests/post.h"

#include "app/db/exec/pubsub/pubsub.h"
#include "app/node/requests/bus_messages.h"
#include "app/node/requests/queues.h"

/* Mails the queued waiters in order. Returns false if a ring is full. */
static bool
mail_waiters(struct serve *serve)
{
	struct waiter *waiter;
	while ((waiter = queue_take(serve, QUEUE_MAIL)) != NULL) { /* once sent, it is not ours */
		enum mail_kind kind = waiter->to == waiter->home ? MAIL_REPLIES : MAIL_CALLS;
		if (!mail_send(serve->of.mailboxes, serve->of.self, waiter->to, kind,
			       (uintptr_t)waiter, 0)) {
			STAILQ_INSERT_HEAD(&serve->queues[QUEUE_MAIL], waiter, link);
			return false;
		}
	}
	return true;
}

void
serve_post(struct serve *serve, struct waiter *waiter)
{
	counter_add(&serve->counters.remote_calls_sent, waiter->to != waiter->home);
	queue_add(serve, QUEUE_MAIL, waiter);
	counter_add(&serve->counters.mail_full, !mail_waiters(serve));
}

void
serve_part_done(void *serve_owner, void *object)
{
	struct serve *serve = serve_owner;
	struct remote_part *part = object;
	if (part->lcore == serve->of.self) {
		remote_part_free(part);
		return;
	}
	part->next = serve->used_parts;
	serve->used_parts = part;
}

void
serve_drop_parts(struct serve *serve, struct remote_parts *parts)
{
	struct remote_part *part;
	while ((part = parts->first) != NULL) {
		parts->first = part->next;
		serve_part_done(serve, part);
	}
	parts->last = NULL;
}

void
serve_post_waiting(struct serve *serve)
{
	while (serve->used_parts != NULL) {
		struct remote_part *part = serve->used_parts, *next = part->next;
		if (!mail_send(serve->of.mailboxes, serve->of.self, part->lcore, MAIL_PART_DONE,
			       (uintptr_t)part, 0))
			break;
		serve->used_parts = next; /* its memory may be free by now */
	}
	mail_waiters(serve);
}

void
serve_publish(void *publisher, uint32_t targets, unsigned kind, struct span channel,
	      struct span text)
{
	struct serve *serve = publisher;
	struct message message = {.kind = kind, .channel = channel, .text = text};
	if (targets & PUBSUB_NODES)
		bus_messages_add(serve, &message);
	message.kind |= pubsub_is_plain(serve->of.server) ? SERVE_MESSAGE_PLAIN : 0;
	for (unsigned i = 0; i < SERVER_GROUP_MAX; i++)
		if (targets & UINT32_C(1) << i)
			messages_add(&serve->messages, i + 1, &message);
}

void
serve_post_messages(struct serve *serve)
{
	if (serve->messages.waiting != 0)
		messages_post(&serve->messages);
}

void
serve_reveal(void *publisher)
{
	struct serve *serve = publisher;
	repl_flush(serve->of.repl);
	serve_post_messages(serve);
}

void
serve_pass_on(struct serve *serve, struct waiter *waiter, unsigned to)
{
	waiter->to = to;
	serve_reveal(serve);
	serve_post(serve, waiter);
}
