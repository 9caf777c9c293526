/* proto/base/sort.h - a stable sort in memory that the caller provides: libc's may allocate.
 *
 * It is a merge sort from the bottom up: runs of 1, 2, 4 ... items are merged from one half of the
 * memory into the other. sort_first() is inline, so that its comparison and copies need no calls.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/compiler.h"
#include "proto/base/span.h"

/* Returns a negative number if a sorts before b. context is the one that sort() was given. */
typedef int sort_compare(const void *a, const void *b, const void *context);

/* Sorts count items of size bytes each. The array must have room for 2 * count items: the second
 * half is scratch space. */
void sort(void *items, size_t count, size_t size, sort_compare *compare, const void *context);

#define SORT_BATCH_MIN 8u /* candidates that are sorted into the first ones together */

/* The first half bytes of runs are in order, and so are the others. */
static ALWAYS_INLINE void
sort_merge(struct span runs, size_t half, uint8_t *to, size_t size, sort_compare *compare,
	   const void *context)
{
	const uint8_t *left = runs.at, *middle = left + half, *right = middle,
		      *end = left + runs.len;
	for (; left < middle && right < end; to += size) {
		size_t step = compare(right, left, context) < 0 ? size : 0;
		memcpy(to, step > 0 ? right : left, size);
		right += step;
		left += size - step;
	}
	for (; left < middle; left += size, to += size)
		memcpy(to, left, size);
	for (; right < end; right += size, to += size)
		memcpy(to, right, size);
}

static ALWAYS_INLINE void
sort_with_scratch(uint8_t *items, uint8_t *scratch, size_t count, size_t size,
		  sort_compare *compare, const void *context)
{
	uint8_t *from = items, *to = scratch;
	for (size_t run = 1; run < count; run *= 2) {
		for (size_t at = 0; at < count; at += 2 * run) {
			size_t middle = at + run < count ? at + run : count;
			size_t end = middle + run < count ? middle + run : count;
			sort_merge((struct span){from + at * size, (end - at) * size},
				   (middle - at) * size, to + at * size, size, compare, context);
		}
		uint8_t *swap = from;
		from = to;
		to = swap;
	}
	if (from != items)
		memcpy(items, from, count * size);
}

/* Makes the first wanted items those that sort() would put there, and loses the others. Most items
 * are compared only once, with the last one that is wanted so far. */
static ALWAYS_INLINE void
sort_first(void *items, size_t count, size_t wanted, size_t size, sort_compare *compare,
	   const void *context)
{
	uint8_t *all = items;
	if (count == 0 || wanted == 0)
		return;
	size_t room = wanted < count / 4 ? 2 * wanted + SORT_BATCH_MIN : count;
	for (size_t kept = room < count ? room : count, next = kept;;) {
		sort_with_scratch(all, all + count * size, kept, size, compare, context);
		for (kept = wanted; kept < room && next < count; next++)
			if (compare(all + next * size, all + (wanted - 1) * size, context) < 0)
				memcpy(all + kept++ * size, all + next * size, size);
		if (kept == wanted)
			return;
	}
}
