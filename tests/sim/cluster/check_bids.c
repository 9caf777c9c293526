/* tests/sim/cluster/check_bids.c - K7: a replica starts an election only for a primary that has
 * failed, and the winner lacks no write that Redis would have kept (RULES.md
 * "Who may ask for votes" and "Age of the data"). Redis starts no election with data that is too
 * old or not of this primary, and a manual failover loses nothing. With
 * cluster-replica-validity-factor 0 Redis accepts data of any age, and so must we.
 */
#include "cluster/core/persist.h"
#include "cluster/election/election.h"
#include "tests/sim/cluster/check.h"

#define SECOND_MS 1000 /* Redis counts in seconds (RULES.md "Age of the data") */

/* The last election that a host started. lost: bytes of writes that are lost if it wins. */
struct bid {
	uint64_t epoch, lost, age_ms, primary_epoch;
	uint32_t primary;
	struct slot_bitmap slots;
	enum exemption exemption; /* of that loss */
	bool quick, won, has_served;
};

struct bidder {
	struct bid bid;
	uint32_t served; /* the last history in which this host took writes, in any of its lives */
};

/* True: Redis would start an election with data of this age, too. */
static bool
stock_bids(const struct world *w, const struct host *h)
{
	uint64_t timeout_ms = h->config.node_timeout_ms, factor = h->config.replica_validity_factor;
	return factor == 0 || repl_age_ms(w, h) <= timeout_ms +
							   h->config.repl_ping_period_s * 1000ull +
							   timeout_ms * factor + SECOND_MS;
}

/* True: a manual failover without FORCE, for which the primary has paused its writes. */
static bool
is_awaited(const struct world *w, const struct host *h, const struct host *primary)
{
	return h->cluster->manual.offset_known && host_running(primary) &&
	       host_now_ms(w, primary) < primary->repl.pause_until_ms;
}

/* True: h has more than the file of its restarted primary, and all of it is of the history that the
 * primary served last, or of the one that it took over then, whose last writes it may have missed.
 * What only the file has was given up before. */
static bool
is_more_current(const struct world *w, const struct host *h, const struct host *primary,
		uint32_t served)
{
	const struct histories *all = &w->histories;
	struct copy led = {served, UINT64_MAX};
	return history_lacks(all, h->repl.copy, led) <
		       history_lacks(all, primary->repl.copy, led) &&
	       (history_lacks(all, led, h->repl.copy) == 0 ||
		h->repl.copy.history == all->list[served].before);
}

static enum exemption
exemption_of(const struct bidder *bidders, const struct world *w, const struct host *h,
	     const struct host *primary)
{
	const struct cluster *c = h->cluster;
	if (c->manual.state == MANUAL_CAN_START)
		return is_awaited(w, h, primary) ? EXEMPT_NONE : EXEMPT_FORCED_FAILOVER;
	if (stock_bids(w, h))
		return EXEMPT_ASYNCHRONOUS_LOSS;
	if (!c->nodes[c->nodes[0].primary].yields)
		return EXEMPT_NONE;
	/* It gave up the writes of such a file when it left their shard. */
	bool has_foreign_file = primary->cluster->restart.state == RESTART_YIELDING &&
				primary->repl.loaded_shard != primary->repl.shard;
	if (has_foreign_file || is_more_current(w, h, primary, bidders[primary->index].served))
		return EXEMPT_ABANDONED_FILE;
	return EXEMPT_NONE;
}

static void
on_bid(struct bidder *bidders, struct world *w, const struct host *h, uint64_t epoch)
{
	struct bid *bid = &bidders[h->index].bid;
	const struct cluster *c = h->cluster;
	bool manual = c->manual.state == MANUAL_CAN_START;
	uint32_t of = c->nodes[0].primary;
	*bid = (struct bid){.epoch = epoch, .age_ms = repl_age_ms(w, h), .primary = HOST_NONE};
	if (!manual && !c->quick.stands && /* K14 checks its evidence */
	    (of == NODE_NONE || (c->nodes[of].flags & NODE_FAIL) == 0))
		world_violate(w, VIOLATION_SAFETY, "K7: n%u bids though its primary has not failed",
			      h->index + 1);
	if (of != NODE_NONE)
		bid->primary = world_find(w, &c->nodes[of].id);
	if (bid->primary == HOST_NONE)
		return;
	const struct host *primary = &w->hosts[bid->primary];
	bid->lost = history_lacks(&w->histories, h->repl.copy, primary->repl.copy);
	bid->exemption = exemption_of(bidders, w, h, primary);
	bid->slots = c->nodes[of].slots;
	bid->primary_epoch = c->nodes[of].config_epoch;
	bid->quick = !manual && c->quick.stands;
}

/* A winner leaves the slots that it did not know of, and a sibling may take those. */
static bool
share_a_slot(const struct bid *a, const struct bid *b)
{
	uint8_t shared = 0;
	for (unsigned i = 0; i < SLOT_BITMAP_SIZE; i++)
		shared |= a->slots.bytes[i] & b->slots.bytes[i];
	return shared != 0;
}

/* Of two siblings that have replaced the same primary, the one with the lower epoch loses what it
 * has acknowledged. After a FAIL, Redis allows that too. */
static void
check_rivals(const struct bidder *bidders, struct world *w, const struct bid *bid)
{
	for (uint32_t i = 0; i < w->host_count; i++) {
		const struct bid *other = &bidders[i].bid;
		if (other == bid || !other->won || other->primary != bid->primary ||
		    other->primary_epoch != bid->primary_epoch || !w->hosts[i].alive ||
		    !node_votes(&w->hosts[i].cluster->nodes[0]) || !share_a_slot(bid, other) ||
		    !(other->epoch < bid->epoch ? other : bid)->has_served)
			continue;
		if (!exempt(w, bid->quick || other->quick ? EXEMPT_NONE : EXEMPT_ASYNCHRONOUS_LOSS))
			world_violate(w, VIOLATION_SAFETY,
				      "K7: n%u and a sibling have both replaced n%u, and the loser "
				      "has served",
				      i + 1, bid->primary + 1);
	}
}

static void
on_refusal(struct world *w, const struct host *h, enum election_refusal refusal)
{
	const struct replication *r = &h->repl;
	if (h->config.replica_validity_factor == 0 && r->copy.history != HISTORY_NONE &&
	    r->copy_shard == r->shard && persist_role_is_durable(h->cluster) &&
	    (refusal == ELECTION_NEVER_SYNCED || refusal == ELECTION_DATA_TOO_OLD))
		world_violate(w, VIOLATION_SAFETY,
			      "K7: n%u does not bid, though it has data and any age is good enough",
			      h->index + 1);
}

static void
on_trace(void *state, struct world *w, const struct host *h, const struct effect *effect)
{
	struct bid *bid = &((struct bidder *)state)[h->index].bid;
	if (effect->trace == TRACE_ELECTION_ASKING)
		on_bid(state, w, h, effect->number);
	if (effect->trace == TRACE_ELECTION_REFUSED)
		on_refusal(w, h, (enum election_refusal)effect->number);
	if (effect->trace != TRACE_WON || bid->epoch != effect->number)
		return;
	check_rivals(state, w, bid);
	bid->won = true;
	if (bid->lost == 0 || exempt(w, bid->exemption))
		return;
	world_violate(w, VIOLATION_SAFETY,
		      "K7: n%u takes over without %llu bytes of writes that n%u had acknowledged: "
		      "its copy is %s",
		      h->index + 1, (unsigned long long)bid->lost, bid->primary + 1,
		      bid->age_ms == UINT64_MAX ? "not of that primary" : "too old");
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	struct bid *bid = &((struct bidder *)state)[h->index].bid;
	if (bid->won && !bid->has_served && host_acknowledges(w, h)) {
		bid->has_served = true;
		check_rivals(state, w, bid);
	}
	if (h->repl.primary == HOST_NONE && h->cluster->health.ok)
		((struct bidder *)state)[h->index].served = h->repl.copy.history;
}

const struct checker check_bids = {.name = "bids",
				   .host_size = sizeof(struct bidder),
				   .trace = on_trace,
				   .stepped = on_stepped};
