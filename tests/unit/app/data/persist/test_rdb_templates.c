/* tests/unit/app/data/persist/test_rdb_templates.c - the hash templates of RDB version 15. No
 * server wrote these bytes: they follow the layout that rdbLoadObject() of Redis 8.10 reads. */
#include "tests/unit/app/data/persist/rdb_files.h"
#include "tests/unit/app/db/store/limited.h"

/* The fields 7 and "name", with the values "x" and 5. */
#define NAMES             "\x02\xc0\x07\x04name"
#define PACKED_NAMES      "\x0f\x0f\0\0\0\x02\0\x07\x01\x84name\x05\xff"
#define VALUES            "\x01x\xc0\x05"
#define PACKED_VALUES(id) "\x0e\x0e\0\0\0\x03\0" id "\x01\x81x\x02\x05\x01\xff"
#define FIELDS            "*4\r\n$1\r\n7\r\n$1\r\nx\r\n$4\r\nname\r\n$1\r\n5\r\n"

#define TEMPLATES      "\xf2\x09" NAMES "\xf2\x03\x01\x01z"
#define FILE_OF(items) SPAN("REDIS0015" items "\xff\0\0\0\0\0\0\0\0")
#define PAYLOAD(value) SPAN(value "\x0f\0\0\0\0\0\0\0\0\0")

static struct rdb_keys keys;
/* clang-format off */
static const struct span every_form = FILE_OF(
	TEMPLATES
	"\x1d\x01k\0" PACKED_NAMES PACKED_VALUES("\x03")
	"\x1d\x01l\x01" NAMES PACKED_VALUES("\x03")
	"\x1e\x01m" PACKED_VALUES("\x09")
	"\x1f\x01n\0" PACKED_NAMES VALUES
	"\x1f\x01o\x01" NAMES VALUES
	"\x20\x01p\x09" VALUES
	"\x20\x01q\x03\x01v");
/* clang-format on */

START_TEST(every_form_becomes_a_hash_however_the_file_is_cut)
{
	for (size_t piece = 1; piece < 2 * every_form.len; piece += 1 + piece / 2) {
		struct server_fixture *d = server_fixture_open(1);
		for (unsigned run = 0; run < 2; run++) {
			keys.only_reads = run == 0;
			ck_assert_int_eq(load(d, every_form, &keys, piece), RDB_KEYS_TAKEN);
			ck_assert(keys.done);
		}
		for (char line[] = "HGETALL k"; line[8] <= 'p'; line[8]++)
			ck_assert_str_eq(say(d, line), FIELDS);
		ck_assert_str_eq(say(d, "HGETALL q"), "*2\r\n$1\r\nz\r\n$1\r\nv\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* A replica keeps its old keys if this estimate is more than its memory. */
START_TEST(the_estimate_of_memory_has_the_names_of_each_hash)
{
	enum { NAME_LEN = 0x2000, HASHES = 4 };
	static const struct span head = SPAN("REDIS0015\xf2\x09\x02\x01z\x60\0");
	/* clang-format off */
	static const struct span tail = SPAN(
		"\x1e\x01k" PACKED_VALUES("\x09")
		"\x1e\x01l" PACKED_VALUES("\x09")
		"\x20\x01m\x09" VALUES
		"\x20\x01n\x09" VALUES
		"\xff\0\0\0\0\0\0\0\0");
	/* clang-format on */
	static uint8_t bytes[2 * NAME_LEN];
	static struct rdb_keys reads = {.only_reads = true};
	struct span file = {bytes, head.len + NAME_LEN + tail.len};
	memcpy(bytes, head.at, head.len);
	memcpy(bytes + head.len + NAME_LEN, tail.at, tail.len);
	struct server_fixture *d = server_fixture_open(1);
	size_t before = keyspace_used(d->group.servers[0]->keys);
	ck_assert_int_eq(load(d, file, &reads, 7), RDB_KEYS_TAKEN);
	ck_assert_int_eq(load(d, file, &keys, 7), RDB_KEYS_TAKEN);
	ck_assert_uint_ge(reads.estimate.bytes, (size_t)HASHES * NAME_LEN);
	ck_assert_uint_le(reads.estimate.bytes, keyspace_used(d->group.servers[0]->keys) - before);
	server_fixture_close(d);
}
END_TEST

START_TEST(the_reader_needs_the_size_of_a_template_from_its_caller)
{
	static const enum rdb_event events[] = {
		RDB_VERSION,   RDB_TEMPLATE, RDB_COUNT,          RDB_FIELD,       RDB_FIELD,
		RDB_VALUE_END, RDB_KEY,      RDB_FIELD_LISTPACK, RDB_STRING,      RDB_STRING,
		RDB_VALUE_END, RDB_KEY,      RDB_TEMPLATE_ID,    RDB_BAD_TEMPLATE};
	struct span in =
		FILE_OF("\xf2\x09" NAMES "\x1f\x01n\0" PACKED_NAMES VALUES "\x20\x01p\x09" VALUES);
	struct rdb_limits limits = {.string_max = 100, .count_max = 100, .size = in.len};
	rdb_reader_init(&keys.reader, &limits, keys.scratch, sizeof(keys.scratch));
	for (size_t i = 0; i < sizeof(events) / sizeof(events[0]); i++)
		ck_assert_int_eq(rdb_read(&keys.reader, &in), events[i]);
}
END_TEST

START_TEST(malformed_files_are_refused)
{
	static const struct {
		struct span file;
		enum rdb_keys_refusal refusal;
	} cases[] = {
		{FILE_OF(TEMPLATES "\xf2\x09" NAMES), RDB_KEYS_BAD_VALUE}, /* an ID twice */
		{FILE_OF("\xf2\x09\0"), RDB_KEYS_BAD_VALUE},               /* no fields */
		{FILE_OF("\xf2\x09\x02\x01z\x01z\x20\x01k\x09" VALUES), RDB_KEYS_BAD_VALUE},
		/* Unknown IDs, and then too many values. */
		{FILE_OF(TEMPLATES "\x20\x01k\x04" VALUES), RDB_KEYS_BAD},
		{FILE_OF(TEMPLATES "\x1e\x01k" PACKED_VALUES("\x04")), RDB_KEYS_BAD_VALUE},
		{FILE_OF(TEMPLATES "\x1e\x01k" PACKED_VALUES("\x03")), RDB_KEYS_BAD_VALUE},
		{SPAN("VALKEY080" TEMPLATES), RDB_KEYS_BAD},
	};
	struct server_fixture *d = server_fixture_open(1);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		ck_assert_msg(load(d, cases[i].file, &keys, FILE_MAX) == cases[i].refusal, "%zu",
			      i);
	ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
	server_fixture_close(d);
}
END_TEST

static const char *
restore(struct server_fixture *d, struct span payload)
{
	return say_words(d, (struct span[]){SPAN("RESTORE"), SPAN("k"), SPAN("0"), payload}, 4);
}

START_TEST(a_payload_must_have_a_name_for_each_value)
{
	static const struct span good[] = {
		PAYLOAD("\x1d\0" PACKED_NAMES PACKED_VALUES("\x09")),
		PAYLOAD("\x1d\x01" NAMES PACKED_VALUES("\x09")),
		PAYLOAD("\x1f\0" PACKED_NAMES VALUES),
		PAYLOAD("\x1f\x01" NAMES VALUES),
	};
	static const struct span bad[] = {
		PAYLOAD("\x1e" PACKED_VALUES("\x09")),
		PAYLOAD("\x20\x09" VALUES),
		PAYLOAD("\x1f\x02" NAMES VALUES),
		PAYLOAD("\x1f\x01\0"),
		PAYLOAD("\x1f\0\x01z" VALUES),
		PAYLOAD("\x1f\x01" NAMES "\x01x"),
		PAYLOAD("\x1d\x01\0" PACKED_VALUES("\x09")),
		PAYLOAD("\x1d\x01\x03\x01x\x01y\x01z" PACKED_VALUES("\x09")),
		PAYLOAD("\x1d\x01" NAMES PACKED_VALUES("\x80")), /* the ID is a string */
	};
	struct server_fixture *d = server_fixture_open(1);
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		ck_assert_str_eq(restore(d, good[i]), "+OK\r\n");
		ck_assert_str_eq(say(d, "HGETALL k"), FIELDS);
		say(d, "DEL k");
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		ck_assert_str_eq(restore(d, bad[i]), "-ERR Bad data format\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(a_changed_byte_or_a_failed_allocation_leaks_nothing)
{
	static const uint8_t bytes[] = {0, 1, 3, 9, 0x1d, 0x1e, 0x1f, 0x20, 0x80, 0xc3, 0xf2, 0xff};
	static struct limited memory;
	uint8_t *copy = malloc(every_form.len);
	unsigned refused = 0;
	limited_init(&memory);
	struct server_fixture *d = server_fixture_open_with(1, &memory.table);
	for (size_t i = 0; i < every_form.len * sizeof(bytes); i++) {
		memcpy(copy, every_form.at, every_form.len);
		copy[i / sizeof(bytes)] = bytes[i % sizeof(bytes)];
		keys.only_reads = true;
		load(d, (struct span){copy, every_form.len}, &keys, 50);
		keys.only_reads = false;
		refused +=
			load(d, (struct span){copy, every_form.len}, &keys, 50) != RDB_KEYS_TAKEN;
	}
	ck_assert_uint_gt(refused, every_form.len);
	for (unsigned n = 1; memory.refuse_in == 0; n++) {
		struct span in = every_form;
		memory.refuse_in = n;
		rdb_keys_init(&keys, d->group.servers[0], &memory.table, in.len);
		ck_assert(rdb_keys_read(&keys, &in) == RDB_KEYS_NO_MEMORY || keys.done);
		rdb_keys_free(&keys);
	}
	server_fixture_close(d);
	ck_assert_uint_eq(memory.table.used, 0);
	free(copy);
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_templates", every_form_becomes_a_hash_however_the_file_is_cut,
			 the_estimate_of_memory_has_the_names_of_each_hash,
			 the_reader_needs_the_size_of_a_template_from_its_caller,
			 malformed_files_are_refused, a_payload_must_have_a_name_for_each_value,
			 a_changed_byte_or_a_failed_allocation_leaks_nothing);
}
