/* tests/sim/node/world.h - one simulation: hosts, clients and faults. */
#pragma once
#include <stdint.h>

#include "tests/sim/node/client.h"
#include "tests/sim/node/host.h"

#define WORLD_HOSTS_MAX   (NET_HOSTS_MAX - 1)
#define WORLD_SAMPLES_MAX 18 /* 3 rounds, and a shard for each slot */

/* A round of chaos/run.h draws this first. Scenarios and the other setups have UNCOUNTED_FAULTS. */
enum fault_count { UNCOUNTED_FAULTS, NO_FAULT, ONE_FAULT, SEVERAL_FAULTS };

/* The result of one shard in one round (chaos/unserved.h). */
struct unserved {
	uint32_t ms;
	bool is_touched; /* by a fault */
};

struct world_options {
	uint64_t seed;
	bool verbose;
	bool is_plain;     /* all nodes have our additions to failover turned off */
	unsigned lcores;   /* data lcores of every host; 0: from the seed */
	const char *fault; /* a setup, a scenario, or part of a name in nemesis.c; may be NULL */
};

struct world {
	struct world_options options;
	char root[64]; /* folder for the hosts' files */
	unsigned host_count;
	struct host hosts[WORLD_HOSTS_MAX];
	struct clients clients;
	uint64_t virtual_us, fingerprint;
	unsigned rounds;         /* of chaos/run.h */
	enum fault_count faults; /* of the last round */
	unsigned unserved_count;
	struct unserved unserved[WORLD_SAMPLES_MAX];
};

/* cluster-node-timeout of all. */
static inline uint64_t
world_timeout_us(const struct world *w)
{
	return (uint64_t)w->hosts[0].shape.node_timeout_ms * 1000;
}

/* Runs a whole simulation. violated() tells whether it failed. */
void world_run(struct world *world, const struct world_options *options);
/* world_run() does this itself, unless it crashes. */
void world_remove_files(const struct world *world);
