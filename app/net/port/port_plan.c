/* app/net/port/port_plan.c - applies all limits of a device in this order: queues, MTU, rings,
 * pools, offloads. */
#include "app/net/port/port_plan.h"

#include <string.h>

#include <rte_ethdev.h>
#include <rte_mbuf.h>

#include "app/net/port/profile.h"
#include "proto/inet/headers.h"

#define MTU_DEFAULT    1500
#define MTU_MIN        576 /* every IPv4 host must accept this size (RFC 1122 3.3.3) */
#define FRAME_OVERHEAD (RTE_ETHER_HDR_LEN + RTE_ETHER_CRC_LEN + 8) /* with two VLAN tags */
#define BUFFER_STEP    1024 /* some devices round buffer sizes down to kilobytes */
/* A connection may have a request and a reply in mbufs at the same time. */
#define MBUFS_PER_CONN 2
#define MBUFS_SPARE    4096
#define MBUFS_CACHED   384 /* by each further data lcore */
#define MBUFS_MAX      (1u << 18)
/* Many drivers free a sent mbuf only when its place in the ring is used again, so a ring holds as
 * many as it is long, and each lcore's cache and queues hold some more. */
#define CONTROL_MBUFS_SPARE 4096
#define CONTROL_MBUFS_LCORE 1408 /* 384 in the cache, 512 in a stack, 512 that wait for a queue */
/* The most mbufs in a frame that the device cuts into TCP segments. Linux does not give a device
 * more pieces, so some take no more, whatever they report. */
#define LONG_FRAME_MBUFS 17
#define MLX5_FRAMES_MIN  512u /* that a receive ring must hold with LRO */
#define TX_UNFREED       4    /* virtio wants tx_free_thresh below the ring size minus 3 */

static uint16_t
ring_size(const struct rte_eth_desc_lim *limit, uint16_t wanted)
{
	uint32_t n = wanted;
	if (limit->nb_min > n)
		n = limit->nb_min;
	if (limit->nb_max > 0 && limit->nb_max < n)
		n = limit->nb_max;
	if (limit->nb_align > 1)
		n -= n % limit->nb_align;
	if (n == 0 || n < limit->nb_min || n > UINT16_MAX)
		return 0;
	return (uint16_t)n;
}

static uint16_t
least(uint16_t a, uint16_t b)
{
	return a < b ? a : b;
}

static enum port_refusal
plan_queues(const struct rte_eth_dev_info *info, const struct profile *profile,
	    const struct port_options *options, struct port_plan *out)
{
	uint16_t device = least(info->max_rx_queues, info->max_tx_queues);
	uint16_t wanted = options->queues != 0 ? options->queues : options->data_lcores;
	if (device == 0)
		return PORT_REFUSED_NO_QUEUE;
	if (profile->queues_max != 0)
		device = least(device, profile->queues_max);
	out->data_lcores = options->data_lcores;
	out->queues = least(least(device, wanted), options->data_lcores);
	out->rx_descriptors = ring_size(&info->rx_desc_lim, profile->rx_ring);
	out->tx_descriptors = ring_size(&info->tx_desc_lim, profile->tx_ring);
	if (out->rx_descriptors == 0 || out->tx_descriptors == 0)
		return PORT_REFUSED_DESCRIPTORS;
	return PORT_PLANNED;
}

/* Returns the largest MTU that rte_eth_dev_configure() accepts: that adds the device's overhead and
 * compares with the longest frame. */
static uint32_t
mtu_limit(const struct rte_eth_dev_info *info, const struct profile *profile)
{
	uint32_t limit = info->max_mtu != 0 ? info->max_mtu : UINT16_MAX;
	uint32_t overhead = RTE_ETHER_HDR_LEN + RTE_ETHER_CRC_LEN;
	if (limit != UINT16_MAX && info->max_rx_pktlen > limit)
		overhead = info->max_rx_pktlen - limit;
	if (info->max_rx_pktlen > overhead && info->max_rx_pktlen - overhead < limit)
		limit = info->max_rx_pktlen - overhead;
	if (profile->mtu_max != 0 && profile->mtu_max < limit)
		limit = profile->mtu_max;
	return limit;
}

/* Makes mbufs large enough for a whole frame, even if a device rounds the buffer size down: the
 * stack has to copy a frame in several mbufs to verify its checksum. */
static enum port_refusal
plan_mtu(const struct rte_eth_dev_info *info, const struct profile *profile,
	 const struct port_options *options, struct port_plan *out)
{
	uint32_t limit = mtu_limit(info, profile);
	uint32_t mtu = options->mtu;
	if (mtu == 0)
		mtu = options->port_mtu != 0 ? options->port_mtu : MTU_DEFAULT;
	if (options->mtu == 0 && mtu > limit)
		mtu = limit;
	if (mtu > limit || mtu < info->min_mtu || mtu < MTU_MIN)
		return PORT_REFUSED_MTU;
	if (mtu < IPV6_MTU_MIN && !address_is_none(options->ipv6))
		return PORT_REFUSED_MTU_IPV6;
	uint32_t data = RTE_MBUF_DEFAULT_DATAROOM;
	if (data < mtu + FRAME_OVERHEAD)
		data = mtu + FRAME_OVERHEAD;
	if (data < info->min_rx_bufsize)
		data = info->min_rx_bufsize;
	data = RTE_ALIGN_CEIL(data, BUFFER_STEP) + RTE_PKTMBUF_HEADROOM;
	if (data > UINT16_MAX)
		return PORT_REFUSED_MBUF_SIZE;
	out->mtu = (uint16_t)mtu;
	out->mbuf_data_size = (uint16_t)data;
	return PORT_PLANNED;
}

static enum port_refusal
plan_pools(const struct port_options *options, struct port_plan *out)
{
	uint32_t queues = (uint32_t)out->queues * (options->members > 0 ? options->members : 1);
	uint32_t rings = queues * (out->rx_descriptors + out->tx_descriptors);
	uint32_t mbufs = options->mbufs;
	if (mbufs == 0) {
		mbufs = rings + MBUFS_SPARE + options->conn_max * MBUFS_PER_CONN;
		mbufs += (options->data_lcores - 1u) * MBUFS_CACHED;
		mbufs = (mbufs < MBUFS_MAX ? mbufs : MBUFS_MAX) - 1;
	}
	if (mbufs < rings + MBUFS_SPARE / 4)
		return PORT_REFUSED_MBUF_COUNT;
	out->data_mbufs = mbufs;
	out->sent_mbufs_kept = options->has_nic ? queues * out->tx_descriptors : 0;
	out->control_mbufs = queues * out->tx_descriptors +
			     (options->data_lcores + 1u) * CONTROL_MBUFS_LCORE +
			     CONTROL_MBUFS_SPARE - 1;
	return PORT_PLANNED;
}

/* TCP segmentation offload. The device computes a checksum for each IP and TCP header that it
 * makes, and reads the frame from several mbufs. Four long frames fit its ring, so that it never
 * runs dry while it waits for the next one. */
static void
plan_segmentation(const struct rte_eth_dev_info *info, uint64_t allowed, struct port_plan *out)
{
	const uint64_t needed = RTE_ETH_TX_OFFLOAD_TCP_TSO | RTE_ETH_TX_OFFLOAD_TCP_CKSUM;
	uint16_t mbufs = least(LONG_FRAME_MBUFS, out->tx_descriptors / 4);
	if (info->tx_desc_lim.nb_seg_max != 0)
		mbufs = least(mbufs, info->tx_desc_lim.nb_seg_max);
	if ((allowed & needed) != needed || mbufs < 2 ||
	    (info->tx_offload_capa & RTE_ETH_TX_OFFLOAD_MULTI_SEGS) == 0)
		return;
	out->tx_offloads |= needed | RTE_ETH_TX_OFFLOAD_MULTI_SEGS |
			    (info->tx_offload_capa & RTE_ETH_TX_OFFLOAD_IPV4_CKSUM);
	out->tx_mbufs_max = mbufs;
}

static bool
is_mlx5(const struct profile *profile)
{
	return strncmp(profile->driver, "mlx5_", strlen("mlx5_")) == 0;
}

/* Large receive offload. A long frame comes in several mbufs, and only the device has seen the
 * checksums of its segments. Two of the longest must fit the ring.
 *
 * mlx5 gives every frame as many descriptors as the longest needs, rounded up to a power of two. So
 * the length is limited there, or the ring would hold only a few dozen small requests. */
static void
plan_coalescing(const struct rte_eth_dev_info *info, const struct profile *profile,
		uint64_t allowed, struct port_plan *out)
{
	const uint64_t needed = RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_TCP_CKSUM;
	uint32_t buffer = out->mbuf_data_size - RTE_PKTMBUF_HEADROOM, longest = UINT16_MAX;
	if (is_mlx5(profile))
		longest = RTE_MIN(longest,
				  rte_align32prevpow2(out->rx_descriptors / MLX5_FRAMES_MIN) *
					  buffer);
	if ((allowed & needed) != needed || out->rx_descriptors * buffer < 2 * UINT16_MAX ||
	    longest <= buffer || (info->rx_offload_capa & RTE_ETH_RX_OFFLOAD_SCATTER) == 0)
		return;
	out->rx_offloads |= needed | RTE_ETH_RX_OFFLOAD_SCATTER;
	out->rx_coalesced_max = RTE_MIN(info->max_lro_pkt_size, longest);
}

static void
plan_offloads(const struct rte_eth_dev_info *info, const struct profile *profile,
	      const struct port_options *options, struct port_plan *out)
{
	const uint64_t rx_sums = RTE_ETH_RX_OFFLOAD_IPV4_CKSUM | RTE_ETH_RX_OFFLOAD_TCP_CKSUM;
	uint64_t rx = info->rx_offload_capa & profile->rx_offloads & options->rx_offload_mask;
	uint64_t tx = info->tx_offload_capa & profile->tx_offloads & options->tx_offload_mask;
	out->rx_offloads = rx & rx_sums;
	/* Drivers of cards set flags whatever was asked for. Those of virtual devices must always
	 * count, since they tell of checksums that the sender has left out. */
	out->rx_checksums_ignored = options->pci && (rx & RTE_ETH_RX_OFFLOAD_TCP_CKSUM) == 0;
	/* MBUF_FAST_FREE cannot be used: mbufs are kept for retransmission, and there are two
	 * pools. The IP header's checksum is five additions, which needs no offload. */
	out->tx_offloads = tx & RTE_ETH_TX_OFFLOAD_TCP_CKSUM;
	out->tx_tcp_checksum = out->tx_offloads != 0;
	plan_segmentation(info, tx, out);
	/* A value is contiguous only in virtual memory, so the device must take virtual addresses.
	 * net_virtio_user and net_vhost do in either IOVA mode. mlx5 needs a piece of a value to
	 * lie in one registered region, which is certain only if the heap cannot grow. */
	out->tx_zero_copy =
		out->tx_mbufs_max > 0 && (profile->tx_offloads & PROFILE_TX_ZERO_COPY) != 0 &&
		(options->iova_is_va || strcmp(profile->driver, "net_virtio_user") == 0 ||
		 strcmp(profile->driver, "net_vhost") == 0) &&
		(options->memory_is_fixed || !is_mlx5(profile));
	plan_coalescing(info, profile, rx, out);
	uint64_t spread = RTE_ETH_RSS_NONFRAG_IPV4_TCP |
			  (address_is_none(options->ipv6) ? 0 : RTE_ETH_RSS_NONFRAG_IPV6_TCP);
	if (out->queues > 1 && profile->rss && options->rss_allowed)
		out->rss_hf = info->flow_type_rss_offloads & spread;
	out->ipv6 = options->ipv6;
	out->rx_interrupts = profile->rx_interrupts && options->interrupts;
	out->mac_apart = profile->mac_apart;
	out->isolated = profile->isolated;
	out->pci = options->pci;
	out->has_nic = options->has_nic;
}

/* A frame that is not freed pins the value that it points at, so with zero-copy virtio is asked to
 * free frames early. Other drivers keep their default. Intel's need room for tx_rs_thresh beside
 * it, and iavf accepts a value without that room, and then stalls. */
static void
plan_freeing(const struct profile *profile, struct port_plan *out)
{
	if (out->tx_zero_copy && strncmp(profile->driver, "net_virtio", strlen("net_virtio")) == 0)
		out->tx_free_threshold = (uint16_t)(out->tx_descriptors - TX_UNFREED);
}

/* Without link events, net_netvsc asks its host at each look at the link, and spins for 10 ms to a
 * minute until that answers. Other drivers read a register, and their events would need interrupts,
 * which not every kernel driver passes on. */
static void
plan_events(const struct rte_eth_dev_info *info, struct port_plan *out)
{
	uint32_t flags = info->dev_flags != NULL ? *info->dev_flags : 0;
	out->removal_events = (flags & RTE_ETH_DEV_INTR_RMV) != 0;
	out->link_events =
		(flags & RTE_ETH_DEV_INTR_LSC) != 0 && strcmp(info->driver_name, "net_netvsc") == 0;
}

enum port_refusal
port_plan(const struct rte_eth_dev_info *info, const struct profile *profile,
	  const struct port_options *options, struct port_plan *out)
{
	memset(out, 0, sizeof(*out));
	enum port_refusal refusal = plan_queues(info, profile, options, out);
	if (refusal == PORT_PLANNED)
		refusal = plan_mtu(info, profile, options, out);
	if (refusal == PORT_PLANNED)
		refusal = plan_pools(options, out);
	if (refusal != PORT_PLANNED)
		return refusal;
	plan_offloads(info, profile, options, out);
	plan_freeing(profile, out);
	plan_events(info, out);
	return out->rx_interrupts && options->pci ? PORT_REFUSED_INTERRUPTS : PORT_PLANNED;
}

enum port_refusal
port_plan_kernel(const struct port_options *options, struct port_plan *out)
{
	*out = (struct port_plan){.queues = 1,
				  .data_lcores = options->data_lcores,
				  .mtu = MTU_DEFAULT,
				  .mbuf_data_size = RTE_MBUF_DEFAULT_BUF_SIZE};
	return plan_pools(options, out);
}

uint16_t
port_fewer_queues(uint16_t queues)
{
	return queues <= 1 ? 0 : (uint16_t)(rte_align32pow2(queues) / 2);
}

const char *
port_refusal_text(enum port_refusal refusal)
{
	static const char *const texts[PORT_REFUSAL_COUNT] = {
		[PORT_PLANNED] = "planned",
		[PORT_REFUSED_NO_QUEUE] =
			"the device has no receive or no transmit queue: bind another device",
		[PORT_REFUSED_MTU] =
			"the device or profile does not support this MTU: remove --mtu",
		[PORT_REFUSED_MTU_IPV6] = "IPv6 needs an MTU of at least 1280: raise --mtu",
		[PORT_REFUSED_DESCRIPTORS] = "the device supports no usable ring size",
		[PORT_REFUSED_MBUF_SIZE] = "a frame does not fit one mbuf: lower --mtu",
		[PORT_REFUSED_MBUF_COUNT] =
			"rx-mbufs is too low for the ring sizes: raise or remove it",
		[PORT_REFUSED_INTERRUPTS] =
			"this is a PCI device: set rx-interrupts no in the profile",
	};
	return refusal < PORT_REFUSAL_COUNT ? texts[refusal] : "unknown";
}
