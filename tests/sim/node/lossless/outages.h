/* tests/sim/node/lossless/outages.h - schedules of ordinary outages and operations, after which a
 * shard must go on by itself. */
#pragma once
#include "tests/sim/node/lossless/schedules.h"

/* The last one has no name. */
extern const struct schedule outages[];

/* Consecutive seeds get each of them in turn. */
const struct schedule *outage_of_seed(uint64_t seed);
