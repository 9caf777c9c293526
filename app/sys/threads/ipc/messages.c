/* app/sys/threads/ipc/messages.c - a message is a head, its channel and its text, within one
 * block. */
#include "app/sys/threads/ipc/messages.h"

#include <string.h>

#define BLOCK_SIZE ((size_t)16 << 10)

struct message_head {
	uint64_t batch; /* its number; 0 for all but the first message, which are thus read next */
	uint32_t kind, channel_len;
	uint64_t text_len;
};

struct message_block {
	struct message_block *next;
	_Atomic uint64_t next_at; /* the position of that one, or UINT64_MAX */
	uint64_t at;
	size_t size; /* of the allocation */
	uint8_t bytes[];
};

static size_t
size_of(const struct message *message)
{
	const size_t step = alignof(struct message_head);
	return sizeof(struct message_head) +
	       (message->channel.len + message->text.len + step - 1) / step * step;
}

static struct message_head *
head_at(struct message_block *b, uint64_t position)
{
	return (struct message_head *)(void *)(b->bytes + (position - b->at));
}

/* ---- the sender ---- */

void
messages_init(struct messages *m, struct allocator *allocator, struct mailboxes *mailboxes,
	      unsigned self)
{
	*m = (struct messages){.allocator = allocator, .mailboxes = mailboxes, .self = self};
}

static struct message_queue *
queue_to(const struct messages *m, unsigned to)
{
	return &mail_inbox(m->mailboxes, to)->from[m->self];
}

/* The receiver needs a block until it has read a message of the next one, or all. */
static void
free_blocks(struct messages *m, unsigned to, uint64_t read)
{
	struct message_outbox *out = &m->to[to];
	struct message_block *b;
	while ((b = out->oldest) != NULL && (read == out->end || read > atomic_load(&b->next_at))) {
		out->oldest = b->next;
		m->allocator->release(m->allocator, b, b->size);
	}
	if (out->end - read < MESSAGES_CONGESTED)
		m->congested &= ~(UINT32_C(1) << to);
	if (out->oldest != NULL)
		return;
	out->newest = NULL;
	m->holding &= ~(UINT32_C(1) << to);
}

void
messages_reclaim(struct messages *m)
{
	for (uint32_t left = m->holding; left != 0; left &= left - 1) {
		unsigned to = (unsigned)__builtin_ctz(left);
		free_blocks(m, to,
			    atomic_load_explicit(&queue_to(m, to)->read, memory_order_acquire));
	}
}

void
messages_free(struct messages *m)
{
	for (unsigned to = 0; to < INBOX_COUNT; to++)
		free_blocks(m, to, m->to[to].end);
}

uint64_t
messages_unread(const struct messages *m, unsigned to)
{
	return m->to[to].end - atomic_load_explicit(&queue_to(m, to)->read, memory_order_relaxed);
}

static bool
add_block(struct messages *m, unsigned to, size_t room)
{
	struct message_outbox *out = &m->to[to];
	struct message_queue *q = queue_to(m, to);
	uint64_t unread = messages_unread(m, to);
	size_t size = sizeof(struct message_block) + room;
	if (unread > MESSAGES_QUEUED_MAX && to != 0 && to != INBOX_OF_BUS)
		return false;
	size = size > BLOCK_SIZE ? size : BLOCK_SIZE;
	struct message_block *b = m->allocator->alloc(m->allocator, size);
	if (b == NULL)
		return false;
	*b = (struct message_block){.next_at = UINT64_MAX, .at = out->end, .size = size};
	if (out->newest == NULL) {
		out->oldest = q->first = b;
		q->first_at = b->at;
	} else {
		out->newest->next = b;
		atomic_store_explicit(&out->newest->next_at, b->at, memory_order_relaxed);
	}
	out->newest = b;
	m->holding |= UINT32_C(1) << to;
	m->congested |= (uint32_t)(unread + room >= MESSAGES_CONGESTED) << to;
	return true;
}

void
messages_lose(struct messages *m, unsigned to)
{
	atomic_store(&mail_inbox(m->mailboxes, to)->lost, true);
	mail_wake_inbox(m->mailboxes, to);
}

static uint8_t *
put(uint8_t *at, struct span bytes)
{
	if (bytes.len > 0)
		memcpy(at, bytes.at, bytes.len);
	return at + bytes.len;
}

void
messages_add(struct messages *m, unsigned to, const struct message *message)
{
	struct message_outbox *out = &m->to[to];
	const struct message_block *b = out->newest;
	size_t size = size_of(message);
	if ((b == NULL || sizeof(*b) + (out->end - b->at) + size > b->size) &&
	    !add_block(m, to, size)) {
		atomic_fetch_add_explicit(&m->dropped, 1, memory_order_relaxed);
		if (to != 0)
			messages_lose(m, to);
		return;
	}
	struct message_head *head = head_at(out->newest, out->end);
	*head = (struct message_head){0, message->kind, (uint32_t)message->channel.len,
				      message->text.len};
	put(put((uint8_t *)(head + 1), message->channel), message->text);
	out->end += size;
	out->batch = out->batch != NULL ? out->batch : head;
	m->waiting |= UINT32_C(1) << to;
}

void
messages_post(struct messages *m)
{
	for (; m->waiting != 0; m->waiting &= m->waiting - 1) {
		unsigned to = (unsigned)__builtin_ctz(m->waiting);
		struct message_inbox *in = mail_inbox(m->mailboxes, to);
		if (atomic_load_explicit(&in->from[m->self].end, memory_order_relaxed) == 0)
			atomic_fetch_or(&in->senders, UINT32_C(1) << m->self);
		m->to[to].batch->batch = atomic_fetch_add(&in->posted, 1) + 1;
		m->to[to].batch = NULL;
		atomic_store_explicit(&in->from[m->self].end, m->to[to].end, memory_order_release);
		mail_wake_inbox(m->mailboxes, to);
	}
}

/* ---- the receiver ---- */

/* Returns the queue's next message, or NULL. */
static const struct message_head *
peek(struct message_queue *q)
{
	uint64_t read = atomic_load_explicit(&q->read, memory_order_relaxed);
	if (read == atomic_load_explicit(&q->end, memory_order_acquire))
		return NULL;
	if (read == q->first_at)
		q->block = q->first;
	else if (read == atomic_load_explicit(&q->block->next_at, memory_order_relaxed))
		q->block = q->block->next;
	return head_at(q->block, read);
}

/* Returns the queue with the oldest batch up to number last, or NULL. */
static struct message_queue *
oldest(struct message_inbox *in, uint32_t senders, uint64_t last)
{
	struct message_queue *found = NULL;
	for (; senders != 0; senders &= senders - 1) {
		struct message_queue *q = &in->from[__builtin_ctz(senders)];
		const struct message_head *head = peek(q);
		if (head == NULL || head->batch > last)
			continue;
		last = head->batch;
		found = q;
	}
	return found;
}

/* Later batches stay, because their causes may be in a queue that was looked at too early. */
unsigned
messages_read(struct message_inbox *in, bool (*take)(void *owner, const struct message *message),
	      void *owner)
{
	uint64_t last = atomic_load(&in->posted);
	uint32_t senders = atomic_load(&in->senders);
	unsigned count = 0;
	for (struct message_queue *q = oldest(in, senders, last); q != NULL; count++) {
		const struct message_head *head = peek(q);
		const uint8_t *bytes = (const uint8_t *)(head + 1);
		struct message m = {.kind = head->kind};
		m.channel = (struct span){bytes, head->channel_len};
		m.text = (struct span){bytes + head->channel_len, head->text_len};
		in->stopped = !take(owner, &m);
		if (in->stopped)
			break;
		in->begun += head->batch != 0;
		atomic_store_explicit(&q->read,
				      atomic_load_explicit(&q->read, memory_order_relaxed) +
					      size_of(&m),
				      memory_order_release);
		head = peek(q);
		if (head == NULL || head->batch != 0)
			q = oldest(in, senders, last);
	}
	return count;
}

bool
messages_were_lost(struct message_inbox *in)
{
	return atomic_load(&in->lost) && atomic_exchange(&in->lost, false);
}
