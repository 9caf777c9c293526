/* cluster/membership/migrate.c - replica migration. All replicas compute the same candidate
 * from the same table; if two tables differ for a moment and two replicas go, the
 * orphan has two, which harms nobody.
 */
#include "cluster/membership/migrate.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/membership/role.h"

static bool
is_orphan(const struct node *n)
{
	return n->in_use && node_votes(n) && !node_has(n, NODE_FAIL) &&
	       node_has(n, NODE_MIGRATE_TO) && n->ok_replica_count == 0;
}

static void
note_replicas(struct cluster *c, struct node *n)
{
	if (n->replica_count > 0)
		n->flags |= NODE_MIGRATE_TO;
	else if (n->replica_before > 0)
		/* The primary's last replica has left its shard. */
		n->flags &= (uint16_t)~NODE_MIGRATE_TO;
	if (!is_orphan(n))
		n->orphaned_ms = 0;
	else if (n->orphaned_ms == 0)
		n->orphaned_ms = c->now_ms;
}

void
migrate_count(struct cluster *c)
{
	for (uint32_t i = 0; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		n->ok_replica_count = 0;
		n->replica_before = n->replica_count;
		n->replica_count = 0;
	}
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !node_is_replica(n) || n->primary == NODE_NONE)
			continue;
		c->nodes[n->primary].replica_count++;
		c->nodes[n->primary].ok_replica_count += !node_has(n, NODE_FAIL);
	}
	for (uint32_t i = 0; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (n->in_use && node_is_primary(n))
			note_replicas(c, n);
	}
}

static uint32_t
most_replicas(const struct cluster *c)
{
	uint32_t most = 0;
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && node_is_primary(n) && !node_has(n, NODE_FAIL) &&
		    n->ok_replica_count > most)
			most = n->ok_replica_count;
	}
	return most;
}

static bool
is_candidate(const struct cluster *c, const struct node *n, uint32_t most)
{
	return n->in_use && node_is_replica(n) && n->primary != NODE_NONE &&
	       !node_has(n, NODE_FAIL) && (!n->sync_replication || node_has(n, NODE_NOFAILOVER)) &&
	       c->nodes[n->primary].ok_replica_count == most;
}

/* To leave its own shard in one zone is worse than to be in the orphan's zone. */
static int
harm_of_move(const struct cluster *c, const struct node *n, const struct node *orphan)
{
	const struct node *primary = &c->nodes[n->primary];
	bool is_needed = primary->zone.digest != 0 && primary->zone.survivors == 1 &&
			 !zones_are_same(n, primary) && !node_has(n, NODE_NOFAILOVER);
	return 2 * is_needed + zones_are_same(n, orphan);
}

/* All candidates must use one order, so zones count only if each of them heeds zones. */
static bool
another_goes(const struct cluster *c, uint32_t most, const struct node *orphan)
{
	const struct node *me = &c->nodes[0];
	bool by_id = false, by_zone = false, all_heed = true;
	for (const struct node *n = me + 1; n < c->nodes + c->high; n++) {
		if (!is_candidate(c, n, most))
			continue;
		bool is_smaller = node_id_compare(&n->id, &me->id) < 0;
		int harm = harm_of_move(c, n, orphan) - harm_of_move(c, me, orphan);
		by_id |= is_smaller;
		by_zone |= harm < 0 || (harm == 0 && is_smaller);
		all_heed &= n->kind != PEER_STOCK;
	}
	return all_heed ? by_zone : by_id;
}

/* With zones the choice of the replica depends on the orphan, so all must pick the same one. */
static uint32_t
first_orphan(const struct cluster *c)
{
	uint32_t first = NODE_NONE;
	for (uint32_t i = 1; i < c->high; i++) {
		if (is_orphan(&c->nodes[i]) &&
		    (first == NODE_NONE ||
		     (c->zones.count > 0 && node_precedes(&c->nodes[i], &c->nodes[first]))))
			first = i;
	}
	return first;
}

enum migrate_refusal
migrate_decide(const struct cluster *c, uint32_t *orphan)
{
	const struct node *me = &c->nodes[0];
	if (!c->config.allow_replica_migration)
		return MIGRATE_SWITCHED_OFF;
	if (!node_is_replica(me) || me->primary == NODE_NONE)
		return MIGRATE_NOT_A_REPLICA;
	if (!c->health.ok)
		return MIGRATE_CLUSTER_FAILS;
	*orphan = first_orphan(c);
	if (*orphan == NODE_NONE)
		return MIGRATE_NO_ORPHAN;
	uint32_t most = most_replicas(c), mine = c->nodes[me->primary].ok_replica_count;
	if (most < 2 || mine != most)
		return MIGRATE_NOT_RICHEST;
	if (mine <= c->config.migration_barrier)
		return MIGRATE_BARRIER;
	if (consent_is_member(c) || roster_names(&c->live.saved_roster, &c->nodes[0].id))
		return MIGRATE_IN_SET;
	const struct node *target = &c->nodes[*orphan];
	if (another_goes(c, most, target))
		return MIGRATE_ANOTHER_GOES;
	if (c->now_ms - target->orphaned_ms <= MIGRATE_DELAY_MS)
		return MIGRATE_TOO_SOON;
	bool is_heard = c->facts->primary_link_up &&
			c->now_ms <= c->nodes[me->primary].data_received_ms + MIGRATE_HEARD_MS;
	return is_heard || !c->facts->has_data ? MIGRATE_ALLOWED : MIGRATE_PRIMARY_SILENT;
}

void
migrate_run(struct cluster *c, struct effects *out)
{
	uint32_t orphan;
	enum migrate_refusal refusal = migrate_decide(c, &orphan);
	if (refusal == MIGRATE_PRIMARY_SILENT && c->facts->primary_link_up) {
		struct node *primary = &c->nodes[c->nodes[0].primary];
		primary->ping_pending |= primary->ping_sent_ms == 0;
	}
	if (refusal != MIGRATE_ALLOWED)
		return;
	emit_trace(c, out, TRACE_MIGRATED, orphan, 0);
	role_follow(c, orphan, out);
}
