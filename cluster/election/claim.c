/* cluster/election/claim.c - see claim.h. tests/model/election.pml has the rules without their
 * timeouts. */
#include "cluster/election/claim.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "proto/base/elapsed.h"

/* ---- the voter ---- */

/* A restart forgets for which shards we have voted, so any later vote then counts against it. */
void
claim_on_claim(struct cluster *c, const struct received *m, struct effects *)
{
	struct node *winner = &c->nodes[m->sender];
	uint64_t epoch = m->body.claim.epoch;
	uint32_t replaced = view_find(c, &m->body.claim.replaced);
	if (replaced == NODE_NONE || !node_votes(winner) || winner->config_epoch < epoch ||
	    (c->nodes[replaced].voted_epoch != epoch && c->live.last_vote_epoch > epoch))
		return;
	if (winner->accept_epoch != epoch)
		winner->accept_after = persist_covers(c);
	winner->accept_epoch = epoch;
	c->claim.owes_accept = true;
}

static void
send_accepts(struct cluster *c, struct effects *out)
{
	c->claim.owes_accept = false;
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (!n->in_use || n->accept_epoch == 0 || !n->out_up)
			continue;
		struct module_msg accept = {MODULE_ACCEPT, .claim.epoch = n->accept_epoch};
		if (c->durable_number >= n->accept_after && emit_module(c, out, i, &accept))
			n->accept_epoch = 0;
		else
			c->claim.owes_accept = true;
	}
}

/* ---- the winner ---- */

void
claim_on_accept(struct cluster *c, const struct received *m, struct effects *)
{
	struct own_claim *claim = &c->claim;
	if (m->body.claim.epoch == claim->epoch && node_votes(&c->nodes[m->sender]) &&
	    !voter_set_has(&claim->accepted, m->sender))
		voter_set_add(&claim->accepted, m->sender);
}

/* With sync-replication the siblings have consented already. */
void
claim_begin(struct cluster *c, uint64_t epoch, bool primary_has_ended)
{
	c->claim = (struct own_claim){
		.epoch = c->config.quick_election && !c->consent.on ? epoch : 0,
		.replaced = c->nodes[0].primary,
		.was_failed = node_has(&c->nodes[c->nodes[0].primary], NODE_FAIL),
		.is_early = primary_has_ended,
		.owes_fail = primary_has_ended};
	if (primary_has_ended)
		c->claim.late_ms =
			c->quick.until_ms + elapsed(QUICK_WINDOW_MS, c->config.node_timeout_ms);
	else if (c->election.cause == FAILOVER_RESTART_HANDOVER)
		c->claim.late_ms = c->now_ms + c->config.node_timeout_ms;
}

/* It has won too, and has no second phase to hold its replies. If it is behind us, either choice
 * loses writes. */
static bool
serves_already(const struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	return sender != c->claim.replaced && view_same_shard(c, 0, sender) &&
	       c->nodes[sender].kind != PEER_QUICK && node_id_is_nobody(&head->replica_of) &&
	       head->state_ok && head->offset >= c->facts->offset &&
	       head->config_epoch > c->durable.config_epoch &&
	       !epoch_is_delayed(c, sender, head->config_epoch) &&
	       memcmp(&head->slots, &c->nodes[0].slots, sizeof(head->slots)) == 0;
}

/* With our old epoch we lose the slots to the sender, and follow it. */
void
claim_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head, struct effects *out)
{
	if (c->claim.epoch != 0 && node_votes(&c->nodes[0]) && !persist_role_is_durable(c) &&
	    serves_already(c, sender, head))
		persist_retract_epoch(c, out);
}

static bool
has_answered(const struct cluster *c, const struct node *n)
{
	return c->claim.saved_ms != 0 && n->acked_ms >= c->claim.saved_ms;
}

/* Pings the voters that have not answered since our claim. Returns whether the replaced node cannot
 * find a quorum among them. At last a majority with ourselves will do, as for any primary. */
static bool
poll_voters(struct cluster *c, struct effects *out)
{
	uint32_t unaware = 0, quorum = view_quorum(c);
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !node_votes(n) || has_answered(c, n))
			continue;
		unaware++;
		if (n->ping_sent_ms == 0 && emit_has_room(c, out, 1))
			emit_may_be_lost(emit_ping(c, out, i, true));
	}
	return unaware == 0 || unaware + 1 < quorum ||
	       (c->health.ok && c->voter_count - unaware >= quorum &&
		c->now_ms >= c->claim.saved_ms + election_timeout_ms(c));
}

/* After a late answer we may have been outbid already, and the UPDATE comes on another link. */
static bool
is_heard(struct cluster *c, struct effects *out)
{
	struct own_claim *claim = &c->claim;
	if (claim->late_ms == 0 || !view_has(c, claim->replaced) ||
	    c->nodes[claim->replaced].primary == 0)
		return true;
	if (claim->heard_ms == 0 && claim->saved_ms != 0 && poll_voters(c, out))
		claim->heard_ms = c->now_ms;
	return claim->heard_ms != 0 && (claim->heard_ms < claim->late_ms ||
					c->now_ms >= claim->heard_ms + health_rejoin_ms(c));
}

/* A sibling needs a cause too, and a stock one has none but FAIL. One of ours that has answered a
 * PING after our claim follows us unless it still stands, so we need not wait for its disk. */
static bool
could_win(const struct cluster *c, const struct node *n)
{
	const struct own_claim *claim = &c->claim;
	bool has_ended = claim->is_early || c->nodes[claim->replaced].crash.at_ms != 0;
	if (n->kind == PEER_QUICK && !n->stands && has_answered(c, n))
		return false;
	return n->in_use && n->primary == claim->replaced && n->crash.at_ms == 0 &&
	       !node_has(n, NODE_NOFAILOVER | NODE_FAIL) &&
	       (claim->was_failed || (n->kind == PEER_QUICK && has_ended));
}

/* A sibling that answers will either follow us or show its own claim. One that has asked for a
 * later epoch may have won it, so it is waited for until it fails. */
static bool
is_contested(const struct cluster *c)
{
	const struct own_claim *claim = &c->claim;
	uint64_t saved_ms = claim->saved_ms != 0 ? claim->saved_ms : c->now_ms, heard_ms = 0;
	uint32_t voters = 0;
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++) {
		uint64_t at_ms = n->asked_epoch > claim->epoch ? c->now_ms : n->acked_ms;
		voters += n->in_use && node_votes(n) && n->kind == PEER_QUICK;
		if (could_win(c, n))
			heard_ms = greater(heard_ms, greater(at_ms, saved_ms));
	}
	uint64_t wait_ms = voters >= view_quorum(c) ? CLAIM_VOTERS_MS : CLAIM_SIBLING_MS;
	return heard_ms != 0 && claim->accepted.count < view_quorum(c) &&
	       c->now_ms < heard_ms + wait_ms + failure_stalled_ms(c, heard_ms) &&
	       c->now_ms < saved_ms + election_timeout_ms(c);
}

bool
claim_has_rival(const struct cluster *c)
{
	return c->claim.epoch != 0 && node_votes(&c->nodes[0]) && is_contested(c);
}

static void
ask(struct cluster *c, struct effects *out)
{
	struct own_claim *claim = &c->claim;
	struct module_msg question = {MODULE_CLAIM,
				      .claim = {claim->epoch, c->nodes[claim->replaced].id}};
	emit_may_be_lost(emit_module_to_voters(c, out, &question));
	for (uint32_t i = 1; i < c->high; i++)
		if (could_win(c, &c->nodes[i]) && emit_has_room(c, out, 1))
			emit_may_be_lost(emit_ping(c, out, i, true));
	claim->again_at_ms = c->now_ms + sooner(CLAIM_AGAIN_MS + c->now_ms - claim->saved_ms,
						CLAIM_SIBLING_MS / 4);
}

void
claim_declare(struct cluster *c, struct effects *out)
{
	uint32_t node = c->claim.replaced;
	if (!c->claim.owes_fail || !persist_role_is_durable(c))
		return;
	c->claim.owes_fail = false;
	if (node_is_primary(&c->nodes[0]) && view_has(c, node) &&
	    node_is_primary(&c->nodes[node]) && c->nodes[node].slot_count == 0 &&
	    view_same_shard(c, node, 0))
		failure_declare(c, node, out);
}

void
claim_run(struct cluster *c, struct effects *out)
{
	struct own_claim *claim = &c->claim;
	if (claim->owes_accept)
		send_accepts(c, out);
	if (claim->epoch == 0)
		return;
	bool leads = node_votes(&c->nodes[0]), is_saved = persist_role_is_durable(c);
	if (leads && is_saved && claim->saved_ms == 0) {
		claim->saved_ms = c->now_ms;
		if (claim->late_ms != 0)
			emit_may_be_lost(emit_ping_voters(c, out));
	}
	bool has_rival = claim_has_rival(c);
	if (!has_rival)
		claim->again_at_ms = 0;
	else if (is_saved && c->now_ms >= claim->again_at_ms)
		ask(c, out);
	if ((leads && !is_heard(c, out)) || has_rival)
		c->detector.acknowledges_until_ms = 1;
	else if (is_saved) /* until then the old primary may still crash */
		claim->epoch = 0;
}

uint64_t
claim_next_at(const struct cluster *c)
{
	return c->claim.again_at_ms != 0 ? c->claim.again_at_ms : UINT64_MAX;
}
