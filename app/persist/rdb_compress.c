/* app/persist/rdb_compress.c - copies the input to an output buffer while it reads it as events. An
 * event that has a shorter form takes its bytes back from the buffer, and writes that form.
 *
 * A string that is longer than a block is compressed block by block. An LZF reference is relative
 * to its own position, so the results can be joined.
 */
#include "app/persist/rdb_compress.h"

#include <errno.h>
#include <liblzf/lzf.h>
#include <string.h>

#include "app/store/allocator.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/rdb/listpack.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/writer.h"
#include "proto/resp/double.h"

#define BLOCK      ((size_t)128 << 10)
#define BLOCK_ROOM (BLOCK + BLOCK / 8) /* with a header, or after LZF has made it longer */
#define SLICE      (BLOCK / 2)         /* of input that is read, or output that is written */
/* For a slice that has not been written, a key, a collection that may become a listpack, and the
 * bytes of one more event. */
#define OUTPUT_SIZE    (5 * BLOCK)
#define LIST_NODE_SIZE 8192u /* as with Redis's default, list-max-listpack-size -2 */
/* A longer string is not compressed, because its result might not have a 32-bit length. */
#define LONG_STRING_MAX (UINT32_MAX / 8 * 7)
#define NO_BLANK        0u

enum form {
	FORM_NONE,     /* between two keys */
	FORM_STRINGS,  /* each string of the value is compressed by itself */
	FORM_LISTPACK, /* likewise, but pack has the items too, and replaces them if all fit */
	FORM_NODES,    /* a list: pack has the items of its next node */
};

struct rdb_compress {
	struct rdb_compress_options of;
	struct allocator *allocator;
	int error; /* the first failure; nothing is written after it */
	struct rdb_reader reader;
	struct rdb_writer writer;
	uint64_t written;        /* bytes before those in output */
	size_t len;              /* of output */
	size_t event_at, key_at; /* where the current event and key begin in output */
	bool skips;              /* the reader skips a string that is longer than a block */
	enum form form;
	size_t pack_len;
	uint64_t pack_count;
	struct {
		uint64_t items_left, nodes;
		uint64_t blank; /* offset of the number of nodes, or NO_BLANK */
	} list;
	struct {
		uint64_t len, left; /* left is 0 unless a skipped string of a value is being read */
		uint64_t packed;    /* its bytes after compression */
		uint64_t blank;     /* offset of that number; NO_BLANK: it is not compressed */
		size_t block_len;
	} string;
	uint8_t output[OUTPUT_SIZE], scratch[BLOCK];
	uint8_t pack[BLOCK_ROOM], block[BLOCK_ROOM], packed[BLOCK_ROOM];
};

/* ---- output ---- */

int
rdb_compress_flush(struct rdb_compress *c)
{
	if (c->error == 0)
		c->error = c->of.write(c->of.owner, (struct span){c->output, c->len});
	c->written += c->len;
	c->len = 0;
	return c->error;
}

static void
put_bytes(struct rdb_compress *c, const void *bytes, size_t len)
{
	ASSERT(len <= OUTPUT_SIZE - c->len);
	memcpy(c->output + c->len, bytes, len);
	c->len += len;
}

/* Returns the writer for one item, whose result must be passed to end_item(). */
static struct rdb_writer *
begin_item(struct rdb_compress *c)
{
	bool empty = rdb_writer_window(&c->writer, c->output + c->len, OUTPUT_SIZE - c->len);
	ASSERT(empty);
	return &c->writer;
}

static void
end_item(struct rdb_compress *c, bool whole)
{
	ASSERT(whole);
	c->len += rdb_writer_take(&c->writer);
}

static void
put_number(struct rdb_compress *c, uint64_t number)
{
	end_item(c, rdb_write_number(begin_item(c), number));
}

static void
put_string(struct rdb_compress *c, struct span bytes)
{
	end_item(c, rdb_write_string(begin_item(c), bytes));
}

/* Writes the current key in place of all that has been written of its record. */
static void
put_key(struct rdb_compress *c, uint8_t type)
{
	const struct rdb_item *item = &c->reader.item;
	const struct rdb_write_key key = {.key = item->key,
					  .type = type,
					  .expire_ms = item->expire_ms,
					  .idle_s = item->idle_s,
					  .freq = item->freq};
	c->len = c->key_at;
	end_item(c, rdb_write_key(begin_item(c), &key));
}

/* Writes a length that is not known yet, and returns its offset for fill_in(). */
static uint64_t
put_blank(struct rdb_compress *c)
{
	static const uint8_t blank[1 + sizeof(uint32_t)] = {RDB_LEN_32};
	put_bytes(c, blank, sizeof(blank));
	return c->written + c->len - sizeof(uint32_t);
}

static void
fill_in(struct rdb_compress *c, uint64_t blank, uint64_t number)
{
	uint8_t bytes[sizeof(uint32_t)];
	if (blank == NO_BLANK || c->error != 0)
		return;
	store_be32(bytes, (uint32_t)number);
	if (blank >= c->written)
		memcpy(c->output + (blank - c->written), bytes, sizeof(bytes));
	else
		c->error = c->of.fill_in(c->of.owner, blank, (struct span){bytes, sizeof(bytes)});
}

/* ---- listpacks ---- */

static void
pack_clear(struct rdb_compress *c)
{
	c->pack_len = LISTPACK_HEAD_SIZE;
	c->pack_count = 0;
}

static bool
pack_has_room(const struct rdb_compress *c, struct span text, size_t size)
{
	return c->pack_len + listpack_put(NULL, text) < size;
}

static void
pack_add(struct rdb_compress *c, struct span text)
{
	c->pack_len += listpack_put(c->pack + c->pack_len, text);
	c->pack_count++;
}

static struct span
pack_seal(struct rdb_compress *c)
{
	listpack_seal(c->pack, c->pack_len + 1, c->pack_count);
	return (struct span){c->pack, c->pack_len + 1};
}

/* A snapshot has the highest score first, and a listpack the lowest. */
static struct span
reverse_pairs(struct rdb_compress *c, struct span pack)
{
	struct packed_entry entry;
	size_t at = pack.len - 1, end = at, len = LISTPACK_HEAD_SIZE;
	for (uint64_t i = 1; listpack_prev(pack, &at, &entry); i++) {
		if (i % 2 != 0)
			continue;
		memcpy(c->block + len, pack.at + at, end - at);
		len += end - at;
		end = at;
	}
	listpack_seal(c->block, pack.len, c->pack_count);
	return (struct span){c->block, pack.len};
}

static const struct rdb_listpack_limits *
limits_of(const struct rdb_compress *c)
{
	return c->reader.item.type == RDB_TYPE_HASH ? &c->of.hash : &c->of.zset;
}

static void
add_to_listpack(struct rdb_compress *c, struct span text)
{
	if (pack_has_room(c, text, BLOCK) && c->len - c->key_at < BLOCK)
		pack_add(c, text);
	else
		c->form = FORM_STRINGS;
}

static void
add_score(struct rdb_compress *c, double score)
{
	char text[DOUBLE_TEXT_MAX];
	add_to_listpack(c, (struct span){(uint8_t *)text, double_format(score, text)});
}

static void
put_listpack(struct rdb_compress *c)
{
	bool is_hash = c->reader.item.type == RDB_TYPE_HASH;
	struct span pack = pack_seal(c);
	put_key(c, is_hash ? RDB_TYPE_HASH_LISTPACK : RDB_TYPE_ZSET_LISTPACK);
	put_string(c, is_hash ? pack : reverse_pairs(c, pack));
}

/* ---- lists ---- */

static void
begin_node(struct rdb_compress *c, enum rdb_node kind)
{
	if (c->list.nodes == 0 && c->list.items_left == 0)
		put_number(c, 1);
	else if (c->list.nodes == 0)
		c->list.blank = put_blank(c);
	c->list.nodes++;
	put_number(c, kind);
}

static void
put_node(struct rdb_compress *c)
{
	if (c->pack_count == 0)
		return;
	begin_node(c, RDB_NODE_PACKED);
	put_string(c, pack_seal(c));
	pack_clear(c);
}

/* ---- strings that are longer than a block ---- */

static void
begin_long_string(struct rdb_compress *c, uint64_t len)
{
	c->len = c->event_at;
	if (c->form == FORM_LISTPACK)
		c->form = FORM_STRINGS;
	if (c->form == FORM_NODES) {
		put_node(c);
		c->list.items_left--;
		begin_node(c, RDB_NODE_PLAIN);
	}
	memset(&c->string, 0, sizeof(c->string));
	c->string.len = c->string.left = len;
}

/* The first block decides whether the string is compressed. */
static void
put_block(struct rdb_compress *c)
{
	size_t len = c->string.block_len, packed = 0;
	bool is_first = c->string.left + len == c->string.len;
	if (is_first || c->string.blank != NO_BLANK)
		packed = lzf_compress(c->block, (unsigned)len, c->packed, BLOCK_ROOM);
	if (is_first && packed < len - len / 16 && c->string.len <= LONG_STRING_MAX) {
		put_bytes(c, &(uint8_t){RDB_STRING_LZF}, 1);
		c->string.blank = put_blank(c);
	}
	if (is_first)
		put_number(c, c->string.len);
	if (c->string.blank != NO_BLANK)
		put_bytes(c, c->packed, packed);
	else
		put_bytes(c, c->block, len);
	c->string.packed += packed;
	c->string.block_len = 0;
	if (c->string.left == 0)
		fill_in(c, c->string.blank, c->string.packed);
}

static void
add_to_long_string(struct rdb_compress *c, struct span bytes)
{
	ASSERT(bytes.len <= c->string.left);
	while (bytes.len > 0) {
		size_t room = BLOCK - c->string.block_len, n = bytes.len < room ? bytes.len : room;
		memcpy(c->block + c->string.block_len, bytes.at, n);
		bytes = (struct span){bytes.at + n, bytes.len - n};
		c->string.block_len += n;
		c->string.left -= n;
		if (n == room || c->string.left == 0)
			put_block(c);
	}
}

/* ---- events ---- */

static void
take_key(struct rdb_compress *c)
{
	uint8_t type = c->reader.item.type;
	c->form = FORM_STRINGS;
	if (c->skips)
		return; /* its type may have been written already */
	if (type == RDB_TYPE_LIST)
		c->form = FORM_NODES;
	else if (type == RDB_TYPE_HASH || type == RDB_TYPE_ZSET)
		c->form = FORM_LISTPACK;
	c->key_at = c->event_at;
	put_key(c, type == RDB_TYPE_LIST ? RDB_TYPE_LIST_QUICKLIST_2 : type);
	pack_clear(c);
}

static void
take_count(struct rdb_compress *c, uint64_t count)
{
	if (c->form == FORM_LISTPACK && count > limits_of(c)->items)
		c->form = FORM_STRINGS;
	if (c->form != FORM_NODES)
		return;
	c->len = c->event_at;
	memset(&c->list, 0, sizeof(c->list));
	c->list.items_left = count;
}

static void
take_string(struct rdb_compress *c, struct span bytes)
{
	c->len = c->event_at;
	if (c->form == FORM_NODES) {
		if (!pack_has_room(c, bytes, LIST_NODE_SIZE))
			put_node(c);
		pack_add(c, bytes);
		c->list.items_left--;
		return;
	}
	put_string(c, bytes);
	if (c->form == FORM_LISTPACK && bytes.len > limits_of(c)->string_len)
		c->form = FORM_STRINGS;
	if (c->form == FORM_LISTPACK)
		add_to_listpack(c, bytes);
}

static void
end_value(struct rdb_compress *c)
{
	if (c->form == FORM_LISTPACK)
		put_listpack(c);
	if (c->form == FORM_NODES) {
		put_node(c);
		fill_in(c, c->list.blank, c->list.nodes);
	}
	c->form = FORM_NONE;
}

static void
take(struct rdb_compress *c, enum rdb_event event)
{
	const struct rdb_item *item = &c->reader.item;
	if (event == RDB_KEY)
		take_key(c);
	else if (event == RDB_COUNT)
		take_count(c, item->number);
	else if (event == RDB_STRING && !c->skips)
		take_string(c, item->bytes);
	else if (event == RDB_SCORE && c->form == FORM_LISTPACK)
		add_score(c, item->score);
	else if (event == RDB_VALUE_END)
		end_value(c);
	else if (event == RDB_ROOM && c->form != FORM_NONE)
		begin_long_string(c, item->number);
	else if (event >= RDB_FILE_END)
		c->error = -EINVAL;
	c->skips = event == RDB_ROOM;
	if (c->skips)
		rdb_reader_room(&c->reader, NULL);
}

/* ---- the interface ---- */

struct rdb_compress *
rdb_compress_create(struct allocator *allocator, const struct rdb_compress_options *options)
{
	const struct rdb_limits limits = {.string_max = UINT64_MAX,
					  .count_max = UINT64_MAX,
					  .size = UINT64_MAX,
					  .unsummed = true};
	struct rdb_compress *c = allocator->alloc(allocator, sizeof(*c));
	if (c == NULL)
		return NULL;
	memset(c, 0, offsetof(struct rdb_compress, output));
	c->of = *options;
	c->allocator = allocator;
	rdb_reader_init(&c->reader, &limits, c->scratch, sizeof(c->scratch));
	rdb_writer_init(&c->writer, &(struct rdb_writer_options){.unsummed = true,
								 .scratch = c->packed,
								 .scratch_size = BLOCK_ROOM});
	return c;
}

int
rdb_compress_add(struct rdb_compress *c, struct span bytes)
{
	enum rdb_event event = RDB_VERSION;
	while (c->error == 0 && (event != RDB_MORE || bytes.len > 0)) {
		struct span slice = {bytes.at, bytes.len < SLICE ? bytes.len : SLICE};
		event = rdb_read(&c->reader, &slice);
		struct span used = {bytes.at, (size_t)(slice.at - bytes.at)};
		bytes = (struct span){slice.at, bytes.len - used.len};
		if (c->string.left > 0)
			add_to_long_string(c, used);
		else
			put_bytes(c, used.at, used.len);
		if (event != RDB_MORE)
			take(c, event);
		else if (!c->skips)
			continue; /* the event may still take its bytes back */
		if (c->len >= SLICE && c->form != FORM_LISTPACK)
			rdb_compress_flush(c);
		c->event_at = c->len;
	}
	return c->error;
}

void
rdb_compress_free(struct rdb_compress *c)
{
	if (c != NULL)
		c->allocator->release(c->allocator, c, sizeof(*c));
}
