/* tests/unit/cluster/test_consent.c - the gate of sync-replication (RULES.md "Election by consent"
 * to "Read lease"). */
#include "tests/unit/runner.h"

#include "cluster/membership/forget.h"
#include "cluster/membership/migrate.h"
#include "cluster/membership/role.h"
#include "tests/unit/cluster/consent_fixture.h"

START_TEST(a_winner_cuts_its_link_and_then_asks_until_its_sibling_consents)
{
	be_replica();
	uint64_t epoch = win_votes();
	ck_assert_uint_gt(orders->floor, epoch);
	node_fixture_settle(h);
	ck_assert_uint_eq(sent(MODULE_ASK), 0);
	obey();
	ck_assert_uint_eq(sent(MODULE_ASK), epoch);
	node_fixture_tick(h, CONSENT_AGAIN_MS);
	ck_assert_uint_eq(sent(MODULE_ASK), epoch);
	consents(sibling, epoch - 1);
	consents(voters[0], epoch);
	ck_assert(!is_primary());
	consents(sibling, epoch);
	ck_assert(is_primary());
	ck_assert(!orders->leads);
	node_fixture_saved(h);
	ck_assert(orders->leads);
	ck_assert_uint_eq(orders->epoch, epoch);
}
END_TEST

START_TEST(a_report_that_is_being_written_ends_no_election)
{
	be_replica();
	uint64_t epoch = win_votes();
	struct sync_report last = *report;
	*report = (struct sync_report){.holds_lease = true};
	node_fixture_tick(h, 1);
	*report = last;
	obey();
	consents(sibling, epoch);
	ck_assert(is_primary());
}
END_TEST

START_TEST(the_only_replica_of_a_set_waits_just_for_the_lease)
{
	be_replica();
	have_roster(EPOCH, 'b', "m");
	report->lease_until_ms = h->facts.now_ms + 300;
	win_votes();
	obey();
	node_fixture_tick(h, report->lease_until_ms - h->facts.now_ms - 1);
	ck_assert(!is_primary());
	node_fixture_tick(h, 1);
	ck_assert(is_primary());
}
END_TEST

START_TEST(consent_waits_for_the_cut_the_disk_and_the_lease)
{
	for (unsigned last = 0; last < 3; last++) {
		be_replica();
		report->lease_until_ms = UINT64_MAX;
		ck_assert_int_eq(asks(sibling, NEXT, EPOCH, OFFSET), CONSENT_GIVEN);
		ck_assert_uint_eq(orders->floor, NEXT);
		for (unsigned step = 1; step <= 3; step++) {
			ck_assert_uint_eq(sent(MODULE_CONSENT), 0);
			unsigned condition = (last + step) % 3;
			report->lease_until_ms = condition == 0 ? 0 : report->lease_until_ms;
			report->obeyed = condition == 1 ? orders->number : report->obeyed;
			if (condition == 2)
				node_fixture_saved(h);
			else
				node_fixture_tick(h, 1);
		}
		ck_assert_uint_eq(sent(MODULE_CONSENT), NEXT);
		asks(sibling, NEXT, EPOCH, OFFSET); /* as if the answer was lost */
		ck_assert_uint_eq(sent(MODULE_CONSENT), NEXT);
	}
}
END_TEST

START_TEST(our_own_primary_need_not_wait_for_its_lease)
{
	be_replica();
	report->lease_until_ms = UINT64_MAX;
	asks(primary, NEXT, EPOCH, SYNC_OFFSET_ALL);
	node_fixture_saved(h);
	obey();
	ck_assert_uint_eq(sent(MODULE_CONSENT), NEXT);
}
END_TEST

START_TEST(every_reason_not_to_consent)
{
	be_replica();
	deliver(sibling, MODULE_CONSENT, (const uint8_t[26]){[25] = '?'}, 26); /* no roster */
	ck_assert_int_eq(refusal(), CONSENT_MALFORMED);
	ck_assert_int_eq(asks(sibling, UINT64_MAX, EPOCH, OFFSET), CONSENT_MALFORMED);
	ck_assert_int_eq(asks(voters[0], NEXT, EPOCH, OFFSET), CONSENT_OTHER_SHARD);
	ck_assert_int_eq(asks(sibling, EPOCH, EPOCH, OFFSET), CONSENT_PROMISED);
	ck_assert_int_eq(asks(primary, NEXT, EPOCH - 1, SYNC_OFFSET_ALL), CONSENT_AHEAD);
	report->whole = false;
	report->roster = h->c->live.saved_roster = (struct roster){0};
	ck_assert_int_eq(asks(sibling, NEXT + 1, EPOCH, OFFSET), CONSENT_NOT_WHOLE);
	h->c->config.sync_replication = h->c->consent.on = false;
	ck_assert_int_eq(asks(sibling, NEXT + 2, EPOCH, OFFSET), CONSENT_NOT_IN_MODE);
	ck_assert_uint_eq(h->c->live.promised_epoch, EPOCH);
}
END_TEST

START_TEST(a_write_that_arrives_before_the_cut_makes_us_stand_instead)
{
	be_replica();
	ck_assert_int_eq(asks(sibling, NEXT, EPOCH, OFFSET), CONSENT_GIVEN);
	node_fixture_saved(h);
	report->position.offset++;
	obey();
	ck_assert_int_eq(refusal(), CONSENT_AHEAD);
	ck_assert_uint_eq(sent(MODULE_CONSENT), 0);
	node_fixture_settle(h);
	ck_assert_uint_eq(h->c->election.epoch, NEXT + 1);
}
END_TEST

/* We were the primary, and have more than b had when it won without us. */
START_TEST(a_late_request_of_our_successor_does_not_make_us_stand)
{
	be_replica();
	have_roster(EPOCH - 1, 'm', "b");
	ck_assert_int_eq(asks(primary, NEXT, EPOCH, OFFSET - 1), CONSENT_AHEAD);
	node_fixture_settle(h);
	ck_assert(h->c->manual.state == MANUAL_IDLE && h->c->election.state == ELECTION_IDLE);
}
END_TEST

START_TEST(if_both_replicas_ask_for_one_epoch_the_smaller_id_asks_again)
{
	for (const char *id = "ra"; *id != '\0'; id++) {
		be_replica();
		struct node_id renamed = node_fixture_id(*id);
		if (*id != 'r')
			view_rename(h->c, sibling, &renamed);
		have_roster(EPOCH, 'b', (const char[]){'m', *id, '\0'});
		uint64_t epoch = win_votes();
		obey();
		ck_assert_int_eq(asks(sibling, epoch, EPOCH, OFFSET), CONSENT_PROMISED);
		node_fixture_settle(h);
		ck_assert_uint_eq(h->c->election.epoch, *id > 'm' ? epoch + 1 : epoch);
	}
}
END_TEST

static void
requests_votes(uint32_t from, uint64_t epoch)
{
	node_fixture_frame(h, BUS_AUTH_REQUEST, from)->current_epoch = epoch;
	node_fixture_deliver(h, from);
	node_fixture_saved(h);
}

/* The sibling keeps its promise when it ends its attempt, and refuses our ASK without an answer. */
START_TEST(an_epoch_that_a_sibling_has_abandoned_is_not_asked_for_again)
{
	for (unsigned later = 0; later < 2; later++) {
		be_replica();
		h->c->config.fast_election = true;
		h->c->config.node_timeout_ms = h->c->config.manual_failover_timeout_ms = 15000;
		uint64_t epoch = win_votes();
		obey();
		for (unsigned i = 0; i < 3; i++) {
			requests_votes(sibling, epoch + later);
			node_fixture_tick(h, ELECTION_AGAIN_MS_MAX);
			ck_assert_uint_eq(h->c->election.epoch, epoch);
		}
		report->lease_until_ms = h->facts.now_ms;
		node_fixture_tick(h, ELECTION_YIELD_MS - 1);
		ck_assert_uint_eq(h->c->election.epoch, epoch);
		node_fixture_tick(h, 1);
		uint64_t next = h->c->election.epoch;
		ck_assert_uint_gt(next, epoch + later);
		node_fixture_saved(h);
		for (unsigned i = 0; i < 2; i++) {
			node_fixture_frame(h, BUS_AUTH_ACK, voters[i])->current_epoch = next;
			node_fixture_deliver(h, voters[i]);
		}
		node_fixture_saved(h);
		obey();
		ck_assert_uint_eq(sent(MODULE_ASK), next);
		requests_votes(node_fixture_replica(h, 'x', voters[0]), next + 1); /* no sibling */
		node_fixture_tick(h, 2 * ELECTION_YIELD_MS);
		consents(sibling, next);
		ck_assert(is_primary());
	}
}
END_TEST

START_TEST(a_promise_to_another_node_ends_our_own_attempt)
{
	be_replica();
	uint64_t epoch = win_votes();
	obey();
	ck_assert_int_eq(asks(sibling, epoch, EPOCH, OFFSET), CONSENT_PROMISED);
	ck_assert_int_eq(asks(sibling, epoch + 1, EPOCH, OFFSET), CONSENT_GIVEN);
	obey();
	consents(sibling, epoch);
	ck_assert(!is_primary());
}
END_TEST

START_TEST(only_a_whole_replica_of_the_set_stands)
{
	be_replica();
	h->c->facts = &h->facts;
	have_roster(EPOCH, 'b', "r");
	ck_assert_int_eq(election_decide(h->c, true), ELECTION_NOT_IN_SET);
	ck_assert_int_eq(manual_start(h->c, MANUAL_DEFAULT, h->out), MANUAL_NOT_IN_SET);
	report->whole = false;
	ck_assert_int_eq(election_decide(h->c, true), ELECTION_NOT_WHOLE);
	h->c->facts = NULL;
	ck_assert_int_eq(refusal_of("FAILOVER"), REQUEST_NOT_IN_SET);
	uint64_t before = orders->terms;
	node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
	node_fixture_saved(h);
	ck_assert(orders->leads);
	ck_assert_uint_eq(orders->terms, before + 1);
}
END_TEST

START_TEST(a_replica_of_the_set_stays_in_its_shard)
{
	be_replica();
	uint32_t orphan;
	h->c->facts = &h->facts;
	h->c->nodes[voters[0]].flags |= NODE_MIGRATE_TO;
	migrate_count(h->c);
	ck_assert_int_eq(migrate_decide(h->c, &orphan), MIGRATE_IN_SET);
	report->roster.set = sync_set_without(&report->roster.set, &h->c->nodes[0].id);
	ck_assert_int_eq(migrate_decide(h->c, &orphan), MIGRATE_IN_SET); /* as after a failover */
	have_roster(EPOCH, 'b', "m");
	ck_assert_int_eq(role_replicate(h->c, voters[0], h->out), REPLICATE_LAST_IN_SET);
	ck_assert_int_eq(reset_node(h->c, false, h->out), RESET_LAST_IN_SET);
	h->c->facts = NULL;
	ck_assert_int_eq(refusal_of("RESET"), REQUEST_LAST_IN_SET);
	have_roster(EPOCH, 'b', "mr");
	ck_assert_str_eq(node_fixture_command(h, "CLUSTER REPLICATE $c"), "+OK\r\n");
}
END_TEST

START_TEST(a_primary_outbids_a_promise_once_a_takeover_has_had_its_time)
{
	be_primary();
	report->outbid_by = NEXT;
	node_fixture_tick(h, 1);
	node_fixture_tick(h, sync_lease_ms(HAND_T) + HAND_T / 2 - 1);
	ck_assert(!orders->asks);
	node_fixture_tick(h, 1);
	obey();
	ck_assert_uint_eq(sent(MODULE_ASK), NEXT + 1);
}
END_TEST

START_TEST(a_primary_without_consent_says_so_once_and_keeps_asking_for_the_same_epoch)
{
	be_primary();
	report->outbid_by = NEXT - 1;
	node_fixture_tick(h, 1);
	node_fixture_tick(h, sync_lease_ms(HAND_T) + HAND_T / 2);
	obey();
	node_fixture_tick(h, election_timeout_ms(h->c) + 1);
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_CONSENT_OVERDUE));
	node_fixture_tick(h, election_timeout_ms(h->c) + 1);
	ck_assert_ptr_null(node_fixture_traced(h, TRACE_CONSENT_OVERDUE));
	ck_assert_uint_eq(h->c->live.current_epoch, NEXT);
	report->outbid_by = NEXT;
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_CONSENT_ASKED)->number, NEXT + 1);
}
END_TEST

START_TEST(a_replica_outside_the_mode_is_an_outsider_unless_it_never_stands)
{
	be_primary();
	node_fixture_frame(h, BUS_PING, sibling)->offset = 0;
	node_fixture_deliver(h, sibling);
	ck_assert(!orders->has_outsider); /* it has no data */
	h->facts.foreign_psyncs[1] = OFFSET;
	for (uint64_t offset = OFFSET; offset <= OFFSET + 1; offset++) {
		node_fixture_frame(h, BUS_PING, sibling)->offset = offset;
		node_fixture_deliver(h, sibling);
		ck_assert(orders->has_outsider == (offset != OFFSET));
	}
	node_fixture_frame(h, BUS_PING, sibling)->flags |= NODE_NOFAILOVER;
	h->msg.head.offset = OFFSET + 1;
	node_fixture_deliver(h, sibling);
	ck_assert(!orders->has_outsider);
}
END_TEST

START_TEST(a_primary_stops_leading_before_it_consents)
{
	be_primary();
	ck_assert_int_eq(asks(sibling, NEXT, 'm', OFFSET - 1), CONSENT_AHEAD);
	ck_assert(orders->leads);
	ck_assert_int_eq(asks(sibling, NEXT + 1, 'm', OFFSET), CONSENT_GIVEN);
	ck_assert(!orders->leads);
	node_fixture_saved(h);
	ck_assert_uint_eq(sent(MODULE_CONSENT), 0);
	report->leads = false;
	report->position.offset = OFFSET;
	obey();
	ck_assert_uint_eq(sent(MODULE_CONSENT), NEXT + 1);
}
END_TEST

START_TEST(a_new_roster_is_ordered_as_the_mark_when_it_is_on_disk)
{
	be_replica();
	report->roster.since.offset = OFFSET;
	report->roster_is_due = true;
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(orders->saved_roster.since.offset, 0);
	node_fixture_saved(h);
	ck_assert_uint_eq(orders->saved_roster.since.offset, OFFSET);
	report->roster_is_due = false;
	node_fixture_command(h, "CLUSTER REPLICATE $c");
	ck_assert(!h->c->live.saved_roster.exists);
}
END_TEST

START_TEST(a_member_stays_until_the_forgotten_one_is_replaced)
{
	be_replica();
	node_fixture_command(h, "CLUSTER FORGET $r");
	ck_assert_int_eq(refusal_of("RESET"), REQUEST_LAST_IN_SET);
	be_primary();
	report->committed = true;
	node_fixture_replica(h, 's', 0);
	node_fixture_command(h, "CLUSTER FORGET $r");
	node_fixture_settle(h);
	ck_assert(consent_awaits_member(h->c));
	ck_assert_uint_eq(orders->follower_count, 1);
	have_roster('m', 'm', "s");
	node_fixture_tick(h, 1);
	ck_assert(!consent_awaits_member(h->c));
}
END_TEST

int
main(void)
{
	return RUN_CASES("consent", a_winner_cuts_its_link_and_then_asks_until_its_sibling_consents,
			 a_report_that_is_being_written_ends_no_election,
			 a_primary_stops_leading_before_it_consents,
			 a_new_roster_is_ordered_as_the_mark_when_it_is_on_disk,
			 a_member_stays_until_the_forgotten_one_is_replaced,
			 the_only_replica_of_a_set_waits_just_for_the_lease,
			 consent_waits_for_the_cut_the_disk_and_the_lease,
			 our_own_primary_need_not_wait_for_its_lease, every_reason_not_to_consent,
			 a_write_that_arrives_before_the_cut_makes_us_stand_instead,
			 a_late_request_of_our_successor_does_not_make_us_stand,
			 if_both_replicas_ask_for_one_epoch_the_smaller_id_asks_again,
			 an_epoch_that_a_sibling_has_abandoned_is_not_asked_for_again,
			 a_promise_to_another_node_ends_our_own_attempt,
			 only_a_whole_replica_of_the_set_stands,
			 a_replica_of_the_set_stays_in_its_shard,
			 a_primary_outbids_a_promise_once_a_takeover_has_had_its_time,
			 a_primary_without_consent_says_so_once_and_keeps_asking_for_the_same_epoch,
			 a_replica_outside_the_mode_is_an_outsider_unless_it_never_stands);
}
