/* app/cmd/command_keys.h - where a call's keys are among its arguments, and what is done to them:
 * by its row in the command table, or, where that names a function, by what the arguments say.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct command;

/* Where a call's keys lie among its arguments: at first, then, unless next is 0,
 * at next, next + step ... last. */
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

/* Locates the keys among the arguments. Returns false if they name no key. */
bool command_keys(const struct command *c, const struct span *argv, uint32_t argc,
		  struct call_keys *out);

/* find_keys() of rows: NUMKEYS KEY ...; the same behind a timeout; the same behind a destination;
 * NUMKEYS KEY VALUE ... */
bool counted_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_keys_late(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_keys_to(const struct span *argv, uint32_t argc, struct call_keys *out);
bool counted_pairs(const struct span *argv, uint32_t argc, struct call_keys *out);
/* [GROUP GROUP CONSUMER | COUNT n | BLOCK ms | NOACK] ... STREAMS KEY ... ID ... */
bool stream_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool migrate_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool georadius_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
bool sort_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
/* Finds the sorted key only: patterns may lead to other keys, which no argument names. */
bool sort_ro_keys(const struct span *argv, uint32_t argc, struct call_keys *out);
/* SORT with patterns: it reads keys that its arguments do not name. */
bool sort_looks_around(const struct call *call);

/* key_flags() of rows: enum key_flag. */
unsigned set_key_flags(const struct span *argv, uint32_t argc);
unsigned bitfield_key_flags(const struct span *argv, uint32_t argc);
