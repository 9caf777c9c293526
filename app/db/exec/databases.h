/* app/db/exec/databases.h - what concerns more than the one database that a command runs in.
 *
 * A handler finds its session's database selected (app/db/store/keyspace_database.h), and leaves it
 * selected. Code that uses keys outside a handler selects for itself.
 */
#pragma once
#include <stdint.h>

struct call;
struct server;

/* Returns the database that a SELECT, MOVE or COPY names, or db if it names none that exists. */
uint32_t call_named_database(const struct server *server, const struct call *call, uint32_t db);
/* Counts the keys of a locked slot in all databases. */
uint64_t server_slot_count(struct server *server, uint16_t slot);
/* Deletes them, feeds a DEL for each, and returns their number. */
uint64_t server_slot_drop(struct server *server, uint16_t slot);
