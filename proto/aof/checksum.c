/* proto/aof/checksum.c - a line is checked by formatting the two that could stand in its place. */
#include "proto/aof/checksum.h"

#include <string.h>

#include "proto/aof/encoder.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"

#define PREFIX AOF_CHECKSUM_PREFIX

static void
format(uint64_t sum, uint8_t line[AOF_CHECKSUM_LINE_SIZE])
{
	size_t len = SPAN(PREFIX).len;
	memcpy(line, SPAN(PREFIX).at, len);
	for (int shift = 60; shift >= 0; shift -= 4)
		line[len++] = (uint8_t) "0123456789abcdef"[(sum >> shift) & 15];
	line[len++] = '\r';
	line[len] = '\n';
}

static bool
is_line_of(struct span bytes, uint64_t sum)
{
	uint8_t line[AOF_CHECKSUM_LINE_SIZE];
	format(sum, line);
	return span_equal(bytes, (struct span){line, sizeof(line)});
}

void
aof_checksum_add(struct aof_checksum *c, struct span bytes)
{
	c->file = crc64(c->file, bytes.at, bytes.len);
}

void
aof_checksum_line(struct aof_checksum *c, uint8_t line[AOF_CHECKSUM_LINE_SIZE])
{
	format(c->file ^ c->earlier, line);
	aof_checksum_add(c, (struct span){line, AOF_CHECKSUM_LINE_SIZE});
}

void
aof_checksum_follow(struct aof_checksum *c, enum aof_item item, struct span bytes)
{
	uint64_t before = c->file;
	aof_checksum_add(c, bytes);
	if (item != AOF_ANNOTATION)
		return;
	c->has_later_mark |= span_begins(bytes, SPAN(AOF_MARK_PREFIX));
	if (!span_begins(bytes, SPAN(PREFIX)))
		return;
	c->differs = !is_line_of(bytes, before ^ c->earlier) &&
		     (c->earlier_differs || !is_line_of(bytes, before));
	c->at_last_line = c->file;
	c->has_later_mark = false;
}

void
aof_checksum_next_file(struct aof_checksum *c)
{
	uint8_t bytes[sizeof(c->file)];
	store_le64(bytes, c->file);
	if (c->file != 0)
		c->earlier = crc64(c->earlier, bytes, sizeof(bytes));
	c->file = 0;
	c->earlier_differs = c->differs;
}
