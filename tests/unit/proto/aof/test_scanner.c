/* tests/unit/proto/aof/test_scanner.c - items of incr files, cut at every byte. */
#include "proto/aof/scanner.h"
#include "tests/unit/runner.h"

#define SET   "*3\r\n$3\r\nset\r\n$1\r\nk\r\n$4\r\n\r\n#*\r\n"
#define MULTI "*1\r\n$5\r\nMULTI\r\n"
#define EXEC  "*1\r\n$4\r\nexec\r\n"

/* Offers the first cut bytes, and then all. Returns the last item that is not AOF_MORE. */
static enum aof_item
scan_in_two(struct aof_scanner *s, struct span text, size_t cut)
{
	struct span in = {text.at, cut};
	enum aof_item last = AOF_MORE, item;
	for (unsigned pass = 0; pass < 2; pass++) {
		while (last != AOF_BAD && (item = aof_scan(s, &in)) != AOF_MORE)
			last = item;
		in.len = text.len - (size_t)(in.at - text.at);
	}
	ck_assert(last == AOF_BAD || in.len == 0);
	return last;
}

START_TEST(an_item_has_its_kind_wherever_it_is_cut)
{
	static const struct {
		const char *text;
		enum aof_item item;
	} rows[] = {
		{SET, AOF_COMMAND},
		{"*1\r\n$21\r\na-very-long-name-here\r\n", AOF_COMMAND},
		{"*2\r\n$6\r\nSELECT\r\n$2\r\n12\r\n", AOF_SELECT},
		{"*2\r\n$6\r\nSELECT\r\n$1\r\nx\r\n", AOF_COMMAND},
		{MULTI, AOF_MULTI},
		{EXEC, AOF_EXEC},
		{"*1\r\n$4\r\nping\r\n", AOF_TRANSIENT},
		{"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n", AOF_TRANSIENT},
		{"*3\r\n$7\r\nPUBLISH\r\n$0\r\n\r\n$0\r\n\r\n", AOF_TRANSIENT},
		{"*2\r\n$7\r\nCLUSTER\r\n$7\r\nSETSLOT\r\n", AOF_TRANSIENT},
		{"*2\r\n$7\r\nCLUSTER\r\n$9\r\nSYNCSLOTS\r\n", AOF_COMMAND},
		{"*3\r\n$7\r\nCLUSTER\r\n$9\r\nFLUSHSLOT\r\n$1\r\n7\r\n", AOF_COMMAND},
		{"#TS:1628217470\r\n", AOF_ANNOTATION},
		{"\n", AOF_BLANK},
		{"PING\r\n", AOF_BAD},
		{"*0\r\n", AOF_BAD},
		{"*-1\r\n", AOF_BAD},
		{"*01\r\n", AOF_BAD},
		{"*2147483648\r\n", AOF_BAD},
		{"*1\r\n+OK\r\n", AOF_BAD},
		{"*1\r\n$1234567890123\r\n", AOF_BAD},
		{"*1\r\n$1\r\nabc", AOF_BAD},
	};
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		for (size_t cut = 0; cut <= strlen(rows[i].text); cut++) {
			struct aof_scanner s = {0};
			ck_assert_msg(scan_in_two(&s, span_of(rows[i].text), cut) == rows[i].item,
				      "%s, cut at %zu", rows[i].text, cut);
			ck_assert_int_eq(s.db, rows[i].item == AOF_SELECT ? 12 : 0);
		}
}
END_TEST

START_TEST(a_file_is_whole_only_outside_commands_and_transactions)
{
	const struct span text = SPAN(SET MULTI SET "#note\r\n" EXEC);
	for (size_t cut = 0; cut <= text.len; cut++) {
		struct aof_scanner s = {0};
		struct span in = {text.at, cut};
		while (aof_scan(&s, &in) != AOF_MORE)
			;
		ck_assert_int_eq(in.len == 0 && aof_scanner_is_whole(&s),
				 cut == 0 || cut == strlen(SET) || cut == text.len);
	}
}
END_TEST

START_TEST(zeros_after_a_power_failure_do_not_complete_a_value)
{
	struct aof_scanner s = {0};
	ck_assert_int_eq(scan_in_two(&s, SPAN("*2\r\n$3\r\ndel\r\n$2\r\nk\0\0\0"), 0), AOF_BAD);
}
END_TEST

START_TEST(an_annotation_has_at_most_1024_bytes)
{
	uint8_t text[AOF_SCAN_AHEAD + 1];
	struct aof_scanner s = {0};
	memset(text, '#', sizeof(text));
	text[AOF_SCAN_AHEAD] = '\n';
	ck_assert_int_eq(scan_in_two(&s, (struct span){text + 1, AOF_SCAN_AHEAD}, 9),
			 AOF_ANNOTATION);
	ck_assert_int_eq(scan_in_two(&s, (struct span){text, sizeof(text)}, 9), AOF_BAD);
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_scanner", an_item_has_its_kind_wherever_it_is_cut,
			 a_file_is_whole_only_outside_commands_and_transactions,
			 zeros_after_a_power_failure_do_not_complete_a_value,
			 an_annotation_has_at_most_1024_bytes);
}
