/* app/node/cluster/outbox.h - the output of the cluster bus. It waits in the heap, so a peer that
 * does not read holds no mbufs.
 *
 *     published message --outbox_add()--> outbox --outbox_move()--> connection
 *     any other frame   --outboxes_send()------------------------->
 *
 * A message is stored once for all its links, and gets its header when it leaves an outbox. That
 * happens in order, and only when the connection is about to run dry. So a heartbeat waits for at
 * most OUTBOX_WINDOW bytes and what one call has moved, which may be a whole message of any size.
 * The detector therefore avoids such a link (RULES.md "Beats"). Used by the control lcore only.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "proto/bus/msg.h"

struct allocator;
struct conn;
struct publication;

#define OUTBOX_WINDOW (256u << 10)

STAILQ_HEAD(outbox_blocks, outbox_block);

struct outboxes { /* what all links share; it must outlive their connections */
	struct allocator *allocator;
	_Atomic uint64_t
		memory; /* bytes, also those that connections hold; any lcore may read it */
	struct outbox_blocks discarded;
	struct bus_msg newest; /* has the header for the messages that leave now */
};

struct outbox {
	struct outbox_blocks blocks;
	struct outbox_block *last; /* valid unless bytes is 0 */
	uint64_t bytes;            /* as they will be on the wire */
	/* The first message always has a full header. A peer that has got to know us since our last
	 * PING could not tell the sender of a light one, and would close the link. */
	bool has_sent;
};

/* Neither structure may move afterwards. */
void outboxes_init(struct outboxes *all, struct allocator *allocator);
void outbox_init(struct outbox *box);
/* Takes a heartbeat's header, so that the messages which it overtakes show no older state. */
void outboxes_set_head(struct outboxes *all, const struct bus_head *head);
/* Queues a copy of the frame at the connection. Returns false without memory. */
[[nodiscard]] bool outboxes_send(struct outboxes *all, struct conn *conn, struct span frame);
/* Frees some of the discarded messages. */
void outboxes_sweep(struct outboxes *all);

/* Returns a copy of a PUBLISH or PUBLISH_SHARD with one reference. Returns NULL without memory, or
 * if it is too long for the bus. */
[[nodiscard]] struct publication *publication_create(struct outboxes *all,
						     const struct bus_msg *msg);
/* Drops one reference. p may be NULL. */
void publication_release(struct outboxes *all, struct publication *p);

/* Queues a message; the caller keeps its own reference. Returns false without memory. */
bool outbox_add(struct outboxes *all, struct outbox *box, struct publication *p);
/* Passes some messages to the connection if that needs more, and returns their length. */
uint32_t outbox_move(struct outboxes *all, struct outbox *box, struct conn *conn);
/* Moves all messages of from into box, which must be empty. */
void outbox_take_over(struct outbox *box, struct outbox *from);
/* Leaves all waiting messages to outboxes_sweep(). */
void outbox_discard(struct outboxes *all, struct outbox *box);
