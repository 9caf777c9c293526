/* tests/unit/cluster/test_role.c - roles of others by their headers, our own by decision; epochs
 * (RULES.md "Epochs heard", "Role of a peer", "Following the claimant", "Collision of epochs",
 * "Epoch without votes" and "Shard ids"). */
#include "tests/unit/runner.h"

#include "cluster/core/epoch.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_ask.h"

struct cast {
	struct node_fixture *h;
	uint32_t b, c, r; /* r replicates b */
};

static struct cast
cast_new(void)
{
	struct cast k = {.h = node_fixture_new()};
	node_fixture_primary(k.h, 'm', 0, 9);
	k.b = node_fixture_primary(k.h, 'b', 10, 19);
	k.c = node_fixture_primary(k.h, 'c', 20, 29);
	k.r = node_fixture_replica(k.h, 'r', k.b);
	node_fixture_settle(k.h);
	return k;
}

START_TEST(replica_of_makes_the_role_whatever_the_flags)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.r);
	head->flags = NODE_PRIMARY;
	node_fixture_deliver(k.h, k.r);
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_REPLICA));
	head = node_fixture_frame(k.h, BUS_PING, k.r);
	head->replica_of = k.h->c->nodes[k.c].id;
	head->config_epoch = 'c';
	head->slots = k.h->c->nodes[k.c].slots;
	node_fixture_deliver(k.h, k.r);
	ck_assert_uint_eq(k.h->c->nodes[k.r].primary, k.c);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_replica_that_leads_is_a_primary_with_what_it_claims)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.r);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = head->current_epoch = 'z';
	node_fixture_deliver(k.h, k.r);
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_PRIMARY) &&
		  node_fixture_flagged(k.h, k.r, NODE_MIGRATE_TO));
	ck_assert_uint_eq(k.h->c->owner[10], k.r);
	ck_assert_uint_eq(k.h->c->nodes[k.b].slot_count, 0);
	ck_assert_uint_eq(node_fixture_traced(k.h, TRACE_ROLE_CHANGED)->node, k.r);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_primary_that_follows_in_its_shard_hands_its_slots_over)
{
	struct cast k = cast_new();
	struct bus_head *head =
		node_fixture_frame(k.h, BUS_PONG, k.b); /* r won; we have not heard of it yet */
	head->replica_of = k.h->c->nodes[k.r].id;
	head->config_epoch = head->current_epoch = 'z';
	slot_bitmap_set(&head->slots, 19, false);
	node_fixture_deliver(k.h, k.b);
	ck_assert(node_fixture_flagged(k.h, k.b, NODE_REPLICA) &&
		  !node_fixture_flagged(k.h, k.b, NODE_MIGRATE_TO));
	ck_assert_uint_eq(k.h->c->nodes[k.b].primary, k.r);
	ck_assert_uint_eq(k.h->c->owner[10], k.r);
	ck_assert_uint_eq(k.h->c->owner[19], k.r);
	ck_assert(slot_bitmap_has(&k.h->c->slot_flags.not_claiming, 19));
	ck_assert_uint_eq(k.h->c->nodes[k.r].config_epoch, 'z');
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_primary_that_leaves_its_shard_leaves_its_slots)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.b);
	head->replica_of = k.h->c->nodes[k.c].id;
	head->config_epoch = 'c';
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->nodes[k.b].primary, k.c);
	ck_assert_uint_eq(k.h->c->owner[10], NODE_NONE);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_header_of_yesterday_changes_no_role)
{
	struct cast k = cast_new();
	/* c claims to follow b with an epoch that b has left behind. */
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.c);
	head->replica_of = k.h->c->nodes[k.b].id;
	head->config_epoch = 'b' - 1;
	node_fixture_deliver(k.h, k.c);
	ck_assert(node_fixture_flagged(k.h, k.c, NODE_PRIMARY));
	/* r was a primary of epoch 'y' once: its old claim is older than that. */
	k.h->c->nodes[k.r].config_epoch = 'y';
	k.h->c->nodes[k.r].epoch_ms = k.h->facts.now_ms;
	k.h->c->live.current_epoch = 'z';
	persist_want(k.h->c);
	head = node_fixture_frame(k.h, BUS_PONG, k.r);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = 'x';
	node_fixture_deliver(k.h, k.r);
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_REPLICA));
	/* Without a claim it is believed: a replica that was reset. */
	head->slots = (struct slot_bitmap){{0}};
	node_fixture_deliver(k.h, k.r);
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_PRIMARY));
	node_fixture_free(k.h);
}
END_TEST

/* What a winner sent before it won may come after, on its other link: found by
 * scripts/lab chaos with stock members. */
START_TEST(a_winner_is_no_replica_by_what_it_sent_before)
{
	for (unsigned late = 0; late < 2; late++) {
		struct cast k = cast_new();
		struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.r);
		head->replica_of = (struct node_id){{0}};
		head->config_epoch = head->current_epoch = 'z';
		node_fixture_deliver(k.h, k.r);
		ck_assert_uint_eq(k.h->c->owner[10], k.r);
		if (late) /* nothing is on its way for so long: it gave its slots away */
			node_fixture_tick(k.h, k.h->c->config.node_timeout_ms);
		head = node_fixture_frame(k.h, BUS_PING, k.r);
		head->replica_of = k.h->c->nodes[k.b].id;
		head->config_epoch = 'b';
		head->slots = k.h->c->nodes[k.b].slots;
		node_fixture_deliver(k.h, k.r);
		ck_assert(node_fixture_flagged(k.h, k.r, late ? NODE_REPLICA : NODE_PRIMARY));
		ck_assert_uint_eq(k.h->c->owner[10], late ? k.b : k.r);
		ck_assert(slot_bitmap_has(&k.h->c->slot_flags.not_claiming, 10) == late);
		node_fixture_free(k.h);
	}
}
END_TEST

/* redis-cli --cluster create gives a future replica a greater epoch than its primary's. */
START_TEST(a_replica_that_seemed_an_empty_primary_is_believed_when_asked)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.r);
	head->replica_of = (struct node_id){{0}};
	head->slots = (struct slot_bitmap){0};
	head->config_epoch = head->current_epoch = 'z';
	node_fixture_deliver(k.h, k.r);
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_PRIMARY));
	node_fixture_tick(k.h, CLUSTER_TICK_MS);
	k.h->c->nodes[k.r].acked_ms = k.h->c->nodes[k.r].pong_received_ms = k.h->facts.now_ms;
	head = node_fixture_frame(k.h, BUS_PONG, k.r);
	head->replica_of = k.h->c->nodes[k.b].id;
	head->config_epoch = 'b';
	head->slots = k.h->c->nodes[k.b].slots;
	node_fixture_receive(k.h, k.h->c->nodes[k.r].in); /* on this link it may be old */
	ck_assert(node_fixture_flagged(k.h, k.r, NODE_PRIMARY));
	k.h->c->nodes[k.r].acked_ms = 0;
	node_fixture_receive(k.h, k.h->c->nodes[k.r].out);
	ck_assert_uint_eq(k.h->c->nodes[k.r].primary, k.b);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(who_took_our_place_is_no_replica_of_ours_by_a_late_header)
{
	static const struct {
		uint64_t epoch;
		bool taken;
	} cases[] = {{'b' - 1, false}, {'b', true}, {'b' + 1, true}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct node_fixture *h = node_fixture_new();
		uint32_t b = node_fixture_primary(h, 'b', 0, 99);
		h->c->live.current_epoch = 'z';
		node_fixture_replica(h, 'm', b);
		node_fixture_settle(h);
		struct bus_head *head = node_fixture_frame(h, BUS_PONG, b);
		head->replica_of = h->c->nodes[0].id;
		head->config_epoch = cases[i].epoch;
		node_fixture_receive(h, h->c->nodes[b].in);
		ck_assert(node_is_replica(&h->c->nodes[b]) == cases[i].taken);
		ck_assert_uint_eq(h->c->nodes[b].slot_count, cases[i].taken ? 0 : 100);
		ck_assert_uint_eq(h->c->nodes[0].primary, b);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_replica_of_a_stranger_has_an_unknown_primary)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.c);
	head->replica_of = node_fixture_id('z');
	node_fixture_deliver(k.h, k.c);
	ck_assert(node_fixture_flagged(k.h, k.c, NODE_REPLICA));
	ck_assert_uint_eq(k.h->c->nodes[k.c].primary, NODE_NONE);
	ck_assert_uint_eq(k.h->c->owner[20], NODE_NONE);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_node_without_role_learns_it)
{
	for (unsigned replica = 0; replica < 2; replica++) {
		struct cast k = cast_new();
		uint32_t n = node_fixture_add(k.h, 'n', 0);
		struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, n);
		if (replica)
			head->replica_of = k.h->c->nodes[k.b].id;
		node_fixture_deliver(k.h, n);
		ck_assert(node_fixture_flagged(k.h, n, replica ? NODE_REPLICA : NODE_PRIMARY));
		node_fixture_free(k.h);
	}
}
END_TEST

START_TEST(a_chain_is_followed_to_its_head)
{
	struct cast k = cast_new();
	k.h->c->nodes[k.c].acked_ms = k.h->facts.now_ms;
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	node_fixture_replica(k.h, 'm', k.b);
	node_fixture_settle(k.h);
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.b);
	head->replica_of = k.h->c->nodes[k.c].id;
	head->config_epoch = 'c';
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->nodes[0].primary, k.c);
	ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->node, k.c);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(nobody_follows_itself_round_a_chain)
{
	struct cast k = cast_new();
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	node_fixture_replica(k.h, 'm', k.b);
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.b);
	head->replica_of = k.h->c->nodes[0].id;
	head->config_epoch = head->current_epoch = 'z';
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->nodes[0].primary, k.b);
	ck_assert_uint_eq(k.h->c->nodes[k.b].primary, 0);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(replicate_is_refused_for_a_reason)
{
	struct cast k = cast_new();
	uint32_t shaking = node_fixture_add(k.h, 's', NODE_HANDSHAKE);
	step_begin(k.h->c, &k.h->facts, k.h->out);
	ck_assert_int_eq(role_replicate(k.h->c, NODE_NONE, k.h->out), REPLICATE_UNKNOWN_NODE);
	ck_assert_int_eq(role_replicate(k.h->c, shaking, k.h->out), REPLICATE_UNKNOWN_NODE);
	ck_assert_int_eq(role_replicate(k.h->c, 0, k.h->out), REPLICATE_MYSELF);
	ck_assert_int_eq(role_replicate(k.h->c, k.r, k.h->out), REPLICATE_A_REPLICA);
	ck_assert_int_eq(role_replicate(k.h->c, k.b, k.h->out), REPLICATE_NOT_EMPTY);
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	k.h->keys[12345] = 1;
	ck_assert_int_eq(role_replicate(k.h->c, k.b, k.h->out), REPLICATE_NOT_EMPTY);
	k.h->keys[12345] = 0;
	ck_assert_int_eq(role_replicate(k.h->c, k.b, k.h->out), REPLICATE_ALLOWED);
	k.h->keys[12345] = 1; /* a replica may have keys */
	ck_assert_int_eq(role_replicate(k.h->c, k.c, k.h->out), REPLICATE_ALLOWED);
	step_end(k.h->c, k.h->out);
	ck_assert_uint_eq(k.h->c->nodes[0].primary, k.c);
	/* Valkey 8.1: everybody is told, when it is on disk (RULES.md "Becoming a replica"). */
	ck_assert(node_id_equal(&node_fixture_announced(k.h)->replica_of, &k.h->c->nodes[k.c].id));
	node_fixture_free(k.h);
}
END_TEST

/* We replicate b; r, which replicates it too, takes over. names_shard: false
 * for nodes of Redis 7.0. */
static uint64_t
role_number_after_failover(bool names_shard)
{
	struct cast k = cast_new();
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	node_fixture_replica(k.h, 'm', k.b);
	k.h->c->nodes[0].shard_id = k.h->c->nodes[k.b].shard_id;
	k.h->c->nodes[k.r].shard_id =
		names_shard ? k.h->c->nodes[k.b].shard_id : (struct node_id){{0}};
	node_fixture_settle(k.h);
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.r);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = head->current_epoch = 'z';
	node_fixture_deliver(k.h, k.r);
	ck_assert_uint_eq(k.h->c->nodes[0].primary, k.r);
	uint64_t number = node_fixture_find(k.h, EFFECT_ROLE, 0)->number;
	node_fixture_free(k.h);
	return number;
}

START_TEST(a_role_says_whether_the_data_is_of_another_shard)
{
	ck_assert_uint_eq(role_number_after_failover(true), 0);
	ck_assert_uint_eq(role_number_after_failover(false), 0);
	struct cast k = cast_new();
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	node_fixture_settle(k.h);
	step_begin(k.h->c, &k.h->facts, k.h->out);
	view_set_importing(k.h->c, 25, k.c);
	role_follow(k.h->c, k.b, k.h->out); /* we led a shard of our own */
	ck_assert_uint_eq(k.h->c->importing_from[25], NODE_NONE);
	step_end(k.h->c, k.h->out);
	ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number, ROLE_OTHER_SHARD);
	step_begin(k.h->c, &k.h->facts, k.h->out);
	role_follow(k.h->c, k.c, k.h->out);
	step_end(k.h->c, k.h->out);
	ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number, ROLE_OTHER_SHARD);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_replica_says_its_primarys_shard_id)
{
	struct cast k = cast_new();
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(k.h->c, (uint16_t)slot, NODE_NONE);
	/* Redis 7.0 has none: one is made up. */
	k.h->c->nodes[k.b].shard_id = (struct node_id){{0}};
	step_begin(k.h->c, &k.h->facts, k.h->out);
	role_follow(k.h->c, k.b, k.h->out);
	step_end(k.h->c, k.h->out);
	ck_assert(!node_id_is_nobody(&k.h->c->nodes[0].shard_id));
	ck_assert(node_id_equal(&k.h->c->nodes[0].shard_id, &k.h->c->nodes[k.b].shard_id));
	node_fixture_frame(k.h, BUS_PING, k.b)->message_flags = BUS_EXT_DATA;
	k.h->msg.ping.extensions = BUS_EXT_SHARD_ID;
	k.h->msg.ping.shard_id = node_fixture_id('7');
	node_fixture_deliver(k.h, k.b);
	ck_assert_mem_eq(k.h->c->nodes[0].shard_id.bytes, node_fixture_id('7').bytes, NODE_ID_LEN);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(epochs_are_heard_and_saved)
{
	struct cast k = cast_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.b);
	head->current_epoch = 1000;
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->live.current_epoch, 1000);
	ck_assert_uint_eq(node_fixture_count(k.h, EFFECT_PERSIST), 1);
	ck_assert_uint_lt(node_fixture_sent(k.h, BUS_PONG)->msg->head.current_epoch,
			  1000); /* not yet on disk: not shown */
	node_fixture_saved(k.h);
	head->current_epoch = 3; /* nor does it ever fall */
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->live.current_epoch, 1000);
	ck_assert_uint_eq(node_fixture_sent(k.h, BUS_PONG)->msg->head.current_epoch, 1000);
	/* Even of a peer whose current epoch is behind (view.h "Epochs only rise"). */
	head->config_epoch = 2000;
	node_fixture_deliver(k.h, k.b);
	ck_assert_uint_eq(k.h->c->live.current_epoch, 2000);
	ck_assert_uint_eq(k.h->c->nodes[k.b].config_epoch, 2000);
	/* A replica's is its primary's. */
	node_fixture_frame(k.h, BUS_PING, k.r)->config_epoch = 3000;
	node_fixture_deliver(k.h, k.r);
	ck_assert_uint_eq(k.h->c->nodes[k.r].config_epoch, 0);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(of_two_with_one_epoch_the_smaller_id_moves)
{
	static const struct {
		char id;
		bool moves;
	} cases[] = {
		{'n', true},
		{'l', false},
	};
	for (size_t i = 0; i < 2; i++) {
		struct cast k = cast_new();
		uint32_t n = node_fixture_primary(k.h, cases[i].id, 50, 59);
		k.h->c->nodes[n].config_epoch = 'm';
		node_fixture_settle(k.h);
		uint64_t current = k.h->c->live.current_epoch;
		node_fixture_frame(k.h, BUS_PING, n);
		node_fixture_deliver(k.h, n);
		ck_assert_uint_eq(k.h->c->nodes[0].config_epoch,
				  cases[i].moves ? current + 1 : 'm');
		ck_assert((node_fixture_traced(k.h, TRACE_EPOCH_COLLISION) != NULL) ==
			  cases[i].moves);
		if (cases[i].moves)
			ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_PERSIST, 0)->number,
					  k.h->c->in_flight_number);
		node_fixture_free(k.h);
	}
}
END_TEST

START_TEST(a_bump_is_needed_only_below_the_greatest)
{
	struct cast k = cast_new();
	step_begin(k.h->c, &k.h->facts, k.h->out);
	ck_assert(!epoch_bump(k.h->c, k.h->out)); /* ours is the greatest */
	k.h->c->live.current_epoch = 300;
	k.h->c->nodes[k.b].config_epoch = 300;
	ck_assert(epoch_bump(k.h->c, k.h->out));
	ck_assert_uint_eq(k.h->c->nodes[0].config_epoch, 301);
	ck_assert(!epoch_bump(k.h->c, k.h->out));
	step_end(k.h->c, k.h->out);
	ck_assert_uint_eq(node_fixture_traced(k.h, TRACE_EPOCH_BUMP)->number, 301);
	node_fixture_free(k.h);
}
END_TEST

/* Redis 7.0's clusterGetMaxEpoch() counts the current epoch, too: a replica
 * elsewhere may be about to win it. */
START_TEST(a_bump_goes_above_the_epoch_of_an_election_under_way)
{
	struct cast k = cast_new();
	uint64_t ours = k.h->c->nodes[0].config_epoch;
	step_begin(k.h->c, &k.h->facts, k.h->out);
	k.h->c->live.current_epoch = ours + 1;
	ck_assert(epoch_bump(k.h->c, k.h->out));
	ck_assert_uint_eq(k.h->c->nodes[0].config_epoch, ours + 2);
	step_end(k.h->c, k.h->out);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(set_config_epoch_is_for_new_nodes)
{
	struct cast k = cast_new();
	ck_assert_int_eq(epoch_set(k.h->c, 5), SET_EPOCH_KNOWS_NODES);
	node_fixture_free(k.h);
	struct node_fixture *h = node_fixture_new();
	ck_assert_int_eq(epoch_set(h->c, EPOCH_MAX), SET_EPOCH_TOO_GREAT);
	ck_assert_int_eq(epoch_set(h->c, 5), SET_EPOCH_DONE);
	ck_assert_uint_eq(h->c->live.current_epoch, 5);
	ck_assert_int_eq(epoch_set(h->c, 6), SET_EPOCH_NOT_ZERO);
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("role", replica_of_makes_the_role_whatever_the_flags,
			 a_replica_that_leads_is_a_primary_with_what_it_claims,
			 a_primary_that_follows_in_its_shard_hands_its_slots_over,
			 a_primary_that_leaves_its_shard_leaves_its_slots,
			 a_header_of_yesterday_changes_no_role,
			 a_winner_is_no_replica_by_what_it_sent_before,
			 a_replica_that_seemed_an_empty_primary_is_believed_when_asked,
			 who_took_our_place_is_no_replica_of_ours_by_a_late_header,
			 a_replica_of_a_stranger_has_an_unknown_primary,
			 a_node_without_role_learns_it, a_chain_is_followed_to_its_head,
			 nobody_follows_itself_round_a_chain, replicate_is_refused_for_a_reason,
			 a_role_says_whether_the_data_is_of_another_shard,
			 a_replica_says_its_primarys_shard_id, epochs_are_heard_and_saved,
			 of_two_with_one_epoch_the_smaller_id_moves,
			 a_bump_is_needed_only_below_the_greatest,
			 a_bump_goes_above_the_epoch_of_an_election_under_way,
			 set_config_epoch_is_for_new_nodes);
}
