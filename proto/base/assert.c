/* proto/base/assert.c - prints a failed assertion and aborts. */
#include "proto/base/assert.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "proto/base/assert_report.h"

static assert_reporter **
reporter(void)
{
	/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): it points to code */
	static assert_reporter *report;
	return &report;
}

void
assert_set_reporter(assert_reporter *report)
{
	*reporter() = report;
}

static void
say(const char *text)
{
	/* write(2) needs neither a buffer nor the heap, so it works in whatever state the process
	 * is. */
	if (write(STDERR_FILENO, text, strlen(text)) < 0)
		return;
}

[[noreturn]] void
assert_failed(const char *file, int line, const char *function, const char *expression)
{
	if (*reporter() != NULL) {
		(*reporter())(&(struct failed_assertion){file, function, expression, line});
		abort();
	}
	char digits[12];
	char *at = &digits[sizeof(digits) - 1];
	*at = '\0';
	do {
		*--at = (char)('0' + line % 10);
		line /= 10;
	} while (line > 0 && at > digits);
	say(file);
	say(":");
	say(at);
	say(": ");
	say(function);
	say(": assertion failed: ");
	say(expression);
	say("\n");
	abort();
}
