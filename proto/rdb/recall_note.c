/* proto/rdb/recall_note.c - a text is checked by reading its fields and formatting them again. */
#include "proto/rdb/recall_note.h"

#include <stdcountof.h>
#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/fields.h"

#define BORN    SPAN("pollis-replicas-1\nborn")
#define HISTORY SPAN("\nhistory ")
#define FORMER  SPAN("\nformer ")
#define FILE_IS SPAN("\nfile")
#define REPLICA SPAN("\nreplica")

static uint8_t *
put(uint8_t *at, struct span bytes)
{
	memcpy(at, bytes.at, bytes.len);
	return at + bytes.len;
}

static uint8_t *
put_id(uint8_t *at, const char id[RECALL_ID_LEN])
{
	return put(at, (struct span){(const uint8_t *)id, RECALL_ID_LEN});
}

static uint8_t *
put_number(uint8_t *at, uint64_t number)
{
	ASSERT(number <= INT64_MAX);
	*at++ = ' ';
	return at + number_format_unsigned(number, (char *)at);
}

size_t
recall_note_format(const struct recall_note *note, uint8_t text[RECALL_NOTE_MAX])
{
	const struct recall_history *h = &note->history;
	ASSERT(h->count >= 1 && h->count <= RECALL_REPLICAS_MAX);
	uint8_t *at = put_number(put(text, BORN), note->mark);
	at = put_id(put(at, HISTORY), h->id);
	at = put_number(put_id(put(at, FORMER), h->former_id), h->former_limit);
	for (size_t i = 0; i < countof(note->files); i++) {
		at = put_number(put(at, FILE_IS), note->files[i].mark);
		at = put_number(put_number(at, note->files[i].size), note->files[i].written_ns);
	}
	for (size_t i = 0; i < h->count; i++)
		at = put_number(put(at, REPLICA), h->replicas[i]);
	return (size_t)(put(at, SPAN("\nend\n")) - text);
}

static void
skip(struct span *text, size_t len)
{
	len = len < text->len ? len : text->len;
	*text = (struct span){text->at + len, text->len - len};
}

static void
take_id(struct span *text, struct span name, char id[RECALL_ID_LEN])
{
	skip(text, name.len);
	if (text->len >= RECALL_ID_LEN)
		memcpy(id, text->at, RECALL_ID_LEN);
	skip(text, RECALL_ID_LEN);
}

static uint64_t
take_number(struct span *text, struct span name)
{
	uint64_t number = 0;
	skip(text, name.len + 1);
	struct span rest = *text, digits = field_next(&rest, " \n");
	(void)field_number(digits, INT64_MAX, &number);
	skip(text, digits.len);
	return number;
}

bool
recall_note_parse(struct span text, struct recall_note *note)
{
	struct recall_history *h = &note->history;
	struct span rest = text;
	uint8_t again[RECALL_NOTE_MAX];
	*note = (struct recall_note){0};
	if (text.len == 0)
		return false;
	note->mark = take_number(&rest, BORN);
	take_id(&rest, HISTORY, h->id);
	take_id(&rest, FORMER, h->former_id);
	h->former_limit = take_number(&rest, SPAN(""));
	for (size_t i = 0; i < countof(note->files); i++) {
		note->files[i].mark = take_number(&rest, FILE_IS);
		note->files[i].size = take_number(&rest, SPAN(""));
		note->files[i].written_ns = take_number(&rest, SPAN(""));
	}
	while (h->count < RECALL_REPLICAS_MAX && span_begins(rest, REPLICA))
		h->replicas[h->count++] = take_number(&rest, REPLICA);
	return h->count > 0 &&
	       span_equal(text, (struct span){again, recall_note_format(note, again)});
}
