/* app/net/port/xdp/code.h - the instructions of the two programs of program.h, and what they share
 * with the node. */
#pragma once
#include <stdatomic.h>

#include "app/net/port/xdp/assembler.h"
#include "app/net/port/xdp/program.h"

#define OPENING_SHIFT 48 /* what remains of a connection's hash is its index */
#define OPENINGS_MAX  (1u << (64 - OPENING_SHIFT))

struct xdp_opening {           /* a recent SYN */
	_Atomic uint32_t hash; /* the lower half */
	_Atomic uint32_t seq;
};

struct xdp_table {
	_Atomic uint64_t addresses[ADDRESS_FAMILIES][2]; /* the node's; all zero: it has none */
	_Atomic uint64_t lost_syns;
	_Atomic uint32_t leaves_syns; /* xdp_program_leave_syns() */
	/* The SYNs that XDP has seen, and those that the node has got. A host that the firewall
	 * keeps out can overwrite only the former, which are needed for microseconds. */
	struct xdp_opening offered[OPENINGS_MAX], admitted[OPENINGS_MAX];
	/* By IPv4 identification: the sender of the last first fragment, if that was the node's. */
	uint32_t senders[UINT16_MAX + 1];
};

void code_of_xdp(struct code *c, const struct xdp_program *program);
void code_of_filter(struct code *c, const struct xdp_program *program);
