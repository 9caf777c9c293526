/* app/db/script/lib_cjson.c - cjson: JSON, as version 2.1.0 of lua-cjson reads and writes it.
 *
 * Its settings are one for all scripts of an interpreter, as in Redis. Debian's lua-cjson is not
 * used: it collects texts outside of the interpreter's memory, where nothing bounds them, and ends
 * the process when there is none.
 */
#include <limits.h>
#include <lua5.1/lauxlib.h>
#include <math.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "app/db/script/libraries.h"
#include "app/db/script/lua_bytes.h"
#include "proto/base/bytes.h"
#include "proto/base/decimal.h"
#include "proto/base/hex.h"

#define SHORT_TEXT_MAX 4096u
#define SHORT_KEY_MAX  12u

enum { INVALID_REFUSED, INVALID_ALLOWED, INVALID_AS_NULL };

struct settings {
	int sparse_convert, sparse_ratio, sparse_safe;
	int encode_depth, decode_depth;
	int encode_invalid, decode_invalid;
	int precision, keep_buffer;
};

static const struct settings defaults = {
	.sparse_ratio = 2,
	.sparse_safe = 10,
	.encode_depth = 1000,
	.decode_depth = 1000,
	.decode_invalid = INVALID_ALLOWED,
	.precision = 14,
	.keep_buffer = 1,
};

static struct settings *
settings_of(lua_State *L)
{
	return lua_touserdata(L, lua_upvalueindex(1));
}

/* ---- settings: each function sets what it is given, and returns the current values ---- */

static struct settings *
take_arguments(lua_State *L, int count)
{
	luaL_argcheck(L, lua_gettop(L) <= count, count + 1, "found too many arguments");
	lua_settop(L, count);
	return settings_of(L);
}

static int
set_integer(lua_State *L, int arg, int *setting, int least, int most)
{
	char text[64];
	if (!lua_isnil(L, arg)) {
		lua_Integer value = luaL_checkinteger(L, arg);
		snprintf(text, sizeof(text), "expected integer between %d and %d", least, most);
		luaL_argcheck(L, least <= value && value <= most, 1, text);
		*setting = (int)value;
	}
	lua_pushinteger(L, *setting);
	return 1;
}

static int
set_word(lua_State *L, int arg, int *setting, const char *const *words)
{
	if (lua_isboolean(L, arg))
		*setting = lua_toboolean(L, arg);
	else if (!lua_isnil(L, arg))
		*setting = luaL_checkoption(L, arg, NULL, words);
	if (*setting <= 1)
		lua_pushboolean(L, *setting);
	else
		lua_pushstring(L, words[*setting]);
	return 1;
}

static const char *const off_on[] = {"off", "on", NULL};

static int
encode_sparse_array(lua_State *L)
{
	struct settings *s = take_arguments(L, 3);
	set_word(L, 1, &s->sparse_convert, off_on);
	set_integer(L, 2, &s->sparse_ratio, 0, INT_MAX);
	set_integer(L, 3, &s->sparse_safe, 0, INT_MAX);
	return 3;
}

static int
encode_max_depth(lua_State *L)
{
	return set_integer(L, 1, &take_arguments(L, 1)->encode_depth, 1, INT_MAX);
}

static int
decode_max_depth(lua_State *L)
{
	return set_integer(L, 1, &take_arguments(L, 1)->decode_depth, 1, INT_MAX);
}

static int
encode_number_precision(lua_State *L)
{
	return set_integer(L, 1, &take_arguments(L, 1)->precision, 1, 14);
}

/* The setting is stored and reported, but has no effect: no buffer is kept. */
static int
encode_keep_buffer(lua_State *L)
{
	return set_word(L, 1, &take_arguments(L, 1)->keep_buffer, off_on);
}

static int
encode_invalid_numbers(lua_State *L)
{
	static const char *const words[] = {"off", "on", "null", NULL};
	return set_word(L, 1, &take_arguments(L, 1)->encode_invalid, words);
}

static int
decode_invalid_numbers(lua_State *L)
{
	return set_word(L, 1, &take_arguments(L, 1)->decode_invalid, off_on);
}

/* ---- encode ---- */

static void
cannot_encode(lua_State *L, int index, const char *why)
{
	luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, index), why);
}

/* The room to ask for a string, with two quotes and \u00xx for each escape. Escapes of a long one
 * are counted, because six times its length may not fit into the interpreter; and it gets a margin,
 * so that what follows it does not double the buffer. */
static size_t
room_for_text(const char *text, size_t len)
{
	size_t escaped = 0;
	if (len <= SHORT_TEXT_MAX)
		return 6 * len + 2;
	for (size_t i = 0; i < len; i++) {
		unsigned char c = (unsigned char)text[i];
		escaped += c < 32 || c == 127 || c == '"' || c == '\\' || c == '/';
	}
	return len + 5 * escaped + 2 + len / 16;
}

/* Returns whether none of these eight bytes needs an escape. The top bit of a sum is set unless its
 * byte is the one that it tests for. */
static inline bool
are_plain(const char *text)
{
	const uint64_t ones = UINT64_MAX / 255, word = load_le64((const uint8_t *)text);
	uint64_t low = word & ones * 127;
	uint64_t plain = (low + ones * (128 - ' ')) & ((low ^ ones * '"') + ones * 127) &
			 ((low ^ ones * '\\') + ones * 127) & ((low ^ ones * '/') + ones * 127) &
			 ~(low + ones);
	return (~(plain | word) & ones * 128) == 0;
}

/* Copies a beginning of the text that needs no escapes, and returns its length. */
static inline size_t
copy_plain(char *to, const char *text, size_t len)
{
	const size_t word = sizeof(uint64_t);
	size_t done = 0;
	for (; done + word <= len && are_plain(text + done); done += word)
		memcpy(to + done, text + done, word);
	if (done == 0 || done + word <= len || !are_plain(text + len - word))
		return done;
	memcpy(to + len - word, text + len - word, word);
	return len;
}

static void
encode_text(struct lua_bytes *b, int index)
{
	static const char short_forms[] = "btn\vfr"; /* of 8 to 13; 11 has none */
	static const char unicode[4] = {'\\', 'u', '0', '0'};
	size_t len;
	const char *text = lua_tolstring(b->L, index, &len);
	char *at = lua_bytes_room(b, room_for_text(text, len)), *start = at;
	*at++ = '"';
	size_t plain = copy_plain(at, text, len);
	at += plain;
	for (size_t i = plain; i < len; i++) {
		unsigned char c = (unsigned char)text[i];
		if (c == '"' || c == '\\' || c == '/') {
			*at++ = '\\';
			*at++ = (char)c;
		} else if (c >= 8 && c <= 13 && c != 11) {
			*at++ = '\\';
			*at++ = short_forms[c - 8];
		} else if (c < 32 || c == 127) {
			memcpy(at, unicode, sizeof(unicode));
			at[4] = "0123456789abcdef"[c >> 4];
			at[5] = "0123456789abcdef"[c & 15];
			at += 6;
		} else {
			*at++ = (char)c;
		}
	}
	*at++ = '"';
	b->len += (size_t)(at - start);
}

static void
encode_number(struct lua_bytes *b, const struct settings *s, int index)
{
	lua_Number number = lua_tonumber(b->L, index);
	bool invalid = isinf(number) || isnan(number);
	if (invalid && s->encode_invalid == INVALID_REFUSED)
		cannot_encode(b->L, index, "must not be NaN or Inf");
	if (invalid && s->encode_invalid == INVALID_AS_NULL) {
		lua_bytes_add(b, "null", 4);
	} else if (isnan(number)) {
		lua_bytes_add(b, "nan", 3);
	} else {
		char *at = lua_bytes_room(b, DECIMAL_TEXT_MAX);
		size_t len = decimal_general(number, (unsigned)s->precision, at);
		if (len == 0)
			len = (size_t)snprintf(at, DECIMAL_TEXT_MAX, "%.*g", s->precision, number);
		b->len += len;
	}
}

/*
 * Returns the greatest index of the table on top of the stack, if all its keys are integers from 1
 * on and not too many are missing; otherwise -1.
 */
static int64_t
array_length(lua_State *L, const struct settings *s)
{
	lua_Number most = 0;
	int64_t items = 0;
	lua_pushnil(L);
	while (lua_next(L, -2)) {
		lua_Number key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
		if (key < 1 || floor(key) != key || key > INT_MAX) {
			lua_pop(L, 2);
			return -1;
		}
		most = key > most ? key : most;
		items++;
		lua_pop(L, 1);
	}
	if (s->sparse_ratio > 0 && most > (lua_Number)items * s->sparse_ratio &&
	    most > s->sparse_safe) {
		if (!s->sparse_convert)
			cannot_encode(L, -1, "excessively sparse array");
		return -1;
	}
	return (int64_t)most;
}

static void encode_top(struct lua_bytes *b, const struct settings *s, int depth);

static void
encode_array(struct lua_bytes *b, const struct settings *s, int depth, int64_t count)
{
	for (int64_t i = 1; i <= count; i++) {
		lua_bytes_add_char(b, i == 1 ? '[' : ',');
		lua_rawgeti(b->L, -1, (int)i);
		encode_top(b, s, depth);
		lua_pop(b->L, 1);
	}
	lua_bytes_add_char(b, ']');
}

static void
encode_object(struct lua_bytes *b, const struct settings *s, int depth)
{
	lua_State *L = b->L;
	bool first = true;
	lua_bytes_add_char(b, '{');
	lua_pushnil(L);
	while (lua_next(L, -2)) {
		if (!first)
			lua_bytes_add_char(b, ',');
		first = false;
		if (lua_type(L, -2) == LUA_TNUMBER) {
			lua_bytes_add_char(b, '"');
			encode_number(b, s, -2);
			lua_bytes_add_char(b, '"');
		} else if (lua_type(L, -2) == LUA_TSTRING) {
			encode_text(b, -2);
		} else {
			cannot_encode(L, -2, "table key must be a number or string");
		}
		lua_bytes_add_char(b, ':');
		encode_top(b, s, depth);
		lua_pop(L, 1);
	}
	lua_bytes_add_char(b, '}');
}

static void
encode_table(struct lua_bytes *b, const struct settings *s, int depth)
{
	if (depth > s->encode_depth || !lua_checkstack(b->L, 4))
		luaL_error(b->L, "Cannot serialise, excessive nesting (%d)", depth);
	int64_t count = array_length(b->L, s);
	if (count > 0)
		encode_array(b, s, depth, count);
	else
		encode_object(b, s, depth);
}

static void
encode_top(struct lua_bytes *b, const struct settings *s, int depth)
{
	lua_State *L = b->L;
	int type = lua_type(L, -1);
	if (type == LUA_TSTRING)
		encode_text(b, -1);
	else if (type == LUA_TNUMBER)
		encode_number(b, s, -1);
	else if (type == LUA_TTABLE)
		encode_table(b, s, depth + 1);
	else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && lua_touserdata(L, -1) == NULL))
		lua_bytes_add(b, "null", 4);
	else if (type != LUA_TBOOLEAN)
		cannot_encode(L, -1, "type not supported");
	else if (lua_toboolean(L, -1))
		lua_bytes_add(b, "true", 4);
	else
		lua_bytes_add(b, "false", 5);
}

static int
cjson_encode(lua_State *L)
{
	struct lua_bytes b;
	luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
	lua_bytes_begin(&b, L);
	lua_pushvalue(L, 1);
	encode_top(&b, settings_of(L), 0);
	lua_bytes_push(&b);
	return 1;
}

/* ---- decode ---- */

/* The order matches that of the token names in error messages. */
enum token {
	T_OBJ_BEGIN,
	T_OBJ_END,
	T_ARR_BEGIN,
	T_ARR_END,
	T_STRING,
	T_NUMBER,
	T_BOOLEAN,
	T_NULL,
	T_COLON,
	T_COMMA,
	T_END,
	T_ERROR,
};

static const char *const token_names[] = {
	"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER",
	"T_BOOLEAN",   "T_NULL",    "T_COLON",     "T_COMMA",   "T_END",
};

struct reader {
	lua_State *L;
	const struct settings *settings;
	const char *start, *at; /* ends with a zero */
	const char *token_at;   /* where the last token begins, or where it is wrong */
	const char *wrong;      /* why it is T_ERROR */
	const char *string;     /* of a T_STRING: in the JSON text, or with escapes in text */
	size_t string_len;
	struct lua_bytes text;
	lua_Number number; /* of a T_NUMBER; of a T_BOOLEAN 0 or 1 */
	int depth;
};

static enum token
wrong(struct reader *r, const char *why)
{
	r->wrong = why;
	r->token_at = r->at;
	return T_ERROR;
}

/* Reads four hexadecimal digits. -1: there are none. */
static int32_t
take_hex(const char *at)
{
	int32_t value = 0;
	for (int i = 0; i < 4; i++) {
		int digit = hex_digit((uint8_t)at[i]);
		if (digit < 0)
			return -1;
		value = value << 4 | digit;
	}
	return value;
}

/* Appends a code point in UTF-8. */
static void
add_code(struct lua_bytes *b, int32_t code)
{
	uint8_t *at = (uint8_t *)lua_bytes_room(b, 4);
	int more = code <= 0x7f ? 0 : code <= 0x7ff ? 1 : code <= 0xffff ? 2 : 3;
	static const uint8_t heads[] = {0, 0xc0, 0xe0, 0xf0};
	at[0] = (uint8_t)(heads[more] | code >> 6 * more);
	for (int i = 1; i <= more; i++)
		at[i] = (uint8_t)(0x80 | (code >> 6 * (more - i) & 0x3f));
	b->len += (size_t)more + 1;
}

/* \uXXXX, or two of them for a code point above 0xffff. */
static bool
take_unicode(struct reader *r)
{
	int32_t code = take_hex(r->at + 2);
	if (code < 0)
		return false;
	r->at += 6;
	if ((code & 0xf800) == 0xd800) {
		int32_t low = -1;
		if ((code & 0x400) == 0 && r->at[0] == '\\' && r->at[1] == 'u')
			low = take_hex(r->at + 2);
		if (low < 0 || (low & 0xfc00) != 0xdc00) {
			r->at -= 6;
			return false;
		}
		code = ((code & 0x3ff) << 10 | (low & 0x3ff)) + 0x10000;
		r->at += 6;
	}
	add_code(&r->text, code);
	return true;
}

/* Most keys end before a call of libc would pay. */
static inline size_t
plain_length(const char *at)
{
	for (size_t len = 0; len < SHORT_KEY_MAX; len++)
		if (at[len] == '"' || at[len] == '\\' || at[len] == '\0')
			return len;
	return SHORT_KEY_MAX + strcspn(at + SHORT_KEY_MAX, "\"\\");
}

static enum token
take_string(struct reader *r)
{
	static const char escapes[] = "\"\\/btnfr", meant[] = "\"\\/\b\t\n\f\r";
	r->string = ++r->at;
	r->string_len = plain_length(r->at);
	if (r->at[r->string_len] == '"') {
		r->at += r->string_len + 1;
		return T_STRING;
	}
	r->text.len = 0;
	while (*r->at != '"') {
		size_t plain = plain_length(r->at);
		lua_bytes_add(&r->text, r->at, plain);
		r->at += plain;
		if (*r->at == '\0')
			return wrong(r, "unexpected end of string");
		if (*r->at != '\\')
			break;
		const char *escape = r->at[1] != '\0' ? strchr(escapes, r->at[1]) : NULL;
		if (escape != NULL) {
			lua_bytes_add_char(&r->text, meant[escape - escapes]);
			r->at += 2;
		} else if (r->at[1] != 'u') {
			return wrong(r, "invalid escape code");
		} else if (!take_unicode(r)) {
			return wrong(r, "invalid unicode escape code");
		}
	}
	r->at++;
	r->string = r->text.at;
	r->string_len = r->text.len;
	return T_STRING;
}

/* Detects numbers that strtod() accepts and JSON does not: +1, 0x10, 01, inf, nan. */
static bool
is_invalid_number(const char *at)
{
	if (*at == '+')
		return true;
	at += *at == '-';
	if (*at == '0')
		return (at[1] | 0x20) == 'x' || (at[1] >= '0' && at[1] <= '9');
	return *at > '9' && (strncasecmp(at, "inf", 3) == 0 || strncasecmp(at, "nan", 3) == 0);
}

static enum token
take_number(struct reader *r)
{
	char *end;
	size_t len = decimal_read(r->at, SIZE_MAX, &r->number);
	r->at += len;
	if (len > 0)
		return T_NUMBER;
	r->number = strtod(r->at, &end);
	if (end == r->at)
		return wrong(r, "invalid number");
	r->at = end;
	return T_NUMBER;
}

static bool
take_word(struct reader *r, const char *word)
{
	size_t len = strlen(word);
	if (strncmp(r->at, word, len) != 0)
		return false;
	r->at += len;
	return true;
}

static enum token
next_token(struct reader *r)
{
	static const uint8_t signs[UINT8_MAX + 1] = {
		/* the token + 1 */
		['{'] = T_OBJ_BEGIN + 1, ['}'] = T_OBJ_END + 1, ['['] = T_ARR_BEGIN + 1,
		[']'] = T_ARR_END + 1,   [':'] = T_COLON + 1,   [','] = T_COMMA + 1};
	while (*r->at == ' ' || *r->at == '\t' || *r->at == '\n' || *r->at == '\r')
		r->at++;
	r->token_at = r->at;
	char c = *r->at;
	if (c == '\0')
		return T_END;
	if (signs[(uint8_t)c] != 0) {
		r->at++;
		return (enum token)(signs[(uint8_t)c] - 1);
	}
	if (c == '"')
		return take_string(r);
	if (c == '-' || (c >= '0' && c <= '9')) {
		if (!r->settings->decode_invalid && is_invalid_number(r->at))
			return wrong(r, "invalid number");
		return take_number(r);
	}
	r->number = c == 't';
	if (take_word(r, "true") || take_word(r, "false"))
		return T_BOOLEAN;
	if (take_word(r, "null"))
		return T_NULL;
	if (strchr("iInN+", c) != NULL && r->settings->decode_invalid && is_invalid_number(r->at))
		return take_number(r);
	return wrong(r, "invalid token");
}

static void
expected(struct reader *r, const char *what, enum token found)
{
	luaL_error(r->L, "Expected %s but found %s at character %d", what,
		   found == T_ERROR ? r->wrong : token_names[found],
		   (int)(r->token_at - r->start) + 1);
}

static void
descend(struct reader *r)
{
	r->depth++;
	if (r->depth > r->settings->decode_depth || !lua_checkstack(r->L, 4))
		luaL_error(r->L, "Found too many nested data structures (%d) at character %d",
			   r->depth, (int)(r->at - r->start));
	lua_newtable(r->L);
}

static void push_value(struct reader *r, enum token token);

static void
push_object(struct reader *r)
{
	descend(r);
	enum token token = next_token(r);
	while (token != T_OBJ_END) {
		if (token != T_STRING)
			expected(r, "object key string", token);
		lua_pushlstring(r->L, r->string, r->string_len);
		token = next_token(r);
		if (token != T_COLON)
			expected(r, "colon", token);
		push_value(r, next_token(r));
		lua_rawset(r->L, -3);
		token = next_token(r);
		if (token == T_OBJ_END)
			break;
		if (token != T_COMMA)
			expected(r, "comma or object end", token);
		token = next_token(r);
		if (token == T_OBJ_END) /* behind a comma */
			expected(r, "object key string", token);
	}
	r->depth--;
}

static void
push_array(struct reader *r)
{
	descend(r);
	enum token token = next_token(r);
	for (int i = 1; token != T_ARR_END; i++) {
		push_value(r, token);
		lua_rawseti(r->L, -2, i);
		token = next_token(r);
		if (token == T_ARR_END)
			break;
		if (token != T_COMMA)
			expected(r, "comma or array end", token);
		token = next_token(r);
		if (token == T_ARR_END)
			expected(r, "value", token);
	}
	r->depth--;
}

static void
push_value(struct reader *r, enum token token)
{
	if (token == T_STRING)
		lua_pushlstring(r->L, r->string, r->string_len);
	else if (token == T_NUMBER)
		lua_pushnumber(r->L, r->number);
	else if (token == T_BOOLEAN)
		lua_pushboolean(r->L, r->number != 0);
	else if (token == T_OBJ_BEGIN)
		push_object(r);
	else if (token == T_ARR_BEGIN)
		push_array(r);
	else if (token == T_NULL)
		lua_pushlightuserdata(r->L, NULL); /* nil would leave its place empty */
	else
		expected(r, "value", token);
}

static int
cjson_decode(lua_State *L)
{
	size_t len;
	luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
	const char *text = luaL_checklstring(L, 1, &len);
	if (len >= 2 && (text[0] == '\0' || text[1] == '\0'))
		return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
	struct reader r = {.L = L, .settings = settings_of(L), .start = text, .at = text};
	lua_bytes_begin(&r.text, L);
	push_value(&r, next_token(&r));
	enum token token = next_token(&r);
	if (token != T_END)
		expected(&r, "the end", token);
	return 1;
}

/* ---- the table ---- */

/* This also implements cjson.new(): each instance has its own settings. */
int
script_open_cjson(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{"encode", cjson_encode},
		{"decode", cjson_decode},
		{"encode_sparse_array", encode_sparse_array},
		{"encode_max_depth", encode_max_depth},
		{"decode_max_depth", decode_max_depth},
		{"encode_number_precision", encode_number_precision},
		{"encode_keep_buffer", encode_keep_buffer},
		{"encode_invalid_numbers", encode_invalid_numbers},
		{"decode_invalid_numbers", decode_invalid_numbers},
		{"new", script_open_cjson},
	};
	lua_newtable(L);
	struct settings *settings = lua_newuserdata(L, sizeof(*settings));
	*settings = defaults;
	for (size_t i = 0; i < countof(functions); i++) {
		lua_pushvalue(L, -1);
		lua_pushcclosure(L, functions[i].func, 1);
		lua_setfield(L, -3, functions[i].name);
	}
	lua_pop(L, 1);
	lua_pushlightuserdata(L, NULL);
	lua_setfield(L, -2, "null");
	lua_pushliteral(L, "cjson");
	lua_setfield(L, -2, "_NAME");
	lua_pushliteral(L, "2.1.0");
	lua_setfield(L, -2, "_VERSION");
	return 1;
}
