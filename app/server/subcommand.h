/* app/server/subcommand.h - a row for each subcommand: its flags are added to those of its
 * container's row, which says the rest.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct subcommand_facts {
	const char *name; /* "config|get" */
	int16_t arity;    /* counts both words; -n means at least n */
	uint32_t flags;   /* enum command_flag */
	const char *categories;
	int8_t key;       /* index of its key in argv, as in its container's row; 0: none */
	uint16_t does;    /* enum key_flag: what it does to that key */
	const char *tips; /* NULL: none */
};
