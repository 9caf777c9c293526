/* app/net/tcp/final_resets.c - resets from the connection tables, and a host without any listener.
 *
 * A peer believes only a reset at its RCV.NXT (RFC 5961 3.2). That is our SND.NXT if all that we
 * sent has arrived, and SND.UNA if none has. In between, the peer answers with an ACK, and the
 * refusal of that ACK has the right number.
 */
#include "app/net/tcp/final_resets.h"

#include <string.h>

#include "app/net/tcp/stack_internal.h"
#include "proto/inet/icmpv6.h"

static_assert(ETHER_SIZE + IPV6_SIZE + TCP_SIZE + STACK_NOTICE_LEN <= FINAL_FRAME_MAX &&
		      ND_FRAME_MAX <= FINAL_FRAME_MAX,
	      "room for every frame");

void
final_resets_init(struct final_resets *final, const struct stack *stack)
{
	final->host = stack->config.host;
	final->notice_port = 0;
	final->takes = NULL;
	final->hears = NULL;
	final->is_replaced = false;
	nd_init(&final->nd);
	neighbour_cache_init(&final->neighbours, &final->neighbour, 1, 0);
}

struct final_resets_table
final_resets_table_of(const struct stack *stack)
{
	return (struct final_resets_table){
		.conns = stack->conns,
		.count = stack->config.conn_share,
		.is_bus = stack->config.self == 0,
		.touched = &stack->conns_touched,
		.more_conns = stack->more_conns,
		.more_count = stack->config.conn_max - stack->config.conn_share,
	};
}

void
final_resets_follow(struct final_resets *final, const struct stack *stack)
{
	final->host.mac = stack->config.host.mac;
	final->host.service = stack->config.host.service;
	final->host.service_ipv6 = stack->config.host.service_ipv6;
	final->host.ipv6_assigned = stack_ipv6_state(stack) == ND_ASSIGNED;
	final->nd.state = final->host.ipv6_assigned ? ND_ASSIGNED : ND_OFF;
}

void
final_resets_write(const struct final_resets *final, const struct conn *conn,
		   const struct tcp_segment *segment, const uint8_t *payload,
		   struct final_frame *out)
{
	struct flow flow;
	stack_flow_key(conn, &flow);
	out->len =
		packet_tcp_frame(out->bytes, &final->host, &flow, conn->next_hop, segment, payload);
}

const struct conn *
final_resets_conn(const struct final_resets_table *table, uint32_t index)
{
	return index < table->count ? &table->conns[index]
				    : &table->more_conns[index - table->count];
}

bool
final_resets_is_peer(const struct final_resets_table *table, uint32_t index)
{
	return table->is_bus || (final_resets_conn(table, index)->flags & CONN_REPLICATES) != 0;
}

unsigned
final_resets_of(const struct final_resets *final, const struct final_resets_table *table,
		uint32_t index, struct final_frame out[FINAL_RESETS_MAX])
{
	static const struct ether_address unknown;
	const struct conn *conn = final_resets_conn(table, index);
	const struct tcp *tcp = &conn->tcp;
	if ((conn->flags & (CONN_IN_USE | CONN_ENDED)) != CONN_IN_USE ||
	    memcmp(&conn->next_hop, &unknown, sizeof(unknown)) == 0 ||
	    address_is_none(host_address_for(&final->host, conn->head.remote_address)))
		return 0;
	/* A peer whose SYN we have not answered yet wants the ACK. */
	struct tcp_segment reset = {
		.seq = tcp->snd_nxt, .ack = tcp->rcv_nxt, .flags = TCP_RST | TCP_ACK};
	if (table->is_bus && final->notice_port != 0)
		reset.payload_len = STACK_NOTICE_LEN;
	final_resets_write(final, conn, &reset, final->notice, &out[0]);
	if (tcp->snd_una == tcp->snd_nxt)
		return 1;
	reset.seq = tcp->snd_una;
	final_resets_write(final, conn, &reset, final->notice, &out[1]);
	return 2;
}

static bool
refuse(const struct final_resets *final, const struct packet *packet, struct final_frame *out)
{
	const struct flow flow = packet->flow;
	struct tcp_segment reset;
	if (final->takes != NULL && final->takes(final->owner, packet))
		return false;
	if (!tcp_reset_for(&packet->segment, &reset))
		return false;
	if (flow.local_port == final->notice_port) /* the first notice may have been lost */
		reset.payload_len = STACK_NOTICE_LEN;
	out->len = packet_tcp_frame(out->bytes, &final->host, &flow, packet->source_mac, &reset,
				    final->notice);
	return true;
}

static bool
answer_arp(struct final_resets *final, const struct packet *packet, struct final_frame *out)
{
	struct arp_outcome outcome;
	struct service_heard heard;
	if (final->hears != NULL && service_heard_in_arp(&final->host, &packet->arp, &heard))
		final->hears(final->owner, &heard);
	arp_input(&final->host, &final->neighbours, &packet->arp, 0, &outcome);
	final->is_replaced |= outcome.conflict;
	if (outcome.reply)
		arp_encode_frame(out->bytes, outcome.packet.target_mac, &outcome.packet);
	out->len = ARP_FRAME_SIZE;
	return outcome.reply && !outcome.conflict;
}

/* The address is not defended: a node that tests whether it is free may be our successor. */
static bool
answer_nd(struct final_resets *final, const uint8_t *frame, const struct packet *packet,
	  struct final_frame *out)
{
	struct icmp_error error;
	struct nd_message message;
	struct nd_outcome outcome;
	struct service_heard heard;
	if (icmpv6_parse(&final->host, frame, packet, &error) != ICMP_NEIGHBOUR ||
	    !nd_decode(frame, packet, &message))
		return false;
	if (final->hears != NULL && service_heard_in_nd(&final->host, &message, &heard))
		final->hears(final->owner, &heard);
	if (message.is_advertisement || address_is_none(message.source)) {
		final->is_replaced |= address_equal(message.target, final->host.ipv6) &&
				      memcmp(&message.sender_mac, &final->host.mac,
					     sizeof(message.sender_mac)) != 0;
		return false;
	}
	nd_input(&final->nd, &final->host, &final->neighbours, &message, 0, &outcome);
	memcpy(out->bytes, outcome.reply, outcome.reply_len);
	out->len = outcome.reply_len;
	return out->len > 0;
}

/* Only headers are used, so the checksum of a long segment need not be verified. */
bool
final_resets_answer(struct final_resets *final, const struct rte_mbuf *frame,
		    struct final_frame *out)
{
	const uint8_t *bytes = rte_pktmbuf_mtod(frame, const uint8_t *);
	struct packet_vouched vouched = stack_vouched(frame);
	struct packet packet;
	vouched.l4_checksum |= frame->nb_segs > 1;
	enum packet_kind kind = packet_parse(&final->host, bytes, frame->data_len, frame->pkt_len,
					     vouched, &packet);
	if (kind == PACKET_TCP)
		return refuse(final, &packet, out);
	if (kind == PACKET_ARP)
		return answer_arp(final, &packet, out);
	return kind == PACKET_ICMPV6 && frame->nb_segs == 1 &&
	       answer_nd(final, bytes, &packet, out);
}
