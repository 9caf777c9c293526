/* tests/fuzz/fuzz_primary_line.c - what a primary sends before its stream: the lines must not
 * depend on how many of the bytes have arrived.
 *
 * Each line is read from a heap block that ends with the input, and again from blocks that end
 * right behind it and one byte before.
 */
#include <stdlib.h>

#include "proto/base/assert.h"
#include "proto/resp/primary_line.h"
#include "tests/fuzz/target.h"

static void
check_values(enum primary_line line, const struct primary_values *v, struct span in)
{
	ASSERT(v->size <= in.len && v->size <= PRIMARY_LINE_MAX);
	ASSERT((v->size == 0) == (line == PRIMARY_MORE || line == PRIMARY_BAD_SIZE));
	ASSERT(v->number >= 0);
	ASSERT(v->id.len == 0 || v->id.len == PRIMARY_ID_LEN);
	if (v->size == 0)
		return;
	ASSERT(in.at[v->size - 1] == '\n');
	ASSERT(v->text.at == in.at && v->text.len < v->size);
	ASSERT(memchr(v->text.at, '\n', v->text.len) == NULL);
	if (v->id.len > 0)
		ASSERT(v->id.at > in.at && v->id.at + v->id.len <= v->text.at + v->text.len);
	if (line == PRIMARY_FULLRESYNC || line == PRIMARY_RECALL || line == PRIMARY_MARK)
		ASSERT(v->id.len == PRIMARY_ID_LEN);
}

/* Reads the first len bytes as if no more had arrived. */
static enum primary_line
read_alone(const uint8_t *at, size_t len, struct primary_values *v)
{
	uint8_t *copy = malloc(len);
	ASSERT(copy != NULL || len == 0);
	if (len > 0)
		memcpy(copy, at, len);
	struct span in = {copy, len};
	enum primary_line line = primary_line_read(in, v);
	check_values(line, v, in);
	free(copy);
	return line;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	for (struct span in = {data, size};;) {
		struct primary_values whole, alone;
		enum primary_line line = read_alone(in.at, in.len, &whole);
		if (line == PRIMARY_MORE || line == PRIMARY_BAD_SIZE)
			return 0;
		ASSERT(read_alone(in.at, whole.size, &alone) == line);
		ASSERT(alone.size == whole.size && alone.number == whole.number);
		ASSERT(alone.id.len == whole.id.len && alone.text.len == whole.text.len);
		ASSERT(read_alone(in.at, whole.size - 1, &alone) == PRIMARY_MORE);
		in = (struct span){in.at + whole.size, in.len - whole.size};
	}
}
