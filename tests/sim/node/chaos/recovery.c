/* tests/sim/node/chaos/recovery.c - waits for service, looks for an excuse if there is none, and
 * then compares the nodes. */
#include "tests/sim/node/chaos/recovery.h"

#include <stdio.h>
#include <string.h>

#include "app/data/persist/persist.h"
#include "tests/sim/node/chaos/arbiters.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/losses.h"
#include "tests/sim/node/chaos/operators.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/chaos/stops.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/members.h"

#define ASK_US      (10 * SECOND)
#define RESUMES_MAX 4

static uint64_t
deadline_us(void)
{
	return scheduler_now_us() + 5 * plan.timeout_us + 70 * SECOND;
}

/* Returns the slots that have taken no write in time. */
static unsigned
await_service(void)
{
	uint64_t from_us = scheduler_now_us(), until_us = deadline_us();
	unsigned stopped = BIT(SLOTS) - 1;
	clients_wake();
	while (stopped != 0 && scheduler_now_us() < until_us && run_goes_on()) {
		run_sleep(100 * MS);
		FOR_EACH (slot, stopped)
			stopped &= slots[slot].served_us >= from_us ? ~BIT(slot) : ~0u;
	}
	return run_goes_on() ? stopped : 0;
}

static void
show_nodes(void)
{
	struct answer answer;
	FOR_EACH (node, copies_running()) {
		run_ask(node, 10 * MS, &answer, "CLUSTER NODES");
		env_say("---- the view of n%u:\n%s", node, answer.text);
	}
}

/* ---- excuses ---- */

/* A failover needs a majority of the primaries, and a replica whose data is recent. A synchronous
 * shard needs only two such members. One without slots can stop only those that it is moving. */
static enum excuse
excuse_by_absence(unsigned down, unsigned stopped)
{
	unsigned voters = copies_voters();
	FOR_EACH (slot, stopped) /* a target may have ended before it showed its first slot */
		if (moves[slot].kind == MOVE_CLASSIC && copies_owner(slot) == NOBODY)
			voters |= BIT(moves[slot].target) & down & copies_primaries();
	FOR_EACH (primary, copies_primaries()) {
		unsigned shard = copies_shard(primary) | facts[primary].siblings;
		bool is_sync = plan_has(SYNC_REPLICATION) && HAS(plan.serving, primary);
		if (!HAS(voters, primary) && (!is_sync || facts[primary].has_slots ||
					      (stopped & ~reshard_undecided(shard)) != 0))
			continue;
		unsigned left = shard & ~down &
				(is_sync ? stops_intact_nodes() & copies_members(primary) : ~0u);
		if (is_sync) /* a node that has just joined may still be a spare */
			left &= facts[primary].siblings |
				members_among(run.hosts, shard & copies_running());
		FOR_EACH (node, is_sync ? 0 : left)
			if (facts[node].synced_with != primary || facts[node].has_led)
				left &= ~BIT(node);
		if (is_sync && left != 0 && arbiters_must_serve(first_of(left)))
			continue;
		bool is_damaged = files_are_refused(primary) &&
				  HAS(faults_struck(BIT(DAMAGED_FILE)), primary);
		bool is_lost = HAS(down, primary) || (is_damaged && (shard & down) != 0);
		if (is_sync ? (shard & down) != 0 && count_of(left) < 2 : is_lost && left == 0)
			return TOO_FEW_NODES;
	}
	unsigned need_votes = voters & down & (plan_has(SYNC_REPLICATION) ? ~plan.serving : ~0u);
	return need_votes != 0 && 2 * count_of(voters & ~down) <= count_of(voters) ? TOO_FEW_NODES
										   : NO_EXCUSE;
}

/* A shard that has stopped for good is judged when the absent nodes are back. */
static void
judge_service_without(unsigned down, unsigned stopped)
{
	enum excuse why = excuse_by_absence(down, stopped);
	FOR_EACH (slot, why == NO_EXCUSE ? stopped : 0)
		if (moves[slot].kind == MOVE_CLASSIC && reshard_was_disturbed(slot))
			stopped &= ~BIT(slot);
	if (stopped == 0)
		why = OPEN_SLOT_STOPS;
	unsigned halted = why == NO_EXCUSE ? stops_find() : 0;
	if (why == NO_EXCUSE && (stopped & ~stops_slots(halted) & ~reshard_undecided(halted)) == 0)
		return;
	halted |= why == NO_EXCUSE ? stops_find_awaiting(down) : 0;
	if (why == NO_EXCUSE && (stopped & ~stops_slots(halted) & ~reshard_undecided(halted)) == 0)
		why = run.world->faults == ONE_FAULT ? NO_EXCUSE : MEMBER_AWAITED;
	show_nodes();
	excuse(why, "not served: slots %#x, while the nodes %#x stay down or hang", stopped, down);
}

/* ---- rest ---- */

/* Returns why the node is not at rest, or NULL. */
static const char *
unrest_of(unsigned node)
{
	const struct node_facts *f = &facts[node];
	if (!HAS(copies_running(), node))
		return "is down";
	if (run.hosts[node].node.persist->shutdown.state != SHUTDOWN_IDLE)
		return "is still stopping";
	if (f->primary != node && (address_to_ipv4(run.hosts[node].node.repl->primary_address) &
				   255) != host_last_byte(f->primary))
		return "keeps the old address of its primary";
	if (f->primary != node && (!f->is_linked || facts[f->primary].primary != f->primary))
		return "is not in sync";
	if (f->primary == node &&
	    host_replicas_online(&run.hosts[node]) >= count_of(copies_shard(node)))
		return "still has the link of a replica that has ended";
	FOR_EACH (slot, f->owned)
		if (copies_owner(slot) != node)
			return "claims the slot of another node";
	return f->moving != 0 ? "has a migration that does not end" : NULL;
}

static const char *
complaint_of(unsigned node)
{
	struct answer answer;
	if (!run_ask(node, SECOND, &answer, "CLUSTER NODES") ||
	    strstr(answer.text, "fail ") != NULL || strstr(answer.text, "fail?") != NULL ||
	    strstr(answer.text, "fail,") != NULL || strstr(answer.text, "disconnected") != NULL)
		return "takes a node for failed";
	if (arbiters_is_lacking(node))
		return "has no arbiter on a third machine";
	run_ask(node, SECOND, &answer, "CLUSTER INFO");
	return strstr(answer.text, "cluster_state:ok") == NULL ? "takes the cluster for down"
							       : NULL;
}

static const char *
find_unrest(void)
{
	static char text[80];
	for (unsigned asks = 0; asks < 2; asks++)
		FOR_EACH (node, run.nodes) {
			const char *why = asks ? complaint_of(node) : unrest_of(node);
			if (why == NULL)
				continue;
			snprintf(text, sizeof(text), "n%u %s", node, why);
			return text;
		}
	return NULL;
}

/* Returns what is still wrong at the deadline, or NULL. */
static const char *
await_rest(uint64_t until_us)
{
	for (unsigned calm = 0; calm < 2 && run_goes_on();) {
		run_sleep(1500 * MS);
		const char *unrest = find_unrest();
		if (unrest != NULL && scheduler_now_us() > until_us)
			return unrest;
		calm = unrest == NULL ? calm + 1 : 0;
	}
	return NULL;
}

void
recovery_await_rest(void)
{
	const char *unrest = await_rest(deadline_us());
	if (unrest != NULL)
		violate("no rest: %s", unrest);
}

/* All other slots must be served, unless they have an excuse of their own. */
static void
judge_halt(unsigned stopped)
{
	unsigned others = stopped & ~stops_slots(run.halted) & ~reshard_undecided(run.halted);
	excuse(SHARD_STOPS, "the nodes %#x wait for their operator", run.halted);
	FOR_EACH (slot, others)
		if (moves[slot].kind == MOVE_CLASSIC && reshard_was_disturbed(slot)) {
			excuse(OPEN_SLOT_STOPS, "slot %u is left open", slots[slot].number);
			others &= ~BIT(slot);
		}
	if (others != 0)
		violate("not served: slots %#x, beside a stopped shard", others);
}

static void
report_unserved(unsigned stopped, const char *unrest)
{
	unsigned waiting = stops_find_awaiting_forgotten();
	if (waiting != 0 && (stopped & ~stops_slots(waiting) & ~reshard_undecided(waiting)) == 0)
		violate("not served: the nodes %#x ask for a forgotten member", waiting);
	else
		violate("not served: slots %#x; %s", stopped,
			unrest != NULL ? unrest : "all nodes are at rest");
}

/* A source runs one job at a time, and serves the slots of those that wait. With the protocol of
 * Redis only the target has such a job, and asks again and again. */
static unsigned
queued_behind_halt(unsigned asker)
{
	unsigned stuck = reshard_undecided(run.halted), queued = 0, refused = 0;
	FOR_EACH (slot, stuck) {
		unsigned busy = facts[moves[slot].source].primary;
		const struct node_facts *source = &facts[busy];
		if (!HAS(source->moving, slot))
			continue;
		queued |= source->moving & source->owned & ~stuck;
		FOR_EACH (other, source->owned & ~source->moving & ~facts[asker].owned)
			if (moves[other].kind == MOVE_REDIS && HAS(moves[other].sources, busy) &&
			    HAS(moves[other].targets, asker))
				refused |= BIT(other);
	}
	FOR_EACH (node, copies_primaries()) /* a job that its target knows has begun */
		queued &= ~facts[node].moving | facts[node].owned;
	return queued | refused;
}

/* A stopped shard cannot end the job of an earlier round that its old file has brought back. */
static unsigned
recalled_by_halted(unsigned node)
{
	unsigned set = 0;
	FOR_EACH (slot, HAS(run.halted, node) ? facts[node].moving & ~facts[node].owned : 0)
		set |= HAS(moves[slot].ends, node) ? 0 : BIT(slot);
	return set;
}

static void
check_service(void)
{
	for (unsigned round = 0; run_goes_on(); round++) {
		uint64_t until_us = deadline_us();
		unsigned stopped = await_service();
		const char *unrest = await_rest(until_us);
		clients_pause();
		bool is_well = stopped == 0 && unrest == NULL;
		if (!run_goes_on())
			return;
		run.halted = is_well ? 0 : stops_find();
		if (run.halted == 0 && round < RESUMES_MAX && reshard_resume()) {
			clients_resume();
			continue;
		}
		if (is_well)
			return;
		show_nodes();
		FOR_EACH (node, run.nodes)
			stopped |= facts[node].moving & ~queued_behind_halt(node) &
				   ~recalled_by_halted(node);
		if (run.halted != 0)
			judge_halt(stopped);
		else
			report_unserved(stopped, unrest);
		FOR_EACH (slot, stopped)
			losses_judge_stopped(slot);
		run.is_over = true;
	}
}

/* ---- keys ---- */

static void
compare_with_primary(unsigned node)
{
	uint64_t until_us = deadline_us();
	struct answer ours, theirs;
	while (!run_ask(node, ASK_US, &ours, "DEBUG DIGEST") ||
	       !run_ask(facts[node].primary, ASK_US, &theirs, "DEBUG DIGEST") ||
	       strcmp(ours.text, theirs.text) != 0) {
		if (scheduler_now_us() > until_us) {
			losses_judge_replica(node);
			return;
		}
		run_sleep(SECOND);
	}
}

static void
check_keys(void)
{
	struct answer answer;
	for (unsigned slot = 0; slot < SLOTS && !violated(); slot++)
		FOR_EACH (node, copies_primaries()) {
			run_ask(node, ASK_US, &answer, "CLUSTER COUNTKEYSINSLOT %u",
				slots[slot].number);
			bool is_right = HAS(facts[node].owned, slot) ? clients_audit(slot, node)
								     : answer.number == 0;
			if (!is_right || HAS(facts[node].open, slot))
				losses_judge_keys(slot, node);
		}
	FOR_EACH (node, run.nodes & ~copies_primaries())
		if (!violated())
			compare_with_primary(node);
}

void
recovery_check(void)
{
	while (reshard_running() != 0)
		run_sleep(100 * MS);
	unsigned down = faults_await_end();
	unsigned stopped = down != 0 ? await_service() : 0;
	if (stopped != 0)
		judge_service_without(down, stopped);
	faults_end_all();
	/* A node without its folder never returns, so a shard that needs it stays down. */
	if (run.strangers != 0 && run_goes_on() && stopped != 0) {
		clients_pause();
		run.halted = stops_find() | run.strangers;
		FOR_EACH (slot, stopped)
			losses_judge_stopped(slot);
		run.is_over = true;
	} else if (run.strangers != 0 && run_goes_on() && !operators_rejoin()) {
		violate("not rejoined: the nodes %#x, which have lost their folders",
			run.strangers);
	}
	check_service();
	clients_pause();
	if (run_goes_on())
		check_keys();
}
