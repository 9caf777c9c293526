/* tests/sim/node/main.c - whole nodes in virtual time, from seeds;
 * scripts/sim-node --help says what it takes.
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
#include "tests/sim/node/chaos/pairs.h"
#include "tests/sim/node/chaos/scenarios.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/world.h"

struct options {
	uint64_t seeds, first;
	struct world_options world;
	bool twice, all, requires_pairs;
};

struct totals {
	uint64_t seeds, rounds, failed, virtual_us, written, acked, read, refused, lost, noise,
		parked;
};

static struct world *
the_world(void)
{
	static struct world world;
	return &world;
}

static bool
take_options(int argc, char **argv, struct options *o)
{
	static const struct option options[] = {
		{"seeds", 1, NULL, 'n'}, {"first", 1, NULL, 'f'},         {"twice", 0, NULL, 't'},
		{"all", 0, NULL, 'a'},   {"verbose", 0, NULL, 'v'},       {"lcores", 1, NULL, 'l'},
		{"fault", 1, NULL, 'x'}, {"require-pairs", 0, NULL, 'p'}, {NULL, 0, NULL, 0}};
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;)
		switch (c) {
		case 'n':
			o->seeds = strtoull(optarg, NULL, 10);
			break;
		case 'f':
			o->first = strtoull(optarg, NULL, 10);
			break;
		case 't':
			o->twice = true;
			break;
		case 'a':
			o->all = true;
			break;
		case 'v':
			o->world.verbose = true;
			break;
		case 'l':
			o->world.lcores = (unsigned)strtoul(optarg, NULL, 10);
			break;
		case 'x':
			o->world.fault = optarg;
			break;
		case 'p':
			o->requires_pairs = true;
			break;
		default:
			return false;
		}
	return o->world.lcores <= HOST_LCORES_MAX;
}

static char crash_text[256]; /* printed if an assertion fails */

static void
on_abort(int signal_number)
{
	(void)signal_number;
	(void)!write(STDOUT_FILENO, crash_text, strlen(crash_text));
}

static void
on_crash(int signal_number)
{
	on_abort(signal_number);
	signal(signal_number, SIG_DFL);
	raise(signal_number);
}

static void
run_seed(uint64_t seed, const struct options *o, struct totals *t)
{
	struct world_options options = o->world;
	struct world *world = the_world();
	char replay[160];
	int len = snprintf(replay, sizeof(replay), "scripts/sim-node --first %lu --seeds 1", seed);
	if (options.fault != NULL)
		snprintf(replay + len, sizeof(replay) - (size_t)len, " --fault '%s'",
			 options.fault);
	snprintf(crash_text, sizeof(crash_text), "seed %lu crashed: %s --verbose\n", seed, replay);
	options.seed = seed;
	excuses_begin(seed);
	world_run(world, &options);
	uint64_t fingerprint = world->fingerprint;
	if (o->twice && !violated()) {
		options.verbose = false;
		world_run(world, &options);
		if (world->fingerprint != fingerprint)
			violate("the same seed went another way");
	}
	if (violated())
		printf("seed %lu failed: %s --verbose\n", seed, replay);
	const struct clients *c = &world->clients;
	t->seeds++;
	t->rounds += world->rounds;
	t->failed += violated();
	t->virtual_us += world->virtual_us;
	t->written += c->written;
	t->acked += c->acked;
	t->read += c->read;
	t->refused += c->refused;
	t->lost += c->lost;
	t->noise += c->noise;
	for (unsigned i = 0; i < world->host_count; i++)
		t->parked += host_calls_parked(&world->hosts[i]);
}

int
main(int argc, char **argv)
{
	struct options o = {.seeds = 20, .first = 1};
	struct totals t = {.seeds = 0};
	/* So that output is not lost if an assertion ends the run. */
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (!take_options(argc, argv, &o) || !sim_eal_start("2048"))
		return 2;
	signal(SIGXFSZ, SIG_IGN); /* disk.c */
	signal(SIGABRT, on_abort);
	signal(SIGSEGV, on_crash);
	enum excuse expected = scenario_failure(o.world.fault);
	while (t.seeds < o.seeds && (o.all || (t.failed == 0 && excuse_seeds(expected) == 0)))
		run_seed(o.first + t.seeds, &o, &t);
	bool is_fixed = expected != NO_EXCUSE && excuse_seeds(expected) == 0;
	if (is_fixed)
		puts("The known failure has not occurred. If it is fixed, remove it from "
		     "excuses.h.");
	bool lacks_pairs = !pairs_print() && o.requires_pairs;
	excuses_print();
	if (t.rounds > 0)
		printf("%lu rounds of moves and faults\n", t.rounds);
	printf("%lu seeds, %.0f virtual s in %.1f s of CPU; %lu writes, %lu acknowledged by WAIT, "
	       "%lu reads, %lu other commands, %lu refused, %lu without an answer, %lu parked; "
	       "%lu seeds failed\n",
	       t.seeds, (double)t.virtual_us / 1e6, (double)clock() / CLOCKS_PER_SEC, t.written,
	       t.acked, t.read, t.noise, t.refused, t.lost, t.parked, t.failed);
	return t.failed != 0 || lacks_pairs || is_fixed;
}
