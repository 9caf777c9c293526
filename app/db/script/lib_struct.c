/* app/db/script/lib_struct.c - struct: numbers and texts as C would lay them out.
 *
 *     > <          most, least significant byte first     !n       alignment, a power of two
 *     b h l i iN   signed, unsigned in upper case         T f d    size_t, float, double
 *     x            a zero, skipped when read              s cN     up to a zero, N bytes; blanks
 *
 * c0 takes the whole text, and reads as many bytes as the number in front of it says.
 */
#include <ctype.h>
#include <limits.h>
#include <lua5.1/lauxlib.h>
#include <stdint.h>

#include "app/db/script/libraries.h"
#include "app/db/script/lua_bytes.h"

#define INTEGER_SIZE_MAX 32
#define ALIGN_MAX        8

struct layout {
	const char *format; /* what is left of it */
	bool big_endian;
	size_t align;
};

static size_t
take_number(lua_State *L, struct layout *l, int missing)
{
	int value = 0;
	if (!isdigit((unsigned char)*l->format))
		return (size_t)missing;
	while (isdigit((unsigned char)*l->format)) {
		int digit = *l->format++ - '0';
		if (value > (INT_MAX - digit) / 10)
			luaL_error(L, "integral size overflow");
		value = value * 10 + digit;
	}
	return (size_t)value;
}

/* Returns the size of an option's value; 0 if it has none, or is a string. */
static size_t
take_size(lua_State *L, struct layout *l, int option)
{
	size_t size;
	switch (option) {
	case 'b':
	case 'B':
	case 'x':
		return 1;
	case 'h':
	case 'H':
		return sizeof(short);
	case 'l':
	case 'L':
		return sizeof(long);
	case 'T':
		return sizeof(size_t);
	case 'f':
		return sizeof(float);
	case 'd':
		return sizeof(double);
	case 'c':
		return take_number(L, l, 1);
	case 'i':
	case 'I':
		size = take_number(L, l, sizeof(int));
		if (size > INTEGER_SIZE_MAX)
			luaL_error(L, "integral size %d is larger than limit of %d", (int)size,
				   INTEGER_SIZE_MAX);
		return size;
	default:
		return 0;
	}
}

static size_t
padding(const struct layout *l, size_t at, int option, size_t size)
{
	if (size == 0 || option == 'c')
		return 0;
	if (size > l->align)
		size = l->align;
	return (size - (at & (size - 1))) & (size - 1);
}

/* Applies an option that stands for no value: byte order, alignment or a blank. */
static void
set_option(lua_State *L, struct layout *l, int option)
{
	if (option == '>' || option == '<') {
		l->big_endian = option == '>';
	} else if (option == '!') {
		size_t align = take_number(L, l, ALIGN_MAX);
		if (align == 0 || (align & (align - 1)) != 0)
			luaL_error(L, "alignment %d is not a power of 2", (int)align);
		l->align = align;
	} else if (option != ' ') {
		luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", option));
	}
}

static bool
is_integer(int option)
{
	return option != '\0' && strchr("bBhHlLTiI", option) != NULL;
}

/* Copies a value of the machine's own order, least significant byte first. */
static void
copy_ordered(char *to, const char *from, size_t size, bool big_endian)
{
	for (size_t i = 0; i < size; i++)
		to[i] = from[big_endian ? size - 1 - i : i];
}

/* ---- pack ---- */

/* C leaves the cast of a number that does not fit undefined. These are the results of Redis on
 * x86-64. */
static uint64_t
integer_bits(lua_Number number)
{
	if (number >= 0)
		return number < 0x1p64 ? (uint64_t)number : 0;
	return (uint64_t)(number > -0x1p63 ? (int64_t)number : INT64_MIN); /* also for NaN */
}

static void
pack_integer(struct lua_bytes *b, const struct layout *l, lua_Number number, size_t size)
{
	uint64_t value = integer_bits(number);
	char *at = lua_bytes_room(b, size);
	for (size_t i = 0; i < size; i++) {
		at[l->big_endian ? size - 1 - i : i] = (char)(i < 8 ? value >> 8 * i : 0);
	}
	b->len += size;
}

static void
pack_float(struct lua_bytes *b, const struct layout *l, lua_Number number, size_t size)
{
	float narrow = (float)number;
	const char *from = size == sizeof(float) ? (const char *)&narrow : (const char *)&number;
	copy_ordered(lua_bytes_room(b, size), from, size, l->big_endian);
	b->len += size;
}

static void
pack_text(lua_State *L, struct lua_bytes *b, int arg, int option, size_t size)
{
	size_t len;
	const char *text = luaL_checklstring(L, arg, &len);
	if (size == 0)
		size = len;
	luaL_argcheck(L, len >= size, arg + 1, "string too short");
	lua_bytes_add(b, text, size);
	if (option == 's')
		lua_bytes_add_char(b, '\0');
}

static int
struct_pack(lua_State *L)
{
	struct layout l = {.format = luaL_checkstring(L, 1), .align = 1};
	struct lua_bytes b;
	int arg = 2;
	lua_pushnil(L); /* in place of an argument that is missing */
	lua_bytes_begin(&b, L);
	while (*l.format != '\0') {
		int option = (unsigned char)*l.format++;
		size_t size = take_size(L, &l, option);
		size_t pad = padding(&l, b.len, option, size);
		memset(lua_bytes_room(&b, pad), 0, pad);
		b.len += pad;
		if (is_integer(option))
			pack_integer(&b, &l, luaL_checknumber(L, arg++), size);
		else if (option == 'f' || option == 'd')
			pack_float(&b, &l, luaL_checknumber(L, arg++), size);
		else if (option == 'c' || option == 's')
			pack_text(L, &b, arg++, option, size);
		else if (option == 'x')
			lua_bytes_add_char(&b, '\0');
		else
			set_option(L, &l, option);
	}
	lua_bytes_push(&b);
	return 1;
}

/* ---- unpack ---- */

static lua_Number
unpack_integer(const char *at, const struct layout *l, bool is_signed, size_t size)
{
	uint64_t value = 0;
	for (size_t i = 0; i < size; i++) {
		size_t from = l->big_endian ? i : size - 1 - i;
		value = value << 8 | (uint8_t)at[from];
	}
	if (!is_signed)
		return (lua_Number)value;
	if (size > 0 && size < 8 && (value >> (8 * size - 1) & 1) != 0)
		value |= UINT64_MAX << 8 * size;
	return (lua_Number)(int64_t)value;
}

static lua_Number
unpack_float(const char *at, const struct layout *l, size_t size)
{
	float narrow = 0;
	double wide = 0;
	if (size == sizeof(narrow)) {
		copy_ordered((char *)&narrow, at, size, l->big_endian);
		return (lua_Number)narrow;
	}
	copy_ordered((char *)&wide, at, size, l->big_endian);
	return wide;
}

struct source {
	const char *at;
	size_t len, from;
};

static void
check_length(lua_State *L, const struct source *s, size_t size)
{
	luaL_argcheck(L, size <= s->len && s->from <= s->len - size, 2, "data string too short");
}

/* Pushes the string of option s or c, and returns how many bytes of the source it takes. */
static size_t
unpack_text(lua_State *L, const struct source *s, int option, size_t size, int *count)
{
	if (option == 's') {
		const char *end = memchr(s->at + s->from, '\0', s->len - s->from);
		if (end == NULL)
			luaL_error(L, "unfinished string in data");
		size = (size_t)(end - (s->at + s->from)) + 1;
		lua_pushlstring(L, s->at + s->from, size - 1);
		++*count;
		return size;
	}
	if (size == 0) {
		if (*count == 0 || !lua_isnumber(L, -1))
			luaL_error(L, "format 'c0' needs a previous size");
		lua_Number previous = lua_tonumber(L, -1);
		/* NaN fails these comparisons too. */
		size = previous >= 0 && previous <= (lua_Number)s->len ? (size_t)previous
								       : SIZE_MAX;
		lua_pop(L, 1);
		--*count;
		check_length(L, s, size);
	}
	lua_pushlstring(L, s->at + s->from, size);
	++*count;
	return size;
}

static int
struct_unpack(lua_State *L)
{
	struct layout l = {.format = luaL_checkstring(L, 1), .align = 1};
	struct source s = {0};
	s.at = luaL_checklstring(L, 2, &s.len);
	lua_Integer from = luaL_optinteger(L, 3, 1);
	int count = 0;
	luaL_argcheck(L, from != 0, 3, "offset must be 1 or greater");
	s.from = (size_t)from - 1;
	while (*l.format != '\0') {
		int option = (unsigned char)*l.format++;
		size_t size = take_size(L, &l, option);
		s.from += padding(&l, s.from, option, size);
		check_length(L, &s, size);
		luaL_checkstack(L, 2, "too many results");
		if (is_integer(option)) {
			lua_pushnumber(L, unpack_integer(s.at + s.from, &l, islower(option), size));
			count++;
		} else if (option == 'f' || option == 'd') {
			lua_pushnumber(L, unpack_float(s.at + s.from, &l, size));
			count++;
		} else if (option == 'c' || option == 's') {
			size = unpack_text(L, &s, option, size, &count);
		} else if (option != 'x') {
			set_option(L, &l, option);
		}
		s.from += size;
	}
	lua_pushinteger(L, (lua_Integer)s.from + 1);
	return count + 1;
}

static int
struct_size(lua_State *L)
{
	struct layout l = {.format = luaL_checkstring(L, 1), .align = 1};
	size_t at = 0;
	while (*l.format != '\0') {
		int option = (unsigned char)*l.format++;
		size_t size = take_size(L, &l, option);
		at += padding(&l, at, option, size);
		if (option == 's')
			luaL_argerror(L, 1, "option 's' has no fixed size");
		if (option == 'c' && size == 0)
			luaL_argerror(L, 1, "option 'c0' has no fixed size");
		if (!isalnum(option))
			set_option(L, &l, option);
		at += size;
	}
	lua_pushinteger(L, (lua_Integer)at);
	return 1;
}

int
script_open_struct(lua_State *L)
{
	static const luaL_Reg functions[] = {{"pack", struct_pack},
					     {"unpack", struct_unpack},
					     {"size", struct_size},
					     {NULL, NULL}};
	lua_newtable(L);
	luaL_register(L, NULL, functions);
	return 1;
}
