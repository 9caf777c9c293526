/* tests/unit/cluster/test_election.c - when a replica bids, and which votes it counts
 * (RULES.md "Failover"). */
#include "tests/unit/runner.h"

#include "cluster/election/ballot.h"
#include "cluster/election/election.h"
#include "tests/unit/cluster/node_fixture_command.h"

struct bid { /* we replicate b, which failed; c, d, e vote */
	struct node_fixture *h;
	uint32_t b, c, d, e;
};

static struct bid
bid_new(void)
{
	struct bid b = {.h = node_fixture_new()};
	b.b = node_fixture_primary(b.h, 'b', 0, 99);
	b.c = node_fixture_primary(b.h, 'c', 100, 199);
	b.d = node_fixture_primary(b.h, 'd', 200, 299);
	b.e = node_fixture_primary(b.h, 'e', 300, 399);
	node_fixture_replica(b.h, 'm', b.b);
	node_fixture_settle(b.h);
	return b;
}

static void
fail_primary(struct bid *b)
{
	node_fixture_frame(b->h, BUS_FAIL, b->c);
	b->h->msg.failed = b->h->c->nodes[b->b].id;
	node_fixture_deliver(b->h, b->c);
}

/* Until the request leaves. */
static void
ask_now(struct bid *b)
{
	fail_primary(b);
	node_fixture_saved(b->h);
	for (unsigned i = 0; i < 100 && b->h->c->election.state != ELECTION_ASKING; i++)
		node_fixture_tick(b->h, 100);
	ck_assert_int_eq(b->h->c->election.state, ELECTION_ASKING);
}

static enum vote_ignored
vote(struct bid *b, uint32_t voter, uint64_t epoch)
{
	node_fixture_frame(b->h, BUS_AUTH_ACK, voter)->current_epoch = epoch;
	node_fixture_deliver(b->h, voter);
	const struct effect *ignored = node_fixture_traced(b->h, TRACE_VOTE_IGNORED);
	ck_assert((ignored == NULL) == (node_fixture_traced(b->h, TRACE_VOTE_RECEIVED) != NULL));
	return ignored == NULL ? VOTE_COUNTED : (enum vote_ignored)ignored->number;
}

START_TEST(a_bid_waits_half_a_second_and_some_chance)
{
	for (unsigned seed = 0; seed < 20; seed++) {
		struct bid b = bid_new();
		prng_seed(&b.h->c->prng, seed);
		fail_primary(&b);
		uint64_t delay = node_fixture_traced(b.h, TRACE_ELECTION_WAITING)->number;
		ck_assert_uint_ge(delay, ELECTION_DELAY_MS);
		ck_assert_uint_lt(delay, ELECTION_DELAY_MS + ELECTION_JITTER_MS);
		b.h->facts.now_ms += delay - 1;
		node_fixture_tick(b.h, 0);
		ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
		node_fixture_tick(b.h, 1);
		ck_assert_uint_eq(node_fixture_sent_count(b.h, BUS_AUTH_REQUEST),
				  4); /* to all, the failed one too */
		node_fixture_free(b.h);
	}
}
END_TEST

START_TEST(the_request_shows_the_primarys_claim_and_waits_for_its_epoch)
{
	struct bid b = bid_new();
	uint64_t epoch = b.h->c->live.current_epoch;
	ask_now(&b);
	const struct effect *request = node_fixture_sent(b.h, BUS_AUTH_REQUEST);
	const struct bus_head *head = &request->msg->head;
	ck_assert_uint_eq(head->current_epoch, epoch + 1);
	ck_assert_uint_eq(head->config_epoch, 'b');
	ck_assert(slot_bitmap_has(&head->slots, 0) && slot_bitmap_has(&head->slots, 99));
	ck_assert_mem_eq(head->replica_of.bytes, b.h->c->nodes[b.b].id.bytes, NODE_ID_LEN);
	ck_assert_uint_eq(head->message_flags & BUS_FORCE_ACK, 0);
	ck_assert_uint_eq(request->after, node_fixture_find(b.h, EFFECT_PERSIST, 0)->number);
	ck_assert_uint_eq(b.h->c->in_flight.current_epoch, epoch + 1);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_majority_of_distinct_voters_wins)
{
	struct bid b = bid_new();
	ask_now(&b);
	node_fixture_saved(b.h);
	uint64_t epoch = b.h->c->election.epoch;
	ck_assert_int_eq(vote(&b, b.c, epoch), VOTE_COUNTED);
	ck_assert_int_eq(vote(&b, b.c, epoch), VOTE_REPEATED);
	ck_assert_int_eq(vote(&b, b.d, epoch - 1), VOTE_OTHER_EPOCH);
	ck_assert_int_eq(vote(&b, b.d, epoch + 1), VOTE_OTHER_EPOCH);
	ck_assert_int_eq(vote(&b, b.d, b.h->c->election.epoch), VOTE_COUNTED);
	ck_assert_ptr_null(node_fixture_traced(b.h, TRACE_WON)); /* 2 of 4 */
	ck_assert_int_eq(vote(&b, b.e, epoch), VOTE_COUNTED);
	ck_assert_uint_eq(node_fixture_traced(b.h, TRACE_WON)->number, epoch);
	ck_assert_int_eq(vote(&b, b.e, epoch), VOTE_NOT_ASKING);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(only_primaries_with_slots_count)
{
	struct bid b = bid_new();
	uint32_t empty = node_fixture_add(b.h, 'f', NODE_PRIMARY),
		 r = node_fixture_replica(b.h, 'r', b.c);
	ask_now(&b);
	ck_assert_int_eq(vote(&b, empty, b.h->c->election.epoch), VOTE_NOT_A_VOTER);
	ck_assert_int_eq(vote(&b, r, b.h->c->election.epoch), VOTE_NOT_A_VOTER);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_voter_that_is_forgotten_has_not_voted)
{
	struct bid b = bid_new();
	ask_now(&b);
	ck_assert_int_eq(vote(&b, b.c, b.h->c->election.epoch), VOTE_COUNTED);
	struct voter_set *votes = &b.h->c->election.votes;
	ck_assert(voter_set_has(votes, b.c) && !voter_set_has(votes, b.d));
	voter_set_drop(votes, b.d);
	ck_assert_uint_eq(votes->count, 1);
	step_begin(b.h->c, &b.h->facts, b.h->out);
	view_remove(b.h->c, b.c, b.h->out);
	step_end(b.h->c, b.h->out);
	ck_assert_uint_eq(votes->count, 0);
	cluster_check(b.h->c);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(every_place_of_the_view_has_its_vote)
{
	struct voter_set votes = {0};
	for (uint32_t i = 0; i < CLUSTER_NODES_MAX; i += 64)
		votes.bits[i / 64] |= 1ull << i / 64, votes.count++;
	for (uint32_t i = 0; i < CLUSTER_NODES_MAX; i++)
		ck_assert(voter_set_has(&votes, i) == (i % 64 == i / 64));
	for (uint32_t i = 0; i < CLUSTER_NODES_MAX; i++)
		voter_set_drop(&votes, i);
	ck_assert_uint_eq(votes.count, 0);
}
END_TEST

START_TEST(what_a_win_reveals_waits_for_it)
{
	struct bid b = bid_new();
	ask_now(&b);
	node_fixture_saved(b.h);
	uint64_t epoch = b.h->c->election.epoch;
	vote(&b, b.c, epoch);
	vote(&b, b.d, epoch);
	vote(&b, b.e, epoch);
	uint64_t number = node_fixture_find(b.h, EFFECT_PERSIST, 0)->number;
	ck_assert_uint_eq(node_fixture_find(b.h, EFFECT_ROLE, 0)->after, number);
	ck_assert_uint_eq(node_fixture_find(b.h, EFFECT_ROLE, 0)->node, NODE_NONE);
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_PONG));
	/* Not served, and not shown to who asks, before it is on disk. */
	ck_assert(!slots_served_here(b.h->c, 0));
	node_fixture_frame(b.h, BUS_PING, b.c);
	node_fixture_deliver(b.h, b.c);
	const struct effect *pong = node_fixture_sent(b.h, BUS_PONG);
	ck_assert_uint_eq(pong->after, 0);
	ck_assert(!node_id_is_nobody(&pong->msg->head.replica_of));
	ck_assert_uint_eq(pong->msg->head.config_epoch, 'b');
	node_fixture_step(b.h,
			  &(struct cluster_event){.kind = CLUSTER_PERSISTED, .number = number});
	pong = node_fixture_sent(b.h, BUS_PONG);
	ck_assert_uint_eq(pong->msg->head.config_epoch, epoch);
	ck_assert(node_id_is_nobody(&pong->msg->head.replica_of));
	ck_assert(slot_bitmap_has(&pong->msg->head.slots, 0));
	ck_assert(slots_served_here(b.h->c, 0));
	ck_assert_uint_eq(node_fixture_count(b.h, EFFECT_SLOTS), 1);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(rank_is_by_offset_then_by_id)
{
	static const struct {
		char id;
		uint64_t offset;
		uint16_t flags;
		uint32_t rank;
	} cases[] = {
		{'r', 99, 0, 0},
		{'r', 100, 0, 0},
		{'a', 100, 0, 1},
		{'r', 101, 0, 1},
		{'r', 101, NODE_NOFAILOVER, 0},
		{'a', 99, 0, 0},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bid b = bid_new();
		uint32_t r = node_fixture_replica(b.h, cases[i].id, b.b);
		b.h->c->nodes[r].offset = cases[i].offset;
		b.h->c->nodes[r].flags |= cases[i].flags;
		node_fixture_settle(b.h);
		fail_primary(&b);
		ck_assert_uint_eq(b.h->c->election.rank, cases[i].rank);
		uint64_t delay = node_fixture_traced(b.h, TRACE_ELECTION_WAITING)->number;
		ck_assert_uint_ge(delay, ELECTION_DELAY_MS + cases[i].rank * ELECTION_RANK_MS);
		ck_assert_uint_lt(delay, ELECTION_DELAY_MS + ELECTION_JITTER_MS +
						 cases[i].rank * ELECTION_RANK_MS);
		node_fixture_free(b.h);
	}
}
END_TEST

START_TEST(the_delay_follows_the_rank_both_ways)
{
	struct bid b = bid_new();
	uint32_t r = node_fixture_replica(b.h, 'r', b.b);
	node_fixture_settle(b.h);
	fail_primary(&b);
	uint64_t at = b.h->c->election.start_at_ms;
	b.h->c->nodes[r].offset = 101;
	node_fixture_tick(b.h, 100);
	ck_assert_uint_eq(b.h->c->election.start_at_ms, at + ELECTION_RANK_MS);
	b.h->facts.offset = 102;
	node_fixture_tick(b.h, 100);
	ck_assert_uint_eq(b.h->c->election.start_at_ms, at);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_failed_replica_is_no_rival)
{
	struct bid b = bid_new();
	uint32_t r = node_fixture_replica(b.h, 'r', b.b);
	b.h->c->nodes[r].offset = 101;
	failure_set_flags(b.h->c, r, NODE_FAIL);
	node_fixture_settle(b.h);
	ck_assert_uint_eq(election_rank(b.h->c), 0);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(failed_shards_of_smaller_id_go_first_on_demand)
{
	struct bid b = bid_new();
	uint32_t a = node_fixture_primary(b.h, 'a', 400, 499);
	node_fixture_replica(b.h, 's', a);
	node_fixture_settle(b.h);
	node_fixture_tick(b.h, 1); /* counts replicas */
	failure_set_flags(b.h->c, a, NODE_FAIL);
	cluster_config(b.h->c)->fast_election = true;
	fail_primary(&b);
	ck_assert_uint_eq(election_shard_rank(b.h->c), 1);
	ck_assert_uint_eq(node_fixture_traced(b.h, TRACE_ELECTION_WAITING)->number,
			  ELECTION_FAST_RANK_MS);
	/* Long gone: no longer waited for. */
	b.h->c->nodes[a].fail_ms = b.h->facts.now_ms - 10 * HAND_T - 1;
	ck_assert_uint_eq(election_shard_rank(b.h->c), 0);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(every_reason_not_to_bid)
{
	struct bid b = bid_new();
	struct cluster *c = b.h->c;
	fail_primary(&b);
	c->facts = &b.h->facts;
	ck_assert_int_eq(election_decide(c, false), ELECTION_ALLOWED);
	b.h->facts.data_alive = false;
	ck_assert_int_eq(election_decide(c, false), ELECTION_DATA_STALLED);
	ck_assert_int_eq(election_decide(c, true), ELECTION_DATA_STALLED);
	b.h->facts.data_alive = true;
	b.h->facts.loading = true; /* half of the keys: not on command, either */
	ck_assert_int_eq(election_decide(c, false), ELECTION_LOADING);
	ck_assert_int_eq(election_decide(c, true), ELECTION_LOADING);
	b.h->facts.loading = false;
	b.h->facts.has_data = false;
	ck_assert_int_eq(election_decide(c, false), ELECTION_NEVER_SYNCED);
	ck_assert_int_eq(election_decide(c, true), ELECTION_ALLOWED);
	b.h->facts.has_data = true;
	b.h->facts.offset = 0; /* a primary's stream that is still empty */
	ck_assert_int_eq(election_decide(c, false), ELECTION_ALLOWED);
	b.h->facts.offset = 100;
	c->config.replica_no_failover = true;
	ck_assert_int_eq(election_decide(c, false), ELECTION_SWITCHED_OFF);
	ck_assert_int_eq(election_decide(c, true), ELECTION_ALLOWED);
	c->config.replica_no_failover = false;
	c->nodes[b.b].flags &= (uint16_t)~NODE_FAIL;
	ck_assert_int_eq(election_decide(c, false), ELECTION_PRIMARY_ALIVE);
	ck_assert_int_eq(election_decide(c, true), ELECTION_ALLOWED);
	c->facts = NULL;
	for (unsigned slot = 0; slot < 100; slot++)
		view_set_owner(c, (uint16_t)slot, NODE_NONE);
	ck_assert_int_eq(election_decide(c, true), ELECTION_PRIMARY_EMPTY);
	view_set_role(c, 0, true, NODE_NONE);
	ck_assert_int_eq(election_decide(c, true), ELECTION_PRIMARY_UNKNOWN);
	view_set_role(c, 0, false, NODE_NONE);
	ck_assert_int_eq(election_decide(c, true), ELECTION_NOT_A_REPLICA);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(data_older_than_the_factor_allows_is_not_offered)
{
	/* T 1 s is forgiven; then repl-ping-replica-period 10 s + 10 x T. */
	static const struct {
		uint64_t age_ms;
		uint32_t factor;
		enum election_refusal refusal;
	} cases[] = {
		{0, 10, ELECTION_ALLOWED},
		{21000, 10, ELECTION_ALLOWED},
		{21001, 10, ELECTION_DATA_TOO_OLD},
		{12000, 1, ELECTION_ALLOWED},
		{12001, 1, ELECTION_DATA_TOO_OLD},
		{900000, 0, ELECTION_ALLOWED},
		/* A data lcore heard it after control looked at its clock. */
		{-1ull, 10, ELECTION_ALLOWED},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bid b = bid_new();
		fail_primary(&b);
		b.h->facts.now_ms = b.h->c->now_ms = 2000000;
		b.h->facts.primary_link_up = false;
		b.h->facts.data_fresh_ms = b.h->facts.now_ms - cases[i].age_ms;
		b.h->c->config.replica_validity_factor = cases[i].factor;
		b.h->c->facts = &b.h->facts;
		ck_assert_int_eq(election_decide(b.h->c, false), cases[i].refusal);
		b.h->c->facts = NULL;
		node_fixture_free(b.h);
	}
}
END_TEST

/* After a restart, or as a primary that lost its place: Redis counts from 1970 (repl_down_since
 * 0). */
START_TEST(data_that_no_stream_has_kept_fresh_is_offered_with_factor_0_alone)
{
	struct bid b = bid_new();
	fail_primary(&b);
	b.h->facts.primary_link_up = false;
	b.h->facts.data_fresh_ms = 0;
	b.h->c->facts = &b.h->facts;
	ck_assert_int_eq(election_decide(b.h->c, false), ELECTION_DATA_TOO_OLD);
	b.h->c->config.replica_validity_factor = 0;
	ck_assert_int_eq(election_decide(b.h->c, false), ELECTION_ALLOWED);
	/* Without data it stands too, behind a sibling that it would otherwise precede. */
	b.h->c->nodes[node_fixture_replica(b.h, 'z', b.b)].offset = b.h->facts.offset = 0;
	ck_assert_uint_eq(election_rank(b.h->c), 0);
	b.h->facts.has_data = false;
	ck_assert_int_eq(election_decide(b.h->c, false), ELECTION_ALLOWED);
	ck_assert_uint_eq(election_rank(b.h->c), 1);
	/* if-empty stops only that, and not an operator. */
	b.h->c->config.no_failover_if_empty = true;
	ck_assert_int_eq(election_decide(b.h->c, false), ELECTION_NEVER_SYNCED);
	ck_assert_int_eq(election_decide(b.h->c, true), ELECTION_ALLOWED);
	b.h->facts.has_data = true;
	ck_assert_int_eq(election_decide(b.h->c, false), ELECTION_ALLOWED);
	b.h->c->facts = NULL;
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_pending_manual_failover_removes_the_delay)
{
	struct bid b = bid_new();
	node_fixture_replica(b.h, 'a', b.b);
	ck_assert_str_eq(node_fixture_command(b.h, "CLUSTER FAILOVER"), "+OK\r\n");
	fail_primary(&b);
	ck_assert_ptr_nonnull(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_refusal_is_told_once)
{
	struct bid b = bid_new();
	b.h->facts.has_data = false;
	fail_primary(&b);
	ck_assert_uint_eq(node_fixture_traced(b.h, TRACE_ELECTION_REFUSED)->number,
			  ELECTION_NEVER_SYNCED);
	node_fixture_tick(b.h, 100);
	ck_assert_ptr_null(node_fixture_traced(b.h, TRACE_ELECTION_REFUSED));
	b.h->facts.has_data = true;
	node_fixture_tick(b.h, 100);
	ck_assert_ptr_nonnull(node_fixture_traced(b.h, TRACE_ELECTION_WAITING));
	node_fixture_free(b.h);
}
END_TEST

START_TEST(an_attempt_expires_and_the_next_waits_for_twice_as_long)
{
	struct bid b = bid_new();
	ask_now(&b);
	uint64_t start = b.h->c->election.start_at_ms, epoch = b.h->c->election.epoch;
	ck_assert_uint_eq(election_timeout_ms(b.h->c), 2000);
	node_fixture_tick(b.h, start + 2000 - b.h->facts.now_ms);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_ASKING);
	node_fixture_tick(b.h, 1);
	ck_assert_uint_eq(node_fixture_traced(b.h, TRACE_ELECTION_EXPIRED)->number, epoch);
	ck_assert_int_eq(vote(&b, b.c, epoch), VOTE_NOT_ASKING);
	node_fixture_tick(b.h, start + 4000 - b.h->facts.now_ms);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_IDLE);
	node_fixture_tick(b.h, 1);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_WAITING);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_voter_that_could_not_be_reached_is_asked_when_it_can)
{
	struct bid b = bid_new();
	b.h->c->nodes[b.d].out_up = false;
	b.h->c->nodes[b.d].out_created_ms = b.h->facts.now_ms;
	ask_now(&b);
	ck_assert_uint_eq(node_fixture_sent_count(b.h, BUS_AUTH_REQUEST), 3);
	struct cluster_event up = {.kind = CLUSTER_LINK_UP, .link = b.h->c->nodes[b.d].out};
	node_fixture_step(b.h, &up);
	const struct effect *request = node_fixture_sent(b.h, BUS_AUTH_REQUEST);
	ck_assert_uint_eq(request->link, up.link);
	ck_assert_uint_eq(request->after,
			  b.h->c->in_flight_number); /* still before the epoch is on disk */
	ck_assert_uint_eq(request->msg->head.current_epoch, b.h->c->election.epoch);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(timeouts_grow_with_the_node_timeout)
{
	struct bid b = bid_new();
	b.h->c->config.node_timeout_ms = 1001;
	ck_assert_uint_eq(election_timeout_ms(b.h->c), 2002);
	ck_assert_uint_eq(election_retry_ms(b.h->c), 4004);
	b.h->c->config.fast_election = true;
	ck_assert_uint_eq(election_retry_ms(b.h->c), 2002);
	b.h->c->config.node_timeout_ms = 200;
	ck_assert_uint_eq(election_retry_ms(b.h->c), ELECTION_FAST_TIMEOUT_MS);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(a_primary_that_returns_ends_the_bid)
{
	struct bid b = bid_new();
	fail_primary(&b);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_WAITING);
	b.h->c->nodes[b.b].flags &= (uint16_t)~NODE_FAIL;
	node_fixture_tick(b.h, 100);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_IDLE);
	ck_assert_uint_eq(b.h->c->election.start_at_ms, 0);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(an_epoch_that_another_won_is_asked_for_anew_at_once)
{
	struct bid b = bid_new();
	ask_now(&b);
	node_fixture_saved(b.h);
	uint64_t epoch = b.h->c->election.epoch;
	struct bus_head *head = node_fixture_frame(b.h, BUS_PONG, b.e);
	head->current_epoch = head->config_epoch = epoch;
	node_fixture_deliver(b.h, b.e);
	ck_assert_int_eq(b.h->c->election.state, ELECTION_WAITING);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(an_epoch_that_update_shows_as_won_ends_the_bid_too)
{
	struct bid b = bid_new();
	ask_now(&b);
	uint64_t epoch = b.h->c->election.epoch;
	node_fixture_frame(b.h, BUS_UPDATE, b.c);
	b.h->msg.update = (struct bus_update){.id = b.h->c->nodes[b.e].id, .config_epoch = epoch};
	node_fixture_deliver(b.h, b.c);
	ck_assert_int_ne(b.h->c->election.state, ELECTION_ASKING);
	ck_assert_int_eq(vote(&b, b.c, epoch), VOTE_NOT_ASKING);
	node_fixture_free(b.h);
}
END_TEST

/* n5 won epoch 5, then got n7's request for 5 from the other side of a partition, and made its
 * majority (a seed of tests/sim). */
START_TEST(the_winner_of_an_epoch_has_no_vote_left_in_it)
{
	struct bid b = bid_new();
	uint32_t r = node_fixture_replica(b.h, 'r', b.c);
	ask_now(&b);
	node_fixture_saved(b.h);
	uint64_t epoch = b.h->c->election.epoch;
	ck_assert_uint_eq(b.h->c->durable.last_vote_epoch,
			  epoch); /* on disk before the request leaves */
	vote(&b, b.c, epoch);
	vote(&b, b.d, epoch);
	vote(&b, b.e, epoch);
	ck_assert(node_is_primary(&b.h->c->nodes[0]));
	failure_set_flags(b.h->c, b.c, NODE_FAIL);
	node_fixture_frame(b.h, BUS_AUTH_REQUEST, r)->current_epoch = epoch;
	node_fixture_deliver(b.h, r);
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_ACK));
	ck_assert_uint_eq(node_fixture_traced(b.h, TRACE_BALLOT_REFUSED)->number,
			  BALLOT_ALREADY_VOTED);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(with_fast_election_the_best_asks_in_the_same_step)
{
	struct bid b = bid_new();
	b.h->c->config.fast_election = true;
	fail_primary(&b);
	ck_assert_uint_eq(node_fixture_sent_count(b.h, BUS_AUTH_REQUEST), 4);
	node_fixture_free(b.h);
	b = bid_new();
	uint32_t r = node_fixture_replica(b.h, 'a', b.b);
	node_fixture_settle(b.h);
	b.h->c->nodes[r].offset = 50;
	b.h->c->config.fast_election = true;
	fail_primary(&b);
	/* The sibling's offset is from before the failure, so it is asked first. */
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
	ck_assert_uint_eq(node_fixture_sent(b.h, BUS_PING)->link, b.h->c->nodes[r].out);
	node_fixture_frame(b.h, BUS_PONG, r);
	node_fixture_deliver(b.h, r);
	ck_assert_uint_gt(node_fixture_sent_count(b.h, BUS_AUTH_REQUEST), 0);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(with_fast_election_a_replica_that_hears_its_primary_keeps_the_delay)
{
	struct bid b = bid_new();
	b.h->c->config.fast_election = true;
	b.h->facts.primary_link_up = true;
	b.h->facts.data_fresh_ms = b.h->facts.now_ms + 1;
	fail_primary(&b);
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
	ck_assert_uint_ge(b.h->c->election.start_at_ms, b.h->facts.now_ms + ELECTION_DELAY_MS);
	node_fixture_free(b.h);
}
END_TEST

/* A Redis 7.0 sibling of rank 0 asks within 1000 ms, and must not be overtaken. */
START_TEST(with_fast_election_other_ranks_keep_the_delays_of_redis)
{
	struct bid b = bid_new();
	uint32_t r = node_fixture_replica(b.h, 'z', b.b);
	node_fixture_settle(b.h);
	b.h->c->config.node_timeout_ms = 15000; /* the links outlast the delay */
	b.h->c->nodes[r].offset = 50;
	b.h->c->config.fast_election = true;
	fail_primary(&b);
	uint64_t failed_ms = b.h->facts.now_ms;
	node_fixture_frame(b.h, BUS_PONG, r)->offset = 101;
	node_fixture_deliver(b.h, r);
	while (b.h->c->election.state != ELECTION_ASKING)
		node_fixture_tick(b.h, 10);
	ck_assert_uint_ge(b.h->facts.now_ms - failed_ms, 1500);
	ck_assert_uint_eq(node_fixture_sent(b.h, BUS_AUTH_REQUEST)->msg->head.message_flags &
				  BUS_FORCE_ACK,
			  0);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(with_fast_election_a_collision_ends_the_attempt_early)
{
	struct bid b = bid_new();
	uint32_t rival = node_fixture_replica(b.h, 'r', b.c);
	b.h->c->config.fast_election = true;
	ask_now(&b);
	node_fixture_saved(b.h);
	uint64_t epoch = b.h->c->election.epoch;
	node_fixture_frame(b.h, BUS_AUTH_REQUEST, rival);
	node_fixture_deliver(b.h, rival);
	node_fixture_tick(b.h, ELECTION_COLLISION_MS - 1);
	ck_assert_uint_eq(b.h->c->election.epoch, epoch);
	node_fixture_tick(b.h, ELECTION_COLLISION_MS + 1);
	ck_assert_uint_eq(b.h->c->election.epoch, epoch + 1);
	node_fixture_free(b.h);
}
END_TEST

START_TEST(with_fast_election_who_has_not_voted_is_asked_again)
{
	struct bid b = bid_new();
	b.h->c->config.fast_election = true;
	fail_primary(&b);
	/* Voters for which the primary is back must be able to refuse. */
	ck_assert_uint_eq(node_fixture_sent(b.h, BUS_AUTH_REQUEST)->msg->head.message_flags &
				  BUS_FORCE_ACK,
			  0);
	uint64_t asked_ms = b.h->facts.now_ms, epoch = b.h->c->election.epoch;
	node_fixture_saved(b.h);
	ck_assert_int_eq(vote(&b, b.c, epoch), VOTE_COUNTED);
	ck_assert_uint_le(cluster_next_at(b.h->c), asked_ms + ELECTION_FAST_AGAIN_MS);
	node_fixture_tick(b.h, asked_ms + ELECTION_FAST_AGAIN_MS - 1 - b.h->facts.now_ms);
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
	node_fixture_tick(b.h, 1);
	ck_assert_uint_eq(node_fixture_sent_count(b.h, BUS_AUTH_REQUEST), 3); /* all but c */
	const struct effect *again = node_fixture_sent(b.h, BUS_AUTH_REQUEST);
	ck_assert_uint_eq(again->msg->head.current_epoch, epoch);
	ck_assert_uint_le(again->after, b.h->c->durable_number);
	for (unsigned i = 0; i < b.h->out->count; i++)
		ck_assert(b.h->out->list[i].kind != EFFECT_SEND ||
			  b.h->out->list[i].link != b.h->c->nodes[b.c].out ||
			  b.h->out->list[i].msg->head.type != BUS_AUTH_REQUEST);
	/* An epoch that others have gone beyond is not asked for again. */
	b.h->c->live.current_epoch = epoch + 1;
	persist_want(b.h->c);
	node_fixture_tick(b.h, 2 * (uint64_t)ELECTION_FAST_AGAIN_MS);
	ck_assert_ptr_null(node_fixture_sent(b.h, BUS_AUTH_REQUEST));
	ck_assert_uint_gt(cluster_next_at(b.h->c), b.h->facts.now_ms); /* and no tick in vain */
	node_fixture_free(b.h);
}
END_TEST

START_TEST(every_word_has_a_name)
{
	for (unsigned i = 0; i < ELECTION_REFUSAL_COUNT; i++)
		ck_assert_ptr_nonnull(election_refusal_name((enum election_refusal)i));
	for (unsigned i = 0; i < VOTE_IGNORED_COUNT; i++)
		ck_assert_ptr_nonnull(vote_ignored_name((enum vote_ignored)i));
}
END_TEST

int
main(void)
{
	return RUN_CASES("election", a_bid_waits_half_a_second_and_some_chance,
			 the_request_shows_the_primarys_claim_and_waits_for_its_epoch,
			 a_majority_of_distinct_voters_wins, only_primaries_with_slots_count,
			 a_voter_that_is_forgotten_has_not_voted,
			 every_place_of_the_view_has_its_vote, what_a_win_reveals_waits_for_it,
			 rank_is_by_offset_then_by_id, the_delay_follows_the_rank_both_ways,
			 a_failed_replica_is_no_rival,
			 failed_shards_of_smaller_id_go_first_on_demand, every_reason_not_to_bid,
			 data_older_than_the_factor_allows_is_not_offered,
			 data_that_no_stream_has_kept_fresh_is_offered_with_factor_0_alone,
			 a_refusal_is_told_once, a_pending_manual_failover_removes_the_delay,
			 an_attempt_expires_and_the_next_waits_for_twice_as_long,
			 timeouts_grow_with_the_node_timeout,
			 a_voter_that_could_not_be_reached_is_asked_when_it_can,
			 a_primary_that_returns_ends_the_bid,
			 an_epoch_that_another_won_is_asked_for_anew_at_once,
			 with_fast_election_the_best_asks_in_the_same_step,
			 with_fast_election_a_replica_that_hears_its_primary_keeps_the_delay,
			 with_fast_election_other_ranks_keep_the_delays_of_redis,
			 with_fast_election_a_collision_ends_the_attempt_early,
			 with_fast_election_who_has_not_voted_is_asked_again,
			 an_epoch_that_update_shows_as_won_ends_the_bid_too,
			 the_winner_of_an_epoch_has_no_vote_left_in_it, every_word_has_a_name);
}
