/* app/db/exec/node_role.h - the node's role, for any lcore at any time. A new role is visible here
 * from its decision on, before the barrier that applies it (app/data/stream/role_change.h). */
#pragma once
#include "app/db/store/slot_table.h"

enum node_role {
	ROLE_PRIMARY = 0,
	ROLE_DEMOTING = SLOT_MODE_REPLICA,
	ROLE_REPLICA = SLOT_MODE_REPLICA | SLOT_MODE_FOLLOWS,
	ROLE_PROMOTING = SLOT_MODE_FOLLOWS, /* a write would be in no replica's stream */
};

/* mode is that of group_mode(), or of a call's conditions. */
static inline enum node_role
node_role(uint32_t mode)
{
	return (enum node_role)(mode & ROLE_REPLICA);
}

static inline bool
node_acts_as_replica(uint32_t mode)
{
	return node_role(mode) == ROLE_REPLICA || node_role(mode) == ROLE_DEMOTING;
}
