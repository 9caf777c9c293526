/* app/db/exec/info_fields.h - lines of INFO from a table that gives each field's name, and the
 * offset of its value in a struct.
 *
 * A file defines INFO_VALUES as the type of that struct before it writes its rows. The struct is a
 * copy that only the caller uses, so the values are not read atomically.
 */
#pragma once
#include <stddef.h>

#include "app/db/exec/text.h"

struct info_field {
	const char *name;
	/* Appends the whole line. value points to the field's size bytes. */
	void (*write)(struct text *t, const struct info_field *field, const void *value);
	size_t offset, size;
	int decimals;
	const char *constant;
};

/* clang-format off */
#define INFO_ROW(name_, write_, member, decimals_) \
	{name_, write_, offsetof(INFO_VALUES, member), sizeof(((INFO_VALUES *)0)->member), decimals_}
/* The member of a number is a bool or an unsigned integer, and that of a real is a double. */
#define INFO_NUMBER(name, member)         INFO_ROW(name, info_write_number, member, 0)
#define INFO_REAL(name, member, decimals) INFO_ROW(name, info_write_real, member, decimals)
#define INFO_CONSTANT(name, value)        {name, info_write_constant, .constant = (value)}
/* clang-format on */

/* Appends a line for each row of an array. */
#define INFO_ADD(t, fields, values)                                                                \
	info_add(t, fields, sizeof(fields) / sizeof((fields)[0]), values)
void info_add(struct text *t, const struct info_field *fields, size_t count, const void *values);

void info_write_number(struct text *t, const struct info_field *field, const void *value);
void info_write_real(struct text *t, const struct info_field *field, const void *value);
void info_write_constant(struct text *t, const struct info_field *field, const void *value);
