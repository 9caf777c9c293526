/* app/db/exec/info_fields.c - appends "name:value" lines. */
#include "app/db/exec/info_fields.h"

void
info_add(struct text *t, const struct info_field *fields, size_t count)
{
	for (const struct info_field *f = fields; f < fields + count; f++)
		if (!f->absent)
			f->write(t, f);
}

void
info_write_number(struct text *t, const struct info_field *field)
{
	text_add(t, "%s:%lu\r\n", field->name, field->number);
}

void
info_write_signed(struct text *t, const struct info_field *field)
{
	text_add(t, "%s:%ld\r\n", field->name, field->signed_number);
}

void
info_write_text(struct text *t, const struct info_field *field)
{
	text_add(t, "%s:%s\r\n", field->name, field->text);
}

void
info_write_real(struct text *t, const struct info_field *field)
{
	text_add(t, "%s:%.*f\r\n", field->name, field->decimals, field->real);
}
