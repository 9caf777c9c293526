/* tests/sim/cluster/placement.h - --failback: primaries return to their places, and then stay. */
#pragma once
#include "tests/sim/cluster/world.h"

/* Gives the hosts their zones and cluster-failback, and priorities if the seed is odd. */
void placement_configure(struct world *w);
/* Loses and restores each zone in turn. Then a node keeps crashing. */
void placement_run(struct world *w);
/* Requires that the failbacks end, now that there are no faults. */
void placement_await_rest(struct world *w);
