/* app/db/exec/replay/reader.c - a command that has arrived whole is parsed at once. For any other,
 * and for a transaction, the scanner first finds the end. */
#include "app/db/exec/replay/reader.h"

#include <string.h>

#include "app/db/exec/handler.h"
#include "app/db/exec/server.h"
#include "app/db/exec/wrapper.h"
#include "proto/base/compiler.h"

#define SIZE_KEPT ((size_t)1 << 20)

/* ---- the buffer ---- */

static void
compact(struct reader *r)
{
	r->in.len -= r->from;
	memmove(r->in.at, r->in.at + r->from, r->in.len);
	r->from = 0;
}

/* Returns the least size that the unused bytes will have when their last argument is complete. */
static size_t
announced(const struct reader *r)
{
	size_t unused = r->in.len - r->from, end = r->scanned + r->scanner.bulk_left;
	return end > unused ? end : unused;
}

bool
reader_reserve(struct reader *r, size_t more)
{
	struct allocator *a = server_buffer_allocator(r->server);
	size_t unused = r->in.len - r->from, missing = announced(r) - unused;
	size_t need = missing > more ? missing : more;
	if (r->parsed > 0)
		return more <= r->in.size - r->in.len;
	if (r->from > 0 && (unused <= r->from || need > r->in.size - r->in.len))
		compact(r);
	if (need <= r->in.size - r->in.len)
		return true;
	/* A long argument need not be copied again for what follows it. But a torn file may
	 * announce one that it does not have. */
	return buffer_reserve(&r->in, a,
			      missing + (more > READER_SIZE_MIN ? more : READER_SIZE_MIN)) ||
	       (r->source == REPLAY_FILE && buffer_reserve(&r->in, a, more));
}

void
reader_shrink(struct reader *r)
{
	if (r->in.size <= SIZE_KEPT || r->parsed > 0 || announced(r) >= READER_SIZE_MIN)
		return;
	compact(r);
	buffer_resize(&r->in, server_buffer_allocator(r->server), READER_SIZE_MIN);
}

void
reader_free(struct reader *r)
{
	if (r->server == NULL)
		return;
	buffer_free(&r->in, server_buffer_allocator(r->server));
	buffer_free(&r->wide, server_buffer_allocator(r->server));
	*r = (struct reader){.server = r->server, .source = r->source};
}

/* ---- commands ---- */

/* Goes on searching for the end of the command or transaction at the front of in. */
static enum replay_status
find_end(struct reader *r, struct span in)
{
	struct aof_scanner *s = &r->scanner;
	struct span rest = {in.at + r->scanned, in.len - r->scanned};
	enum aof_item item, foreign = r->source == REPLAY_FILE ? AOF_BLANK : AOF_ANNOTATION;
	if (r->exec == NULL)
		r->exec = command_lookup_original(r->server, SPAN("exec"));
	s->exec_alias = command_offered_name(r->server, r->exec);
	do {
		item = aof_scan(s, &rest);
		r->scanned = in.len - rest.len;
		s->in_transaction &= r->source != REPLAY_MIGRATION;
		if (item == AOF_BAD || item == foreign)
			return REPLAY_MALFORMED;
		if (item == AOF_MORE)
			return s->bulk_left > STRING_LEN_MAX + strlen("\r\n") ? REPLAY_TOO_LONG
									      : REPLAY_STARVED;
	} while (!aof_scanner_is_whole(s));
	r->whole = r->scanned;
	r->scanned = 0;
	return REPLAY_MORE;
}

static enum replay_status
parse_whole(struct reader *r, struct span in, struct span *room, uint32_t room_count,
	    struct reader_command *out)
{
	if (in.at[0] != '*') {
		const uint8_t *end = memchr(in.at, '\n', in.len);
		*out = (struct reader_command){.size = (size_t)(end - in.at) + 1};
	} else if (!reader_parse(in, room, room_count, out)) {
		if (out->argc == 0)
			return REPLAY_TOO_LONG;
		if (r->parsed > 0)
			return REPLAY_FULL;
		if (!buffer_reserve(&r->wide, server_buffer_allocator(r->server),
				    out->argc * sizeof(*room)))
			return REPLAY_NO_MEMORY;
		reader_parse(in, (struct span *)(void *)r->wide.at, out->argc, out);
	}
	r->whole -= out->size;
	r->parsed += out->size;
	return REPLAY_MORE;
}

static ALWAYS_INLINE enum replay_status
parse_next(struct reader *r, struct span *room, uint32_t room_count, struct reader_command *out)
{
	size_t at = r->from + r->parsed;
	if (r->wide.at != NULL && r->parsed == 0)
		buffer_free(&r->wide, server_buffer_allocator(r->server));
	if (at == r->in.len)
		return REPLAY_STARVED;
	struct span in = {r->in.at + at, r->in.len - at};
	if (r->whole + r->scanned == 0 && in.at[0] == '*' &&
	    reader_parse(in, room, room_count, out) && out->argc > 0 &&
	    (room[0].len != strlen("multi") || !span_is(room[0], "multi"))) {
		r->parsed += out->size;
		return REPLAY_MORE;
	}
	enum replay_status status = r->whole > 0 ? REPLAY_MORE : find_end(r, in);
	return status == REPLAY_MORE ? parse_whole(r, in, room, room_count, out) : status;
}

static void
unwrap(struct reader_command *command)
{
	struct span *argv = (struct span *)(uintptr_t)command->argv;
	command->argc -= WRAPPER_ARGS;
	command->was_wrapped = true;
	memmove(argv, argv + WRAPPER_ARGS, command->argc * sizeof(*argv));
}

static NOINLINE void
drop_wrapper(struct reader *r, struct reader_command *command)
{
	if (r->source == REPLAY_MIGRATION && r->parsed == command->size) {
		size_t size = (size_t)(command->argv[WRAPPER_ARGS - 1].at - (r->in.at + r->from));
		reader_use(r, size);
		command->size -= size;
	}
	unwrap(command);
}

enum replay_status
reader_next(struct reader *r, struct span *room, uint32_t room_count, struct reader_command *out)
{
	enum replay_status status = parse_next(r, room, room_count, out);
	if (status == REPLAY_MORE && __builtin_expect(wrapper_is_used(out->argv, out->argc), false))
		drop_wrapper(r, out);
	return status;
}

bool
reader_peek(const struct reader *r, size_t at, struct buffer *args, struct reader_command *out)
{
	struct span in = {r->in.at + r->from + r->parsed + at, r->whole - at};
	*out = (struct reader_command){.argc = 1};
	while (in.at[0] == '*' &&
	       buffer_reserve(args, server_buffer_allocator(r->server), out->argc * sizeof(in))) {
		uint32_t room = (uint32_t)(args->size / sizeof(in));
		if (reader_parse(in, (struct span *)(void *)args->at, room, out)) {
			if (wrapper_is_used(out->argv, out->argc))
				unwrap(out);
			return true;
		}
		if (out->argc <= room)
			break;
	}
	return false;
}
