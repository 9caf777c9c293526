/* app/bench/template.h - a request as a user types it, prepared so that nothing is parsed when it
 * is sent.
 *
 *     "LPUSH list:{key} {value}"      words separated by blanks, with these placeholders:
 *
 *     {key}      the name of a random key; each further {key} is the next key's
 *     {number}   ten digits made from that key, very different for neighbouring keys
 *     {value}    the key's value; must be a whole word
 *
 * Line ends and tabs are part of a word, so that a script can be one.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define TEMPLATE_PARTS_MAX   64
#define TEMPLATE_TEXT_MAX    1024
#define TEMPLATE_NUMBER_SIZE 10

enum template_part { TEMPLATE_TEXT, TEMPLATE_KEY, TEMPLATE_NUMBER, TEMPLATE_VALUE };

struct template
{
	char text[TEMPLATE_TEXT_MAX]; /* the texts of all parts, one after the other */
	uint32_t text_len, count;
	struct {
		enum template_part kind;
		uint32_t len; /* of a text */
	} parts[TEMPLATE_PARTS_MAX];
};

/* Prepares a line for sending: as an inline command if inlined, else as an array of bulk strings.
 * Returns false if it is too long or empty, or has an unknown placeholder. The line is copied. */
bool template_read(struct template *t, const char *line, uint32_t key_size, bool inlined);
/* Replaces a request by MULTI, count copies of it, and EXEC. Returns false if that is too long. */
bool template_make_transaction(struct template *t, uint32_t count);
/* Returns the length of the longest request. */
size_t template_size_max(const struct template *t, uint32_t key_size, uint32_t value_max);
