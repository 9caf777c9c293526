/* app/db/cmd/values/cmd_stream_read.c - XREAD and XREADGROUP. All keys are checked before the first
 * entry is delivered; otherwise an error could hide entries that have become pending. A client that
 * waits runs the command again for the key that is ready (blocked_client.h). "$" then still means
 * the last ID of the moment when it began to wait. */
#include "app/db/cmd/values/stream_effects.h"
#include "app/db/cmd/values/stream_words.h"
#include "app/db/exec/table/command_list.h"

#include "proto/base/assert.h"

#define WAITED_COUNT 1000u /* for a client that has waited and gave no COUNT, as in Redis 7.0 */

struct reading {
	const struct server *server;
	struct span group, consumer; /* group.at is NULL for XREAD */
	bool no_ack, waits, claims;
	int64_t idle_ms; /* CLAIM takes the entries that have been pending for so long */
	uint64_t timeout_ms;
	uint64_t max; /* COUNT; 0: all entries */
	/* the keys begin at argv[first], their IDs at argv[first + streams] */
	uint32_t first, streams;
};

/* ---- the call's words ---- */

static bool
take_count(struct span word, struct reading *r, struct resp_writer *w)
{
	int64_t count;
	if (!take_integer(word, &count, w))
		return false;
	r->max = count > 0 ? (uint64_t)count : 0;
	return true;
}

/* Refuses an option that only XREADGROUP has. */
static bool
refuse_group_word(const char *word, struct resp_writer *w)
{
	resp_errorf(w,
		    "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.",
		    word);
	return false;
}

static bool
take_idle(struct span word, struct reading *r, struct resp_writer *w)
{
	r->claims = true;
	if (!number_parse(word.at, word.len, &r->idle_ms))
		resp_error(w, "ERR min-idle-time is not an integer or out of range");
	else if (r->idle_ms < 0)
		resp_error(w, "ERR min-idle-time must be a positive integer");
	else
		return true;
	return false;
}

/* Reads the option at argv[*i]; *i is then the index of its last word. */
static bool
take_option(struct call *call, uint32_t *i, bool in_group, struct reading *r, struct resp_writer *w)
{
	struct span word = call->argv[*i];
	uint32_t more = call->argc - *i - 1;
	if (more > 0 && span_is(word, "block")) {
		r->waits = true;
		return take_timeout_ms(call->argv[++*i], &r->timeout_ms, w);
	}
	if (more > 0 && span_is(word, "count"))
		return take_count(call->argv[++*i], r, w);
	if (more > 0 && span_is(word, "claim"))
		return in_group ? take_idle(call->argv[++*i], r, w) : refuse_group_word("CLAIM", w);
	if (more > 1 && span_is(word, "group")) {
		r->group = call->argv[++*i];
		r->consumer = call->argv[++*i];
		return in_group || refuse_group_word("GROUP", w);
	}
	if (span_is(word, "noack")) {
		r->no_ack = true;
		return in_group || refuse_group_word("NOACK", w);
	}
	resp_error(w, ERROR_SYNTAX);
	return false;
}

static bool
take_reading(struct call *call, bool in_group, struct reading *r, struct resp_writer *w)
{
	uint32_t i = 1;
	for (; i + 1 < call->argc && !span_is(call->argv[i], "streams"); i++)
		if (!take_option(call, &i, in_group, r, w))
			return false;
	if (i + 1 >= call->argc) {
		if (i >= call->argc || take_option(call, &i, in_group, r, w))
			resp_error(w, ERROR_SYNTAX);
		return false;
	}
	r->first = i + 1;
	r->streams = (call->argc - r->first) / 2;
	if ((call->argc - r->first) % 2 == 1) {
		resp_errorf(w,
			    "ERR Unbalanced '%s' list of streams: for each stream key an ID%s must "
			    "be specified.",
			    call->command->name, in_group ? " or '>'" : ", '+', or '$'");
		return false;
	}
	if (in_group && r->group.at == NULL) {
		resp_error(w, "ERR Missing GROUP option for XREADGROUP");
		return false;
	}
	return true;
}

/* The number of words that an option takes. */
static uint32_t
option_words(struct span option)
{
	if (span_is(option, "group"))
		return 3;
	return span_is(option, "block") || span_is(option, "count") || span_is(option, "claim") ? 2
												: 1;
}

bool
stream_keys(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	uint32_t i = 1;
	while (i < argc && !span_is(argv[i], "streams"))
		i += option_words(argv[i]);
	uint32_t words = i < argc ? argc - i - 1 : 0;
	if (words == 0 || words % 2 == 1)
		return false;
	*out = (struct call_keys){i + 1, words > 2 ? i + 2 : 0, i + words / 2, 1};
	return true;
}

/* ---- before anything is done ---- */

/* Whether the ID is ">", which asks for entries that were not delivered yet. Redis uses the
 * greatest ID for it. */
static bool
wants_new(struct span word)
{
	struct stream_id id;
	return span_equal(word, SPAN(">")) ||
	       (stream_id_parse(word, 0, &id) && stream_id_compare(id, STREAM_ID_MAX) == 0);
}

static bool
check_id(struct span word, bool in_group, struct resp_writer *w)
{
	struct stream_id id;
	if (span_equal(word, SPAN("$")) || span_equal(word, SPAN("+"))) {
		if (in_group)
			resp_errorf(w,
				    "ERR The %c ID is meaningless in the context of XREADGROUP: "
				    "you want to read the history of this consumer by specifying "
				    "a proper ID, or use the > ID to get new messages. The %c ID "
				    "would just return an empty result set.",
				    word.at[0], word.at[0]);
		return !in_group;
	}
	if (span_equal(word, SPAN(">"))) {
		if (!in_group)
			resp_error(w, "ERR The > ID can be specified only when calling XREADGROUP "
				      "using the GROUP <group> <consumer> option.");
		return in_group;
	}
	return take_stream_id(word, &id, w);
}

static struct stream_value *
stream_at(const struct entry *e)
{
	return e != NULL ? stream_of(entry_collection(e)) : NULL;
}

static bool
check_key(struct server *server, const struct call *call, const struct reading *r, uint32_t i,
	  struct resp_writer *w)
{
	struct span key = call->argv[r->first + i];
	const struct entry *e = use_key_named(server, key);
	struct stream_group g;
	if (blocked_client_ready(call) == NULL)
		count_lookup(server, e, key);
	if (!check_type(e, VALUE_STREAM, w))
		return false;
	if (r->group.at != NULL && (e == NULL || !group_find(stream_at(e), r->group, &g))) {
		resp_errorf(w, ERROR_GROUP_OR_KEY " in XREADGROUP with GROUP option", (int)key.len,
			    (const char *)key.at, (int)r->group.len, (const char *)r->group.at);
		return false;
	}
	return check_id(call->argv[r->first + r->streams + i], r->group.at != NULL, w);
}

/* Returns the ID just below the stream's last entry, or 0-0 if it has none. */
static struct stream_id
before_last_entry(const struct stream_value *s)
{
	struct stream_id id = {0, 0};
	if (s == NULL)
		return id;
	struct stream_walk last = stream_walk(s, id, STREAM_ID_MAX, true);
	if (stream_walk_next(&last)) {
		id = last.entry.id;
		stream_id_prev(&id);
	}
	return id;
}

/* Entries above this ID are wanted from a key. */
static struct stream_id
wanted_after(const struct call *call, const struct reading *r, uint32_t i,
	     const struct stream_value *s)
{
	struct span word = call->argv[r->first + r->streams + i];
	const struct blocked_client_place *ready = blocked_client_ready(call);
	struct stream_id id = {0, 0};
	struct stream_group g;
	if (r->group.at != NULL && wants_new(word)) {
		bool there = group_find(s, r->group, &g);
		return there ? g.last : STREAM_ID_MAX;
	}
	if (ready != NULL)
		return ready->after;
	if (span_equal(word, SPAN("$")))
		return s != NULL ? s->last : id;
	if (span_equal(word, SPAN("+")))
		return before_last_entry(s);
	stream_id_parse(word, 0, &id);
	return id;
}

/* The last entry decides, and is found without going through a node. */
static bool
has_above(const struct stream_value *s, struct stream_id after)
{
	if (s == NULL || !stream_id_next(&after))
		return false;
	struct stream_walk last = stream_walk(s, after, STREAM_ID_MAX, true);
	return stream_walk_next(&last);
}

static bool
is_history(const struct call *call, const struct reading *r, uint32_t i)
{
	return r->group.at != NULL && !wants_new(call->argv[r->first + r->streams + i]);
}

/* Finds up to max entries for CLAIM. out may be NULL. */
static uint64_t
find_claimable(const struct reading *r, struct stream_value *s, uint64_t max,
	       struct stream_pending *out)
{
	struct stream_group g;
	if (!r->claims || !group_find(s, r->group, &g))
		return 0;
	pending_prune(r->server->data, s, &g);
	/* A primary's clock may have been ahead of ours. */
	int64_t until_ms = r->idle_ms == 0 ? INT64_MAX : (int64_t)r->server->wall_ms - r->idle_ms;
	return pending_idle(s, &g, until_ms, max, out);
}

static bool
has_answer(struct server *server, const struct call *call, const struct reading *r, uint32_t i)
{
	struct stream_value *s = stream_at(find_key(server, call->argv[r->first + i]));
	return is_history(call, r, i) || has_above(s, wanted_after(call, r, i, s)) ||
	       find_claimable(r, s, 1, NULL) > 0;
}

/* ---- answering ---- */

struct group_reader {
	struct members m;
	struct stream_value *s;
	struct group_place at;
	struct stream_consumer consumer;
};

/* Opens the key's stream for a change and finds the group. */
static bool
open_group(struct server *server, const struct call *call, const struct reading *r, uint32_t i,
	   struct group_reader *g, struct resp_writer *w)
{
	*g = (struct group_reader){.at = {.key = call->argv[r->first + i], .name = r->group}};
	bool there = members_begin(server, g->at.key, VALUE_STREAM, &g->m, w) && g->m.c != NULL;
	g->s = stream_of(g->m.c);
	g->m.quiet = true;
	return there && group_find(g->s, r->group, &g->at.group);
}

/* False: no memory. */
static bool
see_reader(struct group_reader *g, struct span name)
{
	enum put_result seen = see_consumer(&g->m, &g->at, name, &g->consumer);
	if (seen == PUT_NEW)
		feed_new_consumer(g->m.server, &g->at, name);
	return seen != PUT_FULL;
}

/* Delivers new entries to the consumer. Returns how many, which are fewer if memory runs out. */
static uint64_t
give_out(struct group_reader *g, const struct reading *r, struct stream_walk at, uint64_t max)
{
	struct server *server = g->m.server;
	struct allocator *a = members_allocator(&g->m);
	uint64_t given = 0;
	for (; given < max && stream_walk_next(&at); given++) {
		struct stream_pending p = {at.entry.id, g->consumer.number,
					   (int64_t)server->wall_ms, 1};
		if (!r->no_ack && !pending_put(a, g->s, &g->at.group, &p))
			break;
		group_advance(g->s, &g->at.group, at.entry.id);
		if (!r->no_ack)
			feed_claim(server, &g->at, g->s, &p);
	}
	return given;
}

/* With CLAIM an entry also has its idle time and the number of its earlier deliveries. */
static void
reply_with_history(struct stream_walk *at, int64_t idle_ms, uint64_t deliveries,
		   struct resp_writer *w)
{
	resp_array(w, 4);
	reply_id_and_fields(at, w);
	resp_integer(w, idle_ms > 0 ? idle_ms : 0);
	resp_integer(w, (int64_t)deliveries);
}

/* Gives idle entries to the consumer. Returns how many, which are fewer if memory runs out. */
static uint64_t
claim_all(struct group_reader *g, const struct stream_pending *idle, uint64_t count)
{
	for (uint64_t i = 0; i < count; i++) {
		struct stream_pending p = {idle[i].id, g->consumer.number,
					   (int64_t)g->m.server->wall_ms,
					   idle[i].deliveries + (idle[i].deliveries < INT64_MAX)};
		if (!pending_put(members_allocator(&g->m), g->s, &g->at.group, &p))
			return i;
		feed_claim(g->m.server, &g->at, g->s, &p);
	}
	return count;
}

/* Delivers new entries, after those that CLAIM has taken. */
static void
reply_delivered(struct group_reader *g, const struct reading *r, const struct stream_pending *idle,
		uint64_t claimed, struct resp_writer *w)
{
	struct stream_id from = g->at.group.last;
	bool has_more = stream_id_next(&from);
	struct stream_walk fresh = stream_walk(g->s, from, STREAM_ID_MAX, false);
	uint64_t given =
		has_more ? give_out(g, r, fresh, r->max > 0 ? r->max - claimed : UINT64_MAX) : 0;
	bool stored = group_store(members_allocator(&g->m), g->s, g->at.name, &g->at.group);
	ASSERT(stored); /* see_consumers() */
	if (claimed > 0 || (given > 0 && !r->no_ack))
		activate_consumer(&g->m, &g->at, r->consumer, &g->consumer);
	if (given > 0)
		feed_group_position(g->m.server, &g->at);
	resp_array(w, claimed + given);
	for (const struct stream_pending *p = idle; claimed-- > 0; p++) {
		struct stream_walk at = stream_walk(g->s, p->id, p->id, false);
		if (stream_walk_next(&at))
			reply_with_history(&at, (int64_t)r->server->wall_ms - p->delivered_ms,
					   p->deliveries, w);
	}
	while (given-- > 0 && stream_walk_next(&fresh))
		if (r->claims)
			reply_with_history(&fresh, 0, 0, w);
		else
			reply_stream_entry(&fresh, w);
}

/* Without memory for their list, no entries are claimed. */
static void
reply_new(struct group_reader *g, const struct reading *r, struct resp_writer *w)
{
	struct allocator *a = g->m.server->allocator;
	uint64_t count = find_claimable(r, g->s, r->max > 0 ? r->max : UINT64_MAX, NULL);
	struct stream_pending *idle = count > 0 ? a->alloc(a, count * sizeof(*idle)) : NULL;
	if (idle == NULL) {
		reply_delivered(g, r, NULL, 0, w);
		return;
	}
	find_claimable(r, g->s, count, idle);
	reply_delivered(g, r, idle, claim_all(g, idle, count), w);
	a->release(a, idle, count * sizeof(*idle));
}

/* Counts one more delivery. As in Redis, replicas are not told. */
static void
reply_pending_entry(struct group_reader *g, struct stream_id id, struct resp_writer *w)
{
	struct stream_walk at = stream_walk(g->s, id, id, false);
	struct stream_pending p;
	if (!stream_walk_next(&at)) {
		resp_array(w, 2);
		reply_stream_id(id, w);
		resp_null_array(w);
		return;
	}
	if (pending_find(g->s, &g->at.group, id, &p)) {
		p.delivered_ms = (int64_t)g->m.server->wall_ms;
		p.deliveries += p.deliveries < INT64_MAX;
		/* Without memory the delivery is not counted; the reply is the same. */
		(void)!pending_put(members_allocator(&g->m), g->s, &g->at.group, &p);
	}
	reply_stream_entry(&at, w);
}

static void
reply_history(struct group_reader *g, const struct reading *r, struct stream_id after,
	      struct resp_writer *w)
{
	struct item item;
	struct stream_range own = {.left = 0};
	if (stream_id_next(&after))
		own = consumer_pending_from(g->s, g->consumer.number, after);
	if (r->max > 0 && own.left > r->max)
		own.left = r->max;
	resp_array(w, own.left);
	while (stream_range_next(&own, &item))
		reply_pending_entry(g, owned_of(&item), w);
}

static void
reply_to_group(struct server *server, struct call *call, const struct reading *r, uint32_t i,
	       struct resp_writer *w)
{
	struct group_reader g;
	/* The consumer is missing only if a key is named twice. */
	if (!open_group(server, call, r, i, &g, w) ||
	    (!consumer_find(g.s, &g.at.group, r->consumer, &g.consumer) &&
	     !see_reader(&g, r->consumer))) {
		w->failed = true; /* a reply that has begun cannot become an error */
		return;
	}
	g.m.changed = 1;
	if (is_history(call, r, i))
		reply_history(&g, r, wanted_after(call, r, i, g.s), w);
	else
		reply_new(&g, r, w);
	members_end(&g.m, w);
}

static void
reply_key(struct server *server, struct call *call, const struct reading *r, uint32_t i,
	  struct resp_writer *w)
{
	struct span key = call->argv[r->first + i];
	if (w->protocol < 3)
		resp_array(w, 2);
	resp_bulk(w, key);
	if (r->group.at != NULL) {
		reply_to_group(server, call, r, i, w);
		return;
	}
	const struct stream_value *s = stream_at(find_key(server, key));
	struct stream_id from = wanted_after(call, r, i, s);
	stream_id_next(&from);
	reply_stream_range(s, from, STREAM_ID_MAX, r->max > 0 ? r->max : UINT64_MAX, false, w);
}

/* ---- waiting ---- */

static bool
has_entries(const struct server *, const struct blocked_client_place *place, const struct entry *e)
{
	return has_above(stream_at(e), place->after);
}

/* Also true if the group was destroyed, because the client must get an error then. */
static bool
has_undelivered(const struct server *server, const struct blocked_client_place *place,
		const struct entry *e)
{
	struct resp_writer nowhere = {.sink = &call_nowhere};
	struct reading r = {.server = server};
	struct stream_group g;
	take_reading(place->blocked_client->call, true, &r, &nowhere);
	return !group_find(stream_at(e), r.group, &g) || has_above(stream_at(e), g.last) ||
	       find_claimable(&r, stream_at(e), 1, NULL) > 0;
}

static void
wait_for_entries(struct server *server, struct call *call, const struct reading *r,
		 struct resp_writer *w)
{
	const struct blocked_client_keys keys = {
		.first = r->first,
		.count = r->streams,
		.type = VALUE_STREAM,
		.timeout_ms = r->timeout_ms,
		.can_serve = r->group.at != NULL ? has_undelivered : has_entries,
		.needs_keys = r->group.at != NULL,
		.polls = r->claims,
	};
	if (!blocked_client_wait(server, call, &keys, w)) {
		resp_null_array(w);
		return;
	}
	struct blocked_client *t = call->blocked_client;
	for (uint32_t i = 0; i < t->place_count; i++) {
		uint32_t at = t->places[i].argument - r->first;
		const struct stream_value *s =
			stream_at(find_key(server, call->argv[r->first + at]));
		t->places[i].after = wanted_after(call, r, at, s);
	}
}

/* ---- the commands ---- */

/* No error can follow once the reply has begun. So the consumer is created in each group before,
 * and the group is stored as it is, which copies it if a snapshot refers to it. */
static bool
see_consumers(struct server *server, const struct call *call, const struct reading *r,
	      uint32_t first, uint32_t end, struct resp_writer *w)
{
	for (uint32_t i = first; i < end && r->group.at != NULL; i++) {
		struct group_reader g;
		if (!open_group(server, call, r, i, &g, w))
			continue;
		if ((r->claims && !pending_index(members_allocator(&g.m), g.s)) ||
		    !see_reader(&g, r->consumer) ||
		    !group_store(members_allocator(&g.m), g.s, g.at.name, &g.at.group)) {
			reply_out_of_memory(w);
			return false;
		}
	}
	return true;
}

static void
read_streams(struct server *server, struct call *call, bool in_group, struct resp_writer *w)
{
	struct reading r = {.server = server};
	uint32_t answers = 0;
	if (!take_reading(call, in_group, &r, w))
		return;
	const struct blocked_client_place *ready = blocked_client_ready(call);
	uint32_t first = ready != NULL ? ready->argument - r.first : 0;
	uint32_t end = ready != NULL ? first + 1 : r.streams;
	if (ready != NULL && r.max == 0)
		r.max = WAITED_COUNT;
	for (uint32_t i = first; i < end; i++)
		if (!check_key(server, call, &r, i, w))
			return;
	if (!see_consumers(server, call, &r, first, end, w))
		return;
	for (uint32_t i = first; i < end; i++) {
		answers += has_answer(server, call, &r, i);
		if (ready == NULL) /* Redis looks at each key twice */
			count_lookup(server, find_key(server, call->argv[r.first + i]),
				     call->argv[r.first + i]);
	}
	if (answers == 0) {
		if (r.waits)
			wait_for_entries(server, call, &r, w);
		else
			resp_null_array(w);
		return;
	}
	if (w->protocol < 3)
		resp_array(w, answers);
	else
		resp_map(w, answers);
	/* If a key is named twice, its first reply may take all entries; the second one is empty
	 * then. */
	for (uint32_t i = first; i < end && answers > 0; i++)
		if (end - i == answers || has_answer(server, call, &r, i)) {
			reply_key(server, call, &r, i, w);
			answers--;
		}
}

static void
cmd_xread(struct server *server, struct call *call, struct resp_writer *w)
{
	read_streams(server, call, false, w);
}

static void
cmd_xreadgroup(struct server *server, struct call *call, struct resp_writer *w)
{
	struct feed_mark mark = feed_begin(server);
	server->feed.by_handler = true; /* replicas never get XREADGROUP itself */
	read_streams(server, call, true, w);
	feed_end(server, mark);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"xread", cmd_xread, -4, READONLY | BLOCKING, SCOPE_SLOT, STREAM_KEYS(1),
	 SYNTAX("[COUNT:count/integer] [BLOCK:milliseconds/integer] STREAMS:(key... id...)"),
	 ABOUT("5.0.0", "stream", "@read @stream @slow @blocking",
	       "Lists entries of streams above an ID, or waits for some")},
	{"xreadgroup", cmd_xreadgroup, -7, WRITE | BLOCKING, SCOPE_SLOT, STREAM_KEYS(4),
	 FEED(HANDLER), EVENTS(HANDLER),
	 SYNTAX("GROUP:(group consumer) [COUNT:count/integer] [BLOCK:milliseconds/integer] "
		"[CLAIM:min-idle-time/integer] [NOACK] STREAMS:(key... id...)"),
	 ABOUT("5.0.0", "stream", "@write @stream @slow @blocking",
	       "Reads new stream entries for a consumer, or waits for some")},
};
/* clang-format on */

const struct command_list stream_read_commands = COMMAND_LIST(rows);
