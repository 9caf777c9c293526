/* app/db/exec/databases.c - finds the database that a call names, and treats a slot of all
 * databases as one. */
#include "app/db/exec/databases.h"

#include "app/db/exec/server_internal.h"
#include "proto/base/number.h"

uint32_t
call_named_database(const struct server *server, const struct call *call, uint32_t db)
{
	int64_t number;
	const struct command *c = call->command;
	uint32_t at = c->database_at != NULL ? c->database_at(call->argv, call->argc) : 0;
	bool exists = at != 0 && number_parse(call->argv[at].at, call->argv[at].len, &number) &&
		      number >= 0 && number < keyspace_databases(server->keys);
	return exists ? (uint32_t)number : db;
}

uint64_t
server_slot_count(struct server *server, uint16_t slot)
{
	uint64_t count = 0;
	DATABASE_FOREACH (db, server->keys) {
		keyspace_select(server->keys, db);
		count += keyspace_slot_count(server->keys, slot);
	}
	return count;
}

static void
feed_deletion(void *server, const struct entry *e)
{
	feed_delete(server, entry_key(e));
}

uint64_t
server_slot_drop(struct server *server, uint16_t slot)
{
	uint64_t count = 0;
	DATABASE_FOREACH (db, server->keys) {
		keyspace_select(server->keys, db);
		if (server->feed.on)
			keyspace_slot_visit(server->keys, slot, feed_deletion, server);
		count += keyspace_slot_drop(server->keys, slot);
	}
	server_release_soon(server);
	return count;
}
