/* proto/inet/tcp_config.h - options of connections, and their defaults. */
#pragma once
#include <stdint.h>

#define IP_TCP_HEADERS   40 /* without options */
#define IPV6_TCP_HEADERS 60

struct tcp_recovery_pool; /* tcp_recovery.h */

/* What the peers of one stack have in common. Times in microseconds. */
struct tcp_config {
	uint16_t mss; /* what we can receive: the MTU less the headers */
	bool ipv6;
	uint8_t wscale;      /* what we offer, 0..14 */
	uint32_t rcv_buffer; /* bytes a connection may hold unread, out-of-order ones included */
	/* The same at first; it grows where the window slows the peer down. */
	uint32_t rcv_buffer_initial;
	/* It replaces rcv_buffer while it is larger. The owner may change it at any time. */
	uint32_t rcv_budget;
	uint16_t ooo_ranges_max; /* separate out-of-order runs kept per connection */
	uint64_t rto_min_us, rto_initial_us, rto_max_us;
	/* The minimum for a peer that delays its ACKs, or has no SACK to show that it does not. */
	uint64_t rto_min_slow_us;
	uint64_t delayed_ack_us; /* 0: acknowledge at the end of every burst */
	uint64_t time_wait_us;
	uint64_t fin_wait_2_us; /* how long an orphan may wait for the peer's FIN */
	uint64_t keepalive_us;  /* idle time before the first probe; 0: off */
	uint64_t keepalive_interval_us;
	uint8_t keepalive_probes;
	uint8_t syn_retries;     /* the limit for SYN and SYN-ACK */
	uint8_t trouble_retries; /* after so many timeouts TCP_EVENT_TROUBLE */
	/* RFC 9293's R2 for data and FIN: how long the peer may be silent after the first
	 * timeout. */
	uint64_t give_up_us;
	/* How long bytes of a connection whose user has gone wait after the first timeout, shut
	 * window or not. */
	uint64_t orphan_us;
	/* Bytes that wait longer for their ACK end the connection, shut window
	 * or not; 0: R2 decides. */
	uint64_t user_timeout_us;
	bool timestamps; /* RFC 7323: offered, and used if the peer offers them too */
	bool sack;       /* RFC 2018: the same */
	bool ecn;        /* RFC 3168: never offered, but used if the peer offers it */
	/* How long a peer may delay an ACK; one that proves slower gets a longer timeout. */
	uint64_t peer_delay_us;
	/* State that connections borrow while something is lost (tcp_recovery.h); NULL: none. */
	struct tcp_recovery_pool *recovery_pool;
	bool nagle; /* off for RESP and the bus: they cork until the end of a burst */
};

/* Sets the defaults for a link of this MTU, which must be at least 128. recovery_pool is NULL. */
void tcp_config_defaults(struct tcp_config *config, uint16_t mtu);
/* Returns the same options for IPv6 on the same link. */
struct tcp_config tcp_config_for_ipv6(const struct tcp_config *ipv4);
