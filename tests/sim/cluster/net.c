/* tests/sim/cluster/net.c - connections as ordered lanes. TCP segments are not modelled: a frame
 * arrives whole. Frames that are split anywhere are tested with the control lcore's framing. */
#include "tests/sim/cluster/net.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/world.h"

#define LINKS_SPARE 64u
#define MILLION     1000000u

struct frame *
frame_new(uint32_t len)
{
	struct frame *frame = malloc(sizeof(*frame) + len);
	ASSERT(frame != NULL);
	*frame = (struct frame){.refs = 1, .len = len};
	return frame;
}

void
frame_drop(struct frame *frame)
{
	if (frame != NULL && --frame->refs == 0)
		free(frame);
}

static void
conn_drop(struct conn *conn)
{
	ASSERT(conn->refs > 0);
	if (--conn->refs > 0)
		return;
	for (int side = 0; side < 2; side++) {
		struct stalled *at = conn->lanes[side].first;
		while (at != NULL) {
			struct stalled *next = at->next;
			frame_drop(at->frame);
			free(at);
			at = next;
		}
	}
	free(conn);
}

void
net_let_go(struct conn *conn)
{
	conn_drop(conn);
}

void
net_init_host(struct host *h, uint32_t host_count)
{
	h->link_buckets = LINKS_SPARE;
	while (h->link_buckets < 2 * host_count)
		h->link_buckets *= 2;
	h->links = calloc(h->link_buckets, sizeof(*h->links));
	ASSERT(h->links != NULL);
}

void
net_free_host(struct world *w, struct host *h)
{
	net_drop_all(w, h, true);
	free(h->links);
}

static struct conn_end **
link_bucket(const struct host *h, bus_link link)
{
	/* Links that this host opened have even numbers, accepted ones odd numbers. Each kind has
	 * half of the buckets. */
	uint32_t half = h->link_buckets / 2;
	return &h->links[(link >> 1) % half + (link & 1) * half];
}

static struct conn_end *
link_find(const struct host *h, bus_link link)
{
	struct conn_end *end = *link_bucket(h, link);
	while (end != NULL && end->link != link)
		end = end->next;
	return end;
}

static void
link_open(struct host *h, struct conn *conn, uint8_t side, bus_link link)
{
	struct conn_end *end = &conn->ends[side];
	struct conn_end **bucket = link_bucket(h, link);
	*end = (struct conn_end){.conn = conn,
				 .host = h->index,
				 .link = link,
				 .side = side,
				 .open = true,
				 .life = h->life,
				 .next = *bucket};
	*bucket = end;
	conn->refs++;
}

static void
link_shut(struct world *w, struct conn_end *end)
{
	ASSERT(end->open);
	struct conn_end **at = link_bucket(&w->hosts[end->host], end->link);
	while (*at != end)
		at = &(*at)->next;
	*at = end->next;
	end->open = false;
	conn_drop(end->conn);
}

bool
net_blocked(const struct world *w, uint32_t from, uint32_t to)
{
	return w->hosts[from].machine_down || w->hosts[to].machine_down ||
	       w->cut[(size_t)from * w->host_count + to] > 0;
}

uint64_t
net_distance_us(const struct world *w, uint32_t from, uint32_t to)
{
	bool far = from != HOST_NONE && w->hosts[from].zone != w->hosts[to].zone;
	return w->latency_us + (far ? w->options.zone_us : 0);
}

static uint64_t
net_latency_us(struct world *w, const struct conn *conn)
{
	uint64_t jitter = w->jitter_us > 0 ? prng_below(&w->net_prng, w->jitter_us) : 0;
	return net_distance_us(w, conn->ends[0].host, conn->ends[1].host) + jitter;
}

static bool
net_lost(struct world *w)
{
	return w->loss_per_million > 0 && prng_below(&w->net_prng, MILLION) < w->loss_per_million;
}

/* Queues an item that must be retransmitted. The first one starts the timer. */
static void
lane_stall(struct world *w, struct conn *conn, uint8_t to, enum net_item item, struct frame *frame)
{
	struct lane *lane = &conn->lanes[to];
	struct stalled *stalled = calloc(1, sizeof(*stalled));
	ASSERT(stalled != NULL);
	stalled->item = item;
	stalled->frame = frame;
	if (lane->first == NULL) {
		lane->tail = &lane->first;
		lane->rto_us = NET_RTO_US;
		lane->since_us = w->now_us;
		conn->refs++;
		world_push(w, (struct event){.due_us = w->now_us + lane->rto_us,
					     .kind = EVENT_RETRY,
					     .side = to,
					     .host = HOST_NONE,
					     .conn = conn});
	}
	*lane->tail = stalled;
	lane->tail = &stalled->next;
}

static void
lane_fly(struct world *w, struct conn *conn, uint8_t to, enum net_item item, struct frame *frame)
{
	struct lane *lane = &conn->lanes[to];
	uint64_t due_us = w->now_us + net_latency_us(w, conn);
	if (due_us < lane->last_us)
		due_us = lane->last_us;
	lane->last_us = due_us;
	conn->refs++;
	world_push(w, (struct event){.due_us = due_us,
				     .kind = EVENT_ARRIVE,
				     .side = to,
				     .item = (uint8_t)item,
				     .host = conn->ends[to].host,
				     .conn = conn,
				     .frame = frame});
}

/* Takes ownership of one reference to the frame. */
static void
lane_put(struct world *w, struct conn *conn, uint8_t to, enum net_item item, struct frame *frame)
{
	uint32_t from = conn->ends[!to].host, host = conn->ends[to].host;
	if (item == ITEM_RESET) { /* sent once, and lost if the path is blocked */
		if (!net_blocked(w, from, host))
			lane_fly(w, conn, to, item, frame);
	} else if (conn->lanes[to].first != NULL || net_blocked(w, from, host) || net_lost(w))
		lane_stall(w, conn, to, item, frame);
	else
		lane_fly(w, conn, to, item, frame);
}

/* Returns the host that now has the address "10.<generation>.<high>.<low>". */
static uint32_t
net_host_at(const struct world *w, const char *ip, uint16_t cport)
{
	unsigned long part[4] = {0}; /* 10, generation, high, low */
	const char *at = ip;
	for (unsigned i = 0; cport == WORLD_CPORT && i < 4 && *at != '\0'; i++) {
		char *end;
		part[i] = strtoul(at, &end, 10);
		at = *end == '.' ? end + 1 : end;
	}
	unsigned long host = (part[2] << 8 | part[3]) - 1;
	bool is_there = host < w->host_count && w->hosts[host].address == part[1];
	return is_there ? (uint32_t)host : HOST_NONE;
}

bool
net_connect(struct world *w, struct host *h, bus_link link, const char *ip, uint16_t cport)
{
	uint32_t to = net_host_at(w, ip, cport);
	if (to == HOST_NONE)
		return false;
	struct conn *conn = calloc(1, sizeof(*conn));
	ASSERT(conn != NULL && link_find(h, link) == NULL);
	link_open(h, conn, 0, link);
	conn->ends[1] = (struct conn_end){.conn = conn, .host = to, .side = 1};
	conn->refs++;
	world_push(w, (struct event){.due_us = w->now_us + net_latency_us(w, conn),
				     .kind = EVENT_SYN,
				     .host = to,
				     .conn = conn});
	return true;
}

bool
net_send(struct world *w, struct host *h, bus_link link, struct frame *frame)
{
	struct conn_end *end = link_find(h, link);
	if (end == NULL) {
		frame_drop(frame);
		return false;
	}
	w->counts.frames++;
	w->counts.bytes += frame->len;
	h->frames_sent++;
	h->bytes_sent += frame->len;
	if (w->duplicate_per_million > 0 &&
	    prng_below(&w->net_prng, MILLION) < w->duplicate_per_million) {
		frame->refs++;
		lane_put(w, end->conn, !end->side, ITEM_DATA, frame);
	}
	lane_put(w, end->conn, !end->side, ITEM_DATA, frame);
	return true;
}

uint32_t
net_peer(const struct world *w, const struct host *h, bus_link link)
{
	(void)w;
	const struct conn_end *end = link_find(h, link);
	return end == NULL ? HOST_NONE : end->conn->ends[!end->side].host;
}

unsigned
net_link_count(const struct host *h)
{
	unsigned count = 0;
	for (unsigned bucket = 0; bucket < h->link_buckets; bucket++)
		for (const struct conn_end *end = h->links[bucket]; end != NULL; end = end->next)
			count++;
	return count;
}

void
net_close(struct world *w, struct host *h, bus_link link)
{
	struct conn_end *end = link_find(h, link);
	if (end == NULL)
		return;
	/* A process may have read frames together with the one that made the node close this
	 * connection; those are still delivered. Only links that the node opened need this: on an
	 * accepted one such a frame is no different from any other.
	 */
	if ((link & 1) == 0 && !w->options.steady && prng_below(&w->net_prng, 4) == 0)
		end->read_until_us = w->now_us + prng_below(&w->net_prng, NET_READ_US);
	lane_put(w, end->conn, !end->side, ITEM_CLOSE, NULL);
	link_shut(w, end);
}

void
net_drop_all(struct world *w, struct host *h, bool silent)
{
	for (unsigned bucket = 0; bucket < h->link_buckets; bucket++)
		while (h->links[bucket] != NULL) {
			struct conn_end *end = h->links[bucket];
			if (!silent)
				lane_put(w, end->conn, !end->side, ITEM_RESET, NULL);
			link_shut(w, end);
		}
}

/* Closes this end and reports LINK_DOWN to its node. */
static void
net_down(struct world *w, struct conn_end *end)
{
	struct host *h = &w->hosts[end->host];
	struct cluster_event event = {.kind = CLUSTER_LINK_DOWN, .link = end->link};
	link_shut(w, end);
	host_event(w, h, &event);
}

bool
net_break_one(struct world *w, struct host *h, bool half)
{
	unsigned from = (unsigned)prng_below(&w->fault_prng, h->link_buckets);
	for (unsigned i = 0; i < h->link_buckets; i++) {
		struct conn_end *end = h->links[(from + i) % h->link_buckets];
		if (end == NULL)
			continue;
		struct conn_end *other = &end->conn->ends[!end->side];
		end->conn->refs++;
		struct conn *conn = end->conn;
		net_down(w, end);
		if (!half && other->open && host_running(&w->hosts[other->host]))
			net_down(w, other);
		conn_drop(conn);
		return true;
	}
	return false;
}

struct conn *
net_accept_stranger(struct world *w, struct host *from, struct host *to)
{
	if (net_blocked(w, from->index, to->index))
		return NULL;
	struct conn *conn = calloc(1, sizeof(*conn));
	ASSERT(conn != NULL);
	bus_link link = to->next_accepted;
	to->next_accepted += 2;
	/* The stranger's own end is never open, so any answer of the host ends the connection. */
	conn->ends[0] = (struct conn_end){.conn = conn, .host = from->index};
	link_open(to, conn, 1, link);
	conn->established = true;
	conn->refs++;
	struct cluster_event accepted = {
		.kind = CLUSTER_LINK_ACCEPTED, .link = link, .ip = from->ip, .own_ip = to->ip};
	host_event(w, to, &accepted);
	return conn;
}

void
net_send_stranger(struct world *w, struct conn *conn, struct frame *frame)
{
	lane_put(w, conn, 1, ITEM_DATA, frame);
}

void
net_end_stranger(struct world *w, struct conn *conn)
{
	lane_put(w, conn, 1, ITEM_CLOSE, NULL);
	conn_drop(conn);
}

void
net_on_syn(struct world *w, const struct event *event)
{
	struct conn *conn = event->conn;
	struct conn_end *opener = &conn->ends[0];
	struct host *to = &w->hosts[event->host];
	if (!opener->open) {
		conn_drop(conn);
		return;
	}
	if (net_blocked(w, opener->host, to->index) || net_lost(w)) {
		if (event->number + 1 < NET_SYN_TRIES) {
			struct event again = *event;
			again.due_us = w->now_us + (NET_SYN_US << event->number);
			again.number++;
			world_push(w, again);
			return;
		}
		net_down(w, opener);
	} else if (!to->alive) {
		lane_put(w, conn, 0, ITEM_CLOSE,
			 NULL); /* refused; if the answer is lost the SYN comes again */
	} else {
		bus_link link = to->next_accepted;
		to->next_accepted += 2;
		link_open(to, conn, 1, link);
		conn->established = true;
		lane_put(w, conn, 0, ITEM_ACCEPTED, NULL);
		struct cluster_event accepted = {.kind = CLUSTER_LINK_ACCEPTED,
						 .link = link,
						 .ip = w->hosts[opener->host].ip,
						 .own_ip = to->ip};
		host_event(w, to, &accepted);
	}
	conn_drop(conn);
}

/* Decodes a frame and passes it to the node. */
static void
net_receive(struct world *w, struct conn_end *end, const struct frame *frame)
{
	struct host *h = &w->hosts[end->host];
	struct host *from = &w->hosts[end->conn->ends[!end->side].host];
	struct span bytes = {frame->bytes, frame->len};
	uint32_t len;
	if (bus_frame_len(bytes, &len) != BUS_OK || len != frame->len ||
	    bus_decode(bytes, w->gossip, w->message) != BUS_OK) {
		world_violate(w, VIOLATION_SAFETY, "codec: n%u could not read a frame of n%u",
			      h->index + 1, from->index + 1);
		return;
	}
	struct cluster_event event = {.kind = CLUSTER_MESSAGE,
				      .link = end->link,
				      .msg = w->message,
				      .ip = from->ip,
				      .own_ip = h->ip};
	if (end->open && !frame->lies)
		check_receive(w, h, from, w->message);
	h->reads_forgery = frame->lies;
	host_event(w, h, &event);
	h->reads_forgery = false;
}

static bool
was_read_before(const struct world *w, const struct conn_end *end)
{
	const struct host *h = &w->hosts[end->host];
	return w->now_us <= end->read_until_us && host_running(h) && h->life == end->life;
}

void
net_on_arrive(struct world *w, const struct event *event)
{
	struct conn *conn = event->conn;
	struct conn_end *end = &conn->ends[event->side];
	struct host *h = &w->hosts[end->host];
	if (net_blocked(w, conn->ends[!event->side].host, end->host)) {
		if (event->item != ITEM_RESET)
			lane_stall(w, conn, event->side, (enum net_item)event->item, event->frame);
		conn_drop(conn);
		return;
	}
	if (conn->lanes[event->side].first != NULL && event->item != ITEM_RESET) {
		lane_stall(w, conn, event->side, (enum net_item)event->item, event->frame);
		conn_drop(conn);
		return;
	}
	bool is_heard = end->open || (event->item == ITEM_DATA && was_read_before(w, end));
	if (!is_heard) { /* this end is closed, and tells the other end so */
		if (event->item == ITEM_DATA || event->item == ITEM_ACCEPTED)
			lane_put(w, conn, !event->side, ITEM_CLOSE,
				 NULL); /* for each frame that arrives */
	} else if (event->item == ITEM_DATA) {
		net_receive(w, end, event->frame);
	} else if (event->item == ITEM_ACCEPTED) {
		struct cluster_event up = {
			.kind = CLUSTER_LINK_UP, .link = end->link, .ip = h->ip, .own_ip = h->ip};
		host_event(w, h, &up);
	} else {
		net_down(w, end);
	}
	frame_drop(event->frame);
	conn_drop(conn);
}

void
net_on_retry(struct world *w, const struct event *event)
{
	struct conn *conn = event->conn;
	struct lane *lane = &conn->lanes[event->side];
	uint32_t from = conn->ends[!event->side].host, to = conn->ends[event->side].host;
	if (net_blocked(w, from, to) || net_lost(w)) {
		lane->rto_us =
			lane->rto_us * 2 > NET_RTO_US_MAX ? NET_RTO_US_MAX : lane->rto_us * 2;
		struct conn_end *sender = &conn->ends[!event->side];
		if (w->now_us - lane->since_us < NET_GIVE_UP_US) {
			struct event again = *event;
			again.due_us = w->now_us + lane->rto_us;
			world_push(w, again);
			return;
		}
		if (sender->open && host_running(&w->hosts[from]))
			net_down(w, sender);
	} else {
		struct stalled *at = lane->first;
		lane->first = NULL;
		while (at != NULL) {
			struct stalled *next = at->next;
			lane_fly(w, conn, event->side, at->item, at->frame);
			free(at);
			at = next;
		}
	}
	conn_drop(conn);
}
