/* app/net/tcp/stack_other.c - received frames that are not an ordinary TCP segment: ARP, ICMP,
 * ICMPv6, fragments, frames with a priority tag, resets with a notice, and frames that are
 * dropped. */
#include <string.h>

#include "app/net/tcp/notice_conn.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/compiler.h"
#include "proto/inet/fragment.h"
#include "proto/inet/icmpv6.h"

/* ---- errors about a connection ---- */

/* Returns the connection that an ICMP error is about; NULL: none. */
static struct conn *
icmp_conn(const struct stack *stack, const struct icmp_error *error)
{
	const struct flow *key = &error->flow;
	void *data;
	if (rte_hash_lookup_with_hash_data(stack->flows, key, flow_hash(stack, key), &data) < 0 ||
	    flow_is_time_wait(data))
		return NULL;
	return data;
}

static void
icmp_unreachable(struct stack *stack, const struct icmp_error *error)
{
	struct conn *conn = icmp_conn(stack, error);
	/* RFC 5927 6: a hard error ends an attempt to connect, never an established connection. */
	if (conn == NULL || conn->tcp.state != TCP_SYN_SENT || error->seq != conn->tcp.snd_una)
		return;
	tcp_abort(&conn->tcp);
	conn->head.end = TCP_EVENT_REFUSED;
	stack_conn_dirty(conn);
}

static void
icmp_too_big(struct stack *stack, const struct icmp_error *error)
{
	struct conn *conn = icmp_conn(stack, error);
	if (conn == NULL || !tcp_path_mtu(&conn->tcp, error->mtu, error->seq, stack->now_us))
		return;
	counter_add(&stack->counters.path_mtu, 1);
	path_mtu_remember(conn);
	stack_conn_dirty(conn);
}

/* ---- notices ---- */

NOINLINE void
stack_keep_notice(struct stack *stack, const struct rte_mbuf *m, const struct packet *packet)
{
	if (packet->payload_len == STACK_NOTICE_LEN && m->nb_segs == 1 &&
	    stack->notice_count < STACK_BURST_MAX)
		memcpy(stack->notices[stack->notice_count++],
		       rte_pktmbuf_mtod_offset(m, const void *, packet->payload_offset),
		       STACK_NOTICE_LEN);
}

bool
stack_read_notice(struct stack *stack, struct conn *conn)
{
	struct span bytes = conn_peek(conn);
	if (bytes.len != NOTICE_CONN_LEN || memcmp(bytes.at, NOTICE_MARK, NOTICE_MARK_LEN) != 0)
		return false;
	if (stack->notice_count < STACK_BURST_MAX)
		memcpy(stack->notices[stack->notice_count++], bytes.at + NOTICE_MARK_LEN,
		       STACK_NOTICE_LEN);
	conn_consume(conn, NOTICE_CONN_LEN);
	return true;
}

bool
stack_take_notice(struct stack *stack, uint8_t notice[STACK_NOTICE_LEN])
{
	if (stack->notice_count == 0)
		return false;
	memcpy(notice, stack->notices[--stack->notice_count], STACK_NOTICE_LEN);
	return true;
}

/* ---- answers ---- */

static bool
may_answer(struct stack *stack)
{
	return icmp_allow(&stack->icmp_bucket, &stack->prng, stack->now_us);
}

/* Returns an empty mbuf with room for a frame of the link's MTU, or NULL. */
static struct rte_mbuf *
alloc_answer(struct stack *stack)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.pool);
	counter_add(&stack->counters.no_mbuf, m == NULL);
	return m;
}

/* Takes ownership of m, into which a frame of len bytes was written; 0: none. */
static void
send_answer(struct stack *stack, struct rte_mbuf *m, uint16_t len, struct address destination)
{
	m->pkt_len = m->data_len = len;
	if (len == 0)
		rte_pktmbuf_free(m);
	else if (neighbour_resolve(stack, m, destination))
		stack_control_push(stack, m);
}

/* Path MTUs are kept only for TCP. Routers do not fragment IPv6, so its fragments have the size
 * that every path takes. */
static void
send_fragments(struct stack *stack, const uint8_t *frame, uint16_t len, struct address destination)
{
	struct fragmenter f = {.frame = frame,
			       .len = len,
			       .mtu = address_is_ipv4(destination) ? stack->config.mtu
								   : IPV6_MTU_MIN,
			       .id = (uint32_t)prng_next(&stack->prng)};
	struct rte_mbuf *m;
	for (uint16_t size = 1; size > 0 && (m = alloc_answer(stack)) != NULL;) {
		size = fragment_next(&f, rte_pktmbuf_mtod(m, uint8_t *));
		send_answer(stack, m, size, destination);
	}
}

static void
answer_echo(struct stack *stack, uint8_t *frame, const struct packet *packet)
{
	const struct packet_host host = host_at(&stack->config.host, packet->at_service);
	uint16_t len = (uint16_t)(packet->payload_offset + packet->payload_len);
	struct rte_mbuf *m;
	if (!address_is_ipv4(packet->source))
		len = icmpv6_echo_reply(&host, frame, packet);
	else if (!icmp_echo_reply(frame, len, host.mac.bytes, host.address))
		return;
	if (len > ETHER_SIZE + stack->config.mtu) {
		send_fragments(stack, frame, len, packet->source);
	} else if ((m = alloc_answer(stack)) != NULL) {
		memcpy(rte_pktmbuf_mtod(m, uint8_t *), frame, len);
		send_answer(stack, m, len, packet->source);
	}
}

static void
report_problem(struct stack *stack, const uint8_t *frame, uint16_t len, const struct packet *packet)
{
	struct rte_mbuf *m;
	if (!may_answer(stack) || (m = alloc_answer(stack)) == NULL)
		return;
	uint16_t size = icmpv6_report_problem(&stack->config.host, frame, len, packet,
					      rte_pktmbuf_mtod(m, uint8_t *));
	send_answer(stack, m, size, packet->source);
}

static void
input_icmp(struct stack *stack, uint8_t *frame, const struct packet *packet)
{
	const struct packet_host host = host_at(&stack->config.host, packet->at_service);
	struct icmp_error error;
	enum icmp_kind kind = address_is_ipv4(packet->source)
				      ? icmp_parse(frame + packet->payload_offset,
						   packet->payload_len, host.address, &error)
				      : icmpv6_parse(&host, frame, packet, &error);
	error.flow.at_service = packet->at_service;
	if (kind == ICMP_ECHO_REQUEST && packet->at_service && !service_is_served(stack))
		kind = ICMP_DROP_TYPE;
	else if (kind == ICMP_ECHO_REQUEST && !may_answer(stack))
		kind = ICMP_DROP_RATE;
	else if (kind == ICMP_ECHO_REQUEST)
		answer_echo(stack, frame, packet);
	else if (kind == ICMP_TCP_UNREACHABLE)
		icmp_unreachable(stack, &error);
	else if (kind == ICMP_TCP_TOO_BIG)
		icmp_too_big(stack, &error);
	else if ((kind == ICMP_NEIGHBOUR && !link_input_nd(stack, frame, packet)) ||
		 (kind == ICMP_MLD_QUERY && !link_input_mld(stack, frame, packet)))
		kind = ICMP_DROP_INVALID;
	counter_add(&stack->counters.icmp[kind], 1);
}

/* ---- frames ---- */

/* A frame of unknown type may only have a priority tag: it is taken out, and the frame is parsed
 * again. */
static enum packet_kind
parse_untagged(const struct stack *stack, struct rte_mbuf *m, struct packet *packet)
{
	uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
	uint16_t tags = packet_priority_tags(frame, m->data_len);
	if (tags == 0)
		return PACKET_DROP_ETHERTYPE;
	memmove(frame + tags, frame, (size_t)2 * MAC_SIZE);
	rte_pktmbuf_adj(m, tags);
	return stack_parse(stack, m, packet);
}

/* The parser needs all bytes in one piece to verify a checksum. The offsets that it finds in a copy
 * hold for the chain too. */
static enum packet_kind
parse_copy(struct stack *stack, const struct rte_mbuf *m, struct packet *packet)
{
	if (m->pkt_len > sizeof(stack->whole_frame))
		return PACKET_DROP_SHORT;
	rte_pktmbuf_read(m, 0, m->pkt_len, stack->whole_frame);
	return packet_parse(&stack->config.host, stack->whole_frame, (uint16_t)m->pkt_len,
			    m->pkt_len, (struct packet_vouched){0}, packet);
}

/* Takes ownership of a fragment. Returns the whole frame if this lcore is to handle it now. */
static struct rte_mbuf *
reassemble(struct stack *stack, struct rte_mbuf *m, const struct packet *packet)
{
	const struct stack_config *config = &stack->config;
	m = reassembly_add(&stack->reassembly, m, packet, stack->now_us);
	stack->upkeep_at_us = RTE_MIN(stack->upkeep_at_us, stack->reassembly.expire_at_us);
	if (m == NULL)
		return NULL;
	rte_pktmbuf_linearize(m); /* if it fits into one mbuf */
	if (config->hand_on == NULL)
		return m;
	unsigned owner =
		owner_of_frame(config->owners, rte_pktmbuf_mtod(m, uint8_t *), m->data_len);
	if (owner == config->self || owner == OWNER_EVERYBODY)
		return m;
	config->hand_on(config->wire, config->self, owner, m);
	return NULL;
}

/* On a shared interface, XDP reads the first fragment's flags to lead a SYN through the firewall.
 * If they come in a later one, it has read padding (RFC 1858 3). */
static bool
hides_flags(const struct stack *stack, const struct packet *fragment)
{
	return stack->config.feed != NULL && fragment->fragment.offset == 0 &&
	       fragment->payload_len < TCP_SIZE;
}

NOINLINE struct rte_mbuf *
stack_input_other(struct stack *stack, struct rte_mbuf *m, struct packet *packet,
		  enum packet_kind kind)
{
	if (kind == PACKET_DROP_ETHERTYPE)
		kind = parse_untagged(stack, m, packet);
	if (kind == PACKET_FRAGMENT && hides_flags(stack, packet))
		kind = PACKET_DROP_IP_FRAGMENT;
	if (kind == PACKET_FRAGMENT && m->nb_segs == 1) {
		counter_add(&stack->counters.packet[kind], 1);
		m = reassemble(stack, m, packet);
		if (m == NULL)
			return NULL;
		kind = stack_parse(stack, m, packet);
	}
	uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
	if (m->nb_segs > 1 && (kind == PACKET_DROP_SHORT || kind == PACKET_DROP_ICMP_SHORT)) {
		kind = parse_copy(stack, m, packet);
		frame = stack->whole_frame;
	}
	if (kind == PACKET_FRAGMENT) /* it is longer than any frame of the link */
		kind = PACKET_DROP_IP_FRAGMENT;
	counter_add(&stack->counters.packet[kind], 1);
	if (kind == PACKET_TCP)
		return m;
	if (kind == PACKET_ARP)
		link_input_arp(stack, &packet->arp);
	else if (kind == PACKET_ICMP || kind == PACKET_ICMPV6)
		input_icmp(stack, frame, packet);
	else if (kind == PACKET_DROP_IPV6_PROBLEM)
		report_problem(stack, frame, m->data_len, packet);
	rte_pktmbuf_free(m);
	return NULL;
}
