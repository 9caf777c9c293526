/* tests/sim/node/main.c - whole nodes in virtual time, from seeds;
 * scripts/sim node --help says what it takes.
 *
 * Exit status: 0 clean, 1 a violation (its seed is printed), 2 it could not run.
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node/batch.h"
#include "tests/sim/node/chaos/known.h"
#include "tests/sim/node/chaos/scenarios.h"
#include "tests/sim/node/excuses.h"

struct options {
	struct batch_options batch;
	bool has_seeds, all, compares, requires_pairs;
	bool has_bounds, has_rate;
	struct percentiles touched, untouched; /* bounds */
	uint64_t rate;                         /* of seeds that may fail, in 1,000 */
};

static bool
take_bounds(struct options *o)
{
	double *bounds[] = {&o->touched.median, &o->touched.p90, &o->untouched.median,
			    &o->untouched.p90};
	char *at = optarg, *end;
	for (size_t i = 0, count = sizeof(bounds) / sizeof(bounds[0]); i < count;
	     i++, at = end + 1) {
		*bounds[i] = strtod(at, &end);
		if (end == at || *end != (i + 1 < count ? ',' : '\0'))
			return false;
	}
	return true;
}

static bool
take_option(int c, struct options *o)
{
	struct batch_options *b = &o->batch;
	char *rest;
	switch (c) {
	case 'n':
		b->seeds = strtoull(optarg, NULL, 10);
		o->has_seeds = true;
		return b->seeds <= BATCH_SEEDS_MAX;
	case 's':
		b->seconds = strtoull(optarg, NULL, 10);
		return b->seconds > 0;
	case 'j':
		b->jobs = (unsigned)strtoul(optarg, NULL, 10);
		return b->jobs > 0 && b->jobs <= BATCH_JOBS_MAX;
	case 'f':
		b->first = strtoull(optarg, NULL, 10);
		return true;
	case 't':
		return b->twice = true;
	case 'a':
		return o->all = true;
	case 'v':
		return b->world.verbose = true;
	case 'l':
		b->world.lcores = (unsigned)strtoul(optarg, NULL, 10);
		return b->world.lcores <= HOST_LCORES_MAX;
	case 'x':
		b->world.fault = optarg;
		return true;
	case 'p':
		return o->requires_pairs = true;
	case 'i':
		b->world.is_plain = strcmp(optarg, "off") == 0;
		o->compares = strcmp(optarg, "both") == 0;
		return b->world.is_plain || o->compares || strcmp(optarg, "on") == 0;
	case 'b':
		return o->has_bounds = take_bounds(o);
	case 'r':
		o->rate = strtoull(optarg, &rest, 10);
		o->all = o->has_rate = true;
		return rest != optarg && *rest == '\0';
	default:
		return false;
	}
}

static bool
take_options(int argc, char **argv, struct options *o)
{
	static const struct option options[] = {
		{"seeds", 1, NULL, 'n'},        {"first", 1, NULL, 'f'},
		{"twice", 0, NULL, 't'},        {"all", 0, NULL, 'a'},
		{"verbose", 0, NULL, 'v'},      {"lcores", 1, NULL, 'l'},
		{"fault", 1, NULL, 'x'},        {"require-pairs", 0, NULL, 'p'},
		{"seconds", 1, NULL, 's'},      {"jobs", 1, NULL, 'j'},
		{"improvements", 1, NULL, 'i'}, {"bounds", 1, NULL, 'b'},
		{"rate", 1, NULL, 'r'},         {NULL, 0, NULL, 0}};
	struct batch_options *b = &o->batch;
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;)
		if (!take_option(c, o))
			return false;
	if (!o->has_seeds)
		b->seeds = b->seconds != 0 ? BATCH_SEEDS_MAX : 20;
	if (b->jobs == 0 && (o->all || o->compares || b->seconds != 0))
		b->jobs = 1;
	return run_knows(b->world.fault) || !(o->compares || b->world.is_plain);
}

static bool
is_within(struct percentiles p, struct percentiles bounds)
{
	if (p.shards == 0)
		puts("No shard has given unserved seconds to compare with the bounds.");
	else if (p.median > bounds.median || p.p90 > bounds.p90)
		printf("The unserved seconds exceed a median of %.2f or a p90 of %.2f.\n",
		       bounds.median, bounds.p90);
	else
		return true;
	return false;
}

static bool
fails_rarely_enough(const struct options *o, const struct batch_summary *s)
{
	if (!o->has_rate)
		return s->failed == 0;
	return s->crashed == 0 && 1000 * (s->failed + s->known) <= o->rate * s->seeds;
}

static bool
shows_what_is_expected(const char *scenario, const struct batch_summary *s)
{
	if (known_failure_named(scenario) && s->known == 0)
		puts("The known failure has not occurred. If it is fixed, delete its row in "
		     "tests/sim/node/chaos/known.c.");
	else if (scenario_excuse(scenario) != NO_EXCUSE &&
		 excuse_seeds(scenario_excuse(scenario)) == 0)
		puts("The scenario has not needed its exemption.");
	else
		return true;
	return false;
}

int
main(int argc, char **argv)
{
	struct options o = {.batch = {.first = 1}};
	/* So that output is not lost if an assertion ends the run. */
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (!take_options(argc, argv, &o)) {
		fputs("Invalid options; see scripts/sim node --help.\n", stderr);
		return 2;
	}
	if (o.compares)
		puts("With the improvements:");
	struct batch_summary s = batch_run(&o.batch);
	bool passes = (o.batch.world.is_plain || shows_what_is_expected(o.batch.world.fault, &s)) &&
		      (!o.has_bounds ||
		       (is_within(s.touched, o.touched) && is_within(s.untouched, o.untouched))) &&
		      fails_rarely_enough(&o, &s) && (s.has_all_pairs || !o.requires_pairs);
	if (o.compares) {
		puts("\nThe same seeds without the improvements:");
		o.batch.world.is_plain = true;
		o.batch.seeds = s.seeds;
		o.batch.seconds = 0;
		batch_run(&o.batch);
	}
	return !passes;
}
