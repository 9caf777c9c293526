/* tests/unit/quick_check.h - Check, without its record of assertions that have passed. The build
 * includes it before each test file.
 *
 * Check writes the place of every assertion to a file, with one system call each. That takes longer
 * than most tests. A failed assertion still names its line, but a crash names only its case.
 */
#pragma once
#include <check.h>

/* NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): Check's name */
#define _mark_point(file, line) ((void)0)
#undef fail /* it is deprecated, and some tested files have a function of that name */
