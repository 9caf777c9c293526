/* proto/rdb/listpack.h - a list of short strings and integers in one blob, since Redis 7 in all
 * small collections and in streams.
 *
 *     | total size, 4 | count, 2 | entry | entry ... | 0xff |      least significant byte first;
 *                                                                  count 65535: unknown
 *
 *     entry: | form and data | size of that, to be read backwards |
 *     forms: 0nnnnnnn | 10llllll bytes | 110nnnnn nnnnnnnn | 1110llll llllllll bytes | f0 l4 bytes
 *         | f1 n2 | f2 n3 | f3 n4 | f4 n8
 */
#pragma once
#include "proto/base/copy.h"
#include "proto/rdb/packed.h"

#define LISTPACK_HEAD_SIZE 6u
#define LISTPACK_SHORT     0x80u /* the form of a short string, without its length */
#define LISTPACK_SHORT_MAX 0x3fu

struct rdb_strings; /* short_strings.h */

/* packed.h has the contract of these two functions. Redis: lpValidateIntegrity(). */
[[nodiscard]] enum packed_status listpack_check(struct span blob, uint32_t *count);
bool listpack_next(struct span blob, size_t *at, struct packed_entry *out);
/* Does the work of both in one pass, and gives integers as text. Returns false if the blob is
 * malformed, or its header does not promise that the elements fit in out. */
[[nodiscard]] bool listpack_read_all(struct span blob, struct rdb_strings *out);
/* Reads the element before *at, and moves *at to it. Returns false if there is none. *at is the
 * offset of an element or of the end mark, never 0, in a blob that was checked. */
bool listpack_prev(struct span blob, size_t *at, struct packed_entry *out);

/*
 * These write an element as Redis's lpEncodeGetType() does, numeric texts as integers, and return
 * its size. If at is NULL they only compute the size.
 */
size_t listpack_put(uint8_t *at, struct span text);
size_t listpack_put_integer(uint8_t *at, int64_t value);
/* Copies a checked blob, and gives each back length the padding that some writers have left out.
 * Returns the copy's size, which is blob.len if nothing changes. With NULL it only measures. */
size_t listpack_pad(uint8_t *to, struct span blob);
/* Writes the header and end mark of a blob of size bytes around its count elements. */
void listpack_seal(uint8_t *blob, size_t size, uint64_t count);
/* Returns the element count in the header; UINT16_MAX means that it is unknown. */
uint16_t listpack_announced(struct span blob);

/* ---- for loops in which a call for each short string would take most of the time ---- */

/* Returns whether the size in the header and the end mark are right. */
bool listpack_is_framed(struct span blob);
/* Checks the element at at, which must not reach end. Returns the next one's address, or NULL. */
const uint8_t *listpack_check_entry(const uint8_t *at, const uint8_t *end,
				    struct packed_entry *out);

/* Does the same, sets *out to the element's text, and advances *at. end is the end mark. */
static inline bool
listpack_take(const uint8_t **at, const uint8_t *end, char digits[NUMBER_SIZE_MAX],
	      struct span *out)
{
	struct packed_entry entry;
	const uint8_t *form = *at;
	size_t len = (size_t)*form - LISTPACK_SHORT;
	if (__builtin_expect(len <= LISTPACK_SHORT_MAX && len + 2 <= (size_t)(end - form) &&
				     form[1 + len] == 1 + len,
			     true)) {
		*out = (struct span){form + 1, len};
		*at = form + len + 2;
		return true;
	}
	*at = listpack_check_entry(form, end, &entry);
	if (*at != NULL)
		*out = packed_text(&entry, digits);
	return *at != NULL;
}

/* As listpack_put(), but at must not be NULL. */
static inline size_t
listpack_put_inline(uint8_t *at, struct span text)
{
	if (__builtin_expect(text.len > LISTPACK_SHORT_MAX || may_be_integer(text), false))
		return listpack_put(at, text);
	at[0] = (uint8_t)(LISTPACK_SHORT | text.len);
	copy_short(at + 1, text.at, text.len);
	at[1 + text.len] = (uint8_t)(1 + text.len);
	return 2 + text.len;
}
