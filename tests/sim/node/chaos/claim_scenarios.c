/* tests/sim/node/chaos/claim_scenarios.c - claims of slots that meet a failover. */
#include "tests/sim/node/chaos/scenarios.h"

const struct scenario claim_scenarios[] = {
	{NULL},
};
