/* app/sys/threads/socket_address.h - an address and a port in the form that the kernel's sockets
 * use. */
#pragma once
#include <arpa/inet.h>
#include <sys/socket.h>

#include "proto/base/address.h"

union socket_address {
	struct sockaddr any;
	struct sockaddr_in ipv4;
	struct sockaddr_in6 ipv6;
};

/* interface is the index of the link that a link-local address belongs to. Others ignore it. */
static inline union socket_address
socket_address_of(struct address address, uint16_t port, unsigned interface)
{
	union socket_address s = {.ipv6 = {.sin6_family = AF_INET6,
					   .sin6_port = htons(port),
					   .sin6_scope_id = interface}};
	if (address_is_ipv4(address))
		s.ipv4 = (struct sockaddr_in){.sin_family = AF_INET,
					      .sin_port = htons(port),
					      .sin_addr.s_addr = htonl(address_to_ipv4(address))};
	else
		memcpy(&s.ipv6.sin6_addr, address.bytes, sizeof(address.bytes));
	return s;
}

static inline struct address
socket_address_ip(const union socket_address *s)
{
	struct address address;
	if (s->any.sa_family == AF_INET)
		return address_from_ipv4(ntohl(s->ipv4.sin_addr.s_addr));
	memcpy(address.bytes, &s->ipv6.sin6_addr, sizeof(address.bytes));
	return address;
}

static inline uint16_t
socket_address_port(const union socket_address *s)
{
	return ntohs(s->any.sa_family == AF_INET ? s->ipv4.sin_port : s->ipv6.sin6_port);
}
