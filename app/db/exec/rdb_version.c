/* app/db/exec/rdb_version.c - only a version above all earlier ones is logged, so a reshard writes
 * one line on each lcore. */
#include "app/db/exec/rdb_version.h"

#include <stdio.h>

#include "app/db/exec/server_internal.h"
#include "app/db/script/interpreter.h"
#include "proto/rdb/format.h"

#define LOG_MAX 128

bool
rdb_version_accept(struct server *server, uint16_t version)
{
	char text[LOG_MAX];
	if (!rdb_version_is_newer(version))
		return true;
	if (server->config.rdb_version_check == VERSION_CHECK_STRICT)
		return false;
	uint16_t *logged = &server->rdb_versions_logged[rdb_version_dialect(version)];
	if (version > *logged) {
		*logged = version;
		snprintf(text, sizeof(text), RDB_NEWER_VERSION_LOG, version);
		server->hooks.lcore.log(server->hooks.lcore.owner, SCRIPT_WARNING, span_of(text));
	}
	return true;
}
