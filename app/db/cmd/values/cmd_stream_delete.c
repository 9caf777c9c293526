/* app/db/cmd/values/cmd_stream_delete.c - deletions that regard consumer groups, as in Redis 8.2:
 * XDELEX, XACKDEL, and trimming with DELREF or ACKED. Replicas get XACK, XDEL and XTRIM, which all
 * versions have. */
#include "app/db/cmd/values/stream_delete.h"
#include "app/db/cmd/values/stream_effects.h"
#include "app/db/exec/table/command_list.h"

enum deletion {
	DELETION_NO_MEMORY = -2,
	DELETION_NO_ENTRY = -1,
	DELETION_DONE = 1,
	DELETION_REFERENCED = 2
};

static struct span
key_of(const struct members *m)
{
	return (struct span){m->key.at, m->key.len};
}

/* The result is that of pending_remove(). */
static enum put_result
acknowledge(struct members *m, struct span name, const struct stream_group *g, struct stream_id id)
{
	enum put_result result = pending_remove(members_allocator(m), stream_of(m->c), g, id);
	if (result == PUT_OLD)
		feed_ack(m->server, key_of(m), name, id);
	return result;
}

static void
feed_xdel(struct members *m, struct stream_id id)
{
	char text[STREAM_ID_TEXT_MAX];
	feed_instead(m->server, (struct span[]){SPAN("XDEL"), key_of(m), stream_id_text(id, text)},
		     3);
}

/* ---- trimming ---- */

/* Removes a group's references to the entries that are in before, but have been trimmed since.
 * False: no memory. */
static bool
drop_trimmed(struct members *m, const struct item *group, const struct stream_value *before)
{
	const struct stream_value *s = stream_of(m->c);
	struct stream_group g = group_of(group);
	struct stream_range pending = group_pending_from(before, &g, before->first);
	struct item item;
	while (stream_range_next(&pending, &item)) {
		struct stream_id id = owned_of(&item);
		if (s->length > 0 && stream_id_compare(id, s->first) >= 0)
			break;
		if (stream_has(before, id) && acknowledge(m, group->name, &g, id) == PUT_FULL)
			return false;
	}
	return true;
}

static uint64_t
trim_with_references(struct members *m, const struct stream_trim *trim, bool *full)
{
	struct allocator *a = members_allocator(m);
	struct lazyfree *lazyfree = keyspace_lazyfree(m->server->keys);
	struct stream_value *before = stream_ref(a, stream_of(m->c));
	struct tree_cursor at;
	*full = before == NULL;
	if (*full)
		return 0;
	uint64_t trimmed = stream_trim(a, lazyfree, stream_of(m->c), trim, full);
	for (tree_seek(&before->groups, 0, &at); trimmed > 0 && !tree_at_end(&at); tree_next(&at)) {
		struct item group = tree_item(&at);
		*full |= !drop_trimmed(m, &group, before);
	}
	lazyfree_add(lazyfree, a, &before->base);
	return trimmed;
}

/* Whether trimming without ACKED would remove this node as a whole. */
static bool
is_surplus(const struct stream_value *s, const struct stream_node *n,
	   const struct stream_trim *trim)
{
	struct stream_entry last;
	if (!trim->by_id)
		return s->length - n->live >= trim->length;
	stream_node_end(n, &last);
	return stream_node_prev(n, &last) && stream_id_compare(last.id, trim->id) < 0;
}

/* Unlike XDEL, trimming does not change max_deleted. An entry behind one that stays can only be fed
 * as XDEL, so max-deleted-entry-id may be higher at replicas. False: no memory. */
static bool
trim_entry(struct members *m, struct stream_id id)
{
	struct stream_value *s = stream_of(m->c);
	struct stream_id max_deleted = s->max_deleted;
	bool is_first = stream_id_compare(id, s->first) == 0;
	if (stream_delete(members_allocator(m), s, id) == PUT_FULL)
		return false;
	s->max_deleted = max_deleted;
	if (!is_first)
		feed_xdel(m, id);
	return true;
}

static void
feed_first_entry(struct members *m)
{
	char text[STREAM_ID_TEXT_MAX];
	const struct stream_value *s = stream_of(m->c);
	struct span argv[] = {SPAN("XTRIM"), key_of(m), SPAN("MAXLEN"), SPAN("0")};
	if (s->length > 0) {
		argv[2] = SPAN("MINID");
		argv[3] = stream_id_text(s->first, text);
	}
	feed_instead(m->server, argv, 4);
}

/* As in Redis, it ends with the first node that is not surplus. */
static uint64_t
trim_acknowledged(struct members *m, const struct stream_trim *trim, bool *full)
{
	struct stream_value *s = stream_of(m->c);
	struct stream_id first = s->first, read = groups_last_read_by_all(s), node = {0, 0};
	struct stream_walk at = stream_walk(s, first, read, false);
	uint64_t length = s->length;
	bool surplus = true;
	while (!*full && stream_walk_next(&at)) {
		struct stream_id id = at.entry.id;
		if (stream_id_compare(at.node.id, node) != 0) {
			if (!surplus ||
			    (trim->limit != 0 && length - s->length + at.node.live > trim->limit))
				break;
			node = at.node.id;
			surplus = is_surplus(s, &at.node, trim);
		}
		if (trim->by_id ? stream_id_compare(id, trim->id) >= 0 : s->length <= trim->length)
			break;
		if (groups_have_pending(s, id))
			continue;
		*full = !trim_entry(m, id);
		at = stream_walk(s, id, read, false);
	}
	if (stream_id_compare(first, s->first) != 0)
		feed_first_entry(m);
	return length - s->length;
}

uint64_t
stream_trim_as_told(struct members *m, const struct stream_options *o, bool *full)
{
	struct stream_value *s = stream_of(m->c);
	struct stream_trim trim = o->trim;
	trim.approximate &= !stream_options_regard_groups(o);
	*full = false;
	if (stream_trim_feeds_itself(o, s))
		return trim_acknowledged(m, &trim, full);
	if (o->references == REFERENCES_DELETE && s->pending.count > 0)
		return trim_with_references(m, &trim, full);
	return stream_trim(members_allocator(m), keyspace_lazyfree(m->server->keys), s, &trim,
			   full);
}

/* ---- XDELEX, XACKDEL ---- */

struct deleter {
	struct members m;
	enum stream_references references;
	const struct span *ids;
	uint32_t count;
	const struct span *group_name; /* XACKDEL; NULL for XDELEX */
	struct stream_group group;
	struct stream_id read; /* ACKED: all groups have read up to here */
	bool deleted;          /* some entry has been deleted */
};

/* Parses "[KEEPREF | DELREF | ACKED] IDS count id ...", in either order, from argv[i] on. */
static bool
take_deletion_options(struct call *call, uint32_t i, struct deleter *d, struct resp_writer *w)
{
	int64_t count;
	for (; i < call->argc; i++) {
		if (stream_references_parse(call->argv[i], &d->references))
			continue;
		if (i + 1 == call->argc || !span_is(call->argv[i], "ids")) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		i++;
		if (!number_parse(call->argv[i].at, call->argv[i].len, &count) || count < 1) {
			resp_error(w, "ERR Number of IDs must be a positive integer");
			return false;
		}
		if (count > call->argc - i - 1) {
			resp_error(w,
				   "ERR The `numids` parameter must match the number of arguments");
			return false;
		}
		d->ids = &call->argv[i + 1];
		d->count = (uint32_t)count;
		i += d->count;
	}
	return true;
}

/* False: no memory. */
static bool
drop_references(struct members *m, struct stream_id id)
{
	struct tree_cursor at;
	for (tree_seek(&stream_of(m->c)->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_group g = group_of(&item);
		enum put_result result = acknowledge(m, item.name, &g, id);
		if (result == PUT_FULL)
			return false;
		m->changed += result == PUT_OLD;
	}
	return true;
}

static enum deletion
delete_one(struct deleter *d, struct stream_id id)
{
	struct members *m = &d->m;
	struct stream_value *s = stream_of(m->c);
	if (d->group_name != NULL) {
		enum put_result acknowledged = acknowledge(m, *d->group_name, &d->group, id);
		if (acknowledged != PUT_OLD)
			return acknowledged == PUT_FULL ? DELETION_NO_MEMORY : DELETION_NO_ENTRY;
		m->changed++;
	}
	if (d->references == REFERENCES_ACKED &&
	    (stream_id_compare(id, d->read) > 0 || groups_have_pending(s, id)))
		return DELETION_REFERENCED;
	if (d->references == REFERENCES_DELETE && !drop_references(m, id))
		return DELETION_NO_MEMORY;
	enum put_result result = stream_delete(members_allocator(m), s, id);
	if (result == PUT_FULL)
		return DELETION_NO_MEMORY;
	if (result == PUT_NEW)
		return d->group_name != NULL ? DELETION_DONE : DELETION_NO_ENTRY;
	feed_xdel(m, id);
	m->changed += d->group_name == NULL;
	d->deleted = true;
	return DELETION_DONE;
}

static void
delete_all(struct deleter *d, struct resp_writer *w)
{
	struct server *server = d->m.server;
	struct stream_id id = {0, 0};
	for (uint32_t i = 0; i < d->count; i++)
		if (!take_stream_id(d->ids[i], &id, w))
			return;
	if (d->references == REFERENCES_ACKED)
		d->read = groups_last_read_by_all(stream_of(d->m.c));
	struct feed_mark mark = feed_begin(server);
	resp_array(w, d->count);
	for (uint32_t i = 0; i < d->count; i++) {
		stream_id_parse(d->ids[i], 0, &id);
		enum deletion result = delete_one(d, id);
		if (result == DELETION_NO_MEMORY)
			reply_out_of_memory(w);
		else
			resp_integer(w, result);
	}
	feed_end(server, mark);
	d->m.quiet = !d->deleted;
	members_end(&d->m, w);
	if (d->deleted)
		notify_done(d->m.server, key_of(&d->m), DONE_XDEL);
}

static void
delete_entries(struct server *server, struct call *call, bool acknowledges, struct resp_writer *w)
{
	struct span key = call->argv[1];
	struct deleter deleter = {.group_name = acknowledges ? &call->argv[2] : NULL},
		       *d = &deleter;
	bool fits = members_begin(server, key, VALUE_STREAM, &d->m, w);
	if (acknowledges)
		count_lookup(server, d->m.entry, key);
	if (!fits || !take_deletion_options(call, acknowledges ? 3 : 2, d, w))
		return;
	if (d->m.c != NULL &&
	    (!acknowledges || group_find(stream_of(d->m.c), call->argv[2], &d->group))) {
		delete_all(d, w);
		return;
	}
	resp_array(w, d->count);
	for (uint32_t i = 0; i < d->count; i++)
		resp_integer(w, DELETION_NO_ENTRY);
}

static void
cmd_xdelex(struct server *server, struct call *call, struct resp_writer *w)
{
	delete_entries(server, call, false, w);
}

static void
cmd_xackdel(struct server *server, struct call *call, struct resp_writer *w)
{
	delete_entries(server, call, true, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"xackdel", cmd_xackdel, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE | DELETE),
	 FEED(HANDLER), EVENTS(HANDLER),
	 SYNTAX("key group [KEEPREF|DELREF|ACKED] IDS:(numids/integer id...)"),
	 ABOUT("8.2.0", "stream", "@write @stream @fast",
	       "Acknowledges entries for a group and deletes them")},
	{"xdelex", cmd_xdelex, -5, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(HANDLER),
	 EVENTS(HANDLER), SYNTAX("key [KEEPREF|DELREF|ACKED] IDS:(numids/integer id...)"),
	 ABOUT("8.2.0", "stream", "@write @stream @fast",
	       "Deletes entries of a stream, with regard to its consumer groups")},
};
/* clang-format on */

const struct command_list stream_delete_commands = COMMAND_LIST(rows);
