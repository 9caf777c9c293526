/* app/serve/bus_messages.c - one batch of messages waits for its fence, and later ones collect in a
 * second batch. Each has the limit of app/ipc/messages.h L2. */
#include "app/serve/bus_messages.h"

#include "app/serve/fence.h"

#define CONTROL_LCORE 0

bool
bus_messages_wait(const struct serve *serve)
{
	return (serve->bus_fenced.waiting | serve->bus_unfenced.waiting) != 0;
}

void
bus_messages_add(struct serve *serve, const struct message *message)
{
	bool waits = serve->corks == CORKS_ALL && !serve->plain_messages;
	if (!waits && !bus_messages_wait(serve)) {
		messages_add(&serve->messages, CONTROL_LCORE, message);
		return;
	}
	messages_add(&serve->bus_unfenced, CONTROL_LCORE, message);
	atomic_fetch_add(&serve->messages.dropped,
			 atomic_exchange(&serve->bus_unfenced.dropped, 0));
}

static void
mail_if_safe(struct serve *serve)
{
	bool earlier_ones_wait = (serve->messages.waiting & 1u << CONTROL_LCORE) != 0;
	if (!earlier_ones_wait && fence_is_safe(serve, serve->bus_fence))
		messages_post(&serve->bus_fenced, serve->of.mailboxes);
}

void
bus_messages_release(struct serve *serve, uint64_t now_us)
{
	mail_if_safe(serve);
	if (serve->bus_fenced.waiting != 0 || serve->bus_unfenced.waiting == 0)
		return;
	messages_move(&serve->bus_fenced, &serve->bus_unfenced, CONTROL_LCORE);
	serve->bus_fence = fence_take(serve, now_us);
	mail_if_safe(serve);
}

void
bus_messages_abandon(struct serve *serve)
{
	messages_drop(&serve->bus_fenced, CONTROL_LCORE);
	messages_drop(&serve->bus_unfenced, CONTROL_LCORE);
}
