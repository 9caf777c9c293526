/* app/db/script/lib_bit.c - bit: Debian's lua-bitop, but for one argument that it fails on. */
#include <lua5.1/lauxlib.h>
#include <math.h>

#include <lua5.1/lua-bitop.h>

#include "app/db/script/libraries.h"

/* Wraps the library's tohex, its upvalue, which overflows when it negates a count of -2^31 digits
 * (CVE-2024-31449). That count becomes -8, which means the same as any count below it. */
static int
bit_tohex(lua_State *L)
{
	if (lua_isnumber(L, 2) && fabs(fmod(lua_tonumber(L, 2), 0x1p32)) == 0x1p31) {
		lua_pushinteger(L, -8);
		lua_replace(L, 2);
	}
	return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

int
script_open_bit(lua_State *L)
{
	luaopen_bit(L);
	lua_getfield(L, -1, "tohex");
	lua_pushcclosure(L, bit_tohex, 1);
	lua_setfield(L, -2, "tohex");
	return 1;
}
