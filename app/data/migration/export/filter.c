/* app/data/migration/export/filter.c - parses the stream, and copies the commands that pass.
 *
 * Rejected: a second feed for the moving slots. It would cost every write a test, also while no
 * migration runs, and would have to put the writes of several lcores in order once more.
 */
#include "app/data/migration/export/filter.h"

#include "app/db/exec/server.h"
#include "app/db/exec/table/command_keys.h"
#include "app/db/exec/table/command_row.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"

#define ARGS_MAX 256u /* a command that has more gets memory from the reader */

uint8_t *
filter_room(struct filter *f, size_t *room)
{
	struct reader *r = &f->reader;
	r->server = f->out.server;
	r->source = REPLAY_MIGRATION;
	if (!reader_reserve(r, 1))
		return NULL;
	*room = r->in.size - r->in.len;
	return r->in.at + r->in.len;
}

static void
pass(struct filter *f, struct span command)
{
	uint64_t before = f->out.bytes;
	if (f->target_db != f->stream_db) {
		spool_add_header(&f->out, '*', 2);
		spool_add_word(&f->out, SPAN("SELECT"));
		spool_add_number(&f->out, f->stream_db);
		f->target_db = f->stream_db;
	}
	spool_add(&f->out, command);
	f->passed += f->out.bytes - before;
}

/* FLUSHALL and FLUSHDB have ended the job before they get here, and a cluster has no SWAPDB. */
static enum export_end
take_command(struct filter *f, struct span bytes, const struct span *argv, uint32_t argc)
{
	const struct command *c = command_lookup_original(f->out.server, argv[0]);
	struct call_keys keys;
	int64_t db;
	if (c == NULL && (c = command_lookup(f->out.server, argv[0])) == NULL)
		return END_STREAM_BROKEN;
	if (argc == 2 && (c->traits & TRAIT_PICKS_DATABASE) &&
	    number_parse(argv[1].at, argv[1].len, &db))
		f->stream_db = (uint32_t)db;
	if (!command_keys(c, argv, argc, &keys))
		return END_NONE;
	struct span key = argv[keys.first];
	if (!(c->flags & COMMAND_PUBSUB) && slot_bitmap_has(f->slots, key_slot(key.at, key.len)))
		pass(f, bytes);
	return f->out.failed ? END_NO_MEMORY : END_NONE;
}

enum export_end
filter_take(struct filter *f, size_t count)
{
	struct reader *r = &f->reader;
	struct span argv[ARGS_MAX];
	struct reader_command command;
	enum replay_status status;
	r->in.len += count;
	while ((status = reader_next(r, argv, ARGS_MAX, &command)) == REPLAY_MORE) {
		struct span bytes = {r->in.at + r->from, command.size};
		enum export_end end = command.argc > 0
					      ? take_command(f, bytes, command.argv, command.argc)
					      : END_STREAM_BROKEN;
		reader_use(r, command.size);
		if (end != END_NONE)
			return end;
	}
	return status == REPLAY_STARVED     ? END_NONE
	       : status == REPLAY_NO_MEMORY ? END_NO_MEMORY
					    : END_STREAM_BROKEN;
}

void
filter_free(struct filter *f)
{
	spool_clear(&f->out);
	reader_free(&f->reader);
	*f = (struct filter){0};
}
