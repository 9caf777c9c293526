/* app/db/exec/stats/private_words.h - which words of a call MONITOR and SLOWLOG leave
 * out: passwords, as Redis does. */
#pragma once
#include <stdint.h>

struct call;

#define PRIVATE_WORD "(redacted)"

/* Returns whether argv[i] of an identified call must be redacted. */
bool call_word_is_private(const struct call *call, uint32_t i);

/* These are values of a row's is_private (command_row.h). */
bool acl_word_is_private(const struct call *call, uint32_t i);
bool auth_word_is_private(const struct call *call, uint32_t i);
bool config_word_is_private(const struct call *call, uint32_t i);
bool hello_word_is_private(const struct call *call, uint32_t i);
bool migrate_word_is_private(const struct call *call, uint32_t i);
