/* tests/unit/app/net/port/test_xdp.c - where XDP is used, and the order in which frames leave. */
#include <sys/socket.h>

#include <rte_mbuf.h>
#include <rte_tcp.h>

#include "app/net/port/xdp/sender.h"
#include "app/net/port/xdp/support.h"
#include "tests/unit/runner.h"

START_TEST(a_mode_is_used_only_where_it_loses_no_frame)
{
	const struct xdp_support old = {REDIRECT_UNKNOWN, false, false};
	const struct {
		struct interface interface;
		struct xdp_support support;
		bool native, generic;
	} cases[] = {
		{{.driver = "veth"}, old, true, false},
		{{.driver = "bridge"}, old, false, false},
		{{.driver = "bonding"}, {REDIRECT_YES, true, false}, false, true},
		{{.driver = "hv_netvsc", .is_hardware = true}, old, false, false},
		{{.driver = "ixgbe", .is_hardware = true}, old, true, true},
		{{.driver = "ixgbevf", .is_hardware = true}, old, false, true},
		{{.driver = "nfp", .is_hardware = true}, {REDIRECT_NO, true, false}, false, true},
		{{.driver = "gve", .is_hardware = true}, {REDIRECT_YES, true, false}, true, true},
		{{.driver = "virtio_net", .is_hardware = true},
		 {REDIRECT_YES, true, true},
		 true,
		 false},
	};
	for (size_t i = 0; i < RTE_DIM(cases); i++) {
		const struct interface *interface = &cases[i].interface;
		bool native = xdp_native_obstacle(interface, cases[i].support) == NULL;
		bool generic = xdp_generic_obstacle(interface, cases[i].support) == NULL;
		ck_assert_msg(native == cases[i].native && generic == cases[i].generic, "%s",
			      interface->driver);
	}
}
END_TEST

START_TEST(on_a_full_link_short_frames_pass_only_those_of_other_connections)
{
	static const uint16_t ports[] = {1, 2, 1, 3, 4}, lens[] = {1000, 60, 60, 1000, 60};
	static struct rte_tcp_hdr bytes[RTE_DIM(ports)][50];
	static struct rte_mbuf mbufs[RTE_DIM(ports)];
	struct rte_mbuf *frames[RTE_DIM(ports)];
	_Atomic uint64_t lost = 0;
	int full[2], empty[2];
	ck_assert(socketpair(AF_UNIX, SOCK_DGRAM, 0, full) == 0);
	ck_assert(socketpair(AF_UNIX, SOCK_DGRAM, 0, empty) == 0);
	while (send(full[0], bytes, sizeof(bytes), MSG_DONTWAIT) > 0)
		continue;
	for (size_t i = 0; i < RTE_DIM(ports); i++) {
		bytes[i][0].dst_port = rte_cpu_to_be_16(ports[i]);
		mbufs[i] = (struct rte_mbuf){.buf_addr = bytes[i],
					     .nb_segs = 1,
					     .pkt_len = lens[i],
					     .data_len = lens[i]};
		frames[i] = &mbufs[i];
		rte_mbuf_refcnt_set(frames[i], 2);
	}
	ck_assert_uint_eq(sender_send(&(struct sender){full[0], empty[0], &lost}, frames, 5), 2);
	ck_assert(frames[2] == &mbufs[0] && frames[3] == &mbufs[2] && frames[4] == &mbufs[3]);
	for (size_t i = 0; i < RTE_DIM(ports); i++)
		ck_assert_int_eq(rte_mbuf_refcnt_read(&mbufs[i]), i == 1 || i == 4 ? 1 : 2);
	ck_assert(lost == 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("xdp", a_mode_is_used_only_where_it_loses_no_frame,
			 on_a_full_link_short_frames_pass_only_those_of_other_connections);
}
