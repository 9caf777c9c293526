/* proto/base/lcore_ports.h - TCP ports of a node's data lcores (directive lcore-ports), and which
 * of them serves a slot.
 *
 *     port     first           first + 1       ...   first + count - 1
 *     lcore    data lcore 1    data lcore 2          data lcore count
 *     slots    0-63            64-127                and round again, 64 at a time
 *
 * Without such ports, neighbouring slots belong to different lcores. With them, that would give
 * CLUSTER SLOTS a line for each slot, so slots are assigned in stripes of LCORE_STRIPE.
 */
#pragma once
#include <stdint.h>

#define LCORE_STRIPE_BITS 6
#define LCORE_STRIPE      (1u << LCORE_STRIPE_BITS)

struct lcore_ports {
	uint16_t first; /* 0: there are none */
	uint8_t count;
};

/* Returns the port of the slot's lcore. If lcores have no ports, returns the last argument. */
static inline uint16_t
lcore_port_of(struct lcore_ports ports, unsigned slot, uint16_t otherwise)
{
	if (ports.first == 0 || ports.count == 0)
		return otherwise;
	return (uint16_t)(ports.first + (slot >> LCORE_STRIPE_BITS) % ports.count);
}
