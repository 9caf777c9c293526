/* app/db/script/lua_strings.c - interns Lua's strings by a hash of all their bytes.
 *
 * Lua 5.1 hashes at most 32 bytes of a string. Long strings that differ only in the other bytes
 * share one chain, so creating n of them takes n * n steps. Redis hashes every byte, and the hash
 * also decides the order of pairs(). The linker therefore sends Lua's calls of luaS_newlstr() here
 * (--wrap in meson.build). Short strings get Lua's own hash that way, and are found sooner.
 *
 * Lua installs no header for its internal structs, so the fields that are needed are declared here.
 */
#include <limits.h>
#include <lua5.1/lua.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/bytes.h"

_Static_assert(LUA_VERSION_NUM == 501, "the structs below have the layout of Lua 5.1");

#define WHITES 3u /* the collector's two white bits, of which one is current */

struct string { /* TString */
	struct string *next;
	uint8_t type, marks, keyword;
	unsigned hash;
	size_t len;
	char bytes[];
};

struct shared_state { /* the beginning of global_State */
	struct string **buckets;
	uint32_t count;
	int size;
	lua_Alloc allocate;
	void *owner;
	uint8_t current_white;
};

struct thread_state { /* the beginning of lua_State */
	void *next;
	uint8_t type, marks, status;
	void *top, *base;
	struct shared_state *shared;
};

/* These two are internal functions of Lua. Both raise an error if there is no memory. */
void *lua_reallocate(lua_State *L, void *at, size_t old_size, size_t size) __asm__("luaM_realloc_");
void lua_resize_strings(lua_State *L, int size) __asm__("luaS_resize");

struct string *intern_string(lua_State *L, const char *at,
			     size_t len) __asm__("__wrap_luaS_newlstr");

static unsigned
hash_all(const char *at, size_t len)
{
	unsigned hash = (unsigned)len;
	while (len > 0)
		hash ^= (hash << 5) + (hash >> 2) + (uint8_t)at[--len];
	return hash;
}

struct string *
intern_string(lua_State *L, const char *at, size_t len)
{
	struct shared_state *g = ((struct thread_state *)L)->shared;
	unsigned hash = hash_all(at, len);
	struct string **bucket = &g->buckets[hash & (unsigned)(g->size - 1)], *s;
	uint8_t white = g->current_white & WHITES;
	for (s = *bucket; s != NULL; s = s->next) {
		if (s->hash != hash || s->len != len ||
		    !bytes_equal((const uint8_t *)s->bytes, (const uint8_t *)at, len))
			continue;
		if (s->marks & (white ^ WHITES)) /* garbage that has not been swept is used again */
			s->marks ^= WHITES;
		return s;
	}
	s = lua_reallocate(L, NULL, 0, sizeof(*s) + len + 1); /* this never runs the collector */
	*s = (struct string){
		.next = *bucket, .type = LUA_TSTRING, .marks = white, .hash = hash, .len = len};
	memcpy(s->bytes, at, len);
	s->bytes[len] = '\0';
	*bucket = s;
	if (++g->count > (uint32_t)g->size && g->size < INT_MAX / 2)
		lua_resize_strings(L, g->size * 2);
	return s;
}
