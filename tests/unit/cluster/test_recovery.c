/* tests/unit/cluster/test_recovery.c - a shard with sync-replication that does not serve, and the
 * switch of the mode (RULES.md "Status exchange" to "Switching the mode"). */
#include "tests/unit/runner.h"

#include "tests/unit/cluster/consent_fixture.h"

#define UNSERVED (STATUS_NEEDS_ANSWER | STATUS_CAN_CONSENT | STATUS_STANDS | STATUS_KEEPS_MODE)

/* Delivers a STATUS or CONSENT of a node that has our mark. */
static void
says(uint32_t from, enum module_type type, uint64_t number, uint64_t offset, bool whole)
{
	uint8_t payload[MODULE_PAYLOAD_MAX];
	store_be64(payload, number);
	store_be64(payload + 8, report->position.epoch);
	store_be64(payload + 16, offset);
	payload[24] = whole;
	const struct roster *mark = &h->c->live.saved_roster;
	size_t len = 25 + (mark->exists ? roster_format(mark, payload + 25) : 0);
	node_fixture_frame(h, BUS_MODULE, from)->message_flags |= BUS_SYNC_REPLICATION;
	h->msg.module = (struct bus_module){module_id(), (uint8_t)type, {payload, len}};
	node_fixture_deliver(h, from);
}

/* Lets time pass in which all peers answer. */
static void
pass(uint64_t ms)
{
	for (uint32_t i = 1; i < h->c->high; i++) {
		struct node *n = &h->c->nodes[i];
		n->acked_ms = n->data_received_ms = h->facts.now_ms + ms;
	}
	node_fixture_tick(h, ms);
	node_fixture_saved(h);
}

static void
all_have_restarted(uint64_t sibling_offset)
{
	be_replica();
	report->whole = false;
	pass(1);
	says(sibling, MODULE_STATUS, UNSERVED, sibling_offset, false);
	says(primary, MODULE_STATUS, UNSERVED, OFFSET - 1, false);
}

START_TEST(without_a_census_a_shard_stops_and_says_why)
{
	all_have_restarted(OFFSET - 1);
	pass(sync_lease_ms(HAND_T));
	ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
	const char *info = node_fixture_command(h, "CLUSTER INFO");
	ck_assert(strstr(info, "cluster_state:fail") && strstr(info, "sync_waits_for:census"));
	pass(RECOVERY_FRESH_MS);
	ck_assert_int_eq(orders->wait, SYNC_WAIT_MEMBER);
}
END_TEST

START_TEST(a_shard_without_marks_asks_for_the_operator)
{
	be_replica();
	*report = (struct sync_report){.is_current = true};
	h->c->live.saved_roster = h->c->durable.saved_roster = (struct roster){0};
	for (int i = 0; i < 2; i++) {
		says(primary, MODULE_STATUS, STATUS_NEEDS_ANSWER | STATUS_KEEPS_MODE, OFFSET,
		     false);
		pass(sync_lease_ms(HAND_T));
	}
	ck_assert_int_eq(orders->wait, SYNC_WAIT_OPERATOR);
}
END_TEST

START_TEST(a_primary_that_awaits_its_first_replica_is_ok)
{
	be_primary();
	have_roster('m', 'm', "");
	report->refuses = true;
	h->c->health.minority_ms = 0;
	pass(1);
	pass(sync_lease_ms(HAND_T));
	ck_assert_ptr_nonnull(
		strstr(node_fixture_command(h, "CLUSTER INFO"), "cluster_state:fail"));
	node_fixture_command(h, "CLUSTER FORGET $r");
	const char *info = node_fixture_command(h, "CLUSTER INFO");
	ck_assert(strstr(info, "cluster_state:ok") && strstr(info, "sync_waits_for:replica"));
}
END_TEST

START_TEST(the_best_copy_leads_by_a_census_of_all)
{
	all_have_restarted(OFFSET - 1);
	h->c->config.sync_census = true;
	pass(1);
	uint64_t epoch = h->c->election.epoch;
	for (unsigned i = 0; i < 2; i++) {
		node_fixture_frame(h, BUS_AUTH_ACK, voters[i])->current_epoch = epoch;
		node_fixture_deliver(h, voters[i]);
	}
	obey();
	says(sibling, MODULE_CONSENT, epoch, OFFSET - 1, false);
	ck_assert(!is_primary());
	says(primary, MODULE_CONSENT, epoch, OFFSET - 1, false);
	ck_assert(is_primary());
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_CENSUS));
}
END_TEST

START_TEST(a_member_that_is_behind_does_not_stand)
{
	all_have_restarted(OFFSET + 1);
	h->c->config.sync_census = true;
	pass(1);
	ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
}
END_TEST

START_TEST(a_replica_that_has_refused_a_write_does_not_stand)
{
	all_have_restarted(OFFSET - 1);
	h->facts.has_data = false; /* it may have half of a transaction */
	h->c->config.sync_census = true;
	pass(1);
	ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
}
END_TEST

START_TEST(replicas_replace_a_primary_that_neither_of_them_hears)
{
	for (int served = 0; served < 2; served++) {
		be_replica();
		pass(HAND_T + sync_lease_ms(HAND_T) - 100);
		says(sibling, MODULE_STATUS, UNSERVED | (served ? STATUS_SERVED : 0), OFFSET, true);
		ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
		pass(100);
		ck_assert_int_eq(h->c->election.state, served ? ELECTION_IDLE : ELECTION_ASKING);
	}
}
END_TEST

START_TEST(the_vote_of_the_own_primary_is_not_needed)
{
	be_replica();
	h->c->facts = &h->facts;
	for (uint32_t voters_left = 3; voters_left > 0; voters_left--) {
		h->c->voter_count = voters_left;
		ck_assert_uint_eq(election_votes_needed(h->c), voters_left - 1);
	}
	h->c->consent.on = false;
	ck_assert_uint_eq(election_votes_needed(h->c), 1);
}
END_TEST

START_TEST(a_replica_relieves_a_primary_whose_disk_is_full)
{
	for (int own_error = 0; own_error < 2; own_error++) {
		be_replica();
		report->disk_error = own_error;
		says(primary, MODULE_STATUS, STATUS_LEADS | STATUS_SERVED | STATUS_BAD_DISK,
		     SYNC_OFFSET_ALL, true);
		ck_assert_int_eq(h->c->manual.state, own_error ? MANUAL_IDLE : MANUAL_WAIT_OFFSET);
	}
}
END_TEST

START_TEST(a_primary_switches_when_its_replicas_agree)
{
	be_primary();
	h->c->config.sync_replication = false;
	says(sibling, MODULE_STATUS, STATUS_KEEPS_MODE, OFFSET, true);
	ck_assert(orders->on);
	says(sibling, MODULE_STATUS, 0, OFFSET, true);
	ck_assert(!orders->on && !h->c->live.saved_roster.exists);
	h->c->config.sync_replication = true;
	node_fixture_frame(h, BUS_PING, sibling);
	node_fixture_deliver(h, sibling);
	ck_assert(!orders->on);
	uint64_t terms = orders->terms;
	node_fixture_frame(h, BUS_PING, sibling)->message_flags |= BUS_SYNC_REPLICATION;
	node_fixture_deliver(h, sibling);
	node_fixture_saved(h);
	ck_assert(orders->on && orders->terms == terms + 1 && orders->first.members.count == 0);
}
END_TEST

START_TEST(a_replica_that_is_down_delays_the_switch_until_it_is_forgotten)
{
	be_primary();
	h->c->consent.on = false;
	uint32_t down = node_fixture_replica(h, 's', primary);
	h->c->nodes[down].flags |= NODE_FAIL;
	pass(1);
	ck_assert(!orders->on);
	node_fixture_command(h, "CLUSTER FORGET ssssssssssssssssssssssssssssssssssssssss");
	pass(1);
	ck_assert(orders->on);
}
END_TEST

START_TEST(a_replica_leaves_the_mode_after_its_primary)
{
	be_replica();
	says(primary, MODULE_STATUS, STATUS_LEADS | STATUS_SERVED, SYNC_OFFSET_ALL, true);
	h->c->config.sync_replication = false;
	pass(1);
	ck_assert(orders->on);
	node_fixture_frame(h, BUS_PING, primary);
	node_fixture_deliver(h, primary);
	ck_assert(!orders->on && h->c->live.promised_epoch == 0);
}
END_TEST

START_TEST(a_primary_that_has_left_the_mode_is_replaced_only_if_it_yields)
{
	be_replica();
	node_fixture_frame(h, BUS_PING, primary);
	node_fixture_deliver(h, primary);
	pass(HAND_T + sync_lease_ms(HAND_T));
	says(sibling, MODULE_STATUS, UNSERVED, OFFSET, true);
	ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
	h->c->nodes[primary].flags |= NODE_FAIL;
	pass(1);
	pass(sync_lease_ms(HAND_T));
	ck_assert_int_eq(h->c->election.state, ELECTION_IDLE);
	ck_assert_int_eq(orders->wait, SYNC_WAIT_OPERATOR);
	h->c->nodes[primary].yields = true;
	pass(1);
	ck_assert_int_ne(h->c->election.state, ELECTION_IDLE);
}
END_TEST

START_TEST(a_restarted_primary_without_slots_or_members_says_why_it_waits)
{
	be_primary();
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++)
		if (h->c->owner[slot] == 0)
			view_set_owner(h->c, slot, voters[0]);
	have_roster('m', 'm', "");
	report->leads = report->whole = h->c->consent.leads = false;
	h->c->consent.lost_data = true;
	h->c->nodes[sibling].flags |= NODE_NOFAILOVER;
	h->c->nodes[sibling].offset = h->facts.offset + 1;
	h->c->nodes[sibling].offset_ms = h->facts.now_ms;
	node_fixture_settle(h);
	pass(1);
	pass(sync_lease_ms(HAND_T));
	ck_assert_int_eq(orders->wait, SYNC_WAIT_NONE);
	says(sibling, MODULE_STATUS, STATUS_NEEDS_ANSWER | STATUS_KEEPS_MODE, OFFSET, false);
	pass(sync_lease_ms(HAND_T));
	ck_assert(!h->c->consent.leads && recovery_fails_state(h->c));
	ck_assert_int_eq(orders->wait, SYNC_WAIT_CENSUS);
}
END_TEST

int
main(void)
{
	return RUN_CASES("recovery", without_a_census_a_shard_stops_and_says_why,
			 a_shard_without_marks_asks_for_the_operator,
			 a_primary_that_awaits_its_first_replica_is_ok,
			 the_best_copy_leads_by_a_census_of_all,
			 a_replica_that_has_refused_a_write_does_not_stand,
			 a_member_that_is_behind_does_not_stand,
			 replicas_replace_a_primary_that_neither_of_them_hears,
			 the_vote_of_the_own_primary_is_not_needed,
			 a_replica_relieves_a_primary_whose_disk_is_full,
			 a_primary_switches_when_its_replicas_agree,
			 a_replica_that_is_down_delays_the_switch_until_it_is_forgotten,
			 a_replica_leaves_the_mode_after_its_primary,
			 a_primary_that_has_left_the_mode_is_replaced_only_if_it_yields,
			 a_restarted_primary_without_slots_or_members_says_why_it_waits);
}
