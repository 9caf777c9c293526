/* tests/unit/cluster/test_grant_note.c - the note of a grant, before and after a restart. */
#include "tests/unit/runner.h"

#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_ask.h"

#define OUR_EPOCH 'm'
#define ROUNDS    8

static struct node_fixture *h;
static uint32_t target, voter, replica;

static void
begin(void)
{
	if (h != NULL)
		node_fixture_free(h);
	h = node_fixture_new();
	h->c->config.node_timeout_ms = 60000;
	node_fixture_primary(h, 'm', 0, 9);
	target = node_fixture_primary(h, 'b', 10, 19);
	voter = node_fixture_primary(h, 'x', 20, SLOT_COUNT - 1);
	replica = node_fixture_replica(h, 'a', 0);
	h->c->health.minority_ms = 0;
	node_fixture_settle(h);
}

static void
begin_in_doubt(uint64_t uptime_ms)
{
	begin();
	h->c->grant_note = (struct grant_note){node_fixture_id('b'), true, .is_in_doubt = true};
	h->c->health = (struct health){.started_ms = h->facts.now_ms - uptime_ms};
	node_fixture_settle(h);
	ck_assert_int_eq(h->c->health.reason, HEALTH_MIGRATION);
}

static void
let_answer(uint32_t node)
{
	for (unsigned i = 0; i < ROUNDS; i++) {
		h->c->nodes[node].acked_ms = h->facts.now_ms + 1;
		node_fixture_tick(h, CLUSTER_TICK_MS);
		node_fixture_saved(h);
	}
}

static void
hear_target(uint16_t message_flags)
{
	node_fixture_frame(h, BUS_PING, target)->message_flags = message_flags;
	node_fixture_deliver(h, target);
}

static bool
begins_synced_save(void)
{
	node_fixture_tick(h, 1);
	for (unsigned i = 0; i < h->out->count; i++)
		if (h->out->list[i].kind == EFFECT_PERSIST)
			return h->out->list[i].save == SAVE_SYNCED;
	return false;
}

START_TEST(a_series_of_jobs_needs_one_save_and_syncs_its_slots)
{
	begin();
	h->facts.grantee = target;
	ck_assert(begins_synced_save() && !grant_note_is_saved(h->c, target));
	node_fixture_saved(h);
	h->facts.grantee = 0;
	node_fixture_tick(h, GRANT_NOTE_KEEP_MS - 1);
	ck_assert(grant_note_is_saved(h->c, target) && !grant_note_is_saved(h->c, voter));
	slots_open(h->c, 3, NODE_NONE, voter);
	ck_assert(begins_synced_save());
	node_fixture_saved(h);
	ck_assert(begins_synced_save() && !h->c->grant_note.exists);
}
END_TEST

START_TEST(a_target_that_answers_is_not_outbid)
{
	for (unsigned is_late = 0; is_late < 2; is_late++) {
		begin_in_doubt(HEALTH_WRITABLE_MS);
		hear_target(BUS_CLAIMING);
		let_answer(voter);
		ck_assert(!h->c->health.ok);
		h->facts.now_ms += is_late ? GRANT_NOTE_CLAIM_MS : 0;
		hear_target(is_late ? BUS_CLAIMING : 0);
		ck_assert(h->c->health.ok && h->c->nodes[0].config_epoch == OUR_EPOCH);
	}
}
END_TEST

START_TEST(a_replaced_target_does_not_answer_for_its_successor)
{
	begin_in_doubt(HEALTH_WRITABLE_MS);
	uint32_t successor = target;
	target = node_fixture_replica(h, 'c', successor);
	h->c->grant_note.target = node_fixture_id('c');
	hear_target(0);
	ck_assert(!h->c->health.ok);
	target = successor;
	hear_target(0);
	ck_assert(h->c->health.ok);
}
END_TEST

START_TEST(a_silent_target_is_outbid_once_a_majority_has_answered)
{
	begin_in_doubt(GRANT_NOTE_CLAIM_MS);
	let_answer(replica);
	ck_assert(!h->c->health.ok && h->c->live.current_epoch == 'x');
	let_answer(voter);
	ck_assert(h->c->health.ok && h->c->durable.config_epoch > 'x' + acquire_back_epochs(h->c));
}
END_TEST

START_TEST(a_claim_that_a_voter_knows_is_not_outbid)
{
	begin_in_doubt(GRANT_NOTE_CLAIM_MS);
	node_fixture_frame(h, BUS_UPDATE, voter);
	h->msg.update = (struct bus_update){.id = node_fixture_id('b'), .config_epoch = 'y'};
	slot_bitmap_set(&h->msg.update.slots, 9, true);
	node_fixture_deliver(h, voter);
	let_answer(voter);
	ck_assert(h->c->health.ok && h->c->owner[9] == target);
	ck_assert_uint_eq(h->c->nodes[0].config_epoch, OUR_EPOCH);
}
END_TEST

START_TEST(a_silent_replica_that_may_have_won_is_not_outbid)
{
	for (unsigned elections = 0; elections < 2; elections++) {
		begin_in_doubt(GRANT_NOTE_CLAIM_MS);
		h->c->nodes[replica].is_unheard = true;
		h->c->live.current_epoch += elections;
		persist_want(h->c);
		let_answer(voter);
		ck_assert(h->c->health.ok);
		ck_assert_uint_eq(h->c->nodes[0].config_epoch, OUR_EPOCH); /* TAKEOVER needs none */
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("grant_note", a_series_of_jobs_needs_one_save_and_syncs_its_slots,
			 a_target_that_answers_is_not_outbid,
			 a_replaced_target_does_not_answer_for_its_successor,
			 a_silent_target_is_outbid_once_a_majority_has_answered,
			 a_claim_that_a_voter_knows_is_not_outbid,
			 a_silent_replica_that_may_have_won_is_not_outbid);
}
