/* app/db/exec/info_fields.h - lines of INFO from a table that gives each field's name and value.
 *
 *     const struct info_field fields[] = {
 *             INFO_NUMBER("rdb_saves", file->saves),
 *             INFO_SIGNED("master_link_down_since_seconds", seconds, .absent = up),
 *     };
 *     INFO_ADD(t, fields);
 */
#pragma once
#include <stdcountof.h>
#include <stddef.h>
#include <stdint.h>

#include "app/db/exec/text.h"

struct info_field {
	const char *name;
	void (*write)(struct text *t, const struct info_field *field); /* appends the whole line */
	union {
		uint64_t number;
		int64_t signed_number;
		double real;
		const char *text;
	};
	int decimals;
	bool absent; /* there is no line; the row's value is computed all the same */
};

/* clang-format off */
#define INFO_NUMBER(name, ...)    {name, info_write_number, .number = __VA_ARGS__}
#define INFO_SIGNED(name, ...)    {name, info_write_signed, .signed_number = __VA_ARGS__}
#define INFO_TEXT(name, ...)      {name, info_write_text, .text = __VA_ARGS__}
#define INFO_REAL(name, value, n) {name, info_write_real, .real = (value), .decimals = (n)}
/* clang-format on */

/* Appends a line for each row of an array. */
#define INFO_ADD(t, fields) info_add(t, fields, countof(fields))
void info_add(struct text *t, const struct info_field *fields, size_t count);

void info_write_number(struct text *t, const struct info_field *field);
void info_write_signed(struct text *t, const struct info_field *field);
void info_write_text(struct text *t, const struct info_field *field);
void info_write_real(struct text *t, const struct info_field *field);
