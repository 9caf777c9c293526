/* app/net/tcp/final_resets.h - the frames that a host still owes when its stacks have stopped for
 * good: resets for their connections, refusals, and answers to ARP and neighbour discovery.
 *
 * The stacks' memory may be damaged. These functions read only arrays whose places were noted while
 * the stacks were whole, follow no pointer in them, take no lock and allocate nothing.
 */
#pragma once
#include <stdint.h>

#include "app/net/tcp/service.h"
#include "app/net/tcp/stack.h"

#define FINAL_PAYLOAD_MAX 1460
#define FINAL_FRAME_MAX   (PACKET_TCP_HEADERS_MAX + FINAL_PAYLOAD_MAX)
#define FINAL_RESETS_MAX  2 /* for one connection */

struct final_frame {
	uint16_t len;
	uint8_t bytes[FINAL_FRAME_MAX];
};

struct final_resets {
	struct packet_host host;
	/* Resets of the cluster bus have this payload; 0: there is no bus, or no notice. */
	uint16_t notice_port;
	uint8_t notice[STACK_NOTICE_LEN];
	/* It sees each TCP segment first, and returns true if that is not to be refused. */
	bool (*takes)(void *owner, const struct packet *packet); /* may be NULL */
	/* It gets what other hosts say about the service address. It may be NULL too. */
	void (*hears)(void *owner, const struct service_heard *heard);
	void *owner;
	bool is_replaced; /* another host has announced our address */
	struct nd nd;
	struct neighbour_cache neighbours; /* ARP and neighbour discovery write to it */
	struct neighbour neighbour;        /* its only entry, since nothing is looked up */
};

struct final_resets_table { /* a stack's connections */
	const struct conn *conns;
	uint32_t count;
	bool is_bus;
	const uint32_t *touched;       /* no later one is in use; final_resets_table_of() sets it */
	const struct conn *more_conns; /* their indexes follow */
	uint32_t more_count;
};

const struct conn *final_resets_conn(const struct final_resets_table *table, uint32_t index);

/* Call these two while the stack is whole. */
void final_resets_init(struct final_resets *final, const struct stack *stack);
struct final_resets_table final_resets_table_of(const struct stack *stack);
/* Takes over what may have changed since final_resets_init(): the MAC, the service address, and
 * the IPv6 address's state. */
void final_resets_follow(struct final_resets *final, const struct stack *stack);

/* Returns whether the connection at index leads to another node. */
bool final_resets_is_peer(const struct final_resets_table *table, uint32_t index);
/* Writes the resets for the connection at index, and returns their number. */
unsigned final_resets_of(const struct final_resets *final, const struct final_resets_table *table,
			 uint32_t index, struct final_frame out[FINAL_RESETS_MAX]);
/* Writes any segment of a connection, with at most FINAL_PAYLOAD_MAX bytes. */
void final_resets_write(const struct final_resets *final, const struct conn *conn,
			const struct tcp_segment *segment, const uint8_t *payload,
			struct final_frame *out);
/* Writes the answer to a received frame, or returns false if it needs none. */
bool final_resets_answer(struct final_resets *final, const struct rte_mbuf *frame,
			 struct final_frame *out);
