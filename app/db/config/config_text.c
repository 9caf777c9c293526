/* app/db/config/config_text.c - redis.conf's lines and the program's arguments, as words; quotes
 * and escapes are Redis's.
 *
 * A line ends with LF, CR LF, or CR alone. A byte-order mark of UTF-8 is passed over; UTF-16 is
 * refused.
 */
#include "app/db/config/config_text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/config_lines.h"
#include "app/db/config/config_table.h"
#include "proto/base/crc64.h"
#include "proto/base/hex.h"

#define BLANKS " \t\r\v\f"

struct line {                 /* its words: the name, then the values */
	char *words;          /* has room for the whole input and CONFIG_LINE_EXTRA bytes */
	size_t len, value_at; /* value_at: where the first value begins */
	unsigned count;
};

/* Returns whether the line, whose name has been read, is one for config_lines.h. Its values are
 * then separated by zero bytes instead of blanks. */
static bool
keeps_words(const struct line *line)
{
	return strcasecmp(line->words, "user") == 0 ||
	       strcasecmp(line->words, "rename-command") == 0;
}

static void
add_separator(struct line *line)
{
	line->words[line->len++] = keeps_words(line) ? '\0' : ' ';
}

/* Decodes the escape that follows a backslash inside double quotes. */
static bool
take_escape(const char **at, const char *end, char *c)
{
	static const char from[] = "nrtab", to[] = "\n\r\t\a\b";
	const char *p = *at;
	if (p == end)
		return false;
	const char *known = memchr(from, *p, sizeof(from) - 1);
	if (known != NULL) {
		*c = to[known - from];
	} else if (*p == 'x' && end - p > 2 && hex_digit((uint8_t)p[1]) >= 0 &&
		   hex_digit((uint8_t)p[2]) >= 0) {
		*c = (char)(hex_digit((uint8_t)p[1]) * 16 + hex_digit((uint8_t)p[2]));
		p += 2;
	} else {
		*c = *p;
	}
	*at = p + 1;
	return true;
}

static bool
is_blank(char c)
{
	return c != '\0' && strchr(BLANKS, c) != NULL;
}

/* As in Redis, a vertical tab or a form feed is a blank only in front of a word. */
static bool
ends_word(char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

/* Appends one word to the line, without its quotes and escapes. Returns NULL or the error. A quote
 * may open anywhere in a word. Redis then ends the word with it; Valkey lets the word go on. */
static const char *
take_word(const char **at, const char *end, struct line *line)
{
	static const char unbalanced[] = "unbalanced quotes in configuration line";
	const char *p = *at;
	char quote = '\0';
	while (p < end && (quote != '\0' || !ends_word(*p))) {
		char c = *p++;
		if (quote != '\0' ? c == quote : c == '"' || c == '\'') {
			quote = (char)(quote != '\0' ? '\0' : c);
			continue;
		}
		if (quote == '"' && c == '\\' && !take_escape(&p, end, &c))
			return unbalanced;
		if (quote == '\'' && c == '\\' && p < end && *p == '\'')
			c = *p++;
		if (c == '\0' && (p[-1] == '\0' || line->count == 0)) /* a value may have \x00 */
			return "the line has a zero byte: save the file as plain text (UTF-8)";
		if (c == '\0' && keeps_words(line))
			return "argument must not contain a zero byte";
		line->words[line->len++] = c;
	}
	*at = p;
	return quote != '\0' ? unbalanced : NULL;
}

static const char *
split_line(const char *at, const char *end, struct line *line)
{
	const char *flaw = NULL;
	line->len = line->value_at = line->count = 0;
	while (flaw == NULL) {
		while (at < end && is_blank(*at))
			at++;
		if (at == end || (line->count == 0 && *at == '#'))
			break;
		if (line->count > 1)
			add_separator(line);
		flaw = take_word(&at, end, line);
		if (line->count++ == 0 && flaw == NULL) {
			line->words[line->len++] = '\0';
			line->value_at = line->len;
		}
	}
	line->words[line->len] = '\0';
	return flaw;
}

const char * /* NOLINTNEXTLINE(readability-non-const-parameter): written to through a struct */
config_split_line(const char *at, const char *end, char *buffer, const char **value)
{
	struct line line = {.words = buffer};
	split_line(at, end, &line);
	*value = buffer + line.value_at;
	return buffer;
}

static enum config_result
keep_line(struct config *config, const struct line *line, struct span words,
	  char error[CONFIG_ERROR_MAX])
{
	bool user = strcasecmp(line->words, "user") == 0;
	if (user && line->count < 2)
		return config_bad(error, "wrong number of arguments: user takes a name and rules");
	if (!user && line->count != 3)
		return config_bad(error,
				  "wrong number of arguments: rename-command takes a command "
				  "and its new name, \"\" for none");
	return config_lines_add(user ? &config->user_lines : &config->renames, config->place, words)
		       ? CONFIG_OK
		       : config_bad(error, "out of memory");
}

/* Redis changes its working folder at each dir line, so a relative one continues the last. */
static bool
leave_folder(struct config *config)
{
	char folder[CONFIG_FILE_PATH_MAX];
	if (!config_path_join(folder, config->dir_before, config->dir))
		return false;
	memcpy(config->dir_before, folder, sizeof(folder));
	return true;
}

/*
 * The number of words is checked, so that a forgotten value does not become an empty password, nor
 * a trailing comment part of one.
 */
static enum config_result
set_line(struct config *config, const struct line *line, char error[CONFIG_ERROR_MAX])
{
	unsigned alias;
	const char *name = line->words;
	struct span value = {(const uint8_t *)name + line->value_at, line->len - line->value_at};
	if (line->count > 0 && keeps_words(line))
		return keep_line(config, line, value, error);
	const struct directive *row = config_row_of(span_of(name), &alias);
	bool needs_value = row != NULL && row->kind != KIND_SAVE;
	if (needs_value && (line->count < 2 || (line->count > 2 && !(row->flags & WORDS)))) {
		snprintf(error, CONFIG_ERROR_MAX, "wrong number of arguments: %s takes %s",
			 row->name,
			 row->flags & WORDS ? "at least one value, \"\" for none"
					    : "one value, quoted if it contains spaces");
		return CONFIG_BAD_VALUE;
	}
	if (strcasecmp(name, "dir") == 0 && !leave_folder(config))
		return config_bad(error, "the path is too long");
	if (line->count == 1) /* "save" alone adds no points; only save "" removes earlier ones */
		value = SPAN(" ");
	enum config_result result = config_set_bytes(config, name, value, true, error);
	if (result == CONFIG_OK && row != NULL && config_is_included(config, config->place)) {
		config->entries[row - config_table].included = true;
		config->entries[row - config_table].included_digest = config_digest(config, row);
	}
	return result;
}

/* ---- files ---- */

bool
config_is_included(const struct config *config, struct config_place place)
{
	return config->main_file != 0 && place.file > config->main_file;
}

uint64_t
config_digest(const struct config *config, const struct directive *row)
{
	char shown[CONFIG_VALUE_MAX];
	config_show(config, row, shown);
	struct span value = config_whole_value(config, row->name, shown);
	return crc64(value.len, value.at, value.len);
}

bool
config_path_join(char path[CONFIG_FILE_PATH_MAX], const char *folder, const char *name)
{
	bool alone = name[0] == '/' || folder[0] == '\0' || strcmp(folder, ".") == 0;
	return snprintf(path, CONFIG_FILE_PATH_MAX, "%s%s%s", alone ? "" : folder, alone ? "" : "/",
			name) < CONFIG_FILE_PATH_MAX;
}

void
config_text_open(struct config_text *text, const char *bytes, size_t len, uint16_t file)
{
	static const char mark[] = "\xef\xbb\xbf";
	*text = (struct config_text){.at = bytes, .end = bytes + len, .place.file = file};
	if (len >= sizeof(mark) - 1 && memcmp(bytes, mark, sizeof(mark) - 1) == 0)
		text->at += sizeof(mark) - 1;
}

static bool
is_utf16(const struct config_text *text)
{
	return text->place.line == 0 && text->end - text->at >= 2 &&
	       (memcmp(text->at, "\xff\xfe", 2) == 0 || memcmp(text->at, "\xfe\xff", 2) == 0);
}

const char *
config_end_of_line(const char *at, const char *end)
{
	while (at < end && *at != '\n' && *at != '\r')
		at++;
	return at;
}

static enum config_result
take_include(struct config_text *text, const struct line *line, char error[CONFIG_ERROR_MAX])
{
	const char *path = line->words + line->value_at;
	if (line->len - line->value_at >= sizeof(text->include))
		return config_bad(error, "the line is too long");
	if (strlen(path) != line->len - line->value_at)
		return config_bad(error, "argument must not contain a zero byte");
	memcpy(text->include, path, strlen(path) + 1);
	return CONFIG_INCLUDE;
}

static enum config_result
read_lines(struct config *config, struct config_text *text, struct line *line,
	   char error[CONFIG_ERROR_MAX])
{
	while (text->at < text->end) {
		const char *stop = config_end_of_line(text->at, text->end);
		const char *flaw = split_line(text->at, stop, line);
		text->place.line++;
		text->directive = NULL;
		text->at = stop + (text->end - stop > 1 && stop[0] == '\r' && stop[1] == '\n') +
			   (stop < text->end);
		if (flaw != NULL)
			return config_bad(error, flaw);
		if (line->count == 0)
			continue;
		if (strcasecmp(line->words, "include") == 0 && line->count == 2)
			return take_include(text, line, error);
		config->place = text->place;
		config_find(config, span_of(line->words), &text->directive);
		enum config_result result = set_line(config, line, error);
		if (result != CONFIG_OK)
			return result;
	}
	return CONFIG_OK;
}

enum config_result
config_read(struct config *config, struct config_text *text, char error[CONFIG_ERROR_MAX])
{
	if (is_utf16(text)) {
		text->place.line = 1;
		return config_bad(error, "the file is UTF-16 text: save it as UTF-8");
	}
	struct line line = {
		.words = config_buffer_create((size_t)(text->end - text->at) + CONFIG_LINE_EXTRA)};
	enum config_result result = line.words != NULL ? read_lines(config, text, &line, error)
						       : config_bad(error, "out of memory");
	config_buffer_free(line.words);
	return result;
}

/* ---- arguments ---- */

static bool
is_option(const char *argument)
{
	return strncmp(argument, "--", 2) == 0;
}

/* Appends an argument to the line as one more word. */
static void
add_argument(struct line *line, const char *argument)
{
	if (line->count++ > 1)
		add_separator(line);
	memcpy(line->words + line->len, argument, strlen(argument) + 1);
	line->len += strlen(argument);
}

/* As in redis-server, the word after a name is its value whatever it looks like, except that --save
 * may stand alone. A name and its value may also be one argument. */
int
config_option_length(int argc, char *const *argv)
{
	bool needs_value = is_option(argv[0]) && strcasecmp(argv[0], "--save") != 0 &&
			   strpbrk(argv[0], BLANKS) == NULL;
	int len = needs_value && argc > 1 ? 2 : 1;
	while (len < argc && !is_option(argv[len]))
		len++;
	return len;
}

/* Only a known name is repeated here: any other may contain a password. */
static void
explain_option(const char *name, enum config_result result, const char *reason,
	       char error[CONFIG_ERROR_MAX])
{
	unsigned alias;
	if (config_row_of(span_of(name), &alias) != NULL || result == CONFIG_NO_FEATURE)
		snprintf(error, CONFIG_ERROR_MAX, "--%.40s: %.110s", name, reason);
	else
		snprintf(error, CONFIG_ERROR_MAX, "on the command line: %.130s", reason);
}

static enum config_result
read_arguments(struct config *config, int argc, char *const *argv, struct line *line,
	       char error[CONFIG_ERROR_MAX])
{
	for (int i = 0; i < argc;) {
		char reason[CONFIG_ERROR_MAX];
		int end = i + config_option_length(argc - i, argv + i);
		const char *name = argv[i++];
		if (!is_option(name)) {
			config_bad(error, "an argument stands before the first option: options are "
					  "--name value, see pollis --help");
			return CONFIG_UNKNOWN;
		}
		name += 2;
		const char *flaw = split_line(name, name + strlen(name), line);
		if (i == end && strcasecmp(name, "save") == 0)
			add_argument(line, "");
		for (; i < end && flaw == NULL; i++)
			add_argument(line, argv[i]);
		enum config_result result =
			flaw != NULL ? config_bad(reason, flaw) : set_line(config, line, reason);
		if (result != CONFIG_OK) {
			explain_option(line->words, result, reason, error);
			return result;
		}
	}
	return CONFIG_OK;
}

enum config_result
config_parse_args(struct config *config, int argc, char *const *argv, char error[CONFIG_ERROR_MAX])
{
	size_t size = CONFIG_LINE_EXTRA;
	for (int i = 0; i < argc; i++)
		size += strlen(argv[i]) + 1;
	config->place = (struct config_place){0, 0};
	struct line line = {.words = config_buffer_create(size)};
	enum config_result result = line.words != NULL
					    ? read_arguments(config, argc, argv, &line, error)
					    : config_bad(error, "out of memory");
	config_buffer_free(line.words);
	return result;
}
