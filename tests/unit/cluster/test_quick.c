/* tests/unit/cluster/test_quick.c - from a notice to a win, and why an attempt ends (RULES.md
 * "Token and notice" to "A notice ends the lease"). */
#include "tests/unit/runner.h"

#include "cluster/detection/quick.h"
#include "tests/unit/cluster/node_fixture_quick.h"

#define HISTORY 7
#define OFFSET  100 /* of every node in the fixture */

struct crash { /* what a keeper knows */
	struct notice_token token;
	uint64_t history, offset;
};

static const struct crash crash = {{"the first token"}, HISTORY, OFFSET};

struct shard { /* we replicate b, and have its token; c and d vote */
	struct node_fixture *h;
	uint32_t b, c, d, sibling;
};

static void
give_token(struct shard *s, const struct notice_token *token)
{
	node_fixture_module(s->h, s->b, MODULE_TOKEN,
			    (struct span){token->bytes, NOTICE_TOKEN_LEN});
}

/* sibling: the letter of another replica of b; 0: there is none. */
static struct shard
shard_new(char sibling)
{
	struct shard s = {.h = node_fixture_new()};
	s.b = node_fixture_primary(s.h, 'b', 0, 99);
	s.c = node_fixture_primary(s.h, 'c', 100, 199);
	s.d = node_fixture_primary(s.h, 'd', 200, 16383);
	node_fixture_replica(s.h, 'm', s.b);
	if (sibling != 0)
		s.sibling = node_fixture_replica(s.h, sibling, s.b);
	s.h->facts.history = HISTORY;
	node_fixture_make_quick(s.h);
	give_token(&s, &crash.token);
	s.h->facts.primary_link_up = false;
	node_fixture_tick(s.h, 1);
	return s;
}

static void
deliver_notice(struct shard *s, struct notice notice)
{
	node_fixture_step(s->h, &(struct cluster_event){.kind = CLUSTER_NOTICE, .notice = &notice});
}

static void
notify(struct shard *s, struct crash of)
{
	deliver_notice(s, notice_sign(&of.token, of.history, of.offset));
}

static bool
asks(const struct shard *s)
{
	return node_fixture_sent(s->h, BUS_AUTH_REQUEST) != NULL;
}

static enum quick_end
ended(const struct shard *s)
{
	const struct effect *effect = node_fixture_traced(s->h, TRACE_QUICK_ENDED);
	return effect != NULL ? (enum quick_end)effect->number : QUICK_NO_OBSTACLE;
}

static void
vote(struct shard *s, uint32_t voter)
{
	node_fixture_quick_frame(s->h, BUS_AUTH_ACK, voter);
	node_fixture_deliver(s->h, voter);
}

static void
hear_sibling(struct shard *s, uint64_t offset)
{
	struct bus_head *head = node_fixture_quick_frame(s->h, BUS_PING, s->sibling);
	head->flags |= NODE_PRIMARY_FAIL;
	head->offset = offset;
	node_fixture_deliver(s->h, s->sibling);
}

static void
suspect_and_confirm(struct shard *s)
{
	s->h->facts.primary_link_up = true;
	node_fixture_detector(s->h, s->b, MODULE_BEAT, (struct beat){5, 1, 30}, NODE_NONE);
	node_fixture_tick(s->h, 20);
	struct beat question = node_fixture_beat(s->h, s->c, MODULE_SUSPECT);
	node_fixture_detector(s->h, s->c, MODULE_CONFIRM, question, NODE_NONE);
	node_fixture_detector(s->h, s->d, MODULE_CONFIRM, question, NODE_NONE);
}

START_TEST(only_members_get_the_token_and_again_in_time)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 99);
	uint32_t c = node_fixture_primary(h, 'c', 100, 199), r = node_fixture_replica(h, 'r', 0),
		 other = node_fixture_replica(h, 's', c);
	h->c->config.token = crash.token;
	node_fixture_make_quick(h);
	node_fixture_tick(h, QUICK_TOKEN_MS - 1);
	ck_assert_ptr_null(node_fixture_told(h, r, MODULE_TOKEN));
	node_fixture_tick(h, 1);
	ck_assert_mem_eq(node_fixture_told(h, r, MODULE_TOKEN), crash.token.bytes,
			 NOTICE_TOKEN_LEN);
	ck_assert_ptr_null(node_fixture_told(h, c, MODULE_TOKEN));
	ck_assert_ptr_null(node_fixture_told(h, other, MODULE_TOKEN));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_notice_wins_at_once_and_fail_follows_the_saved_claim)
{
	struct shard s = shard_new(0);
	notify(&s, crash);
	ck_assert_int_eq(ended(&s), QUICK_NO_OBSTACLE);
	const struct effect *request = node_fixture_sent(s.h, BUS_AUTH_REQUEST);
	ck_assert_uint_ne(request->msg->head.message_flags & BUS_FORCE_ACK, 0);
	ck_assert_uint_ne(request->after, 0);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	vote(&s, s.d);
	ck_assert_ptr_nonnull(node_fixture_traced(s.h, TRACE_WON));
	uint64_t save = node_fixture_find(s.h, EFFECT_ROLE, 0)->after;
	node_fixture_tick(s.h, 1);
	ck_assert(!node_fixture_flagged(s.h, s.b, NODE_FAIL));
	node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_PERSISTED, .number = save});
	ck_assert_mem_eq(node_fixture_sent(s.h, BUS_FAIL)->msg->failed.bytes,
			 s.h->c->nodes[s.b].id.bytes, NODE_ID_LEN);
	ck_assert(node_fixture_flagged(s.h, s.b, NODE_FAIL) && s.h->c->health.ok);
	ck_assert_uint_eq(s.h->c->quick.ended_history, 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_notice_needs_the_token_of_the_current_process)
{
	struct crash other = {{"a further token"}, HISTORY, OFFSET};
	struct shard s = shard_new(0);
	notify(&s, other);
	give_token(&s, &other.token);
	notify(&s, crash);
	node_fixture_quick_frame(s.h, BUS_PING, s.b);
	node_fixture_receive(s.h, s.h->accepted += 2); /* a third process connects */
	notify(&s, other);
	ck_assert_uint_eq(s.h->c->counters.traced[TRACE_CRASH_NOTICED], 0);
	give_token(&s, &other.token);
	notify(&s, other);
	notify(&s, other);
	ck_assert_uint_eq(s.h->c->counters.traced[TRACE_CRASH_NOTICED], 1);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_notice_hides_the_token_and_cannot_be_altered)
{
	struct shard s = shard_new(0);
	struct notice notice = notice_sign(&crash.token, HISTORY, OFFSET + 1);
	uint8_t bytes[NOTICE_LEN];
	ck_assert_mem_ne(notice.signature, crash.token.bytes, NOTICE_TOKEN_LEN);
	for (unsigned bit = 0; bit < 8 * NOTICE_LEN; bit++) {
		notice_encode(&notice, bytes);
		bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
		deliver_notice(&s, notice_decode(bytes));
	}
	ck_assert_uint_eq(s.h->c->counters.traced[TRACE_CRASH_NOTICED], 0);
	notice_encode(&notice, bytes);
	deliver_notice(&s, notice_decode(bytes));
	ck_assert_uint_eq(s.h->c->counters.traced[TRACE_CRASH_NOTICED], 1);
	ck_assert(!asks(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(the_directive_must_be_on_at_both_nodes)
{
	for (int here = 0; here < 2; here++) {
		struct shard s = shard_new(0);
		s.h->c->config.quick_election = here;
		s.h->c->nodes[s.b].kind = here ? PEER_PLAIN : PEER_QUICK;
		notify(&s, crash);
		ck_assert_int_eq(ended(&s), QUICK_SWITCHED_OFF);
		ck_assert(!asks(&s));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_notice_of_another_history_starts_nothing)
{
	struct shard s = shard_new(0);
	s.h->facts.history++;
	notify(&s, crash);
	ck_assert_int_eq(ended(&s), QUICK_OTHER_HISTORY);
	ck_assert(!asks(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_stands_only_with_all_acknowledged_writes)
{
	for (uint64_t arrives = 0; arrives < 2; arrives++) {
		struct shard s = shard_new(0);
		s.h->facts.offset = OFFSET - 1;
		notify(&s, crash);
		node_fixture_tick(s.h, QUICK_WINDOW_MS - 2);
		ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
		s.h->facts.offset += arrives;
		node_fixture_tick(s.h, 2 - arrives);
		ck_assert_int_eq(ended(&s), arrives ? QUICK_NO_OBSTACLE : QUICK_BEHIND);
		ck_assert_int_eq(asks(&s), arrives);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(an_open_stream_gets_a_moment_to_end)
{
	struct shard s = shard_new(0);
	s.h->facts.primary_link_up = true;
	notify(&s, crash);
	ck_assert_uint_eq(cluster_next_at(s.h->c), s.h->facts.now_ms + 1);
	node_fixture_tick(s.h, QUICK_SETTLE_MS - 1);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
	node_fixture_tick(s.h, 1);
	ck_assert(asks(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_notice_that_is_read_after_a_long_stall_is_too_old)
{
	struct shard s = shard_new(0);
	uint64_t from_ms = s.h->facts.now_ms;
	s.h->facts.now_ms += QUICK_WINDOW_MS;
	cluster_stalled(s.h->c, from_ms, s.h->facts.now_ms);
	notify(&s, crash);
	ck_assert_int_eq(ended(&s), QUICK_NOT_ELECTED);
	ck_assert(!asks(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(no_votes_are_asked_without_links_to_a_quorum)
{
	struct shard s = shard_new(0);
	s.h->c->nodes[s.d].kind = PEER_STOCK;
	node_fixture_step(s.h, &(struct cluster_event){.kind = CLUSTER_LINK_DOWN,
						       .link = s.h->c->nodes[s.d].in});
	notify(&s, crash);
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	ck_assert_int_eq(ended(&s), QUICK_NO_QUORUM);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(siblings_stand_in_the_order_of_their_final_offsets)
{
	static const struct {
		char sibling;
		uint64_t offset, wait_ms; /* offset 0: it does not answer */
	} rows[] = {
		{'r', OFFSET, 0},
		{'f', OFFSET, QUICK_SETTLE_MS + QUICK_RANK_MS},
		{'r', OFFSET + 1, QUICK_SETTLE_MS + QUICK_RANK_MS},
		{'f', OFFSET - 1, 0},
		{'r', 0, QUICK_SETTLE_MS},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct shard s = shard_new(rows[i].sibling);
		notify(&s, crash);
		uint64_t from_ms = s.h->facts.now_ms;
		ck_assert(!asks(&s));
		ck_assert_uint_ne(
			node_fixture_sent(s.h, BUS_PING)->msg->head.flags & NODE_PRIMARY_FAIL, 0);
		if (rows[i].offset != 0)
			hear_sibling(&s, rows[i].offset);
		while (!asks(&s) && s.h->facts.now_ms < from_ms + QUICK_WINDOW_MS)
			node_fixture_tick(s.h, 1);
		ck_assert_uint_eq(s.h->facts.now_ms - from_ms, rows[i].wait_ms);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_sibling_that_has_asked_first_is_left_alone)
{
	for (int before = 0; before < 2; before++) {
		struct shard s = shard_new('r');
		if (!before)
			notify(&s, crash);
		node_fixture_quick_frame(s.h, BUS_AUTH_REQUEST, s.sibling)->flags |=
			NODE_PRIMARY_FAIL;
		node_fixture_deliver(s.h, s.sibling);
		if (before)
			notify(&s, crash);
		node_fixture_tick(s.h, ELECTION_YIELD_MS - 1);
		ck_assert_int_eq(s.h->c->quick.traced, QUICK_OUTRANKED);
		ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
		node_fixture_tick(s.h, 1);
		ck_assert(asks(&s));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_primary_that_is_heard_again_ends_the_attempt)
{
	struct shard s = shard_new(0);
	notify(&s, crash);
	for (int late = 0; late < 2; late++) { /* the first frame was on its way */
		s.h->facts.now_ms += late ? 1 : QUICK_SETTLE_MS;
		node_fixture_quick_frame(s.h, BUS_PING, s.b);
		node_fixture_deliver(s.h, s.b);
		ck_assert_int_eq(ended(&s), late ? QUICK_PRIMARY_HEARD : QUICK_NO_OBSTACLE);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(votes_that_come_after_a_beat_do_not_win)
{
	struct shard s = shard_new(0);
	suspect_and_confirm(&s);
	ck_assert(asks(&s));
	vote(&s, s.c);
	node_fixture_detector(s.h, s.b, MODULE_BEAT, (struct beat){5, 2, 30}, NODE_NONE);
	ck_assert_int_eq(ended(&s), QUICK_PRIMARY_HEARD);
	vote(&s, s.d);
	ck_assert(node_is_replica(&s.h->c->nodes[0]));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_notice_may_show_that_a_standing_replica_is_behind)
{
	struct shard s = shard_new(0);
	suspect_and_confirm(&s);
	notify(&s, (struct crash){crash.token, HISTORY, OFFSET + 1});
	ck_assert_int_eq(s.h->c->election.state, ELECTION_IDLE);
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	ck_assert_int_eq(ended(&s), QUICK_BEHIND);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_failed_attempt_leaves_no_flag_and_does_not_delay_the_ordinary_one)
{
	struct shard s = shard_new(0);
	notify(&s, crash);
	node_fixture_saved(s.h);
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	ck_assert_int_eq(ended(&s), QUICK_NOT_ELECTED);
	ck_assert(!node_fixture_flagged(s.h, s.b, NODE_FAIL));
	node_fixture_quick_frame(s.h, BUS_FAIL, s.c);
	s.h->msg.failed = s.h->c->nodes[s.b].id;
	node_fixture_deliver(s.h, s.c);
	node_fixture_tick(s.h, ELECTION_DELAY_MS + ELECTION_JITTER_MS);
	ck_assert(asks(&s));
	ck_assert_uint_eq(node_fixture_sent(s.h, BUS_AUTH_REQUEST)->msg->head.message_flags &
				  BUS_FORCE_ACK,
			  0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(the_conditions_of_an_automatic_failover_apply)
{
	struct shard s = shard_new(0);
	s.h->c->config.replica_no_failover = true;
	notify(&s, crash);
	ck_assert_uint_eq(node_fixture_traced(s.h, TRACE_ELECTION_REFUSED)->number,
			  ELECTION_SWITCHED_OFF);
	ck_assert(!asks(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_notice_ends_the_lease_and_a_silence_does_not)
{
	for (int noticed = 0; noticed < 2; noticed++) {
		struct shard s = shard_new(0);
		s.h->c->config.sync_replication = s.h->c->consent.on = true;
		struct sync_set alone = {1, {s.h->c->nodes[0].id}};
		s.h->facts.sync = (struct sync_report){
			.whole = true,
			.is_current = true,
			.roster = {.exists = true, .members = alone, .set = alone},
			.obeyed = UINT64_MAX,
			.record_ms = s.h->facts.now_ms,
			.lease_until_ms = s.h->facts.now_ms + 1000};
		if (noticed)
			notify(&s, crash);
		else
			suspect_and_confirm(&s);
		node_fixture_saved(s.h);
		vote(&s, s.c);
		vote(&s, s.d);
		ck_assert_int_eq(node_is_primary(&s.h->c->nodes[0]), noticed);
		node_fixture_tick(s.h, 1000);
		ck_assert(node_is_primary(&s.h->c->nodes[0]));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_replica_that_is_behind_stands_if_nothing_has_more)
{
	static const struct {
		uint64_t files, sibling; /* their offsets; sibling 0: it does not answer */
		bool stands;
	} rows[] = {
		{OFFSET, OFFSET, true},      {OFFSET + 1, OFFSET, false},
		{UINT64_MAX, OFFSET, false}, {OFFSET, OFFSET + 1, false},
		{OFFSET, 0, false},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct shard s = shard_new('r');
		uint8_t files[8];
		store_be64(files, rows[i].files);
		node_fixture_module(s.h, s.b, MODULE_FILES, (struct span){files, sizeof(files)});
		notify(&s, (struct crash){crash.token, HISTORY, OFFSET + 5});
		if (rows[i].sibling != 0)
			hear_sibling(&s, rows[i].sibling);
		node_fixture_tick(s.h, QUICK_WINDOW_MS / 2);
		ck_assert_int_eq(s.h->c->election.state == ELECTION_ASKING, rows[i].stands);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_replica_that_cannot_write_does_not_stand_early)
{
	struct shard s = shard_new(0);
	s.h->facts.refuses_writes = true;
	notify(&s, crash);
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	ck_assert_int_eq(ended(&s), QUICK_CANNOT_WRITE);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_AUTH_REQUEST], 0);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_replica_that_was_cut_off_does_not_trust_what_it_knows_of_files)
{
	struct shard s = shard_new(0);
	node_fixture_module(s.h, s.b, MODULE_FILES, (struct span){(uint8_t[8]){0}, 8});
	s.h->facts.now_ms += 200;
	notify(&s, (struct crash){crash.token, HISTORY, OFFSET + 5});
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	ck_assert_int_eq(ended(&s), QUICK_BEHIND);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_fail_ends_an_early_attempt_whose_votes_were_lost)
{
	struct shard s = shard_new(0);
	s.h->c->config.fast_election = true;
	notify(&s, crash);
	node_fixture_saved(s.h);
	uint64_t epoch = s.h->c->election.epoch;
	node_fixture_tick(s.h, 10);
	node_fixture_quick_frame(s.h, BUS_FAIL, s.c);
	s.h->msg.failed = s.h->c->nodes[s.b].id;
	node_fixture_deliver(s.h, s.c);
	ck_assert_uint_gt(s.h->c->election.epoch, epoch);
	node_fixture_free(s.h);
}
END_TEST

static struct shard
shard_among_redis(char sibling)
{
	struct shard s = shard_new(sibling);
	for (uint32_t i = s.c; i <= s.d; i++)
		s.h->c->nodes[i].kind = PEER_STOCK;
	return s;
}

START_TEST(voters_that_lock_are_asked_after_the_first_and_their_votes_are_kept)
{
	struct shard s = shard_among_redis(0);
	notify(&s, crash);
	ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_AUTH_REQUEST), 1);
	ck_assert_uint_eq(node_fixture_sent(s.h, BUS_AUTH_REQUEST)->link, s.h->c->nodes[s.c].out);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_AUTH_REQUEST), 2);
	node_fixture_tick(s.h, QUICK_WINDOW_MS);
	vote(&s, s.d);
	ck_assert(node_is_replica(&s.h->c->nodes[0]));
	node_fixture_quick_frame(s.h, BUS_FAIL, s.c);
	s.h->msg.failed = s.h->c->nodes[s.b].id;
	node_fixture_deliver(s.h, s.c);
	ck_assert(node_is_primary(&s.h->c->nodes[0]));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_attempt_outlasts_the_lock_of_a_voter)
{
	struct shard s = shard_among_redis(0);
	s.h->c->config.fast_election = true;
	node_fixture_quick_frame(s.h, BUS_FAIL, s.c);
	s.h->msg.failed = s.h->c->nodes[s.b].id;
	node_fixture_deliver(s.h, s.c);
	node_fixture_tick(s.h, 1000);
	node_fixture_saved(s.h);
	uint64_t epoch = s.h->c->election.epoch;
	uint64_t asked_for_ms = s.h->facts.now_ms - s.h->c->election.start_at_ms;
	node_fixture_tick(s.h, election_timeout_ms(s.h->c) - asked_for_ms + 100);
	ck_assert(epoch != 0 && s.h->c->election.epoch == epoch);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_silent_first_voter_is_passed_over_if_all_others_answer)
{
	for (unsigned answers = 0; answers < 2; answers++) {
		struct shard s = shard_among_redis(0);
		s.h->c->nodes[s.d].ping_sent_ms = 0;
		notify(&s, crash);
		node_fixture_saved(s.h);
		node_fixture_tick(s.h, ELECTION_FAST_AGAIN_MS);
		node_fixture_quick_frame(s.h, BUS_PONG, s.d);
		if (answers)
			node_fixture_receive(s.h, s.h->c->nodes[s.d].out);
		node_fixture_tick(s.h, ELECTION_AGAIN_MS_MAX);
		ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_AUTH_REQUEST), answers ? 3 : 1);
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(voters_that_lock_are_not_asked_while_another_election_is_open)
{
	struct shard s = shard_among_redis(0);
	uint64_t epoch = ++node_fixture_quick_frame(s.h, BUS_PING, s.d)->current_epoch;
	node_fixture_deliver(s.h, s.d);
	notify(&s, crash);
	ck_assert(!asks(&s));
	node_fixture_quick_frame(s.h, BUS_PONG, s.d)->config_epoch = epoch;
	node_fixture_deliver(s.h, s.d);
	ck_assert_uint_eq(s.h->c->election.epoch, epoch + 1);
	node_fixture_free(s.h);
}
END_TEST

/* The first PONG may answer an older PING. */
static void
answer_pings(struct shard *s, uint32_t node)
{
	for (unsigned i = 0; i < 2; i++) {
		node_fixture_quick_frame(s->h, BUS_PONG, node);
		node_fixture_receive(s->h, s->h->c->nodes[node].out);
	}
}

START_TEST(among_stock_voters_a_winner_holds_its_replies_while_a_sibling_answers)
{
	struct shard s = shard_among_redis('r');
	notify(&s, crash);
	hear_sibling(&s, OFFSET);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	vote(&s, s.d);
	node_fixture_saved(s.h);
	answer_pings(&s, s.c);
	answer_pings(&s, s.d);
	for (unsigned i = 0; i < 20; i++) {
		node_fixture_tick(s.h, CLAIM_SIBLING_MS / 4);
		node_fixture_quick_frame(s.h, BUS_PONG, s.sibling)->message_flags |= BUS_STANDS;
		node_fixture_receive(s.h, s.h->c->nodes[s.sibling].out);
		ck_assert_uint_lt(s.h->c->detector.acknowledges_until_ms, s.h->facts.now_ms);
	}
	node_fixture_tick(s.h, CLAIM_SIBLING_MS);
	ck_assert_uint_eq(s.h->c->detector.acknowledges_until_ms, UINT64_MAX);
	node_fixture_free(s.h);
}
END_TEST

static bool
grants(struct node_fixture *h, uint32_t candidate, uint64_t epoch)
{
	struct bus_head *head = node_fixture_quick_frame(h, BUS_AUTH_REQUEST, candidate);
	head->message_flags |= BUS_FORCE_ACK;
	head->current_epoch = epoch;
	node_fixture_deliver(h, candidate);
	const struct effect *ack = node_fixture_sent(h, BUS_AUTH_ACK);
	ck_assert(ack == NULL || ack->msg->head.current_epoch == epoch);
	return ack != NULL;
}

START_TEST(a_late_vote_is_given_once_and_never_below_one_for_the_same_shard)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 99);
	uint32_t b = node_fixture_primary(h, 'b', 100, 199),
		 c = node_fixture_primary(h, 'c', 200, 299);
	uint32_t r = node_fixture_replica(h, 'r', b), s = node_fixture_replica(h, 's', b),
		 t = node_fixture_replica(h, 't', c), u = node_fixture_replica(h, 'u', c);
	h->c->live.last_vote_epoch = h->c->live.current_epoch = 200; /* as after a restart */
	node_fixture_make_quick(h);
	ck_assert(grants(h, r, 209));
	ck_assert(!grants(h, s, 206));
	ck_assert(!grants(h, t, 199));
	ck_assert(grants(h, t, 205));
	ck_assert(!grants(h, u, 205));
	ck_assert(grants(h, r, 205 + BALLOT_LATE_EPOCHS + 1));
	ck_assert(!grants(h, u, 205));
	ck_assert(!grants(h, u, 209));
	h->c->nodes[u].kind = PEER_STOCK;
	ck_assert(!grants(h, u, 300));
	ck_assert(grants(h, t, 300));
	node_fixture_free(h);
}
END_TEST

static struct shard
winner_heard_by_one(void)
{
	struct shard s = shard_among_redis(0);
	notify(&s, crash);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	vote(&s, s.d);
	node_fixture_saved(s.h);
	answer_pings(&s, s.c);
	return s;
}

static bool
holds_replies(const struct shard *s)
{
	return s->h->c->detector.acknowledges_until_ms < s->h->facts.now_ms;
}

START_TEST(a_winner_holds_its_replies_while_its_predecessor_could_find_a_quorum)
{
	for (unsigned is_late = 0; is_late < 2; is_late++) {
		struct shard s = winner_heard_by_one();
		node_fixture_tick(s.h, is_late ? s.h->c->config.node_timeout_ms : 1);
		ck_assert(holds_replies(&s));
		answer_pings(&s, s.d);
		ck_assert(holds_replies(&s) == is_late);
		node_fixture_tick(s.h, HEALTH_REJOIN_MS_MAX);
		ck_assert(!holds_replies(&s));
		node_fixture_free(s.h);
	}
}
END_TEST

START_TEST(a_winner_in_a_majority_does_not_hold_its_replies_for_ever)
{
	struct shard s = winner_heard_by_one();
	for (uint64_t ms = 0; ms < election_timeout_ms(s.h->c) + HEALTH_REJOIN_MS_MAX; ms += 1000) {
		ck_assert(holds_replies(&s));
		node_fixture_tick(s.h, 1000);
		answer_pings(&s, s.c);
	}
	ck_assert(!holds_replies(&s));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_winner_takes_no_further_epoch_while_a_sibling_may_win)
{
	struct shard s = shard_among_redis('r');
	notify(&s, crash);
	hear_sibling(&s, OFFSET);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	vote(&s, s.d);
	node_fixture_saved(s.h);
	uint64_t won = s.h->c->nodes[0].config_epoch;
	uint32_t other = node_fixture_add(s.h, 'z', NODE_PRIMARY);
	s.h->c->health.minority_ms = 0;
	for (int is_over = 0; is_over < 2; is_over++) {
		node_fixture_tick(s.h, is_over ? CLAIM_SIBLING_MS : 1);
		node_fixture_frame(s.h, BUS_PING, other)->config_epoch = won;
		node_fixture_deliver(s.h, other);
		ck_assert((s.h->c->nodes[0].config_epoch > won) == is_over);
	}
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_winner_ends_an_import_when_no_sibling_can_win)
{
	struct shard s = shard_among_redis('r');
	notify(&s, crash);
	hear_sibling(&s, OFFSET);
	node_fixture_saved(s.h);
	vote(&s, s.c);
	vote(&s, s.d);
	node_fixture_saved(s.h);
	s.h->c->health.minority_ms = 0;
	view_set_owner(s.h->c, 5, s.c);
	view_set_importing(s.h->c, 5, s.c);
	node_fixture_frame(s.h, BUS_UPDATE, s.c);
	s.h->msg.update.id = s.h->c->nodes[0].id;
	slot_bitmap_set(&s.h->msg.update.slots, 5, true);
	node_fixture_deliver(s.h, s.c);
	for (int is_over = 0; is_over < 2; is_over++) {
		node_fixture_tick(s.h, is_over ? CLAIM_SIBLING_MS : 1);
		s.h->c->nodes[s.c].ping_sent_ms = s.h->facts.now_ms;
		slot_bitmap_set(&node_fixture_frame(s.h, BUS_PONG, s.c)->slots, 5, false);
		node_fixture_deliver(s.h, s.c);
		ck_assert_uint_eq(s.h->c->owner[5], is_over ? 0 : s.c);
	}
	node_fixture_free(s.h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("cluster_quick", only_members_get_the_token_and_again_in_time,
			 a_notice_wins_at_once_and_fail_follows_the_saved_claim,
			 a_winner_holds_its_replies_while_its_predecessor_could_find_a_quorum,
			 a_winner_in_a_majority_does_not_hold_its_replies_for_ever,
			 a_notice_hides_the_token_and_cannot_be_altered,
			 a_notice_needs_the_token_of_the_current_process,
			 the_directive_must_be_on_at_both_nodes,
			 a_notice_of_another_history_starts_nothing,
			 a_replica_stands_only_with_all_acknowledged_writes,
			 an_open_stream_gets_a_moment_to_end,
			 a_notice_that_is_read_after_a_long_stall_is_too_old,
			 no_votes_are_asked_without_links_to_a_quorum,
			 siblings_stand_in_the_order_of_their_final_offsets,
			 a_sibling_that_has_asked_first_is_left_alone,
			 a_primary_that_is_heard_again_ends_the_attempt,
			 votes_that_come_after_a_beat_do_not_win,
			 a_notice_may_show_that_a_standing_replica_is_behind,
			 a_failed_attempt_leaves_no_flag_and_does_not_delay_the_ordinary_one,
			 the_conditions_of_an_automatic_failover_apply,
			 a_notice_ends_the_lease_and_a_silence_does_not,
			 a_replica_that_is_behind_stands_if_nothing_has_more,
			 a_replica_that_cannot_write_does_not_stand_early,
			 voters_that_lock_are_asked_after_the_first_and_their_votes_are_kept,
			 voters_that_lock_are_not_asked_while_another_election_is_open,
			 among_stock_voters_a_winner_holds_its_replies_while_a_sibling_answers,
			 a_late_vote_is_given_once_and_never_below_one_for_the_same_shard,
			 a_replica_that_was_cut_off_does_not_trust_what_it_knows_of_files,
			 a_fail_ends_an_early_attempt_whose_votes_were_lost,
			 a_silent_first_voter_is_passed_over_if_all_others_answer,
			 an_attempt_outlasts_the_lock_of_a_voter,
			 a_winner_takes_no_further_epoch_while_a_sibling_may_win,
			 a_winner_ends_an_import_when_no_sibling_can_win);
}
