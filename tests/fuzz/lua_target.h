/* tests/fuzz/lua_target.h - runs a Lua script that checks one library of app/db/script on an input.
 *
 * The script gets the library's table and the input as its arguments. An error that it does not
 * catch is a finding. Each input has its own Lua state, so no setting outlives it.
 */
#pragma once
#include <lua5.1/lauxlib.h>
#include <lua5.1/lualib.h>
#include <stdio.h>
#include <stdlib.h>

#include "app/db/script/libraries.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

static inline void
lua_target_run(lua_CFunction open_library, const char *script, const uint8_t *data, size_t size)
{
	lua_State *lua = luaL_newstate();
	ASSERT(lua != NULL);
	lua_pushcfunction(lua, luaopen_base);
	lua_call(lua, 0, 0);
	lua_pushcfunction(lua, luaopen_string);
	lua_call(lua, 0, 0);
	int status = luaL_loadstring(lua, script);
	ASSERT(status == 0);
	lua_pushcfunction(lua, open_library);
	lua_call(lua, 0, 1);
	lua_pushlstring(lua, (const char *)data, size);
	if (lua_pcall(lua, 2, 0, 0) != 0) {
		fprintf(stderr, "%s\n", lua_tostring(lua, -1));
		abort();
	}
	lua_close(lua);
}
