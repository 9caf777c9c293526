/* tests/sim/node/chaos/arbiters.h - what shards of two owe with min-sync-replicas 0. */
#pragma once
#include "tests/sim/node/chaos/run.h"

/* Returns whether the node, in a cluster at rest, lacks the best arbiter that it could have. */
bool arbiters_is_lacking(unsigned node);
/* Returns the arbiter that the node's shard had at the last rest, or NOBODY. */
unsigned arbiters_of(unsigned node);
/* Returns whether this member, which has kept its data, must serve without the other one. */
bool arbiters_must_serve(unsigned node);
