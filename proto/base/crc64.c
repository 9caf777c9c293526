/* proto/base/crc64.c - eight bytes a step: tables[k][b] is the CRC of byte b followed by k zero
 * bytes.
 *
 * The compiler makes the tables (crc_table.h). On x86-64, carry-less multiplication first reduces
 * a long input to 16 bytes with the same remainder, which is several times faster.
 */
#include "proto/base/crc64.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

#include "proto/base/bytes.h"
#include "proto/base/crc_table.h"

static const uint64_t tables[8][256] = {
	{CRC_TABLE(0x7ad870c830358979, 0xf5b0e190606b12f2, 0xc038e5739841b68f, 0xab28ecb46814fe75,
		   0x7d08ff3b88be6f81, 0xfa11fe77117cdf02, 0xdf7adabd7a6e2d6f, 0x95ac9329ac4bc9b5)},
	{CRC_TABLE(0x89e99ffd73bddf69, 0x388a19a9bfec2db9, 0x711433537fd85b72, 0xe22866a6ffb0b6e4,
		   0xef09eb1ea7f6fea3, 0xf54af06e177a6e2d, 0xc1ccc68f76634f31, 0xa8c0ab4db4510d09)},
	{CRC_TABLE(0xf4125129ce4038be, 0xc37d8400c417e217, 0xada22e52d0b85745, 0x701d7af6f9e73de1,
		   0xe03af5edf3ce7bc2, 0xeb2ccd88bf0b64ef, 0xfd00bd4226815ab5, 0xd1585cd715952601)},
	{CRC_TABLE(0x8ce168638c796306, 0x329bf69440655567, 0x6537ed2880caaace, 0xca6fda510195559c,
		   0xbf8692f15bbd3853, 0x545403b1efede3cd, 0xa8a80763dfdbc79a, 0x7a092894e7201c5f)},
	{CRC_TABLE(0x3504e58b9ba6dd1e, 0x6a09cb17374dba3c, 0xd413962e6e9b7478, 0x837e0a0f85a17b9b,
		   0x2da5324c53d5645d, 0x5b4a6498a7aac8ba, 0xb694c9314f559174, 0x4670b431c63cb183)},
	{CRC_TABLE(0xe39d1389931b9354, 0xec6301407ea0b5c3, 0xf39f24d3a5d6f8ed, 0xcc676ff4133a62b1,
		   0xb397f9bb7ee35609, 0x4c76d525a5513f79, 0x98edaa4b4aa27ef2, 0x1a8272c5cdd36e8f)},
	{CRC_TABLE(0x62a95de6e302eff2, 0xc552bbcdc605dfe4, 0xa1fc51c8d49c2ca3, 0x68a185c2f1afca2d,
		   0xd1430b85e35f945a, 0x89df31589e28bbdf, 0x38e744e264c6e4d5, 0x71ce89c4c98dc9aa)},
	{CRC_TABLE(0x381d0015c96f4444, 0x703a002b92de8888, 0xe074005725bd1110, 0xebb126fd13edb14b,
		   0xfc3b6ba97f4cf1fd, 0xd32ff101a60e7091, 0x8d06c450148b7249, 0x3154aef3718177f9)},
};

static uint64_t
by_tables(uint64_t crc, const uint8_t *at, size_t len)
{
	for (; len >= 8; len -= 8, at += 8) {
		crc ^= load_le64(at);
		crc = tables[7][crc & 0xff] ^ tables[6][crc >> 8 & 0xff] ^
		      tables[5][crc >> 16 & 0xff] ^ tables[4][crc >> 24 & 0xff] ^
		      tables[3][crc >> 32 & 0xff] ^ tables[2][crc >> 40 & 0xff] ^
		      tables[1][crc >> 48 & 0xff] ^ tables[0][crc >> 56];
	}
	for (; len > 0; len--, at++)
		crc = crc >> 8 ^ tables[0][(crc ^ *at) & 0xff];
	return crc;
}

#ifdef __x86_64__
#define BLOCK      sizeof(__m128i)
#define LANES      4u /* independent sums, which hide the latency of a multiplication */
#define FOLDED_MIN (3 * BLOCK)
#define CLMUL      __attribute__((target("pclmul")))
/* These powers of x modulo the polynomial, reflected, move the halves of a block on: by one block,
 * and by LANES blocks. */
#define X_191 0xd9d7be7d505da32c
#define X_127 0x381d0015c96f4444
#define X_575 0xaf86efb16d9ab4fb
#define X_511 0xf49784a634f014e4

static inline __m128i
block_at(const uint8_t *at)
{
	return _mm_loadu_si128((const void *)at);
}

static inline CLMUL __m128i
fold(__m128i sum, __m128i powers, __m128i next)
{
	return _mm_clmulepi64_si128(sum, powers, 0x00) ^ _mm_clmulepi64_si128(sum, powers, 0x11) ^
	       next;
}

static CLMUL uint64_t
by_folding(uint64_t crc, const uint8_t *at, size_t len)
{
	const __m128i by_one = _mm_set_epi64x(X_127, (long long)X_191);
	const __m128i by_lanes = _mm_set_epi64x((long long)X_511, (long long)X_575);
	__m128i sum = block_at(at) ^ _mm_set_epi64x(0, (long long)crc);
	size_t done = BLOCK;
	uint8_t rest[BLOCK];
	if (len >= 2 * BLOCK * LANES) {
		__m128i b = block_at(at + BLOCK), c = block_at(at + 2 * BLOCK),
			d = block_at(at + 3 * BLOCK);
		for (done = LANES * BLOCK; len - done >= LANES * BLOCK; done += LANES * BLOCK) {
			sum = fold(sum, by_lanes, block_at(at + done));
			b = fold(b, by_lanes, block_at(at + done + BLOCK));
			c = fold(c, by_lanes, block_at(at + done + 2 * BLOCK));
			d = fold(d, by_lanes, block_at(at + done + 3 * BLOCK));
		}
		sum = fold(fold(fold(sum, by_one, b), by_one, c), by_one, d);
	}
	for (; len - done >= BLOCK; done += BLOCK)
		sum = fold(sum, by_one, block_at(at + done));
	_mm_storeu_si128((void *)rest, sum);
	return by_tables(by_tables(0, rest, BLOCK), at + done, len - done);
}
#endif

uint64_t
crc64(uint64_t crc, const void *bytes, size_t len)
{
#ifdef __x86_64__
	if (len >= FOLDED_MIN && __builtin_cpu_supports("pclmul"))
		return by_folding(crc, bytes, len);
#endif
	return by_tables(crc, bytes, len);
}
