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
#include "tests/sim/node/scheduler.h"

#define EPISODES  3
#define SETTLE_US 30000000
#define LOOK_US   5000

struct options {
	uint64_t seeds, first;
	const char *only;
	bool off, all, verbose;
};

struct totals {
	uint64_t seeds, failed, virtual_us, episodes, failovers, longest_outage_us;
	uint64_t operations, acknowledged, lost, seeds_with_loss, not_linearizable;
};

static struct {
	struct options options;
	struct totals totals;
	struct shard shard;
	struct workload workload;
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

/* Waits until one primary has been settled for a node timeout, and has acknowledged a write.
 * Returns it, or NOBODY after a violation. */
static unsigned
settle(const char *after)
{
	struct shard *s = &run.shard;
	uint64_t until_us = scheduler_now_us() + SETTLE_US, since_us = 0;
	for (unsigned primary = NOBODY; !violated(); scheduler_sleep(LOOK_US)) {
		unsigned present = shard_settled_primary(s);
		if (present != primary || present == NOBODY)
			since_us = scheduler_now_us();
		primary = present;
		if (workload_has_acked(&run.workload, BIT(primary), since_us + s->timeout_us))
			return primary;
		if (scheduler_now_us() > until_us)
			violate("no progress: the shard has not recovered %d s after %s",
				SETTLE_US / 1000000, after);
	}
	return NOBODY;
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

static void
run_episodes(void)
{
	struct shard *s = &run.shard;
	unsigned primary = settle("the start");
	for (unsigned i = 0; i < EPISODES && primary != NOBODY; i++) {
		unsigned step = 1 + (unsigned)scheduler_random(2);
		struct episode e = {s, &run.workload, primary, (primary + step) % 3,
				    (primary + 3 - step) % 3};
		bool single = scheduler_random(3) == 0;
		save_files(s);
		(single ? faults_single : faults_storm)(&e);
		shard_heal(s);
		primary = settle(single ? "a single fault" : "a storm");
		run.totals.episodes++;
		run.totals.failovers += primary != e.p;
		if (e.outage_us > run.totals.longest_outage_us)
			run.totals.longest_outage_us = e.outage_us;
	}
}

static void
run_shard(void *owner)
{
	struct totals *t = &run.totals;
	(void)owner;
	run.shard = (struct shard){.mode = !run.options.off};
	shard_begin(&run.shard);
	workload_start(&run.workload, &run.shard);
	run_episodes();
	bool explains = !run.options.off || run.options.verbose;
	struct history_result result = workload_finish(&run.workload, explains ? stdout : NULL);
	shard_end(&run.shard);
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
		 "--verbose%s%s%s\n",
		 seed, seed, o->off ? " --off" : "", o->only != NULL ? " --only " : "",
		 o->only != NULL ? o->only : "");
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
		o->all |= c == 'a';
		o->verbose |= c == 'v';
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
	       "%lu episodes, %lu of them changed the primary; longest outage after a single "
	       "fault: "
	       "%lu ms\n"
	       "%lu operations, %lu writes acknowledged, %lu of them lost in %lu seeds\n"
	       "%lu seeds are not linearizable, %lu seeds failed\n",
	       t->seeds, o->off ? "no" : "yes", (double)t->virtual_us / 1e6,
	       (double)clock() / CLOCKS_PER_SEC, t->episodes, t->failovers,
	       t->longest_outage_us / 1000, t->operations, t->acknowledged, t->lost,
	       t->seeds_with_loss, t->not_linearizable, t->failed);
	if (o->off && t->lost == 0)
		puts("no write was lost without the mode, so these faults prove nothing");
	return t->failed != 0 || (o->off && t->lost == 0);
}
