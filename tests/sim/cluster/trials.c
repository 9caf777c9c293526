/* tests/sim/cluster/trials.c - see trials.h. */
#include "tests/sim/cluster/trials.h"

#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/keeper.h"
#include "tests/sim/cluster/say.h"

#define LOOK_US     100000u
#define SETTLE_US   1500000u /* links are made again, and tokens and beats are sent */
#define PAUSES      20
#define ROUNDING_US 2000u /* the nodes' clocks count in ms */

static uint64_t
below(struct world *w, uint64_t bound)
{
	return prng_below(&w->fault_prng, bound);
}

static uint64_t
round_trip_us(const struct world *w)
{
	return 2 * ((uint64_t)w->latency_us + w->jitter_us);
}

static bool
is_healthy(struct world *w)
{
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		if (h->repl.primary != HOST_NONE && h->repl.link != REPL_UP)
			return false;
	return check_agreed(w);
}

static void
settle(struct world *w, uint64_t for_us)
{
	uint64_t most_us = AGREEMENT_MS(w->options.node_timeout_ms) * US_PER_MS;
	if (!world_run_until(w, most_us, LOOK_US, is_healthy))
		world_violate(w, VIOLATION_LIVENESS, "K18: the cluster does not become healthy");
	world_run(w, w->now_us + for_us);
}

static bool
all_are_quick(const struct world *w)
{
	for (uint32_t i = 0; i < w->host_count; i++)
		if (!w->hosts[i].config.quick_election)
			return false;
	return true;
}

static void
set_cut(struct world *w, uint32_t a, uint32_t b, bool on)
{
	w->cut[a * w->host_count + b] = w->cut[b * w->host_count + a] = on;
}

/* The cut ends before T, so that it leaves no failure reports. */
static void
cut_a_pair(struct world *w)
{
	struct host *a = &w->hosts[below(w, w->host_count)],
		    *b = &w->hosts[below(w, w->host_count)];
	if (a->repl.primary != HOST_NONE && below(w, 4) != 0)
		b = &w->hosts[a->repl.primary];
	say(w, a, "and n%u are cut", b->index + 1);
	set_cut(w, a->index, b->index, true);
	world_run(w, w->now_us + w->options.shard_timeout_ms * US_PER_MS + round_trip_us(w));
	if (b->cluster->detector.acknowledges_until_ms <= host_now_ms(w, b) &&
	    b->repl.primary == HOST_NONE)
		world_violate(w, VIOLATION_LIVENESS, "K18: n%u holds its replies for n%u alone",
			      b->index + 1, a->index + 1);
	world_run(w, w->now_us + below(w, 100 * US_PER_MS));
	set_cut(w, a->index, b->index, false);
}

/* Pauses of different hosts overlap. A host runs for a round trip between two of its own. */
static void
pause_briefly(struct world *w)
{
	uint64_t most_us = w->options.shard_timeout_ms * US_PER_MS / 2;
	for (unsigned i = 0; i < PAUSES && most_us > 0; i++) {
		for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
			if (below(w, 3) != 0)
				continue;
			host_pause(w, h);
			world_push(w, (struct event){.due_us = w->now_us + below(w, most_us),
						     .kind = EVENT_RESUME,
						     .host = h->index,
						     .life = h->life});
		}
		world_run(w, w->now_us + most_us + round_trip_us(w));
	}
}

static void
try_harmless_faults(struct world *w)
{
	cut_a_pair(w);
	settle(w, SETTLE_US);
	pause_briefly(w);
	keeper_forge(w, &w->hosts[below(w, w->host_count)]);
	settle(w, SETTLE_US);
	if (w->counts.traced[TRACE_CRASH_NOTICED] + w->counts.traced[TRACE_SILENCE_CONFIRMED] > 0)
		world_violate(w, VIOLATION_SAFETY, "K18: a harmless fault starts a quick election");
}

/* Returns whether the shard has a replica that can win at once. Voters need not be of our kind. */
static bool
can_fail_over(const struct world *w, const struct host *primary)
{
	bool has_replica = false;
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
		if (h->repl.primary != primary->index)
			continue;
		if (!h->config.quick_election)
			return false;
		has_replica |= !h->config.replica_no_failover;
	}
	return has_replica && primary->config.quick_election && primary->cluster->voter_count >= 3;
}

static bool
has_successor(const struct world *w, const struct host *primary)
{
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		if (h != primary && h->repl.shard == primary->repl.shard &&
		    h->repl.primary == HOST_NONE)
			return true;
	return false;
}

static void
try_failover(struct world *w)
{
	struct host *primary = &w->hosts[below(w, w->options.shards)];
	if (!can_fail_over(w, primary)) {
		exempt(w, EXEMPT_UNTIMED_FAILOVER);
		return;
	}
	bool power = w->options.shard_timeout_ms != 0 && all_are_quick(w) && below(w, 2) == 0;
	uint64_t downs = w->counts.traced[TRACE_STATE_FAIL];
	uint64_t limit_us = 3 * round_trip_us(w) + 3 * (uint64_t)DISK_US_MAX + ROUNDING_US;
	if (power) /* the last beat, SUSPECT and CONFIRM travel too */
		limit_us += w->options.shard_timeout_ms * US_PER_MS + round_trip_us(w);
	host_crash(w, primary, power);
	world_run(w, w->now_us + limit_us);
	if (!has_successor(w, primary))
		world_violate(w, VIOLATION_LIVENESS, "K19: n%u has no successor after %llu us",
			      primary->index + 1, (unsigned long long)limit_us);
	world_run(w, w->now_us + 2 * w->options.node_timeout_ms * US_PER_MS);
	if (w->counts.traced[TRACE_STATE_FAIL] > downs)
		world_violate(w, VIOLATION_SAFETY, "K19: a node sees the cluster down");
	w->counts.timed_failovers++;
}

void
trials_run(struct world *w)
{
	settle(w, DETECTOR_MEMORY_MS * US_PER_MS);
	try_harmless_faults(w);
	if (w->violation == VIOLATION_NONE)
		try_failover(w);
}
