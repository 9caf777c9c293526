/* app/node/cluster/outbox.h - the queue of published messages for one link of the bus, and the
 * reference-counted buffers that hold their frames.
 *
 *     outbox_add() ... --> outbox_move(), again and again --> connection
 *
 * X1  Frames go to the connection whole and in order, and only while fewer than OUTBOX_WINDOW bytes
 *     are queued there. So a heartbeat, which is queued at once, waits for at most that many bytes
 *     and the rest of one message.
 * X2  A long frame is stored once for all its links. Short frames are copied, many into one buffer.
 * X3  A frame is refused if more than OUTBOX_MAX bytes would wait for its link, or if all frames
 *     together use more than FRAMES_MAX. An empty queue accepts a frame of any length.
 * Used by the control lcore only.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "proto/base/span.h"

struct allocator;
struct conn;

#define OUTBOX_WINDOW (256u << 10)
#define OUTBOX_MAX    ((uint64_t)64 << 20)
#define FRAMES_MAX    ((uint64_t)512 << 20)

struct frames { /* must outlive the connections that frames were passed to */
	struct allocator *allocator;
	uint64_t bytes;
};

struct frame {
	struct frames *of;
	uint32_t refs; /* only with a single reference may the frame change */
	uint32_t len, size;
	uint8_t bytes[];
};

struct outbox_item {
	TAILQ_ENTRY(outbox_item) next;
	struct frame *frame;
};

TAILQ_HEAD(outbox_items, outbox_item);

struct outbox {
	struct outbox_items items;
	uint64_t bytes;
};

/* Returns an empty frame with one reference and room for size bytes, or NULL if there is no memory.
 * The caller writes bytes and sets len. */
struct frame *frame_create(struct frames *frames, uint32_t size);
/* Drops one reference, and frees the frame with the last. frame may be NULL. */
void frame_release(struct frame *frame);

/* box must not move afterwards. */
void outbox_init(struct outbox *box);
/* Drops all frames that wait. */
void outbox_clear(struct outbox *box);
/* Queues a frame; the caller keeps its own reference. False: refused (X3), or no memory. */
bool outbox_add(struct outbox *box, struct frame *frame);
/* Passes frames to the connection. It releases each when the peer has acknowledged it. False: some
 * still wait. */
bool outbox_move(struct outbox *box, struct conn *conn);
