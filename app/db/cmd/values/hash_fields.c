/* app/db/cmd/values/hash_fields.c - hides expired fields from readers, deletes them, and feeds HDEL
 * to replicas. */
#include "app/db/cmd/values/hash_fields.h"

#include "app/db/cmd/values/rdb_value.h"
#include "proto/base/number.h"

#define EXPIRED_PER_STEP 64u  /* fields, between two checks of the tick's time budget */
#define RETRY_MS         100u /* after memory ran out */
#define LATE_TIME_MAX    ((INT64_C(1) << 46) - 1) /* Redis refuses a greater one in any unit */

/* ---- reading ---- */

bool
hash_see(struct server *server, struct call *call, enum value_type type, uint64_t fields,
	 struct hash_view *v, struct resp_writer *w)
{
	v->owner = NULL;
	if (!members_find(server, call, type, &v->c, w))
		return false;
	v->over = hash_has_times(v->c) ? field_times_over(v->c, server->unix_ms) : 0;
	if (v->over == 0 ||
	    field_times_are_skipped(v->c, v->over,
				    fields == HASH_SEE_ALL ? hash_view_count(v) : fields))
		return true;
	turn_spend(server, v->over);
	v->over = 0;
	v->owner = server->data;
	v->c = field_times_live(v->owner, &server->rules, v->c, server->unix_ms);
	if (v->c == NULL)
		reply_out_of_memory(w);
	return v->c != NULL;
}

uint64_t
hash_view_count(const struct hash_view *v)
{
	return v->c != NULL ? collection_count(v->c) - v->over : 0;
}

uint64_t
hash_view_rank(const struct hash_view *v, uint64_t nth)
{
	return v->over == 0 ? nth : field_live_rank(v->c, v->over, nth);
}

void
hash_see_end(struct hash_view *v)
{
	if (v->owner != NULL)
		collection_destroy(v->owner, v->c);
}

/* ---- expiring ---- */

static void
count_expired(struct server *server, uint64_t fields)
{
	server->counters.expired_fields += fields;
}

/* Deletes the field if it has expired. Returns false if there is no memory. */
static bool
expire_field(struct members *m, struct span name)
{
	struct tree_cursor at;
	bool there = collection_find(members_rules(m), m->c, name, &at);
	if (!there || field_time(members_rules(m), m->c, name) > m->server->unix_ms)
		return true;
	if (!collection_remove(members_allocator(m), members_rules(m), m->c, &at))
		return false;
	feed_command(m->server, (struct span[]){SPAN("HDEL"), {m->key.at, m->key.len}, name}, 3);
	count_expired(m->server, 1);
	return true;
}

/* The key is deleted with its last field, and the command then finds no key. */
static void
end_expiring(struct members *m)
{
	struct span key = {m->key.at, m->key.len};
	bool gone = collection_count(m->c) == 0;
	if (gone) {
		keyspace_delete(m->server->keys, &m->key, 0);
		m->server->ended_hashes++;
		m->entry = NULL;
		m->c = NULL;
	} else {
		keyspace_edited(m->server->keys, &m->key, 0);
		keyspace_note_fields(m->server->keys, &m->key, m->entry, field_times_first(m->c));
	}
	notify_fields_expired(m->server, NOTIFY_HASH, key, gone);
}

bool
hash_begin(struct server *server, const struct call *call, struct field_names names,
	   struct members *m, struct resp_writer *w)
{
	bool full = false;
	if (!members_begin(server, call->argv[1], VALUE_HASH, m, w))
		return false;
	if (!hash_has_times(m->c) || field_times_over(m->c, server->unix_ms) == 0)
		return true;
	uint64_t before = collection_count(m->c);
	for (uint32_t i = 0; i < names.count && !full; i++)
		full = !expire_field(m, name_at(names, i));
	if (collection_count(m->c) < before)
		end_expiring(m);
	if (full)
		reply_out_of_memory(w);
	return !full;
}

uint64_t
hash_fields_due(void *owner, const struct key *key, struct entry *entry, uint64_t now_ms)
{
	struct server *server = owner;
	struct collection *c = entry_collection(entry);
	struct span name = {key->at, key->len}, field;
	struct tree_cursor at;
	uint64_t removed = 0;
	bool full = false;
	if (field_times_first(c) > now_ms)
		return field_times_first(c);
	if (server->expiring)
		pubsub_catch_up(server);
	keyspace_edit(server->keys, key);
	struct feed_words words = feed_words_begin(server, (struct span[]){SPAN("HDEL"), name}, 2);
	while (!full && removed < EXPIRED_PER_STEP &&
	       field_times_next_over(c, now_ms, &at, &field)) {
		feed_words_add(server, &words, field);
		full = !collection_remove(server->data, &server->rules, c, &at);
		removed += !full;
	}
	feed_words_end(server, &words);
	keyspace_edited(server->keys, key, removed);
	count_expired(server, removed);
	turn_spend(server, removed);
	notify_fields_expired(server, NOTIFY_EXPIRED, name, collection_count(c) == 0);
	if (collection_count(c) == 0)
		return FIELDS_GONE;
	return full ? now_ms + RETRY_MS : field_times_first(c);
}

/* ---- writing ---- */

/* Updates the entry, since the hash may have moved. */
static void
settle(struct members *m)
{
	if (m->entry != NULL && m->c != &m->view.c)
		entry_set_collection(m->entry, m->c);
}

enum put_result
hash_put(struct members *m, struct span name, struct span value, uint64_t at_ms)
{
	if (at_ms != FIELD_FOREVER && !members_detach(m))
		return PUT_FULL;
	enum put_result result =
		field_put(members_allocator(m), members_rules(m), &m->c, name, value, at_ms);
	settle(m);
	return result;
}

bool
hash_set_time(struct members *m, struct span name, uint64_t at_ms)
{
	if (at_ms != FIELD_FOREVER && !members_detach(m))
		return false;
	bool set = field_set_time(members_allocator(m), members_rules(m), &m->c, name, at_ms);
	settle(m);
	return set;
}

/* Feeds "HPEXPIREAT key time FIELDS count field ...", or HPERSIST for FIELD_FOREVER. That takes
 * several commands if the feed limits their length. */
struct times_feed {
	struct server *server;
	struct span key;
	uint64_t at_ms;
	uint64_t left;    /* fields that are still to be added */
	uint64_t missing; /* those of them that belong to the open command */
	struct feed_words words;
};

static void
begin_times(struct times_feed *t)
{
	char time[NUMBER_SIZE_MAX], count[NUMBER_SIZE_MAX];
	bool persists = t->at_ms == FIELD_FOREVER;
	t->words = feed_words_begin(
		t->server,
		(struct span[]){persists ? SPAN("HPERSIST") : SPAN("HPEXPIREAT"), t->key}, 2);
	if (!persists)
		feed_words_add(
			t->server, &t->words,
			(struct span){(uint8_t *)time, number_format_unsigned(t->at_ms, time)});
	feed_words_add(t->server, &t->words, SPAN("FIELDS"));
	uint64_t room = feed_words_max(t->server, NEWER_FIELD_TIMES) - t->words.count - 1;
	t->missing = t->left < room ? t->left : room;
	feed_words_add(t->server, &t->words,
		       (struct span){(uint8_t *)count, number_format_unsigned(t->missing, count)});
}

static void
add_timed_field(struct times_feed *t, struct span name)
{
	if (t->missing == 0)
		begin_times(t);
	feed_words_add(t->server, &t->words, name);
	t->left--;
	if (--t->missing == 0)
		feed_words_end_newer(t->server, &t->words, NEWER_FIELD_TIMES, t->key);
}

/* Feeds the expiry of those fields in names[from ... end - 1] that expire at at_ms. */
static void
feed_time(struct members *m, struct field_names names, uint32_t from, uint32_t end, uint64_t at_ms)
{
	struct times_feed t = {m->server, {m->key.at, m->key.len}, at_ms};
	for (uint32_t i = from; i < end; i++)
		t.left += field_time(members_rules(m), m->c, name_at(names, i)) == at_ms;
	for (uint32_t i = from; i < end; i++)
		if (field_time(members_rules(m), m->c, name_at(names, i)) == at_ms)
			add_timed_field(&t, name_at(names, i));
}

void
hash_feed_time(struct members *m, struct field_names names, uint64_t at_ms)
{
	m->server->feed.by_handler = true;
	if (m->server->feed.on)
		feed_time(m, names, 0, names.count, at_ms);
}

/* Consecutive fields with the same expiry share a command. */
static void
feed_times(struct members *m, struct field_names names)
{
	uint32_t end;
	for (uint32_t i = 0; i < names.count; i = end) {
		uint64_t at_ms = field_time(members_rules(m), m->c, name_at(names, i));
		for (end = i + 1; end < names.count; end++)
			if (field_time(members_rules(m), m->c, name_at(names, end)) != at_ms)
				break;
		if (at_ms != FIELD_FOREVER)
			feed_time(m, names, i, end, at_ms);
	}
}

void
hash_feed_all_times(struct server *server, const struct entry *e)
{
	const struct collection *c = e != NULL ? entry_collection(e) : NULL;
	struct tree_cursor at, first;
	bool by_handler = server->feed.by_handler; /* this is not the running command's effect */
	if (!server->feed.on || !hash_has_times(c))
		return;
	field_times_begin(c, &at);
	while (field_times_at(&at) != FIELD_FOREVER) {
		struct times_feed t = {server, entry_key(e), field_times_at(&at)};
		for (first = at; field_times_at(&at) == t.at_ms; tree_next(&at))
			t.left++;
		for (; t.left > 0; tree_next(&first))
			add_timed_field(&t, field_times_name(c, &first));
	}
	server->feed.by_handler = by_handler;
}

void
hash_feed_set(struct members *m, struct field_names pairs)
{
	bool has_times = m->server->feed.on && hash_has_times(m->c);
	struct feed_mark mark = has_times ? feed_begin(m->server) : FEED_NO_MARK;
	feed_joined(m->server, (struct span[]){SPAN("HSET"), {m->key.at, m->key.len}}, 2, pairs.at,
		    pairs.count * pairs.step);
	if (has_times)
		feed_times(m, pairs);
	feed_end(m->server, mark);
}

void
hash_feed_persist(struct members *m, struct field_names names)
{
	struct times_feed t = {m->server, {m->key.at, m->key.len}, FIELD_FOREVER, names.count};
	for (uint32_t i = 0; i < names.count && m->server->feed.on; i++)
		add_timed_field(&t, name_at(names, i));
}

/* ---- words ---- */

uint32_t
find_fields(const struct call *call, uint32_t from)
{
	uint32_t i = from;
	while (i + 1 < call->argc && !span_is(call->argv[i], "fields"))
		i++;
	return i + 1 < call->argc ? i : call->argc;
}

/* Returns the word's enum field_option, or 0. */
static unsigned
option_of(struct span word)
{
	if (span_is(word, "nx") || span_is(word, "xx") || span_is(word, "gt") ||
	    span_is(word, "lt"))
		return OPTION_TTL_CONDITION;
	if (span_is(word, "fnx") || span_is(word, "fxx"))
		return OPTION_FIELD_CONDITION;
	if (span_is(word, "ex") || span_is(word, "px") || span_is(word, "exat") ||
	    span_is(word, "pxat"))
		return OPTION_EXPIRY;
	return span_is(word, "keepttl")   ? OPTION_KEEPTTL
	       : span_is(word, "persist") ? OPTION_PERSIST
					  : 0;
}

static bool
is_time(struct span word)
{
	int64_t time;
	return number_parse(word.at, word.len, &time) && time >= 0 && time <= LATE_TIME_MAX;
}

/* Checks the options in argv[i ... end - 1], and removes what they exclude from *allowed. */
static bool
are_options(const struct call *call, uint32_t i, uint32_t end, unsigned *allowed)
{
	const unsigned about_ttl = OPTION_EXPIRY | OPTION_KEEPTTL | OPTION_PERSIST;
	while (i < end) {
		unsigned option = option_of(call->argv[i]);
		if ((*allowed & option) == 0)
			return false;
		*allowed &= ~(option & about_ttl ? about_ttl : option);
		i++;
		if (option == OPTION_EXPIRY && (i == end || !is_time(call->argv[i++])))
			return false;
	}
	return true;
}

uint32_t
find_late_options(const struct call *call, uint32_t from, uint32_t fields, uint32_t step,
		  unsigned allowed)
{
	int64_t count;
	if (fields + 1 >= call->argc ||
	    !number_parse(call->argv[fields + 1].at, call->argv[fields + 1].len, &count) ||
	    count <= 0 || count >= call->argc)
		return call->argc;
	uint64_t end = fields + 2 + (uint64_t)count * step;
	bool valid = end < call->argc && (from == 2 || is_time(call->argv[2])) &&
		     are_options(call, from, fields, &allowed) &&
		     are_options(call, (uint32_t)end, call->argc, &allowed);
	return valid ? (uint32_t)end : call->argc;
}

bool
take_fields(const struct call *call, uint32_t at, uint32_t end, const char *mismatch,
	    struct field_names *names, struct resp_writer *w)
{
	uint32_t step = names->step;
	int64_t count = 0;
	if (at < end && !take_integer(call->argv[at], &count, w))
		return false;
	uint32_t words = at < end ? end - at - 1 : 0;
	if (count <= 0 || words % step != 0 || count != words / step) {
		resp_error(w, mismatch);
		return false;
	}
	*names = (struct field_names){call->argv + at + 1, (uint32_t)count, step};
	return true;
}
