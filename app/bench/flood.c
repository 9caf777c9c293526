/* app/bench/flood.c - the SYNs have an MSS and a window, like those of ordinary clients. */
#include "app/bench/flood.h"

#include <string.h>

#include <rte_mbuf.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/inet/checksum.h"

#define SOURCES            0xc6120000u /* 198.18.0.0/15, reserved for benchmarks (RFC 2544 C.2.2) */
#define SOURCES_MASK       0x0001ffffu
#define L3_OFFSET          14
#define L4_OFFSET          34
#define IP_CHECKSUM_OFFSET 24
#define SOURCE_OFFSET      26
#define DESTINATION_OFFSET 30
#define FLAGS_OFFSET       47
#define CHECKSUM_OFFSET    50

void
flood_init(struct flood *flood, const struct port *port, const struct bench_options *options)
{
	struct packet_flow flow = {
		.destination = options->server, .destination_port = options->port, .ttl = 64};
	struct tcp_segment syn = {.window = 65535,
				  .flags = TCP_SYN,
				  .options = {.mss = 1460, .wscale = 7, .sack_permitted = true}};
	*flood = (struct flood){.rate = options->flood,
				.frames_max = options->flood_frames != 0 ? options->flood_frames
									 : UINT64_MAX,
				.hostile = options->hostile,
				.ours = options->ip,
				.pool = port->control_pool,
				.has_mac = options->flood == 0};
	ASSERT(packet_tcp_headers_size(&syn.options) == FLOOD_SYN_SIZE);
	memcpy(flow.source_mac.bytes, port->mac, sizeof(flow.source_mac.bytes));
	/* The checksum field has the sum of the pseudo-header, as for a device that completes
	 * it. */
	packet_tcp_headers(flood->syn, &flow, &syn, true);
	memset(flood->syn + IP_CHECKSUM_OFFSET, 0, 2);
	flood->ip_sum = checksum_ipv4_header(flood->syn + L3_OFFSET);
	flood->tcp_sum = checksum_add(0, flood->syn + L4_OFFSET, FLOOD_SYN_SIZE - L4_OFFSET);
	prng_seed(&flood->prng, options->seed);
}

void
flood_learn(struct flood *flood, const struct rte_mbuf *frame)
{
	if (frame->data_len < L3_OFFSET)
		return;
	memcpy(flood->syn, rte_pktmbuf_mtod(frame, const uint8_t *) + 6, 6);
	flood->has_mac = true;
}

/* Changes the SYN to a segment that belongs to no connection, and may damage it. */
static void
make_hostile(struct flood *flood, struct rte_mbuf *m)
{
	uint64_t drawn = prng_next(&flood->prng);
	uint8_t *at = rte_pktmbuf_mtod(m, uint8_t *);
	uint16_t size = m->data_len;
	at[FLAGS_OFFSET] = (uint8_t)drawn; /* any flags: none, all, SYN and FIN */
	if (drawn & 0x100) {
		store_be32(at + SOURCE_OFFSET, flood->ours);
		at[L3_OFFSET + 10] = at[L3_OFFSET + 11] = 0;
		checksum_store(at + L3_OFFSET + 10,
			       checksum_add(0, at + L3_OFFSET, L4_OFFSET - L3_OFFSET));
	}
	memset(at + CHECKSUM_OFFSET, 0, 2);
	packet_tcp_checksum(at + L4_OFFSET, (uint16_t)(size - L4_OFFSET),
			    load_be32(at + SOURCE_OFFSET), load_be32(at + DESTINATION_OFFSET));
	/* The Ethernet header remains: frames for other hosts, or ARP, would not test the server's
	 * TCP. */
	for (uint64_t damage = drawn >> 9 & 3; damage > 0; damage--) {
		uint64_t where = prng_next(&flood->prng);
		at[L3_OFFSET + where % (uint64_t)(size - L3_OFFSET)] = (uint8_t)(where >> 32);
	}
	if ((drawn >> 11 & 3) == 0)
		rte_pktmbuf_trim(m, (uint16_t)((drawn >> 16) % (uint64_t)(size - L3_OFFSET + 1)));
}

static void
build(struct flood *flood, struct rte_mbuf *m)
{
	uint64_t drawn = prng_next(&flood->prng);
	uint32_t number = (uint32_t)drawn;
	uint32_t source = htobe32(SOURCES | ((uint32_t)(drawn >> 32) & SOURCES_MASK));
	uint16_t port = htobe16((uint16_t)(1024 + (drawn >> 49) % 60000));
	uint8_t *at = (uint8_t *)rte_pktmbuf_append(m, FLOOD_SYN_SIZE);
	memcpy(at, flood->syn, FLOOD_SYN_SIZE);
	memcpy(at + SOURCE_OFFSET, &source, sizeof(source));
	memcpy(at + L4_OFFSET, &port, sizeof(port));
	memcpy(at + L4_OFFSET + 4, &number, sizeof(number));
	checksum_store(at + IP_CHECKSUM_OFFSET, flood->ip_sum + source);
	checksum_store(at + CHECKSUM_OFFSET, flood->tcp_sum + source + port + number);
	if (flood->hostile)
		make_hostile(flood, m);
}

uint16_t
flood_output(struct flood *flood, struct rte_mbuf **frames, uint16_t max, uint64_t now_us)
{
	if (flood->rate == 0 || !flood->has_mac)
		return 0;
	if (flood->began_us == 0)
		flood->began_us = now_us;
	double due = (double)(now_us - flood->began_us) * flood->rate / 1e6;
	if (due > (double)flood->frames_max)
		due = (double)flood->frames_max;
	uint64_t left = (uint64_t)due - flood->sent;
	uint16_t count = left < max ? (uint16_t)left : max;
	if (rte_pktmbuf_alloc_bulk(flood->pool, frames, count) < 0)
		return 0;
	for (uint16_t i = 0; i < count; i++)
		build(flood, frames[i]);
	flood->sent += count;
	return count;
}
