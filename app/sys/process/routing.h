/* app/sys/process/routing.h - asks the kernel what it would do with a TCP segment that this machine
 * sends. These calls block, so they are for helper threads. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/inet/flow.h"

struct routing_answer {
	unsigned interface;    /* 0: it stays on this machine, or gets further headers */
	struct address hop;    /* the neighbour that gets it, of either family */
	struct address source; /* the kernel's choice, if the question had none */
	uint32_t mtu;          /* of the route; 0: that of the interface */
};

/* Applies the kernel's rules, tables and multipath hash. fd is a socket of NETLINK_ROUTE. source
 * may be ADDRESS_NONE. scope is the interface of a link-local peer. Returns false without a
 * route. */
bool routing_ask(int fd, const struct flow *flow, struct address source, unsigned scope,
		 struct routing_answer *answer);
/* Returns whether nftables or iptables has a chain that may change the destination of a connection
 * that this machine opens. */
bool routing_has_output_nat(void);
