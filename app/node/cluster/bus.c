/* app/node/cluster/bus.c - an array of links, a hash table from bus_link numbers to them, and two
 * lists of links that ended, which are handled at the end of each turn. */
#include "app/node/cluster/bus.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "app/db/store/allocator.h"
#include "app/db/store/buffer.h"
#include "app/net/tcp/notice_conn.h"
#include "app/node/cluster/link_state.h"
#include "app/node/cluster/notice_calls.h"
#include "app/node/cluster/outbox.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/resolver.h"
#include "proto/base/address.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"

#define EVICT_SAMPLES     64
#define UNRESOLVED_LOG_US 10000000
#define BUCKETS           4093         /* a prime */
#define MOVED_MAX         (512u << 10) /* bytes that leave the outboxes in one call */
#define MEASURE_US        100000
/* Each call of bus_ready() pays off so many bytes of published messages. One link gets only a
 * part of what a call moves, so a message counts for some more links than it has. */
#define DEBT_PAID        (MOVED_MAX / 2)
#define DEBT_EXTRA_LINKS 8

struct link {
	bus_link id;
	enum link_state state; /* written by set_state() only */
	struct conn *conn;     /* NULL: the host is being resolved, or the attempt failed */
	char host[BUS_IP_LEN]; /* outbound: an address or a name, as the peer announces it */
	uint16_t port;
	bool resolves;                                       /* it is in bus->resolving */
	char ip[ADDRESS_TEXT_MAX], own_ip[ADDRESS_TEXT_MAX]; /* empty until it is connected */
	uint64_t created_us, arrived_us, left_us;            /* as in struct link_facts */
	uint32_t unsent;                                     /* at the last bus_link_facts() */
	uint8_t *partial;                                    /* the incomplete frame */
	uint32_t partial_len, partial_size;
	uint32_t need; /* its length; 0: not known yet */
	uint32_t pass; /* how many bytes of a skipped frame are still to come */
	struct outbox messages;
	uint32_t burst; /* bytes of messages that have left since the last PONG */
	bool is_paused; /* it is in bus->paused */
	bool publishes; /* it is in bus->publishing */
	bool waits;     /* it is in bus->waiting */
	struct gate_link gate;
	STAILQ_ENTRY(link) next;
	STAILQ_ENTRY(link) next_publishing;
	STAILQ_ENTRY(link) next_resolving;
	STAILQ_ENTRY(link) next_paused;
	STAILQ_ENTRY(link) next_waiting;
	SLIST_ENTRY(link) next_by_id;
};

STAILQ_HEAD(link_list, link);

struct bus {
	struct bus_options of;
	SLIST_HEAD(, link) by_id[BUCKETS];
	uint32_t places,
		touched; /* places beyond touched have never been used, and take no memory */
	uint64_t now_us;
	bus_link next_accepted;
	uint32_t accepted_now, evict_at;
	uint64_t collected;
	bool holds_messages;
	struct link_list free, failed, closed, publishing; /* publishing: messages wait */
	struct link_list resolving, paused; /* paused: not read while the inbox is full */
	struct link_list waiting;           /* not read in this round: gate_must_wait() */
	uint64_t resolve_at_us, unresolved_log_at_us;
	struct outboxes outboxes;
	uint64_t memory_max, measure_at_us;
	uint64_t debt; /* bytes that were published, and that we have had no time to send */
	const struct bus_msg *encoded, *published; /* the sources of frame and publication */
	struct buffer frame;
	struct publication *publication;
	struct bus_counters counters;
	struct bus_msg msg;
	struct bus_gossip gossip[BUS_GOSSIP_MAX];
	struct link links[];
};

const char *
bus_end_name(enum bus_end end)
{
	static const char *const names[BUS_END_COUNT] = {
		[BUS_END_PEER] = "peer",           [BUS_END_FRAMING] = "framing",
		[BUS_END_COLLECT] = "collect",     [BUS_END_QUEUE] = "queue",
		[BUS_END_NO_MBUF] = "no_mbuf",     [BUS_END_NO_ROUTE] = "no_route",
		[BUS_END_EVICTED] = "evicted",     [BUS_END_REFUSED] = "refused",
		[BUS_END_BAD_START] = "bad_start",
	};
	ASSERT(end < BUS_END_COUNT);
	return names[end];
}

struct bus *
bus_create(const struct bus_options *options)
{
	uint32_t places = 4 * options->nodes_max;
	struct bus *bus = calloc(1, sizeof(*bus) + places * sizeof(struct link));
	if (bus == NULL)
		return NULL;
	bus->of = *options;
	bus->places = places;
	bus->next_accepted = 1;
	STAILQ_INIT(&bus->free);
	STAILQ_INIT(&bus->failed);
	STAILQ_INIT(&bus->closed);
	STAILQ_INIT(&bus->publishing);
	STAILQ_INIT(&bus->resolving);
	STAILQ_INIT(&bus->paused);
	STAILQ_INIT(&bus->waiting);
	outboxes_init(&bus->outboxes, options->allocator);
	return bus;
}

void
bus_destroy(struct bus *bus)
{
	if (bus == NULL)
		return;
	struct allocator *a = bus->of.allocator;
	for (uint32_t i = 0; i < bus->touched; i++) {
		a->release(a, bus->links[i].partial, bus->links[i].partial_size);
		if (bus->links[i].state != LINK_FREE)
			outbox_discard(&bus->outboxes, &bus->links[i].messages);
	}
	while (!STAILQ_EMPTY(&bus->outboxes.discarded))
		outboxes_sweep(&bus->outboxes);
	bus_forget_frame(bus);
	buffer_free(&bus->frame, a);
	free(bus);
}

const struct bus_counters *
bus_counters(const struct bus *bus)
{
	return &bus->counters;
}

/* ---- memory ---- */

uint64_t
bus_memory(const struct bus *bus)
{
	return counter_read(&bus->outboxes.memory);
}

bool
bus_is_short_of_memory(const struct bus *bus)
{
	return bus_memory(bus) > BUS_MEMORY_MIN && bus_memory(bus) > bus->memory_max;
}

bool
bus_is_behind(const struct bus *bus)
{
	return bus->debt >= MOVED_MAX;
}

bool
bus_has_work(const struct bus *bus)
{
	return bus_is_behind(bus) || !STAILQ_EMPTY(&bus->outboxes.discarded) ||
	       !STAILQ_EMPTY(&bus->waiting) ||
	       (!STAILQ_EMPTY(&bus->paused) && !bus->of.inbox_is_full(bus->of.owner));
}

bool
bus_polls(const struct bus *bus)
{
	return !STAILQ_EMPTY(&bus->resolving) || !STAILQ_EMPTY(&bus->publishing) ||
	       !STAILQ_EMPTY(&bus->paused);
}

static void
measure_memory(struct bus *bus)
{
	if (bus_memory(bus) <= BUS_MEMORY_MIN || bus->now_us < bus->measure_at_us)
		return;
	bus->measure_at_us = bus->now_us + MEASURE_US;
	bus->memory_max = bus_memory(bus) / 2 + bus->of.memory_left() / 2;
}

/* ---- places ---- */

static struct link *
link_find(struct bus *bus, bus_link id)
{
	struct link *link = SLIST_FIRST(&bus->by_id[id % BUCKETS]);
	while (link != NULL && link->id != id)
		link = SLIST_NEXT(link, next_by_id);
	return link;
}

static void
set_state(struct link *link, enum link_state state)
{
	ASSERT(link_may_become(link->state, state));
	link->state = state;
}

static void
note_ends(struct link *link)
{
	const struct conn_head *head = conn_head(link->conn);
	link->gate = (struct gate_link){.id = link->id,
					.own = {conn_local_address(link->conn), head->local_port},
					.peer = {head->remote_address, head->remote_port},
					.conn = link->conn};
	address_text(link->gate.peer.address, link->ip);
	address_text(link->gate.own.address, link->own_ip);
}

static struct link *
link_new(struct bus *bus, bus_link id)
{
	struct link *link = STAILQ_FIRST(&bus->free);
	if (link != NULL)
		STAILQ_REMOVE_HEAD(&bus->free, next);
	else if (bus->touched < bus->places)
		link = &bus->links[bus->touched++];
	else
		return NULL;
	*link = (struct link){.id = id, .created_us = bus->now_us};
	SLIST_INSERT_HEAD(&bus->by_id[id % BUCKETS], link, next_by_id);
	outbox_init(&link->messages);
	counter_add(&bus->counters.links, 1);
	return link;
}

static bool
is_live(const struct link *link)
{
	return link->state == LINK_CONNECTING || link->state == LINK_OPEN;
}

static void
link_fail(struct bus *bus, struct link *link, enum bus_end end)
{
	if (!is_live(link))
		return;
	set_state(link, LINK_FAILED);
	counter_add(&bus->counters.ended[end], 1);
	STAILQ_INSERT_TAIL(&bus->failed, link, next);
}

static void
link_forget(struct bus *bus, struct link *link)
{
	SLIST_REMOVE(&bus->by_id[link->id % BUCKETS], link, link, next_by_id);
	set_state(link, LINK_CLOSED);
	STAILQ_INSERT_TAIL(&bus->closed, link, next);
}

static void
link_free(struct bus *bus, struct link *link)
{
	struct allocator *a = bus->of.allocator;
	a->release(a, link->partial, link->partial_size);
	bus->collected -= link->partial_size;
	outbox_discard(&bus->outboxes, &link->messages);
	if (link->is_paused)
		STAILQ_REMOVE(&bus->paused, link, link, next_paused);
	if (link->publishes)
		STAILQ_REMOVE(&bus->publishing, link, link, next_publishing);
	if (link->waits)
		STAILQ_REMOVE(&bus->waiting, link, link, next_waiting);
	if (link->resolves)
		STAILQ_REMOVE(&bus->resolving, link, link, next_resolving);
	if (link->conn != NULL) {
		conn_consume(link->conn, conn_unread(link->conn));
		conn_release(link->conn, bus->now_us);
	}
	bus->accepted_now -= link->id & 1;
	set_state(link, LINK_FREE);
	*link = (struct link){.state = link->state};
	STAILQ_INSERT_HEAD(&bus->free, link, next);
	atomic_store_explicit(&bus->counters.links,
			      atomic_load_explicit(&bus->counters.links, memory_order_relaxed) - 1,
			      memory_order_relaxed);
}

/* ---- receiving ---- */

static void
report(struct bus *bus, const struct link *link, enum cluster_event_kind kind)
{
	struct cluster_event event = {
		.kind = kind, .link = link->id, .ip = link->ip, .own_ip = link->own_ip};
	if (kind == CLUSTER_LINK_UP)
		event.ip = event.own_ip;
	if (kind == CLUSTER_MESSAGE)
		event.msg = &bus->msg;
	bus->of.on_event(bus->of.owner, &event);
}

static void
send_frame(struct bus *bus, struct link *link, struct span frame)
{
	if (!outboxes_send(&bus->outboxes, link->conn, frame)) {
		link_fail(bus, link, BUS_END_NO_MBUF);
		return;
	}
	counter_add(&bus->counters.frames_sent, 1);
	counter_add(&bus->counters.bytes_sent, frame.len);
}

/* Does what the gate says. Returns whether the frame that it has seen is for the cluster. */
static bool
obey_gate(struct bus *bus, struct link *link, struct gate_answer answer)
{
	if (answer.verdict == GATE_REFUSED || answer.verdict == GATE_FAILED)
		link_fail(bus, link,
			  answer.verdict == GATE_REFUSED ? BUS_END_REFUSED : BUS_END_BAD_START);
	if (is_live(link) && answer.reply.len > 0)
		send_frame(bus, link, answer.reply);
	if (is_live(link) && answer.verdict == GATE_CONNECTED) {
		set_state(link, LINK_OPEN);
		counter_add(&bus->counters.connected, 1);
		report(bus, link, CLUSTER_LINK_UP);
	}
	return is_live(link) && answer.verdict == GATE_PASS;
}

static void
deliver(struct bus *bus, struct link *link, struct span frame)
{
	bus->msg.head.type = BUS_TYPE_COUNT; /* if the frame is refused before its type is read */
	enum bus_status status = bus_decode(frame, bus->gossip, &bus->msg);
	counter_add(&bus->counters.frames[status], 1);
	if (status == BUS_OK &&
	    !obey_gate(bus, link, gate_on_frame(bus->of.gate, &link->gate, &bus->msg)))
		return;
	if (bus->msg.head.type == BUS_PONG)
		link->burst = 0;
	if (status == BUS_OK)
		report(bus, link, CLUSTER_MESSAGE);
	else if (bus->of.on_malformed != NULL)
		bus->of.on_malformed(bus->of.owner, bus->msg.head.type);
	if ((bus->msg.head.type == BUS_PUBLISH || bus->msg.head.type == BUS_PUBLISH_SHARD) &&
	    !link->is_paused && bus->of.inbox_is_full(bus->of.owner)) {
		link->is_paused = true;
		STAILQ_INSERT_TAIL(&bus->paused, link, next_paused);
	}
}

static void
break_off(struct bus *bus, struct link *link, enum bus_status status)
{
	counter_add(&bus->counters.frames[status], 1);
	link_fail(bus, link, BUS_END_FRAMING);
}

/* Decodes a frame that lies whole in this mbuf. Returns its length; 0: it is incomplete. */
static uint32_t
take_in_place(struct bus *bus, struct link *link, struct span at)
{
	uint32_t len;
	enum bus_status status = bus_frame_len(at, &len);
	if (status == BUS_MORE || (status == BUS_OK && len > at.len))
		return 0;
	if (status != BUS_OK) {
		break_off(bus, link, status);
		return 0;
	}
	deliver(bus, link, (struct span){at.at, len});
	return len;
}

bool
bus_may_collect(uint32_t size, uint64_t all, bool known)
{
	return size <= BUS_COLLECT_FIRST ||
	       all <= (known ? BUS_COLLECT_MAX : BUS_COLLECT_UNKNOWN_MAX);
}

static bool
may_collect(const struct bus *bus, const struct link *link, uint32_t size)
{
	uint64_t all = bus->collected + size - link->partial_size;
	return bus_may_collect(size, all, false) ||
	       (bus->of.is_known(bus->of.owner, link->id) && bus_may_collect(size, all, true));
}

static bool
make_room(struct bus *bus, struct link *link, uint32_t need)
{
	struct allocator *a = bus->of.allocator;
	uint32_t size = BUS_COLLECT_FIRST;
	while (size < need)
		size *= 2;
	if (size <= link->partial_size)
		return true;
	if (!may_collect(bus, link, size))
		return false;
	uint8_t *partial = a->resize(a, link->partial, link->partial_size, size);
	if (partial == NULL)
		return false;
	bus->collected += size - link->partial_size;
	link->partial = partial;
	link->partial_size = size;
	return true;
}

static void
end_collecting(struct bus *bus, struct link *link)
{
	struct allocator *a = bus->of.allocator;
	link->partial_len = link->need = 0;
	if (link->partial_size <= BUS_COLLECT_FIRST)
		return;
	a->release(a, link->partial, link->partial_size); /* long frames are rare */
	bus->collected -= link->partial_size;
	link->partial = NULL;
	link->partial_size = 0;
}

/* If a known node's message is too long for us, only that message is skipped; the link goes on. */
static void
refuse_to_collect(struct bus *bus, struct link *link)
{
	if (link->need == 0 || !bus->of.is_known(bus->of.owner, link->id)) {
		link_fail(bus, link, BUS_END_COLLECT);
		return;
	}
	counter_add(&bus->counters.messages_not_taken, 1);
	link->pass = link->need - link->partial_len;
	end_collecting(bus, link);
}

/* Reads the frame's length once enough of its header has arrived. The buffer for a long message
 * grows as its bytes arrive. */
static void
learn_length(struct bus *bus, struct link *link)
{
	uint32_t len;
	enum bus_status status =
		bus_frame_len((struct span){link->partial, link->partial_len}, &len);
	if (status == BUS_MORE)
		return;
	if (status != BUS_OK) {
		break_off(bus, link, status);
		return;
	}
	link->need = len;
	if (!make_room(bus, link, len < BUS_FRAME_MAX ? len : BUS_FRAME_MAX))
		refuse_to_collect(bus, link);
}

/* Copies bytes of an incomplete frame. No frame is shorter than BUS_LIGHT_HEAD_SIZE, so collecting
 * that many bytes never reaches into the next frame. */
static uint32_t
collect(struct bus *bus, struct link *link, struct span at)
{
	uint32_t goal = link->need != 0 ? link->need : BUS_LIGHT_HEAD_SIZE;
	uint32_t n = goal - link->partial_len;
	if (n > at.len)
		n = (uint32_t)at.len;
	if (!make_room(bus, link, link->partial_len + n)) {
		refuse_to_collect(bus, link);
		return 0;
	}
	memcpy(link->partial + link->partial_len, at.at, n);
	link->partial_len += n;
	if (link->need == 0)
		learn_length(bus, link);
	if (link->need != 0 && link->partial_len == link->need) {
		deliver(bus, link, (struct span){link->partial, link->need});
		end_collecting(bus, link);
	}
	return n;
}

/* Returns how many of these bytes belong to the frame that is skipped. */
static uint32_t
pass_over(struct link *link, struct span at)
{
	uint32_t n = at.len < link->pass ? (uint32_t)at.len : link->pass;
	link->pass -= n;
	return n;
}

/* A link that is ending is read even if it is paused. */
static void
read_link(struct bus *bus, struct link *link, bool is_ending)
{
	if (link->partial_len == 0 && link->pass == 0 &&
	    stack_read_notice(bus->of.stack, link->conn))
		link_fail(bus, link, BUS_END_PEER);
	while (is_live(link) && (is_ending || !link->is_paused)) {
		struct span at = conn_peek(link->conn);
		if (at.len == 0)
			return;
		if (gate_must_wait(bus->of.gate, &link->gate)) {
			if (!link->waits)
				STAILQ_INSERT_TAIL(&bus->waiting, link, next_waiting);
			link->waits = true;
			return;
		}
		if (link->pass > 0 || link->need > BUS_COLLECT_FIRST)
			link->arrived_us = bus->now_us;
		if (link->pass > 0) {
			conn_consume(link->conn, pass_over(link, at));
			continue;
		}
		uint32_t used = link->partial_len == 0 ? take_in_place(bus, link, at) : 0;
		if (used == 0 && is_live(link))
			used = collect(bus, link, at);
		conn_consume(link->conn, used);
	}
}

static void
resume_link(struct bus *bus)
{
	struct link *link = STAILQ_FIRST(&bus->paused);
	if (link == NULL || bus->of.inbox_is_full(bus->of.owner))
		return;
	STAILQ_REMOVE_HEAD(&bus->paused, next_paused);
	link->is_paused = false;
	if (is_live(link))
		read_link(bus, link, false);
}

/* These links come before new ones, so none waits for longer than the links before it take. */
static void
read_waiting_links(struct bus *bus)
{
	struct link *link;
	while ((link = STAILQ_FIRST(&bus->waiting)) != NULL &&
	       !gate_must_wait(bus->of.gate, &link->gate)) {
		STAILQ_REMOVE_HEAD(&bus->waiting, next_waiting);
		link->waits = false;
		if (is_live(link))
			read_link(bus, link, false);
	}
}

/* All places are taken: ends one link of an unknown node, so that a known one can connect. Looks at
 * EVICT_SAMPLES places per call. */
static void
evict_unknown_link(struct bus *bus)
{
	for (unsigned i = 0; i < EVICT_SAMPLES; i++) {
		struct link *link = &bus->links[bus->evict_at++ % bus->touched];
		if ((link->id & 1) == 0 || link->state != LINK_OPEN ||
		    bus->of.is_known(bus->of.owner, link->id))
			continue;
		conn_abort(link->conn);
		link_fail(bus, link, BUS_END_EVICTED);
		return;
	}
}

/* At most half of the places are for accepted links, so that there is always room to connect to
 * each node. */
static void
accept_link(struct bus *bus, struct conn *conn)
{
	struct link *link = NULL;
	conn_head(conn)->user = NULL;
	if (bus->accepted_now < bus->places / 2)
		link = link_new(bus, bus->next_accepted);
	if (link == NULL) {
		counter_add(&bus->counters.refused_full, 1);
		evict_unknown_link(bus);
		conn_abort(conn);
		conn_release(conn, bus->now_us);
		return;
	}
	bus->next_accepted += 2;
	bus->accepted_now++;
	link->conn = conn;
	conn_set_prompt(conn);
	set_state(link, LINK_OPEN);
	note_ends(link);
	conn_head(conn)->user = link;
	counter_add(&bus->counters.accepted, 1);
	report(bus, link, CLUSTER_LINK_ACCEPTED);
}

/* Returns whether we have a second link to the same bus, which may have replaced this one there. */
static bool
has_twin(const struct bus *bus, const struct link *link)
{
	for (const struct link *l = bus->links; l < bus->links + bus->touched; l++)
		if (l != link && l->state == LINK_OPEN && (l->id & 1) == 0 &&
		    l->gate.peer.port == link->gate.peer.port &&
		    address_equal(l->gate.peer.address, link->gate.peer.address))
			return true;
	return false;
}

static void
ready_conn(struct bus *bus, struct conn *conn)
{
	struct conn_head *head = conn_head(conn);
	uint8_t events = head->events;
	head->events = 0;
	if ((events & CONN_ACCEPTED) && !(events & CONN_END)) {
		accept_link(bus, conn);
		if (head->user == NULL)
			return;
	}
	struct link *link = head->user;
	if (link == NULL) {
		if (events & CONN_END)
			conn_release(conn, bus->now_us);
		return;
	}
	if ((events & CONN_CONNECTED) && link->state == LINK_CONNECTING) {
		note_ends(link);
		obey_gate(bus, link, gate_on_connect(bus->of.gate, &link->gate));
	}
	bool is_ending = (events & (CONN_PEER_DONE | CONN_END)) != 0;
	if (link->is_paused ? is_ending : (events & CONN_READABLE) != 0)
		read_link(bus, link, is_ending);
	if (is_ending && is_live(link)) {
		if (link->gate.stage == GATE_INTRODUCED && !has_twin(bus, link))
			gate_on_end(bus->of.gate, &link->gate);
		link_fail(bus, link, BUS_END_PEER);
	}
}

static uint32_t
move_messages(struct bus *bus, struct link *link)
{
	if (link->state != LINK_OPEN || link->burst >= BUS_BURST_MAX)
		return 0;
	uint32_t moved = outbox_move(&bus->outboxes, &link->messages, link->conn);
	link->burst += moved;
	if (link->burst >= BUS_BURST_MAX)
		report(bus, link, CLUSTER_BURST);
	return moved;
}

/* Passes published messages to their connections. The links take turns. */
static void
send_messages(struct bus *bus)
{
	struct link_list served = STAILQ_HEAD_INITIALIZER(served);
	struct link *link;
	uint32_t moved = 0;
	while (moved < MOVED_MAX && (link = STAILQ_FIRST(&bus->publishing)) != NULL) {
		STAILQ_REMOVE_HEAD(&bus->publishing, next_publishing);
		moved += move_messages(bus, link);
		link->publishes = link->messages.bytes > 0;
		if (link->publishes)
			STAILQ_INSERT_TAIL(&served, link, next_publishing);
	}
	STAILQ_CONCAT(&bus->publishing, &served);
}

static void
log_unresolved(struct bus *bus, const struct link *link)
{
	if (bus->now_us < bus->unresolved_log_at_us)
		return;
	bus->unresolved_log_at_us = bus->now_us + UNRESOLVED_LOG_US;
	log_warning("Unable to connect to Cluster Node [%s]:%u: the host has no address of this "
		    "node's IP version",
		    link->host, link->port);
}

/* Opens the connection, or leaves the link in bus->resolving until its host name is resolved. */
static void
dial(struct bus *bus, struct link *link)
{
	struct address address = ADDRESS_NONE;
	enum resolve_result result = resolver_lookup(span_of(link->host), &address);
	link->resolves = result == RESOLVE_PENDING;
	if (link->resolves) {
		STAILQ_INSERT_TAIL(&bus->resolving, link, next_resolving);
		return;
	}
	if (result == RESOLVE_DONE)
		link->conn = stack_connect(bus->of.stack, address, link->port, link, bus->now_us);
	else
		log_unresolved(bus, link);
	if (bus->of.uses_tls != NULL && *bus->of.uses_tls)
		link->conn = conn_secure(link->conn, span_of(link->host));
	if (link->conn == NULL)
		link_fail(bus, link, BUS_END_NO_ROUTE);
	else
		conn_set_prompt(link->conn);
}

static void
resolve_hosts(struct bus *bus)
{
	struct link_list all = STAILQ_HEAD_INITIALIZER(all);
	struct link *link;
	if (bus->now_us < bus->resolve_at_us)
		return;
	bus->resolve_at_us = bus->now_us + RESOLVER_POLL_US;
	STAILQ_CONCAT(&all, &bus->resolving);
	while ((link = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, next_resolving);
		link->resolves = false;
		if (link->state == LINK_CONNECTING)
			dial(bus, link);
	}
}

static void
settle(struct bus *bus)
{
	struct link *link;
	while ((link = STAILQ_FIRST(&bus->failed)) != NULL) {
		STAILQ_REMOVE_HEAD(&bus->failed, next);
		link_forget(bus, link);
		report(bus, link, CLUSTER_LINK_DOWN);
	}
	while ((link = STAILQ_FIRST(&bus->closed)) != NULL) {
		STAILQ_REMOVE_HEAD(&bus->closed, next);
		link_free(bus, link);
	}
}

void
bus_ready(struct bus *bus, uint64_t now_us)
{
	const struct bus_guest *guest = &bus->of.guest;
	struct conn *conn;
	bus->now_us = now_us;
	gate_begin_round(bus->of.gate, now_us / 1000);
	read_waiting_links(bus);
	while ((conn = stack_next_ready(bus->of.stack)) != NULL)
		if (guest->port != 0 && conn_head(conn)->local_port == guest->port)
			guest->notice(guest->owner, conn, now_us);
		else
			ready_conn(bus, conn);
	resume_link(bus);
	if (!bus->holds_messages)
		send_messages(bus);
	bus->debt -= bus->debt < DEBT_PAID ? bus->debt : DEBT_PAID;
	resolve_hosts(bus);
	settle(bus);
	outboxes_sweep(&bus->outboxes);
	measure_memory(bus);
}

/* ---- what the cluster asks for ---- */

void
bus_connect(struct bus *bus, bus_link id, const char *ip, uint16_t port, uint64_t now_us)
{
	bus->now_us = now_us;
	struct link *link = link_new(bus, id);
	ASSERT((id & 1) == 0);
	if (link == NULL) {
		counter_add(&bus->counters.ended[BUS_END_NO_ROUTE], 1);
		/* There are twice as many places as nodes, so this is rare; the cluster notices by
		 * its timeout. */
		return;
	}
	set_state(link, LINK_CONNECTING);
	snprintf(link->host, sizeof(link->host), "%s", ip);
	link->port = port;
	if (ip[0] != '\0' && port != 0)
		dial(bus, link);
	else
		link_fail(bus, link, BUS_END_NO_ROUTE);
}

void
bus_close(struct bus *bus, bus_link id)
{
	struct link *link = link_find(bus, id);
	if (link == NULL)
		return;
	if (link->state == LINK_FAILED)
		STAILQ_REMOVE(&bus->failed, link, link, next);
	link_forget(bus, link);
}

bool
bus_link_facts(void *bus_owner, bus_link id, struct link_facts *out)
{
	struct bus *bus = bus_owner;
	struct link *link = link_find(bus, id);
	if (link == NULL)
		return false;
	uint32_t unsent = link->conn != NULL ? conn_unsent(link->conn) : 0;
	if (unsent < link->unsent && link->unsent > OUTBOX_WINDOW)
		link->left_us = bus->now_us;
	link->unsent = unsent;
	*out = (struct link_facts){.created_ms = link->created_us / 1000,
				   .arrived_ms = link->arrived_us / 1000,
				   .left_ms = link->left_us / 1000,
				   .buffer_used = link->messages.bytes,
				   .buffer_allocated = link->messages.bytes};
	if (link->conn == NULL)
		return link->resolves;
	conn_figures(link->conn, &out->tcp);
	out->waits_to_send = unsent > 0;
	out->buffer_used += conn_queued(link->conn);
	out->buffer_allocated += conn_queue_memory(link->conn);
	return true;
}

bool
bus_link_has_delivered(void *bus_owner, bus_link id)
{
	const struct link *link = link_find(bus_owner, id);
	return link != NULL && link->state == LINK_OPEN && conn_is_acknowledged(link->conn);
}

struct address
bus_peer(struct bus *bus, bus_link id)
{
	const struct link *link = link_find(bus, id);
	return link != NULL && link->state == LINK_OPEN ? conn_head(link->conn)->remote_address
							: ADDRESS_NONE;
}

bool
bus_describe_call(struct bus *bus, bus_link id, struct notice_call *out)
{
	const struct link *link = link_find(bus, id);
	if (link == NULL || link->state != LINK_OPEN)
		return false;
	out->own = conn_local_address(link->conn);
	out->peer = conn_head(link->conn)->remote_address;
	out->port = link->port;
	return true;
}

void
bus_send(struct bus *bus, bus_link id, struct span frame)
{
	struct link *link = link_find(bus, id);
	if (link == NULL || link->state != LINK_OPEN) {
		counter_add(&bus->counters.send_forgotten, 1);
		return;
	}
	uint32_t queued = conn_queued(link->conn);
	if (queued > BUS_QUEUE_MAX ||
	    (queued > BUS_QUEUE_UNKNOWN_MAX && !bus->of.is_known(bus->of.owner, id))) {
		link_fail(bus, link, BUS_END_QUEUE);
		return;
	}
	send_frame(bus, link, frame);
}

struct span
bus_frame_of(struct bus *bus, const struct bus_msg *msg)
{
	struct buffer *frame = &bus->frame;
	if (bus->encoded == msg)
		return (struct span){frame->at, frame->len};
	size_t len = bus_encoded_len(msg);
	bus->encoded = NULL;
	frame->len = 0;
	if (!buffer_reserve(frame, bus->of.allocator, len))
		return (struct span){NULL, 0};
	if (msg->head.type == BUS_PING || msg->head.type == BUS_PONG)
		outboxes_set_head(&bus->outboxes, &msg->head);
	bus_encode(msg, frame->at);
	bus->encoded = msg;
	frame->len = len;
	return (struct span){frame->at, len};
}

void
bus_hold_messages(struct bus *bus, bool hold)
{
	bus->holds_messages = hold;
}

void
bus_forget_frame(struct bus *bus)
{
	publication_release(&bus->outboxes, bus->publication);
	bus->publication = NULL;
	bus->encoded = bus->published = NULL;
}

static void
begin_publishing(struct bus *bus, struct link *link)
{
	if (!link->publishes)
		STAILQ_INSERT_TAIL(&bus->publishing, link, next_publishing);
	link->publishes = true;
}

bool
bus_publish(struct bus *bus, bus_link id, const struct bus_msg *msg)
{
	struct link *link = link_find(bus, id);
	if (link == NULL || !is_live(link)) {
		counter_add(&bus->counters.send_forgotten, 1);
		return true;
	}
	size_t len = bus_encoded_len(msg);
	if (bus->published != msg) {
		bus_forget_frame(bus);
		bus->publication = publication_create(&bus->outboxes, msg);
		bus->published = msg;
		bus->debt += DEBT_EXTRA_LINKS * len;
	}
	if (bus->publication == NULL ||
	    !outbox_add(&bus->outboxes, &link->messages, bus->publication)) {
		counter_add(&bus->counters.messages_dropped, 1);
		return false;
	}
	counter_add(&bus->counters.frames_sent, 1);
	counter_add(&bus->counters.bytes_sent, len);
	bus->debt += len;
	begin_publishing(bus, link);
	return true;
}

void
bus_pass_messages(struct bus *bus, bus_link attempt, bus_link id)
{
	struct link *from = STAILQ_FIRST(&bus->closed), *to = link_find(bus, id);
	while (from != NULL && from->id != attempt)
		from = STAILQ_NEXT(from, next);
	if (from == NULL || to == NULL)
		return;
	outbox_take_over(&to->messages, &from->messages);
	begin_publishing(bus, to);
}
