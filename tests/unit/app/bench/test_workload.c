/* tests/unit/app/bench/test_workload.c - keys, values and requests. */
#include <stdlib.h>
#include <string.h>

#include "app/bench/workload.h"
#include "proto/resp/parser.h"
#include "tests/unit/runner.h"

#define KEYS 10000

static struct workload
workload_of(uint32_t key_size, uint32_t value_min, uint32_t value_max)
{
	struct bench_options o = {.keys = KEYS,
				  .key_size = key_size,
				  .value_min = value_min,
				  .value_max = value_max,
				  .get_share = 0.5};
	struct workload w;
	ck_assert(workload_init(&w, &o));
	return w;
}

/* The request as its arguments; the bytes are the caller's to free. */
static uint32_t
request(const struct workload *w, enum workload_op op, uint32_t key, struct span argv[4],
	uint8_t **bytes)
{
	static const struct resp_limits limits = {.bulk_max = 1u << 30};
	struct resp_parser parser = {0};
	struct resp_command command;
	*bytes = malloc(w->request_max); /* its end is where a sanitizer looks */
	ck_assert_ptr_nonnull(*bytes);
	size_t len = workload_request(w, op, key, *bytes, NULL);
	ck_assert_uint_le(len, w->request_max);
	ck_assert_int_eq(resp_parse(&parser, &limits, *bytes, len, argv, 4, &command), RESP_OK);
	ck_assert_uint_eq(command.size, len);
	return command.argc;
}

START_TEST(a_get_is_one_command_with_a_key)
{
	struct workload w = workload_of(16, 64, 64);
	struct span argv[4];
	uint8_t *bytes;
	ck_assert_uint_eq(request(&w, WORKLOAD_GET, 7, argv, &bytes), 2);
	ck_assert(span_equal(argv[0], SPAN("GET")));
	ck_assert_uint_eq(argv[1].len, 16);
	free(bytes);
	workload_free(&w);
}
END_TEST

START_TEST(a_set_carries_the_value_of_its_key)
{
	static const uint32_t sizes[][2] = {{1, 1},   {7, 7},    {8, 8},    {9, 9},
					    {64, 64}, {1, 2000}, {600, 600}};
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct workload w = workload_of(20, sizes[i][0], sizes[i][1]);
		for (uint32_t key = 0; key < 50; key++) {
			struct span argv[4];
			uint8_t *bytes;
			ck_assert_uint_eq(request(&w, WORKLOAD_SET, key, argv, &bytes), 3);
			ck_assert_uint_eq(argv[1].len, 20);
			ck_assert_uint_eq(argv[2].len, workload_value_size(&w, key));
			ck_assert_uint_ge(argv[2].len, sizes[i][0]);
			ck_assert_uint_le(argv[2].len, sizes[i][1]);
			ck_assert(workload_value_is(&w, key, 0, argv[2]));
			free(bytes);
		}
		workload_free(&w);
	}
}
END_TEST

START_TEST(a_value_is_checked_in_any_two_pieces)
{
	struct workload w = workload_of(16, 64, 64);
	struct span argv[4];
	uint8_t *bytes;
	request(&w, WORKLOAD_SET, 3, argv, &bytes);
	for (uint32_t cut = 0; cut <= 64; cut++) {
		struct span head = {argv[2].at, cut}, tail = {argv[2].at + cut, 64 - cut};
		ck_assert(workload_value_is(&w, 3, 0, head));
		ck_assert(workload_value_is(&w, 3, cut, tail));
	}
	for (uint32_t i = 0; i < 64; i++) {
		uint8_t *byte = (uint8_t *)(uintptr_t)argv[2].at + i;
		*byte ^= 1;
		ck_assert(!workload_value_is(&w, 3, 0, argv[2]));
		*byte ^= 1;
	}
	ck_assert(!workload_value_is(&w, 4, 0, argv[2]));
	free(bytes);
	workload_free(&w);
}
END_TEST

static int
compare_keys(const void *a, const void *b)
{
	return memcmp(a, b, 16);
}

START_TEST(no_two_keys_are_the_same)
{
	static uint8_t keys[KEYS][16];
	struct workload w = workload_of(16, 1, 1);
	for (uint32_t key = 0; key < KEYS; key++) {
		struct span argv[4];
		uint8_t *bytes;
		request(&w, WORKLOAD_GET, key, argv, &bytes);
		memcpy(keys[key], argv[1].at, 16);
		free(bytes);
	}
	qsort(keys, KEYS, 16, compare_keys);
	for (uint32_t i = 1; i < KEYS; i++)
		ck_assert_int_ne(memcmp(keys[i - 1], keys[i], 16), 0);
	workload_free(&w);
}
END_TEST

/* Bytes of a request for key 5 of 6, with names and digits that are made from keys in front
 * of the eyes of who reads this. */
static void
expect_request(const char *line, bool inlined, const char *expected)
{
	struct bench_options o = {.keys = 6,
				  .key_size = 16,
				  .value_min = 8,
				  .value_max = 8,
				  .command = line,
				  .inlined = inlined};
	struct workload w;
	uint8_t bytes[1000], wanted[1000], one[100], *to = wanted;
	ck_assert_msg(workload_init(&w, &o), "%s", line);
	size_t len = workload_request(&w, WORKLOAD_COMMAND, 5, bytes, NULL);
	ck_assert_uint_le(len, w.request_max);
	for (; *expected != '\0'; expected++) {
		if (*expected != 'K' && *expected != 'k' && *expected != 'V') {
			*to++ = (uint8_t)*expected;
			continue;
		}
		/* "$16 name" and "$8 value" end a SET. K: key 5, k: key 0, V: the value of 0. */
		size_t size =
			workload_request(&w, WORKLOAD_SET, *expected == 'K' ? 5 : 0, one, NULL);
		const uint8_t *from = one + size - (*expected == 'V' ? 10 : 16 + 2 + 4 + 8 + 2);
		size = *expected == 'V' ? 8 : 16;
		memcpy(to, from, size);
		to += size;
	}
	ck_assert_msg(len == (size_t)(to - wanted) && memcmp(bytes, wanted, len) == 0, "%s: %.*s",
		      line, (int)len, (char *)bytes);
	workload_free(&w);
}

START_TEST(a_command_is_written_as_its_template_says)
{
	expect_request("PING", false, "*1\r\n$4\r\nPING\r\n");
	expect_request("PING", true, "PING\r\n");
	expect_request("GET {key}", true, "GET K\r\n");
	expect_request(" LRANGE  list 0 99 ", false,
		       "*4\r\n$6\r\nLRANGE\r\n$4\r\nlist\r\n$1\r\n0\r\n$2\r\n99\r\n");
	expect_request("INCR n:{key}:x", false, "*2\r\n$4\r\nINCR\r\n$20\r\nn:K:x\r\n");
	expect_request("MSET {key} 1 {key} {value}", false,
		       "*5\r\n$4\r\nMSET\r\n$16\r\nK\r\n$1\r\n1\r\n$16\r\nk\r\n$8\r\nV\r\n");
	expect_request("eval return\t{\t1,\n{}} 0", false,
		       "*3\r\n$4\r\neval\r\n$15\r\nreturn\t{\t1,\n{}}\r\n$1\r\n0\r\n");
}
END_TEST

START_TEST(numbers_of_keys_have_ten_digits_and_are_spread)
{
	struct bench_options o = {.keys = KEYS,
				  .key_size = 16,
				  .value_min = 1,
				  .value_max = 1,
				  .command = "{number}"};
	struct workload w;
	unsigned low = 0;
	ck_assert(workload_init(&w, &o));
	for (uint32_t key = 0; key < KEYS; key++) {
		struct span argv[4];
		uint8_t *bytes;
		ck_assert_uint_eq(request(&w, WORKLOAD_COMMAND, key, argv, &bytes), 1);
		ck_assert_uint_eq(argv[0].len, 10);
		for (size_t i = 0; i < 10; i++)
			ck_assert(argv[0].at[i] >= '0' && argv[0].at[i] <= '9');
		low += argv[0].at[0] < '5';
		free(bytes);
	}
	ck_assert_uint_ge(low, KEYS / 2 - KEYS / 20);
	ck_assert_uint_le(low, KEYS / 2 + KEYS / 20);
	workload_free(&w);
}
END_TEST

/* An inline command ends with CRLF, which is two bytes of text and may be a part of its own. */
START_TEST(a_template_has_so_many_bytes_and_parts_and_no_more)
{
	static struct template t;
	for (unsigned past = 0; past <= 1; past++) {
		char text[TEMPLATE_TEXT_MAX] = "", keys[TEMPLATE_TEXT_MAX], *at = keys;
		memset(text, 'x', TEMPLATE_TEXT_MAX - 2 + past);
		ck_assert(template_read(&t, text, 16, true) == !past);
		for (unsigned i = 0; i < TEMPLATE_PARTS_MAX - 1 + past; i++)
			at = stpcpy(at, "{key}");
		ck_assert(template_read(&t, keys, 16, true) == !past);
	}
}
END_TEST

START_TEST(a_request_is_the_same_with_its_gap_filled)
{
	static uint8_t whole[3 * WORKLOAD_GAP_MIN], around[3 * WORKLOAD_GAP_MIN];
	for (uint32_t size = WORKLOAD_GAP_MIN - 1; size <= WORKLOAD_GAP_MIN; size++) {
		struct bench_options o = {.keys = 6,
					  .key_size = 16,
					  .value_min = size,
					  .value_max = size,
					  .command = "MSET {key} {value} {key} {value}"};
		struct workload w;
		struct workload_gap gap = {0};
		ck_assert(workload_init(&w, &o));
		size_t len = workload_request(&w, WORKLOAD_COMMAND, 5, whole, NULL);
		size_t less = workload_request(&w, WORKLOAD_COMMAND, 5, around, &gap);
		ck_assert_uint_eq(less + gap.bytes.len, len);
		ck_assert((gap.at != NULL) == (size == WORKLOAD_GAP_MIN));
		if (gap.at != NULL) {
			memmove(gap.at + gap.bytes.len, gap.at, (size_t)(around + less - gap.at));
			memcpy(gap.at, gap.bytes.at, gap.bytes.len);
		}
		ck_assert_mem_eq(around, whole, len);
		workload_free(&w);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("workload", a_get_is_one_command_with_a_key,
			 a_set_carries_the_value_of_its_key, a_value_is_checked_in_any_two_pieces,
			 no_two_keys_are_the_same, a_command_is_written_as_its_template_says,
			 numbers_of_keys_have_ten_digits_and_are_spread,
			 a_template_has_so_many_bytes_and_parts_and_no_more,
			 a_request_is_the_same_with_its_gap_filled);
}
