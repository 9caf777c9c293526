/* tests/unit/app/db/cmd/values/test_rdb_value.c - values written in pieces are, put together, what
 * they are in one: every type, every window. And what files of four stock versions hold has
 * here the digest that it had there.
 */
#include <stdio.h>

#include "app/db/cmd/values/rdb_value.h"
#include "app/db/store/field_times.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/proto/rdb/golden.h"
#include "tests/unit/runner.h"

#define WHOLE_MAX  ((size_t)64 * 1024)
#define WINDOW_MAX 300u

static const struct collection_rules *rules; /* of the desk's values */

static const struct entry *
entry_of(const struct server_fixture *d, const char *name)
{
	struct keyspace *keys = d->group.servers[0]->keys;
	struct key key;
	keyspace_key(keys, (struct span){(const uint8_t *)name, strlen(name)}, &key);
	return keyspace_find(keys, &key, 0);
}

static size_t
write_whole(const struct entry *e, uint8_t *at)
{
	struct rdb_value_out out;
	rdb_value_out_begin(&out, e, rules, RDB_VERSION_VALKEY);
	struct rdb_writer w;
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	ck_assert(rdb_writer_window(&w, at, WHOLE_MAX));
	ck_assert(rdb_value_write(&w, &out));
	return rdb_writer_take(&w);
}

static size_t
write_pieces(const struct entry *e, uint8_t *at, size_t window, uint64_t items)
{
	struct rdb_value_out out;
	rdb_value_out_begin(&out, e, rules, RDB_VERSION_VALKEY);
	struct rdb_writer w;
	size_t len = 0;
	bool done = false;
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	while (!done) {
		done = rdb_writer_window(&w, at + len, window) &&
		       rdb_value_write_some(&w, &out, items) && out.left == 0;
		len += rdb_writer_take(&w);
		ck_assert_uint_le(len, WHOLE_MAX);
	}
	return len;
}

static void
check_value(const struct server_fixture *d, const char *name)
{
	static uint8_t whole[WHOLE_MAX], pieces[WHOLE_MAX + WINDOW_MAX];
	const struct entry *e = entry_of(d, name);
	ck_assert_ptr_nonnull(e);
	size_t len = write_whole(e, whole), most = rdb_value_size_max(e, SIZE_MAX);
	ck_assert_uint_le(len, most);
	ck_assert_uint_gt(rdb_value_size_max(e, most / 2), most / 2);
	for (size_t window = 1; window <= WINDOW_MAX; window++) {
		ck_assert_uint_eq(write_pieces(e, pieces, window, UINT64_MAX), len);
		ck_assert_int_eq(memcmp(whole, pieces, len), 0);
		ck_assert_uint_eq(write_pieces(e, pieces, window, 1 + window % 7), len);
		ck_assert_int_eq(memcmp(whole, pieces, len), 0);
	}
}

START_TEST(pieces_of_any_size_are_the_whole)
{
	struct server_fixture *d = server_fixture_open(1);
	char text[700];
	say(d, "SET text 0123456789012345678901234567890123456789");
	say(d, "SET number 12345");
	say(d, "RPUSH list a 1 -70000 bcdefghijklmnopqrstuvwxyz");
	say(d, "SADD numbers 1 2 3 400");
	say(d, "HSET hash field value 1 2  3");
	say(d, "HSETEX timed PXAT 4102444800000 FIELDS 2 field value 1 2");
	rules = &d->group.servers[0]->rules;
	say(d, "ZADD zset 1 a -1.5 b inf c");
	for (int i = 0; i < 200; i++) {
		snprintf(text, sizeof(text), "RPUSH list %0*d", 1 + i * 3, i);
		say(d, text);
		snprintf(text, sizeof(text), "ZADD zset %d.5 member%d", i * 7 % 50, i);
		say(d, text);
		snprintf(text, sizeof(text), "HSET hash %d %0*d", i, (uint8_t)(1 + i), i);
		say(d, text);
		snprintf(text, sizeof(text), "HSET timed %d %0*d", i, (uint8_t)(1 + i), i);
		say(d, text);
		snprintf(text, sizeof(text), "HPEXPIREAT timed %d FIELDS 1 %d", 2000000000 + i,
			 i / 2);
		say(d, text);
		snprintf(text, sizeof(text), "SADD set %d name%d", i, i);
		say(d, text);
	}
	static const char *const names[] = {"text",    "number", "list", "set",
					    "numbers", "hash",   "zset", "timed"};
	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		check_value(d, names[i]);
	server_fixture_close(d);
}
END_TEST

/* Valkey 9.1's DUMP of the hash, with rdbcompression no. */
START_TEST(a_small_hash_becomes_the_listpack_of_a_stock_server)
{
	static const struct span want =
		SPAN("\020\052\052\000\000\000\006\000\205field\006\205value\006\001\001\361x\354"
		     "\003\203\060\060\067\004\364\377\377\377\377\377\377\377\177\011\377");
	struct server_fixture *d = server_fixture_open(1);
	uint8_t *got = malloc(WHOLE_MAX);
	struct rdb_writer w;
	say(d, "HSET hash field value 1 -5000 007 9223372036854775807");
	const struct entry *e = entry_of(d, "hash");
	struct rdb_value_out out;
	rdb_value_out_begin(&out, e, NULL, RDB_VERSION_WRITTEN);
	rdb_value_prefer_listpack(&out);
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	ck_assert(rdb_writer_window(&w, got, rdb_value_size_max(e, SIZE_MAX)) &&
		  rdb_write_type(&w, out.type) && rdb_value_write(&w, &out));
	ck_assert(span_equal((struct span){got, rdb_writer_take(&w)}, want));
	free(got);
	server_fixture_close(d);
}
END_TEST

/* ---- files of stock nodes ---- */

static uint64_t
expiry_of(const struct rdb_item *item)
{
	return item->expire_ms == RDB_NO_EXPIRE ? 0 : (uint64_t)item->expire_ms;
}

static void
put_value(struct server_fixture *d, struct rdb_value *value, const struct rdb_item *item)
{
	struct keyspace *keys = d->group.servers[0]->keys;
	struct key key;
	keyspace_key(keys, item->key, &key);
	struct collection *c;
	ck_assert_int_eq(rdb_value_take(value, &c), RDB_VALUE_OK);
	ck_assert_ptr_nonnull(c);
	ck_assert_int_eq(keyspace_put_collection(keys, &key, c, expiry_of(item)), KEY_OK);
}

/* Of one event, unless it is of a type that is not there yet. */
static void
take_event(struct server_fixture *d, struct rdb_value *value, enum rdb_event event,
	   const struct rdb_item *item)
{
	struct server *server = d->group.servers[0];
	struct key key;
	if (event == RDB_STRING && item->type == RDB_TYPE_STRING) {
		keyspace_key(server->keys, item->key, &key);
		ck_assert_int_eq(keyspace_put(server->keys, &key, item->bytes, expiry_of(item)),
				 KEY_OK);
	} else if (event == RDB_KEY && rdb_value_known(item->type)) {
		ck_assert(rdb_value_begin(value, server->data, &server->rules, item->type, true));
	} else if (event == RDB_VALUE_END && (value->c != NULL || value->items.c != NULL)) {
		put_value(d, value, item);
	} else if ((value->c != NULL || value->items.c != NULL)) {
		ck_assert_int_eq(rdb_value_part(value, event, item), RDB_VALUE_OK);
	}
}

static void
load_golden(struct server_fixture *d, const char *name)
{
	static uint8_t room[WHOLE_MAX], scratch[4096];
	struct span file = read_golden(name, "rdb"), in = file;
	struct rdb_limits limits = {
		.string_max = sizeof(room), .count_max = UINT32_MAX, .size = file.len};
	struct rdb_value value = {0};
	struct rdb_reader reader;
	enum rdb_event event;
	rdb_reader_init(&reader, &limits, scratch, sizeof(scratch));
	while ((event = rdb_read(&reader, &in)) < RDB_FILE_END) {
		ck_assert_int_ne(event, RDB_MORE);
		if (event == RDB_ROOM)
			rdb_reader_room(&reader, room);
		else
			take_event(d, &value, event, &reader.item);
	}
	ck_assert_int_eq(event, RDB_FILE_END);
	free((void *)(uintptr_t)file.at);
}

/* Each line: key, type, encoding, "digest", digest ... From 7.2 on, digests of sorted sets are over
 * another text of the same scores. */
static void
check_digests(const char *name)
{
	struct server_fixture *d = server_fixture_open(1);
	struct span text = read_golden(name, "txt");
	char key[64], type[64], digest[64], command[128], want[80];
	unsigned equal = 0;
	load_golden(d, name);
	for (const char *line = (const char *)text.at; line != NULL && *line != '\0';
	     line = strchr(line, '\n') + 1) {
		if (sscanf(line, "%63s %63s %*s digest %63s", key, type, digest) != 3)
			break;                /* the last one */
		if (entry_of(d, key) == NULL) /* of a type that is not there yet */
			continue;
		if (strcmp(type, "zset") == 0 && strcmp(name, "redis-7.0.15") != 0)
			continue;
		snprintf(command, sizeof(command), "DEBUG DIGEST-VALUE %s", key);
		snprintf(want, sizeof(want), "*1\r\n+%s\r\n", digest);
		ck_assert_msg(strcmp(say(d, command), want) == 0, "%s, %s: %s", name, key,
			      d->reply);
		equal++;
	}
	ck_assert_uint_ge(equal, 16);
	free((void *)(uintptr_t)text.at);
	server_fixture_close(d);
}

START_TEST(values_of_stock_files_have_their_digests)
{
	for (unsigned i = 0; i < GOLDEN_COUNT; i++)
		check_digests(golden[i]);
}
END_TEST

/* Redis: rdbLoadObject() refuses a set that has a member twice. */
START_TEST(a_bad_value_is_told_from_a_lack_of_memory)
{
	const struct collection_rules plain = {0};
	const struct rdb_item member = {.bytes = SPAN("member")};
	struct limited memory;
	struct rdb_value v;
	limited_init(&memory);
	ck_assert(rdb_value_begin(&v, &memory.table, &plain, RDB_TYPE_SET, true));
	ck_assert_int_eq(rdb_value_part(&v, RDB_STRING, &member), RDB_VALUE_OK);
	ck_assert_int_eq(rdb_value_part(&v, RDB_STRING, &member), RDB_VALUE_BAD);
	rdb_value_free(&v);
	static const uint8_t types[] = {RDB_TYPE_LIST, RDB_TYPE_SET, RDB_TYPE_HASH};
	for (size_t i = 0; i < sizeof(types); i++) {
		ck_assert(rdb_value_begin(&v, &memory.table, &plain, types[i], true));
		memory.refuse_in = 1;
		ck_assert_int_eq(rdb_value_part(&v, RDB_STRING, &member), RDB_VALUE_NO_MEMORY);
		rdb_value_free(&v);
	}
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(a_hash_with_times_needs_no_more_memory_while_it_loads)
{
	const struct collection_rules plain = {0};
	struct limited memory;
	struct rdb_value v;
	struct collection *c;
	char name[101];
	limited_init(&memory);
	ck_assert(rdb_value_begin(&v, &memory.table, &plain, RDB_TYPE_HASH_TTL, true));
	for (int i = 0; i < 10000; i++) {
		snprintf(name, sizeof(name), "%0100d", i);
		struct rdb_item item = {.bytes = span_of(name),
					.time_ms = i % 9 > 0 ? i : RDB_NO_EXPIRE};
		ck_assert_int_eq(rdb_value_part(&v, RDB_STRING, &item), RDB_VALUE_OK);
		item.bytes = SPAN("value");
		ck_assert_int_eq(rdb_value_part(&v, RDB_STRING, &item), RDB_VALUE_OK);
		ck_assert_int_eq(rdb_value_part(&v, RDB_TIME, &item), RDB_VALUE_OK);
	}
	size_t loading = memory.table.used;
	ck_assert_int_eq(rdb_value_take(&v, &c), RDB_VALUE_OK);
	ck_assert_uint_le(loading, memory.table.used + memory.table.used / 20);
	for (int i = 0; i < 10000; i++) {
		snprintf(name, sizeof(name), "%0100d", i);
		ck_assert_uint_eq(field_time(&plain, c, span_of(name)),
				  i % 9 > 0 ? (uint64_t)i : FIELD_FOREVER);
	}
	collection_destroy(&memory.table, c);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_value", pieces_of_any_size_are_the_whole,
			 a_small_hash_becomes_the_listpack_of_a_stock_server,
			 values_of_stock_files_have_their_digests,
			 a_bad_value_is_told_from_a_lack_of_memory,
			 a_hash_with_times_needs_no_more_memory_while_it_loads);
}
