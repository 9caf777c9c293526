/* tests/unit/app/db/cmd/values/test_hll.c - both encodings against plain registers, at every
 * size; and bytes that are none. */
#include "app/db/cmd/values/hll.h"

#include <math.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define SPARSE_MAX 3000
#define ELEMENTS   20000u

static struct span
bytes_of(const struct hll *h)
{
	return (struct span){h->bytes, h->len};
}

static struct hll_mark
draw(struct prng *prng)
{
	uint64_t element = prng_next(prng);
	return hll_mark((struct span){(uint8_t *)&element, sizeof(element)});
}

/* GET after PFADD key a b c, of redis-server 7.0.15. */
START_TEST(three_elements_make_the_bytes_of_redis)
{
	static const uint8_t want[] = {72, 89,  76, 76,  1,   0,  0,   0,   0,  0,   0,   0,  0, 0,
				       0,  128, 96, 243, 128, 80, 177, 132, 75, 251, 128, 66, 90};
	struct hll h;
	hll_init(&h);
	for (const char *c = "abc"; *c != '\0'; c++)
		ck_assert_int_eq(
			hll_add(&h, hll_mark((struct span){(const uint8_t *)c, 1}), SPARSE_MAX),
			HLL_CHANGED);
	ck_assert_uint_eq(h.len, sizeof(want));
	ck_assert_int_eq(memcmp(h.bytes, want, sizeof(want)), 0);
}
END_TEST

START_TEST(both_encodings_keep_what_plain_registers_do)
{
	static uint8_t registers[HLL_REGISTERS], merged[HLL_REGISTERS];
	struct hll sparse, dense;
	struct prng prng;
	prng_seed(&prng, 1);
	hll_init(&sparse);
	hll_init(&dense);
	ck_assert(hll_make_dense(&dense));
	for (unsigned i = 1; i <= ELEMENTS; i++) {
		struct hll_mark mark = draw(&prng);
		enum hll_result want = registers[mark.index] < mark.value ? HLL_CHANGED : HLL_SAME;
		if (want == HLL_CHANGED)
			registers[mark.index] = mark.value;
		ck_assert_int_eq(hll_add(&sparse, mark, SPARSE_MAX), want);
		ck_assert_int_eq(hll_add(&dense, mark, SPARSE_MAX), want);
		if (i % 97 != 0 && i > 200)
			continue;
		memset(merged, 0, sizeof(merged));
		ck_assert(hll_merge(merged, bytes_of(&sparse)));
		ck_assert_int_eq(memcmp(merged, registers, sizeof(merged)), 0);
		double error = fabs((double)hll_estimate(registers) / i - 1);
		ck_assert_double_lt(error, 0.05);
	}
	ck_assert(!hll_is_sparse(bytes_of(&sparse)));
	ck_assert_uint_eq(sparse.len, dense.len);
	ck_assert_int_eq(memcmp(sparse.bytes, dense.bytes, dense.len), 0);
}
END_TEST

START_TEST(a_sparse_one_may_hold_every_register)
{
	struct hll h;
	struct prng prng;
	prng_seed(&prng, 2);
	hll_init(&h);
	for (unsigned i = 0; i < HLL_REGISTERS; i++) {
		struct hll_mark mark = {i * 7919 % HLL_REGISTERS,
					(uint8_t)(1 + prng_below(&prng, 32))};
		ck_assert_int_ne(hll_add(&h, mark, SIZE_MAX), HLL_CORRUPT);
		ck_assert_uint_le(h.len, HLL_SIZE_MAX - HLL_SPLIT_MAX);
	}
	ck_assert(hll_is_sparse(bytes_of(&h)));
}
END_TEST

START_TEST(a_count_is_cached_until_it_is_invalidated)
{
	struct hll h;
	uint64_t count;
	hll_init(&h);
	ck_assert(hll_cached_count(h.bytes, &count));
	ck_assert_uint_eq(count, 0);
	hll_cache_count(h.bytes, 123456789012);
	ck_assert(hll_cached_count(h.bytes, &count));
	ck_assert_uint_eq(count, 123456789012);
	hll_invalidate_count(h.bytes);
	ck_assert(!hll_cached_count(h.bytes, &count));
}
END_TEST

START_TEST(a_value_that_is_cut_is_corrupt_or_none)
{
	static uint8_t registers[HLL_REGISTERS];
	struct hll h;
	struct prng prng;
	prng_seed(&prng, 3);
	hll_init(&h);
	for (int i = 0; i < 300; i++)
		hll_add(&h, draw(&prng), SPARSE_MAX);
	for (size_t len = 0; len < h.len; len++) {
		struct span cut = {h.bytes, len};
		ck_assert(!hll_is_one(cut) || !hll_merge(registers, cut));
	}
	ck_assert(hll_make_dense(&h));
	for (size_t len = 0; len < h.len; len++)
		ck_assert(!hll_is_one((struct span){h.bytes, len}));
}
END_TEST

START_TEST(any_bytes_behind_a_sparse_header_are_survived)
{
	static uint8_t registers[HLL_REGISTERS];
	struct prng prng;
	prng_seed(&prng, 4);
	for (int i = 0; i < 3000; i++) {
		struct hll h;
		hll_init(&h);
		h.len = HLL_HEADER_SIZE + prng_below(&prng, i % 10 == 0 ? HLL_REGISTERS : 200);
		for (size_t k = HLL_HEADER_SIZE; k < h.len; k++)
			h.bytes[k] = (uint8_t)prng_next(&prng);
		hll_merge(registers, bytes_of(&h));
		for (int k = 0; k < 20; k++)
			hll_add(&h, draw(&prng), SPARSE_MAX);
		hll_make_dense(&h);
	}
}
END_TEST

/* Fills h with random runs of about all registers. Many second bytes look like opcodes. */
static void
draw_runs(struct hll *h, struct prng *prng)
{
	uint32_t index = 0, total = HLL_REGISTERS, wide_in = 2 + (uint32_t)prng_below(prng, 20);
	if (prng_below(prng, 4) == 0)
		total = 1 + (uint32_t)prng_below(prng, 8 * HLL_REGISTERS);
	hll_init(h);
	for (h->len = HLL_HEADER_SIZE; index < total && h->len < HLL_REGISTERS;) {
		uint8_t *at = h->bytes + h->len;
		at[0] = (uint8_t)prng_next(prng);
		at[1] = (uint8_t)prng_next(prng);
		if (prng_below(prng, wide_in) == 0)
			at[0] = total > HLL_REGISTERS ? 0x40 | (at[0] & 63) : 0x40;
		else if (at[0] >> 6 == 1)
			at[0] |= 0x80;
		struct hll_run run = hll_run_at(at);
		if (index + run.count <= total) {
			index += run.count;
			h->len += 1u + run.wide;
		}
	}
}

START_TEST(a_sparse_merge_equals_one_run_at_a_time)
{
	static uint8_t merged[HLL_REGISTERS], want[HLL_REGISTERS];
	static struct hll h;
	struct prng prng;
	prng_seed(&prng, 5);
	for (int round = 0; round < 2000; round++) {
		uint32_t index = 0;
		draw_runs(&h, &prng);
		memset(merged, round % 20, sizeof(merged));
		memset(want, round % 20, sizeof(want));
		for (size_t at = HLL_HEADER_SIZE; at < h.len;) {
			struct hll_run run = hll_run_at(h.bytes + at);
			for (uint32_t i = index; i < index + run.count && i < HLL_REGISTERS; i++)
				want[i] = want[i] > run.value ? want[i] : run.value;
			index += run.count;
			at += 1u + run.wide;
		}
		ck_assert_int_eq(hll_merge(merged, bytes_of(&h)), index == HLL_REGISTERS);
		ck_assert(index != HLL_REGISTERS || memcmp(merged, want, sizeof(want)) == 0);
	}
}
END_TEST

/* Sets count registers from first on, and returns the bytes behind the header. */
static const uint8_t *
runs_of(struct hll *h, unsigned first, unsigned count, uint8_t value)
{
	hll_init(h);
	for (unsigned i = first; i < first + count; i++)
		hll_add(h, (struct hll_mark){.index = (uint16_t)i, .value = value}, SPARSE_MAX);
	return h->bytes + HLL_HEADER_SIZE;
}

/* ZERO_RUN_MAX, VALUE_RUN_MAX and SPARSE_VALUE_MAX. The opcodes of Redis are ZERO 00xxxxxx, XZERO
 * 01xxxxxx yyyyyyyy and VAL 1vvvvvxx; each number is stored less 1. */
START_TEST(sparse_opcodes_end_at_64_zeros_4_values_and_the_value_32)
{
	static struct hll h;
	ck_assert_mem_eq(runs_of(&h, 64, 1, 1), "\x3f\x80", 2);
	ck_assert_mem_eq(runs_of(&h, 65, 1, 1), "\x40\x40\x80", 3);
	ck_assert_mem_eq(runs_of(&h, 0, 4, 1), "\x83\x7f", 2);
	ck_assert_mem_eq(runs_of(&h, 0, 5, 1), "\x83\x80\x7f", 3);
	ck_assert_mem_eq(runs_of(&h, 0, 1, 32), "\xfc\x7f", 2);
	runs_of(&h, 0, 1, 33);
	ck_assert(!hll_is_sparse(bytes_of(&h)));
}
END_TEST

START_TEST(all_dense_registers_at_once_equal_one_at_a_time)
{
	static uint8_t registers[HLL_REGISTERS], merged[HLL_REGISTERS], want[HLL_REGISTERS];
	static struct hll at_once, singly;
	struct prng prng;
	prng_seed(&prng, 4);
	for (unsigned round = 0; round < 20; round++) {
		hll_init(&at_once);
		for (uint16_t i = 0; i < HLL_REGISTERS; i++) {
			registers[i] = (uint8_t)prng_below(&prng, 64);
			merged[i] = (uint8_t)prng_below(&prng, 64);
			want[i] = registers[i] > merged[i] ? registers[i] : merged[i];
			hll_dense_set(singly.bytes + HLL_HEADER_SIZE, i, registers[i]);
		}
		hll_set_dense(&at_once, registers);
		ck_assert(hll_is_one(bytes_of(&at_once)) && !hll_is_sparse(bytes_of(&at_once)));
		ck_assert_int_eq(memcmp(at_once.bytes + HLL_HEADER_SIZE,
					singly.bytes + HLL_HEADER_SIZE,
					sizeof(singly.bytes) - HLL_HEADER_SIZE),
				 0);
		ck_assert(hll_merge(merged, bytes_of(&at_once)));
		ck_assert_int_eq(memcmp(merged, want, sizeof(want)), 0);
	}
}
END_TEST

/* Shifting takes each register through both the vector loop and the portable one. */
START_TEST(an_estimate_does_not_depend_on_the_order_of_the_registers)
{
	static uint8_t twice[2 * HLL_REGISTERS];
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned least = 0; least <= 40; least += 8) {
		for (unsigned i = 0; i < HLL_REGISTERS; i++)
			twice[i] = twice[HLL_REGISTERS + i] =
				(uint8_t)(least + prng_below(&prng, 64 - least));
		for (unsigned shift = 1; shift < HLL_REGISTERS; shift += 257)
			ck_assert_uint_eq(hll_estimate(twice + shift), hll_estimate(twice));
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"hll", three_elements_make_the_bytes_of_redis,
		both_encodings_keep_what_plain_registers_do, a_sparse_one_may_hold_every_register,
		a_count_is_cached_until_it_is_invalidated, a_value_that_is_cut_is_corrupt_or_none,
		any_bytes_behind_a_sparse_header_are_survived,
		a_sparse_merge_equals_one_run_at_a_time,
		all_dense_registers_at_once_equal_one_at_a_time,
		an_estimate_does_not_depend_on_the_order_of_the_registers,
		sparse_opcodes_end_at_64_zeros_4_values_and_the_value_32);
}
