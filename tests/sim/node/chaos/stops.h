/* tests/sim/node/chaos/stops.h - synchronous shards in which fewer than two members have kept their
 * data. Such a shard may stop. It must then say so, and nobody repairs it. */
#pragma once
#include "tests/sim/node/chaos/run.h"

/* Returns the nodes whose data no fault of this round can have destroyed. */
unsigned stops_intact_nodes(void);
/* Returns the nodes of the shards that may stop, and whose running members all say why. */
unsigned stops_find(void);
/* Returns the nodes of the shards that may stop, but ask for a member that was forgotten. */
unsigned stops_find_awaiting_forgotten(void);
/* Returns the nodes of the asynchronous shards that lack one of these members, and whose
 * restarted primary has not decided yet. */
unsigned stops_find_awaiting(unsigned down);
/* Returns the slots that cannot be served while these nodes have stopped. */
unsigned stops_slots(unsigned halted);
