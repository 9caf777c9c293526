/* tests/sim/cluster/outage.h - an experiment instead of random faults: many nodes fail at once. */
#pragma once
#include <stdint.h>

struct world;

enum outage_kind { OUTAGE_NONE, OUTAGE_CRASH, OUTAGE_POWER, OUTAGE_ZONE, OUTAGE_KINDS };

/* Ends so many primaries, or a third of them with 0, or all nodes of a zone. Prints how long it
 * takes until all shards serve and all nodes know that, and the bus traffic before and meanwhile.
 * It is a violation if that does not happen within K10's bound. */
void outage_run(struct world *w, enum outage_kind kind, uint32_t victims);
