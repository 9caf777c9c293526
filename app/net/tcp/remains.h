/* app/net/tcp/remains.h - the frames that a host still owes when its stacks have stopped for good:
 * resets for their connections, refusals, and answers to ARP and neighbour discovery.
 *
 * The stacks' memory may be damaged. These functions read only arrays whose places were noted while
 * the stacks were whole, follow no pointer in them, take no lock and allocate nothing.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/net/tcp/stack.h"

#define REMAINS_PAYLOAD_MAX 1460
#define REMAINS_FRAME_MAX   (PACKET_TCP_HEADERS_MAX + REMAINS_PAYLOAD_MAX)
#define REMAINS_RESETS_MAX  2 /* for one connection */

struct remains_frame {
	uint16_t len;
	uint8_t bytes[REMAINS_FRAME_MAX];
};

struct remains {
	struct packet_host host;
	/* Resets of the cluster bus have this payload; 0: there is no bus, or no notice. */
	uint16_t notice_port;
	uint8_t notice[STACK_NOTICE_LEN];
	/* It sees each TCP segment first, and returns true if that is not to be refused. */
	bool (*takes)(void *owner, const struct packet *packet); /* may be NULL */
	void *owner;
	bool is_replaced; /* another host has announced our address */
	struct nd nd;
	struct neighbour_cache neighbours; /* ARP and neighbour discovery write to it */
};

struct remains_table { /* a stack's connections */
	const struct conn *conns;
	uint32_t count;
	bool is_bus;
	const uint32_t *touched;       /* no later one is in use; remains_table_of() sets it */
	const struct conn *more_conns; /* their indexes follow */
	uint32_t more_count;
};

const struct conn *remains_conn(const struct remains_table *table, uint32_t index);

/* Call these two while the stack is whole. */
void remains_init(struct remains *remains, const struct stack *stack);
struct remains_table remains_table_of(const struct stack *stack);
/* Takes over what may have changed since remains_init(): the MAC, and the IPv6 address's state. */
void remains_follow(struct remains *remains, const struct stack *stack);

/* Returns whether the connection at index leads to another node. */
bool remains_is_peer(const struct remains_table *table, uint32_t index);
/* Writes the resets for the connection at index, and returns their number. */
unsigned remains_reset(const struct remains *remains, const struct remains_table *table,
		       uint32_t index, struct remains_frame out[REMAINS_RESETS_MAX]);
/* Writes any segment of a connection, with at most REMAINS_PAYLOAD_MAX bytes. */
void remains_write(const struct remains *remains, const struct conn *conn,
		   const struct tcp_segment *segment, const uint8_t *payload,
		   struct remains_frame *out);
/* Writes the answer to a received frame, or returns false if it needs none. */
bool remains_answer(struct remains *remains, const struct rte_mbuf *frame,
		    struct remains_frame *out);
