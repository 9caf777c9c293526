/* app/db/script/lua_numbers.c - converts between Lua's numbers and strings without libc.
 *
 * strtod() and sprintf() would take a fifth of a rate limiter's time. The linker therefore sends
 * the calls of two functions of Lua here (--wrap in meson.build). That covers tonumber(),
 * tostring() and arithmetic on strings. The operator .. and string.format() still use libc.
 */
#include <lua5.1/lua.h>
#include <stdint.h>

#include "proto/base/decimal.h"

static_assert(LUA_VERSION_NUM == 501, "struct value has the layout of Lua 5.1");

#define LUA_PRECISION 14 /* LUA_NUMBER_FMT */

struct value { /* TValue */
	union {
		void *object;
		lua_Number number;
	};
	int type;
};

/* This is an internal function of Lua. It raises an error if there is no memory. */
void *lua_intern(lua_State *L, const char *at, size_t len) __asm__("luaS_newlstr");

int read_any_number(const char *text, lua_Number *number) __asm__("__real_luaO_str2d");
int read_number(const char *text, lua_Number *number) __asm__("__wrap_luaO_str2d");
int any_to_string(lua_State *L, struct value *value) __asm__("__real_luaV_tostring");
int number_to_string(lua_State *L, struct value *value) __asm__("__wrap_luaV_tostring");

int
read_number(const char *text, lua_Number *number)
{
	size_t len = decimal_read(text, SIZE_MAX, number);
	return (len > 0 && text[len] == '\0') || read_any_number(text, number);
}

int
number_to_string(lua_State *L, struct value *value)
{
	char text[DECIMAL_TEXT_MAX];
	size_t len = value->type == LUA_TNUMBER
			     ? decimal_general(value->number, LUA_PRECISION, text)
			     : 0;
	if (len == 0)
		return any_to_string(L, value);
	value->object = lua_intern(L, text, len);
	value->type = LUA_TSTRING;
	return 1;
}
