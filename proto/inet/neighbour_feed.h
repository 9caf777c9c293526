/* proto/inet/neighbour_feed.h - how a stack gets neighbours and routes while it shares its address
 * with the kernel, which alone does ARP and neighbour discovery then.
 *
 *     stack  --questions: a neighbour, or the key of a route-->  helper thread
 *            <--answers: a MAC address, or that it is unknown--
 *            <--the cache of routes, which all stacks share----
 *
 * Each queue has one writer and one reader, and nobody waits. What finds a queue full is lost, as
 * an ARP packet may be, and the stack's neighbour cache asks again.
 */
#pragma once
#include <stdatomic.h>

#include "proto/inet/headers.h"
#include "proto/inet/routes.h"

#define FEED_QUEUE_MAX    1024    /* a power of two */
#define FEED_PAUSE_MAX_US 100000u /* a stack reads its feed at least this often */

struct feed_item {
	struct address address;
	uint8_t mac[MAC_SIZE];
	bool has_mac;
	bool is_route; /* a question about the route with this address and this port */
	uint16_t local_port;
};

struct feed_queue {
	_Atomic uint32_t written, read;
	struct feed_item items[FEED_QUEUE_MAX];
};

struct neighbour_feed { /* zeroed at first */
	struct feed_queue questions, answers;
	void (*wake)(void *helper); /* the stack calls it after a question */
	void *helper;
	/* The device passes on only the segments of these connections. False: it has no room. */
	bool (*add_flow)(void *device, const struct flow *flow);
	void (*remove_flow)(void *device, const struct flow *flow);
	void *device;
	const struct routes *routes;
};

static inline bool
feed_put(struct feed_queue *queue, const struct feed_item *item)
{
	uint32_t written = atomic_load_explicit(&queue->written, memory_order_relaxed);
	if (written - atomic_load_explicit(&queue->read, memory_order_acquire) == FEED_QUEUE_MAX)
		return false;
	queue->items[written % FEED_QUEUE_MAX] = *item;
	atomic_store_explicit(&queue->written, written + 1, memory_order_release);
	return true;
}

static inline bool
feed_take(struct feed_queue *queue, struct feed_item *item)
{
	uint32_t read = atomic_load_explicit(&queue->read, memory_order_relaxed);
	if (read == atomic_load_explicit(&queue->written, memory_order_acquire))
		return false;
	*item = queue->items[read % FEED_QUEUE_MAX];
	atomic_store_explicit(&queue->read, read + 1, memory_order_release);
	return true;
}
