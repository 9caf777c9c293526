/* app/net/neighbour.c - Ethernet addresses for frames that leave, and ARP that
 * arrives (RFC 826, 1122 2.3.2).
 *
 * The cache itself is a machine without packets (proto/inet/arp_cache.h); here are the frames that
 * wait for it. A connection remembers its MAC for STACK_MAC_TRUST_US, so that the cache is asked
 * once a second and not once a segment. If the cache has forgotten the neighbour, that MAC is used
 * while it is asked for.
 */
#include <string.h>

#include <rte_ether.h>
#include <rte_mbuf.h>

#include "app/net/stack_internal.h"

static void
send_arp(struct stack *stack, const struct arp_packet *arp, const uint8_t destination[6])
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.control);
	if (m == NULL) {
		counter_add(&stack->counters.no_mbuf, 1);
		return;
	}
	rte_pktmbuf_append(m, ARP_FRAME_SIZE);
	arp_encode_frame(rte_pktmbuf_mtod(m, uint8_t *), destination, arp);
	stack_control_push(stack, m);
}

static const uint8_t broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

/* A request is broadcast until a MAC is known, then unicast to it (RFC 1122 2.3.2.1). */
static void
send_request(struct stack *stack, const struct arp_packet *request)
{
	static const uint8_t zero[6];
	bool known = memcmp(request->target_mac, zero, 6) != 0;
	send_arp(stack, request, known ? request->target_mac : broadcast);
}

void
stack_announce(struct stack *stack)
{
	if (!stack->config.quiet)
		arp_announce(&stack->arp, stack->now_us);
}

void
stack_link_came_up(struct stack *stack, const uint8_t mac[6])
{
	memcpy(stack->config.host.mac.bytes, mac, RTE_ETHER_ADDR_LEN);
	memcpy(stack->arp.config.mac, mac, RTE_ETHER_ADDR_LEN);
	stack->config.segmentation.mbufs_max = stack->long_mbufs_max;
	stack_announce(stack); /* the switch may have forgotten us */
}

/* A frame that is to be sent has no use for its receive hash, so the link to the next is there. */
_Static_assert(sizeof(((struct rte_mbuf *)NULL)->hash) >= sizeof(void *), "room for a link");

static void
queue_push(struct stack *stack, struct arp_queue *q, struct rte_mbuf *m)
{
	if (q->count == 0)
		q->first = m;
	else
		memcpy(&q->last->hash, &m, sizeof(void *));
	q->last = m;
	stack->arp_shared += ++q->count > ARP_QUEUE_OWN;
}

static struct rte_mbuf *
queue_pop(struct stack *stack, struct arp_queue *q)
{
	struct rte_mbuf *m = q->first;
	memcpy(&q->first, &m->hash, sizeof(void *)); /* meaningless after the last one */
	stack->arp_shared -= q->count-- > ARP_QUEUE_OWN;
	return m;
}

static void
queue_drop(struct stack *stack, uint32_t index)
{
	struct arp_queue *q = &stack->arp_queues[index];
	counter_add(&stack->counters.arp_failed, q->count);
	while (q->count > 0)
		rte_pktmbuf_free(queue_pop(stack, q));
}

static struct arp_queue *
queue_of(struct stack *stack, uint32_t index)
{
	struct arp_queue *q = &stack->arp_queues[index];
	uint32_t address = stack->arp.entries[index].address;
	if (q->address != address) { /* the cache gave the entry to another address */
		queue_drop(stack, index);
		q->address = address;
	}
	return q;
}

static void
wait_for(struct stack *stack, uint32_t index, struct rte_mbuf *m)
{
	struct arp_queue *q = queue_of(stack, index);
	if (q->count >= ARP_QUEUE_OWN && stack->arp_shared == ARP_QUEUE_SHARED) {
		rte_pktmbuf_free(queue_pop(stack, q)); /* the newest are kept (RFC 1122 2.3.2.2) */
		counter_add(&stack->counters.arp_failed, 1);
	}
	queue_push(stack, q, m);
}

static uint32_t
next_hop(const struct stack *stack, uint32_t destination)
{
	const struct packet_host *host = &stack->config.host;
	bool on_link = ((destination ^ host->address) & host->netmask) == 0;
	return on_link || stack->config.gateway == 0 ? destination : stack->config.gateway;
}

/* last: the MAC that was used before; NULL: none. */
static bool
resolve(struct stack *stack, struct rte_mbuf *m, uint32_t destination, const uint8_t *last)
{
	uint8_t mac[6];
	uint32_t index;
	struct arp_packet request;
	bool refresh = false;
	enum arp_answer answer = arp_resolve(&stack->arp, next_hop(stack, destination),
					     stack->now_us, mac, &index, &request, &refresh);
	if (answer == ARP_ASK || refresh)
		send_request(stack, &request);
	if (answer == ARP_NOBODY) {
		counter_add(&stack->counters.arp_failed, 1);
		rte_pktmbuf_free(m);
		return false;
	}
	if (answer != ARP_KNOWN && last == NULL) {
		wait_for(stack, index, m);
		return false;
	}
	memcpy(rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes,
	       answer == ARP_KNOWN ? mac : last, 6);
	return true;
}

bool
neighbour_resolve(struct stack *stack, struct rte_mbuf *m, uint32_t destination)
{
	return resolve(stack, m, destination, NULL);
}

bool
neighbour_resolve_conn(struct conn *conn, struct rte_mbuf *m)
{
	static const uint8_t unknown[6];
	struct stack *stack = conn->stack;
	uint8_t *mac = conn->next_hop.bytes;
	if (likely(conn->neighbour_generation == stack->arp.generation &&
		   stack->now_us < conn->mac_until_us))
		return true;
	bool known = memcmp(mac, unknown, 6) != 0;
	if (!resolve(stack, m, address_to_ipv4(conn->head.remote_address), known ? mac : NULL))
		return false;
	memcpy(mac, rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes, 6);
	conn->neighbour_generation = stack->arp.generation;
	conn->mac_until_us = stack->now_us + STACK_MAC_TRUST_US;
	return true;
}

void
neighbour_doubt(struct conn *conn)
{
	struct stack *stack = conn->stack;
	arp_doubt(&stack->arp, next_hop(stack, address_to_ipv4(conn->head.remote_address)),
		  stack->now_us);
	conn->mac_until_us = 0;
}

void
neighbour_input(struct stack *stack, const struct arp_packet *arp)
{
	struct arp_outcome outcome;
	arp_input(&stack->arp, arp, stack->now_us, &outcome);
	if (outcome.conflict && !stack->config.quiet)
		counter_add(&stack->counters.arp_conflicts, 1);
	if (outcome.reply && !stack->config.quiet)
		send_arp(stack, &outcome.packet, outcome.packet.target_mac);
	if (!outcome.resolved)
		return;
	struct arp_queue *q = queue_of(stack, outcome.index);
	const uint8_t *mac = stack->arp.entries[outcome.index].mac;
	while (q->count > 0) {
		struct rte_mbuf *m = queue_pop(stack, q);
		memcpy(rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes, mac, 6);
		stack_control_push(stack, m);
	}
}

void
neighbour_tick(struct stack *stack)
{
	struct arp_packet request;
	uint32_t index;
	bool failed;
	if (likely(arp_next_at(&stack->arp) > stack->now_us))
		return;
	while (arp_tick(&stack->arp, stack->now_us, &request, &index, &failed)) {
		if (failed)
			queue_drop(stack, index);
		else
			send_request(stack, &request);
	}
}

void
neighbour_drop_all(struct stack *stack)
{
	for (uint32_t i = 0; i < ARP_CACHE_MAX; i++)
		queue_drop(stack, i);
}
