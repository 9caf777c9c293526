/* app/sys/start/host_check.h - the part of --check that compares the EAL arguments with the
 * machine: is the NIC bound, are there hugepages, and has the process the rights that its device
 * needs?
 *
 * It only reads /sys, /proc and /dev, so it is safe beside a running node. Each finding is one line
 * that ends with the command that fixes it.
 */
#pragma once
#include <stdint.h>
#include <stdio.h>

#define HOST_PATH_MAX 256

struct host {
	const char *root;      /* prefix of all paths; "" except in tests */
	uint64_t capabilities; /* effective; bit n is capability n */
	uint64_t memlock_bytes;
	/* The service's user runs the check outside the service. The unit would grant more rights,
	 * so the check looks for its drop-ins instead. */
	bool for_service;
	char drop_ins[HOST_PATH_MAX]; /* the folder of the drop-ins that were installed with us */
	bool xdp_is_optional; /* without the rights for it, the node uses the kernel's sockets */
};

enum host_path { HOST_DPDK_PORT, HOST_INTERFACE, HOST_SOCKETS };

/* Describes the calling process. */
void host_probe(struct host *host);
/* Prints errors and warnings for a node with these EAL arguments, and returns the number of errors.
 */
unsigned host_check(const struct host *host, const char *eal_args, enum host_path path, FILE *out);
/* The same for service-address on a shared interface. unmet is from local_route_unmet(). */
unsigned host_check_service_address(const struct host *host, unsigned unmet, FILE *out);
