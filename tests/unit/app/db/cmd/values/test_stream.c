/* tests/unit/app/db/cmd/values/test_stream.c - streams are, byte for byte, what redis-server makes
 * of the same commands (tests/golden/streams); payloads that are damaged do no harm. Seeking and
 * trimming agree with an array.
 */
#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "app/db/store/stream.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/base/prng.h"
#include "proto/rdb/dump.h"
#include "tests/unit/app/db/cmd/rows.h"
#include "tests/unit/proto/rdb/golden.h"
#include "tests/unit/runner.h"

#define PAYLOAD_MAX   ((size_t)32 * 1024)
#define LINE_MAX_SIZE (2 * PAYLOAD_MAX)
#define WHOLE_MAX     600u /* longer payloads are damaged at some places only */
#define STRIDE        131u

struct payload {
	size_t len;
	uint8_t at[PAYLOAD_MAX];
};

static void
take_hex(const char *hex, struct payload *p)
{
	for (p->len = 0; isxdigit((unsigned char)*hex); p->len++, hex += 2) {
		const char digits[] = {hex[0], hex[1], '\0'};
		p->at[p->len] = (uint8_t)strtoul(digits, NULL, 16);
	}
}

/* What DUMP s replies, without its head. */
static struct span
dump(struct server_fixture *d)
{
	say(d, "DUMP s");
	const char *at = strchr(d->reply, '\n') + 1;
	return (struct span){(const uint8_t *)at, strtoul(d->reply + 1, NULL, 10)};
}

static void
check_dump(struct server_fixture *d, const struct payload *p, const char *story)
{
	struct span ours = dump(d);
	ck_assert_msg(ours.len == p->len && memcmp(ours.at, p->at, p->len) == 0, "%s", story);
}

static const char *
restore(struct server_fixture *d, const struct payload *p)
{
	const struct span argv[] = {
		SPAN("RESTORE"), SPAN("s"), SPAN("0"), {p->at, p->len}, SPAN("REPLACE")};
	return say_words(d, argv, 5);
}

/* Calls what for each payload of the file, with the commands before it run. */
static void
for_each_story(void (*what)(struct server_fixture *, const char *story, bool by_commands,
			    const struct payload *))
{
	static struct payload payload;
	static char line[LINE_MAX_SIZE];
	char story[80] = "";
	unsigned stories = 0;
	struct server_fixture *d = server_fixture_open(1);
	FILE *file = fopen(GOLDEN_RDB "/../streams/redis-7.0.15.txt", "r");
	ck_assert_ptr_nonnull(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		line[strcspn(line, "\n")] = '\0';
		if (line[0] == '#') {
			snprintf(story, sizeof(story), "%s", line + 2);
			say(d, "FLUSHALL");
			say(d, "CONFIG SET stream-node-max-entries 100");
		} else if (line[0] == '=' || line[0] == '~') {
			take_hex(line + 2, &payload);
			what(d, story, line[0] == '=', &payload);
			stories++;
		} else {
			ck_assert_msg(say(d, line)[0] != '-', "%s: %s", line, d->reply);
		}
	}
	ck_assert_uint_ge(stories, 18);
	fclose(file);
	server_fixture_close(d);
}

static void
check_story(struct server_fixture *d, const char *story, bool by_commands, const struct payload *p)
{
	if (by_commands)
		check_dump(d, p, story);
	ck_assert_str_eq(restore(d, p), "+OK\r\n");
	check_dump(d, p, story);
	say(d, "COPY s copy REPLACE");
	ck_assert_str_eq(say(d, "RENAME copy s"), "+OK\r\n");
	check_dump(d, p, story);
}

START_TEST(streams_are_byte_for_byte_what_redis_makes)
{
	for_each_story(check_story);
}
END_TEST

/* Uses whatever was restored: nothing that it tells of itself may lead outside of it. */
static void
use(struct server_fixture *d)
{
	static const char *const calls[] = {"XRANGE s - +",
					    "XREVRANGE s + - COUNT 3",
					    "XINFO STREAM s FULL COUNT 0",
					    "XPENDING s g1",
					    "XPENDING s g1 - + 10 amy",
					    "XADD s * f 1",
					    "XDEL s 3 5-0 7 1-1",
					    "XAUTOCLAIM s g1 zoe 0 0",
					    "XREADGROUP GROUP g1 bob STREAMS s >",
					    "XACK s g1 2 3 6",
					    "XGROUP DELCONSUMER s g1 amy",
					    "XTRIM s MAXLEN 2",
					    "DUMP s",
					    "XGROUP DESTROY s g1"};
	for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++)
		say(d, calls[i]);
	keyspace_check(d->group.servers[0]->keys);
}

/* The footer says that all is well. False: it was refused. */
static bool
try_damaged(struct server_fixture *d, struct payload *p)
{
	size_t end = p->len - sizeof(uint64_t);
	store_le64(p->at + end, crc64(0, p->at, end));
	bool restored = restore(d, p)[0] == '+';
	if (restored)
		use(d);
	else
		ck_assert_str_eq(d->reply, "-ERR Bad data format\r\n");
	return restored;
}

static void
damage(struct server_fixture *d, const char *story, bool by_commands, const struct payload *p)
{
	static const uint8_t changes[] = {0x01, 0x02, 0x80, 0xff};
	static struct payload damaged;
	size_t body = p->len - RDB_DUMP_FOOTER_SIZE;
	(void)story, (void)by_commands;
	for (size_t at = 1; at < body; at += p->len < WHOLE_MAX ? 1 : STRIDE) {
		for (unsigned i = 0; i < sizeof(changes); i++) {
			damaged = *p;
			damaged.at[at] ^= changes[i];
			try_damaged(d, &damaged);
		}
		damaged = *p; /* ends here */
		memmove(damaged.at + at, p->at + body, RDB_DUMP_FOOTER_SIZE);
		damaged.len = at + RDB_DUMP_FOOTER_SIZE;
		ck_assert(!try_damaged(d, &damaged));
	}
}

START_TEST(damaged_payloads_are_refused_or_harmless)
{
	for_each_story(damage);
}
END_TEST

/* A listpack may hold a number in a longer form than it needs. redis-server 7.0.15 gave these
 * replies. */
START_TEST(node_with_counts_in_a_long_form_takes_more_entries)
{
	static const struct row rows[] = {
		{"XADD s 2-0 f 2", "$3 2-0"},
		{"XRANGE s - +", "*2 *2 $3 1-0 *2 $1 f $1 1 *2 $3 2-0 *2 $1 f $1 2"},
	};
	static struct payload p;
	struct server_fixture *d = server_fixture_open(1);
	take_hex("13011000000000000000010000000000000000"   /* one node, its ID */
		 "2c2c0000000a00"                           /* the listpack's head */
		 "f4010000000000000009f4000000000000000009" /* live and deleted, in 64 bits */
		 "0101816602000102010001000101010401ff"     /* names, the entry */
		 "010100010000000100"
		 "0a000000000000000000", /* numbers, footer */
		 &p);
	ck_assert(try_damaged(d, &p));
	ck_assert_str_eq(restore(d, &p), "+OK\r\n");
	say_rows(d, rows, sizeof(rows) / sizeof(rows[0]));
	server_fixture_close(d);
}
END_TEST

/* ---- consumer groups ---- */

static uint64_t
changes_by(struct server_fixture *d, const char *line)
{
	const struct keyspace *keys = d->group.servers[0]->keys;
	uint64_t before = keyspace_counters(keys)->changes;
	ck_assert_msg(say(d, line)[0] != '-', "%s: %s", line, d->reply);
	return keyspace_counters(keys)->changes - before;
}

/* By so much rdb_changes_since_last_save grows in redis-server 7.0.15. */
START_TEST(new_consumer_counts_as_a_change)
{
	struct server_fixture *d = server_fixture_open(1);
	say(d, "XADD s 1 f 1");
	say(d, "XGROUP CREATE s g 0");
	ck_assert_uint_eq(changes_by(d, "XREADGROUP GROUP g amy STREAMS s >"), 2);
	ck_assert_uint_eq(changes_by(d, "XCLAIM s g bob 0 1"), 2);
	ck_assert_uint_eq(changes_by(d, "XAUTOCLAIM s g eve 0 0"), 2);
	ck_assert_uint_eq(changes_by(d, "XAUTOCLAIM s g eve 0 0"), 1);
	server_fixture_close(d);
}
END_TEST

static struct allocator plain;
static int granted = -1; /* allocations until one is refused; negative: none is */

static void *
alloc_or_refuse(struct allocator *a, size_t size)
{
	return granted >= 0 && granted-- == 0 ? NULL : plain.alloc(a, size);
}

/* Applies the primary's feed, whose words hold no line ends. */
static void
replicate(struct server_fixture *primary, struct server_fixture *replica)
{
	struct span fed = feed_take(primary->group.servers[0]), argv[SERVER_FIXTURE_WORDS_MAX];
	char *at = (char *)(uintptr_t)fed.at;
	for (const char *end = at + fed.len; at < end;) {
		uint32_t argc = (uint32_t)strtoul(at + 1, &at, 10);
		for (uint32_t i = 0; i < argc; i++) {
			size_t len = strtoul(at + 3, &at, 10);
			argv[i] = (struct span){(const uint8_t *)at + 2, len};
			at += 2 + len;
		}
		at += 2;
		if (argc > 1) /* not MULTI or EXEC */
			ck_assert_int_ne(say_words(replica, argv, argc)[0], '-');
	}
}

/* Runs the line with its nth allocation refused, while a snapshot refers to the stream. False: it
 * needs fewer. */
static bool
run_with_refusal(const char *line, int nth)
{
	static const char *const before[] = {"XADD s 1 f 1",
					     "XADD s 2 f 2",
					     "XADD s 3 f 3",
					     "XGROUP CREATE s g 0 ENTRIESREAD 0",
					     "XGROUP CREATECONSUMER s g bob",
					     "XREADGROUP GROUP g amy COUNT 2 STREAMS s >",
					     "XDEL s 1"};
	struct server_fixture *d = server_fixture_open(1), *replica = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	struct key key;
	server->feed.on = true;
	for (size_t i = 0; i < sizeof(before) / sizeof(before[0]); i++)
		say(d, before[i]);
	replicate(d, replica);
	keyspace_key(server->keys, SPAN("s"), &key);
	struct collection *held = collection_ref(
		&d->allocator, entry_collection(keyspace_find(server->keys, &key, d->unix_ms)));
	plain = d->allocator;
	d->allocator.alloc = alloc_or_refuse;
	granted = nth;
	say(d, line);
	bool refused = granted < 0;
	granted = -1;
	ck_assert_msg(strcmp(d->reply, "*0\r\n") != 0, "%s, allocation %d: no error", line, nth);
	replicate(d, replica);
	say(replica, "XINFO STREAM s FULL");
	ck_assert_msg(strcmp(say(d, "XINFO STREAM s FULL"), replica->reply) == 0,
		      "%s, allocation %d: the replica differs", line, nth);
	collection_destroy(&d->allocator, held);
	server_fixture_close(d);
	server_fixture_close(replica);
	return refused;
}

/* feed.h "Replay gives the same data". */
START_TEST(replica_stays_equal_when_a_consumer_is_refused_memory)
{
	static const char *const lines[] = {
		"XREADGROUP GROUP g bob STREAMS s >",
		"XREADGROUP GROUP g eve NOACK STREAMS s >",
		"XCLAIM s g bob 0 1 2",
		"XCLAIM s g eve 0 3 FORCE",
		"XAUTOCLAIM s g eve 0 0",
	};
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		int nth = 0;
		while (run_with_refusal(lines[i], nth))
			nth++;
		ck_assert_int_gt(nth, 0);
	}
}
END_TEST

/* ---- long streams ---- */

/* Entries 1-0 to 100000-0, in nodes of ten. */
static struct server_fixture *
open_long_stream(void)
{
	struct server_fixture *d = server_fixture_open(1);
	const struct span argv[] = {
		SPAN("EVAL"), SPAN("for i = 1, 100000 do redis.call('xadd', 's', i, 'f', 1) end"),
		SPAN("0")};
	say(d, "CONFIG SET stream-node-max-entries 10");
	ck_assert_str_eq(say_words(d, argv, 3), "$-1\r\n");
	return d;
}

START_TEST(trimming_of_many_nodes_counts_their_live_entries)
{
	struct server_fixture *d = open_long_stream();
	ck_assert_str_eq(say(d, "XDEL s 5 3000 45000 99000"), ":4\r\n");
	ck_assert_str_eq(say(d, "XTRIM s MAXLEN ~ 69995 LIMIT 0"), ":29998\r\n");
	ck_assert_str_eq(say(d, "XTRIM s MINID 46005"), ":16003\r\n");
	ck_assert_str_eq(say(d, "XTRIM s MAXLEN ~ 25000 LIMIT 0"), ":28986\r\n");
	ck_assert_str_eq(say(d, "XTRIM s MINID 95001"), ":20010\r\n");
	keyspace_check(d->group.servers[0]->keys);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_step_frees_a_small_part_of_a_deleted_stream)
{
	struct server_fixture *d = open_long_stream();
	unsigned steps = 1;
	say(d, "DEL s");
	while (!keyspace_release_some(d->group.servers[0]->keys, 128))
		steps++;
	ck_assert_uint_ge(steps, 5);
	server_fixture_close(d);
}
END_TEST

/* Adds the entries from 'first' to 12, and expects XRANGE to find those from 2 on, in order. */
static void
add_and_find_up_to_12(struct server_fixture *d, unsigned first)
{
	char words[64], all[1024] = "*11\r\n", *end = all + strlen(all);
	for (unsigned id = first; id <= 12; id++) {
		snprintf(words, sizeof(words), "XADD s %u-0 f v", id);
		ck_assert_int_eq(say(d, words)[0], '$');
	}
	for (unsigned id = 2; id <= 12; id++) {
		snprintf(words, sizeof(words), "XRANGE s %u %u", id, id);
		ck_assert_mem_eq(say(d, words), "*1\r\n", 4);
		end = stpcpy(end, d->reply + 4);
	}
	ck_assert_str_eq(say(d, "XRANGE s - +"), all);
	ck_assert_str_eq(say(d, "XLEN s"), ":11\r\n");
	static struct payload p;
	struct span payload = dump(d);
	memcpy(p.at, payload.at, p.len = payload.len);
	ck_assert_str_eq(restore(d, &p), "+OK\r\n");
	ck_assert_str_eq(say(d, "XRANGE s - +"), all);
}

/* The replies are those of redis-server 7.0.15. It then returns 4 and 5 before 2 and 3, against its
 * documentation of XRANGE, and loses 2 and 3 when 10 is added. */
START_TEST(entries_stay_in_order_after_xsetid_below_deleted_ones)
{
	/* clang-format off */
	static const struct row rows[] = {
		{"CONFIG SET stream-node-max-entries 4", "+OK"},
		{"XADD s 10-0 f v", "$4 10-0"},
		{"XADD s 11-0 f v", "$4 11-0"},
		{"XDEL s 11-0", ":1"},
		{"XTRIM s MINID 11-0", ":1"},
		{"XSETID s 1-0", "+OK"},
	};
	/* clang-format on */
	/* DUMP of redis-server after these, XADD s 2-0 f v and XADD s 3-0 f v. */
	static const char of_redis[] =
		"130110000000000000000a0000000000000000c3344040134000000019000201020101018166"
		"02000103010020010381760204200a0001c00a030201dff8201c6016200b00f9a00b0101ff02"
		"030002000b0004000a007ac721d42f17f917";
	static struct payload p;
	struct server_fixture *d = server_fixture_open(1);
	d->session.flags |= SESSION_PRIMARY; /* a client's XSETID would be refused */
	say_rows(d, rows, sizeof(rows) / sizeof(rows[0]));
	add_and_find_up_to_12(d, 2);
	ck_assert_ptr_nonnull(strstr(say(d, "XINFO STREAM s"), "radix-tree-keys\r\n:3\r\n"));
	take_hex(of_redis, &p);
	ck_assert_str_eq(restore(d, &p), "+OK\r\n");
	add_and_find_up_to_12(d, 4);
	server_fixture_close(d);
}
END_TEST

static void
check_read(struct server_fixture *d, const char *line, const char *entries_read)
{
	ck_assert_msg(say(d, line)[0] != '-', "%s: %s", line, d->reply);
	ck_assert_msg(strstr(say(d, "XINFO GROUPS s"), entries_read) != NULL, "%s: %s", line,
		      d->reply);
}

/* The values after XGROUP are those of Redis 8.8, and after XSETID those of redis/redis#15489. */
START_TEST(no_command_lets_a_group_have_read_more_than_was_added)
{
	struct server_fixture *d = server_fixture_open(1);
	check_read(d, "XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 5", "entries-read\r\n:0\r\n");
	for (unsigned i = 0; i < 3; i++)
		say(d, "XADD s 1-* f v");
	check_read(d, "XGROUP SETID s g $ ENTRIESREAD 5", "entries-read\r\n:3\r\n");
	say(d, "XTRIM s MAXLEN 1");
	check_read(d, "XSETID s 1-2 ENTRIESADDED 2", "entries-read\r\n:2\r\n$3\r\nlag\r\n:0\r\n");
	check_read(d, "XGROUP SETID s g 0 ENTRIESREAD -1", "entries-read\r\n$-1\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(entries_added_is_not_written_above_the_signed_range)
{
	static struct payload p;
	struct server_fixture *d = server_fixture_open(1);
	say(d, "XADD s 1-0 f v");
	say(d, "XSETID s 1-0 ENTRIESADDED 9223372036854775807");
	say(d, "XADD s 2-0 f v");
	struct span ours = dump(d);
	memcpy(p.at, ours.at, p.len = ours.len);
	ck_assert_str_eq(restore(d, &p), "+OK\r\n");
	ck_assert_ptr_nonnull(strstr(say(d, "XINFO STREAM s"), ":9223372036854775807\r\n"));
	server_fixture_close(d);
}
END_TEST

/* ---- against an array ---- */

#define MODEL_IDS 4000u

/* Index i stands for the ID id_at(i), whose entry has the value i. */
struct model {
	struct prng prng;
	struct allocator allocator;
	struct lazyfree lazyfree;
	struct stream_value *s;
	uint64_t length, first, end; /* live entries are in [first, end) */
	bool live[MODEL_IDS];
};

static struct stream_id
id_at(uint64_t i)
{
	return (struct stream_id){i / 8, i % 8};
}

/* Returns an index in the range of the live entries, or just outside of it. */
static uint64_t
random_index(struct model *m)
{
	return m->first - 1 + prng_below(&m->prng, m->end - m->first + 3);
}

static void
add_some(struct model *m, const struct collection_rules *rules)
{
	char value[NUMBER_SIZE_MAX];
	for (uint64_t n = prng_below(&m->prng, 300); n > 0; n--) {
		m->end += prng_below(&m->prng, 2);
		snprintf(value, sizeof(value), "%u", (unsigned)m->end);
		const struct span words[] = {SPAN("f"), span_of(value)};
		ck_assert(stream_add(&m->allocator, rules, m->s, id_at(m->end),
				     &(struct stream_fields){words, 1}));
		m->live[m->end++] = true;
		m->length++;
	}
}

/* Deletes runs of entries, so that some nodes lose their first, their last or all entries. */
static void
delete_some(struct model *m)
{
	for (unsigned run = 0; run < 8; run++)
		for (uint64_t i = random_index(m), end = i + prng_below(&m->prng, 12); i < end;
		     i++) {
			ck_assert_int_eq(stream_delete(&m->allocator, m->s, id_at(i)),
					 m->live[i] ? PUT_OLD : PUT_NEW);
			m->length -= m->live[i];
			m->live[i] = false;
		}
}

/* Half of the trims remove only a few entries, so that the next one begins at deleted ones. */
static void
trim_some(struct model *m)
{
	bool few = prng_below(&m->prng, 2), full;
	uint64_t reach = prng_below(&m->prng, few ? 4 : m->end - m->first + 2);
	uint64_t min = m->first + reach, before = m->length;
	struct stream_trim trim = {.by_id = prng_below(&m->prng, 2),
				   .length = before > reach ? before - reach : 0,
				   .id = id_at(min)};
	for (; m->length > 0; m->first++) {
		if (m->live[m->first] && (trim.by_id ? m->first >= min : m->length <= trim.length))
			break;
		m->length -= m->live[m->first];
		m->live[m->first] = false;
	}
	ck_assert_uint_eq(stream_trim(&m->allocator, &m->lazyfree, m->s, &trim, &full),
			  before - m->length);
	ck_assert(!full && m->s->length == m->length);
	ck_assert(stream_id_compare(m->s->first, id_at(m->length > 0 ? m->first : 0)) == 0);
	stream_check(m->s);
}

static void
check_seek(const struct model *m, uint64_t i, struct stream_walk *w)
{
	struct packed_entry name, value;
	ck_assert_msg(stream_seek(m->s, id_at(i), w) == m->live[i], "index %u", (unsigned)i);
	if (!m->live[i])
		return;
	ck_assert(stream_id_compare(w->entry.id, id_at(i)) == 0);
	stream_entry_field(&w->node, &w->entry, &name, &value);
	ck_assert(value.is_integer && value.integer == (int64_t)i);
}

/* One walk seeks each ID in order, then IDs that repeat, skip a few, or jump anywhere. */
static void
check_seeks(struct model *m)
{
	struct stream_walk w = {};
	for (uint64_t i = m->first - 1; i <= m->end; i++)
		check_seek(m, i, &w);
	for (uint64_t n = 0, i = 0; n < 100; n++) {
		i = n % 10 == 0 ? random_index(m) : i + prng_below(&m->prng, 5);
		check_seek(m, i, &w);
	}
}

START_TEST(seeking_and_exact_trimming_agree_with_an_array)
{
	/* A count above 127 takes another byte, which moves the entries of its node. */
	static const uint64_t node_entries[] = {1, 2, 5, 30, 140};
	for (unsigned seed = 0; seed < 10; seed++) {
		struct collection_rules rules = {.stream_node_entries = node_entries[seed % 5]};
		struct model m = {.first = 1, .end = 1};
		prng_seed(&m.prng, seed);
		allocator_init_libc(&m.allocator);
		m.s = stream_create(&m.allocator);
		for (unsigned step = 0; step < 30 && m.end < MODEL_IDS - 700; step++) {
			if (step % 3 == 0)
				add_some(&m, &rules);
			delete_some(&m);
			trim_some(&m);
			check_seeks(&m);
		}
		collection_destroy(&m.allocator, &m.s->base);
		ck_assert(lazyfree_step(&m.lazyfree, &m.allocator, UINT_MAX));
		ck_assert_uint_eq(m.allocator.used, 0);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("stream", streams_are_byte_for_byte_what_redis_makes,
			 damaged_payloads_are_refused_or_harmless,
			 node_with_counts_in_a_long_form_takes_more_entries,
			 new_consumer_counts_as_a_change,
			 replica_stays_equal_when_a_consumer_is_refused_memory,
			 trimming_of_many_nodes_counts_their_live_entries,
			 a_step_frees_a_small_part_of_a_deleted_stream,
			 entries_stay_in_order_after_xsetid_below_deleted_ones,
			 no_command_lets_a_group_have_read_more_than_was_added,
			 entries_added_is_not_written_above_the_signed_range,
			 seeking_and_exact_trimming_agree_with_an_array);
}
