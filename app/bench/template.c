/* app/bench/template.c - splits words into parts. Everything that never changes, with the headers
 * of bulk strings, is joined into as few parts as possible. */
#include "app/bench/template.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "proto/base/number.h"

#define HEADER_MAX 16

static const struct {
	const char *name;
	enum template_part kind;
} placeholders[] = {
	{"{key}", TEMPLATE_KEY},
	{"{number}", TEMPLATE_NUMBER},
	{"{value}", TEMPLATE_VALUE},
};
#define PLACEHOLDER_COUNT countof(placeholders)

static bool
add_part(struct template *t, enum template_part kind, uint32_t len)
{
	if (t->count == TEMPLATE_PARTS_MAX)
		return false;
	t->parts[t->count].kind = kind;
	t->parts[t->count++].len = len;
	return true;
}

static bool
add_text(struct template *t, const char *text, size_t len)
{
	if (len > sizeof(t->text) - t->text_len)
		return false;
	memcpy(t->text + t->text_len, text, len);
	t->text_len += (uint32_t)len;
	if (t->count > 0 && t->parts[t->count - 1].kind == TEMPLATE_TEXT) {
		t->parts[t->count - 1].len += (uint32_t)len;
		return true;
	}
	return add_part(t, TEMPLATE_TEXT, (uint32_t)len);
}

static bool
add_header(struct template *t, char type, uint32_t number)
{
	char header[HEADER_MAX];
	int len = snprintf(header, sizeof(header), "%c%u\r\n", type, number);
	return add_text(t, header, (size_t)len);
}

/* Finds the first piece of a word: a placeholder, or the bytes before the next one. Returns false
 * for an unknown name in braces. A brace before anything but a letter is text. */
static bool
next_piece(const char *word, size_t len, enum template_part *kind, size_t *piece)
{
	for (size_t i = 0; i < PLACEHOLDER_COUNT; i++) {
		*kind = placeholders[i].kind;
		*piece = strlen(placeholders[i].name);
		if (len >= *piece && memcmp(word, placeholders[i].name, *piece) == 0)
			return true;
	}
	*kind = TEMPLATE_TEXT;
	for (*piece = 0; *piece < len; ++*piece)
		if (word[*piece] == '{' && isalpha((unsigned char)word[*piece + 1]))
			break;
	return *piece > 0;
}

static uint32_t
piece_size(enum template_part kind, size_t piece, uint32_t key_size)
{
	return kind == TEMPLATE_KEY      ? key_size
	       : kind == TEMPLATE_NUMBER ? TEMPLATE_NUMBER_SIZE
					 : (uint32_t)piece;
}

/* A value gets its header when it is sent, since its size depends on the key. */
static bool
add_word(struct template *t, const char *word, size_t len, uint32_t key_size, bool inlined)
{
	enum template_part kind;
	uint32_t size = 0;
	size_t piece;
	if (!inlined && next_piece(word, len, &kind, &piece) && kind == TEMPLATE_VALUE)
		return piece == len && add_part(t, kind, 0);
	for (size_t at = 0; at < len; at += piece) {
		if (!next_piece(word + at, len - at, &kind, &piece) || kind == TEMPLATE_VALUE)
			return false;
		size += piece_size(kind, piece, key_size);
	}
	if (!inlined && !add_header(t, '$', size))
		return false;
	for (size_t at = 0; at < len; at += piece) {
		next_piece(word + at, len - at, &kind, &piece);
		if (kind == TEMPLATE_TEXT ? !add_text(t, word + at, piece) : !add_part(t, kind, 0))
			return false;
	}
	return inlined || add_text(t, "\r\n", 2);
}

static uint32_t
count_words(const char *line)
{
	uint32_t count = 0;
	for (line += strspn(line, " "); *line != '\0'; line += strspn(line, " ")) {
		line += strcspn(line, " ");
		count++;
	}
	return count;
}

bool
template_read(struct template *t, const char *line, uint32_t key_size, bool inlined)
{
	uint32_t words = count_words(line);
	*t = (struct template){0};
	if (words == 0)
		return false;
	if (inlined)
		return add_word(t, line, strlen(line), key_size, true) && add_text(t, "\r\n", 2);
	if (!add_header(t, '*', words))
		return false;
	for (line += strspn(line, " "); *line != '\0'; line += strspn(line, " ")) {
		size_t len = strcspn(line, " ");
		if (!add_word(t, line, len, key_size, false))
			return false;
		line += len;
	}
	return true;
}

static bool
add_template(struct template *t, const struct template *from)
{
	const char *text = from->text;
	for (uint32_t i = 0; i < from->count; i++) {
		enum template_part kind = from->parts[i].kind;
		uint32_t len = from->parts[i].len;
		if (kind == TEMPLATE_TEXT ? !add_text(t, text, len) : !add_part(t, kind, 0))
			return false;
		text += len;
	}
	return true;
}

bool
template_make_transaction(struct template *t, uint32_t count)
{
	static const char multi[] = "*1\r\n$5\r\nMULTI\r\n", exec[] = "*1\r\n$4\r\nEXEC\r\n";
	const struct template command = *t;
	*t = (struct template){0};
	bool fits = add_text(t, multi, sizeof(multi) - 1);
	for (uint32_t i = 0; i < count && fits; i++)
		fits = add_template(t, &command);
	return fits && add_text(t, exec, sizeof(exec) - 1);
}

size_t
template_size_max(const struct template *t, uint32_t key_size, uint32_t value_max)
{
	size_t size = t->text_len;
	for (uint32_t i = 0; i < t->count; i++)
		switch (t->parts[i].kind) {
		case TEMPLATE_TEXT:
			break;
		case TEMPLATE_KEY:
			size += key_size;
			break;
		case TEMPLATE_NUMBER:
			size += TEMPLATE_NUMBER_SIZE;
			break;
		case TEMPLATE_VALUE:
			size += 1 + NUMBER_SIZE_MAX + 2 + value_max + 2;
			break;
		}
	return size;
}
