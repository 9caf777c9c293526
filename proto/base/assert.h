/* proto/base/assert.h - two kinds of assertion: for cold paths and for hot paths.
 *
 * ASSERT   is always compiled: control paths, cluster decisions, start-up, structure checks.
 * DASSERT  is compiled only with -DPOLLIS_DEBUG, which meson sets with a sanitizer or with
 *          -Ddebug_assertions=true. It is for code that runs per packet or per key.
 *
 * An assertion states what only a bug in this program can break. Input from a peer never reaches
 * one: a parser refuses it with an enum value. The expression must have no side effect.
 */
#pragma once

/* Prints "file:line: function: expression" to standard error and aborts. Any thread. */
[[noreturn]] void assert_failed(const char *file, int line, const char *function,
				const char *expression);

#define ASSERT(expression)                                                                         \
	((expression) ? (void)0 : assert_failed(__FILE__, __LINE__, __func__, #expression))

#ifdef POLLIS_DEBUG
#define DASSERT(expression) ASSERT(expression)
#else
#define DASSERT(expression) ((void)sizeof((expression) ? 1 : 0))
#endif
