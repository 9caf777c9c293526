/* tests/sim/node/chaos/stops.c - compares what the members say with the faults that they had. */
#include "tests/sim/node/chaos/stops.h"

#include <string.h>

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/members.h"

unsigned
stops_intact_nodes(void)
{
	return copies_complete() &
	       ~faults_struck(plan_has(ALWAYS) ? FILE_FAULTS | BIT(FULL_DISK) : CRASHES);
}

static bool
says(unsigned node, const char *command, const char *text)
{
	struct answer answer;
	return run_ask(node, 10 * SECOND, &answer, "%s", command) &&
	       strstr(answer.text, text) != NULL;
}

/* A member that has crashed counts again when it has caught up. */
static bool
may_stop(unsigned members)
{
	unsigned kept = members;
	FOR_EACH (node, members & ~stops_intact_nodes())
		if (says(node, "INFO replication", "sync_whole:0"))
			kept &= ~BIT(node);
	return kept != members && count_of(kept) < 2;
}

static bool
says_why(unsigned node)
{
	bool lacks_member = (copies_shard(node) & ~copies_running()) != 0;
	return says(node, "CLUSTER INFO", "cluster_state:fail") &&
	       (says(node, "CLUSTER INFO", "sync_waits_for:operator") ||
		(lacks_member && says(node, "CLUSTER INFO", "sync_waits_for:member")) ||
		(!plan.has_census && says(node, "CLUSTER INFO", "sync_waits_for:census")));
}

/* The primary refuses its damaged files, and no other node of its shard has data. */
static bool
has_no_good_copy(unsigned primary)
{
	FOR_EACH (node, copies_shard(primary) & copies_running())
		if (!files_are_refused(node) &&
		    (node == primary || host_offset(&run.hosts[node]) > 0))
			return false;
	return true;
}

unsigned
stops_find(void)
{
	unsigned halted = 0;
	FOR_EACH (primary, copies_primaries() & faults_struck(BIT(DAMAGED_FILE)))
		halted |= has_no_good_copy(primary) ? copies_shard(primary) : 0;
	FOR_EACH (primary, plan_has(SYNC_REPLICATION) ? copies_primaries() & plan.serving : 0) {
		unsigned shard = copies_shard(primary), silent = 0;
		unsigned members = members_among(run.hosts, shard & copies_running());
		if (!may_stop(members))
			continue;
		FOR_EACH (node, members)
			silent |= says_why(node) ? 0 : BIT(node);
		if (silent == 0)
			halted |= shard;
		else
			env_say("---- the shard of n%u may stop, but %#x do not say so", primary,
				silent);
	}
	return halted;
}

static bool
awaits_forgotten(unsigned node)
{
	const struct cluster *c = run.hosts[node].node.cluster->cluster;
	const struct roster *saved = &c->live.saved_roster;
	bool knows_all = view_find(c, &saved->primary) != NODE_NONE;
	for (uint32_t i = 0; i < saved->members.count; i++)
		knows_all = knows_all && view_find(c, &saved->members.ids[i]) != NODE_NONE;
	return saved->exists && !knows_all && says(node, "CLUSTER INFO", "cluster_state:fail") &&
	       says(node, "CLUSTER INFO", "sync_waits_for:member");
}

unsigned
stops_find_awaiting_forgotten(void)
{
	unsigned found = 0;
	FOR_EACH (primary, plan_has(SYNC_REPLICATION) ? copies_primaries() & plan.serving : 0) {
		unsigned shard = copies_shard(primary);
		unsigned members = members_among(run.hosts, shard & copies_running());
		bool all_wait = may_stop(members);
		FOR_EACH (node, members)
			all_wait = all_wait && awaits_forgotten(node);
		found |= all_wait ? shard : 0;
	}
	return found;
}

unsigned
stops_find_awaiting(unsigned down)
{
	unsigned found = 0;
	FOR_EACH (primary, copies_primaries() & copies_running() & faults_struck(ENDS) & ~down) {
		unsigned shard = copies_shard(primary) | facts[primary].siblings;
		const struct cluster *c = run.hosts[primary].node.cluster->cluster;
		if ((shard & down) != 0 && c->restart.state == RESTART_LISTENING &&
		    says(primary, "CLUSTER INFO", "cluster_state:fail"))
			found |= shard;
	}
	return found;
}

/* With cluster-require-full-coverage, a node serves nothing while an owner has failed. */
static bool
lacks_coverage(unsigned node, unsigned halted)
{
	struct answer answer;
	run_ask(node, 10 * SECOND, &answer, "CLUSTER NODES");
	char *rest = answer.text;
	for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
		FOR_EACH (owner, halted & copies_voters())
			if (strstr(line, plan.ids[owner]) == line && strstr(line, ",fail") != NULL)
				return true;
	return false;
}

unsigned
stops_slots(unsigned halted)
{
	unsigned set = 0;
	FOR_EACH (slot, halted != 0 ? BIT(SLOTS) - 1 : 0) {
		unsigned owner = copies_owner(slot);
		if (((BIT(owner) | moves[slot].sources | moves[slot].targets) & halted) != 0 ||
		    (owner != NOBODY && lacks_coverage(owner, halted)))
			set |= BIT(slot);
	}
	return set;
}
