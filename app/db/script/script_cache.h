/* app/db/script/script_cache.h - the texts of scripts by their SHA-1: one cache for all lcores.
 *
 *     EVAL, SCRIPT LOAD --script_cache_add()---> on any lcore, without a lock
 *     EVALSHA           --script_cache_find()--> the same on all, at once
 *     SCRIPT FLUSH      --script_cache_clear()-> only while all stand still
 *
 * - A script that is in the cache does not change and stays where it is until the next barrier:
 *   a command may use the script that it has found to its end.
 * - Rule "Eviction of scripts". Scripts from SCRIPT LOAD are pinned. The others are to be evicted
 *   while they cost more than a limit and are more than SCRIPT_CACHE_KEPT, the least recently used
 *   of a sample first.
 * Each script's memory is that of the lcore which added it.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/script/interpreter.h"
#include "proto/base/sha1.h"

#define SCRIPT_NAME_SIZE SHA1_TEXT_SIZE

enum script_flag {
	SCRIPT_NO_WRITES = 1,
	SCRIPT_ALLOW_OOM = 2,
	SCRIPT_ALLOW_STALE = 4,
	SCRIPT_NO_CLUSTER = 8,
	SCRIPT_ALLOW_CROSS_SLOT = 16,
	SCRIPT_UNFLAGGED = 32, /* it has no "#!lua" line, as scripts before Redis 7.0 */
};

struct script {
	struct script *next;
	uint8_t digest[SHA1_SIZE];
	char name[SCRIPT_NAME_SIZE + 1]; /* the digest in lower case */
	uint8_t flags;                   /* enum script_flag */
	_Atomic enum script_reach reach;
	_Atomic bool pinned;
	_Atomic uint64_t used; /* greater if it was used later */
	struct script_source source;
	struct allocator *allocator;
	size_t size;
	uint8_t text[];
};

#define SCRIPT_CACHE_BUCKETS 4096
#define SCRIPT_CACHE_KEPT    500  /* as many as Redis and Valkey keep */
#define SCRIPT_COMPILED_COST 1024 /* bytes that a script costs beside its own */

struct script_cache {
	_Atomic(struct script *) buckets[SCRIPT_CACHE_BUCKETS];
	_Atomic uint32_t numbers; /* the last number that a text was given */
	_Atomic uint64_t count, bytes;
	_Atomic int64_t unpinned, unpinned_cost;
	uint32_t hand;               /* the bucket at which the next sample begins */
	struct allocator *allocator; /* the allocator of this struct itself */
};

static inline struct span
script_text(const struct script *script)
{
	return (struct span){script->text, script->size - sizeof(*script)};
}
/* Parses 40 hexadecimal digits in either case. Returns false for anything else. */
bool script_digest_parse(struct span name, uint8_t digest[SHA1_SIZE]);
/* Returns the script with this digest, or NULL. */
struct script *script_cache_find(struct script_cache *cache, const uint8_t digest[SHA1_SIZE]);
/* Creates a script with a copy of text, without adding it to the cache. If its first line is wrong
 * or there is no memory, it replies with the error and returns NULL. */
[[nodiscard]] struct script *script_create(struct script_cache *cache, struct allocator *allocator,
					   struct span text, const uint8_t digest[SHA1_SIZE],
					   struct resp_writer *w);
/* Frees a script that is not in the cache. */
void script_free(struct script *script);
/* Adds the script and returns it. If another lcore has added the same text first, it frees script
 * and returns that one. */
struct script *script_cache_add(struct script_cache *cache, struct script *script);
/* Records a use of a script that is in the cache. */
void script_cache_touch(const struct script_cache *cache, struct script *script);
void script_cache_pin(struct script_cache *cache, struct script *script);
bool script_cache_is_overfull(const struct script_cache *cache, uint64_t limit);
/* Takes a little used script that is not pinned out of the cache, and returns it for
 * script_free(). Returns NULL if the cache is not overfull. Call it only while all lcores stand
 * still. */
struct script *script_cache_evict(struct script_cache *cache, uint64_t limit);
/* Frees all scripts. Call it only while all lcores stand still. */
void script_cache_clear(struct script_cache *cache);

/* Returns the flags of a text, or SCRIPT_UNFLAGGED if its first line is malformed. */
unsigned script_flags_of(struct span text);
/* These convert between a flag and its name. An unknown name gives 0. flag must be one bit below
 * SCRIPT_UNFLAGGED. */
unsigned script_flag_by_name(const char *name, size_t len);
const char *script_flag_name(unsigned flag);
