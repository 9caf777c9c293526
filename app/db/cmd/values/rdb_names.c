/* app/db/cmd/values/rdb_names.c - a module's ID has 9 characters of 6 bits, and then 10 bits for
 * the version of its encoding. Redis: moduleTypeNameByID(). */
#include "app/db/cmd/values/rdb_names.h"

#include <stdio.h>
#include <string.h>

#define CHARACTER_BITS 6u

void
rdb_module_name(uint64_t module_id, char name[RDB_MODULE_NAME_SIZE])
{
	static const char base64url[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	for (unsigned i = 0; i < RDB_MODULE_NAME_SIZE - 1; i++, module_id <<= CHARACTER_BITS)
		name[i] = base64url[module_id >> (64 - CHARACTER_BITS)];
	name[RDB_MODULE_NAME_SIZE - 1] = '\0';
}

const char *
rdb_foreign_type(uint8_t type, enum rdb_dialect dialect)
{
	if (dialect == RDB_DIALECT_VALKEY)
		return type == RDB_TYPE_PATH_HASH ? "path hash" : NULL;
	switch (type) {
	case RDB_TYPE_ARRAY:
		return "array";
	case RDB_TYPE_BITMAP:
		return "compressed bitmap";
	case RDB_TYPE_SET_TTL_LISTPACK:
	case RDB_TYPE_SET_TTL:
		return "set with member TTLs";
	case RDB_OP_BLESSED:
		return "BLESS NO-EVICT";
	case RDB_OP_KEY_METADATA:
		return "metadata of a module";
	default:
		return NULL;
	}
}

void
rdb_type_name(uint8_t type, enum rdb_dialect dialect, uint64_t module_id,
	      char name[RDB_TYPE_NAME_SIZE])
{
	char module[RDB_MODULE_NAME_SIZE] = "";
	const char *kind = "unknown";
	if (rdb_foreign_type(type, dialect) != NULL) {
		kind = rdb_foreign_type(type, dialect);
	} else if (type == RDB_TYPE_MODULE_1) {
		kind = "module";
	} else if (type == RDB_TYPE_MODULE) {
		kind = "module ";
		rdb_module_name(module_id, module);
	}
	if (strcmp(module, "vectorset") == 0)
		snprintf(name, RDB_TYPE_NAME_SIZE, "type %u (vector set)", type);
	else
		snprintf(name, RDB_TYPE_NAME_SIZE, "%s %u (%s%s)",
			 type < RDB_OP_MIN ? "type" : "opcode", type, kind, module);
}
