/* tests/unit/app/data/stream/test_stream.c - what one lcore can see of the replication stream;
 * several at once: tests/stress/stream.c. */
#include "app/data/stream/stream.h"

#include <stdlib.h>
#include <string.h>

#include "app/sys/threads/ipc/relax.h"
#include "tests/unit/runner.h"

#define SEGMENT   4096u
#define OWN       4u
#define ON_DEMAND 60u
#define MOST      (OWN + ON_DEMAND - STREAM_LCORES_MAX)
#define BACKLOG   (3u * SEGMENT)

static alignas(64) uint8_t own[OWN * SEGMENT], on_demand[ON_DEMAND * SEGMENT];
static struct stream stream;
static unsigned released;

static void
begin_with(uint32_t referenced_max)
{
	released = 0;
	stream_init(&stream,
		    &(struct stream_memory){.own = own,
					    .on_demand = on_demand,
					    .own_count = OWN,
					    .on_demand_count = ON_DEMAND,
					    .segment = SEGMENT,
					    .referenced_max = referenced_max},
		    BACKLOG);
}

static void
begin(void)
{
	begin_with(0);
}

static uint8_t
byte_at(uint64_t offset)
{
	return (uint8_t)(offset * 31 + (offset >> 8) * 7);
}

/* As many bytes as told, each made of its offset. */
static void
append(size_t len)
{
	uint8_t *bytes = malloc(len + 1);
	uint64_t from = stream_end(&stream);
	for (size_t i = 0; i < len; i++)
		bytes[i] = byte_at(from + i);
	ck_assert_uint_eq(stream_append(&stream, 1, (struct span){bytes, len}), from + len);
	free(bytes);
}

static bool
reads(uint64_t from, size_t len)
{
	uint8_t *bytes = malloc(len + 1);
	bool whole = stream_read(&stream, from, bytes, len);
	size_t right = 0;
	while (right < len && bytes[right] == byte_at(from + right))
		right++;
	free(bytes);
	ck_assert(!whole || right == len);
	return whole;
}

static void
release(void *at, size_t size)
{
	ck_assert((uint8_t *)at >= on_demand &&
		  (uint8_t *)at + size <= on_demand + sizeof(on_demand));
	memset(at, 0, size);
	released++;
}

static uint64_t
stream_memory_used(const struct stream *s)
{
	uint64_t blocks = 0;
	for (uint32_t i = 0; i < STREAM_SEGMENTS_MAX / 64; i++)
		blocks += (uint64_t)__builtin_popcountll(
			atomic_load_explicit(&s->written[i], memory_order_relaxed));
	return blocks << s->segment_bits;
}

START_TEST(what_was_appended_is_read_whatever_its_length)
{
	static const size_t lengths[] = {0, 1, 7, 8, 4095, 4096, 4097, 9001, 20 * SEGMENT + 5};
	begin();
	stream_need(&stream, 0, 0);
	for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		uint64_t from = stream_end(&stream);
		append(lengths[i]);
		ck_assert_uint_eq(stream_committed(&stream), from + lengths[i]);
		ck_assert(reads(from, lengths[i]));
	}
	ck_assert(reads(0, stream_end(&stream)));
}
END_TEST

START_TEST(the_backlog_is_kept_and_what_is_older_is_refused)
{
	begin();
	for (unsigned i = 0; i < 500; i++) {
		append(1000);
		uint64_t end = stream_end(&stream), oldest = stream_oldest(&stream);
		ck_assert(end < BACKLOG ? oldest == 0 : end - oldest >= BACKLOG);
		ck_assert_uint_le(end - oldest, BACKLOG + 2 * SEGMENT);
		ck_assert(reads(oldest, end - oldest));
		ck_assert(oldest == 0 || !reads(oldest - 1, 1));
	}
}
END_TEST

START_TEST(a_replica_gets_all_it_needs_as_long_as_there_is_memory)
{
	begin();
	append(10 * SEGMENT);
	uint64_t from = stream_end(&stream);
	stream_need(&stream, 5, from);
	append((MOST - 2) * SEGMENT);
	ck_assert(reads(from, stream_end(&stream) - from));
	append(3 * SEGMENT);
	ck_assert(!reads(from, 1));
	ck_assert_uint_ge(stream_end(&stream) - stream_oldest(&stream), (MOST - 1) * SEGMENT);
}
END_TEST

START_TEST(the_backlog_is_extended_while_a_replica_is_awaited)
{
	begin();
	stream.extended = 20 * SEGMENT;
	append(10 * SEGMENT);
	uint64_t oldest = stream_oldest(&stream);
	ck_assert_uint_gt(oldest, 0);
	stream.awaited = 1;
	append(15 * SEGMENT);
	ck_assert(reads(oldest, 25 * SEGMENT - oldest));
	append(15 * SEGMENT);
	ck_assert(reads(20 * SEGMENT, 20 * SEGMENT));
	ck_assert_uint_le(stream_on_demand_bytes(&stream), (22 - OWN) * SEGMENT);
	stream.awaited = 0;
	ck_assert_uint_gt(stream_give_back(&stream, 100, release), 10);
	ck_assert_uint_le(stream_on_demand_bytes(&stream), 8 * SEGMENT);
}
END_TEST

START_TEST(memory_that_no_replica_needs_any_more_is_given_back)
{
	begin();
	uint64_t before = stream_memory_used(&stream);
	stream_need(&stream, 0, 0);
	stream_need(&stream, 1, 0);
	append(40 * SEGMENT);
	ck_assert_uint_ge(stream_memory_used(&stream), 40 * SEGMENT);
	ck_assert_uint_eq(stream_give_back(&stream, 100, release), 0);
	stream_need(&stream, 0, 40 * SEGMENT);
	ck_assert_uint_eq(stream_give_back(&stream, 100, release), 0);
	stream_need(&stream, 1, STREAM_NEEDS_NOTHING);
	ck_assert_uint_eq(stream_give_back(&stream, 2, release), 2);
	ck_assert_uint_gt(stream_give_back(&stream, 100, release), 20);
	ck_assert_uint_eq(stream_give_back(&stream, 100, release), 0);
	ck_assert_uint_le(stream_memory_used(&stream), before + BACKLOG + 4 * SEGMENT);
	uint64_t oldest = stream_oldest(&stream), end = stream_end(&stream);
	ck_assert_uint_ge(end - oldest, BACKLOG);
	ck_assert(reads(oldest, end - oldest));
	append(30 * SEGMENT);
	ck_assert(reads(end, 30 * SEGMENT));
}
END_TEST

START_TEST(steady_writes_use_the_same_memory_again)
{
	begin();
	append(20 * SEGMENT);
	uint64_t used = stream_memory_used(&stream);
	for (unsigned i = 0; i < 300; i++) {
		append(SEGMENT);
		stream_give_back(&stream, 100, release);
	}
	ck_assert_uint_eq(stream_memory_used(&stream), used);
	ck_assert_uint_eq(released, 0);
}
END_TEST

START_TEST(a_new_history_counts_from_its_offset_and_holds_nothing_older)
{
	static const uint64_t offsets[] = {1000000, 17, 0, 1ull << 40};
	begin();
	for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
		append(5000);
		stream_restart(&stream, offsets[i]);
		ck_assert_uint_eq(stream_end(&stream), offsets[i]);
		ck_assert_uint_eq(stream_committed(&stream), offsets[i]);
		ck_assert_uint_eq(stream_oldest(&stream), offsets[i]);
		ck_assert(offsets[i] == 0 || !reads(offsets[i] - 1, 1));
		stream_need(&stream, 0, offsets[i]);
		append(10 * SEGMENT);
		ck_assert(reads(offsets[i], 10 * SEGMENT));
	}
}
END_TEST

START_TEST(a_backlog_may_grow_and_shrink_while_it_is_written)
{
	begin();
	atomic_store(&stream.backlog, 20 * SEGMENT);
	append(40 * SEGMENT);
	ck_assert_uint_ge(stream_end(&stream) - stream_oldest(&stream), 20 * SEGMENT);
	atomic_store(&stream.backlog, BACKLOG);
	ck_assert_uint_gt(stream_give_back(&stream, 100, release), 10);
	ck_assert_uint_ge(stream_end(&stream) - stream_oldest(&stream), BACKLOG);
	ck_assert_uint_le(stream_end(&stream) - stream_oldest(&stream), BACKLOG + 2 * SEGMENT);
}
END_TEST

START_TEST(the_last_reader_may_lag_by_the_most_segments_and_no_more)
{
	const uint32_t segment = 64;
	const size_t most = (size_t)(STREAM_SEGMENTS_MAX - STREAM_LCORES_MAX) * segment;
	struct stream_memory memory = {.on_demand_count = STREAM_SEGMENTS_MAX, .segment = segment};
	memory.on_demand = aligned_alloc(64, (size_t)STREAM_SEGMENTS_MAX * segment);
	stream_init(&stream, &memory, segment);
	stream_need(&stream, STREAM_READERS_MAX - 1, 0);
	append(most);
	ck_assert(reads(0, most));
	append(1);
	ck_assert(!reads(0, 1));
	append(most - 1); /* the table of segments wraps around */
	ck_assert(reads(most, most));
	free(memory.on_demand);
}
END_TEST

START_TEST(referenced_bytes_outlive_their_segment)
{
	const uint64_t from = 20 * SEGMENT + 100;
	struct span bytes, other;
	begin_with(2);
	stream_need(&stream, 0, 0);
	append(22 * SEGMENT);
	struct stream_block *block = stream_reference(&stream, from, SEGMENT, &bytes);
	ck_assert(block != NULL && bytes.len == SEGMENT - 100);
	append(3 * MOST * SEGMENT);
	ck_assert(!reads(from, 1) && stream_reference(&stream, from, 1, &other) == NULL);
	stream_need(&stream, 0, STREAM_NEEDS_NOTHING);
	ck_assert_uint_gt(stream_give_back(&stream, 100, release), 0);
	for (size_t i = 0; i < bytes.len; i++)
		ck_assert_uint_eq(bytes.at[i], byte_at(from + i));
	stream_release(&stream, block);
	ck_assert_uint_eq(stream_give_back(&stream, 100, release), 1);
}
END_TEST

START_TEST(references_are_limited_so_that_writers_always_find_memory)
{
	const unsigned most = 30;
	struct stream_block *last = NULL;
	struct span bytes;
	begin_with(most);
	stream_need(&stream, 0, 0);
	for (unsigned i = 0; i < 100; i++) {
		append(SEGMENT);
		struct stream_block *block = stream_reference(&stream, i * SEGMENT, 1, &bytes);
		ck_assert((block != NULL) == (i < most) && reads(i * SEGMENT, SEGMENT));
		if (i == 0) /* a block counts once */
			ck_assert_ptr_eq(stream_reference(&stream, 1, 1, &bytes), block);
		last = block != NULL ? block : last;
	}
	stream_release(&stream, last);
	ck_assert_ptr_nonnull(stream_reference(&stream, 99 * SEGMENT, 1, &bytes));
}
END_TEST

/* In place of app/sys/threads/ipc/relax.c. Lcore 2 ends its append during the second sleep of
 * lcore 1. */
static unsigned polls, sleeps;

void
relax(unsigned looks)
{
	(void)looks;
	ck_assert_uint_lt(++polls, 200);
}

void
relax_sleep_briefly(void)
{
	ck_assert_uint_eq(polls, 199);
	polls = 0;
	if (++sleeps == 2)
		stream.writing[2].from = UINT64_MAX;
}

/* SPINS_MAX: the other lcore may need this core. */
START_TEST(a_writer_that_waits_for_another_sleeps_at_every_200th_look)
{
	begin();
	stream.writers = 1u << 2;
	stream.writing[2].from = 0;
	append((size_t)MOST * SEGMENT);
	ck_assert_uint_eq(polls + sleeps, 0);
	append(1);
	ck_assert_uint_eq(sleeps, 2);
}
END_TEST

static void
count_recall(void *recalls)
{
	++*(unsigned *)recalls;
}

START_TEST(the_rest_of_a_segment_is_lent_until_the_next_append)
{
	unsigned recalls = 0;
	size_t size;
	begin();
	append(100);
	uint8_t *at = stream_lend(&stream, &size, count_recall, &recalls);
	ck_assert(at == own + 100 && size == SEGMENT - 100);
	*at = byte_at(100);
	stream_append(&stream, 1, (struct span){at, 1});
	ck_assert_uint_eq(recalls, 1);
	append(SEGMENT - 101);
	ck_assert(recalls == 1 && reads(0, SEGMENT));
	stream_lend(&stream, &size, count_recall, &recalls);
	ck_assert_uint_eq(size, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("stream", the_rest_of_a_segment_is_lent_until_the_next_append,
			 what_was_appended_is_read_whatever_its_length,
			 the_backlog_is_kept_and_what_is_older_is_refused,
			 a_replica_gets_all_it_needs_as_long_as_there_is_memory,
			 memory_that_no_replica_needs_any_more_is_given_back,
			 the_backlog_is_extended_while_a_replica_is_awaited,
			 steady_writes_use_the_same_memory_again,
			 a_new_history_counts_from_its_offset_and_holds_nothing_older,
			 a_backlog_may_grow_and_shrink_while_it_is_written,
			 the_last_reader_may_lag_by_the_most_segments_and_no_more,
			 referenced_bytes_outlive_their_segment,
			 references_are_limited_so_that_writers_always_find_memory,
			 a_writer_that_waits_for_another_sleeps_at_every_200th_look);
}
