/* proto/base/glob.c - every element but '*' matches exactly one byte. So when something after a '*'
 * does not match, it is enough that the latest '*' takes one byte more: an earlier one could gain
 * nothing by it. That bounds the work. Rejected: recursion that tries every '*' against every
 * suffix, which is exponential.
 */
#include "proto/base/glob.h"

#include <string.h>

#include "proto/base/compiler.h"

static uint8_t
lower(uint8_t byte)
{
	return byte >= 'A' && byte <= 'Z' ? (uint8_t)(byte + ('a' - 'A')) : byte;
}

static bool
same(uint8_t a, uint8_t b, bool nocase)
{
	return a == b || (nocase && lower(a) == lower(b));
}

static bool
in_range(uint8_t first, uint8_t last, uint8_t byte, bool nocase)
{
	if (first > last) {
		uint8_t swap = first;
		first = last;
		last = swap;
	}
	if (nocase) {
		first = lower(first);
		last = lower(last);
		byte = lower(byte);
	}
	return byte >= first && byte <= last;
}

/* p begins behind the '[' and is moved behind the set. Returns whether byte belongs to the set. */
static bool
match_set(struct span *p, uint8_t byte, bool nocase)
{
	const uint8_t *at = p->at, *end = p->at + p->len;
	bool negated = at < end && *at == '^';
	bool found = false;
	at += negated;
	while (at < end && *at != ']') {
		if (end - at >= 2 && at[0] == '\\') {
			found |= at[1] == byte;
			at += 2;
		} else if (end - at >= 3 && at[1] == '-') {
			found |= in_range(at[0], at[2], byte, nocase);
			at += 3;
		} else {
			found |= same(at[0], byte, nocase);
			at++;
		}
	}
	at += at < end; /* the bracket */
	*p = (struct span){at, (size_t)(end - at)};
	return found != negated;
}

/* Matches the first element of p, which is no '*', against one byte; moves p behind it. */
static ALWAYS_INLINE bool
match_one(struct span *p, uint8_t byte, bool nocase)
{
	uint8_t c = *p->at++;
	p->len--;
	if (c == '?')
		return true;
	if (c == '[')
		return match_set(p, byte, nocase);
	if (c == '\\' && p->len > 0) {
		c = *p->at++;
		p->len--;
	}
	return same(c, byte, nocase);
}

static bool
is_plain(uint8_t byte)
{
	return byte != '*' && byte != '?' && byte != '[' && byte != '\\';
}

/* Returns the first position from this one on where the pattern, which is not empty, may match. */
static size_t
next_attempt(struct span pattern, struct span text, size_t from, bool nocase)
{
	if (nocase || !is_plain(*pattern.at))
		return from;
	const uint8_t *at = memchr(text.at + from, *pattern.at, text.len - from);
	return at != NULL ? (size_t)(at - text.at) : text.len;
}

bool
glob_match(struct span pattern, struct span text, bool nocase)
{
	if (text.len == 0)
		return pattern.len == 0;
	/* Most patterns begin with plain text, and most texts differ from it. */
	size_t position = 0;
	for (; !nocase && pattern.len > 0 && position < text.len && is_plain(*pattern.at);
	     pattern.len--)
		if (*pattern.at++ != text.at[position++])
			return false;
	bool starred = false;
	struct span retry = pattern; /* behind the latest star */
	size_t from = 0;             /* where the latest attempt behind that star began */
	while (position < text.len) {
		if (pattern.len > 0 && *pattern.at == '*') {
			pattern.at++;
			if (--pattern.len == 0)
				return true;
			starred = true;
			retry = pattern;
			from = position;
		} else if (pattern.len > 0 && match_one(&pattern, text.at[position], nocase)) {
			position++;
		} else if (starred) {
			pattern = retry;
			position = from = next_attempt(retry, text, from + 1, nocase);
		} else {
			return false;
		}
	}
	while (pattern.len > 0 && *pattern.at == '*') {
		pattern.at++;
		pattern.len--;
	}
	return pattern.len == 0;
}
