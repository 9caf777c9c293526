/* app/db/cmd/values/cmd_stream_nack.c - XNACK, as in Redis 8.8: a consumer releases pending
 * entries, so that any consumer can claim them at once. */
#include <stdcountof.h>

#include "app/db/cmd/values/stream_effects.h"
#include "app/db/cmd/values/stream_words.h"
#include "app/db/exec/table/command_list.h"

#include "proto/base/number.h"

struct release {
	struct members m;
	struct group_place at;
	bool silent;        /* the last delivery does not count */
	bool force;         /* entries that are not pending are released, too */
	int64_t deliveries; /* the new number of deliveries; -1: not given */
	const struct span *ids;
	uint32_t count;
};

/* Parses "count id ..." after IDS at argv[*i]; *i is then the index of the last ID. */
static bool
take_ids(struct call *call, uint32_t *i, struct release *r, struct resp_writer *w)
{
	struct span word = call->argv[++*i];
	int64_t count;
	if (!number_parse(word.at, word.len, &count) || count < 1) {
		resp_error(w, "ERR numids must be a positive integer");
		return false;
	}
	if (count > call->argc - *i - 1) {
		resp_error(w, "ERR number of IDs doesn't match numids");
		return false;
	}
	r->ids = &call->argv[*i + 1];
	r->count = (uint32_t)count;
	*i += r->count;
	return true;
}

/* Reads the option at argv[*i]; *i is then the index of its last word. */
static bool
take_release_option(struct call *call, uint32_t *i, struct release *r, struct resp_writer *w)
{
	struct span word = call->argv[*i];
	bool more = *i + 1 < call->argc;
	if (more && span_is(word, "ids"))
		return take_ids(call, i, r, w);
	if (more && span_is(word, "retrycount")) {
		if (!take_integer(call->argv[++*i], &r->deliveries, w))
			return false;
		if (r->deliveries < 0)
			resp_error(w, "ERR Invalid RETRYCOUNT value, must be >= 0");
		return r->deliveries >= 0;
	}
	if (span_is(word, "force")) {
		r->force = true;
		return true;
	}
	resp_errorf(w, "ERR Unrecognized XNACK option '%.*s'", (int)word.len,
		    (const char *)word.at);
	return false;
}

static bool
take_release(struct call *call, struct release *r, struct resp_writer *w)
{
	struct stream_id id;
	r->silent = span_is(call->argv[3], "silent");
	r->deliveries = span_is(call->argv[3], "fatal") ? INT64_MAX : -1;
	if (!r->silent && r->deliveries < 0 && !span_is(call->argv[3], "fail")) {
		resp_error(w, "ERR mode must be SILENT, FAIL, or FATAL");
		return false;
	}
	for (uint32_t i = 4; i < call->argc; i++)
		if (!take_release_option(call, &i, r, w))
			return false;
	if (r->count == 0)
		resp_error(w, "ERR syntax error, expected IDS keyword");
	for (uint32_t i = 0; i < r->count; i++)
		if (!take_stream_id(r->ids[i], &id, w))
			return false;
	return r->count > 0;
}

/* Replicas without XNACK leave the entry with its consumer. An XCLAIM gives it the delivery time 0
 * there, so that it can be claimed at once, too. It is not sent for a deleted entry, which it would
 * drop. */
static void
feed_release(struct release *r, const struct stream_pending *p)
{
	char id[STREAM_ID_TEXT_MAX], deliveries[NUMBER_SIZE_MAX];
	struct server *server = r->m.server;
	const struct stream_value *s = stream_of(r->m.c);
	if (!server->feed.on)
		return;
	if (!pending_is_released(&r->at.group, p) && stream_has(s, p->id))
		feed_claim(server, &r->at, s, p);
	size_t len = number_format((int64_t)p->deliveries, deliveries);
	struct span count = {(const uint8_t *)deliveries, len};
	const struct span argv[] = {
		SPAN("XNACK"),
		r->at.key,
		r->at.name,
		SPAN("FAIL"),
		SPAN("IDS"),
		SPAN("1"),
		stream_id_text(p->id, id),
		SPAN("RETRYCOUNT"),
		count,
		SPAN("FORCE"),
	};
	feed_newer(server, argv, countof(argv));
}

/* False: no memory. */
static bool
release_one(struct release *r, struct stream_id id)
{
	struct stream_value *s = stream_of(r->m.c);
	struct stream_pending p = {.id = id, .consumer = r->at.group.number};
	if (!pending_find(s, &r->at.group, id, &p) && !(r->force && stream_has(s, id)))
		return true;
	p.delivered_ms = 0;
	if (r->deliveries >= 0)
		p.deliveries = (uint64_t)r->deliveries;
	else if (r->silent && p.deliveries > 0)
		p.deliveries--;
	struct stream_pending released = p;
	released.consumer = r->at.group.number;
	if (!pending_put(members_allocator(&r->m), s, &r->at.group, &released))
		return false;
	feed_release(r, &p);
	r->m.changed++;
	return true;
}

/* XNACK key group SILENT|FAIL|FATAL IDS count id ... [RETRYCOUNT count] [FORCE] */
static void
cmd_xnack(struct server *server, struct call *call, struct resp_writer *w)
{
	struct span key = call->argv[1], name = call->argv[2];
	struct release r = {.at.key = key, .at.name = name};
	bool full = false;
	if (!members_begin(server, key, VALUE_STREAM, &r.m, w))
		return;
	if (r.m.c == NULL || !group_find(stream_of(r.m.c), name, &r.at.group)) {
		resp_errorf(w, ERROR_GROUP_OR_KEY, (int)key.len, (const char *)key.at,
			    (int)name.len, (const char *)name.at);
		return;
	}
	if (!take_release(call, &r, w))
		return;
	struct feed_mark mark = feed_begin(server);
	for (uint32_t i = 0; i < r.count && !full; i++) {
		struct stream_id id = {0, 0};
		stream_id_parse(r.ids[i], 0, &id);
		full = !release_one(&r, id);
	}
	feed_end(server, mark);
	r.m.quiet = true;
	members_end(&r.m, w);
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)r.m.changed);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"xnack", cmd_xnack, -7, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER),
	 SYNTAX("key group (SILENT|FAIL|FATAL) IDS:(numids/integer id...) "
		"[RETRYCOUNT:count/integer] [FORCE]"),
	 ABOUT("8.8.0", "stream", "@write @stream @fast",
	       "Releases pending entries, so that any consumer can claim them")},
};
/* clang-format on */

const struct command_list stream_nack_commands = COMMAND_LIST(rows);
