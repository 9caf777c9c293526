/* app/net/port/xdp/router.h - decides which connections of a shared interface the node's own stack
 * can carry. It follows the node's addresses, and keeps the kernel's routes in a cache for the
 * lcores.
 *
 * The stack can carry a client's connection if the kernel would send its segments to a neighbour on
 * the interface, and has no IPsec policies. It never carries a connection that the node opens.
 * Only the helper thread of neighbours.h calls these functions, once it runs.
 */
#pragma once
#include "app/net/port/xdp/program.h"
#include "app/sys/process/interface.h"
#include "proto/inet/routes.h"

struct router_settings {
	unsigned interface;
	struct networks networks;  /* at the start */
	bool takes_late_addresses; /* for a family that networks lacks */
	struct bind_list bind;     /* chooses among them */
};

struct router {
	struct router_settings settings;
	const struct xdp_program *program;
	int requests, policies; /* sockets of NETLINK_ROUTE and NETLINK_XFRM */
	struct networks own;    /* an address never changes once it is set */
	unsigned present;       /* the bit 1 << family of each one that the interface has */
	unsigned served;        /* the same for those that XDP takes */
	uint64_t usable_at_ms[ADDRESS_FAMILIES]; /* when all stacks know a late address */
	uint16_t mtu[ADDRESS_FAMILIES];
	bool has_ipsec;
	uint64_t refresh_at_ms; /* UINT64_MAX: nothing has changed */
	uint32_t refreshed;     /* entries of the cache that were asked for again */
	struct flow last_key;
	uint64_t last_routed_ms; /* when the last question found a route; 0: it found none */
	struct routes routes;
};

/* router is zeroed. It borrows the program and the sockets. */
void router_init(struct router *router, const struct router_settings *settings,
		 const struct xdp_program *program, int requests, int policies);
/* Asks the kernel, and puts the answer into the cache. Returns whether the stack can send there. */
bool router_ask(struct router *router, const struct flow *key);
/* Returns whether the stack may answer this SYN. Its route is then in the cache. */
bool router_admits(struct router *router, const struct flow *flow);
/* A route, a rule, an address or a link has changed. */
void router_note_change(struct router *router);
/* Does a short part of the work that a change causes. Returns the milliseconds until there is more,
 * or -1. */
int router_refresh(struct router *router);
