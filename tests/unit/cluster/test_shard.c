/* tests/unit/cluster/test_shard.c - what a node keeps when primaries change: its data (role.h
 * "Shard of our keys") and its open slots (slots.h "Replicas keep open slots"); and the commands
 * that come in the replication stream. */
#include "tests/unit/runner.h"

#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_command.h"

#define OK "+OK\r\n"

struct shard { /* we and s replicate p; a is another primary, and t its replica */
	struct node_fixture *h;
	uint32_t p, s, a, t;
};

static struct shard
shard_new(void)
{
	struct shard k = {.h = node_fixture_new()};
	k.p = node_fixture_primary(k.h, 'p', 0, 9);
	k.a = node_fixture_primary(k.h, 'a', 10, 19);
	k.s = node_fixture_replica(k.h, 's', k.p);
	k.t = node_fixture_replica(k.h, 't', k.a);
	node_fixture_replica(k.h, 'm', k.p);
	node_fixture_settle(k.h);
	return k;
}

static void
wins(struct shard *k, uint32_t replica)
{
	struct bus_head *head = node_fixture_frame(k->h, BUS_PONG, replica);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = ++head->current_epoch;
	node_fixture_deliver(k->h, replica);
}

static const char *
replicated(struct shard *k, const char *line)
{
	k->h->facts.from_primary = true;
	const char *reply = node_fixture_command(k->h, line);
	k->h->facts.from_primary = false;
	return reply;
}

/* Redis 7.0 names no shard; later versions name the new one in the same frame. */
START_TEST(a_replica_that_follows_its_primary_into_another_shard_has_no_data)
{
	for (unsigned names = 0; names < 2; names++) {
		struct shard k = shard_new();
		struct node *a = &k.h->c->nodes[k.a];
		a->acked_ms = k.h->facts.now_ms;
		struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.p);
		head->replica_of = a->id;
		head->slots = a->slots;
		k.h->msg.ping.extensions = names ? BUS_EXT_SHARD_ID : 0;
		k.h->msg.ping.shard_id = a->shard_id;
		node_fixture_deliver(k.h, k.p);
		ck_assert_uint_eq(k.h->c->nodes[0].primary, k.a);
		ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number, ROLE_OTHER_SHARD);
		ck_assert_ptr_nonnull(node_fixture_traced(k.h, TRACE_SUB_REPLICA));
		node_fixture_frame(k.h, BUS_PING, k.a);
		node_fixture_deliver(k.h, k.a);
		ck_assert_uint_eq(node_fixture_sent(k.h, BUS_PONG)->msg->head.offset, 0);
		node_fixture_free(k.h);
	}
}
END_TEST

/* While we were down, t has joined our shard and replaced p. */
START_TEST(a_replica_keeps_its_data_when_an_unknown_sibling_has_won)
{
	for (unsigned failed = 0; failed < 2; failed++) {
		struct shard k = shard_new();
		const struct node *p = &k.h->c->nodes[k.p];
		struct slot_bitmap slots = p->slots;
		failure_set_flags(k.h->c, k.t, failed ? NODE_PFAIL : 0);
		node_fixture_frame(k.h, BUS_UPDATE, k.a);
		k.h->msg.update = (struct bus_update){
			.config_epoch = 200, .id = k.h->c->nodes[k.t].id, .slots = slots};
		if (!failed)
			ck_assert_int_eq(slots_on_update(k.h->c, k.a, &k.h->msg.update, k.h->out),
					 UPDATE_SHARD_UNKNOWN);
		node_fixture_deliver(k.h, k.a);
		if (!failed) {
			ck_assert_uint_eq(node_fixture_traced(k.h, TRACE_MESSAGE_REFUSED)->number,
					  MESSAGE_UPDATE_SHARD_UNKNOWN);
			struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.t);
			head->replica_of = (struct node_id){{0}};
			head->config_epoch = head->current_epoch = 200;
			head->slots = slots;
			k.h->msg.ping.extensions = 0; /* it has never heard us */
			node_fixture_deliver(k.h, k.t);
			ck_assert_uint_eq(k.h->c->nodes[0].primary, k.p);
			head->type = BUS_PONG;
			k.h->msg.ping.extensions = BUS_EXT_SHARD_ID;
			k.h->msg.ping.shard_id = p->shard_id;
			node_fixture_deliver(k.h, k.t);
		}
		ck_assert_uint_eq(k.h->c->nodes[0].primary, k.t);
		ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number,
				  failed ? ROLE_OTHER_SHARD : 0);
		node_fixture_free(k.h);
	}
}
END_TEST

/* p has given slot 0 to a, and s has won the others. We hear of s first. */
START_TEST(a_failover_during_a_reshard_leaves_us_in_our_shard)
{
	struct shard k = shard_new();
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.s);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, 0, false);
	node_fixture_deliver(k.h, k.s);
	head = node_fixture_frame(k.h, BUS_PONG, k.a);
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, 0, true);
	node_fixture_deliver(k.h, k.a);
	ck_assert_uint_eq(k.h->c->owner[0], k.a);
	ck_assert_uint_eq(k.h->c->nodes[0].primary, k.s);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_replica_keeps_its_data_when_a_sibling_wins_a_renamed_shard)
{
	struct shard k = shard_new();
	node_fixture_frame(k.h, BUS_PONG, k.p);
	k.h->msg.ping.extensions = BUS_EXT_SHARD_ID;
	k.h->msg.ping.shard_id = node_fixture_id('x');
	node_fixture_deliver(k.h, k.p);
	wins(&k, k.s);
	ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number, 0);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(setslot_changes_nothing_before_the_replicas_have_it)
{
	static const char *const lines[] = {
		"CLUSTER SETSLOT 1 MIGRATING $a", "CLUSTER SETSLOT 11 IMPORTING $a",
		"CLUSTER SETSLOT 1 NODE $a", "CLUSTER SETSLOT 2 STABLE TIMEOUT 5"};
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	uint32_t a = node_fixture_primary(h, 'a', 10, 19);
	node_fixture_settle(h);
	ck_assert_str_eq(node_fixture_command(h, "CLUSTER SETSLOT 2 MIGRATING $a"), OK);
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		h->facts.setslot = SETSLOT_CHECK;
		ck_assert_str_eq(node_fixture_command(h, lines[i]), "");
		h->facts.setslot = SETSLOT_TIMED_OUT;
		ck_assert_str_eq(node_fixture_command(h, lines[i]),
				 "-NOREPLICAS Not enough good replicas to write.\r\n");
	}
	ck_assert_uint_eq(h->c->owner[1], 0);
	ck_assert_uint_eq(h->c->migrating_to[1], NODE_NONE);
	ck_assert_uint_eq(h->c->importing_from[11], NODE_NONE);
	ck_assert_uint_eq(h->c->migrating_to[2], a);
	const struct span argv[] = {SPAN("CLUSTER"), SPAN("SETSLOT"), SPAN("2"), SPAN("STABLE")};
	struct reply reply;
	reply_begin(&reply, 2);
	ck_assert_int_eq(cluster_command(h->c, argv, 4, &h->facts, &reply.w, h->out),
			 REQUEST_NO_REPLICAS);
	node_fixture_free(h);
}
END_TEST

START_TEST(open_slots_survive_failovers_at_both_ends)
{
	struct shard k = shard_new();
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 1 MIGRATING $a"),
			 "-ERR Please use SETSLOT only with masters.\r\n");
	ck_assert_str_eq(replicated(&k, "CLUSTER SETSLOT 1 MIGRATING $a TIMEOUT 500"), OK);
	ck_assert_str_eq(replicated(&k, "CLUSTER SETSLOT 11 IMPORTING $a"), OK);
	wins(&k, k.s);
	wins(&k, k.t);
	node_fixture_saved(k.h);
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER FAILOVER TAKEOVER"), OK);
	ck_assert_uint_eq(k.h->c->migrating_to[1], k.t);
	ck_assert_uint_eq(k.h->c->importing_from[11], k.t);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_replica_ends_a_move_with_its_primary)
{
	struct shard k = shard_new();
	replicated(&k, "CLUSTER SETSLOT 1 MIGRATING $a");
	replicated(&k, "CLUSTER SETSLOT 2 MIGRATING $a");
	replicated(&k, "CLUSTER SETSLOT 11 IMPORTING $a");
	ck_assert_str_eq(replicated(&k, "CLUSTER SETSLOT 1 NODE $a"), OK);
	ck_assert_str_eq(replicated(&k, "CLUSTER SETSLOT 11 NODE $p"), OK);
	ck_assert(k.h->c->owner[1] == k.a && k.h->c->migrating_to[1] == NODE_NONE);
	ck_assert(k.h->c->owner[11] == k.p && k.h->c->importing_from[11] == NODE_NONE);
	node_fixture_step(k.h, &(struct cluster_event){.kind = CLUSTER_RESYNCED});
	ck_assert_uint_eq(k.h->c->migrating_to[2], NODE_NONE);
	ck_assert_str_eq(replicated(&k, "CLUSTER SETSLOT 2 MIGRATING $a"), OK);
	node_fixture_command(k.h, "CLUSTER REPLICATE $a");
	ck_assert_uint_eq(k.h->c->migrating_to[2], NODE_NONE);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_claim_of_our_shard_ends_the_import_of_a_slot_without_owner)
{
	struct shard k = shard_new();
	replicated(&k, "CLUSTER SETSLOT 11 IMPORTING $a");
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER DELSLOTS 11"), OK);
	ck_assert_uint_eq(k.h->c->importing_from[11], k.a);
	slot_bitmap_set(&node_fixture_frame(k.h, BUS_PING, k.p)->slots, 11, true);
	node_fixture_deliver(k.h, k.p);
	ck_assert(k.h->c->owner[11] == k.p && k.h->c->importing_from[11] == NODE_NONE);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_late_header_reopens_no_import_of_a_slot_that_has_gone_back)
{
	struct shard k = shard_new();
	replicated(&k, "CLUSTER SETSLOT 11 IMPORTING $a");
	replicated(&k, "CLUSTER SETSLOT 11 NODE $p");
	replicated(&k, "CLUSTER SETSLOT 11 MIGRATING $a");
	replicated(&k, "CLUSTER SETSLOT 11 NODE $a");
	const uint32_t claimants[] = {k.p, k.a};
	for (unsigned i = 0; i < 2; i++) {
		struct bus_head *head = node_fixture_frame(k.h, BUS_PING, claimants[i]);
		slot_bitmap_set(&head->slots, 11, true);
		head->config_epoch = ++head->current_epoch;
		node_fixture_deliver(k.h, claimants[i]);
		ck_assert_uint_eq(k.h->c->owner[11], claimants[i]);
	}
	ck_assert_uint_eq(k.h->c->importing_from[11], NODE_NONE);
	node_fixture_free(k.h);
}
END_TEST

START_TEST(only_the_replica_that_its_primary_names_asks_for_votes)
{
	struct shard k = shard_new();
	ck_assert(node_fixture_command(k.h, "CLUSTER FAILOVER FORCE REPLICAID $m")[0] == '-');
	ck_assert_str_eq(replicated(&k, "CLUSTER FAILOVER FORCE REPLICAID $s"), OK);
	ck_assert_int_eq(k.h->c->election.state, ELECTION_IDLE);
	ck_assert_str_eq(replicated(&k, "CLUSTER FAILOVER FORCE REPLICAID $m"), OK);
	ck_assert_ptr_nonnull(node_fixture_sent(k.h, BUS_AUTH_REQUEST));
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_claim_with_a_fallen_epoch_counts_after_the_timeout)
{
	struct shard k = shard_new();
	k.h->c->nodes[k.a].epoch_ms = k.h->facts.now_ms;
	for (unsigned late = 0; late < 2; late++) {
		struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.a);
		head->config_epoch = 0;
		slot_bitmap_set(&head->slots, 20, true);
		node_fixture_deliver(k.h, k.a);
		ck_assert_uint_eq(k.h->c->owner[20], late ? k.a : NODE_NONE);
		k.h->facts.now_ms += HAND_T;
	}
	node_fixture_free(k.h);
}
END_TEST

START_TEST(a_primary_that_names_another_shard_has_not_renamed_ours)
{
	struct shard k = shard_new();
	struct node *a = &k.h->c->nodes[k.a];
	a->shard_id = node_fixture_id('x');
	node_fixture_frame(k.h, BUS_PONG, k.p);
	k.h->msg.ping.extensions = BUS_EXT_SHARD_ID;
	k.h->msg.ping.shard_id = a->shard_id;
	node_fixture_deliver(k.h, k.p);
	struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.p);
	head->replica_of = a->id;
	head->slots = a->slots;
	node_fixture_deliver(k.h, k.p);
	ck_assert_uint_eq(node_fixture_find(k.h, EFFECT_ROLE, 0)->number, ROLE_OTHER_SHARD);
	node_fixture_free(k.h);
}
END_TEST

/* p leaves for the shard of a, and we cannot follow it. */
START_TEST(no_replica_leads_under_the_id_of_its_primarys_next_shard)
{
	enum { SEEMS_OLD, FOLLOWS_A_REPLICA, SHOWS_OLD_ROLE, HEADERS };
	for (int header = 0; header < HEADERS; header++) {
		struct shard k = shard_new();
		const struct node *nodes = k.h->c->nodes;
		struct node_id ours = nodes[0].shard_id;
		struct bus_head *head = node_fixture_frame(k.h, BUS_PONG, k.p);
		if (header != SHOWS_OLD_ROLE)
			head->replica_of = nodes[header == SEEMS_OLD ? k.a : k.t].id;
		if (header == SEEMS_OLD)
			head->config_epoch = nodes[k.a].config_epoch - 1;
		k.h->msg.ping.extensions = BUS_EXT_SHARD_ID;
		k.h->msg.ping.shard_id = nodes[k.a].shard_id;
		node_fixture_deliver(k.h, k.p);
		ck_assert(header == SHOWS_OLD_ROLE || !view_same_shard(k.h->c, 0, k.a));
		ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER FAILOVER TAKEOVER"), OK);
		ck_assert(node_id_equal(&nodes[0].shard_id, &ours));
		wins(&k, k.s);
		ck_assert(header == SHOWS_OLD_ROLE || !view_same_shard(k.h->c, k.s, k.a));
		node_fixture_free(k.h);
	}
}
END_TEST

START_TEST(a_new_shard_id_is_shown_together_with_the_new_role)
{
	struct shard k = shard_new();
	struct node_id ids[] = {k.h->c->nodes[0].shard_id, node_fixture_id('x')};
	k.h->c->nodes[k.a].shard_id = ids[1];
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER REPLICATE $a"), OK);
	for (unsigned saved = 0; saved < 2; saved++) {
		node_fixture_frame(k.h, BUS_PING, k.s)->message_flags |= BUS_EXT_DATA;
		node_fixture_deliver(k.h, k.s);
		const struct bus_msg *pong = node_fixture_sent(k.h, BUS_PONG)->msg;
		ck_assert(node_id_equal(&pong->head.replica_of,
					&k.h->c->nodes[saved ? k.a : k.p].id));
		ck_assert(node_id_equal(&pong->ping.shard_id, &ids[saved]));
		node_fixture_saved(k.h);
	}
	node_fixture_free(k.h);
}
END_TEST

START_TEST(an_importer_takes_a_slot_only_if_its_source_says_so)
{
	struct shard k = shard_new();
	node_fixture_command(k.h, "CLUSTER FAILOVER TAKEOVER");
	node_fixture_saved(k.h);
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 11 IMPORTING $m"),
			 "-ERR Target node is myself\r\n");
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 11 IMPORTING $a TIMEOUT -1"),
			 "-ERR timeout is negative\r\n");
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 11 IMPORTING $a"), OK);
	struct bus_head *head = node_fixture_frame(k.h, BUS_PING, k.a);
	slot_bitmap_set(&head->slots, 11, false);
	node_fixture_deliver(k.h, k.a);
	ck_assert_uint_eq(k.h->c->owner[11], k.a);
	const uint32_t senders[] = {k.t, k.a}; /* only the source can say that the slot is ours */
	for (size_t i = 0; i < 2; i++) {
		node_fixture_frame(k.h, BUS_UPDATE, senders[i]);
		k.h->msg.update = (struct bus_update){.id = k.h->c->nodes[0].id};
		slot_bitmap_set(&k.h->msg.update.slots, 11, true);
		slot_bitmap_set(&k.h->msg.update.slots, 12, true);
		node_fixture_deliver(k.h, senders[i]);
		ck_assert_uint_eq(k.h->c->owner[11], senders[i] == k.a ? 0 : k.a);
		ck_assert_uint_eq(k.h->c->owner[12], k.a);
	}
	struct bus_msg stalled = k.h->msg;
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 11 NODE $a"), OK);
	ck_assert_str_eq(node_fixture_command(k.h, "CLUSTER SETSLOT 11 IMPORTING $a"), OK);
	enum { REFUTED, LEFT_LATER, UNSAVED, CONFIRMED, CASES };
	for (int i = 0; i < CASES; i++) {
		bool is_shown = i == REFUTED || i == UNSAVED;
		k.h->msg = stalled;
		if (is_shown)
			node_fixture_deliver(k.h, k.a);
		k.h->facts.now_ms += i == REFUTED ? HAND_T + 1 : 1;
		k.h->c->nodes[k.a].ping_sent_ms = k.h->facts.now_ms;
		slot_bitmap_set(&node_fixture_frame(k.h, BUS_PONG, k.a)->slots, 11, is_shown);
		node_fixture_deliver(k.h, k.a);
		ck_assert_uint_eq(k.h->c->owner[11], i == CONFIRMED ? 0 : k.a);
	}
	node_fixture_free(k.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("shard", a_replica_that_follows_its_primary_into_another_shard_has_no_data,
			 a_replica_keeps_its_data_when_a_sibling_wins_a_renamed_shard,
			 a_replica_keeps_its_data_when_an_unknown_sibling_has_won,
			 setslot_changes_nothing_before_the_replicas_have_it,
			 open_slots_survive_failovers_at_both_ends,
			 a_replica_ends_a_move_with_its_primary,
			 a_late_header_reopens_no_import_of_a_slot_that_has_gone_back,
			 a_claim_of_our_shard_ends_the_import_of_a_slot_without_owner,
			 only_the_replica_that_its_primary_names_asks_for_votes,

			 a_claim_with_a_fallen_epoch_counts_after_the_timeout,
			 a_primary_that_names_another_shard_has_not_renamed_ours,
			 no_replica_leads_under_the_id_of_its_primarys_next_shard,
			 a_new_shard_id_is_shown_together_with_the_new_role,
			 a_failover_during_a_reshard_leaves_us_in_our_shard,
			 an_importer_takes_a_slot_only_if_its_source_says_so);
}
