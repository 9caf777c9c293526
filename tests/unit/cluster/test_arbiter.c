/* tests/unit/cluster/test_arbiter.c - an arbiter, and the members of a shard of two that have a
 * tiebreak there (RULES.md "Tiebreak" and "Choice of the arbiter"). */
#include "tests/unit/runner.h"

#include "tests/unit/cluster/consent_fixture.h"

#define NUMBER    77
#define NO_ANSWER (-1)

/* ---- the arbiter ---- */

static uint64_t answered_number;

static int
answer_to(uint32_t node)
{
	const uint8_t *at = node_fixture_told(h, node, MODULE_ARBITER_ANSWER);
	if (at == NULL)
		return NO_ANSWER;
	answered_number = load_be64(at + ARBITER_REQUEST_LEN + 1);
	return at[ARBITER_REQUEST_LEN];
}

static int
requests(uint32_t from, enum arbiter_verb verb, uint64_t number)
{
	uint8_t payload[ARBITER_REQUEST_LEN] = {(uint8_t)verb};
	store_be64(payload + 1, number);
	deliver(from, MODULE_ARBITER_REQUEST, payload, sizeof(payload));
	return answer_to(from);
}

static uint64_t
create(uint64_t request)
{
	ck_assert_int_eq(requests(voters[0], ARBITER_CREATE, request), NO_ANSWER);
	node_fixture_saved(h);
	ck_assert_int_eq(answer_to(voters[0]), TIEBREAK_OPEN);
	return answered_number;
}

static bool
has_refused(enum arbiter_refusal why)
{
	const struct effect *refused = node_fixture_traced(h, TRACE_ARBITER_REFUSED);
	return refused != NULL && refused->number == why;
}

START_TEST(a_tiebreak_has_one_winner_who_is_saved_first)
{
	be_primary();
	uint64_t number = create(1);
	ck_assert_int_eq(requests(voters[0], ARBITER_CREATE, 1), TIEBREAK_OPEN);
	ck_assert_uint_eq(answered_number, number);
	ck_assert_int_eq(requests(voters[1], ARBITER_CLAIM, number), NO_ANSWER);
	ck_assert_int_eq(node_fixture_find(h, EFFECT_PERSIST, 0)->save, SAVE_SYNCED);
	ck_assert_int_eq(requests(voters[1], ARBITER_CHECK, number), NO_ANSWER);
	node_fixture_saved(h);
	ck_assert_int_eq(answer_to(voters[1]), TIEBREAK_WON);
	ck_assert_int_eq(requests(voters[0], ARBITER_CLAIM, number), TIEBREAK_LOST);
	ck_assert(has_refused(ARBITER_TAKEN));
	ck_assert_int_eq(requests(voters[1], ARBITER_CLAIM, number), TIEBREAK_WON);
}
END_TEST

START_TEST(a_forgotten_tiebreak_never_returns)
{
	be_primary();
	uint64_t number = create(1);
	requests(voters[0], ARBITER_RELEASE, number);
	node_fixture_saved(h);
	ck_assert_uint_ne(create(1), number);
	ck_assert_int_eq(requests(voters[1], ARBITER_CLAIM, number), TIEBREAK_UNKNOWN);
	ck_assert(has_refused(ARBITER_UNKNOWN));
}
END_TEST

START_TEST(only_an_idle_tiebreak_makes_room)
{
	be_primary();
	uint64_t first = create(1);
	for (uint64_t i = 2; i <= ARBITER_TIEBREAKS_MAX; i++)
		create(i);
	ck_assert_int_eq(requests(voters[0], ARBITER_CREATE, 1000), TIEBREAK_UNKNOWN);
	ck_assert(has_refused(ARBITER_FULL));
	h->facts.now_ms += ARBITER_IDLE_MS;
	requests(voters[0], ARBITER_CHECK, first);
	create(1000);
	ck_assert_int_eq(requests(voters[0], ARBITER_CHECK, first), TIEBREAK_OPEN);
}
END_TEST

START_TEST(malformed_messages_are_refused)
{
	uint8_t zeros[ARBITER_ANSWER_LEN] = {0};
	be_primary();
	ck_assert_int_eq(requests(voters[0], ARBITER_VERB_COUNT, 1), NO_ANSWER);
	ck_assert(has_refused(ARBITER_MALFORMED));
	deliver(voters[0], MODULE_ARBITER_REQUEST, zeros, ARBITER_REQUEST_LEN - 1);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_BAD_PAYLOAD);
	zeros[ARBITER_REQUEST_LEN] = TIEBREAK_STATE_COUNT;
	deliver(voters[0], MODULE_ARBITER_ANSWER, zeros, ARBITER_ANSWER_LEN);
	ck_assert(has_refused(ARBITER_MALFORMED));
	deliver(voters[0], MODULE_ARBITER_ANSWER, zeros, ARBITER_ANSWER_LEN - 1);
	ck_assert_int_eq(node_fixture_refused(h), MESSAGE_BAD_PAYLOAD);
}
END_TEST

/* ---- rosters ---- */

static void
have_tiebreak(void)
{
	report->roster.tiebreak = (struct tiebreak){node_fixture_id('c'), NUMBER};
	h->c->live.saved_roster = h->c->durable.saved_roster = report->roster;
}

static bool
wins_alone(char who, uint64_t won, bool whole)
{
	struct witness asker = {node_fixture_id(who), {'m', OFFSET}, report->roster, whole, won};
	struct roster first;
	if (roster_judge((const struct witness *[]){&asker}, 1, &first) == ROSTER_DENIED)
		return false;
	ck_assert(first.members.count == 0 && first.tiebreak.number == 0);
	return true;
}

START_TEST(only_the_whole_winner_of_the_tiebreak_leads_alone)
{
	be_primary();
	have_tiebreak();
	for (const char *who = "mr"; *who != '\0'; who++) {
		ck_assert(wins_alone(*who, NUMBER, true) && !wins_alone(*who, NUMBER, false));
		ck_assert(!wins_alone(*who, 0, true) && !wins_alone(*who, NUMBER + 1, true));
	}
	report->roster.pending = true;
	ck_assert(wins_alone('r', NUMBER, true) && !wins_alone('m', NUMBER, true));
}
END_TEST

START_TEST(a_primary_uses_only_a_tiebreak_that_its_replica_has_saved)
{
	be_primary();
	struct roster roster = report->roster, read;
	struct roster_links links = {.keep_up = roster.set, .committed = true};
	uint8_t text[ROSTER_TEXT_MAX];
	links.tiebreaks.wanted = (struct tiebreak){node_fixture_id('c'), INT64_MAX};
	links.tiebreaks.won = INT64_MAX;
	roster.since = (struct sync_position){INT64_MAX, INT64_MAX};
	ck_assert(roster_change(&roster, &links) && roster.pending);
	ck_assert(roster_parse((struct span){text, roster_format(&roster, text)}, &read));
	ck_assert(roster_equal(&read, &roster));
	links.committed = false;
	ck_assert(!roster_change(&roster, &links));
	links.committed = true;
	ck_assert(roster_change(&roster, &links) && !roster.pending);
	links.tiebreaks.won = NUMBER;
	ck_assert(!roster_change(&roster, &links));
	links.tiebreaks.won = INT64_MAX;
	ck_assert(roster_change(&roster, &links) && roster.members.count == 0);
}
END_TEST

/* ---- members ---- */

static void
answers(uint32_t from, enum arbiter_verb verb, uint64_t number, enum tiebreak_state state)
{
	uint8_t payload[ARBITER_ANSWER_LEN] = {(uint8_t)verb, [ARBITER_REQUEST_LEN] =
								      (uint8_t)state};
	store_be64(payload + 1, number);
	deliver(from, MODULE_ARBITER_ANSWER, payload, sizeof(payload));
}

static bool
is_asked(uint32_t node, enum arbiter_verb verb)
{
	const uint8_t *at = node_fixture_told(h, node, MODULE_ARBITER_REQUEST);
	return at != NULL && at[0] == verb;
}

START_TEST(a_primary_that_hears_nothing_does_not_claim)
{
	be_primary();
	have_tiebreak();
	h->c->config.sync_alone = true;
	node_fixture_tick(h, 1);
	answers(voters[0], ARBITER_CHECK, NUMBER, TIEBREAK_OPEN);
	report->replica_is_late = true;
	for (int i = 0; i < 3; i++) {
		node_fixture_tick(h, TIEBREAK_AGAIN_MS);
		ck_assert(is_asked(voters[0], ARBITER_CHECK));
	}
	answers(voters[0], ARBITER_CHECK, NUMBER, TIEBREAK_OPEN);
	ck_assert(is_asked(voters[0], ARBITER_CLAIM));
	answers(voters[1], ARBITER_CLAIM, NUMBER, TIEBREAK_WON);
	answers(voters[0], ARBITER_CLAIM, NUMBER + 1, TIEBREAK_WON);
	ck_assert_uint_eq(orders->tiebreaks.won, 0);
	answers(voters[0], ARBITER_CLAIM, NUMBER, TIEBREAK_WON);
	ck_assert_uint_eq(orders->tiebreaks.won, NUMBER);
}
END_TEST

START_TEST(a_successor_does_not_wait_for_a_primary_that_shuts_down)
{
	static const struct {
		enum failover_cause cause;
		bool has_connected, claims;
	} cases[] = {{FAILOVER_SHUTDOWN_HANDOVER, false, true},
		     {FAILOVER_SHUTDOWN_HANDOVER, true, false},
		     {FAILOVER_MANUAL, false, false}};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		be_primary();
		have_tiebreak();
		h->c->config.sync_alone = true;
		h->c->election.cause = cases[i].cause;
		h->c->election.began_ms = h->facts.now_ms;
		report->committed = cases[i].has_connected;
		node_fixture_tick(h, 1);
		answers(voters[0], ARBITER_CHECK, NUMBER, TIEBREAK_OPEN);
		ck_assert(is_asked(voters[0], ARBITER_CLAIM) == cases[i].claims);
	}
}
END_TEST

static void
locate(uint32_t node, struct location at)
{
	h->c->nodes[node].sync_replication = true;
	h->c->nodes[node].candidate = (struct candidate){at, h->facts.now_ms, h->facts.now_ms, 0};
}

START_TEST(the_arbiter_is_far_from_both_members)
{
	/* We are at {1, 1}, and our replica is at {2, 2}. */
	static const struct {
		struct location worse, better;
	} cases[] = {{{0, 1}, {0, 3}}, {{2, 2}, {1, 3}}, {{1, 3}, {3, 4}}, {{0, 0}, {0, 3}}};
	for (unsigned i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
		be_primary();
		h->c->config.location = (struct location){1, 1};
		locate(sibling, (struct location){2, 2});
		locate(voters[i % 2], cases[i / 2].better);
		locate(voters[1 - i % 2], cases[i / 2].worse);
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert_ptr_null(node_fixture_told(h, voters[i % 2], MODULE_ARBITER_REQUEST));
		h->c->config.sync_alone = true;
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert(is_asked(voters[i % 2], ARBITER_CREATE));
	}
}
END_TEST

START_TEST(an_arbiter_in_the_zone_of_only_one_member_is_not_apart)
{
	/* We are at {1, 1}. */
	static const struct {
		struct location replica, arbiter;
		bool is_apart;
	} cases[] = {{{2, 2}, {3, 3}, true}, {{2, 2}, {1, 3}, false}, {{2, 2}, {2, 3}, false},
		     {{1, 2}, {1, 3}, true}, {{1, 2}, {1, 2}, false}, {{1, 1}, {1, 1}, false}};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		be_primary();
		have_tiebreak();
		h->c->config.sync_alone = true;
		h->c->config.location = (struct location){1, 1};
		locate(sibling, cases[i].replica);
		locate(voters[0], cases[i].arbiter);
		node_fixture_tick(h, CLUSTER_TICK_MS);
		ck_assert(orders->tiebreaks.is_apart == cases[i].is_apart);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"arbiter", a_tiebreak_has_one_winner_who_is_saved_first,
		a_forgotten_tiebreak_never_returns, only_an_idle_tiebreak_makes_room,
		malformed_messages_are_refused, only_the_whole_winner_of_the_tiebreak_leads_alone,
		a_primary_uses_only_a_tiebreak_that_its_replica_has_saved,
		a_primary_that_hears_nothing_does_not_claim, the_arbiter_is_far_from_both_members,
		a_successor_does_not_wait_for_a_primary_that_shuts_down,
		an_arbiter_in_the_zone_of_only_one_member_is_not_apart);
}
