/* tests/unit/cluster/test_view.c - the table of nodes, numbered saves, and
 * frames that nobody should send. */
#include "tests/unit/runner.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/persist.h"
#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_ask.h"

START_TEST(a_new_node_knows_itself_alone)
{
	struct node_fixture *h = node_fixture_new();
	ck_assert_uint_eq(h->c->node_count, 1);
	ck_assert_uint_eq(h->c->nodes[0].flags, NODE_MYSELF | NODE_PRIMARY);
	ck_assert(node_id_is_valid(&h->c->nodes[0].shard_id));
	ck_assert_uint_eq(h->c->durable_number, 1); /* its name is saved first of all */
	node_fixture_free(h);
}
END_TEST

START_TEST(ids_and_links_are_found_through_any_sequence_of_changes)
{
	struct node_fixture *h = node_fixture_new();
	struct prng prng;
	prng_seed(&prng, 5);
	bus_link last = 1;
	for (unsigned i = 0; i < 3000; i++) {
		uint32_t node = (uint32_t)prng_below(&prng, HAND_NODES);
		bool known = node != 0 && view_has(h->c, node);
		struct node_id id = view_random_id(h->c);
		step_begin(h->c, &h->facts, h->out);
		switch (prng_below(&prng, 4)) {
		case 0:
			if (h->c->node_count < HAND_NODES)
				ck_assert_uint_ne(view_add(h->c, &id, NODE_PRIMARY), NODE_NONE);
			break;
		case 1:
			if (known)
				view_remove(h->c, node, h->out);
			break;
		case 2:
			if (known)
				view_rename(h->c, node, &id);
			break;
		default:
			if (known)
				view_set_in(h->c, node,
					    prng_below(&prng, 3) == 0 ? 0 : (last += 2));
		}
		step_end(h->c, h->out);
		cluster_check(h->c); /* finds each by id and by link */
	}
	ck_assert_uint_eq(view_find(h->c, &(struct node_id){{'x'}}), NODE_NONE);
	ck_assert_uint_eq(view_by_link(h->c, last + 2), NODE_NONE);
	ck_assert_uint_eq(view_by_link(h->c, 0), NODE_NONE);
	node_fixture_free(h);
}
END_TEST

START_TEST(owners_roles_and_counts_agree_after_any_changes)
{
	struct node_fixture *h = node_fixture_new();
	struct prng prng;
	prng_seed(&prng, 6);
	for (int i = 0; i < 10; i++)
		node_fixture_add(h, (char)('a' + i), NODE_PRIMARY);
	for (unsigned i = 0; i < 500; i++) {
		uint32_t node = (uint32_t)prng_below(&prng, 11);
		for (unsigned j = 0; j < 20; j++) {
			uint16_t slot = (uint16_t)prng_below(&prng, 64);
			bool may_own =
				node_is_primary(&h->c->nodes[node]) && prng_below(&prng, 5) > 0;
			view_set_owner(h->c, slot, may_own ? node : NODE_NONE);
		}
		uint32_t other = (uint32_t)prng_below(&prng, 11);
		if (h->c->nodes[other].slot_count == 0 && other != node)
			view_set_role(h->c, other, true, node);
		else if (prng_below(&prng, 2) == 0)
			view_set_role(h->c, other, false, NODE_NONE);
		node_fixture_settle(h);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(a_shard_is_a_root_or_an_id)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9), c = node_fixture_primary(h, 'c', 10, 19),
		 r = node_fixture_replica(h, 'r', b);
	ck_assert(view_same_shard(h->c, b, r) && view_same_shard(h->c, r, b));
	ck_assert(!view_same_shard(h->c, b, c) && !view_same_shard(h->c, r, c));
	h->c->nodes[c].shard_id = h->c->nodes[b].shard_id;
	ck_assert(view_same_shard(h->c, b, c));
	h->c->nodes[b].shard_id = h->c->nodes[c].shard_id =
		(struct node_id){{0}}; /* unknown is not equal */
	ck_assert(!view_same_shard(h->c, b, c));
	node_fixture_free(h);
}
END_TEST

START_TEST(one_save_flies_and_the_next_holds_the_rest)
{
	struct node_fixture *h = node_fixture_new();
	persist_want(h->c);
	node_fixture_tick(h, 1);
	uint64_t first = node_fixture_find(h, EFFECT_PERSIST, 0)->number;
	h->c->live.current_epoch = 9;
	persist_want(h->c);
	node_fixture_tick(h, 1);
	ck_assert_ptr_null(node_fixture_find(h, EFFECT_PERSIST, 0));
	static const int64_t wrong[] = {-1, 1, 1000};
	for (size_t i = 0; i < 3; i++) {
		struct cluster_event event = {.kind = CLUSTER_PERSISTED,
					      .number = first + (uint64_t)wrong[i]};
		node_fixture_step(h, &event);
		ck_assert_uint_eq(h->c->in_flight_number, first);
	}
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED, .number = first});
	ck_assert_uint_eq(h->c->durable.current_epoch, 0);
	ck_assert_uint_eq(node_fixture_find(h, EFFECT_PERSIST, 0)->number, first + 1);
	node_fixture_step(h,
			  &(struct cluster_event){.kind = CLUSTER_PERSISTED, .number = first + 1});
	ck_assert_uint_eq(h->c->durable.current_epoch, 9);
	ck_assert_ptr_null(node_fixture_find(h, EFFECT_PERSIST, 0));
	node_fixture_free(h);
}
END_TEST

/* persist.h "What is synced". */
static enum save_kind
saved_as(struct node_fixture *h)
{
	node_fixture_tick(h, 1);
	enum save_kind kind = node_fixture_find(h, EFFECT_PERSIST, 0)->save;
	node_fixture_saved(h);
	return kind;
}

START_TEST(slots_need_no_fsync_and_epochs_votes_and_roles_do)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 10, 19);
	node_fixture_settle(h);
	slots_open(h->c, 0, b, NODE_NONE); /* except for our first slot */
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	slots_assign(h->c, 0, 0, h->out);
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	node_fixture_primary(h, 'm', 0, 9);
	node_fixture_settle(h);
	slots_open(h->c, 15, b, NODE_NONE); /* SETSLOT 15 IMPORTING b */
	ck_assert_int_eq(saved_as(h), SAVE_SLOTS);
	ck_assert_uint_eq(h->c->saved.count, 1);
	ck_assert_uint_eq(h->c->saved.slots[0], 15);
	slots_assign(h->c, 15, 0, h->out);
	slots_assign(h->c, 5, b, h->out);
	ck_assert_int_eq(saved_as(h), SAVE_SLOTS);
	ck_assert_uint_eq(h->c->saved.count, 2);
	persist_want(h->c); /* as a peer's new address */
	ck_assert_int_eq(saved_as(h), SAVE_LATER);
	slots_assign(h->c, 5, 0, h->out);
	persist_want(h->c); /* the line may rest on what is not in the file */
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	for (uint16_t slot = 100; slot <= 100 + CHANGED_SLOTS_MAX; slot++)
		slots_assign(h->c, slot, b, h->out);
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	h->c->live.current_epoch++;
	persist_slot(h->c, 5);
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	persist_number(h->c); /* as whoever holds a frame or a reply back */
	ck_assert_int_eq(saved_as(h), SAVE_SYNCED);
	node_fixture_free(h);
}
END_TEST

START_TEST(every_frame_that_is_refused_has_its_reason)
{
	static const struct {
		enum message_refusal refusal;
		enum bus_type type;
	} cases[] = {
		{MESSAGE_BAD_ID, BUS_PING},
		{MESSAGE_BAD_ID, BUS_PONG},
		{MESSAGE_OWN_REPLICA, BUS_PING},
		{MESSAGE_EPOCH_TOO_GREAT, BUS_PING},
		{MESSAGE_EPOCH_TOO_GREAT, BUS_PONG},
		{MESSAGE_EPOCH_TOO_GREAT, BUS_UPDATE},
		{MESSAGE_FROM_MYSELF, BUS_FAIL},
		{MESSAGE_UNKNOWN_SENDER, BUS_AUTH_REQUEST},
		{MESSAGE_UNKNOWN_TYPE, BUS_TYPE_COUNT},
		{MESSAGE_TAKEN, BUS_PUBLISH},
		{MESSAGE_TAKEN, BUS_MODULE},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct node_fixture *h = node_fixture_new();
		uint32_t b = node_fixture_primary(h, 'b', 0, 9);
		node_fixture_settle(h);
		struct bus_head *head = node_fixture_frame(h, cases[i].type, b);
		bus_link link = h->c->nodes[b].in;
		switch ((unsigned)cases[i].refusal) {
		case MESSAGE_BAD_ID:
			if (cases[i].type == BUS_PING)
				head->sender.bytes[39] = 0;
			else
				head->replica_of = (struct node_id){{'A'}};
			break;
		case MESSAGE_OWN_REPLICA:
			head->replica_of = head->sender;
			break;
		case MESSAGE_EPOCH_TOO_GREAT:
			if (cases[i].type == BUS_PING)
				head->current_epoch = EPOCH_MAX;
			else if (cases[i].type == BUS_PONG)
				head->config_epoch = UINT64_MAX;
			else
				h->msg.update = (struct bus_update){.id = head->sender,
								    .config_epoch = EPOCH_MAX};
			break;
		case MESSAGE_FROM_MYSELF:
			head->sender = h->c->nodes[0].id;
			break;
		case MESSAGE_UNKNOWN_SENDER:
			head->sender = node_fixture_id('z');
			break;
		default:
			break;
		}
		node_fixture_receive(h, link);
		ck_assert_int_eq(node_fixture_refused(h), cases[i].refusal);
		ck_assert_uint_lt(h->c->live.current_epoch, EPOCH_MAX);
		node_fixture_free(h);
	}
	for (unsigned i = 0; i < MESSAGE_REFUSAL_COUNT; i++)
		ck_assert_ptr_nonnull(message_refusal_name((enum message_refusal)i));
	for (unsigned i = 0; i < TRACE_COUNT; i++)
		ck_assert_ptr_nonnull(cluster_trace_name((enum cluster_trace)i));
}
END_TEST

/* Whoever reaches the bus can claim any epoch; the cluster must be able to
 * count on from what it believed. */
START_TEST(epochs_can_be_counted_on_from_any_that_was_believed)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9);
	node_fixture_settle(h);
	for (unsigned bit = 0; bit < 64; bit++) {
		for (unsigned below = 1; below < 4; below++) {
			struct bus_head *head = node_fixture_frame(h, BUS_PING, b);
			head->current_epoch = head->config_epoch = (UINT64_C(1) << bit) - below;
			node_fixture_receive(h, h->c->nodes[b].in);
		}
	}
	for (unsigned i = 0; i < 10; i++) {
		step_begin(h->c, &h->facts, h->out);
		epoch_bump(h->c, h->out);
		step_end(h->c, h->out);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, b);
		head->current_epoch = head->config_epoch = h->c->live.current_epoch + 1;
		node_fixture_receive(h, h->c->nodes[b].in);
		ck_assert_int_eq(node_fixture_refused(h), MESSAGE_TAKEN);
	}
	node_fixture_free(h);
}
END_TEST

/* Valkey closes a link that has not shown whose it is when a light frame comes. */
START_TEST(a_message_is_light_for_a_peer_that_reads_such_and_has_answered)
{
	static const struct bus_publish publish = {{(const uint8_t *)"news", 4},
						   {(const uint8_t *)"text", 4}};
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9), d = node_fixture_primary(h, 'd', 10, 19);
	node_fixture_settle(h);
	for (unsigned i = 0; i < 4; i++) {
		bool reads = (i & 1) != 0, answered = (i & 2) != 0;
		h->c->nodes[b].flags = (uint16_t)(NODE_PRIMARY | (reads ? NODE_LIGHT_PUBLISH : 0));
		h->c->nodes[b].pong_on_out = answered;
		cluster_publish(h->c, false, &publish, &h->facts, h->out);
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), 2);
		for (unsigned s = 0; s < 2; s++) {
			const struct effect *send = node_fixture_find(h, EFFECT_SEND, s);
			bool light = send->link == h->c->nodes[b].out && reads && answered;
			ck_assert_int_eq(send->msg->head.light, light);
			ck_assert(span_equal(send->msg->publish.text, publish.text));
		}
	}
	ck_assert(d != NODE_NONE);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_message_waits_for_a_new_link_unless_the_node_is_suspected)
{
	static const uint16_t flags[] = {0, NODE_PFAIL, NODE_FAIL};
	struct bus_publish publish = {span_of("news"), span_of("text")};
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9);
	node_fixture_settle(h);
	h->c->nodes[b].out_up = false;
	for (unsigned i = 0; i < 3; i++) {
		h->c->nodes[b].flags = NODE_PRIMARY | flags[i];
		cluster_publish(h->c, false, &publish, &h->facts, h->out);
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), flags[i] == 0);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(a_light_frame_is_the_links_or_closes_it)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9);
	node_fixture_settle(h);
	node_fixture_frame(h, BUS_PUBLISH, b)->light = true;
	node_fixture_receive(h, 999);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_LIGHT_UNBOUND);
	ck_assert_uint_eq(node_fixture_find(h, EFFECT_CLOSE, 0)->link, 999);
	h->c->nodes[b].data_received_ms = 0;
	node_fixture_receive(h, h->c->nodes[b].in);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_TAKEN);
	ck_assert_uint_eq(h->c->nodes[b].data_received_ms, h->facts.now_ms);
	node_fixture_free(h);
}
END_TEST

/* Valkey 9.1, CLUSTER_NODE_MY_PRIMARY_FAIL. */
START_TEST(a_replica_says_that_its_primary_has_failed)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9), d = node_fixture_primary(h, 'd', 10, 19);
	node_fixture_replica(h, 'm', b);
	node_fixture_settle(h);
	for (unsigned failed = 0; failed < 2; failed++) {
		if (failed)
			failure_set_flags(h->c, b, NODE_FAIL);
		node_fixture_frame(h, BUS_PING, d);
		node_fixture_deliver(h, d);
		const struct bus_head *head = &node_fixture_sent(h, BUS_PONG)->msg->head;
		ck_assert_int_eq((head->flags & NODE_PRIMARY_FAIL) != 0, failed);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(what_heads_say_is_what_is_on_disk)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9);
	node_fixture_primary(h, 'm', 10, 19);
	node_fixture_settle(h);
	h->c->config.replica_no_failover = true;
	view_set_owner(h->c, 20, 0);
	persist_want(h->c);
	node_fixture_frame(h, BUS_PING, b);
	node_fixture_deliver(h, b);
	const struct bus_head *head = &node_fixture_sent(h, BUS_PONG)->msg->head;
	ck_assert(!slot_bitmap_has(&head->slots, 20) && slot_bitmap_has(&head->slots, 19));
	ck_assert_uint_eq(head->flags,
			  NODE_MYSELF | NODE_PRIMARY | NODE_NOFAILOVER | NODE_LIGHT_PUBLISH);
	ck_assert_uint_eq(head->offset, 100);
	ck_assert_str_eq(head->my_ip, "10.0.0.1");
	ck_assert_uint_eq(head->port, 7000);
	ck_assert_uint_eq(head->cport, 17000);
	node_fixture_saved(h);
	node_fixture_deliver(h, b);
	ck_assert(slot_bitmap_has(&node_fixture_sent(h, BUS_PONG)->msg->head.slots, 20));
	node_fixture_free(h);
}
END_TEST

START_TEST(traces_beyond_their_share_of_a_step_are_only_counted)
{
	struct node_fixture *h = node_fixture_new();
	const struct cluster_counters *counters = &h->c->counters;
	uint64_t before = counters->traced[TRACE_REPORT];
	step_begin(h->c, &h->facts, h->out);
	while (h->out->count < EFFECT_TRACES_MAX)
		emit_trace(h->c, h->out, TRACE_REPORT, 0, 0);
	ck_assert_uint_eq(counters->traces_cut, 0);
	emit_trace(h->c, h->out, TRACE_REPORT, 0, 0);
	ck_assert_uint_eq(counters->traces_cut, 1);
	ck_assert_uint_eq(counters->traced[TRACE_REPORT], before + EFFECT_TRACES_MAX + 1);
	ck_assert_uint_eq(h->out->count, EFFECT_TRACES_MAX);
	ck_assert_ptr_nonnull(emit_add(h->out, EFFECT_DROP_ALL)); /* what must be done has room */
	step_end(h->c, h->out);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_great_epoch_is_believed_only_within_a_step_of_ours)
{
	struct node_fixture *h = node_fixture_new();
	const uint64_t most = EPOCH_JUMP_MAX + EPOCH_STEP_MAX;
	ck_assert(epoch_is_credible(h->c, most));
	ck_assert(!epoch_is_credible(h->c, most + 1));
	ck_assert_int_eq(epoch_set(h->c, EPOCH_JUMP_MAX + 1), SET_EPOCH_TOO_GREAT);
	ck_assert_int_eq(epoch_set(h->c, EPOCH_JUMP_MAX), SET_EPOCH_DONE);
	h->c->live.current_epoch = most;
	ck_assert(epoch_is_credible(h->c, most + EPOCH_STEP_MAX));
	ck_assert(!epoch_is_credible(h->c, most + EPOCH_STEP_MAX + 1));
	node_fixture_free(h);
}
END_TEST

START_TEST(gossip_ends_where_the_room_of_a_step_does)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_primary(h, 'b', 0, 9);
	for (unsigned i = 1; i < 8; i++)
		node_fixture_primary(h, (char)('b' + i), 10 * i, 10 * i + 9);
	node_fixture_settle(h);
	for (unsigned room = 0; room <= 1; room++) {
		step_begin(h->c, &h->facts, h->out);
		h->out->gossip_count = EFFECT_GOSSIP_MAX - room;
		ck_assert(!emit_has_room(h->c, h->out, 1));
		ck_assert(emit_pong_on(h->c, h->out, b, h->c->nodes[b].in));
		ck_assert_uint_eq(node_fixture_sent(h, BUS_PONG)->msg->ping.gossip_count, room);
		ck_assert_uint_eq(h->out->gossip_count, EFFECT_GOSSIP_MAX);
		step_end(h->c, h->out);
	}
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("view", a_new_node_knows_itself_alone,
			 ids_and_links_are_found_through_any_sequence_of_changes,
			 owners_roles_and_counts_agree_after_any_changes,
			 a_shard_is_a_root_or_an_id, one_save_flies_and_the_next_holds_the_rest,
			 slots_need_no_fsync_and_epochs_votes_and_roles_do,
			 every_frame_that_is_refused_has_its_reason,
			 epochs_can_be_counted_on_from_any_that_was_believed,
			 a_message_is_light_for_a_peer_that_reads_such_and_has_answered,
			 a_message_waits_for_a_new_link_unless_the_node_is_suspected,
			 a_light_frame_is_the_links_or_closes_it,
			 a_replica_says_that_its_primary_has_failed,
			 what_heads_say_is_what_is_on_disk,
			 traces_beyond_their_share_of_a_step_are_only_counted,
			 a_great_epoch_is_believed_only_within_a_step_of_ours,
			 gossip_ends_where_the_room_of_a_step_does);
}
