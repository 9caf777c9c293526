/* proto/resp/parser.c - requests: RESP arrays of bulk strings, and inline commands.
 *
 * A command that has arrived whole, in the form that all clients write, needs no state:
 * parse_whole(). Any other array is walked by a loop that can be interrupted. If bytes run out,
 * position and walked say where to go on; spans stored so far may point to memory that has moved,
 * so when the last argument is here the headers are walked once more. No byte of a bulk string is
 * looked at.
 *
 * Deviations from Redis 7.0, which all make the result independent of how bytes were cut into
 * reads:
 *   - A line is too long if its first 64 KB + 1 bytes hold no line end. Redis asks for that only
 *     when a read leaves the line unfinished, so it takes a longer line that came in one piece.
 *   - A zero byte is an ordinary byte. Redis searches line ends with strchr(), stops at it and
 *     waits for 64 KB.
 *
 * As in Valkey, CRLF must follow each header and each bulk string. Redis skips any two bytes, and
 * so stores a truncated value if a client has sent a wrong length.
 */
#include "proto/resp/parser.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/base/hex.h"
#include "proto/base/number.h"

#define UNAUTHENTICATED_ARGS_MAX 10
#define UNAUTHENTICATED_BULK_MAX 16384
/* Lengths up to 999 999 999 are read without a search for the line end. */
#define QUICK_DIGITS_MAX 9
#define LINE_END_SIZE    2

struct args {
	struct span *at;
	uint32_t max;
};

/* ---- lines that hold a number ---- */

static inline bool
is_crlf(const uint8_t *at)
{
	return load_le16(at) == ('\r' | '\n' << 8);
}

/* The only function that sets position. scanned counts within one line, so it begins anew with the
 * next. */
static inline void
move_to(struct resp_parser *p, size_t position)
{
	if (p->position != position)
		p->scanned = 0;
	p->position = position;
}

/* Sets *end to the offset of the CR of the line at p->position. Returns RESP_WIDE if there is none
 * within the limit. */
static enum resp_status
find_line_end(struct resp_parser *p, struct span in, size_t *end)
{
	const uint8_t *line = in.at + p->position;
	size_t left = in.len - p->position;
	size_t window = left < RESP_INLINE_MAX + 1 ? left : RESP_INLINE_MAX + 1;
	DASSERT(p->scanned <= window);
	const uint8_t *cr = memchr(line + p->scanned, '\r', window - p->scanned);
	if (cr == NULL) {
		p->scanned = (uint32_t)window;
		return window > RESP_INLINE_MAX ? RESP_WIDE : RESP_MORE;
	}
	p->scanned = (uint32_t)(cr - line);
	if (left - p->scanned < LINE_END_SIZE)
		return RESP_MORE;
	*end = p->position + p->scanned;
	return RESP_OK;
}

/* Reads "*<count>", where the count may be zero or less, and moves position past the line. */
static enum resp_status
read_array_header(struct resp_parser *p, const struct resp_limits *limits, struct span in,
		  int64_t *count)
{
	size_t end;
	enum resp_status status = find_line_end(p, in, &end);
	if (status != RESP_OK)
		return status == RESP_WIDE ? RESP_BAD_MBULK_TOO_BIG : status;
	if (!is_crlf(in.at + end))
		return RESP_BAD_CRLF;
	if (!number_parse(in.at + 1, end - 1, count) || *count > (int64_t)RESP_ARGS_MAX)
		return RESP_BAD_MBULK_LEN;
	if (limits->unauthenticated && *count > UNAUTHENTICATED_ARGS_MAX)
		return RESP_BAD_MBULK_UNAUTH;
	move_to(p, end + LINE_END_SIZE);
	return RESP_OK;
}

/* Reads "$<size>" in any form that Redis accepts, and moves position past the line. */
static enum resp_status
read_bulk_header(struct resp_parser *p, const struct resp_limits *limits, struct span in,
		 uint64_t *size)
{
	size_t end;
	int64_t value;
	enum resp_status status = find_line_end(p, in, &end);
	if (status != RESP_OK)
		return status == RESP_WIDE ? RESP_BAD_BULK_TOO_BIG : status;
	if (in.at[p->position] != '$') {
		p->offender = in.at[p->position];
		return RESP_BAD_DOLLAR;
	}
	if (!is_crlf(in.at + end))
		return RESP_BAD_CRLF;
	size_t digits = p->position + 1;
	if (!number_parse(in.at + digits, end - digits, &value) || value < 0 ||
	    (uint64_t)value > limits->bulk_max)
		return RESP_BAD_BULK_LEN;
	if (limits->unauthenticated && value > UNAUTHENTICATED_BULK_MAX)
		return RESP_BAD_BULK_UNAUTH;
	*size = (uint64_t)value;
	move_to(p, end + LINE_END_SIZE);
	return RESP_OK;
}

/* Reads the rest of a header of at least 4 bytes, whose first digit has the value number. */
static inline size_t
quick_number(const uint8_t *at, size_t left, uint64_t number, uint64_t *value)
{
	*value = number;
	if (is_crlf(at + 2))
		return 4;
	if (number == 0 || left < QUICK_DIGITS_MAX + 3)
		return 0;
	for (size_t i = 2; i <= QUICK_DIGITS_MAX; i++) {
		uint64_t digit = (uint64_t)at[i] - '0';
		if (digit > 9)
			return 0;
		number = number * 10 + digit;
		if (is_crlf(at + i + 1)) {
			*value = number;
			return i + 3;
		}
	}
	return 0;
}

/* This is the fast path for a marker and a plain number, as all clients write them. Returns the
 * bytes used, or 0 if the header is incomplete or of another form. */
static inline size_t
quick_header(const uint8_t *at, size_t left, uint8_t marker, uint64_t *value)
{
	if (left < 4 || at[0] != marker)
		return 0;
	uint64_t number = (uint64_t)at[1] - '0';
	return number <= 9 ? quick_number(at, left, number, value) : 0;
}

/* Does the same for the header of a bulk string, and also checks the CRLF before it. One comparison
 * covers CRLF, the marker and the first digit, which the rotation moves to the lowest byte. */
static inline size_t
quick_header_after_crlf(const uint8_t *at, size_t left, uint64_t *value)
{
	if (left < 4)
		return 0;
	uint32_t head = load_le32(at - LINE_END_SIZE) - load_le32((const uint8_t *)"\r\n$0");
	uint32_t number = head << 8 | head >> 24;
	return number <= 9 ? quick_number(at, left, number, value) : 0;
}

/* ---- arrays ---- */

/* Walks the arguments from p->position on. RESP_OK: all are here and end at p->position. */
static inline enum resp_status
walk_arguments(struct resp_parser *p, const struct resp_limits *limits, struct span in,
	       struct args to, struct resp_command *out)
{
	uint64_t quick_max = limits->bulk_max;
	size_t at = p->position;
	uint32_t walked = p->walked, argc = p->argc;
	if (limits->unauthenticated && quick_max > UNAUTHENTICATED_BULK_MAX)
		quick_max = UNAUTHENTICATED_BULK_MAX;
	while (walked < argc) {
		uint64_t size;
		size_t used = quick_header(in.at + at, in.len - at, '$', &size);
		if (used == 0 || size > quick_max) {
			move_to(p, at);
			p->walked = walked;
			enum resp_status status = read_bulk_header(p, limits, in, &size);
			if (status != RESP_OK)
				return status;
			used = p->position - at;
		}
		if (in.len - at - used < size + LINE_END_SIZE) {
			move_to(p, at);
			p->walked = walked;
			out->want = at + used + size + LINE_END_SIZE;
			return RESP_MORE;
		}
		if (!is_crlf(in.at + at + used + size))
			return RESP_BAD_CRLF;
		if (walked < to.max)
			to.at[walked] = (struct span){in.at + at + used, size};
		at += used + size + LINE_END_SIZE;
		walked++;
	}
	move_to(p, at);
	return RESP_OK;
}

/* Reads the array header. A count of zero or less is RESP_OK and leaves p->argc 0. */
static inline enum resp_status
begin_array(struct resp_parser *p, const struct resp_limits *limits, struct span in)
{
	uint64_t quick;
	size_t used = quick_header(in.at, in.len, '*', &quick);
	if (used > 0 && quick <= UNAUTHENTICATED_ARGS_MAX) {
		move_to(p, used);
		p->argc = (uint32_t)quick;
		return RESP_OK;
	}
	int64_t count;
	enum resp_status status = read_array_header(p, limits, in, &count);
	if (status == RESP_OK)
		p->argc = count > 0 ? (uint32_t)count : 0;
	return status;
}

/* Goes through one array once, from where p stands. RESP_OK leaves p behind the array. */
static inline enum resp_status
parse_array(struct resp_parser *p, const struct resp_limits *limits, struct span in, struct args to,
	    struct resp_command *out)
{
	enum resp_status status;
	if (p->argc == 0) {
		status = begin_array(p, limits, in);
		if (status != RESP_OK)
			return status;
	}
	status = walk_arguments(p, limits, in, to, out);
	if (status == RESP_MORE)
		p->interrupted = true;
	return status;
}

/* ---- inline commands ---- */

struct words { /* the words of a line, one after the other */
	uint8_t *line;
	size_t len;
	size_t at;    /* offset of the first unread byte */
	bool rewrite; /* take quotes and escapes away, in place; else the line stays as it is */
	bool has_quotes;
	struct span word;
};

enum word { WORD_FOUND, WORD_NONE, WORD_UNBALANCED };

/* As isspace() in the C locale. */
static bool
is_space(uint8_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Decodes a backslash escape within double quotes, and returns the bytes used. */
static size_t
unescape(const uint8_t *at, size_t left, uint8_t *c)
{
	static const char names[] = "nrtba", values[] = "\n\r\t\b\a";
	bool is_hex = at[1] == 'x' && left >= 4;
	int high = is_hex ? hex_digit(at[2]) : -1, low = is_hex ? hex_digit(at[3]) : -1;
	if (high >= 0 && low >= 0) {
		*c = (uint8_t)(high << 4 | low);
		return 4;
	}
	const char *name = memchr(names, at[1], sizeof(names) - 1);
	*c = name != NULL ? (uint8_t)values[name - names] : at[1];
	return 2;
}

/* Decodes one byte of a word, which may be an escape sequence, and returns the bytes used. quote is
 * the open quote, or 0. */
static size_t
word_byte(const struct words *w, uint8_t quote, uint8_t *c)
{
	const uint8_t *at = w->line + w->at;
	size_t left = w->len - w->at;
	*c = at[0];
	if (quote == '"' && at[0] == '\\' && left >= 2)
		return unescape(at, left, c);
	if (quote == '\'' && at[0] == '\\' && left >= 2 && at[1] == '\'') {
		*c = '\'';
		return 2;
	}
	return 1;
}

/* A quote may open anywhere in a word, but the closing quote ends the word: white space must
 * follow. */
static enum word
next_word(struct words *w)
{
	uint8_t quote = 0;
	while (w->at < w->len && is_space(w->line[w->at]))
		w->at++;
	if (w->at == w->len)
		return WORD_NONE;
	uint8_t *start = w->line + w->at, *to = start;
	for (; w->at < w->len; to++) {
		uint8_t c = w->line[w->at];
		if (quote == 0 && (c == ' ' || c == '\t' || c == '\r' || c == '\n'))
			break;
		if (quote == 0 && (c == '"' || c == '\'')) {
			quote = c;
			w->has_quotes = true;
			w->at++;
			to--;
			continue;
		}
		if (quote != 0 && c == quote) {
			w->at++;
			if (w->at < w->len && !is_space(w->line[w->at]))
				return WORD_UNBALANCED;
			quote = 0;
			break;
		}
		w->at += word_byte(w, quote, &c);
		if (w->rewrite && *to != c)
			*to = c;
	}
	w->word = (struct span){start, (size_t)(to - start)};
	return quote == 0 ? WORD_FOUND : WORD_UNBALANCED;
}

/* The first pass counts and checks, the second unescapes in place. So a line with too many words
 * for argv stays unchanged, and can be parsed again. */
static enum resp_status
split_line(struct words count, bool keeps_bytes, struct args to, uint32_t *argc)
{
	struct words store = count;
	enum word found;
	*argc = 0;
	while ((found = next_word(&count)) == WORD_FOUND)
		++*argc;
	if (found == WORD_UNBALANCED)
		return RESP_BAD_QUOTES;
	if (*argc > to.max || (keeps_bytes && count.has_quotes))
		return RESP_WIDE;
	store.rewrite = true;
	for (uint32_t i = 0; i < *argc && next_word(&store) == WORD_FOUND; i++)
		to.at[i] = store.word;
	return RESP_OK;
}

static enum resp_status
parse_inline(struct resp_parser *p, bool keeps_bytes, uint8_t *bytes, size_t len, struct args to,
	     struct resp_command *out)
{
	size_t window = len < RESP_INLINE_MAX + 1 ? len : RESP_INLINE_MAX + 1;
	const uint8_t *lf = memchr(bytes + p->scanned, '\n', window - p->scanned);
	if (lf == NULL) {
		p->scanned = (uint32_t)window;
		return window > RESP_INLINE_MAX ? RESP_BAD_INLINE_TOO_BIG : RESP_MORE;
	}
	*p = (struct resp_parser){0};
	size_t line_len = (size_t)(lf - bytes);
	out->size = line_len + 1;
	if (line_len > 0 && bytes[line_len - 1] == '\r')
		line_len--;
	return split_line((struct words){.line = bytes, .len = line_len}, keeps_bytes, to,
			  &out->argc);
}

/* ---- entry point ---- */

/* Walks the headers once more, because the arguments that an earlier call found may have moved. */
static enum resp_status
parse_again(struct resp_parser *p, const struct resp_limits *limits, struct span in, struct args to)
{
	struct resp_command found;
	enum resp_status status = parse_array(p, limits, in, to, &found);
	if (status == RESP_OK) /* else limits have become narrower meanwhile */
		*p = (struct resp_parser){0};
	return status;
}

static NOINLINE enum resp_status
parse_any(struct resp_parser *p, const struct resp_limits *limits, struct span in, struct args to,
	  struct resp_command *out)
{
	*out = (struct resp_command){0};
	if (in.len == 0)
		return RESP_MORE;
	if (in.at[0] != '*')
		return parse_inline(p, limits->keeps_bytes, (uint8_t *)(uintptr_t)in.at, in.len, to,
				    out);
	bool again = p->interrupted;
	enum resp_status status = parse_array(p, limits, in, to, out);
	if (status != RESP_OK)
		return status;
	uint32_t argc = p->argc;
	size_t size = p->position;
	*p = (struct resp_parser){0};
	if (argc <= to.max && again) {
		status = parse_again(p, limits, in, to);
		if (status != RESP_OK)
			return status;
	}
	out->argc = argc;
	out->size = size;
	return argc <= to.max ? RESP_OK : RESP_WIDE;
}

/* Returns false for anything but a complete array with plain headers that fits into argv. */
static inline bool
parse_whole(uint64_t bulk_max, struct span in, struct args to, struct resp_command *out)
{
	uint64_t argc, size;
	size_t at = quick_header(in.at, in.len, '*', &argc);
	if (at == 0 || argc > to.max)
		return false;
	for (uint64_t i = 0; i < argc; i++) {
		size_t used = quick_header_after_crlf(in.at + at, in.len - at, &size);
		if (used == 0)
			return false;
		to.at[i] = (struct span){in.at + at + used, size};
		at += used + size + LINE_END_SIZE;
		if (at > in.len || size > bulk_max)
			return false;
	}
	/* gcc would clear the struct for an initialiser, with a slow string instruction. */
	out->argc = (uint32_t)argc;
	out->size = at;
	out->want = 0;
	return is_crlf(in.at + at - LINE_END_SIZE);
}

/* The seven parameters have different owners, so no struct would group them well. parse_inline()
 * writes to bytes. NOLINTBEGIN(readability-function-size,readability-non-const-parameter) */
ALWAYS_INLINE enum resp_status
resp_parse(struct resp_parser *p, const struct resp_limits *limits, uint8_t *bytes, size_t len,
	   struct span *argv, uint32_t argv_max, struct resp_command *out)
{
	struct span in = {bytes, len};
	struct args to = {argv, argv_max};
	bool at_start = p->position == 0 && p->scanned == 0;
	bool is_plain =
		at_start && !limits->unauthenticated && parse_whole(limits->bulk_max, in, to, out);
	enum resp_status status = is_plain ? RESP_OK : parse_any(p, limits, in, to, out);
	out->is_plain = is_plain;
	return status;
}
/* NOLINTEND(readability-function-size,readability-non-const-parameter) */

void
resp_status_text(const struct resp_parser *p, enum resp_status status, char text[RESP_TEXT_MAX])
{
	static const char *const reasons[RESP_STATUS_COUNT] = {
		[RESP_BAD_INLINE_TOO_BIG] = "too big inline request",
		[RESP_BAD_MBULK_TOO_BIG] = "too big mbulk count string",
		[RESP_BAD_MBULK_LEN] = "invalid multibulk length",
		[RESP_BAD_MBULK_UNAUTH] = "unauthenticated multibulk length",
		[RESP_BAD_BULK_TOO_BIG] = "too big bulk count string",
		[RESP_BAD_DOLLAR] = "expected '$', got '?'",
		[RESP_BAD_BULK_LEN] = "invalid bulk length",
		[RESP_BAD_BULK_UNAUTH] = "unauthenticated bulk length",
		[RESP_BAD_QUOTES] = "unbalanced quotes in request",
		[RESP_BAD_CRLF] = "invalid CRLF in request",
	};
	static const char head[] = "Protocol error: ";
	ASSERT(status < RESP_STATUS_COUNT && reasons[status] != NULL);
	size_t len = strlen(reasons[status]);
	ASSERT(sizeof(head) + len <= RESP_TEXT_MAX);
	memcpy(text, head, sizeof(head) - 1);
	memcpy(text + sizeof(head) - 1, reasons[status], len + 1);
	if (status == RESP_BAD_DOLLAR) /* a zero byte would end the text */
		text[sizeof(head) - 1 + len - 2] = (char)(p->offender != 0 ? p->offender : ' ');
}
