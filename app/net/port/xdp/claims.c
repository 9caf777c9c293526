/* app/net/port/xdp/claims.c - one socket for each port and address. */
#include "app/net/port/xdp/claims.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/process/open_files.h"
#include "app/sys/threads/socket_address.h"

void
claims_init(struct claims *claims, const struct networks *networks)
{
	memset(claims, 0, sizeof(*claims));
	claims->networks = *networks;
	open_files_add((rlim_t)CLAIMS_MAX * ADDRESS_FAMILIES);
}

/* As for a server, the connections that a former listener has left are no obstacle. */
static int
open_bound(struct address own, uint16_t port)
{
	const int on = 1, off = 0;
	const union socket_address at = socket_address_of(own, port, 0);
	int fd = socket(at.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on)); /* it may still be tentative */
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	/* While SO_REUSEADDR is set, another program could listen on the port. */
	if (bind(fd, &at.any, sizeof(at)) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &off, sizeof(off)) == 0)
		return fd;
	int rc = -errno;
	close(fd);
	return rc;
}

static void
keep_only(struct claims *claims, unsigned count)
{
	for (; claims->count > count; claims->count--)
		for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
			if (claims->at[claims->count - 1].fds[family] >= 0)
				close(claims->at[claims->count - 1].fds[family]);
}

int
claims_add(struct claims *claims, uint16_t port)
{
	for (unsigned i = 0; i < claims->count; i++)
		if (claims->at[i].port == port)
			return 0;
	if (claims->count == CLAIMS_MAX)
		return -ENOSPC;
	struct claim *claim = &claims->at[claims->count++];
	claim->port = port;
	claim->fds[ADDRESS_IPV4] = claim->fds[ADDRESS_IPV6] = -1;
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		if (!networks_have(&claims->networks, family))
			continue;
		int fd = open_bound(claims->networks.of[family].own, port);
		if (fd < 0) {
			keep_only(claims, claims->count - 1);
			return fd;
		}
		claim->fds[family] = fd;
	}
	return 0;
}

void
claims_share(const struct claims *claims, bool shares)
{
	const int reuse = shares;
	for (const struct claim *c = claims->at; c < claims->at + claims->count; c++)
		for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
			if (c->fds[family] >= 0)
				setsockopt(c->fds[family], SOL_SOCKET, SO_REUSEADDR, &reuse,
					   sizeof(reuse));
}

void
claims_close(struct claims *claims)
{
	keep_only(claims, 0);
}
