/* app/db/config/config_lines.c - the lines lie in one buffer, each behind a header, so that a
 * configuration is easy to copy. */
#include "app/db/config/config_lines.h"

#include <string.h>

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

struct span
config_line_word(struct span *words)
{
	if (words->len == 0)
		return SPAN("");
	struct span word = span_of((const char *)words->at);
	*words = (struct span){word.at + word.len + 1, words->len - word.len - 1};
	return word;
}
