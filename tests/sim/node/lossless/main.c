/* tests/sim/node/lossless/main.c - runs seeds of one shard with sync-replication. The options are
 * described by scripts/sim-node --help.
 *
 * Exit status: 0 clean, 1 a violation (its seed is printed), 2 it could not run.
 */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/eal.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/faults.h"
#include "tests/sim/node/lossless/fences.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/schedules.h"
#include "tests/sim/node/scheduler.h"

#define EPISODES     3
#define BOTH_ONE     10 /* one in so many has min-sync-replicas 2, and only storms */
#define DETECTOR_ONE 4  /* one in so many has cluster-shard-timeout */
#define FENCES_ONE   20 /* one in so many seeds ends with the checks of fences.h */

struct options {
	uint64_t seeds, first;
	const char *only;
	bool off, fences, all, verbose;
};

struct totals {
	uint64_t seeds, failed, virtual_us, episodes, failovers, takeovers, longest_outage_us;
	uint64_t operations, acknowledged, lost, seeds_with_loss, not_linearizable;
};

static struct {
	struct options options;
	struct totals totals;
	struct shard shard;
	struct workload workload;
	uint64_t seed;
	char replay[160];
} run;

const char *
env_speaker(void)
{
	for (const struct host *host = run.shard.hosts; host < run.shard.hosts + SHARD_HOSTS;
	     host++)
		for (unsigned k = 0; host->alive && k <= host->shape.data_lcores; k++)
			if (host->tasks[k] == scheduler_self())
				return host->name;
	return "";
}

static void
save_files(struct shard *s)
{
	for (unsigned i = 0; i < s->members; i++) {
		shard_keep_file(s, i);
		if (scheduler_random(2) == 0)
			shard_tell(s, i, "BGSAVE");
	}
}

static bool
is_only(const char *name)
{
	return run.options.only != NULL && strcmp(run.options.only, name) == 0;
}

/* Returns the name of the episode. */
static const char *
run_episode(struct episode *e)
{
	const char *only = run.options.only;
	uint64_t drawn = e->shard->needs_both ? 1 : scheduler_random(5);
	env_say("---- next episode: P is n%u, R is n%u, Q is n%u", e->p, e->r, e->q);
	if (only != NULL ? is_only("single") : drawn == 0) {
		if (recovery_await_calm(e))
			faults_single(e);
		return "a single fault";
	}
	if (only != NULL ? is_only("storm") : drawn < 4) {
		faults_storm(e);
		return "a storm";
	}
	const struct schedule *schedule =
		only != NULL ? schedule_named(only) : schedule_draw(e->shard->fourth);
	env_say("---- schedule %s", schedule->name);
	e->began_calm = shard_is_calm(e->shard);
	e->workload->think_us = THINK_BUSY_US;
	schedule->run(e);
	e->workload->think_us = THINK_US;
	e->workload->writing = e->workload->reading = EVERYBODY;
	return schedule->name;
}

static void
run_episodes(struct episode *e)
{
	struct totals *t = &run.totals;
	bool is_settled = recovery_await(e, "the start");
	for (unsigned i = 0; i < EPISODES && is_settled && !is_only("fences"); i++) {
		unsigned before = e->p;
		save_files(e->shard);
		e->may_stop = false;
		const char *name = run_episode(e);
		shard_heal(e->shard);
		is_settled = recovery_await(e, name);
		t->episodes++;
		t->failovers += e->p != before;
		if (e->outage_us > t->longest_outage_us)
			t->longest_outage_us = e->outage_us;
	}
}

static enum fourth_member
draw_fourth_member(void)
{
	const struct schedule *schedule =
		run.options.only != NULL ? schedule_named(run.options.only) : NULL;
	uint64_t drawn = scheduler_random(10);
	if (schedule != NULL)
		return schedule->needs;
	return drawn < 8 ? FOURTH_NONE : drawn == 8 ? FOURTH_ELIGIBLE : FOURTH_INELIGIBLE;
}

static void
run_shard(void *owner)
{
	struct totals *t = &run.totals;
	struct episode e = {.shard = &run.shard, .workload = &run.workload};
	(void)owner;
	run.shard = (struct shard){.mode = !run.options.off, .fourth = draw_fourth_member()};
	run.shard.needs_both =
		run.shard.mode && run.shard.fourth == FOURTH_NONE &&
		(run.options.only == NULL || is_only("storm") || is_only("fences")) &&
		run.seed % BOTH_ONE == 3;
	if (run.seed % DETECTOR_ONE == 2)
		run.shard.shard_timeout_ms = 30 + (uint32_t)scheduler_random(120);
	shard_begin(&run.shard);
	workload_start(&run.workload, &run.shard);
	run_episodes(&e);
	bool checks_fences =
		run.shard.mode && (run.options.fences || is_only("fences") ||
				   (run.options.only == NULL && scheduler_random(FENCES_ONE) == 0));
	if (checks_fences)
		recovery_await_calm(&e);
	bool explains = !run.options.off || run.options.verbose;
	struct history_result result = workload_finish(&run.workload, explains ? stdout : NULL);
	if (checks_fences && !violated())
		fences_check(&run.shard, e.p);
	shard_end(&run.shard);
	t->takeovers += e.takeovers;
	t->operations += result.operations;
	t->acknowledged += result.acknowledged;
	t->lost += result.lost;
	t->seeds_with_loss += result.lost > 0;
	t->not_linearizable += !violated() && result.verdict != HISTORY_LINEARIZABLE;
	if (result.verdict == HISTORY_MALFORMED ||
	    (result.verdict != HISTORY_LINEARIZABLE && !run.options.off))
		violate("not linearizable: %s", history_verdict_name(result.verdict));
}

static void
run_seed(uint64_t seed)
{
	static const struct net_faults faults = {
		.loss = 20, .duplicate = 5, .reorder = 20, .delay_us = 30, .jitter_us = 40};
	const struct options *o = &run.options;
	snprintf(run.replay, sizeof(run.replay),
		 "seed %lu failed: scripts/sim-node --lossless --first %lu --seeds 1 "
		 "--verbose%s%s%s%s\n",
		 seed, seed, o->off ? " --off" : "", o->fences ? " --fences" : "",
		 o->only != NULL ? " --only " : "", o->only != NULL ? o->only : "");
	run.seed = seed;
	violations_forget();
	scheduler_begin(seed);
	env_begin(o->verbose);
	net_begin(&faults);
	if (!scheduler_run(scheduler_start(run_shard, NULL)))
		violate("no task is due any more");
	if (violated())
		fputs(run.replay, stdout);
	run.totals.seeds++;
	run.totals.failed += violated();
	run.totals.virtual_us += scheduler_passed_us();
}

static void
on_crash(int signal_number)
{
	(void)!write(STDOUT_FILENO, run.replay, strlen(run.replay));
	signal(signal_number, SIG_DFL);
	raise(signal_number);
}

static bool
read_options(int argc, char **argv, struct options *o)
{
	static const struct option options[] = {
		{"seeds",   1, NULL, 'n'},
                {"first",   1, NULL, 'f'},
                {"only",    1, NULL, 'x'},
		{"off",     0, NULL, 'o'},
                {"all",     0, NULL, 'a'},
                {"verbose", 0, NULL, 'v'},
		{"fences",  0, NULL, 'c'},
                {NULL,      0, NULL, 0  },
	};
	*o = (struct options){.seeds = 20, .first = 1};
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
		if (c == 'n')
			o->seeds = strtoull(optarg, NULL, 10);
		else if (c == 'f')
			o->first = strtoull(optarg, NULL, 10);
		else if (c == 'x')
			o->only = optarg;
		else if (c == '?')
			return false;
		o->off |= c == 'o';
		o->fences |= c == 'c';
		o->all |= c == 'a';
		o->verbose |= c == 'v';
	}
	if (o->only != NULL && schedule_named(o->only) == NULL && !is_only("single") &&
	    !is_only("storm") && !is_only("fences")) {
		fprintf(stderr, "there is no episode %s\n", o->only);
		return false;
	}
	return optind == argc && o->seeds > 0;
}

int
main(int argc, char **argv)
{
	const struct options *o = &run.options;
	const struct totals *t = &run.totals;
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (!read_options(argc, argv, &run.options) || !sim_eal_start("512"))
		return 2;
	signal(SIGABRT, on_crash);
	signal(SIGSEGV, on_crash);
	for (uint64_t i = 0; i < o->seeds && (t->failed == 0 || o->all); i++)
		run_seed(o->first + i);
	printf("%lu seeds with sync-replication %s, %.0f virtual s in %.1f s of CPU\n"
	       "%lu episodes, %lu of them changed the primary, %lu needed TAKEOVER\n"
	       "longest outage after a single fault: %lu ms\n"
	       "%lu operations, %lu writes acknowledged, %lu of them lost in %lu seeds\n"
	       "%lu seeds are not linearizable, %lu seeds failed\n",
	       t->seeds, o->off ? "no" : "yes", (double)t->virtual_us / 1e6,
	       (double)clock() / CLOCKS_PER_SEC, t->episodes, t->failovers, t->takeovers,
	       t->longest_outage_us / 1000, t->operations, t->acknowledged, t->lost,
	       t->seeds_with_loss, t->not_linearizable, t->failed);
	if (o->off && t->lost == 0)
		puts("no write was lost without the mode, so these faults prove nothing");
	return t->failed != 0 || (o->off && t->lost == 0);
}
