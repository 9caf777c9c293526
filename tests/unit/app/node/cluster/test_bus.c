/* tests/unit/app/node/cluster/test_bus.c - links of the bus between two stacks in virtual time: one
 * runs the bus, at the other the test plays the peer. */
#include "app/node/cluster/bus.h"

#include <stdlib.h>
#include <string.h>

#include "app/db/exec/text.h"
#include "app/db/store/allocator.h"
#include "app/node/cluster/cluster_node_state.h"
#include "app/node/cluster/outbox.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define OURS   0x0a4d0001u
#define PEERS  0x0a4d0002u
#define PORT   16379
#define DELAY  50 /* us, of the wire */
#define BURST  64
#define EVENTS 4096
#define NODES  8
#define MBUFS  8191

static struct rte_mempool *pool;
static struct allocator allocator;

static struct {
	struct stack *ours, *peers;
	struct gate *gate;
	enum gate_verdict verdict; /* of the gate, for each frame */
	bool gate_waits;
	struct bus *bus;
	struct conn *conn; /* the peer's end */
	uint64_t now_us;
	bool known, inbox_is_full, owes_pong, withholds_pong;
	uint64_t memory;      /* of the machine */
	uint64_t last_offset; /* in the header of the last message that the peer got */
	bus_link link;
	unsigned count;
	struct {
		enum cluster_event_kind kind;
		uint32_t text_len;
		uint32_t number; /* in front of a message's text */
	} events[EVENTS];
	uint8_t *received; /* by the peer */
	size_t received_len, received_size;
} t;

/* The test plays the gate too, which has its own in test_gate.c. */
struct gate_answer play_connect(struct gate *gate,
				struct gate_link *link) __asm__("__wrap_gate_on_connect");
struct gate_answer play_frame(struct gate *gate, struct gate_link *link,
			      const struct bus_msg *msg) __asm__("__wrap_gate_on_frame");
bool play_must_wait(const struct gate *gate,
		    const struct gate_link *link) __asm__("__wrap_gate_must_wait");

struct gate_answer
play_connect(struct gate *gate, struct gate_link *link)
{
	(void)gate, (void)link;
	return (struct gate_answer){.verdict = GATE_CONNECTED};
}

struct gate_answer
play_frame(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	(void)gate, (void)link, (void)msg;
	return (struct gate_answer){.verdict = t.verdict};
}

bool
play_must_wait(const struct gate *gate, const struct gate_link *link)
{
	(void)gate, (void)link;
	return t.gate_waits;
}

static void
on_event(void *owner, const struct cluster_event *event)
{
	(void)owner;
	ck_assert_uint_lt(t.count, EVENTS);
	t.owes_pong |= event->kind == CLUSTER_BURST;
	t.events[t.count].kind = event->kind;
	t.link = event->link;
	if (event->kind == CLUSTER_MESSAGE && event->msg->head.type == BUS_PUBLISH) {
		t.events[t.count].text_len = (uint32_t)event->msg->publish.text.len;
		memcpy(&t.events[t.count].number, event->msg->publish.text.at, 4);
	}
	t.count++;
}

static bool
is_known(void *owner, bus_link link)
{
	(void)owner;
	(void)link;
	return t.known;
}

static bool
inbox_is_full(void *owner)
{
	(void)owner;
	return t.inbox_is_full;
}

static uint64_t
memory_left(void)
{
	return t.memory - allocator.used;
}

static struct stack *
stack_of(const char *name, uint32_t address)
{
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, address & 0xff}},
			 .address = address,
			 .netmask = 0xffffff00u},
		.mtu = 1500,
		.pool = pool,
		.control = pool,
		.sends_from_heap = address == OURS,
		.conn_max = 64,
		.time_wait_max = 64,
		.secret = {1, 2},
		.seed = address,
		.socket_id = SOCKET_ID_ANY,
	};
	tcp_config_defaults(&config.tcp, config.mtu);
	struct stack *stack = stack_create(name, &config);
	ck_assert_ptr_nonnull(stack);
	return stack;
}

/* As a wire does: the sender keeps its mbuf for a retransmission. */
static void
carry(struct stack *from, struct stack *to)
{
	struct rte_mbuf *frames[BURST];
	uint16_t n;
	do {
		n = stack_output(from, frames, BURST, t.now_us);
		for (uint16_t i = 0; i < n; i++) {
			struct rte_mbuf *copy = rte_pktmbuf_copy(frames[i], pool, 0, UINT32_MAX);
			rte_pktmbuf_free(frames[i]);
			frames[i] = copy;
			ck_assert_ptr_nonnull(copy);
		}
		stack_input(to, frames, n, t.now_us + DELAY);
	} while (n == BURST);
}

static void
peer_reads(void)
{
	struct conn *conn;
	while ((conn = stack_next_ready(t.peers)) != NULL)
		t.conn = conn;
	if (t.conn == NULL || (conn_head(t.conn)->events & CONN_END))
		return;
	for (struct span at; (at = conn_peek(t.conn)).len > 0;) {
		if (t.received_len + at.len > t.received_size) {
			t.received_size = 2 * (t.received_len + at.len);
			t.received = realloc(t.received, t.received_size);
		}
		memcpy(t.received + t.received_len, at.at, at.len);
		t.received_len += at.len;
		conn_consume(t.conn, (uint32_t)at.len);
	}
}

static void
peer_sends_frame(const struct bus_msg *msg)
{
	uint8_t *at, *end;
	size_t size = bus_encoded_len(msg);
	uint8_t *frame = malloc(size);
	bus_encode(msg, frame);
	for (size_t from = 0; from < size;) {
		ck_assert(conn_room(t.conn, 1, &at, &end));
		size_t n = (size_t)(end - at) < size - from ? (size_t)(end - at) : size - from;
		memcpy(at, frame + from, n);
		conn_commit(t.conn, at + n);
		from += n;
	}
	free(frame);
}

static void
turn(unsigned turns, bool reads)
{
	for (unsigned i = 0; i < turns; i++) {
		t.now_us += 2 * DELAY;
		stack_tick(t.ours, t.now_us);
		stack_tick(t.peers, t.now_us);
		bus_ready(t.bus, t.now_us);
		carry(t.ours, t.peers);
		if (reads)
			peer_reads();
		if (t.owes_pong && !t.withholds_pong) {
			peer_sends_frame(&(struct bus_msg){.head.type = BUS_PONG});
			t.owes_pong = false;
		}
		carry(t.peers, t.ours);
	}
}

/* It has room for the node's own entry. */
static struct cluster *
empty_cluster(void)
{
	static union {
		struct cluster cluster;
		uint8_t bytes[sizeof(struct cluster) + sizeof(struct node)];
	} memory;
	return &memory.cluster;
}

/* The bus calls the peer. */
static void
connected(void)
{
	memset(&t, 0, sizeof(t));
	t.now_us = 1000000;
	t.known = true;
	t.memory = 200000000;
	allocator_init_libc(&allocator);
	t.ours = stack_of("ours", OURS);
	t.peers = stack_of("peers", PEERS);
	ck_assert(stack_listen(t.ours, PORT, NULL) && stack_listen(t.peers, PORT, NULL));
	t.gate = gate_create(&(struct gate_options){.cluster = empty_cluster()});
	struct bus_options options = {.stack = t.ours,
				      .gate = t.gate,
				      .allocator = &allocator,
				      .nodes_max = NODES,
				      .on_event = on_event,
				      .inbox_is_full = inbox_is_full,
				      .memory_left = memory_left,
				      .is_known = is_known};
	t.bus = bus_create(&options);
	ck_assert_ptr_nonnull(t.bus);
	bus_connect(t.bus, 2, "10.77.0.2", PORT, t.now_us);
	turn(10, true);
	ck_assert_uint_eq(t.count, 1);
	ck_assert_int_eq(t.events[0].kind, CLUSTER_LINK_UP);
}

static void
ended(void)
{
	stack_destroy(t.ours);
	stack_destroy(t.peers);
	bus_destroy(t.bus);
	gate_destroy(t.gate);
	free(t.received);
	ck_assert_uint_eq(allocator.used, 0);
}

/* One more; false: dropped. */
static bool
publish(uint32_t number, size_t len, bool light)
{
	static struct bus_msg msg;
	uint8_t *text = calloc(1, len);
	memcpy(text, &number, 4);
	msg = (struct bus_msg){.head = {.type = BUS_PUBLISH, .light = light}};
	msg.publish = (struct bus_publish){{(const uint8_t *)"news", 4}, {text, len}};
	bus_forget_frame(t.bus);
	bool taken = bus_publish(t.bus, 2, &msg);
	free(text);
	return taken;
}

static void
send_heartbeat(void)
{
	static struct bus_msg ping = {.head = {.type = BUS_PING, .offset = 77}};
	bus_forget_frame(t.bus);
	bus_send(t.bus, 2, bus_frame_of(t.bus, &ping));
}

/* Walks what the peer got: messages must be 0, 1, 2 ... Returns how many; *ping_at: how
 * many came before the first PING. */
static unsigned
messages_received(unsigned *ping_at)
{
	static struct bus_gossip gossip[BUS_GOSSIP_MAX];
	static struct bus_msg msg;
	unsigned count = 0;
	uint32_t len, number;
	for (size_t at = 0; at < t.received_len; at += len) {
		struct span left = {t.received + at, t.received_len - at};
		ck_assert_int_eq(bus_frame_len(left, &len), BUS_OK);
		ck_assert_uint_le(len, left.len);
		ck_assert_int_eq(bus_decode((struct span){left.at, len}, gossip, &msg), BUS_OK);
		if (msg.head.type == BUS_PING) {
			*ping_at = count;
			continue;
		}
		memcpy(&number, msg.publish.text.at, 4);
		ck_assert_uint_eq(number, count);
		t.last_offset = msg.head.offset;
		count++;
	}
	return count;
}

START_TEST(messages_of_one_turn_all_arrive_in_order)
{
	static const struct {
		unsigned count;
		size_t len;
		bool light;
	} cases[] = {
		{1000, 4, true},   {1000, 4, false},     {20000, 100, true},
		{300, 5000, true}, {40, 1000000, false}, {2, 9000000, true},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		unsigned none = 0;
		connected();
		for (unsigned n = 0; n < cases[i].count; n++)
			ck_assert(publish(n, cases[i].len, cases[i].light));
		turn(4000, true);
		ck_assert_uint_eq(messages_received(&none), cases[i].count);
		ck_assert_uint_eq(bus_counters(t.bus)->messages_dropped, 0);
		ended();
	}
}
END_TEST

START_TEST(a_burst_goes_on_only_after_a_pong)
{
	unsigned none;
	connected();
	t.withholds_pong = true;
	for (unsigned n = 0; n < 100; n++)
		ck_assert(publish(n, 100000, true));
	turn(2000, true);
	ck_assert_uint_eq(messages_received(&none), BUS_BURST_MAX / 100000 + 1);
	t.withholds_pong = false;
	turn(2000, true);
	ck_assert_uint_eq(messages_received(&none), 100);
	ended();
}
END_TEST

START_TEST(a_heartbeat_goes_ahead_of_messages_that_wait)
{
	unsigned before = UINT32_MAX;
	connected();
	for (unsigned n = 0; n < 100; n++)
		ck_assert(publish(n, 100000, false));
	turn(1, true);
	send_heartbeat();
	turn(4000, true);
	ck_assert_uint_eq(messages_received(&before), 100);
	ck_assert_uint_le(before, OUTBOX_WINDOW / 100000 + 2);
	ck_assert_uint_eq(t.last_offset, 77);
	ended();
}
END_TEST

START_TEST(messages_for_a_peer_that_takes_nothing_get_half_of_the_memory)
{
	unsigned taken = 0, before;
	connected();
	while (taken < 150 && !bus_is_short_of_memory(t.bus)) {
		ck_assert(publish(taken++, 1000000, true));
		turn(1, false);
	}
	ck_assert_uint_eq(taken, 100);
	send_heartbeat();
	turn(10000, true);
	ck_assert_uint_eq(messages_received(&before), taken);
	ck_assert_uint_eq(bus_memory(t.bus), 0);
	ended();
}
END_TEST

START_TEST(waiting_messages_hold_no_mbuf_and_no_header_and_end_with_their_link)
{
	connected();
	unsigned mbufs = rte_mempool_in_use_count(pool);
	for (unsigned n = 0; n < 40000; n++) {
		ck_assert(publish(n, 50, false));
		bus_ready(t.bus, t.now_us);
	}
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), mbufs);
	ck_assert_uint_lt(bus_memory(t.bus), 40000 * 128);
	bus_close(t.bus, 2);
	bus_forget_frame(t.bus);
	turn(1, true);
	ck_assert(bus_has_work(t.bus));
	turn(1000, true);
	ck_assert_uint_eq(bus_memory(t.bus), 0);
	ended();
}
END_TEST

START_TEST(publishers_wait_for_our_own_turns_but_not_for_a_silent_peer)
{
	connected();
	for (unsigned round = 0; round < 100; round++) {
		unsigned taken = 0;
		while (taken < 1000 && !bus_is_behind(t.bus))
			ck_assert(publish(taken++, 2000, true));
		ck_assert_uint_gt(taken, 0);
		ck_assert_uint_le(taken * 2000, 64u << 10); /* a link's share of one call */
		ck_assert(bus_has_work(t.bus));
		bus_ready(t.bus, t.now_us);
	}
	ended();
}
END_TEST

/* The peer's frames, as bytes of its end. */
static void
peer_sends(uint32_t number, size_t len)
{
	struct bus_msg msg = {.head = {.type = BUS_PUBLISH, .light = true}};
	uint8_t *text = calloc(1, len);
	memcpy(text, &number, 4);
	msg.publish.text = (struct span){text, len};
	peer_sends_frame(&msg);
	free(text);
}

START_TEST(what_arrived_is_reported_before_the_end_of_its_link)
{
	connected();
	for (uint32_t n = 0; n < 50; n++)
		peer_sends(n, 500);
	conn_close(t.conn, t.now_us); /* the FIN is on the last segment */
	turn(20, false);
	ck_assert_uint_eq(t.count, 52);
	for (uint32_t n = 0; n < 50; n++) {
		ck_assert_int_eq(t.events[1 + n].kind, CLUSTER_MESSAGE);
		ck_assert_uint_eq(t.events[1 + n].number, n);
	}
	ck_assert_int_eq(t.events[51].kind, CLUSTER_LINK_DOWN);
	ended();
}
END_TEST

START_TEST(a_full_inbox_pauses_a_link_until_there_is_room_or_it_ends)
{
	for (unsigned ends = 0; ends <= 1; ends++) {
		connected();
		t.inbox_is_full = true;
		for (uint32_t n = 0; n < 50; n++)
			peer_sends(n, 500);
		turn(20, false);
		ck_assert_uint_eq(t.count, 2);
		if (ends)
			conn_abort(t.conn);
		else
			t.inbox_is_full = false;
		turn(20, false);
		ck_assert_uint_eq(t.count, 51 + ends);
		ck_assert_uint_eq(t.events[50].number, 49);
		ended();
	}
}
END_TEST

START_TEST(a_long_message_of_a_peer_is_taken_and_its_link_stays)
{
	connected();
	peer_sends(1, 10u << 20);
	peer_sends(2, 10);
	turn(4000, false);
	ck_assert_uint_eq(t.count, 3);
	ck_assert_uint_eq(t.events[1].text_len, 10u << 20);
	ck_assert_uint_eq(t.events[2].number, 2);
	ended();
}
END_TEST

START_TEST(an_unknown_node_that_does_not_read_loses_its_link_beyond_a_limit)
{
	static struct bus_msg ping = {.head = {.type = BUS_PING}};
	connected();
	t.known = false;
	size_t len = bus_encoded_len(&ping);
	for (size_t queued = 0; queued <= BUS_QUEUE_UNKNOWN_MAX; queued += len)
		send_heartbeat();
	ck_assert_uint_eq(bus_counters(t.bus)->ended[BUS_END_QUEUE], 0);
	send_heartbeat();
	ck_assert_uint_eq(bus_counters(t.bus)->ended[BUS_END_QUEUE], 1);
	ck_assert_uint_eq(bus_counters(t.bus)->frames_sent, BUS_QUEUE_UNKNOWN_MAX / len + 1);
	turn(1, false);
	ck_assert_int_eq(t.events[t.count - 1].kind, CLUSTER_LINK_DOWN);
	ended();
}
END_TEST

START_TEST(a_known_node_keeps_its_link_beyond_that_limit)
{
	connected();
	for (unsigned n = 0; n < 1000; n++)
		send_heartbeat();
	turn(1000, true);
	ck_assert_uint_eq(t.received_len, 1000 * BUS_HEAD_SIZE);
	ended();
}
END_TEST

static void *
refuse(struct allocator *a, size_t size)
{
	(void)a;
	(void)size;
	return NULL;
}

START_TEST(a_failed_allocation_is_counted)
{
	connected();
	send_heartbeat();
	allocator.alloc = refuse;
	ck_assert(!publish(0, 10, true));
	ck_assert_uint_eq(bus_counters(t.bus)->messages_dropped, 1);
	send_heartbeat();
	ck_assert_uint_eq(bus_counters(t.bus)->ended[BUS_END_NO_MBUF], 1);
	ended();
}
END_TEST

/* The bytes are not there, so they must not be read. */
START_TEST(a_message_too_long_for_the_bus_is_not_copied)
{
	static const size_t halves[] = {BUS_MESSAGE_MAX / 2, (size_t)1 << 31, UINT32_MAX};
	static struct bus_msg msg = {.head.type = BUS_PUBLISH};
	static struct outboxes all;
	allocator_init_libc(&allocator);
	outboxes_init(&all, &allocator);
	for (size_t i = 0; i < sizeof(halves) / sizeof(halves[0]); i++) {
		msg.publish.channel = msg.publish.text = (struct span){NULL, halves[i]};
		ck_assert_ptr_null(publication_create(&all, &msg));
	}
}
END_TEST

/* The peer connects to us. */
static void
called(unsigned times)
{
	for (unsigned i = 0; i < times; i++)
		ck_assert_ptr_nonnull(
			stack_connect(t.peers, address_from_ipv4(OURS), PORT, NULL, t.now_us));
	turn(10, true);
}

START_TEST(half_of_the_places_are_for_peers_that_connect_and_known_ones_stay)
{
	const struct bus_counters *counters;
	connected();
	counters = bus_counters(t.bus);
	called(2 * NODES);
	ck_assert_uint_eq(counters->accepted, 2 * NODES);
	ck_assert_uint_eq(counters->refused_full, 0);
	called(1);
	ck_assert_uint_eq(counters->refused_full, 1);
	ck_assert_uint_eq(counters->ended[BUS_END_EVICTED], 0);
	t.known = false;
	called(1); /* is refused, but an unknown node gives its place to the next one */
	ck_assert_uint_eq(counters->refused_full, 2);
	ck_assert_uint_eq(counters->ended[BUS_END_EVICTED], 1);
	called(1);
	ck_assert_uint_eq(counters->accepted, 2 * NODES + 1);
	ended();
}
END_TEST

START_TEST(bytes_that_are_no_frame_end_their_link)
{
	uint8_t *at, *end;
	connected();
	ck_assert(conn_room(t.conn, 100, &at, &end));
	memset(at, 'x', 100);
	conn_commit(t.conn, at + 100);
	turn(5, false);
	ck_assert_uint_eq(bus_counters(t.bus)->ended[BUS_END_FRAMING], 1);
	ck_assert_int_eq(t.events[t.count - 1].kind, CLUSTER_LINK_DOWN);
	ended();
}
END_TEST

START_TEST(a_heartbeat_that_finds_no_mbuf_is_sent_later)
{
	static struct rte_mbuf *taken[MBUFS];
	unsigned count = 0;
	connected();
	while (count < MBUFS && (taken[count] = rte_pktmbuf_alloc(pool)) != NULL)
		count++;
	send_heartbeat();
	turn(100, true);
	ck_assert_uint_eq(t.received_len, 0);
	rte_pktmbuf_free_bulk(taken, count);
	turn(100, true);
	ck_assert_uint_eq(t.received_len, BUS_HEAD_SIZE);
	ck_assert_uint_eq(t.count, 1);
	ended();
}
END_TEST

/* How links end that were never open. */
START_TEST(a_link_that_finds_nobody_is_reported_down)
{
	connected();
	const struct bus_counters *counters = bus_counters(t.bus);
	bus_connect(t.bus, 4, "10.77.0.2", PORT + 1, t.now_us); /* RST */
	turn(5, true);
	ck_assert_uint_eq(counters->ended[BUS_END_PEER], 1);
	bus_connect(t.bus, 6, "nobody", PORT, t.now_us);
	turn(1, true);
	ck_assert_uint_eq(counters->ended[BUS_END_NO_ROUTE], 1);
	ck_assert_uint_eq(t.count, 3);
	ck_assert_int_eq(t.events[2].kind, CLUSTER_LINK_DOWN);
	ended();
}
END_TEST

START_TEST(incomplete_frames_have_a_limit_for_peers_and_one_for_strangers)
{
	ck_assert(bus_may_collect(BUS_COLLECT_FIRST + 1, BUS_COLLECT_UNKNOWN_MAX, false));
	ck_assert(!bus_may_collect(BUS_COLLECT_FIRST + 1, BUS_COLLECT_UNKNOWN_MAX + 1, false));
	ck_assert(bus_may_collect(BUS_COLLECT_FIRST + 1, BUS_COLLECT_MAX, true));
	ck_assert(!bus_may_collect(BUS_COLLECT_FIRST + 1, BUS_COLLECT_MAX + 1, true));
	ck_assert(bus_may_collect(BUS_COLLECT_FIRST, BUS_COLLECT_MAX + 1, false));
}
END_TEST

START_TEST(a_frame_that_the_gate_refuses_ends_its_link_unseen)
{
	static const enum bus_end ends[] = {
		[GATE_REFUSED] = BUS_END_REFUSED, [GATE_FAILED] = BUS_END_BAD_START};
	for (enum gate_verdict verdict = GATE_REFUSED; verdict <= GATE_FAILED; verdict++) {
		connected();
		t.verdict = verdict;
		peer_sends_frame(&(struct bus_msg){.head.type = BUS_PING});
		turn(10, true);
		ck_assert_uint_eq(t.count, 2);
		ck_assert_int_eq(t.events[1].kind, CLUSTER_LINK_DOWN);
		ck_assert_uint_eq(bus_counters(t.bus)->ended[ends[verdict]], 1);
		ended();
	}
}
END_TEST

START_TEST(a_link_that_waits_for_the_gate_is_read_without_a_further_event)
{
	connected();
	t.gate_waits = true;
	peer_sends_frame(&(struct bus_msg){.head.type = BUS_PING});
	turn(10, true);
	ck_assert(t.count == 1 && bus_has_work(t.bus));
	t.gate_waits = false;
	bus_ready(t.bus, t.now_us);
	ck_assert(t.count == 2 && t.events[1].kind == CLUSTER_MESSAGE && !bus_has_work(t.bus));
	ended();
}
END_TEST

START_TEST(info_counts_a_frame_that_cannot_wait_for_the_disk)
{
	static const struct bus_msg vote = {.head.type = BUS_AUTH_ACK};
	static struct effects effects;
	static struct repl_facts facts;
	static char info[16384];
	connected();
	struct cluster_node node = {
		.of.facts = &facts, .cluster = empty_cluster(), .effects = &effects, .bus = t.bus};
	deferred_effects_init(&node.deferred, &allocator);
	effects.count = 1;
	effects.list[0] = (struct effect){.kind = EFFECT_SEND, .after = 1, .msg = &vote};
	for (size_t i = 0; i < DEFERRED_BYTES_MAX / bus_encoded_len(&vote) + 1; i++)
		effects_run(&node);
	cluster_node_info(&node, &(struct text){.at = info, .size = sizeof(info)});
	ck_assert_ptr_nonnull(strstr(info, "cluster_frames_not_held:1\r\n"));
	deferred_effects_close(&node.deferred);
	ended();
}
END_TEST

START_TEST(info_counts_each_reason_of_a_refusal_and_keeps_their_sums)
{
	static const struct effect traces[] = {
		{.trace = TRACE_MESSAGE_REFUSED, .number = MESSAGE_FAIL_MYSELF},
		{.trace = TRACE_MESSAGE_REFUSED, .number = MESSAGE_FAIL_ALREADY},
		{.trace = TRACE_MESSAGE_REFUSED, .number = MESSAGE_MFSTART_NOT_A_PRIMARY},
		{.trace = TRACE_ELECTION_REFUSED, .number = ELECTION_DATA_TOO_OLD},
		{.trace = TRACE_VOTE_IGNORED, .number = VOTE_REPEATED},
		{.trace = TRACE_QUICK_ENDED, .number = QUICK_BEHIND},
		{.trace = TRACE_DETECTOR_REFUSED, .number = DETECTOR_STALE},
	};
	static const char *const lines[] = {
		"cluster_refused_fail_myself:1\r",
		"cluster_refused_fail_refused:2\r",
		"cluster_refused_update_refused:0\r",
		"cluster_refused_mfstart_not_a_primary:1\r",
		"cluster_refused_mfstart_refused:1\r",
		"cluster_message_refused:3\r",
		"cluster_election_refused_data_too_old:1\r",
		"cluster_vote_ignored_repeated:1\r",
		"cluster_quick_ended_behind:1\r",
		"cluster_detector_refused_stale:1\r",
	};
	static char info[16384];
	connected();
	struct cluster_node node = {.bus = t.bus};
	for (size_t i = 0; i < sizeof(traces) / sizeof(traces[0]); i++)
		effects_count_trace(&node.counters, &traces[i]);
	cluster_node_info(&node, &(struct text){.at = info, .size = sizeof(info)});
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_msg(strstr(info, lines[i]) != NULL, "%s", lines[i]);
	ended();
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES(
		"bus", messages_of_one_turn_all_arrive_in_order, a_burst_goes_on_only_after_a_pong,
		a_heartbeat_goes_ahead_of_messages_that_wait,
		messages_for_a_peer_that_takes_nothing_get_half_of_the_memory,
		waiting_messages_hold_no_mbuf_and_no_header_and_end_with_their_link,
		a_full_inbox_pauses_a_link_until_there_is_room_or_it_ends,
		a_known_node_keeps_its_link_beyond_that_limit, a_failed_allocation_is_counted,
		a_message_too_long_for_the_bus_is_not_copied,
		publishers_wait_for_our_own_turns_but_not_for_a_silent_peer,
		what_arrived_is_reported_before_the_end_of_its_link,
		a_long_message_of_a_peer_is_taken_and_its_link_stays,
		an_unknown_node_that_does_not_read_loses_its_link_beyond_a_limit,
		half_of_the_places_are_for_peers_that_connect_and_known_ones_stay,
		bytes_that_are_no_frame_end_their_link,
		a_heartbeat_that_finds_no_mbuf_is_sent_later,
		a_link_that_finds_nobody_is_reported_down,
		incomplete_frames_have_a_limit_for_peers_and_one_for_strangers,
		a_frame_that_the_gate_refuses_ends_its_link_unseen,
		a_link_that_waits_for_the_gate_is_read_without_a_further_event,
		info_counts_a_frame_that_cannot_wait_for_the_disk,
		info_counts_each_reason_of_a_refusal_and_keeps_their_sums);
}
