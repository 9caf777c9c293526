/* app/db/exec/info_fields.c - reads values by their offset, and appends "name:value" lines. */
#include "app/db/exec/info_fields.h"

#include <stdint.h>

#include "proto/base/assert.h"

void
info_add(struct text *t, const struct info_field *fields, size_t count, const void *values)
{
	for (const struct info_field *f = fields; f < fields + count; f++)
		f->write(t, f, (const char *)values + f->offset);
}

static uint64_t
number_at(const void *value, size_t size)
{
	if (size == sizeof(uint8_t))
		return *(const uint8_t *)value;
	if (size == sizeof(uint16_t))
		return *(const uint16_t *)value;
	if (size == sizeof(uint32_t))
		return *(const uint32_t *)value;
	ASSERT(size == sizeof(uint64_t));
	return *(const uint64_t *)value;
}

void
info_write_number(struct text *t, const struct info_field *field, const void *value)
{
	text_add(t, "%s:%lu\r\n", field->name, number_at(value, field->size));
}

void
info_write_real(struct text *t, const struct info_field *field, const void *value)
{
	text_add(t, "%s:%.*f\r\n", field->name, field->decimals, *(const double *)value);
}

void
info_write_constant(struct text *t, const struct info_field *field, const void *value)
{
	(void)value;
	text_add(t, "%s:%s\r\n", field->name, field->constant);
}
