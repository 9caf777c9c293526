/* app/net/tcp/reassembly.h - joins the fragments of IPv4 and IPv6 packets, with rte_ip_frag.
 *
 *     any lcore --fragment--> data lcore 1 --whole packet--> the lcore that owns its connection
 *
 * Only the first fragment has the ports, so owner_of_frame() gives all of them to one lcore.
 *
 * - A packet whose fragments overlap or repeat is never delivered, in either family, and all of
 *   its fragments are dropped (RFC 5722).
 * - At most REASSEMBLY_PACKETS_MAX packets are incomplete at a time. Each has at most
 *   RTE_LIBRTE_IP_FRAG_MAX_FRAG fragments, which is 8 in DPDK's default build.
 */
#pragma once
#include <stdint.h>

#include "app/net/tcp/counters.h"
#include "proto/inet/packet.h"

#define REASSEMBLY_PACKETS_MAX 32
/* RFC 8200 4.5 allows 60 s. But TCP retransmits long before, and each lost fragment blocks a place
 * for this time. */
#define REASSEMBLY_TIMEOUT_US UINT64_C(2000000)

struct rte_ip_frag_tbl;
struct rte_mbuf;

struct reassembly {
	struct rte_ip_frag_tbl *table;
	struct stack_counters *counters; /* for the fragments that are dropped */
	uint64_t
		expire_at_us; /* all that is incomplete now has expired then; UINT64_MAX: nothing */
};

/* Returns false without memory. */
bool reassembly_init(struct reassembly *r, struct stack_counters *counters, int socket_id);
/* Frees the table and the fragments in it. r may be all zero. */
void reassembly_close(struct reassembly *r);
/* Takes ownership of m, a single mbuf that packet_parse() has called PACKET_FRAGMENT. Returns the
 * whole frame if m completes it, and else NULL. That frame may have several mbufs, and nobody has
 * verified its TCP or ICMP checksum. */
struct rte_mbuf *reassembly_add(struct reassembly *r, struct rte_mbuf *m,
				const struct packet *packet, uint64_t now_us);
/* Drops the packets that have been incomplete for too long. */
void reassembly_expire(struct reassembly *r, uint64_t now_us);
