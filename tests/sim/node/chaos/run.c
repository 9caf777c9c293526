/* tests/sim/node/chaos/run.c - draws the moves and the faults of each round. */
#include "tests/sim/node/chaos/run.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "proto/base/assert.h"
#include "proto/base/prng.h"
#include "tests/sim/node/chaos/clients.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/promises.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/chaos/scenarios.h"
#include "tests/sim/node/chaos/unserved.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/volume.h"

#define ROUND_FAULTS_MAX 4
#define MOVES_IN_A_ROW   12

struct run run;
static struct prng dice;

uint64_t
run_random(uint64_t bound)
{
	return run.is_random && scheduler_self() == run.task ? prng_below(&dice, bound)
							     : scheduler_random(bound);
}

/* Each step of a round begins a new sequence, whatever the step before has drawn. */
static void
begin_step(unsigned step)
{
	prng_seed(&dice, run.world->options.seed << 8 | run.world->rounds << 4 | step);
}

unsigned
any_of(unsigned set)
{
	for (uint64_t skip = set != 0 ? run_random(count_of(set)) : 0; skip > 0; skip--)
		set &= set - 1;
	return first_of(set);
}

uint64_t
any_time(uint64_t least_us, uint64_t most_us)
{
	double share = (double)run_random(1000) / 1000;
	return (uint64_t)((double)least_us * pow((double)most_us / (double)least_us, share));
}

bool
run_goes_on(void)
{
	return !violated() && !run.is_over;
}

bool
run_ask(unsigned node, uint64_t patience_us, struct answer *out, const char *format, ...)
{
	struct caller c = {.conn = NULL};
	char command[256];
	va_list arguments;
	va_start(arguments, format);
	ASSERT(vsnprintf(command, sizeof(command), format, arguments) < (int)sizeof(command));
	va_end(arguments);
	caller_call_within(&c, node, patience_us);
	caller_say(&c, "%s", command);
	caller_hear_within(&c, out, patience_us);
	caller_hang_up(&c);
	if (out->kind == ANSWER_ERROR)
		env_say("---- n%u refuses %s: %s", node, command, out->text);
	return out->kind != ANSWER_NONE && out->kind != ANSWER_ERROR;
}

/* ---- time ---- */

void
run_note(enum event event, unsigned node, unsigned slot)
{
	clients_hurry(slot, event == EVENT_OWNER ? node : NOBODY);
	if (!HAS(run.awaited, event))
		return;
	run.awaited = 0;
	run.event_node = node;
	run.event_slot = slot;
	scheduler_wake(run.task, scheduler_now_us());
}

bool
run_await(enum event event, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	run.awaited = BIT(event);
	while (run.awaited != 0 && scheduler_now_us() < until_us)
		faults_wait(until_us);
	bool has_come = run.awaited == 0;
	run.awaited = 0;
	return has_come;
}

void
run_sleep(uint64_t us)
{
	run_await(EVENT_COUNT, us);
}

/* ---- random rounds ---- */

static void
begin_moves(unsigned slot, bool only_atomic)
{
	static const enum move_kind kinds[] = {MOVE_VALKEY, MOVE_VALKEY, MOVE_REDIS};
	bool is_classic = !only_atomic && one_in(plan_has(SYNC_REPLICATION) ? 6 : 2);
	enum move_kind kind = is_classic ? MOVE_CLASSIC : kinds[run_random(3)];
	bool is_alone = copies_primaries() != copies_voters() ? !one_in(8) : one_in(2);
	if (is_alone && (run.world->faults != NO_FAULT || one_in(2))) {
		reshard_start(slot, NOBODY, kind, 1);
		if (!is_classic && one_in(3))
			reshard_add_slots(slot);
		return;
	}
	for (unsigned i = 0; i < 3; i++)
		reshard_start((slot + i) % SLOTS, NOBODY, one_in(4) ? MOVE_REDIS : kind,
			      MOVES_IN_A_ROW);
}

static void
await_moment(bool is_first)
{
	static const enum event of_moves[] = {EVENT_MOVE,  EVENT_GRANT, EVENT_GRANT,
					      EVENT_GRANT, EVENT_OWNER, EVENT_DISCARD};
	uint64_t drawn = run_random(8);
	if (is_first && reshard_running() != 0) {
		enum event event = of_moves[run_random(6)];
		for (uint64_t i = 0; i <= (event == EVENT_MOVE ? drawn : 0); i++)
			run_await(event, 5 * SECOND);
	} else if (drawn == 0) {
		run_await(EVENT_OWNER, 2 * plan.timeout_us);
	} else if (drawn == 1) {
		env_await_log(scheduler_now_us() + SECOND);
	} else if (drawn < 4) {
		run_sleep(any_time(10 * MS, 2 * plan.timeout_us));
	}
	run_sleep(any_time(100, 30 * MS));
	clients_burst(run.event_slot);
	run_sleep(run_random(300));
}

/* Most faults of a round strike the nodes that have one slot, or are about to get it. */
static unsigned
choose_victim(unsigned slot)
{
	const struct move *move = &moves[slot];
	unsigned node = move->kind == MOVE_NONE ? copies_owner(slot)
			: one_in(2)             ? move->source
						: move->target;
	if (node == NOBODY || one_in(12))
		return any_of(run.nodes);
	return one_in(plan.theme == ANYTHING ? 2 : 6) ? any_of(copies_shard(node)) : node;
}

/* A delay or a cut mostly does harm only if a node crashes meanwhile. */
static void
strike(unsigned slot)
{
	unsigned victim = choose_victim(slot);
	if (!run.hosts[victim].alive)
		victim = any_of(copies_shard(victim));
	enum fault_kind kind = faults_draw_kind(victim);
	unsigned primary = moves[slot].kind != MOVE_NONE ? moves[slot].source : copies_owner(slot);
	faults_draw(kind, victim);
	if (HAS(DELAYS | CUTS, kind) && primary != NOBODY && run.world->faults == SEVERAL_FAULTS &&
	    (plan.theme != ANYTHING || one_in(3))) {
		run_sleep(any_time(5 * MS, kind == LOST_PACKETS ? 50 * MS : 500 * MS));
		faults_draw(CRASH, primary);
	}
}

static void
draw_round(bool only_atomic)
{
	static const enum fault_count counts[] = {NO_FAULT, ONE_FAULT, ONE_FAULT, SEVERAL_FAULTS,
						  SEVERAL_FAULTS};
	enum fault_count faults = run.world->faults = counts[run_random(5)];
	uint64_t count = faults == SEVERAL_FAULTS ? 2 + run_random(ROUND_FAULTS_MAX - 1)
						  : faults == ONE_FAULT;
	env_say("---- the round has %lu faults", count);
	unserved_begin();
	run.event_slot = (unsigned)run_random(SLOTS);
	if (only_atomic || count == 0 || plan.theme == GROWING ||
	    (plan.theme == ANYTHING && !one_in(3)))
		begin_moves(run.event_slot, only_atomic);
	for (unsigned i = 0; i < count && faults_count() < count && run_goes_on(); i++) {
		begin_step(2 + 2 * i);
		await_moment(i == 0);
		begin_step(3 + 2 * i);
		strike(run.event_slot);
	}
}

bool
run_knows(const char *name)
{
	return name == NULL || strcmp(name, "migration") == 0 ||
	       strcmp(name, "sync_silence") == 0 || scenario_named(name) != NULL;
}

bool
run_is_named(const char *name)
{
	const char *fault = run.world->options.fault;
	return fault != NULL && strcmp(fault, name) == 0;
}

static void
begin_cluster(struct world *w, const struct scenario *scenario)
{
	run = (struct run){.world = w,
			   .hosts = w->hosts,
			   .task = scheduler_self(),
			   .is_random = scenario == NULL};
	w->faults = UNCOUNTED_FAULTS;
	begin_step(1);
	snprintf(run.folder, sizeof(run.folder), "%s/%u", w->root, w->rounds);
	ASSERT(mkdir(run.folder, 0700) == 0);
	plan_draw(scenario != NULL ? &scenario->outline : NULL);
	copies_begin();
	faults_forget();
	reshard_forget();
	clients_begin();
	plan_form();
}

static void
end_cluster(void)
{
	if (run.is_over && !violated())
		excuse(CLUSTER_GIVEN_UP, "it is left with a stopped slot or with wrong keys");
	callers_end();
	FOR_EACH (node, BIT(run.world->host_count) - 1) {
		volume_unmount(&run.hosts[node]);
		host_switch_off(&run.hosts[node]);
	}
}

void
run_tell(struct world *w)
{
	const struct scenario *scenario = scenario_named(w->options.fault);
	begin_cluster(w, scenario);
	unsigned rounds = scenario != NULL ? 1 : plan.theme == GROWING ? 2 : 3;
	while (w->rounds < rounds && !violated()) {
		if (run.is_over) {
			end_cluster();
			begin_cluster(w, scenario);
			continue;
		}
		env_say("---- round %u", w->rounds++);
		begin_step(0);
		run.taken_over = run.outbidders = 0;
		clients_resume();
		run_sleep(100 * MS);
		plan_add_new_shard();
		copies_begin_round();
		FOR_EACH (node, run.nodes)
			files_copy(node, false);
		if (scenario != NULL)
			scenario->play();
		else
			draw_round(run_is_named("migration"));
		recovery_check();
		unserved_end();
		promises_check_time();
		faults_forget();
		reshard_forget();
	}
	end_cluster();
}
