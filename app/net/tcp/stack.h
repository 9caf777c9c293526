/* app/net/tcp/stack.h - one lcore's TCP/IP host: mbufs in, mbufs out, and connections for its user.
 *
 *     rx_burst --> stack_input() --> stack_next_ready() : connections with events, each once
 *                                        conn_peek/consume, conn_room/commit, conn_close ...
 *     tx_burst <-- stack_output() <----- one tcp_output() pass per dirty connection
 *
 * One instance per lcore, no lock, nothing shared: only the lcore that owns it may call anything
 * here, or the actor of a barrier. Time and randomness come from outside, so a test runs several
 * stacks in one process in virtual time.
 *
 * - stack_input() takes ownership of every mbuf given; stack_output() gives ownership away.
 * - No pure ACK leaves for a segment whose answer leaves in the same turn: all output happens in
 *   stack_output().
 * - An idle connection pins no mbuf: the user copies what it does not consume in the turn in
 *   which it has arrived.
 * - A connection handed out stays valid until conn_release(); after its end was seen
 *   (conn->events has an END bit) only conn_release() may be called.
 */
#pragma once
#include <stdint.h>

#include "app/net/tcp/counters.h"
#include "app/net/tcp/owner.h"
#include "app/net/tcp/payload.h"
#include "app/net/tcp/segmentation.h"
#include "proto/base/networks.h"
#include "proto/base/span.h"
#include "proto/base/transport.h"
#include "proto/inet/conn_figures.h"
#include "proto/inet/nd.h"
#include "proto/inet/packet.h"
#include "proto/inet/refused_offloads.h"
#include "proto/inet/tcp.h"

#define CONN_DIRECT_MAX  (256u * 1024)
#define STACK_NOTICE_LEN 32

struct allocator;
struct neighbour_feed;
struct rte_mbuf;
struct rte_mempool;
struct service_shared;
struct stack;
struct conn;

struct stack_config {
	struct packet_host host;
	uint32_t gateway;            /* host order; 0: only the own network */
	struct address ipv6_gateway; /* ADDRESS_NONE: only the own network */
	uint16_t mtu;
	/* Data; needs CHUNK_PRIVATE_SIZE bytes of private area (chunk.h). */
	struct rte_mempool *pool;
	struct rte_mempool *control; /* ARP, RST, ICMP, pure ACKs: never starved by data */
	uint32_t sent_mbufs_kept;    /* of pool: an idle driver may keep so many */
	bool tx_tcp_checksum;        /* the device completes it */
	bool rx_checksums_ignored;   /* we verify them, whatever the device says */
	struct refused_offloads refused;
	struct stack_segmentation segmentation;
	/* Holds received bytes while mbufs run short; the stack uses it only inside calls of its
	 * user. NULL, for a user that reads all in the turn of its arrival: they stay in mbufs. */
	struct allocator *allocator;
	/* Its user queues no mbufs, so TLS does not either, and no connection is reset for some. */
	bool sends_from_heap;
	uint32_t conn_max, time_wait_max;
	/* So many connections have places in EAL's memory; 0: conn_max. The others' places take
	 * ordinary pages when they are first used. */
	uint32_t conn_share;
	/* These provide those pages, zeroed and where a keeper can read them. */
	void *(*map)(size_t size);
	void (*unmap)(void *at, size_t size);
	/* Passive connections that wait for the third segment; beyond, SYN cookies. 0: conn_max /
	 * 4. */
	uint32_t half_open_max;
	uint32_t source_max; /* connections that one remote address may open to us; 0: any number */
	struct tcp_config tcp; /* for IPv4; that for IPv6 is derived from it */
	uint64_t secret[2];    /* key of initial sequence numbers and of the flow hash */
	uint64_t seed;         /* ports, jitter */
	int socket_id;
	/* Outgoing connections take a source port whose flow belongs to self; NULL: any. */
	const struct owner_map *owners;
	unsigned self; /* the lcore, as owner.h counts */
	/* Takes a reassembled frame that belongs to another lcore; NULL: there are no others. */
	void (*hand_on)(void *wire, unsigned self, unsigned to, struct rte_mbuf *frame);
	void *wire;
	/* Bytes at conn_head.user that are prefetched. 0: it is no pointer. */
	uint32_t user_size;
	bool quiet; /* another lcore answers ARP and neighbour discovery for us */
	/* If set, the kernel has the same addresses. The stack then takes neighbours and routes
	 * from it, in place of ARP, neighbour discovery and the gateways. */
	struct neighbour_feed *feed;
	struct service_shared *service; /* NULL: the node cannot have a service address */
};

/* Sets host and the gateways. */
void stack_config_addresses(struct stack_config *config, const uint8_t mac[6],
			    const struct networks *networks);
/* Copies config, whose pools and allocator must outlive the stack. name makes the flow table's name
 * unique in the process. Returns NULL and sets rte_errno without memory. */
[[nodiscard]] struct stack *stack_create(const char *name, const struct stack_config *config);
/* Frees all connections without telling their peers, and all mbufs. */
void stack_destroy(struct stack *stack);

/* Passive open on a port of our address. user: conn_head.user of connections that are accepted.
 * Returns false if the port is 0 or has a listener, or if there are too many. */
bool stack_listen(struct stack *stack, uint16_t port, void *user);
void stack_unlisten(struct stack *stack, uint16_t port);
/* Limits all listeners to the IP versions whose bit 1 << family is set; at first they have both. A
 * SYN of another version gets a RST. Connections that exist are not affected. */
void stack_bind(struct stack *stack, unsigned families);
/* Sets whether a listener's connections use TLS. They are accepted after their handshake. */
void stack_secure(struct stack *stack, uint16_t port, bool secure);
/* Active open. NULL: no connection or no port left, or no address of that family. Success or
 * failure shows as an event. */
struct conn *stack_connect(struct stack *stack, struct address address, uint16_t port, void *user,
			   uint64_t now_us);
/* Returns whether stack_connect() leaves all connections to the kernel. It does on a shared
 * interface, where only the kernel knows what its NAT, firewall and IPsec do to them. */
bool stack_has_kernel(const struct stack *stack);
/* Adds TLS to what stack_connect() has just returned, and returns the connection to use instead.
 * CONN_CONNECTED follows the handshake. host is for SNI. NULL: conn was NULL, or is released. */
struct conn *conn_secure(struct conn *conn, struct span host);

/* Ends every connection with a RST, at the deadline of a shutdown. */
void stack_abort_all(struct stack *stack);
/* Has the next turns send gratuitous ARP, and begin duplicate address detection. IPv6 works only
 * after that has succeeded, which takes 1 s. Rule "Mute port" of neighbour_cache.h begins too. */
void stack_announce(struct stack *stack);
/* Returns how long after the first stack_announce() the port was seen to work. It is 0 before that,
 * and if it took longer than NEIGHBOUR_MUTE_US. */
uint64_t stack_mute_us(const struct stack *stack);
enum nd_state stack_ipv6_state(const struct stack *stack); /* for any thread */
/* The link is back, or the port was restarted: takes its address, which may be a new one, announces
 * it, and offers the device long frames again. Connections go on. */
void stack_link_came_up(struct stack *stack, const uint8_t mac[6]);
/* Drops most SYNs of a full burst while too many connections are half open: in a flood frames of
 * connections would wait behind them in the device's queue, or be lost there. Called before
 * stack_input() with all frames of a turn, 64 at most. Frees those that it drops, moves the others
 * to the front, and returns their number. */
uint16_t stack_shed(struct stack *stack, struct rte_mbuf **packets, uint16_t count);
void stack_input(struct stack *stack, struct rte_mbuf **packets, uint16_t count, uint64_t now_us);
/* Takes the payload of a reset that has come with a notice (final_resets.h), or returns false. It
 * need not belong to a connection, and anybody may have sent it. Those of one burst are kept. */
bool stack_take_notice(struct stack *stack, uint8_t notice[STACK_NOTICE_LEN]);
/* Keepalive as in Redis: after so many seconds of silence, then three times after a third of that;
 * 0: off. For new connections, and for those that had it before. */
void stack_set_keepalive(struct stack *stack, uint32_t seconds);
/* Runs timers that are due. Called before stack_next_ready(), so that timeouts show in the same
 * turn. */
void stack_tick(struct stack *stack, uint64_t now_us);
/* Returns the next connection with events, NULL: none left. Each comes once, with all of them. */
struct conn *stack_next_ready(struct stack *stack);
/* For an event that was not handled: the connection comes once more, behind the others. */
void conn_remind(struct conn *conn);
/* Gives at most max frames. Call until it returns less than max. */
uint16_t stack_output(struct stack *stack, struct rte_mbuf **out, uint16_t max, uint64_t now_us);
/* The same, but only for urgent connections, so that their frames leave before all others. */
uint16_t stack_output_urgent(struct stack *stack, struct rte_mbuf **out, uint16_t max,
			     uint64_t now_us);
/* When stack_tick() has work if nothing arrives; UINT64_MAX: never. */
uint64_t stack_next_at(const struct stack *stack);
/* Accepts and reads the kernel's sockets, and returns how much there was to do. Call it in each
 * turn, before stack_input() or stack_tick(). */
unsigned stack_poll_kernel(struct stack *stack, uint64_t now_us);
/* Returns whether work is left for stack_tick() or stack_poll_kernel(). Ask before a sleep. */
bool stack_is_rung(const struct stack *stack);

const struct stack_counters *stack_counters(const struct stack *stack);
/* For its own lcore, or inside a barrier. */
const struct stack_payload *stack_payload(const struct stack *stack);
uint32_t stack_conn_count(const struct stack *stack);
uint32_t stack_conn_max(const struct stack *stack);
/* Returns the number of open kernel sockets, which stack_conn_count() leaves out. */
uint32_t stack_kernel_count(const struct stack *stack);
uint32_t stack_half_open(const struct stack *stack);
/* Bytes of EAL's heap for each connection, idle or not; and beside that, for connections that lose
 * segments. */
uint32_t stack_conn_bytes(const struct stack *stack);
uint32_t stack_trouble_bytes(const struct stack *stack);
/* Asserts the invariants of every connection, and that mbufs held add up. Tests and debug
 * builds. */
void stack_check(const struct stack *stack);

enum conn_event {
	CONN_ACCEPTED = 1,   /* new, from a listener */
	CONN_CONNECTED = 2,  /* stack_connect() succeeded */
	CONN_READABLE = 4,   /* conn_peek() has bytes */
	CONN_WRITABLE = 8,   /* the send queue shrank */
	CONN_PEER_DONE = 16, /* FIN: the peer sends no more; what it sent can still be read */
	CONN_END = 32,       /* reset, refused, timed out or closed: conn_release() it */
};

/* The head of struct conn (conn.h); the user reads it and writes user, nothing else. */
struct conn_head {
	void *user;
	struct address remote_address;
	uint16_t remote_port, local_port;
	uint8_t events; /* enum conn_event; cleared when stack_next_ready() hands it out again */
	uint8_t end;    /* enum tcp_event that ended it */
	enum transport transport; /* see conn_layer.h */
	bool is_link; /* the user sets it if user is a link to another node, not a client */
};

static inline struct conn_head *
conn_head(struct conn *conn)
{
	return (struct conn_head *)conn;
}

/* Returns whether a socket of the kernel carries it, with or without TLS. */
bool conn_is_kernel(const struct conn *conn);
bool conn_is_at_service(const struct conn *conn); /* its local address is the service address */
/* An outgoing connection of the kernel has this address and local_port from CONN_CONNECTED on. */
struct address conn_local_address(const struct conn *conn);

/* The first contiguous unread bytes, writable (the parser unescapes in place); empty: nothing
 * unread. Valid until conn_consume(), or the connection's release. */
struct span conn_peek(struct conn *conn);
uint32_t conn_unread(const struct conn *conn); /* all that conn_peek() would show, piece by piece */
void conn_consume(struct conn *conn, uint32_t count);
/* Copies as many unread bytes as there is room for, consumes them, and returns their number.
 * streaming writes them past the caches (proto/base/copy.h). */
uint32_t conn_read(struct conn *conn, uint8_t *to, size_t room, bool streaming);
/* Names the place of the next bytes: from bytes + *filled up to bytes + size. While nothing is
 * unread, a socket of the kernel is read straight into it, which raises *filled and CONN_READABLE.
 * Other connections ignore it. size 0 ends that. */
void conn_set_target(struct conn *conn, uint8_t *bytes, size_t size, size_t *filled);
/* How many received bytes the user keeps for this connection in buffers of its own: the window
 * shrinks by them. */
void conn_set_buffered(struct conn *conn, uint32_t buffered);
/* While it is set, up to so many unread bytes do not shrink the window, so that a FIN behind them
 * arrives. They are kept on the heap. It ends if the heap is full. */
#define CONN_READ_ON_MAX (1u << 30)
void conn_read_on(struct conn *conn, bool reads_on);

/* A window of at least need bytes (need <= RESP_ROOM_MAX) at the end of the send queue; false: no
 * mbuf. It stays valid until conn_commit(), whatever arrives or is acknowledged meanwhile. */
bool conn_room(struct conn *conn, uint32_t need, uint8_t **at, uint8_t **end);
/* Bytes up to at were written into the window of conn_room(): they are queued, and it is closed. */
void conn_commit(struct conn *conn, uint8_t *at);
/* Queues bytes that do not change until release(owner, object). That may come long after their
 * ACK (pin.h "Pinned while idle"), except after conn_set_replicates(). False: no mbuf; release was
 * not called. */
bool conn_reference(struct conn *conn, struct span bytes,
		    void (*release)(void *owner, void *object), void *owner, void *object);
/* As conn_reference(), but release() may come late even after conn_set_replicates(). */
bool conn_reference_lasting(struct conn *conn, struct span bytes,
			    void (*release)(void *owner, void *object), void *owner, void *object);
/* Memory for what the send queue notes about such bytes. */
struct conn_label {
	uint64_t words[8];
};

/* As conn_reference(), but it needs no mbuf: label stays until release() as well. */
void conn_reference_labelled(struct conn *conn, struct conn_label *label, struct span bytes,
			     void (*release)(void *owner, void *object), void *owner, void *object);
/* True: it has CONN_DIRECT_MAX bytes queued, less while mbufs run short. More of them should lie in
 * the user's memory, so that a peer which does not read holds no mbufs. */
bool conn_has_its_share(const struct conn *conn);
/* Unacknowledged and unsent bytes. */
uint32_t conn_queued(const struct conn *conn);
/* Returns the bytes that the peer has not acknowledged; with TLS, a few more. conn_queued() omits
 * those that a socket of the kernel has taken, so for such a socket this makes a system call. */
uint32_t conn_unacknowledged(const struct conn *conn);
/* Returns whether there are none, and no layer has lost some by its end. */
bool conn_is_acknowledged(const struct conn *conn);
/* Returns how many of the queued bytes have never been sent. */
uint32_t conn_unsent(const struct conn *conn);
/* Returns conn_queued() without the bytes in flight, as far as the node's budget covers those
 * (pressure.c). A sender of bulk data limits this number, so that its queue grows with the path. */
uint32_t conn_waiting(const struct conn *conn);
/* Returns whether this node has sent all that it may: any unsent bytes wait for a window, or for
 * room in the kernel's socket. */
bool conn_is_flushed(const struct conn *conn);
/* Returns the size of the memory that holds the queued bytes. */
uint64_t conn_queue_memory(const struct conn *conn);

void conn_figures(const struct conn *conn, struct conn_figures *out);

/* From now on its frames leave before others of the same turn (stack_output_urgent()). */
void conn_set_urgent(struct conn *conn);
/* From now on it is usable within about 1 s of the end of a cut, however long that was. It ends if
 * the peer is silent for about 2 minutes. This is for links between nodes. */
void conn_set_prompt(struct conn *conn);
/* From now on its bytes also count as replication traffic. */
void conn_set_replicates(struct conn *conn);
/* Bytes that are queued from now on stay until conn_uncork(), or until the connection is closed;
 * ACKs and earlier bytes leave. */
void conn_cork(struct conn *conn);
void conn_uncork(struct conn *conn);
/* conn_position() returns a mark for the end of all that has been queued. conn_uncork_to() lets a
 * corked connection send the bytes before such a mark. */
uint32_t conn_position(const struct conn *conn);
void conn_uncork_to(struct conn *conn, uint32_t position);
/* Lets a delayed ACK wait until at_us for the corked bytes, if only they are queued. */
void conn_hold_ack(struct conn *conn, uint64_t at_us);

void conn_close(struct conn *conn, uint64_t now_us); /* FIN after what is queued; reading goes on */
void conn_abort(struct conn *conn);                  /* RST, then CONN_END */
/* The user needs it no more. After CONN_END it is freed; before, it closes in the background,
 * without further events. */
void conn_release(struct conn *conn, uint64_t now_us);
