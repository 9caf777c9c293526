/* tests/unit/proto/base/test_copy.c - copy_streaming() beside memmove(). */
#include "proto/base/copy.h"

#include <stdint.h>
#include <string.h>

#include "tests/unit/runner.h"

#define SIZE (4 * COPY_STREAMING_MIN)

static alignas(64) uint8_t ours[SIZE], libc[SIZE];

static void
fill(void)
{
	for (uint32_t i = 0; i < SIZE; i++)
		ours[i] = libc[i] = (uint8_t)(i * 2654435761u >> 24);
}

static void
compare(size_t to, size_t from, size_t len)
{
	copy_streaming(ours + to, ours + from, len);
	memmove(libc + to, libc + from, len);
	ck_assert_msg(memcmp(ours, libc, SIZE) == 0, "%zu bytes from %zu to %zu", len, from, to);
}

START_TEST(both_ends_may_lie_anywhere_in_a_line)
{
	fill();
	for (size_t to = 0; to < 64; to++)
		for (size_t more = 0; more < 66; more += 13)
			compare(to, SIZE / 2 + more, COPY_STREAMING_MIN - 1 + more);
}
END_TEST

START_TEST(source_and_target_may_overlap)
{
	const size_t len = COPY_STREAMING_MIN + 5, gaps[] = {0, 1, 64, len - 1, len};
	for (size_t i = 0; i < sizeof(gaps) / sizeof(gaps[0]); i++) {
		fill();
		compare(3, 3 + gaps[i], len);
		fill();
		compare(3 + gaps[i], 3, len);
	}
}
END_TEST

START_TEST(pieces_may_have_any_length)
{
	static const size_t lens[] = {0, 1, 63, 64, 65, 127, 128, 1448, 64, 64, 5, 200};
	const size_t count = sizeof(lens) / sizeof(lens[0]);
	for (size_t to = 0; to < 128; to++)
		for (size_t pieces = 1; pieces <= count; pieces++) {
			struct copy_stream s = {.to = ours + to, .prefetches = to >= 64};
			size_t done = 0;
			memset(ours, 0, 4096);
			memset(libc, 0, 4096);
			for (size_t i = 0; i < pieces; i++) {
				uint8_t piece[1448];
				size_t len = lens[(to + i) % count];
				for (size_t k = 0; k < len; k++)
					piece[k] = (uint8_t)(1 + (done + k) % 251);
				copy_stream_add(&s, piece, len);
				memcpy(libc + to + done, piece, len);
				done += len;
			}
			copy_stream_end(&s);
			ck_assert_mem_eq(ours, libc, 4096);
		}
}
END_TEST

START_TEST(a_fetching_copy_writes_only_its_bytes)
{
	fill();
	for (size_t to = 0; to < 64; to++)
		for (size_t len = 0; len < 200; len++) {
			copy_fetching(ours + to, ours + 4096 + len, len);
			memcpy(libc + to, libc + 4096 + len, len);
			ck_assert_mem_eq(ours, libc, 512);
		}
}
END_TEST

int
main(void)
{
	return RUN_CASES("copy", both_ends_may_lie_anywhere_in_a_line,
			 source_and_target_may_overlap, pieces_may_have_any_length,
			 a_fetching_copy_writes_only_its_bytes);
}
