/* proto/rdb/writer.c - put() writes all bytes: into the window, or, from the first one that does
 * not fit, to the list of pending spans.
 *
 * The checksum is taken window by window, when the caller takes the bytes, so it runs over long
 * pieces. Rejected: asking a sink for more room in the middle of an item, as resp/writer.h does: a
 * snapshot must be able to stop when a replica's window is closed.
 */
#include "proto/rdb/writer.h"

#include <liblzf/lzf.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/copy.h"
#include "proto/base/crc64.h"
#include "proto/base/number.h"
#include "proto/rdb/lzf_pack.h"
#include "proto/rdb/packed.h"

#define PACK_SAVES_MIN  4u
#define KEY_PACK_MIN    64u /* shorter keys hardly ever shrink */
#define INTEGER_LEN_MAX 11u /* "-2147483648" */
#define LEN_14_MAX      0x3fffu
#define LEN_6_MAX       0x3fu

void
rdb_writer_init(struct rdb_writer *w, const struct rdb_writer_options *options)
{
	*w = (struct rdb_writer){.options = *options};
}

/* Copies as much of bytes as the window takes and returns how much. */
static size_t
copy(struct rdb_writer *w, struct span bytes)
{
	size_t take = (size_t)(w->end - w->at);
	if (take > bytes.len)
		take = bytes.len;
	if (take > 0)
		memcpy(w->at, bytes.at, take);
	w->at += take;
	return take;
}

/* Pending bytes are not copied: they are the caller's, or lie in w->small. */
static void
put_or_keep(struct rdb_writer *w, struct span bytes)
{
	w->total += bytes.len;
	if (w->options.counting || bytes.len == 0)
		return;
	if (w->pending_count == 0) {
		size_t took = copy(w, bytes);
		bytes.at += took;
		bytes.len -= took;
	}
	if (bytes.len == 0)
		return;
	struct span *last = w->pending_count > 0 ? &w->pending[w->pending_count - 1] : NULL;
	if (last != NULL && last->at + last->len == bytes.at) {
		last->len += bytes.len;
		return;
	}
	ASSERT(w->pending_count < RDB_PENDING_MAX);
	w->pending[w->pending_count++] = bytes;
}

/* A window has no room while bytes are pending. */
static inline bool
has_room(const struct rdb_writer *w, size_t len)
{
	return len < (size_t)(w->end - w->at);
}

static inline void
advance_to(struct rdb_writer *w, uint8_t *at)
{
	w->total += (size_t)(at - w->at);
	w->at = at;
}

static inline void
put(struct rdb_writer *w, struct span bytes)
{
	if (!has_room(w, bytes.len)) {
		put_or_keep(w, bytes);
		return;
	}
	copy_short(w->at, bytes.at, bytes.len);
	advance_to(w, w->at + bytes.len);
}

/* Writes a few bytes that the caller does not keep. */
static inline void
put_small(struct rdb_writer *w, const uint8_t *bytes, size_t len)
{
	if (has_room(w, len)) {
		advance_to(w, mempcpy(w->at, bytes, len));
		return;
	}
	if (w->options.counting) {
		w->total += len;
		return;
	}
	ASSERT(w->small_len + len <= RDB_SMALL_SIZE);
	uint8_t *at = w->small + w->small_len;
	memcpy(at, bytes, len);
	w->small_len += (uint8_t)len;
	put_or_keep(w, (struct span){at, len});
}

bool
rdb_writer_window(struct rdb_writer *w, uint8_t *at, size_t size)
{
	ASSERT(w->at == w->start && !w->options.counting);
	w->start = w->at = at;
	w->end = at + size;
	uint8_t done = 0;
	for (; done < w->pending_count; done++) {
		struct span *next = &w->pending[done];
		size_t took = copy(w, *next);
		next->at += took;
		next->len -= took;
		if (next->len > 0)
			break;
	}
	w->pending_count -= done;
	memmove(w->pending, w->pending + done, w->pending_count * sizeof(w->pending[0]));
	return w->pending_count == 0;
}

size_t
rdb_writer_take(struct rdb_writer *w)
{
	size_t len = (size_t)(w->at - w->start);
	if (!w->options.unsummed)
		w->crc = crc64(w->crc, w->start, len);
	w->start = w->at = w->end = NULL;
	return len;
}

static void
begin(struct rdb_writer *w)
{
	ASSERT(w->pending_count == 0);
	w->small_len = 0;
}

static bool
end(const struct rdb_writer *w)
{
	return w->pending_count == 0;
}

/* Returns how many bytes it wrote to at. */
static inline size_t
format_length(uint64_t len, uint8_t at[RDB_LEN_SIZE_MAX])
{
	if (len <= LEN_6_MAX) {
		at[0] = (uint8_t)(RDB_LEN_6 | len);
		return 1;
	}
	if (len <= LEN_14_MAX) {
		store_be16(at, (uint16_t)(RDB_LEN_14 << 8 | len));
		return 2;
	}
	if (len <= UINT32_MAX) {
		at[0] = RDB_LEN_32;
		store_be32(at + 1, (uint32_t)len);
		return 5;
	}
	at[0] = RDB_LEN_64;
	store_be64(at + 1, len);
	return RDB_LEN_SIZE_MAX;
}

static inline void
put_length(struct rdb_writer *w, uint64_t len)
{
	uint8_t at[RDB_LEN_SIZE_MAX];
	if (has_room(w, sizeof(at)))
		advance_to(w, w->at + format_length(len, w->at));
	else
		put_small(w, at, format_length(len, at));
}

static void
put_opcode(struct rdb_writer *w, enum rdb_opcode opcode)
{
	uint8_t byte = (uint8_t)opcode;
	put_small(w, &byte, 1);
}

/* Returns how many bytes it wrote to at, or 0 if the string is no 32-bit integer. */
static inline size_t
format_integer(struct span bytes, uint8_t at[RDB_LEN_SIZE_MAX])
{
	int64_t value;
	if (bytes.len > INTEGER_LEN_MAX || !may_be_integer(bytes) ||
	    !number_parse(bytes.at, bytes.len, &value) || value < INT32_MIN || value > INT32_MAX)
		return 0;
	store_le32(at + 1, (uint32_t)value);
	if (value >= INT8_MIN && value <= INT8_MAX) {
		at[0] = RDB_STRING_I8;
		return 2;
	}
	bool is_short = value >= INT16_MIN && value <= INT16_MAX;
	at[0] = is_short ? RDB_STRING_I16 : RDB_STRING_I32;
	return is_short ? 3 : 5;
}

static bool
put_integer(struct rdb_writer *w, struct span bytes)
{
	uint8_t at[RDB_LEN_SIZE_MAX];
	size_t size = format_integer(bytes, at);
	if (size > 0)
		put_small(w, at, size);
	return size > 0;
}

static bool
put_packed(struct rdb_writer *w, struct span bytes)
{
	uint8_t *scratch = w->options.scratch;
	size_t packed = (w->options.packs_fast ? lzf_pack : lzf_compress)(
		bytes.at, (unsigned)bytes.len, scratch, (unsigned)(bytes.len - PACK_SAVES_MIN));
	if (packed == 0)
		return false;
	put_small(w, &(uint8_t){RDB_STRING_LZF}, 1);
	put_length(w, packed);
	put_length(w, bytes.len);
	put(w, (struct span){scratch, packed});
	return true;
}

static void
put_packed_from(struct rdb_writer *w, struct span bytes, size_t pack_min)
{
	bool may_pack = bytes.len >= pack_min && bytes.len <= w->options.scratch_size;
	if (may_pack ? put_packed(w, bytes) : put_integer(w, bytes))
		return;
	put_length(w, bytes.len);
	put(w, bytes);
}

static void
put_string(struct rdb_writer *w, struct span bytes)
{
	put_packed_from(w, bytes, RDB_PACK_MIN);
}

static inline size_t
plain_len_max(const struct rdb_writer *w)
{
	return w->options.scratch_size > 0 ? RDB_PACK_MIN - 1 : LEN_6_MAX;
}

/* Returns true only if the string is written as a byte for its length, and its text. */
static inline bool
is_plain(struct span s, size_t len_max)
{
	return s.len <= len_max && !may_be_integer(s);
}

/* Writes a plain string if it and so many more bytes fit. Returns its end, or NULL. */
static inline uint8_t *
format_plain(uint8_t *at, const uint8_t *last, struct span s, size_t len_max, size_t more)
{
	if (!is_plain(s, len_max) || s.len + more >= (size_t)(last - at))
		return NULL;
	*at = (uint8_t)(RDB_LEN_6 | s.len);
	copy_short(at + 1, s.at, s.len);
	return at + 1 + s.len;
}

/* Writes strings as far as format_plain() takes them, and returns their number. */
static inline size_t
put_plain_strings(struct rdb_writer *w, const struct span *strings, size_t count)
{
	const size_t len_max = plain_len_max(w);
	uint8_t *at = w->at, *const last = w->end, *next;
	size_t i = 0;
	if (w->options.counting) {
		for (; i < count && is_plain(strings[i], len_max); i++)
			w->total += 1 + strings[i].len;
		return i;
	}
	for (; i < count && (next = format_plain(at, last, strings[i], len_max, 0)) != NULL; i++)
		at = next;
	advance_to(w, at);
	return i;
}

static inline uint64_t
score_bits(double score)
{
	uint64_t bits;
	memcpy(&bits, &score, sizeof(bits));
	return bits;
}

/* ---- items ---- */

bool
rdb_write_magic(struct rdb_writer *w, enum rdb_version version)
{
	uint8_t magic[RDB_MAGIC_SIZE];
	memcpy(magic, version == RDB_VERSION_VALKEY ? "VALKEY0" : "REDIS00", RDB_MAGIC_SIZE - 2);
	magic[RDB_MAGIC_SIZE - 2] = (uint8_t)('0' + version / 10);
	magic[RDB_MAGIC_SIZE - 1] = (uint8_t)('0' + version % 10);
	begin(w);
	put_small(w, magic, sizeof(magic));
	return end(w);
}

bool
rdb_write_aux(struct rdb_writer *w, struct span name, struct span value)
{
	begin(w);
	put_opcode(w, RDB_OP_AUX);
	put_length(w, name.len);
	put(w, name);
	put_string(w, value);
	return end(w);
}

bool
rdb_write_aux_number(struct rdb_writer *w, struct span name, int64_t value)
{
	char text[NUMBER_SIZE_MAX];
	size_t len = number_format(value, text);
	const uint8_t *at = (const uint8_t *)text;
	begin(w);
	put_opcode(w, RDB_OP_AUX);
	put_length(w, name.len);
	put(w, name);
	if (!put_integer(w, (struct span){at, len})) {
		put_length(w, len);
		put_small(w, at, len);
	}
	return end(w);
}

bool
rdb_write_function(struct rdb_writer *w, struct span code)
{
	begin(w);
	put_opcode(w, RDB_OP_FUNCTION);
	put_string(w, code);
	return end(w);
}

bool
rdb_write_select(struct rdb_writer *w, uint64_t db)
{
	begin(w);
	put_opcode(w, RDB_OP_SELECT);
	put_length(w, db);
	return end(w);
}

bool
rdb_write_resize(struct rdb_writer *w, uint64_t keys, uint64_t expires)
{
	begin(w);
	put_opcode(w, RDB_OP_RESIZE);
	put_length(w, keys);
	put_length(w, expires);
	return end(w);
}

bool
rdb_write_key(struct rdb_writer *w, const struct rdb_write_key *key)
{
	uint8_t time[sizeof(uint64_t)];
	DASSERT(key->type < RDB_OP_MIN);
	begin(w);
	if (key->expire_ms != RDB_NO_EXPIRE) {
		put_opcode(w, RDB_OP_EXPIRE_MS);
		store_le64(time, (uint64_t)key->expire_ms);
		put_small(w, time, sizeof(time));
	}
	if (key->idle_s != RDB_NO_IDLE) {
		put_opcode(w, RDB_OP_IDLE);
		put_length(w, key->idle_s);
	} else if (key->freq != RDB_NO_FREQ) {
		uint8_t freq = (uint8_t)key->freq;
		put_opcode(w, RDB_OP_FREQ);
		put_small(w, &freq, 1);
	}
	put_small(w, &key->type, 1);
	if (put_plain_strings(w, &key->key, 1) == 0)
		put_packed_from(w, key->key, KEY_PACK_MIN);
	return end(w);
}

size_t
rdb_writer_room(const struct rdb_writer *w)
{
	return w->options.counting ? SIZE_MAX : (size_t)(w->end - w->at);
}

void
rdb_write_strings(struct rdb_writer *w, const struct span *strings, size_t count)
{
	for (size_t i = 0; (i += put_plain_strings(w, strings + i, count - i)) < count; i++) {
		bool fits = rdb_write_string(w, strings[i]);
		ASSERT(fits);
	}
}

bool
rdb_write_string(struct rdb_writer *w, struct span bytes)
{
	begin(w);
	if (put_plain_strings(w, &bytes, 1) == 0)
		put_string(w, bytes);
	return end(w);
}

bool
rdb_write_number(struct rdb_writer *w, uint64_t number)
{
	begin(w);
	put_length(w, number);
	return end(w);
}

bool
rdb_write_score(struct rdb_writer *w, double score)
{
	uint8_t at[sizeof(score)];
	store_le64(at, score_bits(score));
	begin(w);
	put_small(w, at, sizeof(at));
	return end(w);
}

void
rdb_write_members(struct rdb_writer *w, const struct span *names, const double *scores,
		  size_t count)
{
	while (count-- > 0) {
		uint8_t *at =
			format_plain(w->at, w->end, names[count], plain_len_max(w), sizeof(double));
		if (at != NULL) {
			store_le64(at, score_bits(scores[count]));
			advance_to(w, at + sizeof(double));
		} else {
			bool fits = rdb_write_string(w, names[count]) &&
				    rdb_write_score(w, scores[count]);
			ASSERT(fits);
		}
	}
}

bool
rdb_write_time(struct rdb_writer *w, int64_t ms)
{
	uint8_t at[sizeof(ms)];
	store_le64(at, (uint64_t)ms);
	begin(w);
	put_small(w, at, sizeof(at));
	return end(w);
}

bool
rdb_write_id(struct rdb_writer *w, const uint8_t id[RDB_STREAM_ID_SIZE])
{
	begin(w);
	put_small(w, id, RDB_STREAM_ID_SIZE);
	return end(w);
}

bool
rdb_write_type(struct rdb_writer *w, uint8_t type)
{
	begin(w);
	put_small(w, &type, 1);
	return end(w);
}

size_t
rdb_footer(uint8_t *at, unsigned version, uint64_t crc)
{
	size_t len = version == RDB_OF_FILE ? 1 : sizeof(uint16_t);
	store_le16(at, version == RDB_OF_FILE ? RDB_OP_END : (uint16_t)version);
	store_le64(at + len, crc64(crc, at, len));
	return len + sizeof(crc);
}

bool
rdb_write_footer(struct rdb_writer *w, unsigned version)
{
	uint8_t at[RDB_FOOTER_MAX];
	uint64_t crc = crc64(w->crc, w->start, (size_t)(w->at - w->start));
	begin(w);
	put_small(w, at, rdb_footer(at, version, crc));
	return end(w);
}
