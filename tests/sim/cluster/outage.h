/* tests/sim/cluster/outage.h - one experiment in place of random faults: a third of the primaries
 * lose power at once. */
#pragma once

struct world;

/* Prints how long it takes until all running nodes serve all slots again, and the bus traffic
 * before and meanwhile. It is a violation if that does not happen within K10's bound. */
void outage_run(struct world *w);
