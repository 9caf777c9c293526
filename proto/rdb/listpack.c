/* proto/rdb/listpack.c - one decoder for checking and for reading: entry() checks every bound, and
 * listpack_next() asserts that it found nothing wrong. Writing chooses the shortest form, as stock
 * nodes do. */
#include "proto/rdb/listpack.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/rdb/short_strings.h"

#define COUNT_AT       4u
#define COUNT_UNKNOWN  UINT16_MAX
#define LEN_12_MAX     0xfffu
#define END            0xffu
#define BACK_SIZE_MAX  5u
#define BACK_BITS      7u
#define BACK_MORE      0x80u
#define PADDED_MIN     16383u /* the least size whose back length is padded */
#define FORM_STRING_32 0xf0u
#define FORM_I16       0xf1u
#define FORM_I24       0xf2u
#define FORM_I32       0xf3u
#define FORM_I64       0xf4u

/* Returns the size of what precedes the string or integer, or 0 for an invalid form. */
static size_t
head_size(uint8_t form)
{
	if (form < 0xc0)
		return 1;
	if (form < 0xf0)
		return 2;
	if (form == FORM_STRING_32)
		return 5;
	return form <= FORM_I64 ? 1 : 0;
}

static void
set_integer(struct packed_entry *out, int64_t value)
{
	*out = (struct packed_entry){.integer = value, .is_integer = true};
}

static size_t
integer_size(uint8_t form)
{
	switch (form) {
	case FORM_I16:
		return 2;
	case FORM_I24:
		return 3;
	case FORM_I32:
		return 4;
	default:
		return 8;
	}
}

/* Decodes form and data of the entry at at. Returns their size; 0: malformed, or longer than
 * left. */
static ALWAYS_INLINE size_t
entry(const uint8_t *at, size_t left, struct packed_entry *out)
{
	if (left > 0 && (at[0] & 0xc0) == 0x80) { /* the most frequent form: a short string */
		*out = (struct packed_entry){.bytes = {at + 1, at[0] & LISTPACK_SHORT_MAX}};
		return out->bytes.len < left ? 1 + out->bytes.len : 0;
	}
	size_t head = left > 0 ? head_size(at[0]) : 0;
	if (head == 0 || head > left)
		return 0;
	uint8_t form = at[0];
	uint64_t len;
	if (form < 0x80) {
		set_integer(out, form);
		return head;
	}
	if (form >= 0xc0 && form < 0xe0) {
		int64_t value = (form & 0x1f) << 8 | at[1];
		set_integer(out, value < 1 << 12 ? value : value - (1 << 13));
		return head;
	}
	if (form > FORM_STRING_32) {
		len = integer_size(form);
		if (len > left - head)
			return 0;
		set_integer(out, packed_integer(at + head, len));
		return head + len;
	}
	len = form == FORM_STRING_32 ? load_le32(at + 1) : (form & 0xfu) << 8 | at[1];
	if (len > left - head)
		return 0;
	*out = (struct packed_entry){.bytes = {at + head, len}};
	return head + len;
}

/* Writes the size of an entry as it stands behind that entry, for readers that walk backwards: 7
 * bits a byte, most significant first, all but the first byte marked.
 *
 * If padded, the greatest number of each length from two bytes on gets a leading zero, as the
 * format demands (lpEncodeBacklen()). Pollis up to 0.5.0 and a few releases of Redis and Valkey
 * left that zero out, so both forms are read. */
static inline size_t
format_back(size_t size, bool padded, uint8_t at[BACK_SIZE_MAX])
{
	size_t len = 1;
	if (size < BACK_MORE) {
		at[0] = (uint8_t)size;
		return len;
	}
	while (len < BACK_SIZE_MAX && (size + (padded && len > 1)) >> (BACK_BITS * len) > 0)
		len++;
	for (size_t i = 0; i < len; i++) {
		uint8_t bits = size >> (BACK_BITS * (len - 1 - i)) & (BACK_MORE - 1);
		at[i] = i == 0 ? bits : bits | BACK_MORE;
	}
	return len;
}

/* Checks the entry at *at with its back length, and moves *at behind them. */
static ALWAYS_INLINE enum packed_status
check_entry(const uint8_t **at, const uint8_t *end, struct packed_entry *out)
{
	uint8_t back[BACK_SIZE_MAX];
	size_t left = (size_t)(end - *at), size = entry(*at, left, out), back_size = 1;
	if (size == 0)
		return PACKED_BAD_ENTRY;
	if (size < BACK_MORE) {
		if (size == left || (*at)[size] != size)
			return PACKED_BAD_BACK;
	} else {
		back_size = format_back(size, (*at)[size] == 0, back);
		if (back_size > left - size || memcmp(*at + size, back, back_size) != 0)
			return PACKED_BAD_BACK;
	}
	*at += size + back_size;
	return PACKED_OK;
}

enum packed_status
listpack_check(struct span blob, uint32_t *count)
{
	if (blob.len < LISTPACK_HEAD_SIZE + 1 || load_le32(blob.at) != blob.len)
		return PACKED_BAD_SIZE;
	const uint8_t *at = blob.at + LISTPACK_HEAD_SIZE, *end = blob.at + blob.len - 1;
	uint32_t seen = 0;
	for (; at < end && *at != END; seen++) {
		struct packed_entry e;
		enum packed_status status = check_entry(&at, end, &e);
		if (status != PACKED_OK)
			return status;
	}
	*count = seen;
	if (at != end || *end != END)
		return PACKED_BAD_END;
	uint16_t announced = listpack_announced(blob);
	return announced == COUNT_UNKNOWN || announced == seen ? PACKED_OK : PACKED_BAD_COUNT;
}

bool
listpack_is_framed(struct span blob)
{
	return blob.len > LISTPACK_HEAD_SIZE && load_le32(blob.at) == blob.len &&
	       blob.at[blob.len - 1] == END;
}

const uint8_t *
listpack_check_entry(const uint8_t *at, const uint8_t *end, struct packed_entry *out)
{
	return check_entry(&at, end, out) == PACKED_OK ? at : NULL;
}

bool
listpack_read_all(struct span blob, struct rdb_strings *out)
{
	if (!listpack_is_framed(blob) || listpack_announced(blob) > RDB_STRINGS_MAX)
		return false;
	const uint8_t *at = blob.at + LISTPACK_HEAD_SIZE, *end = blob.at + blob.len - 1;
	const uint32_t count = out->count = listpack_announced(blob);
	for (uint32_t i = 0; i < count; i++)
		if (!listpack_take(&at, end, out->numbers[i], &out->at[i]))
			return false;
	return at == end;
}

bool
listpack_next(struct span blob, size_t *at, struct packed_entry *out)
{
	uint8_t back[BACK_SIZE_MAX];
	if (*at == 0)
		*at = LISTPACK_HEAD_SIZE;
	uint8_t form = blob.at[*at];
	if (form < 0x80) { /* the two commonest forms, whose back length has one byte */
		set_integer(out, form);
		*at += 2;
	} else if (form < 0xc0) {
		*out = (struct packed_entry){
			.bytes = {blob.at + *at + 1, form & LISTPACK_SHORT_MAX}};
		*at += out->bytes.len + 2;
	} else if (form == END) {
		return false;
	} else {
		size_t size = entry(blob.at + *at, blob.len - *at, out);
		ASSERT(size > 0);
		*at += size + format_back(size, blob.at[*at + size] == 0, back);
	}
	ASSERT(*at < blob.len);
	return true;
}

bool
listpack_prev(struct span blob, size_t *at, struct packed_entry *out)
{
	size_t size = 0, behind = *at;
	unsigned shift = 0;
	uint8_t byte;
	if (*at == LISTPACK_HEAD_SIZE)
		return false;
	do {
		byte = blob.at[--behind];
		size |= (size_t)(byte & (BACK_MORE - 1)) << shift;
		shift += BACK_BITS;
	} while (byte & BACK_MORE);
	ASSERT(size > 0 && behind >= size + LISTPACK_HEAD_SIZE);
	*at = behind - size;
	size_t same = entry(blob.at + *at, behind - *at, out);
	ASSERT(same == size);
	return true;
}

/* ---- writing ---- */

/* Writes the back length that follows an element of size bytes. */
static size_t
put_back(uint8_t *at, size_t size)
{
	uint8_t back[BACK_SIZE_MAX];
	size_t len = format_back(size, true, back);
	if (at != NULL)
		memcpy(at + size, back, len);
	return size + len;
}

size_t
listpack_put_integer(uint8_t *at, int64_t value)
{
	static const uint8_t forms[] = {
		[2] = FORM_I16, [3] = FORM_I24, [4] = FORM_I32, [8] = FORM_I64};
	uint8_t bytes[1 + sizeof(value)];
	uint64_t magnitude = (uint64_t)(value < 0 ? ~value : value);
	size_t size;
	if (value >= 0 && value < 0x80) {
		bytes[0] = (uint8_t)value;
		size = 1;
	} else if (magnitude < 1 << 12) {
		store_be16(bytes, (uint16_t)(0xc000 | (value & 0x1fff)));
		size = 2;
	} else {
		size_t width = magnitude >> 15 == 0   ? 2
			       : magnitude >> 23 == 0 ? 3
			       : magnitude >> 31 == 0 ? 4
						      : 8;
		bytes[0] = forms[width];
		store_le64(bytes + 1, (uint64_t)value);
		size = 1 + width;
	}
	if (at != NULL)
		memcpy(at, bytes, size);
	return put_back(at, size);
}

size_t
listpack_put(uint8_t *at, struct span text)
{
	uint8_t head[5];
	size_t size;
	int64_t number;
	if (may_be_integer(text) && number_parse(text.at, text.len, &number))
		return listpack_put_integer(at, number);
	if (text.len <= LISTPACK_SHORT_MAX) {
		head[0] = (uint8_t)(LISTPACK_SHORT | text.len);
		size = 1;
	} else if (text.len <= LEN_12_MAX) {
		store_be16(head, (uint16_t)(0xe000 | text.len));
		size = 2;
	} else {
		head[0] = FORM_STRING_32;
		store_le32(head + 1, (uint32_t)text.len);
		size = sizeof(head);
	}
	if (at != NULL) {
		memcpy(at, head, size);
		copy_short(at + size, text.at, text.len);
	}
	return put_back(at, size + text.len);
}

size_t
listpack_pad(uint8_t *to, struct span blob)
{
	size_t size = LISTPACK_HEAD_SIZE;
	if (blob.len < PADDED_MIN && to == NULL)
		return blob.len;
	for (size_t at = size; blob.at[at] != END;) {
		struct packed_entry e;
		size_t len = entry(blob.at + at, blob.len - at, &e);
		if (to != NULL)
			memcpy(to + size, blob.at + at, len);
		size += put_back(to == NULL ? NULL : to + size, len);
		listpack_next(blob, &at, &e);
	}
	if (to != NULL)
		listpack_seal(to, size + 1, listpack_announced(blob));
	return size + 1;
}

void
listpack_seal(uint8_t *blob, size_t size, uint64_t count)
{
	store_le32(blob, (uint32_t)size);
	store_le16(blob + COUNT_AT, count < COUNT_UNKNOWN ? (uint16_t)count : COUNT_UNKNOWN);
	blob[size - 1] = END;
}

uint16_t
listpack_announced(struct span blob)
{
	return load_le16(blob.at + COUNT_AT);
}
