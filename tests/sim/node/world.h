/* tests/sim/node/world.h - one simulation: hosts, clients and faults. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/client.h"
#include "tests/sim/node/host.h"

#define WORLD_HOSTS_MAX (NET_HOSTS_MAX - 1)

struct world_options {
	uint64_t seed;
	bool verbose;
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
	unsigned rounds; /* of chaos/run.h */
};

/* cluster-node-timeout of all. */
static inline uint64_t
world_timeout_us(const struct world *w)
{
	return (uint64_t)w->hosts[0].shape.node_timeout_ms * 1000;
}

/* Runs a whole simulation. violated() tells whether it failed. */
void world_run(struct world *world, const struct world_options *options);
