/* app/db/script/lua_strings.c - interns Lua's strings by a hash of all their bytes.
 *
 * Lua 5.1 hashes at most 32 bytes of a string. Long strings that differ only in the other bytes
 * share one chain, so creating n of them takes n * n steps. Redis hashes every byte, and the hash
 * also decides the order of pairs(). The linker therefore sends Lua's calls of luaS_newlstr() here
 * (--wrap in meson.build). Short strings get Lua's own hash that way, and are found sooner.
 *
 * That hash takes one byte at a time, and scripts meet the same keys and values again and again. So
 * the hashes of recent strings are remembered, as hints where to look.
 *
 * Lua installs no header for its internal structs, so the fields that are needed are declared here.
 */
#include <limits.h>
#include <lua5.1/lua.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/bytes.h"

static_assert(LUA_VERSION_NUM == 501, "the structs below have the layout of Lua 5.1");

#define WHITES 3u /* the collector's two white bits, of which one is current */

#define HINT_BITS    12
#define HINT_LEN_MIN 16 /* shorter strings are hashed as quickly as a hint is found */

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

struct hint {
	uint32_t sample; /* some bits of sample_of() */
	unsigned hash;
};

/* These two are internal functions of Lua. Both raise an error if there is no memory. */
void *lua_reallocate(lua_State *L, void *at, size_t old_size, size_t size) __asm__("luaM_realloc_");
void lua_resize_strings(lua_State *L, int size) __asm__("luaS_resize");

struct string *intern_string(lua_State *L, const char *at,
			     size_t len) __asm__("__wrap_luaS_newlstr");

/*
 * The step is hash ^= (hash << 5) + (hash >> 2) + byte, which is a chain of four instructions. With
 * 4 * hash at hand, x86-64 needs only three. The empty asm keeps the compiler from regrouping them.
 */
static unsigned
hash_all(const char *at, size_t len)
{
	unsigned hash = (unsigned)len, fourfold = 4 * hash;
	while (len > 0) {
		unsigned left = 8 * fourfold + (uint8_t)at[--len];
		unsigned right = hash >> 2, right_fourfold = hash & ~3u;
		__asm__("" : "+r"(left), "+r"(right), "+r"(right_fourfold));
		hash ^= left + right;
		fourfold ^= 4 * left + right_fourfold;
	}
	return hash;
}

/* Mixes the length with the first, middle and last 8 bytes. */
static uint64_t
sample_of(const uint8_t *at, size_t len)
{
	const uint64_t factor = 0x9e3779b97f4a7c15u;
	uint64_t sample = (load_le64(at) + len) * factor;
	sample = (sample ^ load_le64(at + len / 2 - 4)) * factor;
	return (sample ^ load_le64(at + len - 8)) * factor;
}

static inline struct string *
find(const struct shared_state *g, unsigned hash, const char *at, size_t len)
{
	struct string *s = g->buckets[hash & (unsigned)(g->size - 1)];
	for (; s != NULL; s = s->next) {
		if (s->hash != hash || s->len != len ||
		    !bytes_equal((const uint8_t *)s->bytes, (const uint8_t *)at, len))
			continue;
		if (s->marks & ~g->current_white & WHITES) /* unswept garbage is used again */
			s->marks ^= WHITES;
		return s;
	}
	return NULL;
}

static inline struct string *
find_or_add(lua_State *L, unsigned hash, const char *at, size_t len)
{
	struct shared_state *g = ((struct thread_state *)L)->shared;
	struct string *s = find(g, hash, at, len);
	if (s != NULL)
		return s;
	struct string **bucket = &g->buckets[hash & (unsigned)(g->size - 1)];
	uint8_t white = g->current_white & WHITES;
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

/* A wrong or stale hint only costs a search, because find() compares all bytes. So hints are never
 * removed, and a thread's interpreters share them. */
struct string *
intern_string(lua_State *L, const char *at, size_t len)
{
	static thread_local alignas(64) struct hint hints[1u << HINT_BITS];
	if (len < HINT_LEN_MIN)
		return find_or_add(L, hash_all(at, len), at, len);
	const struct shared_state *g = ((struct thread_state *)L)->shared;
	uint64_t sample = sample_of((const uint8_t *)at, len);
	struct hint *hint = &hints[sample >> (64 - HINT_BITS)];
	uint32_t bits = (uint32_t)(sample >> (32 - HINT_BITS));
	struct string *s = hint->sample == bits ? find(g, hint->hash, at, len) : NULL;
	if (s != NULL)
		return s;
	*hint = (struct hint){bits, hash_all(at, len)};
	return find_or_add(L, hint->hash, at, len);
}
