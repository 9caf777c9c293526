/* cluster/formats/text.h - a text builder with three destinations, so that one function can both
 * measure a text and write it.
 *
 *     text_count()    only counts len, for replies that must give their length first
 *     text_buffer()   writes what fits into the caller's memory; len says what was needed
 *     text_reply()    appends to the reply that is being written
 *
 * No terminating zero is written. A text in a buffer is complete if len is at most its size.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/bus/msg.h"

struct resp_writer;

struct text_writer {
	struct resp_writer *w; /* NULL: to memory, if there is any */
	uint8_t *at, *end;     /* NULL: count only */
	size_t len;            /* bytes put, also those that did not fit */
};

struct text_writer text_count(void);
struct text_writer text_buffer(void *at, size_t size);
struct text_writer text_reply(struct resp_writer *w);

void text_put(struct text_writer *t, const void *bytes, size_t len);
void text_word(struct text_writer *t, const char *word); /* without its zero */
void text_number(struct text_writer *t, uint64_t value);
void text_id(struct text_writer *t, const struct node_id *id);
