/* app/net/port/xdp/neighbours.h - the helper thread that feeds the kernel's neighbours and routes
 * of one interface to the stacks of all lcores (proto/inet/neighbour_feed.h).
 *
 * It answers a question about a neighbour from the kernel's table, and has the kernel resolve an
 * address that is missing or stale there. Every change of that table goes to all stacks.
 *
 * It also asks for the route of each SYN (router.h), and only then passes the SYN on (syns.h). So
 * the stack finds the route in the cache, and the kernel gets the connections that leave elsewhere.
 */
#pragma once
#include <pthread.h>

#include "app/net/port/xdp/router.h"
#include "app/net/port/xdp/syns.h"
#include "app/net/port/xdp/tracking.h"
#include "app/sys/threads/activity.h"
#include "proto/inet/neighbour_feed.h"

struct neighbours {
	unsigned interface;
	const struct xdp_program *program;
	struct neighbour_feed *feeds;
	unsigned feed_count;
	int requests, policies, events, bell; /* three netlink sockets and an eventfd */
	struct activity activity;
	pthread_t thread;
	bool started;
	_Atomic bool stopping;
	struct syns *syns;
	struct tracking tracking;
	struct router router;
};

/* Creates feed_count feeds. It borrows the program and syns. Returns 0 or negative errno. Call
 * neighbours_stop() in either case, after the stacks have ended. */
int neighbours_start(struct neighbours *n, const struct router_settings *settings,
		     const struct xdp_program *program, struct syns *syns, unsigned feed_count);
void neighbours_stop(struct neighbours *n);
