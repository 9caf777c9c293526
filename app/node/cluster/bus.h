/* app/node/cluster/bus.h - the links of the cluster bus: TCP connections of the control lcore's
 * stack, used to send and receive whole frames. On a shared interface they are all the kernel's, so
 * that the machine's firewall applies.
 *
 *     stack --> bus_ready() --> on_event(LINK_ACCEPTED, LINK_UP, MESSAGE, LINK_DOWN)
 *     bus_connect(), bus_send(), bus_close() --> stack
 *
 * - Rule "Link numbers". bus_link numbers are never reused. The cluster chooses even ones for
 *   bus_connect(); accepted links get odd ones here.
 * - A frame that lies whole in one mbuf is decoded in place; others are collected in a buffer. A
 *   frame that the codec refuses, or for which there is no memory, is counted and skipped; one
 *   that breaks the framing ends its link.
 * - bus_connect(), bus_send() and bus_close() may be called from on_event and never call it: if
 *   they fail, bus_ready() reports LINK_DOWN later.
 * - Rule "No event after closing". After bus_close() no event of that link comes.
 * - The gate (gate.h) sees each frame first. LINK_UP comes when it has checked the peer, and a
 *   MESSAGE only on a link that it has admitted.
 * - Everything received on such a link before it ended is reported before its LINK_DOWN.
 * - Published messages wait for their link in an outbox of their own (outbox.h), so frames of
 *   bus_send() overtake them.
 * Published messages are not dropped for want of room. Our publishers wait while the bus is short
 * of memory, and a link that brings messages is not read while too many wait for our subscribers.
 * Every refusal has a counter in struct bus_counters. Used by the control lcore only; any lcore may
 * read the counters.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/net/tcp/stack.h"
#include "app/node/cluster/gate.h"
#include "cluster/cluster.h"
#include "proto/bus/codec.h"

struct allocator;
struct bus;
struct notice_call;

/* Limits for the bytes of incomplete frames, all links together: for known nodes, and for unknown
 * ones, whose link ends when their frames would exceed it. */
#define BUS_COLLECT_MAX         ((uint64_t)1 << 30)
#define BUS_COLLECT_UNKNOWN_MAX ((uint64_t)64 << 20)
#define BUS_COLLECT_FIRST       4096u /* every link may have it; enough for most frames */
/* A link ends if its connection holds more bytes when the next frame is sent. For a known node that
 * only keeps the connection's 32-bit positions valid: its outbox does not count. */
#define BUS_QUEUE_MAX         (1u << 30)
#define BUS_QUEUE_UNKNOWN_MAX (1u << 20)
#define BUS_MEMORY_MIN        (16u << 20) /* the output of all links may always take this much */
/* Redis reads a link for as long as it has bytes, and meanwhile answers neither clients nor nodes.
 * So after this many bytes of published messages a link reports CLUSTER_BURST, and the next ones
 * wait for a PONG. */
#define BUS_BURST_MAX (4u << 20)

/* Why a link ended, unless the cluster closed it. */
enum bus_end {
	BUS_END_PEER,     /* closed, reset, refused or timed out */
	BUS_END_FRAMING,  /* see enum bus_status */
	BUS_END_COLLECT,  /* an unknown node's frame would exceed the limit */
	BUS_END_QUEUE,    /* the peer does not read: BUS_QUEUE_UNKNOWN_MAX */
	BUS_END_NO_MBUF,  /* the heap had no buffer for a frame */
	BUS_END_NO_ROUTE, /* the host has no address, or the stack has no connection left */
	/* Accepted from an unknown node; closed because all places were taken. */
	BUS_END_EVICTED,
	BUS_END_REFUSED,   /* accepted from a node that the gate does not admit */
	BUS_END_BAD_START, /* the answer to our KNOCK is unusable */
	BUS_END_COUNT,
};

/* Returns whether a link's buffer may have size bytes, if all links together then have all. */
bool bus_may_collect(uint32_t size, uint64_t all, bool known);
/* Returns NAME of the INFO field bus_end_NAME. */
const char *bus_end_name(enum bus_end end);

struct bus_counters {
	_Atomic uint64_t frames[BUS_STATUS_COUNT]; /* received, by the codec's result */
	_Atomic uint64_t ended[BUS_END_COUNT];
	_Atomic uint64_t accepted, connected,
		refused_full; /* refused_full: accepted, but all places were taken */
	_Atomic uint64_t frames_sent, bytes_sent,
		send_forgotten; /* send_forgotten: for a link that has ended */
	_Atomic uint64_t links;
	_Atomic uint64_t messages_dropped, /* too long for the bus, or an allocation has failed */
		messages_not_taken; /* received, but there is no memory for so long a frame */
};

/* Another user of the stack. bus_ready() passes the connections of its port on to it. */
struct bus_guest {
	uint16_t port; /* 0: there is none */
	void (*notice)(void *owner, struct conn *conn, uint64_t now_us);
	void *owner;
};

struct bus_options {
	struct bus_guest guest;
	struct stack *stack;
	struct allocator *allocator;
	struct gate *gate;
	uint32_t nodes_max;   /* there is room for twice as many links in each direction */
	const bool *uses_tls; /* read for each link that we open; NULL: never */
	void (*on_event)(void *owner, const struct cluster_event *event);
	void (*on_malformed)(void *owner, uint16_t type); /* may be NULL */
	bool (*is_known)(void *owner, bus_link link);     /* is it bound to a node? */
	bool (*inbox_is_full)(void *owner); /* do too many messages wait for our subscribers? */
	uint64_t (*memory_left)(void);      /* bytes that the allocator could still get */
	void *owner;
};

/* Returns NULL if there is no memory. options is copied; its stack, allocator and gate must
 * outlive the bus. */
[[nodiscard]] struct bus *bus_create(const struct bus_options *options);
/* Frees the bus, which may be NULL. It does not close connections: they end with the stack. */
void bus_destroy(struct bus *bus);
/* Handles all events of the stack and reports them with on_event. An event and its message are
 * valid only during that callback. */
void bus_ready(struct bus *bus, uint64_t now_us);
/* Opens a link under an even number (rule "Link numbers"). ip may be a host name, which is resolved
 * anew for each link. LINK_UP or LINK_DOWN follows in bus_ready(). If all places are taken no event
 * follows, and the cluster notices by its timeout. */
void bus_connect(struct bus *bus, bus_link link, const char *ip, uint16_t port, uint64_t now_us);
/* Closes a link without an event (rule "No event after closing"). A link that has ended already is
 * ignored. */
void bus_close(struct bus *bus, bus_link link);
/* Fills out what CLUSTER LINKS shows of a link; called through struct cluster_facts, so bus_owner
 * is a struct bus. False: there is no such connection. */
bool bus_link_facts(void *bus_owner, bus_link link, struct link_facts *out);
/* Returns whether the peer has acknowledged all frames of bus_send(); it is called likewise. */
bool bus_link_has_delivered(void *bus_owner, bus_link link);
/* Returns the address at the other end of an open link, or else ADDRESS_NONE. */
struct address bus_peer(struct bus *bus, bus_link link);
/* Writes the two ends of an outbound link. Returns false if it is not open. */
bool bus_describe_call(struct bus *bus, bus_link link, struct notice_call *out);
/* Sends a heartbeat, a vote and so on. The frame is copied. If the link is not open, it is dropped
 * and counted. */
void bus_send(struct bus *bus, bus_link link, struct span frame);
/* Sends a published message, after others that wait for the same link. Returns false if it was
 * dropped (messages_dropped). The link may still be connecting. A message for a link that has ended
 * is only counted. */
bool bus_publish(struct bus *bus, bus_link link, const struct bus_msg *msg);
/* Gives a new link the messages of an attempt that was closed since the last bus_ready(). */
void bus_pass_messages(struct bus *bus, bus_link attempt, bus_link link);
/* Returns whether the output takes more memory than is left, so that publishers must wait. */
bool bus_is_short_of_memory(const struct bus *bus);
/* Returns whether publishers must wait because this lcore could not have sent their messages yet.
 * Calls of bus_ready() end that, however slowly the peers read. */
bool bus_is_behind(const struct bus *bus);
/* Returns the bytes of memory that the output takes. Any lcore may call it. */
uint64_t bus_memory(const struct bus *bus);
/* Returns whether bus_ready() has left work that no event will announce. */
bool bus_has_work(const struct bus *bus);
/* Returns whether it waits for a host name, for a peer to take messages, or for the inbox. */
bool bus_polls(const struct bus *bus);
/* While hold is true, published messages stay in their outboxes. */
void bus_hold_messages(struct bus *bus, bool hold);
/* Returns the encoded message, valid until the next call with another msg; an empty span if there
 * is no memory. The same msg pointer is not encoded again before bus_forget_frame(). */
struct span bus_frame_of(struct bus *bus, const struct bus_msg *msg);
/* To be called before the memory of an encoded msg is used for another message. */
void bus_forget_frame(struct bus *bus);
const struct bus_counters *bus_counters(const struct bus *bus);
