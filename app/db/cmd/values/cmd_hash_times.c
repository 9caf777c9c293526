/* app/db/cmd/values/cmd_hash_times.c - hash fields that expire, as in Valkey 9: HEXPIRE and its
 * like, HSETEX, HGETEX, HGETDEL. */
#include <string.h>

#include "app/db/cmd/values/hash_fields.h"
#include "app/db/cmd/values/set_options.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/blob.h"

enum field_answer {
	ANSWER_NO_FIELD = -2,
	ANSWER_NO_TIME = -1,
	ANSWER_REFUSED,
	ANSWER_SET,
	ANSWER_DELETED
};

/*
 * An expiry in the past deletes the field. While unix_ms is 0 none is in the past, because a
 * replica waits for its primary's HDEL.
 */
static bool
is_past(const struct server *server, uint64_t at_ms)
{
	return server->unix_ms != 0 && at_ms <= server->wall_ms;
}

/* As take_expiry(), but a negative time is refused. */
static bool
take_field_expiry(struct server *server, const struct call *call, struct span word, unsigned form,
		  uint64_t *at_ms, struct resp_writer *w)
{
	int64_t value;
	if (!take_integer(word, &value, w))
		return false;
	if (value >= 0)
		return take_expiry(server, call, word, form, at_ms, w);
	resp_errorf(w, "ERR invalid expire time in '%s' command", call->command->name);
	return false;
}

/* Removes the field if it exists. Returns false if there is no memory. */
static bool
remove_field(struct members *m, struct span name)
{
	struct tree_cursor at;
	if (!collection_find(members_rules(m), m->c, name, &at))
		return true;
	if (!collection_remove(members_allocator(m), members_rules(m), m->c, &at))
		return false;
	m->changed++;
	return true;
}

/* Feeds an HDEL of those named fields that no longer exist. */
static void
feed_removed(struct members *m, struct field_names names)
{
	struct tree_cursor at;
	struct feed_words words = feed_words_begin(
		m->server, (struct span[]){SPAN("HDEL"), {m->key.at, m->key.len}}, 2);
	for (uint32_t i = 0; i < names.count; i++) {
		struct span name = name_at(names, i);
		if (!collection_find(members_rules(m), m->c, name, &at))
			feed_words_add(m->server, &words, name);
	}
	feed_words_end(m->server, &words);
}

/*
 * Reports fields that got an expiry, or were deleted because it lay in the past. Call it before
 * members_end(), which may delete the hash.
 */
static void
report_expiry(struct members *m, struct field_names names, uint64_t at_ms, unsigned before)
{
	bool past = is_past(m->server, at_ms);
	if (m->changed == 0)
		return;
	if (past)
		feed_removed(m, names);
	else
		hash_feed_time(m, names, at_ms);
	if (past)
		m->server->counters.expired_fields += m->changed;
	notify_done(m->server, (struct span){m->key.at, m->key.len},
		    before | (past ? DONE_HEXPIRED : DONE_HEXPIRE));
}

/* ---- HEXPIRE, HPERSIST, HTTL ---- */

/* full means that there was no memory for the field's expiry. */
static void
reply_answer(enum field_answer answer, bool full, struct resp_writer *w)
{
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, answer);
}

static enum field_answer
expire_one(struct members *m, struct span name, unsigned conditions, uint64_t at_ms, bool *full)
{
	struct tree_cursor at;
	if (m->c == NULL || !collection_find(members_rules(m), m->c, name, &at))
		return ANSWER_NO_FIELD;
	uint64_t old_ms = field_time(members_rules(m), m->c, name);
	if (!expire_conditions_are_met(conditions, old_ms == FIELD_FOREVER ? 0 : old_ms,
				       (int64_t)at_ms))
		return ANSWER_REFUSED;
	bool past = is_past(m->server, at_ms);
	*full = past ? !remove_field(m, name) : !hash_set_time(m, name, at_ms);
	m->changed += !past && !*full;
	return past ? ANSWER_DELETED : ANSWER_SET;
}

static void
expire_fields(struct server *server, struct call *call, unsigned form, struct resp_writer *w)
{
	struct field_names names = {.step = 1};
	struct members m;
	uint64_t at_ms;
	unsigned conditions = 0;
	bool full = false;
	uint32_t fields = find_fields(call, 3);
	uint32_t late = find_late_options(call, 3, fields, 1, OPTION_TTL_CONDITION);
	if ((fields < call->argc && !take_conditions(call, 3, fields, &conditions, w)) ||
	    !take_conditions(call, late, call->argc, &conditions, w) ||
	    !take_fields(call, fields + 1, late, ERROR_FIELDS, &names, w) ||
	    !take_field_expiry(server, call, call->argv[2], form, &at_ms, w) ||
	    !hash_begin(server, call, names, &m, w))
		return;
	server->feed.by_handler = true;
	resp_array(w, names.count);
	for (uint32_t i = 0; i < names.count; i++) {
		enum field_answer answer = ANSWER_REFUSED;
		if (!full)
			answer = expire_one(&m, name_at(names, i), conditions, at_ms, &full);
		reply_answer(answer, full, w);
	}
	report_expiry(&m, names, at_ms, 0);
	members_end(&m, w);
}

static void
cmd_hexpire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire_fields(server, call, EXPIRY_SECONDS, w);
}

static void
cmd_hpexpire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire_fields(server, call, 0, w);
}

static void
cmd_hexpireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire_fields(server, call, EXPIRY_SECONDS | EXPIRY_ABSOLUTE, w);
}

static void
cmd_hpexpireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire_fields(server, call, EXPIRY_ABSOLUTE, w);
}

static enum field_answer
persist_one(struct members *m, struct span name, bool *full)
{
	struct tree_cursor at;
	if (m->c == NULL || !collection_find(members_rules(m), m->c, name, &at))
		return ANSWER_NO_FIELD;
	if (field_time(members_rules(m), m->c, name) == FIELD_FOREVER)
		return ANSWER_NO_TIME;
	*full = !hash_set_time(m, name, FIELD_FOREVER);
	m->changed += !*full;
	return ANSWER_SET;
}

static void
cmd_hpersist(struct server *server, struct call *call, struct resp_writer *w)
{
	struct field_names names = {.step = 1};
	struct members m;
	if (!take_fields(call, 3, call->argc, ERROR_FIELDS, &names, w) ||
	    !hash_begin(server, call, names, &m, w))
		return;
	resp_array(w, names.count);
	for (uint32_t i = 0; i < names.count; i++) {
		bool full = false;
		enum field_answer answer = persist_one(&m, name_at(names, i), &full);
		reply_answer(answer, full, w);
	}
	if (m.changed > 0)
		hash_feed_persist(&m, names);
	members_end(&m, w);
}

static void
reply_times(struct server *server, struct call *call, unsigned form, struct resp_writer *w)
{
	struct field_names names = {.step = 1};
	struct collection *c;
	struct tree_cursor at;
	uint64_t since_ms = form & EXPIRY_ABSOLUTE ? 0 : server->wall_ms;
	if (!take_fields(call, 3, call->argc, ERROR_SYNTAX, &names, w) ||
	    !members_find(server, call, VALUE_HASH, &c, w))
		return;
	resp_array(w, names.count);
	for (uint32_t i = 0; i < names.count; i++) {
		if (c == NULL ||
		    !field_find(&server->rules, c, name_at(names, i), server->unix_ms, &at)) {
			resp_integer(w, ANSWER_NO_FIELD);
			continue;
		}
		uint64_t at_ms = field_time(&server->rules, c, name_at(names, i));
		uint64_t left_ms = at_ms > since_ms ? at_ms - since_ms : 0;
		if (at_ms == FIELD_FOREVER)
			resp_integer(w, ANSWER_NO_TIME);
		else
			resp_integer(w, (int64_t)(form & EXPIRY_SECONDS ? (left_ms + 500) / 1000
									: left_ms));
	}
}

static void
cmd_httl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_times(server, call, EXPIRY_SECONDS, w);
}

static void
cmd_hpttl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_times(server, call, 0, w);
}

static void
cmd_hexpiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_times(server, call, EXPIRY_SECONDS | EXPIRY_ABSOLUTE, w);
}

static void
cmd_hpexpiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_times(server, call, EXPIRY_ABSOLUTE, w);
}

/* ---- reading and writing at once ---- */

/* A field's value, which is replied only after the field has been changed or removed. */
struct kept_value {
	struct span text; /* at is NULL if there is no such field */
	struct blob *blob;
	uint8_t bytes[ITEM_INLINE_MAX];
};

static void
keep_value(struct members *m, struct span name, struct kept_value *v)
{
	struct tree_cursor at;
	v->text.at = NULL;
	v->blob = NULL;
	if (m->c == NULL || !collection_find(members_rules(m), m->c, name, &at))
		return;
	struct item item = tree_item(&at);
	v->text = (struct span){v->bytes, item.value.len};
	v->blob = item.value_blob;
	if (v->blob != NULL)
		blob_ref(v->blob);
	else if (item.value.len > 0)
		memcpy(v->bytes, item.value.at, item.value.len);
}

/* full means that there was no memory for the change, and then the value is not revealed. */
static void
reply_kept_value(struct members *m, struct kept_value *v, bool full, struct resp_writer *w)
{
	if (full)
		reply_out_of_memory(w);
	else if (v->text.at == NULL)
		resp_null(w);
	else
		reply_item_text(m->server, v->text, v->blob, w);
	if (v->blob != NULL)
		blob_release(members_allocator(m), v->blob);
}

/* Replicas get HDEL, which all versions know. */
static void
cmd_hgetdel(struct server *server, struct call *call, struct resp_writer *w)
{
	struct field_names names = {.step = 1};
	struct members m;
	if (!take_fields(call, 3, call->argc, ERROR_FIELDS, &names, w) ||
	    !hash_begin(server, call, names, &m, w))
		return;
	resp_array(w, names.count);
	for (uint32_t i = 0; i < names.count; i++) {
		struct kept_value value;
		keep_value(&m, name_at(names, i), &value);
		bool full = m.c != NULL && !remove_field(&m, name_at(names, i));
		reply_kept_value(&m, &value, full, w);
	}
	if (m.changed > 0)
		feed_removed(&m, names);
	members_end(&m, w);
}

/* Converts the option EX, PX, EXAT or PXAT; without one, *at_ms is FIELD_FOREVER. */
static bool
take_option_expiry(struct server *server, const struct call *call, const struct set_options *o,
		   uint64_t *at_ms, struct resp_writer *w)
{
	*at_ms = FIELD_FOREVER;
	return (o->flags & SET_EXPIRE) == 0 ||
	       take_field_expiry(server, call, o->time, set_expiry_form(o), at_ms, w);
}

/* Parses the arguments of HGETEX and HSETEX after the key. The caller sets names->step. */
static bool
take_options_and_fields(struct call *call, unsigned allowed, struct set_options *o,
			struct field_names *names, struct resp_writer *w)
{
	unsigned may_be_late =
		OPTION_EXPIRY |
		(allowed & SET_PERSIST ? OPTION_PERSIST : OPTION_KEEPTTL | OPTION_FIELD_CONDITION);
	uint32_t fields = find_fields(call, 2);
	uint32_t late = find_late_options(call, 2, fields, names->step, may_be_late);
	return (fields == call->argc || set_take_options(call, 2, fields, allowed, o, w)) &&
	       set_take_options(call, late, call->argc, allowed, o, w) &&
	       take_fields(call, fields + 1, late, ERROR_FIELDS, names, w);
}

/* HGETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST] FIELDS count field ... */
static void
cmd_hgetex(struct server *server, struct call *call, struct resp_writer *w)
{
	struct set_options o = {.flags = 0};
	struct field_names names = {.step = 1};
	struct members m;
	uint64_t at_ms;
	if (!take_options_and_fields(call, SET_PERSIST, &o, &names, w) ||
	    !hash_begin(server, call, names, &m, w) ||
	    !take_option_expiry(server, call, &o, &at_ms, w))
		return;
	resp_array(w, names.count);
	for (uint32_t i = 0; i < names.count; i++) {
		bool full = false;
		struct kept_value value;
		keep_value(&m, name_at(names, i), &value);
		if (o.flags & SET_PERSIST)
			persist_one(&m, name_at(names, i), &full);
		else if (o.flags & SET_EXPIRE)
			expire_one(&m, name_at(names, i), 0, at_ms, &full);
		reply_kept_value(&m, &value, full, w);
	}
	if (o.flags & SET_EXPIRE)
		report_expiry(&m, names, at_ms, 0);
	else if (m.changed > 0)
		hash_feed_persist(&m, names);
	members_end(&m, w);
}

/* Checks the conditions FNX and FXX. */
static bool
may_set_fields(const struct members *m, const struct set_options *o, struct field_names names)
{
	struct tree_cursor at;
	for (uint32_t i = 0; (o->flags & (SET_FNX | SET_FXX)) && i < names.count; i++) {
		struct span name = name_at(names, i);
		bool there = m->c != NULL && collection_find(members_rules(m), m->c, name, &at);
		if (there != ((o->flags & SET_FXX) != 0))
			return false;
	}
	return true;
}

/* Returns how many fields were set: fewer if there was no more memory. */
static uint32_t
set_fields(struct members *m, const struct set_options *o, struct field_names names, uint64_t at_ms)
{
	for (uint32_t i = 0; i < names.count; i++) {
		const struct span *pair = &names.at[(size_t)i * names.step];
		uint64_t then_ms = o->flags & SET_KEEPTTL
					   ? field_time(members_rules(m), m->c, pair[0])
					   : at_ms;
		if (hash_put(m, pair[0], pair[1], then_ms) == PUT_FULL)
			return i;
		m->changed++;
	}
	return names.count;
}

/* Deletes the fields, because their expiry is already in the past. */
static void
set_in_the_past(struct members *m, struct field_names names, uint64_t at_ms, struct resp_writer *w)
{
	uint32_t all = names.count;
	for (uint32_t i = 0; m->c != NULL && i < names.count; i++)
		if (!remove_field(m, name_at(names, i)))
			names.count = i;
	report_expiry(m, names, at_ms, DONE_HSET | DONE_HEXPIRE);
	m->server->counters.expired_fields += names.count - m->changed; /* the new ones */
	members_end(m, w);
	if (names.count < all)
		reply_out_of_memory(w);
	else
		resp_integer(w, 1);
}

static void
set_all(struct members *m, const struct set_options *o, struct field_names names, uint64_t at_ms,
	struct resp_writer *w)
{
	uint32_t all = names.count;
	if (!members_make(m, VALUE_HASH, w))
		return;
	names.count = set_fields(m, o, names, at_ms);
	if (!members_end(m, w))
		return;
	if (names.count > 0)
		hash_feed_set(m, names);
	if (names.count > 0 && at_ms != FIELD_FOREVER)
		notify_done(m->server, (struct span){m->key.at, m->key.len},
			    DONE_HSET | DONE_HEXPIRE);
	if (names.count < all)
		reply_out_of_memory(w);
	else
		resp_integer(w, 1);
}

/* "HSETEX key [NX | XX] [FNX | FXX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] FIELDS count field
 * value ...". */
static void
cmd_hsetex(struct server *server, struct call *call, struct resp_writer *w)
{
	const unsigned allowed = SET_NX | SET_XX | SET_FNX | SET_FXX | SET_KEEPTTL;
	struct set_options o = {.flags = 0};
	struct field_names names = {.step = 2};
	struct members m;
	uint64_t at_ms;
	if (!take_options_and_fields(call, allowed, &o, &names, w) ||
	    !hash_begin(server, call, names, &m, w))
		return;
	if ((o.flags & SET_NX && m.c != NULL) || (o.flags & SET_XX && m.c == NULL)) {
		resp_integer(w, 0);
		return;
	}
	if (!take_option_expiry(server, call, &o, &at_ms, w))
		return;
	if (!may_set_fields(&m, &o, names))
		resp_integer(w, 0);
	else if (is_past(server, at_ms))
		set_in_the_past(&m, names, at_ms, w);
	else
		set_all(&m, &o, names, at_ms, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"hexpire", cmd_hexpire, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER),
	 SYNTAX("key seconds/integer [NX|XX|GT|LT] FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@write @hash @fast", "Sets the TTL of hash fields in seconds")},
	{"hexpireat", cmd_hexpireat, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER),
	 SYNTAX("key seconds/unix-time [NX|XX|GT|LT] FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@write @hash @fast",
	       "Sets the expiry of hash fields as a Unix time in seconds")},
	{"hexpiretime", cmd_hexpiretime, -5, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@read @hash @fast",
	       "Returns the expiry of hash fields as a Unix time in seconds")},
	{"hgetdel", cmd_hgetdel, -5, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(NAMED, HASH, "hdel"),
	 SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("8.0.0", "hash", "@write @hash @fast", "Reads fields of a hash and deletes them")},
	{"hgetex", cmd_hgetex, -5, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS), FEED(HANDLER),
	 EVENT(NAMED, HASH, "hpersist"),
	 SYNTAX("key [EX:seconds/integer|PX:milliseconds/integer|EXAT:seconds/unix-time|"
		"PXAT:milliseconds/unix-time|PERSIST] FIELDS:(numfields/integer field...)"),
	 ABOUT("8.0.0", "hash", "@write @hash @fast", "Reads hash fields and changes their TTL")},
	{"hpersist", cmd_hpersist, -5, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENT(NAMED, HASH, "hpersist"), SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@write @hash @fast", "Removes the TTL of hash fields")},
	{"hpexpire", cmd_hpexpire, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(HANDLER),
	 EVENTS(HANDLER),
	 SYNTAX("key milliseconds/integer [NX|XX|GT|LT] FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@write @hash @fast",
	       "Sets the TTL of hash fields in milliseconds")},
	{"hpexpireat", cmd_hpexpireat, -6, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE),
	 FEED(HANDLER), EVENTS(HANDLER),
	 SYNTAX("key milliseconds/unix-time [NX|XX|GT|LT] FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@write @hash @fast",
	       "Sets the expiry of hash fields as a Unix time in milliseconds")},
	{"hpexpiretime", cmd_hpexpiretime, -5, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@read @hash @fast",
	       "Returns the expiry of hash fields as a Unix time in milliseconds")},
	{"hpttl", cmd_hpttl, -5, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@read @hash @fast",
	       "Returns the TTL of hash fields in milliseconds")},
	{"hsetex", cmd_hsetex, -6, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT),
	 FEED(HANDLER), EVENT(NAMED, HASH, "hset"),
	 SYNTAX("key [NX|XX] [FNX|FXX] [EX:seconds/integer|PX:milliseconds/integer|"
		"EXAT:seconds/unix-time|PXAT:milliseconds/unix-time|KEEPTTL] "
		"FIELDS:(numfields/integer (field value)...)"),
	 ABOUT("8.0.0", "hash", "@write @hash @fast", "Sets hash fields and their TTL")},
	{"httl", cmd_httl, -5, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key FIELDS:(numfields/integer field...)"),
	 ABOUT("7.4.0", "hash", "@read @hash @fast", "Returns the TTL of hash fields in seconds")},
};
/* clang-format on */

const struct command_list hash_times_commands = COMMAND_LIST(rows);
