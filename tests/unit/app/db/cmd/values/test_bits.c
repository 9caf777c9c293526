/* tests/unit/app/db/cmd/values/test_bits.c - bit operations against a model that looks at one bit
 * at a time. */
#include "app/db/cmd/values/bits.h"

#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define BYTES_MAX  40
#define LONG_BYTES 900 /* bytes: several blocks of each vector loop, and a rest */
#define ROUNDS     20000

static unsigned
model_bit(const uint8_t *bytes, uint64_t bit)
{
	return (bytes[bit >> 3] & (0x80u >> (bit & 7))) != 0;
}

/* Long runs of equal bits are as frequent as noise: the word loops must be met. */
static void
scribble(struct prng *prng, uint8_t *bytes, size_t len)
{
	static const uint8_t plain[] = {0x00, 0xff};
	for (size_t i = 0; i < len; i++)
		bytes[i] = plain[len & 1];
	for (uint64_t n = prng_below(prng, 4); n > 0; n--)
		bytes[prng_below(prng, len)] = (uint8_t)prng_next(prng);
}

START_TEST(counts_and_positions_are_those_of_the_model)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint8_t bytes[LONG_BYTES];
		size_t len = 1 + prng_below(&prng, round % 4 == 0 ? LONG_BYTES : BYTES_MAX);
		scribble(&prng, bytes, len);
		for (size_t i = 0; round % 8 == 0 && i < len; i++)
			bytes[i] = (uint8_t)prng_next(&prng);
		uint64_t first = prng_below(&prng, len * 8);
		uint64_t last = first + prng_below(&prng, len * 8 - first), count = 0;
		int64_t found[2] = {-1, -1};
		for (uint64_t bit = last + 1; bit-- > first;) {
			count += model_bit(bytes, bit);
			found[model_bit(bytes, bit)] = (int64_t)bit;
		}
		struct span value = {bytes, len};
		ck_assert_uint_eq(bits_count(value, first, last), count);
		ck_assert_int_eq(bits_find(value, 0, first, last), found[0]);
		ck_assert_int_eq(bits_find(value, 1, first, last), found[1]);
	}
}
END_TEST

static uint8_t
model_gate(enum bit_gate gate, unsigned a, unsigned b)
{
	const unsigned results[] = {[BIT_AND] = a & b,
				    [BIT_OR] = a | b,
				    [BIT_XOR] = a ^ b,
				    [BIT_AND_NOT] = a & ~b,
				    [BIT_NOR] = ~(a | b)};
	return (uint8_t)results[gate];
}

/* The operands have any length and alignment, and either may be the destination. */
START_TEST(combined_strings_are_those_of_the_model)
{
	struct prng prng;
	prng_seed(&prng, 3);
	for (unsigned round = 0; round < ROUNDS / 8; round++) {
		uint8_t rooms[3][LONG_BYTES + 32], want[sizeof(rooms[0])];
		for (size_t i = 0; i < sizeof(rooms); i++)
			rooms[i % 3][i / 3] = (uint8_t)prng_next(&prng);
		enum bit_gate gate = (enum bit_gate)prng_below(&prng, BIT_NOR + 1);
		size_t len = prng_below(&prng, LONG_BYTES), skew = prng_below(&prng, 32);
		struct span a = {rooms[0] + skew, round & 1 ? len : prng_below(&prng, len + 1)};
		struct span b = {rooms[1] + skew, round & 2 ? len : prng_below(&prng, len + 1)};
		uint8_t *room = rooms[round % 3];
		memcpy(want, room, sizeof(want));
		for (size_t i = 0; i < len; i++)
			want[skew + i] =
				model_gate(gate, i < a.len ? a.at[i] : 0, i < b.len ? b.at[i] : 0);
		bits_combine(room + skew, len, gate, a, b);
		ck_assert_int_eq(memcmp(room, want, sizeof(want)), 0);
	}
}
END_TEST

START_TEST(folded_strings_are_those_of_the_model)
{
	enum { SOURCES = 6, LONGEST = 9000 };
	static uint8_t rooms[SOURCES + 1][LONGEST + 64], want[sizeof(rooms[0])];
	struct prng prng;
	prng_seed(&prng, 4);
	for (unsigned round = 0; round < 400; round++) {
		struct span sources[SOURCES];
		enum bit_gate gate = (enum bit_gate)prng_below(&prng, BIT_NOR + 1);
		unsigned count = 2 + (unsigned)prng_below(&prng, SOURCES - 1);
		size_t len = prng_below(&prng, round & 4 ? LONGEST : 400), skew = round % 31;
		for (unsigned k = 0; k < count; k++) {
			scribble(&prng, rooms[k], len + skew);
			sources[k] = (struct span){rooms[k] + skew,
						   round & 1 ? len : prng_below(&prng, len + 1)};
		}
		uint8_t *room = rooms[round & 2 ? 0 : SOURCES];
		memcpy(want, room, sizeof(want));
		for (size_t i = 0; i < len; i++)
			for (unsigned k = 0; k < count; k++) {
				uint8_t next = i < sources[k].len ? sources[k].at[i] : 0;
				want[skew + i] =
					k == 0 ? next : model_gate(gate, want[skew + i], next);
			}
		bits_fold(room + skew, len, gate, sources, count);
		ck_assert_int_eq(memcmp(room, want, sizeof(want)), 0);
	}
}
END_TEST

START_TEST(a_field_holds_what_was_written_and_its_neighbours_stay)
{
	struct prng prng;
	prng_seed(&prng, 2);
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint8_t bytes[BYTES_MAX], before[BYTES_MAX];
		struct bit_field f = {.is_signed = prng_below(&prng, 2)};
		f.width = (uint8_t)(1 + prng_below(&prng, f.is_signed ? 64 : 63));
		f.offset = prng_below(&prng, BYTES_MAX * 8 - f.width);
		scribble(&prng, bytes, BYTES_MAX);
		memcpy(before, bytes, BYTES_MAX);
		int64_t wanted;
		unsigned changed = 0;
		ck_assert(bits_add(&f, BIT_WRAP, (int64_t)prng_next(&prng), 0, &wanted));
		bits_write(bytes, &f, wanted);
		ck_assert_int_eq(bits_read((struct span){bytes, BYTES_MAX}, &f), wanted);
		for (uint64_t bit = 0; bit < BYTES_MAX * 8; bit++)
			changed += (bit < f.offset || bit >= f.offset + f.width) &&
				   model_bit(bytes, bit) != model_bit(before, bit);
		ck_assert_uint_eq(changed, 0);
	}
}
END_TEST

START_TEST(behind_the_end_there_are_zeros)
{
	static const uint8_t byte[] = {0xff};
	struct bit_field f = {.width = 8, .offset = 4};
	ck_assert_int_eq(bits_read((struct span){byte, 1}, &f), 0xf0);
	f.offset = 1000;
	ck_assert_int_eq(bits_read((struct span){byte, 1}, &f), 0);
	ck_assert_int_eq(bits_read((struct span){NULL, 0}, &f), 0);
}
END_TEST

START_TEST(overflow_wraps_saturates_or_fails)
{
	static const struct {
		bool is_signed;
		uint8_t width;
		int64_t start, by, wrapped, saturated;
		bool fits;
	} cases[] = {
		{true, 8, 127, 1, -128, 127, false},
		{true, 8, -128, -1, 127, -128, false},
		{true, 8, 100, 27, 127, 127, true},
		{true, 8, 300, 0, 44, 127, false},
		{true, 1, 0, 1, -1, 0, false},
		{true, 64, INT64_MAX, 1, INT64_MIN, INT64_MAX, false},
		{true, 64, INT64_MIN, -1, INT64_MAX, INT64_MIN, false},
		{true, 64, INT64_MIN, INT64_MAX, -1, -1, true},
		/* As redis-server. */
		{true, 5, INT64_MIN, 0, 0, 15, false},
		{true, 5, -17, 0, 15, -16, false},
		{false, 8, 255, 1, 0, 255, false},
		{false, 8, 0, -1, 255, 0, false},
		/* Taken modulo 2^64: very large. */
		{false, 8, -1, 0, 255, 255, false},
		{false, 63, INT64_MAX, 1, 0, INT64_MAX, false},
		{false, 63, 0, INT64_MIN, 0, 0, false},
		{false, 1, 1, 0, 1, 1, true},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bit_field f = {.is_signed = cases[i].is_signed, .width = cases[i].width};
		int64_t got = 0;
		ck_assert(bits_add(&f, BIT_WRAP, cases[i].start, cases[i].by, &got));
		ck_assert_msg(got == cases[i].wrapped, "case %zu: %ld", i, got);
		ck_assert(bits_add(&f, BIT_SATURATE, cases[i].start, cases[i].by, &got));
		ck_assert_msg(got == cases[i].saturated, "case %zu: %ld", i, got);
		ck_assert_int_eq(bits_add(&f, BIT_FAIL, cases[i].start, cases[i].by, &got),
				 cases[i].fits);
	}
}
END_TEST

START_TEST(long_strings_are_counted_at_any_alignment)
{
	static uint8_t bytes[20000];
	struct prng prng;
	prng_seed(&prng, 105);
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)prng_next(&prng);
	for (size_t first = 0; first < 200; first++) {
		size_t last = first + prng_below(&prng, sizeof(bytes) - first);
		uint64_t count = 0;
		for (size_t i = first; i <= last; i++)
			count += (uint64_t)__builtin_popcount(bytes[i]);
		ck_assert_uint_eq(
			bits_count((struct span){bytes, sizeof(bytes)}, 8 * first, 8 * last + 7),
			count);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("bits", counts_and_positions_are_those_of_the_model,
			 combined_strings_are_those_of_the_model,
			 folded_strings_are_those_of_the_model,
			 a_field_holds_what_was_written_and_its_neighbours_stay,
			 behind_the_end_there_are_zeros, overflow_wraps_saturates_or_fails,
			 long_strings_are_counted_at_any_alignment);
}
