/* tests/unit/cluster/test_succession.c - a primary that may have been replaced does not outbid its
 * successor. */
#include "tests/unit/runner.h"

#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_command.h"

#define OUR_EPOCH 'm'

static struct node_fixture *h;
static uint32_t source, other, replica;

static void
begin(void)
{
	if (h != NULL)
		node_fixture_free(h);
	h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	source = node_fixture_primary(h, 'b', 10, 19);
	other = node_fixture_primary(h, 'x', 20, SLOT_COUNT - 1);
	replica = node_fixture_replica(h, 'a', 0);
	h->c->nodes[other].config_epoch = OUR_EPOCH - 1;
	h->c->health.minority_ms = 0;
	node_fixture_settle(h);
}

static void
hear(uint32_t node, uint16_t message_flags)
{
	node_fixture_frame(h, BUS_PONG, node)->message_flags = message_flags;
	node_fixture_deliver(h, node);
}

static bool
has_new_epoch(void)
{
	return h->c->nodes[0].config_epoch != OUR_EPOCH;
}

static void
replica_stands(void)
{
	hear(replica, BUS_STANDS);
}

static void
be_cut_off(void)
{
	for (unsigned i = 0; i < 3; i++)
		node_fixture_tick(h, HAND_T);
	ck_assert_int_eq(h->c->health.reason, HEALTH_MINORITY);
	hear(source, 0);
}

static void
be_frozen(void)
{
	cluster_stalled(h->c, h->facts.now_ms, h->facts.now_ms + 2 * HAND_T);
	h->facts.now_ms += 2 * HAND_T;
}

static void (*const doubts[])(void) = {replica_stands, be_cut_off, be_frozen};
#define DOUBT_COUNT (sizeof(doubts) / sizeof(doubts[0]))

START_TEST(a_collision_waits_until_a_successor_would_have_been_heard)
{
	for (size_t i = 0; i < DOUBT_COUNT; i++) {
		begin();
		doubts[i]();
		h->c->nodes[other].config_epoch = OUR_EPOCH;
		hear(other, 0);
		ck_assert(!has_new_epoch());
		node_fixture_tick(h, HAND_T);
		hear(replica, 0);
		hear(other, 0);
		ck_assert(has_new_epoch());
	}
}
END_TEST

START_TEST(setslot_ends_no_import_before_the_replica_is_heard)
{
	for (size_t i = 0; i < DOUBT_COUNT; i++) {
		begin();
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		doubts[i]();
		const char *reply = node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
		ck_assert_ptr_nonnull(strstr(reply, "-NOREPLICAS"));
		ck_assert(!has_new_epoch() && h->c->owner[10] == source);
		hear(replica, 0);
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
		ck_assert(has_new_epoch() && h->c->owner[10] == 0);
	}
}
END_TEST

START_TEST(an_update_ends_no_import_while_the_replica_stands)
{
	for (unsigned stands = 0; stands < 2; stands++) {
		begin();
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		hear(replica, stands ? BUS_STANDS : 0);
		node_fixture_frame(h, BUS_UPDATE, source);
		h->msg.update.id = node_fixture_id('m');
		slot_bitmap_set(&h->msg.update.slots, 10, true);
		node_fixture_deliver(h, source);
		ck_assert(has_new_epoch() == !stands);
	}
}
END_TEST

START_TEST(an_atomic_import_waits_while_the_replica_stands)
{
	struct acquire_request request = {.source = node_fixture_id('b'), .until_ms = UINT64_MAX};
	slot_bitmap_set(&request.slots, 10, true);
	begin();
	replica_stands();
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_ACQUIRE, .acquire = &request});
	ck_assert(!has_new_epoch());
	hear(replica, 0);
	ck_assert(has_new_epoch() && h->c->owner[10] == 0);
}
END_TEST

START_TEST(within_a_shard_the_primary_that_serves_wins_a_collision)
{
	for (unsigned serves = 0; serves < 2; serves++) {
		begin();
		struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
		head->replica_of = (struct node_id){0};
		head->flags = NODE_PRIMARY;
		head->message_flags = BUS_TWO_PHASES;
		head->state_ok = serves;
		node_fixture_deliver(h, replica);
		ck_assert(has_new_epoch() == !serves);
	}
}
END_TEST

static const struct bus_head *
vote_for(uint32_t candidate)
{
	node_fixture_frame(h, BUS_AUTH_REQUEST, candidate)->message_flags = BUS_FORCE_ACK;
	h->msg.head.current_epoch = h->c->live.current_epoch + 1;
	node_fixture_deliver(h, candidate);
	ck_assert_ptr_nonnull(node_fixture_sent(h, BUS_AUTH_ACK));
	return &node_fixture_sent(h, BUS_AUTH_ACK)->msg->head;
}

START_TEST(an_unsaved_import_gives_way_to_the_successor)
{
	enum { NO_VOTE, VOTE_BEFORE, VOTE_AFTER };
	for (int i = 0; i < 9; i++) {
		int lead = i % 3 - 1, vote = i / 3;
		begin();
		uint32_t candidate = node_fixture_replica(h, 'c', other);
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		node_fixture_saved(h);
		if (vote == VOTE_BEFORE)
			ck_assert_uint_eq(vote_for(candidate)->config_epoch, OUR_EPOCH);
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
		bus_link link = h->c->nodes[candidate].out;
		if (vote == VOTE_AFTER)
			vote_for(candidate);
		struct bus_head *head = node_fixture_frame(h, BUS_PONG, replica);
		head->replica_of = (struct node_id){0};
		head->flags = NODE_PRIMARY;
		head->config_epoch += (uint64_t)lead;
		slot_bitmap_set(&head->slots, 10, false);
		node_fixture_deliver(h, replica);
		ck_assert_uint_eq(h->c->nodes[0].primary, replica);
		ck_assert_int_eq(h->c->nodes[candidate].out != link, vote == VOTE_AFTER);
		node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
							     .number = h->c->in_flight_number});
		ck_assert_uint_eq(h->c->durable.config_epoch, OUR_EPOCH);
		ck_assert(!slot_bitmap_has(&h->c->durable.slots, 10));
	}
}
END_TEST

START_TEST(a_restarted_source_learns_of_a_target_that_took_no_new_epoch)
{
	for (unsigned restarts = 0; restarts < 2; restarts++) {
		begin();
		uint32_t target = node_fixture_primary(h, 'z', 1, 0);
		h->c->config.restart_handover = true;
		h->c->restart.state = restarts ? RESTART_LISTENING : RESTART_DECIDED;
		hear(source, 0);
		ck_assert((h->c->restart.quorum_ms != 0) == restarts);
		node_fixture_frame(h, BUS_UPDATE, source);
		h->msg.update =
			(struct bus_update){.id = node_fixture_id('z'), .config_epoch = 'z'};
		slot_bitmap_set(&h->msg.update.slots, 9, true);
		node_fixture_deliver(h, source);
		ck_assert_uint_eq(h->c->owner[9], restarts ? target : 0);
		ck_assert_uint_eq(h->c->restart.quorum_ms, 0); /* two of four voters */
	}
}
END_TEST

START_TEST(a_restarted_source_keeps_what_it_took_before_it_heard_the_target)
{
	for (unsigned has_heard = 0; has_heard < 2; has_heard++) {
		begin();
		restart_begin(h->c);
		h->keys[9] = 1;
		if (has_heard)
			hear(other, 0);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, other);
		head->config_epoch = ++head->current_epoch;
		slot_bitmap_set(&head->slots, 9, true);
		node_fixture_deliver(h, other);
		ck_assert((node_fixture_find(h, EFFECT_DROP_SLOT, 0) != NULL) == has_heard);
		ck_assert_uint_eq(h->c->importing_from[9], has_heard ? NODE_NONE : other);
	}
}
END_TEST

START_TEST(delayed_headers_of_the_source_delete_no_imported_key)
{
	for (unsigned moves_back = 0; moves_back < 3; moves_back++) {
		begin();
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
		if (moves_back)
			node_fixture_command(h, "CLUSTER SETSLOT 10 MIGRATING $b");
		node_fixture_saved(h);
		h->keys[10] = 1;
		hear(source, 0);     /* from before it had the slot */
		if (moves_back == 2) /* the rule for unmoved keys then does not apply */
			h->c->health.was_ok = false;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
		head->config_epoch = ++head->current_epoch;
		slot_bitmap_set(&head->slots, 10, true);
		node_fixture_deliver(h, source);
		ck_assert_ptr_null(node_fixture_find(h, EFFECT_DROP_SLOT, 0));
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $b");
		ck_assert_uint_eq(h->c->importing_from[10], source);
		h->keys[10] = 0;
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $b");
		ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
	}
}
END_TEST

START_TEST(a_demoted_primary_says_that_it_loads_before_its_role_is_saved)
{
	begin();
	h->facts.loading = true;
	struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
	head->replica_of = (struct node_id){0};
	head->flags = NODE_PRIMARY;
	head->config_epoch = ++head->current_epoch;
	node_fixture_deliver(h, replica);
	node_fixture_frame(h, BUS_PING, replica);
	node_fixture_deliver(h, replica);
	head = &h->out->messages[0].head;
	ck_assert(h->out->message_count > 0 && node_id_is_nobody(&head->replica_of));
	ck_assert(head->message_flags & BUS_LOADING);
}
END_TEST

/* Returns our primary. */
static uint32_t
begin_as_replica(void)
{
	if (h != NULL)
		node_fixture_free(h);
	h = node_fixture_new();
	uint32_t primary = node_fixture_primary(h, 'a', 0, 9);
	source = node_fixture_primary(h, 'b', 10, SLOT_COUNT - 1);
	node_fixture_replica(h, 'm', primary);
	h->c->health.minority_ms = 0;
	node_fixture_settle(h);
	return primary;
}

static void
replicate(const char *line)
{
	h->facts.from_primary = true;
	node_fixture_command(h, line);
	h->facts.from_primary = false;
	node_fixture_saved(h);
}

START_TEST(a_winner_ends_the_import_that_its_primary_had_ended)
{
	for (unsigned begun_again = 0; begun_again < 2; begun_again++) {
		begin_as_replica();
		replicate("CLUSTER SETSLOT 10 IMPORTING $b");
		replicate("CLUSTER SETSLOT 10 NODE $a");
		slot_bitmap_set(&node_fixture_frame(h, BUS_PING, source)->slots, 10, true);
		node_fixture_deliver(h, source);
		ck_assert_uint_eq(h->c->owner[10], source);
		if (begun_again)
			replicate("CLUSTER SETSLOT 10 IMPORTING $b");
		node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
		ck_assert_uint_eq(h->c->owner[10], begun_again ? source : 0);
	}
}
END_TEST

START_TEST(a_winner_takes_no_imported_slot_whose_keys_have_left)
{
	for (unsigned is_old = 0; is_old < 2; is_old++) {
		uint32_t primary = begin_as_replica();
		h->facts.primary_link_up = false;
		node_fixture_tick(h, 1);
		h->facts.primary_link_up = true;
		replicate("CLUSTER SETSLOT 10 IMPORTING $b");
		replicate("CLUSTER SETSLOT 10 NODE $a");
		slot_bitmap_set(&node_fixture_frame(h, BUS_PING, source)->slots, 10, true);
		node_fixture_deliver(h, source);
		h->facts.now_ms += is_old ? 4000 : 1;
		hear(primary, 0);
		node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
		ck_assert_uint_eq(h->c->owner[10], source);
		ck_assert_uint_eq(h->c->importing_from[10], is_old ? NODE_NONE : source);
	}
}
END_TEST

START_TEST(a_winner_takes_no_imported_slot_that_has_moved_again)
{
	for (unsigned moves_back = 0; moves_back < 2; moves_back++) {
		begin_as_replica();
		uint32_t owner = moves_back ? source : node_fixture_primary(h, 'x', 20, 29);
		node_fixture_settle(h);
		replicate("CLUSTER SETSLOT 10 IMPORTING $b");
		replicate("CLUSTER SETSLOT 10 NODE $a");
		slot_bitmap_set(&node_fixture_frame(h, BUS_PING, source)->slots, 10, true);
		node_fixture_deliver(h, source);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, owner);
		head->config_epoch = h->c->live.current_epoch + 1 + moves_back;
		slot_bitmap_set(&head->slots, 10, true);
		node_fixture_deliver(h, owner);
		node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
		ck_assert_uint_eq(h->c->owner[0], 0);
		ck_assert_uint_eq(h->c->owner[10], owner);
	}
}
END_TEST

START_TEST(a_replica_does_not_stay_behind_for_a_slot_that_was_given_away)
{
	enum { KEPT, GIVEN, RESTARTED, CASES };
	for (int i = 0; i < CASES; i++) {
		uint32_t primary = begin_as_replica();
		uint32_t sibling = node_fixture_replica(h, 's', primary);
		h->c->nodes[sibling].is_unheard = i == RESTARTED;
		h->facts.data_fresh_ms = i == RESTARTED ? 0 : h->facts.now_ms;
		if (i == GIVEN)
			replicate("CLUSTER SETSLOT 9 NODE $b");
		struct bus_head *head = node_fixture_frame(h, BUS_PING, primary);
		head->config_epoch = 200;
		slot_bitmap_set(&head->slots, 9, true);
		node_fixture_deliver(h, primary);
		head = node_fixture_frame(h, BUS_PING, sibling);
		head->replica_of = (struct node_id){0};
		head->config_epoch = 201;
		slot_bitmap_set(&head->slots, 9, false);
		node_fixture_deliver(h, sibling);
		ck_assert_uint_eq(h->c->nodes[0].primary, i != KEPT ? sibling : primary);
	}
}
END_TEST

START_TEST(a_source_turns_to_a_successor_that_lacks_a_slot_of_its_target)
{
	begin();
	uint32_t heir = node_fixture_replica(h, 's', source);
	node_fixture_command(h, "CLUSTER SETSLOT 0 MIGRATING $b");
	struct bus_head *head = node_fixture_frame(h, BUS_PING, heir);
	head->replica_of = (struct node_id){0};
	head->config_epoch = 200;
	slot_bitmap_set(&head->slots, 10, false);
	node_fixture_deliver(h, heir);
	ck_assert_uint_eq(h->c->owner[10], source);
	ck_assert_uint_eq(h->c->migrating_to[0], heir);
}
END_TEST

START_TEST(a_winner_ends_all_imports_that_its_primary_has_not_lost)
{
	uint32_t primary = begin_as_replica();
	replicate("CLUSTER SETSLOT 10 IMPORTING $b");
	replicate("CLUSTER SETSLOT 10 NODE $a");
	replicate("CLUSTER SETSLOT 11 IMPORTING $b");
	replicate("CLUSTER SETSLOT 12 IMPORTING $b");
	replicate("CLUSTER SETSLOT 11 NODE $a");
	node_fixture_frame(h, BUS_PING, primary)->config_epoch = h->c->live.current_epoch + 1;
	node_fixture_deliver(h, primary);
	slot_bitmap_set(&node_fixture_frame(h, BUS_PING, primary)->slots, 10, false);
	node_fixture_deliver(h, primary);
	replicate("CLUSTER SETSLOT 12 NODE $a");
	struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
	head->config_epoch = h->c->live.current_epoch + 1;
	for (unsigned slot = 10; slot <= 12; slot++)
		slot_bitmap_set(&head->slots, slot, true);
	node_fixture_deliver(h, source);
	ck_assert_uint_eq(h->c->owner[11], source);
	node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
	ck_assert_uint_eq(h->c->owner[10], source);
	ck_assert_uint_eq(h->c->owner[11], 0);
	ck_assert_uint_eq(h->c->owner[12], 0);
}
END_TEST

START_TEST(a_candidate_leaves_out_the_epoch_of_an_unannounced_import)
{
	for (unsigned has_ended = 0; has_ended < 2; has_ended++) {
		uint32_t primary = begin_as_replica();
		h->c->config.quick_election = false;
		uint64_t epoch = h->c->live.current_epoch;
		replicate("CLUSTER SETSLOT 10 IMPORTING $b");
		if (has_ended)
			replicate("CLUSTER SETSLOT 10 NODE $a");
		node_fixture_frame(h, BUS_FAIL, source);
		h->msg.failed = h->c->nodes[primary].id;
		node_fixture_deliver(h, source);
		for (unsigned tick = 0; tick < 20 && h->c->election.epoch == 0; tick++)
			node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert_uint_eq(h->c->election.epoch, epoch + 1 + has_ended);
	}
}
END_TEST

START_TEST(a_winner_outbids_a_predecessor_that_wakes_up_with_the_same_epoch)
{
	uint32_t old = begin_as_replica();
	node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
	node_fixture_settle(h);
	uint64_t epoch = h->c->nodes[0].config_epoch;
	struct bus_head *head = node_fixture_frame(h, BUS_PING, old);
	head->config_epoch = epoch;
	head->slots = h->c->nodes[0].slots;
	head->message_flags = BUS_TWO_PHASES;
	node_fixture_deliver(h, old);
	ck_assert_uint_gt(h->c->nodes[0].config_epoch, epoch);
}
END_TEST

START_TEST(a_lagging_replica_opens_no_slot_that_was_handed_over_and_back)
{
	uint32_t primary = begin_as_replica();
	struct slot_bitmap claimed = h->c->nodes[source].slots;
	h->c->facts = &h->facts;
	h->c->consent.on = true;
	h->c->nodes[source].term = 1;
	slots_assign(h->c, 10, primary, h->out);
	slots_claimed(h->c, source, 'b', &claimed, h->out);
	ck_assert_uint_eq(h->c->owner[10], source);
	ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
}
END_TEST

START_TEST(an_export_whose_claim_overtakes_the_stream_opens_no_import_later)
{
	uint32_t primary = begin_as_replica();
	struct slot_bitmap claimed = h->c->nodes[source].slots;
	replicate("CLUSTER SETSLOT 10 IMPORTING $b");
	replicate("CLUSTER SETSLOT 10 NODE $a");
	replicate("CLUSTER SETSLOT 10 MIGRATING $b");
	for (unsigned claims = 0; claims < 2; claims++) {
		view_set_owner(h->c, 10, primary); /* by an old header */
		node_fixture_frame(h, BUS_PING, source)->slots = claimed;
		node_fixture_deliver(h, source);
		ck_assert_uint_eq(h->c->owner[10], source);
		ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
		replicate("CLUSTER SETSLOT 10 NODE $b");
	}
}
END_TEST

START_TEST(a_slot_that_the_predecessor_has_imported_is_not_left_without_an_owner)
{
	uint32_t old = begin_as_replica();
	replicate("CLUSTER SETSLOT 10 IMPORTING $b");
	node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
	node_fixture_settle(h);
	node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $a");
	struct bus_head *head = node_fixture_frame(h, BUS_PING, old);
	head->flags = NODE_REPLICA;
	head->replica_of = node_fixture_id('m');
	head->config_epoch = h->c->nodes[0].config_epoch;
	node_fixture_deliver(h, old);
	ck_assert_uint_eq(h->c->owner[10], 0);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SHARE_MARK), 1);
}
END_TEST

static bool
is_slot_10(const void *unused, unsigned slot)
{
	(void)unused;
	return slot == 10;
}

START_TEST(a_restarted_source_outbids_a_revocable_claim_unless_it_is_older)
{
	for (uint64_t epoch = OUR_EPOCH - 1; epoch <= OUR_EPOCH + 1; epoch++) {
		begin();
		h->c->nodes[source].is_unheard = true; /* its ID leaves a collision to it */
		h->keys[9] = 1;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
		head->config_epoch = epoch;
		head->message_flags = BUS_REVOCABLE;
		slot_bitmap_set(&head->slots, 9, true);
		node_fixture_deliver(h, source);
		ck_assert(has_new_epoch() == (epoch >= OUR_EPOCH));
		ck_assert_uint_eq(h->c->owner[9], 0);
	}
}
END_TEST

START_TEST(a_claim_is_shown_as_revocable_until_its_source_fails)
{
	for (unsigned fails = 0; fails < 2; fails++) {
		begin();
		h->facts.is_taken = is_slot_10;
		h->c->acquire.revocable_by = node_fixture_id('b');
		h->c->acquire.revocable_end = 11;
		node_fixture_frame(h, BUS_FAIL, other);
		h->msg.failed = node_fixture_id(fails ? 'b' : 'a');
		node_fixture_deliver(h, other);
		node_fixture_frame(h, BUS_PING, other);
		node_fixture_deliver(h, other);
		const struct effect *pong = node_fixture_sent(h, BUS_PONG);
		ck_assert_ptr_nonnull(pong);
		ck_assert(((pong->msg->head.message_flags & BUS_REVOCABLE) == 0) == fails);
	}
}
END_TEST

START_TEST(a_slot_that_a_successor_omits_stays_with_it_until_any_claim)
{
	begin();
	uint32_t heir = node_fixture_replica(h, 'c', source);
	struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
	head->replica_of = node_fixture_id('c');
	head->flags = NODE_REPLICA;
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, 10, false);
	node_fixture_deliver(h, source);
	ck_assert_uint_eq(h->c->owner[10], heir);
	slot_bitmap_set(&node_fixture_frame(h, BUS_PING, other)->slots, 10, true);
	node_fixture_deliver(h, other);
	ck_assert_uint_eq(h->c->owner[10], other);
}
END_TEST

/* Returns our primary, whose slots the source has just claimed beside its own. */
static uint32_t
lose_all_slots(bool is_synchronous)
{
	uint32_t primary = begin_as_replica();
	h->c->consent.on = h->c->config.sync_replication = is_synchronous;
	h->c->config.allow_replica_migration = true;
	h->facts.primary_link_up = false;
	struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
	memset(&head->slots, 0xff, sizeof(head->slots));
	node_fixture_deliver(h, source);
	ck_assert_uint_eq(h->c->nodes[0].primary, primary);
	return primary;
}

START_TEST(a_loading_member_leaves_only_if_its_files_have_no_import)
{
	for (unsigned imports = 0; imports < 2; imports++) {
		uint32_t primary = lose_all_slots(true);
		h->facts.loading = true;
		be_cut_off();
		ck_assert_uint_eq(h->c->nodes[0].primary, primary);
		h->facts.loading = false;
		h->facts.is_taken = imports ? is_slot_10 : NULL;
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert_uint_eq(h->c->nodes[0].primary, imports ? primary : source);
	}
}
END_TEST

START_TEST(a_restarted_primary_hears_its_replica_before_it_leaves)
{
	for (unsigned is_replaced = 0; is_replaced < 2; is_replaced++) {
		begin();
		h->c->consent.on = h->c->config.sync_replication = true;
		h->c->config.allow_replica_migration = true;
		h->c->health = (struct health){.started_ms = h->facts.now_ms};
		h->c->nodes[replica].is_unheard = true;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
		head->config_epoch = head->current_epoch = 200;
		memset(&head->slots, 0xff, 2);
		node_fixture_deliver(h, source);
		ck_assert_uint_eq(h->c->nodes[0].slot_count, 0);
		ck_assert_uint_eq(h->c->nodes[0].primary, NODE_NONE);
		head = node_fixture_frame(h, BUS_PING, replica);
		if (is_replaced) {
			head->replica_of = (struct node_id){0};
			head->config_epoch = 199;
			slot_bitmap_set(&head->slots, 30, true);
		}
		node_fixture_deliver(h, replica);
		ck_assert_uint_eq(h->c->nodes[0].primary, is_replaced ? replica : source);
	}
}
END_TEST

START_TEST(a_linked_member_does_not_leave_before_its_primary)
{
	uint32_t primary = lose_all_slots(true);
	hear(primary, BUS_SYNC_REPLICATION);
	h->facts.primary_link_up = true;
	be_cut_off();
	ck_assert_uint_eq(h->c->nodes[0].primary, primary);
	h->facts.primary_link_up = false;
	node_fixture_tick(h, CLUSTER_TICK_MS);
	ck_assert_uint_eq(h->c->nodes[0].primary, source);
}
END_TEST

START_TEST(a_replica_leaves_only_if_its_primary_gives_up_the_slots)
{
	for (unsigned outbids = 0; outbids < 2; outbids++) {
		uint32_t primary = lose_all_slots(false);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, primary);
		head->config_epoch = ++head->current_epoch;
		slot_bitmap_set(&head->slots, 0, outbids);
		node_fixture_deliver(h, primary);
		ck_assert_uint_eq(h->c->nodes[0].primary, outbids ? primary : source);
	}
}
END_TEST

START_TEST(a_replica_that_has_waited_for_its_primary_is_no_sub_replica)
{
	uint32_t primary = lose_all_slots(false);
	struct bus_head *head = node_fixture_frame(h, BUS_PING, primary);
	head->replica_of = h->c->nodes[source].id;
	head->config_epoch = h->c->nodes[source].config_epoch;
	node_fixture_deliver(h, primary);
	ck_assert(node_is_replica(&h->c->nodes[primary]));
	ck_assert_uint_eq(h->c->nodes[0].primary, source);
	ck_assert_ptr_null(node_fixture_traced(h, TRACE_SUB_REPLICA));
}
END_TEST

START_TEST(a_restarted_primary_without_slots_follows_members_that_have_all_left)
{
	for (unsigned one_stays = 0; one_stays < 2; one_stays++) {
		begin();
		node_fixture_command(h, "CLUSTER FLUSHSLOTS");
		node_fixture_replica(h, 'c', source);
		h->c->consent.on = h->c->config.sync_replication = h->c->consent.lost_data = true;
		h->c->config.allow_replica_migration = h->facts.loading = true;
		h->c->live.saved_roster.members =
			(struct sync_set){.count = 1 + one_stays,
					  .ids = {node_fixture_id('c'), node_fixture_id('a')}};
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert_uint_eq(h->c->nodes[0].primary, one_stays ? NODE_NONE : source);
		/* The one that stays turns out to have lost its data too. */
		h->c->recovery.wait = SYNC_WAIT_MEMBER;
		h->c->recovery.peers[0] = (struct status){.heard_ms = h->facts.now_ms,
							  .witness.id = node_fixture_id('a')};
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert_uint_eq(h->c->nodes[0].primary, source);
	}
}
END_TEST

START_TEST(a_primary_without_slots_is_ok_once_its_members_have_left)
{
	begin();
	h->c->data_shard = h->c->nodes[0].shard_id;
	h->c->live.saved_roster.members.count = 1;
	h->c->recovery.wait = SYNC_WAIT_REPLICA;
	for (uint16_t slot = 0; slot < 10; slot++)
		view_set_owner(h->c, slot, source);
	ck_assert(recovery_fails_state(h->c));
	view_set_role(h->c, replica, true, source);
	h->c->nodes[replica].shard_id = h->c->nodes[source].shard_id;
	ck_assert(!recovery_fails_state(h->c));
	view_set_owner(h->c, 0, 0);
	ck_assert(recovery_fails_state(h->c));
}
END_TEST

START_TEST(a_target_ends_a_collision_with_a_source_that_has_failed)
{
	for (unsigned fails = 0; fails < 2; fails++) {
		begin();
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
		node_fixture_saved(h);
		uint64_t epoch = h->c->nodes[source].config_epoch = h->c->nodes[0].config_epoch;
		node_fixture_frame(h, BUS_FAIL, other);
		h->msg.failed = node_fixture_id(fails ? 'b' : 'a');
		node_fixture_deliver(h, other);
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert((h->c->nodes[0].config_epoch > epoch) == fails);
	}
}
END_TEST

START_TEST(of_two_winners_without_slots_the_earlier_follows_the_later)
{
	for (int lead = -1; lead <= 1; lead += 2) {
		uint32_t primary = begin_as_replica();
		uint32_t sibling = node_fixture_replica(h, 's', primary);
		node_fixture_command(h, "CLUSTER DELSLOTSRANGE 0 9");
		node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
		node_fixture_saved(h);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, sibling);
		head->replica_of = (struct node_id){0};
		head->flags = NODE_PRIMARY;
		head->config_epoch = h->c->nodes[0].config_epoch + (uint64_t)lead;
		head->current_epoch++;
		node_fixture_deliver(h, sibling);
		ck_assert_uint_eq(h->c->nodes[0].primary, lead > 0 ? sibling : NODE_NONE);
	}
}
END_TEST

START_TEST(an_unsaved_win_yields_to_a_stock_sibling_that_serves)
{
	enum { SERVES, HOLDS_REPLIES, IS_DOWN, IS_BEHIND, COMES_LATE, CASES };
	for (int sibling_is = SERVES; sibling_is < CASES; sibling_is++) {
		uint32_t primary = begin_as_replica();
		uint32_t sibling = node_fixture_replica(h, 's', primary);
		uint64_t earlier = ++h->c->live.current_epoch;
		h->c->config.quick_election = true;
		node_fixture_command(h, "CLUSTER FAILOVER FORCE");
		node_fixture_settle(h);
		for (uint32_t voter = 1; voter < sibling; voter++) {
			node_fixture_frame(h, BUS_AUTH_ACK, voter);
			node_fixture_deliver(h, voter);
		}
		ck_assert_uint_gt(h->c->nodes[0].config_epoch, earlier);
		if (sibling_is == COMES_LATE)
			node_fixture_saved(h);
		struct bus_head *head = node_fixture_frame(h, BUS_PONG, sibling);
		head->replica_of = (struct node_id){0};
		head->flags = NODE_PRIMARY;
		head->config_epoch = earlier;
		head->slots = h->c->nodes[0].slots;
		head->message_flags = sibling_is == HOLDS_REPLIES ? BUS_TWO_PHASES : 0;
		head->state_ok = sibling_is != IS_DOWN;
		head->offset -= sibling_is == IS_BEHIND;
		node_fixture_deliver(h, sibling);
		ck_assert_uint_eq(h->c->nodes[0].primary,
				  sibling_is == SERVES ? sibling : NODE_NONE);
		node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
							     .number = h->c->in_flight_number});
		ck_assert(node_id_is_nobody(&h->c->durable.replica_of) == (sibling_is != SERVES));
		ck_assert((h->c->durable.config_epoch > earlier) == (sibling_is != SERVES));
	}
}
END_TEST

START_TEST(a_sibling_follows_the_successor_of_a_primary_without_slots)
{
	uint32_t primary = begin_as_replica();
	uint32_t sibling = node_fixture_replica(h, 's', primary);
	node_fixture_command(h, "CLUSTER DELSLOTSRANGE 0 9");
	node_fixture_frame(h, BUS_FAIL, source);
	h->msg.failed = node_fixture_id('a');
	node_fixture_deliver(h, source);
	struct bus_head *head = node_fixture_frame(h, BUS_PING, sibling);
	head->replica_of = (struct node_id){0};
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, 10, true);
	node_fixture_deliver(h, sibling);
	ck_assert_uint_eq(h->c->nodes[0].primary, sibling);
}
END_TEST

START_TEST(a_member_without_its_data_awaits_even_a_silent_primary)
{
	for (unsigned is_whole = 0; is_whole < 2; is_whole++) {
		uint32_t primary = lose_all_slots(true);
		h->facts.sync.whole = is_whole;
		h->c->live.saved_roster = (struct roster){
			.exists = true, .members = {.count = 1, .ids = {node_fixture_id('m')}}};
		persist_want(h->c);
		be_cut_off();
		ck_assert_uint_eq(h->c->nodes[0].primary, is_whole ? source : primary);
	}
}
END_TEST

START_TEST(a_replaced_primary_closes_the_slots_that_only_its_files_had_opened)
{
	begin();
	node_fixture_command(h, "CLUSTER SETSLOT 11 IMPORTING $b");
	node_fixture_command(h, "CLUSTER SETSLOT 12 IMPORTING $b");
	h->keys[10] = h->keys[11] = 1;
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_LOADED});
	ck_assert_uint_eq(h->c->importing_from[10], source);
	h->c->health.was_ok = false;
	h->c->data_shard = h->c->nodes[0].shard_id;
	struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
	head->replica_of = (struct node_id){0};
	head->flags = NODE_PRIMARY | NODE_LIGHT_PUBLISH;
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, 12, true); /* the successor has ended this import */
	node_fixture_deliver(h, replica);
	ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
	ck_assert_uint_eq(h->c->importing_from[11], source);
	ck_assert_uint_eq(h->c->importing_from[12], NODE_NONE);
}
END_TEST

static void
hear_claim(uint32_t node, unsigned slot)
{
	struct bus_head *head = node_fixture_frame(h, BUS_PING, node);
	head->replica_of = (struct node_id){0};
	head->flags = NODE_PRIMARY | NODE_LIGHT_PUBLISH;
	head->config_epoch = ++head->current_epoch;
	slot_bitmap_set(&head->slots, slot, true);
	node_fixture_deliver(h, node);
}

static void
begin_export(void)
{
	begin();
	h->c->data_shard = h->c->nodes[0].shard_id;
	h->keys[9] = 1;
	node_fixture_command(h, "CLUSTER SETSLOT 9 MIGRATING $x");
}

START_TEST(replicas_hear_when_unmoved_keys_open_and_close_a_slot)
{
	begin_export();
	hear_claim(other, 9);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SHARE_MARK), 1);
	h->keys[9] = 0;
	node_fixture_command(h, "CLUSTER SETSLOT 9 NODE $x");
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SHARE_MARK), 1);
	ck_assert_uint_eq(h->c->importing_from[9], NODE_NONE);
}
END_TEST

START_TEST(a_replaced_source_keeps_no_mark_for_its_unmoved_keys)
{
	begin_export();
	hear_claim(other, 9);
	ck_assert_uint_eq(h->c->importing_from[9], other);
	hear_claim(replica, 0);
	ck_assert_uint_eq(h->c->nodes[0].primary, replica);
	ck_assert_uint_eq(h->c->importing_from[9], NODE_NONE);
}
END_TEST

START_TEST(a_source_that_was_away_drops_keys_that_a_successor_may_have_moved)
{
	begin_export();
	be_frozen();
	hear_claim(other, 9);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_DROP_SLOT), 1);
	ck_assert_uint_eq(h->c->importing_from[9], NODE_NONE);
}
END_TEST

START_TEST(a_restarted_source_keeps_its_keys_if_only_a_later_claim_wins)
{
	for (unsigned fails_over = 0; fails_over < 2; fails_over++) {
		begin();
		uint32_t heir = node_fixture_replica(h, 'c', source);
		restart_begin(h->c);
		h->keys[9] = 1;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, source);
		head->config_epoch = OUR_EPOCH;
		slot_bitmap_set(&head->slots, 9, true);
		node_fixture_deliver(h, source);
		hear(heir, 0);
		ck_assert_uint_eq(h->c->owner[9], 0);
		hear_claim(fails_over ? heir : source, 9);
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_DROP_SLOT), 0);
		ck_assert_uint_eq(h->c->importing_from[9], fails_over ? heir : source);
	}
}
END_TEST

static bool
has_no_keys(void *owner, uint16_t slot)
{
	(void)owner;
	(void)slot;
	return false;
}

START_TEST(a_finished_move_back_opens_no_import)
{
	begin();
	node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
	node_fixture_command(h, "CLUSTER SETSLOT 10 NODE $m");
	node_fixture_command(h, "CLUSTER SETSLOT 10 MIGRATING $b");
	h->keys[10] = 1; /* not counted */
	h->facts.has_keys = has_no_keys;
	hear_claim(source, 10);
	ck_assert_uint_eq(h->c->owner[10], source);
	ck_assert_uint_eq(h->c->importing_from[10], NODE_NONE);
}
END_TEST

START_TEST(a_restarted_primary_leaves_its_imports_to_a_successor_that_repeats_them)
{
	for (unsigned has_served = 0; has_served < 2; has_served++) {
		begin_export();
		node_fixture_command(h, "CLUSTER SETSLOT 10 IMPORTING $b");
		h->c->health.was_ok = has_served;
		struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
		head->replica_of = (struct node_id){0};
		head->flags = NODE_PRIMARY | NODE_LIGHT_PUBLISH;
		head->message_flags = BUS_TWO_PHASES;
		head->config_epoch = ++head->current_epoch;
		node_fixture_deliver(h, replica);
		ck_assert_uint_eq(h->c->importing_from[10], has_served ? source : NODE_NONE);
		ck_assert_uint_eq(h->c->migrating_to[9], other);
	}
}
END_TEST

START_TEST(a_demoted_primary_is_not_ok_until_it_shows_its_new_role)
{
	begin();
	struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
	head->replica_of = (struct node_id){0};
	head->config_epoch = head->current_epoch = 200;
	node_fixture_deliver(h, replica);
	node_fixture_tick(h, 1);
	for (unsigned is_saved = 0; is_saved < 2; is_saved++) {
		node_fixture_frame(h, BUS_PING, replica);
		node_fixture_deliver(h, replica);
		const struct bus_head *shown = &node_fixture_sent(h, BUS_PONG)->msg->head;
		ck_assert(h->c->health.ok && shown->state_ok == is_saved);
		ck_assert(node_id_is_nobody(&shown->replica_of) == !is_saved);
		node_fixture_saved(h);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("succession", a_collision_waits_until_a_successor_would_have_been_heard,
			 setslot_ends_no_import_before_the_replica_is_heard,
			 an_update_ends_no_import_while_the_replica_stands,
			 an_atomic_import_waits_while_the_replica_stands,
			 within_a_shard_the_primary_that_serves_wins_a_collision,
			 replicas_hear_when_unmoved_keys_open_and_close_a_slot,
			 a_replaced_source_keeps_no_mark_for_its_unmoved_keys,
			 a_source_that_was_away_drops_keys_that_a_successor_may_have_moved,
			 an_unsaved_import_gives_way_to_the_successor,
			 a_winner_ends_the_import_that_its_primary_had_ended,
			 a_winner_ends_all_imports_that_its_primary_has_not_lost,
			 a_winner_takes_no_imported_slot_that_has_moved_again,
			 a_winner_takes_no_imported_slot_whose_keys_have_left,
			 a_candidate_leaves_out_the_epoch_of_an_unannounced_import,
			 a_winner_outbids_a_predecessor_that_wakes_up_with_the_same_epoch,
			 a_restarted_source_learns_of_a_target_that_took_no_new_epoch,
			 a_restarted_source_keeps_what_it_took_before_it_heard_the_target,
			 a_restarted_source_keeps_its_keys_if_only_a_later_claim_wins,
			 a_finished_move_back_opens_no_import,
			 a_restarted_primary_leaves_its_imports_to_a_successor_that_repeats_them,
			 a_loading_member_leaves_only_if_its_files_have_no_import,
			 a_replica_leaves_only_if_its_primary_gives_up_the_slots,
			 a_sibling_follows_the_successor_of_a_primary_without_slots,
			 a_replica_that_has_waited_for_its_primary_is_no_sub_replica,
			 a_member_without_its_data_awaits_even_a_silent_primary,
			 a_replaced_primary_closes_the_slots_that_only_its_files_had_opened,
			 a_restarted_primary_hears_its_replica_before_it_leaves,
			 a_replica_does_not_stay_behind_for_a_slot_that_was_given_away,
			 a_source_turns_to_a_successor_that_lacks_a_slot_of_its_target,
			 a_linked_member_does_not_leave_before_its_primary,
			 a_restarted_primary_without_slots_follows_members_that_have_all_left,
			 a_target_ends_a_collision_with_a_source_that_has_failed,
			 of_two_winners_without_slots_the_earlier_follows_the_later,
			 an_unsaved_win_yields_to_a_stock_sibling_that_serves,
			 a_restarted_source_outbids_a_revocable_claim_unless_it_is_older,
			 a_claim_is_shown_as_revocable_until_its_source_fails,
			 a_slot_that_a_successor_omits_stays_with_it_until_any_claim,
			 delayed_headers_of_the_source_delete_no_imported_key,
			 a_demoted_primary_says_that_it_loads_before_its_role_is_saved,
			 a_lagging_replica_opens_no_slot_that_was_handed_over_and_back,
			 a_primary_without_slots_is_ok_once_its_members_have_left,
			 an_export_whose_claim_overtakes_the_stream_opens_no_import_later,
			 a_slot_that_the_predecessor_has_imported_is_not_left_without_an_owner,
			 a_demoted_primary_is_not_ok_until_it_shows_its_new_role);
}
