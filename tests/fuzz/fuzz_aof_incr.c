/* tests/fuzz/fuzz_aof_incr.c - any bytes as an incr file, and their whole items as a stream.
 *
 * The file that is made of that stream must not depend on how the stream is cut. Wherever that file
 * is cut off, its position must be unknown or exact (proto/aof/encoder.h "Where marks go").
 */
#include <stdlib.h>

#include "proto/aof/encoder.h"
#include "proto/base/assert.h"
#include "proto/resp/parser.h"
#include "tests/fuzz/target.h"

#define GROWTH_MAX 16 /* a mark for each empty line between the shortest commands */

static bool
is_written(enum aof_item item)
{
	return item >= AOF_COMMAND && item <= AOF_EXEC;
}

/* Takes the next item if all of it is there. */
static enum aof_item
next_item(struct aof_scanner *s, struct span *in, struct span *bytes)
{
	struct span rest = *in;
	enum aof_item item = aof_scan(s, &rest);
	if (item <= AOF_BAD || aof_scanner_in_command(s))
		return AOF_MORE;
	*bytes = (struct span){in->at, in->len - rest.len};
	*in = rest;
	return item;
}

/* Returns the length of the whole items at the front. */
static size_t
whole_len(struct span text)
{
	static const struct resp_limits limits = {.bulk_max = UINT64_MAX};
	struct aof_scanner scanner = {0};
	struct aof_position position = {0};
	struct span in = text, bytes;
	for (enum aof_item item; (item = next_item(&scanner, &in, &bytes)) != AOF_MORE;) {
		struct resp_parser parser = {0};
		struct resp_command command;
		aof_position_follow(&position, item, bytes);
		if (item > AOF_TRANSIENT)
			continue;
		ASSERT(resp_parse(&parser, &limits, (uint8_t *)(uintptr_t)bytes.at, bytes.len, NULL,
				  0, &command) == RESP_WIDE);
		ASSERT(command.size == bytes.len);
	}
	return text.len - in.len;
}

static struct aof_output
encode(struct span stream, size_t step)
{
	size_t size = GROWTH_MAX * stream.len + (size_t)2 * AOF_ROOM_MIN;
	struct aof_output out = {.at = malloc(size), .size = size};
	struct aof_position start = {0};
	struct span in = {stream.at, 0};
	struct aof_encoder e;
	ASSERT(out.at != NULL);
	memset(start.id, 'a', sizeof(start.id));
	aof_encoder_init(&e, &start, 0);
	for (size_t left = stream.len, more; left > 0; left -= more) {
		more = left < step ? left : step;
		in.len += more;
		ASSERT(aof_encode(&e, &in, &out, 1));
	}
	ASSERT(in.len == 0);
	aof_encode_end(&e, &out);
	return out;
}

/* Walks through file and stream together, by their commands other than SELECT. */
static void
check_positions(struct span file, struct span stream)
{
	struct aof_scanner in_file = {0}, in_stream = {0};
	struct aof_position position = {0};
	struct span rest = stream, bytes, sent;
	enum aof_item item, other;
	while ((item = next_item(&in_file, &file, &bytes)) != AOF_MORE) {
		aof_position_follow(&position, item, bytes);
		ASSERT(item != AOF_ANNOTATION || !in_file.in_transaction);
		if (!is_written(item) || item == AOF_SELECT)
			continue;
		do
			other = next_item(&in_stream, &rest, &sent);
		while (other != AOF_MORE && (!is_written(other) || other == AOF_SELECT));
		ASSERT(other == item && span_equal(sent, bytes) && in_file.db == in_stream.db);
		ASSERT(position.id[0] == '\0' || position.offset == stream.len - rest.len);
	}
	ASSERT(file.len == 0);
	ASSERT(in_file.in_transaction || (position.id[0] == 'a' && position.offset == stream.len));
	while ((other = next_item(&in_stream, &rest, &sent)) != AOF_MORE)
		ASSERT(!is_written(other) || other == AOF_SELECT);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span stream = {data, whole_len((struct span){data, size})};
	struct aof_output whole = encode(stream, SIZE_MAX), cut = encode(stream, 1 + size % 7);
	ASSERT(whole.len == cut.len && memcmp(whole.at, cut.at, cut.len) == 0);
	check_positions((struct span){whole.at, whole.len}, stream);
	free(whole.at);
	free(cut.at);
	return 0;
}
