/* app/node/cluster/outbox.c - an outbox is a list of blocks of pointers to messages. Connections
 * get batches, which they release when the peer has acknowledged them. */
#include "app/node/cluster/outbox.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/stack.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"
#include "proto/bus/codec.h"

#define BLOCK_MESSAGES 126
#define SWEPT_MAX      4096        /* messages in one call */
#define COPIED_MAX     4096u       /* a longer body is sent from its shared copy */
#define BATCH_BYTES    (64u << 10) /* a batch ends with the message that reaches this */
#define UNSENT_MAX     (16u << 10) /* with so many unsent bytes a connection needs no batch */

struct publication {
	uint32_t refs, body_len;
	uint16_t type;
	bool light;      /* the header that its receivers take */
	uint8_t frame[]; /* always with a light header */
};

struct outbox_block {
	STAILQ_ENTRY(outbox_block) next;
	uint32_t first, end;
	struct publication *messages[BLOCK_MESSAGES];
};

struct batch {
	struct conn_label label, long_label;
	struct publication *long_message; /* its body follows the bytes; it may be NULL */
	uint32_t refs, len;
	uint8_t bytes[];
};

static void *
allocate(struct outboxes *all, size_t size)
{
	void *at = all->allocator->alloc(all->allocator, size);
	counter_add(&all->memory, at != NULL ? size : 0);
	return at;
}

static void
release(struct outboxes *all, void *at, size_t size)
{
	all->allocator->release(all->allocator, at, size);
	counter_add(&all->memory, -(uint64_t)size);
}

void
outboxes_init(struct outboxes *all, struct allocator *allocator)
{
	*all = (struct outboxes){.allocator = allocator};
	STAILQ_INIT(&all->discarded);
}

void
outboxes_set_head(struct outboxes *all, const struct bus_head *head)
{
	all->newest.head = *head;
	all->newest.head.message_flags &= (uint16_t)~BUS_EXT_DATA;
}

/* ---- messages ---- */

struct publication *
publication_create(struct outboxes *all, const struct bus_msg *msg)
{
	outboxes_set_head(all, &msg->head);
	all->newest.head.light = true;
	all->newest.publish = msg->publish;
	size_t len = bus_encoded_len(&all->newest);
	struct publication *p =
		bus_encoded_len(msg) <= BUS_MESSAGE_MAX ? allocate(all, sizeof(*p) + len) : NULL;
	if (p == NULL)
		return NULL;
	*p = (struct publication){.refs = 1,
				  .body_len = (uint32_t)len - BUS_LIGHT_HEAD_SIZE,
				  .type = msg->head.type,
				  .light = msg->head.light};
	bus_encode(&all->newest, p->frame);
	return p;
}

void
publication_release(struct outboxes *all, struct publication *p)
{
	if (p != NULL && --p->refs == 0)
		release(all, p, sizeof(*p) + BUS_LIGHT_HEAD_SIZE + p->body_len);
}

static uint32_t
head_len(bool light)
{
	return light ? BUS_LIGHT_HEAD_SIZE : BUS_HEAD_SIZE;
}

/* ---- batches ---- */

static struct batch *
batch_create(struct outboxes *all, uint32_t len)
{
	struct batch *batch = allocate(all, sizeof(*batch) + len);
	if (batch != NULL)
		*batch = (struct batch){.len = len};
	return batch;
}

static void
batch_release(void *all, void *object)
{
	struct batch *batch = object;
	if (--batch->refs > 0)
		return;
	publication_release(all, batch->long_message);
	release(all, batch, sizeof(*batch) + batch->len);
}

static void
batch_send(struct outboxes *all, struct batch *batch, struct conn *conn)
{
	const struct publication *p = batch->long_message;
	batch->refs = p != NULL ? 2 : 1;
	conn_reference_labelled(conn, &batch->label, (struct span){batch->bytes, batch->len},
				batch_release, all, batch);
	if (p != NULL)
		conn_reference_labelled(conn, &batch->long_label,
					(struct span){p->frame + BUS_LIGHT_HEAD_SIZE, p->body_len},
					batch_release, all, batch);
}

bool
outboxes_send(struct outboxes *all, struct conn *conn, struct span frame)
{
	struct batch *batch = batch_create(all, (uint32_t)frame.len);
	if (batch == NULL)
		return false;
	memcpy(batch->bytes, frame.at, frame.len);
	batch_send(all, batch, conn);
	return true;
}

/* ---- outboxes ---- */

void
outbox_init(struct outbox *box)
{
	*box = (struct outbox){0};
	STAILQ_INIT(&box->blocks);
}

bool
outbox_add(struct outboxes *all, struct outbox *box, struct publication *p)
{
	if (box->bytes == 0 || box->last->end == BLOCK_MESSAGES) {
		struct outbox_block *block = allocate(all, sizeof(*block));
		if (block == NULL)
			return false;
		block->first = block->end = 0;
		STAILQ_INSERT_TAIL(&box->blocks, block, next);
		box->last = block;
	}
	box->last->messages[box->last->end++] = p;
	box->bytes += head_len(p->light) + p->body_len;
	p->refs++;
	return true;
}

/* Removes the first message, whose reference passes to the caller. */
static struct publication *
take_first(struct outboxes *all, struct outbox_blocks *blocks)
{
	struct outbox_block *block = STAILQ_FIRST(blocks);
	struct publication *p = block->messages[block->first++];
	if (block->first == block->end) {
		STAILQ_REMOVE_HEAD(blocks, next);
		release(all, block, sizeof(*block));
	}
	return p;
}

/* Returns how many bytes the next batch copies. The header of a long message ends it. */
static uint32_t
next_batch_len(const struct outbox *box)
{
	const struct outbox_block *block;
	uint32_t len = 0;
	STAILQ_FOREACH (block, &box->blocks, next)
		for (uint32_t i = block->first; i < block->end; i++) {
			const struct publication *p = block->messages[i];
			len += head_len(p->light && (box->has_sent || len > 0));
			if (p->body_len > COPIED_MAX)
				return len;
			len += p->body_len;
			if (len >= BATCH_BYTES)
				return len;
		}
	return len;
}

static bool
move_batch(struct outboxes *all, struct outbox *box, struct conn *conn)
{
	struct batch *batch = batch_create(all, next_batch_len(box));
	struct bus_head *head = &all->newest.head;
	if (batch == NULL)
		return false;
	for (uint32_t at = 0; at < batch->len;) {
		struct publication *p = take_first(all, &box->blocks);
		box->bytes -= head_len(p->light) + p->body_len;
		head->type = p->type;
		head->light = p->light && box->has_sent;
		box->has_sent = true;
		uint32_t len = head_len(head->light) + p->body_len;
		bus_encode_head(head, len, batch->bytes + at);
		if (p->body_len > COPIED_MAX) {
			batch->long_message = p;
		} else {
			memcpy(batch->bytes + at + head_len(head->light),
			       p->frame + BUS_LIGHT_HEAD_SIZE, p->body_len);
			publication_release(all, p);
		}
		at += len;
	}
	batch_send(all, batch, conn);
	return true;
}

uint32_t
outbox_move(struct outboxes *all, struct outbox *box, struct conn *conn)
{
	uint64_t before = box->bytes;
	bool more = conn_unsent(conn) < UNSENT_MAX && conn_queued(conn) < OUTBOX_WINDOW;
	while (more && box->bytes > 0 && before - box->bytes < BATCH_BYTES)
		more = move_batch(all, box, conn);
	return (uint32_t)(before - box->bytes);
}

void
outbox_take_over(struct outbox *box, struct outbox *from)
{
	ASSERT(box->bytes == 0);
	STAILQ_CONCAT(&box->blocks, &from->blocks);
	box->last = from->last;
	box->bytes = from->bytes;
	from->bytes = 0;
}

void
outbox_discard(struct outboxes *all, struct outbox *box)
{
	STAILQ_CONCAT(&all->discarded, &box->blocks);
	box->bytes = 0;
}

void
outboxes_sweep(struct outboxes *all)
{
	for (unsigned i = 0; i < SWEPT_MAX && !STAILQ_EMPTY(&all->discarded); i++)
		publication_release(all, take_first(all, &all->discarded));
}
