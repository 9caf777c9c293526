/* tests/sim/node/batch.c - the runners take seeds from a counter, and leave their results in shared
 * memory. Each starts an EAL of its own. */
#include "tests/sim/node/batch.h"

#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/eal.h"
#include "tests/sim/node/chaos/known.h"
#include "tests/sim/node/chaos/pairs.h"
#include "tests/sim/node/chaos/scenarios.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/shared.h"

#if defined(__OPTIMIZE__) && !defined(__SANITIZE_ADDRESS__)
#define HANG_S 120 /* of processor time for one seed */
#else
#define HANG_S 1200
#endif
#define CHECK_MAX 64

struct result {
	char check[CHECK_MAX]; /* that has failed; empty: none */
	bool is_known, has_waited;
	enum fault_count faults;
	unsigned unserved_count;
	struct unserved unserved[WORLD_SAMPLES_MAX];
};

struct runner {
	pid_t pid;
	struct result *result; /* of the seed that it runs, or NULL */
	struct world world;
};

static const char *const fault_counts[] = {"", ", no fault", ", one fault", ", several faults"};

static struct batch {
	struct batch_options options;
	time_t began_s;
	_Atomic uint64_t taken, rounds, virtual_us, cpu_us;
	uint64_t crashed; /* seeds that have ended their child */
	_Atomic uint64_t written, acked, read, noise, refused, lost, parked;
	struct result results[];
} * batch;

static char replay[200]; /* the command for the present seed */

/* ---- one seed ---- */

static void
set_replay(uint64_t seed)
{
	const struct world_options *o = &batch->options.world;
	char *at = replay + sprintf(replay, "scripts/sim node --first %lu --seeds 1", seed);
	if (o->fault != NULL)
		at += sprintf(at, " --fault '%.80s'", o->fault);
	if (o->lcores != 0)
		at += sprintf(at, " --lcores %u", o->lcores);
	sprintf(at, "%s --verbose\n", o->is_plain ? " --improvements off" : "");
}

static void
on_crash(int signal_number)
{
	(void)!write(STDOUT_FILENO, "crashed: ", 9);
	(void)!write(STDOUT_FILENO, replay, strlen(replay));
	signal(signal_number, SIG_DFL);
	raise(signal_number);
}

/* A check is named by the text before the colon, without its numbers. */
static void
name_check(char *name, const char *text)
{
	const char *end = name + CHECK_MAX - 1;
	for (const char *at = text; *at != '\0' && *at != ':' && name < end; at++)
		if (!isdigit(*at) || (at > text && isupper(at[-1])))
			*name++ = *at;
		else if (!isdigit(at[1]))
			*name++ = '#';
	*name = '\0';
}

/* A scenario may show only its own known failure. */
static void
note_violation(struct result *r)
{
	const struct world_options *o = &batch->options.world;
	const char *known = o->is_plain ? NULL : known_failure_in(violation());
	r->is_known =
		known != NULL && (scenario_named(o->fault) == NULL || strcmp(o->fault, known) == 0);
	if (r->is_known)
		snprintf(r->check, CHECK_MAX, "known failure %s", known);
	else
		name_check(r->check, violation());
}

static void
end_seed(struct runner *w)
{
	struct result *r = w->result;
	uint64_t seed = batch->options.first + (uint64_t)(r - batch->results);
	char times[WORLD_SAMPLES_MAX * 16] = "", *at = times;
	r->faults = w->world.faults;
	r->unserved_count = w->world.unserved_count;
	memcpy(r->unserved, w->world.unserved, sizeof(r->unserved));
	w->result = NULL;
	set_replay(seed);
	if (r->check[0] != '\0')
		printf("seed %lu failed (%s%s): %s", seed, r->check, fault_counts[r->faults],
		       replay);
	for (const struct unserved *u = r->unserved; u < r->unserved + r->unserved_count; u++)
		at += sprintf(at, " %.2f%s", u->ms / 1e3, u->is_touched ? "*" : "");
	if (at > times && (batch->options.jobs != 0 || batch->options.world.verbose))
		printf("seed %lu, unserved s:%s\n", seed, times);
}

static void
run_seed(struct runner *w, uint64_t index)
{
	struct world_options options = batch->options.world;
	struct world *world = &w->world;
	clock_t began = clock();
	options.seed = batch->options.first + index;
	w->result = &batch->results[index];
	set_replay(options.seed);
	if (batch->options.jobs != 0)
		setitimer(ITIMER_PROF, &(struct itimerval){.it_value = {.tv_sec = HANG_S}}, NULL);
	excuses_begin(options.seed);
	world_run(world, &options);
	uint64_t fingerprint = world->fingerprint;
	if (batch->options.twice && !violated()) {
		options.verbose = false;
		world_run(world, &options);
		if (world->fingerprint != fingerprint)
			violate("the same seed went another way");
	}
	if (violated())
		note_violation(w->result);
	w->result->has_waited = excuses_show_a_wait();
	const struct clients *c = &world->clients;
	batch->rounds += world->rounds;
	batch->virtual_us += world->virtual_us;
	batch->cpu_us += (uint64_t)(clock() - began) * 1000000 / CLOCKS_PER_SEC;
	batch->written += c->written;
	batch->acked += c->acked;
	batch->read += c->read;
	batch->refused += c->refused;
	batch->lost += c->lost;
	batch->noise += c->noise;
	for (unsigned i = 0; i < world->host_count; i++)
		batch->parked += host_calls_parked(&world->hosts[i]);
	end_seed(w);
}

/* ---- runners ---- */

/* A scenario that expects a failure or an excuse ends when it has shown that. */
static bool
ends_batch(const struct result *r)
{
	const char *name = batch->options.world.fault;
	return (r->check[0] != '\0' && (!r->is_known || known_failure_named(name))) ||
	       excuse_seeds(scenario_excuse(name)) != 0;
}

static void
work(struct runner *w)
{
	const struct batch_options *o = &batch->options;
	if (!sim_eal_start("2048"))
		exit(2);
	signal(SIGXFSZ, SIG_IGN); /* disk.c */
	while (o->seconds == 0 || (uint64_t)(time(NULL) - batch->began_s) < o->seconds) {
		uint64_t index = batch->taken++;
		if (index >= o->seeds)
			return;
		run_seed(w, index);
		if (o->jobs == 0 && ends_batch(&batch->results[index]))
			return;
	}
}

static void
start_child(struct runner *w)
{
	pid_t pid = fork();
	ASSERT(pid >= 0);
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		work(w);
		exit(0);
	}
	w->pid = pid;
}

static void
work_in_children(struct runner *runners)
{
	int status;
	for (unsigned i = 0; i < batch->options.jobs; i++)
		start_child(&runners[i]);
	for (pid_t pid; (pid = wait(&status)) > 0;) {
		struct runner *w = runners;
		while (w->pid != pid)
			w++;
		if (w->result == NULL && status != 0)
			exit(2);
		if (w->result == NULL)
			continue;
		bool has_hung = WIFSIGNALED(status) && WTERMSIG(status) == SIGPROF;
		snprintf(w->result->check, CHECK_MAX, has_hung ? "hang" : "crash");
		batch->crashed++;
		world_remove_files(&w->world);
		end_seed(w);
		start_child(w);
	}
}

/* ---- sums ---- */

static int
compare_times(const void *a, const void *b)
{
	return (*(const uint32_t *)a > *(const uint32_t *)b) -
	       (*(const uint32_t *)a < *(const uint32_t *)b);
}

static struct percentiles
print_unserved(uint64_t seeds, bool is_touched, bool omits_waits)
{
	uint32_t *ms = calloc(seeds * WORLD_SAMPLES_MAX + 1, sizeof(*ms));
	size_t count = 0;
	ASSERT(ms != NULL);
	for (const struct result *r = batch->results; r < batch->results + seeds; r++)
		for (unsigned i = 0; i < r->unserved_count && !(omits_waits && r->has_waited); i++)
			if (r->unserved[i].is_touched == is_touched)
				ms[count++] = r->unserved[i].ms;
	qsort(ms, count, sizeof(*ms), compare_times);
	uint32_t median_ms = ms[count / 2], p90_ms = ms[count * 9 / 10];
	struct percentiles p = {median_ms / 1e3, p90_ms / 1e3, count};
	if (count > 0)
		printf("unserved s of %5zu shards %s: median %.2f, p90 %.2f, max %.2f%s\n", count,
		       is_touched ? "with a fault   " : "without a fault", p.median, p.p90,
		       ms[count - 1] / 1e3,
		       omits_waits ? ", in seeds that needed no operator" : "");
	free(ms);
	return p;
}

/* Each group is printed at its first seed. The checks of the others are erased. */
static void
print_failures(struct batch_summary *s)
{
	struct result *end = batch->results + s->seeds;
	for (const struct result *first = batch->results; first < end; first++) {
		uint64_t count = 1;
		if (first->check[0] == '\0')
			continue;
		for (struct result *r = end - 1; r > first; r--)
			if (r->faults == first->faults && strcmp(r->check, first->check) == 0) {
				r->check[0] = '\0';
				count++;
			}
		*(first->is_known ? &s->known : &s->failed) += count;
		printf("%6.1f in 1,000 seeds: %s%s (%lu seeds, first in %lu)\n",
		       1e3 * (double)count / (double)s->seeds, first->check,
		       fault_counts[first->faults], count,
		       batch->options.first + (uint64_t)(first - batch->results));
	}
}

static struct batch_summary
sum_up(void)
{
	const struct batch *b = batch;
	struct batch_summary s = {.seeds = b->taken < b->options.seeds ? b->taken
								       : b->options.seeds};
	s.crashed = b->crashed;
	s.has_all_pairs = pairs_print();
	excuses_print();
	s.touched = print_unserved(s.seeds, true, false);
	s.untouched = print_unserved(s.seeds, false, false);
	print_unserved(s.seeds, true, true);
	print_unserved(s.seeds, false, true);
	print_failures(&s);
	if (b->rounds > 0)
		printf("%lu rounds of moves and faults\n", b->rounds);
	printf("%lu seeds, %.0f virtual s in %.1f s of CPU; %lu writes, %lu acknowledged by WAIT, "
	       "%lu reads, %lu other commands, %lu refused, %lu without an answer, %lu parked; "
	       "%lu seeds failed, and %lu more in known ways: %.1f in 1,000\n",
	       s.seeds, (double)b->virtual_us / 1e6, (double)b->cpu_us / 1e6, b->written, b->acked,
	       b->read, b->noise, b->refused, b->lost, b->parked, s.failed, s.known,
	       s.seeds > 0 ? 1e3 * (double)(s.failed + s.known) / (double)s.seeds : 0);
	return s;
}

struct batch_summary
batch_run(const struct batch_options *options)
{
	static struct runner self;
	batch = shared_zeroes(sizeof(*batch) + options->seeds * sizeof(struct result));
	batch->options = *options;
	batch->began_s = time(NULL);
	excuses_reset();
	pairs_reset();
	if (options->jobs != 0) {
		work_in_children(shared_zeroes(options->jobs * sizeof(struct runner)));
	} else {
		signal(SIGABRT, on_crash);
		signal(SIGSEGV, on_crash);
		work(&self);
	}
	return sum_up();
}
