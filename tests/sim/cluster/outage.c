/* tests/sim/cluster/outage.c - see outage.h. */
#include "tests/sim/cluster/outage.h"

#include <stdio.h>

#include "tests/sim/cluster/check.h"

#define LOOK_US 1000u
#define NEWS_US 150000u /* for the result of a quick election to reach every node */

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

static bool
all_shards_serve(struct world *w)
{
	uint32_t served = 0;
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		if (host_acknowledges(w, h))
			served += h->cluster->nodes[0].slot_count;
	return served == SLOT_COUNT;
}

static bool
serves_all(const struct world *w, const struct cluster *c)
{
	if (!c->health.ok || c->owned_count != SLOT_COUNT)
		return false;
	for (uint32_t i = 0; i < w->options.shards; i++) {
		uint32_t node = w->hosts[i].alive ? NODE_NONE : view_find(c, &w->hosts[i].id);
		if (node != NODE_NONE && c->nodes[node].slot_count > 0)
			return false;
	}
	return true;
}

static bool
has_recovered(struct world *w)
{
	for (uint32_t i = 0; i < w->host_count; i++)
		if (w->hosts[i].alive && !serves_all(w, w->hosts[i].cluster))
			return false;
	return true;
}

static bool
all_know_the_failed(struct world *w)
{
	for (const struct host *h = w->hosts; h < w->hosts + w->host_count; h++)
		for (uint32_t i = 0; h->alive && i < w->options.shards; i++) {
			uint32_t node = w->hosts[i].alive ? NODE_NONE
							  : view_find(h->cluster, &w->hosts[i].id);
			if (node != NODE_NONE && !node_has(&h->cluster->nodes[node], NODE_FAIL))
				return false;
		}
	return true;
}

void
outage_run(struct world *w, enum outage_kind kind, uint32_t victims)
{
	uint64_t timeout_ms = w->options.node_timeout_ms;
	struct traffic from = traffic_now(w);
	world_run(w, w->now_us + timeout_ms * US_PER_MS / 2); /* one round of heartbeats */
	print_traffic("before", w, from, w->host_count);
	from = traffic_now(w);
	uint32_t primaries = 0, running = w->host_count;
	victims = victims != 0 ? victims : w->options.shards / 3;
	for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
		if (kind == OUTAGE_ZONE ? h->zone != WORLD_ZONES - 1 : h->index >= victims)
			continue;
		host_crash(w, h, kind != OUTAGE_CRASH);
		primaries += h->index < w->options.shards;
		running--;
	}
	uint64_t most_us = AGREEMENT_MS(timeout_ms) * US_PER_MS;
	bool serve = world_run_until(w, most_us, LOOK_US, all_shards_serve);
	uint64_t serve_us = w->now_us - from.at_us;
	if (!serve || !world_run_until(w, most_us - serve_us, LOOK_US, has_recovered)) {
		world_violate(w, VIOLATION_LIVENESS,
			      "K10: slots of the killed primaries are not served");
		return;
	}
	printf("%u of %u primaries killed, %u nodes, node timeout %llu ms: all slots are served "
	       "again after %llu ms\n",
	       primaries, w->options.shards, w->host_count, (unsigned long long)timeout_ms,
	       (unsigned long long)((w->now_us - from.at_us) / US_PER_MS));
	printf("all shards take writes after %llu ms and %llu elections\n", serve_us / US_PER_MS,
	       (unsigned long long)w->counts.elections);
	print_traffic("meanwhile", w, from, running);
	if (kind == OUTAGE_CRASH && !world_run_until(w, NEWS_US, LOOK_US, all_know_the_failed))
		world_violate(w, VIOLATION_LIVENESS, "K10: a node has not heard of a crash");
}
