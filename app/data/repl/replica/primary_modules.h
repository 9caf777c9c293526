/* app/data/repl/replica/primary_modules.h - warns of a primary's modules before they have data.
 *
 * The handshake asks with HELLO, which needs no ACL right, unlike MODULE LIST and INFO. */
#pragma once
#include "proto/base/span.h"

struct notes;

#define PRIMARY_MODULES_TEXT 128u
#define HELLO_SIZE_MAX       ((size_t)1 << 20)

struct primary_modules {
	char names[PRIMARY_MODULES_TEXT]; /* of the last answer, each after a blank */
};

/* Reads the answer to HELLO at the start of in, and logs a warning if it has other modules than the
 * last one. Returns its size, 0 if it is incomplete, or SIZE_MAX if it is malformed or too long. */
size_t primary_modules_read(struct primary_modules *known, struct span in, struct notes *notes);
