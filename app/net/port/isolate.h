/* app/net/port/isolate.h - one card for the node and the kernel, by flow isolation (rte_flow): the
 * device gives the node only what a rule names.
 *
 *     frame for the node's MAC address  --rule-->  the node's queues
 *     any other one, broadcasts as well  ------->  the kernel's interface of that card
 *
 * A rule for ARP or other broadcasts would take them from the kernel, whose neighbours would then
 * lose it. So the kernel answers ARP requests and neighbour solicitations for the node:
 * drivers-config/README.md says how.
 */
#pragma once
#include <stdint.h>

#define ISOLATE_ERROR_MAX 256

struct port_plan;

/* Call this before configuring the port. Returns 0, or negative errno with a line in error. */
int isolate_port(uint16_t port_id, char error[ISOLATE_ERROR_MAX]);
/* Installs the rules for mac, which drivers accept only on a started port. Returns as
 * isolate_port(). */
int isolate_take(uint16_t port_id, const struct port_plan *plan, const uint8_t mac[6],
		 char error[ISOLATE_ERROR_MAX]);
