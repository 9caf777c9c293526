/* app/sys/process/routing.c - the questions of 'ip route get' and 'ip xfrm policy count'. */
#include "app/sys/process/routing.h"

#include <endian.h>
#include <errno.h>
#include <linux/xfrm.h>
#include <sys/socket.h>

#include "app/sys/process/netlink.h"
#include "proto/inet/headers.h"
#include "proto/inet/tcp_config.h"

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

static int
read_route(const struct nlmsghdr *message, void *result)
{
	struct routing_answer *answer = result;
	struct rtmsg header;
	struct span attributes;
	if (!netlink_split(message, &header, sizeof(header), &attributes))
		return MNL_CB_OK;
	if (header.rtm_type == RTN_UNICAST && netlink_attribute(attributes, RTA_ENCAP).len == 0)
		answer->interface = netlink_number(attributes, RTA_OIF, 0);
	if (!address_is_none(gateway_in(attributes)))
		answer->hop = gateway_in(attributes);
	answer->mtu =
		mtu_in(netlink_attribute(attributes, RTA_METRICS), header.rtm_family == AF_INET);
	return MNL_CB_OK;
}

bool
routing_ask(int fd, const struct flow *flow, struct address source, unsigned scope,
	    struct routing_answer *answer)
{
	const struct rtmsg header = {.rtm_family =
					     address_is_ipv4(flow->remote) ? AF_INET : AF_INET6};
	union netlink_request room;
	struct nlmsghdr *request = netlink_begin(&room, RTM_GETROUTE, 0, &header, sizeof(header));
	netlink_put_address(request, RTA_DST, flow->remote);
	netlink_put_address(request, RTA_SRC, source);
	mnl_attr_put_u32(request, RTA_OIF, address_is_link_local(flow->remote) ? scope : 0);
	mnl_attr_put_u8(request, RTA_IP_PROTO, PROTOCOL_TCP);
	mnl_attr_put_u16(request, RTA_SPORT, htobe16(flow->local_port));
	mnl_attr_put_u16(request, RTA_DPORT, htobe16(flow->remote_port));
	*answer = (struct routing_answer){.hop = flow->remote};
	return netlink_ask(fd, request, read_route, answer) == 0;
}

/* ---- IPsec ---- */

static int
read_policy_counts(const struct nlmsghdr *message, void *result)
{
	uint32_t flags;
	struct xfrmu_spdinfo counts;
	struct span attributes;
	if (!netlink_split(message, &flags, sizeof(flags), &attributes))
		return MNL_CB_OK;
	struct span info = netlink_attribute(attributes, XFRMA_SPD_INFO);
	if (info.len < sizeof(counts))
		return MNL_CB_OK;
	memcpy(&counts, info.at, sizeof(counts));
	*(bool *)result = counts.incnt != 0 || counts.outcnt != 0;
	return MNL_CB_OK;
}

bool
routing_may_use_ipsec(int fd)
{
	const uint32_t flags = 0;
	union netlink_request room;
	struct nlmsghdr *request =
		netlink_begin(&room, XFRM_MSG_GETSPDINFO, 0, &flags, sizeof(flags));
	bool has_policies = true;
	if (fd < 0)
		return fd != -EPROTONOSUPPORT;
	netlink_ask(fd, request, read_policy_counts, &has_policies);
	return has_policies;
}
