/* app/net/tcp/stack_internal.h - what the stack's own files share: stack.c (life,
 * lists, timers), stack_input.c, stack_other.c, stack_output.c, neighbour.c, link.c. Only they and
 * the tests of app/net/tcp include it.
 */
#pragma once
#include <rte_hash.h>
#include <rte_mbuf.h>

#include "app/net/tcp/conn.h"
#include "app/net/tcp/conn_layer_internal.h"
#include "app/net/tcp/pin.h"
#include "app/net/tcp/reassembly.h"
#include "app/net/tcp/service.h"
#include "app/net/tcp/sources.h"
#include "app/net/tcp/stack.h"
#include "proto/base/counter.h"
#include "proto/base/prng.h"
#include "proto/base/wheel.h"
#include "proto/inet/icmp.h"
#include "proto/inet/mld.h"
#include "proto/inet/tcp_time_wait.h"

#define STACK_BURST_MAX     64 /* frames looked at together by stack_input() */
#define STACK_BURST_FULL    32 /* frames that a device delivers at once: more wait behind them */
#define STACK_SYNS_FULL     2  /* SYNs among them that are answered in a flood */
#define STACK_LISTENERS_MAX 8
/* ARP, ICMP, RST and released frames that wait for stack_output(). */
#define STACK_CONTROL_MAX    512
#define STACK_PORT_TRIES_MAX 256
/* Places for struct recent_flow. Of 1,000 connections, 11 % then share theirs. */
#define STACK_RECENT_MAX      8192u
#define STACK_RECENT_PER_CONN 8u
/* Connections that can recover from lost segments at the same time (tcp_recovery.h). */
#define STACK_RECOVERIES_MIN   64
#define STACK_RECOVERIES_SHARE 4 /* and 1/4 of conn_share */
/* How long a connection uses a MAC before it asks the neighbour cache again. */
#define STACK_MAC_TRUST_US 1000000
/* Entries of the neighbour cache, beside one for each connection of config.conn_share. */
#define STACK_NEIGHBOURS_SPARE 4096u
/* Hosts whose path MTU is remembered, and for how long (RFC 1191 6.3, RFC 8201 5.3). */
#define STACK_PATHS_MAX 1024u
#define STACK_PATH_US   UINT64_C(600000000)

/* A connection that has had a segment lately is found here, without the flow table. Others share
 * its place, and it goes when the connection ends. */
struct recent_flow {
	alignas(32) struct flow key;
	uint32_t conn; /* of stack->conns, counted from 1; 0: none */
};

struct listener {
	uint16_t port; /* 0: free */
	bool secure;   /* stack_secure() */
	void *user;
};

struct time_wait { /* 64 bytes: a connection in TIME-WAIT keeps no more */
	struct flow key;
	bool used;
	struct tcp_time_wait tcp;
};

#define STACK_SHARED_MAX 64
#define STACK_SHARED_US  600000000
/* RFC 9293 3.4.2: a segment lives for 2 minutes at most. By the peer's timestamps, of 1 ms. */
#define STACK_DUPLICATE_MS 120000

struct shared_address { /* of hosts behind a NAT: input_time_wait() */
	struct address address;
	uint64_t until_us;
};

/* Packets that wait for an address. Each address may keep its newest NEIGHBOUR_QUEUE_OWN; beyond
 * that, all share NEIGHBOUR_QUEUE_SHARED, so that many connections can open through one gateway at
 * once. */
#define NEIGHBOUR_QUEUE_OWN    4
#define NEIGHBOUR_QUEUE_SHARED (STACK_CONTROL_MAX / 2) /* they all leave by the control queue */

struct neighbour_queue {
	struct rte_mbuf *first, *last; /* linked by neighbour.c */
	struct address address;        /* whose MAC they wait for */
	uint32_t count;
};

struct narrow_path { /* a router has reported a smaller MTU towards this host */
	struct address address;
	uint64_t until_us;
	uint16_t mss; /* as in the option of a SYN */
};

struct stack {
	struct stack_config config;
	struct stack_counters counters;
	struct stack_payload payload;
	/* Struct flow_key -> struct conn *, or struct time_wait * with bit 0 set. */
	struct rte_hash *flows;
	size_t recent_mask;
	uint64_t now_us;
	uint64_t upkeep_at_us; /* when link.c, neighbour.c or the reassembly has a timer due */
	struct conn_ready_list ready;
	struct conn_ready_list half_open_conns; /* passive; the oldest first */
	struct conn_ready_list orphans;         /* released and not ended; the oldest first */
	struct conn_dirty_list dirty;
	struct layers layers;
	struct wheel wheel;
	struct rte_mbuf *control[STACK_CONTROL_MAX];
	uint32_t control_first, control_count;
	uint16_t long_mbufs_max; /* as configured; a refusal by the device clears that of config */
	struct listener listeners[STACK_LISTENERS_MAX];
	uint8_t unbound_families; /* stack_bind() */
	struct conn_dirty_list free;
	struct conn *conns;          /* config.conn_share */
	struct conn *more_conns;     /* the rest of config.conn_max */
	_Atomic uint32_t conn_count; /* read by anybody */
	uint32_t conns_touched; /* the others have never been used, and may have no pages yet */
	struct time_wait *time_waits; /* config.time_wait_max, used as a ring */
	uint32_t time_wait_next, time_wait_oldest, time_wait_count;
	struct shared_address shared[STACK_SHARED_MAX]; /* by address */
	uint32_t half_open;
	uint32_t flow_bytes;       /* of the flow table, per entry, as the heap counted them */
	uint64_t cookies_until_us; /* until then an ACK may answer a SYN cookie */
	struct tcp_recovery *recovery_memory;
	struct tcp_recovery_pool recovery_pool;
	struct neighbour_cache neighbours;
	struct neighbour_queue *neighbour_queues; /* one for each of its entries */
	uint32_t queued_shared; /* packets in them beyond NEIGHBOUR_QUEUE_OWN of each */
	struct icmp_bucket icmp_bucket, reset_bucket;
	struct prng prng;
	struct pins pins;
	/* pressure.c */
	struct sources sources;
	uint64_t checked_at_us;
	uint64_t evict_at_us;   /* of stalled connections; 0: there are enough mbufs */
	uint32_t mbufs_most;    /* that were ever free, without config.sent_mbufs_kept */
	uint32_t mbufs_queued;  /* behind others, ever; it wraps */
	uint32_t hand;          /* the connection looked at next */
	uint32_t share;         /* bytes in mbufs, each way, that a client may have */
	uint32_t flight_budget; /* bytes in flight that conn_waiting() leaves out */
	bool scarce_mbufs, short_of_mbufs;
	struct tcp_config ipv6_tcp;
	/* link.c */
	struct arp_announcer arp;
	struct nd nd;
	struct mld mld;
	_Atomic enum nd_state ipv6_state; /* of nd, for other threads */
	bool link_is_new;                 /* link_tick() has yet to tell the neighbour cache */
	uint64_t started_us, mute_us;     /* stack_mute_us() */
	/* neighbour.c: when config.feed is read next, and the pause after that */
	uint64_t feed_at_us;
	uint32_t feed_pause_us;
	uint32_t routes_generation; /* of the feed's routes, when it was last read */
	/* service.c */
	uint32_t service_orders, service_ends; /* those of config.service that it has obeyed */
	uint32_t service_conns;                /* at the service address, and not ended */
	/* path_mtu.c */
	uint64_t paths_until_us; /* when the newest of them expires */
	struct narrow_path paths[STACK_PATHS_MAX];
	/* stack_other.c */
	uint32_t notice_count;
	uint8_t notices[STACK_BURST_MAX][STACK_NOTICE_LEN];
	struct reassembly reassembly;
	uint8_t whole_frame[UINT16_MAX]; /* a copy of the frame of several mbufs that is parsed */
	struct recent_flow recent[];     /* by flow_hash() & recent_mask */
};

static inline const struct tcp_config *
stack_tcp_config(const struct stack *stack, const struct flow *flow)
{
	return address_is_ipv4(flow->remote) ? &stack->config.tcp : &stack->ipv6_tcp;
}

static inline struct conn *
stack_conn_at(const struct stack *stack, uint32_t index)
{
	uint32_t share = stack->config.conn_share;
	return index < share ? &stack->conns[index] : &stack->more_conns[index - share];
}

/* Returns the connection's number for struct recent_flow, or 0 if it is among more_conns. */
static inline uint32_t
stack_conn_number(const struct stack *stack, const struct conn *conn)
{
	uintptr_t index = ((uintptr_t)conn - (uintptr_t)stack->conns) / sizeof(*conn);
	return index < stack->config.conn_share ? (uint32_t)index + 1 : 0;
}

/* service.c. Returns whether stack_follow_service() has work. */
static inline bool
service_is_due(const struct stack *stack)
{
	const struct service_shared *service = stack->config.service;
	return service != NULL && atomic_load(&service->orders) != stack->service_orders;
}

/* Returns whether the stack takes new connections and pings at the service address. */
bool service_is_served(const struct stack *stack);
/* These two are for the connections at that address. packet has completed the handshake. */
void service_conn_established(struct conn *conn, const struct packet *packet);
void service_conn_ended(struct conn *conn);
/* Passes a message about that address on to the control lcore. */
void service_hear(struct stack *stack, const struct service_heard *heard);

/* Flow table. */
uint32_t flow_hash(const struct stack *stack, const struct flow *key);
static inline bool
flow_is_time_wait(const void *data)
{
	return ((uintptr_t)data & 1) != 0;
}
static inline struct time_wait *
flow_time_wait(void *data)
{
	return (struct time_wait *)((uintptr_t)data & ~(uintptr_t)1);
}

/* pressure.c: evictions, to make room. */
void stack_conn_half_open(struct conn *conn);
void stack_conn_not_half_open(struct conn *conn);
void stack_keep_room(struct stack *stack);   /* a connection was added */
bool stack_source_allows(struct conn *conn); /* false: too many from there; it was reset */
void stack_source_gone(struct conn *conn);
void stack_relieve(struct stack *stack); /* frees mbufs, if they run short */
/* Sets share, scarce_mbufs and short_of_mbufs. Returns how many data mbufs are free. */
uint32_t stack_set_shares(struct stack *stack);

/* Connections: stack.c. */
[[nodiscard]] struct conn *stack_conn_new(struct stack *stack, const struct flow *key,
					  void *user); /* NULL: full */
void stack_conn_end(struct conn *conn,
		    uint8_t reason); /* out of the flow table; END to the user, or freed */
void stack_conn_ready(struct conn *conn, uint8_t events); /* events for the user, unless released */
void stack_conn_dirty(struct conn *conn);                 /* stack_output() will look at it */
void stack_conn_rearm(struct conn *conn); /* put its timer where tcp_next_at() says */
void stack_time_wait_add(struct stack *stack, const struct conn *conn);
void stack_time_wait_remove(struct stack *stack, struct time_wait *w);
void stack_flow_key(const struct conn *conn, struct flow *key);

/* Frames that wait for stack_output(); frees m and counts when there is no room. */
void stack_control_push(struct stack *stack, struct rte_mbuf *m);
/* The same for a copy of a short frame. */
void stack_control_send(struct stack *stack, const uint8_t *frame, uint16_t len);

/* neighbour.c: Ethernet addresses. */
/* True: m (a whole frame) has its destination MAC. False: it waits for its neighbour's reply,
 * or was dropped. */
bool neighbour_resolve(struct stack *stack, struct rte_mbuf *m, struct address destination);
/* As neighbour_resolve(), for a connection: remembers the answer for a while. */
bool neighbour_resolve_conn(struct conn *conn, struct rte_mbuf *m);
/* The peer does not answer: the neighbour cache has to check the MAC of the next hop. */
void neighbour_doubt(struct conn *conn);
/* The cache entry at index has got its MAC: sends the frames that wait for it. */
void neighbour_release(struct stack *stack, uint32_t index);
void neighbour_send_arp(struct stack *stack, const struct arp_packet *arp);
/* Lowers the MSS option of a SYN, ours or the peer's, to what the path is known to take, and to
 * what the kernel's route allows if there is a feed. */
__rte_cold void neighbour_limit_mss(struct stack *stack, struct flow flow, uint16_t *mss);
/* Takes what config.feed has brought, if there is one. */
void neighbour_read_feed(struct stack *stack);
void neighbour_tick(struct stack *stack);
void neighbour_drop_all(struct stack *stack);

/* path_mtu.c. A router's report has made this connection's segments shorter: remembers that. */
void path_mtu_remember(const struct conn *conn);
/* Returns the largest MSS option for a new connection to this host, or UINT16_MAX. */
uint16_t path_mtu_mss(struct stack *stack, struct address remote);

/* link.c: our own addresses. The functions for ICMPv6 return false if the message is invalid. */
void link_init(struct stack *stack);
void link_input_arp(struct stack *stack, const struct arp_packet *arp);
bool link_input_nd(struct stack *stack, const uint8_t *frame, const struct packet *packet);
bool link_input_mld(struct stack *stack, const uint8_t *frame, const struct packet *packet);
void link_tick(struct stack *stack);
void link_rearm(struct stack *stack); /* sets upkeep_at_us */

/* A checksum of state NONE is good, too: virtio says so of packets that never left this machine's
 * memory, whose checksum was never filled in. */
static inline struct packet_vouched
stack_vouched(const struct rte_mbuf *m)
{
	uint64_t ip = m->ol_flags & RTE_MBUF_F_RX_IP_CKSUM_MASK;
	uint64_t l4 = m->ol_flags & RTE_MBUF_F_RX_L4_CKSUM_MASK;
	return (struct packet_vouched){
		.ip_checksum = ip == RTE_MBUF_F_RX_IP_CKSUM_GOOD,
		.l4_checksum =
			l4 == RTE_MBUF_F_RX_L4_CKSUM_GOOD || l4 == RTE_MBUF_F_RX_L4_CKSUM_NONE,
	};
}

static inline enum packet_kind
stack_parse(const struct stack *stack, const struct rte_mbuf *m, struct packet *packet)
{
	return packet_parse(&stack->config.host, rte_pktmbuf_mtod(m, const uint8_t *), m->data_len,
			    m->pkt_len, stack_vouched(m), packet);
}

/* stack_other.c: counts and handles a frame whose kind is not PACKET_TCP, and takes ownership of m.
 * If that yields a TCP segment after all, it returns its mbuf, and *packet describes it. */
__rte_cold struct rte_mbuf *stack_input_other(struct stack *stack, struct rte_mbuf *m,
					      struct packet *packet, enum packet_kind kind);

/* stack_other.c: keeps the payload of a reset for stack_take_notice(), if it has that length. */
__rte_cold void stack_keep_notice(struct stack *stack, const struct rte_mbuf *m,
				  const struct packet *packet);

/* stack_output.c: one segment without a connection (RST, TIME-WAIT's ACK) in answer to packet. */
void stack_reply_segment(struct stack *stack, const struct packet *packet,
			 const struct tcp_segment *segment);

/* Returns the listener of this port, whatever stack_bind() says, or NULL. */
const struct listener *stack_listener_at(const struct stack *stack, uint16_t port);
/* Returns the listener that accepts this peer on this port, or NULL. */
const struct listener *stack_listener(const struct stack *stack, struct address remote,
				      uint16_t port);
