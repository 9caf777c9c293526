/* tests/sim/cluster/placement.c - see placement.h. */
#include "tests/sim/cluster/placement.h"

#include "tests/sim/cluster/check.h"

#define SECOND_US 1000000ull
#define LOOK_US   100000u
#define MOST_US   (120 * SECOND_US)
#define REST_US   (20 * SECOND_US)
#define LIFE_US   (12 * SECOND_US) /* of the node that keeps crashing */
#define LIVES     10
#define RETURNS   4 /* it may wait for 1, 2, 4 and 8 s */

static bool
has_priorities(const struct world *w)
{
	return w->options.seed % 2 != 0;
}

void
placement_configure(struct world *w)
{
	for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
		h->config.zone[0] = (char)('a' + h->zone);
		h->config.priority = 1 + (has_priorities(w) ? h->index / w->options.shards : 0);
		h->config.failback_ms = 1000;
	}
}

static bool
all_shards_serve(struct world *w)
{
	uint32_t serving = 0;
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		serving += host_acknowledges(w, h);
	return serving == w->options.shards;
}

static bool
is_in_place(struct world *w)
{
	uint32_t primaries[WORLD_ZONES] = {0};
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
		bool leads = host_acknowledges(w, h);
		if (leads ? h->config.priority != 1 : h->repl.link != REPL_UP)
			return false;
		primaries[h->zone] += leads;
	}
	return primaries[0] == primaries[1] && primaries[1] == primaries[2] && check_agreed(w);
}

static void
await(struct world *w, bool (*done)(struct world *w), const char *otherwise)
{
	if (!world_run_until(w, MOST_US, LOOK_US, done))
		world_violate(w, VIOLATION_LIVENESS, "failback: %s", otherwise);
}

/* Runs for a while, and returns whether no failback has begun. */
static bool
rests(struct world *w)
{
	uint64_t before = w->counts.traced[TRACE_FAILBACK];
	world_run(w, w->now_us + REST_US);
	return w->counts.traced[TRACE_FAILBACK] == before;
}

static void
lose_zone(struct world *w, uint32_t zone)
{
	bool power = prng_below(&w->fault_prng, 2) == 0;
	for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		if (h->zone == zone)
			host_crash(w, h, power);
	await(w, all_shards_serve, "the loss of a zone stops a shard");
	for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		host_restart(w, h);
	await(w, is_in_place, "the primaries do not return to their places");
}

static void
keep_crashing(struct world *w, struct host *h)
{
	uint32_t returns = 0;
	uint64_t halfway = 0;
	for (unsigned life = 0; life < LIVES && w->violation == VIOLATION_NONE; life++) {
		host_crash(w, h, false);
		await(w, all_shards_serve, "a crash stops a shard");
		host_restart(w, h);
		world_run(w, w->now_us + LIFE_US);
		returns += host_acknowledges(w, h);
		halfway = life <= LIVES / 2 ? w->counts.traced[TRACE_FAILBACK] : halfway;
	}
	if (returns > RETURNS || w->counts.traced[TRACE_FAILBACK] != halfway)
		world_violate(w, VIOLATION_LIVENESS, "failback: no rest while n%u keeps crashing",
			      h->index + 1);
}

void
placement_run(struct world *w)
{
	await(w, is_in_place, "the cluster does not begin in balance");
	for (uint32_t zone = 0; zone < WORLD_ZONES && w->violation == VIOLATION_NONE; zone++)
		lose_zone(w, zone);
	if (!rests(w))
		world_violate(w, VIOLATION_LIVENESS, "failback: a primary leaves its place");
	struct host *h = w->hosts;
	while (w->violation == VIOLATION_NONE && !host_acknowledges(w, h))
		h++;
	keep_crashing(w, h);
	await(w, is_in_place, "a node that no longer crashes does not return");
}

void
placement_await_rest(struct world *w)
{
	await(w, rests, "no rest after the last fault");
}
