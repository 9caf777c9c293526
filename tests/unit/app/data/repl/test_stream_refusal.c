/* tests/unit/app/data/repl/test_stream_refusal.c - which failures of a primary's commands are
 * passed, and which cost a whole sync. */
#include "app/data/repl/replica/stream_refusal.h"

#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

/* As data lcore 1 runs it: for the primary's session. */
static enum stream_refusal
refusal_of(struct session_fixture *t, const char *line)
{
	const char *reply = session_fixture_line(t, line);
	return reply[0] == '-' ? stream_refusal_of(t->call.command, t->writer.error)
			       : STREAM_APPLIED;
}

START_TEST(errors_that_lie_in_the_keys_are_passed_and_others_are_not)
{
	static const struct {
		const char *line;
		enum stream_refusal expected;
	} cases[] = {
		{"SET text word", STREAM_APPLIED},
		{"INCR text", STREAM_PASSED},
		{"LPUSH text a", STREAM_PASSED},
		{"RENAME nosuch other", STREAM_PASSED},
		{"FLUSHALL nonsense", STREAM_PASSED},
		{"PUBLISH one two three", STREAM_PASSED},
		{"JSON.SET s . 1", STREAM_UNKNOWN},
		{"SET text word NEWOPTION other", STREAM_OPTIONS},
		{"GEOSEARCHSTORE a b BYNEWSHAPE 3 1 1 2 2 3 1", STREAM_OPTIONS},
		{"FUNCTION LOAD code", STREAM_OPTIONS},
		{"SELECT 16", STREAM_DATABASE},
	};
	static struct session_fixture t;
	session_fixture_open(&t, NULL, 0);
	t.session.flags |= SESSION_PRIMARY;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		enum stream_refusal found = refusal_of(&t, cases[i].line);
		ck_assert_msg(found == cases[i].expected, "%s: %d", cases[i].line, found);
		ck_assert((stream_refusal_reason(found) == SYNC_END_NONE) ==
			  (found == STREAM_APPLIED || found == STREAM_PASSED));
	}
	const struct command *set = command_lookup(t.server, SPAN("set"));
	ck_assert_int_eq(stream_refusal_of(set, "OOM command not allowed"), STREAM_MEMORY);
	ck_assert_int_eq(stream_refusal_reason(STREAM_MEMORY), SYNC_END_NO_MEMORY);
	session_fixture_close(&t);
}
END_TEST

/* Redis up to 6.2 sends "SET key value PX 100000" and EXPIRE as they came. Our primary's commands
 * run at time 0: none of our keys expires. */
START_TEST(relative_times_of_an_old_primary_count_from_now)
{
	static const char *const lines[] = {"SET k v PX 100000", "SETEX k 100 v", "EXPIRE k 100",
					    "GETEX k EX 100"};
	static struct session_fixture t;
	session_fixture_open(&t, NULL, 0);
	t.session.flags |= SESSION_PRIMARY;
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		t.server->unix_ms = 0;
		session_fixture_line(&t, lines[i]);
		t.server->unix_ms = t.server->wall_ms;
		ck_assert_str_eq(session_fixture_line(&t, "PTTL k"), ":100000\r\n");
		ck_assert_str_eq(session_fixture_line(&t, "PERSIST k"), ":1\r\n");
	}
	session_fixture_close(&t);
}
END_TEST

START_TEST(the_last_failure_is_told_in_one_printable_line)
{
	static struct stream_failure f;
	char text[STREAM_FAILURE_TEXT];
	uint32_t count;
	ck_assert(stream_failure_read(&f, &count, text));
	ck_assert_uint_eq(count, 0);
	stream_failure_note(&f, SPAN("x\r\n"), SPAN("ERR one"));
	stream_failure_note(&f, SPAN("XADD"), SPAN("ERR unknown"));
	ck_assert(stream_failure_read(&f, &count, text));
	ck_assert_uint_eq(count, 2);
	ck_assert_str_eq(text, "XADD: ERR unknown");
	char long_name[2 * STREAM_FAILURE_TEXT];
	memset(long_name, 'a', sizeof(long_name));
	stream_failure_note(&f, (struct span){(uint8_t *)long_name, sizeof(long_name)}, SPAN("e"));
	ck_assert(stream_failure_read(&f, &count, text));
	ck_assert_uint_eq(strlen(text), STREAM_FAILURE_TEXT - 1);
	atomic_fetch_add(&f.version, 1); /* as while it is written */
	ck_assert(!stream_failure_read(&f, &count, text));
}
END_TEST

int
main(void)
{
	return RUN_CASES("stream_refusal",
			 errors_that_lie_in_the_keys_are_passed_and_others_are_not,
			 relative_times_of_an_old_primary_count_from_now,
			 the_last_failure_is_told_in_one_printable_line);
}
