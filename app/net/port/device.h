/* app/net/port/device.h - finds the device for the node's port, and gathers what port_plan() needs
 * to know of it. The device is a port of DPDK, which may be a bond, or an interface of the
 * kernel. */
#pragma once
#include <rte_ethdev.h>

#include "app/net/port/port.h"
#include "app/sys/process/interface.h"

struct port_device {
	uint16_t id; /* DPDK's; 0 for an interface */
	struct rte_eth_dev_info info;
	struct interface interface; /* its index is 0 for a port of DPDK */
};

/* name is as for port_find(), and is used if interface is "". Sets those fields of options that
 * describe the device and EAL. Returns 0, or negative errno with one line in error. */
int device_find(const char *name, const char *interface, struct port_device *device,
		struct port_options *options, char error[PORT_ERROR_MAX]);
/* Logs which offloads the plan uses, and which others the device has that a profile could allow. */
void device_log_offloads(const struct port_device *device, const struct port_plan *plan);
