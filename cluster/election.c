/* cluster/election.c - a replica's election. election_run() does everything that is due. It is
 * called at each tick, and after a vote, a FAIL or a manual failover.
 *
 * The pause between two attempts counts from start_at_ms of the last (RULES.md A28): a voter of
 * Redis or Valkey 8.0 would silently refuse an earlier one (RULES.md A32).
 */
#include "cluster/election.h"

#include "cluster/emit.h"
#include "cluster/epoch.h"
#include "cluster/role.h"
#include "cluster/view.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

bool
voter_set_has(const struct voter_set *votes, uint32_t voter)
{
	return (votes->bits[voter / 64] >> voter % 64 & 1) != 0;
}

void
voter_set_add(struct voter_set *votes, uint32_t voter)
{
	ASSERT(voter < CLUSTER_NODES_MAX && !voter_set_has(votes, voter));
	votes->bits[voter / 64] |= 1ull << voter % 64;
	votes->count++;
}

void
voter_set_drop(struct voter_set *votes, uint32_t voter)
{
	if (!voter_set_has(votes, voter))
		return;
	votes->bits[voter / 64] &= ~(1ull << voter % 64);
	votes->count--;
}

static uint64_t
data_age_ms(const struct cluster *c)
{
	uint64_t age = elapsed(c->facts->data_fresh_ms, c->now_ms),
		 timeout = c->config.node_timeout_ms;
	return age > timeout ? age - timeout : age;
}

/* restart.h Y7 */
static bool
is_ahead_of_yielding_primary(const struct cluster *c, uint64_t offset)
{
	uint32_t primary = c->nodes[0].primary;
	return primary != NODE_NONE && c->nodes[primary].yields &&
	       offset > c->nodes[primary].offset;
}

static bool
data_is_too_old(const struct cluster *c)
{
	const struct cluster_config *config = &c->config;
	uint64_t limit = config->repl_ping_period_s * (uint64_t)1000 +
			 config->node_timeout_ms * config->replica_validity_factor;
	if (config->replica_validity_factor == 0 || c->consent.on ||
	    is_ahead_of_yielding_primary(c, c->facts->offset))
		return false;
	return c->facts->data_fresh_ms == 0 || data_age_ms(c) > limit;
}

bool
election_data_is_too_old(const struct cluster *c)
{
	return node_is_replica(&c->nodes[0]) && c->facts->has_data && data_is_too_old(c);
}

enum election_refusal
election_decide(const struct cluster *c, bool manual)
{
	const struct node *me = &c->nodes[0];
	if (!node_is_replica(me))
		return ELECTION_NOT_A_REPLICA;
	if (me->primary == NODE_NONE)
		return ELECTION_PRIMARY_UNKNOWN;
	const struct node *primary = &c->nodes[me->primary];
	bool recovers = c->recovery.stands;
	if (!node_has(primary, NODE_FAIL) && !manual && !quick_stands(c) && !recovers)
		return ELECTION_PRIMARY_ALIVE;
	if (primary->slot_count == 0 && !primary->yields && !recovers)
		return ELECTION_PRIMARY_EMPTY;
	if (!c->facts->data_alive)
		return ELECTION_DATA_STALLED;
	if (c->facts->loading)
		return ELECTION_LOADING;
	enum election_refusal standing = consent_decide_standing(c, manual);
	if (manual || recovers || standing != ELECTION_ALLOWED)
		return standing;
	if (c->config.replica_no_failover)
		return ELECTION_SWITCHED_OFF;
	/* Factor 0 asks for a primary at any price, so a replica without data may be one too. */
	bool has_enough = c->facts->has_data || c->config.replica_validity_factor == 0;
	if (!has_enough || !persist_role_is_durable(c))
		return ELECTION_NEVER_SYNCED;
	return data_is_too_old(c) ? ELECTION_DATA_TOO_OLD : ELECTION_ALLOWED;
}

/* A sibling that is marked FAIL will not stand, so we skip it; Redis counts it. */
bool
election_is_rival(const struct cluster *c, const struct node *n)
{
	return n->in_use && node_is_replica(n) && n->primary == c->nodes[0].primary &&
	       !node_has(n, NODE_NOFAILOVER | NODE_FAIL) &&
	       (!n->data_too_old || is_ahead_of_yielding_primary(c, n->offset));
}

void
election_ping_rivals(struct cluster *c, struct effects *out)
{
	for (uint32_t i = 1; i < c->high; i++) {
		if (election_is_rival(c, &c->nodes[i]) && emit_has_room(c, out, 1))
			c->nodes[i].ping_pending |= !emit_ping(c, out, i, true);
	}
}

uint32_t
election_rank(const struct cluster *c)
{
	const struct node *me = &c->nodes[0];
	uint32_t rank = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!election_is_rival(c, n))
			continue;
		bool tie_lost = n->offset == c->facts->offset &&
				node_id_compare(&n->id, &me->id) < 0; /* Valkey 8.0 */
		rank += n->offset > c->facts->offset || tie_lost || !c->facts->has_data;
	}
	return rank;
}

uint32_t
election_shard_rank(const struct cluster *c)
{
	const struct node_id *mine = &c->nodes[0].shard_id;
	uint64_t recent_ms = c->config.node_timeout_ms * c->config.replica_validity_factor;
	uint32_t rank = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !node_votes(n) || !node_has(n, NODE_PFAIL | NODE_FAIL) ||
		    n->replica_count == 0)
			continue;
		if (i == c->nodes[0].primary || (node_has(n, NODE_FAIL) && recent_ms != 0 &&
						 c->now_ms - n->fail_ms > recent_ms))
			continue;
		rank += node_id_compare(&n->shard_id, mine) < 0;
	}
	return rank;
}

uint64_t
election_timeout_ms(const struct cluster *c)
{
	uint64_t timeout = 2 * c->config.node_timeout_ms;
	uint64_t least = c->config.fast_election ? ELECTION_FAST_TIMEOUT_MS : ELECTION_TIMEOUT_MS;
	return timeout > least ? timeout : least;
}

uint64_t
election_retry_ms(const struct cluster *c)
{
	return c->config.fast_election ? election_timeout_ms(c) : 2 * election_timeout_ms(c);
}

static void
move_to(struct cluster *c, enum election_state state)
{
	static const uint8_t allowed[] = {
		[ELECTION_IDLE] = 1u << ELECTION_IDLE | 1u << ELECTION_WAITING,
		[ELECTION_WAITING] = 1u << ELECTION_IDLE | 1u << ELECTION_ASKING,
		[ELECTION_ASKING] = 1u << ELECTION_IDLE,
	};
	struct election *e = &c->election;
	ASSERT((allowed[e->state] >> state & 1) != 0);
	e->state = state;
	if (state != ELECTION_ASKING) {
		e->epoch = e->end_at_ms = 0;
		e->votes = (struct voter_set){0};
	}
}

void
election_reset(struct cluster *c)
{
	move_to(c, ELECTION_IDLE);
	c->election.start_at_ms = 0;
	c->election.collisions = 0;
	c->election.refused = ELECTION_ALLOWED;
}

void
election_give_up(struct cluster *c)
{
	move_to(c, ELECTION_IDLE);
}

static void
note_refusal(struct cluster *c, enum election_refusal refusal, struct effects *out)
{
	struct election *e = &c->election;
	/* No votes were requested yet, so the next attempt need not wait. */
	if (e->state == ELECTION_WAITING)
		e->start_at_ms = 0;
	move_to(c, ELECTION_IDLE);
	if (e->refused == refusal)
		return;
	e->refused = (uint8_t)refusal;
	if (refusal >= ELECTION_PRIMARY_EMPTY)
		emit_trace(c, out, TRACE_ELECTION_REFUSED, c->nodes[0].primary, refusal);
}

static uint64_t
rank_delay_ms(const struct cluster *c)
{
	const struct election *e = &c->election;
	return e->rank * (uint64_t)ELECTION_RANK_MS +
	       e->shard_rank * (uint64_t)ELECTION_SHARD_RANK_MS;
}

/* L5. An offset from before the FAIL may have grown since. */
static bool
is_best(const struct cluster *c)
{
	uint64_t fail_ms = c->nodes[c->nodes[0].primary].fail_ms;
	if (!c->config.fast_election || !c->facts->has_data || c->election.rank != 0)
		return false;
	if (c->facts->primary_link_up && c->facts->data_fresh_ms > fail_ms)
		return false; /* the primary is back, and may still be sending what we lack */
	for (uint32_t i = 1; i < c->high; i++) {
		if (election_is_rival(c, &c->nodes[i]) && c->nodes[i].offset_ms < fail_ms)
			return false;
	}
	return true;
}

static bool
has_rival(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++) {
		if (election_is_rival(c, &c->nodes[i]))
			return true;
	}
	return false;
}

/* Brings the start forward if we have turned out to be the best replica. When many shards have
 * failed our turn may come later instead; we wait for it if no sibling could overtake us. */
static void
hurry(struct cluster *c)
{
	struct election *e = &c->election;
	if (e->best || !is_best(c))
		return;
	e->best = true;
	uint64_t at_ms = c->now_ms + election_shard_rank(c) * (uint64_t)ELECTION_FAST_RANK_MS;
	if (at_ms < e->start_at_ms || !has_rival(c))
		e->start_at_ms = at_ms;
}

static void
schedule(struct cluster *c, bool manual, struct effects *out)
{
	struct election *e = &c->election;
	move_to(c, ELECTION_WAITING);
	e->best = quick_stands(c);
	e->rank = manual ? 0 : election_rank(c);
	e->shard_rank = !manual && c->config.failed_primary_rank ? election_shard_rank(c) : 0;
	e->start_at_ms = c->now_ms;
	if (!manual) {
		e->start_at_ms += rank_delay_ms(c) + ELECTION_DELAY_MS +
				  prng_below(&c->prng, ELECTION_JITTER_MS);
		hurry(c);
	}
	emit_trace(c, out, TRACE_ELECTION_WAITING, c->nodes[0].primary, e->start_at_ms - c->now_ms);
	if (c->config.fast_election && !manual && !e->best)
		election_ping_rivals(c, out);
	if (c->broadcast == PONG_TO_NOBODY)
		c->broadcast = PONG_TO_SIBLINGS;
}

/* Redis only ever adds delay; Valkey 8 follows the rank both ways, and so do we (RULES.md A29). */
static void
follow_rank(struct cluster *c)
{
	struct election *e = &c->election;
	uint32_t rank = election_rank(c);
	if (rank != e->rank) {
		e->start_at_ms -= rank_delay_ms(c);
		e->rank = rank;
		e->start_at_ms += rank_delay_ms(c);
		e->best = false;
	}
	hurry(c);
}

/* Returns whether our vote requests carry FORCE_ACK (election.h L5). */
static bool
forces(const struct cluster *c)
{
	return c->manual.state == MANUAL_CAN_START || quick_stands(c) || c->recovery.stands;
}

/* A request is valid only for its own epoch, so none is sent once the current epoch moves on. */
static bool
may_request(const struct cluster *c)
{
	return c->election.state == ELECTION_ASKING && c->election.epoch == c->live.current_epoch;
}

static void
request(struct cluster *c, struct effects *out)
{
	if (may_request(c))
		emit_auth_request_all(c, out, forces(c));
	c->election.again_at_ms =
		c->now_ms + ELECTION_FAST_AGAIN_MS + elapsed(c->election.start_at_ms, c->now_ms);
}

static void
ask(struct cluster *c, struct effects *out)
{
	struct election *e = &c->election;
	move_to(c, ELECTION_ASKING);
	ASSERT(c->live.current_epoch < EPOCH_MAX);
	e->epoch = ++c->live.current_epoch;
	/* Our own vote in this epoch is spent: once we have won we are a voter, and a rival's
	 * request for the same epoch that comes late must not find our vote unspent. Redis leaves
	 * that open (found by the simulator).
	 */
	c->live.last_vote_epoch = e->epoch;
	persist_want(c);
	c->failover_wanted |= election_votes_needed(c) == 0;
	request(c, out);
	emit_trace(c, out, TRACE_ELECTION_ASKING, c->nodes[0].primary, e->epoch);
}

void
election_ask_again(struct cluster *c, uint32_t node, struct effects *out)
{
	if (may_request(c) && !node_has(&c->nodes[node], NODE_HANDSHAKE))
		emit_auth_request(c, out, node, forces(c));
}

void
election_take_over(struct cluster *c, uint64_t epoch, struct effects *out)
{
	struct node *me = view_myself(c);
	uint32_t old = me->primary;
	ASSERT(node_is_replica(me) && old != NODE_NONE);
	if (c->manual.state != MANUAL_IDLE)
		manual_end(c, MANUAL_WON, out);
	role_lead(c, out);
	if (epoch > me->config_epoch)
		me->config_epoch = epoch;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (c->owner[slot] == old)
			view_set_owner(c, (uint16_t)slot, 0);
	}
	ASSERT(c->nodes[old].slot_count == 0);
	persist_want(c);
}

/* RULES.md S14. A consent fences our primary, so its vote is never needed. */
uint32_t
election_votes_needed(const struct cluster *c)
{
	uint32_t primary = c->nodes[0].primary, quorum = view_quorum(c);
	bool is_fenced = c->consent.on && !c->facts->sync.unguarded && primary != NODE_NONE &&
			 node_votes(&c->nodes[primary]);
	return is_fenced && c->voter_count == quorum ? quorum - 1 : quorum;
}

void
election_win(struct cluster *c, struct effects *out)
{
	emit_trace(c, out, TRACE_WON, 0, c->election.epoch);
	quick_on_win(c);
	election_take_over(c, c->election.epoch, out);
}

static bool
try_win(struct cluster *c, struct effects *out)
{
	struct election *e = &c->election;
	if (e->votes.count < election_votes_needed(c))
		return false;
	e->end_at_ms = 0; /* the votes were not split (L7) */
	return consent_take_over(c, e->epoch, out);
}

void
election_run(struct cluster *c, struct effects *out)
{
	struct election *e = &c->election;
	bool manual = c->manual.state == MANUAL_CAN_START;
	if (e->lost_epoch != 0)
		emit_trace(c, out, TRACE_ELECTION_RESET, NODE_NONE, e->lost_epoch);
	e->lost_epoch = 0;
	enum election_refusal refusal = election_decide(c, manual);
	bool lacks_report = refusal == ELECTION_NOT_WHOLE && !c->facts->sync.is_current;
	if ((refusal == ELECTION_DATA_STALLED || lacks_report) && e->state == ELECTION_ASKING) {
		/* Both are usually short, and a new attempt would have to wait. */
		e->again_at_ms = c->now_ms + ELECTION_FAST_AGAIN_MS;
		e->end_at_ms = e->end_at_ms != 0 ? e->again_at_ms : 0;
		return;
	}
	if (refusal != ELECTION_ALLOWED) {
		note_refusal(c, refusal, out);
		return;
	}
	e->refused = ELECTION_ALLOWED;
	if (e->state == ELECTION_ASKING && try_win(c, out))
		return;
	if (e->state != ELECTION_IDLE && c->now_ms > e->start_at_ms &&
	    c->now_ms - e->start_at_ms > election_timeout_ms(c)) {
		emit_trace(c, out, TRACE_ELECTION_EXPIRED, c->nodes[0].primary, e->epoch);
		move_to(c, ELECTION_IDLE);
	}
	if (e->end_at_ms != 0 && c->now_ms >= e->end_at_ms) { /* L7 */
		emit_trace(c, out, TRACE_ELECTION_EXPIRED, NODE_NONE, e->epoch);
		move_to(c, ELECTION_IDLE);
		e->start_at_ms = 0;
	}
	/* If the primary fails during a manual failover, the operator's choice stands. A quick
	 * election has compared the offsets already. */
	bool chosen = c->manual.state != MANUAL_IDLE || quick_stands(c) || c->recovery.stands;
	bool may_retry = e->start_at_ms == 0 || c->now_ms > e->start_at_ms + election_retry_ms(c);
	if (e->state == ELECTION_IDLE && may_retry)
		schedule(c, chosen, out);
	if (e->state == ELECTION_WAITING && !chosen)
		follow_rank(c);
	if (e->state == ELECTION_WAITING && c->now_ms >= e->start_at_ms)
		ask(c, out);
	else if (c->config.fast_election && e->state == ELECTION_ASKING &&
		 c->now_ms >= e->again_at_ms)
		request(c, out);
}

static enum vote_ignored
judge_vote(const struct cluster *c, uint32_t voter, const struct bus_head *head)
{
	const struct election *e = &c->election;
	if (e->state != ELECTION_ASKING)
		return VOTE_NOT_ASKING;
	if (!node_votes(&c->nodes[voter]))
		return VOTE_NOT_A_VOTER;
	if (head->current_epoch != e->epoch)
		return VOTE_OTHER_EPOCH;
	return voter_set_has(&e->votes, voter) ? VOTE_REPEATED : VOTE_COUNTED;
}

enum vote_ignored
election_on_vote(struct cluster *c, uint32_t voter, const struct bus_head *head,
		 struct effects *out)
{
	struct election *e = &c->election;
	enum vote_ignored ignored = judge_vote(c, voter, head);
	if (ignored != VOTE_COUNTED) {
		emit_trace(c, out, TRACE_VOTE_IGNORED, voter, ignored);
		return ignored;
	}
	voter_set_add(&e->votes, voter);
	c->failover_wanted = true;
	emit_trace(c, out, TRACE_VOTE_RECEIVED, voter, e->epoch);
	return VOTE_COUNTED;
}

void
election_on_epoch(struct cluster *c, uint64_t config_epoch)
{
	if (c->election.state != ELECTION_ASKING || config_epoch < c->election.epoch)
		return;
	c->election.lost_epoch = c->election.epoch;
	election_reset(c);
	c->failover_wanted = true;
}

void
election_on_rival(struct cluster *c, uint64_t epoch)
{
	struct election *e = &c->election;
	if (e->state != ELECTION_ASKING || !e->best || epoch < e->epoch || e->end_at_ms != 0)
		return;
	uint64_t left_ms = (uint64_t)ELECTION_COLLISION_MS << e->collisions;
	e->collisions += e->collisions < ELECTION_COLLISIONS_MAX;
	e->end_at_ms = c->now_ms + left_ms + prng_below(&c->prng, left_ms);
}
