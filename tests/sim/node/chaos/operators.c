/* tests/sim/node/chaos/operators.c - sends the commands, and repeats those that are refused. */
#include "tests/sim/node/chaos/operators.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/env.h"

#define ATTEMPTS 30

void
operators_take_over(unsigned zone)
{
	struct answer answer;
	FOR_EACH (primary, zone & copies_primaries()) {
		unsigned best = NOBODY;
		FOR_EACH (node, copies_shard(primary) & copies_running() & ~zone)
			if (best == NOBODY ||
			    host_offset(&run.hosts[node]) > host_offset(&run.hosts[best]))
				best = node;
		if (best == NOBODY)
			continue;
		env_say("---- n%u: TAKEOVER", best);
		run.taken_over |= BIT(best);
		run_ask(best, SECOND, &answer, "CLUSTER FAILOVER TAKEOVER");
	}
}

static bool
knows(unsigned node, const char *id)
{
	struct answer answer;
	return run_ask(node, SECOND, &answer, "CLUSTER NODES") && strstr(answer.text, id) != NULL;
}

/* Returns the primary that the other nodes of the stranger's shard follow now, or NOBODY. */
static unsigned
heir_of(unsigned stranger)
{
	if ((copies_shard(stranger) & ~BIT(stranger)) != 0 && facts[stranger].primary == stranger)
		return NOBODY;
	unsigned sibling = first_of(facts[stranger].siblings & copies_running());
	return sibling != NOBODY ? facts[sibling].primary : NOBODY;
}

static bool
try_to_rejoin(unsigned stranger)
{
	unsigned primary = heir_of(stranger);
	struct answer answer, id;
	if (!HAS(copies_running(), primary) || !run_ask(stranger, SECOND, &id, "CLUSTER MYID"))
		return false;
	FOR_EACH (node, copies_running())
		if (knows(node, plan.ids[stranger]) &&
		    !run_ask(node, SECOND, &answer, "CLUSTER FORGET %s", plan.ids[stranger]))
			return false;
	run_ask(stranger, SECOND, &answer, "CLUSTER MEET 10.0.0.%u %u", host_last_byte(primary),
		HOST_PORT);
	run_sleep(SECOND);
	if (!run_ask(stranger, SECOND, &answer, "CLUSTER REPLICATE %s", plan.ids[primary]))
		return false;
	env_say("---- n%u has joined the shard of n%u", stranger, primary);
	snprintf(plan.ids[stranger], sizeof(plan.ids[stranger]), "%.40s", id.text);
	run.strangers &= ~BIT(stranger);
	return true;
}

bool
operators_rejoin(void)
{
	FOR_EACH (stranger, run.strangers)
		for (unsigned i = 0; i < ATTEMPTS && !try_to_rejoin(stranger); i++)
			run_sleep(plan.timeout_us / 4);
	return run.strangers == 0;
}
