/* app/repl/record.c - formats and parses records. */
#include "app/repl/record.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/number.h"

#define TEXT_MAX 160

size_t
record_format(const struct record *record, char command[RECORD_SIZE_MAX])
{
	char text[TEXT_MAX];
	int len = snprintf(text, sizeof(text), "sync %lu %lu", record->epoch, record->lease_ms);
	for (uint32_t i = 0; i < record->set.count; i++)
		len += snprintf(text + len, sizeof(text) - (size_t)len, " %.*s", NODE_ID_LEN,
				(const char *)record->set.ids[i].bytes);
	return (size_t)snprintf(command, RECORD_SIZE_MAX, "*2\r\n$4\r\nPING\r\n$%d\r\n%s\r\n", len,
				text);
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

bool
record_parse(struct span text, struct record *record)
{
	struct record read = {0};
	if (!span_equal(record_next_word(&text), SPAN("sync")) ||
	    !record_next_number(&text, &read.epoch) || !record_next_number(&text, &read.lease_ms) ||
	    read.lease_ms > SYNC_LEASE_MS_MAX)
		return false;
	while (text.len > 0)
		if (read.set.count == SYNC_SET_MAX ||
		    !record_next_id(&text, &read.set.ids[read.set.count++]))
			return false;
	*record = read;
	return true;
}
