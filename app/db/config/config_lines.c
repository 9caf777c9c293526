/* app/db/config/config_lines.c - the lines lie in one buffer, each behind a header, so that a
 * configuration is easy to copy. */
#include "app/db/config/config_lines.h"

#include <string.h>

#include "app/db/config/config_table.h"
#include "proto/base/sort.h"

struct header {
	struct config_place place;
	size_t len; /* of the words, with their last zero */
};

bool
config_lines_add(struct config_secret *lines, struct config_place place, struct span words)
{
	const struct header header = {place, words.len + 1};
	uint8_t *at = config_secret_extend(lines, sizeof(header) + header.len);
	if (at == NULL)
		return false;
	memcpy(at, &header, sizeof(header));
	memcpy(at + sizeof(header), words.at, words.len);
	at[sizeof(header) + words.len] = '\0';
	return true;
}

bool
config_lines_next(const struct config_secret *lines, struct config_line *line)
{
	struct header header;
	if (line->next == lines->len)
		return false;
	memcpy(&header, lines->at + line->next, sizeof(header));
	line->place = header.place;
	line->words = (struct span){lines->at + line->next + sizeof(header), header.len};
	line->next += sizeof(header) + header.len;
	return true;
}

const char *
config_line_name(const struct config_line *line)
{
	return (const char *)line->words.at;
}

struct span
config_line_word(struct span *words)
{
	if (words->len == 0)
		return SPAN("");
	struct span word = span_of((const char *)words->at);
	*words = (struct span){word.at + word.len + 1, words->len - word.len - 1};
	return word;
}

/* ---- the index ---- */

static int
compare_lines(const void *first, const void *second, const void *)
{
	const struct config_line *a = first, *b = second;
	int order = strcmp(config_line_name(a), config_line_name(b));
	return order != 0 ? order : a->place.file - b->place.file;
}

bool
config_index_create(struct config_index *index, const struct config_secret *lines)
{
	size_t count = 0;
	*index = (struct config_index){0};
	for (struct config_line line = {0}; config_lines_next(lines, &line);)
		count++;
	if (count == 0)
		return true;
	index->lines = (void *)config_buffer_create(2 * count * sizeof(*index->lines));
	if (index->lines == NULL)
		return false;
	for (struct config_line line = {0}; config_lines_next(lines, &line);)
		index->lines[index->count++] = line;
	sort(index->lines, count, sizeof(*index->lines), compare_lines, NULL);
	return true;
}

void
config_index_free(struct config_index *index)
{
	config_buffer_free(index->lines);
	*index = (struct config_index){0};
}

bool
config_index_has_earlier(const struct config_index *index, const struct config_line *line)
{
	size_t low = 0, high = index->count;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		if (compare_lines(&index->lines[middle], line, NULL) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return index->lines[low].next < line->next;
}
