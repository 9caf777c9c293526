/* proto/base/assert_report.h - lets a program report failed assertions itself. */
#pragma once

struct failed_assertion {
	const char *file, *function, *expression;
	int line;
};

typedef void assert_reporter(const struct failed_assertion *failed);

/* From now on assert_failed() calls report before it aborts, and prints nothing. */
void assert_set_reporter(assert_reporter *report);
