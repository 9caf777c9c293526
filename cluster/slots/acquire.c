/* cluster/slots/acquire.c - checks a request in every step until its epoch is there, because the
 * owner or our role may change while other nodes are asked. */
#include "cluster/slots/acquire.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "cluster/slots/succession.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

#define MEMBERS_MS    10    /* the voters are asked if our shard has not answered in this time */
#define VOTER_ROUNDS  2     /* an UPDATE comes on another link than the first PONG */
#define BACK_EPOCHS   16    /* so many for each voter, whose elections skip epochs */
#define SPREAD_EPOCHS 4     /* a repeated claim draws one of so many */
#define WRITEBACK_MS  60000 /* for the unsynced steps of a reshard to reach the source's disk */

/* The shards of concurrent handovers would take equal epochs, and each collision lets a source win
 * its slots back on the bus. They could go on in step for ever. */
static uint64_t
epochs_to_skip(struct cluster *c)
{
	uint64_t last_ms = c->acquire.asked_ms;
	bool is_repeated = last_ms != 0 && elapsed(last_ms, c->now_ms) < c->config.node_timeout_ms;
	return is_repeated ? prng_below(&c->prng, SPREAD_EPOCHS) : 0;
}

void
acquire_begin(struct cluster *c, const struct acquire_request *request)
{
	ASSERT(c->acquire.state == ACQUIRE_NONE || acquire_is_over(c->acquire.state));
	epoch_raise_current(c, request->source_epoch);
	uint64_t skip = request->kind == ACQUIRE_PREPARED ? epochs_to_skip(c) : 0;
	epoch_raise_current(c, c->live.current_epoch + skip);
	c->acquire = (struct acquire){ACQUIRE_WAITING,
				      c->live.current_epoch,
				      *request,
				      .drawn_epoch = skip > 0 ? c->live.current_epoch : 0,
				      .asked_ms = c->now_ms,
				      .revocable_end = c->acquire.revocable_end,
				      .revocable_by = c->acquire.revocable_by};
}

static bool
may_take_from(const struct cluster *c, uint32_t owner, uint32_t source)
{
	enum acquire_kind kind = c->acquire.request.kind;
	if (kind != ACQUIRE_GRANTED && (owner == NODE_NONE || view_same_shard(c, 0, owner)))
		return true;
	if (owner == NODE_NONE || source == NODE_NONE)
		return false;
	if (kind == ACQUIRE_BACK) /* only from a node that the target has replaced */
		return owner != source && view_same_shard(c, owner, source);
	return owner == source || (c->acquire.request.until_ms == UINT64_MAX &&
				   (owner == 0 || view_same_shard(c, owner, source)));
}

/* A replaced primary stays one while it has a slot that its successor does not claim. */
static uint32_t
find_successor(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && node_votes(n) && n->config_epoch > c->nodes[0].config_epoch &&
		    view_same_shard(c, 0, i) && !c->consent.on && !node_has(n, NODE_FAIL) &&
		    n->slot_count >= c->nodes[0].slot_count)
			return i;
	}
	return NODE_NONE;
}

static enum acquire_state
judge(const struct cluster *c)
{
	const struct acquire_request *request = &c->acquire.request;
	uint32_t source = view_find(c, &request->source), refused = 0, gained = 0;
	if (!node_is_primary(&c->nodes[0]) || find_successor(c) != NODE_NONE)
		return ACQUIRE_NOT_A_PRIMARY;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (!slot_bitmap_has(&request->slots, slot))
			continue;
		bool may = may_take_from(c, c->owner[slot], source);
		refused += !may;
		gained += may && c->owner[slot] != 0;
	}
	if (refused > 0 && (request->kind != ACQUIRE_PREPARED || gained == 0))
		return ACQUIRE_OTHER_OWNER;
	return c->now_ms > request->until_ms ? ACQUIRE_TOO_LATE : ACQUIRE_WAITING;
}

/* Pings the voters, or the other nodes of our shard. Returns how many have yet to answer. */
static uint32_t
ask_round(struct cluster *c, bool voters, struct effects *out)
{
	uint32_t silent = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !(voters ? node_votes(n) : view_same_shard(c, 0, i)) ||
		    (n->acked_ms >= c->acquire.asked_ms && !n->stands))
			continue;
		silent++;
		if (n->ping_sent_ms == 0 && n->acked_ms < c->now_ms && emit_has_room(c, out, 1))
			emit_may_be_lost(emit_ping(c, out, i, true));
	}
	return silent;
}

uint64_t
acquire_back_epochs(const struct cluster *c)
{
	return (uint64_t)BACK_EPOCHS * (c->voter_count + 1);
}

/* See rule "No epoch over a TAKEOVER". */
static bool
keeps_epoch(const struct cluster *c)
{
	if (!c->acquire.request.is_inherited || !succession_lacks_replica(c, true))
		return false;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(&c->acquire.request.slots, slot) && c->owner[slot] != 0)
			return false;
	return true;
}

static bool
awaits_replica(const struct cluster *c)
{
	const struct acquire_request *request = &c->acquire.request;
	return request->is_inherited &&
	       succession_lacks_replica(c, request->until_ms != UINT64_MAX) && !keeps_epoch(c);
}

/* The PINGs spread the skip before we use it, so that a successor could still outbid us. See rule
 * "Taking slots back". */
static bool
has_skipped_epochs(struct cluster *c)
{
	uint64_t least = c->acquire.known_epoch + acquire_back_epochs(c);
	if (c->acquire.request.kind != ACQUIRE_BACK || keeps_epoch(c))
		return c->durable.current_epoch >= c->acquire.drawn_epoch;
	epoch_raise_current(c, least);
	return c->durable.current_epoch >= least;
}

/* Returns how many silent voters could declare us failed. For those that have heard the claim, the
 * target may have gained a vote, or we may have lost ours. Half of the voters are then enough. */
static uint32_t
silent_quorum(const struct cluster *c)
{
	const struct acquire_request *request = &c->acquire.request;
	bool moves_vote = request->target_is_empty ||
			  memcmp(&request->slots, &c->nodes[0].slots, sizeof(request->slots)) == 0;
	return request->kind == ACQUIRE_BACK && moves_vote ? (c->voter_count + 1) / 2
							   : view_quorum(c);
}

/* Answers that have waited for us during a stall prove nothing. See rules "Check for a successor"
 * and "Taking slots back". */
static bool
is_still_primary(struct cluster *c, struct effects *out)
{
	struct acquire *t = &c->acquire;
	if (t->request.kind == ACQUIRE_GRANTED)
		return true;
	if (!term_may_take_epoch(c))
		return false;
	if (c->consent.on && t->request.kind == ACQUIRE_PREPARED)
		return true;
	if (!has_skipped_epochs(c) || c->last_stall_ms > t->asked_ms) {
		t->asked_ms = c->now_ms + (t->drawn_epoch != 0); /* a PING of this ms may lack it */
		t->rounds = 0;
	}
	if (ask_round(c, false, out) == 0 && t->request.kind == ACQUIRE_PREPARED)
		return true;
	if (c->now_ms < t->asked_ms + CLUSTER_TICK_MS)
		c->tick_at_ms = sooner(c->tick_at_ms, c->now_ms + MEMBERS_MS);
	if (c->now_ms < t->asked_ms + MEMBERS_MS || ask_round(c, true, out) >= silent_quorum(c))
		return false;
	t->asked_ms = c->now_ms;
	return ++t->rounds >= VOTER_ROUNDS;
}

/* The source's new epoch would also win back a reshard that it has forgotten. See rule
 * "Revocable claim". */
static bool
is_revocable(const struct cluster *c)
{
	const struct acquire_request *request = &c->acquire.request;
	return request->kind == ACQUIRE_PREPARED && request->until_ms != UINT64_MAX &&
	       (c->slot_flags.imported_ms == 0 ||
		c->now_ms - c->slot_flags.imported_ms > WRITEBACK_MS);
}

static void
claim(struct cluster *c, struct effects *out)
{
	uint32_t source = view_find(c, &c->acquire.request.source);
	if ((c->nodes[0].config_epoch <= c->acquire.known_epoch || !epoch_is_greatest(c)) &&
	    !keeps_epoch(c))
		epoch_take(c, 0, out);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (!slot_bitmap_has(&c->acquire.request.slots, slot) ||
		    !may_take_from(c, c->owner[slot], source))
			continue;
		slots_assign(c, (uint16_t)slot, 0, out);
		if (is_revocable(c)) {
			c->acquire.revocable_end = slot + 1;
			c->acquire.revocable_by = c->acquire.request.source;
		}
	}
	c->broadcast = PONG_TO_ALL;
	c->health_wanted = true;
	c->acquire.state = ACQUIRE_SAVING;
}

static bool
is_claimed(const struct cluster *c, unsigned slot)
{
	return slot_bitmap_has(&c->acquire.request.slots, slot) && c->owner[slot] == 0;
}

static bool
is_saved(const struct cluster *c)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (is_claimed(c, slot) && !slots_served_here(c, (uint16_t)slot))
			return false;
	return !node_is_primary(&c->nodes[0]) ||
	       c->durable.config_epoch >=
		       sooner(c->nodes[0].config_epoch, c->acquire.known_epoch + 1);
}

/* Returns the node that has replaced the source of a revocable grant during our claim, or
 * NODE_NONE. See rule "Deadline of a claim". */
static uint32_t
find_new_source(const struct cluster *c)
{
	const struct acquire *t = &c->acquire;
	uint32_t source = view_find(c, &t->request.source);
	if (t->request.kind != ACQUIRE_PREPARED || t->request.until_ms == UINT64_MAX ||
	    source == NODE_NONE)
		return NODE_NONE;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && i != source && node_is_primary(n) &&
		    n->promoted_ms >= t->asked_ms && view_same_shard(c, i, source))
			return i;
	}
	return NODE_NONE;
}

/* The save has ended in this step, so no frame and no slot table has shown the claim yet. It
 * may be all that kept us from following a successor. */
static void
withdraw(struct cluster *c, struct effects *out)
{
	uint32_t source = find_new_source(c);
	if (source == NODE_NONE)
		source = view_find(c, &c->acquire.request.source);
	if (source != NODE_NONE && !node_is_primary(&c->nodes[source]))
		source = NODE_NONE;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (!is_claimed(c, slot))
			continue;
		slots_assign(c, (uint16_t)slot, source, out);
		slot_bitmap_set(&c->durable.slots, slot, false);
	}
	c->health_wanted = true;
	uint32_t successor = find_successor(c);
	if (successor == NODE_NONE || !node_is_primary(&c->nodes[0]) || node_votes(&c->nodes[0]))
		return;
	emit_trace(c, out, TRACE_DEMOTED, successor, 0);
	role_follow(c, successor, out);
}

void
acquire_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		struct effects *out)
{
	if ((head->message_flags & BUS_REVOCABLE) == 0 || !node_id_is_nobody(&head->replica_of) ||
	    head->config_epoch < c->nodes[0].config_epoch || !term_may_take_epoch(c) ||
	    !c->nodes[sender].is_unheard || succession_is_suspected(c))
		return;
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++) {
		if (slot_bitmap_has(&head->slots, slot) && slots_served_unaware(c, slot, sender)) {
			/* The sender may be taking the next epoch, to settle a collision. */
			epoch_take(c, 1, out);
			return;
		}
	}
}

/* We serve the slots without the source's agreement if it has failed. See rule
 * "Revocable claim". */
static bool
is_final(const struct cluster *c)
{
	uint32_t source = view_find(c, &c->acquire.revocable_by);
	if (source == NODE_NONE) /* we have restarted */
		return c->health.ok;
	return node_has(&c->nodes[source], NODE_FAIL) || !node_is_primary(&c->nodes[source]) ||
	       !slots_is_handed_over(c, (c->acquire.revocable_end - 1) % SLOT_COUNT);
}

/* A source's successor does not outbid a claim that a restart brings back. So our caller must keep
 * the keys until the withdrawal is on disk too. */
static void
await_save(struct cluster *c, struct effects *out)
{
	struct acquire *t = &c->acquire;
	if (t->withdrawal_number != 0) {
		if (c->durable_number >= t->withdrawal_number)
			t->state = ACQUIRE_TOO_LATE;
		return;
	}
	if (!is_saved(c))
		return;
	if (find_new_source(c) != NODE_NONE) {
		withdraw(c, out);
		persist_want(c);
		t->withdrawal_number = persist_number(c);
	} else if (c->now_ms > t->request.until_ms) {
		t->state = ACQUIRE_TOO_LATE;
		withdraw(c, out);
	} else {
		t->state = ACQUIRE_TAKEN;
	}
}

void
acquire_run(struct cluster *c, struct effects *out)
{
	struct acquire *t = &c->acquire;
	if (t->revocable_end != 0 && is_final(c)) {
		t->revocable_end = 0;
		persist_want(c);
	}
	if (t->state == ACQUIRE_SAVING)
		await_save(c, out);
	if (t->state != ACQUIRE_WAITING)
		return;
	t->state = judge(c);
	/* During a manual failover our replica is about to claim the slots that it knows of. */
	if (t->state == ACQUIRE_WAITING && c->manual.state == MANUAL_IDLE && c->facts->data_alive &&
	    !succession_is_suspected(c) && !awaits_replica(c) && is_still_primary(c, out))
		claim(c, out);
}
