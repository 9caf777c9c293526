/* app/node/requests/bus_messages.c - one batch of messages waits for its fence, and later ones
 * collect in a second batch. Publishers wait while that one is long. */
#include "app/node/requests/bus_messages.h"

#include <string.h>

#include "app/node/requests/fence.h"

#define CONTROL_LCORE 0

bool
bus_messages_wait(const struct serve *serve)
{
	return (serve->bus_fenced.len | serve->bus_unfenced.len) != 0;
}

/* A batch has each struct message, followed by its channel and its text. */
void
bus_messages_add(struct serve *serve, const struct message *message)
{
	struct buffer *batch = &serve->bus_unfenced;
	struct allocator *a = serve->of.allocator;
	bool waits = serve->cork.holds == CORKS_ALL && !pubsub_is_plain(serve->of.server);
	if (!waits && !bus_messages_wait(serve)) {
		messages_add(&serve->messages, CONTROL_LCORE, message);
	} else if (!buffer_reserve(batch, a,
				   sizeof(*message) + message->channel.len + message->text.len)) {
		atomic_fetch_add(&serve->messages.dropped, 1);
	} else {
		buffer_append(batch, a, (struct span){(const uint8_t *)message, sizeof(*message)});
		buffer_append(batch, a, message->channel);
		buffer_append(batch, a, message->text);
		if (batch->len >= MESSAGES_CONGESTED)
			serve->messages.congested |= MESSAGES_FENCED;
	}
}

static void
mail_if_safe(struct serve *serve)
{
	struct buffer *batch = &serve->bus_fenced;
	struct message m;
	if (!fence_is_safe(serve, serve->bus_fence))
		return;
	for (size_t at = 0; at < batch->len; at += sizeof(m) + m.channel.len + m.text.len) {
		memcpy(&m, batch->at + at, sizeof(m));
		m.channel.at = batch->at + at + sizeof(m);
		m.text.at = m.channel.at + m.channel.len;
		messages_add(&serve->messages, CONTROL_LCORE, &m);
	}
	buffer_free(batch, serve->of.allocator);
	messages_post(&serve->messages);
}

void
bus_messages_release(struct serve *serve, uint64_t now_us)
{
	mail_if_safe(serve);
	if (serve->bus_fenced.len != 0 || serve->bus_unfenced.len == 0)
		return;
	serve->bus_fenced = serve->bus_unfenced;
	serve->bus_unfenced = (struct buffer){0};
	serve->messages.congested &= ~MESSAGES_FENCED;
	serve->bus_fence = fence_take(serve, now_us);
	mail_if_safe(serve);
}

void
bus_messages_abandon(struct serve *serve)
{
	buffer_free(&serve->bus_fenced, serve->of.allocator);
	buffer_free(&serve->bus_unfenced, serve->of.allocator);
	serve->messages.congested &= ~MESSAGES_FENCED;
}
