/* proto/rdb/format.h - the numbers of the RDB format that reader, writer and their callers share.
 *
 *     magic and version | aux ... | [select db | [resize]
 *         | { [expire] [idle or freq] type key value } ... ] ... | end | crc64
 *
 * Redis writes REDIS0010 (7.0), 0011 (7.2; Valkey to 8.1), 0012 (7.4), 0013 (8.6), 0014 (8.8),
 * 0015 (8.10) and 0017 (8.12). Valkey writes VALKEY080 (9.0) and 081 (9.2), in which some numbers
 * mean other things than in Redis since 7.4. So types and opcodes belong to a dialect. Within a
 * dialect they keep their meaning, so a newer version is read up to its first unknown type or
 * opcode.
 * Redis: rdbLoadRioWithLoadingCtx().
 */
#pragma once
#include <stdint.h>

enum rdb_dialect { RDB_DIALECT_REDIS, RDB_DIALECT_VALKEY };

/* The versions that are written. Each is used only for data that version 10 cannot hold. */
enum rdb_version {
	RDB_VERSION_WRITTEN = 10,       /* what every server since Redis 7.0 reads */
	RDB_VERSION_SET_LISTPACKS = 11, /* for Redis 7.2 and later, and Valkey */
	RDB_VERSION_FIELD_TTLS = 12,    /* adds hash field TTLs, for Redis 7.4 and later */
	/* Also adds released entries and idempotent IDs of streams, for Redis 8.8 and later. It can
	 * hold every value. */
	RDB_VERSION_NEWEST = 14,
	RDB_VERSION_VALKEY = 80, /* adds hash field TTLs, for Valkey 9 and later */
};

#define RDB_VERSION_REDIS_MAX  17u /* of those whose files have been compared with this reader */
#define RDB_VERSION_VALKEY_MAX 81u
#define RDB_VERSION_CHECKSUM   5u /* files of older versions end without a checksum */
#define RDB_MAGIC_SIZE         9u
/* Valkey 9.2 begins a file with this if it compresses all of it (rdbcompression lz4). */
#define RDB_MAGIC_COMPRESSED "VCS"

/* An opcode takes the place of the type byte that begins a key. */
enum rdb_opcode {
	RDB_OP_BLESSED = 241,      /* refused, Redis 8.12: the next key is never evicted */
	RDB_OP_INLINE_WRITE = 242, /* refused, Valkey 9.2: a command */
	RDB_OP_KEY_METADATA = 243, /* refused, Redis 8.6: (4 bytes, what a module writes) */
	RDB_OP_TEMPLATE = 242,     /* Redis 8.10: ID, (field name) */
	RDB_OP_SLOT_IMPORT = 243,  /* Valkey 9 */
	RDB_OP_SLOT_INFO = 244,    /* Redis 7.4 */
	RDB_OP_FUNCTION = 245,
	RDB_OP_MODULE_AUX = 247,
	RDB_OP_IDLE = 248,
	RDB_OP_FREQ = 249,
	RDB_OP_AUX = 250,
	RDB_OP_RESIZE = 251,
	RDB_OP_EXPIRE_MS = 252,
	RDB_OP_EXPIRE_S = 253,
	RDB_OP_SELECT = 254,
	RDB_OP_END = 255,
};
#define RDB_OP_MIN 224u /* new opcodes get ever lower numbers, so these have room */

/* Each comment shows what follows the key. (...) is a count, then that many groups. */
enum rdb_type {
	RDB_TYPE_STRING = 0,            /* string */
	RDB_TYPE_LIST = 1,              /* (string) */
	RDB_TYPE_SET = 2,               /* (string) */
	RDB_TYPE_ZSET_TEXT = 3,         /* (string, score as text), before Redis 4 */
	RDB_TYPE_HASH = 4,              /* (string, string) */
	RDB_TYPE_ZSET = 5,              /* (string, score), high to low */
	RDB_TYPE_MODULE_1 = 6,          /* refused: only its module could find its end */
	RDB_TYPE_MODULE = 7,            /* module id, what modules write */
	RDB_TYPE_HASH_ZIPMAP = 9,       /* zipmap, before Redis 2.6 */
	RDB_TYPE_LIST_ZIPLIST = 10,     /* ziplist, before Redis 3.2 */
	RDB_TYPE_SET_INTSET = 11,       /* intset */
	RDB_TYPE_ZSET_ZIPLIST = 12,     /* ziplist, before Redis 7 */
	RDB_TYPE_HASH_ZIPLIST = 13,     /* ziplist, before Redis 7 */
	RDB_TYPE_LIST_QUICKLIST = 14,   /* (ziplist), before Redis 7 */
	RDB_TYPE_STREAM_1 = 15,         /* see reader.c, before Redis 7 */
	RDB_TYPE_HASH_LISTPACK = 16,    /* listpack: field, value ... */
	RDB_TYPE_ZSET_LISTPACK = 17,    /* listpack: member, score ... */
	RDB_TYPE_LIST_QUICKLIST_2 = 18, /* (RDB_NODE_PLAIN string | RDB_NODE_PACKED listpack) */
	RDB_TYPE_STREAM_2 = 19,         /* see reader.c, Redis 7.0 */
	RDB_TYPE_SET_LISTPACK = 20,     /* listpack, Redis 7.2 */
	RDB_TYPE_STREAM_3 = 21,         /* see reader.c, Redis 7.2 */
	RDB_TYPE_HASH_TTL = 22,         /* (string, string, expiry in ms or -1), Valkey 9 */
	RDB_TYPE_PATH_HASH = 23,        /* refused, Valkey 9.2 */
	/* The remaining types exist only in Redis's dialect. A field's expiry of 0 means none. */
	RDB_TYPE_HASH_TTL_RC = 22, /* (expiry, string, string), release candidates of Redis 7.4 */
	RDB_TYPE_HASH_TTL_LISTPACK_RC = 23, /* listpack: field, value, expiry ..., likewise */
	RDB_TYPE_HASH_TTL_REDIS = 24,       /* least expiry, (expiry - least + 1, string, string) */
	RDB_TYPE_HASH_TTL_LISTPACK = 25,    /* least expiry, listpack: field, value, expiry ... */
	RDB_TYPE_STREAM_4 = 26,             /* see reader.c, Redis 8.6 */
	RDB_TYPE_STREAM_5 = 27,             /* see reader.c, Redis 8.8 */
	RDB_TYPE_ARRAY = 28,                /* refused, Redis 8.8 */
	/* Redis 8.10 has hash templates. Names are 0 and a listpack, or 1 and (string). */
	RDB_TYPE_TEMPLATE_LISTPACK = 29,     /* names, listpack: any integer, value ... */
	RDB_TYPE_TEMPLATE_LISTPACK_REF = 30, /* listpack: template ID, value ... */
	RDB_TYPE_TEMPLATE_ARRAY = 31,        /* names, a string for each */
	RDB_TYPE_TEMPLATE_ARRAY_REF = 32,    /* template ID, a string for each of its names */
	RDB_TYPE_BITMAP = 33,                /* refused, Redis 8.12 */
	RDB_TYPE_SET_TTL_LISTPACK = 34,      /* likewise */
	RDB_TYPE_SET_TTL = 35,               /* likewise */
	RDB_TYPE_COUNT,
};

static inline bool
rdb_type_has_template(uint8_t type)
{
	return type >= RDB_TYPE_TEMPLATE_LISTPACK && type <= RDB_TYPE_TEMPLATE_ARRAY_REF;
}

/* Redis refuses a file with a later expiry of a hash field. It lies in the year 10889. */
#define RDB_FIELD_EXPIRY_MAX ((UINT64_C(1) << 48) - 1)

enum rdb_node { RDB_NODE_PLAIN = 1, RDB_NODE_PACKED = 2 };

#define RDB_NO_EXPIRE (-1)
#define RDB_NO_IDLE   UINT64_MAX
#define RDB_NO_FREQ   (-1)

/* How lengths are encoded (Redis: rdbSaveLen()), and strings that are not written as plain bytes
 * (Redis: rdbSaveRawString()). */
#define RDB_LEN_6        0x00u /* 00xxxxxx */
#define RDB_LEN_14       0x40u /* 01xxxxxx xxxxxxxx */
#define RDB_LEN_32       0x80u /* then 4 bytes, most significant first */
#define RDB_LEN_64       0x81u /* then 8 */
#define RDB_STRING_I8    0xc0u
#define RDB_STRING_I16   0xc1u
#define RDB_STRING_I32   0xc2u
#define RDB_STRING_LZF   0xc3u /* compressed length, length, bytes */
#define RDB_LEN_SIZE_MAX 9u

/* Valkey leaves the versions below 80 to Redis. */
static inline enum rdb_dialect
rdb_version_dialect(uint32_t version)
{
	return version >= RDB_VERSION_VALKEY ? RDB_DIALECT_VALKEY : RDB_DIALECT_REDIS;
}

/* Returns whether the version may have types and opcodes that are not listed here. */
static inline bool
rdb_version_is_newer(uint32_t version)
{
	return version >
	       (version < RDB_VERSION_VALKEY ? RDB_VERSION_REDIS_MAX : RDB_VERSION_VALKEY_MAX);
}
