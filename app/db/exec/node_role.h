/* app/db/exec/node_role.h - the node's role, for any lcore at any time. A new role is decided
 * first, and applied by a later barrier (app/data/stream/role_change.h).
 *
 *                               decided: primary     decided: node_acts_as_replica()
 *     applied: primary          ROLE_PRIMARY         ROLE_DEMOTING
 *     applied: node_follows()   ROLE_PROMOTING       ROLE_REPLICA
 */
#pragma once
#include "app/db/exec/parts.h"
#include "app/db/store/slot_table.h"

enum node_role {
	ROLE_PRIMARY = 0,
	ROLE_DEMOTING = SLOT_MODE_REPLICA,
	ROLE_REPLICA = SLOT_MODE_REPLICA | SLOT_MODE_FOLLOWS,
	ROLE_PROMOTING = SLOT_MODE_FOLLOWS, /* a write would be in no replica's stream */
};

/* mode is that of a call's conditions, or of the slot table. */
static inline enum node_role
role_in(uint32_t mode)
{
	return (enum node_role)(mode & ROLE_REPLICA);
}

static inline enum node_role
node_role(const struct server_group *group)
{
	return role_in(group_mode(group));
}

static inline bool
node_acts_as_replica(uint32_t mode)
{
	return (role_in(mode) & ROLE_DEMOTING) != 0;
}

static inline bool
node_follows(const struct server_group *group)
{
	return (node_role(group) & ROLE_PROMOTING) != 0;
}

/* Returns whether ROLE, INFO and HELLO call the node a replica. */
bool node_shows_replica(const struct server_group *group);
