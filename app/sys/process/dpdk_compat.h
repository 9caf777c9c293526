/* app/sys/process/dpdk_compat.h - the differences between DPDK 22.11 and 26.07. No other file tests
 * DPDK's version. */
#pragma once
#include <rte_version.h>

#define DPDK_SINCE(year, month) (RTE_VERSION >= RTE_VERSION_NUM(year, month, 0, 0))

/* The older driver net_af_xdp registers too little of the mbuf pool with the kernel. With small
 * pages, so many mbufs lie outside that the port soon sends nothing. */
#define DPDK_AF_XDP_NEEDS_HUGEPAGES (!DPDK_SINCE(24, 7))

#if !DPDK_SINCE(23, 3)
/* NOLINTNEXTLINE(readability-identifier-naming): it stands for a function */
#define rte_tel_data_add_dict_uint rte_tel_data_add_dict_u64
#endif

#if !DPDK_SINCE(23, 11)
#define RTE_ETH_DEV_BONDING_MEMBER RTE_ETH_DEV_BONDED_SLAVE
#endif
