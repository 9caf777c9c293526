/* proto/aof/checksum.c - a line is checked by formatting the two that could stand in its place: one
 * for this file alone, and one for all files. */
#include "proto/aof/checksum.h"

#include <string.h>

#include "proto/aof/encoder.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/base/number.h"

#define SUM    AOF_CHECKSUM_PREFIX
#define LENGTH "#LEN:"

static struct span
end_line(uint8_t *line, size_t len)
{
	line[len] = '\r';
	line[len + 1] = '\n';
	return (struct span){line, len + 2};
}

static struct span
format_sum(uint64_t sum, uint8_t *line)
{
	size_t len = SPAN(SUM).len;
	memcpy(line, SPAN(SUM).at, len);
	for (int shift = 60; shift >= 0; shift -= 4)
		line[len++] = (uint8_t) "0123456789abcdef"[(sum >> shift) & 15];
	return end_line(line, len);
}

static struct span
format_length(uint64_t length, uint8_t *line)
{
	size_t len = SPAN(LENGTH).len;
	memcpy(line, SPAN(LENGTH).at, len);
	return end_line(line, len + number_format((int64_t)length, (char *)line + len));
}

void
aof_checksum_add(struct aof_checksum *c, struct span bytes)
{
	c->file.crc = crc64(c->file.crc, bytes.at, bytes.len);
	c->file.len += bytes.len;
	c->is_due |= bytes.len > 0;
}

size_t
aof_checksum_lines(struct aof_checksum *c, uint8_t lines[AOF_CHECKSUM_MAX])
{
	struct span length = format_length(c->file.len + c->earlier.len, lines);
	aof_checksum_add(c, length);
	struct span sum = format_sum(c->file.crc ^ c->earlier.crc, lines + length.len);
	aof_checksum_add(c, sum);
	c->is_due = false;
	return length.len + sum.len;
}

/* ---- loading ---- */

static bool
is_sum(struct span bytes, uint64_t sum)
{
	uint8_t line[AOF_CHECKSUM_MAX];
	return span_equal(bytes, format_sum(sum, line));
}

/* Returns whether the bytes that follow have the right length line at this offset. */
static bool
is_in_place(const struct aof_checksum *c, struct span bytes, size_t offset)
{
	uint8_t line[AOF_CHECKSUM_MAX];
	struct span rest = {bytes.at + offset, bytes.len - offset};
	return span_begins(rest, format_length(c->file.len + offset, line)) ||
	       span_begins(rest, format_length(c->file.len + offset + c->earlier.len, line));
}

/* Returns the offset of the first prefix from an offset on, or the length of the bytes. */
static size_t
find(struct span bytes, size_t offset, struct span prefix)
{
	for (const uint8_t *at; offset < bytes.len; offset++) {
		at = memchr(bytes.at + offset, prefix.at[0], bytes.len - offset);
		if (at == NULL)
			break;
		offset = (size_t)(at - bytes.at);
		if (span_begins((struct span){at, bytes.len - offset}, prefix))
			return offset;
	}
	return bytes.len;
}

/* A value may have such a line too. Only in our own files does a later checksum clear it. */
static bool
hides_length(const struct aof_checksum *c, struct span bytes)
{
	if (!c->has_lines && !c->has_later_mark)
		return false;
	for (size_t at = 0; (at = find(bytes, at, SPAN(LENGTH))) < bytes.len; at++)
		if (is_in_place(c, bytes, at))
			return true;
	return false;
}

bool
aof_checksum_is_in_tail(const struct aof_checksum *c, struct span tail)
{
	return hides_length(c, tail) ||
	       (c->has_lines && !c->has_lengths && find(tail, 0, SPAN("\r\n" SUM)) < tail.len);
}

/* Returns whether the sum would be right after the right length, whose digits are then damaged. */
static bool
fits_true_length(const struct aof_checksum *c, struct span sum, struct aof_digest earlier)
{
	uint8_t line[AOF_CHECKSUM_MAX];
	struct span length = format_length(c->at_length.len + earlier.len, line);
	return is_sum(sum, crc64(c->at_length.crc, length.at, length.len) ^ earlier.crc);
}

static enum aof_verdict
judge(const struct aof_checksum *c, struct span sum)
{
	enum aof_verdict verdict = AOF_DAMAGED;
	if (is_sum(sum, c->file.crc ^ c->earlier.crc))
		return AOF_SOUND;
	if (is_sum(sum, c->file.crc))
		verdict = AOF_SOUND;
	else if (!c->follows_length)
		verdict = AOF_DIFFERS;
	else if (c->has_moved && !fits_true_length(c, sum, c->earlier) &&
		 !fits_true_length(c, sum, (struct aof_digest){0}))
		verdict = AOF_EDITED;
	return verdict > c->earlier_verdict ? verdict : c->earlier_verdict;
}

void
aof_checksum_follow(struct aof_checksum *c, enum aof_item item, struct span bytes)
{
	bool has_sum = span_begins(bytes, SPAN(SUM)), has_length = span_begins(bytes, SPAN(LENGTH));
	if (has_sum) {
		c->verdict = judge(c, bytes);
	} else if (has_length) {
		c->has_moved = !is_in_place(c, bytes, 0);
		c->at_length = c->file;
	} else if (hides_length(c, bytes)) {
		c->verdict = AOF_DAMAGED;
	}
	aof_checksum_add(c, bytes);
	c->has_later_mark |= span_begins(bytes, SPAN(AOF_MARK_PREFIX));
	c->has_later_command |= item != AOF_ANNOTATION;
	if (has_sum) {
		c->has_lines = true;
		c->has_lengths = c->follows_length;
		c->has_later_mark = c->has_later_command = false;
		c->is_due = c->verdict != AOF_SOUND;
	}
	c->follows_length = has_length;
}

void
aof_checksum_next_file(struct aof_checksum *c)
{
	uint8_t bytes[sizeof(c->file.crc)];
	store_le64(bytes, c->file.crc);
	if (c->file.crc != 0)
		c->earlier.crc = crc64(c->earlier.crc, bytes, sizeof(bytes));
	c->earlier.len += c->file.len;
	c->file = (struct aof_digest){0};
	c->earlier_verdict = c->verdict;
}
