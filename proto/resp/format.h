/* proto/resp/format.h - a printf format taken apart into pieces, for error texts
 * of any length without a buffer.
 *
 *     "no such user '%s' (%d)"  -->  "no such user '"  "ann"  "' ("  "7"  ")"
 *
 * It knows %s %.Ns %.*s %c %d %u, the last two also with l, ll and z, and %%. No width, no flags.
 * Any other conversion is a bug of the caller and aborts.
 */
#pragma once
#include <stdarg.h>

#include "proto/base/span.h"

struct format {
	const char *at;   /* what is left of the format */
	char scratch[20]; /* the last piece returned, if it was made here */
	va_list *args;
};

/* The caller calls va_start() on args before this, and va_end() after the last piece. text and the
 * strings among args are not copied, and must stay valid until then. */
void format_begin(struct format *f, const char *text, va_list *args);
/* Gets the next piece, or returns false at the end. A piece may be empty, and is valid until the
 * next call. */
bool format_next(struct format *f, struct span *piece);
