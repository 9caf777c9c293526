/* cluster/election/ballot.c - the vote. Checks in the order of Redis's
 * clusterSendFailoverAuthIfNeeded(), so that counters of a mixed cluster can be compared. */
#include "cluster/election/ballot.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

static bool
has_stale_slot(const struct cluster *c, const struct bus_head *request, uint16_t *stale_slot)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		uint32_t owner = c->owner[slot];
		if (!slot_bitmap_has(&request->slots, slot) || owner == NODE_NONE ||
		    slots_is_unclaimed(c, slot) ||
		    c->nodes[owner].config_epoch <= request->config_epoch)
			continue;
		*stale_slot = (uint16_t)slot;
		return true;
	}
	return false;
}

/* Returns whether a sibling may be saving a win with our last vote, and the two rely on the
 * voters to keep both from winning. */
static bool
relies_on_lock(const struct cluster *c, uint32_t candidate)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && i != candidate && n->primary == c->nodes[candidate].primary &&
		    n->asked_epoch == c->nodes[n->primary].voted_epoch &&
		    !node_has(n, NODE_PFAIL | NODE_FAIL) && electorate_locks(c, i))
			return electorate_locks(c, candidate);
	}
	return false;
}

/* This keeps siblings from winning different epochs within two node timeouts. One winner per epoch
 * does not depend on it, and Valkey 8.1 dropped it. Unlike Redis, we skip it for every forced
 * request, also an automatic one.
 */
static bool
voted_just_now(const struct cluster *c, uint32_t candidate, bool forced)
{
	uint64_t voted_ms = c->nodes[c->nodes[candidate].primary].voted_ms;
	return !forced && voted_ms != 0 && c->now_ms - voted_ms < 2 * c->config.node_timeout_ms &&
	       (!c->config.fast_election || relies_on_lock(c, candidate));
}

static bool
is_spent(const struct cluster *c, uint64_t epoch)
{
	return epoch <= c->live.last_vote_epoch &&
	       (c->unspent.bits[epoch % BALLOT_LATE_EPOCHS / 64] >> epoch % 64 & 1) == 0;
}

static void
spend(struct cluster *c, uint64_t epoch)
{
	uint64_t last = c->live.last_vote_epoch;
	ASSERT(!is_spent(c, epoch)); /* README.md, invariant 1 */
	for (uint64_t e = greater(last, elapsed(BALLOT_LATE_EPOCHS, epoch)) + 1; e < epoch; e++)
		c->unspent.bits[e % BALLOT_LATE_EPOCHS / 64] |= 1ull << e % 64;
	c->unspent.bits[epoch % BALLOT_LATE_EPOCHS / 64] &= ~(1ull << epoch % 64);
	c->live.last_vote_epoch = greater(last, epoch);
}

void
ballot_spend_all(struct cluster *c)
{
	c->unspent = (struct unspent_epochs){0};
	c->live.last_vote_epoch = c->live.current_epoch;
}

/* A node may also have taken the epoch without votes. See rule "Late votes". */
static bool
may_be_late(const struct cluster *c, const struct node *n, uint64_t epoch)
{
	if (!c->config.quick_election || n->kind != PEER_QUICK || n->primary == NODE_NONE ||
	    c->live.current_epoch - epoch >= BALLOT_LATE_EPOCHS ||
	    epoch < c->nodes[n->primary].voted_epoch || epoch < c->nodes[n->primary].config_epoch)
		return false;
	return !epoch_is_taken(c, epoch);
}

/* After a restart, an old claim may have taken our last slot while the others still count us as a
 * voter. A handover that waited for our vote in vain would end with the loss of its data. */
static bool
may_still_count(const struct cluster *c, const struct node *candidate)
{
	return node_is_primary(&c->nodes[0]) && !c->consent.on && c->restart.was_voter &&
	       c->restart.state != RESTART_DECIDED && !restart_is_replaced(c) &&
	       candidate->primary != NODE_NONE &&
	       (candidate->primary == 0 ? c->restart.state == RESTART_YIELDING
					: c->nodes[candidate->primary].yields);
}

enum ballot
ballot_decide(const struct cluster *c, uint32_t node, const struct bus_head *request,
	      uint16_t *stale_slot)
{
	const struct node *n = &c->nodes[node];
	bool forced = (request->message_flags & BUS_FORCE_ACK) != 0;
	if (!node_votes(&c->nodes[0]) && !may_still_count(c, n))
		return BALLOT_NOT_A_VOTER;
	if (c->now_ms - c->health.started_ms < BALLOT_RESTART_MS && !forced)
		return BALLOT_RESTARTING;
	if (request->current_epoch < c->live.current_epoch &&
	    !may_be_late(c, n, request->current_epoch))
		return BALLOT_OLD_EPOCH;
	if (is_spent(c, request->current_epoch))
		return BALLOT_ALREADY_VOTED;
	if (!node_is_replica(n))
		return BALLOT_NOT_A_REPLICA;
	if (n->primary == NODE_NONE)
		return BALLOT_PRIMARY_UNKNOWN;
	const struct node *primary = &c->nodes[n->primary];
	bool failed = n->primary == 0 ? c->restart.state == RESTART_YIELDING
				      : node_has(primary, NODE_FAIL);
	if (!failed && !forced)
		return BALLOT_PRIMARY_ALIVE;
	if (!forced && outsider_is_barred(c, node))
		return BALLOT_OUTSIDER;
	if (voted_just_now(c, node, forced))
		return BALLOT_TOO_SOON;
	if (has_stale_slot(c, request, stale_slot))
		return BALLOT_STALE_SLOTS;
	return n->out_up ? BALLOT_GRANTED : BALLOT_NO_LINK;
}

void
ballot_on_request(struct cluster *c, uint32_t node, const struct bus_head *request,
		  struct effects *out)
{
	uint16_t stale_slot = 0;
	if (c->nodes[node].primary == 0)
		restart_on_request(c, node);
	enum ballot ballot = ballot_decide(c, node, request, &stale_slot);
	if (ballot != BALLOT_GRANTED) {
		unsigned at = out->count;
		emit_trace(c, out, TRACE_BALLOT_REFUSED, node, ballot);
		if (out->count > at) { /* a long list takes no more traces */
			out->list[at].slot = stale_slot;
			out->list[at].epoch = ballot == BALLOT_STALE_SLOTS ? request->config_epoch
									   : request->current_epoch;
		}
		if (ballot == BALLOT_STALE_SLOTS && c->owner[stale_slot] != node)
			emit_update(c, out, node, c->owner[stale_slot]);
		return;
	}
	struct node *primary = &c->nodes[c->nodes[node].primary];
	spend(c, request->current_epoch);
	primary->voted_ms = c->now_ms;
	primary->voted_epoch = request->current_epoch;
	emit_vote(c, out, node, request->current_epoch);
	emit_trace(c, out, TRACE_VOTE, node, request->current_epoch);
}
