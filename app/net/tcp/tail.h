/* app/net/tcp/tail.h - sends what a connection of a dead stack still owes its peer.
 *
 *     SND.UNA ....... the dead send queue ....... | ....... bytes that were not queued yet .......
 *
 * A copy of the connection's TCP machine does the sending, and drops what it receives. Nothing is
 * allocated, and nothing of the dead stack is changed. Unlike final_resets.h, these functions
 * follow its pointers, so they can fault if its memory is damaged.
 */
#pragma once
#include "app/net/tcp/conn.h"
#include "app/net/tcp/final_resets.h"

#define TAIL_MORE_MAX (1u << 30) /* bytes behind the queue, so that positions can be compared */

/* Positions are those of conn_position(). */
struct tail_bytes {
	struct rte_mbuf *first, *cursor;
	uint32_t queue_end, end;
	/* If the caller raises end, this reads the further bytes. The first has this offset. */
	bool (*read_more)(void *owner, uint64_t offset, uint8_t *to, size_t len);
	void *owner;
	uint64_t offset;
};

struct tail {
	struct conn conn; /* its queues and links are not used */
	struct tcp_config config;
	struct tcp_recovery_pool pool;
	struct tcp_recovery recovery;
};

/* Returns the connection that has the bytes of the wire: conn, or the one below its TLS. Returns
 * NULL if that has ended. */
const struct conn *tail_carrier(const struct conn *conn);
struct tail_bytes tail_bytes_of(const struct conn *carrier);
/* Returns false if some of these bytes are not there. */
bool tail_bytes_read(struct tail_bytes *bytes, uint32_t position, uint8_t *to, uint32_t len);

/* Returns false unless carrier is an established connection of the stack's own TCP. now_us
 * continues the stack's time. The tail must not move afterwards. */
bool tail_open(struct tail *tail, const struct conn *carrier, uint64_t now_us);
/* Repeats overdue segments at once, and from now on without a long backoff. */
void tail_hurry(struct tail *tail, uint64_t now_us);
/* Returns false if the TCP segment belongs to another connection. */
bool tail_input(struct tail *tail, const struct packet *packet, uint64_t now_us);
/* Writes the next frame, or returns false if none is due. */
bool tail_output(struct tail *tail, struct tail_bytes *bytes, const struct final_resets *final,
		 uint64_t now_us, struct final_frame *out);
/* Returns false once the peer has closed or reset the connection, or bytes were missing. */
bool tail_is_open(const struct tail *tail);
/* Returns the position of the first byte that the peer has not acknowledged. */
uint32_t tail_acknowledged(const struct tail *tail);
