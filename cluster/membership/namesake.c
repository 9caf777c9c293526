/* cluster/membership/namesake.c - see namesake.h. */
#include "cluster/membership/namesake.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "proto/base/elapsed.h"

bool
namesake_is(const struct cluster *c, uint32_t node)
{
	return node != 0 && node != NODE_NONE && c->nodes[node].in_use &&
	       node_is_primary(&c->nodes[0]) && node_is_primary(&c->nodes[node]) &&
	       view_same_shard(c, 0, node);
}

/* All releases must compute the same id. */
static struct node_id
next_shard_id(const struct node *primary)
{
	struct node_id id;
	for (unsigned i = 0; i < NODE_ID_LEN; i++) {
		unsigned sum = primary->shard_id.bytes[i] + primary->id.bytes[i] + i;
		id.bytes[i] = (uint8_t) "0123456789abcdef"[sum % 16];
	}
	return id;
}

static void
rename_shard(struct cluster *c, uint32_t primary)
{
	struct node_id id = next_shard_id(&c->nodes[primary]);
	for (uint32_t i = 0; i < c->high; i++)
		if (c->nodes[i].in_use && (i == primary || c->nodes[i].primary == primary))
			role_set_shard(c, i, &id);
	c->data_shard = id;
	c->broadcast = PONG_TO_ALL;
	persist_number(c);
}

/* The other side of a handover finds our shard by its id. */
static bool
hands_over_slots(const struct cluster *c)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slots_is_handed_over(c, slot))
			return true;
	return false;
}

/* Such a replica would keep the old id in the nodes.conf of older stock nodes, which then refuse to
 * load that file. It could also be elected under the old id. */
static bool
has_absent_replica(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || n->primary == NODE_NONE)
			continue;
		/* One that has missed a failover still follows our predecessor. */
		if (c->nodes[n->primary].primary == 0)
			return true;
		if (n->primary == 0 && (!n->out_up || node_has(n, NODE_PFAIL | NODE_FAIL)))
			return true;
	}
	return false;
}

/* A predecessor that has just heard of us shows its old role until it has saved the new one. */
static bool
may_yet_follow(const struct cluster *c, const struct node *n, uint64_t asked_ms)
{
	uint64_t met_ms = greater(c->recovery.role_ms, greater(n->promoted_ms, n->linked_ms));
	return asked_ms < met_ms + NAMESAKE_SETTLE_MS ||
	       (!node_votes(n) && roster_names(&c->live.saved_roster, &n->id));
}

static bool
surely_leads(const struct cluster *c)
{
	return persist_role_is_durable(c) && c->restart.state == RESTART_DECIDED &&
	       !succession_is_possible(c) && term_may_take_epoch(c);
}

/* Returns whether the node's answer to a PING of this time would let us rename our shard. */
static bool
may_part_from(const struct cluster *c, uint32_t node, uint64_t asked_ms)
{
	const struct node *n = &c->nodes[node];
	return namesake_is(c, node) && !node_has(n, NODE_PFAIL | NODE_FAIL) && n->in != 0 &&
	       node_has(n, NODE_EXTENSIONS) && !may_yet_follow(c, n, asked_ms) && surely_leads(c) &&
	       !has_absent_replica(c) && !hands_over_slots(c);
}

void
namesake_tick(struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++)
		if (c->nodes[i].ping_sent_ms == 0 && may_part_from(c, i, c->now_ms))
			c->nodes[i].ping_pending = true;
}

void
namesake_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head,
		 struct effects *out)
{
	const struct node *n = &c->nodes[sender];
	if (!may_part_from(c, sender, n->acked_ms) || !head->state_ok ||
	    memcmp(&head->slots, &n->slots, sizeof(n->slots)) != 0)
		return;
	rename_shard(c, 0);
	emit_trace(c, out, TRACE_SHARD_RENAMED, sender, 0);
}

void
namesake_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping)
{
	uint32_t primary = c->nodes[0].primary;
	if (primary == NODE_NONE || (ping->extensions & BUS_EXT_SHARD_ID) == 0 ||
	    !node_is_primary(&c->nodes[primary]) ||
	    (sender != primary && c->nodes[sender].primary != primary))
		return;
	struct node_id next = next_shard_id(&c->nodes[primary]);
	if (node_id_equal(&ping->shard_id, &next))
		rename_shard(c, primary);
}
