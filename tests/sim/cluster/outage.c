/* tests/sim/cluster/outage.c - a third of the primaries lose power, and are replaced. */
#include "tests/sim/cluster/outage.h"

#include <stdio.h>

#include "tests/sim/cluster/check.h"

#define LOOK_US 50000u

struct traffic { /* of all hosts, since the start */
	uint64_t at_us, frames, bytes;
};

static struct traffic
traffic_now(const struct world *w)
{
	struct traffic sum = {.at_us = w->now_us};
	for (uint32_t i = 0; i < w->host_count; i++) {
		sum.frames += w->hosts[i].frames_sent;
		sum.bytes += w->hosts[i].bytes_sent;
	}
	return sum;
}

static void
print_traffic(const char *when, const struct world *w, struct traffic from, uint32_t running)
{
	struct traffic to = traffic_now(w);
	double node_seconds = (double)(to.at_us - from.at_us) / 1e6 * running;
	printf("bus traffic %s, sent per node: %.0f frames/s, %.2f MB/s\n", when,
	       (double)(to.frames - from.frames) / node_seconds,
	       (double)(to.bytes - from.bytes) / node_seconds / 1e6);
}

static uint32_t
killed_count(const struct world *w)
{
	return w->options.shards / 3;
}

static bool
serves_all(const struct world *w, const struct cluster *c)
{
	if (!c->health.ok || c->owned_count != SLOT_COUNT)
		return false;
	for (uint32_t i = 0; i < killed_count(w); i++) {
		uint32_t node = view_find(c, &w->hosts[i].id);
		if (node != NODE_NONE && c->nodes[node].slot_count > 0)
			return false;
	}
	return true;
}

static bool
has_recovered(struct world *w)
{
	for (uint32_t i = killed_count(w); i < w->host_count; i++)
		if (!serves_all(w, w->hosts[i].cluster))
			return false;
	return true;
}

void
outage_run(struct world *w)
{
	uint64_t timeout_ms = w->options.node_timeout_ms;
	struct traffic from = traffic_now(w);
	world_run(w, w->now_us + timeout_ms * US_PER_MS / 2); /* one round of heartbeats */
	print_traffic("before", w, from, w->host_count);
	from = traffic_now(w);
	for (uint32_t i = 0; i < killed_count(w); i++)
		host_crash(w, &w->hosts[i], true);
	if (!world_run_until(w, AGREEMENT_MS(timeout_ms) * US_PER_MS, LOOK_US, has_recovered)) {
		world_violate(w, VIOLATION_LIVENESS,
			      "K10: slots of the killed primaries are not served");
		return;
	}
	printf("%u of %u primaries killed, %u nodes, node timeout %llu ms: all slots are served "
	       "again after %llu ms\n",
	       killed_count(w), w->options.shards, w->host_count, (unsigned long long)timeout_ms,
	       (unsigned long long)((w->now_us - from.at_us) / US_PER_MS));
	print_traffic("meanwhile", w, from, w->host_count - killed_count(w));
}
