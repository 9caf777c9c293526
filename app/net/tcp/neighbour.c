/* app/net/tcp/neighbour.c - Ethernet addresses for frames that leave (RFC 1122 2.3.2, RFC 4861
 * 7.2).
 *
 * The cache itself is a machine without packets (proto/inet/neighbour_cache.h); here are the frames
 * that wait for it. A connection remembers its MAC for STACK_MAC_TRUST_US, so that the cache is
 * asked once a second and not once a segment. If the cache has forgotten the neighbour, that MAC is
 * used while it is asked for.
 */
#include <string.h>

#include <rte_ether.h>
#include <rte_mbuf.h>

#include "app/net/tcp/stack_internal.h"
#include "proto/base/compiler.h"
#include "proto/inet/neighbour_feed.h"

/* The feed is polled by a timer, so that other nodes pay nothing for it. The pause is shortest
 * after a question, and doubles from there. */
#define FEED_PAUSE_MIN_US 50u

/* A packet is broadcast unless it has a target MAC (RFC 1122 2.3.2.1). */
void
neighbour_send_arp(struct stack *stack, const struct arp_packet *arp)
{
	static const uint8_t unknown[MAC_SIZE];
	static const uint8_t broadcast[MAC_SIZE] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
	uint8_t frame[ARP_FRAME_SIZE];
	bool known = memcmp(arp->target_mac, unknown, MAC_SIZE) != 0;
	arp_encode_frame(frame, known ? arp->target_mac : broadcast, arp);
	stack_control_send(stack, frame, sizeof(frame));
}

static void
ask_feed(struct stack *stack, const struct feed_item *question)
{
	struct neighbour_feed *feed = stack->config.feed;
	if (feed_put(&feed->questions, question))
		feed->wake(feed->helper);
	stack->feed_pause_us = FEED_PAUSE_MIN_US;
	stack->feed_at_us = RTE_MIN(stack->feed_at_us, stack->now_us + FEED_PAUSE_MIN_US);
}

static void
send_request(struct stack *stack, const struct neighbour_request *request)
{
	const struct packet_host *host = &stack->config.host;
	if (stack->config.feed != NULL) {
		ask_feed(stack, &(struct feed_item){.address = request->target});
	} else if (address_is_ipv4(request->target)) {
		struct arp_packet arp = arp_request(host, request);
		neighbour_send_arp(stack, &arp);
	} else if (host->ipv6_assigned) {
		uint8_t frame[ND_FRAME_MAX];
		stack_control_send(stack, frame, nd_solicit(host, request, frame));
	}
}

/* A frame that is to be sent has no use for its receive hash, so the link to the next is there. */
static_assert(sizeof(((struct rte_mbuf *)NULL)->hash) >= sizeof(void *), "room for a link");

static void
queue_push(struct stack *stack, struct neighbour_queue *q, struct rte_mbuf *m)
{
	if (q->count == 0)
		q->first = m;
	else
		memcpy(&q->last->hash, &m, sizeof(void *));
	q->last = m;
	stack->queued_shared += ++q->count > NEIGHBOUR_QUEUE_OWN;
}

static struct rte_mbuf *
queue_pop(struct stack *stack, struct neighbour_queue *q)
{
	struct rte_mbuf *m = q->first;
	memcpy(&q->first, &m->hash, sizeof(void *)); /* meaningless after the last one */
	stack->queued_shared -= q->count-- > NEIGHBOUR_QUEUE_OWN;
	return m;
}

static void
queue_drop(struct stack *stack, uint32_t index)
{
	struct neighbour_queue *q = &stack->neighbour_queues[index];
	counter_add(&stack->counters.arp_failed, q->count);
	while (q->count > 0)
		rte_pktmbuf_free(queue_pop(stack, q));
}

static struct neighbour_queue *
queue_of(struct stack *stack, uint32_t index)
{
	struct neighbour_queue *q = &stack->neighbour_queues[index];
	struct address address = stack->neighbours.entries[index].address;
	if (!address_equal(q->address, address)) { /* the cache gave the entry to another address */
		queue_drop(stack, index);
		q->address = address;
	}
	return q;
}

static void
wait_for(struct stack *stack, uint32_t index, struct rte_mbuf *m)
{
	struct neighbour_queue *q = queue_of(stack, index);
	if (q->count >= NEIGHBOUR_QUEUE_OWN && stack->queued_shared == NEIGHBOUR_QUEUE_SHARED) {
		rte_pktmbuf_free(queue_pop(stack, q)); /* the newest are kept (RFC 1122 2.3.2.2) */
		counter_add(&stack->counters.arp_failed, 1);
	}
	queue_push(stack, q, m);
}

/* ---- routes ---- */

/* Returns false, and asks for the route, if the feed's cache lacks it. */
static bool
find_route(struct stack *stack, struct flow flow, struct route *route)
{
	struct flow key = routes_key(flow);
	if (routes_find(stack->config.feed->routes, &key, route))
		return true;
	ask_feed(stack, &(struct feed_item){.address = key.remote,
					    .is_route = true,
					    .local_port = key.local_port});
	return false;
}

static bool
find_route_of(const struct conn *conn, struct route *route)
{
	struct flow flow;
	stack_flow_key(conn, &flow);
	return find_route(conn->stack, flow, route);
}

void
neighbour_limit_mss(struct stack *stack, struct flow flow, uint16_t *mss)
{
	const struct tcp_config *tcp = stack_tcp_config(stack, &flow);
	struct route route;
	uint32_t most = tcp_default_mss(tcp);
	*mss = (uint16_t)RTE_MIN(*mss, path_mtu_mss(stack, flow.remote));
	if (stack->config.feed == NULL)
		return;
	if (find_route(stack, flow, &route))
		most = RTE_MAX(route.mtu, (uint32_t)TCP_MTU_FLOOR) -
		       (tcp->ipv6 ? IPV6_TCP_HEADERS : IP_TCP_HEADERS);
	*mss = (uint16_t)RTE_MIN(*mss, most);
}

/* For a stack without a feed. */
static struct address
next_hop(const struct stack *stack, struct address destination)
{
	const struct stack_config *config = &stack->config;
	if (host_is_on_link(&config->host, destination))
		return destination;
	if (address_is_ipv4(destination))
		return config->gateway != 0 ? address_from_ipv4(config->gateway) : destination;
	return address_is_none(config->ipv6_gateway) ? destination : config->ipv6_gateway;
}

/* ---- frames ---- */

/* Returns false, as resolve() does for a frame that it has dropped. */
static bool
drop(struct rte_mbuf *m, _Atomic uint64_t *counter)
{
	counter_add(counter, 1);
	rte_pktmbuf_free(m);
	return false;
}

/* Also sends the request, if one is due. */
static struct neighbour_lookup
look_up(struct stack *stack, struct address hop)
{
	struct neighbour_lookup found = neighbour_look_up(&stack->neighbours, hop, stack->now_us);
	if (found.answer == NEIGHBOUR_ASK || found.refresh) {
		send_request(stack, &found.request);
		link_rearm(stack);
	}
	return found;
}

/* last: the MAC that was used before; NULL: none. */
static bool
resolve(struct stack *stack, struct rte_mbuf *m, struct address hop, const uint8_t *last)
{
	struct neighbour_lookup found = look_up(stack, hop);
	if (found.answer != NEIGHBOUR_KNOWN && last == NULL) {
		wait_for(stack, found.index, m);
		return false;
	}
	memcpy(rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes,
	       found.answer == NEIGHBOUR_KNOWN ? found.mac : last, MAC_SIZE);
	return true;
}

static bool
resolve_by_gateway(struct stack *stack, struct rte_mbuf *m, struct address destination,
		   const uint8_t *last)
{
	if (!address_is_ipv4(destination) && !stack->config.host.ipv6_assigned)
		return drop(m, &stack->counters.packet[PACKET_DROP_IPV6_TENTATIVE]);
	return resolve(stack, m, next_hop(stack, destination), last);
}

/* m is addressed to the last MAC. That stays in use while the route is asked for, and if the route
 * has moved to another interface, because a connection cannot move to the kernel. */
static bool
resolve_by_feed(struct conn *conn, struct rte_mbuf *m, const uint8_t *last)
{
	struct stack *stack = conn->stack;
	struct route route;
	if (!find_route_of(conn, &route))
		return last != NULL || drop(m, &stack->counters.arp_failed);
	if (route.mtu == 0 || (address_is_none(route.hop) && last == NULL))
		return drop(m, &stack->counters.arp_failed);
	if (tcp_route_mtu(&conn->tcp, (uint16_t)route.mtu, stack->now_us))
		return drop(m, &stack->counters.path_mtu); /* TCP sends shorter segments */
	return address_is_none(route.hop) || resolve(stack, m, route.hop, last);
}

bool
neighbour_resolve(struct stack *stack, struct rte_mbuf *m, struct address destination)
{
	struct route route;
	if (stack->config.feed == NULL)
		return resolve_by_gateway(stack, m, destination, NULL);
	if (!find_route(stack, (struct flow){.remote = destination}, &route) ||
	    address_is_none(route.hop))
		return drop(m, &stack->counters.arp_failed);
	return resolve(stack, m, route.hop, NULL);
}

static NOINLINE bool
resolve_and_remember(struct conn *conn, struct rte_mbuf *m)
{
	static const uint8_t unknown[6];
	struct stack *stack = conn->stack;
	uint8_t *mac = conn->next_hop.bytes;
	const uint8_t *last = memcmp(mac, unknown, 6) != 0 ? mac : NULL;
	if (stack->config.feed != NULL
		    ? !resolve_by_feed(conn, m, last)
		    : !resolve_by_gateway(stack, m, conn->head.remote_address, last))
		return false;
	memcpy(mac, rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes, 6);
	conn->neighbour_generation = stack->neighbours.generation;
	conn->mac_until_us = stack->now_us + STACK_MAC_TRUST_US;
	return true;
}

bool
neighbour_resolve_conn(struct conn *conn, struct rte_mbuf *m)
{
	const struct stack *stack = conn->stack;
	if (likely(conn->neighbour_generation == stack->neighbours.generation &&
		   stack->now_us < conn->mac_until_us))
		return true;
	return resolve_and_remember(conn, m);
}

void
neighbour_doubt(struct conn *conn)
{
	struct stack *stack = conn->stack;
	struct route route = {.hop = next_hop(stack, conn->head.remote_address)};
	conn->mac_until_us = 0;
	if ((stack->config.feed != NULL && !find_route_of(conn, &route)) ||
	    neighbour_find(&stack->neighbours, route.hop) == NULL)
		return;
	neighbour_distrust(&stack->neighbours, route.hop, stack->now_us);
	look_up(stack, route.hop); /* the connection's next frame may be seconds away */
}

void
neighbour_release(struct stack *stack, uint32_t index)
{
	struct neighbour_queue *q = queue_of(stack, index);
	const uint8_t *mac = stack->neighbours.entries[index].mac;
	while (q->count > 0) {
		struct rte_mbuf *m = queue_pop(stack, q);
		memcpy(rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->dst_addr.addr_bytes, mac, 6);
		stack_control_push(stack, m);
	}
}

/* ---- the feed ---- */

static void
take_late_addresses(struct packet_host *host, const struct routes *routes)
{
	const struct address *ipv4 = atomic_load(&routes->late_address[ADDRESS_IPV4]);
	const struct address *ipv6 = atomic_load(&routes->late_address[ADDRESS_IPV6]);
	if (ipv4 != NULL && host->address == 0) {
		host->address = address_to_ipv4(*ipv4);
		host->netmask = UINT32_MAX;
	}
	if (ipv6 != NULL && address_is_none(host->ipv6)) {
		host->ipv6 = *ipv6;
		host->ipv6_assigned = true;
	}
}

/* The kernel checks its neighbours itself, so what it tells counts as confirmed. */
static void
take_answer(struct stack *stack, const struct feed_item *answer)
{
	struct neighbour_cache *cache = &stack->neighbours;
	struct neighbour *entry = neighbour_find(cache, answer->address);
	if (!answer->has_mac)
		neighbour_distrust(cache, answer->address, stack->now_us);
	else if (entry != NULL && neighbour_learn(cache, entry, answer->mac, true, stack->now_us))
		neighbour_release(stack, neighbour_index(cache, entry));
}

void
neighbour_read_feed(struct stack *stack)
{
	struct neighbour_feed *feed = stack->config.feed;
	struct feed_item answer;
	if (feed == NULL)
		return;
	uint32_t generation = atomic_load(&feed->routes->generation);
	if (generation != stack->routes_generation)
		stack->neighbours.generation++; /* connections look up their route again */
	stack->routes_generation = generation;
	take_late_addresses(&stack->config.host, feed->routes);
	for (unsigned i = 0; i < FEED_QUEUE_MAX && feed_take(&feed->answers, &answer); i++)
		take_answer(stack, &answer);
	uint32_t pause_us = RTE_MAX(stack->feed_pause_us * 2, FEED_PAUSE_MIN_US);
	stack->feed_pause_us = RTE_MIN(pause_us, FEED_PAUSE_MAX_US);
	stack->feed_at_us = stack->now_us + stack->feed_pause_us;
}

void
neighbour_tick(struct stack *stack)
{
	struct neighbour_request request;
	uint32_t index;
	bool failed;
	neighbour_read_feed(stack);
	/* Requests that find no room stay due for the next turn. */
	while (stack->control_count < STACK_CONTROL_MAX / 2 &&
	       neighbour_cache_tick(&stack->neighbours, stack->now_us, &request, &index, &failed)) {
		if (failed)
			queue_drop(stack, index);
		else
			send_request(stack, &request);
	}
}

void
neighbour_drop_all(struct stack *stack)
{
	for (uint32_t i = 0; i < stack->neighbours.used; i++)
		queue_drop(stack, i);
}
