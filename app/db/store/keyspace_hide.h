/* app/db/store/keyspace_hide.h - hides the keys of slots that a migration is still importing.
 *
 * The keys of a hidden slot can be found by name and by slot, and they are in snapshots. They are
 * not sampled, and keyspace_next_slot() passes over them. They are also *spared*: neither evicted
 * nor expired actively.
 * A slot is hidden in all databases, and stays so when they are flushed.
 */
#pragma once
#include <stdint.h>

struct entry;
struct keyspace;

/* Hides a slot, or shows it again. The keyspace must be exclusive. */
void keyspace_hide_slot(struct keyspace *ks, uint16_t slot, bool hide);
/* Shows a slot, but spares it until keyspace_hide_slot(). The keyspace must be exclusive. */
void keyspace_spare_slot(struct keyspace *ks, uint16_t slot);
/* These say whether a slot is spared, or that of an entry. They need no lock of their own. */
bool keyspace_slot_is_spared(const struct keyspace *ks, uint32_t slot);
bool keyspace_entry_is_spared(const struct keyspace *ks, const struct entry *e);
/* These say whether this slot is hidden, and whether any is. They need no lock. */
bool keyspace_slot_is_hidden(const struct keyspace *ks, uint32_t slot);
bool keyspace_hides(const struct keyspace *ks);
/* Returns count less the hidden keys of a database, or less those of them that expire. It needs no
 * lock, but is exact only if the keyspace is exclusive. */
uint64_t keyspace_less_hidden(const struct keyspace *ks, uint32_t db, bool expiring,
			      uint64_t count);
