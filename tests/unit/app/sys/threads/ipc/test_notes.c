/* tests/unit/app/sys/threads/ipc/test_notes.c - log lines of a data lcore, at and beyond what
 * fits. */
#include "app/sys/threads/ipc/notes.h"

#include <stdio.h>
#include <string.h>

#include "tests/unit/runner.h"

START_TEST(a_burst_of_lines_arrives_whole_and_in_order)
{
	static struct notes notes;
	struct note note;
	char text[32];
	notes.written = notes.logged = UINT32_MAX - 1000; /* the counters and the ring wrap */
	for (unsigned i = 0; i < 5000; i++) {
		snprintf(text, sizeof(text), "line %u", i);
		notes_add_of_script(&notes, (enum note_level)(i % 4), span_of(text));
	}
	for (unsigned i = 0; i < 5000; i++) {
		snprintf(text, sizeof(text), "line %u", i);
		ck_assert(notes_take(&notes, &note));
		ck_assert_str_eq(note.text, text);
		ck_assert_uint_eq(note.level, i % 4);
	}
	ck_assert(!notes_take(&notes, &note));
	ck_assert_uint_eq(notes.lost, 0);
}
END_TEST

START_TEST(lines_beyond_the_ring_are_lost_and_counted)
{
	static struct notes notes;
	struct note note;
	const char *text = "takes 16 bytes";
	for (unsigned i = 0; i < (NOTES_BYTES - NOTES_RESERVE) / 16; i++)
		notes_add_of_script(&notes, NOTE_DEBUG, span_of(text));
	ck_assert_uint_eq(notes.lost, 0);
	notes_add_of_script(&notes, NOTE_DEBUG, SPAN(""));
	ck_assert_uint_eq(notes.lost, 1);
	for (unsigned i = 0; i < NOTES_RESERVE / 16; i++)
		notes_add(&notes, NOTE_DEBUG, "%s", text);
	ck_assert_uint_eq(notes.lost, 1);
	notes_add(&notes, NOTE_DEBUG, "one too many");
	ck_assert_uint_eq(notes.lost, 2);
	notes_log(&notes);
	notes_add(&notes, NOTE_DEBUG, "room again");
	ck_assert_uint_eq(notes.lost, 2);
	ck_assert(notes_take(&notes, &note));
	ck_assert_str_eq(note.text, "room again");
}
END_TEST

START_TEST(a_long_line_is_cut_off)
{
	static struct notes notes;
	struct note note;
	char text[NOTE_TEXT_MAX + 1];
	memset(text, 'x', sizeof(text));
	for (size_t len = NOTE_TEXT_MAX - 1; len <= NOTE_TEXT_MAX; len++) {
		notes_add(&notes, NOTE_DEBUG, "%.*s", (int)len, text);
		notes_add_of_script(&notes, NOTE_DEBUG, (struct span){(const uint8_t *)text, len});
		for (unsigned i = 0; i < 2; i++) {
			ck_assert(notes_take(&notes, &note));
			ck_assert_uint_eq(strlen(note.text), NOTE_TEXT_MAX - 1);
		}
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("notes", a_burst_of_lines_arrives_whole_and_in_order,
			 lines_beyond_the_ring_are_lost_and_counted, a_long_line_is_cut_off);
}
