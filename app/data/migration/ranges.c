/* app/data/migration/ranges.c - slot ranges as text, as bitmaps and as arguments. */
#include "app/data/migration/ranges.h"

#include <string.h>

#include "proto/base/number.h"
#include "proto/resp/writer.h"

void
ranges_mark(struct slot_ranges ranges, struct slot_bitmap *map)
{
	RANGES_FOREACH (slot, ranges)
		slot_bitmap_set(map, slot, true);
}

unsigned
ranges_first_in(struct slot_ranges ranges, const struct slot_bitmap *map)
{
	RANGES_FOREACH (slot, ranges)
		if (slot_bitmap_has(map, slot))
			return slot;
	return SLOT_COUNT;
}

/* ---- text ---- */

static size_t
put_slot(unsigned slot, char *text)
{
	char digits[NUMBER_SIZE_MAX];
	size_t len = number_format_unsigned(slot, digits);
	memcpy(text, digits, len);
	return len;
}

/* Writes range i, after a space unless it is the first. */
static size_t
format_one(struct slot_ranges ranges, uint32_t i, char *text)
{
	size_t len = 0;
	if (i > 0)
		text[len++] = ' ';
	len += put_slot(ranges.at[i].first, text + len);
	text[len++] = '-';
	return len + put_slot(ranges.at[i].last, text + len);
}

size_t
ranges_format(struct slot_ranges ranges, char *text)
{
	size_t len = 0;
	for (uint32_t i = 0; i < ranges.count; i++)
		len += format_one(ranges, i, text + len);
	return len;
}

void
ranges_reply(struct slot_ranges ranges, struct resp_writer *w)
{
	char text[NUMBER_SIZE_MAX];
	const uint8_t *bytes = (const uint8_t *)text;
	size_t len = 0;
	for (uint32_t i = 0; i < ranges.count; i++)
		len += format_one(ranges, i, text);
	resp_raw(w, SPAN("$"));
	resp_raw(w, (struct span){bytes, number_format_unsigned(len, text)});
	resp_raw(w, SPAN("\r\n"));
	for (uint32_t i = 0; i < ranges.count; i++)
		resp_raw(w, (struct span){bytes, format_one(ranges, i, text)});
	resp_raw(w, SPAN("\r\n"));
}

/* ---- arguments ---- */

static bool
take_slot(struct span text, uint16_t *slot, struct resp_writer *w)
{
	int64_t number;
	if (!number_parse(text.at, text.len, &number) || number < 0 || number >= SLOT_COUNT) {
		resp_error(w, "ERR Invalid or out of range slot");
		return false;
	}
	*slot = (uint16_t)number;
	return true;
}

static void
reply_overlap(struct slot_ranges earlier, struct slot_range r, struct resp_writer *w)
{
	const struct slot_range *other = earlier.at;
	while (other->last < r.first || other->first > r.last)
		other++;
	resp_errorf(w, "ERR Slot range %u-%u overlaps with previous range %u-%u.", r.first, r.last,
		    other->first, other->last);
}

/* Parses the range that begins at argv[i]. */
static bool
take_range(const struct span *argv, uint32_t argc, uint32_t i, struct slot_range *r,
	   struct resp_writer *w)
{
	if (!take_slot(argv[i], &r->first, w))
		return false;
	if (i + 1 == argc) {
		resp_error(w, "ERR No end slot for final slot range");
		return false;
	}
	if (!take_slot(argv[i + 1], &r->last, w))
		return false;
	if (r->first > r->last)
		resp_errorf(w, "ERR Start slot number %u is greater than end slot number %u.",
			    r->first, r->last);
	return r->first <= r->last;
}

bool
ranges_parse_valkey(const struct span *argv, uint32_t argc, uint32_t *next, struct slot_ranges *out,
		    struct resp_writer *w)
{
	struct slot_bitmap seen = {0};
	int64_t number;
	out->count = 0;
	for (; *next < argc && number_parse(argv[*next].at, argv[*next].len, &number); *next += 2) {
		struct slot_range range;
		struct slot_ranges one = {&range, 1};
		if (!take_range(argv, argc, *next, &range, w))
			return false;
		if (ranges_first_in(one, &seen) != SLOT_COUNT) {
			reply_overlap(*out, range, w);
			return false;
		}
		ranges_mark(one, &seen);
		out->at[out->count++] = range;
	}
	if (out->count == 0)
		resp_error(w, "ERR No slot ranges specified");
	return out->count > 0;
}

/* Adds a range to seen, unless it is reversed or repeats a slot. */
static bool
add_range(struct slot_range range, struct slot_bitmap *seen, struct resp_writer *w)
{
	struct slot_ranges one = {&range, 1};
	unsigned twice = ranges_first_in(one, seen);
	if (range.first > range.last)
		resp_errorf(w, "ERR start slot number %u is greater than end slot number %u",
			    range.first, range.last);
	else if (twice != SLOT_COUNT)
		resp_errorf(w, "ERR Slot %u specified multiple times", twice);
	ranges_mark(one, seen);
	return range.first <= range.last && twice == SLOT_COUNT;
}

bool
ranges_parse_redis(const struct span *argv, uint32_t argc, struct slot_ranges *out,
		   struct resp_writer *w)
{
	struct slot_bitmap seen = {0};
	struct slot_range range;
	for (uint32_t i = 0; i < argc; i++)
		if (!take_slot(argv[i], &range.first, w))
			return false;
	if (argc == 0 || argc / 2 >= SLOT_COUNT) {
		resp_errorf(w, "ERR invalid number of slot ranges: %u", argc / 2);
		return false;
	}
	for (uint32_t i = 0; i + 1 < argc; i += 2)
		if (!take_slot(argv[i], &range.first, w) ||
		    !take_slot(argv[i + 1], &range.last, w) || !add_range(range, &seen, w))
			return false;
	out->count = 0;
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++) {
		if (!slot_bitmap_has(&seen, slot))
			continue;
		if (slot == 0 || !slot_bitmap_has(&seen, slot - 1u))
			out->at[out->count++].first = slot;
		out->at[out->count - 1].last = slot;
	}
	return true;
}
