/* proto/resp/primary_line.c - where Redis reads a line more loosely than it writes one, a comment
 * says what it accepts. */
#include "proto/resp/primary_line.h"

#include "proto/base/number.h"

/* Moves *text behind the word if it begins with it. */
static bool
take_word(struct span *text, struct span word)
{
	if (!span_begins(*text, word))
		return false;
	*text = (struct span){text->at + word.len, text->len - word.len};
	return true;
}

/* An id goes into INFO, the log and files, so it has visible characters only. */
static bool
take_id(struct span *text, struct span *id)
{
	if (text->len < PRIMARY_ID_LEN)
		return false;
	for (size_t i = 0; i < PRIMARY_ID_LEN; i++)
		if (text->at[i] <= ' ' || text->at[i] > '~')
			return false;
	*id = (struct span){text->at, PRIMARY_ID_LEN};
	*text = (struct span){text->at + PRIMARY_ID_LEN, text->len - PRIMARY_ID_LEN};
	return true;
}

/* Accepts only a text that is entirely a non-negative number. */
static bool
take_number(struct span text, int64_t *number)
{
	int64_t value;
	if (!number_parse(text.at, text.len, &value) || value < 0)
		return false;
	*number = value;
	return true;
}

static enum primary_line
read_history(struct span text, enum primary_line line, struct primary_values *out)
{
	struct span id;
	if (!take_id(&text, &id) || !take_word(&text, SPAN(" ")) ||
	    !take_number(text, &out->number))
		return PRIMARY_BAD_HISTORY;
	out->id = id;
	return line;
}

/* Redis takes the id if it has the right length, and else goes on without one. */
static enum primary_line
read_continue(struct span text, struct primary_values *out)
{
	if (take_word(&text, SPAN(" ")) && text.len == PRIMARY_ID_LEN)
		take_id(&text, &out->id);
	return PRIMARY_CONTINUE;
}

/* Redis takes the first characters of a mark that is longer. */
static enum primary_line
read_announcement(struct span text, struct primary_values *out)
{
	if (take_word(&text, SPAN("EOF:")))
		return take_id(&text, &out->id) ? PRIMARY_MARK : PRIMARY_BAD_LENGTH;
	return take_number(text, &out->number) ? PRIMARY_LENGTH : PRIMARY_BAD_LENGTH;
}

enum primary_line
primary_line_read(struct span in, struct primary_values *out)
{
	size_t most = in.len < PRIMARY_LINE_MAX ? in.len : PRIMARY_LINE_MAX;
	const uint8_t *end = most > 0 ? memchr(in.at, '\n', most) : NULL;
	*out = (struct primary_values){0};
	if (end == NULL)
		return in.len < PRIMARY_LINE_MAX ? PRIMARY_MORE : PRIMARY_BAD_SIZE;
	struct span text = {in.at, (size_t)(end - in.at)};
	out->size = text.len + 1;
	if (text.len > 0 && text.at[text.len - 1] == '\r')
		text.len--;
	out->text = text;
	if (text.len == 0)
		return PRIMARY_ALIVE;
	if (take_word(&text, SPAN("+FULLRESYNC ")))
		return read_history(text, PRIMARY_FULLRESYNC, out);
	if (take_word(&text, SPAN("+RECALL ")))
		return read_history(text, PRIMARY_RECALL, out);
	if (take_word(&text, SPAN("+CONTINUE")))
		return read_continue(text, out);
	if (take_word(&text, SPAN("$")))
		return read_announcement(text, out);
	if (text.at[0] == '+')
		return PRIMARY_OK;
	return text.at[0] == '-' ? PRIMARY_ERROR : PRIMARY_BAD_LINE;
}
