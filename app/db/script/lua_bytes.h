/* app/db/script/lua_bytes.h - a text that grows, for what libraries encode.
 *
 * The memory of a long one is a value on the Lua stack, so that the interpreter's bound holds for
 * it and an error raised halfway leaks nothing.
 * Lua's own luaL_Buffer keeps pieces on top of the stack, where they
 * would lie between a table and the key that lua_next() goes on from.
 */
#pragma once
#include <lua5.1/lua.h>
#include <stddef.h>
#include <string.h>

#define LUA_BYTES_FIRST 1024u /* most texts need no more, and leave nothing to the collector */

struct lua_bytes {
	lua_State *L;
	int slot; /* of the stack: holds the memory */
	char *at;
	size_t len, size;
	char first[LUA_BYTES_FIRST];
};

/* Takes one slot of the stack until its user returns. */
void lua_bytes_begin(struct lua_bytes *b, lua_State *L);
/* Makes room for at least so many more bytes, which moves the text. Without memory it raises a Lua
 * error, as all functions here do. */
void lua_bytes_grow(struct lua_bytes *b, size_t more);

/* Where more bytes may be written; count them by adding to len. */
static inline char *
lua_bytes_room(struct lua_bytes *b, size_t more)
{
	if (__builtin_expect(b->size - b->len < more, 0))
		lua_bytes_grow(b, more);
	return b->at + b->len;
}

static inline void
lua_bytes_add(struct lua_bytes *b, const void *bytes, size_t len)
{
	memcpy(lua_bytes_room(b, len), bytes, len);
	b->len += len;
}

static inline void
lua_bytes_add_char(struct lua_bytes *b, int c)
{
	*lua_bytes_room(b, 1) = (char)c;
	b->len++;
}

/* Pushes the text as a Lua string. */
static inline void
lua_bytes_push(const struct lua_bytes *b)
{
	lua_pushlstring(b->L, b->at, b->len);
}
