/* app/db/script/sandbox.c - the globals of scripts: Lua's libraries without access to files or the
 * process, all of them read-only.
 *
 * Redis comes with a Lua whose tables can be locked; Debian's cannot. Here a locked table is an
 * empty one: reading goes on to the table it shows, writing ends in an error. What looks at a
 * table without asking its metatable (rawget, next, setmetatable ...) is replaced by functions that
 * know locked ones. The table shown can be reached by nothing else.
 */
#include <limits.h>
#include <lua5.1/lauxlib.h>
#include <lua5.1/lualib.h>
#include <stdcountof.h>
#include <string.h>

#include "app/db/script/interpreter_internal.h"
#include "app/db/script/libraries.h"
#include "app/db/script/lua_bytes.h"

#define READ_ONLY "Attempt to modify a readonly table"
/* A pattern is matched by recursion, an item a level: longer ones would use up the C stack. */
#define PATTERN_MAX   16384
#define PATTERN_SIGNS "^$*+?.([%-"

/* Keys of a locked table's metatable, and of the registry, that no script can have. */
static const char shown_key, text_metatable_key;

static void
push_key(lua_State *L, const char *key)
{
	lua_pushlightuserdata(L, (void *)(uintptr_t)key);
}

/* ---- locked tables ---- */

/* __newindex of a locked table. As in Redis, the error names the line of the assignment. */
static int
refuse_assignment(lua_State *L)
{
	return luaL_error(L, READ_ONLY);
}

/* For rawset() and its like, whose error names no line in Redis. */
static int
refuse_write(lua_State *L)
{
	lua_pushliteral(L, READ_ONLY);
	return lua_error(L);
}

/* Pushes the table that a locked one shows. Returns false if the value is no locked table. */
static bool
push_shown(lua_State *L, int index)
{
	if (!lua_istable(L, index) || !lua_getmetatable(L, index))
		return false;
	push_key(L, &shown_key);
	lua_rawget(L, -2);
	lua_remove(L, -2);
	if (lua_istable(L, -1))
		return true;
	lua_pop(L, 1);
	return false;
}

static bool
is_locked(lua_State *L, int index)
{
	if (!push_shown(L, index))
		return false;
	lua_pop(L, 1);
	return true;
}

/* Puts a locked table in place of the one on top. */
static void
lock_table(lua_State *L)
{
	lua_newtable(L);
	lua_createtable(L, 0, 3);
	lua_pushvalue(L, -3);
	lua_setfield(L, -2, "__index");
	lua_pushcfunction(L, refuse_assignment);
	lua_setfield(L, -2, "__newindex");
	push_key(L, &shown_key);
	lua_pushvalue(L, -4);
	lua_rawset(L, -3);
	lua_setmetatable(L, -2);
	lua_remove(L, -2);
}

/* ---- base functions that know locked tables ---- */

static int
base_rawget(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	luaL_checkany(L, 2);
	lua_settop(L, 2);
	if (push_shown(L, 1))
		lua_replace(L, 1);
	lua_rawget(L, 1);
	return 1;
}

static int
base_rawset(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	luaL_checkany(L, 2);
	luaL_checkany(L, 3);
	lua_settop(L, 3);
	if (is_locked(L, 1))
		return refuse_write(L);
	lua_rawset(L, 1);
	return 1;
}

static int
base_next(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	lua_settop(L, 2);
	if (push_shown(L, 1))
		lua_replace(L, 1);
	if (lua_next(L, 1))
		return 2;
	lua_pushnil(L);
	return 1;
}

/* Upvalue: next. */
static int
base_pairs(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	lua_pushvalue(L, lua_upvalueindex(1));
	lua_pushvalue(L, 1);
	lua_pushnil(L);
	return 3;
}

/* For a locked table, returns the locked metatable of the table it shows. Strings have one, too. */
static int
base_getmetatable(lua_State *L)
{
	luaL_checkany(L, 1);
	if (lua_type(L, 1) == LUA_TSTRING) {
		push_key(L, &text_metatable_key);
		lua_rawget(L, LUA_REGISTRYINDEX);
		return 1;
	}
	bool locked = push_shown(L, 1);
	if (!lua_getmetatable(L, locked ? -1 : 1)) {
		lua_pushnil(L);
		return 1;
	}
	if (locked)
		lock_table(L);
	else
		luaL_getmetafield(L, 1, "__metatable"); /* instead of it, if there is one */
	return 1;
}

static int
base_setmetatable(lua_State *L)
{
	int type = lua_type(L, 2);
	luaL_checktype(L, 1, LUA_TTABLE);
	luaL_argcheck(L, type == LUA_TNIL || type == LUA_TTABLE, 2, "nil or table expected");
	if (is_locked(L, 1))
		return refuse_write(L);
	if (luaL_getmetafield(L, 1, "__metatable"))
		return luaL_error(L, "cannot change a protected metatable");
	lua_settop(L, 2);
	lua_setmetatable(L, 1);
	return 1;
}

/* Wraps a function of the library table, its upvalue. Given a locked table, that would read and
 * write the empty proxy. */
static int
table_unlocked(lua_State *L)
{
	if (is_locked(L, 1))
		return refuse_write(L);
	return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/* Upvalue: a function of the library table that only reads its first argument. */
static int
table_shown(lua_State *L)
{
	if (push_shown(L, 1))
		lua_replace(L, 1);
	return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/* ---- base functions without faults of Lua 5.1.5 ---- */

/* Lua's own one counts with int (CVE-2025-46817). */
static int
base_unpack(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	int64_t from = luaL_optint(L, 2, 1);
	int64_t to = lua_isnoneornil(L, 3) ? (int64_t)lua_objlen(L, 1) : luaL_checkint(L, 3);
	if (from > to)
		return 0;
	int64_t count = to - from + 1;
	if (count >= INT_MAX || !lua_checkstack(L, (int)count))
		return luaL_error(L, "too many results to unpack");
	for (int64_t i = from; i <= to; i++)
		lua_rawgeti(L, 1, (int)i);
	return (int)count;
}

int
sandbox_load(lua_State *L, struct span code, const char *name)
{
	if (code.len > 0 && code.at[0] == LUA_SIGNATURE[0]) { /* Lua does not verify bytecode */
		lua_pushfstring(L, "%s: compiled code is not allowed", name);
		return LUA_ERRSYNTAX;
	}
	/* The collector may free the parser's copy of the name while it is in use
	 * (CVE-2025-49844). Lua interns strings, so this reference keeps that copy alive. */
	lua_pushstring(L, name);
	int status = luaL_loadbuffer(L, (const char *)code.at, code.len, name);
	lua_remove(L, -2);
	return status;
}

static int
loaded(lua_State *L, int status)
{
	if (status == 0)
		return 1;
	lua_pushnil(L);
	lua_insert(L, -2);
	return 2;
}

static int
base_loadstring(lua_State *L)
{
	struct span code;
	code.at = (const uint8_t *)luaL_checklstring(L, 1, &code.len);
	const char *name = luaL_optstring(L, 2, (const char *)code.at);
	return loaded(L, sandbox_load(L, code, name));
}

/* Collects all pieces before the parser begins, so that sandbox_load() sees the whole text. As in
 * Lua, an error of the reader function is returned, not raised. */
static int
base_load(lua_State *L)
{
	struct lua_bytes text;
	const char *name = luaL_optstring(L, 2, "=(load)");
	luaL_checktype(L, 1, LUA_TFUNCTION);
	lua_settop(L, 2);
	lua_bytes_begin(&text, L);
	for (;; lua_pop(L, 1)) {
		size_t len;
		lua_pushvalue(L, 1);
		int status = lua_pcall(L, 0, 1, 0);
		if (status != 0)
			return loaded(L, status);
		const char *piece = lua_tolstring(L, -1, &len);
		if (piece == NULL && !lua_isnil(L, -1)) {
			luaL_where(L, 1);
			lua_pushliteral(L, "reader function must return a string");
			lua_concat(L, 2);
			return loaded(L, LUA_ERRRUN);
		}
		if (piece == NULL || len == 0)
			break;
		lua_bytes_add(&text, piece, len);
	}
	struct span code = {(const uint8_t *)text.at, text.len};
	return loaded(L, sandbox_load(L, code, name));
}

/* As in Redis, pcall() returns the text of a failed command's error, not its table. */
static int
base_pcall(lua_State *L)
{
	lua_pushboolean(L, 1); /* pushed first, because the results may fill the stack */
	lua_insert(L, 1);
	if (lua_gettop(L) == 1)
		lua_pushvalue(L, 1); /* nothing to call: an error that is caught, too */
	if (lua_pcall(L, lua_gettop(L) - 2, LUA_MULTRET, 0) == 0)
		return lua_gettop(L);
	if (lua_istable(L, -1)) {
		lua_getfield(L, -1, "err");
		if (lua_isstring(L, -1))
			lua_replace(L, -2);
		else
			lua_pop(L, 1);
	}
	lua_pushboolean(L, 0);
	lua_replace(L, 1);
	return 2;
}

/* Ignores stop, restart, setpause and setstepmul, because they would affect later scripts. */
static int
base_collectgarbage(lua_State *L)
{
	static const char *const words[] = {"collect", "count",    "step",       "stop",
					    "restart", "setpause", "setstepmul", NULL};
	int word = luaL_checkoption(L, 1, "collect", words);
	int step = luaL_optint(L, 2, 0);
	if (word == 1)
		lua_pushnumber(L, lua_gc(L, LUA_GCCOUNT, 0) +
					  (lua_Number)lua_gc(L, LUA_GCCOUNTB, 0) / 1024);
	else if (word == 2)
		lua_pushboolean(L, lua_gc(L, LUA_GCSTEP, step));
	else
		lua_pushinteger(L, word == 0 ? lua_gc(L, LUA_GCCOLLECT, 0) : 0);
	return 1;
}

/* Wraps a function of the library string, its upvalue, and enforces PATTERN_MAX. The matcher reads
 * a pattern up to its first NUL, and does not recurse if that part has no special character. */
static int
string_matched(lua_State *L)
{
	const char *pattern = lua_tostring(L, 2);
	if (pattern != NULL && strlen(pattern) > PATTERN_MAX &&
	    strpbrk(pattern, PATTERN_SIGNS) != NULL)
		return luaL_error(L, "pattern too long");
	return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/* Only find has a fourth argument that turns the matcher off. */
static int
string_find(lua_State *L)
{
	return lua_toboolean(L, 4) ? lua_tocfunction(L, lua_upvalueindex(1))(L) : string_matched(L);
}

static int
string_gmatch(lua_State *L)
{
	return script_push_splitter(L) ? 1 : string_matched(L);
}

/* ---- the globals ---- */

/* __index of the globals. Valkey's scripts and libraries know the table redis as server, too, and a
 * replica must load its primary's libraries. The alias is no field, so that pairs(_G) lists what it
 * lists in Redis 7.0. */
static int
find_missing(lua_State *L)
{
	size_t len;
	const char *name = lua_tolstring(L, 2, &len);
	if (lua_istable(L, 1) &&
	    span_equal((struct span){(const uint8_t *)name, len}, SPAN("server"))) {
		interpreter_of(L)->used_alias = true;
		lua_pushliteral(L, "redis");
		lua_rawget(L, 1);
		if (!lua_isnil(L, -1))
			return 1;
	}
	return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
			  name != NULL ? name : luaL_typename(L, 2));
}

static void
open_library(lua_State *L, lua_CFunction open, const char *name)
{
	lua_pushcfunction(L, open);
	lua_pushstring(L, name);
	lua_call(L, 1, 0);
}

/* Replaces the named functions of the table on top by wrappers that have them as upvalues. */
static void
guard(lua_State *L, lua_CFunction with, const char *const *names)
{
	for (; *names != NULL; names++) {
		lua_getfield(L, -1, *names);
		lua_pushcclosure(L, with, 1);
		lua_setfield(L, -2, *names);
	}
}

static void
replace_base(lua_State *L)
{
	static const luaL_Reg replaced[] = {
		{"rawget", base_rawget},
		{"rawset", base_rawset},
		{"next", base_next},
		{"getmetatable", base_getmetatable},
		{"setmetatable", base_setmetatable},
		{"unpack", base_unpack},
		{"loadstring", base_loadstring},
		{"load", base_load},
		{"pcall", base_pcall},
		{"collectgarbage", base_collectgarbage},
		{NULL, NULL},
	};
	static const char *const taken[] = {"dofile",  "loadfile", "print",
					    "getfenv", "setfenv",  "newproxy"};
	for (const luaL_Reg *r = replaced; r->name != NULL; r++) {
		lua_pushcfunction(L, r->func);
		lua_setglobal(L, r->name);
	}
	lua_getglobal(L, "next");
	lua_pushcclosure(L, base_pairs, 1);
	lua_setglobal(L, "pairs");
	for (size_t i = 0; i < countof(taken); i++) {
		lua_pushnil(L);
		lua_setglobal(L, taken[i]);
	}
}

static void
open_libraries(lua_State *L, const char *version)
{
	static const char *const writes[] = {"insert", "remove", "sort", "setn", NULL};
	static const char *const reads[] = {"foreach", "foreachi", NULL};
	static const char *const matches[] = {"match", "gsub", NULL};
	static const char *const iterates[] = {"gmatch", "gfind", NULL};
	static const char *const finds[] = {"find", NULL};
	open_library(L, luaopen_base, "");
	open_library(L, luaopen_table, LUA_TABLIBNAME);
	open_library(L, luaopen_string, LUA_STRLIBNAME);
	open_library(L, luaopen_math, LUA_MATHLIBNAME);
	replace_base(L);
	lua_getglobal(L, LUA_TABLIBNAME);
	guard(L, table_unlocked, writes);
	guard(L, table_shown, reads);
	lua_getglobal(L, LUA_STRLIBNAME);
	guard(L, string_matched, matches);
	guard(L, string_find, finds);
	guard(L, string_gmatch, iterates);
	script_replace_cases(L);
	lua_getglobal(L, LUA_MATHLIBNAME);
	script_replace_random(L);
	lua_pop(L, 3);
	script_open_cjson(L);
	lua_setglobal(L, "cjson");
	script_open_cmsgpack(L);
	lua_setglobal(L, "cmsgpack");
	script_open_struct(L);
	lua_setglobal(L, "struct");
	script_open_bit(L);
	lua_setglobal(L, "bit");
	script_open_os(L);
	lua_setglobal(L, "os");
	bool for_functions = interpreter_of(L)->for_functions;
	redis_api_open(L, version, for_functions ? API_FUNCTIONS : API_SCRIPTS);
	lua_setglobal(L, "redis");
	if (for_functions)
		return;
	lua_pushcfunction(L, interpreter_locate_error);
	lua_setglobal(L, "__redis__err__handler");
}

/* Makes the locked stand-in that getmetatable() returns for strings. */
static void
lock_text_metatable(lua_State *L)
{
	push_key(L, &text_metatable_key);
	lua_createtable(L, 0, 1);
	lua_getglobal(L, LUA_STRLIBNAME);
	lua_setfield(L, -2, "__index");
	lock_table(L);
	lua_rawset(L, LUA_REGISTRYINDEX);
}

/* One level is enough, because no library holds a table. */
static void
lock_libraries(lua_State *L)
{
	static const char *const names[] = {"string", "table",    "math",   "coroutine", "cjson",
					    "bit",    "cmsgpack", "struct", "os",        "redis"};
	for (size_t i = 0; i < countof(names); i++) {
		lua_getglobal(L, names[i]);
		lock_table(L);
		lua_setglobal(L, names[i]);
	}
}

/* Makes reading a missing field of the table on top an error. */
static void
make_complete(lua_State *L)
{
	lua_createtable(L, 0, 1);
	lua_pushcfunction(L, find_missing);
	lua_setfield(L, -2, "__index");
	lua_setmetatable(L, -2);
}

/* Makes the globals that a library sees while it loads. */
static void
open_loader(lua_State *L, const char *version)
{
	lua_createtable(L, 0, 1);
	redis_api_open(L, version, API_LOADER);
	make_complete(L);
	lock_table(L);
	lua_setfield(L, -2, "redis");
	make_complete(L);
	interpreter_of(L)->loader = luaL_ref(L, LUA_REGISTRYINDEX);
}

/* Functions keep the locked table as their environment, so only the table that it shows changes. */
void
sandbox_set_loading(lua_State *L, bool loads)
{
	const struct interpreter *in = interpreter_of(L);
	if (!lua_getmetatable(L, LUA_GLOBALSINDEX))
		return;
	lua_rawgeti(L, LUA_REGISTRYINDEX, loads ? in->loader : in->globals);
	lua_setfield(L, -2, "__index");
	lua_pop(L, 1);
}

void
sandbox_open(lua_State *L, const char *version)
{
	open_libraries(L, version);
	lock_libraries(L);
	lock_text_metatable(L);
	open_loader(L, version);
	lua_pushvalue(L, LUA_GLOBALSINDEX);
	interpreter_of(L)->globals = luaL_ref(L, LUA_REGISTRYINDEX);
	lua_pushvalue(L, LUA_GLOBALSINDEX);
	make_complete(L);
	lock_table(L);
	lua_pushvalue(L, -1);
	lua_rawgeti(L, LUA_REGISTRYINDEX, interpreter_of(L)->globals);
	lua_insert(L, -2);
	lua_setfield(L, -2, "_G");
	lua_pop(L, 1);
	lua_replace(L, LUA_GLOBALSINDEX); /* what functions that are loaded from now on see */
}
