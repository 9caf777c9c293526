/* app/db/script/lib_string.c - string.lower, string.upper, and a string.gmatch that splits.
 *
 * Lua's own functions call libc for each byte. The locale is always "C", so these need not.
 */
#include <lua5.1/lauxlib.h>
#include <stdint.h>
#include <string.h>

#include "app/db/script/libraries.h"
#include "app/db/script/lua_bytes.h"
#include "proto/base/span.h"

#define LETTERS     26u
#define CASE_BIT    ('a' ^ 'A')
#define PATTERN_MAX 64u /* longer ones are left to Lua */

/* ---- lower and upper ---- */

static bool
is_letter(char c, char first)
{
	return (uint8_t)(c - first) < LETTERS;
}

/* first is 'a' or 'A', and names the case that changes. */
static int
change_case(lua_State *L, char first)
{
	struct lua_bytes b;
	size_t len, same = 0;
	const char *text = luaL_checklstring(L, 1, &len);
	while (same < len && !is_letter(text[same], first))
		same++;
	if (same == len) {
		lua_settop(L, 1);
		return 1;
	}
	lua_bytes_begin(&b, L);
	char *at = lua_bytes_room(&b, len);
	for (size_t i = 0; i < len; i++)
		at[i] = (char)(text[i] ^ (is_letter(text[i], first) ? CASE_BIT : 0));
	lua_pushlstring(L, at, len);
	return 1;
}

static int
string_lower(lua_State *L)
{
	return change_case(L, 'A');
}

static int
string_upper(lua_State *L)
{
	return change_case(L, 'a');
}

/* ---- splitting: the patterns "%S+", "[^,]+", "([%w_]+)" and their like ---- */

struct splitter {
	const char *at, *end; /* the rest of the text */
	bool is_member[UINT8_MAX + 1];
};

static void
add_range(struct splitter *s, unsigned first, unsigned last)
{
	if (first <= last)
		memset(s->is_member + first, true, last - first + 1);
}

/* Adds what a percent sign and this character stand for. Returns whether that is a class. */
static bool
add_escaped(struct splitter *s, char c)
{
	/* The first and last byte of each range, in ascending order. */
	const struct span classes[LETTERS] = {
		/* NOLINTNEXTLINE(misc-redundant-expression) */
		['a' - 'a'] = SPAN("AZaz"),     ['c' - 'a'] = SPAN("\0\37\177\177"),
		['d' - 'a'] = SPAN("09"),       ['l' - 'a'] = SPAN("az"),
		['p' - 'a'] = SPAN("!/:@[`{~"), ['s' - 'a'] = SPAN("\t\r  "),
		['u' - 'a'] = SPAN("AZ"),       ['w' - 'a'] = SPAN("09AZaz"),
		['x' - 'a'] = SPAN("09AFaf"),   ['z' - 'a'] = SPAN("\0\0")};
	char lower = (char)(c | CASE_BIT);
	if (!is_letter(lower, 'a') || classes[lower - 'a'].len == 0) {
		s->is_member[(uint8_t)c] = true;
		return false;
	}
	struct span ranges = classes[lower - 'a'];
	unsigned gap = 0;
	for (size_t i = 0; i < ranges.len; gap = ranges.at[i + 1] + 1u, i += 2) {
		if (c == lower)
			add_range(s, ranges.at[i], ranges.at[i + 1]);
		else if (gap < ranges.at[i])
			add_range(s, gap, ranges.at[i] - 1u);
	}
	if (c != lower)
		add_range(s, gap, UINT8_MAX);
	return true;
}

/* Reads the set that lies between two brackets. Returns false if it ends before the second. */
static bool
take_set(struct splitter *s, const char *at, const char *end)
{
	bool inverts = *at == '^';
	at += inverts;
	if (at >= end || memchr(at, ']', (size_t)(end - at)) != NULL || end[-1] == '%')
		return false;
	for (; at < end; at++) {
		if (*at == '%') {
			add_escaped(s, *++at);
		} else if (at + 2 < end && at[1] == '-') {
			add_range(s, (uint8_t)at[0], (uint8_t)at[2]);
			at += 2;
		} else {
			s->is_member[(uint8_t)*at] = true;
		}
	}
	for (unsigned c = 0; inverts && c <= UINT8_MAX; c++)
		s->is_member[c] ^= true;
	return true;
}

/* Returns whether the pattern matches the longest runs of one class or set, and nothing else. */
static bool
take_pattern(struct splitter *s, const char *at, size_t len)
{
	if (len > PATTERN_MAX || strlen(at) != len)
		return false;
	if (len >= 2 && at[0] == '(' && at[len - 1] == ')') {
		at++;
		len -= 2;
	}
	if (len < 3 || at[len - 1] != '+')
		return false;
	if (at[0] == '%')
		return len == 3 && add_escaped(s, at[1]);
	return at[0] == '[' && at[len - 2] == ']' && take_set(s, at + 1, at + len - 2);
}

/* Upvalues: the text, which it keeps alive, and the splitter. */
static int
next_run(lua_State *L)
{
	struct splitter *s = lua_touserdata(L, lua_upvalueindex(2));
	const char *from = s->at;
	while (from < s->end && !s->is_member[(uint8_t)*from])
		from++;
	const char *to = from;
	while (to < s->end && s->is_member[(uint8_t)*to])
		to++;
	s->at = to;
	if (from < to)
		lua_pushlstring(L, from, (size_t)(to - from));
	return from < to;
}

bool
script_push_splitter(lua_State *L)
{
	struct splitter s = {NULL};
	size_t len;
	if (lua_type(L, 1) != LUA_TSTRING || lua_type(L, 2) != LUA_TSTRING)
		return false;
	const char *pattern = lua_tolstring(L, 2, &len);
	if (!take_pattern(&s, pattern, len))
		return false;
	s.at = lua_tolstring(L, 1, &len);
	s.end = s.at + len;
	lua_settop(L, 1);
	memcpy(lua_newuserdata(L, sizeof(s)), &s, sizeof(s));
	lua_pushcclosure(L, next_run, 2);
	return true;
}

void
script_replace_cases(lua_State *L)
{
	lua_pushcfunction(L, string_lower);
	lua_setfield(L, -2, "lower");
	lua_pushcfunction(L, string_upper);
	lua_setfield(L, -2, "upper");
}
