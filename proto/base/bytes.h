/* proto/base/bytes.h - unaligned loads and stores of integers: big-endian (be) for the network,
 * little-endian (le) for RDB files.
 *
 * No bounds are checked here: the caller has done that.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline uint16_t
load_be16(const uint8_t *at)
{
	uint16_t raw;
	memcpy(&raw, at, sizeof(raw));
	return __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? raw : __builtin_bswap16(raw);
}

static inline uint32_t
load_be32(const uint8_t *at)
{
	uint32_t raw;
	memcpy(&raw, at, sizeof(raw));
	return __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? raw : __builtin_bswap32(raw);
}

static inline uint64_t
load_be64(const uint8_t *at)
{
	return (uint64_t)load_be32(at) << 32 | load_be32(at + 4);
}

static inline void
store_be16(uint8_t *at, uint16_t value)
{
	uint16_t raw = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? value : __builtin_bswap16(value);
	memcpy(at, &raw, sizeof(raw));
}

static inline void
store_be32(uint8_t *at, uint32_t value)
{
	uint32_t raw = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? value : __builtin_bswap32(value);
	memcpy(at, &raw, sizeof(raw));
}

static inline void
store_be64(uint8_t *at, uint64_t value)
{
	store_be32(at, (uint32_t)(value >> 32));
	store_be32(at + 4, (uint32_t)value);
}

static inline uint16_t
load_le16(const uint8_t *at)
{
	return __builtin_bswap16(load_be16(at));
}

static inline uint32_t
load_le32(const uint8_t *at)
{
	return __builtin_bswap32(load_be32(at));
}

static inline uint64_t
load_le64(const uint8_t *at)
{
	uint64_t raw;
	memcpy(&raw, at, sizeof(raw));
	return __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? raw : __builtin_bswap64(raw);
}

static inline void
store_le16(uint8_t *at, uint16_t value)
{
	store_be16(at, __builtin_bswap16(value));
}

static inline void
store_le32(uint8_t *at, uint32_t value)
{
	store_be32(at, __builtin_bswap32(value));
}

static inline void
store_le64(uint8_t *at, uint64_t value)
{
	store_le32(at, (uint32_t)value);
	store_le32(at + 4, (uint32_t)(value >> 32));
}

/* Compares like memcmp() == 0, but inline for up to 32 bytes: most keys are that short. */
static inline bool
bytes_equal(const uint8_t *a, const uint8_t *b, size_t len)
{
	if (len > 32)
		return memcmp(a, b, len) == 0;
	if (len < 8) {
		for (size_t i = 0; i < len; i++)
			if (a[i] != b[i])
				return false;
		return true;
	}
	for (size_t i = 0; i + 8 < len; i += 8)
		if (load_le64(a + i) != load_le64(b + i))
			return false;
	return load_le64(a + len - 8) == load_le64(b + len - 8); /* may overlap the one before */
}
