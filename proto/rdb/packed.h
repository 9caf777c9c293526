/* proto/rdb/packed.h - small collections as Redis stores them, in one string: listpack.h, intset.h,
 * ziplist.h.
 *
 *     x_check(blob) --> PACKED_OK and how many entries --> x_next(blob, &at, &entry) until false
 *
 * - After x_check() has returned PACKED_OK, x_next() gives exactly that many entries and never
 *   leaves the blob. On a blob that was not checked it must not be called: a RESTORE payload or a
 *   file may hold anything.
 * - Rule "Iteration in place". Begin with at = 0. Entries lie in the blob; nothing is copied.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/number.h"
#include "proto/base/span.h"

enum packed_status {
	PACKED_OK,
	PACKED_BAD_SIZE,  /* the size in the header is wrong, or the header is cut short */
	PACKED_BAD_ENTRY, /* an entry in a form that does not exist, or longer than the blob */
	PACKED_BAD_BACK,  /* an entry's back length is wrong */
	/* The count in the header is wrong, or is 0: Redis stores no empty collections. */
	PACKED_BAD_COUNT,
	PACKED_BAD_END,   /* the end mark is missing or in the wrong place */
	PACKED_BAD_ORDER, /* an intset's numbers do not ascend */
};

struct packed_entry {
	struct span bytes; /* unless is_integer */
	int64_t integer;
	bool is_integer;
};

/* Returns the entry as a string, which points into the blob, or into text for an integer. */
static inline struct span
packed_text(const struct packed_entry *entry, char text[NUMBER_SIZE_MAX])
{
	if (!entry->is_integer)
		return entry->bytes;
	return (struct span){(const uint8_t *)text, number_format(entry->integer, text)};
}

/* Reads a signed little-endian integer of size bytes, 1 to 8. Only this folder uses it. */
static inline int64_t
packed_integer(const uint8_t *at, size_t size)
{
	uint64_t value = 0;
	for (size_t i = 0; i < size; i++)
		value |= (uint64_t)at[i] << (8 * i);
	unsigned unused = (unsigned)(64 - 8 * size) & 63;
	return (int64_t)(value << unused) >> unused;
}

/* Rules out most texts by their first byte, which is much faster than number_parse(). */
static inline bool
may_be_integer(struct span text)
{
	return text.len > 0 && text.at[0] <= '9';
}
