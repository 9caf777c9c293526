/* tests/unit/cluster/test_link.c - connections and the cadence of heartbeats (RULES.md
 * "Two links per peer" to "Reconnect"). */
#include "tests/unit/runner.h"

#include "cluster/membership/link.h"
#include "tests/unit/cluster/node_fixture_ask.h"

struct pair {
	struct node_fixture *h;
	uint32_t b;
	struct node *n;
};

static struct pair
pair_new(void)
{
	struct pair p = {.h = node_fixture_new()};
	p.b = node_fixture_add(p.h, 'b', NODE_PRIMARY);
	p.n = &p.h->c->nodes[p.b];
	node_fixture_settle(p.h);
	p.h->c->random_ping_at_ms = UINT64_MAX;
	return p;
}

START_TEST(a_missing_link_is_opened_and_greeted)
{
	struct pair p = pair_new();
	view_set_out(p.h->c, p.b, 0);
	node_fixture_tick(p.h, 100);
	const struct effect *connect = node_fixture_find(p.h, EFFECT_CONNECT, 0);
	ck_assert_uint_eq(connect->node, p.b);
	ck_assert_uint_eq(connect->link & 1, 0);
	ck_assert_uint_eq(p.n->out, connect->link);
	ck_assert_ptr_null(node_fixture_sent(p.h, BUS_PING));
	node_fixture_step(p.h, &(struct cluster_event){.kind = CLUSTER_LINK_UP,
						       .link = p.n->out,
						       .ip = "10.0.0.1"});
	ck_assert_uint_eq(node_fixture_sent(p.h, BUS_PING)->link, p.n->out);
	ck_assert_uint_eq(p.n->ping_sent_ms, p.h->facts.now_ms);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_peer_whose_new_role_seems_old_is_asked_again)
{
	for (unsigned was_replica = 0; was_replica < 2; was_replica++) {
		struct pair p = pair_new();
		uint32_t primary = node_fixture_primary(p.h, 'c', 0, 9);
		struct bus_head *head = node_fixture_frame(p.h, BUS_PING, p.b);
		if (was_replica)
			view_set_role(p.h->c, p.b, true, primary);
		else
			head->replica_of = node_fixture_id('c');
		node_fixture_deliver(p.h, p.b);
		ck_assert(node_is_primary(p.n));
		node_fixture_tick(p.h, 100);
		ck_assert_uint_eq(p.n->ping_sent_ms, p.h->facts.now_ms);
		node_fixture_free(p.h);
	}
}
END_TEST

START_TEST(a_failed_call_is_silence_and_is_repeated_in_time)
{
	struct pair p = pair_new();
	view_set_out(p.h->c, p.b, 0);
	node_fixture_tick(p.h, 100);
	bus_link first = p.n->out;
	node_fixture_step(p.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN, .link = first});
	ck_assert_uint_eq(p.n->out, 0);
	ck_assert_uint_eq(p.n->ping_sent_ms, p.h->facts.now_ms);
	node_fixture_tick(p.h, 99);
	ck_assert_ptr_null(node_fixture_find(p.h, EFFECT_CONNECT, 0));
	node_fixture_tick(p.h, 1);
	/* Never used twice. */
	ck_assert_uint_gt(node_fixture_find(p.h, EFFECT_CONNECT, 0)->link, first);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_refused_call_is_repeated_within_the_shard_timeout)
{
	struct pair p = pair_new();
	p.h->c->config.node_timeout_ms = 15000;
	p.h->c->config.shard_timeout_ms = 1200;
	view_set_out(p.h->c, p.b, 0);
	node_fixture_tick(p.h, 100);
	node_fixture_step(p.h,
			  &(struct cluster_event){.kind = CLUSTER_LINK_DOWN, .link = p.n->out});
	ck_assert_uint_eq(p.n->connect_at_ms, p.h->facts.now_ms + 200);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_call_that_hangs_ends_although_the_peer_is_heard)
{
	struct pair p = pair_new();
	view_set_out(p.h->c, p.b, 0);
	node_fixture_tick(p.h, 100);
	bus_link hanging = p.n->out;
	p.n->out_created_ms = p.h->facts.now_ms - HAND_T;
	p.n->ping_sent_ms = p.n->data_received_ms = p.h->facts.now_ms;
	node_fixture_tick(p.h, 100);
	ck_assert_uint_ne(p.n->out, hanging);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_link_that_ends_leaves_its_ping_waiting)
{
	struct pair p = pair_new();
	p.n->ping_sent_ms = 12345;
	node_fixture_step(p.h,
			  &(struct cluster_event){.kind = CLUSTER_LINK_DOWN, .link = p.n->out});
	node_fixture_tick(p.h, 100);
	node_fixture_step(p.h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = p.n->out});
	ck_assert_uint_eq(p.n->ping_sent_ms, 12345); /* link.h "Silence outlives a link" */
	ck_assert_ptr_nonnull(node_fixture_sent(p.h, BUS_PING));
	node_fixture_free(p.h);
}
END_TEST

START_TEST(events_of_forgotten_links_change_nothing)
{
	struct pair p = pair_new();
	bus_link out = p.n->out, in = p.n->in;
	static const bus_link unknown[] = {2, 4096, 99999, UINT64_MAX, UINT64_MAX - 1};
	for (size_t i = 0; i < sizeof(unknown) / sizeof(unknown[0]); i++) {
		node_fixture_step(p.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN,
							       .link = unknown[i]});
		node_fixture_step(
			p.h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = unknown[i]});
		ck_assert_uint_eq(node_fixture_find(p.h, EFFECT_CLOSE, 0)->link, unknown[i]);
	}
	ck_assert(p.n->out == out && p.n->in == in);
	node_fixture_frame(p.h, BUS_PONG, p.b);
	node_fixture_receive(p.h, out + 2 * 8192 * 2);
	ck_assert_int_eq(node_fixture_refused(p.h), MESSAGE_LINK_FORGOTTEN);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(the_first_frame_binds_a_link_and_a_second_replaces_it)
{
	struct pair p = pair_new();
	bus_link old = p.n->in;
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_receive(p.h, 777);
	ck_assert_uint_eq(p.n->in, 777);
	ck_assert_uint_eq(node_fixture_find(p.h, EFFECT_CLOSE, 0)->link, old);
	/* A link stays whose it is, whoever else is named on it. */
	uint32_t c = node_fixture_add(p.h, 'c', NODE_PRIMARY);
	node_fixture_frame(p.h, BUS_PING, c);
	node_fixture_receive(p.h, 777);
	ck_assert_uint_eq(p.n->in, 777);
	node_fixture_step(p.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN, .link = 777});
	ck_assert_uint_eq(p.n->in, 0);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(who_calls_again_is_called_at_once)
{
	struct pair p = pair_new();
	node_fixture_step(p.h,
			  &(struct cluster_event){.kind = CLUSTER_LINK_DOWN, .link = p.n->out});
	p.n->connect_at_ms = p.h->facts.now_ms + LINK_RETRY_MS_MAX;
	node_fixture_tick(p.h, 1);
	ck_assert_ptr_null(node_fixture_find(p.h, EFFECT_CONNECT, 0));
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_receive(p.h, 777);
	node_fixture_tick(p.h, 1);
	ck_assert_ptr_nonnull(node_fixture_find(p.h, EFFECT_CONNECT, 0));
	node_fixture_free(p.h);
}
END_TEST

START_TEST(who_calls_again_ends_a_call_that_hangs)
{
	struct pair p = pair_new();
	view_set_out(p.h->c, p.b, 0);
	node_fixture_tick(p.h, 100);
	bus_link hanging = p.n->out;
	ck_assert_uint_ne(hanging, 0);
	/* Not yet: two nodes that call each other at once. */
	node_fixture_tick(p.h, LINK_RETRY_MS_MIN - 1);
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_receive(p.h, 777);
	ck_assert_uint_eq(p.n->out, hanging);
	node_fixture_tick(p.h, 1);
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_receive(p.h, 779);
	ck_assert_uint_eq(p.n->out, 0);
	node_fixture_tick(p.h, 1);
	ck_assert_uint_gt(node_fixture_find(p.h, EFFECT_CONNECT, 0)->link, hanging);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_silent_caller_may_be_the_primary_that_we_have_replaced)
{
	for (unsigned is_ours = 0; is_ours < 2; is_ours++) {
		struct pair p = pair_new();
		if (is_ours)
			p.n->shard_id = p.h->c->nodes[0].shard_id = node_fixture_id('d');
		struct cluster_event call = {.kind = CLUSTER_LINK_ACCEPTED, .link = 777};
		node_fixture_step(p.h, &call);
		ck_assert_ptr_null(node_fixture_find(p.h, EFFECT_CONNECT, 0));
		view_set_out(p.h->c, p.b, 0);
		p.n->connect_at_ms = p.h->facts.now_ms + LINK_RETRY_MS_MAX;
		node_fixture_step(p.h, &call);
		ck_assert_uint_eq(node_fixture_find(p.h, EFFECT_CONNECT, 0) != NULL, is_ours);
		node_fixture_free(p.h);
	}
}
END_TEST

START_TEST(a_ping_is_due_after_half_the_timeout)
{
	static const struct {
		uint32_t interval;
		uint64_t age_ms;
		bool due;
	} cases[] = {
		{0, HAND_T / 2, false},
		{0, HAND_T / 2 + 1, true},
		{100, 100, false},
		{100, 101, true},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct pair p = pair_new();
		p.h->c->config.ping_interval_ms = cases[i].interval;
		p.n->pong_received_ms = p.h->facts.now_ms - cases[i].age_ms;
		node_fixture_tick(p.h, 0);
		ck_assert((node_fixture_sent(p.h, BUS_PING) != NULL) == cases[i].due);
		node_fixture_tick(p.h, 0);
		ck_assert_ptr_null(node_fixture_sent(p.h, BUS_PING)); /* one at a time */
		node_fixture_free(p.h);
	}
}
END_TEST

START_TEST(a_ping_due_on_a_link_not_yet_up_begins_the_wait)
{
	struct pair p = pair_new();
	p.n->out_up = false;
	p.n->pong_received_ms = p.h->facts.now_ms - HAND_T;
	node_fixture_tick(p.h, 0);
	ck_assert_ptr_null(node_fixture_sent(p.h, BUS_PING));
	ck_assert_uint_eq(p.n->ping_sent_ms, p.h->facts.now_ms);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(every_second_the_oldest_of_five_is_pinged)
{
	struct pair p = pair_new();
	p.h->c->random_ping_at_ms = 0;
	for (unsigned i = 0; i < 3; i++)
		node_fixture_add(p.h, (char)('c' + i), NODE_PRIMARY);
	p.n->pong_received_ms = p.h->facts.now_ms - 100; /* the oldest; not due by its age */
	unsigned pings = 0, of_b = 0;
	for (unsigned i = 0; i < 30; i++) {
		node_fixture_tick(p.h, 100);
		for (uint32_t j = 1; j < p.h->c->high; j++) { /* everybody answers at once */
			of_b += j == p.b && p.h->c->nodes[j].ping_sent_ms != 0;
			p.h->c->nodes[j].ping_sent_ms = 0;
			p.h->c->nodes[j].pong_received_ms =
				p.h->facts.now_ms - (j == p.b ? 100 : 0);
		}
		pings += node_fixture_sent_count(p.h, BUS_PING);
	}
	ck_assert_uint_le(pings, 3);
	ck_assert_uint_ge(pings, 2);
	ck_assert_uint_ge(of_b, 1);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(a_stuck_link_is_closed_and_the_wait_goes_on)
{
	static const struct {
		uint64_t link_ms, ping_ms, data_ms, stalled_ms;
		bool closed;
	} cases[] = {
		{HAND_T + 1, HAND_T / 2 + 1, HAND_T / 2 + 1, 0, true},
		{HAND_T, HAND_T / 2 + 1, HAND_T / 2 + 1, 0, false},
		{HAND_T + 1, HAND_T / 2, HAND_T / 2 + 1, 0, false},
		{HAND_T + 1, HAND_T / 2 + 1, HAND_T / 2, 0, false},
		{HAND_T + 1, HAND_T / 2 + 1, HAND_T / 2 + 1, 1, false},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct pair p = pair_new();
		uint64_t now = p.h->facts.now_ms, sent = now - cases[i].ping_ms;
		bus_link old = p.n->out;
		p.n->out_created_ms = now - cases[i].link_ms;
		p.n->ping_sent_ms = sent;
		p.n->data_received_ms = now - cases[i].data_ms;
		if (cases[i].stalled_ms > 0)
			cluster_stalled(p.h->c, now - cases[i].stalled_ms, now);
		node_fixture_tick(p.h, 0);
		ck_assert((node_fixture_find(p.h, EFFECT_CLOSE, 0) != NULL) == cases[i].closed);
		ck_assert((p.n->out != old) == cases[i].closed);
		ck_assert_uint_eq(p.n->ping_sent_ms, sent);
		node_fixture_free(p.h);
	}
}
END_TEST

static bool
moving(void *at_ms, bus_link link, struct link_facts *out)
{
	*out = (struct link_facts){};
	*((link & 1) != 0 ? &out->arrived_ms : &out->left_ms) = *(uint64_t *)at_ms;
	return true;
}

START_TEST(a_ping_may_wait_behind_long_messages_while_they_move)
{
	struct pair p = pair_new();
	bus_link old = p.n->out;
	uint64_t moved_ms = p.n->ping_sent_ms = p.h->facts.now_ms;
	p.h->facts.link = moving;
	p.h->facts.link_owner = &moved_ms;
	for (unsigned i = 0; i < 12; i++) {
		moved_ms = p.h->facts.now_ms;
		node_fixture_tick(p.h, HAND_T / 4);
	}
	ck_assert_uint_eq(p.n->out, old);
	ck_assert(!node_has(p.n, NODE_PFAIL | NODE_FAIL));
	node_fixture_tick(p.h, HAND_T);
	ck_assert(node_has(p.n, NODE_PFAIL | NODE_FAIL));
	node_fixture_free(p.h);
}
END_TEST

START_TEST(while_data_lcores_stand_still_we_neither_ping_nor_answer)
{
	struct pair p = pair_new();
	p.h->facts.data_alive = false;
	p.n->pong_received_ms = p.h->facts.now_ms - HAND_T;
	node_fixture_tick(p.h, 0);
	ck_assert_ptr_null(node_fixture_sent(p.h, BUS_PING));
	ck_assert_uint_eq(p.n->ping_sent_ms, 0); /* and suspect nobody for it */
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_deliver(p.h, p.b);
	ck_assert_ptr_null(node_fixture_sent(p.h, BUS_PONG));
	node_fixture_free(p.h);
}
END_TEST

START_TEST(the_answer_leaves_where_the_question_came_in)
{
	struct pair p = pair_new();
	node_fixture_frame(p.h, BUS_PING, p.b);
	node_fixture_receive(p.h, p.n->in);
	ck_assert_uint_eq(node_fixture_sent(p.h, BUS_PONG)->link, p.n->in);
	node_fixture_frame(p.h, BUS_PING, p.b); /* a PAUSED ping may come on our own link */
	node_fixture_receive(p.h, p.n->out);
	ck_assert_uint_eq(node_fixture_sent(p.h, BUS_PONG)->link, p.n->out);
	node_fixture_free(p.h);
}
END_TEST

START_TEST(meet_is_said_again_to_who_answers_but_never_calls)
{
	struct pair p = pair_new();
	p.n->flags |= NODE_LIGHT_MODULE; /* Valkey 8.1 */
	view_set_in(p.h->c, p.b, 0);
	p.n->pong_received_ms = p.h->facts.now_ms;
	p.n->in_lost_ms = p.h->facts.now_ms - HAND_T;
	node_fixture_tick(p.h, 0);
	ck_assert_ptr_null(node_fixture_sent(p.h, BUS_MEET));
	node_fixture_tick(p.h, 1);
	ck_assert_ptr_nonnull(node_fixture_sent(p.h, BUS_MEET));
	node_fixture_free(p.h);
}
END_TEST

START_TEST(ticks_are_exact_when_asked_for)
{
	struct pair p = pair_new();
	p.n->pong_received_ms = p.h->facts.now_ms - 450;
	node_fixture_tick(p.h, 0);
	ck_assert_uint_eq(cluster_next_at(p.h->c), p.h->facts.now_ms + CLUSTER_TICK_MS);
	p.h->c->config.fast_suspicion = true;
	node_fixture_tick(p.h, 0);
	ck_assert_uint_eq(cluster_next_at(p.h->c), p.h->facts.now_ms + 51); /* the ping */
	node_fixture_tick(p.h, 51);
	ck_assert_ptr_nonnull(node_fixture_sent(p.h, BUS_PING));
	p.h->facts.now_ms += HAND_T - 10;
	p.n->pong_on_out = true;
	p.n->out_created_ms = p.h->facts.now_ms;
	node_fixture_tick(p.h, 0);
	ck_assert_uint_eq(cluster_next_at(p.h->c), p.h->facts.now_ms + 11); /* the suspicion */
	node_fixture_free(p.h);
}
END_TEST

START_TEST(with_fast_suspicion_few_voters_ping_each_other_more_often)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	const struct node *voter = &h->c->nodes[node_fixture_primary(h, 'p', 10, 19)];
	const struct node *replica = &h->c->nodes[node_fixture_replica(h, 'r', 0)];
	ck_assert_uint_eq(link_ping_interval_ms(h->c, voter), HAND_T / 2);
	h->c->config.fast_suspicion = true;
	ck_assert_uint_eq(link_ping_interval_ms(h->c, voter), HAND_T / 8);
	ck_assert_uint_eq(link_ping_interval_ms(h->c, replica), HAND_T / 2);
	h->c->voter_count = 1000;
	ck_assert_uint_eq(link_ping_interval_ms(h->c, voter), HAND_T / 2);
	h->c->voter_count = 2;
	node_fixture_free(h);
}
END_TEST

START_TEST(an_answer_brings_the_next_ping_after_our_interval)
{
	struct pair p = pair_new();
	p.h->c->config.ping_interval_ms = 20;
	p.n->pong_received_ms = p.h->facts.now_ms - 21;
	node_fixture_tick(p.h, 0);
	ck_assert_ptr_nonnull(node_fixture_sent(p.h, BUS_PING));
	ck_assert_uint_eq(cluster_next_at(p.h->c), p.h->facts.now_ms + CLUSTER_TICK_MS);
	p.h->facts.now_ms += 2;
	node_fixture_frame(p.h, BUS_PONG, p.b);
	node_fixture_receive(p.h, p.n->out);
	ck_assert_uint_eq(cluster_next_at(p.h->c), p.h->facts.now_ms + 21);
	node_fixture_tick(p.h, 21);
	ck_assert_ptr_nonnull(node_fixture_sent(p.h, BUS_PING));
	node_fixture_free(p.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"link", a_missing_link_is_opened_and_greeted,
		a_peer_whose_new_role_seems_old_is_asked_again,
		with_fast_suspicion_few_voters_ping_each_other_more_often,
		a_failed_call_is_silence_and_is_repeated_in_time,
		a_refused_call_is_repeated_within_the_shard_timeout,
		a_call_that_hangs_ends_although_the_peer_is_heard,
		a_link_that_ends_leaves_its_ping_waiting, events_of_forgotten_links_change_nothing,
		the_first_frame_binds_a_link_and_a_second_replaces_it,
		who_calls_again_is_called_at_once, who_calls_again_ends_a_call_that_hangs,
		a_silent_caller_may_be_the_primary_that_we_have_replaced,
		a_ping_is_due_after_half_the_timeout,
		an_answer_brings_the_next_ping_after_our_interval,
		a_ping_due_on_a_link_not_yet_up_begins_the_wait,
		every_second_the_oldest_of_five_is_pinged,
		a_stuck_link_is_closed_and_the_wait_goes_on,
		a_ping_may_wait_behind_long_messages_while_they_move,
		while_data_lcores_stand_still_we_neither_ping_nor_answer,
		the_answer_leaves_where_the_question_came_in,
		meet_is_said_again_to_who_answers_but_never_calls, ticks_are_exact_when_asked_for);
}
