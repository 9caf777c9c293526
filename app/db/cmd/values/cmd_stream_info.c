/* app/db/cmd/values/cmd_stream_info.c - XINFO. The fields of Redis 8 for IDMP and XNACK appear only
 * in streams that have such state. */
#include "app/db/cmd/values/stream_words.h"

#include "app/db/exec/table/command_list.h"
#include "app/db/store/stream_idmp.h"

#define ENTRIES_SHOWN 10 /* entries of each list that FULL shows without COUNT */
#define IDMP_FIELDS   6u

static void
name_id(const char *name, struct stream_id id, struct resp_writer *w)
{
	resp_bulk_text(w, name);
	reply_stream_id(id, w);
}

static void
name_number(const char *name, uint64_t number, struct resp_writer *w)
{
	resp_bulk_text(w, name);
	resp_integer(w, (int64_t)number);
}

/* entries-read and lag, which are null if they cannot be computed. */
static void
reply_progress(const struct stream_value *s, const struct stream_group *g, struct resp_writer *w)
{
	int64_t lag;
	resp_bulk_text(w, "entries-read");
	if (g->read == READ_UNKNOWN)
		resp_null(w);
	else
		resp_integer(w, g->read);
	resp_bulk_text(w, "lag");
	if (group_lag(s, g, &lag))
		resp_integer(w, lag);
	else
		resp_null(w);
}

/* ---- STREAM ---- */

static void
reply_idmp(const struct stream_idmp *d, uint64_t now_ms, struct resp_writer *w)
{
	uint64_t producers, records;
	idmp_count(d, now_ms, &producers, &records);
	name_number("idmp-duration", d->duration_s, w);
	name_number("idmp-maxsize", d->max_ids, w);
	name_number("pids-tracked", producers, w);
	name_number("iids-tracked", records, w);
	name_number("iids-added", d->added, w);
	name_number("iids-duplicates", d->duplicates, w);
}

/* Begins the map of XINFO STREAM. fields is its size without those of IDMP. */
static void
reply_numbers(const struct stream_value *s, unsigned fields, uint64_t now_ms, struct resp_writer *w)
{
	resp_map(w, fields + (stream_is_extended(s) ? IDMP_FIELDS : 0));
	name_number("length", s->length, w);
	name_number("radix-tree-keys", s->base.items.count, w);
	/* Redis counts the nodes of its radix tree; any number will do */
	name_number("radix-tree-nodes", s->base.items.count + 1, w);
	name_id("last-generated-id", s->last, w);
	name_id("max-deleted-entry-id", s->max_deleted, w);
	name_number("entries-added", s->added, w);
	name_id("recorded-first-entry-id", s->first, w);
	if (stream_is_extended(s))
		reply_idmp(&s->idmp, now_ms, w);
}

static void
reply_edge(const struct stream_value *s, const char *name, bool last, struct resp_writer *w)
{
	struct stream_walk at = stream_walk(s, (struct stream_id){0, 0}, STREAM_ID_MAX, last);
	resp_bulk_text(w, name);
	if (stream_walk_next(&at))
		reply_stream_entry(&at, w);
	else
		resp_null(w);
}

static struct stream_range
no_more_than(struct stream_range r, uint64_t max)
{
	if (r.left > max)
		r.left = max;
	return r;
}

static void
reply_full_consumer(const struct stream_value *s, const struct stream_group *g,
		    const struct item *item, uint64_t max, struct resp_writer *w)
{
	struct stream_consumer c = consumer_of(item);
	struct stream_range own = consumer_pending(s, c.number);
	struct stream_pending p;
	struct item id;
	resp_map(w, 5);
	resp_bulk_text(w, "name");
	resp_bulk(w, item->name);
	name_number("seen-time", (uint64_t)c.seen_ms, w);
	name_number("active-time", (uint64_t)c.active_ms, w);
	name_number("pel-count", own.left, w);
	own = no_more_than(own, max);
	resp_bulk_text(w, "pending");
	resp_array(w, own.left);
	while (stream_range_next(&own, &id) && pending_find(s, g, owned_of(&id), &p)) {
		resp_array(w, 3);
		reply_stream_id(p.id, w);
		resp_integer(w, p.delivered_ms);
		resp_integer(w, (int64_t)p.deliveries);
	}
}

static void
reply_full_group(const struct stream_value *s, const struct item *item, uint64_t max,
		 struct resp_writer *w)
{
	struct stream_group g = group_of(item);
	struct stream_range pending = group_pending(s, &g), consumers = group_consumers(s, &g);
	struct item one;
	resp_map(w, stream_is_extended(s) ? 8 : 7);
	resp_bulk_text(w, "name");
	resp_bulk(w, item->name);
	name_id("last-delivered-id", g.last, w);
	reply_progress(s, &g, w);
	name_number("pel-count", pending.left, w);
	if (stream_is_extended(s))
		name_number("nacked-count", consumer_pending(s, g.number).left, w);
	pending = no_more_than(pending, max);
	resp_bulk_text(w, "pending");
	resp_array(w, pending.left);
	while (stream_range_next(&pending, &one)) {
		struct stream_pending p = pending_of(&one);
		resp_array(w, 4);
		reply_stream_id(p.id, w);
		resp_bulk(w, consumer_name(s, p.consumer));
		resp_integer(w, p.delivered_ms);
		resp_integer(w, (int64_t)p.deliveries);
	}
	resp_bulk_text(w, "consumers");
	resp_array(w, consumers.left);
	while (stream_range_next(&consumers, &one))
		reply_full_consumer(s, &g, &one, max, w);
}

static void
reply_full(const struct stream_value *s, uint64_t max, uint64_t now_ms, struct resp_writer *w)
{
	struct tree_cursor at;
	reply_numbers(s, 9, now_ms, w);
	resp_bulk_text(w, "entries");
	reply_stream_range(s, (struct stream_id){0, 0}, STREAM_ID_MAX, max, false, w);
	resp_bulk_text(w, "groups");
	resp_array(w, s->groups.count);
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		reply_full_group(s, &item, max, w);
	}
}

/* Finds the stream at argv[2]; its absence is an error. */
static bool
find_stream(struct server *server, struct call *call, struct stream_value **s,
	    struct resp_writer *w)
{
	if (!stream_find(server, call, s, w))
		return false;
	if (*s == NULL)
		resp_error(w, "ERR no such key");
	return *s != NULL;
}

static void
info_stream(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t count = ENTRIES_SHOWN;
	struct stream_value *s;
	bool full = call->argc > 3;
	if (!find_stream(server, call, &s, w))
		return;
	if (full && ((call->argc != 4 && call->argc != 6) || !span_is(call->argv[3], "full") ||
		     (call->argc == 6 && !span_is(call->argv[4], "count")))) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 6 && !take_integer(call->argv[5], &count, w))
		return;
	if (full) {
		reply_full(s,
			   count == 0  ? UINT64_MAX
			   : count < 0 ? ENTRIES_SHOWN
				       : (uint64_t)count,
			   server->wall_ms, w);
		return;
	}
	reply_numbers(s, 10, server->wall_ms, w);
	name_number("groups", s->groups.count, w);
	reply_edge(s, "first-entry", false, w);
	reply_edge(s, "last-entry", true, w);
}

/* ---- GROUPS, CONSUMERS ---- */

static void
info_groups(struct server *server, struct call *call, struct resp_writer *w)
{
	struct tree_cursor at;
	struct stream_value *s;
	if (!find_stream(server, call, &s, w))
		return;
	resp_array(w, s->groups.count);
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_group g = group_of(&item);
		resp_map(w, 6);
		resp_bulk_text(w, "name");
		resp_bulk(w, item.name);
		name_number("consumers", group_consumers(s, &g).left, w);
		name_number("pending", group_pending(s, &g).left, w);
		name_id("last-delivered-id", g.last, w);
		reply_progress(s, &g, w);
	}
}

/* The time comes from a file or from our primary, and may be ahead of our clock. */
static uint64_t
since(const struct server *server, int64_t unix_ms)
{
	return unix_ms < (int64_t)server->wall_ms ? server->wall_ms - (uint64_t)unix_ms : 0;
}

static void
info_consumers(struct server *server, struct call *call, struct resp_writer *w)
{
	struct span key = call->argv[2], name = call->argv[3];
	struct stream_group g;
	struct stream_value *s;
	struct item item;
	if (!find_stream(server, call, &s, w))
		return;
	if (!group_find(s, name, &g)) {
		resp_errorf(w, ERROR_GROUP, (int)name.len, (const char *)name.at, (int)key.len,
			    (const char *)key.at);
		return;
	}
	struct stream_range consumers = group_consumers(s, &g);
	resp_array(w, consumers.left);
	while (stream_range_next(&consumers, &item)) {
		struct stream_consumer c = consumer_of(&item);
		resp_map(w, 4);
		resp_bulk_text(w, "name");
		resp_bulk(w, item.name);
		name_number("pending", consumer_pending(s, c.number).left, w);
		name_number("idle", since(server, c.seen_ms), w);
		resp_bulk_text(w, "inactive");
		resp_integer(w, c.active_ms == NEVER_ACTIVE ? -1
							    : (int64_t)since(server, c.active_ms));
	}
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand xinfo_rows[] = {
	{"xinfo|consumers", info_consumers, 4, READONLY, .key = 2, .does = RO | ACCESS,
	 .tips = "nondeterministic_output", SYNTAX("key group"),
	 SUB_ABOUT("5.0.0", "@read @stream @slow", "Describes the consumers of a group")},
	{"xinfo|groups", info_groups, 3, READONLY, .key = 2, .does = RO | ACCESS, SYNTAX("key"),
	 SUB_ABOUT("5.0.0", "@read @stream @slow", "Describes the groups of a stream")},
	HELP_OF("xinfo", "@stream @slow"),
	{"xinfo|stream", info_stream, -3, READONLY, .key = 2, .does = RO | ACCESS,
	 SYNTAX("key [FULL [COUNT:count/integer]]"),
	 SUB_ABOUT("5.0.0", "@read @stream @slow", "Describes a stream")},
};

static const struct command rows[] = {
	{"xinfo", run_subcommand, -2, 0, SCOPE_SLOT, KEYS_AT(2, 2, 1),
	 CONTAINER(xinfo_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("5.0.0", "stream", "@slow", "Describes streams, consumer groups and consumers")},
};
/* clang-format on */

const struct command_list stream_info_commands = COMMAND_LIST(rows);
