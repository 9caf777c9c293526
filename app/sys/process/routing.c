/* app/sys/process/routing.c - the questions of 'ip route get' and 'ip xfrm policy count'. */
#include "app/sys/process/routing.h"

#include <endian.h>
#include <errno.h>
#include <linux/xfrm.h>
#include <sys/socket.h>

#include "app/sys/process/netlink.h"
#include "proto/inet/headers.h"
#include "proto/inet/tcp_config.h"

#define BYTES_OF(value) ((struct span){(const uint8_t *)&(value), sizeof(value)})

/* RTA_VIA is a gateway of the other family, behind 2 bytes that name the family. */
static struct address
gateway_in(struct span attributes)
{
	struct span via = netlink_attribute(attributes, RTA_VIA);
	if (via.len > 2)
		return netlink_address((struct span){via.at + 2, via.len - 2});
	return netlink_address(netlink_attribute(attributes, RTA_GATEWAY));
}

/* A route's advmss is a limit for the peer's segments. It is applied to both directions. */
static uint32_t
mtu_in(struct span metrics, bool ipv4)
{
	uint32_t mtu = netlink_number(metrics, RTAX_MTU, 0);
	uint32_t mss = netlink_number(metrics, RTAX_ADVMSS, 0);
	uint32_t announced = mss + (ipv4 ? IP_TCP_HEADERS : IPV6_TCP_HEADERS);
	return mss != 0 && (mtu == 0 || announced < mtu) ? announced : mtu;
}

static void
read_route(void *result, const struct netlink_message *message)
{
	struct routing_answer *answer = result;
	struct rtmsg header;
	struct span attributes;
	if (!netlink_split(message->body, &header, sizeof(header), &attributes))
		return;
	if (header.rtm_type == RTN_UNICAST && netlink_attribute(attributes, RTA_ENCAP).len == 0)
		answer->interface = netlink_number(attributes, RTA_OIF, 0);
	if (!address_is_none(gateway_in(attributes)))
		answer->hop = gateway_in(attributes);
	answer->mtu =
		mtu_in(netlink_attribute(attributes, RTA_METRICS), header.rtm_family == AF_INET);
}

bool
routing_ask(int fd, const struct flow *flow, struct address source, unsigned scope,
	    struct routing_answer *answer)
{
	const uint8_t protocol = PROTOCOL_TCP;
	const uint16_t local_port = htobe16(flow->local_port);
	const uint16_t remote_port = htobe16(flow->remote_port);
	const uint32_t interface = address_is_link_local(flow->remote) ? scope : 0;
	const struct rtmsg header = {.rtm_family =
					     address_is_ipv4(flow->remote) ? AF_INET : AF_INET6};
	const struct netlink_request request = {
		.type = RTM_GETROUTE,
		.header = &header,
		.header_size = sizeof(header),
		.attributes = {{RTA_DST, netlink_value_of(&flow->remote)},
			       {RTA_SRC, netlink_value_of(&source)},
			       {RTA_OIF, BYTES_OF(interface)},
			       {RTA_IP_PROTO, BYTES_OF(protocol)},
			       {RTA_SPORT, BYTES_OF(local_port)},
			       {RTA_DPORT, BYTES_OF(remote_port)}},
	};
	*answer = (struct routing_answer){.hop = flow->remote};
	return netlink_ask(fd, &request, read_route, answer) == 0;
}

/* ---- IPsec ---- */

static void
read_policy_counts(void *result, const struct netlink_message *message)
{
	uint32_t flags;
	struct xfrmu_spdinfo counts;
	struct span attributes, rest;
	if (netlink_split(message->body, &flags, sizeof(flags), &attributes) &&
	    netlink_split(netlink_attribute(attributes, XFRMA_SPD_INFO), &counts, sizeof(counts),
			  &rest))
		*(bool *)result = counts.incnt != 0 || counts.outcnt != 0;
}

bool
routing_may_use_ipsec(int fd)
{
	const uint32_t flags = 0;
	const struct netlink_request request = {
		.type = XFRM_MSG_GETSPDINFO, .header = &flags, .header_size = sizeof(flags)};
	bool has_policies = true;
	if (fd < 0)
		return fd != -EPROTONOSUPPORT;
	netlink_ask(fd, &request, read_policy_counts, &has_policies);
	return has_policies;
}
