/* tests/sim/node/chaos/term_scenarios.c - terms, tiebreaks and emptied shards. */
#include "tests/sim/node/chaos/scenarios.h"

const struct scenario term_scenarios[] = {
	{NULL},
};
