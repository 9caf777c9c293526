/* tests/sim/cluster/main.c - runs seeds: each is a cluster of its own shape, trouble
 * for a while, then it must agree.
 *
 * scripts/sim cluster --help lists the options.
 *
 * Exit status: 0 clean; 10 crash (an assertion or a signal), 11 safety, 12 liveness: the seed is
 * printed. 13: a refusal that never was. 1: usage.
 */
#include <getopt.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cluster/core/step.h"
#include "cluster/election/ballot.h"
#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/nemesis.h"
#include "tests/sim/cluster/outage.h"
#include "tests/sim/cluster/placement.h"
#include "tests/sim/cluster/say.h"
#include "tests/sim/cluster/trials.h"
#include "tests/sim/cluster/world.h"

#define EXIT_USAGE    1
#define EXIT_CRASH    10
#define EXIT_SAFETY   11
#define EXIT_LIVENESS 12
#define EXIT_NEVER    13
#define NODES_MIN     3u
#define NODES_SPREAD  10u
/* So many hosts and more begin from files: a MEET of everybody takes its time. */
#define KNOWN_FROM 24u
#define LOOK_US    100000u
#define FAULTS_MIN 20u /* a seed goes on until it has met so many */
#define PROGRESS_S 10
#define US_PER_S   1000000ull
#define HEAP_KEPT  (1 << 30)
#define PERCENT    10000u /* of a million */
/* These are for --outage: a data centre with three zones, and the default node timeout. */
#define NEAR_US    100u
#define ZONE_US    400u
#define TIMEOUT_MS 15000u

struct arguments {
	uint64_t first, seeds, seconds;
	uint32_t nodes; /* 0: from the seed */
	uint64_t timeout_ms;
	uint32_t loss_per_million;
	bool calm, twice, verbose, all, require, quick, defaults, meet, zones, failback;
	enum outage_kind outage;
	uint32_t victims, shard_timeout_ms;
};

struct totals {
	struct world_counts counts;
	uint64_t nodes, virtual_us, agree_us_max, agree_seed;
	bool quick;
};

static char crash_text[64];

static void
on_crash(int number)
{
	/* Only calls that a handler may make. */
	ssize_t written = write(STDERR_FILENO, crash_text, strlen(crash_text));
	(void)written;
	(void)number;
	_exit(EXIT_CRASH);
}

static const uint64_t timeouts_ms[] = {500, 1000, 1000, 2000, 3000};
static const uint32_t shard_timeouts_ms[] = {0, 60, 120, 240};

static struct world_options
shape(const struct arguments *arguments, uint64_t seed, struct prng *prng)
{
	prng_seed(prng, seed * 4 + 3);
	uint32_t nodes = NODES_MIN + (uint32_t)prng_below(prng, NODES_SPREAD);
	if (arguments->nodes != 0)
		nodes = arguments->nodes;
	uint32_t most = nodes < 6 ? nodes : nodes * 2 / 3,
		 least = nodes < 6 ? nodes / 2 + 1 : nodes / 3;
	least = least < 1 ? 1 : least;
	uint32_t shards = least + (uint32_t)prng_below(prng, most - least + 1);
	if (arguments->outage != OUTAGE_NONE)
		shards = nodes / 2; /* each has a replica */
	if (arguments->failback) {
		shards = WORLD_ZONES * (1 + (uint32_t)prng_below(prng, 2));
		nodes = shards * (2 + (uint32_t)prng_below(prng, 2));
	}
	uint64_t timeout_ms =
		timeouts_ms[prng_below(prng, sizeof(timeouts_ms) / sizeof(timeouts_ms[0]))];
	if (arguments->zones)
		timeout_ms = TIMEOUT_MS;
	struct world_options options = {
		.seed = seed,
		.hosts = nodes,
		.shards = shards,
		.node_timeout_ms = arguments->timeout_ms != 0 ? arguments->timeout_ms : timeout_ms,
		.loss_per_million = arguments->loss_per_million,
		.latency_us = 50 + (uint32_t)prng_below(prng, 2000),
		.jitter_us = 50 + (uint32_t)prng_below(prng, 4000),
		.quick = arguments->quick || arguments->defaults,
		.shard_timeout_ms = arguments->quick ? shard_timeouts_ms[prng_below(prng, 4)] : 0,
		.instant_syncs = arguments->outage != OUTAGE_NONE,
		.short_files = arguments->outage != OUTAGE_NONE,
		.known = !arguments->meet && (nodes >= KNOWN_FROM || prng_below(prng, 2) == 0),
		.fast = !arguments->calm && prng_below(prng, 2) == 0};
	if (arguments->zones) {
		options.latency_us = options.jitter_us = NEAR_US;
		options.zone_us = ZONE_US;
	}
	if (arguments->shard_timeout_ms != 0)
		options.shard_timeout_ms = arguments->shard_timeout_ms;
	return options;
}

/* Directives that may be set so or so. */
static void
vary(struct world *w, struct prng *prng)
{
	bool validity = prng_below(prng, 4) != 0, coverage = prng_below(prng, 2) != 0,
	     migrate = prng_below(prng, 4) != 0;
	bool pings = prng_below(prng, 2) == 0, fences = prng_below(prng, 2) == 0;
	uint32_t barrier = (uint32_t)prng_below(prng, 2);
	bool mixed = w->options.quick && prng_below(prng, 3) == 0;
	for (uint32_t i = 0; i < w->host_count; i++) {
		struct cluster_config *config = &w->hosts[i].config;
		if (mixed) /* like stock nodes, the others neither confirm nor stand early */
			config->quick_election = prng_below(prng, 4) != 0;
		config->replica_validity_factor = validity ? 10 : 0;
		config->require_full_coverage = coverage;
		config->allow_replica_migration = migrate;
		config->migration_barrier = barrier;
		config->ping_interval_ms *= pings;
		config->self_fencing = config->self_fencing && fences;
		config->blacklist_ttl_s = 5;
		config->repl_ping_period_s = validity && barrier == 0 ? 1 : 10;
		config->replica_no_failover = prng_below(prng, 20) == 0;
	}
}

static void
print_line(struct world *w, const char *line, void *to)
{
	(void)w;
	(void)to;
	printf("%s\n", line);
}

static void
add_counts(struct totals *totals, const struct world *w, uint64_t agree_us)
{
	/* Nothing but counters: added as the row of numbers that they are. */
	uint64_t to[sizeof(struct world_counts) / sizeof(uint64_t)],
		from[sizeof(to) / sizeof(to[0])];
	memcpy(to, &totals->counts, sizeof(to));
	memcpy(from, &w->counts, sizeof(from));
	for (unsigned i = 0; i < sizeof(to) / sizeof(to[0]); i++)
		to[i] += from[i];
	memcpy(&totals->counts, to, sizeof(to));
	totals->nodes += w->host_count;
	totals->virtual_us += w->now_us;
	if (agree_us > totals->agree_us_max) {
		totals->agree_us_max = agree_us;
		totals->agree_seed = w->options.seed;
	}
}

/* Trouble, then agreement; answers how long that took. */
static uint64_t
run_trouble(struct world *w, const struct arguments *arguments, struct prng *prng)
{
	struct nemesis_profile profile = {.interval_us = 1000000 + prng_below(prng, 1000000),
					  .unsafe = prng_below(prng, 3) == 0,
					  .rebuild = prng_below(prng, 4) == 0,
					  .quick = w->options.quick};
	if (arguments->failback)
		placement_run(w);
	else if (profile.quick && !arguments->calm && arguments->loss_per_million == 0)
		trials_run(w);
	else if (profile.quick)
		exempt(w, EXEMPT_UNTIMED_FAILOVER);
	if (!arguments->calm)
		nemesis_begin(w, &profile);
	world_run(w, w->now_us + arguments->seconds * US_PER_S);
	while (!arguments->calm && w->counts.faults < FAULTS_MIN && w->violation == VIOLATION_NONE)
		world_run(w, w->now_us + US_PER_S);
	if (arguments->calm && w->counts.fails > 0)
		world_violate(w, VIOLATION_SAFETY,
			      "calm: somebody is held for failed, and nobody has");
	if (arguments->calm || w->violation != VIOLATION_NONE)
		return 0;
	nemesis_heal(w);
	uint64_t healed_us = w->now_us;
	uint64_t most_us = AGREEMENT_MS(w->options.node_timeout_ms) * US_PER_MS;
	char text[WORLD_TEXT_MAX];
	if (!world_run_until(w, most_us, LOOK_US, nemesis_repaired))
		world_violate(w, VIOLATION_LIVENESS, "K10: %llu ms after the last trouble %s",
			      (unsigned long long)(most_us / US_PER_MS),
			      check_disagreement(w, text));
	return w->now_us - healed_us;
}

static struct world *
run_seed(const struct arguments *arguments, uint64_t seed, uint64_t *agree_us)
{
	struct prng prng;
	struct world_options options = shape(arguments, seed, &prng);
	(void)snprintf(crash_text, sizeof(crash_text), "crash: seed %llu\n",
		       (unsigned long long)seed);
	struct world *w = world_new(&options);
	if (arguments->verbose) {
		w->say = print_line;
		w->say_frames = true;
	}
	if (arguments->defaults || arguments->outage != OUTAGE_NONE)
		setup_use_defaults(w);
	else
		vary(w, &prng);
	if (arguments->failback)
		placement_configure(w);
	if (!setup_create(w)) {
		char text[WORLD_TEXT_MAX];
		const char *what = check_disagreement(w, text);
		world_violate(w, VIOLATION_LIVENESS, "the cluster does not form: %s",
			      what == NULL ? "nodes are missing" : what);
	}
	if (arguments->meet && w->violation == VIOLATION_NONE)
		printf("the cluster has formed after %llu ms\n", w->now_us / US_PER_MS);
	*agree_us = 0;
	if (w->violation == VIOLATION_NONE && arguments->outage != OUTAGE_NONE)
		outage_run(w, arguments->outage, arguments->victims);
	else if (w->violation == VIOLATION_NONE)
		*agree_us = run_trouble(w, arguments, &prng);
	if (w->violation == VIOLATION_NONE && arguments->failback)
		placement_await_rest(w);
	return w;
}

/* Those whose number says why something was refused, or ended: 0 says that it was not. */
static const enum cluster_trace reasoned[] = {
	TRACE_BALLOT_REFUSED, TRACE_ELECTION_REFUSED, TRACE_VOTE_IGNORED, TRACE_MANUAL_ENDED,
	TRACE_STATE_FAIL,     TRACE_MESSAGE_REFUSED,  TRACE_QUICK_ENDED,  TRACE_DETECTOR_REFUSED};

/* The last two need --quick. */
static unsigned
reasoned_count(const struct totals *totals)
{
	return (unsigned)(sizeof(reasoned) / sizeof(reasoned[0])) - (totals->quick ? 0 : 2);
}

static void
print_reasons(const struct totals *totals, enum cluster_trace trace)
{
	printf("%s:", cluster_trace_name(trace));
	for (unsigned number = 1; number < WORLD_ROLES_MAX; number++) {
		const char *reason = say_reason(trace, number);
		if (reason != NULL)
			printf(" %s %llu%s", reason,
			       (unsigned long long)totals->counts.reasons[trace][number],
			       say_reason(trace, number + 1) != NULL ? "," : "");
	}
	printf("\n");
}

static void
print_bandwidth(const struct arguments *arguments, const struct world *w, uint64_t from_us)
{
	double seconds = (double)(w->now_us - from_us) / 1e6, nodes = w->host_count,
	       half = (double)w->options.node_timeout_ms / 2e3;
	uint64_t least = UINT64_MAX, most = 0, sum = 0;
	for (uint32_t i = 0; i < w->host_count; i++) {
		uint64_t bytes = w->hosts[i].bytes_sent;
		least = bytes < least ? bytes : least;
		most = bytes > most ? bytes : most;
		sum += bytes;
	}
	double gossip = nodes / 10 < 3 ? 3 : nodes / 10;
	double stock = 2 * ((nodes - 1) / half + 1) * (2256 + 104 * gossip);
	(void)arguments;
	printf("sent per node: %.0f bytes/s (least %.0f, most %.0f); stock's formula, 2 x "
	       "((N-1)/(T/2) + 1) x (2256 + 104 x N/10): %.0f\n",
	       (double)sum / nodes / seconds, (double)least / seconds, (double)most / seconds,
	       stock);
}

static void
print_totals(const struct totals *totals, uint64_t seeds, double seconds)
{
	const struct world_counts *c = &totals->counts;
	printf("%llu seeds, %llu nodes, %.0f virtual seconds in %.1f s (%.1f seeds/s); %llu steps, "
	       "%llu frames, %llu persists, %llu of them appended\n",
	       (unsigned long long)seeds, (unsigned long long)totals->nodes,
	       (double)totals->virtual_us / 1e6, seconds, (double)seeds / seconds,
	       (unsigned long long)c->steps, (unsigned long long)c->frames,
	       (unsigned long long)c->persists, (unsigned long long)c->appended);
	printf("elections %llu, votes %llu, wins %llu, takeovers %llu, PFAIL %llu, FAIL %llu, "
	       "crashes %llu\n",
	       (unsigned long long)c->elections, (unsigned long long)c->votes,
	       (unsigned long long)c->wins, (unsigned long long)c->takeovers,
	       (unsigned long long)c->pfails, (unsigned long long)c->fails,
	       (unsigned long long)c->crashes);
	if (totals->quick || c->quick_wins > 0)
		printf("crashes noticed %llu, silences confirmed %llu, quick wins %llu, replicas "
		       "disregarded %llu, timed failovers %llu\n",
		       (unsigned long long)c->traced[TRACE_CRASH_NOTICED],
		       (unsigned long long)c->traced[TRACE_SILENCE_CONFIRMED],
		       (unsigned long long)c->quick_wins,
		       (unsigned long long)c->traced[TRACE_DISREGARDED],
		       (unsigned long long)c->timed_failovers);
	if (c->traced[TRACE_FAILBACK] > 0)
		printf("failbacks %llu\n", (unsigned long long)c->traced[TRACE_FAILBACK]);
	for (unsigned i = 0; i < reasoned_count(totals); i++)
		print_reasons(totals, reasoned[i]);
	for (unsigned i = EXEMPT_NONE + 1; i < EXEMPT_COUNT; i++)
		printf("%s %s: %llu in %llu seeds\n",
		       i < EXEMPT_FIRST_FAILURE ? "exemption" : "known failure", exemption_name(i),
		       (unsigned long long)c->exempted[i],
		       (unsigned long long)c->exempted_seeds[i]);
	printf("faults %llu:", (unsigned long long)c->faults);
	for (unsigned kind = 0; kind < nemesis_kinds(); kind++)
		printf("%s %s %llu", kind == 0 ? "" : ",", nemesis_name(kind),
		       (unsigned long long)nemesis_count(kind));
	printf("\nlongest way to agreement: %llu ms, seed %llu\n",
	       (unsigned long long)(totals->agree_us_max / US_PER_MS),
	       (unsigned long long)totals->agree_seed);
}

/* These need races that hundreds of seeds do not bring about. A stranger cannot cause them: its
 * messages are refused before, as those of an unknown sender. Returns the test in
 * tests/unit/cluster that causes the refusal, or NULL if the simulator must meet it. */
static const char *
unit_test_of(enum cluster_trace trace, unsigned number)
{
	static const char *const tests[WORLD_ROLES_MAX] = {
		[MESSAGE_FAIL_UNKNOWN_NODE] = "test_failure.c",
		[MESSAGE_UPDATE_MYSELF] = "test_slots.c",
		[MESSAGE_UPDATE_SHARD_UNKNOWN] = "test_shard.c",
		[MESSAGE_BAD_PAYLOAD] = "test_dispatch.c",
		[MESSAGE_FAILBACK_BUSY] = "test_zones.c",
		[MESSAGE_MFSTART_NOT_A_PRIMARY] = "test_manual.c",
	};
	if (trace == TRACE_DETECTOR_REFUSED && number == DETECTOR_MALFORMED)
		return "test_detector.c";
	if (trace == TRACE_BALLOT_REFUSED && number == BALLOT_OUTSIDER)
		return "test_ballot.c";
	return trace == TRACE_MESSAGE_REFUSED ? tests[number] : NULL;
}

/* How many required reasons no seed met. */
static unsigned
print_never(const struct totals *totals)
{
	unsigned never = 0;
	for (unsigned i = 0; i < reasoned_count(totals); i++)
		for (unsigned number = 1; number < WORLD_ROLES_MAX; number++) {
			const char *reason = say_reason(reasoned[i], number);
			if (reason == NULL || totals->counts.reasons[reasoned[i]][number] > 0)
				continue;
			const char *trace = cluster_trace_name(reasoned[i]);
			const char *test = unit_test_of(reasoned[i], number);
			if (test != NULL)
				printf("not required: %s %s, see %s\n", trace, reason, test);
			else
				printf("never: %s %s\n", trace, reason);
			never += test == NULL;
		}
	printf("%u of the required reasons for a refusal were never met\n", never);
	return never;
}

static double
wall(void)
{
	struct timespec now;
	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* The seed's exit status. */
static int
one_seed(const struct arguments *arguments, uint64_t seed, struct totals *totals)
{
	uint64_t agree_us, digest;
	struct world *w = run_seed(arguments, seed, &agree_us);
	add_counts(totals, w, agree_us);
	if (w->violation == VIOLATION_NONE && arguments->seeds == 1)
		print_bandwidth(arguments, w, 0);
	digest = w->digest;
	enum violation_kind violation = w->violation;
	if (violation != VIOLATION_NONE)
		printf("%s: seed %llu: %llu.%03llu %s\n",
		       violation == VIOLATION_SAFETY ? "safety" : "liveness",
		       (unsigned long long)seed, (unsigned long long)(w->now_us / US_PER_S),
		       (unsigned long long)(w->now_us / US_PER_MS % 1000), w->violation_text);
	world_free(w);
	if (arguments->twice && violation == VIOLATION_NONE) {
		w = run_seed(arguments, seed, &agree_us);
		if (w->digest != digest) {
			printf("safety: seed %llu: runs otherwise the second time\n",
			       (unsigned long long)seed);
			violation = VIOLATION_SAFETY;
		}
		world_free(w);
	}
	return violation == VIOLATION_NONE     ? 0
	       : violation == VIOLATION_SAFETY ? EXIT_SAFETY
					       : EXIT_LIVENESS;
}

static int
usage(void)
{
	fprintf(stderr, "sim: see scripts/sim cluster --help\n");
	return EXIT_USAGE;
}

static bool
parse_outage(const char *word, struct arguments *arguments)
{
	static const char *const words[OUTAGE_KINDS] = {"", "crash", "power", "zone"};
	for (unsigned kind = 0; kind < OUTAGE_KINDS; kind++)
		if (strcmp(word, words[kind]) == 0)
			arguments->outage = kind;
	arguments->defaults = arguments->zones = true;
	return arguments->outage != OUTAGE_NONE;
}

static bool
parse(int argc, char **argv, struct arguments *arguments)
{
	static const struct option options[] = {
		{"seeds", required_argument, NULL, 'n'},
		{"first", required_argument, NULL, 'f'},
		{"nodes", required_argument, NULL, 'm'},
		{"seconds", required_argument, NULL, 's'},
		{"timeout", required_argument, NULL, 't'},
		{"loss", required_argument, NULL, 'l'},
		{"calm", no_argument, NULL, 'c'},
		{"kill-third", no_argument, NULL, 'k'},
		{"quick", no_argument, NULL, 'q'},
		{"defaults", no_argument, NULL, 'd'},
		{"failback", no_argument, NULL, 'F'},
		{"meet", no_argument, NULL, 'M'},
		{"outage", required_argument, NULL, 'o'},
		{"victims", required_argument, NULL, 'V'},
		{"shard-timeout", required_argument, NULL, 'D'},
		{"all", no_argument, NULL, 'a'},
		{"twice", no_argument, NULL, '2'},
		{"require-all-refusals", no_argument, NULL, 'r'},
		{"verbose", no_argument, NULL, 'v'},
		{NULL, 0, NULL, 0},
	};
	for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
		if (option == '?' || (option == 'o' && !parse_outage(optarg, arguments)))
			return false;
		char *end = NULL;
		uint64_t number = optarg != NULL && option != 'o' ? strtoull(optarg, &end, 10) : 0;
		if (option == 'l' && end != NULL && *end == '\0')
			arguments->loss_per_million = (uint32_t)number * PERCENT;
		if (end != NULL && *end != '\0')
			return false;
		arguments->seeds = option == 'n' ? number : arguments->seeds;
		arguments->first = option == 'f' ? number : arguments->first;
		arguments->nodes = option == 'm' ? (uint32_t)number : arguments->nodes;
		arguments->seconds = option == 's' ? number : arguments->seconds;
		arguments->timeout_ms = option == 't' ? number : arguments->timeout_ms;
		arguments->calm |= option == 'c';
		arguments->victims = option == 'V' ? (uint32_t)number : arguments->victims;
		arguments->shard_timeout_ms =
			option == 'D' ? (uint32_t)number : arguments->shard_timeout_ms;
		arguments->outage = option == 'k' ? OUTAGE_POWER : arguments->outage;
		arguments->defaults |= option == 'd' || option == 'F';
		arguments->failback |= option == 'F';
		arguments->meet |= option == 'M';
		arguments->quick |= option == 'q';
		arguments->all |= option == 'a';
		arguments->twice |= option == '2';
		arguments->require |= option == 'r';
		arguments->verbose |= option == 'v';
	}
	return optind == argc && arguments->nodes <= WORLD_HOSTS_MAX &&
	       (arguments->nodes == 0 || arguments->nodes >= NODES_MIN);
}

int
main(int argc, char **argv)
{
	struct arguments arguments = {.first = 1, .seeds = 100, .seconds = 60};
	if (!parse(argc, argv, &arguments))
		return usage();
	/* Worlds are alike: what one gave back the next one takes, without asking the kernel. */
	(void)mallopt(M_MMAP_THRESHOLD, HEAP_KEPT);
	(void)mallopt(M_TRIM_THRESHOLD, HEAP_KEPT);
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	(void)signal(SIGABRT, on_crash);
	(void)signal(SIGSEGV, on_crash);
	static struct totals totals;
	totals.quick = arguments.quick;
	double begun = wall(), told = begun;
	int status = 0;
	uint64_t done = 0, violated = 0; /* the first such seed */
	for (; done < arguments.seeds && (status == 0 || arguments.all); done++) {
		int seed_status = one_seed(&arguments, arguments.first + done, &totals);
		if (status == 0 && seed_status != 0) {
			status = seed_status;
			violated = arguments.first + done;
		}
		if (wall() - told > PROGRESS_S) {
			told = wall();
			fprintf(stderr, "%llu of %llu seeds\n", (unsigned long long)done + 1,
				(unsigned long long)arguments.seeds);
		}
	}
	print_totals(&totals, done, wall() - begun);
	if (arguments.outage == OUTAGE_NONE && print_never(&totals) > 0 && arguments.require &&
	    status == 0)
		status = EXIT_NEVER;
	else if (status != 0)
		printf("violated: see above; replay: --first %llu --seeds 1 --verbose\n",
		       (unsigned long long)violated);
	return status;
}
