/* app/persist/aof_replay.c - scans bytes as they are read, and parses them again when they may
 * run. */
#include "app/persist/aof_replay.h"

#include <stdio.h>
#include <string.h>

#include "app/persist/aof.h"
#include "app/persist/persist.h"
#include "app/server/command_set.h"
#include "app/server/feed.h"
#include "proto/base/assert.h"
#include "proto/resp/parser.h"

void
aof_replay_begin_file(struct aof_replay *r, uint64_t offset)
{
	r->session = (struct session){
		.flags = SESSION_PRIMARY | SESSION_AUTHENTICATED, .protocol = 2, .address = "aof"};
	r->scanner = (struct aof_scanner){0};
	r->ran = r->whole = r->scanned = r->len = 0;
	r->whole_in_file = offset;
	r->db = 0;
}

/* ---- reading ---- */

static bool
make_room(struct allocator *a, struct aof_replay *r, size_t more)
{
	if (r->ran > 0) {
		memmove(r->buffer, r->buffer + r->ran, r->len - r->ran);
		r->whole -= r->ran;
		r->scanned -= r->ran;
		r->len -= r->ran;
		r->ran = 0;
	}
	if (r->len + more <= r->size)
		return true;
	size_t size = r->len + r->len / 2 + more;
	uint8_t *larger = a->resize(a, r->buffer, r->size, size);
	if (larger == NULL)
		return false;
	r->buffer = larger;
	r->size = size;
	return true;
}

static struct span
name_of_exec(const struct persist_lcore *l)
{
	return command_offered_name(l->server, command_lookup_original(l->server, SPAN("exec")));
}

static void
scan(struct aof_replay *r)
{
	struct span in = {r->buffer + r->scanned, r->len - r->scanned};
	enum aof_item item;
	while (!r->is_malformed && (item = aof_scan(&r->scanner, &in)) != AOF_MORE) {
		r->is_malformed = item == AOF_BAD || item == AOF_BLANK;
		r->scanned = r->len - in.len;
		if (r->is_malformed || !aof_scanner_is_whole(&r->scanner))
			continue;
		r->whole_in_file += r->scanned - r->whole;
		r->whole = r->scanned;
	}
}

enum aof_replay_status
aof_replay_add(struct persist_lcore *l, struct aof_replay *r, struct span bytes)
{
	if (bytes.len == 0)
		return AOF_REPLAY_OK;
	if (!make_room(l->allocator, r, bytes.len))
		return AOF_REPLAY_NO_MEMORY;
	memcpy(r->buffer + r->len, bytes.at, bytes.len);
	r->len += bytes.len;
	r->scanner.exec_alias = name_of_exec(l);
	scan(r);
	return AOF_REPLAY_OK;
}

/* ---- running ---- */

/* Splits the next command, which has so many bytes, into r->argv. Returns 0 without memory. */
static uint32_t
split(struct allocator *a, struct aof_replay *r, size_t len)
{
	static const struct resp_limits limits = {.bulk_max = UINT64_MAX};
	struct resp_parser parser = {0};
	struct resp_command command;
	enum resp_status status = resp_parse(&parser, &limits, r->buffer + r->ran, len, r->argv,
					     r->argv_max, &command);
	if (status == RESP_OK)
		return command.argc;
	ASSERT(status == RESP_WIDE);
	struct span *wider = a->resize(a, r->argv, r->argv_max * sizeof(*r->argv),
				       command.argc * sizeof(*r->argv));
	if (wider == NULL)
		return 0;
	r->argv = wider;
	r->argv_max = command.argc;
	return split(a, r, len);
}

/* Copies the first line of a text, cut to fit. */
static void
keep_text(char to[AOF_REPLAY_TEXT_MAX], struct span text)
{
	size_t len = 0;
	for (; len < text.len && len + 1 < AOF_REPLAY_TEXT_MAX && text.at[len] >= ' '; len++)
		to[len] = (char)text.at[len];
	to[len] = '\0';
}

static enum aof_replay_status
run_command(struct persist_lcore *l, struct aof_replay *r, size_t len)
{
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	/* Blocked clients are served only when all files have been loaded. */
	struct call call = {.session = &r->session, .mid_transaction = true};
	call.argc = split(l->allocator, r, len);
	call.argv = r->argv;
	if (call.argc == 0)
		return AOF_REPLAY_NO_MEMORY;
	reply[0] = '\0';
	if (l->node->hooks->aof->replay(l->replication, &call, r->db, &w))
		return AOF_REPLAY_OK;
	keep_text(r->name, call.argv[0]);
	keep_text(r->error,
		  reply[0] == '-' ? (struct span){reply + 1, sizeof(reply) - 1} : span_of(w.error));
	return call.command == NULL ? AOF_REPLAY_UNKNOWN : AOF_REPLAY_FAILED;
}

static enum aof_replay_status
run_item(struct persist_lcore *l, struct aof_replay *r)
{
	struct aof_scanner scanner = {.exec_alias = r->scanner.exec_alias};
	struct span rest = {r->buffer + r->ran, r->whole - r->ran};
	enum aof_item item = aof_scan(&scanner, &rest);
	struct span bytes = {r->buffer + r->ran, r->whole - r->ran - rest.len};
	enum aof_replay_status status = AOF_REPLAY_OK;
	if (item == AOF_SELECT)
		r->db = scanner.db;
	else if (item == AOF_COMMAND)
		status = run_command(l, r, bytes.len);
	aof_position_follow(&r->position, item, bytes);
	aof_checksum_follow(&r->checksum, item, bytes);
	r->ran += bytes.len;
	rdb_load_delay(l, 1);
	return status;
}

enum aof_replay_status
aof_replay_run(struct persist_lcore *l, struct aof_replay *r)
{
	struct feed *feed = server_feed(l->server);
	enum aof_replay_status status = AOF_REPLAY_OK;
	bool feeds = feed->on;
	feed->on = false;
	r->scanner.exec_alias = name_of_exec(l);
	while (status == AOF_REPLAY_OK && aof_replay_has_commands(r) && !rdb_load_pauses(l)) {
		server_set_expiry_clock(l->server, 0); /* R2; a script sets the clock too */
		status = run_item(l, r);
	}
	server_set_expiry_clock(l->server, server_unix_ms(l->server));
	feed->on = feeds;
	return status;
}

void
aof_replay_free(struct persist_lcore *l, struct aof_replay *r)
{
	l->allocator->release(l->allocator, r->buffer, r->size);
	l->allocator->release(l->allocator, r->argv, r->argv_max * sizeof(*r->argv));
}
