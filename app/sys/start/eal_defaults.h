/* app/sys/start/eal_defaults.h - the EAL arguments that a node without a DPDK port needs not be
 * given.
 */
#pragma once
#include "app/sys/start/launch.h"

#define EAL_DEVICE_NEEDS_IP "ip is missing: set the node's IP address, e.g. --ip 10.77.0.2/24"

struct config;

/* Returns whether launch->eal asks for neither hugepages nor a size, so that the node should grow
 * (app/sys/memory/mapping.h). Call it before the defaults are added. */
bool eal_defaults_let_grow(const struct launch *launch);
/* Adds --no-pci, and arguments for lcores and for memory unless launch->eal has some. The defaults
 * are one data lcore, and ordinary pages for the fixed tables. Returns false if there is no
 * memory. */
bool eal_defaults_add(struct launch *launch, const struct config *config);
/* Returns whether launch->eal selects a device, which is of no use without the directive ip. */
bool eal_names_device(const struct launch *launch);
