/* tests/unit/proto/aof/test_manifest.c - manifests that Redis 7.0 and 8 write, accept or refuse. */
#include <stdlib.h>

#include "proto/aof/manifest.h"
#include "tests/unit/runner.h"

#define BASE "file a.1.base.rdb seq 1 type b\n"

static struct manifest_entry entries[128];

static enum manifest_status
parse(const char *text, size_t *count, size_t *line)
{
	struct manifest manifest = {.entries = entries};
	ck_assert_uint_le(manifest_entries_max(span_of(text)),
			  sizeof(entries) / sizeof(entries[0]));
	enum manifest_status status = manifest_parse(span_of(text), &manifest, line);
	*count = manifest.count;
	return status;
}

START_TEST(pairs_may_be_unknown_and_in_any_order)
{
	size_t count, line;
	ck_assert_int_eq(parse("# a comment\n" BASE "TYPE h Seq 1 FILE old\r\n"
			       "file a.3.incr.aof seq 3 type i startoffset 0 endoffset 77\n",
			       &count, &line),
			 MANIFEST_OK);
	ck_assert_uint_eq(count, 3);
	ck_assert_str_eq(entries[0].name, "a.1.base.rdb");
	ck_assert_int_eq(entries[0].type, MANIFEST_BASE);
	ck_assert_str_eq(entries[1].name, "old");
	ck_assert_int_eq(entries[1].type, MANIFEST_HISTORY);
	ck_assert_int_eq(entries[2].seq, 3);
	ck_assert_int_eq(entries[2].type, MANIFEST_INCR);
}
END_TEST

START_TEST(a_bad_manifest_is_refused_with_its_line)
{
	static const struct {
		const char *text;
		enum manifest_status status;
		size_t line;
	} rows[] = {
		{"", MANIFEST_BAD_EMPTY, 1},
		{BASE "file b seq 1 type i", MANIFEST_BAD_LONG_LINE, 2},
		{BASE "\n", MANIFEST_BAD_FORMAT, 2},
		{"filx a seq 1 type b\n", MANIFEST_BAD_FORMAT, 1},
		{"file a type i\n", MANIFEST_BAD_FORMAT, 1},
		{"file a seq 0 type i\n", MANIFEST_BAD_FORMAT, 1},
		{"file a seq 1 type i odd\n", MANIFEST_BAD_FORMAT, 1},
		{"file \"a seq 1 type i\n", MANIFEST_BAD_FORMAT, 1},
		{"*6\r\n", MANIFEST_BAD_FORMAT, 1},
		{"file ../a seq 1 type i\n", MANIFEST_BAD_PATH, 1},
		{"file a seq 1 type x\n", MANIFEST_BAD_TYPE, 1},
		{BASE BASE, MANIFEST_BAD_SECOND_BASE, 2},
		{"file a seq 2 type i\nfile b seq 2 type i\n", MANIFEST_BAD_ORDER, 2},
	};
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		size_t count, line;
		ck_assert_msg(parse(rows[i].text, &count, &line) == rows[i].status, "%s",
			      rows[i].text);
		ck_assert_uint_eq(line, rows[i].line);
		ck_assert_ptr_nonnull(manifest_status_text(rows[i].status));
	}
}
END_TEST

START_TEST(a_line_has_at_most_1024_bytes)
{
	char text[MANIFEST_LINE_MAX + 2] = "";
	size_t count, line;
	memset(text, ' ', MANIFEST_LINE_MAX + 1);
	memcpy(text + MANIFEST_LINE_MAX + 1 - strlen(BASE), BASE, strlen(BASE) + 1);
	ck_assert_int_eq(parse(text, &count, &line), MANIFEST_BAD_LONG_LINE);
	ck_assert_int_eq(parse(text + 1, &count, &line), MANIFEST_OK);
}
END_TEST

START_TEST(names_are_quoted_as_by_redis)
{
	static const char *const rows[][2] = {
		{"a.2.incr.aof", "file a.2.incr.aof seq 2 type i\n"},
		{" file\n\"\xe9", "file \" file\\n\\\"\\xe9\" seq 2 type i\n"},
	};
	struct manifest_entry entry = {.seq = 2, .type = MANIFEST_INCR};
	char text[MANIFEST_LINE_MAX + 1];
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		size_t count, line;
		memcpy(entry.name, rows[i][0], strlen(rows[i][0]) + 1);
		text[manifest_format(&entry, text)] = '\0';
		ck_assert_str_eq(text, rows[i][1]);
		ck_assert_int_eq(parse(text, &count, &line), MANIFEST_OK);
		ck_assert_str_eq(entries[0].name, rows[i][0]);
	}
	memset(entry.name, 1, sizeof(entry.name) - 1);
	ck_assert_uint_eq(manifest_format(&entry, text), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_manifest", pairs_may_be_unknown_and_in_any_order,
			 a_bad_manifest_is_refused_with_its_line, a_line_has_at_most_1024_bytes,
			 names_are_quoted_as_by_redis);
}
