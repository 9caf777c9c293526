/* app/port/xdp/neighbours.c - one netlink socket for requests, and one for notifications. */
#include "app/port/xdp/neighbours.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "app/env/interface.h"
#include "app/env/log.h"
#include "app/env/monotonic.h"
#include "app/env/netlink.h"
#include "app/env/thread.h"

#define ROUTES_PAUSE_MS 100 /* from a change until all routes are read again */
#define EVENTS_MAX      256 /* datagrams that are read before questions get their turn */
#define GROUPS                                                                                     \
	(RTMGRP_LINK | RTMGRP_NEIGH | RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE |                     \
	 RTMGRP_IPV6_IFADDR | RTMGRP_IPV6_ROUTE)
#define NUD_SETTLED (NUD_PERMANENT | NUD_NOARP | NUD_REACHABLE)
#define NUD_HAS_MAC (NUD_SETTLED | NUD_STALE | NUD_DELAY | NUD_PROBE)

/* ---- routes ---- */

/* RTA_VIA is a gateway of the other family, behind 2 bytes that name the family. */
static struct address
gateway_in(struct span attributes)
{
	struct span via = netlink_attribute(attributes, RTA_VIA);
	if (via.len > 2)
		return netlink_address((struct span){via.at + 2, via.len - 2});
	return netlink_address(netlink_attribute(attributes, RTA_GATEWAY));
}

/* Finds the first next hop on the interface. Returns false if the route has none. */
static bool
find_hop(struct span attributes, unsigned interface, struct address *gateway)
{
	struct span hops = netlink_attribute(attributes, RTA_MULTIPATH), own;
	struct rtnexthop hop;
	while (netlink_split(hops, &hop, sizeof(hop), &own) && hop.rtnh_len >= sizeof(hop) &&
	       hop.rtnh_len <= hops.len) {
		if ((unsigned)hop.rtnh_ifindex == interface &&
		    (hop.rtnh_flags & RTNH_F_DEAD) == 0) {
			*gateway = gateway_in((struct span){own.at, hop.rtnh_len - sizeof(hop)});
			return true;
		}
		hops = (struct span){hops.at + hop.rtnh_len, hops.len - hop.rtnh_len};
	}
	*gateway = gateway_in(attributes);
	return netlink_number(attributes, RTA_OIF, 0) == interface;
}

static void
add_route(void *neighbours, const struct netlink_message *message)
{
	struct neighbours *n = neighbours;
	struct rtmsg header;
	struct span attributes;
	struct route route;
	if (!netlink_split(message->body, &header, sizeof(header), &attributes) ||
	    (header.rtm_family != AF_INET && header.rtm_family != AF_INET6) ||
	    header.rtm_type != RTN_UNICAST || (header.rtm_flags & RTM_F_CLONED) != 0 ||
	    header.rtm_tos != 0 || netlink_attribute(attributes, RTA_ENCAP).len > 0 ||
	    !find_hop(attributes, n->interface, &route.gateway))
		return;
	route.network = netlink_address(netlink_attribute(attributes, RTA_DST));
	if (header.rtm_dst_len == 0 && header.rtm_family == AF_INET)
		route.network = address_from_ipv4(0);
	if (address_is_ipv4(route.network) != (header.rtm_family == AF_INET))
		return; /* an IPv6 route for mapped addresses */
	route.prefix = header.rtm_dst_len;
	route.metric = netlink_number(attributes, RTA_PRIORITY, 0);
	route.is_main = header.rtm_table == RT_TABLE_MAIN;
	n->routes_lost |= !routes_add(&n->routes, &route);
}

static int
read_routes(struct neighbours *n)
{
	const struct rtmsg all = {.rtm_family = AF_UNSPEC};
	const struct netlink_request request = {RTM_GETROUTE, NLM_F_DUMP, &all, sizeof(all)};
	struct interface interface;
	if (interface_read(n->interface, &interface) == 0)
		n->routes.mtu = interface.mtu;
	n->routes.count = 0;
	n->routes_lost = false;
	int rc = netlink_ask(n->requests, &request, add_route, n);
	n->routes_changed = rc < 0;
	n->offers_due = rc < 0 ? 0 : (uint32_t)((UINT64_C(1) << n->feed_count) - 1);
	if (n->routes_lost && !n->loss_logged)
		log_warning(
			"The interface has more than %d routes: the node ignores those with the "
			"longest prefixes",
			ROUTES_MAX);
	n->loss_logged = n->routes_lost;
	return rc;
}

static void
offer_routes(struct neighbours *n)
{
	for (unsigned i = 0; i < n->feed_count; i++)
		if ((n->offers_due >> i & 1) != 0 && feed_offer_routes(&n->feeds[i], &n->routes))
			n->offers_due &= ~(UINT32_C(1) << i);
}

/* ---- neighbours ---- */

struct entry {
	struct ndmsg header;
	struct feed_item item;
};

static void
read_entry(void *result, const struct netlink_message *message)
{
	struct entry *entry = result;
	struct span attributes;
	if (!netlink_split(message->body, &entry->header, sizeof(entry->header), &attributes))
		return;
	struct span mac = netlink_attribute(attributes, NDA_LLADDR);
	entry->item.address = netlink_address(netlink_attribute(attributes, NDA_DST));
	entry->item.has_mac = message->type == RTM_NEWNEIGH && mac.len == MAC_SIZE &&
			      (entry->header.ndm_state & NUD_HAS_MAC) != 0;
	if (entry->item.has_mac)
		memcpy(entry->item.mac, mac.at, MAC_SIZE);
}

/* NTF_USE acts as if the kernel had a packet for the neighbour. It would also make a permanent or
 * externally learned entry an ordinary one, so those are left alone. */
static void
answer(const struct neighbours *n, struct neighbour_feed *feed, struct address address)
{
	struct ndmsg key = {.ndm_family = address_is_ipv4(address) ? AF_INET : AF_INET6,
			    .ndm_ifindex = (int)n->interface};
	struct netlink_request request = {RTM_GETNEIGH, 0, &key, sizeof(key), NDA_DST, address};
	struct entry entry = {.header = {.ndm_state = NUD_NONE}};
	int rc = netlink_ask(n->requests, &request, read_entry, &entry);
	if (entry.item.has_mac)
		feed_put(&feed->answers, &entry.item);
	if ((rc < 0 && rc != -ENOENT) || (entry.header.ndm_state & NUD_SETTLED) != 0 ||
	    (entry.header.ndm_flags & NTF_EXT_LEARNED) != 0)
		return;
	key.ndm_flags = NTF_USE;
	request.type = RTM_NEWNEIGH;
	request.flags = NLM_F_CREATE;
	netlink_ask(n->requests, &request, NULL, NULL);
}

static void
answer_questions(const struct neighbours *n)
{
	struct feed_item question;
	eventfd_t rings;
	eventfd_read(n->bell, &rings);
	for (struct neighbour_feed *feed = n->feeds; feed < n->feeds + n->feed_count; feed++)
		for (unsigned i = 0; i < FEED_QUEUE_MAX && feed_take(&feed->questions, &question);
		     i++)
			answer(n, feed, question.address);
}

static void
pass_on_change(const struct neighbours *n, const struct netlink_message *message)
{
	struct entry entry = {.header = {.ndm_state = NUD_NONE}};
	read_entry(&entry, message);
	if ((unsigned)entry.header.ndm_ifindex != n->interface ||
	    entry.header.ndm_family == AF_BRIDGE || (entry.header.ndm_flags & NTF_PROXY) != 0)
		return;
	for (unsigned i = 0; i < n->feed_count; i++)
		feed_put(&n->feeds[i].answers, &entry.item);
}

/* ---- the thread ---- */

static void
warn_of_lost_address(const struct neighbours *n, const struct netlink_message *message)
{
	char text[ADDRESS_TEXT_MAX];
	struct address lost = interface_address_in(message, n->interface);
	if (!address_is_none(lost) && address_equal(lost, networks_own(&n->networks, lost)))
		log_warning(
			"The interface has lost the node's address %s: add it again, or restart "
			"the node to use another one",
			address_text(lost, text));
}

/* The kernel removes IPv4 routes silently when an address or a link goes. */
static void
on_event(void *neighbours, const struct netlink_message *message)
{
	struct neighbours *n = neighbours;
	if (message->type == RTM_NEWNEIGH || message->type == RTM_DELNEIGH)
		pass_on_change(n, message);
	else if (message->type != RTM_GETNEIGH)
		n->routes_changed = true;
	if (message->type == RTM_DELADDR)
		warn_of_lost_address(n, message);
}

static void
read_events(struct neighbours *n)
{
	int rc = 0;
	for (unsigned i = 0; i < EVENTS_MAX && rc == 0; i++)
		rc = netlink_receive(n->events, on_event, n);
	n->routes_changed |= rc < 0 && rc != -EAGAIN;
}

static void *
serve_stacks(void *neighbours)
{
	struct neighbours *n = neighbours;
	struct pollfd fds[] = {
		{.fd = n->bell,   .events = POLLIN},
                {.fd = n->events, .events = POLLIN}
        };
	uint64_t read_at_ms = 0;
	while (!atomic_load(&n->stopping)) {
		poll(fds, 2, n->routes_changed || n->offers_due != 0 ? ROUTES_PAUSE_MS : -1);
		if (!n->routes_changed)
			read_at_ms = monotonic_ms() + ROUTES_PAUSE_MS;
		read_events(n);
		answer_questions(n);
		if (n->routes_changed && monotonic_ms() >= read_at_ms)
			read_routes(n);
		offer_routes(n);
	}
	return NULL;
}

static void
wake(void *neighbours)
{
	eventfd_write(((const struct neighbours *)neighbours)->bell, 1);
}

int
neighbours_start(struct neighbours *n, unsigned interface, const struct networks *networks,
		 unsigned feed_count)
{
	memset(n, 0, sizeof(*n));
	n->interface = interface;
	n->networks = *networks;
	n->feed_count = feed_count;
	n->feeds = calloc(feed_count, sizeof(n->feeds[0]));
	if (n->feeds == NULL)
		return -ENOMEM;
	n->requests = netlink_open(0);
	n->events = netlink_open(GROUPS);
	n->bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (n->bell < 0)
		return -errno;
	int rc = n->events < 0 ? n->events : n->requests < 0 ? n->requests : read_routes(n);
	if (rc < 0)
		return rc;
	for (unsigned i = 0; i < feed_count; i++) {
		n->feeds[i].wake = wake;
		n->feeds[i].helper = n;
	}
	offer_routes(n);
	rc = thread_start(&n->thread, "pollis-routes", serve_stacks, n);
	n->started = rc == 0;
	return rc;
}

void
neighbours_stop(struct neighbours *n)
{
	const int fds[] = {n->requests, n->events, n->bell};
	if (n->feeds == NULL)
		return;
	if (n->started) {
		atomic_store(&n->stopping, true);
		wake(n);
		pthread_join(n->thread, NULL);
	}
	for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
		if (fds[i] >= 0)
			close(fds[i]);
	free(n->feeds);
}
