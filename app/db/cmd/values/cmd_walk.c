/* app/db/cmd/values/cmd_walk.c - commands about all keys: KEYS, SCAN, RANDOMKEY and DBSIZE. At an
 * lcore's own port they see only the slots that are announced for that port. */
#include <stdckdint.h>

#include "app/db/cmd/values/key_scan.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/crc16.h"
#include "proto/base/glob.h"
#include "proto/base/number.h"

#define SCAN_COUNT             10
#define SCAN_BUCKETS_PER_COUNT 10  /* bounds a SCAN over empty buckets */
#define RANDOM_TRIES           100 /* expired keys that RANDOMKEY draws, as on a replica of Redis */
/* A scan deletes at most so many expired keys, and leaves the rest to active expiry. */
#define GONE_MAX 64u
/* A cursor of SCAN is a slot's own cursor * SLOT_COUNT + the slot. This bit above them stands for
 * the start of slot 0, since 0 would end the scan. */
#define CURSOR_AT_START (UINT64_C(1) << 46)

static bool
is_shown(const struct server *server, const struct call *call, uint32_t slot)
{
	return !keyspace_slot_is_hidden(server->keys, slot) &&
	       ((call->session->flags & SESSION_ONE_LCORE) == 0 ||
		command_only_names_slot(call->command) ||
		server_of_port(server->group, slot) == server->number);
}

/* Returns the first slot from this one on that has keys for the call, or SLOT_COUNT. */
static uint32_t
next_slot(const struct server *server, const struct call *call, uint32_t slot)
{
	while ((slot = keyspace_next_slot(server->keys, slot)) < SLOT_COUNT &&
	       !is_shown(server, call, slot))
		slot++;
	return slot;
}

struct walk {
	struct server *server;
	struct scan_options options;
	uint64_t seen, found;       /* found: those that match pattern and type */
	struct span gone[GONE_MAX]; /* expired keys that the walk has met */
	size_t gone_count;
	struct resp_writer *w; /* not NULL: write, else only count */
};

static void
visit(void *owner, const struct entry *e)
{
	struct walk *walk = owner;
	const struct scan_options *o = &walk->options;
	walk->seen++;
	if (entry_has_expired(e, walk->server->unix_ms)) {
		if (walk->gone_count < GONE_MAX)
			walk->gone[walk->gone_count++] = entry_key(e);
		return;
	}
	if (o->type.at != NULL && !span_is(o->type, value_type_name(e->type)))
		return;
	if (o->pattern.at != NULL && !glob_match(o->pattern, entry_key(e), false))
		return;
	if (walk->w != NULL)
		resp_bulk(walk->w, entry_key(e));
	walk->found++;
}

static void
walk_all(struct walk *walk, const struct call *call)
{
	for (uint32_t slot = 0; (slot = next_slot(walk->server, call, slot)) < SLOT_COUNT; slot++)
		keyspace_slot_visit(walk->server->keys, (uint16_t)slot, visit, walk);
}

static struct span
pattern_of(struct span word)
{
	return span_equal(word, SPAN("*")) ? (struct span){NULL, 0} : word;
}

/* The keys are walked twice, because the count precedes the names. */
static void
cmd_keys(struct server *server, struct call *call, struct resp_writer *w)
{
	struct walk walk = {.server = server, .options.pattern = pattern_of(call->argv[1])};
	walk_all(&walk, call);
	resp_array(w, walk.found);
	walk.w = w;
	walk_all(&walk, call);
}

static bool
take_slot(struct span word, uint32_t *slot, struct resp_writer *w)
{
	int64_t number;
	if (*slot != SLOT_COUNT) {
		resp_error(w, "ERR SLOT option can only be specified once");
		return false;
	}
	if (!number_parse(word.at, word.len, &number) || number < 0 || number >= SLOT_COUNT) {
		resp_error(w, "ERR Invalid or out of range slot");
		return false;
	}
	*slot = (uint32_t)number;
	return true;
}

bool
take_scan_options(const struct call *call, uint32_t first, struct scan_options *out,
		  struct resp_writer *w)
{
	bool of_keys = call->command->scope == SCOPE_SCAN;
	*out = (struct scan_options){.count = SCAN_COUNT, .slot = SLOT_COUNT};
	for (uint32_t i = first; i < call->argc; i++) {
		struct span word = call->argv[i];
		bool last = i + 1 == call->argc;
		if (!last && span_is(word, "count")) {
			if (!take_integer(call->argv[++i], &out->count, w))
				return false;
			if (out->count >= 1)
				continue;
		} else if (!last && span_is(word, "match")) {
			out->pattern = pattern_of(call->argv[++i]);
			continue;
		} else if (!last && of_keys && span_is(word, "type")) {
			out->type = call->argv[++i];
			continue;
		} else if (!last && span_is(word, "slot") && call_is(call, "clusterscan")) {
			if (!take_slot(call->argv[++i], &out->slot, w))
				return false;
			continue;
		} else if ((span_is(word, "novalues") && call_is(call, "hscan")) ||
			   (span_is(word, "noscores") && call_is(call, "zscan"))) {
			out->names_only = true;
			continue;
		}
		resp_error(w, span_is(word, "novalues")
				      ? "ERR NOVALUES option can only be used in HSCAN"
				      : ERROR_SYNTAX);
		return false;
	}
	return true;
}

bool
take_cursor(struct span word, uint64_t *cursor)
{
	size_t i = 0, end = 0;
	int64_t plain;
	if (number_parse(word.at, word.len, &plain)) {
		*cursor = (uint64_t)plain;
		return plain >= 0;
	}
	while (end < word.len && word.at[end] != '\0')
		end++;
	while (i < end && (word.at[i] == ' ' || (word.at[i] >= '\t' && word.at[i] <= '\r')))
		i++;
	bool minus = i < end && word.at[i] == '-';
	if (minus || (i < end && word.at[i] == '+'))
		i++;
	if (i == end)
		return false;
	for (*cursor = 0; i < end; i++) {
		unsigned digit = word.at[i] - '0';
		if (digit > 9 || ckd_mul(cursor, *cursor, 10) || ckd_add(cursor, *cursor, digit))
			return false;
	}
	*cursor = minus ? -*cursor : *cursor;
	return true;
}

/* Moves the scan to a slot that has keys, unless it is in one. Returns false at the end. */
static bool
seek(const struct server *server, const struct call *call, struct scan_place *at)
{
	uint32_t slot = next_slot(server, call, at->slot);
	if (slot != at->slot)
		*at = (struct scan_place){slot, 0};
	return slot < SLOT_COUNT;
}

/* Visits one bucket of a locked slot. */
static void
step(struct walk *walk, struct scan_place *at)
{
	at->cursor = keyspace_scan(walk->server->keys, (uint16_t)at->slot, at->cursor, visit, walk);
	at->slot += at->cursor == 0;
}

/* Writes the keys that the first walk has counted. Its slots are still locked. Any other that has
 * keys now was empty then. */
static void
write_found(struct walk *walk, const struct call *call, struct scan_place at, struct resp_writer *w)
{
	uint64_t seen = walk->seen;
	resp_array(w, walk->found);
	walk->w = w;
	walk->seen = walk->gone_count = 0;
	while (walk->seen < seen && seek(walk->server, call, &at)) {
		if (keyspace_holds(walk->server->keys, at.slot))
			step(walk, &at);
		else
			at = (struct scan_place){at.slot + 1, 0};
	}
}

void
key_scan_reply(struct server *server, const struct call *call, const struct key_scan *scan,
	       struct resp_writer *w)
{
	struct walk walk = {.server = server, .options = scan->options};
	struct scan_place at = scan->from;
	int64_t buckets, count = scan->options.count;
	if (ckd_mul(&buckets, count, SCAN_BUCKETS_PER_COUNT))
		buckets = INT64_MAX;
	while (seek(server, call, &at) && at.slot < scan->end && buckets-- > 0 &&
	       walk.seen < (uint64_t)count && server_lock(server, at.slot))
		step(&walk, &at);
	if (at.slot >= scan->end)
		at = (struct scan_place){scan->end, 0};
	resp_array(w, 2);
	scan->reply_cursor(server, scan, at, w);
	write_found(&walk, call, scan->from, w);
	for (size_t i = 0; i < walk.gone_count; i++)
		find_key(server, walk.gone[i]); /* which deletes it */
}

static void
reply_cursor(const struct server *, const struct key_scan *scan, struct scan_place next,
	     struct resp_writer *w)
{
	uint64_t cursor = (uint64_t)next.cursor * SLOT_COUNT + next.slot;
	cursor = next.slot == scan->end ? 0 : cursor == 0 ? CURSOR_AT_START : cursor;
	resp_bulk_integer(w, (int64_t)cursor);
}

static void
cmd_scan(struct server *server, struct call *call, struct resp_writer *w)
{
	struct key_scan scan = {.end = SLOT_COUNT, .reply_cursor = reply_cursor};
	uint64_t cursor;
	if (!take_cursor(call->argv[1], &cursor)) {
		resp_error(w, "ERR invalid cursor");
		return;
	}
	scan.from = (struct scan_place){cursor % SLOT_COUNT, (uint32_t)(cursor / SLOT_COUNT)};
	if (take_scan_options(call, 2, &scan.options, w))
		key_scan_reply(server, call, &scan, w);
}

/* Returns the first key from a random slot on that has not expired at now_ms, or NULL. */
static const struct entry *
first_live(struct server *server, const struct call *call, uint64_t now_ms)
{
	const struct entry *e = NULL;
	uint32_t first = (uint32_t)prng_below(&server->prng, SLOT_COUNT);
	for (uint32_t n = 0; n < SLOT_COUNT && e == NULL; n++) {
		uint16_t slot = (first + n) % SLOT_COUNT;
		if (is_shown(server, call, slot))
			e = keyspace_any_live(server->keys, slot, &server->prng, now_ms);
	}
	return e;
}

/*
 * Returns a random key, or NULL if all have expired. Expired keys that it draws are deleted, as in
 * Redis. A replica keeps them, and so does a primary during a pause. Then one of them is returned
 * if there is no other key.
 */
static const struct entry *
random_key(struct server *server, const struct call *call)
{
	const struct entry *e;
	for (unsigned tries = 0; tries < RANDOM_TRIES;) {
		uint64_t deleted = server->counters.expired_keys;
		e = keyspace_sample(server->keys, SAMPLE_ANY, &server->prng);
		if (e == NULL)
			return NULL;
		if (entry_has_expired(e, server->unix_ms))
			find_key(server, entry_key(e)); /* which deletes it */
		else if (is_shown(server, call, key_slot(entry_key_at(e), entry_key_len(e))))
			return e;
		tries += server->counters.expired_keys == deleted;
	}
	e = first_live(server, call, server->unix_ms);
	return e == NULL && keyspace_keeps_expired(server->keys) ? first_live(server, call, 0) : e;
}

static void
cmd_randomkey(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = random_key(server, call);
	if (e != NULL)
		resp_bulk(w, entry_key(e));
	else
		resp_null(w);
}

static void
cmd_dbsize(struct server *server, struct call *call, struct resp_writer *w)
{
	uint64_t count = 0;
	if ((call->session->flags & SESSION_ONE_LCORE) == 0 && !keyspace_hides(server->keys))
		count = keyspace_count_exactly(server->keys, call->session->db);
	else
		for (uint32_t slot = 0; (slot = next_slot(server, call, slot)) < SLOT_COUNT; slot++)
			count += keyspace_slot_count(server->keys, (uint16_t)slot);
	resp_integer(w, (int64_t)count);
}

/* ---- the rows ---- */

/* At an lcore's own port, and during an import, DBSIZE adds up the counts of slots. */
static enum command_scope
dbsize_scope(const struct server *server, const struct call *call)
{
	bool adds = (call->session->flags & SESSION_ONE_LCORE) || keyspace_hides(server->keys);
	return adds ? SCOPE_BARRIER : SCOPE_CONN;
}

/* clang-format off */
static const struct command rows[] = {
	{"dbsize", cmd_dbsize, 1, READONLY | FAST, SCOPE_WORDS, .scope_of = dbsize_scope,
	 .traits = TRAIT_ALL_SLOTS, .tips = "request_policy:all_shards response_policy:agg_sum",
	 ABOUT("1.0.0", "server", "@keyspace @read @fast", "Counts the keys")},
	{"keys", cmd_keys, 2, READONLY, SCOPE_BARRIER,
	 .tips = "request_policy:all_shards nondeterministic_output_order",
	 SYNTAX("pattern/pattern"),
	 ABOUT("1.0.0", "generic", "@keyspace @read @slow @dangerous",
	       "Lists the keys that match a pattern")},
	{"randomkey", cmd_randomkey, 1, READONLY, SCOPE_BARRIER,
	 .tips = "request_policy:all_shards response_policy:special nondeterministic_output",
	 ABOUT("1.0.0", "generic", "@keyspace @read @slow", "Returns a random key")},
	{"scan", cmd_scan, -2, READONLY, SCOPE_SCAN, .traits = TRAIT_ALL_SLOTS,
	 .tips = "nondeterministic_output request_policy:special response_policy:special",
	 SYNTAX("cursor/integer [MATCH:pattern/pattern] [COUNT:count/integer] [TYPE:type]"),
	 ABOUT("2.8.0", "generic", "@keyspace @read @slow", "Iterates over the keys")},
};
/* clang-format on */

const struct command_list walk_commands = COMMAND_LIST(rows);
