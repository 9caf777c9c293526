/* app/db/exec/wrapper.h - the form in which a transaction carries a command that a replica may lack
 * (feed.h "Atomic units").
 *
 *     EVAL "redis.call(unpack(ARGV,2))" 1 key *6 HPEXPIREAT key 1700000000000 FIELDS 1 field
 *
 * Every server queues this. One that knows the command runs it, and on any other only this part of
 * the transaction fails. The fifth argument is the header of the command's RESP array, so the
 * wrapper is a prefix of the command's own bytes. Pollis skips that prefix, and runs no script.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define WRAPPER_SCRIPT   "redis.call(unpack(ARGV,2))"
#define WRAPPER_ARGS     5u
#define WRAPPED_ARGS_MAX 4096u /* Lua's unpack() returns fewer than 8,000 values */

static inline bool
wrapper_is_used(const struct span *argv, uint32_t argc)
{
	return argc > WRAPPER_ARGS && span_equal(argv[0], SPAN("EVAL")) &&
	       span_equal(argv[1], SPAN(WRAPPER_SCRIPT)) && span_equal(argv[2], SPAN("1"));
}
