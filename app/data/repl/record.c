/* app/data/repl/record.c - formats and parses records. */
#include "app/data/repl/record.h"

#include <stdio.h>
#include <string.h>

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

struct span
record_next_word(struct span *text)
{
	const uint8_t *space = text->len > 0 ? memchr(text->at, ' ', text->len) : NULL;
	struct span word = {text->at, space != NULL ? (size_t)(space - text->at) : text->len};
	size_t used = word.len + (space != NULL);
	*text = (struct span){text->at + used, text->len - used};
	return word;
}

bool
record_next_number(struct span *text, uint64_t *number)
{
	struct span word = record_next_word(text);
	int64_t value;
	if (!number_parse(word.at, word.len, &value) || value < 0)
		return false;
	*number = (uint64_t)value;
	return true;
}

bool
record_next_id(struct span *text, struct node_id *id)
{
	struct span word = record_next_word(text);
	if (word.len != NODE_ID_LEN)
		return false;
	memcpy(id->bytes, word.at, NODE_ID_LEN);
	return node_id_is_valid(id);
}

static bool
parse_legacy(struct span text, struct record *record)
{
	struct roster *roster = &record->roster;
	if (!record_next_number(&text, &roster->since.epoch) ||
	    !record_next_number(&text, &record->lease_ms))
		return false;
	while (text.len > 0) {
		struct node_id id;
		if (roster->members.count == SYNC_SET_MAX || !record_next_id(&text, &id) ||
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
	struct span kind = record_next_word(&text);
	bool valid = span_equal(kind, SPAN("shard"))
			     ? record_next_number(&text, &read.lease_ms) &&
				       roster_parse(text, &read.roster) && !read.roster.legacy
			     : span_equal(kind, SPAN("sync")) && parse_legacy(text, &read);
	if (!valid || read.lease_ms > SYNC_LEASE_MS_MAX)
		return false;
	read.epoch = read.roster.since.epoch;
	*record = read;
	return true;
}
