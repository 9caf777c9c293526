/* app/sys/process/eal_defaults.h - the EAL arguments that a node without a DPDK port needs not be
 * given.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/sys/process/launch.h"

#define EAL_DEVICE_NEEDS_IP "ip is missing: set the node's IP address, e.g. --ip 10.77.0.2/24"

/* Adds --no-pci, and arguments for lcores and for memory unless launch->eal has some. The defaults
 * are one data lcore, and ordinary pages that suffice for maxmemory, which is 0 if it is not set.
 * interface is empty for a node that has none. Returns false if there is no memory. */
bool eal_defaults_add(struct launch *launch, const char *interface, uint64_t maxmemory);
/* Returns whether launch->eal selects a device, which is of no use without the directive ip. */
bool eal_names_device(const struct launch *launch);
