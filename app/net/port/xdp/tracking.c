/* app/net/port/xdp/tracking.c - the request of "conntrack --update --state ESTABLISHED". */
#include "app/net/port/xdp/tracking.h"

#include <endian.h>
#include <errno.h>
#include <sys/socket.h>

#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "app/sys/process/kernel_file.h"
#include "app/sys/process/netlink.h"
#include "app/sys/threads/monotonic.h"
#include "proto/inet/headers.h"

#define CHECK_PAUSE_MS 1000

static void
put_tuple(struct nlmsghdr *request, const struct xdp_syn *syn)
{
	bool ipv4 = address_is_ipv4(syn->local);
	struct nlattr *tuple = mnl_attr_nest_start(request, CTA_TUPLE_ORIG);
	struct nlattr *part = mnl_attr_nest_start(request, CTA_TUPLE_IP);
	netlink_put_address(request, ipv4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC, syn->flow.remote);
	netlink_put_address(request, ipv4 ? CTA_IP_V4_DST : CTA_IP_V6_DST, syn->local);
	mnl_attr_nest_end(request, part);
	part = mnl_attr_nest_start(request, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(request, CTA_PROTO_NUM, PROTOCOL_TCP);
	mnl_attr_put_u16(request, CTA_PROTO_SRC_PORT, htobe16(syn->flow.remote_port));
	mnl_attr_put_u16(request, CTA_PROTO_DST_PORT, htobe16(syn->flow.local_port));
	mnl_attr_nest_end(request, part);
	mnl_attr_nest_end(request, tuple);
}

/* The kernel does not see the sequence numbers advance, so it must not check them. */
static void
put_established(struct nlmsghdr *request)
{
	const struct nf_ct_tcp_flags liberal = {IP_CT_TCP_FLAG_BE_LIBERAL,
						IP_CT_TCP_FLAG_BE_LIBERAL};
	struct nlattr *state = mnl_attr_nest_start(request, CTA_PROTOINFO);
	struct nlattr *tcp = mnl_attr_nest_start(request, CTA_PROTOINFO_TCP);
	mnl_attr_put_u8(request, CTA_PROTOINFO_TCP_STATE, TCP_CONNTRACK_ESTABLISHED);
	mnl_attr_put(request, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, sizeof(liberal), &liberal);
	mnl_attr_put(request, CTA_PROTOINFO_TCP_FLAGS_REPLY, sizeof(liberal), &liberal);
	mnl_attr_nest_end(request, tcp);
	mnl_attr_nest_end(request, state);
}

/* Without entries, a request would only take time, and make the kernel load modules. */
static bool
has_entries(void)
{
	return kernel_file_number("/proc/sys/net/netfilter/nf_conntrack_count") != 0;
}

void
tracking_open(struct tracking *tracking)
{
	*tracking = (struct tracking){.fd = netlink_open(NETLINK_NETFILTER, 0)};
}

void
tracking_establish(struct tracking *tracking, const struct xdp_syn *syn)
{
	uint64_t now_ms = monotonic_ms();
	if (now_ms >= tracking->check_at_ms) {
		tracking->check_at_ms = now_ms + CHECK_PAUSE_MS;
		tracking->is_in_use = tracking->fd >= 0 && has_entries();
	}
	if (!tracking->is_in_use)
		return;
	const struct nfgenmsg header = {.nfgen_family =
						address_is_ipv4(syn->local) ? AF_INET : AF_INET6};
	union netlink_request room;
	struct nlmsghdr *request = netlink_begin(
		&room, NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_NEW, 0, &header, sizeof(header));
	put_tuple(request, syn);
	put_established(request);
	/* A kernel that lacks the module for these requests would run modprobe for each one. */
	int rc = netlink_ask(tracking->fd, request, NULL, NULL);
	tracking->is_in_use = rc == 0 || rc == -ENOENT;
}
