/* cluster/sync/outsider.c - finds the outsiders of a shard. */
#include "cluster/sync/outsider.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"

/* A node that has not been heard since our start may be in the mode. */
static bool
is_ours(const struct node *n)
{
	return n->in_use && n->primary == 0 && n->offset_ms != 0 && !n->sync_replication &&
	       !node_has(n, NODE_NOFAILOVER);
}

/* A replica announces the offset from which its PSYNC asks to go on. */
static bool
may_have_data(const struct cluster *c, const struct node *n)
{
	for (unsigned i = 0; i < FOREIGN_PSYNCS_MAX; i++)
		if (n->offset == c->facts->foreign_psyncs[i])
			return false;
	return n->offset != 0;
}

void
outsider_run(struct cluster *c, struct effects *out)
{
	struct outsider found = {0};
	bool looks = c->consent.on && node_is_primary(&c->nodes[0]);
	for (uint32_t i = 1; looks && i < c->high && !found.has_data; i++)
		if (is_ours(&c->nodes[i]))
			found = (struct outsider){i, may_have_data(c, &c->nodes[i])};
	if (found.node != 0 &&
	    (found.node != c->outsider.node || found.has_data != c->outsider.has_data))
		emit_trace(c, out, TRACE_OUTSIDER, found.node, found.has_data);
	c->outsider = found;
}

bool
outsider_is_barred(const struct cluster *c, uint32_t node)
{
	uint32_t primary = c->nodes[node].primary;
	bool in_mode = primary == 0 ? c->consent.on : c->nodes[primary].sync_replication;
	if (!in_mode || c->nodes[node].sync_replication)
		return false;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && n->primary == primary && n->sync_replication)
			return true;
	}
	return false;
}
