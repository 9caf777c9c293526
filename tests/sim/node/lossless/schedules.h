/* tests/sim/node/lossless/schedules.h - directed faults. Each schedule leads the shard into a state
 * in which one rule of tests/model is all that prevents a loss. */
#pragma once
#include "tests/sim/node/lossless/faults.h"

#define SCHEDULE(function) .name = #function, .run = function

struct schedule {
	const char *name;
	void (*run)(struct episode *e);
	enum spares spares;
	unsigned files, voters; /* a bit for each value with which it runs; 0: with all */
	bool needs_mode, needs_census;
	bool needs_cluster; /* a replica set refuses one of its commands */
	bool by_name;       /* it is never drawn */
};

/* Returns NULL if there is no schedule of this name. */
const struct schedule *schedule_named(const char *name);
bool schedule_fits(const struct schedule *schedule, const struct setup *setup);
/* Returns NULL if none fits. */
const struct schedule *schedule_draw(const struct setup *setup);
