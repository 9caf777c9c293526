/* app/db/script/libraries.h - libraries beside Lua's own: cjson, cmsgpack, struct, bit, os, and the
 * functions of math and string that are replaced.
 *
 * Each open function leaves a table on the stack. Names, settings, replies and errors are those of
 * the libraries that come with Redis 7.0.
 */
#pragma once
#include <lua5.1/lua.h>

int script_open_cjson(lua_State *L);
int script_open_cmsgpack(lua_State *L);
int script_open_bit(lua_State *L);
int script_open_os(lua_State *L);
int script_open_struct(lua_State *L);
/* Puts random and randomseed into the table on top. */
void script_replace_random(lua_State *L);
/* Does the same with lower and upper. */
void script_replace_cases(lua_State *L);
/* Replaces the arguments of string.gmatch by its result, if the pattern only splits the text into
 * runs of one class or set. Otherwise it returns false, and has changed nothing. */
bool script_push_splitter(lua_State *L);
