/* proto/rdb/skim.c - follows the programs of reader.c over bytes that are all there, so it needs no
 * state between two elements. */
#include "proto/rdb/skim.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/rdb/packed.h"

struct skim {
	const uint8_t *at, *end;
};

static inline bool
skip(struct skim *s, uint64_t size)
{
	if (size > (size_t)(s->end - s->at))
		return false;
	s->at += size;
	return true;
}

static inline bool
take_length(struct skim *s, uint64_t *length)
{
	const uint8_t *at = s->at;
	if (!skip(s, 1))
		return false;
	if (at[0] < RDB_LEN_14)
		*length = at[0];
	else if (at[0] < RDB_LEN_32 && skip(s, 1))
		*length = load_be16(at) & 0x3fffu;
	else if (at[0] == RDB_LEN_32 && skip(s, sizeof(uint32_t)))
		*length = load_be32(at + 1);
	else if (at[0] == RDB_LEN_64 && skip(s, sizeof(uint64_t)))
		*length = load_be64(at + 1);
	else
		return false;
	return true;
}

static inline bool
take_opcode(struct skim *s, struct rdb_item *item)
{
	const uint8_t *at = s->at;
	if (item->type == RDB_OP_IDLE)
		return take_length(s, &item->idle_s);
	if (item->type == RDB_OP_FREQ && skip(s, 1))
		item->freq = at[0];
	else if (item->type == RDB_OP_EXPIRE_MS && skip(s, sizeof(int64_t)))
		item->expire_ms = (int64_t)load_le64(at);
	else
		return false;
	return true;
}

/* Reads what comes before a key, and returns the program of its value, or NULL. */
static inline const char *
take_head(struct skim *s, enum rdb_dialect dialect, struct rdb_item *item)
{
	item->expire_ms = RDB_NO_EXPIRE;
	item->idle_s = RDB_NO_IDLE;
	item->freq = RDB_NO_FREQ;
	do {
		if (s->at == s->end)
			return NULL;
		item->type = *s->at++;
	} while (item->type >= RDB_OP_MIN && take_opcode(s, item));
	return rdb_value_program(item->type, dialect);
}

/* An integer's digits go to text. */
static inline bool
take_uncompressed(struct skim *s, char text[NUMBER_SIZE_MAX], struct span *out)
{
	const uint8_t *at = s->at;
	uint64_t len;
	if (take_length(s, &len)) {
		*out = (struct span){s->at, len};
		return skip(s, len);
	}
	if (at == s->end || at[0] < RDB_STRING_I8 || at[0] > RDB_STRING_I32)
		return false;
	size_t size = (size_t)1 << (at[0] - RDB_STRING_I8);
	if (!skip(s, size))
		return false;
	*out = (struct span){(uint8_t *)text, number_format(packed_integer(at + 1, size), text)};
	return true;
}

/* The start of the scratch memory is left to the digits of a key. */
static inline bool
take_value(struct skim *s, struct rdb_reader *r)
{
	uint64_t size, len;
	struct lzf z;
	if (s->at == s->end || s->at[0] != RDB_STRING_LZF)
		return take_uncompressed(s, r->token.text, &r->item.bytes);
	s->at++;
	if (!take_length(s, &size) || !take_length(s, &len) || len == 0 ||
	    len > r->scratch_size - NUMBER_SIZE_MAX || !skip(s, size))
		return false;
	r->item.bytes = (struct span){r->scratch + NUMBER_SIZE_MAX, len};
	lzf_begin(&z, r->scratch + NUMBER_SIZE_MAX, len);
	return lzf_feed(&z, s->at - size, size) && lzf_ended(&z);
}

bool
rdb_take_record(struct rdb_reader *r, struct span *in)
{
	struct skim s = {in->at, in->at + in->len};
	r->ended = true; /* so rdb_read() forgets the item */
	const char *program = take_head(&s, r->dialect, &r->item);
	if (program == NULL || program[0] != 'S' || program[1] != '.' ||
	    !take_uncompressed(&s, (char *)r->scratch, &r->item.key) || !take_value(&s, r) ||
	    r->item.key.len > r->limits.string_max || r->item.bytes.len > r->limits.string_max)
		return false;
	*in = (struct span){s.at, (size_t)(s.end - s.at)};
	return true;
}

struct span
rdb_records_in(const struct rdb_reader *r, struct span in)
{
	size_t len = in.len < r->token.left ? in.len : r->token.left;
	return (struct span){in.at, rdb_is_between_keys(r) ? len : 0};
}

bool
rdb_is_between_keys(const struct rdb_reader *r)
{
	const struct rdb_item *item = &r->item;
	return r->final == RDB_MORE && r->attribute == 0 && (r->step == NULL || *r->step == '\0') &&
	       (r->ended || (item->expire_ms == RDB_NO_EXPIRE && item->idle_s == RDB_NO_IDLE &&
			     item->freq == RDB_NO_FREQ));
}

void
rdb_reader_pass(struct rdb_reader *r, struct span records)
{
	ASSERT(rdb_is_between_keys(r) && records.len <= r->token.left);
	r->token.left -= records.len;
	if (!r->limits.unsummed && r->summed == NULL)
		r->crc = crc64(r->crc, records.at, records.len);
}
