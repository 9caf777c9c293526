/* app/sys/process/routing.h - asks the kernel what it would do with a TCP segment that this machine
 * sends. These calls block, so they are for helper threads. */
#pragma once
#include <stdint.h>

#include "proto/inet/flow.h"

struct routing_answer {
	unsigned interface; /* 0: it stays on this machine, or gets further headers */
	struct address hop; /* the neighbour that gets it, of either family */
	uint32_t mtu;       /* of the route; 0: that of the interface */
};

/* Applies the kernel's rules, tables and multipath hash. fd is a socket of NETLINK_ROUTE. scope is
 * the interface of a link-local peer. Returns false without a route. */
bool routing_ask(int fd, const struct flow *flow, struct address source, unsigned scope,
		 struct routing_answer *answer);
/* Returns false if the machine is known to have no IPsec policy for its own packets. fd is what
 * netlink_open() has returned for NETLINK_XFRM, which may be an error. */
bool routing_may_use_ipsec(int fd);
