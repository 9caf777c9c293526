/* app/net/port/xdp/tracking.c - the request of "conntrack --update --state ESTABLISHED". */
#include "app/net/port/xdp/tracking.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "app/sys/process/netlink.h"
#include "app/sys/threads/monotonic.h"
#include "proto/inet/headers.h"

#define CHECK_PAUSE_MS 1000

struct nest { /* attributes that are the value of another one */
	size_t len;
	uint8_t bytes[NETLINK_BODY_MAX];
};

static void
put(struct nest *nest, uint16_t type, const void *value, size_t len)
{
	nest->len += netlink_put(nest->bytes + nest->len, sizeof(nest->bytes) - nest->len, type,
				 (struct span){value, len});
}

static struct nest
tuple_of(const struct xdp_syn *syn)
{
	struct nest addresses = {0}, ports = {0}, tuple = {0};
	struct span from = netlink_value_of(&syn->flow.remote), to = netlink_value_of(&syn->local);
	bool ipv4 = address_is_ipv4(syn->local);
	put(&addresses, ipv4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC, from.at, from.len);
	put(&addresses, ipv4 ? CTA_IP_V4_DST : CTA_IP_V6_DST, to.at, to.len);
	put(&ports, CTA_PROTO_NUM, &(uint8_t){PROTOCOL_TCP}, sizeof(uint8_t));
	put(&ports, CTA_PROTO_SRC_PORT, &(uint16_t){htobe16(syn->flow.remote_port)},
	    sizeof(uint16_t));
	put(&ports, CTA_PROTO_DST_PORT, &(uint16_t){htobe16(syn->flow.local_port)},
	    sizeof(uint16_t));
	put(&tuple, NLA_F_NESTED | CTA_TUPLE_IP, addresses.bytes, addresses.len);
	put(&tuple, NLA_F_NESTED | CTA_TUPLE_PROTO, ports.bytes, ports.len);
	return tuple;
}

/* The kernel does not see the sequence numbers advance, so it must not check them. */
static struct nest
established(void)
{
	const struct nf_ct_tcp_flags liberal = {IP_CT_TCP_FLAG_BE_LIBERAL,
						IP_CT_TCP_FLAG_BE_LIBERAL};
	struct nest tcp = {0}, state = {0};
	put(&tcp, CTA_PROTOINFO_TCP_STATE, &(uint8_t){TCP_CONNTRACK_ESTABLISHED}, sizeof(uint8_t));
	put(&tcp, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, &liberal, sizeof(liberal));
	put(&tcp, CTA_PROTOINFO_TCP_FLAGS_REPLY, &liberal, sizeof(liberal));
	put(&state, NLA_F_NESTED | CTA_PROTOINFO_TCP, tcp.bytes, tcp.len);
	return state;
}

/* Without entries, a request would only take time, and make the kernel load modules. */
static bool
has_entries(void)
{
	char digit = '0';
	int fd = open("/proc/sys/net/netfilter/nf_conntrack_count", O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	bool has = read(fd, &digit, 1) == 1 && digit != '0';
	close(fd);
	return has;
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
	const struct nest tuple = tuple_of(syn), state = established();
	const struct netlink_request request = {
		.type = NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_NEW,
		.header = &header,
		.header_size = sizeof(header),
		.attributes = {{NLA_F_NESTED | CTA_TUPLE_ORIG, {tuple.bytes, tuple.len}},
			       {NLA_F_NESTED | CTA_PROTOINFO, {state.bytes, state.len}}}};
	/* A kernel that lacks the module for these requests would run modprobe for each one. */
	int rc = netlink_ask(tracking->fd, &request, NULL, NULL);
	tracking->is_in_use = rc == 0 || rc == -ENOENT;
}
