/* app/db/script/lib_os.c - the library os, of which scripts get only clock(). */
#include "app/db/script/interpreter_internal.h"
#include "app/db/script/libraries.h"

static int
os_clock(lua_State *L)
{
	const struct script_host *host = &interpreter_of(L)->host;
	lua_pushnumber(L,
		       host->clock_us != NULL ? (lua_Number)host->clock_us(host->owner) / 1e6 : 0);
	return 1;
}

int
script_open_os(lua_State *L)
{
	lua_createtable(L, 0, 1);
	lua_pushcfunction(L, os_clock);
	lua_setfield(L, -2, "clock");
	return 1;
}
