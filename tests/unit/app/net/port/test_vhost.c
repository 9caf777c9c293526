/* tests/unit/app/net/port/test_vhost.c - a net_vhost whose clients change. Each of them is a
 * net_virtio_user in the same process. */
#include "app/net/port/vhost.h"

#include <stdlib.h>
#include <unistd.h>

#include <rte_ip.h>
#include <rte_tcp.h>

#include "app/net/port/device.h"
#include "app/net/port/profile.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define CLIENT   1
#define LONG_LEN 2000
#define LRO      (RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_TCP_CKSUM)

static struct port port;
static char folder[] = "/tmp/pollis-vhost-XXXXXX";
static _Atomic unsigned link_events;

/* DPDK calls this after the port's own callback. */
static int
count_event(uint16_t id, enum rte_eth_event_type type, void *argument, void *unused)
{
	(void)id, (void)type, (void)argument, (void)unused;
	link_events++;
	return 0;
}

static void
await_link(bool up)
{
	while (link_events % 2 != up)
		usleep(1000);
}

static void
start_port(void)
{
	static char name[] = "net_vhost0,iface=wire";
	char error[PORT_ERROR_MAX] = "";
	struct port_options options = {.data_lcores = 1,
				       .mbufs = 2047,
				       .rx_offload_mask = UINT64_MAX,
				       .tx_offload_mask = UINT64_MAX};
	struct port_device device;
	struct profile profile;
	struct port_plan plan;
	ck_assert(mkdtemp(folder) != NULL && chdir(folder) == 0 && eal_begin(name));
	ck_assert_int_eq(device_find("", "", &device, &options, error), 0);
	ck_assert_int_eq(profile_find(&profile, DRIVERS_CONFIG, "", "net_vhost", error),
			 PROFILE_OK);
	ck_assert_int_eq(port_plan(&device.info, &profile, &options, &plan), PORT_PLANNED);
	ck_assert(plan.tx_zero_copy);
	ck_assert_msg(port_start(&port, device.id, &plan, 0, error) == 0, "%s", error);
	rte_eth_dev_callback_register(port.id, RTE_ETH_EVENT_INTR_LSC, count_event, NULL);
}

/* The client's configuration fails unless the port offers to take long frames. */
static void
connect_client(const char *arguments, uint64_t offloads)
{
	const struct rte_eth_conf conf = {.rxmode.offloads = offloads,
					  .txmode.offloads = RTE_ETH_TX_OFFLOAD_TCP_TSO |
							     RTE_ETH_TX_OFFLOAD_TCP_CKSUM};
	ck_assert_int_eq(rte_eal_hotplug_add("vdev", "net_virtio_user0", arguments), 0);
	ck_assert_int_eq(rte_eth_dev_configure(CLIENT, 1, 1, &conf), 0);
	ck_assert_int_eq(rte_eth_rx_queue_setup(CLIENT, 0, 0, 0, NULL, port.data_pool), 0);
	ck_assert_int_eq(rte_eth_tx_queue_setup(CLIENT, 0, 0, 0, NULL), 0);
	ck_assert_int_eq(rte_eth_dev_start(CLIENT), 0);
	await_link(true);
}

static void
disconnect_client(void)
{
	rte_eth_dev_stop(CLIENT);
	ck_assert_int_eq(rte_eal_hotplug_remove("vdev", "net_virtio_user0"), 0);
	await_link(false);
}

static struct rte_ipv4_hdr *
ip_of(struct rte_mbuf *m)
{
	return rte_pktmbuf_mtod_offset(m, struct rte_ipv4_hdr *, RTE_ETHER_HDR_LEN);
}

static struct rte_tcp_hdr *
tcp_of(struct rte_mbuf *m)
{
	return (struct rte_tcp_hdr *)(ip_of(m) + 1);
}

static void
send_frame(uint16_t len)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(port.data_pool);
	memset(rte_pktmbuf_append(m, len), 0xff, len);
	rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->ether_type = RTE_BE16(RTE_ETHER_TYPE_IPV4);
	*ip_of(m) = (struct rte_ipv4_hdr){.version_ihl = RTE_IPV4_VHL_DEF,
					  .total_length = htons(len - RTE_ETHER_HDR_LEN),
					  .next_proto_id = IPPROTO_TCP};
	*tcp_of(m) = (struct rte_tcp_hdr){
		.data_off = 5 << 4, .cksum = rte_ipv4_phdr_cksum(ip_of(m), RTE_MBUF_F_TX_TCP_SEG)};
	m->tx_offload = rte_mbuf_tx_offload(RTE_ETHER_HDR_LEN, 20, 20, 1460, 0, 0, 0);
	ck_assert(len < LONG_LEN || port_prepare_long(&port, m));
	port_tx(&port, 0, &m, 1);
}

static struct rte_mbuf *
next_frame(void)
{
	struct rte_mbuf *m;
	while (rte_eth_rx_burst(CLIENT, 0, &m, 1) == 0)
		port_flush(&port, 0);
	return m;
}

/* Virtio 1.1, 5.1.6.2: the checksum field has the sum of the whole pseudo-header. */
static void
check_long_frame_arrives(void)
{
	connect_client("path=wire", LRO);
	ck_assert(!port.vhost.refuses_long);
	send_frame(LONG_LEN);
	struct rte_mbuf *m = next_frame();
	ck_assert(m->pkt_len == LONG_LEN && m->tso_segsz == 1460);
	ck_assert_uint_eq(tcp_of(m)->cksum, rte_ipv4_phdr_cksum(ip_of(m), 0));
	disconnect_client();
}

static void
check_long_frame_is_dropped(const char *arguments, uint64_t offloads)
{
	uint64_t lost = port.queues[0].tx_lost;
	send_frame(100);
	send_frame(LONG_LEN);
	send_frame(200);
	connect_client(arguments, offloads);
	ck_assert_uint_eq(next_frame()->pkt_len, 100);
	ck_assert_uint_eq(next_frame()->pkt_len, 200);
	ck_assert_uint_eq(port.queues[0].tx_lost, lost + 1);
	disconnect_client();
}

START_TEST(only_a_client_that_can_take_long_frames_gets_them)
{
	start_port();
	check_long_frame_arrives();
	check_long_frame_is_dropped("path=wire", 0);
	check_long_frame_is_dropped("path=wire,mrg_rxbuf=0", LRO);
	check_long_frame_is_dropped("path=wire,queue_size=64", LRO);
	check_long_frame_arrives();
	port_stop(&port);
	ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("vhost", only_a_client_that_can_take_long_frames_gets_them);
}
