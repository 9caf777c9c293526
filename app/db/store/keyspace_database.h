/* app/db/store/keyspace_database.h - the numbered databases of a keyspace.
 *
 * - Each view has one database selected. Expiry, eviction and snapshots select others as they go,
 *   so code that uses keys selects its database first, after it has locked their slots.
 * - A slot's lock, its listeners and its expiry time are shared by all databases.
 * - A database other than 0 costs 10 bytes until it gets its first key. It then gets about
 *   700 KB of tables, and keeps them until it is flushed or closed. Without memory for them, that
 *   write gets KEY_FULL.
 *
 * Rejected: a database number in each entry. FLUSHDB and SCAN of a small cache would then have to
 * walk the keys of all databases.
 */
#pragma once
#include <stdint.h>

struct keyspace;
struct prng;

#define DATABASE_NONE UINT32_MAX

/* Returns how many databases there are. Their numbers begin with 0. */
uint32_t keyspace_databases(const struct keyspace *ks);
void keyspace_select(struct keyspace *ks, uint32_t db);
uint32_t keyspace_selected(const struct keyspace *ks);
/* Selects a database with a chance in proportion to its keys, or to those that expire. */
void keyspace_select_random(struct keyspace *ks, bool expiring, struct prng *prng);
/* Returns the next database after db that has tables, or DATABASE_NONE. */
uint32_t keyspace_next_database(const struct keyspace *ks, uint32_t db);
/* Returns whether any database has a key in the slot. It needs no lock, and any thread may call it.
 * It also returns true until an emptied slot is unlocked, and while a database is being closed. */
bool keyspace_slot_may_have_keys(const struct keyspace *ks, uint16_t slot);
/* Returns whether a database that has tables could do without them. */
bool keyspace_database_is_unused(const struct keyspace *ks, uint32_t db);
/* Frees the tables of one such database. The keyspace must be exclusive. */
void keyspace_close_unused(struct keyspace *ks);
/* Exchanges the keys of two databases of an exclusive keyspace. No key is reported as changed.
 * Returns false if there is no memory. */
bool keyspace_swap(struct keyspace *ks, uint32_t first, uint32_t second);

/* Sets db to 0, and then to each other database that may have keys. */
#define DATABASE_FOREACH(db, ks)                                                                   \
	for (uint32_t db = 0; (db) != DATABASE_NONE; (db) = keyspace_next_database(ks, db))
