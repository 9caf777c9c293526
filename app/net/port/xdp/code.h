/* app/net/port/xdp/code.h - the instructions of the two programs of program.h, and what they share
 * with the node. */
#pragma once
#include <stdatomic.h>

#include "app/net/port/xdp/assembler.h"
#include "app/net/port/xdp/program.h"

enum { PORT_LISTENS = 1, PORT_IS_SOURCE = 2, PORT_OF_PEER = 4 };

struct xdp_table {
	_Atomic uint64_t addresses[ADDRESS_FAMILIES][2]; /* the node's; all zero: it has none */
	_Atomic uint64_t lost_syns;
	/* These two are indexed by 16 bits in network byte order. */
	_Atomic uint8_t ports[UINT16_MAX + 1];
	/* By IPv4 identification: the sender of the last first fragment, if that was the node's. */
	uint32_t senders[UINT16_MAX + 1];
};

/* The last SYN of a connection. It does not make the connection the kernel's, because anybody can
 * forge one. The client's next segment does, if it follows the number of a SYN that was not
 * taken. */
struct xdp_opening {
	uint32_t seq;
	uint32_t state;
};

enum { SYN_OFFERED /* by XDP */, SYN_TAKEN /* by the filter */, SYN_LEFT /* to the socket */ };

void code_of_xdp(struct code *c, const struct xdp_program *program);
void code_of_filter(struct code *c, const struct xdp_program *program);
