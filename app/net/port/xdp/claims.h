/* app/net/port/xdp/claims.h - keeps the kernel from using the node's TCP ports, by binding a socket
 * to each of them.
 *
 * The sockets never listen. Unlike ip_local_reserved_ports, they also reveal a port that is in use,
 * refuse an explicit bind() by another program, and end with the process.
 */
#pragma once
#include <stdint.h>

#include "proto/base/networks.h"

#define CLAIMS_MAX 256

struct claim {
	uint16_t port;
	int fds[ADDRESS_FAMILIES]; /* -1: the node has no such address */
};

struct claims {
	struct networks networks;
	unsigned count;
	struct claim at[CLAIMS_MAX];
};

/* Also raises the soft limit of open files by what the claims may need. */
void claims_init(struct claims *claims, const struct networks *networks);
/* Returns 0, also if the port was claimed before; -EADDRINUSE; -ENOSPC beyond CLAIMS_MAX; or
 * another negative errno. */
int claims_add(struct claims *claims, uint16_t port);
/* While shares is set, the node can open listeners at the ports of claims_add(). */
void claims_share(const struct claims *claims, bool shares);
void claims_close(struct claims *claims);
