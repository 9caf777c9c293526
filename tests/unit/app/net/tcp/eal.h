/* tests/unit/app/net/tcp/eal.h - an EAL for tests, without hugepages, cards or files, and mbufs. */
#pragma once
#include <rte_eal.h>
#include <rte_mbuf.h>

#include "app/net/tcp/chunk.h"

/* device: port 0, for instance "net_null0"; NULL: there is none. */
static inline bool
eal_begin(char *device)
{
	static char *arguments[] = {
		"test",        "--no-huge", "-m", "64", "--no-pci", "--no-shconf", "--no-telemetry",
		"--log-level", "error",     "-l", "0",  "--vdev",   NULL,          NULL};
	arguments[12] = device;
	return rte_eal_init(device != NULL ? 13 : 11, arguments) >= 0;
}

static inline struct rte_mempool *
eal_pool(unsigned mbufs)
{
	if (!eal_begin(NULL))
		return NULL;
	return rte_pktmbuf_pool_create("test", mbufs, 0, CHUNK_PRIVATE_SIZE,
				       RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
}
