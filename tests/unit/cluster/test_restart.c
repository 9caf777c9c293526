/* tests/unit/cluster/test_restart.c - what a primary does after a restart (restart.h), and the
 * silence of a node that cannot serve (emit.h E3). */
#include "tests/unit/runner.h"

#include "cluster/ballot.h"
#include "tests/unit/cluster/node_fixture_command.h"

struct shard { /* we have restarted with offset 100; r is our replica, b and c are voters */
	struct node_fixture *h;
	uint32_t r, b, c;
};

static struct shard
restarted(void)
{
	struct shard s = {.h = node_fixture_new()};
	node_fixture_primary(s.h, 'm', 0, 99);
	s.b = node_fixture_primary(s.h, 'b', 100, 199);
	s.c = node_fixture_primary(s.h, 'c', 200, SLOT_COUNT - 1);
	s.r = node_fixture_replica(s.h, 'r', 0);
	s.h->c->config.restart_handover = true;
	s.h->c->config.node_timeout_ms = 15000;
	s.h->c->health = (struct health){.started_ms = s.h->facts.now_ms};
	restart_begin(s.h->c);
	node_fixture_settle(s.h);
	return s;
}

static void
hear(struct shard *s, uint32_t node, uint64_t offset, uint8_t message_flags)
{
	struct bus_head *head = node_fixture_frame(s->h, BUS_PING, node);
	head->offset = offset;
	head->message_flags = message_flags;
	node_fixture_deliver(s->h, node);
}

/* Lets time pass, in which the other voters answer. Returns the state afterwards. */
static enum restart_state
after(struct shard *s, uint64_t ms)
{
	s->h->facts.now_ms += ms;
	for (uint32_t node = s->b; node <= s->c; node++) {
		node_fixture_frame(s->h, BUS_PONG, node);
		node_fixture_deliver(s->h, node);
	}
	node_fixture_tick(s->h, 0);
	return s->h->c->restart.state;
}

static struct shard
yielding(void)
{
	struct shard s = restarted();
	hear(&s, s.b, 0, 0);
	hear(&s, s.r, 101, 0);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 0);
	node_fixture_tick(s.h, BALLOT_RESTART_MS);
	ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_FAIL), 3);
	ck_assert(node_id_equal(&node_fixture_sent(s.h, BUS_FAIL)->msg->failed,
				&s.h->c->nodes[0].id));
	return s;
}

START_TEST(a_primary_with_all_writes_decides_at_the_first_header)
{
	struct shard s = restarted();
	ck_assert_int_eq(s.h->c->restart.state, RESTART_LISTENING);
	hear(&s, s.r, 100, 0);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_DECIDED);
	after(&s, HEALTH_WRITABLE_MS);
	ck_assert(s.h->c->health.ok);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_that_would_not_stand_is_not_waited_for)
{
	struct shard s = restarted();
	hear(&s, s.r, 101, BUS_DATA_TOO_OLD);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_DECIDED);
	node_fixture_free(s.h);
	s = restarted();
	s.h->c->nodes[s.r].flags |= NODE_NOFAILOVER;
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_that_lacks_writes_fails_itself_and_votes)
{
	struct shard s = yielding();
	ck_assert_int_eq(s.h->c->health.reason, HEALTH_HANDOVER);
	hear(&s, s.b, 0, 0);
	ck_assert_ptr_null(node_fixture_sent(s.h, BUS_PONG));
	node_fixture_frame(s.h, BUS_AUTH_REQUEST, s.r)->current_epoch++;
	node_fixture_deliver(s.h, s.r);
	ck_assert_ptr_nonnull(node_fixture_sent(s.h, BUS_AUTH_ACK));
	/* Redis tries again after 4T. */
	ck_assert_int_eq(after(&s, 62000), RESTART_YIELDING);
	ck_assert_int_eq(after(&s, 3000), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_whose_vote_is_needed_waits_for_its_replica_to_connect)
{
	struct shard s = restarted();
	hear(&s, s.b, 0, 0);
	hear(&s, s.r, 101, 0);
	view_set_in(s.h->c, s.r, 0);
	node_fixture_tick(s.h, 7000);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_LISTENING);
	node_fixture_frame(s.h, BUS_PING, s.r);
	node_fixture_receive(s.h, s.h->accepted += 2);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_YIELDING);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_offset_of_another_shard_is_no_reason_to_yield)
{
	for (uint64_t later = 500; later <= 501; later++) {
		struct shard s = restarted();
		hear(&s, s.r, 100, 0);
		hear(&s, s.r, 500, 0);
		ck_assert_uint_eq(s.h->c->nodes[s.r].foreign_offset, 500);
		restart_begin(s.h->c);
		hear(&s, s.r, later, 0); /* if it has changed, the replica has synced meanwhile */
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS),
				 later == 500 ? RESTART_DECIDED : RESTART_YIELDING);
		node_fixture_free(s.h);
	}
	struct shard s = restarted();
	uint32_t moved = node_fixture_replica(s.h, 's', s.b);
	struct bus_head *head = node_fixture_frame(s.h, BUS_PING, moved);
	head->replica_of = s.h->c->nodes[0].id;
	head->offset = 50;
	node_fixture_deliver(s.h, moved);
	ck_assert_uint_eq(s.h->c->nodes[moved].foreign_offset, 50);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(the_wait_for_an_election_ends_after_twice_the_timeout)
{
	struct shard s = yielding();
	ck_assert_int_eq(after(&s, 29999), RESTART_YIELDING);
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	ck_assert(s.h->c->health.ok);
	ck_assert_uint_eq(s.h->c->counters.traced[TRACE_HANDOVER_EXPIRED], 1);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_silent_replica_gets_the_timeout_once_a_quorum_is_heard)
{
	struct shard s = restarted();
	node_fixture_tick(s.h, 100);
	ck_assert_uint_eq(s.h->c->restart.quorum_ms, 0);
	ck_assert_int_eq(after(&s, 60000), RESTART_LISTENING);
	ck_assert_int_eq(after(&s, 14999), RESTART_LISTENING);
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	node_fixture_free(s.h);
	s = restarted();
	failure_set_flags(s.h->c, s.r, NODE_FAIL);
	ck_assert_int_eq(after(&s, 0), RESTART_LISTENING);
	ck_assert_int_eq(after(&s, HEALTH_WRITABLE_MS), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(without_the_directive_a_primary_stays)
{
	struct shard s = restarted();
	s.h->c->config.restart_handover = false;
	hear(&s, s.r, 101, 0);
	ck_assert_int_eq(after(&s, HEALTH_WRITABLE_MS), RESTART_DECIDED);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_loading_primary_is_silent_and_then_waits_like_a_new_one)
{
	struct shard s = restarted();
	s.h->c->config.lcore_ports = (struct lcore_ports){7100, 2};
	s.h->c->counters = (struct cluster_counters){0};
	s.h->facts.loading = true;
	s.h->facts.data_alive = false;
	hear(&s, s.r, 100, 0);
	node_fixture_frame(s.h, BUS_PING, s.b)->slots.bytes[0] = 1; /* asks for an UPDATE */
	node_fixture_deliver(s.h, s.b);
	node_fixture_command(s.h, "CLUSTER BUMPEPOCH");
	ck_assert_int_eq(after(&s, 10000), RESTART_LISTENING);
	for (unsigned type = 0; type < BUS_TYPE_COUNT; type++)
		ck_assert_uint_eq(s.h->c->counters.sent[type], 0);
	s.h->facts.loading = false;
	s.h->facts.data_alive = true;
	ck_assert_int_eq(after(&s, 100), RESTART_DECIDED);
	ck_assert_uint_ge(s.h->c->counters.sent[BUS_PONG], 2);
	ck_assert_int_eq(s.h->c->health.reason, HEALTH_STARTING);
	node_fixture_free(s.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("restart", a_primary_with_all_writes_decides_at_the_first_header,
			 a_replica_that_would_not_stand_is_not_waited_for,
			 an_offset_of_another_shard_is_no_reason_to_yield,
			 a_primary_that_lacks_writes_fails_itself_and_votes,
			 a_primary_whose_vote_is_needed_waits_for_its_replica_to_connect,
			 the_wait_for_an_election_ends_after_twice_the_timeout,
			 a_silent_replica_gets_the_timeout_once_a_quorum_is_heard,
			 without_the_directive_a_primary_stays,
			 a_loading_primary_is_silent_and_then_waits_like_a_new_one);
}
