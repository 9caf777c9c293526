/* proto/rdb/reader.h - an RDB file, or one value of it, read as it arrives.
 *
 *     bytes --> rdb_read() --> one event a call; its data is in r->item until the next call
 *
 *     RDB_VERSION, RDB_AUX ..., RDB_SELECT, RDB_RESIZE, RDB_KEY, parts of its value ...,
 *     RDB_VALUE_END, RDB_KEY ..., RDB_FILE_END
 *       RDB_ROOM may come before any string, RDB_MORE anywhere: all input was used, bring more
 *
 * - The events do not depend on how the bytes are cut, but for RDB_MORE, RDB_ROOM and the place
 *   where a string lies.
 * - A string is copied at most once here. It stays in the input if all of it is there as it is;
 *   else it is put together in the scratch memory if it fits behind the key; else RDB_ROOM asks
 *   the caller for item.number bytes, and fills them as they arrive.
 * - A length beyond the limits is refused before room is asked for.
 * - Nothing is skipped silently: every byte belongs to an event, and what is unknown is refused.
 * - After RDB_FILE_END and RDB_BAD_* no input is used any more, and the same event is returned
 *   again.
 *
 * The caller provides all memory and decides which keys have expired. Blobs (listpack.h, intset.h,
 * ziplist.h) come as strings and are NOT yet validated.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/rdb/format.h"
#include "proto/rdb/token.h"

enum rdb_event {
	RDB_MORE,
	RDB_ROOM,        /* number: bytes of a string that comes; call rdb_reader_room() */
	RDB_VERSION,     /* number; dialect */
	RDB_AUX,         /* key: its name; bytes: its value */
	RDB_SELECT,      /* number: the database of what follows */
	RDB_RESIZE,      /* number: keys in it; numbers[1]: those that expire */
	RDB_SLOT_INFO,   /* number: slot; numbers[1]: keys; numbers[2]: those that expire */
	RDB_FUNCTION,    /* bytes: source text of a library */
	RDB_MODULE_AUX,  /* number: module id. Parts follow, then RDB_VALUE_END */
	RDB_SLOT_IMPORT, /* a slot migration under way. Parts follow, then RDB_VALUE_END */
	RDB_TEMPLATE,    /* numbers[0]: its ID, until RDB_VALUE_END. Its fields follow */
	/* Sets key, type, expire_ms, idle_s and freq. Parts follow, then RDB_VALUE_END. */
	RDB_KEY,
	/* These are the parts of a value. They come in the order that enum rdb_type shows. */
	RDB_COUNT,          /* number: how often the group that follows repeats; 0: not at all */
	RDB_STRING,         /* bytes */
	RDB_SCORE,          /* score, which may be NaN */
	RDB_SCORE_TEXT,     /* bytes: a score as Redis printed it, "nan", "inf", "-inf" */
	RDB_NUMBER,         /* number */
	RDB_TIME,           /* time_ms */
	RDB_ID,             /* bytes: 16, a stream entry's id, most significant first */
	RDB_FIELD,          /* bytes: a field name of a hash template */
	RDB_FIELD_LISTPACK, /* bytes: all of these names, in a listpack that has been validated */
	RDB_TEMPLATE_ID,    /* numbers[0], until RDB_VALUE_END; call rdb_reader_fields() */
	RDB_VALUE_END,
	RDB_FILE_END,       /* checked: there was a checksum, and it is right */
	RDB_BAD_MAGIC,      /* not an RDB file */
	RDB_BAD_ENVELOPE,   /* the file is compressed as a whole: RDB_MAGIC_COMPRESSED */
	RDB_BAD_VERSION,    /* item.number: not one of its dialect, or see limits.refuses_newer */
	RDB_BAD_OPCODE,     /* item.type: one that is not known, or has been withdrawn (246) */
	RDB_BAD_ATTRIBUTE,  /* item.type: an opcode that item.key has, and that is not supported */
	RDB_BAD_TYPE,       /* item.type, of item.key */
	RDB_BAD_LENGTH,     /* a string longer than limits.string_max */
	RDB_BAD_COUNT,      /* more items than limits.count_max */
	RDB_BAD_SHORT,      /* more is announced than what is left of limits.size */
	RDB_BAD_ENCODING,   /* a length or a string in a form that does not exist */
	RDB_BAD_COMPRESSED, /* LZF data that does not give what was announced */
	RDB_BAD_MODULE,     /* a module's value that is not made of the known elements */
	RDB_BAD_TEMPLATE,   /* a hash whose field names are unknown, malformed or skipped */
	RDB_BAD_CHECKSUM,
	RDB_EVENT_COUNT,
};

struct rdb_limits {
	uint64_t string_max; /* longest string */
	uint64_t count_max;  /* most items in a collection */
	uint64_t size;       /* bytes there will be in all; UINT64_MAX: unknown */
	bool unsummed;       /* the bytes have not left this process: their checksum is ignored */
	bool refuses_newer;  /* a file whose version is rdb_version_is_newer() */
};

struct rdb_item {
	/* These fields describe the key, and are valid from RDB_KEY to RDB_VALUE_END. */
	struct span key;
	uint8_t type;      /* enum rdb_type */
	int64_t expire_ms; /* Unix time, or RDB_NO_EXPIRE */
	uint64_t idle_s;   /* or RDB_NO_IDLE */
	int16_t freq;      /* or RDB_NO_FREQ */
	/* These fields are valid only until the next call. */
	struct span bytes; /* at is NULL for a string that the caller skipped */
	uint64_t number, numbers[3];
	int64_t time_ms;
	double score;
	bool checked;
};

#define RDB_LOOPS_MAX 3

struct rdb_reader {
	struct rdb_item item;
	struct rdb_limits limits;
	enum rdb_dialect dialect;
	uint32_t version;
	/* What follows is private to the reader. */
	/* What is being read, and where in it: see reader.c. NULL: between two items. */
	const char *step;
	struct rdb_loop {
		const char *first;
		uint64_t left;
	} loops[RDB_LOOPS_MAX];
	uint64_t fields; /* of the template of the hash that is being read */
	uint8_t depth, numbers_count, element;
	uint8_t attribute;     /* for RDB_BAD_ATTRIBUTE, once its key has been read; 0: none */
	bool one_value;        /* begun by rdb_reader_init_value() */
	bool ended;            /* the item before has ended: clear it */
	enum rdb_event final;  /* RDB_MORE: not ended */
	const uint8_t *summed; /* crc covers the input up to here; NULL: no checksum is taken */
	uint64_t crc;
	struct rdb_token token;
	uint8_t *scratch;
	size_t scratch_size;
};

/* Begins a file. Keys and small strings are assembled in scratch, which must stay valid as long as
 * the reader is used. It has at least 32 bytes; with a few KB RDB_ROOM is rare. limits is
 * copied. */
void rdb_reader_init(struct rdb_reader *r, const struct rdb_limits *limits, uint8_t *scratch,
		     size_t scratch_size);
/* Begins a single value, as in a DUMP payload (dump.h). Its parts and RDB_VALUE_END follow, and no
 * input is used after that. An unknown type is RDB_BAD_TYPE at once. key is only passed on to
 * r->item. There is no scratch memory, so every string that is compressed or cut asks for
 * RDB_ROOM. */
void rdb_reader_init_value(struct rdb_reader *r, const struct rdb_limits *limits, uint8_t type,
			   enum rdb_dialect dialect, struct span key);
/* Returns the next event, and advances *in past the bytes that it used. *in may be empty. */
[[nodiscard]] enum rdb_event rdb_read(struct rdb_reader *r, struct span *in);
/* Answers RDB_ROOM. at has room for item.number bytes, and belongs to the reader until the string's
 * event; if the string is a key or the name of an RDB_AUX, r->item.key points there until that item
 * ends. If at is NULL, the string is skipped. */
void rdb_reader_room(struct rdb_reader *r, uint8_t *at);
/* Answers RDB_TEMPLATE_ID with the number of fields in that template, or 0 if it is unknown. */
void rdb_reader_fields(struct rdb_reader *r, uint64_t count);

/* Returns how many bytes of input have been consumed. */
uint64_t rdb_reader_used(const struct rdb_reader *r);

/* Returns the event's name for logs and counters, such as "bad_length". */
const char *rdb_event_name(enum rdb_event event);
