/* tests/unit/cluster/view_check.c - recounts from scratch what the view keeps up to date. */
#include "tests/unit/cluster/view_check.h"

#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/election/election.h"
#include "proto/base/assert.h"

static void
check_slots(const struct cluster *c)
{
	const struct slot_bitmap served = slots_all_served_here(c);
	uint32_t owned = 0, marked = 0, imports = 0;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		uint32_t owner = c->owner[slot];
		ASSERT(owner == NODE_NONE || view_has(c, owner));
		/* owner[] and the bitmaps agree. */
		ASSERT(owner == NODE_NONE || slot_bitmap_has(&c->nodes[owner].slots, slot));
		ASSERT(c->migrating_to[slot] == NODE_NONE || view_has(c, c->migrating_to[slot]));
		ASSERT(c->importing_from[slot] == NODE_NONE ||
		       view_has(c, c->importing_from[slot]));
		bool is_imported = c->importing_from[slot] != NODE_NONE;
		bool is_marked = is_imported || c->migrating_to[slot] != NODE_NONE;
		ASSERT(is_marked == slot_bitmap_has(&c->marked, slot));
		ASSERT(slot_bitmap_has(&served, slot) ==
		       (owner == 0 && slots_served_here(c, (uint16_t)slot)));
		owned += owner != NODE_NONE;
		marked += is_marked;
		imports += is_imported;
	}
	ASSERT(owned == c->owned_count && marked == c->marked_count && imports == c->import_count);
}

static uint32_t
count_bits(const struct slot_bitmap *map)
{
	uint32_t count = 0;
	for (unsigned i = 0; i < SLOT_BITMAP_SIZE; i++)
		count += (uint32_t)__builtin_popcount(map->bytes[i]);
	return count;
}

static void
check_node(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	ASSERT(view_find(c, &n->id) == node);
	ASSERT(n->slot_count ==
	       count_bits(&n->slots)); /* with owned_count: no bit without owner[] */
	ASSERT(!(node_is_primary(n) && node_is_replica(n)));
	ASSERT(node_is_replica(n) || n->primary == NODE_NONE); /* only a replica has a primary */
	ASSERT(node_is_primary(n) || n->slot_count == 0);      /* only a primary owns slots */
	ASSERT(n->primary == NODE_NONE || (view_has(c, n->primary) && n->primary != node));
	ASSERT(n->config_epoch <= c->live.current_epoch); /* no epoch exceeds the current one */
	ASSERT(!(node_has(n, NODE_PFAIL) && node_has(n, NODE_FAIL)));
	ASSERT(node_has(n, NODE_MYSELF) == (node == 0)); /* we are always the first node */
	ASSERT(n->out == 0 || view_by_link(c, n->out) == node);
	ASSERT(n->in == 0 || view_by_link(c, n->in) == node); /* a link belongs to one node */
	ASSERT((n->out & 1) == 0 && (n->in == 0 || (n->in & 1) == 1));
	ASSERT(n->out != 0 || !n->out_up);
}

static void
check_nodes(const struct cluster *c)
{
	uint32_t count = 0, pfail = 0, voters = 0, slots = 0;
	ASSERT(c->nodes[0].in_use && c->high <= c->nodes_max);
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use)
			continue;
		check_node(c, i);
		count++;
		pfail += node_has(n, NODE_PFAIL);
		voters += node_votes(n);
		slots += n->slot_count;
	}
	ASSERT(count == c->node_count && pfail == c->pfail_count && voters == c->voter_count);
	ASSERT(slots == c->owned_count);
	ASSERT(!node_has(&c->nodes[0], NODE_PFAIL | NODE_FAIL | NODE_HANDSHAKE));
}

static void
check_reports(const struct cluster *c)
{
	uint32_t counts[CLUSTER_NODES_MAX];
	memset(counts, 0, c->high * sizeof(*counts));
	for (uint32_t reporter = 0; reporter < c->high; reporter++) {
		for (uint32_t i = 0; i < c->high; i++) {
			if (*view_report(c, i, reporter) == 0)
				continue;
			ASSERT(view_has(c, i) && view_has(c, reporter) && reporter != i);
			counts[i]++;
		}
	}
	for (uint32_t i = 0; i < c->high; i++)
		ASSERT(!c->nodes[i].in_use || counts[i] == c->nodes[i].report_count);
}

static void
check_election(const struct cluster *c)
{
	const struct election *e = &c->election;
	ASSERT((e->state == ELECTION_ASKING) == (e->epoch != 0));
	ASSERT(e->epoch <= c->live.current_epoch);
	ASSERT(e->state == ELECTION_ASKING || e->votes.count == 0);
	ASSERT(e->state == ELECTION_IDLE || node_is_replica(&c->nodes[0]));
	uint32_t votes = 0;
	for (uint32_t i = 0; i < CLUSTER_NODES_MAX; i++) {
		bool voted = voter_set_has(&e->votes, i);
		ASSERT(!voted || view_has(c, i));
		votes += voted;
	}
	ASSERT(votes == e->votes.count); /* each voter counts once */
	ASSERT(c->manual.state != MANUAL_PAUSED_FOR || node_is_primary(&c->nodes[0]));
	ASSERT(c->manual.state == MANUAL_IDLE || c->manual.state == MANUAL_PAUSED_FOR ||
	       node_is_replica(&c->nodes[0]));
}

/* These are the invariants 3 and 5 of README.md. */
static void
check_service(const struct cluster *c)
{
	if (!node_votes(&c->nodes[0]) || c->consent.on)
		return;
	ASSERT(!claim_has_rival(c) || c->detector.acknowledges_until_ms <= c->now_ms);
	ASSERT(c->restart.state != RESTART_YIELDING || !c->health.ok);
}

static void
check_persist(const struct cluster *c)
{
	ASSERT(c->durable.current_epoch <= c->live.current_epoch);
	ASSERT(c->durable.last_vote_epoch <= c->live.last_vote_epoch);
	ASSERT(c->live.last_vote_epoch <= c->live.current_epoch);
	ASSERT(c->durable.promised_epoch <= c->live.promised_epoch || !c->live.saved_roster.exists);
	ASSERT(c->live.promised_epoch <= c->live.current_epoch);
	ASSERT(c->in_flight_number == 0 || c->in_flight_number == c->live_number);
	ASSERT(c->durable_number <= c->live_number);
	/* A decided epoch is saved, is being saved, or has a save requested. */
	uint64_t on_its_way =
		c->in_flight_number != 0 ? c->in_flight.current_epoch : c->durable.current_epoch;
	ASSERT(c->save_wanted || on_its_way == c->live.current_epoch);
}

void
cluster_check(const struct cluster *c)
{
	ASSERT(c->facts == NULL);
	check_slots(c);
	check_nodes(c);
	check_reports(c);
	check_election(c);
	check_service(c);
	check_persist(c);
}
