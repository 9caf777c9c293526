/* app/db/script/first_line.c - the line's words are those of an inline command, as in Redis. */
#include "app/db/script/first_line.h"

#include <string.h>

#include "proto/resp/parser.h"

enum first_line_result
first_line_read(struct span text, struct first_line *out)
{
	const struct resp_limits limits = {0}; /* they are about arrays */
	struct resp_parser parser = {0};
	struct resp_command command;
	struct span words[FIRST_LINE_WORDS];
	out->len = 0;
	out->count = 0;
	if (text.len < 2 || memcmp(text.at, "#!", 2) != 0)
		return FIRST_LINE_OK;
	const uint8_t *end = memchr(text.at, '\n', text.len);
	if (end == NULL)
		return FIRST_LINE_ENDLESS;
	out->len = (size_t)(end - text.at);
	if (out->len >= FIRST_LINE_MAX)
		return FIRST_LINE_BROKEN;
	uint8_t *line = (uint8_t *)out->text;
	memcpy(line, text.at, out->len + 1);
	if (resp_parse(&parser, &limits, line, out->len + 1, words, FIRST_LINE_WORDS, &command) !=
	    RESP_OK)
		return FIRST_LINE_BROKEN;
	for (; out->count < command.argc; out->count++) {
		char *word = out->text + (words[out->count].at - line);
		word[words[out->count].len] = '\0'; /* in place of a blank, quote or line end */
		out->words[out->count] = word;
	}
	return FIRST_LINE_OK;
}
