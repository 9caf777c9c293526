/* app/db/cmd/values/bits.c - works on whole blocks in the middle of a range, and on single bits at
 * its ends. */
#include "app/db/cmd/values/bits.h"

#include <string.h>

#include "app/db/cmd/values/vectors.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"

#ifdef __aarch64__
#include <arm_neon.h>
#endif

#define BLOCK      64u   /* bytes */
#define AVX2_BLOCK 256u  /* likewise */
#define AVX512_MIN 4096u /* likewise */
#define FOLD_AHEAD 512u  /* likewise */
#define FOLD_PIECE 4096u /* likewise */

typedef uint8_t vector __attribute__((vector_size(16), aligned(1), may_alias));

static unsigned
bit_at(const uint8_t *bytes, uint64_t bit)
{
	return bytes[bit / 8] >> (7 - bit % 8) & 1u;
}

static inline uint64_t
word_at(const uint8_t *at)
{
	uint64_t word;
	memcpy(&word, at, sizeof(word));
	return word;
}

/* ---- counting and searching ---- */

static inline uint64_t
count_block(const uint8_t *at)
{
#ifdef __aarch64__
	uint8x16_t first = vaddq_u8(vcntq_u8(vld1q_u8(at)), vcntq_u8(vld1q_u8(at + 16)));
	uint8x16_t second = vaddq_u8(vcntq_u8(vld1q_u8(at + 32)), vcntq_u8(vld1q_u8(at + 48)));
	return vaddlvq_u8(vaddq_u8(first, second));
#else
	uint64_t count = 0;
#pragma GCC unroll 8
	for (unsigned i = 0; i < BLOCK; i += 8)
		count += (uint64_t)__builtin_popcountll(word_at(at + i));
	return count;
#endif
}

#ifdef __x86_64__
/* Looks up each half of a byte in a table (W. Mula, N. Kurz and D. Lemire, "Faster population
 * counts using AVX2 instructions", 2018). The integer units count a part meanwhile. */
static AVX2 uint64_t
count_avx2(const uint8_t *at, size_t blocks)
{
	const __m256i table = _mm256_broadcastsi128_si256(
		_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
	const __m256i low = _mm256_set1_epi8(15), zero = _mm256_setzero_si256();
	__m256i sums = zero;
	uint64_t lanes[4], count = 0;
	for (; blocks > 0; blocks--, at += AVX2_BLOCK) {
		__m256i counts = zero;
		count += count_block(at);
#pragma GCC unroll 8
		for (unsigned i = BLOCK; i < AVX2_BLOCK; i += sizeof(counts)) {
			__m256i v = avx2_load(at + i);
			__m256i lows = _mm256_shuffle_epi8(table, v & low);
			__m256i highs = _mm256_shuffle_epi8(table, _mm256_srli_epi16(v, 4) & low);
			counts = _mm256_add_epi8(counts, _mm256_add_epi8(lows, highs));
		}
		sums = _mm256_add_epi64(sums, _mm256_sad_epu8(counts, zero));
	}
	avx2_store(lanes, sums);
	return count + lanes[0] + lanes[1] + lanes[2] + lanes[3];
}

/* at is aligned to a cache line, because each load would span two otherwise. */
static __attribute__((target("avx512f,avx512vpopcntdq"))) uint64_t
count_avx512(const uint8_t *at, size_t blocks)
{
	typedef uint64_t line __attribute__((vector_size(BLOCK), may_alias));
	line sums = {0}, counts;
#pragma GCC unroll 4
	for (size_t i = 0; i < blocks; i++) {
		__asm__("vpopcntq %1, %0"
			: "=v"(counts)
			: "m"(((const line *)(const void *)at)[i]));
		sums += counts;
	}
	return sums[0] + sums[1] + sums[2] + sums[3] + sums[4] + sums[5] + sums[6] + sums[7];
}
#endif

static uint64_t
count_bytes(const uint8_t *at, size_t len)
{
	uint64_t count = 0;
	size_t done = 0;
#ifdef __x86_64__
	if (len >= AVX512_MIN && __builtin_cpu_supports("avx512vpopcntdq")) {
		for (; (uintptr_t)(at + done) % BLOCK != 0; done++)
			count += (uint64_t)__builtin_popcount(at[done]);
		count += count_avx512(at + done, (len - done) / BLOCK);
		done = len - (len - done) % BLOCK;
	} else if (len >= AVX2_BLOCK && has_avx2()) {
		count = count_avx2(at, len / AVX2_BLOCK);
		done = len - len % AVX2_BLOCK;
	}
#endif
	for (; len - done >= BLOCK; done += BLOCK)
		count += count_block(at + done);
	for (; len - done >= 8; done += 8)
		count += (uint64_t)__builtin_popcountll(word_at(at + done));
	for (; done < len; done++)
		count += (uint64_t)__builtin_popcount(at[done]);
	return count;
}

uint64_t
bits_count(struct span bytes, uint64_t first, uint64_t last)
{
	ASSERT(first <= last && last < bytes.len * 8);
	unsigned before = bytes.at[first / 8] >> (8 - first % 8);
	unsigned behind = bytes.at[last / 8] & 0x7fu >> last % 8;
	return count_bytes(bytes.at + first / 8, last / 8 - first / 8 + 1) -
	       (uint64_t)(__builtin_popcount(before) + __builtin_popcount(behind));
}

static inline bool
block_is_all(const uint8_t *at, uint8_t byte)
{
	const vector *v = (const vector *)at;
	vector others = (v[0] ^ byte) | (v[1] ^ byte) | (v[2] ^ byte) | (v[3] ^ byte);
	uint64_t words[2];
	memcpy(words, &others, sizeof(words));
	return (words[0] | words[1]) == 0;
}

int64_t
bits_find(struct span bytes, unsigned value, uint64_t first, uint64_t last)
{
	uint64_t without = value ? 0 : UINT64_MAX; /* a word that has no such bit */
	ASSERT(last < bytes.len * 8);
	for (; first <= last && first % 8 != 0; first++)
		if (bit_at(bytes.at, first) == value)
			return (int64_t)first;
	while (first + BLOCK * UINT64_C(8) - 1 <= last &&
	       block_is_all(bytes.at + first / 8, (uint8_t)without))
		first += BLOCK * UINT64_C(8);
	while (first + 63 <= last && word_at(bytes.at + first / 8) == without)
		first += 64;
	for (; first <= last; first++)
		if (bit_at(bytes.at, first) == value)
			return (int64_t)first;
	return -1;
}

/* ---- combining ---- */

/* It works on bytes and on vectors. */
#define GATE(gate, a, b)                                                                           \
	((gate) == BIT_AND       ? (a) & (b)                                                       \
	 : (gate) == BIT_OR      ? (a) | (b)                                                       \
	 : (gate) == BIT_XOR     ? (a) ^ (b)                                                       \
	 : (gate) == BIT_AND_NOT ? (a) & ~(b)                                                      \
				 : ~((a) | (b)))

#ifdef __x86_64__
static ALWAYS_INLINE AVX2 void
gate_avx2(uint8_t *to, const uint8_t *a, const uint8_t *b, size_t len, enum bit_gate gate)
{
#pragma GCC unroll 4
	for (size_t i = 0; i < len; i += sizeof(__m256i))
		avx2_store(to + i, GATE(gate, avx2_load(a + i), avx2_load(b + i)));
}
#endif

static ALWAYS_INLINE void
gate_portable(uint8_t *to, const uint8_t *a, const uint8_t *b, size_t len, enum bit_gate gate)
{
	size_t i = 0;
#pragma GCC unroll 4
	for (; len - i >= sizeof(vector); i += sizeof(vector))
		*(vector *)(to + i) =
			GATE(gate, *(const vector *)(a + i), *(const vector *)(b + i));
	for (; i < len; i++)
		to[i] = (uint8_t)GATE(gate, a[i], b[i]);
}

/* Makes a loop for each gate, so that none decides per vector. */
#define WITH_CONSTANT_GATE(loop, gate, ...)                                                        \
	((gate) == BIT_AND       ? loop(__VA_ARGS__, BIT_AND)                                      \
	 : (gate) == BIT_OR      ? loop(__VA_ARGS__, BIT_OR)                                       \
	 : (gate) == BIT_XOR     ? loop(__VA_ARGS__, BIT_XOR)                                      \
	 : (gate) == BIT_AND_NOT ? loop(__VA_ARGS__, BIT_AND_NOT)                                  \
				 : loop(__VA_ARGS__, BIT_NOR))

#ifdef __x86_64__
static AVX2 void
combine_avx2(uint8_t *to, const uint8_t *a, const uint8_t *b, size_t len, enum bit_gate gate)
{
	WITH_CONSTANT_GATE(gate_avx2, gate, to, a, b, len);
}
#endif

static void
combine(uint8_t *to, const uint8_t *a, const uint8_t *b, size_t len, enum bit_gate gate)
{
	size_t done = 0;
#ifdef __x86_64__
	if (len >= AVX2_BLOCK && has_avx2()) {
		done = len - len % AVX2_BLOCK;
		combine_avx2(to, a, b, done, gate);
	}
#endif
	WITH_CONSTANT_GATE(gate_portable, gate, to + done, a + done, b + done, len - done);
}

void
bits_combine(uint8_t *to, size_t len, enum bit_gate gate, struct span a, struct span b)
{
	struct span longer = a.len > b.len ? a : b;
	size_t both = a.len > b.len ? b.len : a.len, rest = longer.len - both;
	ASSERT(longer.len <= len);
	combine(to, a.at, b.at, both, gate);
	if (gate == BIT_AND || (gate == BIT_AND_NOT && a.len < b.len))
		memset(to + both, 0, rest);
	else if (gate == BIT_NOR)
		combine(to + both, longer.at + both, longer.at + both, rest, gate);
	else if (longer.at != to)
		memcpy(to + both, longer.at + both, rest);
	memset(to + longer.len, gate == BIT_NOR ? 0xff : 0, len - longer.len);
}

/* These loops keep a block of the result in registers, while they read it from all sources. */
#ifdef __x86_64__
static ALWAYS_INLINE AVX2 void
fold_gate_avx2(uint8_t *to, size_t len, const struct span *sources, unsigned count,
	       enum bit_gate gate)
{
	for (size_t at = 0; at < len; at += BLOCK) {
		__m256i low = avx2_load(sources[0].at + at),
			high = avx2_load(sources[0].at + at + 32);
		for (unsigned k = 1; k < count; k++) {
			prefetch_line(sources[k].at + at + FOLD_AHEAD);
			low = GATE(gate, low, avx2_load(sources[k].at + at));
			high = GATE(gate, high, avx2_load(sources[k].at + at + 32));
		}
		avx2_store(to + at, low);
		avx2_store(to + at + 32, high);
	}
}

static AVX2 void
fold_avx2(uint8_t *to, size_t len, const struct span *sources, unsigned count, enum bit_gate gate)
{
	WITH_CONSTANT_GATE(fold_gate_avx2, gate, to, len, sources, count);
}
#endif

static ALWAYS_INLINE void
fold_gate_portable(uint8_t *to, size_t len, const struct span *sources, unsigned count,
		   enum bit_gate gate)
{
	for (size_t at = 0; at < len; at += BLOCK) {
		const vector *v = (const vector *)(sources[0].at + at);
		vector block[BLOCK / sizeof(vector)] = {v[0], v[1], v[2], v[3]};
		for (unsigned k = 1; k < count; k++) {
			v = (const vector *)(sources[k].at + at);
#pragma GCC unroll 4
			for (unsigned i = 0; i < BLOCK / sizeof(vector); i++)
				block[i] = GATE(gate, block[i], v[i]);
		}
		memcpy(to + at, block, BLOCK);
	}
}

/* len is a multiple of BLOCK, and no source is shorter. */
static void
fold_blocks(uint8_t *to, size_t len, const struct span *sources, unsigned count, enum bit_gate gate)
{
#ifdef __x86_64__
	if (len >= AVX2_BLOCK && has_avx2()) {
		fold_avx2(to, len, sources, count, gate);
		return;
	}
#endif
	WITH_CONSTANT_GATE(fold_gate_portable, gate, to, len, sources, count);
}

static struct span
piece_of(struct span all, size_t from, size_t len)
{
	if (from >= all.len)
		return (struct span){all.at, 0};
	return (struct span){all.at + from, all.len - from < len ? all.len - from : len};
}

/* Behind the end of the shortest source, a piece of the result stays in the first-level cache
 * while the sources are added to it. */
void
bits_fold(uint8_t *to, size_t len, enum bit_gate gate, const struct span *sources, unsigned count)
{
	size_t common = len;
	ASSERT(count >= 2);
	for (unsigned k = 0; k < count; k++)
		common = sources[k].len < common ? sources[k].len : common;
	common -= common % BLOCK;
	fold_blocks(to, common, sources, count, gate);
	for (size_t at = common; at < len; at += FOLD_PIECE) {
		size_t size = len - at < FOLD_PIECE ? len - at : FOLD_PIECE;
		struct span so_far = piece_of(sources[0], at, size);
		for (unsigned k = 1; k < count; k++, so_far = (struct span){to + at, size})
			bits_combine(to + at, size, gate, so_far, piece_of(sources[k], at, size));
	}
}

/* ---- fields ---- */

static int64_t
widen(const struct bit_field *field, uint64_t low)
{
	unsigned unused = 64u - field->width;
	if (field->is_signed)
		return (int64_t)(low << unused) >> unused;
	return (int64_t)(low << unused >> unused);
}

int64_t
bits_read(struct span bytes, const struct bit_field *field)
{
	uint64_t end = (field->offset + field->width + 7) / 8;
	if (field->offset / 8 + 8 <= bytes.len && end <= field->offset / 8 + 8)
		return widen(field, load_be64(bytes.at + field->offset / 8) >>
					    (64 - field->offset % 8 - field->width));
	__uint128_t window = 0; /* a field lies in up to nine bytes */
	for (uint64_t i = field->offset / 8; i < end; i++)
		window = window << 8 | (i < bytes.len ? bytes.at[i] : 0u);
	return widen(field, (uint64_t)(window >> (8 * end - field->offset - field->width)));
}

void
bits_write(uint8_t *bytes, const struct bit_field *field, int64_t value)
{
	uint64_t end = (field->offset + field->width + 7) / 8;
	uint64_t behind = 8 * end - field->offset - field->width;
	__uint128_t mask = (__uint128_t)(UINT64_MAX >> (64 - field->width)) << behind;
	__uint128_t window = (__uint128_t)(uint64_t)value << behind & mask;
	for (uint64_t i = end; i-- > field->offset / 8; mask >>= 8, window >>= 8)
		bytes[i] = (uint8_t)((bytes[i] & ~mask) | window);
}

bool
bits_add(const struct bit_field *field, enum bit_overflow overflow, int64_t start, int64_t by,
	 int64_t *out)
{
	/* 128 bits hold every sum. */
	__int128 one = 1, sum = field->is_signed ? (__int128)start : (__int128)(uint64_t)start;
	__int128 most = (one << (field->width - (field->is_signed ? 1 : 0))) - 1;
	__int128 least = field->is_signed ? -most - 1 : 0;
	/* As in Redis, a value this far below the range saturates at the top. */
	bool far_below = field->width < 64 && start < most - INT64_MAX;
	sum += by;
	if (sum >= least && sum <= most)
		*out = (int64_t)sum;
	else if (overflow == BIT_WRAP)
		*out = widen(field, (uint64_t)sum);
	else if (overflow == BIT_SATURATE)
		*out = (int64_t)(sum > most || far_below ? most : least);
	return (sum >= least && sum <= most) || overflow != BIT_FAIL;
}
