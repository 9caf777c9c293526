/* app/db/cmd/values/cmd_stream.c - XADD, XTRIM, XDEL, XLEN, XRANGE, XREVRANGE and XSETID. */
#include <stdcountof.h>

#include "app/db/cmd/values/stream_delete.h"
#include "app/db/cmd/values/stream_idempotence.h"
#include "app/db/exec/table/command_list.h"

/* ---- XADD ---- */

/* False: the error has been written. */
static bool
choose_id(const struct server *server, struct stream_options *o, struct stream_id last,
	  struct resp_writer *w)
{
	if (!o->has_id) {
		o->id = (struct stream_id){server->wall_ms, 0};
		if (server->wall_ms <= last.ms) {
			o->id = last;
			stream_id_next(&o->id);
		}
	} else if (!o->has_seq && o->id.ms == last.ms) {
		/* wraps to 0 after the greatest one, which is refused below */
		o->id.seq = last.seq + 1;
	}
	if (stream_id_compare(o->id, last) > 0)
		return true;
	resp_error(w, "ERR The ID specified in XADD is equal or smaller than the target stream top "
		      "item");
	return false;
}

static bool
check_fields(const struct call *call, const struct stream_options *o, struct resp_writer *w)
{
	uint32_t words = call->argc - o->id_at - 1;
	if (o->id_at == 0 || words < 2 || words % 2 == 1) {
		reply_wrong_arity(w, call->command->name);
		return false;
	}
	if (o->has_id && o->has_seq && stream_id_is_zero(o->id)) {
		resp_error(w, "ERR The ID specified in XADD must be greater than 0-0");
		return false;
	}
	return true;
}

static bool
check_size(const struct stream_fields *fields, struct resp_writer *w)
{
	uint64_t bytes = 0;
	for (uint64_t i = 0; i < 2 * fields->count; i++)
		bytes += fields->words[i].len;
	if (bytes > STREAM_BYTES_MAX)
		resp_error(w, "ERR Elements are too large to be stored");
	return bytes <= STREAM_BYTES_MAX;
}

static bool
can_add(const struct server *server, struct stream_options *o, const struct stream_value *s,
	const struct stream_fields *fields, struct resp_writer *w)
{
	struct stream_id last = s != NULL ? s->last : (struct stream_id){0, 0};
	if (stream_id_compare(last, STREAM_ID_MAX) == 0) {
		resp_error(w, "ERR The stream has exhausted the last possible ID, unable to add "
			      "more items");
		return false;
	}
	return choose_id(server, o, last, w) && check_size(fields, w);
}

/* Trims if the options say so, and feeds the call, which is XADD or XTRIM. Returns how many entries
 * it removed. */
static uint64_t
trim_and_feed(struct members *m, struct call *call, const struct stream_options *o, bool *full)
{
	char id[STREAM_ID_TEXT_MAX];
	struct server *server = m->server;
	const struct stream_value *s = stream_of(m->c);
	bool adds = o->id_at != 0, by_itself = stream_trim_feeds_itself(o, s);
	bool several = o->references == REFERENCES_DELETE || by_itself;
	struct feed_mark mark = several ? feed_begin(server) : (struct feed_mark){0, 0};
	if (adds && by_itself)
		feed_joined(server,
			    (struct span[]){SPAN("XADD"), call->argv[1], stream_id_text(o->id, id)},
			    3, &call->argv[o->id_at + 1], call->argc - o->id_at - 1);
	uint64_t trimmed = o->trims ? stream_trim_as_told(m, o, full) : 0;
	if (!by_itself && (adds || trimmed > 0))
		feed_stream_options(server, call, o, s, *full);
	if (several)
		feed_end(server, mark);
	return trimmed;
}

/* A stock replica counts entries-added past INT64_MAX, and Redis then refuses its own files. */
static void
feed_count_at_limit(struct server *server, const struct call *call, struct stream_id last)
{
	char id[STREAM_ID_TEXT_MAX];
	const struct span argv[] = {SPAN("XSETID"), call->argv[1], stream_id_text(last, id),
				    SPAN("ENTRIESADDED"), SPAN("9223372036854775807")};
	if (!server->feed.by_handler) /* the XADD needed no change */
		feed_instead(server, call->argv, call->argc);
	feed_instead(server, argv, countof(argv));
}

static void
cmd_xadd(struct server *server, struct call *call, struct resp_writer *w)
{
	struct stream_options o;
	struct idempotence once;
	struct members m;
	bool full = false;
	if (!take_stream_options(server, call, true, &o, w) || !check_fields(call, &o, w) ||
	    !members_begin(server, call->argv[1], VALUE_STREAM, &m, w))
		return;
	if (m.c == NULL && o.no_make) {
		resp_null(w);
		return;
	}
	const struct stream_fields fields = {&call->argv[o.id_at + 1],
					     (call->argc - o.id_at - 1) / 2};
	if (o.idmp_at != 0) {
		idempotence_begin(&once, call, &o, &fields);
		if (idempotence_reply_repeated(&m, call, &o, &once, w))
			return;
	}
	if (!can_add(server, &o, stream_of(m.c), &fields, w) || !members_make(&m, VALUE_STREAM, w))
		return;
	if (o.idmp_at != 0 ? !idempotence_add(&m, &once, o.id, &fields)
			   : !stream_add(members_allocator(&m), members_rules(&m), stream_of(m.c),
					 o.id, &fields)) {
		if (m.entry == NULL)
			collection_destroy(members_allocator(&m), m.c);
		reply_out_of_memory(w);
		return;
	}
	m.changed = 1;
	if (!members_end(&m, w))
		return;
	bool is_at_limit = stream_of(m.c)->added == INT64_MAX;
	struct feed_mark mark = o.idmp_at != 0 || is_at_limit ? feed_begin(server) : FEED_NO_MARK;
	uint64_t trimmed = trim_and_feed(&m, call, &o, &full);
	/* Replicas would refuse to record an entry that this command has also trimmed. */
	if (o.idmp_at != 0)
		idempotence_feed(&m, &once, o.id, stream_has(stream_of(m.c), o.id));
	if (is_at_limit)
		feed_count_at_limit(server, call, o.id);
	feed_end(server, mark);
	notify_done(m.server, call->argv[1], trimmed > 0 ? DONE_XADD | DONE_XTRIM : DONE_XADD);
	reply_stream_id(o.id, w);
}

/* ---- removing ---- */

static void
cmd_xtrim(struct server *server, struct call *call, struct resp_writer *w)
{
	struct stream_options o;
	struct members m;
	bool full = false;
	if (!take_stream_options(server, call, false, &o, w) ||
	    !members_begin(server, call->argv[1], VALUE_STREAM, &m, w))
		return;
	if (m.c == NULL) {
		resp_integer(w, 0);
		return;
	}
	m.changed = trim_and_feed(&m, call, &o, &full);
	members_end(&m, w);
	if (m.changed > 0)
		notify_done(m.server, call->argv[1], DONE_XTRIM);
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)m.changed);
}

static void
cmd_xdel(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	enum put_result result = PUT_NEW;
	if (!members_begin(server, call->argv[1], VALUE_STREAM, &m, w))
		return;
	if (m.c == NULL) {
		resp_integer(w, 0);
		return;
	}
	if (!check_stream_ids(call, 2, w))
		return;
	for (uint32_t i = 2; i < call->argc && result != PUT_FULL; i++) {
		struct stream_id id = {0, 0};
		stream_id_parse(call->argv[i], 0, &id);
		result = stream_delete(members_allocator(&m), stream_of(m.c), id);
		m.changed += result == PUT_OLD;
	}
	members_end(&m, w);
	if (m.changed > 0)
		notify_done(m.server, call->argv[1], DONE_XDEL);
	if (result == PUT_FULL)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)m.changed);
}

/* ---- reading ---- */

static void
cmd_xlen(struct server *server, struct call *call, struct resp_writer *w)
{
	struct stream_value *s;
	if (stream_find(server, call, &s, w))
		resp_integer(w, s != NULL ? (int64_t)s->length : 0);
}

/* "COUNT count"; as in Redis it may be repeated. */
static bool
take_range_count(const struct call *call, int64_t *count, struct resp_writer *w)
{
	for (uint32_t i = 4; i < call->argc; i += 2) {
		if (i + 1 == call->argc || !span_is(call->argv[i], "count")) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		if (!take_integer(call->argv[i + 1], count, w))
			return false;
	}
	return true;
}

static void
range(struct server *server, struct call *call, bool backwards, struct resp_writer *w)
{
	struct stream_id from, to;
	struct stream_value *s;
	int64_t count = INT64_MAX;
	if (!take_range_from(call->argv[backwards ? 3 : 2], &from, w) ||
	    !take_range_to(call->argv[backwards ? 2 : 3], &to, w) ||
	    !take_range_count(call, &count, w) || !stream_find(server, call, &s, w))
		return;
	if (s == NULL) {
		resp_array(w, 0);
		return;
	}
	if (count <= 0) {
		resp_null_array(w);
		return;
	}
	reply_stream_range(s, from, to, (uint64_t)count, backwards, w);
}

static void
cmd_xrange(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, w);
}

static void
cmd_xrevrange(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, true, w);
}

/* ---- XSETID ---- */

struct numbers {
	struct stream_id last, max_deleted;
	int64_t added; /* -1: not given */
};

static bool
take_numbers(struct call *call, struct numbers *n, struct resp_writer *w)
{
	*n = (struct numbers){.added = -1};
	if (!take_stream_id(call->argv[2], &n->last, w))
		return false;
	for (uint32_t i = 3; i < call->argc; i += 2) {
		bool more = i + 1 < call->argc;
		if (more && span_is(call->argv[i], "entriesadded")) {
			if (!take_integer(call->argv[i + 1], &n->added, w))
				return false;
			if (n->added < 0) {
				resp_error(w, "ERR entries_added must be positive");
				return false;
			}
		} else if (more && span_is(call->argv[i], "maxdeletedid")) {
			if (!take_stream_id(call->argv[i + 1], &n->max_deleted, w))
				return false;
			if (stream_id_compare(n->last, n->max_deleted) < 0) {
				resp_error(w, "ERR The ID specified in XSETID is smaller than the "
					      "provided max_deleted_entry_id");
				return false;
			}
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* The numbers must agree with the entries that are there. */
static bool
check_numbers(const struct stream_value *s, const struct numbers *n, struct resp_writer *w)
{
	struct stream_id above = n->last, id;
	if (s->length == 0)
		return true;
	if (stream_id_next(&above) && stream_first_from(s, above, &id)) {
		resp_error(w,
			   "ERR The ID specified in XSETID is smaller than the target stream top "
			   "item");
		return false;
	}
	if (n->added >= 0 && s->length > (uint64_t)n->added) {
		resp_error(w,
			   "ERR The entries_added specified in XSETID is smaller than the target "
			   "stream length");
		return false;
	}
	return true;
}

static void
cmd_xsetid(struct server *server, struct call *call, struct resp_writer *w)
{
	struct numbers n;
	struct members m;
	if (!take_numbers(call, &n, w) ||
	    !members_begin(server, call->argv[1], VALUE_STREAM, &m, w))
		return;
	if (m.c == NULL) {
		resp_error(w, "ERR no such key");
		return;
	}
	struct stream_value *s = stream_of(m.c);
	/* A Redis 7.0 primary accepts an ID below the last deleted one. */
	if (stream_id_compare(n.last, s->max_deleted) < 0 &&
	    !(call->session->flags & SESSION_PRIMARY)) {
		resp_error(w, "ERR The ID specified in XSETID is smaller than current "
			      "max_deleted_entry_id");
		return;
	}
	if (!check_numbers(s, &n, w))
		return;
	if (n.added >= 0 && (uint64_t)n.added < s->added &&
	    !groups_limit_read(members_allocator(&m), keyspace_lazyfree(server->keys), s,
			       n.added)) {
		reply_out_of_memory(w);
		return;
	}
	if (stream_id_compare(n.last, s->last) < 0 && s->unindexed > 0)
		pending_drop_index(members_allocator(&m), s);
	s->last = n.last;
	if (n.added >= 0)
		s->added = (uint64_t)n.added;
	if (!stream_id_is_zero(n.max_deleted))
		s->max_deleted = n.max_deleted;
	m.changed = 1;
	m.quiet = true;
	members_end(&m, w);
	notify_done(m.server, call->argv[1], DONE_XSETID);
	resp_simple(w, "OK");
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"xadd", cmd_xadd, -5, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER), .tips = "nondeterministic_output",
	 SYNTAX("key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMPAUTO:pid|IDMP:(pid iid)] "
		"[(MAXLEN|MINID) [=|~] threshold [LIMIT:count/integer]] (*|id) (field value)..."),
	 ABOUT("5.0.0", "stream", "@write @stream @fast", "Adds an entry to a stream")},
	{"xdel", cmd_xdel, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME),
	 EVENTS(HANDLER), SYNTAX("key id..."),
	 ABOUT("5.0.0", "stream", "@write @stream @fast", "Deletes entries of a stream")},
	{"xlen", cmd_xlen, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("5.0.0", "stream", "@read @stream @fast", "Counts the entries of a stream")},
	{"xrange", cmd_xrange, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key start end [COUNT:count/integer]"),
	 ABOUT("5.0.0", "stream", "@read @stream @slow",
	       "Lists the entries of a stream between two IDs")},
	{"xrevrange", cmd_xrevrange, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key end start [COUNT:count/integer]"),
	 ABOUT("5.0.0", "stream", "@read @stream @slow",
	       "Lists the entries of a stream between two IDs, backwards")},
	{"xsetid", cmd_xsetid, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENTS(HANDLER),
	 SYNTAX("key last-id [ENTRIESADDED:entries-added/integer] [MAXDELETEDID:max-deleted-id]"),
	 ABOUT("5.0.0", "stream", "@write @stream @fast", "Sets the last ID of a stream")},
	{"xtrim", cmd_xtrim, -4, WRITE, SCOPE_SLOT, KEY(RW | DELETE), FEED(HANDLER),
	 EVENTS(HANDLER), .tips = "nondeterministic_output",
	 SYNTAX("key ((MAXLEN|MINID) [=|~] threshold [LIMIT:count/integer] "
		"[KEEPREF|DELREF|ACKED])"),
	 ABOUT("5.0.0", "stream", "@write @stream @slow",
	       "Removes the oldest entries of a stream")},
};
/* clang-format on */

const struct command_list stream_commands = COMMAND_LIST(rows);
