/* tests/fuzz/fuzz_first_line.c - the "#!" line of a script is refused, or its words lie within the
 * line, in order and without overlap. */
#include <string.h>

#include "app/db/script/first_line.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct first_line line;
	memset(&line, 'x', sizeof(line)); /* a missing terminator must not meet a zero by chance */
	enum first_line_result result = first_line_read((struct span){data, size}, &line);
	if (size < 2 || memcmp(data, "#!", 2) != 0) {
		ASSERT(result == FIRST_LINE_OK && line.len == 0 && line.count == 0);
		return 0;
	}
	const uint8_t *end = memchr(data, '\n', size);
	ASSERT((result == FIRST_LINE_ENDLESS) == (end == NULL));
	if (result != FIRST_LINE_OK)
		return 0;
	ASSERT(data + line.len == end && line.len < FIRST_LINE_MAX);
	ASSERT(line.count > 0 && line.count <= FIRST_LINE_WORDS);
	const char *from = line.text, *to = line.text + line.len + 1;
	for (unsigned i = 0; i < line.count; i++) {
		ASSERT(line.words[i] >= from && line.words[i] < to);
		const char *terminator = memchr(line.words[i], 0, (size_t)(to - line.words[i]));
		ASSERT(terminator != NULL);
		from = terminator + 1;
	}
	return 0;
}
