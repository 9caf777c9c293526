/* tests/unit/cluster/test_stale_marks.c - a replica that has missed the end of a move. */
#include "tests/unit/runner.h"

#include "tests/unit/cluster/node_fixture_command.h"

static bool
says_no_slot_is_open(struct node_fixture *h, uint32_t asker)
{
	node_fixture_frame(h, BUS_PING, asker);
	node_fixture_deliver(h, asker);
	return node_fixture_sent(h, BUS_PONG)->msg->head.message_flags & BUS_NO_OPEN_SLOTS;
}

START_TEST(a_slot_counts_as_open_from_when_the_replicas_are_told)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	node_fixture_primary(h, 'b', 10, SLOT_COUNT - 1);
	uint32_t replica = node_fixture_replica(h, 'a', 0);
	node_fixture_settle(h);
	ck_assert(says_no_slot_is_open(h, replica));
	h->facts.is_busy = true;
	ck_assert(!says_no_slot_is_open(h, replica));
	node_fixture_command(h, "CLUSTER SETSLOT 0 MIGRATING $b");
	h->facts.is_busy = false;
	ck_assert(!says_no_slot_is_open(h, replica));
	node_fixture_command(h, "CLUSTER SETSLOT 0 STABLE");
	ck_assert(says_no_slot_is_open(h, replica));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_replica_closes_slots_only_by_a_current_answer)
{
	enum { CURRENT, NO_FLAG, TOO_SOON, OLD_PONG, LAGS, NO_LINK, OWNERS_DIFFER, CASES };
	for (int i = 0; i < CASES; i++) {
		struct node_fixture *h = node_fixture_new();
		uint32_t primary = node_fixture_primary(h, 'a', 0, 9);
		uint32_t other = node_fixture_primary(h, 'b', 10, SLOT_COUNT - 1);
		node_fixture_replica(h, 'm', primary);
		node_fixture_settle(h);
		h->facts.from_primary = true;
		node_fixture_command(h, "CLUSTER SETSLOT 0 MIGRATING $b");
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		h->facts.from_primary = false;
		h->facts.now_ms += i == TOO_SOON ? 1 : 2000;
		h->facts.offset = 100;
		h->facts.primary_link_up = i != NO_LINK;
		struct bus_head *head = node_fixture_frame(h, BUS_PONG, primary);
		head->message_flags = i == NO_FLAG ? 0 : BUS_NO_OPEN_SLOTS;
		head->offset = h->facts.offset + (i == LAGS) - (i == OLD_PONG);
		slot_bitmap_set(&head->slots, 0, i != OWNERS_DIFFER);
		slot_bitmap_set(&head->slots, 10, i == OWNERS_DIFFER);
		node_fixture_deliver(h, primary);
		ck_assert_uint_eq(h->c->migrating_to[0], i == CURRENT ? NODE_NONE : other);
		ck_assert_uint_eq(h->c->importing_from[10], i == CURRENT ? NODE_NONE : other);
		node_fixture_free(h);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("stale_marks", a_slot_counts_as_open_from_when_the_replicas_are_told,
			 a_replica_closes_slots_only_by_a_current_answer);
}
