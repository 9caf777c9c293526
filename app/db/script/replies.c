/* app/db/script/replies.c - replies as Lua values, and Lua values as replies.
 *
 * Replies come whole and from our own writer, so they are taken apart without checks. In a table
 * only the first of these fields counts: err, ok, double, big_number, verbatim_string, map, set;
 * else it is an array up to its first nil.
 */
#include <lua5.1/lauxlib.h>
#include <string.h>

#include "app/db/script/interpreter_internal.h"
#include "app/db/script/lua_bytes.h"

/* The most values in one reply. A small table that holds another one twice, and so on, would
 * expand without a practical end. The test compiles this file with a lower limit. */
#ifndef VALUES_MAX
#define VALUES_MAX (1u << 26)
#endif
/* Places on the stack that a table takes while it is filled, with a value that is no array. */
#define LEVEL_ROOM 10
#define LIST_SHORT 8 /* short_list_length() */

/* ---- RESP to Lua ---- */

struct source {
	lua_State *L;
	const uint8_t *at, *end;
};

/* Returns the rest of the line, without CRLF. */
static struct span
take_line(struct source *s)
{
	const uint8_t *start = s->at, *cr = memchr(start, '\r', (size_t)(s->end - start));
	s->at = cr + 2;
	return (struct span){start, (size_t)(cr - start)};
}

static int64_t
take_number(struct source *s)
{
	bool negative = *s->at == '-';
	uint64_t value = 0;
	for (s->at += negative; *s->at != '\r'; s->at++)
		value = 10 * value + (*s->at - '0');
	s->at += 2;
	return (int64_t)(negative ? -value : value);
}

static struct span
take_bytes(struct source *s, int64_t len)
{
	struct span bytes = {s->at, (size_t)len};
	s->at += len + 2;
	return bytes;
}

static void
push_span(lua_State *L, struct span text)
{
	lua_pushlstring(L, (const char *)text.at, text.len);
}

/* {name = text} */
static void
push_field(lua_State *L, const char *name, struct span text)
{
	lua_createtable(L, 0, 1);
	push_span(L, text);
	lua_setfield(L, -2, name);
}

static void
push_verbatim(lua_State *L, struct span text)
{
	lua_createtable(L, 0, 1);
	lua_createtable(L, 0, 2);
	lua_pushlstring(L, (const char *)text.at, 3);
	lua_setfield(L, -2, "format");
	lua_pushlstring(L, (const char *)text.at + 4, text.len - 4);
	lua_setfield(L, -2, "string");
	lua_setfield(L, -2, "verbatim_string");
}

static void push_next(struct source *s);

static void
push_array(struct source *s, int64_t count)
{
	luaL_checkstack(s->L, LEVEL_ROOM, "reply too deep");
	lua_createtable(s->L, (int)count, 0);
	for (int i = 1; i <= count; i++) {
		push_next(s);
		lua_rawseti(s->L, -2, i);
	}
}

/* {map = {key = value}}, {set = {member = true}} */
static void
push_pairs(struct source *s, const char *name, int64_t count, bool with_values)
{
	luaL_checkstack(s->L, LEVEL_ROOM, "reply too deep");
	lua_createtable(s->L, 0, 1);
	lua_createtable(s->L, 0, (int)count);
	for (int64_t i = 0; i < count; i++) {
		push_next(s);
		if (with_values)
			push_next(s);
		else
			lua_pushboolean(s->L, 1);
		lua_settable(s->L, -3);
	}
	lua_setfield(s->L, -2, name);
}

/* Pushes a value of a RESP2 type. RESP2's null becomes false. */
static void
push_plain(struct source *s, uint8_t type)
{
	lua_State *L = s->L;
	int64_t number = type == '+' || type == '-' ? 0 : take_number(s);
	if (type == ':') {
		lua_pushnumber(L, (lua_Number)number);
	} else if (number < 0) {
		lua_pushboolean(L, 0);
	} else if (type == '$') {
		push_span(L, take_bytes(s, number));
	} else if (type == '*') {
		push_array(s, number);
	} else if (type == '+') {
		push_field(L, "ok", take_line(s));
	} else {
		push_field(L, "err", take_line(s));
		lua_pushboolean(L, 1); /* it was counted when it happened */
		lua_setfield(L, -2, "ignore_error_stats_update");
	}
}

static void
push_double(lua_State *L, struct span text)
{
	lua_createtable(L, 0, 1);
	push_span(L, text);
	lua_pushnumber(L, lua_tonumber(L, -1)); /* inf and nan, too */
	lua_remove(L, -2);
	lua_setfield(L, -2, "double");
}

static void
push_next(struct source *s)
{
	lua_State *L = s->L;
	uint8_t type = *s->at++;
	switch (type) {
	case '_':
		take_line(s);
		lua_pushnil(L);
		break;
	case '#':
		lua_pushboolean(L, *take_line(s).at == 't');
		break;
	case ',':
		push_double(L, take_line(s));
		break;
	case '(':
		push_field(L, "big_number", take_line(s));
		break;
	case '=':
		push_verbatim(L, take_bytes(s, take_number(s)));
		break;
	case '%':
		push_pairs(s, "map", take_number(s), true);
		break;
	case '~':
		push_pairs(s, "set", take_number(s), false);
		break;
	case '>':
		push_array(s, take_number(s));
		break;
	case '|': /* attributes, which scripts do not see */
		push_pairs(s, "map", take_number(s), true);
		lua_pop(L, 1);
		push_next(s);
		break;
	default:
		push_plain(s, type);
	}
}

void
push_reply(lua_State *L, struct span reply)
{
	struct source s = {L, reply.at, reply.at + reply.len};
	push_next(&s);
}

/* ---- Lua to RESP ---- */

struct target {
	lua_State *L;
	struct resp_writer *w;
	unsigned protocol;
	uint32_t values;
	bool *counted;
};

static void write_top(struct target *t);

/* Pushes a field of the table on top, if it has that type. */
static bool
has_field(lua_State *L, const char *name, int type)
{
	push_raw_field(L, -1, name);
	if (lua_type(L, -1) == type)
		return true;
	lua_pop(L, 1);
	return false;
}

/* A plain list has no err, ok or similar field; this test is cheaper than looking each up. */
int
short_list_length(lua_State *L)
{
	int length = 0;
	lua_pushnil(L);
	while (lua_next(L, -2)) {
		lua_pop(L, 1);
		if (++length > LIST_SHORT || lua_type(L, -1) != LUA_TNUMBER ||
		    lua_tonumber(L, -1) != length) {
			lua_pop(L, 1);
			return -1;
		}
	}
	return length;
}

/* Returns the string on top up to its first zero byte, with spaces for line ends. */
static const char *
one_line(lua_State *L)
{
	const char *text = lua_tostring(L, -1);
	if (strpbrk(text, "\r\n") == NULL)
		return text;
	return luaL_gsub(L, luaL_gsub(L, text, "\r", " "), "\n", " ");
}

/*
 * Writes the string on top of the stack as an error, and keeps it alive for w->error until the next
 * one.
 */
static void
write_error(lua_State *L, struct resp_writer *w)
{
	int top = lua_gettop(L);
	const char *text = lua_tostring(L, -1);
	size_t len = strlen(text);
	while (len > 0 && (text[len - 1] == '\r' || text[len - 1] == '\n'))
		len--;
	lua_pushlstring(L, text, len); /* as in Redis, without its final line ends */
	resp_error(w, one_line(L));
	lua_pushvalue(L, -1);
	lua_setfield(L, LUA_REGISTRYINDEX, "last error");
	lua_settop(L, top);
}

/* Writes the string on top of the stack. Unlike a status it does not end at a zero byte. */
static void
write_big_number(lua_State *L, struct resp_writer *w)
{
	struct lua_bytes line;
	size_t len;
	const char *text = lua_tolstring(L, -1, &len);
	lua_bytes_begin(&line, L);
	for (size_t i = 0; i < len; i++)
		lua_bytes_add_char(&line, text[i] == '\r' || text[i] == '\n' ? ' ' : text[i]);
	resp_big_number(w, (struct span){(const uint8_t *)line.at, line.len});
}

/* Whether the error in the table on top came from a command, whose statistics have it already. */
static bool
was_counted(lua_State *L)
{
	bool counted = has_field(L, "ignore_error_stats_update", LUA_TBOOLEAN);
	if (counted) {
		counted = lua_toboolean(L, -1) != 0;
		lua_pop(L, 1);
	}
	return counted;
}

/*
 * Writes the table on top of the stack as a verbatim string, if it has both a string and a format.
 * Otherwise the table is popped.
 */
static bool
write_verbatim(struct target *t)
{
	lua_State *L = t->L;
	int table = lua_gettop(L);
	char format[3] = {' ', ' ', ' '};
	size_t len;
	lua_pushliteral(L, "format");
	lua_rawget(L, table);
	lua_pushliteral(L, "string");
	lua_rawget(L, table);
	if (lua_type(L, -2) != LUA_TSTRING || lua_type(L, -1) != LUA_TSTRING) {
		lua_settop(L, table - 1);
		return false;
	}
	const char *text = lua_tolstring(L, -2, &len);
	memcpy(format, text, len < sizeof(format) ? len : sizeof(format));
	text = lua_tolstring(L, -1, &len);
	resp_verbatim(t->w, format, (struct span){(const uint8_t *)text, len});
	return true;
}

/* Writes the table on top of the stack as a map, or its keys as a set. */
static void
write_pairs(struct target *t, bool with_values)
{
	lua_State *L = t->L;
	size_t count = 0;
	lua_pushnil(L);
	for (; lua_next(L, -2); count++)
		lua_pop(L, 1);
	if (with_values)
		resp_map(t->w, count);
	else
		resp_set(t->w, count);
	lua_pushnil(L);
	for (; lua_next(L, -2); count--) {
		if (!with_values)
			lua_pop(L, 1);
		lua_pushvalue(L, with_values ? -2 : -1);
		write_top(t);
		if (with_values)
			write_top(t);
	}
	/* The collector may have removed pairs of a weak table since they were counted. */
	for (size_t left = with_values ? 2 * count : count; left > 0; left--)
		resp_null(t->w);
}

/* Counts the values of the table on top up to its first nil. */
static int
list_length(lua_State *L)
{
	int length = 0;
	for (bool more = true; more; lua_pop(L, 1)) {
		lua_rawgeti(L, -1, length + 1);
		more = !lua_isnil(L, -1);
		length += more;
	}
	return length;
}

static void
write_array(struct target *t, int length)
{
	resp_array(t->w, (size_t)length);
	for (int i = 1; i <= length; i++) {
		lua_rawgeti(t->L, -1, i);
		write_top(t);
	}
}

static bool
write_redirection(lua_State *L, struct resp_writer *w)
{
	const struct interpreter *in = interpreter_of(L);
	return in->verdict == SCRIPT_GOES_ON && in->host.redirect != NULL &&
	       in->host.redirect(in->host.owner, w);
}

/* Writes the table on top. It may leave more values on the stack; write_top() removes them. */
static void
write_table(struct target *t)
{
	lua_State *L = t->L;
	int length = short_list_length(L);
	if (length >= 0) {
		write_array(t, length);
	} else if (has_field(L, "err", LUA_TSTRING)) {
		if (t->values == 1 && write_redirection(L, t->w)) /* not inside an array */
			return;
		write_error(L, t->w);
		lua_pop(L, 1);
		*t->counted = was_counted(L);
	} else if (has_field(L, "ok", LUA_TSTRING)) {
		resp_simple(t->w, one_line(L));
	} else if (has_field(L, "double", LUA_TNUMBER)) {
		resp_double(t->w, lua_tonumber(L, -1));
	} else if (has_field(L, "big_number", LUA_TSTRING)) {
		write_big_number(L, t->w);
	} else if (has_field(L, "verbatim_string", LUA_TTABLE) && write_verbatim(t)) {
		return;
	} else if (has_field(L, "map", LUA_TTABLE)) {
		write_pairs(t, true);
	} else if (has_field(L, "set", LUA_TTABLE)) {
		write_pairs(t, false);
	} else {
		write_array(t, list_length(L));
	}
}

int64_t
number_for_reply(lua_Number number)
{
	return number > -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

static void
write_by_type(struct target *t)
{
	lua_State *L = t->L;
	size_t len;
	const char *text;
	switch (lua_type(L, -1)) {
	case LUA_TSTRING:
		text = lua_tolstring(L, -1, &len);
		resp_bulk(t->w, (struct span){(const uint8_t *)text, len});
		break;
	case LUA_TNUMBER:
		resp_integer(t->w, number_for_reply(lua_tonumber(L, -1)));
		break;
	case LUA_TBOOLEAN:
		if (t->protocol > 2)
			resp_bool(t->w, lua_toboolean(L, -1));
		else if (lua_toboolean(L, -1))
			resp_integer(t->w, 1);
		else
			resp_null(t->w);
		break;
	case LUA_TTABLE:
		if (lua_checkstack(L, LEVEL_ROOM))
			write_table(t);
		else
			resp_error(t->w, "ERR reached lua stack limit");
		break;
	default:
		resp_null(t->w);
	}
}

/* Writes the value on top and pops it. */
static void
write_top(struct target *t)
{
	int top = lua_gettop(t->L);
	t->w->failed |= ++t->values > VALUES_MAX;
	if (!t->w->failed)
		write_by_type(t);
	lua_settop(t->L, top - 1);
}

void
write_value(lua_State *L, struct resp_writer *w, unsigned protocol, bool *counted)
{
	struct target t = {.L = L, .w = w, .protocol = protocol, .counted = counted};
	*counted = false;
	write_top(&t);
}

/* ---- errors ---- */

/* Line ends are trimmed from both ends of the text after the code. */
void
push_error(lua_State *L, const char *text)
{
	const char *code = text[0] == '-' ? strchr(text, ' ') : NULL;
	lua_createtable(L, 0, 2);
	if (code != NULL) {
		lua_pushlstring(L, text + 1, (size_t)(code - text));
		text = code + 1;
	} else {
		lua_pushliteral(L, "ERR ");
		text += text[0] == '-';
	}
	text += strspn(text, "\r\n");
	size_t len = strlen(text);
	while (len > 0 && strchr("\r\n", text[len - 1]) != NULL)
		len--;
	lua_pushlstring(L, text, len);
	lua_concat(L, 2);
	lua_setfield(L, -2, "err");
}

void
write_failure(lua_State *L, struct resp_writer *w, const char *name, bool *counted)
{
	*counted = false;
	if (write_redirection(L, w))
		return;
	if (!lua_istable(L, -1)) { /* no memory, or an error in the handler of errors */
		const char *text = lua_isstring(L, -1) ? lua_tostring(L, -1) : "execution failure";
		lua_pushfstring(L, "ERR Error running script %s, %s", name, text);
		write_error(L, w);
		return;
	}
	*counted = was_counted(L);
	push_raw_field(L, -1, "err");
	push_raw_field(L, -2, "source");
	push_raw_field(L, -3, "line");
	const char *text = lua_isstring(L, -3) ? lua_tostring(L, -3) : "ERR unknown error";
	if (lua_isstring(L, -2) && lua_isstring(L, -1))
		lua_pushfstring(L, "%s script: %s, on %s:%s.", text, name, lua_tostring(L, -2),
				lua_tostring(L, -1));
	else
		lua_pushstring(L, text);
	write_error(L, w);
}
