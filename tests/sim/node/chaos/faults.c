/* tests/sim/node/chaos/faults.c - keeps a list of faults, and derives the state of the network, the
 * disks and the processes from those that have not ended. */
#include "tests/sim/node/chaos/faults.h"

#include "proto/base/assert.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/operators.h"
#include "tests/sim/node/chaos/pairs.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/volume.h"

#define CLIENTS    BIT(run.world->host_count) /* their machine */
#define FAULTS_MAX 128
#define LOOK_US    (100 * MS)
#define ASK_US     (5 * MS)
#define REFUSAL_US (10 * SECOND) /* between the starts of a node that refuses its files */
#define LOOP_MAX   6             /* further crashes of a loop */
#define LONG       0             /* as most_us: 3 node timeouts */

static const struct {
	const char *name;
	unsigned weights[THEME_COUNT];
	uint64_t least_us, most_us;
} kinds[FAULT_KIND_COUNT] = {
	/* clang-format off */
	[CRASH]           = {"crash",            {10, 10, 5}, 200 * MS,   LONG},
	[KILL]            = {"kill",             { 3,  1, 0}, 200 * MS,   LONG},
	[SECOND_CRASH]    = {"second crash",     { 3,  6, 0}, 200 * MS,   5 * SECOND},
	[DAMAGED_FILE]    = {"damaged file",     { 3,  0, 0}, 200 * MS,   5 * SECOND},
	[OLD_FOLDER]      = {"old folder",       { 3,  0, 0}, 200 * MS,   5 * SECOND},
	[EMPTY_FOLDER]    = {"empty folder",     { 3,  1, 1}, 200 * MS,   LONG},
	[NEW_ADDRESS]     = {"new address",      { 3,  2, 1}, 200 * MS,   LONG},
	[CRASH_LOOP]      = {"crash loop",       { 3,  3, 1}, 200 * MS,   2 * SECOND},
	[LOST_ZONE]       = {"lost zone",        { 4,  1, 1}, SECOND,     LONG},
	[MACHINE_POWER]   = {"power of machine", { 3,  1, 0}, SECOND,     LONG},
	[ALL_POWER]       = {"power of all",     { 3,  1, 4}, SECOND,     LONG},
	[STAYS_DOWN]      = {"stays down",       { 3,  1, 5}, NEVER,      NEVER},
	[PLANNED_STOP]    = {"planned stop",     { 3,  0, 0}, SECOND,     LONG},
	[FREEZE]          = {"freeze",           { 3,  0, 0}, 500 * MS,   LONG},
	[CONTROL_STOP]    = {"control stop",     { 3,  0, 0}, MS,         300 * MS},
	[CUT_OFF]         = {"cut off",          { 3,  0, 0}, 500 * MS,   LONG},
	[ONE_WAY_CUT]     = {"one-way cut",      { 3,  0, 0}, 500 * MS,   LONG},
	[BUS_CUT]         = {"bus cut",          { 3,  1, 5}, SECOND,     LONG},
	[LAGGING_REPLICA] = {"lagging replica",  { 3,  2, 0}, 50 * MS,    5 * SECOND},
	[LOST_PACKETS]    = {"lost packets",     { 3,  3, 0}, 10 * MS,    200 * MS},
	[SLOW_DISK]       = {"slow disk",        { 3,  6, 1}, SECOND,     10 * SECOND},
	[HUNG_DISK]       = {"hung disk",        { 5,  2, 0}, SECOND,     LONG},
	[FULL_DISK]       = {"full disk",        { 9,  1, 0}, 100 * MS,   5 * SECOND},
	[SNAPSHOT]        = {"snapshot",         { 3,  0, 0}, MS,         MS},
	[FAILOVER]        = {"failover",         { 5,  4, 0}, 5 * SECOND, 5 * SECOND},
	[FORCED_FAILOVER] = {"forced failover",  { 3,  0, 0}, 5 * SECOND, 5 * SECOND},
	[CANCEL]          = {"cancel",           {15,  0, 1}, MS,         MS},
	/* clang-format on */
};

static struct fault {
	enum fault_kind kind;
	unsigned nodes;
	unsigned from, to; /* the ends of the links that it affects */
	uint64_t began_us, until_us, sync_us;
	bool is_over;
} faults[FAULTS_MAX], *end = faults;
static unsigned told_to_stop, begun;

const char *
faults_name(enum fault_kind kind)
{
	return kinds[kind].name;
}

unsigned
faults_struck_during(unsigned set, uint64_t from_us, uint64_t to_us)
{
	unsigned nodes = 0;
	for (const struct fault *f = faults; f < end; f++)
		nodes |= HAS(set, f->kind) && f->until_us > from_us && f->began_us <= to_us
				 ? f->nodes
				 : 0;
	return nodes;
}

unsigned
faults_struck_after(unsigned set, uint64_t after_us)
{
	return faults_struck_during(set, after_us, NEVER);
}

unsigned
faults_struck(unsigned set)
{
	return faults_struck_after(set, 0);
}

static unsigned
suffering(unsigned set)
{
	return faults_struck_after(set, scheduler_now_us());
}

/* ---- lasting effects ---- */

static void
apply_to_link(unsigned from, unsigned to)
{
	unsigned set = 0;
	for (const struct fault *f = faults; f < end; f++)
		if (!f->is_over &&
		    ((HAS(f->from, from) && HAS(f->to, to)) ||
		     (f->kind != ONE_WAY_CUT && HAS(f->from, to) && HAS(f->to, from))))
			set |= BIT(f->kind);
	net_cut(from, to, HAS(set, CUT_OFF) || HAS(set, ONE_WAY_CUT));
	net_drop(from, to, HAS(set, LOST_PACKETS) ? NET_DATA : NET_NOTHING);
	net_hold(from, to,
		 (HAS(set, BUS_CUT) ? NET_BUS : 0) | (HAS(set, LAGGING_REPLICA) ? NET_DATA : 0));
}

static void
apply_to_node(unsigned node)
{
	struct host *host = &run.hosts[node];
	struct volume_faults *disk = volume_faults(host);
	if (!host->alive && !HAS(suffering(ENDS), node)) {
		env_say("---- n%u starts", node);
		volume_remove_trap(
			host); /* it may have stopped before the crash that was aimed at it */
		host_boot(host);
	}
	*disk = (struct volume_faults){.hangs = HAS(suffering(BIT(HUNG_DISK)), node),
				       .is_full = HAS(suffering(BIT(FULL_DISK)), node),
				       .sync_us = plan.sync_us[node]};
	for (const struct fault *f = faults; f < end; f++)
		disk->sync_us += !f->is_over && HAS(f->nodes, node) ? f->sync_us : 0;
	if (host->alive && !volume_has_exited(host))
		host_freeze(host, HAS(suffering(BIT(FREEZE)), node));
}

static void
apply(void)
{
	FOR_EACH (node, run.nodes) {
		apply_to_node(node);
		FOR_EACH (peer, run.nodes | CLIENTS)
			apply_to_link(node, peer);
		apply_to_link(first_of(CLIENTS), node);
	}
}

static struct fault *
add(enum fault_kind kind, unsigned nodes, uint64_t us)
{
	ASSERT(end < faults + FAULTS_MAX);
	*end = (struct fault){.kind = kind,
			      .nodes = nodes,
			      .began_us = scheduler_now_us(),
			      .until_us = us == NEVER ? NEVER : scheduler_now_us() + us};
	return end++;
}

/* ---- the end of a process ---- */

static void
end_process(unsigned node, void (*kill)(struct host *host))
{
	struct host *host = &run.hosts[node];
	if (!host->alive)
		return;
	if (host_has_ended(host)) /* it still has to close its files */
		*volume_faults(host) = (struct volume_faults){0};
	FOR_EACH (slot, facts[node].owned)
		copies_refresh(slot);
	volume_kill(host, kill);
	copies_note_end(node);
}

/* Ending a node takes time, in which the others must not run. */
static void
cut_power(unsigned nodes)
{
	FOR_EACH (node, nodes & copies_running()) {
		host_freeze(&run.hosts[node], true);
		volume_faults(&run.hosts[node])->hangs = true;
	}
	FOR_EACH (node, nodes) {
		end_process(node, host_kill);
		host_switch_off(&run.hosts[node]);
		volume_lose_power(&run.hosts[node]);
	}
}

/* A node may end because it was told to, because its disk is full, or because of its files. */
static void
restart_ended(unsigned node)
{
	bool has_exited = volume_has_exited(&run.hosts[node]);
	bool is_damaged = files_are_refused(node) && HAS(faults_struck(BIT(DAMAGED_FILE)), node);
	end_process(node, host_kill_process);
	add(has_exited ? CRASH : PLANNED_STOP, BIT(node), is_damaged ? REFUSAL_US : SECOND);
	if (!is_damaged && !HAS(faults_struck(BIT(FULL_DISK)) | told_to_stop, node))
		violate("n%u has ended by itself", node);
	told_to_stop &= ~BIT(node);
}

/* A node stays down until its keeper has left. Other faults must be able to end meanwhile. */
static void
await_keepers(struct fault *f)
{
	FOR_EACH (node, f->nodes & ~suffering(ENDS))
		if (host_hurry_keeper(&run.hosts[node]))
			f->until_us = scheduler_now_us() + HOST_KEEPER_POLL_US;
}

void
faults_wait(uint64_t until_us)
{
	bool has_changed = false;
	if (until_us > scheduler_now_us() + LOOK_US)
		until_us = scheduler_now_us() + LOOK_US;
	for (const struct fault *f = faults; f < end; f++)
		until_us = !f->is_over && f->until_us < until_us ? f->until_us : until_us;
	scheduler_wait(until_us);
	FOR_EACH (node, run.nodes) {
		const struct host *host = &run.hosts[node];
		if (host->alive && (volume_has_exited(host) || host_has_ended(host)))
			restart_ended(node);
	}
	for (struct fault *f = faults; f < end; f++)
		if (!f->is_over && HAS(ENDS, f->kind))
			await_keepers(f);
	for (struct fault *f = faults; f < end; f++)
		if (!f->is_over && f->until_us <= scheduler_now_us()) {
			env_say("---- over: %s of n%u", kinds[f->kind].name, first_of(f->nodes));
			has_changed = f->is_over = true;
		}
	if (has_changed)
		apply();
}

/* ---- the beginning of a fault ---- */

static uint64_t
duration_of(enum fault_kind kind)
{
	uint64_t most_us = kinds[kind].most_us != LONG ? kinds[kind].most_us : 3 * plan.timeout_us;
	if (most_us == NEVER || (kind == HUNG_DISK && one_in(2)))
		return NEVER;
	return any_time(kinds[kind].least_us, most_us);
}

static void
crash_successor(unsigned node)
{
	if (!run_await(EVENT_OWNER, SECOND))
		run.event_node = any_of(copies_shard(node));
	run_sleep(any_time(MS, SECOND));
	faults_begin(CRASH, run.event_node, duration_of(SECOND_CRASH));
}

static void
crash_again(unsigned node)
{
	for (uint64_t left = 2 + run_random(LOOP_MAX - 1); left > 0; left--) {
		for (uint64_t us = 0; us < 5 * SECOND && !run.hosts[node].alive; us += 10 * MS)
			run_sleep(10 * MS);
		run_sleep(any_time(MS, 3 * SECOND));
		faults_begin(CRASH, node, duration_of(CRASH_LOOP));
	}
}

static void
command(struct fault *f, unsigned node)
{
	unsigned replica = any_of(copies_shard(node) & ~copies_primaries());
	struct answer answer;
	if (f->kind == PLANNED_STOP) {
		told_to_stop |= BIT(node);
		run.stops_plainly = one_in(2);
		run_ask(node, ASK_US, &answer,
			run.stops_plainly ? "SHUTDOWN" : "SHUTDOWN FAILOVER");
	} else if (f->kind == SNAPSHOT) {
		run_ask(node, ASK_US, &answer,
			HAS(plan.appending, node) ? "BGREWRITEAOF" : "BGSAVE");
	} else if (f->kind == CANCEL) {
		run_ask(node, ASK_US, &answer, "CLUSTER CANCELSLOTMIGRATIONS");
		run_ask(node, ASK_US, &answer, "CLUSTER MIGRATION CANCEL ALL");
	} else if (replica != NOBODY) {
		f->nodes = copies_shard(node);
		run_ask(replica, ASK_US, &answer,
			f->kind == FAILOVER ? "CLUSTER FAILOVER" : "CLUSTER FAILOVER FORCE");
	}
}

static void
strike(struct fault *f, unsigned node, uint64_t us)
{
	if (HAS(POWER_FAILURES, f->kind)) {
		f->nodes = f->kind == ALL_POWER ? copies_shard(node) : plan_machine(node);
		FOR_EACH (other, f->kind == ALL_POWER ? run.nodes & ~f->nodes : 0)
			add(ALL_POWER, BIT(other), us / 2 + duration_of(ALL_POWER));
		cut_power(f->kind == ALL_POWER ? run.nodes : f->nodes);
	} else if (HAS(CRASHES, f->kind)) {
		end_process(node, HAS(KEPT_CRASHES, f->kind) ? host_kill_process : host_kill);
	} else if (f->kind == CONTROL_STOP) {
		run.hosts[node].control_stop =
			(struct control_stop){1 + (unsigned)run_random(12), us};
	} else if (f->kind == SLOW_DISK) {
		f->sync_us = any_time(10 * MS, SECOND);
	} else if (f->kind == PLANNED_STOP || f->kind >= SNAPSHOT) {
		command(f, node);
	}
	if (f->kind == DAMAGED_FILE)
		files_flip_bit(node);
	if (f->kind == OLD_FOLDER)
		files_restore(node);
	if (f->kind == EMPTY_FOLDER || f->kind == NEW_ADDRESS)
		host_switch_off(&run.hosts[node]); /* an earlier crash may have left a keeper */
	if (f->kind == EMPTY_FOLDER) {
		files_remove(node);
		run.strangers |= BIT(node);
	}
	if (f->kind == NEW_ADDRESS)
		host_renumber(&run.hosts[node]);
	apply();
	if (f->kind == CRASH_LOOP)
		crash_again(node);
	if (f->kind == SECOND_CRASH)
		crash_successor(node);
}

void
faults_begin_between(enum fault_kind kind, unsigned node, unsigned peers, uint64_t us)
{
	struct fault *f = add(kind, BIT(node), us);
	bool is_inward = one_in(2);
	env_say("---- fault: %s of n%u, for %.3f s, peers %#x", kinds[kind].name, node,
		us == NEVER ? -1 : (double)us / SECOND, peers);
	begun++;
	if (run.hosts[node].alive)
		pairs_count(kind);
	f->from = is_inward ? peers : BIT(node);
	f->to = is_inward ? BIT(node) : peers;
	if (count_of(peers) < count_of(run.nodes) - 1)
		f->nodes |= peers;
	FOR_EACH (slot, facts[facts[node].primary].owned)
		clients_hurry(slot, NOBODY);
	strike(f, node, us);
}

void
faults_begin(enum fault_kind kind, unsigned node, uint64_t us)
{
	unsigned peers = HAS(CUTS, kind) ? run.nodes : 0;
	if (kind == LAGGING_REPLICA || kind == LOST_PACKETS)
		peers = copies_shard(node);
	faults_begin_between(kind, node, peers & ~BIT(node), us);
}

void
faults_cut_shard(unsigned node, uint64_t us)
{
	faults_begin_between(BUS_CUT, node, run.nodes & ~copies_shard(node), us);
	end[-1].nodes = end[-1].from = copies_shard(node);
	end[-1].to = run.nodes & ~copies_shard(node);
	apply();
}

void
faults_lose_zone(unsigned replicas, uint64_t off_us, uint64_t cut_us)
{
	unsigned zone = copies_primaries() | replicas;
	env_say("---- fault: lost zone %#x, for %.3f s, and cut off for %.3f s more", zone,
		(double)off_us / SECOND, (double)cut_us / SECOND);
	begun++;
	pairs_count(LOST_ZONE);
	add(LOST_ZONE, zone, off_us);
	struct fault *cut = add(CUT_OFF, zone, off_us + cut_us);
	cut->from = zone;
	cut->to = (run.nodes | CLIENTS) & ~zone;
	cut_power(zone);
	apply();
	run_sleep(off_us / 2);
	operators_take_over(zone);
}

unsigned
faults_count(void)
{
	return begun;
}

uint64_t
faults_began_us(void)
{
	return faults[0].began_us;
}

uint64_t
faults_lasted_us(void)
{
	return sooner(faults[0].until_us, scheduler_now_us()) - faults[0].began_us;
}

/* Nodes that have all changed their addresses could not find each other. TAKEOVER is outside the
 * guarantee of sync-replication. */
static bool
can_strike(enum fault_kind kind, unsigned node)
{
	if (kind == SECOND_CRASH || kind == CRASH_LOOP)
		return run.world->faults == SEVERAL_FAULTS;
	if (kind == OLD_FOLDER)
		return !HAS(run.strangers, node);
	if (kind == EMPTY_FOLDER)
		return run.strangers == 0 &&
		       (facts[node].primary != node ||
			(facts[node].has_slots && count_of(copies_voters()) > 2));
	if (kind == NEW_ADDRESS)
		return faults_struck(BIT(NEW_ADDRESS)) == 0;
	if (kind == LOST_ZONE)
		return !plan_has(SYNC_REPLICATION);
	if (kind == FULL_DISK)
		return HAS(plan.appending, node);
	return kind != CANCEL || facts[node].moving != 0;
}

static unsigned
weight_of(enum fault_kind kind, unsigned node)
{
	return can_strike(kind, node) ? kinds[kind].weights[plan.theme] : 0;
}

enum fault_kind
faults_draw_kind(unsigned node)
{
	enum fault_kind kind = 0;
	uint64_t sum = 0;
	for (unsigned i = 0; i < FAULT_KIND_COUNT; i++)
		sum += weight_of(i, node);
	for (uint64_t drawn = run_random(sum); drawn >= weight_of(kind, node); kind++)
		drawn -= weight_of(kind, node);
	return kind;
}

/* The nodes of a shard have the same writes, so their disks are busy at the same time. */
static void
slow_down_shard(unsigned node)
{
	FOR_EACH (member, copies_shard(node)) {
		faults_begin(SLOW_DISK, member, 10 * SECOND);
		end[-1].sync_us = run_random(400 * MS);
	}
	apply();
}

void
faults_draw(enum fault_kind kind, unsigned node)
{
	bool has_several = run.world->faults == SEVERAL_FAULTS;
	if (HAS(CRASHES, kind) && kind != LOST_ZONE && run.hosts[node].alive &&
	    one_in(5)) { /* inside a write or a sync */
		volume_set_trap(&run.hosts[node], STEPS_OF_FOLDERS, (unsigned)run_random(8));
		volume_await_trap(&run.hosts[node], 100 * MS);
	}
	if (kind == BUS_CUT && !one_in(3))
		faults_cut_shard(node, duration_of(kind));
	else if (kind == SLOW_DISK && plan.theme == CRASHING && has_several)
		slow_down_shard(node);
	else if (kind == NEW_ADDRESS && has_several &&
		 (copies_voters() & ~copies_shard(node)) != 0 && one_in(2))
		FOR_EACH (member, copies_shard(node))
			faults_begin(kind, member, any_time(200 * MS, 2 * SECOND));
	else if (kind == LOST_ZONE)
		faults_lose_zone(0, duration_of(kind), 1 + run_random(3 * plan.timeout_us));
	else if (HAS(CUTS, kind) && one_in(3))
		faults_begin_between(kind, node, BIT(any_of(run.nodes & ~BIT(node))),
				     duration_of(kind));
	else
		faults_begin(kind, node, duration_of(kind));
}

/* ---- the end of a round ---- */

unsigned
faults_await_end(void)
{
	for (const struct fault *f = faults; f < end; f++)
		while (!f->is_over && f->until_us != NEVER && run_goes_on())
			faults_wait(NEVER);
	return suffering(ANY_FAULT) | run.strangers;
}

void
faults_end(unsigned set)
{
	for (struct fault *f = faults; f < end; f++)
		if (!f->is_over && HAS(set, f->kind))
			f->until_us = scheduler_now_us();
	const struct fault *ended = end;
	faults_wait(scheduler_now_us());
	for (const struct fault *f = faults; f < ended; f++)
		while (!f->is_over && HAS(set, f->kind)) /* see await_keepers() */
			faults_wait(NEVER);
}

void
faults_end_all(void)
{
	faults_end(ANY_FAULT);
}

void
faults_forget(void)
{
	end = faults;
	told_to_stop = begun = 0;
}
