/* proto/aof/scanner.c - reads headers and the names of commands, and skips all other bytes.
 *
 * Unlike Redis, it checks the line end behind each argument. A power failure can leave zeros at the
 * end of a file, which would otherwise pass as the rest of a value.
 */
#include "proto/aof/scanner.h"

#include <string.h>

#include "proto/base/compiler.h"
#include "proto/base/number.h"

#define LINE_END_SIZE     2u
#define SHORT_HEADER_SIZE 4u /* with one digit, as most have */
#define DIGITS_MAX        12u
#define WORD_MAX          NUMBER_SIZE_MAX /* a longer argument is no name or number that matters */

/* The functions below return AOF_MORE, AOF_BAD, or this if they have consumed their part. */
#define TAKEN AOF_COMMAND

static void
advance(struct span *in, size_t len)
{
	*in = (struct span){in->at + len, in->len - len};
}

/* Consumes a line such as "*3" or "$5". */
static ALWAYS_INLINE enum aof_item
take_header(struct span *in, uint8_t marker, uint64_t *number)
{
	size_t end = 1;
	if (in->len >= SHORT_HEADER_SIZE && in->at[0] == marker &&
	    (unsigned)(in->at[1] - '0') <= 9 && in->at[2] == '\r' && in->at[3] == '\n') {
		*number = (uint64_t)(in->at[1] - '0');
		advance(in, SHORT_HEADER_SIZE);
		return TAKEN;
	}
	if (in->len == 0)
		return AOF_MORE;
	if (in->at[0] != marker)
		return AOF_BAD;
	for (*number = 0; end < in->len && in->at[end] >= '0' && in->at[end] <= '9'; end++) {
		if (end > DIGITS_MAX || (end > 1 && *number == 0))
			return AOF_BAD;
		*number = *number * 10 + (uint64_t)(in->at[end] - '0');
	}
	if (end < in->len && (end == 1 || in->at[end] != '\r'))
		return AOF_BAD;
	if (end + LINE_END_SIZE > in->len)
		return AOF_MORE;
	if (in->at[end + 1] != '\n')
		return AOF_BAD;
	advance(in, end + LINE_END_SIZE);
	return TAKEN;
}

/* Consumes an argument, without checking its line end. One beyond max bytes gives an empty word. */
static ALWAYS_INLINE enum aof_item
take_word(struct span *in, size_t max, struct span *word)
{
	uint64_t len;
	enum aof_item status = take_header(in, '$', &len);
	*word = (struct span){in->at, 0};
	if (status != TAKEN || len > max)
		return status;
	if (in->len < len + LINE_END_SIZE)
		return AOF_MORE;
	word->len = len;
	advance(in, len + LINE_END_SIZE);
	return TAKEN;
}

/* name consists of lower-case letters. */
static inline bool
is_named(struct span word, struct span name)
{
	if (word.len != name.len)
		return false;
	for (size_t i = 0; i < name.len; i++)
		if ((word.at[i] | 0x20) != name.at[i])
			return false;
	return true;
}

static bool
is_alias(struct span word, struct span alias)
{
	return alias.len > 0 && span_equal_nocase(word, alias);
}

/* Returns the kind of the command whose arguments are at the front of in. */
static ALWAYS_INLINE enum aof_item
classify(struct aof_scanner *s, struct span in, uint64_t argc)
{
	struct span name, argument;
	enum aof_item status =
		take_word(&in, s->exec_alias.len > WORD_MAX ? s->exec_alias.len : WORD_MAX, &name);
	if (status != TAKEN)
		return status;
	if (is_named(name, SPAN("multi")))
		return AOF_MULTI;
	if (is_named(name, SPAN("exec")) || (argc == 1 && is_alias(name, s->exec_alias)))
		return AOF_EXEC;
	if (is_named(name, SPAN("ping")) || is_named(name, SPAN("replconf")) ||
	    is_named(name, SPAN("publish")) || is_named(name, SPAN("spublish")))
		return AOF_TRANSIENT;
	bool selects = is_named(name, SPAN("select"));
	if (argc < 2 || (!selects && !is_named(name, SPAN("cluster"))))
		return AOF_COMMAND;
	status = take_word(&in, WORD_MAX, &argument);
	if (status != TAKEN)
		return status;
	if (selects)
		return number_parse(argument.at, argument.len, &s->db) ? AOF_SELECT : AOF_COMMAND;
	bool stays = is_named(argument, SPAN("flushslot")) || is_named(argument, SPAN("syncslots"));
	return stays ? AOF_COMMAND : AOF_TRANSIENT;
}

static ALWAYS_INLINE enum aof_item
begin_command(struct aof_scanner *s, struct span *in)
{
	struct span rest = *in;
	uint64_t argc;
	enum aof_item item = take_header(&rest, '*', &argc);
	if (item != TAKEN)
		return item;
	if (argc == 0 || argc > INT32_MAX)
		return AOF_BAD;
	item = classify(s, rest, argc);
	if (item == AOF_MORE || item == AOF_BAD)
		return item;
	*in = rest;
	s->item = item;
	s->args_left = (uint32_t)argc;
	s->in_transaction |= item == AOF_MULTI;
	return TAKEN;
}

/* Consumes as much of the current argument as has arrived. Its line end is never split. */
static ALWAYS_INLINE enum aof_item
take_bulk(struct aof_scanner *s, struct span *in)
{
	uint64_t data = s->bulk_left - LINE_END_SIZE;
	if (in->len < s->bulk_left) {
		size_t len = in->len < data ? in->len : (size_t)data;
		s->bulk_left -= len;
		advance(in, len);
		return AOF_MORE;
	}
	if (in->at[data] != '\r' || in->at[data + 1] != '\n')
		return AOF_BAD;
	advance(in, s->bulk_left);
	s->bulk_left = 0;
	return TAKEN;
}

static ALWAYS_INLINE enum aof_item
take_arguments(struct aof_scanner *s, struct span *in)
{
	enum aof_item status = s->bulk_left > 0 ? take_bulk(s, in) : TAKEN;
	while (status == TAKEN && s->args_left > 0) {
		uint64_t len;
		status = take_header(in, '$', &len);
		if (status != TAKEN)
			break;
		s->args_left--;
		s->bulk_left = len + LINE_END_SIZE;
		status = take_bulk(s, in);
	}
	if (status == TAKEN && s->item == AOF_EXEC)
		s->in_transaction = false;
	return status;
}

/* Consumes a line of at most max bytes. */
static ALWAYS_INLINE enum aof_item
take_line(struct span *in, size_t max, enum aof_item item)
{
	const uint8_t *end = memchr(in->at, '\n', in->len < max ? in->len : max);
	if (end == NULL)
		return in->len < max ? AOF_MORE : AOF_BAD;
	advance(in, (size_t)(end - in->at) + 1);
	return item;
}

ALWAYS_INLINE enum aof_item
aof_scan(struct aof_scanner *s, struct span *in)
{
	size_t offered = in->len;
	enum aof_item status = TAKEN;
	if (in->len == 0)
		return AOF_MORE;
	if (!aof_scanner_in_command(s)) {
		if (in->at[0] == '#')
			return take_line(in, AOF_SCAN_AHEAD, AOF_ANNOTATION);
		if (in->at[0] == '\r' || in->at[0] == '\n')
			return take_line(in, LINE_END_SIZE, AOF_BLANK);
		status = begin_command(s, in);
	}
	if (status == TAKEN)
		status = take_arguments(s, in);
	if (status == AOF_BAD)
		return AOF_BAD;
	return in->len < offered ? s->item : AOF_MORE;
}

__attribute__((flatten)) uint64_t
aof_scan_commands(const struct aof_scanner *s, struct span *in)
{
	struct aof_scanner own = {.exec_alias = s->exec_alias};
	struct span rest = *in;
	uint64_t count = 0;
	for (; begin_command(&own, &rest) == TAKEN && own.item == AOF_COMMAND &&
	       take_arguments(&own, &rest) == TAKEN;
	     count++)
		*in = rest;
	return count;
}
