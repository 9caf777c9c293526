/* app/db/script/declared_keys.h - proves from its bytecode that a script uses only the keys that
 * its caller has declared, so that it never needs another lcore (app/db/cmd/scripts/scripting.h
 * "Locks of a script").
 *
 *     redis.call('incr', KEYS[1])                                  proven
 *     for _, key in ipairs(KEYS) do redis.call('del', key) end     proven
 *     redis.call('incr', KEYS[1] .. ':count')                      not proven
 *
 * - If the proof succeeds, every command that a run can call has a constant name, and the host
 *   has agreed that it uses no other keys than elements of KEYS.
 * - The result depends on the script's text alone.
 * What the proof cannot follow is not proven: functions within the script, upvalues, loadstring().
 */
#pragma once
#include <lua5.1/lua.h>

#include "app/db/script/interpreter.h"

/* Longer scripts are not proven. The limits keep a proof below a millisecond. */
#define DECLARED_KEYS_CODE_MAX      512 /* instructions */
#define DECLARED_KEYS_REGISTERS_MAX 32
#define DECLARED_KEYS_PASSES_MAX    8

/* Tries the proof for the function on top of the stack, a compiled script or a function of a
 * library, whose first parameter is its keys. Raises Lua's error if there is no memory. */
bool declared_keys_prove(lua_State *L, const struct script_host *host);
