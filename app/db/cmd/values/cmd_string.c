/* app/db/cmd/values/cmd_string.c - strings. */
#include <errno.h>
#include <math.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <xxhash.h>

#include "app/db/cmd/values/key_group.h"
#include "app/db/cmd/values/set_options.h"
#include "app/db/exec/admit/room.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/blob.h"
#include "proto/base/compiler.h"
#include "proto/base/number.h"

#define DIGEST_LEN 16u /* hexadecimal digits */

/* Sets the key. A value that was received into a blob is not copied for its first key. */
static inline enum key_result
store(struct server *server, const struct session *session, const struct key *key,
      struct span value, uint64_t expire_ms)
{
	struct blob *blob = value.len > ENTRY_INLINE_MAX ? session->long_argument : NULL;
	if (blob != NULL && value.at == blob->bytes && !references_are_shared(&blob->references))
		return keyspace_put_blob(server->keys, key, blob, expire_ms);
	return keyspace_put(server->keys, key, value, expire_ms);
}

/* Sets the key. Without memory it replies -OOM and returns false. */
static ALWAYS_INLINE bool
put(struct server *server, const struct call *call, const struct key *key, struct span value,
    uint64_t expire_ms, struct resp_writer *w)
{
	if (store(server, call->session, key, value, expire_ms) == KEY_OK)
		return true;
	reply_out_of_memory(w);
	return false;
}

static void
cmd_get(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	if (e == NULL || entry_blob(e) == NULL) {
		reply_value(server, e, w);
		return;
	}
	reply_blob(server, entry_blob(e), w);
	timing_note_blob(server, call, entry_blob(e)->len);
}

/* ---- an old value that outlives its key ---- */

/* This keeps the old value for the reply, which is written only once the new value is stored. */
struct kept {
	bool there;
	struct allocator *data;
	struct blob *blob; /* NULL: copied */
	size_t len;
	uint8_t bytes[ENTRY_INLINE_MAX];
};

static void
keep(struct server *server, const struct entry *e, struct kept *kept)
{
	kept->there = e != NULL;
	kept->data = server->data;
	kept->blob = e != NULL ? entry_blob(e) : NULL;
	if (kept->blob != NULL) {
		blob_ref(kept->blob);
	} else if (e != NULL) {
		kept->len = entry_value(e).len;
		memcpy(kept->bytes, entry_value(e).at, kept->len);
	}
}

static void
forget(struct kept *kept)
{
	if (kept->blob != NULL)
		blob_release(kept->data, kept->blob);
}

static void
reply_kept(struct server *server, struct kept *kept, struct resp_writer *w)
{
	if (!kept->there)
		resp_null(w);
	else if (kept->blob != NULL)
		reply_blob(server, kept->blob, w);
	else
		resp_bulk(w, (struct span){kept->bytes, kept->len});
	forget(kept);
}

/* ---- conditions on a value ---- */

static void
digest_of(struct span value, char text[DIGEST_LEN + 1])
{
	snprintf(text, DIGEST_LEN + 1, "%016llx",
		 (unsigned long long)XXH3_64bits(value.at, value.len));
}

static void
cmd_digest(struct server *server, struct call *call, struct resp_writer *w)
{
	char text[DIGEST_LEN + 1];
	const struct entry *e = find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	if (e == NULL) {
		resp_null(w);
		return;
	}
	digest_of(entry_value(e), text);
	resp_bulk_text(w, text);
}

/* As in Redis, a digest is validated only if the key exists, and only by its length. */
static bool
check_condition(const struct value_condition *c, const struct entry *e, struct resp_writer *w)
{
	if (e == NULL || !c->by_digest || c->operand.len == DIGEST_LEN)
		return true;
	resp_error(w, "ERR must be exactly 16 hexadecimal characters");
	return false;
}

/* e is a string, or NULL, which equals nothing. */
static bool
condition_holds(const struct value_condition *c, const struct entry *e)
{
	char text[DIGEST_LEN + 1];
	if (e == NULL)
		return c->negated;
	if (!c->by_digest)
		return span_equal(entry_value(e), c->operand) != c->negated;
	digest_of(entry_value(e), text);
	return (strncasecmp(text, (const char *)c->operand.at, DIGEST_LEN) == 0) != c->negated;
}

/* ---- SET and its relatives ---- */

/* Returns whether NX, XX and the value condition hold. A command from our primary always passes:
 * the condition held there. */
static bool
set_condition_is_met(const struct call *call, const struct set_options *o, const struct entry *old)
{
	if (call->session->flags & SESSION_PRIMARY)
		return true;
	if (((o->flags & SET_NX) && old != NULL) || ((o->flags & SET_XX) && old == NULL))
		return false;
	return (o->flags & SET_IF) == 0 || condition_holds(&o->condition, old);
}

static NOINLINE void
set_with_options(struct server *server, struct call *call, struct resp_writer *w)
{
	const unsigned needs_old = SET_NX | SET_XX | SET_IF | SET_GET | SET_KEEPTTL;
	struct set_options o = {.flags = 0};
	if (!set_take_options(call, 3, call->argc, needs_old, &o, w) ||
	    !set_take_expiry(server, call, &o, w))
		return;
	uint64_t expire_ms = o.expire_ms;
	struct kept kept; /* not initialized: it is 4 KB */
	kept.there = false;
	kept.blob = NULL;
	if (o.flags & needs_old) {
		struct entry *old = keyspace_find(server->keys, &call->key, server->unix_ms);
		if (o.flags & SET_GET)
			count_lookup(server, old, call->argv[1]);
		if ((o.flags & (SET_GET | SET_IF)) &&
		    (!check_type(old, VALUE_STRING, w) || !check_condition(&o.condition, old, w)))
			return;
		if (!set_condition_is_met(call, &o, old)) {
			if (old != NULL)
				keyspace_touch(server->keys, old);
			reply_value(server, (o.flags & SET_GET) ? old : NULL, w);
			return;
		}
		if (o.flags & SET_GET)
			keep(server, old, &kept);
		if ((o.flags & SET_KEEPTTL) && old != NULL)
			expire_ms = entry_expire_ms(old);
	}
	if ((o.flags & SET_EXPIRE) && expire_ms <= server->unix_ms &&
	    node_role(server->group) == ROLE_PRIMARY) {
		keyspace_delete(server->keys, &call->key, server->unix_ms);
	} else if (store(server, call->session, &call->key, call->argv[2], expire_ms) != KEY_OK) {
		forget(&kept);
		reply_out_of_memory(w);
		return;
	}
	if (o.flags & SET_GET)
		reply_kept(server, &kept, w);
	else
		resp_ok(w);
}

/* Most SETs with options have only a TTL. */
static NOINLINE void
set_with_more(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc != 5 || !is_expiry_unit(call->argv[3])) {
		set_with_options(server, call, w);
		return;
	}
	struct set_options o;
	o.flags = SET_EXPIRE;
	o.unit = call->argv[3];
	o.time = call->argv[4];
	if (!set_take_expiry(server, call, &o, w))
		return;
	if (o.expire_ms <= server->unix_ms && node_role(server->group) == ROLE_PRIMARY)
		keyspace_delete(server->keys, &call->key, server->unix_ms);
	else if (!put(server, call, &call->key, call->argv[2], o.expire_ms, w))
		return;
	resp_ok(w);
}

static void
cmd_set(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc > 3)
		set_with_more(server, call, w);
	else if (put(server, call, &call->key, call->argv[2], 0, w))
		resp_ok(w);
}

static void
cmd_setnx(struct server *server, struct call *call, struct resp_writer *w)
{
	if (use_key(server, &call->key) != NULL)
		resp_integer(w, 0);
	else if (put(server, call, &call->key, call->argv[2], 0, w))
		resp_integer(w, 1);
}

static void
set_with_expiry(struct server *server, struct call *call, const char *unit, struct resp_writer *w)
{
	struct span word = {(const uint8_t *)unit, 2};
	struct set_options o = {.flags = SET_EXPIRE, .unit = word, .time = call->argv[2]};
	if (!set_take_expiry(server, call, &o, w))
		return;
	if (put(server, call, &call->key, call->argv[3], o.expire_ms, w))
		resp_ok(w);
}

static void
cmd_setex(struct server *server, struct call *call, struct resp_writer *w)
{
	set_with_expiry(server, call, "ex", w);
}

static void
cmd_psetex(struct server *server, struct call *call, struct resp_writer *w)
{
	set_with_expiry(server, call, "px", w);
}

static void
cmd_getset(struct server *server, struct call *call, struct resp_writer *w)
{
	struct kept kept;
	const struct entry *old = find_first_key(server, call);
	if (!check_type(old, VALUE_STRING, w))
		return;
	keep(server, old, &kept);
	if (put(server, call, &call->key, call->argv[2], 0, w))
		reply_kept(server, &kept, w);
	else
		forget(&kept);
}

static void
cmd_getdel(struct server *server, struct call *call, struct resp_writer *w)
{
	struct entry *e = find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	reply_value(server, e, w);
	if (e != NULL)
		keyspace_delete(server->keys, &call->key, server->unix_ms);
}

/* Replicas get the outcome, not the condition. */
static void
delete_if(struct server *server, struct call *call, bool condition, struct resp_writer *w)
{
	if (condition) {
		keyspace_delete(server->keys, &call->key, server->unix_ms);
		feed_instead(server, (struct span[]){SPAN("DEL"), call->argv[1]}, 2);
	}
	resp_integer(w, condition);
}

static void
cmd_delifeq(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = use_key(server, &call->key);
	if (check_type(e, VALUE_STRING, w))
		delete_if(server, call, e != NULL && span_equal(entry_value(e), call->argv[2]), w);
}

/* DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] */
static void
cmd_delex(struct server *server, struct call *call, struct resp_writer *w)
{
	struct value_condition c;
	if (call->argc != 2 && call->argc != 4) {
		reply_wrong_arity(w, call->command->name);
		return;
	}
	const struct entry *e =
		call->argc == 2 ? use_key(server, &call->key) : find_first_key(server, call);
	if (e == NULL || call->argc == 2)
		delete_if(server, call, e != NULL, w);
	else if (e->type != VALUE_STRING)
		resp_error(w, "ERR Key should be of string type if conditions are specified");
	else if (!value_condition_parse(call->argv[2], call->argv[3], &c))
		resp_error(w, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
	else if (check_condition(&c, e, w))
		delete_if(server, call, condition_holds(&c, e), w);
}

/* DELEX reads the value only if it has a condition. */
static unsigned
delex_key_flags(const struct span *, uint32_t argc)
{
	return argc > 2 ? KEY_RW | KEY_DELETE : KEY_RM | KEY_DELETE;
}

static void
cmd_getex(struct server *server, struct call *call, struct resp_writer *w)
{
	struct set_options o = {.flags = 0};
	if (!set_take_options(call, 2, call->argc, SET_PERSIST, &o, w))
		return;
	struct entry *e = find_first_key(server, call);
	if (e == NULL) {
		resp_null(w); /* without checking the expiry argument */
		return;
	}
	if (!check_type(e, VALUE_STRING, w) || !set_take_expiry(server, call, &o, w))
		return;
	struct keyspace *ks = server->keys;
	if ((o.flags & SET_EXPIRE) && o.expire_ms <= server->unix_ms) {
		reply_value(server, e, w);
		keyspace_delete(ks, &call->key, server->unix_ms);
	} else if ((o.flags & (SET_EXPIRE | SET_PERSIST)) &&
		   keyspace_expire(ks, &call->key, o.expire_ms, server->unix_ms) == KEY_FULL) {
		reply_out_of_memory(w);
	} else {
		reply_value(server, keyspace_find(ks, &call->key, server->unix_ms), w);
	}
}

/* ---- many keys ---- */

static void
cmd_mget(struct server *server, struct call *call, struct resp_writer *w)
{
	struct key keys[KEY_GROUP_MAX];
	resp_array(w, call->argc - 1);
	for (uint32_t i = 1; i < call->argc; i++) {
		struct entry *e = use_key(server, key_of_group(server, call, i - 1, 1, keys));
		count_lookup(server, e, call->argv[i]);
		reply_value(server, e != NULL && e->type == VALUE_STRING ? e : NULL, w);
	}
}

static bool
set_pairs(struct server *server, struct call *call, struct resp_writer *w)
{
	struct key keys[KEY_GROUP_MAX];
	for (uint32_t i = 1; i < call->argc; i += 2) {
		if (!put(server, call, key_of_group(server, call, i / 2, 2, keys),
			 call->argv[i + 1], 0, w))
			return false;
		if (server->notices.classes != 0)
			notify_count_write(server, call->argv[i]);
	}
	return true;
}

static void
cmd_mset(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc % 2 == 0)
		reply_wrong_arity(w, "mset");
	else if (set_pairs(server, call, w))
		resp_ok(w);
}

static void
cmd_msetnx(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc % 2 == 0) {
		reply_wrong_arity(w, "msetnx");
		return;
	}
	for (uint32_t i = 1; i < call->argc; i += 2)
		if (use_key_named(server, call->argv[i]) != NULL) {
			resp_integer(w, 0);
			return;
		}
	if (set_pairs(server, call, w))
		resp_integer(w, 1);
}

/* Feeds one SET per key in a transaction, which replicas of every version understand. */
static void
feed_pairs(struct server *server, const struct call *call, uint32_t end)
{
	struct feed_mark mark = feed_begin(server);
	for (uint32_t i = 2; i < end; i += 2) {
		char text[NUMBER_SIZE_MAX];
		const struct entry *e = find_key_as_left(server, call->argv[i]);
		uint64_t expire_ms = e != NULL ? entry_expire_ms(e) : 0;
		struct span at = {(uint8_t *)text, number_format_unsigned(expire_ms, text)};
		feed_instead(server,
			     (struct span[]){SPAN("SET"), call->argv[i], call->argv[i + 1],
					     SPAN("PXAT"), at},
			     expire_ms == 0 ? 3 : 5);
	}
	feed_end(server, mark);
}

/* "MSETEX count key value ... [NX | XX] [EX seconds | ... | KEEPTTL]" */
static void
cmd_msetex(struct server *server, struct call *call, struct resp_writer *w)
{
	struct set_options o = {.flags = 0};
	int64_t count;
	if (!number_parse(call->argv[1].at, call->argv[1].len, &count) || count <= 0 ||
	    count > INT32_MAX) {
		resp_error(w, "ERR invalid numkeys value or out of range");
		return;
	}
	if (count > (call->argc - 2) / 2) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	uint32_t end = 2 + 2 * (uint32_t)count, i = 2;
	if (!set_take_options(call, end, call->argc, SET_NX | SET_XX | SET_KEEPTTL, &o, w) ||
	    !set_take_expiry(server, call, &o, w))
		return;
	for (i = 2; i < end && (o.flags & (SET_NX | SET_XX)); i += 2)
		if (!set_condition_is_met(call, &o, use_key_named(server, call->argv[i]))) {
			resp_integer(w, 0);
			return;
		}
	for (i = 2; i < end; i += 2) {
		struct key key;
		keyspace_key(server->keys, call->argv[i], &key);
		const struct entry *old =
			o.flags & SET_KEEPTTL ? find_key(server, call->argv[i]) : NULL;
		if (!put(server, call, &key, call->argv[i + 1],
			 old != NULL ? entry_expire_ms(old) : o.expire_ms, w))
			break;
		if (server->notices.classes != 0)
			notify_count_write(server, call->argv[i]);
	}
	if (i > 2)
		feed_pairs(server, call, i);
	if (i == end)
		resp_integer(w, 1);
}

/* ---- parts ---- */

static bool
length_allowed(struct server *server, const struct call *call, uint64_t len, struct resp_writer *w)
{
	if (len <= string_limit(server, call->session))
		return true;
	resp_error(w, ERROR_TOO_LONG);
	return false;
}

static void
cmd_append(struct server *server, struct call *call, struct resp_writer *w)
{
	struct entry *e = use_key(server, &call->key);
	if (!check_type(e, VALUE_STRING, w))
		return;
	size_t old = e != NULL ? entry_value(e).len : 0;
	size_t len = old + call->argv[2].len;
	if (!length_allowed(server, call, len, w))
		return;
	uint8_t *at = keyspace_resize(server->keys, &call->key, len, server->unix_ms);
	if (at == NULL) {
		reply_out_of_memory(w);
		return;
	}
	memcpy(at + old, call->argv[2].at, call->argv[2].len);
	resp_integer(w, (int64_t)len);
}

static void
cmd_strlen(struct server *server, struct call *call, struct resp_writer *w)
{
	struct entry *e = find_first_key(server, call);
	if (check_type(e, VALUE_STRING, w))
		resp_integer(w, e != NULL ? (int64_t)entry_value(e).len : 0);
}

static void
cmd_getrange(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t start, end;
	if (!take_integer(call->argv[2], &start, w) || !take_integer(call->argv[3], &end, w))
		return;
	struct entry *e = find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	struct span value = e != NULL ? entry_value(e) : (struct span){NULL, 0};
	int64_t len = (int64_t)value.len;
	if (start < 0 && end < 0 && start > end) {
		resp_bulk(w, (struct span){value.at, 0});
		return;
	}
	start = start < 0 ? start + len : start;
	end = end < 0 ? end + len : end;
	start = start < 0 ? 0 : start;
	end = end < 0 ? 0 : end;
	end = end >= len ? len - 1 : end;
	if (start > end || len == 0)
		resp_bulk(w, (struct span){value.at, 0});
	else
		resp_bulk(w, (struct span){value.at + start, (size_t)(end - start + 1)});
}

static void
cmd_setrange(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t offset;
	struct span patch = call->argv[3];
	if (!take_integer(call->argv[2], &offset, w))
		return;
	if (offset < 0) {
		resp_error(w, "ERR offset is out of range");
		return;
	}
	struct entry *e = use_key(server, &call->key);
	if (!check_type(e, VALUE_STRING, w))
		return;
	size_t old = e != NULL ? entry_value(e).len : 0;
	if (patch.len == 0) {
		resp_integer(w, (int64_t)old);
		return;
	}
	size_t len = (size_t)offset + patch.len;
	if (!length_allowed(server, call, len, w))
		return;
	len = len < old ? old : len;
	uint8_t *at = keyspace_resize(server->keys, &call->key, len, server->unix_ms);
	if (at == NULL) {
		reply_out_of_memory(w);
		return;
	}
	memcpy(at + offset, patch.at, patch.len);
	resp_integer(w, (int64_t)len);
}

/* ---- numbers ---- */

static void
add(struct server *server, struct call *call, int64_t by, struct resp_writer *w)
{
	int64_t value = 0;
	char text[NUMBER_SIZE_MAX];
	struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	if (!check_type(e, VALUE_STRING, w))
		return;
	struct span old = e != NULL ? entry_value(e) : SPAN("0");
	if (!number_parse(old.at, old.len, &value)) {
		resp_error(w, ERROR_NOT_INTEGER);
		return;
	}
	if (ckd_add(&value, value, by)) {
		resp_error(w, "ERR increment or decrement would overflow");
		return;
	}
	struct span now = {(const uint8_t *)text, number_format(value, text)};
	if (put(server, call, &call->key, now, e != NULL ? entry_expire_ms(e) : 0, w))
		resp_integer(w, value);
}

static void
cmd_incr(struct server *server, struct call *call, struct resp_writer *w)
{
	add(server, call, 1, w);
}

static void
cmd_decr(struct server *server, struct call *call, struct resp_writer *w)
{
	add(server, call, -1, w);
}

static void
cmd_incrby(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t by;
	if (take_integer(call->argv[2], &by, w))
		add(server, call, by, w);
}

static void
cmd_decrby(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t by;
	if (!take_integer(call->argv[2], &by, w))
		return;
	if (by == INT64_MIN)
		resp_error(w, "ERR decrement would overflow");
	else
		add(server, call, -by, w);
}

static void
cmd_incrbyfloat(struct server *server, struct call *call, struct resp_writer *w)
{
	char text[FLOAT_TEXT_MAX];
	long double value, by;
	struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	if (!check_type(e, VALUE_STRING, w))
		return;
	struct span old = e != NULL ? entry_value(e) : SPAN("0");
	if (!float_parse(old, &value) || !float_parse(call->argv[2], &by)) {
		resp_error(w, "ERR value is not a valid float");
		return;
	}
	value += by;
	if (isnan(value) || isinf(value)) {
		resp_error(w, "ERR increment would produce NaN or Infinity");
		return;
	}
	struct span now = {(const uint8_t *)text, float_format(value, text, sizeof(text))};
	if (put(server, call, &call->key, now, e != NULL ? entry_expire_ms(e) : 0, w))
		resp_bulk(w, now);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"append", cmd_append, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 .string_end = room_end_of_append, EVENT(NAMED, STRING, "append"), SYNTAX("key value"),
	 ABOUT("2.0.0", "string", "@write @string @fast", "Adds bytes to the end of a string")},
	{"decr", cmd_decr, 2, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), EVENT(NAMED, STRING, "incrby"), SYNTAX("key"),
	 ABOUT("1.0.0", "string", "@write @string @fast", "Subtracts one from an integer")},
	{"decrby", cmd_decrby, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), EVENT(NAMED, STRING, "incrby"), SYNTAX("key decrement/integer"),
	 ABOUT("1.0.0", "string", "@write @string @fast", "Subtracts from an integer")},
	{"delex", cmd_delex, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE | VARIABLE),
	 .key_flags = delex_key_flags, FEED(HANDLER), EVENTS(LEFT),
	 SYNTAX("key [IFEQ:ifeq-value|IFNE:ifne-value|IFDEQ:ifdeq-digest/integer|"
		"IFDNE:ifdne-digest/integer]"),
	 ABOUT("8.4.0", "string", "@write @string @fast",
	       "Deletes a key, optionally by its value or digest")},
	{"delifeq", cmd_delifeq, 3, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(HANDLER),
	 EVENTS(LEFT), .of_valkey = true, SYNTAX("key value"),
	 ABOUT("9.0.0", "string", "@write @string @fast",
	       "Deletes a string if it has a given value")},
	{"digest", cmd_digest, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), SYNTAX("key"),
	 ABOUT("8.4.0", "string", "@read @string @fast", "Returns the XXH3 hash of a string")},
	{"get", cmd_get, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), .traits = TRAIT_BRIEF,
	 SYNTAX("key"),
	 ABOUT("1.0.0", "string", "@read @string @fast", "Reads a string")},
	{"getdel", cmd_getdel, 2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE), FEED(STRING),
	 EVENTS(LEFT), SYNTAX("key"),
	 ABOUT("6.2.0", "string", "@write @string @fast", "Reads a string and removes its key")},
	{"getex", cmd_getex, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE), FEED(TIME),
	 EVENTS(LEFT),
	 SYNTAX("key [EX:seconds/integer|PX:milliseconds/integer|EXAT:seconds/unix-time|"
		"PXAT:milliseconds/unix-time|PERSIST]"),
	 ABOUT("6.2.0", "string", "@write @string @fast", "Reads a string and changes its TTL")},
	{"getrange", cmd_getrange, 4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS), .traits = TRAIT_SHORT,
	 SYNTAX("key start/integer end/integer"),
	 ABOUT("2.4.0", "string", "@read @string @slow", "Reads a part of a string")},
	{"getset", cmd_getset, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(STRING), EVENT(NAMED, STRING, "set"), SYNTAX("key value"),
	 ABOUT("1.0.0", "string", "@write @string @fast",
	       "Sets a string and returns the old value")},
	{"incr", cmd_incr, 2, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), EVENT(NAMED, STRING, "incrby"), SYNTAX("key"),
	 ABOUT("1.0.0", "string", "@write @string @fast", "Adds one to an integer")},
	{"incrby", cmd_incrby, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), EVENT(NAMED, STRING, "incrby"), SYNTAX("key increment/integer"),
	 ABOUT("1.0.0", "string", "@write @string @fast", "Adds to an integer")},
	{"incrbyfloat", cmd_incrbyfloat, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT,
	 KEY(RW | ACCESS | UPDATE), FEED(STRING), EVENT(NAMED, STRING, "incrbyfloat"),
	 SYNTAX("key increment/double"),
	 ABOUT("2.6.0", "string", "@write @string @fast", "Adds to a floating-point number")},
	{"mget", cmd_mget, -2, READONLY | FAST, SCOPE_SLOT, KEYS(RO | ACCESS),
	 .tips = "request_policy:multi_shard", SYNTAX("key..."),
	 ABOUT("1.0.0", "string", "@read @string @fast", "Reads several strings")},
	{"mset", cmd_mset, -3, WRITE | DENYOOM, SCOPE_SLOT, PAIRS(OW | UPDATE), FEED(SAME),
	 EVENT(NAMED, STRING, "set"),
	 .tips = "request_policy:multi_shard response_policy:all_succeeded", .traits = TRAIT_SHORT,
	 SYNTAX("(key value)..."),
	 ABOUT("1.0.1", "string", "@write @string @slow", "Sets several strings")},
	{"msetex", cmd_msetex, -4, WRITE | DENYOOM, SCOPE_SLOT, .find_keys = counted_pairs,
	 SPECS({OW | UPDATE, 1, .step = 2, .find = KEY_FIND_COUNTED}), FEED(HANDLER),
	 EVENT(OPTIONS, STRING, "set"),
	 .tips = "request_policy:multi_shard response_policy:all_succeeded", .traits = TRAIT_SHORT,
	 SYNTAX("numkeys/integer (key value)... [NX|XX] [EX:seconds/integer|"
		"PX:milliseconds/integer|EXAT:seconds/unix-time|PXAT:milliseconds/unix-time|"
		"KEEPTTL]"),
	 ABOUT("8.4.0", "string", "@write @string @slow",
	       "Sets several strings with a shared TTL and condition")},
	{"msetnx", cmd_msetnx, -3, WRITE | DENYOOM, SCOPE_SLOT, PAIRS(OW | INSERT), FEED(SAME),
	 EVENT(NAMED, STRING, "set"), .traits = TRAIT_SHORT, SYNTAX("(key value)..."),
	 ABOUT("1.0.1", "string", "@write @string @slow",
	       "Sets several strings if none of the keys exists")},
	{"psetex", cmd_psetex, 4, WRITE | DENYOOM, SCOPE_SLOT, KEY(OW | UPDATE), FEED(STRING),
	 EVENT(TIMED, STRING, "set"), .traits = TRAIT_SHORT,
	 SYNTAX("key milliseconds/integer value"),
	 ABOUT("2.6.0", "string", "@write @string @slow",
	       "Sets a string with a TTL in milliseconds")},
	{"set", cmd_set, -3, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE | VARIABLE),
	 .key_flags = set_key_flags, FEED(SET), EVENT(OPTIONS, STRING, "set"),
	 .traits = TRAIT_BRIEF,
	 SYNTAX("key value [NX|XX|IFEQ:ifeq-value|IFNE:ifne-value|IFDEQ:ifdeq-digest/integer|"
		"IFDNE:ifdne-digest/integer] [GET] [EX:seconds/integer|PX:milliseconds/integer|"
		"EXAT:seconds/unix-time|PXAT:milliseconds/unix-time|KEEPTTL]"),
	 ABOUT("1.0.0", "string", "@write @string @slow",
	       "Sets a string, replacing any existing value")},
	{"setex", cmd_setex, 4, WRITE | DENYOOM, SCOPE_SLOT, KEY(OW | UPDATE), FEED(STRING),
	 EVENT(TIMED, STRING, "set"), .traits = TRAIT_SHORT, SYNTAX("key seconds/integer value"),
	 ABOUT("2.0.0", "string", "@write @string @slow", "Sets a string with a TTL in seconds")},
	{"setnx", cmd_setnx, 3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(OW | INSERT), FEED(SAME),
	 EVENT(NAMED, STRING, "set"), SYNTAX("key value"),
	 ABOUT("1.0.0", "string", "@write @string @fast",
	       "Sets a string if the key does not exist")},
	{"setrange", cmd_setrange, 4, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 .string_end = room_end_of_setrange, EVENT(NAMED, STRING, "setrange"),
	 SYNTAX("key offset/integer value"),
	 ABOUT("2.2.0", "string", "@write @string @slow", "Overwrites a part of a string")},
	{"strlen", cmd_strlen, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("2.2.0", "string", "@read @string @fast", "Returns the length of a string")},
	{"substr", cmd_getrange, 4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS), .traits = TRAIT_SHORT,
	 SYNTAX("key start/integer end/integer"),
	 ABOUT("1.0.0", "string", "@read @string @slow", "The old name of GETRANGE")},
};
/* clang-format on */

const struct command_list string_commands = COMMAND_LIST(rows);
