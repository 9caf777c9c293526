/* tests/unit/cluster/test_handshake.c - strangers, addresses, FORGET and RESET
 * (RULES.md "Identity" to "Own address", "Address changes", "Forgetting a node", "Resetting a node"
 * and "Joining"). */
#include "tests/unit/runner.h"

#include "cluster/membership/forget.h"
#include "cluster/membership/handshake.h"
#include "cluster/membership/link.h"
#include "tests/unit/cluster/node_fixture_ask.h"

static struct bus_head *
stranger(struct node_fixture *h, enum bus_type type, char letter)
{
	h->msg = (struct bus_msg){.head = {.type = (uint16_t)type,
					   .port = 7000,
					   .cport = 17000,
					   .sender = node_fixture_id(letter)}};
	memcpy(h->msg.head.my_ip, "10.0.2.2", 9);
	h->msg.ping.gossip = h->gossip;
	return &h->msg.head;
}

/* A node in handshake whose link is up: its index. */
static uint32_t
call(struct node_fixture *h)
{
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
	node_fixture_tick(h, 100);
	uint32_t node = node_fixture_find(h, EFFECT_CONNECT, 0)->node;
	node_fixture_step(
		h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = h->c->nodes[node].out});
	return node;
}

START_TEST(meet_is_refused_for_a_reason)
{
	struct node_fixture *h = node_fixture_new();
	ck_assert_int_eq(handshake_start(h->c, "", 7000, 17000), MEET_BAD_ADDRESS);
	ck_assert_int_eq(handshake_start(h->c, NULL, 7000, 17000), MEET_BAD_ADDRESS);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 0, 17000), MEET_BAD_ADDRESS);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 0), MEET_BAD_ADDRESS);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_IN_PROGRESS);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7001, 17000), MEET_STARTED);
	while (h->c->node_count < HAND_NODES)
		node_fixture_add(h, (char)h->c->node_count, NODE_PRIMARY);
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.3", 7000, 17000), MEET_FULL);
	node_fixture_free(h);
}
END_TEST

START_TEST(the_first_frame_is_meet_and_the_first_answer_names_the_node)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t node = call(h);
	ck_assert_uint_eq(node_fixture_sent(h, BUS_MEET)->link, h->c->nodes[node].out);
	ck_assert(node_fixture_flagged(h, node, NODE_HANDSHAKE));
	stranger(h, BUS_PONG, 'x');
	node_fixture_receive(h, h->c->nodes[node].out);
	struct node_id x = node_fixture_id('x');
	ck_assert_uint_eq(view_find(h->c, &x), node);
	ck_assert_uint_eq(h->c->nodes[node].flags, NODE_PRIMARY);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_NODE_ADDED)->node, node);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_PERSIST), 1);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_handshake_does_not_expire_while_we_are_silent)
{
	struct node_fixture *h = node_fixture_new();
	h->facts.data_alive = false;
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
	node_fixture_tick(h, 1);
	node_fixture_step(
		h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = h->c->nodes[1].out});
	node_fixture_tick(h, 3 * HAND_T);
	ck_assert_ptr_null(node_fixture_sent(h, BUS_MEET));
	h->facts.data_alive = true;
	node_fixture_tick(h, HAND_T);
	ck_assert_ptr_nonnull(node_fixture_sent(h, BUS_MEET));
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(h->c->node_count, 1);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_late_link_gets_the_whole_time)
{
	struct node_fixture *h = node_fixture_new();
	ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
	node_fixture_tick(h, HAND_T - 1);
	node_fixture_step(
		h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = h->c->nodes[1].out});
	node_fixture_tick(h, 1);
	node_fixture_tick(h, HAND_T);
	ck_assert_uint_eq(h->c->node_count, 2);
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(h->c->node_count, 1);
	node_fixture_free(h);
}
END_TEST

START_TEST(meet_outlasts_two_lost_syns)
{
	static const struct {
		enum cluster_event_kind after_third_syn;
		uint32_t node_count;
	} cases[] = {{CLUSTER_LINK_UP, 2}, {CLUSTER_LINK_DOWN, 1}, {CLUSTER_TICK, 1}};
	for (size_t i = 0; i < 3; i++) {
		struct node_fixture *h = node_fixture_new();
		ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
		node_fixture_tick(h, 100);
		node_fixture_tick(h, 3000);
		ck_assert_uint_eq(h->c->node_count, 2);
		node_fixture_step(h, &(struct cluster_event){.kind = cases[i].after_third_syn,
							     .link = h->c->nodes[1].out});
		node_fixture_tick(h, 500);
		ck_assert_uint_eq(h->c->node_count, cases[i].node_count);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_handshake_ends_in_time)
{
	static const struct {
		uint64_t timeout_ms, limit_ms;
	} cases[] = {
		{500, 1000},
		{1000, 1000},
		{3000, 3000},
	};
	for (size_t i = 0; i < 3; i++) {
		struct node_fixture *h = node_fixture_new();
		h->c->config.node_timeout_ms = cases[i].timeout_ms;
		ck_assert_uint_eq(link_handshake_timeout_ms(h->c), cases[i].limit_ms);
		ck_assert_int_eq(handshake_start(h->c, "10.0.2.2", 7000, 17000), MEET_STARTED);
		node_fixture_tick(h, cases[i].limit_ms);
		ck_assert_uint_eq(h->c->node_count, 2);
		node_fixture_tick(h, 1);
		ck_assert_uint_eq(h->c->node_count, 1);
		/* It was being called. */
		ck_assert_ptr_nonnull(node_fixture_find(h, EFFECT_CLOSE, 0));
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(whom_we_know_already_is_not_added_twice)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t x = node_fixture_add(h, 'x', NODE_PRIMARY);
	bus_link old = h->c->nodes[x].out;
	uint32_t temporary = call(h);
	stranger(h, BUS_PONG, 'x');
	node_fixture_receive(h, h->c->nodes[temporary].out);
	ck_assert_uint_eq(h->c->node_count, 2);
	ck_assert_str_eq(h->c->nodes[x].ip, "10.0.2.2"); /* it has moved */
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_ADDRESS_CHANGED));
	ck_assert_uint_eq(node_fixture_find(h, EFFECT_CLOSE, 0)->link, old);
	node_fixture_free(h);
}
END_TEST

/* CLUSTER NODES shows the random name that a handshake has until the other
 * node's answer; a frame may claim it. */
START_TEST(an_answer_in_the_name_of_a_handshake_ends_that_handshake)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t temporary = call(h);
	stranger(h, BUS_PONG, 'x');
	h->msg.head.sender = h->c->nodes[temporary].id;
	node_fixture_receive(h, h->c->nodes[temporary].out);
	ck_assert_uint_eq(h->c->node_count, 1);
	node_fixture_free(h);
}
END_TEST

START_TEST(we_do_not_meet_ourselves)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t temporary = call(h);
	stranger(h, BUS_MEET, 'm');
	node_fixture_receive(h, 999);
	ck_assert_ptr_nonnull(node_fixture_sent(h, BUS_PONG));
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_FROM_MYSELF);
	stranger(h, BUS_PONG, 'm');
	node_fixture_receive(h, h->c->nodes[temporary].out);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_FROM_MYSELF);
	ck_assert_uint_eq(h->c->node_count, 1);
	ck_assert_str_eq(h->c->nodes[0].ip, "10.0.0.1");
	node_fixture_free(h);
}
END_TEST

START_TEST(only_meet_makes_a_stranger_known)
{
	struct node_fixture *h = node_fixture_new();
	stranger(h, BUS_PING, 'x')->current_epoch = 1000;
	h->gossip[0] = (struct bus_gossip){
		.id = node_fixture_id('y'), .ip = "10.0.2.3", .port = 1, .cport = 2};
	h->msg.ping.gossip_count = 1;
	node_fixture_receive(h, 999);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_UNKNOWN_SENDER);
	ck_assert_uint_eq(node_fixture_sent(h, BUS_PONG)->link, 999); /* answered all the same */
	ck_assert_uint_eq(h->c->node_count, 1);
	ck_assert_uint_eq(h->c->live.current_epoch, 0);
	stranger(h, BUS_MEET, 'x');
	node_fixture_receive(h, 999);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_TAKEN);
	ck_assert_ptr_nonnull(node_fixture_sent(h, BUS_PONG));
	ck_assert_uint_eq(h->c->node_count, 2);
	ck_assert(node_fixture_flagged(h, 1, NODE_HANDSHAKE) &&
		  !node_fixture_flagged(h, 1, NODE_MEET));
	ck_assert_str_eq(h->c->nodes[1].ip, "10.0.2.2");
	struct node_id x = node_fixture_id('x');
	ck_assert_uint_eq(view_find(h->c, &x),
			  NODE_NONE); /* its name is believed when it answers us */
	node_fixture_receive(h, 999);
	ck_assert_uint_eq(h->c->node_count, 2);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_set_meets_a_new_node_but_no_other_cluster)
{
	struct node_fixture *h = node_fixture_new();
	h->c->config.is_replica_set = true;
	struct bus_head *of_another_set = stranger(h, BUS_MEET, 'x');
	of_another_set->message_flags = BUS_REPLICA_SET;
	memset(&of_another_set->slots, 0xff, sizeof(of_another_set->slots));
	node_fixture_receive(h, 999);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_UNKNOWN_SENDER);
	/* Gossip is a sample, so a node of a cluster may name nobody. */
	for (uint16_t named = 0; named <= 1; named++) {
		stranger(h, BUS_MEET, 'x');
		h->gossip[0] = (struct bus_gossip){
			.id = node_fixture_id('y'), .ip = "10.0.2.3", .port = 1, .cport = 2};
		h->msg.ping.gossip_count = named;
		node_fixture_receive(h, 999);
		ck_assert_int_eq(node_fixture_refused(h), MESSAGE_UNKNOWN_SENDER);
		ck_assert_uint_eq(h->c->node_count, 1);
	}
	stranger(h, BUS_MEET, 'x')->message_flags = BUS_REPLICA_SET;
	node_fixture_receive(h, 999);
	ck_assert_uint_eq(h->c->node_count, 2);
	node_fixture_free(h);
}
END_TEST

START_TEST(who_does_not_know_its_address_is_where_its_frames_come_from)
{
	struct node_fixture *h = node_fixture_new();
	memset(stranger(h, BUS_MEET, 'x')->my_ip, 0, BUS_IP_LEN);
	node_fixture_receive(h, 999);
	ck_assert_str_eq(h->c->nodes[1].ip, "10.0.0.9");
	node_fixture_free(h);
}
END_TEST

START_TEST(an_address_follows_what_its_node_says_on_its_own_link)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t x = node_fixture_add(h, 'x', NODE_PRIMARY);
	node_fixture_replica(h, 'm', x);
	node_fixture_settle(h);
	static const struct {
		const char *ip;
		uint16_t port, pport, cport;
		bool changed;
	} cases[] = {
		{"10.0.1.x", 7000, 0, 17000, false}, {"10.0.1.9", 7000, 0, 17000, true},
		{"10.0.1.9", 7001, 0, 17000, true},  {"10.0.1.9", 7001, 1, 17000, true},
		{"10.0.1.9", 7001, 1, 17001, true},  {"10.0.1.9", 7001, 1, 17001, false},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bus_head *head = node_fixture_frame(h, BUS_PING, x);
		memcpy(head->my_ip, cases[i].ip, strlen(cases[i].ip) + 1);
		head->port = cases[i].port;
		head->pport = cases[i].pport;
		head->cport = cases[i].cport;
		node_fixture_deliver(h, x);
		ck_assert((node_fixture_traced(h, TRACE_ADDRESS_CHANGED) != NULL) ==
			  cases[i].changed);
		ck_assert((node_fixture_find(h, EFFECT_ROLE, 0) != NULL) ==
			  cases[i].changed); /* our primary */
	}
	/* On our link it answers from wherever we called. */
	node_fixture_tick(h, 1000);
	node_fixture_step(
		h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = h->c->nodes[x].out});
	node_fixture_frame(h, BUS_PING, x)->port = 9999;
	node_fixture_receive(h, h->c->nodes[x].out);
	ck_assert_uint_eq(h->c->nodes[x].port, 7001);
	node_fixture_free(h);
}
END_TEST

START_TEST(another_id_behind_an_address_makes_it_unknown)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t x = node_fixture_add(h, 'x', NODE_PRIMARY);
	bus_link link = h->c->nodes[x].out;
	stranger(h, BUS_PONG, 'y');
	node_fixture_receive(h, link);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_WRONG_ID);
	ck_assert(node_fixture_flagged(h, x, NODE_NOADDR));
	ck_assert_str_eq(h->c->nodes[x].ip, "");
	ck_assert_uint_eq(h->c->nodes[x].port, 0);
	ck_assert_uint_eq(node_fixture_find(h, EFFECT_CLOSE, 0)->link, link);
	node_fixture_tick(h, 5000);
	ck_assert_ptr_null(node_fixture_find(h, EFFECT_CONNECT, 0));
	/* And suspect: nobody will reach it. */
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_PFAIL));
	/* Its own PING brings it back. */
	node_fixture_frame(h, BUS_PING, x);
	memcpy(h->msg.head.my_ip, "10.0.2.5", 9);
	h->msg.head.port = 7000;
	h->msg.head.cport = 17000;
	node_fixture_deliver(h, x);
	ck_assert(!node_fixture_flagged(h, x, NODE_NOADDR));
	node_fixture_free(h);
}
END_TEST

START_TEST(our_own_address_is_learned_where_nobody_told_it)
{
	struct node_fixture *h = node_fixture_new();
	memset(h->c->config.ip, 0, BUS_IP_LEN);
	memset(h->c->nodes[0].ip, 0, BUS_IP_LEN);
	uint32_t x = node_fixture_add(h, 'x', NODE_PRIMARY);
	node_fixture_frame(h, BUS_PING, x);
	struct cluster_event event = {.kind = CLUSTER_MESSAGE,
				      .link = h->c->nodes[x].in,
				      .msg = &h->msg,
				      .own_ip = "10.0.0.7"};
	node_fixture_step(h, &event);
	ck_assert_str_eq(h->c->nodes[0].ip, "10.0.0.7");
	ck_assert_uint_eq(node_fixture_sent(h, BUS_PONG)->msg->head.my_ip[0],
			  0); /* not announced: peers see where we are */
	event.own_ip = "10.0.0.8";
	node_fixture_step(h, &event);
	ck_assert_str_eq(h->c->nodes[0].ip, "10.0.0.7");
	h->msg.head.type = BUS_MEET; /* MEET is believed anew */
	node_fixture_step(h, &event);
	ck_assert_str_eq(h->c->nodes[0].ip, "10.0.0.8");
	memcpy(h->c->config.ip, "10.0.0.1", 9);
	node_fixture_step(h, &event);
	ck_assert_str_eq(h->c->nodes[0].ip, "10.0.0.1");
	node_fixture_free(h);
}
END_TEST

START_TEST(forget_is_refused_for_a_reason)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9), r = node_fixture_replica(h, 'r', b);
	node_fixture_replica(h, 'm', b);
	node_fixture_settle(h);
	static const struct {
		char id;
		enum forget_refusal refusal;
	} cases[] = {
		{'z', FORGET_UNKNOWN}, {'m', FORGET_MYSELF},  {'b', FORGET_MY_PRIMARY},
		{'r', FORGET_DONE},    {'r', FORGET_ALREADY},
	};
	step_begin(h->c, &h->facts, h->out);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct node_id id = node_fixture_id(cases[i].id);
		ck_assert_int_eq(forget_node(h->c, &id, 60000, h->out), cases[i].refusal);
	}
	step_end(h->c, h->out);
	cluster_check(h->c);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_NODE_REMOVED)->node, r);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_CLOSE), 2);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_forgotten_primary_leaves_nothing_behind)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	uint32_t b = node_fixture_primary(h, 'b', 10, 19), c = node_fixture_primary(h, 'c', 20, 29),
		 r = node_fixture_replica(h, 'r', b);
	node_fixture_settle(h);
	view_set_importing(h->c, 10, b);
	view_set_migrating(h->c, 5, b);
	step_begin(h->c, &h->facts, h->out);
	failure_report(h->c, c, b, h->out);
	failure_report(h->c, b, c, h->out);
	struct node_id id = node_fixture_id('b');
	forget_node(h->c, &id, 60000, h->out);
	step_end(h->c, h->out);
	cluster_check(h->c);
	ck_assert_uint_eq(h->c->owner[10], NODE_NONE);
	ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
	ck_assert_uint_eq(h->c->migrating_to[5], NODE_NONE);
	ck_assert_uint_eq(h->c->nodes[r].primary, NODE_NONE);
	ck_assert_uint_eq(failure_report_count(h->c, c), 0);
	/* Its place is taken by the next to come. */
	ck_assert_uint_eq(node_fixture_add(h, 'd', NODE_PRIMARY), b);
	cluster_check(h->c);
	node_fixture_free(h);
}
END_TEST

START_TEST(the_blacklist_gives_the_place_of_the_oldest)
{
	struct node_fixture *h = node_fixture_new();
	step_begin(h->c, &h->facts, h->out);
	for (unsigned i = 0; i <= VIEW_BLACKLIST_MAX; i++) {
		struct node_id id = node_fixture_id('q');
		id.bytes[0] = (uint8_t)('0' + i / 26);
		id.bytes[1] = (uint8_t)('a' + i % 26);
		ck_assert_uint_ne(view_add(h->c, &id, NODE_PRIMARY), NODE_NONE);
		ck_assert_int_eq(forget_node(h->c, &id, 60000 + i, h->out), FORGET_DONE);
		ck_assert(forget_is_banned(h->c, &id));
	}
	step_end(h->c, h->out);
	struct node_id first = node_fixture_id('q');
	first.bytes[0] = '0';
	first.bytes[1] = 'a';
	ck_assert(!forget_is_banned(h->c, &first));
	first.bytes[1] = 'b';
	ck_assert(forget_is_banned(h->c, &first));
	node_fixture_free(h);
}
END_TEST

START_TEST(reset_soft_keeps_the_name_and_hard_does_not)
{
	for (unsigned hard = 0; hard < 2; hard++) {
		struct node_fixture *h = node_fixture_new();
		uint32_t b = node_fixture_primary(h, 'b', 0, 9);
		node_fixture_add(h, 'c', NODE_PRIMARY);
		node_fixture_replica(h, 'm', b);
		node_fixture_settle(h);
		h->c->live.last_vote_epoch = 7;
		uint64_t epoch = h->c->live.current_epoch;
		h->keys[3] = 1;
		step_begin(h->c, &h->facts, h->out);
		ck_assert_int_eq(reset_node(h->c, hard == 1, h->out), RESET_DONE);
		step_end(h->c, h->out);
		cluster_check(h->c);
		ck_assert_uint_eq(h->c->node_count, 1);
		ck_assert(node_is_primary(&h->c->nodes[0]));
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_DROP_ALL), 1);
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_CLOSE), 4);
		ck_assert_uint_eq(node_fixture_find(h, EFFECT_ROLE, 0)->node, NODE_NONE);
		struct node_id m = node_fixture_id('m');
		ck_assert((view_find(h->c, &m) == 0) == (hard == 0));
		ck_assert_uint_eq(h->c->live.current_epoch, hard ? 0 : epoch);
		ck_assert_uint_eq(h->c->live.last_vote_epoch, hard ? 0 : 7);
		node_fixture_saved(h);
		ck_assert_uint_eq(h->c->durable.current_epoch, hard ? 0 : epoch);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_primary_with_keys_is_not_reset)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	h->keys[3] = 1;
	step_begin(h->c, &h->facts, h->out);
	ck_assert_int_eq(reset_node(h->c, false, h->out), RESET_HAS_KEYS);
	h->keys[3] = 0;
	ck_assert_int_eq(reset_node(h->c, false, h->out), RESET_DONE);
	step_end(h->c, h->out);
	ck_assert_uint_eq(h->c->owned_count, 0);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_DROP_ALL), 0);
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"handshake", meet_is_refused_for_a_reason,
		the_first_frame_is_meet_and_the_first_answer_names_the_node,
		a_handshake_ends_in_time, a_late_link_gets_the_whole_time,
		meet_outlasts_two_lost_syns, a_handshake_does_not_expire_while_we_are_silent,
		an_answer_in_the_name_of_a_handshake_ends_that_handshake,
		whom_we_know_already_is_not_added_twice, we_do_not_meet_ourselves,
		only_meet_makes_a_stranger_known, a_set_meets_a_new_node_but_no_other_cluster,
		who_does_not_know_its_address_is_where_its_frames_come_from,
		an_address_follows_what_its_node_says_on_its_own_link,
		another_id_behind_an_address_makes_it_unknown,
		our_own_address_is_learned_where_nobody_told_it, forget_is_refused_for_a_reason,
		a_forgotten_primary_leaves_nothing_behind,
		the_blacklist_gives_the_place_of_the_oldest,
		reset_soft_keeps_the_name_and_hard_does_not, a_primary_with_keys_is_not_reset);
}
