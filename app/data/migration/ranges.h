/* app/data/migration/ranges.h - lists of slot ranges, and how the commands of both protocols name
 * them. The code is pure. */
#pragma once
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/base/span.h"
#include "proto/bus/msg.h"

#define RANGE_TEXT_MAX 12u /* "16383-16383 " */

struct resp_writer;

struct slot_range {
	uint16_t first, last;
};

struct slot_ranges { /* no two of them overlap */
	struct slot_range *at;
	uint32_t count;
};

/* Runs the statement that follows for each slot of a struct slot_ranges. */
/* NOLINTBEGIN(bugprone-macro-parentheses): slot is declared */
#define RANGES_FOREACH(slot, ranges)                                                               \
	for (uint32_t range_ = 0; range_ < (ranges).count; range_++)                               \
		for (unsigned slot = (ranges).at[range_].first; slot <= (ranges).at[range_].last;  \
		     slot++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Sets the bits of all these slots. */
void ranges_mark(struct slot_ranges ranges, struct slot_bitmap *map);
/* Returns the first of these slots that is in map, or SLOT_COUNT. */
unsigned ranges_first_in(struct slot_ranges ranges, const struct slot_bitmap *map);
/* Writes "0-5 9-9" without a zero, and returns its length. text has RANGE_TEXT_MAX bytes for each
 * range. */
size_t ranges_format(struct slot_ranges ranges, char *text);
/* Writes that text as a bulk string. */
void ranges_reply(struct slot_ranges ranges, struct resp_writer *w);

/* The next two parse pairs of slots into out->at, which has room for SLOT_COUNT ranges. On an error
 * they write the stock server's reply and return false.
 *
 * Valkey's form begins at argv[*next], and ends before the first argument that is no integer. *next
 * becomes the index of that argument. The ranges keep their order. */
bool ranges_parse_valkey(const struct span *argv, uint32_t argc, uint32_t *next,
			 struct slot_ranges *out, struct resp_writer *w);
/* Redis's form is all of argv, and argc is even. The ranges are sorted, and neighbours joined. */
bool ranges_parse_redis(const struct span *argv, uint32_t argc, struct slot_ranges *out,
			struct resp_writer *w);
