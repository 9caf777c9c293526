/* tests/unit/cluster/test_waits.c - for whom a restarted primary waits, and for how long (restart.h
 * "No bound", last_run.h "Absent peer"). */
#include "tests/unit/runner.h"

#include "cluster/detection/failure.h"
#include "tests/unit/cluster/restart_fixture.h"

#define HOUR_MS  3600000
#define FORGET_R "CLUSTER FORGET rrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrr"

static enum restart_wait
waits_for(struct shard *s, uint32_t expected)
{
	uint32_t node;
	s->h->c->facts = &s->h->facts;
	enum restart_wait wait = restart_waits_for(s->h->c, &node);
	s->h->c->facts = NULL;
	ck_assert_uint_eq(node, expected);
	return wait;
}

static bool
is_fed(const void *flag, uint32_t node)
{
	(void)node;
	return *(const bool *)flag;
}

START_TEST(a_member_that_does_not_follow_yet_is_waited_for)
{
	for (unsigned is_member = 0; is_member <= 1; is_member++) {
		struct shard s = restarted();
		uint32_t other = node_fixture_add(s.h, 'o', NODE_PRIMARY);
		s.h->c->nodes[0].shard_id = s.h->c->nodes[0].id;
		s.h->c->nodes[other].shard_id = s.h->c->nodes[is_member ? 0 : other].id;
		hear(&s, s.r, 100, 0);
		ck_assert_int_eq(after(&s, 0), RESTART_LISTENING);
		enum restart_state state = is_member ? RESTART_LISTENING : RESTART_DECIDED;
		ck_assert_int_eq(after(&s, HEALTH_WRITABLE_MS), state);
		ck_assert_int_eq(after(&s, HOUR_MS), state);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_replica_that_loads_is_waited_for)
{
	for (unsigned is_cache = 0; is_cache <= 1; is_cache++) {
		struct shard s = restarted();
		s.h->facts.is_cache = is_cache;
		for (uint64_t ms = 0; ms < HOUR_MS; ms += 10000) {
			hear(&s, s.r, 0, BUS_LOADING);
			ck_assert_int_eq(after(&s, 10000), RESTART_LISTENING);
		}
		ck_assert_int_eq(waits_for(&s, s.r), RESTART_WAIT_LOAD);
		ck_assert_int_eq(after(&s, 15000), is_cache ? RESTART_DECIDED : RESTART_LISTENING);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_member_that_is_ahead_must_follow_unless_it_is_stock)
{
	for (uint64_t generation = 0; generation <= 5; generation += 5) {
		struct shard s = restarted();
		view_set_role(s.h->c, s.r, false, NODE_NONE);
		s.h->c->position.loaded.generation = 5;
		s.h->c->nodes[s.r].generation = generation;
		after(&s, 0);
		hear(&s, s.r, 101, 0);
		ck_assert_int_eq(after(&s, 14000), RESTART_LISTENING);
		pong(&s, s.r, 101);
		ck_assert_int_eq(after(&s, 1000),
				 generation == 0 ? RESTART_DECIDED : RESTART_LISTENING);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_stock_replica_that_asks_for_no_vote_will_not_stand)
{
	for (unsigned is_empty = 0; is_empty <= 1; is_empty++) {
		struct shard s = yielding();
		s.h->c->position.loaded.offset = is_empty ? 0 : 100;
		ck_assert_int_eq(after(&s, 29999), RESTART_YIELDING);
		ck_assert_int_eq(after(&s, 1), is_empty ? RESTART_LISTENING : RESTART_DECIDED);
		ck_assert(s.h->c->health.ok == !is_empty);
		ck_assert_uint_eq(s.h->c->counters.traced[TRACE_HANDOVER_EXPIRED], !is_empty);
		ck_assert_uint_eq(s.h->c->counters.traced[TRACE_HANDOVER_OVERDUE], is_empty);
		hear(&s, s.b, 0, 0);
		ck_assert_ptr_nonnull(node_fixture_sent(s.h, BUS_PONG));
		if (is_empty)
			ck_assert_int_eq(waits_for(&s, s.r), RESTART_WAIT_STOCK);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_stock_replica_that_was_out_of_reach_gets_another_round)
{
	struct shard s = yielding();
	failure_set_flags(s.h->c, s.r, NODE_PFAIL);
	after(&s, 20000);
	pong(&s, s.r, 101);
	ck_assert_int_eq(after(&s, 10000), RESTART_YIELDING);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_yields_until_its_replica_is_forgotten)
{
	struct shard s = restarted();
	s.h->c->position.loaded.generation = s.h->c->nodes[s.r].generation = 5;
	for (uint64_t ms = 0; ms < HOUR_MS; ms += 5000) {
		pong(&s, s.r, 101);
		ck_assert_int_eq(after(&s, 5000), RESTART_YIELDING);
	}
	ck_assert_int_eq(waits_for(&s, s.r), RESTART_WAIT_ELECTION);
	node_fixture_command(s.h, FORGET_R);
	ck_assert_int_eq(after(&s, RESTART_LEASE_MS - 1), RESTART_YIELDING);
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_that_is_ahead_and_falls_silent_is_waited_for_without_yielding)
{
	for (unsigned is_cache = 0; is_cache <= 1; is_cache++) {
		struct shard s = yielding();
		s.h->facts.is_cache = is_cache;
		failure_set_flags(s.h->c, s.r, NODE_FAIL);
		ck_assert_int_eq(after(&s, 30000), is_cache ? RESTART_DECIDED : RESTART_LISTENING);
		if (!is_cache)
			ck_assert_int_eq(waits_for(&s, s.r), RESTART_WAIT_ANSWER);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_silent_replica_is_waited_for_until_it_is_forgotten)
{
	for (unsigned has_failed = 0; has_failed <= 1; has_failed++) {
		struct shard s = restarted();
		failure_set_flags(s.h->c, s.r, has_failed ? NODE_FAIL : 0);
		after(&s, 0);
		ck_assert_int_eq(after(&s, HOUR_MS), RESTART_LISTENING);
		ck_assert_int_eq(waits_for(&s, s.r), RESTART_WAIT_ANSWER);
		node_fixture_command(s.h, FORGET_R);
		ck_assert_int_eq(s.h->c->restart.state, RESTART_DECIDED);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_cache_gives_a_silent_replica_the_timeout_once_a_quorum_is_heard)
{
	struct shard s = restarted();
	s.h->facts.is_cache = true;
	node_fixture_tick(s.h, 100);
	ck_assert_uint_eq(s.h->c->restart.quorum_ms, 0);
	ck_assert_int_eq(after(&s, 60000), RESTART_LISTENING);
	ck_assert_int_eq(after(&s, 14999), RESTART_LISTENING);
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_absent_member_is_not_waited_for_if_a_copy_reaches_its_note)
{
	static const struct {
		struct position note, loaded, sibling;
		enum restart_state state;
	} cases[] = {
		{{5, 100}, {5, 100}, {5, 0}, RESTART_DECIDED},
		{{5, 101}, {5, 100}, {5, 0}, RESTART_LISTENING},
		{{5, 101}, {6, 100}, {5, 0}, RESTART_DECIDED},
		{{5, 100}, {POSITION_NO_GENERATION, 200}, {5, 0}, RESTART_LISTENING},
		{{0, 0}, {POSITION_NO_GENERATION, 0}, {5, 0}, RESTART_DECIDED},
		{{5, 150}, {5, 100}, {5, 150}, RESTART_YIELDING},
		{{5, 151}, {5, 100}, {5, 150}, RESTART_LISTENING},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct shard s = restarted();
		struct cluster *c = s.h->c;
		uint32_t sibling = node_fixture_replica(s.h, 's', 0);
		c->nodes[s.r].is_absent = true;
		c->nodes[s.r].absent_at = cases[i].note;
		c->position.loaded = cases[i].loaded;
		c->nodes[sibling].generation = cases[i].sibling.generation;
		hear(&s, sibling, cases[i].sibling.offset, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, 0), RESTART_LISTENING);
		ck_assert_int_eq(after(&s, HEALTH_WRITABLE_MS), cases[i].state);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_failed_member_is_noted_at_the_last_change_until_it_replicates)
{
	struct shard s = restarted();
	struct cluster_facts *facts = &s.h->facts;
	const struct node *r = &s.h->c->nodes[s.r];
	bool has_link = true;
	facts->feeds = is_fed;
	facts->feeds_owner = &has_link;
	facts->stamp = position_stamp(s.h->c);
	hear(&s, s.r, 100, 0);
	failure_set_flags(s.h->c, s.r, NODE_FAIL);
	facts->offset = 200;
	facts->changes++;
	node_fixture_tick(s.h, 100);
	ck_assert(!r->is_absent);
	has_link = false;
	facts->offset = 214; /* a PING in the stream */
	node_fixture_tick(s.h, 100);
	facts->offset = 300;
	facts->changes++;
	node_fixture_tick(s.h, 100);
	ck_assert(r->is_absent && r->absent_at.generation == facts->stamp.generation);
	ck_assert_uint_eq(r->absent_at.offset, 200);
	has_link = true;
	node_fixture_tick(s.h, 100);
	ck_assert(!r->is_absent);
	node_fixture_free(s.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("waits", a_member_that_does_not_follow_yet_is_waited_for,
			 a_replica_that_loads_is_waited_for,
			 a_member_that_is_ahead_must_follow_unless_it_is_stock,
			 a_stock_replica_that_asks_for_no_vote_will_not_stand,
			 a_stock_replica_that_was_out_of_reach_gets_another_round,
			 a_primary_yields_until_its_replica_is_forgotten,
			 a_replica_that_is_ahead_and_falls_silent_is_waited_for_without_yielding,
			 a_silent_replica_is_waited_for_until_it_is_forgotten,
			 a_cache_gives_a_silent_replica_the_timeout_once_a_quorum_is_heard,
			 an_absent_member_is_not_waited_for_if_a_copy_reaches_its_note,
			 a_failed_member_is_noted_at_the_last_change_until_it_replicates);
}
