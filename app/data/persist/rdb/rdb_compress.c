/* app/data/persist/rdb/rdb_compress.c - copies the input to an output buffer while it reads it as
 * events. An event that has a shorter form takes its bytes back from the buffer, and writes that
 * form.
 *
 * A string that is longer than a block is compressed block by block. An LZF reference is relative
 * to its own position, so the results can be joined.
 */
#include "app/data/persist/rdb/rdb_compress.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/store/allocator.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/number.h"
#include "proto/rdb/listpack.h"
#include "proto/rdb/lzf_pack.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/short_strings.h"
#include "proto/rdb/skim.h"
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
#define LONG_STRING_MAX      (UINT32_MAX / 8 * 7)
#define SORTED_MAX           4096u /* items of an intset, or of a listpack with field TTLs */
#define NO_EXPIRY            INT64_MAX
#define LISTPACK_INTEGER_MAX 10u /* bytes of the longest */
#define LISTPACK_AROUND_MAX  10u /* bytes of an entry besides its text */
#define NO_BLANK             0u
/* The only length within a block that some releases of Redis and Valkey cannot read in a listpack
 * (listpack.c, format_back()). Such a string is kept out of listpacks. */
#define UNPORTABLE_LEN 16378u
/* After so many strings of a similar length that did not shrink, only one in so many is tried. The
 * number is prime, so that a regular pattern of values does not hide those that would. */
#define TRIES_IN_VAIN 31u

enum form {
	FORM_NONE,     /* between two keys */
	FORM_STRINGS,  /* each string of the value is compressed by itself */
	FORM_LISTPACK, /* strings are copied, and pack has them too; it replaces them if all fit */
	FORM_NODES,    /* a list: pack has the items of its next node */
};

/* A number of an intset; or a field's expiry, with the field's place in pack. */
struct sorted_item {
	int64_t number;
	uint32_t at, len;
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
	bool has_set_listpacks; /* the file's version has */
	bool fits_listpack;     /* the current set does so far */
	uint32_t sorted_count;
	int64_t least_ms; /* of a hash with field TTLs */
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
	uint32_t unshrunk[32]; /* strings in a row, by the number of bits of their length */
	uint8_t output[OUTPUT_SIZE], scratch[BLOCK];
	struct sorted_item sorted[SORTED_MAX];
	struct rdb_strings strings;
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
	uint32_t *unshrunk = &c->unshrunk[__builtin_clz((uint32_t)bytes.len | 1)];
	size_t before = c->len;
	if (bytes.len >= RDB_PACK_MIN && ++*unshrunk > TRIES_IN_VAIN &&
	    *unshrunk % TRIES_IN_VAIN != 0) {
		put_number(c, bytes.len);
		put_bytes(c, bytes.at, bytes.len);
		return;
	}
	end_item(c, rdb_write_string(begin_item(c), bytes));
	if (bytes.len >= RDB_PACK_MIN && c->len - before < bytes.len)
		*unshrunk = 0;
}

static bool
write_key(struct rdb_writer *w, const struct rdb_item *item, uint8_t type)
{
	const struct rdb_write_key key = {.key = item->key,
					  .type = type,
					  .expire_ms = item->expire_ms,
					  .idle_s = item->idle_s,
					  .freq = item->freq};
	return rdb_write_key(w, &key);
}

/* Writes the current key in place of all that has been written of its record. */
static void
put_key(struct rdb_compress *c, uint8_t type)
{
	c->len = c->key_at;
	end_item(c, write_key(begin_item(c), &c->reader.item, type));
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
	c->pack_count = c->sorted_count = 0;
}

static bool
pack_has_room(const struct rdb_compress *c, struct span text, size_t size)
{
	return c->pack_len + LISTPACK_AROUND_MAX + text.len < size ||
	       c->pack_len + listpack_put(NULL, text) < size;
}

static void
pack_add(struct rdb_compress *c, struct span text)
{
	c->pack_len += listpack_put_inline(c->pack + c->pack_len, text);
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

static uint64_t
sortable(uint64_t items)
{
	return items < SORTED_MAX ? items : SORTED_MAX;
}

/* A set is collected as long as it may become an intset or a listpack. */
static struct rdb_listpack_limits
limits_of(const struct rdb_compress *c)
{
	uint64_t numbers = sortable(c->of.intset_items), texts = c->of.set.items;
	switch (c->reader.item.type) {
	case RDB_TYPE_SET:
		return (struct rdb_listpack_limits){numbers > texts ? numbers : texts, BLOCK};
	case RDB_TYPE_HASH_TTL_REDIS:
		return (struct rdb_listpack_limits){sortable(c->of.hash.items),
						    c->of.hash.string_len};
	case RDB_TYPE_HASH:
		return c->of.hash;
	default:
		return c->of.zset;
	}
}

static void
add_to_listpack(struct rdb_compress *c, struct span text)
{
	if (text.len != UNPORTABLE_LEN && pack_has_room(c, text, BLOCK) &&
	    c->len - c->key_at < BLOCK)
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

static int
compare_items(const void *a, const void *b)
{
	const struct sorted_item *x = a, *y = b;
	return (x->number > y->number) - (x->number < y->number);
}

static void
sort_items(struct rdb_compress *c)
{
	uint32_t i = 1;
	while (i < c->sorted_count && c->sorted[i - 1].number <= c->sorted[i].number)
		i++;
	if (i < c->sorted_count)
		qsort(c->sorted, c->sorted_count, sizeof(c->sorted[0]), compare_items);
}

/* ---- sets ---- */

static void
note_member(struct rdb_compress *c, struct span text)
{
	int64_t number;
	if (c->sorted_count < sortable(c->of.intset_items) &&
	    number_parse(text.at, text.len, &number))
		c->sorted[c->sorted_count++].number = number;
	c->fits_listpack &= text.len <= c->of.set.string_len && c->pack_count <= c->of.set.items;
	if (c->sorted_count < c->pack_count && !c->fits_listpack)
		c->form = FORM_STRINGS;
}

static struct span
make_intset(struct rdb_compress *c)
{
	sort_items(c);
	int64_t least = c->sorted[0].number, most = c->sorted[c->sorted_count - 1].number;
	uint32_t width = least < INT32_MIN || most > INT32_MAX   ? sizeof(int64_t)
			 : least < INT16_MIN || most > INT16_MAX ? sizeof(int32_t)
								 : sizeof(int16_t);
	size_t len = 2 * sizeof(uint32_t);
	store_le32(c->block, width);
	store_le32(c->block + sizeof(uint32_t), c->sorted_count);
	for (uint32_t i = 0; i < c->sorted_count; i++, len += width)
		store_le64(c->block + len, (uint64_t)c->sorted[i].number);
	return (struct span){c->block, len};
}

/* ---- hashes with field TTLs, in Redis's format ---- */

/* The expiry comes before the field here, and after the value in a listpack. */
static void
begin_field(struct rdb_compress *c, uint64_t number)
{
	c->sorted[c->sorted_count++] = (struct sorted_item){
		.number = number == 0 ? NO_EXPIRY : c->least_ms + (int64_t)number - 1,
		.at = (uint32_t)c->pack_len};
}

/* Redis keeps the fields in the order of their expiry, and those without one last. */
static struct span
make_timed_listpack(struct rdb_compress *c)
{
	size_t len = LISTPACK_HEAD_SIZE;
	sort_items(c);
	for (const struct sorted_item *f = c->sorted; f < c->sorted + c->sorted_count; f++) {
		memcpy(c->block + len, c->pack + f->at, f->len);
		len += f->len;
		len += listpack_put_integer(c->block + len, f->number == NO_EXPIRY ? 0 : f->number);
	}
	listpack_seal(c->block, len + 1, c->pack_count + c->sorted_count);
	return (struct span){c->block, len + 1};
}

static void
note_field_part(struct rdb_compress *c)
{
	struct sorted_item *f = &c->sorted[c->sorted_count - 1];
	f->len = (uint32_t)c->pack_len - f->at;
	if (c->pack_len + (size_t)c->sorted_count * LISTPACK_INTEGER_MAX >= BLOCK)
		c->form = FORM_STRINGS;
}

/* ---- small collections ---- */

static void
put_packed(struct rdb_compress *c)
{
	uint8_t type = c->reader.item.type, least[sizeof(int64_t)];
	if (type == RDB_TYPE_HASH_TTL_REDIS) {
		put_key(c, RDB_TYPE_HASH_TTL_LISTPACK);
		store_le64(least, (uint64_t)c->least_ms);
		put_bytes(c, least, sizeof(least));
		put_string(c, make_timed_listpack(c));
	} else if (type == RDB_TYPE_ZSET) {
		put_key(c, RDB_TYPE_ZSET_LISTPACK);
		put_string(c, reverse_pairs(c, pack_seal(c)));
	} else if (type == RDB_TYPE_SET && c->sorted_count == c->pack_count) {
		put_key(c, RDB_TYPE_SET_INTSET);
		put_string(c, make_intset(c));
	} else {
		put_key(c, type == RDB_TYPE_SET ? RDB_TYPE_SET_LISTPACK : RDB_TYPE_HASH_LISTPACK);
		put_string(c, pack_seal(c));
	}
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

/* The item's string must follow. */
static void
begin_plain_node(struct rdb_compress *c)
{
	put_node(c);
	c->list.items_left--;
	begin_node(c, RDB_NODE_PLAIN);
}

static void
add_to_node(struct rdb_compress *c, struct span bytes)
{
	if (bytes.len == UNPORTABLE_LEN) {
		begin_plain_node(c);
		put_string(c, bytes);
		return;
	}
	if (!pack_has_room(c, bytes, LIST_NODE_SIZE))
		put_node(c);
	pack_add(c, bytes);
	c->list.items_left--;
}

/* ---- strings that are longer than a block ---- */

static void
begin_long_string(struct rdb_compress *c, uint64_t len)
{
	c->len = c->event_at;
	if (c->form == FORM_LISTPACK)
		c->form = FORM_STRINGS;
	if (c->form == FORM_NODES)
		begin_plain_node(c);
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
		packed = lzf_pack(c->block, (unsigned)len, c->packed, BLOCK_ROOM);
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
take_version(struct rdb_compress *c, uint64_t version)
{
	c->has_set_listpacks = c->of.raises_version || version >= RDB_VERSION_SET_LISTPACKS;
	if (!c->of.raises_version || version >= RDB_VERSION_SET_LISTPACKS)
		return;
	c->len = c->event_at;
	end_item(c, rdb_write_magic(begin_item(c), RDB_VERSION_SET_LISTPACKS));
}

static void
take_key(struct rdb_compress *c)
{
	uint8_t type = c->reader.item.type;
	c->form = FORM_STRINGS;
	if (c->skips)
		return; /* its type may have been written already */
	if (type == RDB_TYPE_LIST)
		c->form = FORM_NODES;
	else if (type == RDB_TYPE_HASH || type == RDB_TYPE_ZSET || type == RDB_TYPE_SET ||
		 type == RDB_TYPE_HASH_TTL_REDIS)
		c->form = FORM_LISTPACK;
	c->fits_listpack = c->has_set_listpacks;
	c->key_at = c->event_at;
	put_key(c, type == RDB_TYPE_LIST ? RDB_TYPE_LIST_QUICKLIST_2 : type);
	pack_clear(c);
}

static void
take_count(struct rdb_compress *c, uint64_t count)
{
	if (c->form == FORM_LISTPACK && count > limits_of(c).items)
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
	if (c->form == FORM_NODES) {
		c->len = c->event_at;
		add_to_node(c, bytes);
		return;
	}
	if (c->form == FORM_LISTPACK && bytes.len > limits_of(c).string_len)
		c->form = FORM_STRINGS;
	if (c->form == FORM_LISTPACK)
		add_to_listpack(c, bytes);
	if (c->form == FORM_LISTPACK && c->reader.item.type == RDB_TYPE_SET)
		note_member(c, bytes);
	if (c->form == FORM_LISTPACK && c->reader.item.type == RDB_TYPE_HASH_TTL_REDIS)
		note_field_part(c);
	/* The output has the string as it came. A listpack will most likely replace it. */
	if (c->form != FORM_LISTPACK && bytes.len >= RDB_PACK_MIN) {
		c->len = c->event_at;
		put_string(c, bytes);
	}
}

/* Takes the next strings of a value together, as far as none of them is compressed by itself. */
static void
take_strings(struct rdb_compress *c, struct span *bytes)
{
	const struct rdb_strings *s = &c->strings;
	uint8_t type = c->reader.item.type;
	size_t len_max = RDB_PACK_MIN - 1;
	struct span slice = {bytes->at, bytes->len < SLICE / 2 ? bytes->len : SLICE / 2};
	if (c->form == FORM_NODES)
		len_max = SLICE;
	else if (c->form == FORM_LISTPACK && type != RDB_TYPE_SET)
		len_max = limits_of(c).string_len;
	rdb_read_strings(&c->reader, &slice, len_max, &c->strings);
	if (s->count == 0)
		return;
	size_t used = (size_t)(slice.at - bytes->at);
	if (c->form != FORM_NODES)
		put_bytes(c, bytes->at, used);
	*bytes = (struct span){slice.at, bytes->len - used};
	for (uint32_t i = 0; i < s->count && c->form == FORM_NODES; i++)
		add_to_node(c, s->at[i]);
	for (uint32_t i = 0; i < s->count && c->form == FORM_LISTPACK; i++) {
		if (type == RDB_TYPE_ZSET && i % 2 == 1)
			add_score(c, rdb_score_of(s->at[i]));
		else
			add_to_listpack(c, s->at[i]);
		if (c->form == FORM_LISTPACK && type == RDB_TYPE_SET)
			note_member(c, s->at[i]);
	}
}

static void
end_value(struct rdb_compress *c)
{
	if (c->form == FORM_LISTPACK)
		put_packed(c);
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
	if (event == RDB_VERSION)
		take_version(c, item->number);
	else if (event == RDB_KEY)
		take_key(c);
	else if (event == RDB_TIME && c->form == FORM_LISTPACK)
		c->least_ms = item->time_ms;
	else if (event == RDB_NUMBER && c->form == FORM_LISTPACK)
		begin_field(c, item->number);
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

/* Takes the next records without events, as far as the value of each is one string. Returns false
 * if there is none. */
static bool
take_records(struct rdb_compress *c, struct span *bytes)
{
	const struct rdb_item *item = &c->reader.item;
	struct span rest = rdb_records_in(&c->reader, *bytes);
	rest.len = rest.len < SLICE ? rest.len : SLICE;
	if (rest.len == 0)
		return false;
	while (rdb_take_record(&c->reader, &rest)) {
		end_item(c, write_key(begin_item(c), item, item->type));
		put_string(c, item->bytes);
	}
	struct span used = {bytes->at, (size_t)(rest.at - bytes->at)};
	rdb_reader_pass(&c->reader, used);
	*bytes = (struct span){rest.at, bytes->len - used.len};
	return used.len > 0;
}

static void
end_event(struct rdb_compress *c)
{
	if (c->len >= SLICE && c->form != FORM_LISTPACK)
		rdb_compress_flush(c);
	c->event_at = c->len;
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
								 .scratch_size = BLOCK_ROOM,
								 .packs_fast = true});
	return c;
}

int
rdb_compress_add(struct rdb_compress *c, struct span bytes)
{
	enum rdb_event event = RDB_VERSION;
	while (c->error == 0 && (event != RDB_MORE || bytes.len > 0)) {
		while (take_records(c, &bytes))
			end_event(c);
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
		if (event == RDB_COUNT || event == RDB_STRING || event == RDB_SCORE)
			take_strings(c, &bytes);
		end_event(c);
	}
	return c->error;
}

void
rdb_compress_free(struct rdb_compress *c)
{
	if (c != NULL)
		c->allocator->release(c->allocator, c, sizeof(*c));
}
