/* tests/sim/node/batch.h - runs seeds within a budget, and sums their results. */
#pragma once
#include <stdint.h>

#include "tests/sim/node/world.h"

#define BATCH_SEEDS_MAX 1000000
#define BATCH_JOBS_MAX  256

struct batch_options {
	uint64_t first, seeds;
	uint64_t seconds; /* after which no seed begins; 0: no limit */
	/* With 0, seeds run in this process, and the first failure ends the batch. Otherwise they
	 * run in so many children, and a child that crashes or hangs is replaced. */
	unsigned jobs;
	bool twice;
	struct world_options world;
};

struct percentiles { /* of unserved seconds */
	double median, p90;
	uint64_t shards;
};

struct batch_summary {
	uint64_t seeds;
	uint64_t failed, known; /* the first does not include the second */
	uint64_t crashed;       /* or hung; these count as failed too */
	struct percentiles touched, untouched;
	bool has_all_pairs;
};

/* Prints each failure, and then the sums. A process can run only one batch without children. */
struct batch_summary batch_run(const struct batch_options *options);
