/* app/net/tcp/tail.c - the stack may have stopped in the middle of a segment. So the copy of its
 * machine keeps the sequence numbers and what is known of the path, but no recovery under way. */
#include "app/net/tcp/tail.h"

#include <string.h>

#include "app/net/tcp/conn_layer_internal.h"

#define CHUNKS_MAX (1u << 22) /* of one search: a damaged queue may be a loop */
#define RTO_MAX_US 1000000
#define KEPT_MARKS (TCP_MARK_PASSIVE | TCP_MARK_SCALED | TCP_MARK_TIMESTAMPS | TCP_MARK_SACK)

/* ---- bytes ---- */

const struct conn *
tail_carrier(const struct conn *conn)
{
	return conn->head.transport == TRANSPORT_TLS ? upper_lower(conn) : conn;
}

struct tail_bytes
tail_bytes_of(const struct conn *carrier)
{
	uint32_t end = conn_position(carrier);
	return (struct tail_bytes){.first = carrier->tx_first, .queue_end = end, .end = end};
}

static const struct chunk *
find_chunk(struct tail_bytes *bytes, uint32_t position)
{
	struct rte_mbuf *m = bytes->cursor;
	if (m == NULL || seq_lt(position, chunk_of(m)->position))
		m = bytes->first;
	for (uint32_t i = 0; m != NULL && i < CHUNKS_MAX; i++, m = chunk_of(m)->next) {
		bytes->cursor = m;
		if (position - chunk_of(m)->position < chunk_of(m)->len)
			return chunk_of(m);
	}
	return NULL;
}

bool
tail_bytes_read(struct tail_bytes *bytes, uint32_t position, uint8_t *to, uint32_t len)
{
	if (seq_lt(bytes->end, position + len))
		return false;
	while (len > 0 && seq_lt(position, bytes->queue_end)) {
		const struct chunk *c = find_chunk(bytes, position);
		if (c == NULL)
			return false;
		uint32_t skip = position - c->position, n = RTE_MIN(len, c->len - skip);
		memcpy(to, c->at + skip, n);
		to += n;
		position += n;
		len -= n;
	}
	uint64_t offset = bytes->offset + (position - bytes->queue_end);
	return len == 0 || bytes->read_more(bytes->owner, offset, to, len);
}

/* ---- the machine ---- */

/* The retransmit timer is due at once, because the last frames may have died in the driver. */
static void
restart(struct tcp *t, uint64_t now_us)
{
	uint32_t window = RTE_MIN(t->cc.cwnd, t->cc.ssthresh);
	t->recovery = NULL;
	t->is_prompt = false; /* the keeper has limits of its own */
	t->marks &= KEPT_MARKS;
	t->pending = t->dup_acks = t->retries = t->backoff = t->unmeasured = 0;
	t->send_at = t->snd_nxt;
	t->snd_mss = (uint16_t)RTE_MIN(t->snd_mss, FINAL_PAYLOAD_MAX);
	t->ack_at_us = t->life_at_us = t->user_timeout_at_us = TCP_NEVER;
	t->retransmit_at_us = t->snd_una != t->snd_nxt ? now_us : TCP_NEVER;
	cc_init(&t->cc, t->snd_mss, t->snd_una - 1, false);
	t->cc.cwnd = RTE_MAX(t->cc.cwnd, window);
}

bool
tail_open(struct tail *tail, const struct conn *carrier, uint64_t now_us)
{
	if ((carrier->flags & (CONN_IN_USE | CONN_ENDED | CONN_UPPER)) != CONN_IN_USE ||
	    carrier->tcp.state != TCP_ESTABLISHED)
		return false;
	tcp_recovery_pool_init(&tail->pool, &tail->recovery, 1);
	tail->config = *carrier->tcp.config;
	tail->config.recovery_pool = &tail->pool;
	tail->config.rto_max_us = RTO_MAX_US;
	tail->conn = *carrier;
	tail->conn.tcp.config = &tail->config;
	restart(&tail->conn.tcp, now_us);
	return true;
}

void
tail_hurry(struct tail *tail, uint64_t now_us)
{
	struct tcp *t = &tail->conn.tcp;
	tail->config.rto_max_us = RTE_MAX(tail->config.rto_min_slow_us, t->rtt.rto_us);
	if (t->backoff == 0 || !tail_is_open(tail))
		return;
	tcp_recovery_pool_init(&tail->pool, &tail->recovery, 1);
	restart(t, now_us);
}

bool
tail_input(struct tail *tail, const struct packet *packet, uint64_t now_us)
{
	const struct conn_head *head = &tail->conn.head;
	struct tcp_accept accept;
	if (packet->source_port != head->remote_port ||
	    packet->destination_port != head->local_port ||
	    packet->at_service != conn_is_at_service(&tail->conn) ||
	    !address_equal(packet->source, head->remote_address))
		return false;
	tcp_input(&tail->conn.tcp, &packet->segment, now_us, &accept);
	return true;
}

bool
tail_output(struct tail *tail, struct tail_bytes *bytes, const struct final_resets *final,
	    uint64_t now_us, struct final_frame *out)
{
	struct tcp *t = &tail->conn.tcp;
	struct tcp_emit emit;
	uint8_t events = 0, payload[FINAL_PAYLOAD_MAX];
	uint32_t front = tail_acknowledged(tail);
	if (!tail_is_open(tail) || seq_le(bytes->end, front))
		return false;
	tcp_set_unread(t, 0);
	if (!tcp_output(t, bytes->end - front, now_us, &emit, &events))
		return false;
	if (emit.head.payload_len > sizeof(payload) ||
	    !tail_bytes_read(bytes, front + emit.from, payload, emit.head.payload_len)) {
		tcp_unsend(t, &emit);
		tcp_forget(t);
		return false;
	}
	final_resets_write(final, &tail->conn, &emit.head, payload, out);
	return true;
}

bool
tail_is_open(const struct tail *tail)
{
	return tail->conn.tcp.state == TCP_ESTABLISHED;
}

uint32_t
tail_acknowledged(const struct tail *tail)
{
	return tail->conn.tcp.snd_una - (tail->conn.tcp.iss + 1);
}
