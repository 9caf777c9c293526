/* app/data/repl/lost_slots.c - a slot with a task has been granted, so its new owner has the
 * keys. */
#include "app/data/repl/lost_slots.h"

#include "app/data/repl/repl.h"
#include "app/db/exec/databases.h"

void
repl_keep_lost_slot(struct repl_lcore *first, uint16_t slot)
{
	if (moving_task_of(&first->node->moving, slot) == NULL &&
	    server_slot_count(first->server, slot) > 0)
		kept_file_ask_slot(first->persist, slot);
}

void
repl_keep_lost_slots(struct repl_lcore *first)
{
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++)
		repl_keep_lost_slot(first, slot);
}

void
repl_keep_hidden_slot(struct repl_lcore *first, uint16_t slot)
{
	const struct kept_file *k = &first->node->persist->kept;
	if (!snapshot_file_is_busy(&k->out) || !slot_bitmap_has(&k->taken.slots, slot))
		repl_keep_lost_slot(first, slot);
}
