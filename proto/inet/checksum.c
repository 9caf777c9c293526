/* proto/inet/checksum.c - a vector register at a time. 2^16 is 1 modulo 2^16 - 1, so words of 32
 * bits may be added as they are and folded at the end (RFC 1071 2 (C)). In 64 bits they need no
 * carry.
 */
#include "proto/inet/checksum.h"

#include "proto/base/compiler.h"

/* gcc keeps a vector in memory if it is wider than the registers. */
#ifdef __AVX2__
typedef uint64_t lanes __attribute__((vector_size(32)));
#else
typedef uint64_t lanes __attribute__((vector_size(16)));
#endif
typedef uint64_t two_lanes __attribute__((vector_size(16)));

/* Sums an even number of bytes, at least one block. The last block overlaps the one before it, and
 * a mask clears what that has summed. */
static inline uint64_t
sum_blocks(const uint8_t *at, size_t len)
{
	static const uint64_t masks[8] = {0,          0,          0,          0,
					  UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX};
	lanes whole, mask; /* whole wraps, but its lower halves can be recovered */
	size_t rest = len % sizeof(lanes);
	memcpy(&whole, at + len - sizeof(lanes), sizeof(lanes));
	memcpy(&mask, (const uint8_t *)&masks[4] - sizeof(lanes) + rest, sizeof(mask));
	whole &= mask;
	lanes high = whole >> 32;
	for (const uint8_t *end = at + len - rest; at < end; at += sizeof(lanes)) {
		lanes words;
		memcpy(&words, at, sizeof(words));
		whole += words;
		high += words >> 32;
	}
	lanes sums = whole - (high << 32) + high;
	two_lanes total = {0}, part;
	for (size_t i = 0; i < sizeof(sums); i += sizeof(part)) {
		memcpy(&part, (const uint8_t *)&sums + i, sizeof(part));
		total += part;
	}
	return total[0] + total[1];
}

ALWAYS_INLINE uint64_t
checksum_add(uint64_t sum, const void *bytes, size_t len)
{
	const uint8_t *at = bytes;
	size_t even = len - len % 2;
	if (len != even) /* it has a zero on its right (RFC 1071 4.1) */
		sum += htole16(at[even]);
	if (__builtin_expect(even >= sizeof(lanes), 1))
		return sum + sum_blocks(at, even);
	for (size_t i = 0; i < even; i += 2) {
		uint16_t word;
		memcpy(&word, at + i, sizeof(word));
		sum += word;
	}
	return sum;
}
