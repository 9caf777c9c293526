/* app/data/repl/synchronous/record.c - formats and parses records. */
#include "app/data/repl/synchronous/record.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/fields.h"
#include "proto/base/number.h"

#define TEXT_MAX (ROSTER_TEXT_MAX + 32)

size_t
record_format(const struct record *record, char command[RECORD_SIZE_MAX])
{
	char text[TEXT_MAX];
	uint8_t roster[ROSTER_TEXT_MAX];
	int len = snprintf(text, sizeof(text), "shard %lu %.*s", record->lease_ms,
			   (int)roster_format(&record->roster, roster), (const char *)roster);
	return (size_t)snprintf(command, RECORD_SIZE_MAX, "*2\r\n$4\r\nPING\r\n$%d\r\n%s\r\n", len,
				text);
}

size_t
record_size(struct span text)
{
	char digits[NUMBER_SIZE_MAX];
	return strlen("*2\r\n$4\r\nPING\r\n$\r\n\r\n") + number_format_unsigned(text.len, digits) +
	       text.len;
}

bool
record_parse(struct span text, struct record *record)
{
	struct record read = {0};
	if (!span_equal(field_next(&text, " "), SPAN("shard")) ||
	    !field_number(field_next(&text, " "), SYNC_LEASE_MS_MAX, &read.lease_ms) ||
	    !roster_parse(text, &read.roster))
		return false;
	read.epoch = read.roster.since.epoch;
	*record = read;
	return true;
}
