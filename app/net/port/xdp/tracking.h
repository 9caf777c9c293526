/* app/net/port/xdp/tracking.h - tells the kernel's connection tracking that a connection which XDP
 * has taken is established.
 *
 * Otherwise it knows only the SYN, and treats later segments as invalid until the entry expires.
 * After the node and its keeper have ended, a stateful firewall would drop them, and the client
 * would get no reset. The entry keeps its timeout. These functions are for the helper thread.
 */
#pragma once
#include "app/net/port/xdp/program.h"

struct tracking {
	int fd; /* negative: the kernel has no netfilter */
	bool is_in_use;
	uint64_t check_at_ms;
};

void tracking_open(struct tracking *tracking);
void tracking_establish(struct tracking *tracking, const struct xdp_syn *syn);
