/* tests/sim/node/lossless/schedules.h - directed faults. Each schedule leads the shard into a state
 * in which one rule of tests/model is all that prevents a loss. */
#pragma once
#include "tests/sim/node/lossless/faults.h"

struct schedule {
	const char *name;
	void (*run)(struct episode *e);
	enum fourth_member needs; /* FOURTH_NONE: it runs only with three members */
};

/* Returns NULL if there is no schedule of this name. */
const struct schedule *schedule_named(const char *name);
const struct schedule *schedule_draw(enum fourth_member fourth);
