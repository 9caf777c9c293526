/* tests/unit/app/db/cmd/feeds.h - random writes on a primary, and a replica that applies their
 * stream.
 *
 *     random_line(line, &prng) --> primary --feed_take()--> apply_feed() -->
 *         check_same(): the same keys, values and times
 */
#pragma once
#include <stdio.h>

#include "app/db/cmd/values/rdb_value.h"
#include "app/db/store/blob.h"
#include "app/db/store/stream_idmp.h"
#include "proto/base/crc16.h"
#include "proto/base/prng.h"
#include "proto/resp/parser.h"
#include "tests/unit/app/db/cmd/feed_forms.h"
#include "tests/unit/app/db/cmd/session_fixture.h"

#define KEYS         12 /* in one slot */
#define FED_ARGS_MAX 256

static struct server *primary; /* its keys are {t}... */
static struct session_fixture replica;
static bool refuses_memory; /* some of the primary's allocations are refused */

static inline size_t
put_word(char *at, size_t room, char form, struct prng *prng)
{
	uint64_t now_ms = primary->unix_ms, number = prng_below(prng, 3000);
	static const char *const values[] = {
		"v", "10", "-3", "9223372036854775800", "3.25", "abcdefghijklmnop"};
	switch (form) {
	case 'K':
		return (size_t)snprintf(at, room, "{t}k%u", (unsigned)(number % KEYS));
	case 'L':
		return (size_t)snprintf(at, room, "{t}l%u", (unsigned)(number % 3));
	case 'V':
		if (number % 40 == 0) /* too long to lie in the entry itself */
			return (size_t)snprintf(at, room, "%0400u", (unsigned)number);
		return (size_t)snprintf(at, room, "%s", values[number % 6]);
	case 'N':
		return (size_t)snprintf(at, room, "%u", (unsigned)(number % 30));
	case 'F':
		return (size_t)snprintf(at, room, "%u.%02u", (unsigned)(number % 9),
					(unsigned)(number % 97));
	case 'S':
		return (size_t)snprintf(at, room, "%u", 1 + (unsigned)(number % 3));
	case 'M':
		return (size_t)snprintf(at, room, "%u", 1 + (unsigned)number);
	case 'A':
		return (size_t)snprintf(at, room, "%lu", now_ms / 1000 + number % 4);
	case 'B':
		return (size_t)snprintf(at, room, "%lu", now_ms + number);
	default:
		return (size_t)snprintf(at, room, "%lu", now_ms - number);
	}
}

/* Picks a random form and replaces its placeholders (feed_forms.h). */
static inline void
random_line(char line[SESSION_FIXTURE_LINE_MAX], struct prng *prng)
{
	size_t kinds = sizeof(forms) / sizeof(forms[0]) - 1, len = 0;
	bool flush = prng_below(prng, 400) == 0; /* the last one */
	const char *form = forms[flush ? kinds : prng_below(prng, kinds)];
	for (const char *p = form; *p != '\0'; p++) {
		bool alone = (p == form || p[-1] == ' ') && (p[1] == ' ' || p[1] == '\0');
		if (alone && *p >= 'A' && *p <= 'Z')
			len += put_word(line + len, SESSION_FIXTURE_LINE_MAX - len, *p, prng);
		else
			line[len++] = *p;
		ck_assert_uint_lt(len, SESSION_FIXTURE_LINE_MAX - 1);
	}
	line[len] = '\0';
}

/* Replicas of Redis 7.0 get the stream, too. Only field TTLs, released entries and idempotent IDs
 * cannot be expressed in commands that it has. */
static inline bool
is_known_to_replicas(const struct command *command)
{
	static const char *const newer[] = {"hpexpireat", "hpersist", "xnack", "xcfgset",
					    "xidmprecord"};
	for (size_t i = 0; i < sizeof(newer) / sizeof(newer[0]); i++)
		if (strcmp(command->name, newer[i]) == 0)
			return true;
	return strcmp(command->since, "7.1") < 0;
}

/* Applies a command of the stream as app/data/repl/replica/sync.c does. */
static inline void
apply(const struct span *argv, uint32_t argc)
{
	struct server *server = replica.server;
	struct call call = {.session = &replica.session, .argv = argv, .argc = argc};
	uint64_t errors = server_counters(server)->error_replies;
	session_fixture_writer(&replica);
	call_identify(server, &call);
	ck_assert_ptr_nonnull(call.command);
	ck_assert_msg(is_known_to_replicas(call.command), "%s is fed", call.command->name);
	call_execute(server, &call, &replica.writer);
	ck_assert_uint_eq(server_counters(server)->error_replies, errors);
}

static inline void
apply_feed(struct server *fed)
{
	struct resp_parser parser = {0};
	struct resp_limits limits = {.bulk_max = 1u << 20};
	struct span bytes = feed_take(fed);
	while (bytes.len > 0) {
		struct span argv[FED_ARGS_MAX];
		struct resp_command command;
		ck_assert_int_eq(resp_parse(&parser, &limits, (uint8_t *)(uintptr_t)bytes.at,
					    bytes.len, argv, FED_ARGS_MAX, &command),
				 RESP_OK);
		apply(argv, command.argc);
		bytes.at += command.size;
		bytes.len -= command.size;
	}
}

/* When a consumer was last seen and active is each node's own matter. */
static inline void
forget_seen(struct allocator *a, struct stream_value *s)
{
	struct tree_cursor at;
	struct item item;
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item group = tree_item(&at);
		struct stream_group g = group_of(&group);
		struct stream_range consumers = group_consumers(s, &g);
		while (stream_range_next(&consumers, &item)) {
			struct stream_consumer c = consumer_of(&item);
			char name[SESSION_FIXTURE_LINE_MAX];
			struct span text = {(uint8_t *)name, item.name.len};
			memcpy(name, item.name.at, item.name.len);
			c.seen_ms = c.active_ms = 0;
			ck_assert(consumer_store(a, s, &g, text, &c));
		}
	}
}

/* Each node removes expired idempotent IDs and counts duplicates by itself. Trimming with ACKED may
 * raise max_deleted at a replica. */
static inline void
forget_local_state(struct allocator *a, const struct entry *e)
{
	struct stream_value *s = stream_of(entry_collection(e));
	forget_seen(a, s);
	for (unsigned i = 0; i < 8; i++)
		idmp_prune(a, &s->idmp, 0, primary->unix_ms);
	s->idmp.duplicates = 0;
	if (span_equal(entry_key(e), SPAN("{t}acked")))
		s->max_deleted = (struct stream_id){0, 0};
}

/* Compares DUMP payloads. They show the order of members, too, which is the same because both
 * servers have the same hash secret. */
static inline void
check_collection(const struct entry *e, const struct entry *other, const char *line)
{
	if (e->type == VALUE_STREAM) {
		forget_local_state(primary->data, e);
		forget_local_state(&replica.memory.table, other);
	}
	/* A collection changes its encoding for an item that may then find no memory. */
	struct collection_view views[2];
	const struct collection *ours = entry_open(e, &views[0]),
				*theirs = entry_open(other, &views[1]);
	if (refuses_memory && ours->encoding != theirs->encoding) {
		ck_assert_msg(collection_count(ours) == collection_count(theirs), "'%s'", line);
		return;
	}
	struct blob *a = rdb_value_dump(primary->data, e, &primary->rules, RDB_VERSION_NEWEST);
	struct blob *b = rdb_value_dump(&replica.memory.table, other, &replica.server->rules,
					RDB_VERSION_NEWEST);
	collection_check(ours);
	ck_assert_msg(a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0, "'%s'", line);
	ck_assert(entry_expire_ms(e) == entry_expire_ms(other));
	blob_release(primary->data, a);
	blob_release(&replica.memory.table, b);
}

static inline void
check_entry(void *owner, const struct entry *e)
{
	struct key key;
	const char *line = owner;
	keyspace_key(replica.server->keys, entry_key(e), &key);
	const struct entry *other = keyspace_find(replica.server->keys, &key, 0);
	ck_assert_msg(other != NULL, "not there after '%s'", line);
	ck_assert_msg(e->type == other->type, "'%s'", line);
	if (e->type != VALUE_STRING) {
		check_collection(e, other, line);
		return;
	}
	struct span a = entry_value(e), b = entry_value(other);
	ck_assert_msg(a.len == b.len && (a.len == 0 || memcmp(a.at, b.at, a.len) == 0),
		      "'%s': %zu %.*s, %zu %.*s", line, a.len, (int)a.len, (const char *)a.at,
		      b.len, (int)b.len, (const char *)b.at);
	ck_assert_msg(entry_expire_ms(e) == entry_expire_ms(other), "'%s': %lu, %lu", line,
		      entry_expire_ms(e), entry_expire_ms(other));
}

static inline void
check_same(char *line)
{
	keyspace_set_exclusive(primary->keys, true);
	ck_assert_msg(keyspace_count(primary->keys) == keyspace_count(replica.server->keys), "%s",
		      line);
	keyspace_slot_visit(primary->keys, key_slot((const uint8_t *)"{t}", 3), check_entry, line);
	keyspace_set_exclusive(primary->keys, false);
}
