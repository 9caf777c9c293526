/* app/db/cmd/values/cmd_stream_group.c - XGROUP, XACK and XPENDING. As in Redis, changes of groups
 * do not make EXEC fail for clients that watch the key. */
#include "app/db/cmd/values/stream_words.h"
#include "app/db/exec/table/command_list.h"

#define ERROR_NO_STREAM                                                                            \
	"ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "  \
	"to use the MKSTREAM option to create an empty stream automatically."

#define CREATE_WORDS_MAX 8u
#define SETID_WORDS_MAX  7u

/* ---- XGROUP ---- */

struct group_options {
	bool make;
	int64_t read;
};

static bool
take_group_options(struct call *call, bool creates, struct group_options *o, struct resp_writer *w)
{
	*o = (struct group_options){.read = READ_UNKNOWN};
	for (uint32_t i = 5; i < call->argc; i++) {
		if (creates && span_is(call->argv[i], "mkstream")) {
			o->make = true;
			continue;
		}
		if (i + 1 == call->argc || !span_is(call->argv[i], "entriesread")) {
			reply_subcommand_syntax(w, call);
			return false;
		}
		if (!take_integer(call->argv[++i], &o->read, w))
			return false;
		/* The count of a primary may have overflowed. limit_read() corrects it. */
		if (o->read < READ_UNKNOWN && !(call->session->flags & SESSION_PRIMARY)) {
			resp_error(w, "ERR value for ENTRIESREAD must be positive or -1");
			return false;
		}
	}
	return true;
}

/* No group has read more than was added. s is NULL for a stream that is still to be made. */
static int64_t
limit_read(const struct stream_value *s, int64_t read)
{
	uint64_t added = s != NULL ? s->added : 0;
	return read != READ_UNKNOWN && (uint64_t)read > added ? (int64_t)added : read;
}

/* Redis accepts repeated options, but checks the number of words afterwards. */
static bool
check_words(struct call *call, uint32_t most, struct resp_writer *w)
{
	if (call->argc > most)
		reply_subcommand_syntax(w, call);
	return call->argc <= most;
}

/* Opens the stream at argv[2] for a change. make: it may be missing. */
static bool
begin(struct server *server, struct call *call, bool make, struct members *m, struct resp_writer *w)
{
	if (!members_begin(server, call->argv[2], VALUE_STREAM, m, w))
		return false;
	m->quiet = true;
	if (m->c == NULL && !make)
		resp_error(w, ERROR_NO_STREAM);
	return m->c != NULL || make;
}

/* The same, and finds its group argv[3]. */
static bool
begin_group(struct server *server, struct call *call, struct members *m, struct stream_group *g,
	    struct resp_writer *w)
{
	struct span key = call->argv[2], name = call->argv[3];
	if (!begin(server, call, false, m, w))
		return false;
	if (group_find(stream_of(m->c), name, g))
		return true;
	resp_errorf(w, ERROR_GROUP, (int)name.len, (const char *)name.at, (int)key.len,
		    (const char *)key.at);
	return false;
}

/* Finishes a change and replies OK. */
static void
end(struct members *m, unsigned done, struct resp_writer *w)
{
	m->changed = 1;
	if (!members_end(m, w))
		return;
	notify_done(m->server, (struct span){m->key.at, m->key.len}, done);
	resp_simple(w, "OK");
}

static void
create_group(struct server *server, struct call *call, struct resp_writer *w)
{
	struct group_options o;
	struct members m;
	if (!take_group_options(call, true, &o, w) || !begin(server, call, o.make, &m, w) ||
	    !check_words(call, CREATE_WORDS_MAX, w))
		return;
	const struct stream_value *there = stream_of(m.c);
	struct stream_group g = {.read = limit_read(there, o.read)};
	if (span_equal(call->argv[4], SPAN("$")))
		g.last = there != NULL ? there->last : g.last;
	else if (!take_stream_id(call->argv[4], &g.last, w))
		return;
	if (!members_make(&m, VALUE_STREAM, w))
		return;
	enum put_result result =
		group_create(members_allocator(&m), stream_of(m.c), call->argv[3], &g);
	if (result == PUT_NEW) {
		end(&m, DONE_XGROUP_CREATE, w);
		return;
	}
	if (m.entry == NULL)
		collection_destroy(members_allocator(&m), m.c);
	if (result == PUT_OLD)
		resp_error(w, "BUSYGROUP Consumer Group name already exists");
	else
		reply_out_of_memory(w);
}

static void
set_group_id(struct server *server, struct call *call, struct resp_writer *w)
{
	struct group_options o;
	struct members m;
	struct stream_group g;
	struct span word = call->argv[4];
	if (!take_group_options(call, false, &o, w) || !begin_group(server, call, &m, &g, w) ||
	    !check_words(call, SETID_WORDS_MAX, w))
		return;
	struct stream_value *s = stream_of(m.c);
	if (span_equal(word, SPAN("$")))
		g.last = s->last;
	else if (span_equal(word, SPAN("-")) || span_equal(word, SPAN("+")))
		g.last = word.at[0] == '-' ? (struct stream_id){0, 0} : STREAM_ID_MAX;
	else if (!take_stream_id(word, &g.last, w))
		return;
	g.read = limit_read(s, o.read);
	if (group_store(members_allocator(&m), s, call->argv[3], &g))
		end(&m, DONE_XGROUP_SETID, w);
	else
		reply_out_of_memory(w);
}

static void
destroy_group(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct stream_group g;
	if (!begin(server, call, false, &m, w))
		return;
	struct stream_value *s = stream_of(m.c);
	bool there = group_find(s, call->argv[3], &g);
	if (there && !group_destroy(members_allocator(&m), keyspace_lazyfree(m.server->keys), s,
				    call->argv[3])) {
		reply_out_of_memory(w);
		return;
	}
	m.changed = there;
	members_end(&m, w);
	resp_integer(w, there);
	if (!there)
		return;
	notify_done(m.server, call->argv[2], DONE_XGROUP_DESTROY);
	watch_wake(m.server, call->argv[2]); /* clients that wait for this group get an error */
}

static void
create_consumer(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct stream_group g;
	struct stream_consumer c = {.seen_ms = (int64_t)server->wall_ms, .active_ms = NEVER_ACTIVE};
	if (!begin_group(server, call, &m, &g, w))
		return;
	enum put_result result =
		consumer_create(members_allocator(&m), stream_of(m.c), &g, call->argv[4], &c);
	if (result == PUT_FULL) {
		reply_out_of_memory(w);
		return;
	}
	m.changed = result == PUT_NEW;
	members_end(&m, w);
	if (result == PUT_NEW)
		notify_done(m.server, call->argv[2], DONE_XGROUP_CREATECONSUMER);
	resp_integer(w, result == PUT_NEW);
}

static void
delete_consumer(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct stream_group g;
	struct stream_consumer c;
	if (!begin_group(server, call, &m, &g, w))
		return;
	struct stream_value *s = stream_of(m.c);
	if (!consumer_find(s, &g, call->argv[4], &c)) {
		resp_integer(w, 0);
		return;
	}
	uint64_t pending = consumer_pending(s, c.number).left;
	if (!consumer_delete(members_allocator(&m), keyspace_lazyfree(m.server->keys), s, &g,
			     call->argv[4])) {
		reply_out_of_memory(w);
		return;
	}
	m.changed = 1;
	members_end(&m, w);
	notify_done(m.server, call->argv[2], DONE_XGROUP_DELCONSUMER);
	resp_integer(w, (int64_t)pending);
}

/* ---- XACK ---- */

static void
cmd_xack(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct stream_group g;
	struct stream_id id = {0, 0};
	enum put_result result = PUT_NEW;
	bool fits = members_begin(server, call->argv[1], VALUE_STREAM, &m, w);
	count_lookup(server, m.entry, call->argv[1]);
	if (!fits)
		return;
	if (m.c == NULL || !group_find(stream_of(m.c), call->argv[2], &g)) {
		resp_integer(w, 0);
		return;
	}
	if (!check_stream_ids(call, 3, w))
		return;
	for (uint32_t i = 3; i < call->argc && result != PUT_FULL; i++) {
		stream_id_parse(call->argv[i], 0, &id);
		result = pending_remove(members_allocator(&m), stream_of(m.c), &g, id);
		m.changed += result == PUT_OLD;
	}
	m.quiet = true;
	members_end(&m, w);
	if (result == PUT_FULL)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)m.changed);
}

/* ---- XPENDING ---- */

struct pending_options {
	int64_t idle_ms, count;
	struct stream_id from, to;
	struct span consumer; /* consumer.at is NULL: those of all consumers */
};

static bool
take_pending_options(struct call *call, struct pending_options *o, struct resp_writer *w)
{
	uint32_t i = 3;
	*o = (struct pending_options){0};
	if (call->argc < 6 || call->argc > 9) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	if (span_is(call->argv[3], "idle")) {
		if (!take_integer(call->argv[4], &o->idle_ms, w))
			return false;
		if (call->argc < 8) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		i = 5;
	}
	if (i + 3 < call->argc)
		o->consumer = call->argv[i + 3];
	return take_integer(call->argv[i + 2], &o->count, w) &&
	       take_range_from(call->argv[i], &o->from, w) &&
	       take_range_to(call->argv[i + 1], &o->to, w);
}

static void
reply_summary(const struct stream_value *s, const struct stream_group *g, struct resp_writer *w)
{
	struct stream_range pending = group_pending(s, g), consumers = group_consumers(s, g), at;
	struct item item;
	uint64_t busy = 0;
	resp_array(w, 4);
	resp_integer(w, (int64_t)pending.left);
	if (pending.left == 0) {
		resp_null(w);
		resp_null(w);
		resp_null_array(w);
		return;
	}
	item = tree_item(&pending.at);
	reply_stream_id(owned_of(&item), w);
	reply_stream_id(group_pending_last(s, g), w);
	for (at = consumers; stream_range_next(&at, &item);)
		busy += consumer_pending(s, consumer_of(&item).number).left > 0;
	resp_array(w, busy);
	for (at = consumers; stream_range_next(&at, &item);) {
		uint64_t count = consumer_pending(s, consumer_of(&item).number).left;
		if (count == 0)
			continue;
		resp_array(w, 2);
		resp_bulk(w, item.name);
		resp_bulk_integer(w, (int64_t)count);
	}
}

/* Finds the next pending entry that matches the options. */
static bool
next_pending(const struct stream_value *s, const struct stream_group *g,
	     const struct pending_options *o, int64_t now_ms, struct stream_range *r,
	     struct stream_pending *p)
{
	struct item item;
	while (stream_range_next(r, &item)) {
		if (stream_id_compare(owned_of(&item), o->to) > 0)
			return false;
		if (o->consumer.at == NULL)
			*p = pending_of(&item);
		else if (!pending_find(s, g, owned_of(&item), p))
			return false;
		if (o->idle_ms == 0 || pending_is_released(g, p) ||
		    now_ms - p->delivered_ms >= o->idle_ms)
			return true;
	}
	return false;
}

static void
reply_pending(const struct stream_value *s, const struct stream_group *g,
	      const struct pending_options *o, int64_t now_ms, struct resp_writer *w)
{
	struct stream_range from = group_pending_from(s, g, o->from), r;
	struct stream_consumer c;
	struct stream_pending p;
	int64_t count = 0;
	if (o->consumer.at != NULL) {
		if (!consumer_find(s, g, o->consumer, &c)) {
			resp_array(w, 0);
			return;
		}
		from = consumer_pending_from(s, c.number, o->from);
	}
	for (r = from; count < o->count && next_pending(s, g, o, now_ms, &r, &p);)
		count++;
	resp_array(w, (size_t)count);
	for (r = from; count > 0 && next_pending(s, g, o, now_ms, &r, &p); count--) {
		int64_t idle_ms = now_ms - p.delivered_ms;
		resp_array(w, 4);
		reply_stream_id(p.id, w);
		resp_bulk(w, consumer_name(s, p.consumer));
		resp_integer(w, pending_is_released(g, &p) ? -1 : idle_ms > 0 ? idle_ms : 0);
		resp_integer(w, (int64_t)p.deliveries);
	}
}

static void
cmd_xpending(struct server *server, struct call *call, struct resp_writer *w)
{
	struct pending_options o = {0};
	struct stream_group g;
	struct stream_value *s;
	struct span key = call->argv[1], name = call->argv[2];
	if ((call->argc > 3 && !take_pending_options(call, &o, w)) ||
	    !stream_find(server, call, &s, w))
		return;
	if (s == NULL || !group_find(s, name, &g))
		resp_errorf(w, ERROR_GROUP_OR_KEY, (int)key.len, (const char *)key.at,
			    (int)name.len, (const char *)name.at);
	else if (call->argc == 3)
		reply_summary(s, &g, w);
	else
		reply_pending(s, &g, &o, (int64_t)server->wall_ms, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand xgroup_rows[] = {
	{"xgroup|create", create_group, -5, WRITE | DENYOOM, .key = 2, .does = RW | INSERT,
	 SYNTAX("key group (id|$) [MKSTREAM] [ENTRIESREAD:entries-read/integer]"),
	 SUB_ABOUT("5.0.0", "@write @stream @slow", "Creates a consumer group")},
	{"xgroup|createconsumer", create_consumer, 5, WRITE | DENYOOM, .key = 2,
	 .does = RW | INSERT, SYNTAX("key group consumer"),
	 SUB_ABOUT("6.2.0", "@write @stream @slow", "Adds a consumer to a group")},
	{"xgroup|delconsumer", delete_consumer, 5, WRITE, .key = 2, .does = RW | DELETE,
	 SYNTAX("key group consumer"),
	 SUB_ABOUT("5.0.0", "@write @stream @slow", "Removes a consumer with its pending entries")},
	{"xgroup|destroy", destroy_group, 4, WRITE, .key = 2, .does = RW | DELETE,
	 SYNTAX("key group"),
	 SUB_ABOUT("5.0.0", "@write @stream @slow", "Removes a consumer group")},
	HELP_OF("xgroup", "@stream @slow"),
	{"xgroup|setid", set_group_id, -5, WRITE, .key = 2, .does = RW | UPDATE,
	 SYNTAX("key group (id|$) [ENTRIESREAD:entries-read/integer]"),
	 SUB_ABOUT("5.0.0", "@write @stream @slow", "Sets the last delivered ID of a group")},
};

static const struct command rows[] = {
	{"xack", cmd_xack, -4, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENTS(HANDLER), SYNTAX("key group id..."),
	 ABOUT("5.0.0", "stream", "@write @stream @fast",
	       "Acknowledges pending entries of a group")},
	{"xgroup", run_subcommand, -2, 0, SCOPE_SLOT, KEYS_AT(2, 2, 1), FEED(SAME), EVENTS(HANDLER),
	 CONTAINER(xgroup_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("5.0.0", "stream", "@slow", "Creates, changes and destroys consumer groups")},
	{"xpending", cmd_xpending, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output",
	 SYNTAX("key group [[IDLE:min-idle-time/integer] start end count/integer [consumer]]"),
	 ABOUT("5.0.0", "stream", "@read @stream @slow",
	       "Lists the unacknowledged entries of a group")},
};
/* clang-format on */

const struct command_list stream_group_commands = COMMAND_LIST(rows);
