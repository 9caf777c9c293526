/* app/sys/process/interface.h - a network interface of the kernel that the node shares (the
 * directive interface): its properties and its addresses. These functions make system calls. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/sys/process/bind.h"
#include "proto/base/networks.h"

#define INTERFACE_NAME_MAX   16
#define INTERFACE_DRIVER_MAX 32

struct interface {
	char name[INTERFACE_NAME_MAX];
	char driver[INTERFACE_DRIVER_MAX]; /* the kernel's; "": it does not tell */
	unsigned index;
	uint8_t mac[6];
	uint16_t mtu;
	uint16_t rx_queues; /* 0: unknown */
	uint16_t tx_queues; /* at least 1 */
	uint32_t mbps;      /* 0: unknown */
	bool is_ethernet, is_up;
	bool has_link;
	bool is_hardware; /* it has a device on a bus, unlike a veth, bond, bridge or VLAN */
};

/* Returns 0 or negative errno; -ENODEV: there is no such interface. */
int interface_find(const char *name, struct interface *interface);
/* The same for one that may have been renamed. */
int interface_read(unsigned index, struct interface *interface);

/* Returns the MTU for IPv6, which a router's advertisement may have lowered. */
uint16_t interface_ipv6_mtu(const struct interface *interface);

/* Checks that the node can share the interface. If networks is empty, this chooses the interface's
 * first IPv4 address and its first lasting IPv6 address, unless bind names others in their place.
 * It may find none. Returns false with one line in error. */
bool interface_choose_addresses(const char *name, const struct bind_list *bind,
				struct networks *networks, char *error, size_t size);
/* Returns the bit 1 << family of each address in networks that the interface has, or negative
 * errno. With bind, which may be NULL, it first chooses an address for each family that has
 * none. */
int interface_follow_addresses(unsigned index, const struct bind_list *bind,
			       struct networks *networks);
