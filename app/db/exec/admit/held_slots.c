/* app/db/exec/admit/held_slots.c - decides by a command's first key, because all its keys are in
 * one slot or it is refused. */
#include "app/db/exec/admit/held_slots.h"

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"
#include "proto/base/crc16.h"

void
held_slots_add(struct server_group *group, struct held_slots *held)
{
	held->next = group->held_slots;
	group->held_slots = held;
	atomic_fetch_or(&group->transfers, GROUP_HOLDS_SLOTS);
}

void
held_slots_remove(struct server_group *group, struct held_slots *held)
{
	struct held_slots **at = &group->held_slots;
	while (*at != NULL && *at != held)
		at = &(*at)->next;
	if (*at == NULL)
		return;
	*at = held->next;
	if (group->held_slots == NULL)
		atomic_fetch_and(&group->transfers, ~GROUP_HOLDS_SLOTS);
	atomic_fetch_add(&group->transfers_ended, 1);
}

static bool
stops(const struct server *server, const struct held_slots *held, const struct call *call)
{
	unsigned flags = call_flags(call);
	bool writes = (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
	bool is_script = (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
	struct call_keys k;
	if (!writes && !(held->reads && (is_script || (flags & COMMAND_READONLY))))
		return false;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return held->all_writes && !is_script && (flags & COMMAND_WRITE) != 0;
	uint16_t slot = key_slot(call->argv[k.first].at, call->argv[k.first].len);
	return slot_bitmap_has(&held->map, slot) &&
	       slot_word_state(slot_table_get(server->group->slots, slot)) != SLOT_REMOTE;
}

bool
held_slots_stop(struct server *server, const struct call *call)
{
	for (const struct held_slots *h = server->group->held_slots; h != NULL; h = h->next)
		if (stops(server, h, call))
			return true;
	return false;
}
