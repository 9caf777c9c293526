/* app/sys/process/routing.c - the questions of 'ip route get' and 'nft list chains'. */
#include "app/sys/process/routing.h"

#include <endian.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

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
	answer->source = netlink_address(netlink_attribute(attributes, RTA_PREFSRC));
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

/* ---- NAT ---- */

static void
read_chain(void *found, const struct netlink_message *message)
{
	struct nfgenmsg header;
	struct span attributes;
	if (!netlink_split(message->body, &header, sizeof(header), &attributes))
		return;
	struct span type = netlink_attribute(attributes, NFTA_CHAIN_TYPE);
	struct span hook = netlink_attribute(attributes, NFTA_CHAIN_HOOK);
	if (type.len == sizeof("nat") && memcmp(type.at, "nat", type.len) == 0 &&
	    be32toh(netlink_number(hook, NFTA_HOOK_HOOKNUM, 0)) == NF_INET_LOCAL_OUT)
		*(bool *)found = true;
}

static bool
nftables_has_output_nat(void)
{
	const struct nfgenmsg all = {.nfgen_family = NFPROTO_UNSPEC};
	const struct netlink_request request = {.type = NFNL_SUBSYS_NFTABLES << 8 |
							NFT_MSG_GETCHAIN,
						.flags = NLM_F_DUMP,
						.header = &all,
						.header_size = sizeof(all)};
	bool found = false;
	int fd = netlink_open(NETLINK_NETFILTER, 0);
	if (fd < 0)
		return false;
	netlink_ask(fd, &request, read_chain, &found);
	close(fd);
	return found;
}

/* path lists the tables of iptables-legacy. Only root may read it. */
static bool
lists_nat(const char *path)
{
	char line[32];
	bool found = false;
	FILE *tables = fopen(path, "re");
	if (tables == NULL)
		return false;
	while (!found && fgets(line, sizeof(line), tables) != NULL)
		found = strcmp(line, "nat\n") == 0;
	fclose(tables);
	return found;
}

/* There is no NAT without conntrack, and the question would load the module of nftables. */
bool
routing_has_output_nat(void)
{
	return access("/proc/sys/net/netfilter/nf_conntrack_max", F_OK) == 0 &&
	       (nftables_has_output_nat() || lists_nat("/proc/net/ip_tables_names") ||
		lists_nat("/proc/net/ip6_tables_names"));
}
