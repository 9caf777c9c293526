/* tests/unit/cluster/test_acquire.c - the target of an atomic migration claims its slots
 * (RULES.md "Atomic migration"). */
#include "tests/unit/runner.h"

#include "cluster/core/persist.h"
#include "cluster/slots/acquire.h"
#include "tests/unit/cluster/node_fixture_command.h"

#define KNOWN_EPOCH 200

static struct node_fixture *h;
static uint32_t source, other;

/* We own the slots 0 to 9, the source b owns 10 to 19, and c owns the rest. */
static void
begin(void)
{
	if (h != NULL)
		node_fixture_free(h);
	h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 9);
	source = node_fixture_primary(h, 'b', 10, 19);
	other = node_fixture_primary(h, 'c', 20, SLOT_COUNT - 1);
	h->c->live.current_epoch = KNOWN_EPOCH;
	node_fixture_settle(h);
}

static enum acquire_state
ask_as(enum acquire_kind kind, unsigned first, unsigned last, uint64_t until_ms)
{
	struct acquire_request request = {
		.source = node_fixture_id('b'), .until_ms = until_ms, .kind = kind};
	for (unsigned slot = first; slot <= last; slot++)
		slot_bitmap_set(&request.slots, slot, true);
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_ACQUIRE, .acquire = &request});
	return h->c->acquire.state;
}

static enum acquire_state
ask(unsigned first, unsigned last, uint64_t until_ms)
{
	return ask_as(ACQUIRE_GRANTED, first, last, until_ms);
}

START_TEST(slots_are_announced_and_served_only_after_the_save)
{
	begin();
	ck_assert_int_eq(ask(10, 12, h->facts.now_ms), ACQUIRE_SAVING);
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, KNOWN_EPOCH + 1);
	ck_assert_ptr_null(node_fixture_sent(h, BUS_PONG));
	ck_assert(!slots_served_here(h->c, 10));
	node_fixture_saved(h);
	const struct effect *pong = node_fixture_sent(h, BUS_PONG);
	ck_assert_uint_le(pong->after, h->c->durable_number);
	ck_assert(slot_bitmap_has(&pong->msg->head.slots, 12));
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TAKEN);
	ck_assert(slots_served_here(h->c, 10) && slots_served_here(h->c, 12));
	ck_assert_uint_eq(h->c->owner[13], source);
}
END_TEST

static bool
takes_any(const void *unused, unsigned slot)
{
	(void)unused, (void)slot;
	return true;
}

static unsigned
claim_flags(void)
{
	node_fixture_frame(h, BUS_PING, other);
	node_fixture_deliver(h, other);
	const struct effect *pong = node_fixture_sent(h, BUS_PONG);
	ck_assert_ptr_nonnull(pong);
	return pong->msg->head.message_flags & (BUS_CLAIMING | BUS_REVOCABLE);
}

START_TEST(headers_show_the_stage_of_a_claim)
{
	begin();
	h->facts.is_taken = takes_any;
	ck_assert_uint_eq(claim_flags(), 0);
	ask_as(ACQUIRE_PREPARED, 10, 12, h->facts.now_ms + HAND_T);
	ck_assert_uint_ne(claim_flags() & BUS_CLAIMING, 0);
	node_fixture_saved(h);
	ck_assert_uint_eq(claim_flags(), BUS_REVOCABLE);
}
END_TEST

/* The file on disk still has the slot, but the one that is being written has not. */
START_TEST(a_slot_that_returns_during_the_save_of_its_loss_waits_for_the_next_save)
{
	begin();
	view_set_owner(h->c, 9, source);
	persist_number(h->c);
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_TICK});
	ask(9, 9, UINT64_MAX);
	for (unsigned saves = 0; saves < 2; saves++) {
		ck_assert(!slots_served_here(h->c, 9) && persist_is_pending(h->c));
		ck_assert_int_eq(h->c->acquire.state, ACQUIRE_SAVING);
		node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
							     .number = h->c->in_flight_number});
	}
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TAKEN);
	ck_assert(slots_served_here(h->c, 9));
}
END_TEST

START_TEST(a_revocable_claim_is_withdrawn_if_the_source_is_replaced_during_its_save)
{
	for (int is_final = 0; is_final <= 1; is_final++) {
		begin();
		uint32_t heir = node_fixture_replica(h, 'r', source);
		node_fixture_settle(h);
		ask_as(ACQUIRE_PREPARED, 10, 12, is_final ? UINT64_MAX : h->facts.now_ms + HAND_T);
		struct bus_head *head = node_fixture_frame(h, BUS_PING, heir);
		head->replica_of = (struct node_id){0};
		head->config_epoch = KNOWN_EPOCH;
		node_fixture_deliver(h, heir);
		node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
							     .number = h->c->in_flight_number});
		ck_assert_uint_eq(h->c->owner[10], is_final ? 0 : heir);
		ck_assert_int_eq(h->c->acquire.state, is_final ? ACQUIRE_TAKEN : ACQUIRE_SAVING);
		node_fixture_saved(h);
		ck_assert_int_eq(h->c->acquire.state, is_final ? ACQUIRE_TAKEN : ACQUIRE_TOO_LATE);
	}
}
END_TEST

START_TEST(a_claim_that_is_saved_too_late_is_withdrawn)
{
	begin();
	ask(10, 12, h->facts.now_ms + 5);
	h->facts.now_ms += 6;
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
						     .number = h->c->in_flight_number});
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TOO_LATE);
	ck_assert(h->c->owner[10] == source && h->c->owner[12] == source);
	ck_assert(!slot_bitmap_has(&node_fixture_sent(h, BUS_PONG)->msg->head.slots, 10));
	ck_assert(h->c->in_flight_number != 0 && !slot_bitmap_has(&h->c->in_flight.slots, 10));
	node_fixture_frame(h, BUS_PING, other);
	node_fixture_deliver(h, other);
	ck_assert(!slot_bitmap_has(&node_fixture_sent(h, BUS_PONG)->msg->head.slots, 10));
	ck_assert(slots_served_here(h->c, 9) && !slots_served_here(h->c, 10));
}
END_TEST

START_TEST(a_primary_follows_its_successor_when_its_last_slots_are_withdrawn)
{
	begin();
	uint32_t replica = node_fixture_replica(h, 'r', 0);
	node_fixture_settle(h);
	struct slot_bitmap ours = h->c->nodes[0].slots;
	ask(10, 12, h->facts.now_ms + 5);
	struct bus_head *head = node_fixture_frame(h, BUS_PING, replica);
	head->replica_of = (struct node_id){0};
	head->config_epoch = head->current_epoch = KNOWN_EPOCH + 2;
	head->slots = ours;
	node_fixture_deliver(h, replica);
	ck_assert_uint_eq(h->c->nodes[0].slot_count, 3);
	h->facts.now_ms += 6;
	node_fixture_saved(h);
	ck_assert_uint_eq(h->c->nodes[0].primary, replica);
}
END_TEST

START_TEST(a_manual_failover_gets_its_offset_together_with_the_claimed_slots)
{
	begin();
	uint32_t replica = node_fixture_replica(h, 'r', 0);
	node_fixture_settle(h);
	ask(10, 12, UINT64_MAX);
	h->facts.writes_paused = true;
	node_fixture_frame(h, BUS_MFSTART, replica);
	node_fixture_deliver(h, replica);
	ck_assert(h->c->manual.state == MANUAL_PAUSED_FOR && !h->c->manual.announced);
	node_fixture_saved(h);
	node_fixture_tick(h, 1);
	ck_assert(h->c->manual.announced && slot_bitmap_has(&h->c->durable.slots, 12));
}
END_TEST

START_TEST(each_takeover_has_an_epoch_of_its_own)
{
	begin();
	ask(10, 10, h->facts.now_ms);
	node_fixture_saved(h);
	ask(11, 11, h->facts.now_ms);
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, KNOWN_EPOCH + 2);
}
END_TEST

START_TEST(repeated_claims_do_not_raise_the_epoch_in_equal_steps)
{
	uint64_t steps = 0;
	begin();
	for (unsigned slot = 10; slot < 20; slot++) {
		uint64_t known = h->c->live.current_epoch;
		ck_assert_int_eq(ask_as(ACQUIRE_PREPARED, slot, slot, UINT64_MAX), ACQUIRE_SAVING);
		node_fixture_saved(h);
		ck_assert_uint_gt(h->c->nodes[0].config_epoch, known);
		steps |= UINT64_C(1) << (h->c->nodes[0].config_epoch - known);
	}
	ck_assert_int_gt(__builtin_popcountll(steps), 2);
}
END_TEST

START_TEST(the_new_epoch_is_above_one_that_the_source_has_told)
{
	struct acquire_request request = {.source = node_fixture_id('b'),
					  .until_ms = UINT64_MAX,
					  .source_epoch = KNOWN_EPOCH + 5};
	slot_bitmap_set(&request.slots, 10, true);
	begin();
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_ACQUIRE, .acquire = &request});
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, KNOWN_EPOCH + 6);
}
END_TEST

START_TEST(a_refusal_claims_nothing)
{
	begin();
	ck_assert_int_eq(ask(19, 20, h->facts.now_ms), ACQUIRE_OTHER_OWNER);
	ck_assert_int_eq(ask(19, 20, UINT64_MAX), ACQUIRE_OTHER_OWNER);
	ck_assert_int_eq(ask(19, 19, h->facts.now_ms - 1), ACQUIRE_TOO_LATE);
	ck_assert_uint_eq(h->c->owner[19], source);
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, 'm');
	node_fixture_command(h, "CLUSTER DELSLOTSRANGE 0 9");
	node_fixture_replica(h, 'm', other);
	ck_assert_int_eq(ask(19, 19, h->facts.now_ms), ACQUIRE_NOT_A_PRIMARY);
}
END_TEST

START_TEST(a_takeover_waits_while_the_node_cannot_serve_but_not_beyond_its_deadline)
{
	begin();
	h->facts.data_alive = false;
	ck_assert_int_eq(ask(10, 10, h->facts.now_ms + 5), ACQUIRE_WAITING);
	h->facts.data_alive = true;
	node_fixture_tick(h, 6);
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TOO_LATE);
	ck_assert_uint_eq(h->c->owner[10], source);
}
END_TEST

START_TEST(only_a_takeover_without_deadline_follows_a_failover_of_the_source)
{
	begin();
	uint32_t heir = node_fixture_primary(h, 'e', 10, 19);
	h->c->nodes[heir].shard_id = h->c->nodes[source].shard_id = node_fixture_id('f');
	ck_assert_int_eq(ask(10, 12, h->facts.now_ms), ACQUIRE_OTHER_OWNER);
	ck_assert_int_eq(ask(10, 12, UINT64_MAX), ACQUIRE_SAVING);
}
END_TEST

static void
hear_pong(uint32_t from)
{
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_MESSAGE,
						     .link = h->c->nodes[from].out,
						     .msg = &h->msg});
}

static void
answer_later(uint32_t from)
{
	node_fixture_tick(h, 20);
	node_fixture_frame(h, BUS_PONG, from);
	hear_pong(from);
}

START_TEST(a_late_claim_waits_for_the_replicas_and_spares_a_third_shard)
{
	begin();
	uint32_t replica = node_fixture_replica(h, 'r', 0);
	node_fixture_settle(h);
	h->facts.now_ms++;
	ck_assert_int_eq(ask_as(ACQUIRE_PREPARED, 19, 20, UINT64_MAX), ACQUIRE_WAITING);
	answer_later(replica);
	ck_assert(h->c->owner[19] == 0 && h->c->owner[20] == other);
}
END_TEST

START_TEST(an_old_job_takes_no_epoch_while_our_predecessor_is_unheard)
{
	struct acquire_request request = {.kind = ACQUIRE_BACK,
					  .source = node_fixture_id('b'),
					  .until_ms = UINT64_MAX,
					  .is_inherited = true};
	slot_bitmap_set(&request.slots, 0, true);
	begin();
	struct node *old = &h->c->nodes[node_fixture_add(h, 'p', NODE_PRIMARY)];
	old->shard_id = h->c->nodes[0].shard_id = node_fixture_id('f');
	old->is_unheard = true;
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_ACQUIRE, .acquire = &request});
	for (unsigned round = 0; round < 50 && h->c->acquire.state != ACQUIRE_TAKEN; round++) {
		answer_later(source);
		answer_later(other);
		node_fixture_saved(h);
	}
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TAKEN);
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, 'm');
}
END_TEST

START_TEST(a_replica_hears_of_skipped_epochs_before_they_are_used)
{
	begin();
	uint32_t replica = node_fixture_replica(h, 'r', 0);
	for (unsigned slot = 10; slot < 20; slot++) {
		node_fixture_settle(h);
		uint64_t known = h->c->durable.current_epoch;
		ask_as(ACQUIRE_PREPARED, slot, slot, UINT64_MAX);
		answer_later(replica);
		ck_assert_uint_le(h->c->nodes[0].config_epoch, known + 1);
		for (unsigned i = 0; i < 4; i++) {
			node_fixture_saved(h);
			answer_later(replica);
		}
		ck_assert_int_eq(h->c->acquire.state, ACQUIRE_TAKEN);
	}
}
END_TEST

START_TEST(slots_are_taken_back_only_with_the_voters_and_above_an_unheard_claim)
{
	begin();
	h->facts.now_ms++;
	ask_as(ACQUIRE_BACK, 9, 9, UINT64_MAX);
	node_fixture_saved(h);
	for (unsigned i = 0; i < 4; i++)
		node_fixture_tick(h, 20);
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_WAITING);
	for (unsigned i = 0; i < 4 && h->c->acquire.state == ACQUIRE_WAITING; i++)
		answer_later(other);
	ck_assert_int_eq(h->c->acquire.state, ACQUIRE_SAVING);
	ck_assert_uint_gt(h->c->nodes[0].config_epoch, KNOWN_EPOCH + 2);
}
END_TEST

START_TEST(half_of_the_voters_do_not_suffice_if_the_claim_would_move_a_vote)
{
	enum { SOME_SLOTS, LAST_SLOTS, FIRST_SLOTS, CASES };
	for (int moved = SOME_SLOTS; moved < CASES; moved++) {
		begin();
		node_fixture_primary(h, 'd', 30, 39);
		node_fixture_settle(h);
		ask_as(ACQUIRE_BACK, moved == LAST_SLOTS ? 0 : 9, 9, UINT64_MAX);
		h->c->acquire.request.target_is_empty = moved == FIRST_SLOTS;
		for (unsigned i = 0; i < 8; i++) {
			node_fixture_saved(h);
			answer_later(other);
		}
		ck_assert_int_eq(h->c->acquire.state,
				 moved == SOME_SLOTS ? ACQUIRE_TAKEN : ACQUIRE_WAITING);
	}
}
END_TEST

static bool
is_below_10(const void *owner, unsigned slot)
{
	(void)owner;
	return slot < 10;
}

static void
hear_stale_source(uint64_t epoch)
{
	node_fixture_frame(h, BUS_PONG, source);
	h->msg.head.config_epoch = epoch;
	for (unsigned slot = 0; slot < 10; slot++)
		slot_bitmap_set(&h->msg.head.slots, slot, true);
	hear_pong(source);
}

START_TEST(a_taker_does_not_follow_a_stale_claim)
{
	begin();
	h->facts.is_taken = is_below_10;
	hear_stale_source(KNOWN_EPOCH + 1);
	ck_assert(h->c->nodes[0].slot_count == 0 && node_is_primary(&h->c->nodes[0]));
}
END_TEST

START_TEST(a_node_agrees_only_by_a_header_without_the_moved_slots)
{
	begin();
	const struct cluster_event probe = {.kind = CLUSTER_PROBE, .number = source};
	h->facts.is_taken = is_below_10;
	node_fixture_step(h, &probe);
	hear_stale_source(h->c->nodes[source].config_epoch);
	ck_assert_uint_eq(h->c->nodes[source].agreed_ms, 0);
	uint64_t asked_ms = ++h->facts.now_ms;
	node_fixture_step(h, &probe);
	answer_later(source);
	ck_assert_uint_eq(h->c->nodes[source].agreed_ms, asked_ms);
}
END_TEST

START_TEST(a_member_that_asks_with_a_moved_slot_is_told_its_owner)
{
	begin();
	uint32_t replica = node_fixture_replica(h, 'r', 0);
	node_fixture_settle(h);
	node_fixture_frame(h, BUS_MODULE, replica);
	uint8_t payload[MODULE_PAYLOAD_MAX];
	h->msg.module = module_encode(&(struct module_msg){.type = MODULE_ASK}, payload);
	slot_bitmap_set(&h->msg.head.slots, 20, true);
	node_fixture_deliver(h, replica);
	const struct effect *update = node_fixture_sent(h, BUS_UPDATE);
	ck_assert(update != NULL && node_id_equal(&update->msg->update.id, &h->c->nodes[other].id));
}
END_TEST

static void
hear_secret(uint32_t from, char letter)
{
	node_fixture_frame(h, BUS_PING, from);
	h->msg.ping.has_secret = true;
	memset(h->msg.ping.secret, letter, BUS_SECRET_LEN);
	node_fixture_deliver(h, from);
}

START_TEST(the_least_secret_counts_until_its_node_tells_another)
{
	begin();
	ck_assert(!h->c->has_secret);
	hear_secret(source, '5');
	hear_secret(other, '7');
	ck_assert(h->c->has_secret && h->c->secret[0] == '5');
	hear_secret(other, '3');
	hear_secret(source, '5');
	ck_assert_uint_eq(h->c->secret[0], '3');
	hear_secret(other, '9');
	ck_assert_uint_eq(h->c->secret[0], '9');
	ck_assert(!node_fixture_sent(h, BUS_PONG)->msg->ping.has_secret);
	node_fixture_frame(h, BUS_PING, other);
	h->msg.ping.extensions = BUS_EXT_SHARD_ID; /* it runs another server now */
	node_fixture_deliver(h, other);
	ck_assert(!h->c->has_secret);
}
END_TEST

int
main(void)
{
	return RUN_CASES("acquire", slots_are_announced_and_served_only_after_the_save,
			 headers_show_the_stage_of_a_claim,
			 a_slot_that_returns_during_the_save_of_its_loss_waits_for_the_next_save,
			 a_manual_failover_gets_its_offset_together_with_the_claimed_slots,
			 a_claim_that_is_saved_too_late_is_withdrawn,
			 a_revocable_claim_is_withdrawn_if_the_source_is_replaced_during_its_save,
			 a_primary_follows_its_successor_when_its_last_slots_are_withdrawn,
			 each_takeover_has_an_epoch_of_its_own,
			 repeated_claims_do_not_raise_the_epoch_in_equal_steps,
			 an_old_job_takes_no_epoch_while_our_predecessor_is_unheard,
			 a_replica_hears_of_skipped_epochs_before_they_are_used,
			 the_new_epoch_is_above_one_that_the_source_has_told,
			 a_refusal_claims_nothing,
			 a_member_that_asks_with_a_moved_slot_is_told_its_owner,
			 a_late_claim_waits_for_the_replicas_and_spares_a_third_shard,
			 slots_are_taken_back_only_with_the_voters_and_above_an_unheard_claim,
			 half_of_the_voters_do_not_suffice_if_the_claim_would_move_a_vote,
			 a_taker_does_not_follow_a_stale_claim,
			 a_node_agrees_only_by_a_header_without_the_moved_slots,
			 a_takeover_waits_while_the_node_cannot_serve_but_not_beyond_its_deadline,
			 only_a_takeover_without_deadline_follows_a_failover_of_the_source,
			 the_least_secret_counts_until_its_node_tells_another);
}
