/* tests/unit/proto/aof/test_checksum.c - which changes of a folder's files are noticed. */
#include <stdio.h>

#include "proto/aof/checksum.h"
#include "proto/aof/manifest.h"
#include "tests/unit/runner.h"

#define DEL       "*2\r\n$3\r\ndel\r\n$1\r\nk\r\n"
#define FILE_SIZE 512

/* Appends text and a checksum to a file, as the writer does. */
static void
append(struct aof_checksum *c, char file[FILE_SIZE], const char *text)
{
	size_t len = strlen(file);
	len += (size_t)snprintf(file + len, FILE_SIZE - len, "%s", text);
	aof_checksum_add(c, span_of(text));
	file[len + aof_checksum_lines(c, (uint8_t *)file + len)] = '\0';
}

static void
follow(struct aof_checksum *c, const char *file)
{
	struct aof_scanner scanner = {0};
	for (struct span in = span_of(file), from = in; in.len > 0; from = in) {
		enum aof_item item = aof_scan(&scanner, &in);
		ck_assert_int_gt(item, AOF_BAD);
		aof_checksum_follow(c, item, (struct span){from.at, from.len - in.len});
	}
}

static struct aof_checksum
load(const char *first, const char *second)
{
	struct aof_checksum c = {0};
	follow(&c, first);
	aof_checksum_next_file(&c);
	follow(&c, second);
	return c;
}

START_TEST(a_line_has_the_crc_64_of_what_precedes_it)
{
	struct aof_checksum c = {0};
	aof_checksum_add(&c, SPAN("123456789")); /* for the check value of CRC-64/Jones */
	follow(&c, "#SUM:e9c6d914c4b8d9ca\r\n");
	ck_assert_int_eq(c.verdict, AOF_SOUND);
	follow(&c, "#SUM:e9c6d914c4b8d9ca\r\n");
	ck_assert_int_eq(c.verdict, AOF_DIFFERS);
}
END_TEST

START_TEST(an_edit_is_noticed_and_a_lost_tail_is_not)
{
	char file[FILE_SIZE] = "";
	struct aof_checksum c = {0};
	append(&c, file, DEL DEL);
	size_t half = strlen(file);
	append(&c, file, DEL);
	ck_assert_int_eq(load("", file).verdict, AOF_SOUND);
	ck_assert_int_eq(load("", file + strlen(DEL)).verdict, AOF_EDITED);
	file[half + strlen(DEL)] = '\0';
	ck_assert_int_eq(load("", file).verdict, AOF_SOUND);
	*strchr(file, 'k') = 'x';
	ck_assert_int_eq(load("", file).verdict, AOF_DAMAGED);
	ck_assert_int_eq(load(DEL, DEL "#TS:5\r\n").verdict, AOF_SOUND);
}
END_TEST

START_TEST(a_change_of_any_file_is_reported_until_it_is_accepted)
{
	char files[2][FILE_SIZE] = {"", ""};
	append(&(struct aof_checksum){0}, files[0], DEL DEL);
	append(&(struct aof_checksum){0}, files[1], DEL DEL);
	for (unsigned i = 0; i < 6; i++) {
		char *file = files[i % 2];
		bool edits = i / 2 == 1;
		if (edits)
			memmove(file, file + strlen(DEL), strlen(file) - strlen(DEL) + 1);
		else
			*strchr(file, 'k') = 'x';
		struct aof_checksum c = load(files[0], files[1]);
		ck_assert_int_eq(c.verdict, edits ? AOF_EDITED : AOF_DAMAGED);
		append(&c, files[1], "");
		ck_assert_int_eq(load(files[0], files[1]).verdict, AOF_SOUND);
	}
}
END_TEST

static bool
shows_damage(struct span in)
{
	struct aof_scanner scanner = {0};
	struct aof_checksum c = {0};
	for (struct span from = in; in.len > 0; from = in) {
		enum aof_item item = aof_scan(&scanner, &in);
		if (item == AOF_BAD || item == AOF_BLANK)
			return true;
		if (item == AOF_MORE || aof_scanner_in_command(&scanner))
			return aof_checksum_is_in_tail(&c, from);
		aof_checksum_follow(&c, item, (struct span){from.at, from.len - in.len});
	}
	ck_assert_int_ne(c.verdict, AOF_EDITED);
	return c.verdict != AOF_SOUND;
}

/* With some of these lengths, a flipped bit makes the value end exactly where a later line does. */
START_TEST(each_flipped_bit_before_the_last_checksum_is_damage)
{
	for (int width = 1; width < 130; width++) {
		char file[FILE_SIZE] = "", last[FILE_SIZE];
		struct aof_checksum c = {0};
		append(&c, file, "#REPL:\r\n" DEL);
		snprintf(last, sizeof(last), "*2\r\n$3\r\ndel\r\n$%d\r\n%*s\r\n", width, width, "");
		size_t commands_end = strlen(file) + strlen(last);
		append(&c, file, last);
		struct span all = span_of(file);
		for (size_t bit = 0; bit < 8 * all.len; bit++) {
			((uint8_t *)file)[bit / 8] ^= (uint8_t)(1 << bit % 8);
			if (!shows_damage(all) && bit / 8 < commands_end)
				ck_abort_msg("bit %zu with a value of %d bytes", bit, width);
			((uint8_t *)file)[bit / 8] ^= (uint8_t)(1 << bit % 8);
		}
		while (all.len-- > 0)
			ck_assert(!shows_damage(all));
	}
}
END_TEST

START_TEST(no_flipped_bit_of_a_manifest_changes_which_files_are_loaded)
{
	static const char good[] = "file a.3.base.rdb seq 3 type b\n"
				   "file a.1.incr.aof seq 1 type h\n"
				   "file a.2.base.rdb seq 2 type h\n"
				   "file a.2.incr.aof seq 2 type i\n"
				   "file a.3.incr.aof seq 3 type i\n";
	struct manifest_entry before[8], after[8];
	struct manifest was = {before, 0}, is = {after, 0};
	uint8_t text[sizeof(good) - 1];
	size_t line;
	ck_assert(manifest_parse(span_of(good), &was, &line) == MANIFEST_OK &&
		  manifest_is_regular(&was));
	for (size_t bit = 0; bit < 8 * sizeof(text); bit++) {
		memcpy(text, good, sizeof(text));
		text[bit / 8] ^= (uint8_t)(1 << bit % 8);
		if (manifest_parse((struct span){text, sizeof(text)}, &is, &line) != MANIFEST_OK ||
		    !manifest_is_regular(&is))
			continue;
		ck_assert_uint_eq(is.count, was.count);
		for (size_t i = 0; i < is.count; i++) {
			ck_assert(after[i].type == before[i].type && after[i].seq == before[i].seq);
			for (size_t other = 0; other < was.count; other++)
				ck_assert(other == i ||
					  strcmp(after[i].name, before[other].name) != 0);
		}
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_checksum", a_line_has_the_crc_64_of_what_precedes_it,
			 an_edit_is_noticed_and_a_lost_tail_is_not,
			 a_change_of_any_file_is_reported_until_it_is_accepted,
			 each_flipped_bit_before_the_last_checksum_is_damage,
			 no_flipped_bit_of_a_manifest_changes_which_files_are_loaded);
}
