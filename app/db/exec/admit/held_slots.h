/* app/db/exec/admit/held_slots.h - the slots whose commands wait while an atomic slot migration
 * hands them over. They wait in the same way as writes to a key that MIGRATE is moving.
 *
 * - A command waits only while the slot table would let it run here. As soon as the slot is
 *   another node's, it gets -MOVED.
 * - While all_writes is set, writes without keys wait too, such as FLUSHALL.
 * - A script waits by its declared keys. If it reaches for a held slot besides those, that call
 *   is refused, as it would be after the move.
 * The struct changes only inside a barrier.
 */
#pragma once
#include "proto/bus/msg.h"

struct call;
struct server;
struct server_group;

struct held_slots {
	struct slot_bitmap map;
	bool reads;      /* reads wait as well as writes */
	bool all_writes; /* writes without keys wait too, such as FLUSHALL */
	struct held_slots *next;
};

/* These begin and end a hold, inside a barrier. held must stay in place in between. The second does
 * nothing if it has not begun. */
void held_slots_add(struct server_group *group, struct held_slots *held);
void held_slots_remove(struct server_group *group, struct held_slots *held);
/* Returns whether a single command has to wait. The group must hold slots. */
bool held_slots_stop(struct server *server, const struct call *call);
