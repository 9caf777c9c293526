/* app/db/script/lua_bytes.c - memory that doubles, owned by the Lua stack. */
#include "app/db/script/lua_bytes.h"

#include <lua5.1/lauxlib.h>
#include <stdint.h>

void
lua_bytes_begin(struct lua_bytes *b, lua_State *L)
{
	luaL_checkstack(L, 2, "out of memory for a string");
	b->L = L;
	b->at = b->first;
	b->len = 0;
	b->size = sizeof(b->first);
	lua_pushnil(L);
	b->slot = lua_gettop(L);
}

void
lua_bytes_grow(struct lua_bytes *b, size_t more)
{
	size_t size = b->size * 2;
	if (more > SIZE_MAX / 4 || b->len + more > SIZE_MAX / 4)
		luaL_error(b->L, "string too long");
	if (size < b->len + more)
		size = b->len + more;
	luaL_checkstack(b->L, 1, "out of memory for a string");
	char *larger = lua_newuserdata(b->L, size);
	memcpy(larger, b->at, b->len);
	lua_replace(b->L, b->slot);
	b->at = larger;
	b->size = size;
}
