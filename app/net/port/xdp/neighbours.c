/* app/net/port/xdp/neighbours.c - requests and notifications have separate netlink sockets. */
#include "app/net/port/xdp/neighbours.h"

#include <errno.h>
#include <poll.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "app/sys/process/netlink.h"
#include "app/sys/threads/thread.h"

#define EVENTS_MAX    256 /* datagrams that are read before questions get their turn */
#define SYNS_MAX      64  /* the same for SYNs */
#define GROUP(number) (1u << ((number)-1))
#define GROUPS                                                                                     \
	(RTMGRP_LINK | RTMGRP_NEIGH | RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV4_RULE |  \
	 RTMGRP_IPV6_IFADDR | RTMGRP_IPV6_ROUTE | RTMGRP_IPV6_IFINFO | GROUP(RTNLGRP_IPV6_RULE) |  \
	 GROUP(RTNLGRP_NEXTHOP))
#define NUD_SETTLED (NUD_PERMANENT | NUD_NOARP | NUD_REACHABLE)
#define NUD_HAS_MAC (NUD_SETTLED | NUD_STALE | NUD_DELAY | NUD_PROBE)

/* ---- neighbours ---- */

struct entry {
	struct ndmsg header;
	struct feed_item item;
};

static int
read_entry(const struct nlmsghdr *message, void *result)
{
	struct entry *entry = result;
	struct span attributes;
	if (!netlink_split(message, &entry->header, sizeof(entry->header), &attributes))
		return MNL_CB_OK;
	struct span mac = netlink_attribute(attributes, NDA_LLADDR);
	entry->item.address = netlink_address(netlink_attribute(attributes, NDA_DST));
	entry->item.has_mac = message->nlmsg_type == RTM_NEWNEIGH && mac.len == MAC_SIZE &&
			      (entry->header.ndm_state & NUD_HAS_MAC) != 0;
	if (entry->item.has_mac)
		memcpy(entry->item.mac, mac.at, MAC_SIZE);
	return MNL_CB_OK;
}

/* NTF_USE acts as if the kernel had a packet for the neighbour. It would also make a permanent or
 * externally learned entry an ordinary one, so those are left alone. */
static void
answer(const struct neighbours *n, struct neighbour_feed *feed, struct address address)
{
	struct ndmsg key = {.ndm_family = address_is_ipv4(address) ? AF_INET : AF_INET6,
			    .ndm_ifindex = (int)n->interface};
	union netlink_request room;
	struct nlmsghdr *request = netlink_begin(&room, RTM_GETNEIGH, 0, &key, sizeof(key));
	netlink_put_address(request, NDA_DST, address);
	struct entry entry = {.header = {.ndm_state = NUD_NONE}};
	int rc = netlink_ask(n->requests, request, read_entry, &entry);
	if (entry.item.has_mac)
		feed_put(&feed->answers, &entry.item);
	if ((rc < 0 && rc != -ENOENT) || (entry.header.ndm_state & NUD_SETTLED) != 0 ||
	    (entry.header.ndm_flags & NTF_EXT_LEARNED) != 0)
		return;
	key.ndm_flags = NTF_USE;
	request = netlink_begin(&room, RTM_NEWNEIGH, NLM_F_CREATE, &key, sizeof(key));
	netlink_put_address(request, NDA_DST, address);
	netlink_ask(n->requests, request, NULL, NULL);
}

static void
pass_on_change(const struct neighbours *n, const struct nlmsghdr *message)
{
	struct entry entry = {.header = {.ndm_state = NUD_NONE}};
	read_entry(message, &entry);
	if ((unsigned)entry.header.ndm_ifindex != n->interface ||
	    entry.header.ndm_family == AF_BRIDGE || (entry.header.ndm_flags & NTF_PROXY) != 0)
		return;
	for (unsigned i = 0; i < n->feed_count; i++)
		feed_put(&n->feeds[i].answers, &entry.item);
}

/* ---- the thread ---- */

static void
answer_questions(struct neighbours *n, struct neighbour_feed *feed)
{
	struct feed_item q;
	for (unsigned i = 0; i < FEED_QUEUE_MAX && feed_take(&feed->questions, &q); i++) {
		if (q.is_route)
			router_ask(&n->router, &(struct flow){q.address, 0, q.local_port});
		else
			answer(n, feed, q.address);
	}
}

static void
pass_on_syns(struct neighbours *n)
{
	struct xdp_syn syn;
	for (unsigned i = 0; i < SYNS_MAX && xdp_program_take_syn(n->program, &syn); i++) {
		if (router_admits(&n->router, &syn.flow)) {
			xdp_program_admit(n->program, &syn.flow, syn.seq);
			tracking_establish(&n->tracking, &syn);
			syns_give_to_node(n->syns, &syn);
		} else {
			xdp_program_revoke(n->program, &syn.flow);
			syns_give_to_kernel(n->syns, &syn);
		}
	}
}

static int
on_event(const struct nlmsghdr *message, void *neighbours)
{
	struct neighbours *n = neighbours;
	if (message->nlmsg_type == RTM_NEWNEIGH || message->nlmsg_type == RTM_DELNEIGH)
		pass_on_change(n, message);
	else if (message->nlmsg_type != RTM_GETNEIGH)
		router_note_change(&n->router);
	return MNL_CB_OK;
}

static void
read_events(struct neighbours *n)
{
	int rc = 0;
	for (unsigned i = 0; i < EVENTS_MAX && rc == 0; i++)
		rc = netlink_receive(n->events, on_event, n);
	if (rc < 0 && rc != -EAGAIN)
		router_note_change(&n->router);
}

static void *
serve_stacks(void *neighbours)
{
	struct neighbours *n = neighbours;
	struct pollfd fds[] = {
		{.fd = n->bell, .events = POLLIN},
		{.fd = n->events, .events = POLLIN},
		{.fd = n->program->syns, .events = POLLIN},
	};
	eventfd_t rings;
	while (!atomic_load(&n->stopping)) {
		int wait_ms = router_refresh(&n->router);
		activity_rest(&n->activity);
		poll(fds, countof(fds), wait_ms);
		activity_step(&n->activity);
		if (fds[0].revents != 0)
			eventfd_read(n->bell, &rings);
		if (fds[1].revents != 0)
			read_events(n);
		for (unsigned i = 0; i < n->feed_count; i++)
			answer_questions(n, &n->feeds[i]);
		pass_on_syns(n);
	}
	return NULL;
}

static void
wake(void *neighbours)
{
	eventfd_write(((const struct neighbours *)neighbours)->bell, 1);
}

int
neighbours_start(struct neighbours *n, const struct router_settings *settings,
		 const struct xdp_program *program, struct syns *syns, unsigned feed_count)
{
	memset(n, 0, sizeof(*n));
	n->interface = settings->interface;
	n->program = program;
	n->syns = syns;
	n->feed_count = feed_count;
	n->feeds = calloc(feed_count, sizeof(n->feeds[0]));
	if (n->feeds == NULL)
		return -ENOMEM;
	n->requests = netlink_open(NETLINK_ROUTE, 0);
	n->policies = netlink_open(NETLINK_XFRM, 0);
	n->events = netlink_open(NETLINK_ROUTE, GROUPS);
	tracking_open(&n->tracking);
	n->bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (n->bell < 0)
		return -errno;
	if (n->events < 0 || n->requests < 0)
		return n->events < 0 ? n->events : n->requests;
	router_init(&n->router, settings, program, n->requests, n->policies);
	for (unsigned i = 0; i < feed_count; i++) {
		n->feeds[i].wake = wake;
		n->feeds[i].helper = n;
		n->feeds[i].routes = &n->router.routes;
	}
	int rc = thread_start(&n->thread, "pollis-routes", serve_stacks, n);
	n->started = rc == 0;
	return rc;
}

void
neighbours_stop(struct neighbours *n)
{
	const int fds[] = {n->requests, n->policies, n->events, n->tracking.fd, n->bell};
	if (n->feeds == NULL)
		return;
	if (n->started) {
		atomic_store(&n->stopping, true);
		wake(n);
		pthread_join(n->thread, NULL);
	}
	for (size_t i = 0; i < countof(fds); i++)
		if (fds[i] >= 0)
			close(fds[i]);
	free(n->feeds);
}
