/* app/data/persist/arrived_slots.c - watches the slot table, which shows both kinds of move, also
 * at a replica. */
#include "app/data/persist/arrived_slots.h"

#include "app/data/persist/persist.h"
#include "app/db/store/keyspace_hide.h"
#include "app/db/store/slot_table.h"

#define QUIET_US    UINT64_C(1000000)
#define INTERVAL_US UINT64_C(60000000)

/* Returns whether a slot has arrived. A new primary gets its slots without a move. */
static bool
read_table(struct arrived_slots *a, const struct slot_table *table)
{
	uint32_t generation = atomic_load(&table->generation);
	uint32_t primary = slot_table_mode(table) & SLOT_MODE_REPLICA ? table->primary : 0;
	bool has_arrival = false, is_same_primary = primary == a->primary;
	if (generation == a->generation)
		return false;
	a->generation = generation;
	a->primary = primary;
	a->imports = false;
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++) {
		uint32_t word = slot_table_get(table, slot);
		enum slot_state state = slot_word_state(word);
		if (state == SLOT_UNOWNED)
			continue;
		bool is_ours = (state == SLOT_MIGRATING ? 0 : slot_word_node(word)) == primary;
		has_arrival |= is_ours && slot_bitmap_has(&a->foreign, slot);
		slot_bitmap_set(&a->foreign, slot, !is_ours);
		a->imports |= state == SLOT_IMPORTING ||
			      (primary != 0 && slot_word_goes_to(word) == primary);
	}
	return has_arrival && is_same_primary;
}

void
arrived_slots_watch(struct persist_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct persist *node = first->node;
	struct arrived_slots *a = &node->arrived;
	uint64_t now_us = first->now_us;
	if (node->group->slots == NULL)
		return;
	bool has_arrival = read_table(a, node->group->slots);
	if (has_arrival && a->unsaved_since_us == 0)
		a->unsaved_since_us = now_us;
	if (has_arrival || a->imports || keyspace_hides(server_keys(first->server)))
		a->quiet_at_us = now_us + QUIET_US;
	if (a->unsaved_since_us == 0 || now_us < a->allowed_at_us ||
	    (now_us < a->quiet_at_us && now_us < a->unsaved_since_us + INTERVAL_US))
		return;
	a->unsaved_since_us = 0;
	if (config->save_points.count == 0 || config->appendonly || node->file.scheduled ||
	    !server_allows(first->server, ACTION_SAVE) ||
	    rdb_file_changes(node) == node->file.changes_saved)
		return;
	a->allowed_at_us = now_us + INTERVAL_US;
	rdb_file_schedule(&node->file, "Slots have moved to this shard. Saving...",
			  RDB_SAVE_BACKGROUND);
}
