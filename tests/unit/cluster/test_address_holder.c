/* tests/unit/cluster/test_address_holder.c - the states and rules of cluster/address/holder.h. */
#include "tests/unit/runner.h"

#include <stdcountof.h>

#include "cluster/address/holder.h"
#include "proto/base/prng.h"

constexpr uint64_t MS = 1000;
constexpr uint64_t SECOND = 1000 * MS;
constexpr unsigned TAKES = HOLDER_ANNOUNCE | HOLDER_TICKLE_SYNS | HOLDER_TICKLE_CLIENTS;
constexpr unsigned ENDS = HOLDER_END_CLIENTS | HOLDER_TICKLE_SYNS;
enum { LOWER = 4, OURS, HIGHER }; /* the last bytes of MACs */

static struct holder h;
static struct holder_facts facts;

/* One turn, which begins so much later. */
static unsigned
run(uint64_t us)
{
	facts.now_us += us;
	return holder_run(&h, &facts);
}

static unsigned
hear(enum service_message message, uint8_t mac)
{
	return holder_hear(&h, &facts, &(struct service_heard){message, .mac = {{2, [5] = mac}}});
}

/* Expects these actions after exactly so long, and none before. */
static void
expect_after(uint64_t us, unsigned actions)
{
	ck_assert_uint_eq(holder_next_at(&h), facts.now_us + us);
	ck_assert_uint_eq(run(us - 1), 0);
	ck_assert_uint_eq(run(1), actions);
}

static void
lead(bool leads)
{
	facts.is_primary = facts.may_speak = leads;
}

/* Begins anew, and goes to the state on the shortest way. */
static void
reach(enum holder_state state)
{
	bool probes = state == HOLDER_PROBING || state == HOLDER_CONFLICT;
	h = (struct holder){};
	facts = (struct holder_facts){1000 * SECOND, .is_probed = !probes, {{2, [5] = OURS}}};
	lead(state != HOLDER_STANDBY);
	run(0);
	if (state == HOLDER_CONFLICT)
		hear(SERVICE_CLAIM, HIGHER);
	if (state == HOLDER_YIELDING || state == HOLDER_REFUSING) {
		lead(false);
		run(0);
	}
	if (state == HOLDER_REFUSING)
		run(SECOND);
	ck_assert_int_eq(h.state, state);
}

/* The holder has just announced, and its next announcement is due in 1 s. */
static void
settle(void)
{
	reach(HOLDER_HOLDING);
	while (holder_next_at(&h) - facts.now_us < SECOND)
		run(holder_next_at(&h) - facts.now_us);
}

/* The first probe has just been sent. */
static void
expect_probes_to_pass(void)
{
	for (unsigned i = 0; i < 3; i++)
		expect_after(250 * MS, HOLDER_PROBE);
	expect_after(250 * MS, TAKES | HOLDER_NOTE_PROBED);
	ck_assert_int_eq(h.state, HOLDER_HOLDING);
	ck_assert(!holder_has_rival(&h, facts.now_us));
}

START_TEST(states_have_the_names_that_info_shows)
{
	static const char *const names[] = {"standby", "probing",  "conflict",
					    "holding", "yielding", "refusing"};
	static_assert(countof(names) == HOLDER_STATE_COUNT);
	for (enum holder_state state = 0; state < HOLDER_STATE_COUNT; state++)
		ck_assert_str_eq(holder_state_name(state), names[state]);
}
END_TEST

/* ---- Speak under the lease ---- */

START_TEST(a_winner_says_nothing_until_it_has_its_lease)
{
	reach(HOLDER_STANDBY);
	facts.is_primary = true;
	for (unsigned probed = 0; probed < 2; probed++) {
		facts.is_probed = probed;
		ck_assert_uint_eq(run(60 * SECOND), 0);
		ck_assert_int_eq(h.state, HOLDER_STANDBY);
		ck_assert_uint_eq(holder_next_at(&h), UINT64_MAX);
	}
}
END_TEST

START_TEST(a_winner_takes_a_probed_address_at_once)
{
	for (enum holder_state state = 0; state < HOLDER_STATE_COUNT; state++) {
		reach(state);
		lead(true);
		facts.is_probed = true;
		ck_assert_uint_eq(run(1), state == HOLDER_HOLDING ? 0 : TAKES);
		ck_assert_int_eq(h.state, HOLDER_HOLDING);
	}
}
END_TEST

START_TEST(only_a_holder_answers)
{
	for (enum holder_state state = 0; state < HOLDER_STATE_COUNT; state++) {
		reach(state);
		unsigned answer = state == HOLDER_HOLDING ? HOLDER_ANSWER : 0;
		ck_assert_uint_eq(hear(SERVICE_QUESTION, LOWER), answer);
		ck_assert_uint_eq(hear(SERVICE_PROBE, HIGHER), answer);
		ck_assert_int_eq(h.state, state);
	}
}
END_TEST

START_TEST(a_holder_is_silent_without_its_lease_and_announces_when_that_returns)
{
	settle();
	facts.may_speak = false;
	ck_assert_uint_eq(run(MS), 0);
	ck_assert_uint_eq(holder_next_at(&h), UINT64_MAX);
	facts.may_speak = true;
	/* That is before its time, and tickles nobody. */
	ck_assert_uint_eq(run(MS), HOLDER_ANNOUNCE);
	expect_after(SECOND, HOLDER_ANNOUNCE);
}
END_TEST

START_TEST(echoes_let_a_holder_answer_but_not_announce_or_defend)
{
	settle();
	facts.may_speak = false;
	facts.is_echoed = true;
	ck_assert_uint_eq(run(SECOND), 0);
	ck_assert_uint_eq(hear(SERVICE_QUESTION, LOWER), HOLDER_ANSWER);
	ck_assert_uint_eq(hear(SERVICE_CLAIM, LOWER), ENDS);
	/* Nor do they let it take the address again. */
	ck_assert_uint_eq(run(60 * SECOND), 0);
	ck_assert_uint_eq(hear(SERVICE_QUESTION, LOWER), 0);
	ck_assert_int_eq(h.state, HOLDER_STANDBY);
}
END_TEST

/* ---- Repeat and defend ---- */

START_TEST(announcements_slow_down_to_one_a_second)
{
	static const uint64_t pauses_ms[] = {2, 6, 18, 54, 162, 486, 1000, 1000, 1000};
	reach(HOLDER_HOLDING);
	for (size_t i = 0; i < countof(pauses_ms); i++)
		expect_after(pauses_ms[i] * MS, HOLDER_ANNOUNCE);
	/* Those that a stall has missed are not made up for. */
	ck_assert_uint_eq(run(10 * SECOND), HOLDER_ANNOUNCE);
	expect_after(SECOND, HOLDER_ANNOUNCE);
}
END_TEST

START_TEST(a_claim_gets_an_announcement_but_at_most_each_50_ms)
{
	settle();
	run(300 * MS);
	ck_assert_uint_eq(hear(SERVICE_CLAIM, LOWER), 0);
	ck_assert_uint_le(holder_next_at(&h), facts.now_us);
	ck_assert_uint_eq(run(0), HOLDER_ANNOUNCE);
	for (unsigned i = 0; i < 3; i++) {
		ck_assert_uint_eq(hear(SERVICE_CLAIM, LOWER), 0);
		expect_after(50 * MS, HOLDER_ANNOUNCE);
	}
	expect_after(SECOND, HOLDER_ANNOUNCE);
}
END_TEST

START_TEST(a_claim_does_not_delay_the_first_announcements)
{
	reach(HOLDER_HOLDING);
	hear(SERVICE_CLAIM, LOWER);
	expect_after(2 * MS, HOLDER_ANNOUNCE);
}
END_TEST

static bool
has_rival_after_claim(uint64_t us)
{
	run(us);
	hear(SERVICE_CLAIM, LOWER);
	return holder_has_rival(&h, facts.now_us);
}

START_TEST(claims_1_s_apart_show_a_rival_for_a_minute)
{
	settle();
	ck_assert(!has_rival_after_claim(0));
	ck_assert(!has_rival_after_claim(SECOND - 1));
	ck_assert(has_rival_after_claim(1));
	ck_assert_uint_eq(h.rival.bytes[5], LOWER);
	ck_assert(holder_has_rival(&h, facts.now_us + 60 * SECOND));
	ck_assert(!holder_has_rival(&h, facts.now_us + 60 * SECOND + 1));
	ck_assert(!has_rival_after_claim(60 * SECOND + 1));
	ck_assert(has_rival_after_claim(60 * SECOND));
}
END_TEST

/* ---- Probe first ---- */

START_TEST(a_new_address_is_probed_for_1_s)
{
	reach(HOLDER_STANDBY);
	lead(true);
	facts.is_probed = false;
	ck_assert_uint_eq(run(0), HOLDER_PROBE);
	expect_probes_to_pass();
}
END_TEST

START_TEST(a_stall_does_not_count_as_probing)
{
	reach(HOLDER_PROBING);
	ck_assert_uint_eq(run(10 * SECOND), HOLDER_PROBE);
	expect_after(250 * MS, HOLDER_PROBE);
}
END_TEST

START_TEST(an_answer_to_any_probe_is_a_conflict_until_a_retry_passes)
{
	for (unsigned more = 0; more < 4; more++) {
		reach(HOLDER_PROBING);
		for (unsigned i = 0; i < more; i++)
			expect_after(250 * MS, HOLDER_PROBE);
		for (unsigned attempt = 0; attempt < 2; attempt++) {
			ck_assert_uint_eq(hear(SERVICE_CLAIM, HIGHER), 0);
			expect_after(10 * SECOND, HOLDER_PROBE);
			/* The risk stays while it probes again. */
			ck_assert_int_eq(h.state, HOLDER_CONFLICT);
			ck_assert(holder_has_rival(&h, facts.now_us));
			ck_assert_uint_eq(h.rival.bytes[5], HIGHER);
		}
		expect_probes_to_pass();
	}
}
END_TEST

START_TEST(claims_between_attempts_do_not_delay_the_next)
{
	reach(HOLDER_CONFLICT);
	run(9 * SECOND);
	ck_assert_uint_eq(hear(SERVICE_CLAIM, HIGHER), 0);
	expect_after(SECOND, HOLDER_PROBE);
}
END_TEST

START_TEST(of_two_that_probe_the_lower_mac_goes_on)
{
	reach(HOLDER_PROBING);
	hear(SERVICE_PROBE, HIGHER);
	expect_probes_to_pass();
	reach(HOLDER_PROBING);
	hear(SERVICE_PROBE, LOWER);
	ck_assert_int_eq(h.state, HOLDER_CONFLICT);
	ck_assert_uint_eq(h.rival.bytes[5], LOWER);
}
END_TEST

START_TEST(probes_begin_again_after_a_lapse_of_the_lease)
{
	reach(HOLDER_PROBING);
	expect_after(250 * MS, HOLDER_PROBE);
	facts.may_speak = false;
	ck_assert_uint_eq(run(MS), 0);
	ck_assert_int_eq(h.state, HOLDER_STANDBY);
	facts.may_speak = true;
	ck_assert_uint_eq(run(MS), HOLDER_PROBE);
	expect_probes_to_pass();
}
END_TEST

START_TEST(probes_only_pause_while_there_are_echoes)
{
	for (unsigned is_answered = 0; is_answered < 2; is_answered++) {
		reach(HOLDER_PROBING);
		for (unsigned i = 0; i < 3; i++)
			expect_after(250 * MS, HOLDER_PROBE);
		facts.may_speak = false;
		facts.is_echoed = true;
		ck_assert_uint_eq(run(SECOND), 0);
		ck_assert_int_eq(h.state, HOLDER_PROBING);
		hear(is_answered ? SERVICE_CLAIM : SERVICE_QUESTION, HIGHER);
		facts.may_speak = true;
		facts.is_echoed = false;
		ck_assert_uint_eq(run(250 * MS), is_answered ? 0 : TAKES | HOLDER_NOTE_PROBED);
		ck_assert_int_eq(h.state, is_answered ? HOLDER_CONFLICT : HOLDER_HOLDING);
	}
}
END_TEST

START_TEST(a_conflict_outlasts_the_lease_but_not_the_role)
{
	reach(HOLDER_CONFLICT);
	expect_after(10 * SECOND, HOLDER_PROBE);
	facts.may_speak = false;
	ck_assert_uint_eq(run(60 * SECOND), 0);
	ck_assert_int_eq(h.state, HOLDER_CONFLICT);
	facts.may_speak = true;
	expect_after(SECOND, HOLDER_PROBE);
	expect_probes_to_pass();

	reach(HOLDER_CONFLICT);
	lead(false);
	ck_assert_uint_eq(run(MS), 0);
	ck_assert_int_eq(h.state, HOLDER_STANDBY);
	ck_assert(!holder_has_rival(&h, facts.now_us));
}
END_TEST

/* ---- Yield in silence ---- */

START_TEST(without_a_successor_clients_are_reset_after_1_s)
{
	reach(HOLDER_HOLDING);
	lead(false);
	ck_assert_uint_eq(run(MS), 0);
	ck_assert_int_eq(h.state, HOLDER_YIELDING);
	expect_after(SECOND, ENDS);
	ck_assert_uint_eq(holder_next_at(&h), UINT64_MAX);
	ck_assert_uint_eq(run(60 * SECOND), 0);
	ck_assert_int_eq(h.state, HOLDER_REFUSING);
}
END_TEST

START_TEST(a_node_that_may_not_speak_gives_way_to_a_claim)
{
	for (enum holder_state state = 0; state < HOLDER_STATE_COUNT; state++) {
		if (state == HOLDER_PROBING || state == HOLDER_CONFLICT)
			continue;
		bool has_clients = state == HOLDER_HOLDING || state == HOLDER_YIELDING;
		reach(state);
		facts.may_speak = false;
		ck_assert_uint_eq(run(MS), 0);
		ck_assert_uint_eq(hear(SERVICE_CLAIM, HIGHER),
				  has_clients ? ENDS : HOLDER_TICKLE_SYNS);
		ck_assert_int_eq(h.state, HOLDER_STANDBY);
		ck_assert_uint_eq(run(60 * SECOND), 0);
		ck_assert_uint_eq(hear(SERVICE_QUESTION, HIGHER), 0);
		ck_assert_uint_eq(hear(SERVICE_CLAIM, HIGHER), HOLDER_TICKLE_SYNS);
	}
}
END_TEST

/* ---- Explain an outage ---- */

/* The time of a freeze does not count, since the successor's claims may have been lost in it. */
START_TEST(a_stranded_holder_answers_after_2_s_but_never_announces)
{
	reach(HOLDER_HOLDING);
	for (unsigned lapse = 0; lapse < 2; lapse++) {
		facts.may_speak = false;
		ck_assert_uint_eq(run(60 * SECOND), 0);
		ck_assert_uint_eq(run(2 * SECOND - 1), 0);
		ck_assert_uint_eq(hear(SERVICE_QUESTION, LOWER), 0);
		ck_assert_uint_eq(run(1), 0);
		ck_assert_uint_eq(hear(SERVICE_QUESTION, LOWER), HOLDER_ANSWER);
		ck_assert_uint_eq(hear(SERVICE_PROBE, LOWER), HOLDER_ANSWER);
		ck_assert_uint_eq(run(60 * SECOND), 0);
		facts.may_speak = true;
		ck_assert_uint_eq(run(MS), HOLDER_ANNOUNCE);
	}
}
END_TEST

/* ---- any order ---- */

static void
check_step(enum holder_state before, unsigned actions)
{
	bool had_clients = before == HOLDER_HOLDING || before == HOLDER_YIELDING;
	bool has_clients = h.state == HOLDER_HOLDING || h.state == HOLDER_YIELDING;
	bool takes = before != HOLDER_HOLDING && h.state == HOLDER_HOLDING;
	ck_assert(facts.may_speak || (actions & (HOLDER_PROBE | HOLDER_ANNOUNCE)) == 0);
	ck_assert(h.state == HOLDER_HOLDING || (actions & (HOLDER_ANSWER | HOLDER_ANNOUNCE)) == 0);
	ck_assert(((actions & HOLDER_END_CLIENTS) != 0) == (had_clients && !has_clients));
	ck_assert(((actions & HOLDER_TICKLE_CLIENTS) != 0) == takes);
	facts.is_probed |= (actions & HOLDER_NOTE_PROBED) != 0;
	ck_assert(h.state != HOLDER_HOLDING || (facts.is_primary && facts.is_probed));
}

START_TEST(the_rules_hold_for_random_events)
{
	unsigned visits[HOLDER_STATE_COUNT] = {};
	for (uint64_t seed = 0; seed < 200; seed++) {
		struct prng prng;
		prng_seed(&prng, seed);
		reach(HOLDER_PROBING);
		for (unsigned turn = 0; turn < 300; turn++) {
			if (prng_below(&prng, 8) == 0) {
				facts.is_primary = prng_below(&prng, 3) != 0;
				facts.may_speak = facts.is_primary && prng_below(&prng, 3) != 0;
				facts.is_echoed = !facts.may_speak && turn % 2 == 0;
			}
			enum holder_state before = h.state;
			check_step(before, run(prng_below(&prng, 500 * MS)));
			ck_assert_uint_gt(holder_next_at(&h), facts.now_us); /* or it would spin */
			visits[before = h.state]++;
			if (prng_below(&prng, 4) == 0)
				check_step(before, hear((enum service_message)prng_below(&prng, 3),
							turn % 2 == 0 ? LOWER : HIGHER));
		}
	}
	for (enum holder_state state = 0; state < HOLDER_STATE_COUNT; state++)
		ck_assert_uint_gt(visits[state], 100);
}
END_TEST

int
main(void)
{
	return RUN_CASES("address_holder", states_have_the_names_that_info_shows,
			 a_winner_says_nothing_until_it_has_its_lease,
			 a_winner_takes_a_probed_address_at_once, only_a_holder_answers,
			 a_holder_is_silent_without_its_lease_and_announces_when_that_returns,
			 echoes_let_a_holder_answer_but_not_announce_or_defend,
			 announcements_slow_down_to_one_a_second,
			 a_claim_gets_an_announcement_but_at_most_each_50_ms,
			 a_claim_does_not_delay_the_first_announcements,
			 claims_1_s_apart_show_a_rival_for_a_minute,
			 a_new_address_is_probed_for_1_s, a_stall_does_not_count_as_probing,
			 an_answer_to_any_probe_is_a_conflict_until_a_retry_passes,
			 claims_between_attempts_do_not_delay_the_next,
			 of_two_that_probe_the_lower_mac_goes_on,
			 probes_begin_again_after_a_lapse_of_the_lease,
			 probes_only_pause_while_there_are_echoes,
			 a_conflict_outlasts_the_lease_but_not_the_role,
			 without_a_successor_clients_are_reset_after_1_s,
			 a_node_that_may_not_speak_gives_way_to_a_claim,
			 a_stranded_holder_answers_after_2_s_but_never_announces,
			 the_rules_hold_for_random_events);
}
