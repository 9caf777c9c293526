/* tests/unit/app/sys/process/test_crash.c - real faults in a child process, whose log is a pipe. */
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/sys/process/crash_report.h"
#include "app/sys/threads/log_line.h"
#include "app/sys/threads/thread.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "tests/unit/runner.h"

static char logged[1 << 18];
_Atomic uintptr_t unmapped = 64; /* not static, so that the compiler cannot know it */

static void
report(const struct crash *crash)
{
	crash_report(crash, "1.2.3");
}

static void *
write_nowhere(void *unused)
{
	*(_Atomic int *)unmapped = 1;
	return unused;
}

static void *
jump_nowhere(void *unused)
{
	((void (*)(void))unmapped)();
	return unused;
}

static NOINLINE void *
recurse(void *outer)
{
	void *_Atomic frame[32] = {outer};
	if (unmapped != 0)
		recurse((void *)(uintptr_t)frame);
	return frame[0];
}

static void *
fail_assertion(void *unused)
{
	ASSERT(unmapped == 0);
	return unused;
}

/* The return address lies above the saved frame pointer. */
static void *
damage_stack(void *unused)
{
	((_Atomic uintptr_t *)__builtin_frame_address(0))[1] = unmapped;
	raise(SIGABRT);
	return unused;
}

static void *
fill_log_and_fail(void *unused)
{
	size_t size = (size_t)fcntl(STDOUT_FILENO, F_SETPIPE_SZ, 4096);
	ASSERT(write(STDOUT_FILENO, memset(logged, ' ', size), size) == (ssize_t)size);
	return fail_assertion(unused);
}

static void
assert_logged(const char *text)
{
	ck_assert_msg(strstr(logged, text) != NULL, "no '%s' in: %.2000s", text, logged);
}

/* The log is read only after the child has ended. */
static void
crash_in_thread(void *(*run)(void *), int signal, bool enabled)
{
	int log[2], status;
	ck_assert_int_eq(pipe(log), 0);
	fcntl(log[0], F_SETPIPE_SZ, (int)sizeof(logged));
	pid_t child = fork();
	if (child == 0) {
		pthread_t thread;
		setrlimit(RLIMIT_CORE, &(struct rlimit){0});
		dup2(log[1], STDOUT_FILENO);
		dup2(log[1], STDERR_FILENO);
		crash_log_enable(enabled);
		crash_install(report);
		if (thread_start(&thread, "helper", run, NULL) == 0)
			pthread_join(thread, NULL);
		_exit(0);
	}
	close(log[1]);
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	size_t len = 0;
	for (ssize_t n; (n = read(log[0], logged + len, sizeof(logged) - 1 - len)) > 0;)
		len += (size_t)n;
	logged[len] = '\0';
	close(log[0]);
#ifdef __SANITIZE_ADDRESS__
	if (signal == SIGSEGV) {
		assert_logged("ERROR: AddressSanitizer");
		return;
	}
#endif
	ck_assert(WIFSIGNALED(status));
	ck_assert_int_eq(WTERMSIG(status), signal);
}

START_TEST(a_fault_is_logged_with_its_function)
{
	crash_in_thread(write_nowhere, SIGSEGV, true);
	assert_logged("Pollis 1.2.3 crashed by signal: 11 (SIGSEGV)");
	assert_logged("Accessing address: 0x40\n");
	assert_logged("command: none");
	assert_logged("#0 write_nowhere");
}
END_TEST

START_TEST(a_stack_overflow_is_logged)
{
	crash_in_thread(recurse, SIGSEGV, true);
	assert_logged("#20 recurse");
}
END_TEST

START_TEST(the_caller_of_a_bad_pointer_is_logged)
{
	crash_in_thread(jump_nowhere, SIGSEGV, true);
	assert_logged("#1 jump_nowhere");
}
END_TEST

START_TEST(a_stack_that_cannot_be_unwound_is_logged)
{
	crash_in_thread(damage_stack, SIGABRT, true);
	assert_logged("BUG REPORT END");
}
END_TEST

START_TEST(the_process_ends_while_its_log_blocks)
{
	crash_in_thread(fill_log_and_fail, SIGABRT, true);
	assert_logged("fail_assertion: assertion failed: unmapped == 0");
	assert_logged("BUG REPORT END");
}
END_TEST

START_TEST(without_the_crash_log_only_an_assertion_is_named)
{
	crash_in_thread(fail_assertion, SIGABRT, false);
	assert_logged("assertion failed: unmapped == 0");
	ck_assert_ptr_null(strstr(logged, "BUG REPORT"));
}
END_TEST

START_TEST(dates_are_those_of_the_c_library)
{
	for (time_t s = 86400; s < 4200000000; s += 86399) {
		struct log_event event = {.time.tv_sec = s, .utc_offset_s = -12600, .text = ""};
		char line[LOG_LINE_MAX], date[64];
		struct tm tm;
		strftime(date, sizeof(date), "%FT%T.000-03:30",
			 gmtime_r(&(time_t){s - 12600}, &tm));
		log_line_format(line, &event, LOG_LEGACY, LOG_TIME_ISO8601);
		if (strstr(line, date) == NULL)
			ck_abort_msg("%s is not at %s", line, date);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"crash", a_fault_is_logged_with_its_function, a_stack_overflow_is_logged,
		the_caller_of_a_bad_pointer_is_logged, a_stack_that_cannot_be_unwound_is_logged,
		the_process_ends_while_its_log_blocks,
		without_the_crash_log_only_an_assertion_is_named, dates_are_those_of_the_c_library);
}
