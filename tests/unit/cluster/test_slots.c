/* tests/unit/cluster/test_slots.c - claims, UPDATE, keys that are left behind
 * (RULES.md "Slot claims" to "Following the claimant"). */
#include "tests/unit/runner.h"

#include "cluster/detection/failure.h"
#include "cluster/membership/link.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_command.h"

struct land { /* we own 0-9; b 10-19, c 20-29; b's epoch is the smallest, ours the greatest */
	struct node_fixture *h;
	uint32_t b, c;
};

static struct land
land_new(void)
{
	struct land l = {.h = node_fixture_new()};
	node_fixture_primary(l.h, 'm', 0, 9);
	l.b = node_fixture_primary(l.h, 'b', 10, 19);
	l.c = node_fixture_primary(l.h, 'c', 20, 29);
	node_fixture_settle(l.h);
	return l;
}

static struct bus_head *
claim(struct land *l, uint32_t node, unsigned slot, uint64_t epoch)
{
	struct bus_head *head = node_fixture_frame(l->h, BUS_PING, node);
	slot_bitmap_set(&head->slots, slot, true);
	head->config_epoch = epoch;
	if (epoch > head->current_epoch)
		head->current_epoch = epoch;
	return head;
}

START_TEST(a_slot_of_nobody_goes_to_who_claims_it)
{
	struct land l = land_new();
	claim(&l, l.b, 100, 'b');
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(l.h->c->owner[100], l.b);
	ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_SLOTS), 1);
	ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_PERSIST), 1);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(the_greater_epoch_wins_an_equal_one_does_not)
{
	static const struct {
		uint64_t epoch;
		bool won;
	} cases[] = {
		{'b', false},
		{'c', false},
		{'c' + 1, true},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct land l = land_new();
		claim(&l, l.b, 25, cases[i].epoch);
		node_fixture_deliver(l.h, l.b);
		ck_assert(l.h->c->owner[25] == (cases[i].won ? l.b : l.c));
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(a_stale_claim_is_answered_by_update)
{
	struct land l = land_new();
	claim(&l, l.b, 25, 'b');
	slot_bitmap_set(&l.h->msg.head.slots, 26, true);
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_UPDATE), 1); /* one per owner */
	const struct effect *update = node_fixture_sent(l.h, BUS_UPDATE);
	ck_assert_uint_eq(update->link, l.h->c->nodes[l.b].out);
	ck_assert_mem_eq(update->msg->update.id.bytes, l.h->c->nodes[l.c].id.bytes, NODE_ID_LEN);
	ck_assert_uint_eq(update->msg->update.config_epoch, 'c');
	ck_assert(slot_bitmap_has(&update->msg->update.slots, 25));
	/* Ours as well, once it is on disk. */
	claim(&l, l.b, 5, 'b');
	node_fixture_deliver(l.h, l.b);
	ck_assert_mem_eq(node_fixture_sent(l.h, BUS_UPDATE)->msg->update.id.bytes,
			 l.h->c->nodes[0].id.bytes, NODE_ID_LEN);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(a_stale_replica_is_told_too)
{
	struct land l = land_new();
	uint32_t r = node_fixture_replica(l.h, 'r', l.b);
	struct bus_head *head = node_fixture_frame(l.h, BUS_PING, r);
	slot_bitmap_set(&head->slots, 25, true); /* its primary, as it believes, owned c's slot */
	node_fixture_deliver(l.h, r);
	ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_UPDATE), 1);
	ck_assert_uint_eq(l.h->c->owner[25], l.c); /* and a replica claims nothing */
	node_fixture_free(l.h);
}
END_TEST

START_TEST(what_its_owner_stops_claiming_anybody_may_take)
{
	struct land l = land_new();
	struct bus_head *head = node_fixture_frame(l.h, BUS_PING, l.c);
	slot_bitmap_set(&head->slots, 25, false);
	node_fixture_deliver(l.h, l.c);
	ck_assert_uint_eq(l.h->c->owner[25], l.c); /* it stays with c so far ... */
	ck_assert(slot_bitmap_has(&l.h->c->slot_flags.not_claiming, 25));
	claim(&l, l.b, 24, 'b');
	node_fixture_deliver(l.h, l.b);
	ck_assert(!slot_bitmap_has(&node_fixture_sent(l.h, BUS_UPDATE)->msg->update.slots,
				   25)); /* ... but is not told of */
	claim(&l, l.b, 25, 'b');
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(l.h->c->owner[25], l.b);
	ck_assert(!slot_bitmap_has(&l.h->c->slot_flags.not_claiming, 25));
	node_fixture_free(l.h);
}
END_TEST

START_TEST(a_claim_renewed_ends_the_doubt)
{
	struct land l = land_new();
	struct bus_head *head = node_fixture_frame(l.h, BUS_PING, l.c);
	slot_bitmap_set(&head->slots, 25, false);
	node_fixture_deliver(l.h, l.c);
	ck_assert(slot_bitmap_has(&l.h->c->slot_flags.not_claiming, 25));
	node_fixture_frame(l.h, BUS_PING, l.c);
	node_fixture_deliver(l.h, l.c);
	ck_assert_uint_eq(l.h->c->owner[25], l.c);
	ck_assert(!slot_bitmap_has(&l.h->c->slot_flags.not_claiming, 25));
	node_fixture_free(l.h);
}
END_TEST

START_TEST(keys_of_a_lost_slot_are_dropped)
{
	struct land l = land_new();
	l.h->keys[5] = 3;
	view_set_migrating(l.h->c, 5, l.b);
	claim(&l, l.b, 5, 'z');
	slot_bitmap_set(&l.h->msg.head.slots, 6, true); /* without keys */
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_DROP_SLOT), 1);
	ck_assert_uint_eq(node_fixture_find(l.h, EFFECT_DROP_SLOT, 0)->slot, 5);
	ck_assert_uint_eq(l.h->c->migrating_to[5], NODE_NONE);
	/* At once, whatever is on disk (slots.h "Lose at once, win on disk"). */
	ck_assert(!slots_served_here(l.h->c, 5));
	ck_assert(slot_bitmap_has(&l.h->c->durable.slots, 5));
	ck_assert(slots_served_here(l.h->c, 7));
	ck_assert(node_is_primary(&l.h->c->nodes[0]));
	node_fixture_free(l.h);
}
END_TEST

static void
claim_all_of_ours(struct land *l)
{
	claim(l, l->b, 0, 'z');
	for (unsigned slot = 0; slot < 10; slot++)
		slot_bitmap_set(&l->h->msg.head.slots, slot, true);
}

START_TEST(who_loses_its_last_slot_follows_and_keeps_its_keys_for_the_sync)
{
	struct land l = land_new();
	l.h->keys[5] = 3;
	claim_all_of_ours(&l);
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_DROP_SLOT), 0);
	ck_assert_uint_eq(l.h->c->nodes[0].primary, l.b);
	ck_assert_uint_eq(node_fixture_find(l.h, EFFECT_ROLE, 0)->node, l.b);
	ck_assert_uint_eq(node_fixture_find(l.h, EFFECT_ROLE, 0)->after, l.h->c->live_number);
	ck_assert_uint_eq(node_fixture_traced(l.h, TRACE_DEMOTED)->node, l.b);
	ck_assert_mem_eq(l.h->c->nodes[0].shard_id.bytes, l.h->c->nodes[l.b].shard_id.bytes,
			 NODE_ID_LEN);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(an_importer_that_loses_its_last_slot_stays_in_its_shard)
{
	enum { BY_CLAIM, BY_SETSLOT, BY_FAILOVER, WAYS };
	for (unsigned i = 0; i < 2 * WAYS; i++) {
		struct land l = land_new();
		struct cluster *c = l.h->c;
		unsigned way = i % WAYS;
		uint32_t primary = NODE_NONE;
		if (i >= WAYS) {
			primary = node_fixture_primary(l.h, 'p', 0, 9);
			node_fixture_replica(l.h, 'm', primary);
		}
		if (way == BY_FAILOVER)
			c->nodes[l.b].shard_id = c->nodes[view_my_primary(c)].shard_id;
		view_set_importing(c, 25, l.c);
		l.h->keys[25] = 3;
		if (way == BY_SETSLOT) {
			c->facts = &l.h->facts;
			for (uint16_t slot = 0; slot < 10; slot++)
				slots_settle(c, slot, l.b, l.h->out);
		} else {
			claim_all_of_ours(&l);
			node_fixture_deliver(l.h, l.b);
		}
		ck_assert_uint_eq(c->nodes[l.b].slot_count, 20);
		ck_assert_uint_eq(c->nodes[0].primary, way == BY_FAILOVER ? l.b : primary);
		ck_assert(way == BY_FAILOVER || c->importing_from[25] == l.c);
		ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_DROP_SLOT), 0);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(the_mark_of_a_lost_slot_ends_with_the_role_of_primary)
{
	struct land l = land_new();
	struct cluster *c = l.h->c;
	c->config.sync_replication = c->consent.on = true;
	c->data_shard = c->nodes[l.b].shard_id = c->nodes[0].shard_id;
	c->nodes[l.b].flags |= NODE_LIGHT_PUBLISH;
	l.h->keys[5] = 3;
	claim(&l, l.c, 5, 'y');
	node_fixture_deliver(l.h, l.c);
	ck_assert_uint_eq(c->importing_from[5], l.c);
	for (uint16_t slot = 0; slot < 10; slot++)
		view_set_owner(c, slot, slot == 5 ? l.c : l.b);
	role_follow(c, l.b, l.h->out);
	ck_assert_uint_eq(c->importing_from[5], NODE_NONE);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(without_replica_migration_only_an_heir_is_followed)
{
	for (unsigned heir = 0; heir < 2; heir++) {
		struct land l = land_new();
		l.h->c->config.allow_replica_migration = false;
		l.h->keys[5] = 3;
		claim_all_of_ours(&l);
		for (unsigned slot = 10; heir && slot < 20;
		     slot++) /* it claims exactly what was ours */
			slot_bitmap_set(&l.h->msg.head.slots, slot, false);
		node_fixture_deliver(l.h, l.b);
		ck_assert(node_is_replica(&l.h->c->nodes[0]) == (heir == 1));
		ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_DROP_SLOT), heir ? 0 : 1);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(a_replica_follows_who_takes_its_primarys_slots)
{
	struct land l = land_new();
	for (unsigned slot = 0; slot < 10; slot++)
		view_set_owner(l.h->c, (uint16_t)slot, NODE_NONE);
	node_fixture_replica(l.h, 'm', l.c);
	claim(&l, l.b, 20, 'z');
	for (unsigned slot = 20; slot < 30; slot++)
		slot_bitmap_set(&l.h->msg.head.slots, slot, true);
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(l.h->c->nodes[0].primary, l.c);
	node_fixture_frame(l.h, BUS_PONG, l.c);
	node_fixture_deliver(l.h, l.c);
	ck_assert_uint_eq(l.h->c->nodes[0].primary, l.b);
	node_fixture_free(l.h);
}
END_TEST

static void
import_from_c(struct land *l)
{
	l->h->keys[25] = 3;
	view_set_importing(l->h->c, 25, l->c);
	slots_assign(l->h->c, 25, 0, l->h->out);
}

START_TEST(only_a_stale_claim_leaves_the_imported_keys)
{
	enum {
		STALE,
		UNHEARD,
		MOVING_ON,
		MOVING_BACK,
		GIVEN_BACK,
		AWARE,
		OTHER_SHARD,
		OTHER_SLOT,
		CASES
	};
	for (unsigned i = 0; i < CASES; i++) {
		struct land l = land_new();
		uint32_t replica = node_fixture_replica(l.h, 'r', l.c);
		uint32_t claimant = i == GIVEN_BACK ? l.c : replica;
		if (i == OTHER_SHARD || i == UNHEARD)
			claimant = l.b;
		uint32_t heard = i == AWARE || i == GIVEN_BACK ? replica : l.c;
		unsigned slot = i == OTHER_SLOT ? 5 : 25;
		/* The source's last slot changes hands before slot 25 does. */
		for (uint16_t later = 26; later < 30; later++)
			view_set_owner(l.h->c, later, l.b);
		import_from_c(&l);
		l.h->keys[5] = 3;
		l.h->c->nodes[heard].acked_ms = l.h->facts.now_ms;
		l.h->c->nodes[l.b].acked_ms = i == UNHEARD ? 0 : l.h->facts.now_ms;
		node_fixture_frame(l.h, BUS_PING, heard);
		node_fixture_deliver(l.h, heard);
		if (i == MOVING_ON || i == MOVING_BACK)
			view_set_migrating(l.h->c, 25, i == MOVING_ON ? l.b : l.c);
		if (i == GIVEN_BACK)
			view_set_migrating(l.h->c, 25, claimant);
		claim(&l, claimant, slot, 'z')->replica_of = (struct node_id){{0}};
		node_fixture_deliver(l.h, claimant);
		ck_assert_uint_eq(l.h->c->owner[slot], claimant);
		ck_assert_uint_eq(node_fixture_count(l.h, EFFECT_DROP_SLOT), i >= AWARE);
		ck_assert_uint_eq(l.h->c->importing_from[slot], i < AWARE ? claimant : NODE_NONE);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(the_source_is_asked_at_once_whether_it_knows_of_an_import)
{
	struct land l = land_new();
	struct cluster *c = l.h->c;
	import_from_c(&l);
	c->nodes[l.b].ping_sent_ms = c->nodes[l.c].ping_sent_ms = 0;
	c->nodes[l.b].pong_received_ms = c->nodes[l.c].pong_received_ms = c->now_ms;
	c->facts = &l.h->facts;
	link_tick_node(c, l.b, l.h->out);
	link_tick_node(c, l.c, l.h->out);
	ck_assert_uint_eq(c->nodes[l.b].ping_sent_ms, 0);
	ck_assert_uint_ne(c->nodes[l.c].ping_sent_ms, 0);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(the_importer_goes_on_with_the_heir_of_its_source)
{
	struct land l = land_new();
	view_set_importing(l.h->c, 25, l.c);
	claim(&l, l.b, 25, 'z');
	node_fixture_deliver(l.h, l.b);
	ck_assert_uint_eq(l.h->c->owner[25], l.b); /* Valkey 8; Redis 7 passes over it */
	ck_assert_uint_eq(l.h->c->importing_from[25], l.b);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(update_is_taken_if_it_is_news)
{
	struct land l = land_new();
	uint32_t r = node_fixture_replica(l.h, 'r', l.b);
	static const struct {
		char id;
		uint64_t epoch;
		enum update_refusal refusal;
	} cases[] = {
		{'y', 'z', UPDATE_UNKNOWN_NODE},
		{'m', 'z', UPDATE_MYSELF},
		{'c', 'c', UPDATE_NOTHING_NEW},
		{'r', 'z', UPDATE_TAKEN},
	};
	static const enum message_refusal traced[] = {
		[UPDATE_TAKEN] = MESSAGE_TAKEN,
		[UPDATE_UNKNOWN_NODE] = MESSAGE_UPDATE_UNKNOWN_NODE,
		[UPDATE_MYSELF] = MESSAGE_UPDATE_MYSELF,
		[UPDATE_NOTHING_NEW] = MESSAGE_UPDATE_NOTHING_NEW,
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		node_fixture_frame(l.h, BUS_UPDATE, l.c);
		l.h->msg.update = (struct bus_update){.id = node_fixture_id(cases[i].id),
						      .config_epoch = cases[i].epoch};
		for (unsigned slot = 10; slot < 20; slot++)
			slot_bitmap_set(&l.h->msg.update.slots, slot, true);
		if (cases[i].refusal != UPDATE_TAKEN)
			ck_assert_int_eq(slots_on_update(l.h->c, 1, &l.h->msg.update, l.h->out),
					 cases[i].refusal);
		node_fixture_deliver(l.h, l.c);
		bool taken = cases[i].refusal == UPDATE_TAKEN;
		ck_assert_int_eq(node_fixture_refused(l.h), traced[cases[i].refusal]);
		ck_assert((node_fixture_traced(l.h, TRACE_UPDATE_TAKEN) != NULL) == taken);
	}
	/* r was a replica and is b's heir. */
	ck_assert(node_is_primary(&l.h->c->nodes[r]));
	ck_assert_uint_eq(l.h->c->owner[10], r);
	ck_assert_uint_ge(l.h->c->live.current_epoch, 'z');
	node_fixture_free(l.h);
}
END_TEST

START_TEST(settling_an_imported_slot_raises_our_epoch_and_is_told)
{
	struct land l = land_new();
	uint64_t epoch = l.h->c->live.current_epoch;
	uint32_t z = node_fixture_primary(l.h, 'z', 30, 39);
	slots_open(l.h->c, 35, z, NODE_NONE);
	node_fixture_settle(l.h);
	step_begin(l.h->c, &l.h->facts, l.h->out);
	slots_settle(l.h->c, 35, 0, l.h->out);
	step_end(l.h->c, l.h->out);
	ck_assert_uint_eq(l.h->c->owner[35], 0);
	ck_assert_uint_eq(l.h->c->importing_from[35], NODE_NONE);
	ck_assert_uint_gt(l.h->c->nodes[0].config_epoch, epoch);
	ck_assert(slot_bitmap_has(&node_fixture_announced(l.h)->slots, 35));
	ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_PONG), 3);
	cluster_check(l.h->c);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(settling_our_last_slot_on_another_makes_us_its_replica)
{
	struct land l = land_new();
	for (unsigned slot = 1; slot < 10; slot++)
		view_set_owner(l.h->c, (uint16_t)slot, l.b);
	slots_open(l.h->c, 0, NODE_NONE, l.b);
	step_begin(l.h->c, &l.h->facts, l.h->out);
	slots_settle(l.h->c, 0, l.b, l.h->out);
	step_end(l.h->c, l.h->out);
	ck_assert_uint_eq(l.h->c->migrating_to[0], NODE_NONE);
	ck_assert_uint_eq(l.h->c->nodes[0].primary, l.b);
	cluster_check(l.h->c);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(keys_found_at_a_start_open_or_take_their_slot)
{
	struct land l = land_new();
	l.h->keys[5] = l.h->keys[15] = l.h->keys[100] = 1;
	node_fixture_step(l.h, &(struct cluster_event){.kind = CLUSTER_LOADED});
	ck_assert_uint_eq(node_fixture_traced(l.h, TRACE_SLOTS_LOADED)->number, 2);
	/* Changes nothing more. */
	node_fixture_step(l.h, &(struct cluster_event){.kind = CLUSTER_LOADED});
	ck_assert_ptr_null(node_fixture_traced(l.h, TRACE_SLOTS_LOADED));
	ck_assert_uint_eq(l.h->c->owner[100], 0);
	ck_assert_uint_eq(l.h->c->importing_from[15], l.b);
	ck_assert_uint_eq(l.h->c->owner[15], l.b);
	node_fixture_free(l.h);
}
END_TEST

static bool
offers_slot_15(const void *owner, unsigned slot)
{
	(void)owner;
	return slot == 15;
}

START_TEST(keys_of_a_slot_that_has_migrated_do_not_open_it)
{
	struct land l = land_new();
	l.h->facts.is_given = offers_slot_15;
	l.h->keys[15] = l.h->keys[16] = 1;
	node_fixture_step(l.h, &(struct cluster_event){.kind = CLUSTER_LOADED});
	ck_assert_uint_eq(l.h->c->importing_from[15], NODE_NONE);
	ck_assert_uint_eq(l.h->c->importing_from[16], l.b);
	node_fixture_free(l.h);
}
END_TEST

/* UPDATES_MAX (RULES.md "Several UPDATEs") */
START_TEST(a_stale_frame_is_answered_by_three_updates_at_most)
{
	for (unsigned owners = 3; owners <= 4; owners++) {
		struct land l = land_new();
		node_fixture_primary(l.h, 'd', 30, 39);
		node_fixture_primary(l.h, 'e', 40, 49);
		node_fixture_primary(l.h, 'f', 50, 59);
		node_fixture_settle(l.h);
		struct bus_head *head = claim(&l, l.b, 20, 'b');
		for (unsigned i = 1; i < owners; i++)
			slot_bitmap_set(&head->slots, 20 + 10 * i, true);
		node_fixture_deliver(l.h, l.b);
		ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_UPDATE), 3);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(a_target_is_told_that_its_replaced_source_has_the_same_epoch)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t target = node_fixture_primary(h, 'b', 0, 9);
	uint32_t source = node_fixture_primary(h, 'c', 10, 10);
	uint32_t heir = node_fixture_primary(h, 'd', 11, 19);
	node_fixture_settle(h);
	failure_set_flags(h->c, source, NODE_FAIL);
	for (unsigned is_replaced = 0; is_replaced < 2; is_replaced++) {
		if (is_replaced)
			h->c->nodes[heir].shard_id = h->c->nodes[source].shard_id;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, target);
		head->config_epoch = 'c';
		slot_bitmap_set(&head->slots, 10, true);
		node_fixture_deliver(h, target);
		ck_assert_uint_eq(h->c->counters.traced[TRACE_UPDATE_SENT], is_replaced);
	}
	node_fixture_free(h);
}
END_TEST

START_TEST(it_is_saved_that_the_source_knows_of_an_import)
{
	struct land l = land_new();
	import_from_c(&l);
	node_fixture_tick(l.h, 1);
	node_fixture_saved(l.h);
	l.h->c->nodes[l.c].acked_ms = l.h->facts.now_ms;
	node_fixture_frame(l.h, BUS_PONG, l.c);
	node_fixture_deliver(l.h, l.c);
	ck_assert_uint_eq(l.h->c->nodes[l.c].unaware_end, 0);
	const struct effect *persist = node_fixture_find(l.h, EFFECT_PERSIST, 0);
	ck_assert(persist != NULL && persist->save == SAVE_SLOTS);
	node_fixture_free(l.h);
}
END_TEST

START_TEST(a_new_epoch_does_not_claim_a_slot_that_has_left_during_its_save)
{
	struct land l = land_new();
	l.h->c->live.current_epoch = 200;
	node_fixture_command(l.h, "CLUSTER BUMPEPOCH");
	node_fixture_command(l.h, "CLUSTER SETSLOT 5 NODE $b");
	for (unsigned saves = 1; saves <= 2; saves++) {
		node_fixture_step(l.h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
							       .number = l.h->c->in_flight_number});
		node_fixture_frame(l.h, BUS_PING, l.b);
		node_fixture_deliver(l.h, l.b);
		const struct bus_head *shown = &node_fixture_sent(l.h, BUS_PONG)->msg->head;
		ck_assert_uint_eq(shown->config_epoch, saves == 1 ? 'm' : 201);
		ck_assert(slot_bitmap_has(&shown->slots, 5) == (saves == 1));
	}
	node_fixture_free(l.h);
}
END_TEST

START_TEST(a_winner_ends_an_import_that_the_successor_of_its_source_has_released)
{
	for (unsigned keys = 0; keys < 2; keys++) {
		struct land l = {.h = node_fixture_new()};
		node_fixture_replica(l.h, 'm', node_fixture_primary(l.h, 'a', 0, 9));
		l.b = node_fixture_primary(l.h, 'b', 10, 19);
		uint32_t successor = node_fixture_replica(l.h, 's', l.b);
		node_fixture_settle(l.h);
		l.h->keys[10] = keys;
		l.h->facts.from_primary = true;
		node_fixture_command(l.h, "CLUSTER SETSLOT 10 IMPORTING $b");
		node_fixture_command(l.h, "CLUSTER SETSLOT 10 NODE $a");
		l.h->facts.from_primary = false;
		claim(&l, l.b, 10, 'b');
		node_fixture_deliver(l.h, l.b);
		node_fixture_tick(l.h, 1);
		struct bus_head *head = claim(&l, l.b, 10, 200);
		head->replica_of = node_fixture_id('s');
		slot_bitmap_set(&head->slots, 10, false);
		node_fixture_deliver(l.h, l.b);
		node_fixture_command(l.h, "CLUSTER FAILOVER TAKEOVER");
		ck_assert_uint_eq(l.h->c->owner[10], keys > 0 ? 0 : successor);
		node_fixture_free(l.h);
	}
}
END_TEST

/* Returns whether we end the import again when its source gives the slot up. */
static bool
retakes_after_claim(bool by_successor, const char *command)
{
	struct land l = land_new();
	uint32_t claimant = by_successor ? node_fixture_replica(l.h, 's', l.b) : l.b;
	l.h->keys[10] = 1;
	node_fixture_command(l.h, "CLUSTER SETSLOT 10 IMPORTING $b");
	node_fixture_command(l.h, "CLUSTER SETSLOT 10 NODE $m");
	node_fixture_settle(l.h);
	struct bus_head *head = claim(&l, claimant, 10, 200);
	head->replica_of = (struct node_id){0};
	head->flags = NODE_PRIMARY;
	node_fixture_deliver(l.h, claimant);
	ck_assert_uint_eq(l.h->c->importing_from[10], claimant);
	if (command != NULL)
		node_fixture_command(l.h, command);
	for (int round = 0; round < 2 && command == NULL; round++) {
		node_fixture_tick(l.h, HAND_T / 2 + 1);
		slot_bitmap_set(&node_fixture_frame(l.h, BUS_PONG, claimant)->slots, 10, false);
		node_fixture_deliver(l.h, claimant);
	}
	bool retakes = l.h->c->owner[10] == 0 && l.h->c->importing_from[10] == NODE_NONE;
	node_fixture_free(l.h);
	return retakes;
}

START_TEST(an_import_that_its_source_has_reopened_ends_when_that_lets_go)
{
	ck_assert(retakes_after_claim(false, NULL));
	/* A successor may have given it to a third node. */
	ck_assert(!retakes_after_claim(true, NULL));
}
END_TEST

START_TEST(a_slow_save_refuses_setslot_only_if_the_replica_does_not_answer)
{
	for (unsigned is_suspected = 0; is_suspected < 2; is_suspected++) {
		struct land l = land_new();
		struct node *replica = &l.h->c->nodes[node_fixture_replica(l.h, 'r', 0)];
		l.h->c->health.minority_ms = 0;
		node_fixture_command(l.h, "CLUSTER SETSLOT 10 IMPORTING $b");
		l.h->facts.data_alive = false;
		replica->data_received_ms = l.h->facts.now_ms - HAND_T;
		replica->flags |= is_suspected ? NODE_PFAIL : 0;
		l.h->c->pfail_count += is_suspected;
		node_fixture_command(l.h, "CLUSTER SETSLOT 10 NODE $m");
		ck_assert((l.h->c->owner[10] == 0) == !is_suspected);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(the_next_move_of_a_slot_ends_an_import_that_its_source_has_reopened)
{
	ck_assert(retakes_after_claim(false, "CLUSTER SETSLOT 10 MIGRATING $b"));
	ck_assert(!retakes_after_claim(true, "CLUSTER SETSLOT 10 MIGRATING $s"));
}
END_TEST

START_TEST(any_replica_is_told_of_a_departed_slot_whatever_the_epochs)
{
	for (int is_ours = 0; is_ours <= 1; is_ours++) {
		struct land l = land_new();
		uint32_t r = node_fixture_replica(l.h, 'r', is_ours ? 0 : l.c);
		node_fixture_settle(l.h);
		slot_bitmap_set(&node_fixture_frame(l.h, BUS_PING, r)->slots, 15, true);
		node_fixture_deliver(l.h, r);
		ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_UPDATE), 1);
		node_fixture_free(l.h);
	}
}
END_TEST

START_TEST(a_restarted_primary_does_not_correct_its_replica_from_nodes_conf)
{
	for (int has_heard_owner = 0; has_heard_owner <= 1; has_heard_owner++) {
		struct land l = land_new();
		uint32_t r = node_fixture_replica(l.h, 'r', 0);
		node_fixture_settle(l.h);
		l.h->c->nodes[l.h->c->owner[15]].is_unheard = !has_heard_owner;
		l.h->c->restart.state = has_heard_owner ? RESTART_LISTENING : RESTART_DECIDED;
		slot_bitmap_set(&node_fixture_frame(l.h, BUS_PING, r)->slots, 15, true);
		node_fixture_deliver(l.h, r);
		ck_assert_uint_eq(node_fixture_sent_count(l.h, BUS_UPDATE), 0);
		node_fixture_free(l.h);
	}
}
END_TEST

enum source { OUR_PRIMARY, OWNER_HEARD, OWNER_SUSPECTED, OWNER_UNHEARD, OWNER_SILENT, SOURCES };
enum sequel { NOTHING, OWNER_CLAIMS, OWNER_DENIES };

/* Our primary has stopped claiming slot 5, and still claims 6. An UPDATE gives both to a node whose
 * epoch we know. Returns how many of them we give up. */
static unsigned
slots_given_up(enum source source, char owner_name, enum sequel then)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t primary = node_fixture_primary(h, 'p', 0, 9);
	node_fixture_replica(h, 'm', primary);
	uint32_t owner = node_fixture_primary(h, owner_name, 10, 19);
	uint32_t sender = node_fixture_primary(h, 'c', 20, 29);
	node_fixture_settle(h);
	slot_bitmap_set(&node_fixture_frame(h, BUS_PING, primary)->slots, 5, false);
	node_fixture_deliver(h, primary);
	struct node *n = &h->c->nodes[owner];
	n->is_unheard = source == OWNER_UNHEARD;
	if (source == OWNER_SUSPECTED || source == OWNER_SILENT)
		failure_set_flags(h->c, owner, NODE_PFAIL);
	n->data_received_ms =
		h->c->now_ms - (source == OWNER_SILENT ? h->c->config.node_timeout_ms : 0);
	sender = source == OUR_PRIMARY ? primary : sender;
	node_fixture_frame(h, BUS_UPDATE, sender);
	h->msg.update.id = node_fixture_id(owner_name);
	h->msg.update.config_epoch = (uint64_t)owner_name;
	slot_bitmap_set(&h->msg.update.slots, 5, true);
	slot_bitmap_set(&h->msg.update.slots, 6, true);
	node_fixture_deliver(h, sender);
	if (then != NOTHING) {
		struct bus_head *head = node_fixture_frame(h, BUS_PING, owner);
		slot_bitmap_set(&head->slots, 5, then == OWNER_CLAIMS);
		slot_bitmap_set(&head->slots, 6, then == OWNER_CLAIMS);
		node_fixture_deliver(h, owner);
	}
	unsigned count = (h->c->owner[5] == owner) + (h->c->owner[6] == owner);
	ck_assert(h->c->owner[5] == owner || h->c->owner[6] == primary);
	ck_assert_uint_eq(h->c->owner[7], primary);
	node_fixture_free(h);
	return count;
}

START_TEST(a_replica_believes_a_third_member_only_about_an_owner_that_it_does_not_hear)
{
	for (enum source source = 0; source < SOURCES; source++) {
		bool believes = source != OWNER_HEARD && source != OWNER_SUSPECTED;
		ck_assert_uint_eq(slots_given_up(source, 'b', NOTHING), believes ? 1 : 0);
		ck_assert_uint_eq(slots_given_up(source, 'x', NOTHING), believes ? 2 : 0);
	}
}
END_TEST

/* Our primary has itself given up slot 5, so that one does not return. */
START_TEST(it_takes_a_slot_back_if_that_owner_is_then_heard_without_it)
{
	ck_assert_uint_eq(slots_given_up(OWNER_SILENT, 'x', OWNER_CLAIMS), 2);
	ck_assert_uint_eq(slots_given_up(OWNER_SILENT, 'x', OWNER_DENIES), 1);
	ck_assert_uint_eq(slots_given_up(OUR_PRIMARY, 'x', OWNER_DENIES), 2);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"slots", a_slot_of_nobody_goes_to_who_claims_it,
		the_greater_epoch_wins_an_equal_one_does_not, a_stale_claim_is_answered_by_update,
		a_stale_replica_is_told_too, what_its_owner_stops_claiming_anybody_may_take,
		a_claim_renewed_ends_the_doubt, keys_of_a_lost_slot_are_dropped,
		only_a_stale_claim_leaves_the_imported_keys,
		the_source_is_asked_at_once_whether_it_knows_of_an_import,
		who_loses_its_last_slot_follows_and_keeps_its_keys_for_the_sync,
		an_importer_that_loses_its_last_slot_stays_in_its_shard,
		the_mark_of_a_lost_slot_ends_with_the_role_of_primary,
		without_replica_migration_only_an_heir_is_followed,
		a_replica_follows_who_takes_its_primarys_slots,
		the_importer_goes_on_with_the_heir_of_its_source, update_is_taken_if_it_is_news,
		settling_an_imported_slot_raises_our_epoch_and_is_told,
		settling_our_last_slot_on_another_makes_us_its_replica,
		keys_found_at_a_start_open_or_take_their_slot,
		keys_of_a_slot_that_has_migrated_do_not_open_it,
		a_stale_frame_is_answered_by_three_updates_at_most,
		a_target_is_told_that_its_replaced_source_has_the_same_epoch,
		it_is_saved_that_the_source_knows_of_an_import,
		a_new_epoch_does_not_claim_a_slot_that_has_left_during_its_save,
		a_winner_ends_an_import_that_the_successor_of_its_source_has_released,
		an_import_that_its_source_has_reopened_ends_when_that_lets_go,
		the_next_move_of_a_slot_ends_an_import_that_its_source_has_reopened,
		a_slow_save_refuses_setslot_only_if_the_replica_does_not_answer,
		any_replica_is_told_of_a_departed_slot_whatever_the_epochs,
		a_restarted_primary_does_not_correct_its_replica_from_nodes_conf,
		a_replica_believes_a_third_member_only_about_an_owner_that_it_does_not_hear,
		it_takes_a_slot_back_if_that_owner_is_then_heard_without_it);
}
