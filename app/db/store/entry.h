/* app/db/store/entry.h - a key and its value in one piece of memory.
 *
 *     +------------+--------------+------------------+-----+-------------------------+
 *     | header 8 B | [expire 8 B] | [key length 4 B] | key | value bytes (inline)    |
 *     | header 8 B | [expire 8 B] | [key length 4 B] | key | pointer to struct blob  |
 *     | header 8 B | [expire 8 B] | [key length 4 B] | key | pointer to a collection |
 *     +------------+--------------+------------------+-----+-------------------------+
 *
 * A string of up to ENTRY_INLINE_MAX bytes is inline, and so is a small collection (embedded.h).
 * The header has the length of a short key.
 *
 * A blob with more than one reference is immutable: replies refer to it without a copy.
 *
 * The keyspace owns entries. The spans and pointers that these functions return are valid as long
 * as the entry is (keyspace_find()).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "app/db/store/references.h"
#include "proto/base/span.h"

/* The longest key, string or element. No client can store a longer one, whatever
 * proto-max-bulk-len says. It is the only limit for files, primaries and migration sources. */
#define STRING_LEN_MAX ((uint64_t)UINT32_MAX)

/* A longer string is a blob, which replies and snapshots refer to instead of copying it. */
#define ENTRY_INLINE_MAX 4096u

#define ENTRY_SHORT_KEY_MAX UINT8_MAX

enum entry_flag {
	ENTRY_HAS_BLOB = 1,
	ENTRY_HAS_COLLECTION = 2,
	/* The values of these two are the sizes of their fields. */
	ENTRY_HAS_LONG_KEY = sizeof(uint32_t),
	ENTRY_HAS_EXPIRE = sizeof(uint64_t),
	ENTRY_HAS_TIMED_FIELDS = 16,   /* some field of the hash may have an expire time */
	ENTRY_IS_EXTENDED_STREAM = 32, /* stream_is_extended() */
	ENTRY_HAS_ITEMS = 64,          /* the inline value is a collection */
};

struct collection;

struct entry {
	uint8_t flags;           /* enum entry_flag */
	uint8_t short_key_len;   /* ENTRY_SHORT_KEY_MAX for a long key; see entry_key_len() */
	uint16_t value_len : 13; /* of an inline value; see entry_value() */
	uint16_t type : 3;       /* enum value_type */
	uint32_t access;         /* access.h */
	uint8_t bytes[];
};
static_assert(sizeof(struct entry) == 8, "bytes per key are counted");
static_assert(ENTRY_INLINE_MAX < 1u << 13, "value_len holds it");

struct blob {
	_Atomic uint32_t references;
	uint32_t room; /* bytes behind the value, for it to grow into */
	size_t len;
	uint8_t bytes[];
};

static inline size_t
blob_size(const struct blob *blob) /* the size of its allocation */
{
	return sizeof(*blob) + blob->len + blob->room;
}

static inline uint64_t
entry_expire_ms(const struct entry *e) /* Unix time; 0: never */
{
	uint64_t at = 0;
	if (e->flags & ENTRY_HAS_EXPIRE)
		memcpy(&at, e->bytes, sizeof(at));
	return at;
}

static inline bool
entry_has_expired(const struct entry *e, uint64_t now_ms)
{
	uint64_t at = entry_expire_ms(e);
	return at != 0 && at <= now_ms;
}

static inline const uint8_t *
entry_key_at(const struct entry *e)
{
	return e->bytes + (e->flags & (ENTRY_HAS_EXPIRE | ENTRY_HAS_LONG_KEY));
}

static inline uint32_t
entry_key_len(const struct entry *e)
{
	uint32_t len = e->short_key_len;
	if (__builtin_expect(e->flags & ENTRY_HAS_LONG_KEY, 0))
		memcpy(&len, entry_key_at(e) - sizeof(len), sizeof(len));
	return len;
}

/* The value is not stored in the entry itself. */
#define ENTRY_OUTSIDE (ENTRY_HAS_BLOB | ENTRY_HAS_COLLECTION)

/* Returns the size of an entry's allocation. */
static inline size_t
entry_size(uint32_t key_len, size_t value_len, unsigned flags)
{
	return sizeof(struct entry) + (flags & (ENTRY_HAS_EXPIRE | ENTRY_HAS_LONG_KEY)) + key_len +
	       (flags & ENTRY_OUTSIDE ? sizeof(void *) : value_len);
}

static inline size_t
entry_size_of(const struct entry *e)
{
	return entry_size(entry_key_len(e), e->value_len, e->flags);
}

static inline struct span
entry_key(const struct entry *e)
{
	return (struct span){entry_key_at(e), entry_key_len(e)};
}

static inline struct blob *
entry_blob(const struct entry *e) /* NULL: inline */
{
	struct blob *blob = NULL;
	if (e->flags & ENTRY_HAS_BLOB)
		memcpy(&blob, entry_key_at(e) + entry_key_len(e), sizeof(blob));
	return blob;
}

static inline struct collection *
entry_collection(const struct entry *e) /* NULL: a string, or embedded; see entry_open() */
{
	struct collection *c = NULL;
	if (e->flags & ENTRY_HAS_COLLECTION)
		memcpy(&c, entry_key_at(e) + entry_key_len(e), sizeof(c));
	return c;
}

/* Updates the pointer after the collection has moved to another address. */
static inline void
entry_set_collection(struct entry *e, struct collection *c)
{
	memcpy(e->bytes + (entry_key_at(e) - e->bytes) + entry_key_len(e), &c, sizeof(c));
}

static inline struct span
entry_value(const struct entry *e) /* of a string */
{
	const struct blob *blob = entry_blob(e);
	if (blob != NULL)
		return (struct span){blob->bytes, blob->len};
	return (struct span){entry_key_at(e) + entry_key_len(e), e->value_len};
}
