/* tests/unit/app/net/port/test_port_plan.c - every profile over what its devices
 * report, and every refusal. */
#include "app/net/port/port_plan.h"

#include <string.h>

#include <rte_ethdev.h>
#include <rte_mbuf.h>

#include "app/net/port/profile.h"
#include "tests/unit/app/net/port/devices.h"
#include "tests/unit/runner.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define TSO                                                                                        \
	(RTE_ETH_TX_OFFLOAD_TCP_TSO | RTE_ETH_TX_OFFLOAD_TCP_CKSUM | RTE_ETH_TX_OFFLOAD_MULTI_SEGS)

static const struct port_options usual = {.data_lcores = 4,
					  .conn_max = 1000,
					  .rx_offload_mask = UINT64_MAX,
					  .tx_offload_mask = UINT64_MAX,
					  .rss_allowed = true,
					  .interrupts = true};

static struct profile
profile_of(const char *driver)
{
	struct profile profile;
	char error[PROFILE_ERROR_MAX] = "";
	ck_assert_msg(profile_find(&profile, DRIVERS_CONFIG, "", driver, error) == PROFILE_OK,
		      "%s: %s", driver, error);
	return profile;
}

/* What holds for any plan, whatever the device. */
static void
check_plan(const struct rte_eth_dev_info *info, const struct profile *profile,
	   const struct port_options *options, const struct port_plan *plan)
{
	const struct rte_eth_desc_lim *rx = &info->rx_desc_lim, *tx = &info->tx_desc_lim;
	ck_assert(plan->queues >= 1 && plan->queues <= options->data_lcores);
	ck_assert(plan->queues <= info->max_rx_queues && plan->queues <= info->max_tx_queues);
	ck_assert(plan->rx_descriptors >= rx->nb_min && plan->rx_descriptors <= rx->nb_max);
	ck_assert(plan->tx_descriptors >= tx->nb_min && plan->tx_descriptors <= tx->nb_max);
	ck_assert(rx->nb_align == 0 || plan->rx_descriptors % rx->nb_align == 0);
	ck_assert(tx->nb_align == 0 || plan->tx_descriptors % tx->nb_align == 0);
	ck_assert(plan->mtu >= info->min_mtu && plan->mtu <= info->max_mtu);
	ck_assert_uint_ge(info->max_rx_pktlen, plan->mtu + RTE_ETHER_HDR_LEN);
	/* The whole frame in one buffer, also where the device counts in kilobytes. */
	ck_assert_uint_eq((plan->mbuf_data_size - RTE_PKTMBUF_HEADROOM) % 1024, 0);
	ck_assert_uint_ge(plan->mbuf_data_size - RTE_PKTMBUF_HEADROOM, plan->mtu + 26);
	ck_assert_uint_ge(plan->mbuf_data_size - RTE_PKTMBUF_HEADROOM, info->min_rx_bufsize);
	ck_assert_uint_ge(plan->data_mbufs,
			  plan->queues * (plan->rx_descriptors + plan->tx_descriptors));
	/* Nothing that the device lacks, or that a mask or the profile holds back. */
	ck_assert_uint_eq(plan->rx_offloads & ~(info->rx_offload_capa & options->rx_offload_mask &
						profile->rx_offloads),
			  0);
	uint64_t tx_allowed = options->tx_offload_mask & profile->tx_offloads;
	if (plan->tx_mbufs_max > 0) { /* what TCP segmentation needs comes with it */
		ck_assert_uint_eq(plan->tx_offloads & TSO, TSO);
		ck_assert_uint_ne(tx_allowed & RTE_ETH_TX_OFFLOAD_TCP_TSO, 0);
		ck_assert_uint_le(plan->tx_mbufs_max, plan->tx_descriptors / 4);
		tx_allowed |= TSO | RTE_ETH_TX_OFFLOAD_IPV4_CKSUM;
	}
	ck_assert_uint_eq(plan->tx_offloads & ~(info->tx_offload_capa & tx_allowed), 0);
	ck_assert_uint_eq(plan->tx_offloads & RTE_ETH_TX_OFFLOAD_MBUF_FAST_FREE, 0);
	ck_assert_uint_eq(plan->rss_hf & ~info->flow_type_rss_offloads, 0);
	ck_assert(plan->rss_hf == 0 || (plan->queues > 1 && options->rss_allowed && profile->rss));
	ck_assert(options->pci || !plan->rx_checksums_ignored);
	ck_assert_int_eq(plan->tx_tcp_checksum,
			 (plan->tx_offloads & RTE_ETH_TX_OFFLOAD_TCP_CKSUM) != 0);
	ck_assert(!plan->rx_interrupts || (options->interrupts && profile->rx_interrupts));
	ck_assert_int_eq(plan->mac_apart, profile->mac_apart);
	ck_assert_int_eq(plan->isolated, profile->isolated);
}

START_TEST(a_profile_can_take_the_checksums_away_from_a_card)
{
	struct profile profile = profile_of("net_ice");
	struct port_options options = usual;
	struct port_plan plan;
	options.pci = true;
	ck_assert(port_plan(device_info("net_ice"), &profile, &options, &plan) == PORT_PLANNED);
	ck_assert(!plan.rx_checksums_ignored);
	profile.rx_offloads = 0;
	ck_assert(port_plan(device_info("net_ice"), &profile, &options, &plan) == PORT_PLANNED);
	ck_assert(plan.rx_checksums_ignored);
}
END_TEST

START_TEST(every_profile_gives_the_plan_that_its_devices_can_take)
{
	static const struct {
		const char *driver;
		uint16_t queues, rx, tx, mtu;
		bool rss, rx_sums, tx_sums, interrupts, mac_apart;
	} cases[] = {
		/* clang-format off */
		{"net_tap",         4, 256,  256,  1500, false, false, false, true,  true},
		{"net_virtio_user", 1, 256,  256,  1500, false, false, true,  false, false},
		{"net_vhost",       1, 256,  256,  1500, false, false, true,  false, false},
		{"net_af_packet",   1, 256,  256,  1500, false, false, false, false, false},
		{"net_memif",       4, 256,  256,  1500, false, false, false, false, false},
		{"net_af_xdp",      1, 2048, 2048, 1500, false, false, false, false, false},
		{"af_xdp",          2, 2048, 512,  1500, false, false, true,  true,  false},
		{"net_bonding",     4, 2048, 512,  1500, true,  true,  false, false, false},
		{"mlx5_pci",        4, 2048, 1024, 1500, true,  true,  true,  false, false},
		{"net_ice",         4, 2048, 1024, 1500, true,  true,  true,  false, false},
		{"net_i40e",        4, 2048, 512,  1500, true,  true,  false, false, false},
		{"net_ixgbe",       4, 2048, 512,  1500, true,  true,  false, false, false},
		{"net_ena",         4, 2048, 1024, 1500, true,  true,  true,  false, false},
		{"net_gve",         4, 1024, 1024, 1460, false, false, true,  false, false},
		{"net_virtio",      4, 1024, 1024, 1500, true,  false, true,  false, false},
		{"net_iavf",        4, 2048, 512,  1500, true,  true,  false, false, false},
		{"net_ixgbe_vf",    4, 2048, 512,  1500, true,  true,  false, false, false},
		{"net_e1000_em",    1, 1024, 256,  1500, false, true,  true,  false, false},
		{"net_vmxnet3",     4, 1024, 1024, 1500, true,  false, true,  false, false},
		{"net_netvsc",      4, 2048, 1024, 1500, true,  true,  true,  false, false},
		/* clang-format on */
	};
	ck_assert_uint_eq(COUNT(cases), DEVICE_COUNT);
	for (size_t i = 0; i < COUNT(cases); i++) {
		const struct rte_eth_dev_info *info = device_info(cases[i].driver);
		struct profile profile = profile_of(cases[i].driver);
		struct port_plan plan;
		ck_assert_ptr_nonnull(info);
		ck_assert_msg(port_plan(info, &profile, &usual, &plan) == PORT_PLANNED, "%s",
			      cases[i].driver);
		check_plan(info, &profile, &usual, &plan);
		ck_assert_msg(plan.queues == cases[i].queues && plan.mtu == cases[i].mtu &&
				      plan.rx_descriptors == cases[i].rx &&
				      plan.tx_descriptors == cases[i].tx,
			      "%s: %u queues, rings %u/%u, mtu %u", cases[i].driver, plan.queues,
			      plan.rx_descriptors, plan.tx_descriptors, plan.mtu);
		ck_assert_msg((plan.rss_hf != 0) == cases[i].rss, "%s", cases[i].driver);
		ck_assert_msg((plan.rx_offloads == RX_SUMS) == cases[i].rx_sums, "%s",
			      cases[i].driver);
		ck_assert_msg(plan.tx_tcp_checksum == cases[i].tx_sums, "%s", cases[i].driver);
		ck_assert_msg(plan.rx_interrupts == cases[i].interrupts, "%s", cases[i].driver);
		ck_assert_msg(plan.mac_apart == cases[i].mac_apart, "%s", cases[i].driver);
	}
}
END_TEST

/* DPDK's programmer's guide, "Mbuf Library", "Meta Information": the device is asked for the
 * checksums of the headers that it makes, too. */
START_TEST(tcp_segmentation_is_asked_for_where_device_and_profile_have_it)
{
	static const struct {
		const char *driver;
		uint16_t ring, pieces_max, planned;
		uint64_t capa, offloads; /* more than TSO */
	} cases[] = {
		{"net_virtio", 1024, 0, 17, 0, 0},
		{"net_virtio", 1024, 12, 12, 0, 0},
		{"net_virtio", 1024, 1, 0, 0, 0},
		{"net_virtio", 32, 0, 8, 0, 0},
		{"net_ixgbe", 1024, 0, 17, RTE_ETH_TX_OFFLOAD_IPV4_CKSUM,
		 RTE_ETH_TX_OFFLOAD_IPV4_CKSUM},
		{"net_e1000_em", 1024, 0, 0, RTE_ETH_TX_OFFLOAD_IPV4_CKSUM, 0},
		{"net_vhost", 1024, 0, 0, 0, 0},
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct rte_eth_dev_info info = *device_info(cases[i].driver);
		struct profile profile = profile_of(cases[i].driver);
		struct port_plan plan;
		profile.tx_ring = cases[i].ring;
		profile.tx_offloads = RTE_ETH_TX_OFFLOAD_TCP_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_TSO;
		info.tx_desc_lim.nb_seg_max = cases[i].pieces_max;
		ck_assert_uint_eq(info.tx_offload_capa & RTE_ETH_TX_OFFLOAD_IPV4_CKSUM,
				  cases[i].capa);
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		check_plan(&info, &profile, &usual, &plan);
		ck_assert_msg(plan.tx_mbufs_max == cases[i].planned, "line %zu: %u", i,
			      plan.tx_mbufs_max);
		if (plan.tx_mbufs_max > 0)
			ck_assert_uint_eq(plan.tx_offloads, TSO | cases[i].offloads);
		profile.tx_offloads = RTE_ETH_TX_OFFLOAD_TCP_CKSUM;
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert_uint_eq(plan.tx_mbufs_max, 0);
		ck_assert_uint_eq(plan.tx_offloads, RTE_ETH_TX_OFFLOAD_TCP_CKSUM);
	}
}
END_TEST

/* DPDK's programmer's guide, "IOVA Mode Detection": with physical addresses a value's pages may lie
 * anywhere. net_virtio_user gives its backend virtual ones in either mode. */
START_TEST(zero_copy_needs_segmentation_and_virtual_addresses)
{
	for (unsigned i = 0; i < 16; i++) {
		bool user = i & 1, virtual = i & 2, cuts = i & 4, allowed = i & 8;
		const char *driver = user ? "net_virtio_user" : "net_virtio";
		struct rte_eth_dev_info info = *device_info(driver);
		struct profile profile = profile_of(driver);
		struct port_options options = usual;
		struct port_plan plan;
		options.iova_is_va = virtual;
		profile.tx_offloads = (cuts ? TSO : 0) | (allowed ? PROFILE_TX_ZERO_COPY : 0);
		ck_assert_int_eq(port_plan(&info, &profile, &options, &plan), PORT_PLANNED);
		ck_assert_msg(plan.tx_zero_copy == ((user || virtual) && cuts && allowed), "%u", i);
		ck_assert_uint_eq(plan.tx_offloads & PROFILE_TX_ZERO_COPY, 0);
	}
}
END_TEST

/* ice_tx_queue_setup(): tx_rs_thresh + tx_free_thresh must not exceed the ring. iavf has the same
 * need, and does not check it. */
START_TEST(only_virtio_gets_another_threshold_for_freeing_sent_frames)
{
	unsigned changed = 0;
	for (size_t i = 0; i < DEVICE_COUNT; i++) {
		const char *driver = devices[i].driver;
		struct rte_eth_dev_info info = devices[i].info;
		struct profile profile = profile_of(driver);
		struct port_options options = usual;
		struct port_plan plan;
		options.iova_is_va = options.memory_is_fixed = true;
		info.tx_offload_capa |= TSO;
		profile.tx_offloads = TSO;
		ck_assert_int_eq(port_plan(&info, &profile, &options, &plan), PORT_PLANNED);
		ck_assert_uint_eq(plan.tx_free_threshold, 0);
		profile.tx_offloads |= PROFILE_TX_ZERO_COPY;
		ck_assert_int_eq(port_plan(&info, &profile, &options, &plan), PORT_PLANNED);
		ck_assert_msg(plan.tx_free_threshold == 0 || strstr(driver, "virtio"), "%s",
			      driver);
		ck_assert_uint_lt(plan.tx_free_threshold, plan.tx_descriptors - 3u);
		changed += plan.tx_free_threshold != 0;
	}
	ck_assert_uint_eq(changed, 2);
}
END_TEST

/* The virtio specification, 5.1.3.1 and 5.1.6.3.1: long frames need the guest's checksum feature,
 * and mergeable buffers unless each buffer has 64 KB. */
START_TEST(tcp_coalescing_is_asked_for_where_device_and_profile_have_it)
{
	const uint64_t all = RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_TCP_CKSUM |
			     RTE_ETH_RX_OFFLOAD_SCATTER;
	const uint64_t lacking[] = {0, RTE_ETH_RX_OFFLOAD_TCP_LRO, RTE_ETH_RX_OFFLOAD_TCP_CKSUM,
				    RTE_ETH_RX_OFFLOAD_SCATTER};
	struct rte_eth_dev_info info = *device_info("net_virtio_user");
	struct profile profile = profile_of("net_virtio_user");
	struct port_plan plan;
	for (size_t i = 0; i < COUNT(lacking); i++) {
		info.rx_offload_capa = all & ~lacking[i];
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert_uint_eq(plan.rx_offloads,
				  i == 0 ? all : RTE_ETH_RX_OFFLOAD_TCP_CKSUM & ~lacking[i]);
	}
	info.rx_offload_capa = all;
	info.max_lro_pkt_size = 65280; /* net_mlx5's */
	ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
	ck_assert_uint_eq(plan.rx_coalesced_max, 65280);
	for (profile.rx_ring = 63; profile.rx_ring <= 64; profile.rx_ring++) {
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert((plan.rx_offloads == all) == (profile.rx_ring == 64));
	}
	profile.rx_offloads = RTE_ETH_RX_OFFLOAD_TCP_CKSUM;
	ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
	ck_assert_uint_eq(plan.rx_offloads, RTE_ETH_RX_OFFLOAD_TCP_CKSUM);
}
END_TEST

/* mlx5_rxq_new() gives each frame a power of two of descriptors that suffices for the longest. */
START_TEST(a_ring_of_mlx5_holds_512_frames_with_coalescing)
{
	static const uint32_t longest[][2] = {{512, 0}, {2048, 8192}, {3072, 8192}, {16384, 65280}};
	struct rte_eth_dev_info info = *device_info("mlx5_pci");
	struct profile profile = profile_of("mlx5_pci");
	struct port_plan plan;
	info.rx_offload_capa |= RTE_ETH_RX_OFFLOAD_TCP_LRO;
	info.max_lro_pkt_size = 65280;
	profile.rx_offloads |= RTE_ETH_RX_OFFLOAD_TCP_LRO;
	for (size_t i = 0; i < COUNT(longest); i++) {
		profile.rx_ring = (uint16_t)longest[i][0];
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert_uint_eq(plan.rx_coalesced_max, longest[i][1]);
		ck_assert_int_eq((plan.rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO) != 0, i > 0);
	}
}
END_TEST

/* mlx5_mr_mb2mr() finds the memory key by the first byte of an mbuf. */
START_TEST(zero_copy_on_mlx5_needs_a_heap_that_cannot_grow)
{
	struct profile profile = profile_of("mlx5_pci");
	struct port_options options = usual;
	struct port_plan plan;
	profile.tx_offloads = TSO | PROFILE_TX_ZERO_COPY;
	options.iova_is_va = true;
	for (int fixed = 0; fixed <= 1; fixed++) {
		options.memory_is_fixed = fixed;
		ck_assert(port_plan(device_info("mlx5_pci"), &profile, &options, &plan) ==
			  PORT_PLANNED);
		ck_assert(plan.tx_mbufs_max > 0 && plan.tx_zero_copy == fixed);
	}
}
END_TEST

START_TEST(a_bond_has_mbufs_for_the_rings_of_all_members)
{
	struct profile profile = profile_of("net_bonding");
	struct port_options options = usual;
	struct port_plan plan;
	options.members = 3;
	ck_assert(port_plan(device_info("net_bonding"), &profile, &options, &plan) == PORT_PLANNED);
	ck_assert_uint_gt(plan.data_mbufs, 3 * 4 * (2048 + 512));
	ck_assert_uint_eq(plan.sent_mbufs_kept, 0);
	options.has_nic = true;
	ck_assert(port_plan(device_info("net_bonding"), &profile, &options, &plan) == PORT_PLANNED);
	ck_assert(plan.has_nic);
	ck_assert_uint_eq(plan.sent_mbufs_kept, 3ul * 4 * 512);
}
END_TEST

START_TEST(masks_take_away_and_a_driver_without_a_file_gets_little)
{
	for (size_t i = 0; i < DEVICE_COUNT; i++)
		for (unsigned mask = 0; mask < 32; mask++) {
			struct port_options options = usual;
			struct profile profile = profile_of(devices[i].driver);
			struct port_plan plan;
			options.rx_offload_mask = mask & 1 ? UINT64_MAX : 0;
			options.tx_offload_mask = mask & 2 ? UINT64_MAX : 0;
			options.rss_allowed = mask & 4;
			options.queues = mask & 8 ? 1 : 4;
			if (mask & 16)
				profile_default(&profile, devices[i].driver);
			ck_assert_int_eq(port_plan(&devices[i].info, &profile, &options, &plan),
					 PORT_PLANNED);
			check_plan(&devices[i].info, &profile, &options, &plan);
			if (mask & 16)
				ck_assert_uint_eq(plan.rx_offloads | plan.tx_offloads, 0);
		}
}
END_TEST

START_TEST(a_wanted_mtu_is_taken_up_to_the_limit_and_refused_past_it)
{
	static const struct {
		const char *driver;
		uint16_t limit;
	} cases[] = {
		{"net_tap", 1504},    {"net_af_packet", 1500}, {"net_memif", 1500},
		{"net_af_xdp", 2022}, {"net_ice", 9702},       {"net_ena", 9216},
		{"net_gve", 1460},    {"net_ixgbe", 15854},    {"net_virtio", 9698},
		{"mlx5_pci", 9978},   {"net_netvsc", 1500},
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		const struct rte_eth_dev_info *info = device_info(cases[i].driver);
		struct profile profile = profile_of(cases[i].driver);
		struct port_options options = usual;
		struct port_plan plan;
		options.mtu = cases[i].limit;
		ck_assert_msg(port_plan(info, &profile, &options, &plan) == PORT_PLANNED, "%s",
			      cases[i].driver);
		check_plan(info, &profile, &options, &plan);
		options.mtu++;
		ck_assert_msg(port_plan(info, &profile, &options, &plan) == PORT_REFUSED_MTU, "%s",
			      cases[i].driver);
		options.mtu = 575;
		ck_assert_int_eq(port_plan(info, &profile, &options, &plan), PORT_REFUSED_MTU);
		options.mtu = 576;
		ck_assert_int_eq(port_plan(info, &profile, &options, &plan), PORT_PLANNED);
	}
}
END_TEST

START_TEST(without_an_mtu_the_port_keeps_its_own)
{
	static const struct {
		const char *driver;
		uint16_t before, planned;
	} cases[] = {
		{"mlx5_pci", 9000, 9000}, /* as the kernel's interface has it */
		{"mlx5_pci", 0, 1500},         {"net_virtio", 1400, 1400}, /* as the host says */
		{"net_gve", 1500, 1460}, /* the device knows better */
		{"net_af_packet", 1500, 1500},
	};
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct profile profile = profile_of(cases[i].driver);
		struct port_options options = usual;
		struct port_plan plan;
		options.port_mtu = cases[i].before;
		ck_assert_int_eq(port_plan(device_info(cases[i].driver), &profile, &options, &plan),
				 PORT_PLANNED);
		ck_assert_msg(plan.mtu == cases[i].planned, "%s: mtu %u", cases[i].driver,
			      plan.mtu);
		check_plan(device_info(cases[i].driver), &profile, &options, &plan);
	}
}
END_TEST

/* hn_dev_link_update() of net_netvsc waits for two answers of the host. */
START_TEST(link_events_are_asked_of_netvsc_alone)
{
	static const uint32_t flags = RTE_ETH_DEV_INTR_LSC | RTE_ETH_DEV_INTR_RMV;
	for (size_t i = 0; i < DEVICE_COUNT; i++) {
		struct rte_eth_dev_info info = devices[i].info;
		struct profile profile = profile_of(devices[i].driver);
		struct port_plan plan;
		info.driver_name = devices[i].driver;
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert(!plan.link_events && !plan.removal_events);
		info.dev_flags = &flags;
		ck_assert_int_eq(port_plan(&info, &profile, &usual, &plan), PORT_PLANNED);
		ck_assert(plan.removal_events);
		ck_assert_int_eq(plan.link_events, strcmp(info.driver_name, "net_netvsc") == 0);
	}
}
END_TEST

START_TEST(a_card_without_a_file_gets_a_long_receive_ring)
{
	struct profile profile;
	struct port_plan plan;
	profile_default_for_card(&profile, "net_ixgbe");
	ck_assert_int_eq(port_plan(device_info("net_ixgbe"), &profile, &usual, &plan),
			 PORT_PLANNED);
	ck_assert_uint_eq(plan.rx_descriptors, 2048);
	ck_assert(plan.rss_hf != 0 && plan.rx_offloads == 0 && plan.tx_offloads == 0);
}
END_TEST

START_TEST(refused_queues_become_fewer_until_none_is_left)
{
	static const uint16_t fewer[] = {0, 0, 1, 2, 2, 4, 4, 4, 4, 8, 8, 8, 8, 8, 8, 8, 8};
	for (size_t queues = 0; queues < COUNT(fewer); queues++)
		ck_assert_uint_eq(port_fewer_queues((uint16_t)queues), fewer[queues]);
}
END_TEST

/* Drivers that free a sent mbuf only when its place is needed again: rings that are full of control
 * mbufs must leave some to every lcore. */
START_TEST(full_rings_leave_control_mbufs)
{
	for (size_t i = 0; i < DEVICE_COUNT; i++)
		for (uint16_t lcores = 1; lcores <= 15; lcores++) {
			struct profile profile = profile_of(devices[i].driver);
			struct port_options options = usual;
			struct port_plan plan;
			options.data_lcores = lcores;
			profile.tx_ring = 4096;
			ck_assert_int_eq(port_plan(&devices[i].info, &profile, &options, &plan),
					 PORT_PLANNED);
			uint32_t rings = (uint32_t)plan.queues * plan.tx_descriptors;
			uint32_t caches = (lcores + 1u) * 384;
			ck_assert_uint_ge(plan.control_mbufs, rings + caches + lcores * 512);
		}
}
END_TEST

/* A device that is refused, as a change of one that is not. */
static enum port_refusal
plan_changed(void (*change)(struct rte_eth_dev_info *, struct port_options *))
{
	struct rte_eth_dev_info info = *device_info("net_ice");
	struct profile profile = profile_of("net_ice");
	struct port_options options = usual;
	struct port_plan plan;
	change(&info, &options);
	profile.rx_interrupts = options.pci;
	return port_plan(&info, &profile, &options, &plan);
}

static void
no_rx_queue(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->max_rx_queues = 0;
}

static void
no_tx_queue(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->max_tx_queues = 0;
}

static void
long_least_mtu(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->min_mtu = 1501;
}

static void
short_frames(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->max_mtu = 500;
}

static void
rings_of_nothing(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->rx_desc_lim = (struct rte_eth_desc_lim){.nb_max = 7, .nb_align = 8};
}

static void
rings_between_steps(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->tx_desc_lim = (struct rte_eth_desc_lim){.nb_min = 100, .nb_max = 120, .nb_align = 64};
}

static void
huge_rings(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->rx_desc_lim = (struct rte_eth_desc_lim){.nb_min = UINT16_MAX, .nb_align = 4096};
}

static void
huge_buffers(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)options;
	info->min_rx_bufsize = UINT16_MAX - RTE_PKTMBUF_HEADROOM;
}

static void
interrupts_of_a_card(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)info;
	options->pci = true;
}

static void
few_mbufs(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)info;
	options->mbufs = 4 * (2048 + 1024) + 1023;
}

static void
just_enough_mbufs(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)info;
	options->mbufs = 4 * (2048 + 1024) + 1024;
}

static void
short_mtu_for_ipv6(struct rte_eth_dev_info *info, struct port_options *options)
{
	(void)info;
	options->ipv6.bytes[0] = 0xfd;
	options->mtu = 1279;
}

START_TEST(what_cannot_be_planned_is_refused_by_name)
{
	static const struct {
		void (*change)(struct rte_eth_dev_info *info, struct port_options *options);
		enum port_refusal refusal;
		const char *words;
	} cases[] = {
		{no_rx_queue, PORT_REFUSED_NO_QUEUE, "no receive or no transmit queue"},
		{no_tx_queue, PORT_REFUSED_NO_QUEUE, "bind another"},
		{long_least_mtu, PORT_REFUSED_MTU, "mtu"},
		{short_frames, PORT_REFUSED_MTU, "mtu"},
		{short_mtu_for_ipv6, PORT_REFUSED_MTU_IPV6, "1280"},
		{rings_of_nothing, PORT_REFUSED_DESCRIPTORS, "ring size"},
		{rings_between_steps, PORT_REFUSED_DESCRIPTORS, "ring size"},
		{huge_rings, PORT_REFUSED_DESCRIPTORS, "ring size"},
		{huge_buffers, PORT_REFUSED_MBUF_SIZE, "one mbuf"},
		{few_mbufs, PORT_REFUSED_MBUF_COUNT, "rx-mbufs"},
		{just_enough_mbufs, PORT_PLANNED, "planned"},
		{interrupts_of_a_card, PORT_REFUSED_INTERRUPTS, "set rx-interrupts no"},
	};
	bool seen[PORT_REFUSAL_COUNT] = {false};
	for (size_t i = 0; i < COUNT(cases); i++) {
		enum port_refusal refusal = plan_changed(cases[i].change);
		ck_assert_msg(refusal == cases[i].refusal, "case %zu: %s", i,
			      port_refusal_text(refusal));
		const char *text = port_refusal_text(refusal);
		ck_assert_msg(strstr(text, cases[i].words) != NULL, "%s", text);
		ck_assert_ptr_null(strchr(text, '\n'));
		seen[refusal] = true;
	}
	for (unsigned i = 0; i < PORT_REFUSAL_COUNT; i++)
		ck_assert_msg(seen[i], "no case for: %s", port_refusal_text(i));
	ck_assert_str_eq(port_refusal_text(PORT_REFUSAL_COUNT), "unknown");
}
END_TEST

static uint32_t
mbufs_for(uint32_t clients)
{
	struct profile profile = profile_of("net_ice");
	struct port_options options = usual;
	struct port_plan plan;
	options.conn_max = clients;
	ck_assert_int_eq(port_plan(device_info("net_ice"), &profile, &options, &plan),
			 PORT_PLANNED);
	return plan.data_mbufs;
}

/* MBUFS_MAX, less 1 as mempools prefer. Each client adds two. */
START_TEST(more_clients_get_no_more_than_262143_mbufs)
{
	uint32_t most = (262143 - mbufs_for(0)) / 2;
	ck_assert_uint_eq(mbufs_for(most - 1), 262141);
	ck_assert_uint_eq(mbufs_for(most), 262143);
	ck_assert_uint_eq(mbufs_for(most + 1), 262143);
}
END_TEST

int
main(void)
{
	return RUN_CASES("port_plan", a_profile_can_take_the_checksums_away_from_a_card,
			 every_profile_gives_the_plan_that_its_devices_can_take,
			 tcp_segmentation_is_asked_for_where_device_and_profile_have_it,
			 tcp_coalescing_is_asked_for_where_device_and_profile_have_it,
			 zero_copy_needs_segmentation_and_virtual_addresses,
			 only_virtio_gets_another_threshold_for_freeing_sent_frames,
			 a_ring_of_mlx5_holds_512_frames_with_coalescing,
			 zero_copy_on_mlx5_needs_a_heap_that_cannot_grow,
			 a_bond_has_mbufs_for_the_rings_of_all_members,
			 masks_take_away_and_a_driver_without_a_file_gets_little,
			 a_wanted_mtu_is_taken_up_to_the_limit_and_refused_past_it,
			 without_an_mtu_the_port_keeps_its_own,
			 link_events_are_asked_of_netvsc_alone,
			 a_card_without_a_file_gets_a_long_receive_ring,
			 refused_queues_become_fewer_until_none_is_left,
			 full_rings_leave_control_mbufs, what_cannot_be_planned_is_refused_by_name,
			 more_clients_get_no_more_than_262143_mbufs);
}
