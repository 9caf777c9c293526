/* tests/unit/proto/aof/test_checksum.c - which changes of a folder's files are noticed. */
#include <stdio.h>

#include "proto/aof/checksum.h"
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
	aof_checksum_line(c, (uint8_t *)file + len);
	file[len + AOF_CHECKSUM_LINE_SIZE] = '\0';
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
	char file[FILE_SIZE] = "";
	append(&(struct aof_checksum){0}, file, "123456789"); /* the check value of CRC-64/Jones */
	ck_assert_str_eq(file, "123456789#SUM:e9c6d914c4b8d9ca\r\n");
}
END_TEST

START_TEST(an_edit_is_noticed_and_a_lost_tail_is_not)
{
	char file[FILE_SIZE] = "";
	struct aof_checksum c = {0};
	append(&c, file, DEL DEL);
	size_t half = strlen(file);
	append(&c, file, DEL);
	ck_assert(!load("", file).differs);
	ck_assert(load("", file + strlen(DEL)).differs);
	file[half + strlen(DEL)] = '\0';
	ck_assert(!load("", file).differs);
	*strchr(file, 'k') = 'x';
	ck_assert(load("", file).differs);
	ck_assert(!load(DEL, DEL "#TS:5\r\n").differs);
}
END_TEST

START_TEST(an_edit_of_any_file_is_reported_until_it_is_accepted)
{
	for (unsigned edited = 0; edited < 2; edited++) {
		char files[2][FILE_SIZE] = {"", ""};
		append(&(struct aof_checksum){0}, files[0], DEL);
		append(&(struct aof_checksum){0}, files[1], DEL);
		ck_assert(!load(files[0], files[1]).differs);
		for (const char *key = "kxy"; key[1] != '\0'; key++) {
			*strchr(files[edited], key[0]) = key[1];
			struct aof_checksum c = load(files[0], files[1]);
			ck_assert(c.differs);
			append(&c, files[1], "");
			ck_assert(!load(files[0], files[1]).differs);
		}
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_checksum", a_line_has_the_crc_64_of_what_precedes_it,
			 an_edit_is_noticed_and_a_lost_tail_is_not,
			 an_edit_of_any_file_is_reported_until_it_is_accepted);
}
