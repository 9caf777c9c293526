/* proto/base/fields.h - reads a text whose fields are separated by single bytes. */
#pragma once
#include "proto/base/number.h"
#include "proto/base/span.h"

/* Takes the bytes before the first of the separators off the text, and that separator too. Without
 * a separator the field is the whole text. The field of an empty text is empty. */
static inline struct span
field_next(struct span *text, const char *separators)
{
	struct span field = {text->at, 0};
	const struct span stops = span_of(separators);
	while (field.len < text->len && memchr(stops.at, text->at[field.len], stops.len) == NULL)
		field.len++;
	size_t used = field.len + (field.len < text->len);
	if (used > 0)
		*text = (struct span){text->at + used, text->len - used};
	return field;
}

/* Parses a number from 0 to max as number_parse() does, or returns false and leaves *out alone. */
static inline bool
field_number(struct span field, uint64_t max, uint64_t *out)
{
	int64_t value;
	if (!number_parse(field.at, field.len, &value) || value < 0 || (uint64_t)value > max)
		return false;
	*out = (uint64_t)value;
	return true;
}
