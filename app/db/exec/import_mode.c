/* app/db/exec/import_mode.c - lets the keys of one call expire. */
#include "app/db/exec/import_mode.h"

void
import_delete_expired(struct server *server, const struct call *call)
{
	struct call_keys k;
	bool keeps = keyspace_keeps_expired(server->keys);
	if (!server_imports(server) || !command_keys(call->command, call->argv, call->argc, &k))
		return;
	uint32_t other = call_named_database(server, call, call->session->db); /* COPY, MOVE */
	keyspace_keep_expired(server->keys, false);
	for (uint32_t i = 0; i < call_keys_count(&k); i++) {
		keyspace_select(server->keys, other);
		find_key(server, call->argv[call_keys_at(&k, i)]);
		keyspace_select(server->keys, call->session->db);
		find_key(server, call->argv[call_keys_at(&k, i)]);
	}
	keyspace_keep_expired(server->keys, keeps);
}
