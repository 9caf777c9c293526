/* tests/sim/node/members.h - the members of a synchronous shard, read from the nodes' memory. */
#pragma once
#include "tests/sim/node/host.h"

/* nodes is the bit mask of a shard's running hosts. Returns those that the latest roster among them
 * names. Spares are left out, and so is a member that is still being added. If there is no roster
 * yet, it returns all of them. */
unsigned members_among(const struct host *hosts, unsigned nodes);
