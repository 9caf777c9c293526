/* cluster/slots/succession.c - the signs that another node of our shard may have been elected. */
#include "cluster/slots/succession.h"

#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/slots/slots.h"
#include "proto/base/elapsed.h"

#define CATCH_UP_MS 3000 /* for a replica to apply the backlog after it has connected */
#define ANNOUNCE_MS 3000 /* SETSLOT waits up to 2 s for other replicas, and then for the disk */

static bool
may_have_missed_news(const struct cluster *c)
{
	uint64_t since_ms = elapsed(health_rejoin_ms(c), c->now_ms);
	return c->health.minority_ms > since_ms || c->restart.state != RESTART_DECIDED ||
	       failure_stalled_ms(c, since_ms) >= c->config.node_timeout_ms / 2;
}

bool
succession_was_away(const struct cluster *c)
{
	return may_have_missed_news(c) || !c->facts->data_alive;
}

/* If we crashed soon after our election, nodes.conf still lists the old primary as one. */
static bool
may_follow_us(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return n->primary == 0 || (view_same_shard(c, 0, node) && !node_votes(n));
}

bool
succession_lacks_replica(const struct cluster *c, bool even_failed)
{
	for (uint32_t i = 1; i < c->high && !c->consent.on; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && n->is_unheard && may_follow_us(c, i) &&
		    (even_failed || !node_has(n, NODE_FAIL)))
			return true;
	}
	return false;
}

/* During a slow save we send nothing, but still listen. Gossip can spare a healthy node its PINGs,
 * so only an unanswered one counts then. */
static bool
has_rival(const struct cluster *c, bool must_be_silent)
{
	if (c->consent.on || !node_votes(&c->nodes[0]))
		return false;
	if (claim_has_rival(c))
		return true;
	bool was_away = succession_was_away(c);
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !view_same_shard(c, 0, i))
			continue;
		bool is_silent = c->now_ms - n->data_received_ms >= c->config.node_timeout_ms;
		if (n->stands && n->primary == 0 && !is_silent)
			return true;
		bool is_missed = is_silent && (may_have_missed_news(c) || failure_is_silent(c, n));
		if (was_away && (!must_be_silent || (is_missed && !node_has(n, NODE_FAIL))))
			return true;
	}
	return false;
}

bool
succession_is_possible(const struct cluster *c)
{
	return has_rival(c, false);
}

bool
succession_is_suspected(const struct cluster *c)
{
	return has_rival(c, true);
}

static bool
claims_our_slots(const struct cluster *c, const struct bus_head *head)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		if ((head->slots.bytes[byte] & c->nodes[0].slots.bytes[byte]) != 0)
			return true;
	return false;
}

/* Stock nodes do not wait, so both sides would take the same epoch again. */
bool
succession_is_ours(const struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	bool is_replaced = !head->state_ok || head->config_epoch == c->succession.won_epoch;
	return !c->consent.on && c->health.ok && is_replaced &&
	       c->nodes[sender].kind == PEER_QUICK && view_same_shard(c, 0, sender) &&
	       claims_our_slots(c, head);
}

/* Stock settles a collision in the 2 s before it serves. We settle none until we know that we stay
 * the primary, so those 2 s count from then if the other node claims our slots. */
static void
note_contest(struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	if (c->restart.state != RESTART_LISTENING || !node_id_is_nobody(&head->replica_of) ||
	    head->config_epoch != c->nodes[0].config_epoch || !claims_our_slots(c, head))
		return;
	c->health.loading_ms = c->now_ms;
	c->nodes[sender].ping_pending = true;
}

/* An announcement need not win: the source may have taken the same epoch. */
static void
note_announced_imports(struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	struct succession *s = &c->succession;
	if (sender != c->nodes[0].primary || head->config_epoch < s->ended_epoch)
		return;
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++) {
		uint8_t shown = head->slots.bytes[byte];
		s->ended.bytes[byte] &= (uint8_t)(shown | ~s->announced.bytes[byte]);
		s->announced.bytes[byte] = s->ended.bytes[byte] & shown;
	}
}

/* An import from a stock source cannot be finished by our successor, so it keeps its claim. */
void
succession_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		   struct effects *out)
{
	note_contest(c, sender, head);
	note_announced_imports(c, sender, head);
	if (c->consent.on || c->nodes[sender].primary != 0 ||
	    !node_id_is_nobody(&head->replica_of) ||
	    head->config_epoch <= c->durable.config_epoch || !persist_role_is_durable(c) ||
	    (c->acquire.state == ACQUIRE_SAVING && c->acquire.request.kind == ACQUIRE_GRANTED) ||
	    !claims_our_slots(c, head))
		return;
	persist_retract_epoch(c, out);
}

void
succession_on_claim(struct cluster *c, uint16_t slot, uint32_t old, uint32_t node)
{
	struct succession *s = &c->succession;
	if (!slot_bitmap_has(&s->ended, slot) || view_same_shard(c, 0, old) ||
	    view_same_shard(c, 0, node) || view_same_shard(c, old, node))
		return;
	slot_bitmap_set(&s->ended, slot, false);
	slot_bitmap_set(&s->announced, slot, false);
}

void
succession_skip_epoch(struct cluster *c)
{
	const struct succession *s = &c->succession;
	if (!c->consent.on && memcmp(&s->ended, &s->announced, sizeof(s->ended)) != 0)
		c->live.current_epoch = greater(c->live.current_epoch, s->ended_epoch + 1);
}

void
succession_watch_link(struct cluster *c)
{
	struct succession *s = &c->succession;
	if (!c->facts->primary_link_up)
		s->caught_up_ms = c->now_ms + CATCH_UP_MS;
	else if (c->now_ms < s->caught_up_ms)
		s->replayed = s->ended;
}

/* The source's heartbeats have reopened the import. All keys came before its end in the stream,
 * but a successor of the source may have taken new ones, unless it does not claim the slot.
 *
 * A primary records no SETSLOT while no replica is online. So after such a gap, a slot without keys
 * may have moved on, and our claim would make its owner delete them. The slot may also have moved
 * back if the source has a greater epoch than our primary took for it. */
void
succession_end_import(struct cluster *c, uint32_t primary, struct effects *out)
{
	struct succession *s = &c->succession;
	uint64_t ended_ms = c->slot_flags.imported_ms;
	bool is_overdue = c->nodes[primary].data_received_ms > ended_ms + ANNOUNCE_MS;
	for (uint16_t slot = 0; slot < SLOT_COUNT && !c->consent.on; slot++) {
		uint32_t source = c->importing_from[slot];
		if (!slot_bitmap_has(&s->ended, slot) || source == NODE_NONE)
			continue;
		bool may_have_left = slot_bitmap_has(&s->replayed, slot) &&
				     !slot_bitmap_has(&s->announced, slot) &&
				     !slots_may_have_keys(c, slot);
		bool may_be_back = c->nodes[source].config_epoch > s->ended_epoch + 1 &&
				   !slots_is_unclaimed(c, slot);
		if (may_have_left && is_overdue)
			slots_open(c, slot, NODE_NONE, NODE_NONE);
		bool is_released = slots_is_unclaimed(c, slot) && slots_may_have_keys(c, slot);
		if (!may_have_left && c->owner[slot] == source && !may_be_back &&
		    (c->nodes[source].promoted_ms <= ended_ms || is_released))
			slots_assign(c, slot, 0, out);
	}
	s->ended = s->announced = (struct slot_bitmap){0};
}
