/* tests/sim/node/chaos/arbiters.c - finds the arbiters by INFO. */
#include "tests/sim/node/chaos/arbiters.h"

#include <string.h>

#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"

static unsigned arbiters[WORLD_HOSTS_MAX];

bool
arbiters_is_lacking(unsigned node)
{
	unsigned shard = copies_shard(node), others = run.nodes & plan.serving & ~shard;
	unsigned apart = others;
	struct answer info;
	arbiters[node] = NOBODY;
	if (!plan_has(ARBITERS) || !HAS(plan.serving, node) || count_of(shard) != 2 || others == 0)
		return false;
	FOR_EACH (member, shard)
		apart &= ~plan_machine(member);
	run_ask(node, SECOND, &info, "INFO replication");
	const char *field = strstr(info.text, "sync_arbiter:");
	FOR_EACH (other, apart != 0 ? apart : others)
		if (field != NULL && strstr(field, plan.ids[other]) == strchr(field, ':') + 1)
			arbiters[node] = other;
	return arbiters[node] == NOBODY || strstr(info.text, "sync_ready:1") == NULL;
}

unsigned
arbiters_of(unsigned node)
{
	return arbiters[node];
}

/* After any other fault, the absent member may have gone on alone, or the shard may have been
 * changing its arbiter. */
bool
arbiters_must_serve(unsigned node)
{
	unsigned shard = facts[node].siblings, arbiter = arbiters[node];
	unsigned lasting = BIT(STAYS_DOWN) | BIT(HUNG_DISK), harmless = BIT(SNAPSHOT) | BIT(CANCEL);
	return plan_has(ARBITERS) && arbiter != NOBODY && (copies_shard(node) & ~shard) == 0 &&
	       (faults_struck(ANY_FAULT & ~harmless) & (BIT(node) | BIT(arbiter))) == 0 &&
	       (faults_struck(ANY_FAULT & ~harmless & ~lasting) & shard) == 0;
}
