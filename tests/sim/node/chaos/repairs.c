/* tests/sim/node/chaos/repairs.c - each repair first checks that the manual allows the need for
 * it. */
#include "tests/sim/node/chaos/repairs.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/excuses.h"

#define ASK_US (10 * SECOND)

struct repairs repairs;

void
repairs_remove_files(unsigned node)
{
	char pattern[256];
	glob_t found = {0};
	excuse(DAMAGED_FILES_REMOVED, "n%u does not start", node);
	snprintf(pattern, sizeof(pattern), "%s{,.synced}/{dump.rdb,*.claim,appendonlydir/*}",
		 run.hosts[node].dir);
	glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		unlink(found.gl_pathv[i]);
	globfree(&found);
	repairs.emptied |= BIT(node);
}

/* ---- open slots ---- */

static bool
has_keys(unsigned node, unsigned slot)
{
	struct answer answer;
	run_ask(node, ASK_US, &answer, "CLUSTER COUNTKEYSINSLOT %u", slots[slot].number);
	return answer.number > 0;
}

static bool
close_slot(unsigned slot)
{
	unsigned owner = copies_owner(slot), number = slots[slot].number, open = 0;
	struct answer answer;
	FOR_EACH (node, copies_primaries())
		if (HAS(facts[node].open, slot) || (node != owner && has_keys(node, slot)))
			open |= BIT(node);
	if (open == 0 && owner != NOBODY)
		return false;
	slots[slot].was_fixed |= reshard_was_disturbed(slot);
	excuse(slots[slot].was_fixed ? OPEN_SLOT_FIXED : NO_EXCUSE,
	       "slot %u is open at %#x, and owned by n%u", number, open, owner);
	if (owner == NOBODY) {
		owner = open != 0 ? first_of(open) : facts[moves[slot].target].primary;
		run_ask(owner, ASK_US, &answer, "CLUSTER DELSLOTS %u", number);
		run_ask(owner, ASK_US, &answer, "CLUSTER ADDSLOTS %u", number);
		run_ask(owner, ASK_US, &answer, "CLUSTER BUMPEPOCH");
	}
	run_ask(owner, ASK_US, &answer, "CLUSTER SETSLOT %u STABLE", number);
	FOR_EACH (node, open & ~BIT(owner)) {
		run_ask(node, ASK_US, &answer, "CLUSTER SETSLOT %u IMPORTING %s", number,
			plan.ids[owner]);
		if (!reshard_keys(slot, node, owner)) { /* the operator keeps the owner's keys */
			repairs.dropped[slot] |= copies_shard(node);
			run_ask(node, ASK_US, &answer, "CLUSTER FLUSHSLOT %u", number);
		}
		run_ask(node, ASK_US, &answer, "CLUSTER SETSLOT %u STABLE", number);
	}
	return true;
}

bool
repairs_close_slots(void)
{
	bool has_closed = false;
	for (unsigned slot = 0; slot < SLOTS; slot++)
		if (moves[slot].kind == MOVE_CLASSIC ||
		    (moves[slot].kind == MOVE_NONE && slots[slot].was_fixed))
			has_closed |= close_slot(slot);
	return has_closed;
}

/* ---- synchronous shards that have stopped ---- */

static uint64_t
field(const struct answer *info, const char *name)
{
	const char *at = strstr(info->text, name);
	return at != NULL ? strtoull(at + strlen(name), NULL, 10) : 0;
}

unsigned
repairs_intact_nodes(void)
{
	return copies_complete() &
	       ~faults_struck(plan_has(ALWAYS) ? BIT(DAMAGED_FILE) | BIT(FULL_DISK) : CRASHES);
}

/* A shard needs no operator if two of its members have kept their data. */
static enum excuse
excuse_for_stop(unsigned shard, enum excuse repair)
{
	if (count_of(shard & repairs_intact_nodes()) < 2)
		return repair;
	FOR_EACH (slot, reshard_atomic())
		if ((moves[slot].ends & shard) != 0 && reshard_was_disturbed(slot))
			return HANDOVER_STOPS;
	return NO_EXCUSE;
}

static bool
start_shard(unsigned shard, const char *takeover_reason)
{
	bool needs_census = false, needs_takeover = false;
	uint64_t furthest = 0;
	unsigned best = first_of(shard);
	struct answer info;
	FOR_EACH (node, shard) {
		run_ask(node, ASK_US, &info, "INFO replication");
		needs_census |= strstr(info.text, "sync_waits_for:census") != NULL;
		needs_takeover |= strstr(info.text, takeover_reason) != NULL;
		uint64_t position =
			field(&info, "\nsync_epoch:") << 32 | field(&info, "\nmaster_repl_offset:");
		best = position > furthest ? node : best;
		furthest = position > furthest ? position : furthest;
	}
	if (!needs_census && !needs_takeover)
		return false;
	excuse(excuse_for_stop(shard, needs_census ? CENSUS_ALLOWED : TAKEOVER_SENT),
	       "not served: the shard of n%u waits for its operator", best);
	repairs.vouched |= shard;
	FOR_EACH (node, needs_census ? shard : BIT(best))
		run_ask(node, ASK_US, &info,
			needs_census ? "CONFIG SET sync-census yes" : "CLUSTER FAILOVER TAKEOVER");
	return true;
}

bool
repairs_start_shards(void)
{
	bool has_started = false;
	unsigned primaries = plan_has(SYNC_REPLICATION) ? copies_primaries() : 0;
	FOR_EACH (primary, primaries)
		has_started |= start_shard(copies_shard(primary), "sync_waits_for:operator");
	/* No other shard withholds its vote, so this election will never come. */
	FOR_EACH (primary, has_started || copies_running() != run.nodes ? 0 : primaries)
		has_started |= start_shard(copies_shard(primary), "sync_waits_for:election");
	return has_started;
}

void
repairs_end(void)
{
	struct answer answer;
	FOR_EACH (node, run_goes_on() ? repairs.vouched : 0)
		run_ask(node, ASK_US, &answer, "CONFIG SET sync-census no");
	repairs = (struct repairs){0};
}
