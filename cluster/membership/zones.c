/* cluster/membership/zones.c - see zones.h. */
#include "cluster/membership/zones.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "proto/base/crc64.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/"

/* Returns whether the name is new. */
static bool
set_zone(struct cluster *c, struct node *n, const char name[BUS_NAME_MAX])
{
	if (strcmp(n->zone_name, name) == 0)
		return false;
	memcpy(n->zone_name, name, BUS_NAME_MAX);
	n->zone.digest = crc64(0, name, strlen(name));
	c->zones.in_use = true;
	c->version++;
	return true;
}

void
zones_follow_config(struct cluster *c)
{
	struct node *me = view_myself(c);
	if (!set_zone(c, me, c->config.zone) && me->priority == c->config.priority &&
	    me->is_unlisted == c->config.is_unlisted)
		return;
	me->priority = c->config.priority;
	me->is_unlisted = c->config.is_unlisted;
	c->zones.is_plain = me->zone_name[strspn(me->zone_name, PLAIN_CHARACTERS)] == 0;
	c->broadcast = PONG_TO_ALL;
}

/* A node that has just started sends no extensions at all, and keeps its zone. One that shows a
 * zone for the first time may not have ours yet. */
void
zones_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping)
{
	struct node *n = &c->nodes[sender];
	if ((ping->extensions & BUS_EXT_SHARD_ID) != 0 && set_zone(c, n, ping->zone))
		n->ping_pending |= zones_are_sent_to(c, n);
}

/* Redis and older Valkey log each extension that they do not know, and only its own zone tells
 * Valkey 9.1 from them. It writes our zone to its nodes.conf without quoting. */
bool
zones_are_sent_to(const struct cluster *c, const struct node *n)
{
	return c->nodes[0].zone.digest != 0 &&
	       (n->kind != PEER_STOCK || (n->zone.digest != 0 && c->zones.is_plain));
}

bool
zones_are_same(const struct node *a, const struct node *b)
{
	return a->zone.digest != 0 && a->zone.digest == b->zone.digest;
}

static bool
is_in_shard_with_slots(const struct cluster *c, const struct node *n)
{
	return n->in_use && node_votes(n->primary != NODE_NONE ? &c->nodes[n->primary] : n);
}

/* Returns the number of zones. Each node may have its own, so they are found by a hash table. */
static uint32_t
count_voters(struct cluster *c)
{
	uint16_t firsts[2 * CLUSTER_NODES_MAX]; /* an index + 1, or 0 */
	uint32_t size = 2 * c->high, count = 0;
	memset(firsts, 0, size * sizeof(firsts[0]));
	for (uint32_t i = 0; i < size / 2; i++) {
		struct node *n = &c->nodes[i];
		n->zone = (struct node_zone){.digest = n->zone.digest, .first = i};
		if (n->zone.digest == 0 || !is_in_shard_with_slots(c, n))
			continue;
		uint64_t at = n->zone.digest % size;
		while (firsts[at] != 0 && !zones_are_same(n, &c->nodes[firsts[at] - 1]))
			at = (at + 1) % size;
		if (firsts[at] == 0) {
			firsts[at] = (uint16_t)(i + 1);
			count++;
		}
		n->zone.first = firsts[at] - 1u;
		c->nodes[n->zone.first].zone.voters += node_votes(n);
	}
	return count;
}

static void
count_successors(struct cluster *c)
{
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++) {
		if (!n->in_use || n->primary == NODE_NONE ||
		    node_has(n, NODE_FAIL | NODE_NOFAILOVER))
			continue;
		struct node_zone *shard = &c->nodes[n->primary].zone;
		shard->successors++;
		if (zones_are_same(n, &c->nodes[n->primary]))
			continue;
		bool are_together =
			shard->survivors++ == 0 || shard->survivors_digest == n->zone.digest;
		shard->survivors_digest = are_together ? n->zone.digest : 0;
	}
}

/* With sync-replication two members must remain, unless a shard of two has an arbiter. We assume
 * that other shards have our min-sync-replicas. */
static bool
depends_on_a_zone(const struct cluster *c, const struct node *primary)
{
	const struct node_zone *shard = &primary->zone;
	bool is_sync = primary == c->nodes ? c->consent.on : primary->sync_replication;
	if (!is_sync || (c->config.sync_alone && shard->successors < 2))
		return shard->digest != 0 && shard->survivors == 0;
	return (shard->digest != 0 && shard->survivors < 2) || shard->survivors_digest != 0;
}

void
zones_count(struct cluster *c, struct effects *out)
{
	struct zones *z = &c->zones;
	if (!z->in_use)
		return;
	bool was_at_risk = z->critical + z->dependent_shards > 0;
	bool needs_quorum = !term_elects(c);
	z->count = count_voters(c);
	count_successors(c);
	z->critical = z->dependent_shards = 0;
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++) {
		if (!is_in_shard_with_slots(c, n))
			continue;
		z->critical += needs_quorum && c->voter_count - n->zone.voters < view_quorum(c);
		z->dependent_shards += node_votes(n) && depends_on_a_zone(c, n);
	}
	if (was_at_risk != (z->critical + z->dependent_shards > 0))
		emit_trace(c, out, TRACE_ZONE_RISK, 0, !was_at_risk);
}

uint32_t
zones_voters_beside(const struct cluster *c, const struct node *n)
{
	return c->nodes[n->zone.first].zone.voters;
}
