/* app/db/exec/rdb_version.h - rdb-version-check for RESTORE and FUNCTION RESTORE. */
#pragma once
#include <stdint.h>

struct server;

#define RDB_NEWER_VERSION_LOG                                                                      \
	"Reading RDB version %u, which is newer than this release. Unknown types will be refused"

/* Returns whether a payload of this version may be read. A newer version is logged once. */
bool rdb_version_accept(struct server *server, uint16_t version);
