/* app/db/script/first_line.h - the line "#!lua name=value ..." that a text may begin with. */
#pragma once
#include <stddef.h>

#include "proto/base/span.h"

#define FIRST_LINE_MAX   1024
#define FIRST_LINE_WORDS 16

struct first_line {
	size_t len; /* without its end; 0: the text does not begin with "#!" */
	unsigned count;
	const char *words[FIRST_LINE_WORDS]; /* the first one is "#!lua" */
	char text[FIRST_LINE_MAX];
};

enum first_line_result {
	FIRST_LINE_OK,
	FIRST_LINE_ENDLESS, /* no line end */
	FIRST_LINE_BROKEN,  /* quotes that do not end, or more than fits */
};

/* Splits the line into words, which may stand in quotes, as in redis.conf. They point into
 * out->text. A text without such a line gives FIRST_LINE_OK and no words. */
enum first_line_result first_line_read(struct span text, struct first_line *out);
