/* tests/unit/app/data/persist/test_rdb_newer.c - files and payloads of Redis 7.4 to 8.8 and Valkey
 * 9. The expected replies are those of the servers that wrote them. */
#include "app/db/store/blob.h"
#include "proto/rdb/dump.h"
#include "tests/unit/app/data/persist/rdb_files.h"
#include "tests/unit/app/db/cmd/recorded.h"
#include "tests/unit/app/db/store/limited.h"

#define PAYLOAD_MAX 1024u
#define QUERIES_MIN 14u

static const char *const servers[] = {"redis-7.4.7", "redis-8.6.2", "redis-8.8.0", "valkey-9.1.0"};
static struct rdb_keys keys;

static struct server_fixture *
open_with(const char *server, size_t piece)
{
	char name[64];
	struct server_fixture *d = server_fixture_open(1);
	snprintf(name, sizeof(name), "%s.rdb", server);
	ck_assert_int_eq(load(d, read_file(GOLDEN_NEWER, name), &keys, piece), RDB_KEYS_TAKEN);
	ck_assert(keys.done);
	return d;
}

static void
check_queries(struct server_fixture *d, const char *server)
{
	char path[1024];
	snprintf(path, sizeof(path), GOLDEN_NEWER "/%s.txt", server);
	ck_assert_uint_ge(check_recorded(d, path), QUERIES_MIN);
}

START_TEST(files_load_with_all_their_state)
{
	for (size_t i = 0; i < sizeof(servers) / sizeof(servers[0]); i++)
		for (size_t piece = 1; piece < 5000; piece *= 7) {
			struct server_fixture *d = open_with(servers[i], piece);
			check_queries(d, servers[i]);
			server_fixture_close(d);
		}
}
END_TEST

/* Pollis saved each of them after it had loaded the stock server's file. */
START_TEST(files_of_pollis_load_with_all_their_state)
{
	static const char *const files[][2] = {{"pollis-rdb-12", "redis-7.4.7"},
					       {"pollis-rdb-14", "redis-8.8.0"},
					       {"pollis-rdb-80", "valkey-9.1.0"}};
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		struct server_fixture *d = open_with(files[i][0], FILE_MAX);
		check_queries(d, files[i][1]);
		server_fixture_close(d);
	}
}
END_TEST

START_TEST(each_allocation_of_a_load_may_fail)
{
	static struct limited memory;
	enum rdb_keys_refusal refusal = RDB_KEYS_NO_MEMORY;
	unsigned refused = 0;
	for (unsigned n = 1; memory.refuse_in == 0; n++) {
		limited_init(&memory);
		struct server_fixture *d = server_fixture_open_with(1, &memory.table);
		memory.refuse_in = n;
		refusal = load(d, read_file(GOLDEN_NEWER, "redis-8.8.0.rdb"), &keys, FILE_MAX);
		ck_assert(refusal == RDB_KEYS_TAKEN || refusal == RDB_KEYS_NO_MEMORY);
		refused += refusal == RDB_KEYS_NO_MEMORY;
		server_fixture_close(d);
		ck_assert_uint_eq(memory.table.used, 0);
	}
	ck_assert_int_eq(refusal, RDB_KEYS_TAKEN);
	ck_assert_uint_gt(refused, 30);
}
END_TEST

static const char *
restore(struct server_fixture *d, const char *key, struct span payload)
{
	struct span argv[] = {SPAN("RESTORE"),
			      {(const uint8_t *)key, strlen(key)},
			      SPAN("0"),
			      payload,
			      SPAN("REPLACE")};
	return say_words(d, argv, 5);
}

/* Replaces a key by its payload of that version, which must be the same when it is written a byte
 * at a time. Returns the payload's type. */
static uint8_t
write_and_restore(struct server_fixture *d, const char *key, enum rdb_version version)
{
	struct server *server = d->group.servers[0];
	const struct entry *e = find_key(server, (struct span){(const uint8_t *)key, strlen(key)});
	struct blob *whole = rdb_value_dump(server->data, e, &server->rules, version);
	struct rdb_value_out out;
	rdb_value_out_begin(&out, e, &server->rules, version);
	struct rdb_writer w;
	uint8_t bytes[PAYLOAD_MAX];
	size_t len = 0;
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	for (bool done = false; !done; len += rdb_writer_take(&w)) {
		ck_assert_uint_lt(len, sizeof(bytes));
		done = rdb_writer_window(&w, bytes + len, 1) && rdb_value_write(&w, &out);
	}
	ck_assert_uint_eq(1 + len + RDB_DUMP_FOOTER_SIZE, whole->len);
	ck_assert_mem_eq(bytes, whole->bytes + 1, len);
	ck_assert_uint_le(len, rdb_value_size_max(e, SIZE_MAX));
	ck_assert_str_eq(restore(d, key, (struct span){whole->bytes, whole->len}), "+OK\r\n");
	blob_release(server->data, whole);
	return out.type;
}

START_TEST(written_values_keep_all_their_state)
{
	struct server_fixture *d = open_with("redis-8.8.0", FILE_MAX);
	ck_assert_uint_eq(write_and_restore(d, "small", RDB_VERSION_FIELD_TTLS), 24);
	ck_assert_uint_eq(write_and_restore(d, "large", RDB_VERSION_VALKEY), 22);
	ck_assert_uint_eq(write_and_restore(d, "large", RDB_VERSION_NEWEST), 24);
	ck_assert_uint_eq(write_and_restore(d, "stream", RDB_VERSION_NEWEST), 19);
	ck_assert_uint_eq(write_and_restore(d, "once", RDB_VERSION_NEWEST), 27);
	ck_assert_uint_eq(write_and_restore(d, "jobs", RDB_VERSION_NEWEST), 27);
	check_queries(d, "redis-8.8.0");
	server_fixture_close(d);
}
END_TEST

START_TEST(released_entries_stay_pending_in_version_10)
{
	struct server_fixture *d = open_with("redis-8.8.0", FILE_MAX);
	ck_assert_uint_eq(write_and_restore(d, "jobs", RDB_VERSION_WRITTEN), 19);
	ck_assert_ptr_nonnull(strstr(say(d, "XPENDING jobs g"), "$5\r\nalice\r\n$1\r\n3\r\n"));
	ck_assert_str_eq(say(d, "XCLAIM jobs h bob 1000000 4 JUSTID"), "*1\r\n$3\r\n4-0\r\n");
	server_fixture_close(d);
}
END_TEST

/* The count decides the version of a snapshot. */
START_TEST(extended_streams_are_counted)
{
	static const struct {
		const char *command;
		unsigned count;
	} steps[] = {
		{"PING", 2},
		{"COPY jobs copy", 3},
		{"EXPIRE copy 100", 3},
		{"RENAME copy other", 3},
		{"XACK other g 1 3", 3},
		{"XGROUP DESTROY other h", 2},
		{"SET once v", 1},
		{"XNACK stream g FAIL IDS 1 1-1", 2},
		{"XCLAIM stream g bob 0 1-1", 1},
		{"XCFGSET stream IDMP-MAXSIZE 5", 2},
		{"DEL jobs", 1},
		{"XADD new IDMP p i * f v", 2},
		{"FLUSHALL", 0},
	};
	struct server_fixture *d = open_with("redis-8.8.0", FILE_MAX);
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		ck_assert_int_ne(say(d, steps[i].command)[0], '-');
		ck_assert_msg(keyspace_sums(d->group.servers[0]->keys).extended_streams ==
				      steps[i].count,
			      "%s", steps[i].command);
	}
	server_fixture_close(d);
}
END_TEST

static void
check_refusal(struct span file, enum rdb_keys_refusal refusal, const char *detail)
{
	char text[RDB_KEYS_DETAIL_SIZE];
	for (unsigned dry = 0; dry < 2; dry++) {
		struct server_fixture *d = server_fixture_open(1);
		keys.only_reads = dry;
		ck_assert_int_eq(load(d, file, &keys, 3), refusal);
		ck_assert(rdb_keys_refusal_detail(&keys, text) == (detail[0] != '\0'));
		ck_assert_str_eq(text, detail);
		server_fixture_close(d);
	}
	keys.only_reads = false;
}

START_TEST(unsupported_data_is_refused_by_name)
{
	check_refusal(read_file(GOLDEN_NEWER, "redis-8.8.0-array.rdb"), RDB_KEYS_OTHER_TYPE,
		      "RDB version 14, type 28 (array), key \"key\" in database 0");
	check_refusal(read_file(GOLDEN_NEWER, "redis-8.8.0-vector-set.rdb"), RDB_KEYS_OTHER_TYPE,
		      "RDB version 14, type 7 (vector set), key \"key\" in database 0");
	check_refusal(SPAN("REDIS0012\x07\x01k\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03"),
		      RDB_KEYS_OTHER_TYPE,
		      "RDB version 12, type 7 (module ReJSON-RL), key \"k\" in database 0");
	check_refusal(SPAN("REDIS0012\xf7\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03"),
		      RDB_KEYS_OTHER_TYPE, "RDB version 12, aux data of module ReJSON-RL");
	check_refusal(SPAN("VALKEY081\x17\x01k"), RDB_KEYS_OTHER_TYPE,
		      "RDB version 81, type 23 (path hash), key \"k\" in database 0");
	check_refusal(SPAN("REDIS0080"), RDB_KEYS_BAD, "RDB version 80");
	check_refusal(SPAN("REDIS0014\xf0"), RDB_KEYS_BAD, "RDB version 14, opcode 240");
	check_refusal(SPAN("REDIS0014\xf3\1META\5\1x\0\0\1k\1v"), RDB_KEYS_OTHER_TYPE,
		      "RDB version 14, opcode 243 (metadata of a module), key \"k\" in database 0");
	check_refusal(SPAN("REDIS0017\0\1j\1v\xf1\0\1k\1v"), RDB_KEYS_OTHER_TYPE,
		      "RDB version 17, opcode 241 (BLESS NO-EVICT), key \"k\" in database 0");
	check_refusal(SPAN("VALKEY080\x18\x01k"), RDB_KEYS_BAD,
		      "RDB version 80, type 24 (unknown), key \"k\" in database 0");
	check_refusal(SPAN("REDIS0014\xfe\x10"), RDB_KEYS_OTHER_DATABASE, "");
}
END_TEST

#define UNSUMMED(version) version "\0\0\0\0\0\0\0\0\0"
#define LATER             "\0\xd8\xc3\x2c\xbb\x03\0\0" /* 4102444800000 */

/* Redis 8.8 accepts and refuses the same payloads of versions 12 and 14. Valkey 9.1 and Redis 7.0
 * refuse a checksum of 0. */
START_TEST(payloads_are_validated_as_in_redis)
{
	static const char ttl[] = "*1\r\n:4102444800000\r\n", bad[] = "-ERR Bad data format\r\n";
	static const char footer[] = "-ERR DUMP payload version or checksum are wrong\r\n";
	static const struct {
		struct span payload;
		const char *reply; /* of RESTORE if it is an error, else of HPEXPIRETIME */
	} cases[] = {
		{SPAN("\x16\x01\x81\0\0\x03\xbb\x2c\xc3\xd8\0\x01g\x01v" UNSUMMED("\x0c")), ttl},
		{SPAN("\x17\x17\x17\0\0\0\x03\0\x81g\x02\x81v\x02\xf4" LATER
		      "\x09\xff" UNSUMMED("\x0c")),
		 ttl},
		{SPAN("\x18" LATER "\x01\x01\x01g\x01v" UNSUMMED("\x0e")), ttl},
		/* An expiry that is too late, one that is missing, and one that is a string. */
		{SPAN("\x18" LATER "\x01\x81\0\x01\0\0\0\0\0\0\x01g\x01v" UNSUMMED("\x0e")), bad},
		{SPAN("\x19" LATER "\x0d\x0d\0\0\0\x02\0\x81g\x02\x81v\x02\xff" UNSUMMED("\x0e")),
		 bad},
		{SPAN("\x19" LATER
		      "\x10\x10\0\0\0\x03\0\x81g\x02\x81v\x02\x81x\x02\xff" UNSUMMED("\x0e")),
		 bad},
		{SPAN("\x04\x01\x01g\x01v" UNSUMMED("\x0a")), footer},
		{SPAN("\x04\x01\x01g\x01v" UNSUMMED("\x50")), footer},
		{SPAN("\x04\x01\x01g\x01v" UNSUMMED("\x51")), footer},
		{SPAN("\x18" LATER "\x01\x01\x01g\x01v" UNSUMMED("\x10")), ttl},
	};
	struct server_fixture *d = server_fixture_open(1);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		if (restore(d, "k", cases[i].payload)[0] == '+')
			say(d, "HPEXPIRETIME k FIELDS 1 g");
		ck_assert_msg(strcmp(d->reply, cases[i].reply) == 0, "case %zu: %s", i, d->reply);
		say(d, "DEL k");
	}
	ck_assert_str_eq(
		restore(d, "k", SPAN("\x1c\0" UNSUMMED("\x0e"))),
		"-ERR Bad data format: type 28 (array) of RDB version 14 is not supported\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(idle_times_and_lfu_counters_are_loaded)
{
	const struct span file =
		SPAN("REDIS0004\xf8\x43\xe8\x02\x01i\x01\x01v\xf9\x25\0\x01n\x01v\xff");
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_int_eq(load(d, file, &keys, FILE_MAX), RDB_KEYS_TAKEN);
	d->unix_ms = 1700000000500;
	ck_assert_str_eq(say(d, "OBJECT IDLETIME i"), ":1000\r\n");
	ck_assert_str_eq(say(d, "CONFIG SET maxmemory-policy allkeys-lfu"), "+OK\r\n");
	say(d, "FLUSHALL");
	ck_assert_int_eq(load(d, file, &keys, FILE_MAX), RDB_KEYS_TAKEN);
	d->unix_ms = 1700000000500;
	ck_assert_str_eq(say(d, "OBJECT FREQ n"), ":37\r\n");
	server_fixture_close(d);
}
END_TEST

static void
note_import(void *owner, struct span job, uint16_t first, uint16_t last)
{
	char *text = owner;
	snprintf(text + strlen(text), 32, "%.*s %u-%u,", (int)job.len, (const char *)job.at, first,
		 last);
}

START_TEST(slot_imports_of_valkey_are_reported)
{
	struct server_fixture *d = server_fixture_open(1);
	struct span in = SPAN("VALKEY080\xf3\x03job\x03\x05\x07\x09\x7f\xff\x02\x01");
	char text[128] = "";
	rdb_keys_init(&keys, d->group.servers[0], &d->allocator, UINT64_MAX);
	keys.slot_import = note_import;
	keys.owner = text;
	ck_assert_int_eq(rdb_keys_read(&keys, &in), RDB_KEYS_BAD_VALUE); /* the range 2-1 */
	ck_assert_str_eq(text, "job 5-7,job 9-16383,");
	rdb_keys_free(&keys);
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_newer", files_load_with_all_their_state,
			 files_of_pollis_load_with_all_their_state,
			 each_allocation_of_a_load_may_fail, written_values_keep_all_their_state,
			 released_entries_stay_pending_in_version_10, extended_streams_are_counted,
			 unsupported_data_is_refused_by_name, payloads_are_validated_as_in_redis,
			 idle_times_and_lfu_counters_are_loaded,
			 slot_imports_of_valkey_are_reported);
}
