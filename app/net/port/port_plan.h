/* app/net/port/port_plan.h - decides how to configure a port, from what the device reports. A pure
 * function without EAL calls.
 *
 *     rte_eth_dev_info + options + profile --> port_plan() --> struct port_plan | a refusal
 *
 * Every property of a device is an argument, so tests can simulate any device.
 */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/inet/refused_offloads.h"

struct rte_eth_dev_info;
struct profile; /* app/net/port/profile.h: one file of drivers-config/ */

enum port_refusal {
	PORT_PLANNED,
	PORT_REFUSED_NO_QUEUE,    /* the device has no rx or no tx queue */
	PORT_REFUSED_MTU,         /* the requested MTU is outside the device's range */
	PORT_REFUSED_MTU_IPV6,    /* the MTU is below the minimum of IPv6 */
	PORT_REFUSED_DESCRIPTORS, /* the device allows no ring size that we can use */
	PORT_REFUSED_MBUF_SIZE,   /* the device wants buffers longer than an mbuf can be */
	PORT_REFUSED_MBUF_COUNT,  /* the pool asked for is smaller than the rings need */
	PORT_REFUSED_INTERRUPTS,  /* the profile has rx-interrupts for a PCI card */
	PORT_REFUSAL_COUNT,
};

struct port_options {
	uint16_t data_lcores;
	uint16_t queues;   /* 0: one per data lcore, or fewer if the device has fewer */
	uint16_t mtu;      /* 0: the port's, or less if the profile has less */
	uint16_t port_mtu; /* what the port has before it is configured; 0: 1500 */
	uint32_t conn_max; /* for pool sizes */
	uint32_t mbufs;    /* 0: computed */
	uint64_t rx_offload_mask, tx_offload_mask; /* offloads that tests allow */
	struct address ipv6;                       /* the node's; ADDRESS_NONE: it has none */
	bool rss_allowed;
	/* Use rx interrupts for adaptive mode, if the profile says that they work. */
	bool interrupts;
	bool pci;        /* a card, whose interrupts would have to be armed before each sleep */
	bool has_nic;    /* a card, a bond of cards, or a device of VMBus */
	bool iova_is_va; /* EAL's IOVA mode */
	bool memory_is_fixed; /* EAL has taken all its memory at the start */
	uint16_t members;     /* of a bond, each of which has all the rings; 0: it is none */
};

struct port_plan {
	uint16_t queues, data_lcores;
	uint16_t rx_descriptors, tx_descriptors;
	uint16_t mtu;
	uint64_t rx_offloads, tx_offloads;
	uint64_t rss_hf;     /* 0: no RSS; software passes packets to the right lcore */
	struct address ipv6; /* as in the options */
	bool pci, has_nic;
	bool rx_interrupts;        /* lcores may sleep on the queues' descriptors */
	bool mac_apart;            /* the node takes another MAC address than the port's */
	bool isolated;             /* only frames for our MAC address are taken (isolate.h) */
	bool removal_events;       /* the driver tells when its device goes away */
	bool link_events;          /* the driver keeps the link's state up to date by itself */
	bool rx_checksums_ignored; /* software verifies them, whatever the flags say */
	bool tx_tcp_checksum;
	/* The most mbufs in a frame that the device cuts into TCP segments; 0: it does not. */
	uint16_t tx_mbufs_max;
	bool tx_zero_copy; /* such a frame may have mbufs that point anywhere into EAL's memory */
	struct refused_offloads refused; /* port_start() finds these (offload_probe.h) */
	uint16_t tx_free_threshold;      /* tx_free_thresh; 0: the driver's default */
	/* The most bytes in a frame that the device joins from TCP segments; 0: it has no such
	 * setting, or does not. */
	uint32_t rx_coalesced_max;
	uint32_t data_mbufs,
		control_mbufs;    /* sizes of the pools; control: frames without payload */
	uint32_t sent_mbufs_kept; /* at most, by the transmit rings of an idle NIC */
	uint16_t mbuf_data_size;  /* with headroom */
};

/* *out is valid only if the result is PORT_PLANNED. */
enum port_refusal port_plan(const struct rte_eth_dev_info *info, const struct profile *profile,
			    const struct port_options *options, struct port_plan *out);
/* The same for a port without a device, which has only pools. */
enum port_refusal port_plan_kernel(const struct port_options *options, struct port_plan *out);
/* Some devices take only certain numbers of queues, and do not report which: how many to try after
 * a number was refused. 0: none is left. */
uint16_t port_fewer_queues(uint16_t queues);
/* Returns one line with cause and remedy. */
const char *port_refusal_text(enum port_refusal refusal);
