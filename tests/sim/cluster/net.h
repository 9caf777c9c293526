/* tests/sim/cluster/net.h - connections between hosts, as TCP shows them to a program: an ordered
 * lane in each direction, which may delay, stall and break.
 *
 *     side 0 (opened it) ---- lane to 1 ---->  side 1 (accepted it)
 *                        <--- lane to 0 ----
 *
 * Loss and cuts never lose bytes of a living connection: the lane stalls and tries again with the
 * backoff of a retransmission timer. A process that ends resets its connections, but a reset is
 * sent once: where it is lost the other end stays half-open until it sends something. A machine
 * without power answers nothing.
 */
#pragma once
#include <stdint.h>

#include "cluster/cluster.h"

struct world;
struct host;
struct event;

#define NET_RTO_US     200000ull
#define NET_RTO_US_MAX 8000000ull
#define NET_GIVE_UP_US 60000000ull /* a lane that stalled this long breaks its connection */
#define NET_SYN_US     1000000ull
#define NET_SYN_TRIES  6
#define NET_READ_US    20000ull /* how long frames that a process has read may wait for its node */

enum net_item { ITEM_DATA, ITEM_ACCEPTED, ITEM_CLOSE, ITEM_RESET };

struct frame { /* one encoded message; a broadcast shares it */
	uint32_t refs, len;
	bool lies; /* sent by stranger.c: checkers do not see it */
	uint8_t bytes[];
};

struct stalled {
	struct stalled *next;
	enum net_item item;
	struct frame *frame;
};

/* One direction of a connection. */
struct lane {
	uint64_t last_us; /* when the last item arrives; later ones must not overtake it */
	struct stalled *first, **tail;
	uint64_t rto_us, since_us;
};

struct conn_end {
	struct conn *conn;
	uint32_t host;
	bus_link link;
	uint8_t side;
	bool open;     /* the process has it open; only then is it in host->links */
	uint32_t life; /* of the process that opened it */
	/* The end is closed, but frames that arrive until this time had been read before and are
	 * delivered; 0: none. */
	uint64_t read_until_us;
	struct conn_end *next; /* in the same bucket of host->links */
};

struct conn {
	struct conn_end ends[2];
	struct lane lanes[2];
	uint32_t refs; /* open ends and events under way */
	bool established;
};

struct frame *frame_new(uint32_t len);
void frame_drop(struct frame *frame);

void net_init_host(struct host *h, uint32_t host_count);
void net_free_host(struct world *w, struct host *h);
/* False: no host has this address; the caller reports LINK_DOWN. */
bool net_connect(struct world *w, struct host *h, bus_link link, const char *ip, uint16_t cport);
/* Takes ownership of one reference to the frame. False: the host has no such link. */
bool net_send(struct world *w, struct host *h, bus_link link, struct frame *frame);
/* Returns the host at the other end; HOST_NONE if there is no such link. */
uint32_t net_peer(const struct world *w, const struct host *h, bus_link link);
unsigned net_link_count(const struct host *h);
void net_close(struct world *w, struct host *h, bus_link link);
/* Closes all links of a process that has ended, with RSTs unless silent. */
void net_drop_all(struct world *w, struct host *h, bool silent);
/* Fault: resets one of the host's links at both ends, or with half only at its own. False: it has
 * none. */
bool net_break_one(struct world *w, struct host *h, bool half);
/* Opens a connection from a program on the machine `from` that is not a cluster node. NULL: no
 * answer. Valid until net_end_stranger(). */
struct conn *net_accept_stranger(struct world *w, struct host *from, struct host *to);
void net_send_stranger(struct world *w, struct conn *conn, struct frame *frame);
void net_end_stranger(struct world *w, struct conn *conn);
/* Releases the reference of an event that will not run. */
void net_let_go(struct conn *conn);
/* Returns the time that a packet takes, without jitter. */
uint64_t net_distance_us(const struct world *w, uint32_t from, uint32_t to);
bool net_blocked(const struct world *w, uint32_t from, uint32_t to);

void net_on_syn(struct world *w, const struct event *event);
void net_on_arrive(struct world *w, const struct event *event);
void net_on_retry(struct world *w, const struct event *event);
