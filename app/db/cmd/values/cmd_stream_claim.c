/* app/db/cmd/values/cmd_stream_claim.c - XCLAIM and XAUTOCLAIM, which give pending entries to
 * another consumer. All entries are claimed before the reply begins, because it starts with their
 * number. If memory runs out, the reply lists what has been claimed so far, or is an error if that
 * is nothing. */
#include "app/db/cmd/values/stream_effects.h"
#include "app/db/cmd/values/stream_words.h"
#include "app/db/exec/table/command_list.h"

#include <string.h>

#define COUNT_DEFAULT   100
#define COUNT_MAX       (INT64_MAX / 16)
#define ATTEMPTS_FACTOR 10 /* XAUTOCLAIM examines up to COUNT times so many pending entries */

struct ids { /* a growing array */
	struct allocator *allocator;
	struct stream_id *at;
	size_t count, room;
};

struct claim {
	struct members m;
	struct stream_value *s;
	struct group_place at;
	struct span consumer;
	struct stream_consumer owner;
	bool is_new_owner;
	bool full;            /* memory was refused */
	int64_t idle_ms;      /* only entries that have been pending for at least so long */
	int64_t now_ms;       /* when the call runs */
	int64_t delivered_ms; /* the new time of delivery */
	int64_t deliveries;   /* the new number of deliveries; -1: one more than before */
	bool force, only_ids;
	bool rebuilds; /* the call copies pending entries from another server, deleted ones too */
	struct ids claimed, gone;
	struct stream_walk walk; /* for stream_seek() */
};

static bool
add_id(struct ids *ids, struct stream_id id)
{
	struct allocator *a = ids->allocator;
	if (ids->count == ids->room) {
		size_t room = ids->room > 0 ? 2 * ids->room : 16;
		struct stream_id *larger =
			a->resize(a, ids->at, ids->room * sizeof(id), room * sizeof(id));
		if (larger == NULL)
			return false;
		ids->at = larger;
		ids->room = room;
	}
	ids->at[ids->count++] = id;
	return true;
}

/* ---- both ---- */

static bool
begin_claim(struct server *server, struct call *call, struct claim *c, struct resp_writer *w)
{
	struct span key = call->argv[1], name = call->argv[2];
	c->now_ms = (int64_t)server->wall_ms;
	c->deliveries = -1;
	c->at = (struct group_place){.key = key, .name = name};
	c->consumer = call->argv[3];
	c->claimed.allocator = c->gone.allocator = server->allocator;
	bool fits = members_begin(server, key, VALUE_STREAM, &c->m, w);
	count_lookup(server, c->m.entry, key);
	if (!fits)
		return false;
	c->s = stream_of(c->m.c);
	c->m.quiet = true;
	if (c->s != NULL && group_find(c->s, name, &c->at.group))
		return true;
	resp_errorf(w, ERROR_GROUP_OR_KEY, (int)key.len, (const char *)key.at, (int)name.len,
		    (const char *)name.at);
	return false;
}

static bool
take_idle(struct span word, const char *error, struct claim *c, struct resp_writer *w)
{
	if (!number_parse(word.at, word.len, &c->idle_ms)) {
		resp_error(w, error);
		return false;
	}
	if (c->idle_ms < 0)
		c->idle_ms = 0;
	return true;
}

/* Sees or creates the consumer, even if it will claim nothing. */
static void
see_owner(struct claim *c)
{
	enum put_result seen = see_consumer(&c->m, &c->at, c->consumer, &c->owner);
	c->full = seen == PUT_FULL;
	c->is_new_owner = seen == PUT_NEW;
}

/* Drops a pending entry that was deleted from the stream. Replicas get an XCLAIM for its old
 * consumer and drop it, too. False: no memory. */
static bool
forget_pending(struct claim *c, const struct stream_pending *p)
{
	if (pending_remove(members_allocator(&c->m), c->s, &c->at.group, p->id) == PUT_FULL)
		return false;
	if (pending_is_released(&c->at.group, p)) /* it has no consumer */
		feed_ack(c->m.server, c->at.key, c->at.name, p->id);
	else
		feed_claim(c->m.server, &c->at, c->s, p);
	c->m.changed++;
	return true;
}

static bool
is_idle(const struct claim *c, const struct stream_pending *p)
{
	return c->idle_ms == 0 || pending_is_released(&c->at.group, p) ||
	       c->now_ms - p->delivered_ms >= c->idle_ms;
}

/* False: no memory. */
static bool
claim_pending(struct claim *c, struct stream_pending *p)
{
	if (!add_id(&c->claimed, p->id))
		return false;
	p->consumer = c->owner.number;
	p->delivered_ms = c->delivered_ms;
	if (c->deliveries >= 0)
		p->deliveries = (uint64_t)c->deliveries;
	else if (!c->only_ids && p->deliveries < INT64_MAX) /* XNACK FATAL sets the maximum */
		p->deliveries++;
	if (!pending_put(members_allocator(&c->m), c->s, &c->at.group, p)) {
		c->claimed.count--;
		return false;
	}
	feed_claim(c->m.server, &c->at, c->s, p);
	c->m.changed++;
	return true;
}

/* Replicas create a new consumer with its first XCLAIM, so they must be told if there is none. */
static void
end_feed(struct claim *c, struct feed_mark mark)
{
	if (c->claimed.count > 0)
		activate_consumer(&c->m, &c->at, c->consumer, &c->owner);
	if (c->is_new_owner && c->claimed.count == 0)
		feed_new_consumer(c->m.server, &c->at, c->consumer);
	feed_end(c->m.server, mark);
}

static bool
has_failed(const struct claim *c)
{
	return c->full && c->claimed.count == 0 && c->gone.count == 0;
}

static void
reply_claimed(const struct claim *c, struct resp_writer *w)
{
	struct stream_walk at = {.open = false};
	resp_array(w, c->claimed.count);
	for (size_t i = 0; i < c->claimed.count; i++) {
		struct stream_id id = c->claimed.at[i];
		if (c->only_ids)
			reply_stream_id(id, w);
		else if (stream_seek(c->s, id, &at))
			reply_stream_entry(&at, w);
	}
}

static void
end_claim(struct claim *c)
{
	struct ids *lists[] = {&c->claimed, &c->gone};
	for (unsigned i = 0; i < 2; i++) {
		struct allocator *a = lists[i]->allocator;
		if (lists[i]->at != NULL)
			a->release(a, lists[i]->at, lists[i]->room * sizeof(struct stream_id));
	}
}

/* ---- XCLAIM ---- */

static bool
take_claim_number(struct span word, const char *option, int64_t *value, struct resp_writer *w)
{
	if (number_parse(word.at, word.len, value))
		return true;
	resp_errorf(w, "ERR Invalid %s option argument for XCLAIM", option);
	return false;
}

/* Reads the option at argv[*i]; *i is then the index of its last word. */
static bool
take_claim_option(struct call *call, uint32_t *i, struct claim *c, struct stream_id *last,
		  struct resp_writer *w)
{
	struct span word = call->argv[*i];
	bool more = *i + 1 < call->argc;
	if (span_is(word, "force")) {
		c->force = true;
	} else if (span_is(word, "justid")) {
		c->only_ids = true;
	} else if (more && span_is(word, "idle")) {
		int64_t idle_ms;
		if (!take_claim_number(call->argv[++*i], "IDLE", &idle_ms, w))
			return false;
		c->delivered_ms = (int64_t)((uint64_t)c->now_ms - (uint64_t)idle_ms);
	} else if (more && span_is(word, "time")) {
		return take_claim_number(call->argv[++*i], "TIME", &c->delivered_ms, w);
	} else if (more && span_is(word, "retrycount")) {
		return take_claim_number(call->argv[++*i], "RETRYCOUNT", &c->deliveries, w);
	} else if (more && span_is(word, "lastid")) {
		return take_stream_id(call->argv[++*i], last, w);
	} else {
		resp_errorf(w, "ERR Unrecognized XCLAIM option '%.*s'", (int)word.len,
			    (const char *)word.at);
		return false;
	}
	return true;
}

/* False: no memory. */
static bool
claim_one(struct claim *c, struct stream_id id)
{
	struct stream_pending p = {.id = id, .deliveries = 1};
	bool pending = pending_find(c->s, &c->at.group, id, &p);
	if (!stream_seek(c->s, id, &c->walk) && (pending || !c->rebuilds))
		return !pending || forget_pending(c, &p);
	if (!pending && !c->force)
		return true;
	if (pending && !is_idle(c, &p))
		return true;
	return claim_pending(c, &p);
}

/* Whether our primary sends what XREADGROUP has delivered. Redis 7.0 sends an XCLAIM for each entry
 * and does not say how many the group has read, so we count them. */
static bool
is_replicated_read(const struct call *call, uint32_t end, struct stream_id last)
{
	struct stream_id id;
	return (call->session->flags & SESSION_PRIMARY) && end == 6 &&
	       stream_id_parse(call->argv[5], 0, &id) && stream_id_compare(id, last) == 0;
}

/* The IDs are argv[5] to argv[end - 1]. */
static void
claim_ids(struct call *call, uint32_t end, struct claim *c, struct stream_id last)
{
	bool moves = stream_id_compare(last, c->at.group.last) > 0;
	if (moves && is_replicated_read(call, end, last))
		group_advance(c->s, &c->at.group, last);
	else if (moves)
		c->at.group.last = last;
	c->full = moves && !group_store(members_allocator(&c->m), c->s, c->at.name, &c->at.group);
	if (c->full)
		return;
	for (uint32_t i = 5; i < end && !c->full; i++) {
		struct stream_id id = {0, 0};
		stream_id_parse(call->argv[i], 0, &id);
		c->full = !claim_one(c, id);
	}
	if (moves && c->m.changed == 0) {
		feed_group_position(c->m.server, &c->at);
		c->m.changed++;
	}
}

static void
cmd_xclaim(struct server *server, struct call *call, struct resp_writer *w)
{
	struct claim c = {0};
	struct stream_id id, last = {0, 0};
	uint32_t end = 5;
	if (!begin_claim(server, call, &c, w) ||
	    !take_idle(call->argv[4], "ERR Invalid min-idle-time argument for XCLAIM", &c, w))
		return;
	while (end < call->argc && stream_id_parse(call->argv[end], 0, &id))
		end++;
	c.delivered_ms = -1;
	for (uint32_t i = end; i < call->argc; i++)
		if (!take_claim_option(call, &i, &c, &last, w))
			return;
	/* Times of our primary are kept, because its clock may be ahead of ours. */
	bool is_ahead = c.delivered_ms > c.now_ms && !(call->session->flags & SESSION_PRIMARY);
	if (c.delivered_ms < 0 || is_ahead)
		c.delivered_ms = c.now_ms;
	c.rebuilds = c.force && c.only_ids && (call->session->flags & SESSION_PRIMARY);
	struct feed_mark mark = feed_begin(server);
	server->feed.by_handler = true;
	see_owner(&c);
	if (!c.full)
		claim_ids(call, end, &c, last);
	end_feed(&c, mark);
	if (has_failed(&c))
		reply_out_of_memory(w);
	else
		reply_claimed(&c, w);
	members_end(&c.m, w);
	end_claim(&c);
}

/* ---- XAUTOCLAIM ---- */

static bool
take_count(struct call *call, struct claim *c, int64_t *count, struct resp_writer *w)
{
	for (uint32_t i = 6; i < call->argc; i++) {
		if (span_is(call->argv[i], "justid")) {
			c->only_ids = true;
		} else if (i + 1 < call->argc && span_is(call->argv[i], "count")) {
			struct span word = call->argv[++i];
			if (!number_parse(word.at, word.len, count) || *count < 1 ||
			    *count > COUNT_MAX) {
				resp_error(w, "ERR COUNT must be > 0");
				return false;
			}
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* Drops a pending entry that was deleted, and lists it for the reply. False: no memory. */
static bool
list_gone(struct claim *c, const struct stream_pending *p)
{
	if (!add_id(&c->gone, p->id))
		return false;
	if (forget_pending(c, p))
		return true;
	c->gone.count--;
	return false;
}

/* Returns the ID where the next call should begin; 0-0: it has reached the end. */
static struct stream_id
claim_from(struct claim *c, struct stream_id from, int64_t count)
{
	const struct stream_id none = {0, 0};
	struct stream_pending p;
	for (int64_t attempts = count * ATTEMPTS_FACTOR; attempts > 0 && count > 0 && !c->full;
	     attempts--) {
		if (!pending_find_from(c->s, &c->at.group, from, &p))
			return none;
		from = p.id;
		if (!stream_seek(c->s, p.id, &c->walk)) {
			c->full = !list_gone(c, &p);
			count--;
		} else if (is_idle(c, &p)) {
			c->full = !claim_pending(c, &p);
			count--;
		}
		if (!c->full && !stream_id_next(&from))
			return none;
	}
	return pending_find_from(c->s, &c->at.group, from, &p) ? p.id : none;
}

static void
reply_autoclaimed(const struct claim *c, struct stream_id next, struct resp_writer *w)
{
	resp_array(w, 3);
	reply_stream_id(next, w);
	reply_claimed(c, w);
	resp_array(w, c->gone.count);
	for (size_t i = 0; i < c->gone.count; i++)
		reply_stream_id(c->gone.at[i], w);
}

static void
cmd_xautoclaim(struct server *server, struct call *call, struct resp_writer *w)
{
	struct claim c = {0};
	struct stream_id from;
	int64_t count = COUNT_DEFAULT;
	if (!take_idle(call->argv[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM", &c, w) ||
	    !take_range_from(call->argv[5], &from, w) || !take_count(call, &c, &count, w) ||
	    !begin_claim(server, call, &c, w))
		return;
	c.delivered_ms = c.now_ms;
	struct feed_mark mark = feed_begin(server);
	server->feed.by_handler = true;
	see_owner(&c);
	struct stream_id next = claim_from(&c, from, count);
	end_feed(&c, mark);
	if (has_failed(&c))
		reply_out_of_memory(w);
	else
		reply_autoclaimed(&c, next, w);
	members_end(&c.m, w);
	end_claim(&c);
}

/* ---- the rows ---- */

/* Even with JUSTID a claim tells which entries are pending, for which XPENDING needs the right to
 * read. */
static bool
claim_shows_entries(const struct span *, uint32_t)
{
	return true;
}

/* clang-format off */
static const struct command rows[] = {
	{"xautoclaim", cmd_xautoclaim, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE),
	 FEED(HANDLER), EVENTS(HANDLER), .tips = "nondeterministic_output",
	 .shows_values = claim_shows_entries,
	 SYNTAX("key group consumer min-idle-time start [COUNT:count/integer] [JUSTID]"),
	 ABOUT("6.2.0", "stream", "@write @stream @fast",
	       "Transfers idle pending entries to a consumer")},
	{"xclaim", cmd_xclaim, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER), .tips = "nondeterministic_output", .shows_values = claim_shows_entries,
	 SYNTAX("key group consumer min-idle-time id... [IDLE:ms/integer] "
		"[TIME:milliseconds/unix-time] [RETRYCOUNT:count/integer] [FORCE] [JUSTID] "
		"[LASTID:lastid]"),
	 ABOUT("5.0.0", "stream", "@write @stream @fast",
	       "Transfers pending entries to a consumer")},
};
/* clang-format on */

const struct command_list stream_claim_commands = COMMAND_LIST(rows);
