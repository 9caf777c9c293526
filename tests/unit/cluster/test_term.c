/* tests/unit/cluster/test_term.c - terms and config epochs of a synchronous shard (RULES.md
 * "Terms and config epochs"). */
#include "tests/unit/runner.h"

#include "cluster/formats/nodes_file.h"
#include "cluster/membership/namesake.h"
#include "tests/unit/cluster/consent_fixture.h"

#define ME (&h->c->nodes[0])

static struct slot_bitmap
slots_below(unsigned end)
{
	struct slot_bitmap slots = {{0}};
	for (unsigned slot = 0; slot < end; slot++)
		slot_bitmap_set(&slots, slot, true);
	return slots;
}

static struct bus_head *
heartbeat(uint32_t from, uint64_t term)
{
	struct bus_head *head = node_fixture_frame(h, BUS_PING, from);
	head->message_flags = BUS_SYNC_REPLICATION;
	head->term = term;
	h->msg.ping.extensions = BUS_EXT_SHARD_ID;
	h->msg.ping.shard_id = h->c->nodes[from].shard_id;
	return head;
}

static void
claims(uint32_t from, uint64_t term, uint64_t epoch, struct slot_bitmap slots)
{
	struct bus_head *head = heartbeat(from, term);
	head->replica_of = (struct node_id){{0}};
	head->config_epoch = epoch;
	head->slots = slots;
	node_fixture_deliver(h, from);
}

static void
update_about(uint32_t node, uint64_t epoch, struct slot_bitmap slots)
{
	node_fixture_frame(h, BUS_UPDATE, voters[0]);
	h->msg.update = (struct bus_update){
		.id = h->c->nodes[node].id, .config_epoch = epoch, .slots = slots};
	node_fixture_deliver(h, voters[0]);
}

static void
voters_answer(unsigned count)
{
	node_fixture_settle(h);
	for (unsigned i = 0; i < count; i++) {
		struct node *n = &h->c->nodes[voters[i]];
		n->acked_ms = n->data_received_ms = h->facts.now_ms;
		failure_on_pong(h->c, voters[i], h->out);
	}
	node_fixture_settle(h);
	node_fixture_tick(h, TERM_SETTLE_MS);
	node_fixture_saved(h);
}

/* Returns the term. */
static uint64_t
stand_without_votes(void)
{
	be_replica();
	node_fixture_command(h, "CLUSTER FAILOVER FORCE");
	node_fixture_settle(h);
	uint64_t term = h->c->election.epoch;
	ck_assert(!orders->asks);
	node_fixture_tick(h, TERM_VOTES_MS);
	obey();
	consents(sibling, term);
	node_fixture_saved(h);
	report->leads = is_primary();
	return term;
}

START_TEST(without_votes_a_winner_keeps_the_epoch_until_the_voters_answer)
{
	uint64_t term = stand_without_votes();
	ck_assert(orders->leads && orders->epoch == term && slots_served_here(h->c, 0));
	ck_assert(ME->config_epoch == EPOCH);
	voters_answer(1);
	uint32_t claimant = node_fixture_add(h, 'z', NODE_PRIMARY);
	claims(claimant, 1, EPOCH, slots_below(0));
	ck_assert(ME->config_epoch == EPOCH);
	update_about(voters[1], 'd' + 1, slots_below(1));
	voters_answer(2);
	ck_assert(ME->config_epoch > term && orders->epoch == term);
	ck_assert_uint_eq(h->c->owner[0], voters[1]);
}
END_TEST

START_TEST(a_disputed_slot_makes_the_winner_ask_again)
{
	enum { UNKNOWN_OWNER, NEW_EPOCH, SILENT_OWNER, DISPUTES };
	for (int dispute = 0; dispute < DISPUTES; dispute++) {
		stand_without_votes();
		struct node *owner = &h->c->nodes[node_fixture_add(h, 'z', NODE_PRIMARY)];
		owner->config_epoch = dispute == SILENT_OWNER ? 'd' : 0;
		owner->data_received_ms = dispute == SILENT_OWNER ? 0 : h->facts.now_ms;
		node_fixture_settle(h);
		for (unsigned i = 0; i < 2; i++)
			h->c->nodes[voters[i]].acked_ms = h->facts.now_ms;
		node_fixture_tick(h, 1);
		node_fixture_frame(h, BUS_UPDATE, voters[0]);
		h->msg.update = (struct bus_update){
			.id = node_fixture_id(dispute == UNKNOWN_OWNER ? 'y' : 'z'),
			.config_epoch = 'd',
			.slots = slots_below(1)};
		node_fixture_deliver(h, voters[0]);
		owner->acked_ms = h->facts.now_ms;
		node_fixture_tick(h, TERM_SETTLE_MS);
		ck_assert_uint_eq(ME->config_epoch, EPOCH);
		owner->acked_ms = h->facts.now_ms;
		voters_answer(2);
		ck_assert_uint_gt(ME->config_epoch, EPOCH);
	}
}
END_TEST

START_TEST(a_link_from_before_a_cut_brings_no_update)
{
	stand_without_votes();
	failure_set_flags(h->c, voters[0], NODE_PFAIL);
	h->c->nodes[voters[0]].data_received_ms = 0;
	voters_answer(2);
	ck_assert_uint_eq(ME->config_epoch, EPOCH);
}
END_TEST

START_TEST(a_takeover_outranks_wins_that_it_has_not_seen)
{
	be_replica();
	uint64_t known = h->c->live.current_epoch;
	node_fixture_command(h, "CLUSTER FAILOVER TAKEOVER");
	node_fixture_saved(h);
	claims(sibling, known + 100, EPOCH, slots_below(100));
	ck_assert(is_primary() && ME->slot_count == 100 && ME->config_epoch == known + 1);
}
END_TEST

static void
restart(void)
{
	static uint8_t text[8192];
	uint32_t line;
	size_t len = nodes_file_write(h->c, &h->facts, text, sizeof(text));
	struct cluster_config config = h->c->config;
	struct cluster *c = cluster_format(h->c, HAND_NODES, &config, 1, h->facts.now_ms);
	ck_assert_int_eq(nodes_file_read(c, (struct span){text, len}, &line), NODES_FILE_OK);
}

START_TEST(a_restarted_primary_learns_of_its_successor_from_an_update)
{
	be_primary();
	heartbeat(sibling, 'm');
	node_fixture_deliver(h, sibling);
	restart();
	update_about(sibling, NEXT - 1, slots_below(100));
	ck_assert(is_primary());
	update_about(sibling, NEXT, slots_below(100));
	ck_assert_uint_eq(ME->primary, sibling);
}
END_TEST

START_TEST(in_a_file_without_terms_our_config_epoch_is_our_term)
{
	be_primary();
	ME->term = 0;
	restart();
	claims(sibling, 'm' - 1, 'm' - 1, slots_below(100));
	ck_assert(is_primary() && ME->term == 'm');
}
END_TEST

START_TEST(terms_and_an_owed_epoch_survive_a_restart)
{
	uint64_t term = stand_without_votes();
	restart();
	ck_assert(ME->term == term && h->c->nodes[primary].term == EPOCH && h->c->term.owes_epoch);
	ck_assert(!h->c->consent.leads);
}
END_TEST

START_TEST(a_deposed_primary_is_outbid_and_not_followed)
{
	for (int by_update = 0; by_update < 2; by_update++) {
		stand_without_votes();
		voters_answer(2);
		h->keys[0] = 1;
		if (by_update)
			update_about(primary, NEXT, slots_below(101));
		else
			claims(primary, EPOCH, NEXT, slots_below(101));
		ck_assert_ptr_null(node_fixture_find(h, EFFECT_DROP_SLOT, 0));
		ck_assert_uint_eq(ME->slot_count, 101); /* with the one that it had imported */
		voters_answer(2);
		ck_assert_uint_gt(ME->config_epoch, NEXT);
	}
}
END_TEST

START_TEST(a_primary_follows_a_greater_term_whatever_its_epoch)
{
	be_primary();
	h->keys[0] = 1;
	claims(sibling, NEXT - 1, 1, slots_below(99));
	ck_assert(ME->primary == sibling && h->c->owner[0] == sibling);
	ck_assert_ptr_null(node_fixture_find(h, EFFECT_DROP_SLOT, 0));
}
END_TEST

START_TEST(an_update_deposes_us_only_by_an_epoch_from_after_its_node_followed)
{
	be_primary();
	heartbeat(sibling, 'm');
	node_fixture_deliver(h, sibling);
	update_about(sibling, NEXT - 1, slots_below(100));
	ck_assert(is_primary());
	update_about(sibling, NEXT, slots_below(100));
	ck_assert_uint_eq(ME->primary, sibling);
}
END_TEST

START_TEST(other_shards_go_by_the_term_too)
{
	be_primary();
	uint32_t winner = node_fixture_replica(h, 's', voters[0]);
	struct slot_bitmap slots = h->c->nodes[voters[0]].slots;
	slot_bitmap_set(&slots, 101, false); /* it must not stay with a node that may be dead */
	claims(winner, 'c' + 1, 'c', slots);
	ck_assert_uint_eq(h->c->owner[100], winner);
	ck_assert(h->c->owner[101] == winner &&
		  slot_bitmap_has(&h->c->slot_flags.not_claiming, 101));
	claims(voters[0], 'c', NEXT, slots);
	ck_assert_uint_eq(h->c->owner[100], winner);
}
END_TEST

START_TEST(a_winner_without_slots_is_followed_and_a_reset_replica_is_not)
{
	for (int is_reset = 0; is_reset < 2; is_reset++) {
		be_primary();
		node_fixture_command(h, "CLUSTER DELSLOTSRANGE 0 99");
		heartbeat(sibling, NEXT - 1)->replica_of = (struct node_id){{0}};
		if (is_reset)
			h->msg.ping.shard_id = node_fixture_id('z');
		node_fixture_deliver(h, sibling);
		ck_assert(is_primary() == is_reset);
	}
}
END_TEST

/* Gives c the shard id of another primary, and returns c. */
static uint32_t
make_namesake_of(uint32_t node)
{
	h->c->nodes[voters[0]].shard_id = h->c->nodes[node].shard_id;
	h->c->nodes[voters[0]].flags |= NODE_EXTENSIONS;
	return voters[0];
}

START_TEST(a_namesake_that_takes_one_slot_is_no_successor)
{
	enum { PRIMARY, REPLICA, THIRD, VIEWS };
	for (int view = 0; view < VIEWS; view++) {
		(view == REPLICA ? be_replica : be_primary)();
		uint32_t source = view == THIRD ? voters[1] : primary,
			 namesake = make_namesake_of(source);
		unsigned slot = view == THIRD ? 200 : 0;
		struct slot_bitmap slots = h->c->nodes[namesake].slots;
		slot_bitmap_set(&slots, slot, true);
		claims(namesake, NEXT, NEXT, slots);
		ck_assert(h->c->owner[slot] == namesake && h->c->owner[slot + 1] == source);
		ck_assert_uint_eq(view_my_primary(h->c), primary);
	}
}
END_TEST

START_TEST(a_shard_with_keys_does_not_follow_another_that_takes_all_its_slots)
{
	static const uint32_t keys[SLOT_COUNT] = {[7] = 1};
	for (int i = 0; i < 4; i++) {
		bool is_replica = i & 1, has_keys = i & 2;
		(is_replica ? be_replica : be_primary)();
		h->c->health.was_ok = true;
		h->facts.primary_link_up = false;
		h->facts.slot_keys = has_keys ? keys : NULL;
		uint32_t stranger = node_fixture_add(h, 'x', NODE_PRIMARY);
		claims(stranger, NEXT, NEXT, slots_below(100));
		failure_set_flags(h->c, is_replica ? primary : sibling, NODE_FAIL);
		node_fixture_tick(h, HAND_T);
		ck_assert_uint_eq(h->c->owner[7], stranger);
		ck_assert_uint_eq(view_my_primary(h->c), has_keys ? primary : stranger);
	}
}
END_TEST

START_TEST(an_empty_importer_does_not_follow_its_namesake)
{
	be_primary();
	node_fixture_command(h, "CLUSTER DELSLOTSRANGE 0 99");
	node_fixture_command(h, "CLUSTER SETSLOT 100 IMPORTING $c");
	uint32_t namesake = make_namesake_of(0);
	claims(namesake, NEXT, NEXT, h->c->nodes[namesake].slots);
	ck_assert(is_primary());
}
END_TEST

START_TEST(no_slot_moves_between_namesakes)
{
	static const char *const lines[] = {
		"CLUSTER SETSLOT 0 MIGRATING $c", "CLUSTER SETSLOT 0 NODE $c",
		"CLUSTER SETSLOT 100 IMPORTING $c", "CLUSTER SETSLOT 100 NODE $m"};
	static struct reply reply;
	be_primary();
	const struct node *namesake = &h->c->nodes[make_namesake_of(0)];
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_ptr_nonnull(strstr(node_fixture_command(h, lines[i]), "same shard id"));
	struct span argv[] = {SPAN("CLUSTER"),
			      SPAN("SETSLOT"),
			      SPAN("0"),
			      SPAN("NODE"),
			      {namesake->id.bytes, NODE_ID_LEN}};
	reply_begin(&reply, 2);
	ck_assert_int_eq(cluster_command(h->c, argv, 5, &h->facts, &reply.w, h->out),
			 REQUEST_SAME_SHARD);
}
END_TEST

/* Returns whether the answer has renamed our shard. */
static bool
namesake_answers(uint32_t namesake, bool claims_ours)
{
	struct bus_head *head = heartbeat(namesake, 1);
	head->type = BUS_PONG;
	slot_bitmap_set(&head->slots, 0, claims_ours);
	h->c->nodes[namesake].ping_sent_ms = h->facts.now_ms;
	node_fixture_deliver(h, namesake);
	return node_fixture_traced(h, TRACE_SHARD_RENAMED) != NULL;
}

START_TEST(a_namesake_that_stays_makes_us_rename_our_shard)
{
	be_primary();
	uint32_t namesake = make_namesake_of(0);
	h->c->nodes[namesake].promoted_ms = h->facts.now_ms;
	ck_assert(!namesake_answers(namesake, false));
	h->c->nodes[namesake].promoted_ms -= NAMESAKE_SETTLE_MS;
	ck_assert(!namesake_answers(namesake, true));
	h->c->nodes[sibling].out_up = false;
	ck_assert(!namesake_answers(namesake, false));
	h->c->nodes[sibling].out_up = true;
	ck_assert(namesake_answers(namesake, false) && !namesake_is(h->c, namesake));
	for (int saved = 0; saved < 2; saved++) {
		heartbeat(namesake, 1)->message_flags |= BUS_EXT_DATA;
		node_fixture_deliver(h, namesake);
		const struct bus_ping *pong = &node_fixture_sent(h, BUS_PONG)->msg->ping;
		ck_assert(node_id_equal(&pong->shard_id, &ME->shard_id) == saved);
		node_fixture_saved(h);
	}
}
END_TEST

START_TEST(a_predecessor_that_returns_is_no_reason_to_rename)
{
	for (int is_member = 0; is_member < 2; is_member++) {
		be_primary();
		node_fixture_command(h, "CLUSTER DELSLOTSRANGE 100 199");
		uint32_t namesake = make_namesake_of(0);
		if (is_member)
			have_roster('m', 'm', "rc");
		else
			h->c->nodes[namesake].linked_ms = h->facts.now_ms;
		ck_assert(!namesake_answers(namesake, false));
	}
}
END_TEST

START_TEST(a_replica_learns_a_new_shard_id_from_its_sibling)
{
	be_replica();
	heartbeat(sibling, EPOCH);
	memcpy(h->msg.ping.shard_id.bytes, "456789abcdef0123456789abcdef0123456789ab", NODE_ID_LEN);
	node_fixture_deliver(h, sibling);
	ck_assert_int_eq(asks(sibling, NEXT, EPOCH, OFFSET), CONSENT_GIVEN);
}
END_TEST

START_TEST(a_leader_takes_a_config_epoch_within_its_term)
{
	be_primary();
	uint64_t terms = orders->terms;
	node_fixture_command(h, "CLUSTER SETSLOT 100 IMPORTING $c");
	node_fixture_command(h, "CLUSTER SETSLOT 100 NODE $m");
	ck_assert(!orders->asks);
	node_fixture_saved(h);
	ck_assert(slots_served_here(h->c, 100) && ME->config_epoch == NEXT);
	claims(node_fixture_add(h, 'z', NODE_PRIMARY), 1, NEXT, slots_below(0));
	node_fixture_saved(h);
	ck_assert(ME->config_epoch == NEXT + 1 && orders->epoch == 'm' && orders->terms == terms);
}
END_TEST

START_TEST(a_minority_serves_unless_it_needs_full_coverage)
{
	be_primary();
	for (unsigned i = 0; i < 2; i++)
		failure_set_flags(h->c, voters[i], NODE_PFAIL);
	h->c->health.minority_ms = 0;
	node_fixture_settle(h);
	ck_assert_int_eq(h->c->health.reason, HEALTH_MINORITY);
	h->c->config.require_full_coverage = false;
	node_fixture_settle(h);
	ck_assert(h->c->health.ok);
}
END_TEST

START_TEST(a_replica_corrects_an_old_nodes_file)
{
	be_replica();
	struct bus_head *head = heartbeat(primary, NEXT);
	head->replica_of = ME->id;
	head->config_epoch = NEXT;
	head->slots = slots_below(101);
	node_fixture_deliver(h, primary);
	node_fixture_saved(h);
	ck_assert(is_primary() && !orders->leads && ME->term == NEXT && ME->slot_count == 101);
}
END_TEST

START_TEST(a_role_of_an_earlier_term_leaves_no_slot_unowned)
{
	be_replica();
	heartbeat(primary, EPOCH - 1)->replica_of = h->c->nodes[sibling].id;
	node_fixture_deliver(h, primary);
	ck_assert(h->c->owner[0] == primary && ME->primary == primary);
}
END_TEST

START_TEST(a_primary_may_follow_an_earlier_term_of_another_shard)
{
	be_primary();
	h->c->nodes[voters[0]].term = NEXT - 1;
	for (uint64_t epoch = 'd' - 1; epoch <= 'd'; epoch++) { /* the first header seems old */
		heartbeat(voters[0], 1)->replica_of = h->c->nodes[voters[1]].id;
		h->msg.head.config_epoch = epoch;
		h->msg.ping.shard_id = h->c->nodes[voters[1]].shard_id;
		node_fixture_deliver(h, voters[0]);
	}
	ck_assert_uint_eq(h->c->nodes[voters[0]].primary, voters[1]);
}
END_TEST

START_TEST(a_leader_takes_the_slot_whose_import_its_predecessor_has_ended)
{
	static const char *const before[] = {"CLUSTER DELSLOTSRANGE 0 99",
					     "CLUSTER SETSLOT 100 IMPORTING $c", "CLUSTER MYID"};
	struct slot_bitmap slots = {{0}};
	slot_bitmap_set(&slots, 100, true);
	for (unsigned i = 0; i < 3; i++) {
		be_primary();
		node_fixture_command(h, before[i]);
		claims(sibling, 1, 'm', slots);
		ck_assert_uint_eq(h->c->owner[100], i < 2 ? 0 : voters[0]);
	}
}
END_TEST

START_TEST(a_source_that_has_released_the_slot_does_not_outbid_our_predecessor)
{
	struct slot_bitmap slots = {{0}};
	slot_bitmap_set(&slots, 100, true);
	for (int imports = 0; imports < 2; imports++) {
		be_primary();
		if (imports)
			node_fixture_command(h, "CLUSTER SETSLOT 100 IMPORTING $c");
		claims(sibling, 1, 'c' - 1, slots);
		ck_assert_uint_eq(h->c->owner[100], voters[0]);
		slot_bitmap_set(&heartbeat(voters[0], 'c')->slots, 100, false);
		node_fixture_deliver(h, voters[0]);
		claims(sibling, 1, 'c' - 1, slots);
		ck_assert_uint_eq(node_fixture_count(h, EFFECT_SHARE_MARK), imports ? 1 : 0);
		ck_assert_uint_eq(h->c->owner[100], imports ? 0 : voters[0]);
	}
}
END_TEST

START_TEST(the_greater_id_ends_a_collision_with_a_deposed_primary)
{
	be_primary();
	uint32_t old = node_fixture_add(h, 'a', NODE_PRIMARY);
	uint32_t winner = node_fixture_replica(h, 'z', old);
	claims(old, 1, 'm', slots_below(1));
	ck_assert_uint_eq(ME->config_epoch, 'm');
	claims(winner, 2, 2, slots_below(0));
	claims(old, 1, 'm', slots_below(1));
	ck_assert(ME->config_epoch == NEXT && h->c->owner[0] == 0);
}
END_TEST

START_TEST(a_primary_with_old_files_proves_nothing)
{
	be_replica();
	struct roster first;
	struct witness laggard = {ME->id, report->position, report->roster, true}, old = laggard;
	const struct witness *group[] = {&laggard, &old};
	old.id = h->c->nodes[primary].id;
	ck_assert_int_eq(roster_judge(group, 2, &first), ROSTER_PROOF);
	old.position.epoch = old.saved_roster.since.epoch = EPOCH - 1;
	ck_assert_int_eq(roster_judge(group, 2, &first), ROSTER_DENIED);
}
END_TEST

START_TEST(a_deposed_primary_brings_back_no_slot_that_has_left)
{
	enum { LEFT, ASYNCHRONOUS, MOVED_ON, HAS_KEYS, IS_OPEN, CASES };
	for (int i = 0; i < CASES; i++) {
		stand_without_votes();
		voters_answer(2);
		uint32_t owner = h->c->owner[100];
		h->c->nodes[owner].term = i != ASYNCHRONOUS;
		h->c->nodes[owner].kind = PEER_PLAIN;
		h->c->slot_flags.any_not_claiming = true;
		slot_bitmap_set(&h->c->slot_flags.not_claiming, 100, i == MOVED_ON);
		slot_bitmap_set(&h->c->slot_flags.exported, 100, i == MOVED_ON);
		h->keys[100] = i == HAS_KEYS;
		view_set_importing(h->c, 100, i == IS_OPEN ? owner : NODE_NONE);
		claims(primary, EPOCH, NEXT, slots_below(101));
		ck_assert_uint_eq(h->c->owner[100], i < HAS_KEYS ? owner : 0);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"term", without_votes_a_winner_keeps_the_epoch_until_the_voters_answer,
		a_disputed_slot_makes_the_winner_ask_again,
		a_link_from_before_a_cut_brings_no_update,
		a_takeover_outranks_wins_that_it_has_not_seen,
		a_restarted_primary_learns_of_its_successor_from_an_update,
		in_a_file_without_terms_our_config_epoch_is_our_term,
		terms_and_an_owed_epoch_survive_a_restart,
		a_deposed_primary_is_outbid_and_not_followed,
		a_primary_follows_a_greater_term_whatever_its_epoch,
		an_update_deposes_us_only_by_an_epoch_from_after_its_node_followed,
		other_shards_go_by_the_term_too, a_namesake_that_takes_one_slot_is_no_successor,
		a_shard_with_keys_does_not_follow_another_that_takes_all_its_slots,
		an_empty_importer_does_not_follow_its_namesake, no_slot_moves_between_namesakes,
		a_predecessor_that_returns_is_no_reason_to_rename,
		a_namesake_that_stays_makes_us_rename_our_shard,
		a_replica_learns_a_new_shard_id_from_its_sibling,
		a_winner_without_slots_is_followed_and_a_reset_replica_is_not,
		a_leader_takes_a_config_epoch_within_its_term,
		a_minority_serves_unless_it_needs_full_coverage,
		a_replica_corrects_an_old_nodes_file,
		a_role_of_an_earlier_term_leaves_no_slot_unowned,
		a_primary_with_old_files_proves_nothing,
		a_source_that_has_released_the_slot_does_not_outbid_our_predecessor,
		the_greater_id_ends_a_collision_with_a_deposed_primary,
		a_primary_may_follow_an_earlier_term_of_another_shard,
		a_leader_takes_the_slot_whose_import_its_predecessor_has_ended,
		a_deposed_primary_brings_back_no_slot_that_has_left);
}
