/* proto/base/crc16.c - eight bytes a step: tables[k][b] is the CRC of byte b followed by k zero
 * bytes.
 *
 * The compiler makes the tables (crc_table.h). Rejected: tables filled at start (a mutable global),
 * and carry-less multiplication (keys are short).
 */
#include "proto/base/crc16.h"

#include <string.h>

#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/base/crc_table.h"
#include "proto/base/limits.h"

static_assert(SLOT_COUNT == 16384, "a slot is the low 14 bits");

static const uint16_t tables[8][256] = {
	{CRC_TABLE(0x1021, 0x2042, 0x4084, 0x8108, 0x1231, 0x2462, 0x48c4, 0x9188)},
	{CRC_TABLE(0x3331, 0x6662, 0xccc4, 0x89a9, 0x0373, 0x06e6, 0x0dcc, 0x1b98)},
	{CRC_TABLE(0x3730, 0x6e60, 0xdcc0, 0xa9a1, 0x4363, 0x86c6, 0x1dad, 0x3b5a)},
	{CRC_TABLE(0x76b4, 0xed68, 0xcaf1, 0x85c3, 0x1ba7, 0x374e, 0x6e9c, 0xdd38)},
	{CRC_TABLE(0xaa51, 0x4483, 0x8906, 0x022d, 0x045a, 0x08b4, 0x1168, 0x22d0)},
	{CRC_TABLE(0x45a0, 0x8b40, 0x06a1, 0x0d42, 0x1a84, 0x3508, 0x6a10, 0xd420)},
	{CRC_TABLE(0xb861, 0x60e3, 0xc1c6, 0x93ad, 0x377b, 0x6ef6, 0xddec, 0xabf9)},
	{CRC_TABLE(0x47d3, 0x8fa6, 0x0f6d, 0x1eda, 0x3db4, 0x7b68, 0xf6d0, 0xfd81)},
};

static ALWAYS_INLINE uint16_t
add_word(uint16_t crc, const uint8_t *at)
{
	return tables[7][at[0] ^ crc >> 8] ^ tables[6][at[1] ^ (crc & 0xff)] ^ tables[5][at[2]] ^
	       tables[4][at[3]] ^ tables[3][at[4]] ^ tables[2][at[5]] ^ tables[1][at[6]] ^
	       tables[0][at[7]];
}

static ALWAYS_INLINE uint16_t
add_byte(uint16_t crc, uint8_t byte)
{
	return (uint16_t)(crc << 8 ^ tables[0][crc >> 8 ^ byte]);
}

uint16_t
crc16(const void *bytes, size_t len)
{
	const uint8_t *at = bytes;
	uint16_t crc = 0;
	for (; len >= 8; len -= 8, at += 8)
		crc = add_word(crc, at);
	for (; len > 0; len--, at++)
		crc = add_byte(crc, *at);
	return crc;
}

static ALWAYS_INLINE bool
has_open_brace(uint64_t word)
{
	const uint64_t each = UINT64_C(0x0101010101010101);
	word ^= '{' * each;
	return ((word - each) & ~word & 0x80 * each) != 0;
}

static NOINLINE uint16_t
crc_of_tag(const uint8_t *key, size_t len)
{
	const uint8_t *tag = (const uint8_t *)memchr(key, '{', len) + 1;
	const uint8_t *close = memchr(tag, '}', len - (size_t)(tag - key));
	return close != NULL && close > tag ? crc16(tag, (size_t)(close - tag)) : crc16(key, len);
}

/* Most keys are short and have no tag, and a call of memchr() would cost as much as their CRC. */
ALWAYS_INLINE uint16_t
key_slot(const uint8_t *key, size_t len)
{
	uint16_t crc = 0;
	size_t done = 0;
	for (; done + 8 <= len && !has_open_brace(load_le64(key + done)); done += 8)
		crc = add_word(crc, key + done);
	for (; done < len && key[done] != '{'; done++)
		crc = add_byte(crc, key[done]);
	return (done < len ? crc_of_tag(key, len) : crc) % SLOT_COUNT;
}

uint32_t
pattern_slot(struct span pattern)
{
	static const char special[] = {'*', '?', '[', '\\'};
	size_t plain = 0;
	while (plain < pattern.len && memchr(special, pattern.at[plain], sizeof(special)) == NULL)
		plain++;
	const uint8_t *open = plain > 0 ? memchr(pattern.at, '{', plain) : NULL;
	const uint8_t *close =
		open != NULL ? memchr(open, '}', plain - (size_t)(open - pattern.at)) : NULL;
	bool has_tag = close != NULL && close > open + 1;
	return has_tag || (pattern.at != NULL && plain == pattern.len) ? key_slot(pattern.at, plain)
								       : SLOT_COUNT;
}

/* The last two bytes of a text can give it any CRC. So they are computed for one pair of first
 * characters after another, until they are letters or digits too. That takes 17 tries on
 * average. */
void
slot_tag(uint16_t slot, char tag[SLOT_TAG_LEN])
{
	static const char allowed[] =
		"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
	const unsigned count = sizeof(allowed) - 1;
	unsigned before = slot; /* the CRC register before the last 16 shifts */
	for (unsigned i = 0; i < 16; i++)
		before = (before & 1 ? before ^ 0x11021 : before) >> 1;
	for (unsigned i = 0; i < count * count; i++) {
		tag[0] = allowed[i / count];
		tag[1] = allowed[i % count];
		unsigned rest = before ^ crc16(tag, 2);
		tag[2] = (char)(rest >> 8);
		tag[3] = (char)rest;
		if (memchr(allowed, tag[2], count) != NULL &&
		    memchr(allowed, tag[3], count) != NULL)
			return;
	}
}
