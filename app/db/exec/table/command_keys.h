/* app/db/exec/table/command_keys.h - where a call's keys are among its arguments, and what is done
 * to them: by its row in the command table, or, where that names a function, by what the arguments
 * say.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct command;

/* A call's first key is argv[first]. Unless next is 0, the others are at next, next + step and so
 * on up to last. */
struct call_keys {
	uint32_t first, next, last, step;
};

static inline uint32_t
call_keys_count(const struct call_keys *k)
{
	return k->next == 0 ? 1 : (k->last - k->next) / k->step + 2;
}

/* Returns the index in argv of key number i. */
static inline uint32_t
call_keys_at(const struct call_keys *k, uint32_t i)
{
	return i == 0 ? k->first : k->next + (i - 1) * k->step;
}

/* Locates the keys among the arguments. Returns false if they name no key; do not use *out then. */
bool command_keys(const struct command *c, const struct span *argv, uint32_t argc,
		  struct call_keys *out);

/* These are values of a row's find_keys. In order, they handle NUMKEYS KEY ...; the same after a
 * timeout or script; the same after a destination; and NUMKEYS KEY VALUE ... */
bool counted_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_keys_late(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_keys_to(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_pairs(const struct span *argv, uint32_t argc, struct call_keys *out);
/* These find the keys of XREAD and XREADGROUP, MIGRATE, GEORADIUS, and SORT. */
bool stream_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool migrate_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool georadius_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool sort_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
/* Finds the sorted key only: patterns may lead to other keys, which no argument names. */
bool sort_ro_keys(const struct span *argv, uint32_t argc, struct call_keys *out);

/* These are values of a row's key_flags. They return bits of enum key_flag. */
unsigned set_key_flags(const struct span *argv, uint32_t argc);
unsigned bitfield_key_flags(const struct span *argv, uint32_t argc);
/* This is a value of a row's shows_values. */
bool zadd_shows_score(const struct span *argv, uint32_t argc);
