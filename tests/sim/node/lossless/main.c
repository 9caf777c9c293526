/* tests/sim/node/lossless/main.c - runs seeds of one shard with sync-replication. The options are
 * described by scripts/sim node --help.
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
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/lossless/address.h"
#include "tests/sim/node/lossless/faults.h"
#include "tests/sim/node/lossless/fences.h"
#include "tests/sim/node/lossless/outages.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/schedules.h"
#include "tests/sim/node/scheduler.h"

#define EPISODES     3
#define BOTH_ONE     10 /* one in so many has min-sync-replicas 2, and only storms */
#define DETECTOR_ONE 4  /* one in so many has cluster-shard-timeout */
#define SMALL_ONE    8  /* one in so many has no voter, and as many have one */
#define FENCES_ONE   20 /* one in so many seeds ends with the checks of fences.h */

struct options {
	uint64_t seeds, first, episodes;
	const char *only;
	enum files files; /* FILES_COUNT: from the seed */
	bool off, address, fences, all, verbose;
};

struct totals {
	uint64_t seeds, failed, virtual_us, episodes, failovers, longest_outage_us;
	uint64_t longest_recovery_us, stops, censuses, excused;
	uint64_t operations, acknowledged, lost, seeds_with_loss, not_linearizable;
	struct address_totals address;
};

static struct {
	struct options options;
	struct totals totals;
	struct shard shard;
	struct workload workload;
	struct census_watch census;
	uint64_t seed;
	char replay[200];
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
	for (unsigned i = 0; i < s->members && s->setup.files == FILES_RDB; i++) {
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

/* Returns the schedule that --only names for this seed, or NULL. */
static const struct schedule *
chosen_schedule(void)
{
	if (is_only("outages"))
		return outage_of_seed(run.seed);
	return run.options.only != NULL ? schedule_named(run.options.only) : NULL;
}

/* Returns the name of the episode. */
static const char *
run_episode(struct episode *e)
{
	const char *only = run.options.only;
	const struct setup *setup = &e->shard->setup;
	const struct schedule *schedule = only != NULL ? chosen_schedule() : schedule_draw(setup);
	uint64_t drawn = setup->needs_both ? 1 : scheduler_random(5);
	env_say("---- next episode: P is n%u, R is n%u, Q is n%u", e->p, e->r, e->q);
	if (only != NULL ? is_only("single") : drawn == 0) {
		if (recovery_await_calm(e))
			faults_single(e);
		return "a single fault";
	}
	if (schedule == NULL || (only == NULL && drawn < 4)) {
		faults_storm(e);
		return "a storm";
	}
	env_say("---- schedule %s", schedule->name);
	e->began_calm = shard_is_calm(e->shard);
	e->workload->think_us = THINK_BUSY_US;
	schedule->run(e);
	e->workload->think_us = THINK_US;
	e->workload->writing = e->workload->reading = EVERYBODY;
	return schedule->name;
}

static bool
await_recovery(struct episode *e, const char *after)
{
	return recovery_await(e, after) && (!run.options.address || address_await(e, after));
}

static void
run_episodes(struct episode *e)
{
	struct totals *t = &run.totals;
	uint64_t episodes = is_only("fences") ? 0 : is_only("outages") ? 1 : run.options.episodes;
	bool is_settled = await_recovery(e, "the start");
	for (unsigned i = 0; i < episodes && is_settled; i++) {
		unsigned before = e->p;
		save_files(e->shard);
		e->may_stop = false;
		const char *name = run_episode(e);
		shard_heal(e->shard);
		is_settled = await_recovery(e, name);
		t->episodes++;
		t->failovers += e->p != before;
		if (e->outage_us > t->longest_outage_us)
			t->longest_outage_us = e->outage_us;
	}
}

/* Without the mode, a cluster needs both voters to fail over. */
static struct setup
draw_setup(void)
{
	static const enum spares spares[16] = {SPARES_ONE, SPARES_ONE, SPARES_INELIGIBLE,
					       SPARES_TWO};
	const struct options *o = &run.options;
	const struct schedule *schedule = chosen_schedule();
	struct setup setup = {.mode = !o->off, .address = o->address};
	do {
		uint64_t voters = o->off ? 2 : scheduler_random(SMALL_ONE);
		setup.voters = voters < 2 ? (unsigned)voters : 2;
		setup.spares = spares[scheduler_random(16)];
		if (o->address) {
			setup.voters = 0;
			setup.spares = SPARES_NONE;
		}
		setup.files = o->files != FILES_COUNT ? o->files
						      : (enum files)scheduler_random(FILES_COUNT);
		setup.census = scheduler_random(2) == 0;
	} while (schedule != NULL && !schedule_fits(schedule, &setup));
	setup.needs_both = setup.mode && setup.spares == SPARES_NONE &&
			   (o->only == NULL || is_only("storm") || is_only("fences")) &&
			   run.seed % BOTH_ONE == 3;
	if (run.seed % DETECTOR_ONE == 2)
		setup.shard_timeout_ms = 30 + (uint32_t)scheduler_random(120);
	else if (o->address) /* a set always has one */
		setup.shard_timeout_ms = 100 + (uint32_t)scheduler_random(901);
	return setup;
}

static void
run_shard(void *owner)
{
	struct totals *t = &run.totals;
	struct episode e = {.shard = &run.shard, .workload = &run.workload, .census = &run.census};
	struct setup setup = draw_setup();
	(void)owner;
	shard_begin(&run.shard, &setup);
	workload_start(&run.workload, &run.shard);
	census_watch_start(&run.census, &run.workload);
	if (setup.address)
		address_start(&run.shard, &t->address);
	run_episodes(&e);
	if (setup.address)
		address_stop();
	bool checks_fences = setup.mode && !setup.address &&
			     (run.options.fences || is_only("fences") ||
			      (run.options.only == NULL && scheduler_random(FENCES_ONE) == 0));
	if (checks_fences)
		recovery_await_calm(&e);
	bool explains = !run.options.off || run.options.verbose;
	struct history_result result = workload_finish(&run.workload, explains ? stdout : NULL);
	if (checks_fences && !violated())
		fences_check(&run.shard, e.p);
	census_watch_stop(&run.census);
	shard_end(&run.shard);
	if (e.recovery_us > t->longest_recovery_us)
		t->longest_recovery_us = e.recovery_us;
	t->stops += e.stops;
	t->censuses += run.census.count;
	t->excused += run.census.excused;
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
	snprintf(
		run.replay, sizeof(run.replay),
		"seed %lu failed: scripts/sim node --lossless --first %lu --seeds 1 --episodes %lu "
		"--verbose%s%s%s%s%s%s%s\n",
		seed, seed, o->episodes, o->off ? " --off" : "", o->address ? " --address" : "",
		o->fences ? " --fences" : "", o->only != NULL ? " --only " : "",
		o->only != NULL ? o->only : "", o->files != FILES_COUNT ? " --files " : "",
		o->files != FILES_COUNT ? shard_files_name(o->files) : "");
	run.seed = seed;
	excuses_begin(seed);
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
read_files(const char *name, enum files *files)
{
	for (*files = 0; *files < FILES_COUNT; (*files)++)
		if (strcmp(shard_files_name(*files), name) == 0)
			return true;
	fprintf(stderr, "there are no files %s\n", name);
	return false;
}

/* Returns whether the episode exists, and can run with the other options. */
static bool
can_run(const struct options *o)
{
	const struct schedule *schedule = schedule_named(o->only);
	if (is_only("outages"))
		return !o->off && !o->address && o->files == FILES_COUNT;
	if (schedule == NULL)
		return is_only("single") || is_only("storm") || (is_only("fences") && !o->address);
	if (o->address && (schedule->needs_cluster || schedule->spares != SPARES_NONE ||
			   (schedule->voters != 0 && (schedule->voters & BIT(0)) == 0)))
		return false;
	return !(o->off && schedule->needs_mode) &&
	       (o->files == FILES_COUNT || schedule->files == 0 ||
		(schedule->files & BIT(o->files)) != 0);
}

static bool
read_options(int argc, char **argv, struct options *o)
{
	/* clang-format off */
	static const struct option options[] = {
		{"seeds", 1, NULL, 'n'}, {"first", 1, NULL, 'f'}, {"only", 1, NULL, 'x'},
		{"files", 1, NULL, 'd'}, {"off", 0, NULL, 'o'}, {"all", 0, NULL, 'a'},
		{"verbose", 0, NULL, 'v'}, {"fences", 0, NULL, 'c'}, {"address", 0, NULL, 's'},
		{"episodes", 1, NULL, 'e'}, {NULL, 0, NULL, 0},
	};
	/* clang-format on */
	*o = (struct options){.seeds = 20, .first = 1, .episodes = EPISODES, .files = FILES_COUNT};
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
		if (c == 'n')
			o->seeds = strtoull(optarg, NULL, 10);
		else if (c == 'f')
			o->first = strtoull(optarg, NULL, 10);
		else if (c == 'e')
			o->episodes = strtoull(optarg, NULL, 10);
		else if (c == 'x')
			o->only = optarg;
		else if (c == '?' || (c == 'd' && !read_files(optarg, &o->files)))
			return false;
		o->off |= c == 'o';
		o->address |= c == 's';
		o->fences |= c == 'c';
		o->all |= c == 'a';
		o->verbose |= c == 'v';
	}
	if (o->address && (o->off || o->fences)) {
		fputs("--address excludes --off and --fences\n", stderr);
		return false;
	}
	if (o->only != NULL && !can_run(o)) {
		fprintf(stderr, "there is no episode %s with these options\n", o->only);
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
	excuses_reset();
	if (!read_options(argc, argv, &run.options) || !sim_eal_start("512"))
		return 2;
	signal(SIGABRT, on_crash);
	signal(SIGSEGV, on_crash);
	for (uint64_t i = 0; i < o->seeds && (t->failed == 0 || o->all); i++)
		run_seed(o->first + i);
	excuses_print();
	if (o->address)
		address_print(&t->address);
	printf("%lu seeds with sync-replication %s, %.0f virtual s in %.1f s of CPU\n"
	       "%lu episodes, %lu of them changed the primary, %lu stopped without sync-census\n"
	       "%lu censuses lost %lu writes that no member had any more\n"
	       "longest outage after a single fault: %lu ms; longest recovery: %lu ms\n"
	       "%lu operations, %lu writes acknowledged, %lu of them lost in %lu seeds\n"
	       "%lu seeds are not linearizable, %lu seeds failed\n",
	       t->seeds, o->off ? "no" : "yes", (double)t->virtual_us / 1e6,
	       (double)clock() / CLOCKS_PER_SEC, t->episodes, t->failovers, t->stops, t->censuses,
	       t->excused, t->longest_outage_us / 1000, t->longest_recovery_us / 1000,
	       t->operations, t->acknowledged, t->lost, t->seeds_with_loss, t->not_linearizable,
	       t->failed);
	if (o->off && t->lost == 0)
		puts("no write was lost without the mode, so these faults prove nothing");
	return t->failed != 0 || (o->off && t->lost == 0);
}
