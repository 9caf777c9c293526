/* app/net/tcp/counters.h - what a stack counts of frames, connections and refusals. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/inet/icmp.h"
#include "proto/inet/packet.h"
#include "proto/inet/tcp.h"

struct stack_counters { /* written by the stack's lcore, read by anybody (counter.h) */
	_Atomic uint64_t rx_packets, rx_bytes, tx_packets, tx_bytes;
	_Atomic uint64_t packet[PACKET_KIND_COUNT]; /* by packet_kind_name() */
	_Atomic uint64_t tcp[TCP_DROP_COUNT];       /* by tcp_drop_name() */
	_Atomic uint64_t icmp[ICMP_KIND_COUNT];     /* by icmp_kind_name() */
	_Atomic uint64_t resets_sent, no_listener, conn_full, no_mbuf, arp_failed, arp_conflicts;
	_Atomic uint64_t ipv6_conflicts; /* messages from another host with our IPv6 address */
	_Atomic uint64_t reassembled;    /* packets that arrived in fragments */
	_Atomic uint64_t retransmits, accepted, connected, timeouts;
	_Atomic uint64_t tx_segmented; /* frames; tx_packets counts what the device made of them */
	_Atomic uint64_t tx_zero_copy; /* of those: with external buffers */
	_Atomic uint64_t rx_coalesced; /* frames of several mbufs; one each in rx_packets */
	/* segments became shorter; RSTs not sent, by rate limit */
	_Atomic uint64_t path_mtu, resets_limited;
	_Atomic uint64_t cookies_sent, cookies_good, cookies_bad; /* SYN cookies */
	_Atomic uint64_t syns_shed; /* dropped in a flood, which must not delay connections */
	_Atomic uint64_t evicted_strangers, evicted_orphans,
		evicted_stalled; /* made room: pressure.c */
	/* Mbufs with data out of order that were dropped, for the same reason. */
	_Atomic uint64_t dropped_ahead;
	_Atomic uint64_t source_full; /* connections above source_max, reset */
};
