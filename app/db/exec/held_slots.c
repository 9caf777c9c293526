/* app/db/exec/held_slots.c - decides by a command's first key, because all its keys are in one slot
 * or it is refused. */
#include "app/db/exec/held_slots.h"

#include "app/db/exec/server_internal.h"
#include "app/db/exec/transaction.h"
#include "app/db/store/slot_table.h"
#include "proto/base/crc16.h"

void
held_slots_set(struct server_group *group, const struct held_slots *held)
{
	group->held_slots = held;
	if (held != NULL)
		atomic_fetch_or(&group->transfers, GROUP_HOLDS_SLOTS);
	else
		atomic_fetch_and(&group->transfers, ~GROUP_HOLDS_SLOTS);
	atomic_fetch_add(&group->transfers_ended, 1);
}

bool
held_slots_stop(struct server *server, const struct call *call)
{
	const struct held_slots *held = server->group->held_slots;
	unsigned flags = call_flags(call);
	bool writes = (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
	bool is_script = (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
	struct call_keys k;
	if (!writes && !(held->reads && (is_script || (flags & COMMAND_READONLY))))
		return false;
	if (is_script && held->all_writes &&
	    !server->commands.scripts.keys_are_declared(server, call))
		return true;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return held->all_writes && !is_script && (flags & COMMAND_WRITE) != 0;
	uint16_t slot = key_slot(call->argv[k.first].at, call->argv[k.first].len);
	return slot_bitmap_has(&held->map, slot) &&
	       slot_word_state(slot_table_get(server->group->slots, slot)) != SLOT_REMOTE;
}
