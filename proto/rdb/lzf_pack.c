/* proto/rdb/lzf_pack.c - a greedy search with a hash table of the last position at which each four
 * bytes were seen. The table is only as large as the input, so that clearing it is cheap and it
 * stays in the cache. Matches are compared eight bytes at a time, and the search takes longer steps
 * through data that does not compress.
 *
 * LZF allows matches of three bytes. They would save 1 % of a file, and cost a third more time in
 * a save and in a load. */
#include "proto/rdb/lzf_pack.h"

#include "proto/base/bytes.h"
#include "proto/base/copy.h"
#include "proto/rdb/lzf.h"

#define MATCH_MIN      4u
#define MATCH_MAX      (LZF_LENGTH_BIAS + LZF_LENGTH_FOLLOWS + UINT8_MAX)
#define DISTANCE_MAX   8192u
#define REFERENCE_ROOM 4u /* bytes: its two or three are written with one store */
#define TABLE_BITS_MAX 14u
#define HASH_FACTOR    2654435761u /* 2^32 divided by the golden ratio */
#define STEP_LITERALS  64u         /* so many literals in a row lengthen the step by a byte */
#define PREFETCHED     1536u       /* bytes ahead: another core has written the input */
#define SKIPPED_MAX    15u

static inline uint32_t
hash_of(uint32_t prefix, unsigned bits)
{
	return prefix * HASH_FACTOR >> (32 - bits);
}

static inline size_t
match_length(const uint8_t *at, size_t distance, size_t max)
{
	const uint8_t *earlier = at - distance;
	size_t len = MATCH_MIN;
	for (; len + sizeof(uint64_t) <= max; len += sizeof(uint64_t)) {
		uint64_t difference = load_le64(at + len) ^ load_le64(earlier + len);
		if (difference != 0)
			return len + (unsigned)__builtin_ctzll(difference) / 8;
	}
	while (len < max && at[len] == earlier[len])
		len++;
	return len;
}

/* The search may have skipped or forgotten the first bytes of a match. It begins at done or
 * later. */
static inline size_t
match_start(const uint8_t *from, size_t at, size_t distance, size_t done)
{
	size_t least = at - done > SKIPPED_MAX ? at - SKIPPED_MAX : done;
	while (at > least && at > distance && from[at - 1] == from[at - 1 - distance])
		at--;
	return at;
}

static inline size_t
literals_size(size_t count)
{
	return count + (count + LZF_LITERALS_MAX - 1) / LZF_LITERALS_MAX;
}

static inline uint8_t *
put_literals(uint8_t *to, const uint8_t *from, size_t count)
{
	for (size_t run; count > 0; count -= run, from += run, to += 1 + run) {
		run = count < LZF_LITERALS_MAX ? count : LZF_LITERALS_MAX;
		to[0] = (uint8_t)(run - 1);
		copy_short(to + 1, from, run);
	}
	return to;
}

static inline uint8_t *
put_reference(uint8_t *to, size_t distance, size_t len)
{
	size_t offset = distance - 1, length = len - LZF_LENGTH_BIAS;
	bool is_long = length >= LZF_LENGTH_FOLLOWS;
	size_t control = (is_long ? LZF_LENGTH_FOLLOWS : length) << 5 | offset >> 8;
	size_t rest = is_long ? offset << 8 | (length - LZF_LENGTH_FOLLOWS) : offset;
	store_le32(to, (uint32_t)(rest << 8 | control));
	return to + 2 + is_long;
}

/* Notes at in the table. Returns the distance to an earlier match, or 0. */
static inline size_t
find_match(uint16_t *table, unsigned bits, const uint8_t *from, size_t at)
{
	uint32_t prefix = load_le32(from + at);
	uint16_t *seen = &table[hash_of(prefix, bits)];
	size_t distance = (uint16_t)(at - *seen);
	bool is_match = distance <= DISTANCE_MAX && load_le32(from + at - distance) == prefix;
	*seen = (uint16_t)at;
	return is_match ? distance : 0;
}

/* Later matches may begin in the last two bytes of the one that ends at at. */
static inline void
note_match_end(uint16_t *table, unsigned bits, const uint8_t *from, size_t at)
{
	table[hash_of(load_le32(from + at - 2), bits)] = (uint16_t)(at - 2);
	table[hash_of(load_le32(from + at - 1), bits)] = (uint16_t)(at - 1);
}

unsigned
lzf_pack(const void *plain, unsigned len, void *packed, unsigned room)
{
	uint16_t table[1u << TABLE_BITS_MAX]; /* positions, modulo 2^16 */
	const uint8_t *const from = plain;
	uint8_t *to = packed, *const end = to + room;
	unsigned bits = 32u - (unsigned)__builtin_clz(len | 1);
	bits = bits < TABLE_BITS_MAX ? bits : TABLE_BITS_MAX;
	memset(table, 0, sizeof(*table) << bits);
	size_t done = 0;     /* the bytes from here to at will be literals */
	size_t distance = 0; /* of a match at at; 0: none is known */
	for (size_t at = 1; at + sizeof(uint32_t) <= len;) {
		if (distance == 0 && (distance = find_match(table, bits, from, at)) == 0) {
			size_t skipped = (at++ - done) / STEP_LITERALS;
			if (__builtin_expect(skipped > 0, false))
				at += skipped < SKIPPED_MAX ? skipped : SKIPPED_MAX;
			continue;
		}
		at = match_start(from, at, distance, done);
		size_t match = match_length(from + at, distance,
					    len - at < MATCH_MAX ? len - at : MATCH_MAX);
		if (literals_size(at - done) + REFERENCE_ROOM > (size_t)(end - to))
			return 0;
		to = put_reference(put_literals(to, from + done, at - done), distance, match);
		done = at += match;
		__builtin_prefetch((const void *)((uintptr_t)from + at + PREFETCHED));
		if (at + 1 + sizeof(uint32_t) > len)
			break;
		/* Records that follow one another often differ in a single byte. */
		if (match < MATCH_MAX &&
		    load_le32(from + at + 1) == load_le32(from + at + 1 - distance)) {
			at++;
		} else {
			note_match_end(table, bits, from, at);
			distance = 0;
		}
	}
	if (literals_size(len - done) > (size_t)(end - to))
		return 0;
	return (unsigned)(put_literals(to, from + done, len - done) - (uint8_t *)packed);
}
