/* app/db/cmd/values/hll.c - registers, runs, and the estimate of O. Ertl, "New cardinality
 * estimation algorithms for HyperLogLog sketches", 2017. */
#include "app/db/cmd/values/hll.h"

#include <math.h>
#include <stdckdint.h>
#include <string.h>

#include "app/db/cmd/values/vectors.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"

#define INDEX_BITS 14
#define VALUE_BITS 50 /* of the hash, behind those of the index */
#define HASH_SEED  0xadc83b19ull

#define SPARSE_VALUE_MAX 32
#define VALUE_RUN_MAX    4
#define ZERO_RUN_MAX     64
#define MERGE_RUNS       5 /* runs that are checked for merging after a change */

#define BLOCK      64u  /* registers that a portable loop takes at a time (vectors.h) */
#define STRETCH    512u /* registers among which count_avx2() counts each value */
#define HISTOGRAMS 8u   /* so that equal registers in a row do not wait for the same counter */

enum { DENSE, SPARSE };

/* ---- header ---- */

bool
hll_is_one(struct span value)
{
	return value.len >= HLL_HEADER_SIZE && memcmp(value.at, "HYLL", 4) == 0 &&
	       (value.at[4] == SPARSE || (value.at[4] == DENSE && value.len == HLL_DENSE_SIZE));
}

bool
hll_is_sparse(struct span value)
{
	return value.at[4] == SPARSE;
}

bool
hll_load(struct hll *h, struct span value)
{
	if (value.len > HLL_SIZE_MAX - HLL_SPLIT_MAX)
		return false;
	h->len = value.len;
	memcpy(h->bytes, value.at, value.len);
	return true;
}

bool
hll_cached_count(const uint8_t *bytes, uint64_t *count)
{
	*count = 0;
	for (int i = 7; i >= 0; i--)
		*count = *count << 8 | bytes[8 + i];
	return (bytes[15] & 0x80) == 0;
}

void
hll_cache_count(uint8_t *bytes, uint64_t count)
{
	for (int i = 0; i < 8; i++)
		bytes[8 + i] = (uint8_t)(count >> 8 * i);
}

void
hll_invalidate_count(uint8_t *bytes)
{
	bytes[15] |= 0x80;
}

/* ---- elements ---- */

/* MurmurHash64A of A. Appleby, which is in the public domain. */
static uint64_t
hash_of(struct span bytes)
{
	const uint64_t factor = 0xc6a4a7935bd1e995ull;
	const uint8_t *at = bytes.at, *end = at + (bytes.len & ~(size_t)7);
	uint64_t hash = HASH_SEED ^ bytes.len * factor, word;
	for (; at != end; at += 8) {
		memcpy(&word, at, sizeof(word));
		word *= factor;
		word ^= word >> 47;
		hash = (hash ^ word * factor) * factor;
	}
	word = 0;
	if (bytes.len >= 8) /* two shifts, since the count may be 64 */
		word = load_le64(bytes.at + bytes.len - 8) >> (63 - 8 * (bytes.len & 7)) >> 1;
	for (size_t i = bytes.len < 8 ? bytes.len : 0; i > 0; i--)
		word = word << 8 | at[i - 1];
	if (bytes.len & 7)
		hash = (hash ^ word) * factor;
	hash = (hash ^ hash >> 47) * factor;
	return hash ^ hash >> 47;
}

struct hll_mark
hll_mark(struct span element)
{
	uint64_t hash = hash_of(element);
	uint64_t rest = hash >> INDEX_BITS | 1ull << VALUE_BITS; /* bounds the run of zeros */
	return (struct hll_mark){hash & (HLL_REGISTERS - 1), (uint8_t)(__builtin_ctzll(rest) + 1)};
}

/* ---- dense ---- */

uint8_t
hll_dense_get(const uint8_t *registers, uint16_t index)
{
	unsigned bit = index * 6u, byte = bit / 8, shift = bit % 8;
	unsigned pair = registers[byte];
	if (shift > 2)
		pair |= (unsigned)registers[byte + 1] << 8;
	return pair >> shift & 63;
}

void
hll_dense_set(uint8_t *registers, uint16_t index, uint8_t value)
{
	unsigned bit = index * 6u, byte = bit / 8, shift = bit % 8;
	registers[byte] = (uint8_t)((registers[byte] & ~(63u << shift)) | (unsigned)value << shift);
	if (shift > 2)
		registers[byte + 1] = (uint8_t)((registers[byte + 1] & ~(63u >> (8 - shift))) |
						(unsigned)value >> (8 - shift));
}

static bool
dense_raise(uint8_t *registers, struct hll_mark mark)
{
	bool raises = hll_dense_get(registers, mark.index) < mark.value;
	if (raises)
		hll_dense_set(registers, mark.index, mark.value);
	return raises;
}

/* ---- all dense registers: three bytes hold four of them ---- */

#ifdef __x86_64__
/* These leave the last block to the portable loops, because they access 4 bytes behind their own.
 * They return how many registers they have done. */
static AVX2 unsigned
merge_avx2(uint8_t *registers, const uint8_t *dense)
{
	const __m256i spread = _mm256_broadcastsi128_si256(
		_mm_setr_epi8(0, 1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9, 10, 10, 11));
	/* Each 16 bits then have two registers, from bit 0 or from bit 4 on. */
	const __m256i to_top = _mm256_set1_epi32(1 << 16 | 16);
	const __m256i low = _mm256_set1_epi16(63), high = _mm256_set1_epi16(63 << 8);
	unsigned i = 0;
	for (; i < HLL_REGISTERS - BLOCK; i += 32, dense += 24) {
		__m256i v = _mm256_loadu2_m128i((const void *)(dense + 12), (const void *)dense);
		v = _mm256_mullo_epi16(_mm256_shuffle_epi8(v, spread), to_top);
		v = (_mm256_srli_epi16(v, 4) & low) | (_mm256_srli_epi16(v, 2) & high);
		avx2_store(registers + i, _mm256_max_epu8(v, avx2_load(registers + i)));
	}
	return i;
}

static AVX2 unsigned
pack_avx2(uint8_t *dense, const uint8_t *registers)
{
	const __m256i gather = _mm256_broadcastsi128_si256(
		_mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1));
	const __m256i pairs = _mm256_set1_epi16(64 << 8 | 1);
	const __m256i fours = _mm256_set1_epi32(4096 << 16 | 1);
	unsigned i = 0;
	for (; i < HLL_REGISTERS - BLOCK; i += 32, dense += 24) {
		__m256i v = _mm256_maddubs_epi16(avx2_load(registers + i), pairs);
		v = _mm256_shuffle_epi8(_mm256_madd_epi16(v, fours), gather);
		_mm_storeu_si128((void *)dense, _mm256_castsi256_si128(v));
		_mm_storeu_si128((void *)(dense + 12), _mm256_extracti128_si256(v, 1));
	}
	return i;
}
#endif

static inline uint8_t
larger(uint8_t a, uint8_t b)
{
	return a > b ? a : b;
}

static void
merge_block(uint8_t *restrict to, const uint8_t *restrict dense)
{
	for (size_t i = 0; i < BLOCK / 4; i++) {
		uint8_t a = dense[3 * i], b = dense[3 * i + 1], c = dense[3 * i + 2];
		to[4 * i] = larger(to[4 * i], a & 63);
		to[4 * i + 1] = larger(to[4 * i + 1], (a >> 6 | b << 2) & 63);
		to[4 * i + 2] = larger(to[4 * i + 2], (b >> 4 | c << 4) & 63);
		to[4 * i + 3] = larger(to[4 * i + 3], c >> 2);
	}
}

static void
pack_block(uint8_t *restrict dense, const uint8_t *restrict from)
{
	for (size_t i = 0; i < BLOCK / 4; i++) {
		dense[3 * i] = (uint8_t)(from[4 * i] | from[4 * i + 1] << 6);
		dense[3 * i + 1] = (uint8_t)(from[4 * i + 1] >> 2 | from[4 * i + 2] << 4);
		dense[3 * i + 2] = (uint8_t)(from[4 * i + 2] >> 4 | from[4 * i + 3] << 2);
	}
}

static void
merge_dense(uint8_t *registers, const uint8_t *dense)
{
	unsigned i = 0;
#ifdef __x86_64__
	i = has_avx2() ? merge_avx2(registers, dense) : 0;
#endif
	for (; i < HLL_REGISTERS; i += BLOCK)
		merge_block(registers + i, dense + (size_t)i / 4 * 3);
}

void
hll_pack(uint8_t *dense, const uint8_t registers[HLL_REGISTERS])
{
	unsigned i = 0;
#ifdef __x86_64__
	i = has_avx2() ? pack_avx2(dense, registers) : 0;
#endif
	for (; i < HLL_REGISTERS; i += BLOCK)
		pack_block(dense + (size_t)i / 4 * 3, registers + i);
}

void
hll_set_dense(struct hll *h, const uint8_t registers[HLL_REGISTERS])
{
	h->len = HLL_DENSE_SIZE;
	h->bytes[4] = DENSE;
	hll_pack(h->bytes + HLL_HEADER_SIZE, registers);
}

/* ---- sparse ---- */

struct hll_run
hll_run_at(const uint8_t *at)
{
	if (at[0] & 0x80)
		return (struct hll_run){(at[0] & 3u) + 1, (uint8_t)((at[0] >> 2 & 31) + 1), false};
	if (at[0] & 0x40)
		return (struct hll_run){((at[0] & 63u) << 8 | at[1]) + 1, 0, true};
	return (struct hll_run){(at[0] & 63u) + 1, 0, false};
}

/* Writes a run, unless count is 0, and returns its end. */
static uint8_t *
put_run(uint8_t *at, uint32_t count, uint8_t value)
{
	if (count == 0)
		return at;
	if (value > 0) {
		ASSERT(count <= VALUE_RUN_MAX && value <= SPARSE_VALUE_MAX);
		*at++ = (uint8_t)(0x80u | (value - 1u) << 2 | (count - 1));
	} else if (count > ZERO_RUN_MAX) {
		*at++ = (uint8_t)(0x40u | (count - 1) >> 8);
		*at++ = (uint8_t)(count - 1);
	} else {
		*at++ = (uint8_t)(count - 1);
	}
	return at;
}

bool
hll_run_fits(const uint8_t *at, const uint8_t *end)
{
	return at < end && ((at[0] & 0xc0) != 0x40 || end - at > 1);
}

/* What one byte of the sparse encoding stands for. A wide run is taken as two runs of zeros. */
struct sparse_byte {
	uint16_t count;
	uint8_t value;
	uint8_t more; /* count - 1, unless value is 0 */
};

#define FIRST_BYTE(b)                                                                              \
	{                                                                                          \
		(b) >= 0x80   ? ((b)&3) + 1                                                        \
		: (b) >= 0x40 ? ((b)&63) << 8                                                      \
			      : (b) + 1,                                                           \
			(b) >= 0x80 ? ((b) >> 2 & 31) + 1 : 0, (b) >= 0x80 ? (b)&3 : 0             \
	}
#define SECOND_BYTE(b)                                                                             \
	{                                                                                          \
		(b) + 1, 0, 0                                                                      \
	}
#define BYTES_4(of, b) of(b), of((b) + 1), of((b) + 2), of((b) + 3)
#define BYTES_16(of, b)                                                                            \
	BYTES_4(of, b), BYTES_4(of, (b) + 4), BYTES_4(of, (b) + 8), BYTES_4(of, (b) + 12)
#define BYTES_64(of, b)                                                                            \
	BYTES_16(of, b), BYTES_16(of, (b) + 16), BYTES_16(of, (b) + 32), BYTES_16(of, (b) + 48)
#define ALL_BYTES(of) BYTES_64(of, 0), BYTES_64(of, 64), BYTES_64(of, 128), BYTES_64(of, 192)

/* The kinds of runs alternate at random, so a table takes the place of branches. */
static const struct sparse_byte sparse_bytes[2 * 256] = {ALL_BYTES(FIRST_BYTE),
							 ALL_BYTES(SECOND_BYTE)};

struct sparse_reader {
	const uint8_t *at, *end;
	uint32_t index; /* of the next register */
	bool second;    /* at is the second byte of a wide run */
};

/* Raises the first register of a run, and more behind it. */
static inline void
raise_run(uint8_t *first, unsigned more, uint8_t value)
{
	first[0] = larger(first[0], value);
	for (; __builtin_expect(more > 0, 0); more--)
		first[more] = larger(first[more], value);
}

#ifdef __x86_64__
#define SPARSE_BLOCK 64 /* bytes, each with a bit in a mask */

/* Returns one bit of each byte of a block. */
static inline AVX2 uint64_t
bits_avx2(const uint8_t *at, int bit)
{
	uint32_t low = (uint32_t)_mm256_movemask_epi8(_mm256_slli_epi16(avx2_load(at), 7 - bit));
	uint32_t high =
		(uint32_t)_mm256_movemask_epi8(_mm256_slli_epi16(avx2_load(at + 32), 7 - bit));
	return (uint64_t)high << 32 | low;
}

/*
 * Returns the second bytes of wide runs, given the bytes that look like first ones. In a row of
 * those, first and second bytes alternate. The sum's carry clears the rows that begin at an odd
 * bit. *second is that state of the block's first byte, and then of the next block's.
 */
static inline uint64_t
second_bytes(uint64_t wide, bool *second)
{
	const uint64_t even = 0x5555555555555555u;
	wide &= ~(uint64_t)*second;
	uint64_t behind = wide << 1 | *second, sum;
	*second = ckd_add(&sum, wide & ~behind & ~even, wide);
	return (even ^ sum << 1) & behind;
}

/* Returns the count of struct sparse_byte for 16 bytes. */
static inline AVX2 __m256i
counts_avx2(const uint8_t *at, uint16_t seconds)
{
	const __m256i bits = _mm256_setr_epi16(1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048,
					       4096, 8192, 16384, INT16_MIN);
	__m256i b = _mm256_cvtepu8_epi16(_mm_loadu_si128((const void *)at));
	__m256i first = _mm256_andnot_si256(_mm256_set1_epi16((short)seconds), bits);
	__m256i opcode = b & _mm256_cmpeq_epi16(first, bits);
	__m256i is_value = _mm256_cmpgt_epi16(opcode, _mm256_set1_epi16(0x7f));
	__m256i is_wide = _mm256_cmpgt_epi16(opcode, _mm256_set1_epi16(0x3f)) & ~is_value;
	__m256i narrow =
		_mm256_add_epi16(b & ~(is_value & _mm256_set1_epi16(0xfc)), _mm256_set1_epi16(1));
	return _mm256_blendv_epi8(narrow, _mm256_slli_epi16(b & _mm256_set1_epi16(63), 8), is_wide);
}

/* Returns the running sums of 16 counts. They saturate, so too many registers remain too many. */
static inline AVX2 __m256i
sums_avx2(__m256i v)
{
	v = _mm256_adds_epu16(v, _mm256_slli_si256(v, 2));
	v = _mm256_adds_epu16(v, _mm256_slli_si256(v, 4));
	v = _mm256_adds_epu16(v, _mm256_slli_si256(v, 8));
	__m256i last = _mm256_shuffle_epi8(v, _mm256_set1_epi16(0x0f0e));
	return _mm256_adds_epu16(v, _mm256_permute2x128_si256(last, last, 0x08));
}

/* Finds where all runs of a block end, and visits only those with a value. It leaves the last bytes
 * to the portable loop, and also a block that passes the last register. */
static AVX2 void
merge_sparse_avx2(uint8_t *registers, struct sparse_reader *r)
{
	for (; r->end - r->at >= SPARSE_BLOCK; r->at += SPARSE_BLOCK) {
		const uint8_t *at = r->at;
		uint16_t ends[SPARSE_BLOCK];
		bool second = r->second;
		uint32_t index = r->index;
		uint64_t values = bits_avx2(at, 7);
		uint64_t seconds = second_bytes(bits_avx2(at, 6) & ~values, &second);
		for (unsigned i = 0; i < SPARSE_BLOCK; i += 16) {
			__m256i sums = sums_avx2(counts_avx2(at + i, (uint16_t)(seconds >> i)));
			avx2_store(ends + i,
				   _mm256_add_epi16(sums, _mm256_set1_epi16((short)index)));
			index += (uint16_t)_mm256_extract_epi16(sums, 15);
		}
		if (index > HLL_REGISTERS)
			return;
		r->index = index;
		r->second = second;
		for (values &= ~seconds; values != 0; values &= values - 1) {
			unsigned i = (unsigned)__builtin_ctzll(values);
			const struct sparse_byte *b = &sparse_bytes[at[i]];
			raise_run(registers + ends[i] - b->count, b->more, b->value);
		}
	}
}
#endif

bool
hll_merge(uint8_t registers[HLL_REGISTERS], struct span value)
{
	struct sparse_reader r = {value.at + HLL_HEADER_SIZE, value.at + value.len};
	if (!hll_is_sparse(value)) {
		merge_dense(registers, r.at);
		return true;
	}
#ifdef __x86_64__
	if (has_avx2())
		merge_sparse_avx2(registers, &r);
#endif
	for (; r.at < r.end; r.at++) {
		const struct sparse_byte *b = &sparse_bytes[256 * r.second + *r.at];
		if (r.index + b->more >= HLL_REGISTERS)
			return false;
		raise_run(registers + r.index, b->more, b->value);
		r.index += b->count;
		r.second = (*r.at >> 6 == 1) & !r.second;
	}
	return r.index == HLL_REGISTERS && !r.second;
}

bool
hll_make_dense(struct hll *h)
{
	struct span value = {h->bytes, h->len};
	uint8_t registers[HLL_REGISTERS] = {0};
	if (!hll_is_sparse(value))
		return true;
	if (!hll_merge(registers, value))
		return false;
	hll_set_dense(h, registers);
	return true;
}

void
hll_init(struct hll *h)
{
	memset(h->bytes, 0, HLL_HEADER_SIZE);
	memcpy(h->bytes, "HYLL", 4);
	h->bytes[4] = SPARSE;
	h->len = (size_t)(put_run(h->bytes + HLL_HEADER_SIZE, HLL_REGISTERS, 0) - h->bytes);
}

/* Joins neighbouring runs of the same value where they fit into one, for a few runs from at on. */
static void
join_runs(struct hll *h, uint8_t *at)
{
	for (int left = MERGE_RUNS; left > 0 && hll_run_fits(at, h->bytes + h->len); left--) {
		const uint8_t *end = h->bytes + h->len;
		struct hll_run run = hll_run_at(at);
		struct hll_run next =
			at + 1 < end && run.value > 0 ? hll_run_at(at + 1) : (struct hll_run){0};
		if (next.value != run.value || run.count + next.count > VALUE_RUN_MAX ||
		    run.value == 0) {
			at += 1 + run.wide;
			continue;
		}
		put_run(at + 1, run.count + next.count, run.value);
		memmove(at, at + 1, (size_t)(end - at - 1));
		h->len--;
	}
}

static enum hll_result
become_dense(struct hll *h, struct hll_mark mark)
{
	if (!hll_make_dense(h))
		return HLL_CORRUPT;
	dense_raise(h->bytes + HLL_HEADER_SIZE, mark);
	hll_invalidate_count(h->bytes);
	return HLL_CHANGED;
}

static enum hll_result
sparse_raise(struct hll *h, struct hll_mark mark, size_t sparse_max)
{
	uint8_t *end = h->bytes + h->len, *at = h->bytes + HLL_HEADER_SIZE, *before = at;
	uint32_t first = 0;
	struct hll_run run = {0};
	if (mark.value > SPARSE_VALUE_MAX)
		return become_dense(h, mark);
	while (hll_run_fits(at, end)) {
		run = hll_run_at(at);
		if (mark.index < first + run.count)
			break;
		first += run.count;
		before = at;
		at += 1 + run.wide;
	}
	if (!hll_run_fits(at, end))
		return HLL_CORRUPT;
	if (run.value >= mark.value)
		return HLL_SAME;
	/* The run becomes up to three: what is before the register, the
	 * register, what is behind it. */
	uint8_t parts[5], *part = put_run(parts, mark.index - first, run.value);
	part = put_run(part, 1, mark.value);
	part = put_run(part, first + run.count - 1 - mark.index, run.value);
	size_t now = (size_t)(part - parts), was = 1u + run.wide;
	if (now > was && h->len + now - was > sparse_max)
		return become_dense(h, mark);
	memmove(at + now, at + was, (size_t)(end - at) - was);
	memcpy(at, parts, now);
	h->len += now - was;
	join_runs(h, before);
	hll_invalidate_count(h->bytes);
	return HLL_CHANGED;
}

enum hll_result
hll_add(struct hll *h, struct hll_mark mark, size_t sparse_max)
{
	if (hll_is_sparse((struct span){h->bytes, h->len}))
		return h->len > HLL_SIZE_MAX - HLL_SPLIT_MAX ? HLL_CORRUPT
							     : sparse_raise(h, mark, sparse_max);
	if (!dense_raise(h->bytes + HLL_HEADER_SIZE, mark))
		return HLL_SAME;
	hll_invalidate_count(h->bytes);
	return HLL_CHANGED;
}

/* ---- estimate ---- */

/* The paper's sigma: what registers that are 0 add. */
static double
sigma(double x)
{
	double factor = 1, sum = x, before;
	if (x == 1)
		return INFINITY;
	do {
		x *= x;
		before = sum;
		sum += x * factor;
		factor += factor;
	} while (sum != before);
	return sum;
}

/* The paper's tau: what registers that are full take away. */
static double
tau(double x)
{
	double factor = 1, sum = 1 - x, before;
	if (x == 0 || x == 1)
		return 0;
	do {
		x = sqrt(x);
		before = sum;
		factor *= 0.5;
		sum -= (1 - x) * (1 - x) * factor;
	} while (sum != before);
	return sum / 3;
}

#ifdef __x86_64__
static inline AVX2 uint32_t
count_equal_avx2(const uint8_t *stretch, unsigned value)
{
	const __m256i wanted = _mm256_set1_epi8((char)value), zero = _mm256_setzero_si256();
	__m256i even = zero, odd = zero;
	for (unsigned i = 0; i < STRETCH; i += 64) { /* an equal byte gives -1 */
		even = _mm256_sub_epi8(even, _mm256_cmpeq_epi8(avx2_load(stretch + i), wanted));
		odd = _mm256_sub_epi8(odd, _mm256_cmpeq_epi8(avx2_load(stretch + i + 32), wanted));
	}
	__m256i sums = _mm256_sad_epu8(_mm256_add_epi8(even, odd), zero);
	return (uint32_t)(sums[0] + sums[1] + sums[2] + sums[3]);
}

/* Counts one value after the other. That ends early, because large values are rare. It leaves the
 * last stretch to the portable loop, and returns how many registers it has done. */
static AVX2 unsigned
count_avx2(uint32_t counts[64], const uint8_t *registers)
{
	unsigned i = 0;
	for (; i < HLL_REGISTERS - STRETCH; i += STRETCH) {
		for (unsigned value = 0, left = STRETCH; value < 64 && left > 0; value++) {
			uint32_t equal = count_equal_avx2(registers + i, value);
			counts[value] += equal;
			left -= equal;
		}
	}
	return i;
}
#endif

/* Adds to counts how many registers have each value. */
static void
count_values(uint32_t counts[64], const uint8_t registers[HLL_REGISTERS])
{
	uint32_t parts[HISTOGRAMS][64] = {{0}};
	unsigned i = 0;
#ifdef __x86_64__
	i = has_avx2() ? count_avx2(counts, registers) : 0;
#endif
	for (; i < HLL_REGISTERS; i += HISTOGRAMS) {
		uint64_t word;
		memcpy(&word, registers + i, sizeof(word));
#pragma GCC unroll 8
		for (unsigned k = 0; k < HISTOGRAMS; k++)
			parts[k][word >> 8 * k & 63]++;
	}
	for (unsigned k = 0; k < HISTOGRAMS; k++)
		for (unsigned value = 0; value < 64; value++)
			counts[value] += parts[k][value];
}

uint64_t
hll_estimate(const uint8_t registers[HLL_REGISTERS])
{
	const double alpha = 0.721347520444481703680, m = HLL_REGISTERS; /* 1 / (2 ln 2) */
	uint32_t counts[64] = {0};
	count_values(counts, registers);
	double z = m * tau((m - counts[VALUE_BITS + 1]) / m);
	for (int value = VALUE_BITS; value >= 1; value--)
		z = (z + counts[value]) * 0.5;
	z += m * sigma(counts[0] / m);
	return (uint64_t)llround(alpha * m * m / z);
}
