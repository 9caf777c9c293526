/* tests/unit/app/data/repl/test_promise.c - records, whom a replica follows, and its note. */
#include "tests/unit/runner.h"

#include <string.h>

#include "app/data/repl/repl_aof.h"
#include "app/data/repl/replica/sync_state.h"
#include "app/data/repl/synchronous/promise.h"
#include "app/sys/threads/clock.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_C "cccccccccccccccccccccccccccccccccccccccc"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct config config = {.sync_eligible = true};
static struct clock stopped = {.start_us = CLOCK_START_US};
static struct repl repl = {.clock = &stopped};
static struct primary_link to_primary;
static struct repl_lcore lcore = {.node = &repl, .primary_link = &to_primary};
static struct sync_repl *const state = &repl.sync_repl;
static enum sync_end ended;
static uint64_t synced = UINT64_MAX;

uint64_t
repl_aof_kept_offset(const struct repl *node)
{
	(void)node;
	return synced;
}

uint64_t
stream_end(const struct stream *stream)
{
	(void)stream;
	return 1000;
}

void
repl_wake_senders(const struct repl_lcore *l)
{
	(void)l;
}

struct config *
server_config(struct server *server)
{
	(void)server;
	return &config;
}

void
sync_hang_up(struct repl_lcore *l, enum sync_end reason)
{
	(void)l;
	ended = reason;
}

static enum sync_end
greeted(const char *answer)
{
	memcpy(state->orders.primary.bytes, ID_A, NODE_ID_LEN);
	return promise_on_answer(&lcore, span_of(answer));
}

START_TEST(a_record_is_a_ping_that_is_read_back_or_not_at_all)
{
	static const char *const others[] = {"",
					     "shard",
					     "shard 500",
					     "shard -500 2,7,0," ID_A,
					     "Shard 500 2,7,0," ID_A,
					     "shard 2001 2,7,0," ID_A,
					     "shard 500 1,7,0," ID_A,
					     "sync 7 500 " ID_A " " ID_B};
	struct record record;
	char command[RECORD_SIZE_MAX];
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		ck_assert_msg(!record_parse(span_of(others[i]), &record), "%s", others[i]);
	struct span text = SPAN("shard 500 2,7,90," ID_A ",+" ID_B ",-" ID_C);
	ck_assert(record_parse(text, &record) && record.epoch == 7);
	ck_assert_uint_eq(record_format(&record, command), record_size(text));
	ck_assert_ptr_nonnull(strstr(command, (const char *)text.at));
}
END_TEST

START_TEST(psync_waits_until_the_primarys_epoch_is_our_promise)
{
	state->orders.floor = state->orders.promised_epoch = 5;
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 7 900 MARKS"), SYNC_END_NONE);
	ck_assert_uint_eq(state->offered_epoch, 7);
	ck_assert(!promise_allows_psync(&lcore));
	state->orders.floor = state->orders.promised_epoch = 7;
	ck_assert(promise_allows_psync(&lcore));
	state->orders.floor = 8;
	promise_obey(&lcore);
	ck_assert_int_eq(ended, SYNC_END_OLD_EPOCH);
}
END_TEST

START_TEST(every_reason_not_to_follow)
{
	memset(&state->orders, 0, sizeof(state->orders));
	ck_assert_int_eq(greeted("-ERR Unrecognized REPLCONF option"), SYNC_END_NONE);
	state->orders.floor = 5;
	ck_assert_int_eq(greeted("-ERR Unrecognized REPLCONF option"), SYNC_END_NOT_IN_MODE);
	ck_assert_int_eq(greeted("-NOAUTH Authentication required."), SYNC_END_AUTH_NEEDED);
	ck_assert_int_eq(greeted("-NOMASTERLINK"), SYNC_END_PSYNC_REFUSED);
	ck_assert_int_eq(greeted("+EPOCH " ID_B " 5 900 MARKS"), SYNC_END_OTHER_NODE);
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 5 900"), SYNC_END_NOT_IN_MODE);
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 4 900 MARKS"), SYNC_END_OLD_EPOCH);
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 5 900 MARKS"), SYNC_END_NONE);
	config.cluster_replica_no_failover = NO_FAILOVER_YES;
	promise_turn(&lcore);
	ck_assert_int_eq(ended, SYNC_END_ELIGIBILITY);
}
END_TEST

START_TEST(a_record_that_was_written_after_the_greeting_makes_a_replica_whole)
{
	memset(&state->orders, 0, sizeof(state->orders));
	config.cluster_replica_no_failover = NO_FAILOVER_NO;
	greeted("+EPOCH " ID_A " 7 900 MARKS");
	promise_apply_record(&lcore, SPAN("shard 500 2,7,0," ID_A ",+" ID_B), 899);
	ck_assert(!state->whole);
	promise_apply_record(&lcore, SPAN("shard 500 2,7,0," ID_A ",+" ID_B), 900);
	ck_assert(state->whole);
	promise_obey(&lcore);
	ck_assert_uint_eq(state->lease_until_us, CLOCK_START_US + 500000);
	promise_apply_record(&lcore, SPAN("shard 0 2,7,0," ID_A ",+" ID_B), 1000);
	ck_assert_uint_eq(state->lease_until_us, 0);
	promise_lose_data(&repl);
	ck_assert(!state->whole && state->record.epoch == 0);
	promise_load_data(&lcore);
	ck_assert(!state->whole && state->record.epoch == 7);
}
END_TEST

START_TEST(a_replica_keeps_the_longest_lease_that_it_was_asked_for)
{
	memset(state, 0, sizeof(*state));
	greeted("+EPOCH " ID_A " 7 900 MARKS");
	promise_apply_record(&lcore, SPAN("shard 30 2,7,0," ID_A ",+" ID_B), 900);
	promise_obey(&lcore);
	ck_assert_uint_eq(state->lease_until_us, CLOCK_START_US + 30000);
	promise_apply_record(&lcore, SPAN("shard 2000 2,7,0," ID_A ",+" ID_B), 1000);
	promise_apply_record(&lcore, SPAN("shard 30 2,7,0," ID_A ",+" ID_B), 1100);
	promise_obey(&lcore);
	ck_assert_uint_eq(state->lease_until_us, CLOCK_START_US + 2000000);
	promise_apply_record(&lcore, SPAN("shard 30 2,7,0," ID_A ",+" ID_B), 1200);
	promise_obey(&lcore);
	ck_assert_uint_eq(state->lease_until_us, CLOCK_START_US + 2000000);
	promise_apply_record(&lcore, SPAN("shard 2000 2,7,0," ID_A ",+" ID_B), 1300);
	promise_apply_record(&lcore, SPAN("shard 0 2,7,0," ID_A ",+" ID_B), 1400);
	promise_obey(&lcore);
	ck_assert_uint_eq(state->lease_until_us, 0);
}
END_TEST

START_TEST(a_record_on_a_link_outside_the_mode_ends_that_link)
{
	memset(state, 0, sizeof(*state));
	to_primary.promise = (struct link_promise){0};
	state->on = true;
	ended = SYNC_END_NONE;
	promise_turn(&lcore);
	ck_assert_int_eq(ended, SYNC_END_NONE);
	promise_apply_record(&lcore, SPAN("shard 30 2,7,0," ID_A ",+" ID_B), 900);
	promise_turn(&lcore);
	ck_assert(ended == SYNC_END_ELIGIBILITY && !state->whole);
}
END_TEST

static void
save_mark(void)
{
	mark_turn(&lcore);
	if (state->hold.is_due)
		state->orders.saved_roster = state->record.roster;
	mark_turn(&lcore);
}

START_TEST(a_new_roster_is_acknowledged_when_the_file_and_then_the_mark_have_it)
{
	memset(state, 0, sizeof(*state));
	greeted("+EPOCH " ID_A " 7 900 MARKS 2,7,0," ID_A ",+" ID_B);
	ck_assert(state->offered.exists);
	ck_assert_uint_eq(promise_limit_ack(&lcore, 900), 0); /* the data may have any roster */
	promise_apply_record(&lcore, SPAN("shard 500 2,7,0," ID_A ",+" ID_B), 900);
	save_mark();
	ck_assert_uint_eq(promise_limit_ack(&lcore, 2000), 2000);
	synced = 2100;
	promise_apply_record(&lcore, SPAN("shard 500 2,7,2001," ID_A ",+" ID_B ",?" ID_C), 2000);
	save_mark();
	ck_assert_uint_eq(promise_limit_ack(&lcore, 3000), 2000);
	synced = 2500;
	save_mark();
	ck_assert_uint_eq(promise_limit_ack(&lcore, 3000), 2500);
	synced = UINT64_MAX;
}
END_TEST

START_TEST(a_record_of_an_earlier_epoch_moves_only_the_position)
{
	memset(state, 0, sizeof(*state));
	greeted("+EPOCH " ID_A " 7 900 MARKS");
	promise_apply_record(&lcore, SPAN("shard 500 2,6,0," ID_C ",+" ID_B), 100);
	ck_assert(state->record.epoch == 6 && !state->record.roster.exists);
}
END_TEST

/* Returns the note of a whole node that ends after these orders to lead, and before it has obeyed
 * them. Without first it starts afresh. */
static struct sync_note
note_before_term(const char *last, const char *first)
{
	*state = (struct sync_repl){.whole = true};
	state->orders = (struct sync_orders){.leads = true, .terms = 1, .first.exists = true};
	memcpy(state->orders.first.primary.bytes, ID_B, NODE_ID_LEN);
	ck_assert(roster_parse(span_of(last), &state->record.roster));
	ck_assert(first == NULL || roster_parse(span_of(first), &state->orders.first));
	return sync_repl_note(&repl);
}

START_TEST(a_node_that_ends_before_its_term_stays_whole_unless_it_starts_afresh)
{
	struct sync_note note = note_before_term("2,7,90," ID_A ",+" ID_B, "2,8,0," ID_B);
	ck_assert_msg(note.exists, "the winner in a shard of two");
	ck_assert(roster_equal(&note.roster, &state->record.roster));
	note = note_before_term("2,7,90," ID_A ",+" ID_B ",+" ID_C, "2,8,0," ID_B ",+" ID_C);
	ck_assert_msg(note.exists, "the winner in a shard of three");
	ck_assert(!note_before_term("2,7,90," ID_A ",+" ID_B, NULL).exists);
	state->terms = state->orders.terms;
	ck_assert(sync_repl_note(&repl).exists);
}
END_TEST

START_TEST(a_whole_replica_refuses_a_primary_that_is_behind_it_in_the_same_term)
{
	*state = (struct sync_repl){.whole = true};
	ck_assert(record_parse(SPAN("shard 500 2,7,90," ID_A ",+" ID_B), &state->record));
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 7 999 MARKS"), SYNC_END_PRIMARY_BEHIND);
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 7 1000 MARKS"), SYNC_END_NONE);
	ck_assert_int_eq(greeted("+EPOCH " ID_A " 8 999 MARKS"), SYNC_END_NONE);
}
END_TEST

int
main(void)
{
	return RUN_CASES("promise", a_record_is_a_ping_that_is_read_back_or_not_at_all,
			 psync_waits_until_the_primarys_epoch_is_our_promise,
			 every_reason_not_to_follow,
			 a_new_roster_is_acknowledged_when_the_file_and_then_the_mark_have_it,
			 a_record_of_an_earlier_epoch_moves_only_the_position,
			 a_record_that_was_written_after_the_greeting_makes_a_replica_whole,
			 a_replica_keeps_the_longest_lease_that_it_was_asked_for,
			 a_record_on_a_link_outside_the_mode_ends_that_link,
			 a_node_that_ends_before_its_term_stays_whole_unless_it_starts_afresh,
			 a_whole_replica_refuses_a_primary_that_is_behind_it_in_the_same_term);
}
