/* app/node/cluster/outbox.c - frames are held by outboxes, by connections until the bytes are
 * acknowledged, and by the bus while it sends. */
#include "app/node/cluster/outbox.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/stack.h"

#define SHORT_MAX   4096u  /* frames up to this length are copied */
#define SHARED_SIZE 16384u /* into buffers of this size */

struct frame *
frame_create(struct frames *frames, uint32_t size)
{
	struct frame *frame =
		frames->allocator->alloc(frames->allocator, sizeof(struct frame) + size);
	if (frame == NULL)
		return NULL;
	*frame = (struct frame){.of = frames, .refs = 1, .size = size};
	frames->bytes += size;
	return frame;
}

void
frame_release(struct frame *frame)
{
	if (frame == NULL || --frame->refs > 0)
		return;
	struct frames *frames = frame->of;
	frames->bytes -= frame->size;
	frames->allocator->release(frames->allocator, frame, sizeof(struct frame) + frame->size);
}

void
outbox_init(struct outbox *box)
{
	TAILQ_INIT(&box->items);
	box->bytes = 0;
}

static void
remove_first(struct outbox *box)
{
	struct outbox_item *item = TAILQ_FIRST(&box->items);
	struct allocator *a = item->frame->of->allocator;
	TAILQ_REMOVE(&box->items, item, next);
	box->bytes -= item->frame->len;
	a->release(a, item, sizeof(*item));
}

void
outbox_clear(struct outbox *box)
{
	while (!TAILQ_EMPTY(&box->items)) {
		struct frame *frame = TAILQ_FIRST(&box->items)->frame;
		remove_first(box);
		frame_release(frame);
	}
}

static bool
append(struct outbox *box, struct frame *frame)
{
	struct allocator *a = frame->of->allocator;
	struct outbox_item *item = a->alloc(a, sizeof(*item));
	if (item == NULL)
		return false;
	item->frame = frame;
	TAILQ_INSERT_TAIL(&box->items, item, next);
	box->bytes += frame->len;
	return true;
}

static bool
copy(struct outbox *box, const struct frame *frame)
{
	struct outbox_item *last = TAILQ_LAST(&box->items, outbox_items);
	struct frame *to = last != NULL ? last->frame : NULL;
	if (to == NULL || to->refs > 1 || to->size - to->len < frame->len) {
		to = frame_create(frame->of, SHARED_SIZE);
		if (to == NULL)
			return false;
		if (!append(box, to)) {
			frame_release(to);
			return false;
		}
	}
	memcpy(to->bytes + to->len, frame->bytes, frame->len);
	to->len += frame->len;
	box->bytes += frame->len;
	return true;
}

bool
outbox_add(struct outbox *box, struct frame *frame)
{
	if (box->bytes > 0 &&
	    (box->bytes + frame->len > OUTBOX_MAX || frame->of->bytes > FRAMES_MAX))
		return false;
	if (frame->len <= SHORT_MAX)
		return copy(box, frame);
	if (!append(box, frame))
		return false;
	frame->refs++;
	return true;
}

static void
sent(void *owner, void *object)
{
	(void)owner;
	frame_release(object);
}

bool
outbox_move(struct outbox *box, struct conn *conn)
{
	while (!TAILQ_EMPTY(&box->items)) {
		struct frame *frame = TAILQ_FIRST(&box->items)->frame;
		if (conn_queued(conn) >= OUTBOX_WINDOW ||
		    !conn_reference(conn, (struct span){frame->bytes, frame->len}, sent, NULL,
				    frame))
			return false;
		remove_first(box);
	}
	return true;
}
