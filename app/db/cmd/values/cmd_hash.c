/* app/db/cmd/values/cmd_hash.c - hashes. */
#include <math.h>
#include <stdckdint.h>

#include "app/db/cmd/values/hash_fields.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/lookahead.h"
#include "proto/base/number.h"

/* ---- reading ---- */

/* Returns whether the field exists. For a key of another type it replies and sets *failed. */
static bool
find_field(struct server *server, struct call *call, struct tree_cursor *at, bool *failed,
	   struct resp_writer *w)
{
	struct collection *c;
	*failed = !members_find(server, call, VALUE_HASH, &c, w);
	return !*failed && c != NULL &&
	       field_find(&server->rules, c, call->argv[2], server->unix_ms, at);
}

static void
cmd_hget(struct server *server, struct call *call, struct resp_writer *w)
{
	struct tree_cursor at;
	bool failed;
	if (find_field(server, call, &at, &failed, w)) {
		struct item item = tree_item(&at);
		reply_item_text(server, item.value, item.value_blob, w);
	} else if (!failed) {
		resp_null(w);
	}
}

static void
cmd_hexists(struct server *server, struct call *call, struct resp_writer *w)
{
	struct tree_cursor at;
	bool failed, found = find_field(server, call, &at, &failed, w);
	if (!failed)
		resp_integer(w, found);
}

static void
cmd_hstrlen(struct server *server, struct call *call, struct resp_writer *w)
{
	struct tree_cursor at;
	bool failed, found = find_field(server, call, &at, &failed, w);
	if (!failed)
		resp_integer(w, found ? (int64_t)tree_item(&at).value.len : 0);
}

static void
cmd_hlen(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	if (members_find(server, call, VALUE_HASH, &c, w))
		resp_integer(w, c != NULL ? (int64_t)collection_count(c) : 0);
}

static void
cmd_hmget(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	if (!members_find(server, call, VALUE_HASH, &c, w))
		return;
	resp_array(w, call->argc - 2);
	struct lookahead ahead;
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, false);
	for (uint32_t i = 2; i < call->argc; i++) {
		struct tree_cursor at;
		if (c == NULL ||
		    !collection_find_hinted(&server->rules, c, call->argv[i],
					    lookahead_hint(&ahead, &server->rules, c, i - 2),
					    &at) ||
		    !field_is_live(c, &at, server->unix_ms)) {
			resp_null(w);
			continue;
		}
		struct item item = tree_item(&at);
		reply_item_text(server, item.value, item.value_blob, w);
	}
}

static void
reply_all(struct server *server, struct call *call, bool fields, bool values, struct resp_writer *w)
{
	struct hash_view v;
	struct tree_cursor at;
	if (!hash_see(server, call, VALUE_HASH, HASH_SEE_ALL, &v, w))
		return;
	uint64_t count = hash_view_count(&v), in_a_row = v.over == 0 ? count : 1;
	if (fields && values)
		resp_map(w, count);
	else
		resp_array(w, count);
	for (uint64_t i = 0; i < count; i += in_a_row) {
		tree_seek(&v.c->items, hash_view_rank(&v, i), &at);
		reply_items(server, &at, in_a_row, fields, values, w);
	}
	hash_see_end(&v);
}

static void
cmd_hgetall(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_all(server, call, true, true, w);
}

static void
cmd_hkeys(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_all(server, call, true, false, w);
}

static void
cmd_hvals(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_all(server, call, false, true, w);
}

static void
cmd_hscan(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_members_scan(server, call, VALUE_HASH, w);
}

static void
cmd_hrandfield(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_random_members(server, call, VALUE_HASH, "withvalues", w);
}

/* ---- writing ---- */

/* As put_fields(), for a new key. */
static int64_t
create_hash(const struct call *call, struct members *m, struct resp_writer *w)
{
	struct builder b;
	m->changed = (call->argc - 2) / 2;
	bool full = !members_builder(&b, m->server, members_allocator(m), VALUE_HASH, m->changed);
	full = full || builder_add_all(&b, call->argv + 2, call->argc - 2) == PUT_FULL;
	m->c = members_built(&b, full, w);
	if (m->c == NULL)
		return -1;
	int64_t added = (int64_t)collection_count(m->c);
	return members_end(m, w) ? added : -1;
}

/* Stores the pairs from argv[2] on, and returns how many fields are new. On error it replies and
 * returns -1. */
static int64_t
put_fields(struct call *call, struct members *m, struct resp_writer *w)
{
	int64_t added = 0;
	bool full = false;
	if (members_are_built(m, (call->argc - 2) / 2))
		return create_hash(call, m, w);
	if (!members_make(m, VALUE_HASH, w))
		return -1;
	struct lookahead ahead;
	lookahead_begin(&ahead, call->argv + 2, 2, call->argc / 2 - 1, true);
	for (uint32_t i = 2; i < call->argc && !full; i += 2) {
		lookahead_hint(&ahead, members_rules(m), m->c, i / 2 - 1);
		enum put_result result =
			hash_put(m, call->argv[i], call->argv[i + 1], FIELD_FOREVER);
		full = result == PUT_FULL;
		added += result == PUT_NEW;
		m->changed += !full;
	}
	if (!members_end(m, w))
		return -1;
	if (full)
		reply_out_of_memory(w);
	return full ? -1 : added;
}

/* Returns the fields of the pairs from argv[2] on. */
static struct field_names
pairs_of(const struct call *call)
{
	return (struct field_names){call->argv + 2, (call->argc - 2) / 2, 2};
}

/* This is common to HSET and HMSET. */
static int64_t
set_fields(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	if (!hash_begin(server, call, pairs_of(call), &m, w))
		return -1;
	return put_fields(call, &m, w);
}

static void
cmd_hset(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc % 2 != 0) {
		reply_wrong_arity(w, call->command->name);
		return;
	}
	int64_t added = set_fields(server, call, w);
	if (added >= 0)
		resp_integer(w, added);
}

static void
cmd_hmset(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc % 2 != 0)
		reply_wrong_arity(w, call->command->name);
	else if (set_fields(server, call, w) >= 0)
		resp_simple(w, "OK");
}

static void
cmd_hsetnx(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct tree_cursor at;
	if (!hash_begin(server, call, pairs_of(call), &m, w))
		return;
	if (m.c != NULL && collection_find(members_rules(&m), m.c, call->argv[2], &at)) {
		resp_integer(w, 0);
		return;
	}
	int64_t added = put_fields(call, &m, w);
	if (added >= 0)
		resp_integer(w, added);
}

static void
cmd_hdel(struct server *server, struct call *call, struct resp_writer *w)
{
	remove_members(server, call, VALUE_HASH, w);
}

/* ---- numbers ---- */

/* The text of a field's value, which may lie in the cursor. */
struct old_value {
	struct span text;
	struct tree_cursor at;
};

/* Sets *old to the field's value, or "0". On error it replies and returns false. */
static bool
begin_number(struct server *server, struct call *call, struct members *m, struct old_value *old,
	     struct resp_writer *w)
{
	old->text = SPAN("0");
	if (!hash_begin(server, call, pairs_of(call), m, w))
		return false;
	if (m->c != NULL && collection_find(members_rules(m), m->c, call->argv[2], &old->at))
		old->text = tree_item(&old->at).value;
	return true;
}

/* Stores the new value; the field keeps its expiry. */
static bool
put_number(struct call *call, struct members *m, struct span now, struct resp_writer *w)
{
	if (!members_make(m, VALUE_HASH, w))
		return false;
	struct span name = call->argv[2];
	m->changed = (m->c->timed ? hash_put(m, name, now, field_time(members_rules(m), m->c, name))
				  : collection_put(members_allocator(m), members_rules(m), m->c,
						   name, now)) != PUT_FULL;
	bool full = !m->changed;
	if (!members_end(m, w))
		return false;
	if (full)
		reply_out_of_memory(w);
	return !full;
}

static void
cmd_hincrby(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct old_value old;
	int64_t by, value;
	char text[NUMBER_SIZE_MAX];
	if (!take_integer(call->argv[3], &by, w) || !begin_number(server, call, &m, &old, w))
		return;
	if (!number_parse(old.text.at, old.text.len, &value)) {
		resp_error(w, "ERR hash value is not an integer");
		return;
	}
	if (ckd_add(&value, value, by)) {
		resp_error(w, "ERR increment or decrement would overflow");
		return;
	}
	struct span now = {(uint8_t *)text, number_format(value, text)};
	if (!put_number(call, &m, now, w))
		return;
	resp_integer(w, value);
	/* Valkey 9.0.0 drops a field's expiry on HINCRBY, so replicas get HSET and the expiry. */
	if (hash_has_times(m.c))
		hash_feed_set(&m, (struct field_names){(struct span[]){call->argv[2], now}, 1, 2});
}

/* Replicas get the result as HSET, because their own addition might round differently. */
static void
cmd_hincrbyfloat(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct old_value old;
	long double by, value;
	char text[FLOAT_TEXT_MAX];
	if (!float_parse(call->argv[3], &by)) {
		resp_error(w, "ERR value is not a valid float");
		return;
	}
	if (isinf(by)) {
		resp_error(w, "ERR value is NaN or Infinity");
		return;
	}
	if (!begin_number(server, call, &m, &old, w))
		return;
	if (!float_parse(old.text, &value)) {
		resp_error(w, "ERR hash value is not a float");
		return;
	}
	value += by;
	if (isnan(value) || isinf(value)) {
		resp_error(w, "ERR increment would produce NaN or Infinity");
		return;
	}
	struct span now = {(uint8_t *)text, float_format(value, text, sizeof(text))};
	if (!put_number(call, &m, now, w))
		return;
	resp_bulk(w, now);
	hash_feed_set(&m, (struct field_names){(struct span[]){call->argv[2], now}, 1, 2});
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"hdel", cmd_hdel, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME), MEMBER(2),
	 EVENT(NAMED, HASH, "hdel"), SYNTAX("key field..."),
	 ABOUT("2.0.0", "hash", "@write @hash @fast", "Deletes fields of a hash")},
	{"hexists", cmd_hexists, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key field"),
	 MEMBER(2),
	 ABOUT("2.0.0", "hash", "@read @hash @fast", "Checks whether a hash has a field")},
	{"hget", cmd_hget, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), SYNTAX("key field"),
	 MEMBER(2),
	 ABOUT("2.0.0", "hash", "@read @hash @fast", "Reads a field of a hash")},
	{"hgetall", cmd_hgetall, 2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key"),
	 ABOUT("2.0.0", "hash", "@read @hash @slow", "Lists the fields and values of a hash")},
	{"hincrby", cmd_hincrby, 4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(HANDLER), EVENT(NAMED, HASH, "hincrby"), SYNTAX("key field increment/integer"),
	 MEMBER(2),
	 ABOUT("2.0.0", "hash", "@write @hash @fast", "Adds an integer to a field of a hash")},
	{"hincrbyfloat", cmd_hincrbyfloat, 4, WRITE | DENYOOM | FAST, SCOPE_SLOT,
	 KEY(RW | ACCESS | UPDATE), FEED(HANDLER), EVENT(NAMED, HASH, "hincrbyfloat"), MEMBER(2),
	 SYNTAX("key field increment/double"),
	 ABOUT("2.6.0", "hash", "@write @hash @fast",
	       "Adds a floating-point number to a hash field")},
	{"hkeys", cmd_hkeys, 2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key"),
	 ABOUT("2.0.0", "hash", "@read @hash @slow", "Lists the fields of a hash")},
	{"hlen", cmd_hlen, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("2.0.0", "hash", "@read @hash @fast", "Counts the fields of a hash")},
	{"hmget", cmd_hmget, -3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key field..."),
	 ABOUT("2.0.0", "hash", "@read @hash @fast", "Reads several fields of a hash")},
	{"hmset", cmd_hmset, -4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENT(NAMED, HASH, "hset"), SYNTAX("key (field value)..."),
	 ABOUT("2.0.0", "hash", "@write @hash @fast", "Sets fields of a hash")},
	{"hrandfield", cmd_hrandfield, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key [count/integer [WITHVALUES]]"),
	 ABOUT("6.2.0", "hash", "@read @hash @slow", "Returns random fields of a hash")},
	{"hscan", cmd_hscan, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output",
	 SYNTAX("key cursor/integer [MATCH:pattern/pattern] [COUNT:count/integer] [NOVALUES]"),
	 ABOUT("2.8.0", "hash", "@read @hash @slow", "Iterates over the fields of a hash")},
	{"hset", cmd_hset, -4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENT(NAMED, HASH, "hset"), SYNTAX("key (field value)..."), MEMBER(2),
	 ABOUT("2.0.0", "hash", "@write @hash @fast", "Sets fields of a hash")},
	{"hsetnx", cmd_hsetnx, 4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, HASH, "hset"), SYNTAX("key field value"), MEMBER(2),
	 ABOUT("2.0.0", "hash", "@write @hash @fast", "Sets a hash field unless it exists")},
	{"hstrlen", cmd_hstrlen, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key field"),
	 MEMBER(2),
	 ABOUT("3.2.0", "hash", "@read @hash @fast", "Returns the length of a field's value")},
	{"hvals", cmd_hvals, 2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key"),
	 ABOUT("2.0.0", "hash", "@read @hash @slow", "Lists the values of a hash")},
};
/* clang-format on */

const struct command_list hash_commands = COMMAND_LIST(rows);
