/* app/net/port/device.c - an interface is described as if it were a port of DPDK, so that one plan
 * and one kind of profile serve both. */
#include "app/net/port/device.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_memory.h>
#include <rte_version.h>

#include "app/net/port/xdp/xdp.h"
#include "app/sys/process/dpdk_compat.h"
#include "app/sys/threads/log.h"

static int
describe_interface(const char *name, struct port_device *device, struct port_options *options,
		   char error[PORT_ERROR_MAX])
{
	const struct interface *interface = &device->interface;
	int rc = interface_find(name, &device->interface);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX, "interface %.40s: %s", name, rte_strerror(-rc));
		return rc;
	}
	uint16_t mtu = interface->mtu < XSK_MTU_MAX ? interface->mtu : XSK_MTU_MAX;
	device->info = (struct rte_eth_dev_info){
		.driver_name = XDP_DRIVER,
		.max_mtu = mtu,
		.max_rx_pktlen = mtu + RTE_ETHER_HDR_LEN + RTE_ETHER_CRC_LEN,
		.max_rx_queues = interface->tx_queues,
		.max_tx_queues = interface->tx_queues,
		.rx_offload_capa = xdp_is_virtual(interface) ? RTE_ETH_RX_OFFLOAD_TCP_CKSUM : 0,
		.tx_offload_capa = RTE_ETH_TX_OFFLOAD_TCP_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_TSO |
				   RTE_ETH_TX_OFFLOAD_MULTI_SEGS,
	};
	options->port_mtu = mtu;
	return 0;
}

static void
ignore_memory_event(enum rte_mem_event, const void *, size_t, void *)
{
}

/* EAL has no function that tells, but it takes no such callback if its heap cannot grow. */
static bool
memory_is_fixed(void)
{
	if (rte_mem_event_callback_register("pollis", ignore_memory_event, NULL) < 0)
		return rte_errno == ENOTSUP;
	rte_mem_event_callback_unregister("pollis", NULL);
	return false;
}

static bool
loses_buffers(const struct rte_eth_dev_info *info)
{
	return DPDK_AF_XDP_NEEDS_HUGEPAGES && !rte_eal_has_hugepages() &&
	       strcmp(info->driver_name, "net_af_xdp") == 0;
}

static int
describe_port(const char *name, struct port_device *device, struct port_options *options,
	      char error[PORT_ERROR_MAX])
{
	struct bond bond = {.count = 0};
	int rc = port_find(name, &device->id, error);
	if (rc < 0)
		return rc;
	rc = bond_add_members(device->id);
	if (rc == 0)
		rc = bond_read(device->id, &bond);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX,
			 "the bond on port %u cannot be formed (%s): it needs 1 to %d ports of EAL "
			 "as members, see drivers-config/net_bonding.conf",
			 device->id, rte_strerror(-rc), BOND_MEMBERS_MAX);
		return rc;
	}
	rc = rte_eth_dev_info_get(device->id, &device->info);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX, "port %u: %s", device->id, rte_strerror(-rc));
		return rc;
	}
	if (loses_buffers(&device->info)) {
		snprintf(
			error, PORT_ERROR_MAX,
			"net_af_xdp of %s needs hugepages: remove --no-huge, or use --interface in "
			"place of the --vdev",
			rte_version());
		return -ENOTSUP;
	}
	vhost_describe(&device->info);
	options->pci = port_is_card(&device->info);
	options->has_nic = port_has_nic(device->id, &bond);
	options->members = bond.count;
	rte_eth_dev_get_mtu(device->id, &options->port_mtu);
	return 0;
}

int
device_find(const char *name, const char *interface, struct port_device *device,
	    struct port_options *options, char error[PORT_ERROR_MAX])
{
	memset(device, 0, sizeof(*device));
	options->iova_is_va = rte_eal_iova_mode() == RTE_IOVA_VA;
	options->memory_is_fixed = memory_is_fixed();
	return interface[0] != '\0' ? describe_interface(interface, device, options, error)
				    : describe_port(name, device, options, error);
}

/* Writes the offloads in the words of a profile, each behind a blank. */
static const char *
offload_names(uint64_t rx, uint64_t tx, char text[PORT_ERROR_MAX])
{
	snprintf(text, PORT_ERROR_MAX, "%s%s%s%s%s",
		 (rx & RTE_ETH_RX_OFFLOAD_IPV4_CKSUM) != 0 ? " rx-ipv4-checksum" : "",
		 (rx & RTE_ETH_RX_OFFLOAD_TCP_CKSUM) != 0 ? " rx-tcp-checksum" : "",
		 (rx & RTE_ETH_RX_OFFLOAD_TCP_LRO) != 0 ? " tcp-coalescing" : "",
		 (tx & RTE_ETH_TX_OFFLOAD_TCP_CKSUM) != 0 ? " tx-tcp-checksum" : "",
		 (tx & RTE_ETH_TX_OFFLOAD_TCP_TSO) != 0 ? " tcp-segmentation" : "");
	return text[0] != '\0' ? text : " none";
}

static const char *
refused_versions(const bool refused[ADDRESS_FAMILIES])
{
	if (!refused[ADDRESS_IPV6])
		return "IPv4";
	return refused[ADDRESS_IPV4] ? "IPv4 and IPv6" : "IPv6";
}

static void
log_refusal(uint16_t id, const char *offload, const bool refused[ADDRESS_FAMILIES])
{
	if (refused[ADDRESS_IPV4] || refused[ADDRESS_IPV6])
		log_notice("port %u: the driver refuses %s for %s, so the node does that itself",
			   id, offload, refused_versions(refused));
}

void
device_log_offloads(const struct port_device *device, const struct port_plan *plan)
{
	char used[PORT_ERROR_MAX], unused[PORT_ERROR_MAX];
	uint64_t tx = (plan->tx_tcp_checksum ? RTE_ETH_TX_OFFLOAD_TCP_CKSUM : 0) |
		      (plan->tx_mbufs_max > 0 ? RTE_ETH_TX_OFFLOAD_TCP_TSO : 0);
	log_notice("port %u: offloads in use:%s%s; unused:%s", device->id,
		   offload_names(plan->rx_offloads, tx, used),
		   plan->tx_zero_copy ? " zero-copy" : "",
		   offload_names(device->info.rx_offload_capa & ~plan->rx_offloads,
				 device->info.tx_offload_capa & ~tx, unused));
	log_refusal(device->id, "tx-tcp-checksum", plan->refused.checksum);
	log_refusal(device->id, "tcp-segmentation", plan->refused.segmentation);
}
