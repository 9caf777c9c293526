/* tests/unit/cluster/test_sync_silence.c - a shard with sync-replication misses its primary
 * (RULES.md "Silence in a synchronous shard" and "Wait for a syncing replica"). */
#include "tests/unit/runner.h"

#include "cluster/detection/sync_silence.h"
#include "tests/unit/cluster/consent_fixture.h"

#define D       48
#define SILENCE (D * 2 / 3)
#define PROBE   (D / 3)
#define SERIES  5

static enum detector_refusal
say(uint32_t from, enum module_type type, struct beat beat)
{
	return node_fixture_detector(h, from, type, beat, NODE_NONE);
}

static void
be_watching(void)
{
	be_replica();
	node_fixture_make_quick(h);
	say(primary, MODULE_BEAT, (struct beat){SERIES, 1, D});
}

/* Our only other member is the primary, and r is a spare. */
static void
be_pair(void)
{
	be_watching();
	have_roster(EPOCH, 'b', "m");
}

/* Returns the arbiter, which has no vote. */
static uint32_t
have_arbiter(void)
{
	report->roster.tiebreak = (struct tiebreak){node_fixture_id('x'), 77};
	h->c->live.saved_roster = h->c->durable.saved_roster = report->roster;
	return node_fixture_replica(h, 'x', voters[0]);
}

static struct beat
question_to(uint32_t node)
{
	node_fixture_tick(h, SILENCE);
	return node_fixture_beat(h, node, MODULE_SUSPECT);
}

static bool
stands(void)
{
	return h->c->quick.stands && h->c->quick.cause == FAILOVER_CONFIRMED_SILENCE;
}

static void
voters_confirm(struct beat question)
{
	say(voters[0], MODULE_CONFIRM, question);
	say(voters[1], MODULE_CONFIRM, question);
}

START_TEST(a_primary_sends_beats_although_no_voter_could_confirm)
{
	be_primary();
	node_fixture_make_quick(h);
	h->c->nodes[voters[0]].kind = PEER_STOCK;
	h->c->config.shard_timeout_ms = D;
	node_fixture_tick(h, 1);
	ck_assert_ptr_nonnull(node_fixture_told(h, sibling, MODULE_BEAT));
}
END_TEST

START_TEST(the_other_member_alone_confirms_a_silence)
{
	be_watching();
	struct beat question = question_to(sibling);
	h->facts.offset = 1; /* the beat has named a greater one */
	node_fixture_tick(h, PROBE);
	ck_assert(!stands());
	ck_assert_int_eq(say(sibling, MODULE_CONFIRM, question), DETECTOR_TAKEN);
	ck_assert(stands());

	say(primary, MODULE_BEAT, (struct beat){SERIES, 2, D});
	ck_assert_int_eq(say(sibling, MODULE_CONFIRM, question), DETECTOR_STALE);
	ck_assert(!stands());
}
END_TEST

START_TEST(the_arbiter_confirms_while_its_tiebreak_can_be_won)
{
	for (int is_lost = 0; is_lost < 2; is_lost++) {
		be_pair();
		uint32_t arbiter = have_arbiter();
		h->c->nodes[sibling].offset = 0;
		struct beat question = question_to(arbiter);
		ck_assert_ptr_null(node_fixture_told(h, sibling, MODULE_SUSPECT));
		ck_assert_int_eq(say(sibling, MODULE_CONFIRM, question), DETECTOR_NOT_A_VOTER);
		h->c->tiebreaks.current.state = is_lost ? TIEBREAK_LOST : TIEBREAK_OPEN;
		say(arbiter, MODULE_CONFIRM, question);
		ck_assert(stands() == !is_lost);
	}
}
END_TEST

START_TEST(a_replica_that_could_not_take_writes_asks_only_the_voters)
{
	enum { NOT_IN_SET, NOT_IN_MODE, NEEDS_BOTH, CASES };
	for (int i = 0; i < CASES; i++) {
		be_watching();
		if (i == NOT_IN_SET)
			report->roster.set =
				sync_set_without(&report->roster.set, &h->c->nodes[0].id);
		report->unguarded = i == NOT_IN_MODE;
		h->c->config.sync_needs_both = i == NEEDS_BOTH;
		struct beat question = question_to(voters[0]);
		ck_assert_ptr_null(node_fixture_told(h, sibling, MODULE_SUSPECT));
		ck_assert_int_eq(say(sibling, MODULE_CONFIRM, question), DETECTOR_NOT_A_VOTER);
	}
}
END_TEST

START_TEST(a_reset_link_disarms_no_replica)
{
	for (int is_pair = 0; is_pair < 2; is_pair++) {
		(is_pair ? be_pair : be_watching)();
		node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN,
							     .link = h->c->nodes[primary].in});
		node_fixture_tick(h, SILENCE);
		ck_assert_ptr_nonnull(node_fixture_told(h, voters[0], MODULE_SUSPECT));
	}
}
END_TEST

START_TEST(a_beat_after_the_end_of_the_stream_arms_a_whole_member)
{
	enum { MEMBER, HAS_LOST_DATA, NEEDS_VOTERS, CASES };
	for (int i = 0; i < CASES; i++) {
		(i == NEEDS_VOTERS ? be_pair : be_watching)();
		h->facts.primary_link_up = false;
		report->whole = i != HAS_LOST_DATA;
		say(primary, MODULE_BEAT, (struct beat){SERIES, 2, D});
		node_fixture_tick(h, SILENCE);
		ck_assert((node_fixture_told(h, voters[0], MODULE_SUSPECT) != NULL) ==
			  (i == MEMBER));
	}
}
END_TEST

START_TEST(a_stall_of_our_own_is_no_silence)
{
	be_watching();
	cluster_stalled(h->c, h->facts.now_ms, h->facts.now_ms + 10 * D);
	node_fixture_tick(h, 10 * D);
	ck_assert_ptr_null(node_fixture_told(h, sibling, MODULE_SUSPECT));
	question_to(sibling);
}
END_TEST

enum unready { NOT_WHOLE, OUTSIDE_THE_SET, CRASHED, SYNCING_SPARE, UNREADY_COUNT };

static void
be_with_unready_sibling(enum unready how)
{
	(how == SYNCING_SPARE ? be_pair : be_watching)();
	struct node *n = &h->c->nodes[sibling];
	if (how == NOT_WHOLE)
		n->flags |= NODE_NOFAILOVER;
	else if (how == OUTSIDE_THE_SET)
		report->roster.set = sync_set_without(&report->roster.set, &n->id);
	else if (how == CRASHED)
		n->crash.at_ms = h->facts.now_ms;
	else
		n->offset = 0;
}

START_TEST(while_the_other_replica_is_not_ready_nobody_confirms_for_2_s)
{
	for (unsigned i = 0; i < 2 * UNREADY_COUNT; i++) {
		bool by_voters = i % 2 == 0 || i / 2 == SYNCING_SPARE;
		be_with_unready_sibling(i / 2);
		uint64_t heard_ms = h->facts.now_ms;
		uint32_t asked = by_voters ? voters[0] : sibling;
		struct beat question = question_to(asked);
		while (h->facts.now_ms < heard_ms + SYNC_SILENCE_WAIT_MS) {
			ck_assert_int_eq(say(asked, MODULE_CONFIRM, question),
					 DETECTOR_SIBLING_NOT_READY);
			voters_confirm(question);
			ck_assert(!stands());
			node_fixture_tick(h, DETECTOR_RENEW_MS);
			question = node_fixture_beat(h, asked, MODULE_RENEW);
		}
		if (by_voters)
			voters_confirm(question);
		else
			say(sibling, MODULE_CONFIRM, question);
		ck_assert(stands());
	}
}
END_TEST

START_TEST(a_pair_does_not_wait_for_a_spare_that_has_its_data)
{
	be_pair();
	voters_confirm(question_to(voters[0]));
	ck_assert(stands());
}
END_TEST

/* age_ms: that of the silence in a RENEW; 0: it is a SUSPECT. */
static void
be_asked(uint64_t age_ms)
{
	uint8_t payload[DETECTOR_BEAT_LEN + sizeof(uint64_t)];
	store_be64(payload, SERIES);
	store_be64(payload + 8, 1);
	store_be64(payload + 16, D);
	store_be64(payload + 24, age_ms);
	node_fixture_module(
		h, sibling, age_ms != 0 ? MODULE_RENEW : MODULE_SUSPECT,
		(struct span){payload, age_ms != 0 ? sizeof(payload) : DETECTOR_BEAT_LEN});
}

static bool
confirms(uint64_t age_ms, bool primary_answers)
{
	be_asked(age_ms);
	if (primary_answers)
		say(primary, MODULE_ECHO, node_fixture_beat(h, primary, MODULE_BEAT));
	node_fixture_tick(h, PROBE);
	return node_fixture_told(h, sibling, MODULE_CONFIRM) != NULL;
}

START_TEST(a_node_without_a_vote_probes_for_a_synchronous_replica)
{
	be_replica();
	node_fixture_make_quick(h);
	h->c->health.started_ms = h->facts.now_ms;
	ck_assert(confirms(0, false) && confirms(DETECTOR_RENEW_MS, false));
	ck_assert(!confirms(0, true));
	/* One unanswered probe is too little if the primary has answered during the silence. */
	ck_assert(!confirms(DETECTOR_RENEW_MS, false));
	h->c->nodes[sibling].sync_replication = false;
	ck_assert(!confirms(0, false));
}
END_TEST

START_TEST(a_renewal_does_not_restart_a_probe_that_a_stall_has_prolonged)
{
	be_replica();
	node_fixture_make_quick(h);
	be_asked(0);
	cluster_stalled(h->c, h->facts.now_ms, h->facts.now_ms + DETECTOR_RENEW_MS);
	node_fixture_tick(h, DETECTOR_RENEW_MS + 1);
	ck_assert_ptr_null(node_fixture_told(h, sibling, MODULE_CONFIRM));
	h->facts.now_ms += PROBE - 2;
	be_asked(DETECTOR_RENEW_MS);
	node_fixture_tick(h, 1);
	ck_assert_ptr_nonnull(node_fixture_told(h, sibling, MODULE_CONFIRM));
}
END_TEST

int
main(void)
{
	return RUN_CASES("sync_silence", a_primary_sends_beats_although_no_voter_could_confirm,
			 the_other_member_alone_confirms_a_silence,
			 the_arbiter_confirms_while_its_tiebreak_can_be_won,
			 a_replica_that_could_not_take_writes_asks_only_the_voters,
			 a_reset_link_disarms_no_replica,
			 a_beat_after_the_end_of_the_stream_arms_a_whole_member,
			 a_stall_of_our_own_is_no_silence,
			 while_the_other_replica_is_not_ready_nobody_confirms_for_2_s,
			 a_pair_does_not_wait_for_a_spare_that_has_its_data,
			 a_node_without_a_vote_probes_for_a_synchronous_replica,
			 a_renewal_does_not_restart_a_probe_that_a_stall_has_prolonged);
}
