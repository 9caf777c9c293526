/* app/data/repl/record.c - formats and parses records. */
#include "app/data/repl/record.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/fields.h"
#include "proto/base/number.h"

#define TEXT_MAX (ROSTER_TEXT_MAX + 32)

static int
format_legacy(const struct record *record, char text[TEXT_MAX])
{
	const struct sync_set *members = &record->roster.members;
	int len = snprintf(text, TEXT_MAX, "sync %lu %lu", record->epoch, record->lease_ms);
	for (uint32_t i = 0; i < members->count; i++)
		len += snprintf(text + len, TEXT_MAX - (size_t)len, " %.*s", NODE_ID_LEN,
				(const char *)members->ids[i].bytes);
	return len;
}

size_t
record_format(const struct record *record, char command[RECORD_SIZE_MAX])
{
	char text[TEXT_MAX];
	uint8_t roster[ROSTER_TEXT_MAX];
	int len = record->roster.legacy
			  ? format_legacy(record, text)
			  : snprintf(text, sizeof(text), "shard %lu %.*s", record->lease_ms,
				     (int)roster_format(&record->roster, roster),
				     (const char *)roster);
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

static bool
parse_legacy(struct span text, struct record *record)
{
	struct roster *roster = &record->roster;
	if (!field_number(field_next(&text, " "), INT64_MAX, &roster->since.epoch) ||
	    !field_number(field_next(&text, " "), INT64_MAX, &record->lease_ms))
		return false;
	while (text.len > 0) {
		struct node_id id;
		if (roster->members.count == SYNC_SET_MAX ||
		    !node_id_parse(field_next(&text, " "), &id) ||
		    sync_set_has(&roster->members, &id))
			return false;
		sync_set_add(&roster->members, &id);
	}
	roster->set = roster->members;
	roster->exists = roster->legacy = true;
	return true;
}

bool
record_parse(struct span text, struct record *record)
{
	struct record read = {0};
	struct span kind = field_next(&text, " ");
	bool valid = span_equal(kind, SPAN("shard"))
			     ? field_number(field_next(&text, " "), INT64_MAX, &read.lease_ms) &&
				       roster_parse(text, &read.roster) && !read.roster.legacy
			     : span_equal(kind, SPAN("sync")) && parse_legacy(text, &read);
	if (!valid || read.lease_ms > SYNC_LEASE_MS_MAX)
		return false;
	read.epoch = read.roster.since.epoch;
	*record = read;
	return true;
}
