/* app/net/tcp/reassembly.c - rte_ip_frag chains fragments only if they tile the packet exactly, and
 * otherwise frees them all. So overlapping fragments are never delivered. It counts time in any
 * unit, here in microseconds. */
#include "app/net/tcp/reassembly.h"

#include <rte_ip_frag.h>
#include <rte_log.h>

#include "proto/base/bytes.h"
#include "proto/base/counter.h"
#include "proto/inet/checksum.h"

#define BUCKETS 4 /* of REASSEMBLY_PACKETS_MAX places each, so that none overflows */

static_assert(REASSEMBLY_PACKETS_MAX <= RTE_IP_FRAG_DEATH_ROW_LEN, "all can expire in one call");

bool
reassembly_init(struct reassembly *r, struct stack_counters *counters, int socket_id)
{
	/* The library reports its allocation with the log type that belongs to the application. */
	int level = rte_log_get_level(RTE_LOGTYPE_USER1);
	rte_log_set_level(RTE_LOGTYPE_USER1, RTE_MIN((uint32_t)level, RTE_LOG_NOTICE));
	*r = (struct reassembly){
		.table = rte_ip_frag_table_create(BUCKETS, REASSEMBLY_PACKETS_MAX,
						  REASSEMBLY_PACKETS_MAX, REASSEMBLY_TIMEOUT_US,
						  socket_id),
		.counters = counters,
		.expire_at_us = UINT64_MAX,
	};
	rte_log_set_level(RTE_LOGTYPE_USER1, (uint32_t)level);
	return r->table != NULL;
}

void
reassembly_close(struct reassembly *r)
{
	if (r->table != NULL)
		rte_ip_frag_table_destroy(r->table);
}

static void
drop(struct reassembly *r, struct rte_ip_frag_death_row *row, enum packet_kind reason)
{
	counter_add(&r->counters->packet[reason], row->cnt);
	rte_ip_frag_free_death_row(row, 0);
}

void
reassembly_expire(struct reassembly *r, uint64_t now_us)
{
	struct rte_ip_frag_death_row row;
	row.cnt = 0;
	rte_ip_frag_table_del_expired_entries(r->table, &row, now_us);
	drop(r, &row, PACKET_DROP_REASSEMBLY_TIMEOUT);
	if (now_us >= r->expire_at_us)
		r->expire_at_us = UINT64_MAX;
}

static struct rte_mbuf *
add_ipv4(struct reassembly *r, struct rte_ip_frag_death_row *row, struct rte_mbuf *m,
	 const struct packet *packet, uint64_t now_us)
{
	m->l3_len = (packet->payload_offset - ETHER_SIZE) & 0x1ffu;
	m = rte_ipv4_frag_reassemble_packet(r->table, row, m, now_us,
					    rte_pktmbuf_mtod_offset(m, void *, ETHER_SIZE));
	if (m != NULL) { /* the library leaves 0 in the header checksum */
		uint8_t *ip = rte_pktmbuf_mtod_offset(m, uint8_t *, ETHER_SIZE);
		checksum_store(ip + 10, checksum_add(0, ip, m->l3_len));
	}
	return m;
}

/* The library expects the fragment header right behind the IPv6 header. Extension headers between
 * them have been processed, so they are removed. */
static struct rte_mbuf *
add_ipv6(struct reassembly *r, struct rte_ip_frag_death_row *row, struct rte_mbuf *m,
	 const struct packet *packet, uint64_t now_us)
{
	const uint16_t fixed = ETHER_SIZE + IPV6_SIZE;
	uint16_t between = (uint16_t)(packet->payload_offset - IPV6_FRAGMENT_SIZE - fixed);
	uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *), *ip = frame + between + ETHER_SIZE;
	memmove(frame + between, frame, fixed);
	rte_pktmbuf_adj(m, between);
	store_be16(ip + IPV6_LENGTH_AT, (uint16_t)(IPV6_FRAGMENT_SIZE + packet->payload_len));
	m->l3_len = IPV6_SIZE + IPV6_FRAGMENT_SIZE;
	return rte_ipv6_frag_reassemble_packet(r->table, row, m, now_us, (void *)ip,
					       (void *)(ip + IPV6_SIZE));
}

struct rte_mbuf *
reassembly_add(struct reassembly *r, struct rte_mbuf *m, const struct packet *packet,
	       uint64_t now_us)
{
	struct rte_ip_frag_death_row row;
	row.cnt = 0;
	/* Only the first fragment's header remains. A congestion mark on another one must not be
	 * lost, so it becomes a drop (RFC 3168 5.3). */
	if (packet->segment.ecn == TCP_ECN_MARKED && packet->fragment.offset > 0) {
		row.row[row.cnt++] = m;
		drop(r, &row, PACKET_DROP_REASSEMBLY_FAILED);
		return NULL;
	}
	reassembly_expire(r, now_us);
	r->expire_at_us = now_us + REASSEMBLY_TIMEOUT_US + 1;
	rte_pktmbuf_trim(m, (uint16_t)(m->data_len - packet->payload_offset - packet->payload_len));
	m->l2_len = ETHER_SIZE;
	m = address_is_ipv4(packet->source) ? add_ipv4(r, &row, m, packet, now_us)
					    : add_ipv6(r, &row, m, packet, now_us);
	drop(r, &row, PACKET_DROP_REASSEMBLY_FAILED);
	if (m == NULL)
		return NULL;
	m->ol_flags = 0; /* what the device has said of a fragment does not hold for the packet */
	counter_add(&r->counters->reassembled, 1);
	return m;
}
