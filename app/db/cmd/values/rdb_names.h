/* app/db/cmd/values/rdb_names.h - names of unsupported value types and modules, for error
 * messages. */
#pragma once
#include <stdint.h>

#include "proto/rdb/format.h"

#define RDB_MODULE_NAME_SIZE 10u
#define RDB_TYPE_NAME_SIZE   40u

/* Writes the 9 characters that a module's ID encodes, such as "ReJSON-RL", and a terminator. */
void rdb_module_name(uint64_t module_id, char name[RDB_MODULE_NAME_SIZE]);
/* Returns the name of a type or attribute that Redis or Valkey has and this node lacks, or NULL. */
const char *rdb_foreign_type(uint8_t type, enum rdb_dialect dialect);
/* Writes a text such as "type 28 (array)". module_id is read only for RDB_TYPE_MODULE. */
void rdb_type_name(uint8_t type, enum rdb_dialect dialect, uint64_t module_id,
		   char name[RDB_TYPE_NAME_SIZE]);
