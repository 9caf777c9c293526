/* app/sys/process/eal_defaults.h - the EAL arguments that a node on a shared interface needs not be
 * given.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/sys/process/launch.h"

/* Adds --no-pci, and arguments for lcores and for memory unless launch->eal has some. The defaults
 * are one data lcore, and ordinary pages that suffice for maxmemory, which is 0 if it is not set.
 * Returns false if there is no memory. */
bool eal_defaults_add(struct launch *launch, const char *interface, uint64_t maxmemory);
