/* app/db/script/lib_cmsgpack.c - cmsgpack: MessagePack, as version 0.4.0 of lua-cmsgpack writes it.
 *
 * A number is the shortest integer that is equal to it, else a float if that is exact, else a
 * double. A table whose keys are 1 to n is an array, any other one a map. Tables within more than
 * DEPTH_MAX others become nil, so that one which holds itself has an end.
 */
#include <limits.h>
#include <lua5.1/lauxlib.h>
#include <math.h>
#include <stdint.h>

#include "app/db/script/libraries.h"
#include "app/db/script/lua_bytes.h"

#define DEPTH_MAX   16
#define PRESIZE_MAX 128 /* elements for which an array gets room before they have been seen */

/* ---- pack ---- */

/* Writes a type byte, and a big-endian number of size bytes after it. */
static void
put(struct lua_bytes *b, int type, uint64_t value, unsigned size)
{
	uint8_t *at = (uint8_t *)lua_bytes_room(b, 1 + sizeof(value));
	at[0] = (uint8_t)type;
	for (unsigned i = 0; i < size; i++)
		at[1 + i] = (uint8_t)(value >> 8 * (size - 1 - i));
	b->len += 1 + size;
}

static bool
fits(int64_t n, unsigned bits)
{
	return n >= 0 ? (uint64_t)n >> bits == 0 : n >= -(INT64_C(1) << (bits - 1));
}

static void
pack_integer(struct lua_bytes *b, int64_t n)
{
	unsigned step = 0; /* 1, 2, 4 or 8 bytes */
	if (n >= -32 && n <= 127) {
		put(b, (int)(n & 0xff), 0, 0);
		return;
	}
	while (step < 3 && !fits(n, 8u << step))
		step++;
	put(b, (n < 0 ? 0xd0 : 0xcc) + (int)step, (uint64_t)n, 1u << step);
}

static bool
is_whole(lua_Number n)
{
	return n >= -0x1p63 && n < 0x1p63 && (lua_Number)(int64_t)n == n;
}

static void
pack_number(struct lua_bytes *b, lua_Number n)
{
	float narrow = (float)n;
	uint32_t narrow_bits;
	uint64_t bits;
	if (is_whole(n)) {
		pack_integer(b, (int64_t)n);
	} else if ((lua_Number)narrow == n) {
		memcpy(&narrow_bits, &narrow, sizeof(narrow));
		put(b, 0xca, narrow_bits, 4);
	} else {
		memcpy(&bits, &n, sizeof(n));
		put(b, 0xcb, bits, 8);
	}
}

static void
pack_text(struct lua_bytes *b, const char *text, size_t len)
{
	if (len < 32)
		put(b, 0xa0 | (int)len, 0, 0);
	else if (len <= UINT8_MAX)
		put(b, 0xd9, len, 1);
	else if (len <= UINT16_MAX)
		put(b, 0xda, len, 2);
	else
		put(b, 0xdb, len, 4);
	lua_bytes_add(b, text, len);
}

/* few is the type that holds the size in four bits; many and many + 1 are the longer forms. */
static void
put_count(struct lua_bytes *b, int few, int many, size_t count)
{
	if (count < 16)
		put(b, few | (int)count, 0, 0);
	else if (count <= UINT16_MAX)
		put(b, many, count, 2);
	else
		put(b, many + 1, count, 4);
}

/* Counts the pairs of the table on top of the stack. *is_array: its keys are 1 to that count. */
static size_t
count_pairs(lua_State *L, bool *is_array)
{
	size_t count = 0;
	lua_Number highest = 0;
	*is_array = true;
	lua_pushnil(L);
	while (lua_next(L, -2)) {
		lua_pop(L, 1);
		lua_Number key = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
		*is_array &= key >= 1 && key <= INT_MAX && floor(key) == key;
		highest = key > highest ? key : highest;
		count++;
	}
	*is_array &= highest == (lua_Number)count;
	return count;
}

static void pack_top(struct lua_bytes *b, unsigned depth);

static void
pack_table(struct lua_bytes *b, unsigned depth)
{
	lua_State *L = b->L;
	bool is_array;
	luaL_checkstack(L, 4, "in a table to pack");
	size_t count = count_pairs(L, &is_array);
	if (is_array) {
		put_count(b, 0x90, 0xdc, count);
		for (size_t i = 1; i <= count; i++) {
			lua_rawgeti(L, -1, (int)i);
			pack_top(b, depth + 1);
		}
		return;
	}
	put_count(b, 0x80, 0xde, count);
	lua_pushnil(L);
	while (lua_next(L, -2)) {
		lua_pushvalue(L, -2);
		pack_top(b, depth + 1);
		pack_top(b, depth + 1);
	}
}

/* Packs the value on top and pops it. */
static void
pack_top(struct lua_bytes *b, unsigned depth)
{
	size_t len;
	const char *text;
	switch (lua_type(b->L, -1)) {
	case LUA_TSTRING:
		text = lua_tolstring(b->L, -1, &len);
		pack_text(b, text, len);
		break;
	case LUA_TBOOLEAN:
		put(b, lua_toboolean(b->L, -1) ? 0xc3 : 0xc2, 0, 0);
		break;
	case LUA_TNUMBER:
		pack_number(b, lua_tonumber(b->L, -1));
		break;
	case LUA_TTABLE:
		if (depth < DEPTH_MAX) {
			pack_table(b, depth);
			break;
		}
		[[fallthrough]];
	default:
		put(b, 0xc0, 0, 0);
	}
	lua_pop(b->L, 1);
}

static int
cmsgpack_pack(lua_State *L)
{
	struct lua_bytes b;
	int count = lua_gettop(L);
	if (count == 0)
		return luaL_argerror(L, 0, "MessagePack pack needs input.");
	lua_bytes_begin(&b, L);
	for (int i = 1; i <= count; i++) {
		lua_pushvalue(L, i);
		pack_top(&b, 0);
	}
	lua_bytes_push(&b);
	return 1;
}

/* ---- unpack ---- */

enum fault { FAULT_NONE, FAULT_SHORT, FAULT_FORMAT };

struct source {
	lua_State *L;
	const uint8_t *at;
	size_t left;
	enum fault fault;
};

/* Consumes a type byte and the big-endian number of size bytes after it. */
static uint64_t
take(struct source *s, unsigned size)
{
	uint64_t value = 0;
	if (s->left < 1 + size) {
		s->fault = FAULT_SHORT;
		return 0;
	}
	for (unsigned i = 0; i < size; i++)
		value = value << 8 | s->at[1 + i];
	s->at += 1 + size;
	s->left -= 1 + size;
	return value;
}

static void
unpack_text(struct source *s, uint64_t len)
{
	if (s->fault != FAULT_NONE)
		return;
	if (s->left < len) {
		s->fault = FAULT_SHORT;
		return;
	}
	lua_pushlstring(s->L, (const char *)s->at, len);
	s->at += len;
	s->left -= len;
}

static void unpack_value(struct source *s);

/* Replaces the table below the top of the stack with one that has grown to hold its elements. */
static void
regrow(lua_State *L, int count)
{
	lua_newtable(L);
	for (int i = 1; i <= count; i++) {
		lua_rawgeti(L, -3, i);
		lua_rawseti(L, -2, i);
	}
	lua_replace(L, -3);
}

/*
 * Redis lets the table grow, and its size shows in # and pairs() once it has holes. Without a nil
 * it ends at the next power of two, so it can begin there.
 */
static void
unpack_array(struct source *s, uint64_t count)
{
	if (s->fault != FAULT_NONE)
		return;
	bool presized = count > 1 && count <= PRESIZE_MAX;
	lua_createtable(s->L, presized ? 2 << (63 - __builtin_clzll(count - 1)) : 0, 0);
	for (uint64_t i = 1; i <= count; i++) {
		unpack_value(s);
		if (s->fault != FAULT_NONE)
			return;
		if (presized && lua_isnil(s->L, -1)) {
			regrow(s->L, (int)i - 1);
			presized = false;
		}
		lua_rawseti(s->L, -2, (int)i);
	}
}

static void
unpack_map(struct source *s, uint64_t count)
{
	if (s->fault != FAULT_NONE)
		return;
	lua_newtable(s->L);
	for (; count > 0; count--) {
		unpack_value(s);
		if (s->fault == FAULT_NONE)
			unpack_value(s);
		if (s->fault != FAULT_NONE)
			return;
		lua_settable(s->L, -3); /* refuses nil and NaN as keys */
	}
}

/* A number with size bytes; signed ones are extended from their highest bit. */
static void
unpack_number(struct source *s, unsigned size, bool is_signed)
{
	uint64_t value = take(s, size);
	unsigned unused = (64 - 8 * size) % 64;
	if (s->fault != FAULT_NONE)
		return;
	if (is_signed)
		value = (uint64_t)((int64_t)(value << unused) >> unused);
	lua_pushnumber(s->L, (lua_Number)(int64_t)value); /* from 2^63 on negative, as in Redis */
}

static void
unpack_float(struct source *s, unsigned size)
{
	uint64_t bits = take(s, size);
	uint32_t narrow_bits = (uint32_t)bits;
	float narrow;
	double wide;
	if (s->fault != FAULT_NONE)
		return;
	memcpy(&narrow, &narrow_bits, sizeof(narrow));
	memcpy(&wide, &bits, sizeof(wide));
	lua_pushnumber(s->L, size == sizeof(narrow) ? (lua_Number)narrow : wide);
}

/* Unpacks the types whose first byte holds a small number or a small size. */
static void
unpack_short(struct source *s, unsigned type)
{
	take(s, 0);
	if (type < 0x80)
		lua_pushinteger(s->L, (lua_Integer)type);
	else if (type < 0x90)
		unpack_map(s, type & 15);
	else if (type < 0xa0)
		unpack_array(s, type & 15);
	else if (type < 0xc0)
		unpack_text(s, type & 31);
	else
		lua_pushinteger(s->L, (lua_Integer)type - 256);
}

static void
unpack_value(struct source *s)
{
	if (s->left == 0) {
		s->fault = FAULT_SHORT;
		return;
	}
	unsigned type = s->at[0];
	luaL_checkstack(s->L, 3,
			"too many return values at once; use unpack_one or unpack_limit instead.");
	if (type < 0xc0 || type >= 0xe0) {
		unpack_short(s, type);
	} else if (type == 0xc0) {
		take(s, 0);
		lua_pushnil(s->L);
	} else if (type == 0xc2 || type == 0xc3) {
		take(s, 0);
		lua_pushboolean(s->L, type == 0xc3);
	} else if (type == 0xca || type == 0xcb) {
		unpack_float(s, 4u << (type - 0xca));
	} else if (type >= 0xcc && type <= 0xd3) {
		unpack_number(s, 1u << (type & 3), type >= 0xd0);
	} else if (type >= 0xd9 && type <= 0xdb) {
		unpack_text(s, take(s, 1u << (type - 0xd9)));
	} else if (type == 0xdc || type == 0xdd) {
		unpack_array(s, take(s, 2u << (type - 0xdc)));
	} else if (type == 0xde || type == 0xdf) {
		unpack_map(s, take(s, 2u << (type - 0xde)));
	} else {
		s->fault = FAULT_FORMAT;
	}
}

/* With limit and from both 0, it unpacks everything and returns no next offset. */
static int
unpack(lua_State *L, lua_Integer limit, lua_Integer from)
{
	size_t len;
	const char *text = luaL_checklstring(L, 1, &len);
	bool all = limit == 0 && from == 0;
	int count = 0;
	if (from < 0 || limit < 0)
		return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.",
				  (int)from, (int)len);
	if ((size_t)from > len)
		return luaL_error(L, "Start offset %d greater than input length %d.", (int)from,
				  (int)len);
	struct source s = {L, (const uint8_t *)text + from, len - (size_t)from, FAULT_NONE};
	for (; s.left > 0 && (all || count < limit); count++) {
		unpack_value(&s);
		if (s.fault == FAULT_SHORT)
			return luaL_error(L, "Missing bytes in input.");
		if (s.fault == FAULT_FORMAT)
			return luaL_error(L, "Bad data format in input.");
	}
	if (all)
		return count;
	luaL_checkstack(L, 1, "too many values");
	lua_pushinteger(L, s.left == 0 ? -1 : (lua_Integer)(len - s.left));
	lua_insert(L, 2); /* behind the text, in front of the values */
	return count + 1;
}

static int
cmsgpack_unpack(lua_State *L)
{
	lua_settop(L, 1);
	return unpack(L, 0, 0);
}

static int
cmsgpack_unpack_one(lua_State *L)
{
	lua_Integer from = luaL_optinteger(L, 2, 0);
	lua_settop(L, 1);
	return unpack(L, 1, from);
}

static int
cmsgpack_unpack_limit(lua_State *L)
{
	lua_Integer limit = luaL_checkinteger(L, 2), from = luaL_optinteger(L, 3, 0);
	lua_settop(L, 1);
	return unpack(L, limit, from);
}

int
script_open_cmsgpack(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{"pack", cmsgpack_pack},
		{"unpack", cmsgpack_unpack},
		{"unpack_one", cmsgpack_unpack_one},
		{"unpack_limit", cmsgpack_unpack_limit},
		{NULL, NULL},
	};
	lua_newtable(L);
	luaL_register(L, NULL, functions);
	lua_pushliteral(L, "cmsgpack");
	lua_setfield(L, -2, "_NAME");
	lua_pushliteral(L, "lua-cmsgpack 0.4.0");
	lua_setfield(L, -2, "_VERSION");
	lua_pushliteral(L, "Copyright (C) 2012, Salvatore Sanfilippo");
	lua_setfield(L, -2, "_COPYRIGHT");
	lua_pushliteral(L, "MessagePack C implementation for Lua");
	lua_setfield(L, -2, "_DESCRIPTION");
	return 1;
}
