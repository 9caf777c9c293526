/* tests/sim/node/chaos/losses.c - looks for the sentence of the manual that allows a loss. */
#include "tests/sim/node/chaos/losses.h"

#include "proto/base/elapsed.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/promises.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/chaos/stops.h"
#include "tests/sim/node/excuses.h"

#define RETRANSMIT_US SECOND        /* the longest pause of a keeper */
#define NEWS_US       (2 * SECOND)  /* for a node to learn of its successor, and to save that */
#define SYNC_US       (2 * SECOND)  /* for a write to reach a replica, or a quick disk */
#define WRITEBACK_US  (30 * SECOND) /* for the kernel to write a file that nobody syncs */

struct loss {
	unsigned slot, node; /* that lacks the write */
	const struct write *write;
	struct move *move;
	struct copies copies;
};

static bool
has_had(unsigned nodes, unsigned kinds)
{
	return (nodes & faults_struck(kinds)) != 0;
}

/* ---- slots that move ---- */

/* While a slot is open, its key can be on both shards, or on the one that is not asked. A
 * stock source deletes its copy when it hears the claim. */
static bool
is_in_open_slot(const struct loss *l)
{
	unsigned elsewhere = (l->copies.holders | l->copies.ended) & ~facts[l->node].siblings;
	unsigned by_stock =
		l->copies.discarded & l->move->sources & plan.stock & ~facts[l->node].siblings;
	if (((l->copies.discarded | l->copies.ended) & facts[l->node].siblings) != 0)
		by_stock = 0; /* the write had arrived */
	return l->move->kind == MOVE_CLASSIC && reshard_was_disturbed(l->slot) &&
	       (elsewhere != 0 || HAS(l->move->dropped | by_stock, l->copies.owner));
}

/* ---- within a shard ---- */

/* This is the table "What each setting can lose". */
static bool
may_be_unsaved(const struct loss *l, unsigned node)
{
	if (has_had(BIT(node), FILE_FAULTS))
		return true;
	if (!HAS(plan.appending, node))
		return has_had(BIT(node), CRASHES);
	uint64_t got_us = l->copies.got_us[node];
	uint64_t synced_us = HAS(faults_struck_after(DISK_FAULTS | BIT(FREEZE), got_us), node)
				     ? NEVER
				     : got_us + SYNC_US + 8 * plan.sync_us[node];
	/* A process that has crashed syncs nothing, as with stock. The next one does. */
	if (HAS(faults_struck_during(CRASHES, got_us, synced_us) & ~l->copies.reloaded, node))
		synced_us = greater(synced_us, got_us + WRITEBACK_US);
	unsigned kinds = node != l->write->acked_by ? CRASHES
			 : plan_has(ALWAYS)         ? 0
						    : POWER_FAILURES;
	return HAS(faults_struck_during(kinds, got_us, synced_us), node);
}

/* Returns the siblings that had the write when the node lost it. One that had migrated to another
 * shard by then does not count, nor one whose file is from before the slot left and came back. */
static unsigned
survivors_of(const struct copies *c, unsigned node)
{
	unsigned siblings = facts[node].siblings;
	unsigned set = (c->holders | c->discarded) & siblings & ~c->outdated & ~BIT(node);
	FOR_EACH (other, set & c->discarded)
		if (c->discarded_us[other] < c->ended_us[node] &&
		    !HAS(siblings, facts[other].primary) &&
		    facts[other].primary != facts[node].primary)
			set &= ~BIT(other);
	return set;
}

/* The primary has restarted without the write, and has kept its role. */
static enum excuse
excuse_by_restart(const struct loss *l, unsigned node)
{
	if (!may_be_unsaved(l, node))
		return NO_EXCUSE;
	if (survivors_of(&l->copies, node) == 0)
		return UNSAVED_WRITE;
	return HAS(plan.stock, node) ? REPLICA_OVERWRITTEN : NO_EXCUSE;
}

static bool
keeper_could_send(const struct loss *l, const struct replica_link_facts *link)
{
	unsigned owner = l->copies.owner, both = BIT(owner) | BIT(l->node);
	unsigned obstacles = SILENCES | POWER_FAILURES | BIT(FORCED_FAILOVER);
	uint64_t got_us = l->copies.got_us[owner], down_us = link->down_us;
	uint64_t from_us = greater(got_us, link->up_us);
	unsigned kept = faults_struck_during(KEPT_CRASHES, from_us, down_us) &
			~faults_struck_during(CRASHES & ~KEPT_CRASHES, from_us, down_us);
	return link->primary == owner && down_us > got_us && HAS(kept, owner) &&
	       !HAS(faults_struck_during(ENDS, got_us, down_us), l->node) &&
	       (both & faults_struck_during(obstacles, got_us, down_us)) == 0 &&
	       (both & faults_struck_during(DELAYS, down_us - RETRANSMIT_US, down_us)) == 0;
}

/* The link led to a process that had restarted without the write, so its keeper lacked it too. */
static bool
follows_loss(const struct loss *l, const struct replica_link_facts *link)
{
	unsigned owner = l->copies.owner;
	return HAS(l->copies.ended, owner) && link->booted_us >= l->copies.ended_us[owner];
}

/* All nodes have lost power before they had to have saved this node's election. */
static bool
is_forgotten(unsigned winner, unsigned slot)
{
	uint64_t won_us = facts[winner].owned_us[slot];
	return !plan_has(SYNC_REPLICATION) && facts[winner].replaced != NOBODY &&
	       faults_struck_during(POWER_FAILURES, won_us, won_us + NEWS_US) == run.nodes;
}

/* The old primary was replaced for a freeze, after which it must answer nothing. */
static bool
is_fenced(unsigned old, unsigned winner, unsigned slot)
{
	uint64_t won_us = facts[winner].owned_us[slot];
	unsigned frozen =
		faults_struck_during(BIT(FREEZE), won_us, elapsed(plan.timeout_us, won_us));
	return facts[winner].replaced == old && facts[winner].won_by_timeout &&
	       HAS(frozen & ~plan.stock, old);
}

/* The write has never reached the winner. */
static enum excuse
excuse_by_lag(const struct loss *l)
{
	unsigned owner = l->copies.owner, both = BIT(owner) | BIT(l->node);
	const struct node_facts *winner = &facts[l->node];
	uint64_t got_us = l->copies.got_us[owner];
	if (is_fenced(owner, l->node, l->slot) && l->write->sent_us > winner->owned_us[l->slot] &&
	    facts[owner].replaced != l->node)
		return NO_EXCUSE;
	/* A stock primary does not wait for its shard after a restart. */
	bool has_missed_win = winner->owned_us[l->slot] <= got_us &&
			      (HAS(plan.stock, owner) || is_forgotten(l->node, l->slot));
	/* A replica that has never synced must not replace a primary that has served since. */
	if (winner->synced_with == NOBODY && winner->replaced == owner && !has_missed_win &&
	    !HAS(faults_struck_after(ENDS, got_us), owner) && has_had(BIT(owner), ENDS) &&
	    !has_had(both, BIT(FORCED_FAILOVER)) && !HAS(run.taken_over, l->node))
		return NO_EXCUSE;
	const struct replica_link_facts *link = &winner->earlier_link;
	if (winner->synced_with != owner || !keeper_could_send(l, link))
		link = &winner->link;
	if (keeper_could_send(l, link))
		return follows_loss(l, link) ? excuse_by_restart(l, owner) : NO_EXCUSE;
	/* After a fault, a replica can take some seconds to connect and to sync. */
	unsigned hindered = faults_struck_during(CRASHES | SILENCES | DELAYS | BIT(FORCED_FAILOVER),
						 0, got_us + SYNC_US);
	/* A sync does not count if the owner has been replaced and elected again since. */
	unsigned writer = l->write->acked_by;
	bool is_inherited =
		facts[owner].replaced == writer &&
		HAS(faults_struck_during(CRASHES, l->write->sent_us, got_us + SYNC_US), writer) &&
		facts[writer].synced_with != owner;
	bool has_synced =
		winner->synced_with == owner && !(is_inherited && winner->link.up_us < got_us);
	return (both & hindered) != 0 || !has_synced ? UNREPLICATED_WRITE : NO_EXCUSE;
}

/* Another shard has the slot now. The write must have been lost before it moved: to a successor
 * that lacked it, or in a restart. */
static enum excuse
excuse_before_move(const struct loss *l)
{
	const struct copies *c = &l->copies;
	FOR_EACH (heir, facts[c->owner].siblings & ~(c->holders | c->discarded | BIT(c->owner)))
		if (facts[heir].replaced != NOBODY &&
		    (!HAS(c->ended, heir) || may_be_unsaved(l, heir)))
			return UNREPLICATED_WRITE;
	return HAS(c->ended, c->owner) ? excuse_by_restart(l, c->owner) : NO_EXCUSE;
}

/* The node has joined the owner's shard in this round, and was entitled to replace it. */
static bool
is_new_heir(unsigned node, unsigned owner)
{
	return facts[node].replaced == owner &&
	       (facts[node].synced_with == owner || has_had(BIT(node), BIT(FORCED_FAILOVER)));
}

/* Another node has taken the place of the one that served the write. */
static enum excuse
excuse_by_failover(const struct loss *l)
{
	unsigned owner = l->copies.owner, both = BIT(owner) | BIT(l->node);
	uint64_t sent_us = l->write->sent_us;
	bool are_rivals = facts[l->node].replaced != NOBODY &&
			  facts[l->node].replaced == facts[owner].replaced;
	if (are_rivals && HAS(run.taken_over & ~l->copies.discarded & ~l->copies.ended, l->node))
		return UNREPLICATED_WRITE;
	if (are_rivals && !has_had(both, BIT(FORCED_FAILOVER)) &&
	    !HAS(faults_struck_after(ENDS | SILENCES, sent_us), owner))
		return NO_EXCUSE; /* two siblings have won */
	if (!has_had(BIT(owner), ENDS | SILENCES | BIT(FORCED_FAILOVER)))
		return NO_EXCUSE;
	if (!HAS(facts[owner].siblings, l->node) && !is_new_heir(l->node, owner))
		return excuse_before_move(l);
	if (HAS(l->copies.ended, l->node))
		return may_be_unsaved(l, l->node) ? UNSAVED_WRITE : NO_EXCUSE;
	return HAS(l->copies.discarded, l->node) ? excuse_by_restart(l, owner) : excuse_by_lag(l);
}

/* Returns the nodes that have the write, or have deleted it. The nodes of an emptied source can
 * join the target's shard, and were right to delete the copy that they had before the move. */
static unsigned
holders_and_deleters(const struct loss *l)
{
	const struct copies *c = &l->copies;
	return c->holders | (c->discarded & (~c->passed_on | facts[c->owner].siblings));
}

static enum excuse
excuse_for_loss(const struct loss *l)
{
	unsigned owner = l->copies.owner;
	if (is_in_open_slot(l))
		return OPEN_SLOT_LOSS;
	if (!plan_has(SYNC_REPLICATION))
		return owner == l->node && HAS(l->copies.ended, owner) ? excuse_by_restart(l, owner)
								       : excuse_by_failover(l);
	bool has_no_copy = (holders_and_deleters(l) & copies_members(owner)) == 0;
	bool may_lose =
		HAS(run.halted, owner) ||
		(plan.has_census && count_of(copies_members(owner) & stops_intact_nodes()) < 2);
	return has_no_copy && may_lose && may_be_unsaved(l, owner) ? NO_COPY_LEFT : NO_EXCUSE;
}

/* A primary answers reads until it learns of its successor, or finds itself in a minority. */
static enum excuse
excuse_for_two_owners(const struct loss *l)
{
	unsigned owner = l->copies.owner, both = BIT(owner) | BIT(l->node);
	uint64_t overlap_us = scheduler_now_us() - facts[owner].owned_us[l->slot];
	bool is_hindered = (both & faults_struck_after(SILENCES | ENDS | BIT(SLOW_DISK),
						       facts[owner].owned_us[l->slot])) != 0;
	/* The primaries of a lost zone are each other's majority until they reach the others. */
	bool was_in_zone = HAS(faults_struck(BIT(LOST_ZONE)) &
				       faults_struck_after(CUTS, scheduler_now_us() - NEWS_US -
									 plan.timeout_us),
			       l->node) &&
			   facts[l->node].epoch < facts[owner].epoch;
	if (!plan_has(SYNC_REPLICATION) && !is_fenced(l->node, owner, l->slot) &&
	    (was_in_zone || overlap_us < NEWS_US + (is_hindered ? 2 * plan.timeout_us : 0)))
		return STALE_PRIMARY;
	if (HAS(facts[owner].siblings, l->node) || !reshard_was_disturbed(l->slot))
		return NO_EXCUSE;
	return l->move->kind == MOVE_CLASSIC ? OPEN_SLOT_LOSS : NO_EXCUSE;
}

/* Only a replaced primary may answer stale reads without a fault that could lose writes. */
static enum excuse
limit_two_owners(const struct loss *l)
{
	enum excuse why = excuse_for_two_owners(l);
	bool is_replaced = why == STALE_PRIMARY && HAS(facts[l->copies.owner].siblings, l->node);
	return is_replaced ? why : promises_limit(why, l->slot);
}

/* The owner has got the slot and the write back from its files only, and has not served them. */
static bool
is_reloaded_source(const struct loss *l)
{
	const struct copies *c = &l->copies;
	uint64_t booted_us = run.hosts[c->owner].booted_us;
	return c->earlier_owner == l->node && HAS(c->ended & ~facts[c->owner].siblings, l->node) &&
	       c->got_us[c->owner] < c->got_us[l->node] && c->got_us[l->node] < booted_us &&
	       c->owner_us > booted_us && facts[c->owner].served_us[l->slot] < booted_us;
}

/* The owner has replaced a synchronous source after the target's claim. It has then given the slot
 * up without serving it. */
static bool
has_inherited_grant(const struct loss *l)
{
	const struct copies *c = &l->copies;
	const struct node_facts *f = &facts[c->owner];
	return plan_has(SYNC_REPLICATION) && l->move->kind != MOVE_CLASSIC &&
	       f->replaced == l->move->source && l->node == l->move->target &&
	       c->earlier_owner == l->node && c->got_us[l->node] < c->owner_us &&
	       f->served_us[l->slot] < c->owner_us && !HAS(f->owned, l->slot);
}

/* A node can have a slot and its keys without ever serving them. Without sync-replication, the
 * source of an atomic move may take them back from such a target. And a restarted source may
 * load keys that it had moved, and learn of the new owner before it serves. */
static unsigned
last_server(const struct loss *l)
{
	const struct move *m = l->move;
	unsigned owner = l->copies.owner;
	const struct node_facts *f = &facts[owner];
	if (HAS(m->sources, owner) && !f->has_served &&
	    f->served_us[l->slot] < f->owned_us[l->slot] && l->copies.earlier_owner == m->target &&
	    HAS(m->targets, l->node) &&
	    (f->owned_us[l->slot] > run.hosts[owner].booted_us ||
	     HAS(faults_struck_during(ENDS, facts[m->target].owned_us[l->slot],
				      f->owned_us[l->slot]),
		 owner)))
		return m->target;
	if (is_reloaded_source(l) || has_inherited_grant(l))
		return l->node;
	if (f->served_us[l->slot] >= l->copies.got_us[owner])
		return owner;
	uint64_t booted_us = run.hosts[owner].booted_us;
	unsigned earlier_sources =
		l->copies.got_us[m->target] < booted_us ? m->ends & ~m->targets : 0;
	bool was_reloaded = HAS((m->sources | earlier_sources) & l->copies.discarded, owner) &&
			    HAS(l->copies.ended, m->target) &&
			    l->copies.got_us[m->target] < l->copies.got_us[owner];
	if (m->kind == MOVE_CLASSIC)
		return was_reloaded && HAS(m->targets, l->node) ? m->target : owner;
	return !plan_has(SYNC_REPLICATION) && HAS(m->targets, owner) && HAS(m->sources, l->node)
		       ? m->source
		       : owner;
}

/* A winner is no second owner once its predecessor has outbid it. But if stock nodes would have
 * held no election, it must never have answered a client. */
static bool
win_is_void(const struct node_facts *winner, unsigned slot, unsigned node)
{
	if (winner->replaced != node || plan_has(SYNC_REPLICATION))
		return false;
	return winner->won_unlike_stock ? winner->served_us[slot] < winner->owned_us[slot]
					: facts[node].epoch > winner->epoch;
}

/* The node has replaced a target whose claim it never heard, and goes on with that import. */
static bool
continues_import(unsigned node, unsigned owner, unsigned slot)
{
	return !plan_has(SYNC_REPLICATION) && facts[node].replaced == owner &&
	       facts[owner].replaced != node && HAS(facts[node].open & ~facts[node].owned, slot);
}

/* The successor has taken the write under ASKING, and still has it. Its predecessor answers under
 * ASKING too, so neither owns the slot. */
static bool
is_stale_importer(const struct loss *l)
{
	const struct node_facts *heir = &facts[l->copies.owner], *old = &facts[l->node];
	return heir->replaced == l->node && old->epoch < heir->epoch &&
	       HAS(l->copies.holders, l->copies.owner) &&
	       HAS(heir->open & ~heir->owned & ~old->owned, l->slot);
}

/* Returns the primaries that have overridden their replicas' TAKEOVER without an election. The
 * replica of the node that has just answered may not know that yet. */
static unsigned
outbidders(unsigned node)
{
	unsigned set = run.outbidders;
	FOR_EACH (heir, run.taken_over & ~BIT(facts[node].replaced))
		if (facts[heir].replaced == node && facts[node].epoch > facts[heir].epoch)
			set |= BIT(node);
	return set;
}

/* Returns the end of the violation's text, by which known.c recognises a cause. */
static const char *
cause_of(const struct loss *l)
{
	unsigned owner = l->copies.owner, node = l->node;
	if ((outbidders(node) & (facts[node].siblings | facts[owner].siblings)) != 0)
		return "; it has outbid a TAKEOVER";
	if (owner == node && HAS(l->copies.ended, node) && has_had(BIT(node), BIT(NEW_ADDRESS)) &&
	    has_had(survivors_of(&l->copies, node), BIT(NEW_ADDRESS)))
		return "; it has not found its replica at a new address";
	if (l->move->kind != MOVE_CLASSIC && HAS(l->move->targets, owner) &&
	    HAS(l->move->sources, node) && facts[node].replaced == l->move->source &&
	    facts[node].owned_us[l->slot] > facts[owner].owned_us[l->slot] &&
	    !plan_has(SYNC_REPLICATION) &&
	    HAS(faults_struck_during(ENDS, facts[owner].owned_us[l->slot],
				     facts[owner].owned_us[l->slot]),
		node))
		return "; it has won back a slot whose job it missed";
	return "";
}

void
losses_judge(unsigned slot, unsigned write, unsigned node)
{
	struct write *w = &slots[slot].writes[write];
	struct loss l = {slot, node, w, &moves[slot], *copies_of(slot, write)};
	l.copies.owner = last_server(&l);
	const struct node_facts *owner = &facts[l.copies.owner];
	/* The owner was replaced, has synced, and has won again before any client asked. */
	if (l.copies.owner == node && HAS(l.copies.discarded, node) && owner->replaced != NOBODY &&
	    facts[owner->replaced].replaced == node && !HAS(l.copies.discarded, owner->replaced))
		l.node = owner->replaced;
	w->is_lost = win_is_void(owner, slot, node) || !HAS(owner->owned, slot) ||
		     owner->owned_us[slot] <= facts[node].owned_us[slot] ||
		     continues_import(node, l.copies.owner, slot) ||
		     (is_forgotten(l.copies.owner, slot) && HAS(owner->siblings, node) &&
		      !HAS(copies_running(), l.copies.owner));
	w->is_lost = w->is_lost && !is_stale_importer(&l);
	excuse(w->is_lost ? promises_limit(excuse_for_loss(&l), slot) : limit_two_owners(&l),
	       "%s: n%u serves slot %u without write %u, which n%u acknowledged at %.6f and n%u "
	       "served "
	       "last (held by %#x, ended with %#x, discarded by %#x)%s",
	       w->is_lost ? "lost write" : "two owners", node, slots[slot].number, write,
	       w->acked_by, (double)w->acked_us / SECOND, l.copies.owner, l.copies.holders,
	       l.copies.ended, l.copies.discarded, cause_of(&l));
}

void
losses_judge_stopped(unsigned slot)
{
	for (unsigned i = 0; i < slots[slot].write_count; i++) {
		const struct write *w = &slots[slot].writes[i];
		const struct copies *c = copies_of(slot, i);
		if (w->acked_us != 0 && !w->is_lost && c->holders == 0)
			losses_judge(slot, i,
				     copies_owner(slot) != NOBODY ? copies_owner(slot) : c->owner);
	}
}

void
losses_judge_garbage(unsigned slot, unsigned node)
{
	violate("wrong data: n%u has a torn, repeated or unknown write in slot %u", node,
		slots[slot].number);
	run.is_over = true;
}

void
losses_judge_keys(unsigned slot, unsigned node)
{
	enum excuse why = NO_EXCUSE;
	bool is_owner = HAS(facts[node].owned, slot);
	if (moves[slot].kind == MOVE_CLASSIC && reshard_was_disturbed(slot))
		why = OPEN_SLOT_LOSS;
	else if ((slots[slot].move_kinds & (is_owner ? BIT(MOVE_CLASSIC) : ~0u)) != 0 &&
		 (has_had(facts[node].siblings & ~plan.appending, CRASHES) ||
		  has_had(facts[node].siblings, BIT(OLD_FOLDER))))
		why = OLD_KEYS_LOADED;
	excuse(promises_limit(why, slot),
	       "wrong keys: n%u has too many or too few in slot %u, or has it open", node,
	       slots[slot].number);
	run.is_over = true;
}

void
losses_judge_replica(unsigned node)
{
	violate("wrong keys: n%u differs from its primary", node);
	run.is_over = true;
}
