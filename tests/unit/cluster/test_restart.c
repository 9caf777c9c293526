/* tests/unit/cluster/test_restart.c - what a primary does after a restart (restart.h), and the
 * silence of a node that cannot serve (emit.h "No false sign of life"). */
#include "tests/unit/runner.h"

#include "cluster/detection/failure.h"
#include "proto/bus/module.h"
#include "tests/unit/cluster/restart_fixture.h"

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

START_TEST(an_unannounced_import_is_left_to_the_successor_for_two_elections)
{
	for (int imported = 0; imported <= 1; imported++) {
		struct shard s = restarted();
		s.h->c->acquire.revocable_end = imported ? 100 : 0;
		after(&s, 1);
		struct bus_head *head = node_fixture_frame(s.h, BUS_PING, s.r);
		head->replica_of = (struct node_id){0};
		head->config_epoch = head->current_epoch = 200;
		slot_bitmap_set(&head->slots, 99, false);
		node_fixture_deliver(s.h, s.r);
		ck_assert_int_eq(after(&s, 64000), imported ? RESTART_LISTENING : RESTART_DECIDED);
		ck_assert_int_eq(after(&s, 1000), RESTART_DECIDED);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_replaced_primary_loses_a_tie_for_its_last_slot)
{
	for (int i = 0; i < 8; i++) {
		bool is_replaced = i & 1, yields = i & 2, is_imported = i & 4;
		bool loses = is_replaced && (yields || !is_imported);
		struct shard s = yields ? yielding() : restarted();
		s.h->c->nodes[s.b].unaware_first = 99;
		s.h->c->nodes[s.b].unaware_end = is_imported ? 100 : 0;
		struct bus_head *head = node_fixture_frame(s.h, BUS_PING, s.r);
		head->replica_of = (struct node_id){0};
		head->config_epoch = head->current_epoch = 200;
		slot_bitmap_set(&head->slots, 99, false);
		if (is_replaced)
			node_fixture_deliver(s.h, s.r);
		head = node_fixture_frame(s.h, BUS_PING, s.b);
		head->config_epoch = s.h->c->nodes[0].config_epoch;
		slot_bitmap_set(&head->slots, 99, true);
		node_fixture_deliver(s.h, s.b);
		ck_assert_uint_eq(s.h->c->owner[99], loses ? s.b : 0);
		ck_assert_uint_eq(s.h->c->nodes[0].primary, loses ? s.r : NODE_NONE);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_replica_that_would_not_stand_is_not_waited_for)
{
	struct shard s = restarted();
	s.h->c->nodes[s.r].flags |= NODE_NOFAILOVER;
	ck_assert_int_eq(after(&s, 1), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_restarted_replica_is_ahead_by_its_position)
{
	const uint64_t a = POSITION_NO_GENERATION | 1, b = POSITION_NO_GENERATION | 2;
	const uint64_t led = 7 << POSITION_RESTART_BITS;
	const struct {
		struct position ours, its;
		bool yields, lacks_offset;
	} cases[] = {
		{{5, 100}, {5, 101}, true, false},   {{5, 100}, {5, 100}, false, false},
		{{5, 100}, {6, 50}, true, false},    {{5, 100}, {4, 500}, false, false},
		{{5, 100}, {6, 0}, false, false},    {{5, 100}, {0, 500}, false, false},
		{{a, 100}, {a, 101}, true, false},   {{a, 100}, {b, 101}, false, false},
		{{a, 100}, {led, 101}, true, false}, {{a, 100}, {5, 101}, false, false},
		{{a, 0}, {0, 101}, true, false},     {{a, 0}, {5, 101}, false, true},
	};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct shard s = restarted();
		s.h->c->nodes[0].config_epoch = 7;
		s.h->c->position.loaded = cases[i].ours;
		s.h->facts.lacks_offset = cases[i].lacks_offset;
		s.h->c->nodes[s.r].generation = cases[i].its.generation;
		hear(&s, s.r, cases[i].its.offset, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS),
				 cases[i].yields ? RESTART_YIELDING : RESTART_DECIDED);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(the_generation_of_a_rival_is_not_ahead)
{
	for (uint64_t generation = 2; generation <= 6; generation++) {
		struct shard s = restarted();
		s.h->c->position.loaded = (struct position){1, 100};
		s.h->c->position.generation_before = 3;
		s.h->c->position.generation_after = 5;
		s.h->c->nodes[s.r].generation = generation;
		hear(&s, s.r, generation == 4 ? 500 : 50, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS), generation == 2 || generation == 4
								       ? RESTART_DECIDED
								       : RESTART_YIELDING);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(data_that_was_given_up_is_ahead_only_of_an_empty_primary)
{
	const struct {
		uint64_t our_offset, its_generation;
		bool yields;
	} cases[] = {{100, 5, false}, {100, 6, true}, {0, 5, true}};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct shard s = restarted();
		s.h->c->position.loaded = (struct position){5, cases[i].our_offset};
		s.h->c->position.generation_resumed = 6;
		s.h->c->nodes[s.r].generation = cases[i].its_generation;
		hear(&s, s.r, 500, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS),
				 cases[i].yields ? RESTART_YIELDING : RESTART_DECIDED);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(each_restart_and_each_epoch_has_a_later_generation)
{
	struct shard s = restarted();
	struct cluster *c = s.h->c;
	uint64_t first = position_stamp(c).generation;
	ck_assert(position_note_restart(c));
	ck_assert_uint_gt(position_stamp(c).generation, first);
	c->position.count = POSITION_RESTARTS_MAX;
	uint64_t last = position_stamp(c).generation;
	c->position.count = 0;
	c->nodes[0].config_epoch++;
	ck_assert_uint_gt(position_stamp(c).generation, last);
	c->nodes[0].config_epoch = UINT64_C(1) << 62;
	ck_assert_uint_eq(position_stamp(c).generation, 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(no_lease_outlasts_the_yield)
{
	struct shard s = yielding();
	for (uint64_t late_ms = 0; late_ms <= 1; late_ms++) {
		s.h->facts.now_ms = s.h->c->restart.until_ms - RESTART_LEASE_MS + late_ms;
		node_fixture_frame(s.h, BUS_MODULE, s.r);
		s.h->msg.module =
			(struct bus_module){module_id(), MODULE_LEASE_ASK, SPAN("12345678")};
		node_fixture_deliver(s.h, s.r);
		ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_MODULE), late_ms == 0);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(the_fail_message_is_repeated_until_a_replica_asks)
{
	struct shard s = yielding();
	after(&s, RESTART_FAIL_MS);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 6);
	restart_on_request(s.h->c, s.r);
	after(&s, RESTART_FAIL_MS);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 6);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(old_data_stands_only_if_it_is_ahead_of_a_yielding_primary)
{
	for (uint64_t offset = 99; offset <= 100; offset++) {
		struct node_fixture *h = node_fixture_new();
		uint32_t primary = node_fixture_primary(h, 'b', 0, 99);
		uint32_t voter = node_fixture_primary(h, 'c', 100, SLOT_COUNT - 1);
		uint32_t sibling = node_fixture_replica(h, 'r', primary);
		node_fixture_replica(h, 'm', primary);
		h->c->nodes[primary].offset = offset;
		h->c->nodes[sibling].offset = 101;
		h->c->nodes[sibling].data_too_old = true;
		h->facts.data_fresh_ms = 0;
		node_fixture_settle(h);
		for (uint32_t sender = voter; sender >= primary; sender--) {
			ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
			node_fixture_frame(h, BUS_FAIL, sender);
			h->msg.failed = h->c->nodes[primary].id;
			node_fixture_deliver(h, sender);
			node_fixture_tick(h, 1);
		}
		ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
		struct module_msg lease = {MODULE_LEASE, .asked_ms = h->c->restart.lease_asked_ms};
		uint8_t payload[MODULE_PAYLOAD_MAX];
		node_fixture_frame(h, BUS_MODULE, primary)->offset = offset;
		h->msg.head.state_ok = false;
		h->msg.module = module_encode(&lease, payload);
		node_fixture_deliver(h, primary);
		node_fixture_tick(h, 1);
		ck_assert_int_eq(h->c->election.state,
				 offset < 100 ? ELECTION_WAITING : ELECTION_IDLE);
		ck_assert_uint_eq(h->c->election.rank, offset < 100);
		node_fixture_frame(h, BUS_PING, primary)->offset = offset; /* it serves again */
		node_fixture_deliver(h, primary);
		node_fixture_tick(h, 1);
		ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
		node_fixture_free(h);
	}
}
END_TEST

/* We have no slots, and have restarted with sync-replication and offset 100. */
static struct shard
restarted_without_slots(void)
{
	struct shard s = {.h = node_fixture_new()};
	s.b = node_fixture_primary(s.h, 'b', 0, 199);
	s.c = node_fixture_primary(s.h, 'c', 200, SLOT_COUNT - 1);
	s.r = node_fixture_replica(s.h, 'r', 0);
	s.h->c->config.sync_replication = s.h->facts.sync.is_current = true;
	consent_on_restart(s.h->c);
	restart_begin(s.h->c);
	node_fixture_settle(s.h);
	after(&s, 1);
	ck_assert(s.h->c->consent.lost_data);
	return s;
}

START_TEST(a_primary_without_slots_yields_and_follows_the_winner)
{
	struct shard s = restarted_without_slots();
	hear(&s, s.r, 101, 0);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_YIELDING);
	node_fixture_tick(s.h, RESTART_FAIL_MS);
	ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_FAIL), 3);
	struct bus_head *head = node_fixture_frame(s.h, BUS_PING, s.r);
	head->replica_of = (struct node_id){0};
	head->config_epoch = head->current_epoch = 200;
	node_fixture_deliver(s.h, s.r);
	ck_assert_uint_eq(s.h->c->nodes[0].primary, s.r);
	ck_assert_int_eq(s.h->c->restart.state, RESTART_DECIDED);
	ck_assert_uint_eq(s.h->c->consent.orders.terms, 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_winner_with_slots_is_followed_before_it_connects)
{
	for (int has_slot = 0; has_slot <= 1; has_slot++) {
		struct shard s = restarted_without_slots();
		view_set_in(s.h->c, s.r, 0);
		struct bus_head *head = node_fixture_frame(s.h, BUS_PONG, s.r);
		head->replica_of = (struct node_id){0};
		head->config_epoch = head->current_epoch = 200;
		slot_bitmap_set(&head->slots, SLOT_COUNT - 1, has_slot);
		node_fixture_deliver(s.h, s.r);
		ck_assert_uint_eq(s.h->c->nodes[s.r].in, 0);
		ck_assert_uint_eq(s.h->c->nodes[0].primary, has_slot ? s.r : NODE_NONE);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_primary_without_slots_starts_afresh_only_with_the_best_copy)
{
	for (uint64_t offset = 100; offset <= 101; offset++) {
		struct shard s = restarted_without_slots();
		s.h->c->nodes[s.r].flags |= NODE_NOFAILOVER;
		hear(&s, s.r, offset, 0);
		node_fixture_settle(s.h);
		ck_assert_uint_eq(s.h->c->consent.orders.terms, offset == 100);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(members_that_have_lost_an_open_import_do_not_start_afresh)
{
	struct shard s = restarted_without_slots();
	s.h->c->nodes[s.r].flags |= NODE_NOFAILOVER;
	s.h->c->live.saved_roster.members =
		(struct sync_set){.count = 1, .ids = {s.h->c->nodes[s.r].id}};
	view_set_importing(s.h->c, SLOT_COUNT - 1, s.b);
	hear(&s, s.r, 100, 0);
	node_fixture_settle(s.h);
	ck_assert_uint_eq(s.h->c->consent.orders.terms, 0);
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
	ck_assert_uint_eq(rounds(&s), 1);
	ck_assert_int_eq(after(&s, 3000), RESTART_YIELDING);
	ck_assert_uint_eq(rounds(&s), 2);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(the_wait_for_a_second_attempt_counts_from_the_last_collision)
{
	struct shard s = yielding();
	const uint64_t pauses_ms[] = {10000, 62000, 2000};
	for (unsigned i = 0; i < 3; i++) {
		node_fixture_frame(s.h, BUS_AUTH_REQUEST, s.r)->current_epoch++;
		node_fixture_deliver(s.h, s.r);
		ck_assert_int_eq(after(&s, pauses_ms[i]), RESTART_YIELDING);
	}
	ck_assert_uint_eq(rounds(&s), 1);
	after(&s, 1000);
	ck_assert_uint_eq(rounds(&s), 2);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_that_loses_the_quorum_yields_again)
{
	struct shard s = yielding();
	failure_set_flags(s.h->c, s.b, NODE_PFAIL);
	failure_set_flags(s.h->c, s.c, NODE_PFAIL);
	node_fixture_tick(s.h, 100000);
	hear(&s, s.r, 101, 0);
	ck_assert_int_eq(after(&s, 0), RESTART_YIELDING);
	ck_assert_uint_eq(rounds(&s), 2);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_that_lacks_keys_begins_no_reshard)
{
	struct shard s = restarted();
	const char *setslot =
		"CLUSTER SETSLOT 5 MIGRATING bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
	node_fixture_command(s.h, setslot); /* the replica has not been heard */
	ck_assert_uint_eq(s.h->c->migrating_to[5], NODE_NONE);
	hear(&s, s.r, 101, 0);
	node_fixture_command(s.h, setslot);
	ck_assert_uint_eq(s.h->c->migrating_to[5], NODE_NONE);
	hear(&s, s.r, 100, 0);
	node_fixture_command(s.h, setslot);
	ck_assert_uint_eq(s.h->c->migrating_to[5], s.b);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_update_counts_after_a_former_primary_has_named_our_successor)
{
	struct shard s = restarted();
	struct cluster *c = s.h->c;
	uint32_t former = node_fixture_replica(s.h, 'f', 0);
	view_set_role(c, former, false, NODE_NONE);
	c->nodes[0].shard_id = c->nodes[s.r].shard_id = c->nodes[former].shard_id = c->nodes[0].id;
	node_fixture_settle(s.h);
	struct bus_head *head = node_fixture_frame(s.h, BUS_PING, former);
	uint64_t epoch = head->config_epoch = ++head->current_epoch;
	head->replica_of = c->nodes[s.r].id;
	head->slots = c->nodes[0].slots;
	node_fixture_deliver(s.h, former);
	ck_assert(node_is_primary(&c->nodes[s.r]));
	node_fixture_frame(s.h, BUS_UPDATE, s.b);
	s.h->msg.update = (struct bus_update){
		.id = c->nodes[s.r].id, .config_epoch = epoch, .slots = c->nodes[0].slots};
	node_fixture_deliver(s.h, s.b);
	ck_assert_uint_eq(c->nodes[0].primary, s.r);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_contested_primary_leaves_time_for_the_collision)
{
	struct shard s = restarted();
	ck_assert_int_eq(after(&s, 5000), RESTART_LISTENING);
	view_myself(s.h->c)->config_epoch = s.h->c->nodes[s.c].config_epoch;
	node_fixture_settle(s.h);
	slot_bitmap_set(&node_fixture_frame(s.h, BUS_PING, s.c)->slots, 5, true);
	node_fixture_deliver(s.h, s.c);
	hear(&s, s.r, 100, 0);
	ck_assert_int_eq(after(&s, 100), RESTART_DECIDED);
	ck_assert(!s.h->c->health.ok);
	after(&s, HEALTH_WRITABLE_MS);
	ck_assert(s.h->c->health.ok);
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

START_TEST(a_replica_of_an_earlier_generation_is_told_only_if_no_other_is_ahead)
{
	for (uint64_t other = 0; other <= 200; other += 200) {
		struct shard s = restarted();
		uint32_t old = node_fixture_replica(s.h, 'o', 0);
		s.h->c->position.loaded.offset = 0;
		s.h->c->nodes[old].generation = 4;
		s.h->c->nodes[s.r].generation = 5;
		hear(&s, s.r, other, BUS_DATA_TOO_OLD);
		hear(&s, old, 500, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS), RESTART_YIELDING);
		ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 3);
		s.h->c->facts = &s.h->facts;
		ck_assert(restart_excludes(s.h->c, other == 0 ? s.r : old));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(old_data_gets_no_lease_beside_a_better_replica_without_two_phases)
{
	for (unsigned two_phases = 0; two_phases < 2; two_phases++) {
		struct shard s = restarted();
		uint32_t old = node_fixture_replica(s.h, 'o', 0);
		s.h->c->position.loaded.offset = 0;
		s.h->c->nodes[old].generation = s.h->c->nodes[s.r].generation = 5;
		hear(&s, s.r, 500, 0);
		hear(&s, old, 200, BUS_DATA_TOO_OLD);
		s.h->c->nodes[s.r].kind = two_phases ? PEER_QUICK : PEER_PLAIN;
		s.h->c->facts = &s.h->facts;
		ck_assert(restart_excludes(s.h->c, old) == !two_phases);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_skipped_generation_counts_only_if_an_election_began_it)
{
	const uint64_t epoch = UINT64_C(1) << POSITION_RESTART_BITS;
	for (unsigned was_elected = 0; was_elected < 2; was_elected++) {
		struct shard s = restarted();
		s.h->c->position.loaded.generation = s.h->c->position.generation_before = epoch + 1;
		s.h->c->position.generation_after = 3 * epoch + 1;
		s.h->c->nodes[s.r].generation = was_elected ? 2 * epoch + 1 : epoch + 2;
		hear(&s, s.r, 500, BUS_DATA_TOO_OLD);
		ck_assert_int_eq(after(&s, BALLOT_RESTART_MS),
				 was_elected ? RESTART_YIELDING : RESTART_DECIDED);
		node_fixture_free(s.h);
	}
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

START_TEST(a_load_is_silent_only_beside_a_replica_that_could_stand)
{
	static const struct {
		uint64_t offset;
		uint16_t flags;
		bool is_silent;
	} heads[] = {{100, 0, true},
		     {0, 0, false},
		     {100, BUS_LOADING, false},
		     {100, BUS_DATA_TOO_OLD, false}};
	struct shard s = restarted();
	struct cluster *c = s.h->c;
	uint64_t began_ms = c->health.started_ms, late_ms = began_ms + 7500 + RESTART_HEAR_MS;
	s.h->facts.loading = true;
	ck_assert(restart_hides_load(c, late_ms - 1)); /* it is connected, but not heard yet */
	ck_assert(!restart_hides_load(c, late_ms));
	for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
		hear(&s, s.r, heads[i].offset, heads[i].flags);
		ck_assert(restart_hides_load(c, began_ms + RESTART_HEAR_MS - 1));
		ck_assert(restart_hides_load(c, late_ms) == heads[i].is_silent);
		ck_assert(node_fixture_sent(s.h, BUS_PONG)->msg->head.message_flags & BUS_LOADING);
	}
	hear(&s, s.r, 100, 0);
	view_set_in(c, s.r, 0);
	view_set_out(c, s.r, 0);
	ck_assert(!restart_hides_load(c, late_ms));
	c->consent.on = true;
	ck_assert(restart_hides_load(c, late_ms));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_silent_load_suspects_nobody)
{
	struct shard s = restarted();
	s.h->c->nodes[s.b].ping_sent_ms = s.h->facts.now_ms; /* as nodes.conf gives it */
	s.h->facts.loading = true;
	s.h->facts.data_alive = false;
	for (unsigned i = 0; i < 20; i++)
		node_fixture_tick(s.h, 1000);
	s.h->facts.loading = false;
	s.h->facts.data_alive = true;
	node_fixture_tick(s.h, 15000);
	ck_assert(!node_has(&s.h->c->nodes[s.b], NODE_PFAIL));
	node_fixture_tick(s.h, 1);
	ck_assert(node_has(&s.h->c->nodes[s.b], NODE_PFAIL));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_that_may_have_asked_before_the_start_gets_time_for_its_retry)
{
	struct shard s = restarted();
	s.h->c->live.current_epoch++;
	persist_want(s.h->c);
	node_fixture_settle(s.h);
	hear(&s, s.b, 0, 0);
	hear(&s, s.r, 101, 0);
	ck_assert_int_eq(after(&s, BALLOT_RESTART_MS), RESTART_YIELDING);
	for (unsigned i = 0; i < 12; i++) {
		pong(&s, s.r, 101);
		ck_assert_int_eq(after(&s, 5000), RESTART_YIELDING);
	}
	ck_assert_int_eq(after(&s, RESTART_YIELD_MS_MIN), RESTART_DECIDED);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_primary_with_damaged_files_does_not_clear_its_fail)
{
	struct shard s = restarted();
	hear(&s, s.b, 0, 0);
	ck_assert_ptr_nonnull(node_fixture_sent(s.h, BUS_PONG));
	s.h->facts.damaged = true;
	hear(&s, s.b, 0, 0);
	ck_assert_ptr_null(node_fixture_sent(s.h, BUS_PONG));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_worse_replica_gets_no_lease_while_restarted_voters_refuse)
{
	static const uint8_t asked[sizeof(uint64_t)];
	struct shard s = restarted();
	uint32_t worse = node_fixture_replica(s.h, 'o', 0);
	s.h->c->position.loaded.offset = 0;
	s.h->c->nodes[worse].generation = s.h->c->nodes[s.r].generation = 5;
	hear(&s, s.r, 500, BUS_DATA_TOO_OLD | BUS_TWO_PHASES);
	hear(&s, worse, 200, BUS_DATA_TOO_OLD | BUS_TWO_PHASES);
	ck_assert_int_eq(after(&s, BALLOT_RESTART_MS), RESTART_YIELDING);
	for (unsigned is_late = 0; is_late < 2; is_late++) {
		s.h->c->restart.quorum_ms = s.h->facts.now_ms - (is_late ? BALLOT_RESTART_MS : 0);
		hear(&s, s.r, 500, BUS_DATA_TOO_OLD | BUS_TWO_PHASES);
		node_fixture_frame(s.h, BUS_MODULE, worse)->offset = 200;
		s.h->msg.module =
			(struct bus_module){module_id(), MODULE_LEASE_ASK, {asked, sizeof(asked)}};
		node_fixture_deliver(s.h, worse);
		ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_MODULE), is_late);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_better_sibling_that_has_asked_gets_time_to_save_its_win)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t primary = node_fixture_primary(h, 'b', 0, SLOT_COUNT - 1);
	node_fixture_replica(h, 'm', primary);
	struct node *better = &h->c->nodes[node_fixture_replica(h, 'r', primary)];
	better->kind = PEER_QUICK;
	better->offset = h->facts.offset + 1;
	h->c->facts = &h->facts;
	h->c->election.cause = FAILOVER_RESTART_HANDOVER;
	h->c->election.began_ms = h->c->nodes[primary].fail_ms = h->facts.now_ms;
	ck_assert_uint_eq(election_yields_until(h->c), h->facts.now_ms + HAND_T);
	better->asked_ms = h->facts.now_ms + 1;
	ck_assert_uint_eq(election_yields_until(h->c), h->facts.now_ms + HAND_T * 3 / 2);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_primary_that_has_just_lost_its_slots_votes_in_a_handover)
{
	struct shard s = restarted();
	uint32_t candidate = node_fixture_replica(s.h, 'k', s.b);
	uint16_t stale_slot;
	after(&s, BALLOT_RESTART_MS);
	for (uint16_t slot = 0; slot < 100; slot++)
		view_set_owner(s.h->c, slot, s.b);
	s.h->c->nodes[s.b].flags |= NODE_FAIL;
	struct bus_head *request = node_fixture_frame(s.h, BUS_AUTH_REQUEST, candidate);
	request->current_epoch++;
	for (int yields = 0; yields < 2; yields++) {
		s.h->c->nodes[s.b].yields = yields;
		ck_assert_int_eq(ballot_decide(s.h->c, candidate, request, &stale_slot),
				 yields ? BALLOT_GRANTED : BALLOT_NOT_A_VOTER);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_that_connects_again_is_told_of_the_handover_again)
{
	struct shard s = yielding();
	restart_on_request(s.h->c, s.r);
	after(&s, RESTART_FAIL_MS);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 3);
	s.h->c->nodes[s.r].linked_ms = s.h->facts.now_ms;
	s.h->c->restart.asked_ms = s.h->facts.now_ms; /* as if a sibling had asked since */
	s.h->c->restart.until_ms = s.h->facts.now_ms + 2 * RESTART_FAIL_MS; /* also near the end */
	after(&s, 1);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 4);
	after(&s, RESTART_FAIL_MS);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 5);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_stop_is_noted_only_after_service_and_for_one_start)
{
	struct shard s = restarted();
	struct cluster *c = s.h->c;
	s.h->facts.stamp = position_stamp(c);
	ck_assert(!last_run_note_stop(c, &s.h->facts));
	hear(&s, s.r, 100, 0);
	ck_assert(!last_run_note_stop(c, &s.h->facts)); /* it has decided, but not served */
	after(&s, HEALTH_WRITABLE_MS);
	c->manual.state = MANUAL_CAN_START;
	ck_assert(!last_run_note_stop(c, &s.h->facts));
	c->manual.state = MANUAL_IDLE;
	ck_assert(last_run_note_stop(c, &s.h->facts));
	restart_begin(c);
	ck_assert_uint_eq(c->last_run.found.stop_offset, 100);
	ck_assert_uint_eq(c->last_run.own.stop_generation, 0);
	node_fixture_free(s.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("restart", a_primary_with_all_writes_decides_at_the_first_header,
			 a_stop_is_noted_only_after_service_and_for_one_start,
			 a_replica_that_would_not_stand_is_not_waited_for,
			 the_wait_for_a_second_attempt_counts_from_the_last_collision,
			 a_replaced_primary_loses_a_tie_for_its_last_slot,
			 an_unannounced_import_is_left_to_the_successor_for_two_elections,
			 a_replica_that_may_have_asked_before_the_start_gets_time_for_its_retry,
			 a_primary_with_damaged_files_does_not_clear_its_fail,
			 a_restarted_replica_is_ahead_by_its_position,
			 data_that_was_given_up_is_ahead_only_of_an_empty_primary,
			 each_restart_and_each_epoch_has_a_later_generation,
			 no_lease_outlasts_the_yield, the_generation_of_a_rival_is_not_ahead,
			 the_fail_message_is_repeated_until_a_replica_asks,
			 old_data_stands_only_if_it_is_ahead_of_a_yielding_primary,
			 a_primary_without_slots_yields_and_follows_the_winner,
			 a_winner_with_slots_is_followed_before_it_connects,
			 a_primary_without_slots_starts_afresh_only_with_the_best_copy,
			 members_that_have_lost_an_open_import_do_not_start_afresh,
			 a_skipped_generation_counts_only_if_an_election_began_it,
			 old_data_gets_no_lease_beside_a_better_replica_without_two_phases,
			 an_offset_of_another_shard_is_no_reason_to_yield,
			 a_replica_of_an_earlier_generation_is_told_only_if_no_other_is_ahead,
			 a_primary_that_lacks_writes_fails_itself_and_votes,
			 a_primary_whose_vote_is_needed_waits_for_its_replica_to_connect,
			 a_primary_that_loses_the_quorum_yields_again,
			 a_primary_that_lacks_keys_begins_no_reshard,
			 without_the_directive_a_primary_stays,
			 a_contested_primary_leaves_time_for_the_collision,
			 an_update_counts_after_a_former_primary_has_named_our_successor,
			 a_loading_primary_is_silent_and_then_waits_like_a_new_one,
			 a_load_is_silent_only_beside_a_replica_that_could_stand,
			 a_silent_load_suspects_nobody,
			 a_worse_replica_gets_no_lease_while_restarted_voters_refuse,
			 a_better_sibling_that_has_asked_gets_time_to_save_its_win,
			 a_primary_that_has_just_lost_its_slots_votes_in_a_handover,
			 a_replica_that_connects_again_is_told_of_the_handover_again);
}
