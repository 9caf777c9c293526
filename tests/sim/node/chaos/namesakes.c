/* tests/sim/node/chaos/namesakes.c - n0 and the primary of the last shard are the namesakes. */
#include "tests/sim/node/chaos/namesakes.h"

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/chaos/clients.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"

#define T        plan.timeout_us
#define NAMESAKE (run.world->host_count - plan.members)

/* The last shard gets the id of the first in all views, as in a cluster that Redis has formed. */
static void
share_shard_id(void)
{
	struct node_id kept = run.hosts[0].node.cluster->cluster->data_shard;
	struct node_id lost = run.hosts[NAMESAKE].node.cluster->cluster->data_shard;
	FOR_EACH (node, run.nodes) {
		struct cluster *c = run.hosts[node].node.cluster->cluster;
		for (uint32_t i = 0; i < c->high; i++)
			if (node_id_equal(&c->nodes[i].shard_id, &lost))
				c->nodes[i].shard_id = kept;
		c->data_shard = c->durable.shard_id = c->in_flight.shard_id = c->nodes[0].shard_id;
		c->recovery.role_ms = c->now_ms;
		c->slots_changed = true;
	}
}

static void
expect_no_job(unsigned source, unsigned target)
{
	struct answer answer;
	unsigned slot = slots[0].number;
	if (run_ask(target, T, &answer, "CLUSTER MIGRATION IMPORT %u %u", slot, slot) ||
	    run_ask(source, T, &answer, "CLUSTER MIGRATESLOTS SLOTSRANGE %u %u NODE %s", slot, slot,
		    plan.ids[target]))
		violate("an atomic move begins between shards with one id");
}

static void
promote(unsigned node)
{
	struct answer answer;
	if (!run_ask(node, T, &answer, "CLUSTER FAILOVER"))
		violate("the scenario fails: n%u does not take over", node);
	run_sleep(5 * SECOND);
}

void
namesakes_reshard(void)
{
	promote(NAMESAKE + 1); /* so that the shards differ in their terms */
	promote(NAMESAKE);
	for (unsigned i = 0; i < 6; i++) {
		unsigned target = i % 2 == 0 ? NAMESAKE : 0;
		enum move_kind kind = (enum move_kind)(MOVE_CLASSIC + i / 2);
		share_shard_id();
		run_sleep(200 * MS);
		expect_no_job(NAMESAKE - target, target);
		if (kind != MOVE_CLASSIC || plan_has(SYNC_REPLICATION))
			run_sleep(3 * SECOND);
		reshard_start(0, target, kind, 1);
		run_sleep(3 * SECOND);
		if (copies_owner(0) != target || reshard_running() != 0)
			violate("the move to n%u has not ended", target);
		if (host_is_replica(&run.hosts[0]) || host_is_replica(&run.hosts[NAMESAKE]))
			violate("a shard has followed its namesake");
	}
	faults_begin(KILL, one_in(2) ? 0 : NAMESAKE, 3 * T);
}
