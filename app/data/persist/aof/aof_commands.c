/* app/data/persist/aof/aof_commands.c - reads the snapshot's bytes back as events, and writes a
 * command for each. The data lcores so need only one way to serialize a key. */
#include "app/data/persist/aof/aof_commands.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "app/data/persist/rdb/rdb_keys.h"
#include "app/db/store/allocator.h"
#include "app/db/store/buffer.h"
#include "app/db/store/entry.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/rdb/dump.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/short_strings.h"
#include "proto/resp/double.h"
#include "proto/resp/writer.h"

#define ITEMS_MAX    64u /* of one command; Redis: AOF_REWRITE_ITEMS_PER_CMD */
#define OUTPUT_SIZE  ((size_t)64 << 10)
#define SCRATCH_SIZE 4096u
#define HEAD_SIZE    ((size_t)128 << 10) /* a head ends with the item that reaches this */
#define COUNT_AT     2u                  /* in a head's payload, after the type and RDB_LEN_32 */
/* Stands for RDB_KEYS_FORMAT_AUX. An annotation would be an error for redis-cli --pipe. */
#define FROM_REDIS "*2\r\n$4\r\nECHO\r\n$22\r\n" RDB_KEYS_FORMAT_AUX " redis\r\n"

/* How a collection's items become commands. */
struct form {
	const char *command; /* NULL: the type has no such form */
	unsigned words;      /* of each item */
};

struct aof_commands {
	struct resp_writer w; /* first, for flush(); its window is output */
	struct allocator *allocator;
	aof_commands_output write;
	void *owner;
	int error; /* the first failure; nothing is written after it */
	struct rdb_reader reader;
	struct buffer key, room;
	struct buffer held; /* a name whose score or expiry follows, or the payload for RESTORE */
	bool restores;      /* the current key's bytes are collected in held */
	bool prefers_restore;
	struct { /* the first items of a collection, while restores is set and form has a command */
		uint32_t items;
		size_t len;         /* of held, up to the end of the last of them */
		bool has_name;      /* the first word of the next item has been read */
		struct buffer name; /* that word, if it is the field of a hash */
	} head;
	struct form form;
	uint64_t words_left, command_words_left; /* of the key, and of its current command */
	int64_t expire_ms;
	int64_t least_ms, field_ms; /* Redis's hash: the first expiry, and the current field's */
	struct rdb_strings strings;
	uint8_t output[OUTPUT_SIZE], scratch[SCRATCH_SIZE];
};

/* clang-format off */
static const struct form forms[RDB_TYPE_COUNT] = {
	[RDB_TYPE_STRING]         = {"SET",   1},
	[RDB_TYPE_LIST]           = {"RPUSH", 1},
	[RDB_TYPE_SET]            = {"SADD",  1},
	[RDB_TYPE_ZSET]           = {"ZADD",  2},
	[RDB_TYPE_HASH]           = {"HMSET", 2},
	[RDB_TYPE_HASH_TTL]       = {"HSET",  2},
	[RDB_TYPE_HASH_TTL_REDIS] = {"HSET",  2},
};
/* clang-format on */

/* ---- memory ---- */

static void
append(struct aof_commands *c, struct buffer *b, struct span bytes)
{
	if (!buffer_append(b, c->allocator, bytes))
		c->error = -ENOMEM;
}

static struct span
bytes_of(const struct buffer *b)
{
	return (struct span){b->at, b->len};
}

/* ---- output ---- */

static bool
flush(struct resp_writer *w, size_t)
{
	struct aof_commands *c = (struct aof_commands *)w;
	struct span bytes = {c->output, (size_t)(w->at - c->output)};
	if (c->error == 0)
		c->error = c->write(c->owner, bytes);
	w->at = c->output;
	return true;
}

void
aof_commands_flush(struct aof_commands *c)
{
	flush(&c->w, 0);
}

/* Writes the header and the name of a command with so many arguments. */
static void
put_command(struct aof_commands *c, const char *name, uint64_t arguments)
{
	resp_array(&c->w, 1 + arguments);
	resp_bulk(&c->w, span_of(name));
}

/* Writes a word of an item, and begins the key's next command if the last one is full. */
static void
put_item_word(struct aof_commands *c, struct span word)
{
	if (c->command_words_left == 0) {
		uint64_t most = (uint64_t)ITEMS_MAX * c->form.words;
		c->command_words_left = c->words_left < most ? c->words_left : most;
		put_command(c, c->form.command, 1 + c->command_words_left);
		resp_bulk(&c->w, bytes_of(&c->key));
	}
	resp_bulk(&c->w, word);
	c->command_words_left--;
	c->words_left--;
}

/* ---- events ---- */

static bool
has_times(uint8_t type)
{
	return type == RDB_TYPE_HASH_TTL || type == RDB_TYPE_HASH_TTL_REDIS;
}

static void
begin_key(struct aof_commands *c, const struct rdb_item *item)
{
	c->key.len = c->held.len = 0;
	append(c, &c->key, item->key);
	c->expire_ms = item->expire_ms;
	c->form = forms[item->type];
	c->words_left = 1; /* a collection's count follows */
	c->restores =
		c->form.command == NULL ||
		(c->prefers_restore && item->type != RDB_TYPE_STRING && !has_times(item->type));
	if (c->restores)
		append(c, &c->held, (struct span){&item->type, 1});
}

static void
put_restore(struct aof_commands *c)
{
	uint8_t footer[RDB_DUMP_FOOTER_SIZE];
	rdb_footer(footer, rdb_dump_version(c->held.at[0]), crc64(0, c->held.at, c->held.len));
	append(c, &c->held, (struct span){footer, sizeof(footer)});
	put_command(c, "RESTORE", 3);
	resp_bulk(&c->w, bytes_of(&c->key));
	resp_bulk_integer(&c->w, 0);
	resp_bulk(&c->w, bytes_of(&c->held));
}

static bool
collects_head(const struct aof_commands *c)
{
	return c->restores && c->form.command != NULL;
}

/* Restores the whole items that have been collected. What follows becomes commands. */
static void
end_head(struct aof_commands *c)
{
	c->restores = false;
	c->held.len = c->head.len;
	c->words_left -= (uint64_t)c->head.items * c->form.words;
	store_be32(c->held.at + COUNT_AT, c->head.items);
	if (c->head.items > 0)
		put_restore(c);
	if (c->head.has_name)
		put_item_word(c, bytes_of(&c->head.name));
}

static void
take_head_part(struct aof_commands *c, enum rdb_event event, const struct rdb_item *item)
{
	static const uint8_t blank[1 + sizeof(uint32_t)] = {RDB_LEN_32};
	if (event == RDB_COUNT) {
		c->words_left = item->number * c->form.words;
		c->held.len = 1;
		append(c, &c->held, (struct span){blank, sizeof(blank)});
		c->head.items = 0;
	} else if (c->form.words == 2 && !c->head.has_name) {
		c->head.has_name = true;
		c->head.name.len = 0;
		if (item->type == RDB_TYPE_HASH)
			append(c, &c->head.name, item->bytes);
		return;
	} else {
		c->head.items++;
	}
	c->head.has_name = false;
	c->head.len = c->held.len;
	if (c->held.len >= HEAD_SIZE)
		end_head(c);
}

/* Adds short items to the head without an event for each, as far as they stay within its size. */
static void
take_head_items(struct aof_commands *c, struct span *bytes)
{
	while (collects_head(c) && c->held.len < HEAD_SIZE) {
		size_t room = HEAD_SIZE - c->held.len;
		struct span in = {bytes->at, bytes->len < room ? bytes->len : room};
		rdb_read_strings(&c->reader, &in, SCRATCH_SIZE, &c->strings);
		if (c->strings.count == 0)
			return;
		size_t len = (size_t)(in.at - bytes->at);
		append(c, &c->held, (struct span){bytes->at, len});
		*bytes = (struct span){in.at, bytes->len - len};
		c->head.items += c->strings.count / c->form.words;
		c->head.len = c->held.len;
	}
}

static void
end_key(struct aof_commands *c)
{
	if (collects_head(c))
		end_head(c);
	else if (c->restores)
		put_restore(c);
	c->restores = false;
	if (c->expire_ms == RDB_NO_EXPIRE)
		return;
	put_command(c, "PEXPIREAT", 2);
	resp_bulk(&c->w, bytes_of(&c->key));
	resp_bulk_integer(&c->w, c->expire_ms);
}

static void
put_field_time(struct aof_commands *c, int64_t at_ms)
{
	if (at_ms == RDB_NO_EXPIRE)
		return;
	put_command(c, "HPEXPIREAT", 5);
	resp_bulk(&c->w, bytes_of(&c->key));
	resp_bulk_integer(&c->w, at_ms);
	resp_bulk(&c->w, SPAN("FIELDS"));
	resp_bulk_integer(&c->w, 1);
	resp_bulk(&c->w, bytes_of(&c->held));
}

/* Takes a part of a hash with field TTLs. Each field gets its own commands. Valkey's format has the
 * expiry after the value, and Redis's before the field. */
static void
take_timed_part(struct aof_commands *c, enum rdb_event event, const struct rdb_item *item)
{
	bool is_redis = item->type == RDB_TYPE_HASH_TTL_REDIS;
	if (event == RDB_TIME && is_redis) {
		c->least_ms = item->time_ms;
	} else if (event == RDB_TIME) {
		put_field_time(c, item->time_ms);
	} else if (event == RDB_NUMBER) {
		c->field_ms =
			item->number == 0 ? RDB_NO_EXPIRE : c->least_ms + (int64_t)item->number - 1;
	} else if (event == RDB_STRING && c->command_words_left == 0) {
		c->held.len = 0;
		append(c, &c->held, item->bytes);
		c->words_left = c->form.words;
		put_item_word(c, item->bytes);
	} else if (event == RDB_STRING) {
		put_item_word(c, item->bytes);
		put_field_time(c, is_redis ? c->field_ms : RDB_NO_EXPIRE);
	}
}

static void
take_part(struct aof_commands *c, enum rdb_event event, const struct rdb_item *item)
{
	char score[DOUBLE_TEXT_MAX];
	if (has_times(item->type)) {
		take_timed_part(c, event, item);
	} else if (event == RDB_COUNT) {
		c->words_left = item->number * c->form.words;
	} else if (event == RDB_SCORE) {
		put_item_word(c,
			      (struct span){(uint8_t *)score, double_format(item->score, score)});
		put_item_word(c, bytes_of(&c->held));
	} else if (item->type == RDB_TYPE_ZSET) {
		c->held.len = 0;
		append(c, &c->held, item->bytes);
	} else {
		put_item_word(c, item->bytes);
	}
}

static void
take(struct aof_commands *c, enum rdb_event event)
{
	const struct rdb_item *item = &c->reader.item;
	bool in_head = collects_head(c);
	if (event == RDB_ROOM) {
		if (in_head && item->number > HEAD_SIZE)
			end_head(c);
		if (buffer_reserve(&c->room, c->allocator, item->number + 1)) /* never NULL */
			rdb_reader_room(&c->reader, c->room.at);
		else
			c->error = -ENOMEM;
	} else if (event == RDB_SELECT) {
		put_command(c, "SELECT", 1);
		resp_bulk_integer(&c->w, (int64_t)item->number);
	} else if (event == RDB_FUNCTION) {
		put_command(c, "FUNCTION", 2);
		resp_bulk(&c->w, SPAN("LOAD"));
		resp_bulk(&c->w, item->bytes);
	} else if (event == RDB_AUX && span_equal(item->key, SPAN("cluster-asm-task"))) {
		put_command(c, "CLUSTER", 4);
		resp_bulk(&c->w, SPAN("SYNCSLOTS"));
		resp_bulk(&c->w, SPAN("CONF"));
		resp_bulk(&c->w, SPAN("ASM-TASK"));
		resp_bulk(&c->w, item->bytes);
	} else if (event == RDB_AUX && span_equal(item->key, SPAN(RDB_KEYS_FORMAT_AUX))) {
		resp_raw(&c->w, SPAN(FROM_REDIS));
	} else if (event == RDB_KEY) {
		begin_key(c, item);
	} else if (event == RDB_VALUE_END) {
		end_key(c);
	} else if (event == RDB_FILE_END) {
		aof_commands_flush(c);
	} else if (event > RDB_FILE_END) {
		c->error = -EINVAL;
	} else if (event > RDB_KEY && in_head) {
		take_head_part(c, event, item);
	} else if (event > RDB_KEY && !c->restores) {
		take_part(c, event, item);
	}
}

/* ---- the interface ---- */

struct aof_commands *
aof_commands_create(struct allocator *allocator, aof_commands_output output, void *owner,
		    uint64_t stamp_s)
{
	const struct rdb_limits limits = {.string_max = STRING_LEN_MAX,
					  .count_max = UINT32_MAX,
					  .size = UINT64_MAX,
					  .unsummed = true};
	struct aof_commands *c = allocator->alloc(allocator, sizeof(*c));
	if (c == NULL)
		return NULL;
	static const struct resp_sink sink = {flush, NULL};
	memset(c, 0, sizeof(*c));
	c->w = (struct resp_writer){.at = c->output, .end = c->output + OUTPUT_SIZE, .sink = &sink};
	c->allocator = allocator;
	c->write = output;
	c->owner = owner;
	rdb_reader_init(&c->reader, &limits, c->scratch, sizeof(c->scratch));
	if (stamp_s != 0)
		c->w.at += snprintf((char *)c->output, OUTPUT_SIZE, "#TS:%lu\r\n", stamp_s);
	return c;
}

void
aof_commands_prefer_restore(struct aof_commands *c)
{
	c->prefers_restore = true;
}

int
aof_commands_convert(struct aof_commands *c, struct span bytes)
{
	enum rdb_event event = RDB_VERSION;
	while (c->error == 0 && event != RDB_MORE && event != RDB_FILE_END) {
		const uint8_t *from = bytes.at;
		event = rdb_read(&c->reader, &bytes);
		if (c->restores)
			append(c, &c->held, (struct span){from, (size_t)(bytes.at - from)});
		if (c->error == 0)
			take(c, event);
		take_head_items(c, &bytes);
	}
	return c->error;
}

bool
aof_commands_are_from_redis(struct span base)
{
	const uint8_t *end = span_begins(base, SPAN("#")) ? memchr(base.at, '\n', base.len) : NULL;
	size_t stamp = end != NULL ? (size_t)(end - base.at) + 1 : 0;
	return span_begins((struct span){base.at + stamp, base.len - stamp}, SPAN(FROM_REDIS));
}

void
aof_commands_free(struct aof_commands *c)
{
	if (c == NULL)
		return;
	struct allocator *a = c->allocator;
	buffer_free(&c->key, a);
	buffer_free(&c->room, a);
	buffer_free(&c->held, a);
	buffer_free(&c->head.name, a);
	a->release(a, c, sizeof(*c));
}
