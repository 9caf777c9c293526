/* app/db/config/passwords.h - tells which words of a faulty configuration may be passwords.
 *
 * An error never shows a value. But a typing error can put a password where a name belongs: in
 * masterauth=WORD, on a line of its own, or after an unquoted space.
 */
#pragma once
#include "proto/base/span.h"

#define PASSWORD_REDACTED "(redacted)"

/* Returns the directive that takes a password and with whose name the word begins, or NULL. */
const char *password_directive_at(struct span word);
/* Returns a path or an address for an error, or PASSWORD_REDACTED if it is such a directive. */
const char *password_redact(const char *value);
/* Returns false if an unknown word has the form of a directive's or a command's name. */
bool password_may_be(struct span word);
