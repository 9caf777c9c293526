/* tests/unit/app/db/exec/test_counted_memory.c - for every type and size of item, a snapshot does
 * not change the memory that maxmemory counts, and defragmentation reaches every allocation. */
#include <malloc.h>
#include <stdio.h>

#include "app/db/exec/memory.h"
#include "app/db/store/defrag.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define ITEMS      600u /* so many keys are flushed in steps */
#define ITEM_MAX   5000u
#define MOVED_MARK 256u /* spare bytes, by which an allocation is known to have moved */
#define STEP_BYTES (64u << 10)
#define COUNT(a)   (sizeof(a) / sizeof((a)[0]))

/* In these lines K stands for the key, N for the number of the item, and I for the item. */
static const struct kind {
	const char *add, *change, *remove;
} kinds[] = {
	{"SET N I", "SETRANGE N 0 x", "DEL N"},
	{"RPUSH K I", "LMOVE K K LEFT RIGHT", "LPOP K"},
	{"LPUSH K I", "LSET K 0 I", "LTRIM K 100 -1"},
	{"SADD K I", "SMOVE K other I", "SREM K I"},
	{"SADD K N", "SADD K I", "SREM K N"},
	{"ZADD K N I", "ZINCRBY K 77 I", "ZREM K I"},
	{"HSET K N I", "HSET K N I;HEXPIRE K 99 FIELDS 1 N", "HDEL K N"},
	{"HSETEX K EX N FIELDS 1 I I", "HSET K I I", "HDEL K I"},
	{"XADD K N f I", "XADD K * f I", "XTRIM K MINID N"},
	{"XGROUP CREATE K I $ MKSTREAM;XADD K IDMP N I * f v;XREADGROUP GROUP I I STREAMS K >;"
	 "XREADGROUP GROUP I I CLAIM 0 STREAMS K >",
	 "XAUTOCLAIM K I other 0 0", "XGROUP DESTROY K I"},
};
static const size_t sizes[] = {8, 100, 300, ITEM_MAX};

static struct session_fixture t;
static const struct kind *kind;
static size_t item_size, empty_bytes, moved_bytes;
static unsigned keys, held_count;
static struct entry *held[4 * ITEMS];

static void
run_line(const char *line, unsigned n)
{
	static char item[ITEM_MAX];
	char key[16], number[16];
	snprintf(key, sizeof(key), "key%u", n % keys);
	snprintf(number, sizeof(number), "%u", n);
	snprintf(item, sizeof(item), "%07u", n);
	session_fixture_identify(&t, line);
	for (struct span *word = t.argv; word < t.argv + t.call.argc; word++)
		if (span_equal(*word, SPAN("I")))
			*word = (struct span){(const uint8_t *)item, item_size};
		else if (span_equal(*word, SPAN("K")) || span_equal(*word, SPAN("N")))
			*word = span_of(word->at[0] == 'K' ? key : number);
	t.call = (struct call){.session = &t.session, .argv = t.argv, .argc = t.call.argc};
	call_identify(t.server, &t.call);
	session_fixture_writer(&t);
	dispatch(t.server, &t.call, &t.writer);
	if (t.reply[0] == '-')
		ck_abort_msg("%s: %s", line, session_fixture_reply(&t));
}

static void
run(const char *lines, unsigned every)
{
	char text[SESSION_FIXTURE_LINE_MAX];
	for (unsigned n = 1; n <= ITEMS; n += every) {
		snprintf(text, sizeof(text), "%s", lines);
		for (char *rest = text; rest != NULL;)
			run_line(strsep(&rest, ";"), n);
	}
}

static void
take(void *owner, uint32_t db, const struct entry *e)
{
	(void)owner, (void)db;
	held[held_count++] = keyspace_ref(t.server->keys, e);
}

static void
let_go(void)
{
	keyspace_unguard(t.server->keys);
	while (held_count > 0)
		keyspace_unref(t.server->keys, held[--held_count]);
}

static size_t
counted(void)
{
	while (!keyspace_release_some(t.server->keys, 3))
		;
	return memory_used(t.server) - keyspace_kept(t.server->keys) - empty_bytes;
}

static void
flush(void)
{
	run_line("FLUSHALL", 0);
	let_go();
	counted();
	ck_assert_uint_eq(keyspace_kept(t.server->keys), 0);
}

/* Runs the story for one large key and for small ones. A first run allocates the statistics of its
 * commands. */
static void
for_every_value(void (*story)(void))
{
	session_fixture_open(&t, NULL, 0);
	t.server->watch.take = take;
	for (kind = kinds; kind < kinds + COUNT(kinds); kind++)
		for (size_t i = 0; i < 2 * COUNT(sizes); i++) {
			item_size = sizes[i / 2];
			keys = i % 2 == 0 ? 1 : 31;
			run(kind->add, ITEMS);
			run(kind->change, ITEMS);
			run(kind->remove, ITEMS);
			flush();
			empty_bytes = memory_used(t.server);
			story();
			flush();
		}
	session_fixture_close(&t);
}

enum { PHASES = 5 };

/* With snapshots, one begins before each phase, and the earlier ones are not yet freed. */
static void
change_in_phases(bool snapshots, size_t bytes[PHASES])
{
	const char *lines[PHASES] = {"PING", kind->change, kind->change, kind->remove, "DEL K"};
	const unsigned every[PHASES] = {ITEMS, ITEMS, 7, 3, 40};
	run(kind->add, 1);
	for (unsigned i = 0; i < PHASES; i++) {
		ck_assert(!snapshots || keyspace_guard(t.server->keys, NULL));
		run(lines[i], every[i]);
		bytes[i] = counted();
		if (i % 2 == 0)
			let_go();
		ck_assert_uint_eq(counted(), bytes[i]);
	}
	flush();
}

static void
compare_with_and_without(void)
{
	size_t with[PHASES], without[PHASES];
	change_in_phases(false, without);
	change_in_phases(true, with);
	for (unsigned i = 0; i < PHASES; i++)
		ck_assert_msg((size_t)labs((long)(with[i] - without[i])) <= without[i] / 20,
			      "%s, %zu bytes, %u keys, phase %u: %zu instead of %zu", kind->add,
			      item_size, keys, i, with[i], without[i]);
}

START_TEST(a_snapshot_does_not_change_the_counted_memory)
{
	for_every_value(compare_with_and_without);
}
END_TEST

/* The other database has as many keys, but small ones. */
static void
flush_one_database(void)
{
	run("SET N v", 1);
	run_line("SELECT 1", 0);
	size_t before = counted();
	run("SET N v", 1);
	run(kind->add, 1);
	ck_assert(keyspace_guard(t.server->keys, NULL));
	run(kind->change, 50);
	run_line("FLUSHDB", 0);
	run_line("SELECT 0", 0);
	ck_assert_uint_eq(counted(), before);
}

START_TEST(flushed_keys_that_a_snapshot_needs_are_not_counted)
{
	for_every_value(flush_one_database);
}
END_TEST

START_TEST(a_hand_over_takes_short_steps_and_the_snapshot_may_end_at_any)
{
	session_fixture_open(&t, NULL, 0);
	t.server->watch.take = take;
	keys = 1;
	item_size = 240; /* the tree gets three levels */
	for (unsigned steps = 0; steps < 90; steps += 3) {
		run("RPUSH K I I", 1);
		ck_assert(keyspace_guard(t.server->keys, NULL));
		run_line("DEL K", 0);
		size_t kept = keyspace_kept(t.server->keys);
		keyspace_release_bytes(t.server->keys, 1, 1);
		ck_assert_uint_lt(keyspace_kept(t.server->keys), kept + STEP_BYTES);
		keyspace_release_some(t.server->keys, steps);
		flush();
	}
	session_fixture_close(&t);
}
END_TEST

START_TEST(snapshots_that_are_not_freed_do_not_overflow_a_count)
{
	session_fixture_open(&t, NULL, 0);
	t.server->watch.take = take;
	keys = 1;
	item_size = 240;
	run("RPUSH K I", 1);
	struct key key;
	struct tree_cursor first;
	keyspace_key(t.server->keys, SPAN("key0"), &key);
	struct tree *list = &entry_collection(keyspace_find(t.server->keys, &key, 0))->items;
	for (unsigned n = 0; n < 2 * REFERENCES_SNAPSHOTS_MAX; n++) {
		ck_assert(keyspace_guard(t.server->keys, NULL));
		keyspace_edit(t.server->keys, &key);
		tree_seek(list, ITEMS - 1, &first);
		ck_assert(tree_own(t.server->data, list, &first));
		let_go();
		tree_seek(list, 0, &first);
		ck_assert_uint_eq(first.at[0].node->references / REFERENCE_KEPT,
				  n % REFERENCES_SNAPSHOTS_MAX + 1);
	}
	session_fixture_close(&t);
}
END_TEST

static void *
move(struct allocator *a, void *at, size_t size)
{
	(void)a;
	moved_bytes += malloc_usable_size(at) < size + MOVED_MARK ? size : 0;
	void *moved = memcpy(malloc(size + MOVED_MARK), at, size);
	explicit_bzero(at, size);
	free(at);
	return moved;
}

static void
run_pass(void)
{
	moved_bytes = 0;
	t.memory.table.move = move;
	ck_assert(defrag_begin(t.server->keys));
	while (defrag_is_running(t.server->keys))
		defrag_step(t.server->keys, false, 16);
}

/* The second pass must leave what the snapshot shares. */
static void
move_everything(void)
{
	run(kind->add, 1);
	size_t bytes = counted();
	run_pass();
	ck_assert_msg(moved_bytes == bytes, "%s, %zu bytes: %zu of %zu have moved", kind->add,
		      item_size, moved_bytes, bytes);
	ck_assert(keyspace_guard(t.server->keys, NULL));
	run(kind->change, 200);
	run_pass();
	for (unsigned i = 0; i < held_count; i++)
		if (entry_collection(held[i]) != NULL)
			collection_check(entry_collection(held[i]));
	keyspace_check(t.server->keys);
}

START_TEST(one_pass_moves_every_allocation)
{
	for_every_value(move_everything);
}
END_TEST

int
main(void)
{
	return RUN_CASES("counted_memory", a_snapshot_does_not_change_the_counted_memory,
			 flushed_keys_that_a_snapshot_needs_are_not_counted,
			 a_hand_over_takes_short_steps_and_the_snapshot_may_end_at_any,
			 snapshots_that_are_not_freed_do_not_overflow_a_count,
			 one_pass_moves_every_allocation);
}
