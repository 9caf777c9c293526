/* app/db/script/script_cache.c - a hash table whose chains grow only at their heads. Adding is one
 * compare-and-swap, and readers need no lock. */
#include "app/db/script/script_cache.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/script/first_line.h"
#include "proto/base/bytes.h"

#define SAMPLE 32 /* scripts among which a large cache chooses one to evict */

/* ---- the first line ---- */

static const char *const flag_names[] = {/* by bit */
					 "no-writes", "allow-oom", "allow-stale", "no-cluster",
					 "allow-cross-slot-keys"};
static_assert(SCRIPT_UNFLAGGED == 1 << countof(flag_names), "one each");

unsigned
script_flag_by_name(const char *name, size_t len)
{
	for (unsigned i = 0; i < countof(flag_names); i++)
		if (strlen(flag_names[i]) == len && memcmp(flag_names[i], name, len) == 0)
			return 1u << i;
	return 0;
}

const char *
script_flag_name(unsigned flag)
{
	return flag_names[__builtin_ctz(flag)];
}

/* Parses flag names separated by commas. On error it replies and returns false. */
static bool
read_flags(const char *names, unsigned *flags, struct resp_writer *w)
{
	for (;;) {
		size_t len = strcspn(names, ",");
		unsigned flag = script_flag_by_name(names, len);
		if (flag == 0 && (len > 0 || names[len] != '\0' || *flags != 0)) {
			resp_errorf(w, "ERR Unexpected flag in script shebang: %.*s", (int)len,
				    names);
			return false;
		}
		*flags |= flag;
		if (names[len] == '\0')
			return true;
		names += len + 1;
	}
}

static bool
read_first_line(struct span text, size_t *len, unsigned *flags, struct resp_writer *w)
{
	struct first_line line;
	enum first_line_result result = first_line_read(text, &line);
	*len = line.len;
	*flags = SCRIPT_UNFLAGGED;
	if (result == FIRST_LINE_ENDLESS)
		resp_error(w, "ERR Invalid script shebang");
	else if (result == FIRST_LINE_BROKEN)
		resp_error(w, "ERR Invalid engine in script shebang");
	else if (line.len > 0 && strcmp(line.words[0], "#!lua") != 0)
		resp_errorf(w, "ERR Unexpected engine in script shebang: %s", line.words[0]);
	else
		goto known;
	return false;
known:
	if (line.len > 0)
		*flags = 0;
	for (unsigned i = 1; i < line.count; i++) {
		if (strncmp(line.words[i], "flags=", 6) != 0) {
			resp_errorf(w, "ERR Unknown lua shebang option: %s", line.words[i]);
			return false;
		}
		if (!read_flags(line.words[i] + 6, flags, w))
			return false;
	}
	return true;
}

unsigned
script_flags_of(struct span text)
{
	struct resp_writer nobody = {.failed = true}; /* it writes nothing */
	size_t len;
	unsigned flags;
	return read_first_line(text, &len, &flags, &nobody) ? flags : SCRIPT_UNFLAGGED;
}

/* ---- digests ---- */

bool
script_digest_parse(struct span name, uint8_t digest[SHA1_SIZE])
{
	if (name.len != SCRIPT_NAME_SIZE)
		return false;
	for (size_t i = 0; i < SCRIPT_NAME_SIZE; i++) {
		unsigned c = name.at[i], digit;
		if (c >= '0' && c <= '9')
			digit = c - '0';
		else if ((c | 0x20) >= 'a' && (c | 0x20) <= 'f')
			digit = (c | 0x20) - 'a' + 10;
		else
			return false;
		digest[i / 2] = (uint8_t)(i % 2 == 0 ? digit << 4 : digest[i / 2] | digit);
	}
	return true;
}

/* ---- the cache ---- */

static _Atomic(struct script *) *
bucket_of(struct script_cache *cache, const uint8_t digest[SHA1_SIZE])
{
	return &cache->buckets[load_le32(digest) % SCRIPT_CACHE_BUCKETS];
}

static struct script *
find_from(struct script *at, const struct script *end, const uint8_t digest[SHA1_SIZE])
{
	while (at != end && memcmp(at->digest, digest, SHA1_SIZE) != 0)
		at = at->next;
	return at != end ? at : NULL;
}

struct script *
script_cache_find(struct script_cache *cache, const uint8_t digest[SHA1_SIZE])
{
	struct script *head = atomic_load_explicit(bucket_of(cache, digest), memory_order_acquire);
	return find_from(head, NULL, digest);
}

struct script *
script_create(struct script_cache *cache, struct allocator *allocator, struct span text,
	      const uint8_t digest[SHA1_SIZE], struct resp_writer *w)
{
	size_t first_line, size = sizeof(struct script) + text.len;
	unsigned flags;
	if (!read_first_line(text, &first_line, &flags, w))
		return NULL;
	struct script *script = allocator->alloc(allocator, size);
	if (script == NULL) {
		resp_error(w, "OOM command not allowed when used memory > 'maxmemory'.");
		return NULL;
	}
	*script = (struct script){.flags = (uint8_t)flags, .allocator = allocator, .size = size};
	memcpy(script->digest, digest, SHA1_SIZE);
	sha1_text(digest, script->name);
	if (text.len > 0)
		memcpy(script->text, text.at, text.len);
	script->source =
		(struct script_source){.number = atomic_fetch_add(&cache->numbers, 1) + 1,
				       .code = {script->text + first_line, text.len - first_line}};
	atomic_init(&script->used, 2 * (uint64_t)script->source.number);
	return script;
}

void
script_free(struct script *script)
{
	script->allocator->release(script->allocator, script, script->size);
}

static void
count_unpinned(struct script_cache *cache, const struct script *script, int64_t more)
{
	int64_t cost = (int64_t)script->size + SCRIPT_COMPILED_COST;
	atomic_fetch_add_explicit(&cache->unpinned, more, memory_order_relaxed);
	atomic_fetch_add_explicit(&cache->unpinned_cost, more * cost, memory_order_relaxed);
}

struct script *
script_cache_add(struct script_cache *cache, struct script *script)
{
	_Atomic(struct script *) *bucket = bucket_of(cache, script->digest);
	struct script *seen = NULL, *head = atomic_load_explicit(bucket, memory_order_acquire);
	do {
		struct script *other = find_from(head, seen, script->digest);
		if (other != NULL) {
			script_free(script);
			return other;
		}
		seen = script->next = head;
	} while (!atomic_compare_exchange_weak_explicit(bucket, &head, script, memory_order_release,
							memory_order_acquire));
	atomic_fetch_add_explicit(&cache->count, 1, memory_order_relaxed);
	count_unpinned(cache, script, 1);
	atomic_fetch_add_explicit(&cache->bytes, script->size, memory_order_relaxed);
	return script;
}

/* Time is counted in new scripts, so lcores that run a fixed set of scripts write nothing here. */
void
script_cache_touch(const struct script_cache *cache, struct script *script)
{
	uint64_t now =
		2 * (uint64_t)atomic_load_explicit(&cache->numbers, memory_order_relaxed) + 1;
	if (atomic_load_explicit(&script->used, memory_order_relaxed) != now)
		atomic_store_explicit(&script->used, now, memory_order_relaxed);
}

void
script_cache_pin(struct script_cache *cache, struct script *script)
{
	if (!atomic_exchange(&script->pinned, true))
		count_unpinned(cache, script, -1);
}

bool
script_cache_is_overfull(const struct script_cache *cache, uint64_t limit)
{
	return atomic_load_explicit(&cache->unpinned, memory_order_relaxed) > SCRIPT_CACHE_KEPT &&
	       atomic_load_explicit(&cache->unpinned_cost, memory_order_relaxed) > (int64_t)limit;
}

/* A cache of about the size of Redis's is searched whole, so that the same scripts stay. */
static struct script *
least_recently_used(struct script_cache *cache)
{
	int64_t left = cache->unpinned > 2 * (int64_t)SCRIPT_CACHE_KEPT ? SAMPLE : cache->unpinned;
	struct script *oldest = NULL;
	for (unsigned i = 0; i < SCRIPT_CACHE_BUCKETS && left > 0; i++) {
		cache->hand = (cache->hand + 1) % SCRIPT_CACHE_BUCKETS;
		for (struct script *at = cache->buckets[cache->hand]; at != NULL; at = at->next) {
			left -= !at->pinned;
			if (!at->pinned && (oldest == NULL || at->used < oldest->used))
				oldest = at;
		}
	}
	return oldest;
}

struct script *
script_cache_evict(struct script_cache *cache, uint64_t limit)
{
	struct script *script =
		script_cache_is_overfull(cache, limit) ? least_recently_used(cache) : NULL;
	if (script == NULL)
		return NULL;
	_Atomic(struct script *) *bucket = bucket_of(cache, script->digest);
	struct script *before = *bucket;
	while (before != script && before->next != script)
		before = before->next;
	if (before == script)
		*bucket = script->next;
	else
		before->next = script->next;
	cache->count--;
	count_unpinned(cache, script, -1);
	cache->bytes -= script->size;
	return script;
}

void
script_cache_clear(struct script_cache *cache)
{
	for (unsigned i = 0; i < SCRIPT_CACHE_BUCKETS; i++) {
		struct script *at = atomic_load(&cache->buckets[i]);
		atomic_store(&cache->buckets[i], NULL);
		while (at != NULL) {
			struct script *next = at->next;
			script_free(at);
			at = next;
		}
	}
	atomic_store(&cache->count, 0);
	atomic_store(&cache->unpinned, 0);
	atomic_store(&cache->unpinned_cost, 0);
	atomic_store(&cache->bytes, 0);
}
