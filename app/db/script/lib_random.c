/* app/db/script/lib_random.c - math.random and math.randomseed: drand48's sequence, so that a seed
 * gives the same numbers on every node and in Redis. */
#include <lua5.1/lauxlib.h>
#include <math.h>
#include <stdint.h>

#include "app/db/script/interpreter_internal.h"
#include "app/db/script/libraries.h"

#define RANDOM_MAX INT32_MAX

/* POSIX, drand48(): 48 bits, of which the upper 31 are given out. */
static lua_Number
draw(struct interpreter *in)
{
	in->random = (in->random * UINT64_C(0x5deece66d) + 11) & ((UINT64_C(1) << 48) - 1);
	return (lua_Number)((in->random >> 17) % RANDOM_MAX) / (lua_Number)RANDOM_MAX;
}

void
interpreter_seed(struct interpreter *in, uint32_t seed)
{
	in->random = (uint64_t)seed << 16 | 0x330e;
}

static int
math_random(lua_State *L)
{
	lua_Number r = draw(interpreter_of(L));
	int least = 1, most, count = lua_gettop(L);
	if (count == 0) {
		lua_pushnumber(L, r);
		return 1;
	}
	if (count > 2)
		return luaL_error(L, "wrong number of arguments");
	if (count == 2)
		least = luaL_checkint(L, 1);
	most = luaL_checkint(L, count);
	luaL_argcheck(L, least <= most, count, "interval is empty");
	lua_pushnumber(L, floor(r * ((lua_Number)most - least + 1)) + least);
	return 1;
}

static int
math_randomseed(lua_State *L)
{
	interpreter_seed(interpreter_of(L), (uint32_t)luaL_checkint(L, 1));
	return 0;
}

void
script_replace_random(lua_State *L)
{
	lua_pushcfunction(L, math_random);
	lua_setfield(L, -2, "random");
	lua_pushcfunction(L, math_randomseed);
	lua_setfield(L, -2, "randomseed");
}
