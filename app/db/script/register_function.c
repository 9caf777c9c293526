/* app/db/script/register_function.c - redis.register_function(), which there is only while a
 * library loads. */
#include <ctype.h>
#include <lua5.1/lauxlib.h>
#include <stdcountof.h>
#include <string.h>

#include "app/db/script/declared_keys.h"
#include "app/db/script/interpreter_internal.h"
#include "app/db/script/library.h"
#include "app/db/script/lua_bytes.h"
#include "app/db/script/script_cache.h"

#define ONLY_WHILE_LOADING "redis.register_function can only be called on FUNCTION LOAD command"

struct registered { /* texts are Lua's, and on its stack */
	struct span name;
	const char *description;
	int callback; /* where it stands on the stack; 0: not given */
	unsigned flags;
};

/* Raises an error in which %s stands for this function, under the name that the library uses. */
static int
refuse(lua_State *L, const char *format)
{
	const char *name = interpreter_of(L)->used_alias ? "server.register_function"
							 : "redis.register_function";
	return fail(L, lua_pushfstring(L, format, name));
}

static struct span
span_at(lua_State *L, int index)
{
	struct span text;
	text.at = (const uint8_t *)lua_tolstring(L, index, &text.len);
	return text;
}

/* Replaces a string on top of the stack by its lower case. Redis takes the names of fields and
 * flags in any case here. */
static void
lower_top(lua_State *L)
{
	struct lua_bytes lower;
	if (lua_type(L, -1) != LUA_TSTRING)
		return;
	struct span text = span_at(L, -1);
	lua_bytes_begin(&lower, L);
	for (size_t i = 0; i < text.len; i++)
		lua_bytes_add_char(&lower, tolower(text.at[i]));
	lua_bytes_push(&lower);
	lua_replace(L, -3);
	lua_pop(L, 1);
}

/* Replaces the table of named arguments by a copy whose keys are in lower case. */
static void
lower_keys(lua_State *L)
{
	lua_newtable(L);
	for (lua_pushnil(L); lua_next(L, 1); lua_rawset(L, 2)) {
		lua_pushvalue(L, -2);
		lower_top(L);
		lua_insert(L, -2);
	}
	lua_replace(L, 1);
}

/* Reads the table of flag names on top of the stack. */
static unsigned
take_flags(lua_State *L)
{
	unsigned flags = 0;
	if (!lua_istable(L, -1))
		refuse(L, "flags argument to %s must be a table representing function flags");
	for (int i = 1;; i++) {
		lua_rawgeti(L, -1, i);
		if (lua_isnil(L, -1))
			break;
		struct span name = {0};
		lower_top(L);
		if (lua_type(L, -1) == LUA_TSTRING)
			name = span_at(L, -1);
		unsigned flag = script_flag_by_name((const char *)name.at, name.len);
		if (flag == 0)
			fail(L, "unknown flag given");
		flags |= flag;
		lua_pop(L, 1);
	}
	lua_pop(L, 1);
	return flags;
}

/* One field; its value is on top, and stays on the stack as long as its text is needed. */
static void
take_field(lua_State *L, const char *field, struct registered *r)
{
	if (strcmp(field, "function_name") == 0) {
		if (!lua_isstring(L, -1))
			refuse(L, "function_name argument given to %s must be a string");
		r->name = span_at(L, -1);
	} else if (strcmp(field, "description") == 0) {
		if (!lua_isstring(L, -1))
			refuse(L, "description argument given to %s must be a string");
		r->description = lua_tostring(L, -1);
	} else if (strcmp(field, "callback") == 0) {
		if (!lua_isfunction(L, -1))
			refuse(L, "callback argument given to %s must be a function");
		r->callback = lua_gettop(L);
	} else { /* "flags" */
		r->flags = take_flags(L);
	}
}

/* redis.register_function{function_name =, callback =, flags =, description =} */
static void
take_named(lua_State *L, struct registered *r)
{
	static const char *const fields[] = {"function_name", "description", "callback", "flags"};
	lower_keys(L);
	lua_pushnil(L);
	while (lua_next(L, 1)) { /* unknown ones first: they are told whatever else is wrong */
		bool known = false;
		for (size_t i = 0; i < countof(fields) && lua_type(L, -2) == LUA_TSTRING; i++)
			known |= strcmp(lua_tostring(L, -2), fields[i]) == 0;
		if (!known)
			refuse(L, "unknown argument given to %s");
		lua_pop(L, 1);
	}
	for (size_t i = 0; i < countof(fields); i++) {
		lua_getfield(L, 1, fields[i]);
		if (lua_isnil(L, -1))
			lua_pop(L, 1);
		else
			take_field(L, fields[i], r);
	}
	if (r->name.at == NULL)
		refuse(L, "%s must get a function name argument");
	if (r->callback == 0)
		refuse(L, "%s must get a callback argument");
}

/* redis.register_function('name', function) */
static void
take_positional(lua_State *L, struct registered *r)
{
	if (!lua_isstring(L, 1))
		refuse(L, "first argument to %s must be a string");
	if (!lua_isfunction(L, 2))
		refuse(L, "second argument to %s must be a function");
	r->name = span_at(L, 1);
	r->callback = 2;
}

/* Adds the function to the library that loads for the first time. */
static void
add_function(lua_State *L, struct interpreter *in, const struct registered *r)
{
	const char *why = library_add_function(in->library, r->name, r->description, r->flags);
	if (why != NULL)
		fail(L, why);
	lua_pushvalue(L, r->callback);
	if (declared_keys_prove(L, &in->host))
		atomic_init(&in->library->last->reach, SCRIPT_REACH_DECLARED);
	lua_pop(L, 1);
}

/* Each library keeps its functions by name in a table of its own. */
int
redis_register_function(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	struct registered r = {0};
	int count = lua_gettop(L);
	if (!in->loading)
		return fail(L, ONLY_WHILE_LOADING);
	if (count < 1 || count > 2)
		return refuse(L, "wrong number of arguments to %s");
	if (count == 1 && !lua_istable(L, 1))
		return refuse(L, "calling %s with a single argument is only applicable to Lua "
				 "table (representing named arguments).");
	if (count == 1)
		take_named(L, &r);
	else
		take_positional(L, &r);
	if (in->library != NULL) /* else it is known, and loaded on another lcore */
		add_function(L, in, &r);
	lua_rawgeti(L, LUA_REGISTRYINDEX, in->functions);
	lua_pushlstring(L, (const char *)r.name.at, r.name.len);
	lua_pushvalue(L, r.callback);
	lua_rawset(L, -3);
	return 0;
}
