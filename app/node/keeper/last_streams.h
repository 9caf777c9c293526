/* app/node/keeper/last_streams.h - finishes the replication streams of a node that has
 * crashed. It is a part of keeper_steps.h.
 *
 * Each online replica gets the rest of its connection's send queue. Without TLS, the replica of a
 * primary then gets the rest of the stream. Its connection is ended when it has acknowledged all of
 * that, or has acknowledged nothing for too long.
 */
#pragma once
#include "app/data/repl/repl_state.h"
#include "app/net/tcp/tail.h"

struct socket_table;

struct last_stream {
	struct tail tail; /* unless the kernel carries it */
	const struct conn *carrier;
	struct tail_bytes bytes;
	int fd;                         /* of the kernel's socket; 0: none */
	uint32_t written, acknowledged; /* positions; the first is only for a socket */
	uint64_t moved_at_us;
	bool is_open;
};

struct last_streams {
	/* The owner zeroes the struct, and sets these three. */
	const struct final_resets *final;
	void (*send)(void *owner, const struct final_frame *frame);
	void *owner;

	unsigned count, open_count;
	struct last_stream of[REPL_REPLICAS_MAX];
};

/* Takes over the replicas of one lcore. sockets has its kernel sockets, and may be NULL. */
void last_streams_add(struct last_streams *all, const struct repl_lcore *lcore,
		      struct socket_table *sockets, uint64_t now_us);
/* Returns false if the TCP segment is for none of the open streams. */
bool last_streams_input(struct last_streams *all, const struct packet *packet, uint64_t now_us);
/* Sends a burst on each stream, and ends those that are complete or have stalled for stall_us.
 * Returns whether it has sent anything. */
bool last_streams_turn(struct last_streams *all, uint64_t now_us, uint64_t stall_us);
/* Gives each stream a last chance: its stall counts from now, and it retransmits quickly. */
void last_streams_hurry(struct last_streams *all, uint64_t now_us);
/* Ends them all, without reading the node's memory. */
void last_streams_end(struct last_streams *all);
/* Returns the connection with the current sequence numbers of a dead one, which is that itself
 * unless it was taken over. Returns NULL while it must not be reset. */
const struct conn *last_streams_current(const struct last_streams *all, const struct conn *dead);
