/* app/sys/process/dpdk_compat.h - the differences between DPDK 22.11 and 26.11. No other file tests
 * DPDK's version. */
#pragma once
#include <rte_version.h>

#define DPDK_SINCE(year, month) (RTE_VERSION >= RTE_VERSION_NUM(year, month, 0, 0))

/* The older driver net_af_xdp registers too little of the mbuf pool with the kernel. With small
 * pages, so many mbufs lie outside that the port soon sends nothing. */
#define DPDK_AF_XDP_NEEDS_HUGEPAGES (!DPDK_SINCE(24, 7))

/* Later releases have no rx_qN_errors, and ixgbe shows the drops of its queues nowhere else. */
#define DPDK_COUNTS_QUEUE_ERRORS (!DPDK_SINCE(26, 11))

#if !DPDK_SINCE(23, 3)
/* NOLINTNEXTLINE(readability-identifier-naming): it stands for a function */
#define rte_tel_data_add_dict_uint rte_tel_data_add_dict_u64
#endif

/* rte_pcapng_copy() without a comment. The caller sets the block's time. */
#if DPDK_SINCE(23, 11)
#define DPDK_PCAPNG_COPY(port, queue, m, pool, len, way)                                           \
	rte_pcapng_copy(port, queue, m, pool, len, way, NULL)
#elif DPDK_SINCE(23, 3)
#define DPDK_PCAPNG_COPY(port, queue, m, pool, len, way)                                           \
	rte_pcapng_copy(port, queue, m, pool, len, 0, way, NULL)
#else
#define DPDK_PCAPNG_COPY(port, queue, m, pool, len, way)                                           \
	rte_pcapng_copy(port, queue, m, pool, len, 0, way)
#endif

#if !DPDK_SINCE(23, 11)
#define RTE_ETH_DEV_BONDING_MEMBER RTE_ETH_DEV_BONDED_SLAVE
#endif
