/* tests/unit/app/data/persist/test_rdb_keys.c - RDB files of all versions load with the keys that a
 * stock server finds in them. */
#include "app/data/persist/rdb/rdb_keys.h"

#include "proto/base/bytes.h"
#include "tests/unit/app/data/persist/rdb_files.h"

#define FILES_MIN 14u

START_TEST(golden_files_load_as_in_redis_server)
{
	ck_assert_uint_ge(check_folder(GOLDEN_FILES, NULL), FILES_MIN);
}
END_TEST

/* The digest covers neither groups nor the value of a TTL. The replies are those of Redis 7.0. */
START_TEST(old_files_keep_groups_and_ttls)
{
	static struct rdb_keys keys;
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_int_eq(load(d, read_file(GOLDEN_FILES, "old-v9-stream.rdb"), &keys, 1),
			 RDB_KEYS_TAKEN);
	ck_assert_str_eq(
		say(d, "XPENDING stream g"),
		"*4\r\n:1\r\n$3\r\n5-0\r\n$3\r\n5-0\r\n*1\r\n*2\r\n$5\r\nalice\r\n$1\r\n1\r\n");
	ck_assert_str_eq(say(d, "XGROUP CREATECONSUMER stream g bob"), ":0\r\n");
	ck_assert_int_eq(load(d, read_file(GOLDEN_FILES, "old-v2-expiry-in-seconds.rdb"), &keys, 1),
			 RDB_KEYS_TAKEN);
	ck_assert_str_eq(say(d, "PEXPIRETIME later"), ":2114380800000\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(unsupported_contents_are_refused)
{
	static const struct {
		struct span file;
		enum rdb_keys_refusal refusal;
	} cases[] = {
		{SPAN("REDIS0003\xfe\x10\0\x01k\x01v\xff"), RDB_KEYS_OTHER_DATABASE},
		{SPAN("REDIS0008\xfe\0\x07\x01k\x05\x02\x01\0\xff"), RDB_KEYS_OTHER_TYPE},
		{SPAN("REDIS0010\xf5\x03lua\xff"), RDB_KEYS_FUNCTIONS},
		/* A zipmap whose only field has no value. */
		{SPAN("REDIS0003\xfe\0\x09\x01k\x04\x01\x01g\xff\xff"), RDB_KEYS_BAD_VALUE},
	};
	static struct rdb_keys keys;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct server_fixture *d = server_fixture_open(1);
		ck_assert_int_eq(load(d, cases[i].file, &keys, 3), cases[i].refusal);
		ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
		server_fixture_close(d);
	}
}
END_TEST

static void *
refuse_memory(struct allocator *a, size_t size)
{
	(void)a;
	(void)size;
	return NULL;
}

START_TEST(lack_of_memory_is_refused)
{
	static struct rdb_keys keys;
	struct server_fixture *d = server_fixture_open(1);
	void *(*alloc)(struct allocator *, size_t) = d->allocator.alloc;
	d->allocator.alloc = refuse_memory;
	ck_assert_int_eq(load(d, SPAN("REDIS0003\0\x01k\x01v\xff"), &keys, 97), RDB_KEYS_NO_MEMORY);
	/* The value is longer than the reader's scratch memory. */
	static uint8_t file[9000] = "REDIS0003\0\x01k\x60\0";
	ck_assert_int_eq(load(d, (struct span){file, sizeof(file)}, &keys, 97), RDB_KEYS_NO_ROOM);
	d->allocator.alloc = alloc;
	server_fixture_close(d);
}
END_TEST

/* Redis up to 6.2 could write them (its issue 8453), and later versions pass them over. */
START_TEST(collections_without_items_are_passed_over_and_counted)
{
	static const struct span files[] = {
		SPAN("REDIS0004\xfe\0\x01\x01l\0\x02\x01s\0\x05\x01z\0\x04\x01h\0\0\x01k\x01v\xff"),
		SPAN("REDIS0004\xfe\0\x0d\x01h\x0b\x0b\0\0\0\x0a\0\0\0\0\0\xff\0\x01k\x01v\xff"),
	};
	static const unsigned empty[] = {4, 1};
	static struct rdb_keys keys;
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		struct server_fixture *d = server_fixture_open(1);
		ck_assert_int_eq(load(d, files[i], &keys, 1000), RDB_KEYS_TAKEN);
		ck_assert(keys.done);
		ck_assert_uint_eq(keys.empty, empty[i]);
		ck_assert_str_eq(say(d, "KEYS *"), "*1\r\n$1\r\nk\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* Valkey 9: an import that is under way, and which slot the keys that follow are of. */
START_TEST(what_stands_between_keys_makes_none)
{
	static const struct span file =
		SPAN("VALKEY080\xf3\x03job\x01\x05\x07\xfe\0\xfa\x09slot-info\x07"
		     "1,1,0,0\0\x01k\x01v\xff\0\0\0\0\0\0\0\0");
	static struct rdb_keys keys;
	for (size_t piece = 1; piece <= file.len; piece++) {
		struct server_fixture *d = server_fixture_open(1);
		ck_assert_int_eq(load(d, file, &keys, piece), RDB_KEYS_TAKEN);
		ck_assert(keys.done);
		ck_assert_str_eq(say(d, "KEYS *"), "*1\r\n$1\r\nk\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* Valkey 9's type 22. A primary leaves out what is over, and a key that has nothing else; a replica
 * keeps it until its primary's HDEL. */
START_TEST(fields_have_the_times_of_a_file)
{
	static const struct span file =
		SPAN("VALKEY080\xfe\0\x16\x01h\x03\x01\x66\x01v\x00\xd8\xc3\x2c\xbb\x03\x00\x00"
		     "\x01g\x01w\xff\xff\xff\xff\xff\xff\xff\xff\x01o\x01w\x05\0\0\0\0\0\0\0"
		     "\x16\x01o\x01\x01o\x01w\x05\0\0\0\0\0\0\0\xff\0\0\0\0\0\0\0\0");
	static struct rdb_keys keys;
	for (size_t piece = 1; piece <= file.len; piece++) {
		struct server_fixture *d = server_fixture_open(1);
		ck_assert_int_eq(load(d, file, &keys, piece), RDB_KEYS_TAKEN);
		ck_assert(keys.done && keys.count == 1 && keys.expired == 1);
		ck_assert_str_eq(say(d, "HPEXPIRETIME h FIELDS 3 f g o"),
				 "*3\r\n:4102444800000\r\n:-1\r\n:-2\r\n");
		ck_assert_str_eq(say(d, "HLEN h"), ":2\r\n");
		server_fixture_close(d);
	}
	struct server_fixture *d = server_fixture_open(1);
	struct span in = file;
	rdb_keys_init(&keys, d->group.servers[0], &d->allocator, file.len);
	ck_assert_int_eq(rdb_keys_read(&keys, &in), RDB_KEYS_TAKEN);
	ck_assert(keys.done && keys.count == 2);
	rdb_keys_free(&keys);
	ck_assert_str_eq(say(d, "HLEN h"), ":3\r\n");
	ck_assert_str_eq(say(d, "EXISTS o"), ":1\r\n");
	ck_assert_str_eq(say(d, "HGETALL o"), "*0\r\n");
	server_fixture_close(d);
}
END_TEST

/* Appends a string of len times the letter, with a length of 32 bits. */
static uint8_t *
put_text(uint8_t *at, int letter, uint32_t len)
{
	*at = 0x80;
	store_be32(at + 1, len);
	memset(at + 5, letter, len);
	return at + 5 + len;
}

/* Names and values are longer than the reader's scratch, and each is cut by the end of a piece. */
START_TEST(long_keys_keep_their_names_beside_long_values)
{
	enum { NAME = 5000, VALUE = 20000 };
	static uint8_t file[FILE_MAX], name[NAME];
	static struct rdb_keys keys;
	uint8_t *at = mempcpy(file, "REDIS0004\xfe\0", 11);
	for (int letter = 'a'; letter <= 'd'; letter++) {
		bool is_hash = letter % 2 == 0;
		*at++ = is_hash ? RDB_TYPE_HASH : RDB_TYPE_STRING;
		at = put_text(at, letter, NAME);
		if (is_hash) {
			*at++ = 1;
			at = put_text(at, 'f', NAME);
		}
		at = put_text(at, 'v', VALUE);
	}
	*at++ = 0xff;
	struct server_fixture *d = server_fixture_open(1);
	struct keyspace *keyspace = d->group.servers[0]->keys;
	ck_assert_int_eq(load(d, (struct span){file, (size_t)(at - file)}, &keys, 97),
			 RDB_KEYS_TAKEN);
	for (int letter = 'a'; letter <= 'd'; letter++) {
		struct key key;
		memset(name, letter, NAME);
		keyspace_key(keyspace, (struct span){name, NAME}, &key);
		ck_assert_msg(keyspace_find(keyspace, &key, 0) != NULL, "key %c is missing",
			      letter);
	}
	server_fixture_close(d);
}
END_TEST

/* Redis: rdbLoadRioWithLoadingCtx(), for which only -1 is no expiry. */
START_TEST(keys_with_an_expiry_up_to_zero_have_expired)
{
	static const struct span file =
		SPAN("REDIS0004\xfe\0\xfc\0\0\0\0\0\0\0\0\0\x01z\x01v"
		     "\xfc\xfe\xff\xff\xff\xff\xff\xff\xff\0\x01n\x01v\0\x01k\x01v\xff");
	static struct rdb_keys keys;
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_int_eq(load(d, file, &keys, FILE_MAX), RDB_KEYS_TAKEN);
	ck_assert_uint_eq(keys.expired, 2);
	ck_assert_str_eq(say(d, "DBSIZE"), ":1\r\n");
	server_fixture_close(d);
}
END_TEST

/* Redis: rdbLoadRioWithLoadingCtx() with RDBFLAGS_FEED_REPL. */
START_TEST(a_primary_keeps_the_names_of_expired_keys)
{
	static struct rdb_keys keys;
	struct span in = SPAN("REDIS0004\xfa\x0erepl-stream-db\xc0\0\xfa\x0brepl-offset\xc0\x07"
			      "\xfa\x07repl-id\x28"
			      "0123456789012345678901234567890123456789"
			      "\xfd\x01\0\0\0\0\x01s\x01v\xfd\x01\0\0\0\x01\x01l\x01\x01v"
			      "\0\x01k\x01v\xff");
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	rdb_keys_init(&keys, server, &d->allocator, in.len);
	keys.dead_ms = LOADED_MS;
	keys.feeds_expired = true;
	ck_assert_int_eq(rdb_keys_read(&keys, &in), RDB_KEYS_TAKEN);
	ck_assert(keys.done && keys.count == 1 && keys.expired == 2);
	struct tree_cursor at;
	ck_assert_uint_eq(collection_count(keys.expired_names), 4); /* each with its database */
	tree_seek(&keys.expired_names->items, 3, &at);
	ck_assert(span_equal(tree_item(&at).name, SPAN("l")));
	rdb_keys_free(&keys);
	server_fixture_close(d);
}
END_TEST

static size_t
put_length(uint8_t *at, unsigned n)
{
	const uint8_t bytes[] = {0x80, 0, (uint8_t)(n >> 16), (uint8_t)(n >> 8), (uint8_t)n};
	memcpy(at, bytes, sizeof(bytes));
	return sizeof(bytes);
}

static size_t
put_formatted(uint8_t *at, const char *format, unsigned n)
{
	unsigned len = (unsigned)sprintf((char *)at + 5, format, n);
	return put_length(at, len) + len;
}

/* Returns about 200 KB of keys in one slot. Each has up to count members, which are formatted from
 * their numbers. */
static struct span
file_with(enum rdb_type type, unsigned count, const char *format)
{
	static uint8_t file[16 << 20] = "REDIS0004";
	size_t len = 9;
	for (unsigned key = 0; len < 200000; key++) {
		unsigned members =
			type == RDB_TYPE_STRING ? 1 : count - key * 7919 % (count / 2 + 1);
		file[len++] = (uint8_t)type;
		len += put_formatted(file + len, "{k}%u", key);
		len += type == RDB_TYPE_STRING ? 0 : put_length(file + len, members);
		for (unsigned i = 0; i < members * (type == RDB_TYPE_HASH ? 2 : 1); i++) {
			const double score = i;
			len += put_formatted(file + len, format, i);
			memcpy(file + len, &score, sizeof(score));
			len += type == RDB_TYPE_ZSET ? sizeof(score) : 0;
		}
	}
	file[len++] = 0xff;
	return (struct span){file, len};
}

/* A replica refuses a full sync by this estimate, or else deletes its keys. */
START_TEST(the_estimate_of_memory_is_close_to_what_a_load_takes)
{
	static const enum rdb_type types[] = {RDB_TYPE_STRING, RDB_TYPE_LIST, RDB_TYPE_SET,
					      RDB_TYPE_HASH, RDB_TYPE_ZSET};
	static const char *const formats[] = {"%u", "1%018u", "u%03u", "u%0100u", "u%05000u"};
	static const unsigned counts[] = {1, 100, 600, 30000};
	static struct rdb_keys reads = {.only_reads = true}, loads;
	for (unsigned i = 0; i < 5 * 5 * 4 - 5; i++) { /* the last five would not fit in the file */
		struct span file = file_with(types[i % 5], counts[i / 25], formats[i / 5 % 5]);
		struct server_fixture *d = server_fixture_open(1);
		size_t before = keyspace_used(d->group.servers[0]->keys);
		ck_assert_int_eq(load(d, file, &reads, 3000), RDB_KEYS_TAKEN);
		ck_assert_uint_eq(keyspace_used(d->group.servers[0]->keys), before);
		ck_assert_int_eq(load(d, file, &loads, file.len), RDB_KEYS_TAKEN);
		size_t used = keyspace_used(d->group.servers[0]->keys) - before;
		double ratio = (double)reads.estimate.bytes / (double)used;
		/* A table takes 14 to 26 bytes for each key, and the smallest values take 5. */
		bool is_tiny = types[i % 5] != RDB_TYPE_STRING && used < 45 * reads.estimate.keys;
		ck_assert_msg(ratio > 0.88 && ratio < (is_tiny ? 1.15 : 1.12),
			      "case %u: %.2f of %zu bytes", i, ratio, used);
		server_fixture_close(d);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_keys", golden_files_load_as_in_redis_server,
			 old_files_keep_groups_and_ttls, unsupported_contents_are_refused,
			 lack_of_memory_is_refused, a_primary_keeps_the_names_of_expired_keys,
			 collections_without_items_are_passed_over_and_counted,
			 what_stands_between_keys_makes_none, fields_have_the_times_of_a_file,
			 long_keys_keep_their_names_beside_long_values,
			 keys_with_an_expiry_up_to_zero_have_expired,
			 the_estimate_of_memory_is_close_to_what_a_load_takes);
}
