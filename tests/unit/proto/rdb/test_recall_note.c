/* tests/unit/proto/rdb/test_recall_note.c - the text of dbfilename.replicas. */
#include <stdio.h>

#include "proto/base/prng.h"
#include "proto/rdb/recall_note.h"
#include "tests/unit/runner.h"

static uint64_t
draw(struct prng *prng, bool is_largest)
{
	return is_largest ? INT64_MAX : prng_next(prng) >> (1 + prng_below(prng, 63));
}

static struct recall_note
drawn_note(uint64_t seed)
{
	struct prng prng;
	prng_seed(&prng, seed);
	bool is_largest = seed == 0;
	struct recall_note note = {.mark = draw(&prng, is_largest)};
	struct recall_history *h = &note.history;
	for (unsigned i = 0; i < RECALL_ID_LEN; i++) {
		h->id[i] = (char)('!' + prng_below(&prng, 94));
		h->former_id[i] = (char)('!' + prng_below(&prng, 94));
	}
	h->former_limit = draw(&prng, is_largest);
	for (unsigned i = 0; i < 2; i++) {
		note.files[i].mark = draw(&prng, is_largest);
		note.files[i].size = draw(&prng, is_largest);
		note.files[i].written_ns = draw(&prng, is_largest);
	}
	h->count = is_largest ? RECALL_REPLICAS_MAX : 1 + prng_below(&prng, RECALL_REPLICAS_MAX);
	for (unsigned i = 0; i < h->count; i++)
		h->replicas[i] = draw(&prng, is_largest);
	return note;
}

START_TEST(a_note_is_read_as_written_and_only_whole)
{
	for (uint64_t seed = 0; seed < 20; seed++) {
		struct recall_note note = drawn_note(seed), read;
		uint8_t text[RECALL_NOTE_MAX + 1] = {0};
		size_t len = recall_note_format(&note, text);
		ck_assert_uint_lt(len, RECALL_NOTE_MAX);
		ck_assert(recall_note_parse((struct span){text, len}, &read));
		ck_assert_mem_eq(&read, &note, sizeof(note));
		unsigned accepted = recall_note_parse((struct span){text, len + 1}, &read);
		for (size_t i = 0; i < len; i++)
			accepted += recall_note_parse((struct span){text, i}, &read);
		ck_assert_uint_eq(accepted, 0);
	}
}
END_TEST

START_TEST(the_recorded_note_is_read)
{
	uint8_t text[RECALL_NOTE_MAX];
	struct recall_note note;
	FILE *file = fopen(GOLDEN_RDB "/../recall/dump.rdb.replicas", "rb");
	ck_assert_ptr_nonnull(file);
	size_t len = fread(text, 1, sizeof(text), file);
	fclose(file);
	ck_assert(recall_note_parse((struct span){text, len}, &note));
	ck_assert_mem_eq(note.history.id, "0b7896c37629d4b9730237c65a5d5bbfb835227d",
			 RECALL_ID_LEN);
	ck_assert_mem_eq(note.history.former_id, "d153f350c23db78cea57986020b0653ee75a7791",
			 RECALL_ID_LEN);
	ck_assert_uint_eq(note.history.former_limit, 85);
	ck_assert_uint_eq(note.history.count, 2);
	ck_assert_uint_eq(note.files[0].size, 156);
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_recall_note", a_note_is_read_as_written_and_only_whole,
			 the_recorded_note_is_read);
}
