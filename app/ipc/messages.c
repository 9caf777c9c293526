/* app/ipc/messages.c - packs messages into parts, as many as fit. Each is a struct head followed
 * by the channel and the text. */
#include "app/ipc/messages.h"

#include <string.h>

struct head {
	uint32_t kind, channel_len, text_len;
};

void
messages_init(struct messages *m, struct allocator *allocator, unsigned self)
{
	memset(m, 0, sizeof(*m));
	m->allocator = allocator;
	m->self = self;
}

static size_t
room_of(const struct remote_part *part)
{
	return part->size - sizeof(*part) - part->bytes.len;
}

/* Returns the last part if size bytes fit into it, else a new one, or NULL without memory. */
static struct remote_part *
part_for(struct messages *m, struct remote_parts *parts, size_t size)
{
	if (parts->first != NULL && room_of(parts->last) >= size)
		return parts->last;
	struct remote_part *part = remote_part_create(
		m->allocator, m->self, size > REMOTE_PART / 4 ? size : REMOTE_PART / 4);
	if (part != NULL)
		remote_parts_add(parts, part);
	return part;
}

static void
put(struct remote_part *part, const void *at, size_t len)
{
	if (len > 0)
		memcpy((uint8_t *)(part + 1) + part->bytes.len, at, len);
	part->bytes.len += len;
}

void
messages_lose(struct messages *m, unsigned to)
{
	m->to[to].lost = true;
	m->waiting |= UINT32_C(1) << to;
}

void
messages_add(struct messages *m, unsigned to, const struct message *message)
{
	const struct head head = {message->kind, (uint32_t)message->channel.len,
				  (uint32_t)message->text.len};
	size_t size = sizeof(head) + message->channel.len + message->text.len;
	struct remote_part *part = NULL;
	if (!m->to[to].lost &&
	    (m->to[to].queued == 0 || m->to[to].queued + size <= MESSAGES_QUEUED_MAX))
		part = part_for(m, &m->to[to].parts, size);
	if (part == NULL) {
		atomic_fetch_add_explicit(&m->dropped, 1, memory_order_relaxed);
		if (to != 0)
			messages_lose(m, to);
		return;
	}
	m->waiting |= UINT32_C(1) << to;
	m->to[to].queued += size;
	put(part, &head, sizeof(head));
	put(part, message->channel.at, message->channel.len);
	put(part, message->text.at, message->text.len);
}

static void
forget(struct messages *m, unsigned to)
{
	m->to[to].parts = (struct remote_parts){NULL, NULL};
	m->to[to].queued = 0;
	m->to[to].lost = false;
	m->waiting &= ~(UINT32_C(1) << to);
}

void
messages_move(struct messages *m, struct messages *from, unsigned to)
{
	m->to[to] = from->to[to];
	m->waiting |= from->waiting & UINT32_C(1) << to;
	forget(from, to);
}

void
messages_drop(struct messages *m, unsigned to)
{
	remote_parts_free(m->to[to].parts.first);
	forget(m, to);
}

bool
messages_post(struct messages *m, struct mailboxes *mailboxes)
{
	for (unsigned to = 0; m->waiting >> to != 0; to++) {
		struct remote_part *first = m->to[to].parts.first;
		if ((m->waiting >> to & 1) == 0 || !mail_send(mailboxes, m->self, to, MAIL_MESSAGES,
							      (uintptr_t)first, m->to[to].lost))
			continue;
		forget(m, to);
	}
	return m->waiting != 0;
}

bool
messages_read(const struct remote_part *part, size_t *at, struct message *out)
{
	struct head head;
	if (*at == part->bytes.len)
		return false;
	const uint8_t *from = part->bytes.at + *at;
	memcpy(&head, from, sizeof(head));
	from += sizeof(head);
	out->kind = head.kind;
	out->channel = (struct span){from, head.channel_len};
	out->text = (struct span){from + head.channel_len, head.text_len};
	*at += sizeof(head) + head.channel_len + head.text_len;
	return true;
}
