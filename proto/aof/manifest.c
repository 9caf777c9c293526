/* proto/aof/manifest.c - splits each line as an inline command, which has the same quoting. */
#include "proto/aof/manifest.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/number.h"
#include "proto/resp/parser.h"

#define WORDS_MAX  (MANIFEST_LINE_MAX / 2)
#define ESCAPE_MAX 4 /* "\xff" */
/* The longest line without its name: file "" seq N type b, and a newline. */
#define FRAME_MAX (sizeof("file \"\" seq  type b\n") - 1 + NUMBER_SIZE_MAX)

/* ---- parsing ---- */

static enum manifest_status
parse_name(struct span name, struct manifest_entry *entry)
{
	if (name.len == 0 || name.len >= sizeof(entry->name) ||
	    memchr(name.at, '\0', name.len) != NULL)
		return MANIFEST_BAD_FORMAT;
	if (memchr(name.at, '/', name.len) != NULL || memchr(name.at, '\\', name.len) != NULL)
		return MANIFEST_BAD_PATH;
	memcpy(entry->name, name.at, name.len);
	entry->name[name.len] = '\0';
	return MANIFEST_OK;
}

static enum manifest_status
parse_pairs(const struct span *words, uint32_t count, struct manifest_entry *entry)
{
	struct span name = {0}, seq = {0}, type = {0};
	for (uint32_t i = 0; i + 1 < count; i += 2)
		if (span_equal_nocase(words[i], SPAN("file")))
			name = words[i + 1];
		else if (span_equal_nocase(words[i], SPAN("seq")))
			seq = words[i + 1];
		else if (span_equal_nocase(words[i], SPAN("type")))
			type = words[i + 1];
	if (count % 2 != 0 || type.len == 0 || !number_parse(seq.at, seq.len, &entry->seq) ||
	    entry->seq < 1 || entry->seq == INT64_MAX)
		return MANIFEST_BAD_FORMAT;
	entry->type = (enum manifest_type)type.at[0];
	if (entry->type != MANIFEST_BASE && entry->type != MANIFEST_HISTORY &&
	    entry->type != MANIFEST_INCR)
		return MANIFEST_BAD_TYPE;
	return parse_name(name, entry);
}

/* line ends with its newline. The blank in front keeps a '*' from beginning an array. */
static enum manifest_status
parse_line(struct span line, struct manifest_entry *entry)
{
	static const struct resp_limits limits = {0};
	uint8_t copy[1 + MANIFEST_LINE_MAX] = {' '};
	struct span words[WORDS_MAX];
	struct resp_parser parser = {0};
	struct resp_command found;
	memcpy(copy + 1, line.at, line.len);
	if (resp_parse(&parser, &limits, copy, 1 + line.len, words, WORDS_MAX, &found) != RESP_OK)
		return MANIFEST_BAD_FORMAT;
	return parse_pairs(words, found.argc, entry);
}

size_t
manifest_entries_max(struct span text)
{
	return text.len / (sizeof("file a seq 1 type b\n") - 1) + 1;
}

enum manifest_status
manifest_parse(struct span text, struct manifest *manifest, size_t *line)
{
	bool has_base = false;
	int64_t incr_seq = 0;
	manifest->count = 0;
	*line = 1;
	if (text.len == 0)
		return MANIFEST_BAD_EMPTY;
	for (size_t len; text.len > 0; text.at += len, text.len -= len, ++*line) {
		const uint8_t *end = memchr(text.at, '\n', text.len);
		len = end != NULL ? (size_t)(end - text.at) + 1 : text.len;
		if (text.at[0] == '#')
			continue;
		if (end == NULL || len > MANIFEST_LINE_MAX)
			return MANIFEST_BAD_LONG_LINE;
		struct manifest_entry *entry = &manifest->entries[manifest->count];
		enum manifest_status status = parse_line((struct span){text.at, len}, entry);
		if (status != MANIFEST_OK)
			return status;
		if (entry->type == MANIFEST_BASE && has_base)
			return MANIFEST_BAD_SECOND_BASE;
		if (entry->type == MANIFEST_INCR && entry->seq <= incr_seq)
			return MANIFEST_BAD_ORDER;
		has_base |= entry->type == MANIFEST_BASE;
		incr_seq = entry->type == MANIFEST_INCR ? entry->seq : incr_seq;
		manifest->count++;
	}
	return MANIFEST_OK;
}

/* Returns the number of a file that is named NAME.n.kind.*, or 0. */
static int64_t
number_in_name(const char *name, struct span kind)
{
	const char *end = strrchr(name, '.');
	int64_t number;
	if (end == NULL || (size_t)(end - name) < kind.len ||
	    memcmp(end - kind.len, kind.at, kind.len) != 0)
		return 0;
	end -= kind.len;
	const char *at = end;
	while (at > name && at[-1] != '.')
		at--;
	return number_parse((const uint8_t *)at, (size_t)(end - at), &number) ? number : 0;
}

/* The letters of incr and history files differ in one bit. But history comes before the incr files,
 * and ends with a base. */
bool
manifest_is_regular(const struct manifest *manifest)
{
	bool has_incr = false, lacks_old_base = false;
	for (size_t i = 0; i < manifest->count; i++) {
		const struct manifest_entry *e = &manifest->entries[i];
		int64_t incr = number_in_name(e->name, SPAN(".incr"));
		int64_t base = number_in_name(e->name, SPAN(".base"));
		if ((incr + base != 0 && incr + base != e->seq) ||
		    (e->type == MANIFEST_HISTORY && has_incr) ||
		    (e->type == MANIFEST_INCR && base != 0))
			return false;
		has_incr |= e->type == MANIFEST_INCR;
		if (e->type == MANIFEST_HISTORY)
			lacks_old_base = incr != 0;
	}
	return !lacks_old_base;
}

const char *
manifest_status_text(enum manifest_status status)
{
	static const char *const texts[MANIFEST_STATUS_COUNT] = {
		[MANIFEST_BAD_EMPTY] = "Found an empty AOF manifest",
		[MANIFEST_BAD_LONG_LINE] = "The AOF manifest file contains too long line",
		[MANIFEST_BAD_FORMAT] = "Invalid AOF manifest file format",
		[MANIFEST_BAD_PATH] = "File can't be a path, just a filename",
		[MANIFEST_BAD_TYPE] = "Unknown AOF file type",
		[MANIFEST_BAD_SECOND_BASE] = "Found duplicate base file information",
		[MANIFEST_BAD_ORDER] = "Found a non-monotonic sequence number",
	};
	ASSERT(status != MANIFEST_OK && status < MANIFEST_STATUS_COUNT);
	return texts[status];
}

/* ---- formatting ---- */

static size_t
put(char *at, size_t len, struct span text)
{
	memcpy(at + len, text.at, text.len);
	return len + text.len;
}

static bool
needs_quotes(const char *name)
{
	for (const uint8_t *c = (const uint8_t *)name; *c != '\0'; c++)
		if (*c <= ' ' || *c > '~' || *c == '"' || *c == '\'' || *c == '\\')
			return true;
	return false;
}

/* Writes one byte of a quoted name, and returns the length. Redis: sdscatrepr(). */
static size_t
escape(uint8_t c, char at[ESCAPE_MAX])
{
	static const char values[] = "\\\"\n\r\t\a\b", names[] = "\\\"nrtab";
	static const char digits[] = "0123456789abcdef";
	const char *value = memchr(values, c, sizeof(values) - 1);
	if (value == NULL && c >= ' ' && c <= '~') {
		at[0] = (char)c;
		return 1;
	}
	at[0] = '\\';
	if (value != NULL) {
		at[1] = names[value - values];
		return 2;
	}
	at[1] = 'x';
	at[2] = digits[c >> 4];
	at[3] = digits[c & 15];
	return ESCAPE_MAX;
}

size_t
manifest_format(const struct manifest_entry *entry, char at[MANIFEST_LINE_MAX])
{
	char line[FRAME_MAX + (size_t)ESCAPE_MAX * MANIFEST_NAME_SIZE];
	struct span quote = needs_quotes(entry->name) ? SPAN("\"") : SPAN("");
	size_t len = put(line, put(line, 0, SPAN("file ")), quote);
	for (const char *c = entry->name; *c != '\0'; c++)
		len += escape((uint8_t)*c, line + len);
	len = put(line, put(line, len, quote), SPAN(" seq "));
	len += number_format(entry->seq, line + len);
	len = put(line, len, SPAN(" type "));
	line[len++] = (char)entry->type;
	line[len++] = '\n';
	return len <= MANIFEST_LINE_MAX ? put(at, 0, (struct span){(uint8_t *)line, len}) : 0;
}
