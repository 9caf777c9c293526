/* app/db/exec/import_mode.h - import-mode, in which a tool copies a live data set into a primary.
 *
 * The other server decides when keys expire, so the node treats them as a replica does: expired
 * keys are hidden but kept, and nothing is evicted. No key has expired for a client that has sent
 * CLIENT IMPORT-SOURCE ON. A write by another client deletes the expired keys that it names.
 */
#pragma once
#include "app/db/exec/server_internal.h"

static inline bool
server_imports(const struct server *server)
{
	return server->config.import_mode && node_role(server->group) == ROLE_PRIMARY;
}

/* Deletes the expired keys of a write before it runs, so that replicas get the same result. */
void import_delete_expired(struct server *server, const struct call *call);
