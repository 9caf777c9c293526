/* tests/unit/app/db/store/test_keyspace_steps.c - tables that shrink, slots that are dropped and
 * strings that are copied, all in steps and while other walks are under way. */
#include <string.h>

#include "app/db/store/blob.h"
#include "app/db/store/defrag.h"
#include "tests/unit/app/db/store/keys.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define KEYS     20000u /* of one slot: four segments */
#define LASTING  1000u  /* one key in so many stays */
#define LONG_LEN (1u << 20)

static struct limited memory;
static struct keyspace *ks;
static size_t empty_bytes;
static uint8_t seen[KEYS];

static const struct key *
key(uint32_t n)
{
	static char name[NAME_SIZE];
	static struct key found;
	key_for(ks, 2 * n, &found, name);
	return &found;
}

static void
see(void *owner, const struct entry *e)
{
	(void)owner;
	seen[number_of(e) / 2]++;
}

static void
take(void *owner, uint32_t db, const struct entry *e)
{
	ck_assert(db == 0 && span_equal(entry_value(e), SPAN("old")));
	see(owner, e);
}

/* All but the lasting keys get a time from 1 to 100. */
static void
setup(void)
{
	static const struct keyspace_watch watch = {.take = take};
	limited_init(&memory);
	memset(seen, 0, sizeof(seen));
	ks = keyspace_create(&memory.table, (const uint8_t *)"sixteen bytes ok", 2);
	keyspace_set_watch(ks, &watch);
	empty_bytes = memory.table.used;
	for (uint32_t n = 0; n < KEYS; n++)
		keyspace_put(ks, key(n), SPAN("old"), n % LASTING == 0 ? 0 : 1 + n % 100);
}

static void
teardown(void)
{
	keyspace_check(ks);
	keyspace_destroy(ks);
	ck_assert_uint_eq(memory.table.used, 0);
}

START_TEST(a_scan_misses_nothing_while_its_table_shrinks)
{
	uint32_t cursor = 0, n = 0;
	setup();
	do {
		cursor = keyspace_scan(ks, key(0)->slot, cursor, see, NULL);
		memory.refuse_in = 1 + n % 7;
		for (unsigned i = 0; i < 20 && n < KEYS; i++, n++)
			ck_assert(n % LASTING == 0 || keyspace_delete(ks, key(n), 0));
	} while (cursor != 0);
	for (n = 0; n < KEYS; n += LASTING)
		ck_assert_uint_gt(seen[n], 0);
	ck_assert_uint_lt(memory.table.used - empty_bytes, 8192);
	teardown();
}
END_TEST

START_TEST(expiry_misses_nothing_while_its_table_shrinks)
{
	setup();
	for (uint64_t now_ms = 50; now_ms <= 100; now_ms += 25) {
		while (keyspace_expire_some(ks, 32, now_ms) != STEP_DONE)
			;
		keyspace_check(ks);
	}
	ck_assert_uint_eq(keyspace_count(ks), KEYS / LASTING);
	ck_assert_uint_lt(memory.table.used - empty_bytes, 8192);
	teardown();
}
END_TEST

START_TEST(a_snapshot_gets_each_key_once_while_its_table_shrinks_and_grows)
{
	for (unsigned empties = 0; empties < 2; empties++) {
		setup();
		ck_assert(keyspace_guard(ks, NULL));
		for (uint32_t n = 0; n < KEYS; n++)
			if (empties || n % LASTING != 0)
				keyspace_delete(ks, key(n), 0);
		for (uint32_t n = 0; keyspace_take_next(ks) != STEP_DONE;)
			for (unsigned i = 0; i < 9; i++)
				keyspace_put(ks, key(n++ % KEYS), SPAN("new"), 0);
		for (uint32_t n = 0; n < KEYS; n++)
			ck_assert_uint_eq(seen[n], 1);
		teardown();
	}
}
END_TEST

START_TEST(the_sums_of_a_dropped_slot_follow_a_swap_or_a_flush)
{
	for (unsigned flushes = 0; flushes < 2; flushes++) {
		struct keyspace_sums first = {0};
		setup();
		ck_assert_uint_eq(keyspace_slot_drop(ks, key(0)->slot), KEYS);
		ck_assert(keyspace_count(ks) == 0 && keyspace_find(ks, key(0), 0) == NULL);
		ck_assert(!keyspace_release_some(ks, 100) && keyspace_swap(ks, 0, 1));
		if (flushes)
			keyspace_flush(ks);
		while (!keyspace_release_some(ks, 100))
			;
		keyspace_add_sums(ks, 0, &first);
		ck_assert(first.expires == 0 && keyspace_sums(ks).expires == 0);
		teardown();
	}
}
END_TEST

START_TEST(a_string_that_outgrows_its_memory_is_copied_in_steps)
{
	unsigned steps = 0;
	setup();
	memset(keyspace_resize(ks, key(0), LONG_LEN, 0), 'a', LONG_LEN);
	size_t used = memory.table.used;
	for (; !keyspace_unshare(ks, key(0), 10); steps++) {
		ck_assert_uint_eq(memory.table.used, used);
		defrag_step(ks, false, 64);
	}
	const uint8_t *at = entry_value(keyspace_find(ks, key(0), 0)).at;
	ck_assert(steps == 16 && keyspace_resize(ks, key(0), LONG_LEN + 10, 0) == at);
	ck_assert(at[0] == 'a' && memcmp(at, at + 1, LONG_LEN - 1) == 0 && at[LONG_LEN] == 0);
	teardown();
}
END_TEST

START_TEST(a_string_counts_once_while_it_is_copied_for_a_snapshot)
{
	setup();
	memset(keyspace_resize(ks, key(0), LONG_LEN, 0), 'a', LONG_LEN);
	size_t counted = memory.table.used;
	struct entry *saved = keyspace_ref(ks, keyspace_find(ks, key(0), 0));
	ck_assert(!keyspace_unshare(ks, key(0), 0));
	while (defrag_is_running(ks)) {
		defrag_step(ks, false, 64);
		ck_assert_uint_eq(memory.table.used - allocator_kept(&memory.table), counted);
	}
	keyspace_unref(ks, saved);
	ck_assert(memory.table.used == counted && allocator_kept(&memory.table) == 0);
	teardown();
}
END_TEST

START_TEST(a_shared_string_is_copied_in_steps_unless_it_changes)
{
	for (unsigned changes = 0; changes < 2; changes++) {
		unsigned steps = 0;
		setup();
		memset(keyspace_resize(ks, key(0), LONG_LEN, 0), 'a', LONG_LEN);
		ck_assert(keyspace_unshare(ks, key(0), 0));
		struct blob *replied = blob_ref(entry_blob(keyspace_find(ks, key(0), 0)));
		ck_assert(!keyspace_unshare(ks, key(0), 0));
		for (; defrag_is_running(ks); steps++) {
			defrag_step(ks, false, 64);
			if (changes && steps == 3)
				keyspace_resize(ks, key(0), LONG_LEN, 0)[0] = 'b';
		}
		ck_assert(steps == 16 && keyspace_unshare(ks, key(0), 0));
		struct span value = entry_value(keyspace_find(ks, key(0), 0));
		ck_assert(value.at[0] == (changes ? 'b' : 'a') && replied->bytes[0] == 'a');
		ck_assert(memcmp(value.at + 1, replied->bytes + 1, LONG_LEN - 1) == 0);
		blob_release(&memory.table, replied);
		teardown();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("keyspace_steps", a_scan_misses_nothing_while_its_table_shrinks,
			 expiry_misses_nothing_while_its_table_shrinks,
			 a_snapshot_gets_each_key_once_while_its_table_shrinks_and_grows,
			 the_sums_of_a_dropped_slot_follow_a_swap_or_a_flush,
			 a_string_that_outgrows_its_memory_is_copied_in_steps,
			 a_string_counts_once_while_it_is_copied_for_a_snapshot,
			 a_shared_string_is_copied_in_steps_unless_it_changes);
}
