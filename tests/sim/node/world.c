/* tests/sim/node/world.c - chooses hosts, clients and faults from the seed. */
#include "tests/sim/node/world.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "proto/base/assert.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/chaos/run.h"
#include "tests/sim/node/contention.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/nemesis.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/restarts.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/stock.h"

#define SHARDS       3
#define FAMILIES     6
#define FAULTS_MAX   5
#define CALM_US      1000000 /* at most, between two faults */
#define ALONE_US     5000000
#define ALONE_ONE    10 /* one seed in so many runs a single node */
#define PAIR_ONE     5  /* one in so many runs contention.h on a primary and its replica */
#define SWITCH_ONE   32 /* see host_shape.switch_one */
#define DETECTOR_ONE 4  /* one in so many has cluster-shard-timeout */
#define STRICT_ONE   5  /* one in so many has only manual failovers, which lose nothing */

static struct world **
told(void)
{
	static struct world *world;
	return &world;
}

const char *
env_speaker(void)
{
	const struct world *w = *told();
	for (unsigned i = 0; i < w->host_count; i++)
		for (unsigned k = 0; k <= w->hosts[i].shape.data_lcores; k++)
			if (w->hosts[i].alive && w->hosts[i].tasks[k] == scheduler_self())
				return w->hosts[i].name;
	return "";
}

/* ---- kinds of runs ---- */

static void
create_hosts(struct world *w, unsigned count, bool cluster)
{
	uint32_t timeout_ms = 300 + (uint32_t)scheduler_random(1200);
	bool detects = cluster && w->options.seed % DETECTOR_ONE == 2;
	uint32_t shard_timeout_ms = detects ? 30 + (uint32_t)scheduler_random(170) : 0;
	w->host_count = count;
	for (unsigned i = 0; i < count; i++) {
		struct host_shape shape = {.data_lcores = 1u << scheduler_random(3),
					   .cluster = cluster,
					   .node_timeout_ms = timeout_ms,
					   .shard_timeout_ms = shard_timeout_ms,
					   .switch_one = SWITCH_ONE};
		if (count == 2 && shape.data_lcores == 1) /* one lcore takes no locks */
			shape.data_lcores = 3;
		if (w->options.lcores != 0)
			shape.data_lcores = w->options.lcores;
		shape.queues = 1 + (unsigned)scheduler_random(shape.data_lcores);
		host_create(&w->hosts[i], i, &shape, w->root);
	}
}

static void
start_clients(struct world *w)
{
	w->clients = (struct clients){.hosts = w->hosts,
				      .host_count = w->host_count,
				      .family_count = FAMILIES,
				      .replicated = w->host_count > 1,
				      .strict = w->options.seed % STRICT_ONE == 1 &&
						w->options.fault == NULL};
	clients_start(&w->clients);
}

/* One node with clients, on a network that loses frames. */
static void
tell_of_one(struct world *w)
{
	create_hosts(w, 1, false);
	host_boot(&w->hosts[0]);
	callers_begin(w->host_count);
	start_clients(w);
	scheduler_sleep(ALONE_US);
	clients_stop(&w->clients);
	callers_end();
}

static void
tell_of_cluster(struct world *w)
{
	create_hosts(w, 2 * SHARDS, true);
	shards_write_files(w);
	for (unsigned i = 0; i < w->host_count; i++)
		host_boot(&w->hosts[i]);
	callers_begin(w->host_count);
	if (!shards_heal(w, "the start")) {
		callers_end();
		return;
	}
	start_clients(w);
	for (uint64_t left = 1 + scheduler_random(FAULTS_MAX); left > 0 && !violated(); left--) {
		scheduler_sleep(scheduler_random(CALM_US));
		nemesis_strike(w);
	}
	clients_stop(&w->clients);
	if (!violated())
		shards_compare(w);
	callers_end();
}

static void
tell_of_pair(struct world *w)
{
	create_hosts(w, 2, false);
	host_boot(&w->hosts[0]);
	host_boot(&w->hosts[1]);
	callers_begin(w->host_count);
	contention_tell(w);
	callers_end();
}

/* One node with a simulated redis-server as its primary. */
static void
tell_of_stock(struct world *w)
{
	create_hosts(w, 1, true);
	stock_tell(w);
}

static void
tell_of_restarts(struct world *w)
{
	create_hosts(w, 1 + (unsigned)scheduler_random(2), false);
	restarts_tell(w);
}

static void
tell_of_recalls(struct world *w)
{
	create_hosts(w, 2, false);
	restarts_tell_recall(w);
}

/* One feature or one fault at a time, with expectations that hold only then. */
static void
tell_of_single(struct world *w)
{
	if (strcmp(w->options.fault, "single") == 0)
		w->options.fault = NULL;
	const char *fault = w->options.fault;
	if (fault != NULL && strcmp(fault, "aof") == 0)
		tell_of_restarts(w);
	else if (fault != NULL && strcmp(fault, "recall") == 0)
		tell_of_recalls(w);
	else if (fault != NULL ? strcmp(fault, "stock") == 0 : w->options.seed % ALONE_ONE == 5)
		tell_of_stock(w);
	else if (fault != NULL ? strcmp(fault, "pair") == 0 : w->options.seed % PAIR_ONE == 3)
		tell_of_pair(w);
	else if (fault == NULL && w->options.seed % ALONE_ONE == 0)
		tell_of_one(w);
	else
		tell_of_cluster(w);
}

static void
tell(void *owner)
{
	struct world *w = owner;
	if (run_knows(w->options.fault))
		run_tell(w);
	else
		tell_of_single(w);
	for (unsigned i = 0; i < w->host_count; i++)
		host_switch_off(&w->hosts[i]);
}

/* ---- life ---- */

static int
unlink_entry(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
	(void)stat, (void)type, (void)ftw;
	return remove(path);
}

void
world_remove_files(const struct world *world)
{
	nftw(world->root, unlink_entry, 8, FTW_DEPTH | FTW_PHYS);
}

void
world_run(struct world *world, const struct world_options *options)
{
	static const struct net_faults faults = {
		.loss = 20, .duplicate = 5, .reorder = 20, .delay_us = 30, .jitter_us = 40};
	memset(world, 0, sizeof(*world));
	world->options = *options;
	*told() = world;
	snprintf(world->root, sizeof(world->root), "%s/pollis-sim-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ASSERT(mkdtemp(world->root) != NULL);
	violations_forget();
	scheduler_begin(options->seed);
	env_begin(options->verbose);
	env_say("---- seed %lu", options->seed);
	net_begin(&faults);
	if (!scheduler_run(scheduler_start(tell, world)))
		violate("nobody has anything to do any more");
	world->virtual_us = scheduler_passed_us();
	world->fingerprint = scheduler_fingerprint();
	world_remove_files(world);
}
