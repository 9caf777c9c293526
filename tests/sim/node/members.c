/* tests/sim/node/members.c - finds the latest of the rosters that the nodes have saved. */
#include "tests/sim/node/members.h"

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/chaos/run.h"

unsigned
members_among(const struct host *hosts, unsigned nodes)
{
	struct roster latest = {.exists = false};
	FOR_EACH (node, nodes) {
		const struct roster *mark = &hosts[node].node.cluster->cluster->live.saved_roster;
		if (mark->exists && (!latest.exists || sync_is_ahead(mark->since, latest.since)))
			latest = *mark;
	}
	if (latest.pending)
		latest.members = latest.set;
	FOR_EACH (node, latest.exists ? nodes : 0)
		if (!roster_names(&latest, &hosts[node].node.cluster->cluster->nodes[0].id))
			nodes &= ~BIT(node);
	return nodes;
}
