/* app/db/exec/held_slots.h - the slots whose commands wait while an atomic slot migration hands
 * them over. They wait in the same way as writes to a key that MIGRATE is moving.
 *
 * H1  A command waits only while the slot table would let it run here. As soon as the slot is
 *     another node's, it gets -MOVED.
 * H2  While all_writes is set, writes that may touch any slot wait too: FLUSHALL, and scripts that
 *     may use undeclared keys.
 * The struct changes only inside a barrier.
 */
#pragma once
#include <stdbool.h>

#include "proto/bus/msg.h"

struct call;
struct server;
struct server_group;

struct held_slots {
	struct slot_bitmap map;
	bool reads;      /* reads wait as well as writes */
	bool all_writes; /* H2 */
};

/* Holds these slots, or none if held is NULL. held must stay in place until then. Call it inside a
 * barrier. */
void held_slots_set(struct server_group *group, const struct held_slots *held);
/* Returns whether a single command has to wait. The group must hold slots. */
bool held_slots_stop(struct server *server, const struct call *call);
