/* app/data/repl/lost_slots.h - a slot that another shard has taken without a move may have its only
 * keys here. They go to a kept file (app/data/persist/kept_file.h) before they are deleted.
 *
 * A primary deletes them itself, or loses them in the full sync from the shard that it joins. With
 * sync-replication they stay hidden instead, until an atomic import of the slot deletes them. All
 * three wait for the file. A failover within the shard writes none.
 */
#pragma once
#include <stdint.h>

struct repl_lcore;

/* Asks for the keys of a locked slot to be kept, unless a migration has moved them. */
void repl_keep_lost_slot(struct repl_lcore *first, uint16_t slot);
/* Does so for all slots, in the barrier in which a primary becomes a replica of another shard. */
void repl_keep_lost_slots(struct repl_lcore *first);
/* Does so for a slot that is about to be imported, unless the file under way has it. */
void repl_keep_hidden_slot(struct repl_lcore *first, uint16_t slot);
