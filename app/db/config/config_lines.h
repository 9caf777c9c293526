/* app/db/config/config_lines.h - directives that may occur many times: user and rename-command.
 *
 * Their lines are only collected here. app/db/acl/setup.h interprets them, because that needs the
 * command table.
 */
#pragma once
#include <stddef.h>

#include "app/db/config/config_values.h"

struct config_line {
	size_t next; /* begin with 0 */
	struct config_place place;
	struct span words; /* those after the directive's name; a zero byte ends each */
};

/* Appends a line, whose words are separated by zero bytes. Returns false without memory. */
bool config_lines_add(struct config_secret *lines, struct config_place place, struct span words);
/* Advances to the next line. Returns false if there is none. */
bool config_lines_next(const struct config_secret *lines, struct config_line *line);
/* Returns a line's first word, such as the user's name. */
const char *config_line_name(const struct config_line *line);
/* Removes the next word from a line's words. It is empty at the end, and a C string otherwise. */
struct span config_line_word(struct span *words);

/* Lines, sorted by name, then by file, and then in their own order. */
struct config_index {
	struct config_line *lines;
	size_t count;
};

/* The index is valid while the lines do not change. Returns false without memory. */
bool config_index_create(struct config_index *index, const struct config_secret *lines);
void config_index_free(struct config_index *index);
/* Returns whether an earlier line of the same file has the name of this line of the index. */
bool config_index_has_earlier(const struct config_index *index, const struct config_line *line);
