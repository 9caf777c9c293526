/* proto/base/glob.h - patterns of KEYS, SCAN, CONFIG GET, PSUBSCRIBE.
 *
 *     *  any bytes, none too        [abc] [a-z] [^x]  one byte of a set, or not of it
 *     ?  one byte                   \x                x itself, in a set too
 *
 * As in Redis's stringmatchlen(): a set that is not closed ends with the pattern; a range may be
 * written backwards; an escaped byte in a set is compared as it is even without case; an empty text
 * matches only an empty pattern (KEYS and SCAN take "*" alone for all keys and do not call this).
 */
#pragma once
#include "proto/base/span.h"

/* Takes at most pattern.len * text.len steps for any pattern. nocase folds only ASCII letters. */
bool glob_match(struct span pattern, struct span text, bool nocase);
