/* app/bench/flood.h - sends SYNs that never become connections, from random addresses and ports.
 *
 *     198.18.x.y:port --SYN--> server --SYN-ACK--> gateway, which is us: dropped
 *
 * With --hostile it sends frames of any kind instead: TCP segments with any flags, from random
 * addresses or from that of the load's own connections, most of them damaged (bytes overwritten, or
 * cut short). The server must refuse each kind for a reason of its own.
 *
 * Frames are built on the load's lcore, and the time for that shows in the load's latencies. So a
 * SYN is a copy of a prepared one with another source and sequence number.
 */
#pragma once
#include <stdint.h>

#include "app/bench/options.h"
#include "app/net/port/port.h"
#include "proto/base/prng.h"
#include "proto/inet/packet.h"

#define FLOOD_SYN_SIZE 66 /* with an MSS, a window scale and SACK */

struct flood {
	double rate; /* per second; 0: none */
	uint64_t frames_max;
	bool hostile;
	uint32_t ours; /* the address of the load's own connections */
	struct rte_mempool *pool;
	uint8_t syn[FLOOD_SYN_SIZE]; /* without source, sequence number and checksums */
	uint64_t ip_sum, tcp_sum;    /* sums of its bytes, see checksum.h */
	struct prng prng;
	bool has_mac; /* the server's MAC address is known */
	uint64_t began_us, sent;
};

void flood_init(struct flood *flood, const struct port *port, const struct bench_options *options);
/* Learns the server's MAC address from a frame that it sent. The frame stays the caller's. */
void flood_learn(struct flood *flood, const struct rte_mbuf *frame);
/* Builds frames that are due by now, at most max, which the caller sends or frees. Returns their
 * number: 0 also without mbufs, and until the server's MAC address is known. */
uint16_t flood_output(struct flood *flood, struct rte_mbuf **frames, uint16_t max, uint64_t now_us);
