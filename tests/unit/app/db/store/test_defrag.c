/* tests/unit/app/db/store/test_defrag.c - passes over a keyspace, with an allocator that moves
 * whatever it is offered and overwrites the old place. */
#include "app/db/store/defrag.h"

#include <stdio.h>
#include <string.h>

#include "tests/unit/app/db/store/keys.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define KEYS    3000u
#define MEMBERS 20000u
#define MB      ((size_t)1 << 20)

static const struct collection_rules rules = {.zset_entries_max = 128, .zset_value_max = 64};
static struct limited memory;
static size_t moved_bytes, long_moves;

static void *
move(struct allocator *a, void *at, size_t size)
{
	void *moved = malloc(size);
	(void)a;
	memcpy(moved, at, size);
	explicit_bzero(at, size);
	free(at);
	moved_bytes += size;
	long_moves += size >= 65536;
	return moved;
}

static struct span
value_of(uint32_t n)
{
	static uint8_t bytes[2 * ENTRY_INLINE_MAX];
	memset(bytes, (int)(n % 256), sizeof(bytes));
	return (struct span){bytes, n % 100 == 0 ? sizeof(bytes) : n % 100};
}

/* Key number KEYS is a sorted set, and those before it are strings. */
static struct keyspace *
filled(void)
{
	static const uint8_t secret[16] = "a secret of 16.";
	struct key key;
	char name[NAME_SIZE];
	limited_init(&memory);
	memory.table.move = move;
	struct keyspace *ks = keyspace_create(&memory.table, secret, 1);
	struct collection *c = collection_create(&memory.table, VALUE_ZSET);
	for (uint32_t n = 0; n < MEMBERS; n++) {
		key_for(ks, n, &key, name);
		ck_assert_int_eq(
			zset_put(&memory.table, &rules, c, (struct span){key.at, key.len}, n),
			PUT_NEW);
		if (n < KEYS)
			ck_assert_int_eq(keyspace_put(ks, &key, value_of(n), 0), KEY_OK);
	}
	key_for(ks, KEYS, &key, name);
	ck_assert_int_eq(keyspace_put_collection(ks, &key, c, 0), KEY_OK);
	return ks;
}

static struct entry *
find(struct keyspace *ks, uint32_t n)
{
	struct key key;
	char name[NAME_SIZE];
	key_for(ks, n, &key, name);
	return keyspace_find(ks, &key, 0);
}

static void
set_waste(size_t waste)
{
	static _Atomic size_t mapped;
	mapped = memory.table.used + waste;
	memory.table.mapped = &mapped;
}

/* Returns the bytes that were moved, if the allocator has this much waste. */
static size_t
run_pass(struct keyspace *ks, size_t waste, bool memory_is_short)
{
	moved_bytes = long_moves = 0;
	set_waste(waste);
	do
		ck_assert_uint_le(defrag_step(ks, memory_is_short, 16).moved, 64);
	while (defrag_is_running(ks));
	return moved_bytes;
}

START_TEST(a_pass_moves_everything_and_changes_nothing)
{
	struct keyspace *ks = filled();
	size_t zset_bytes = collection_memory(&memory.table, entry_collection(find(ks, KEYS)), 0);
	ck_assert_uint_gt(run_pass(ks, 100 * MB, false), zset_bytes + (size_t)KEYS * 100);
	keyspace_check(ks);
	for (uint32_t n = 0; n < KEYS; n++)
		ck_assert(span_equal(entry_value(find(ks, n)), value_of(n)));
	collection_check(entry_collection(find(ks, KEYS)));
	ck_assert_uint_eq(collection_count(entry_collection(find(ks, KEYS))), MEMBERS);
	keyspace_destroy(ks);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(a_pass_moves_the_buckets_of_a_large_slot)
{
	struct keyspace *ks = filled();
	struct key key;
	char name[NAME_SIZE];
	for (uint32_t n = 0; n < MEMBERS; n++) {
		snprintf(name, sizeof(name), "{tag}%u", n);
		keyspace_key(ks, span_of(name), &key);
		ck_assert_int_eq(keyspace_put(ks, &key, SPAN("v"), 0), KEY_OK);
	}
	run_pass(ks, 100 * MB, false);
	ck_assert_uint_ge(long_moves, MEMBERS / 5 / 1024);
	keyspace_check(ks);
	ck_assert_ptr_nonnull(keyspace_find(ks, &key, 0));
	keyspace_destroy(ks);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(a_pass_skips_a_database_that_is_flushed_meanwhile)
{
	static const uint8_t secret[16] = "a secret of 16.";
	_Atomic size_t mapped = 100 * MB;
	struct key key;
	char name[NAME_SIZE];
	limited_init(&memory);
	memory.table.move = move;
	memory.table.mapped = &mapped;
	struct keyspace *ks = keyspace_create(&memory.table, secret, 3);
	for (uint32_t n = 0; n < KEYS; n++) {
		keyspace_select(ks, 1 + n % 2);
		key_for(ks, n, &key, name);
		ck_assert_int_eq(keyspace_put(ks, &key, value_of(n), 0), KEY_OK);
	}
	uint64_t moved = 0;
	while (moved == 0)
		moved = defrag_step(ks, false, 16).moved;
	keyspace_select(ks, 1);
	keyspace_flush_selected(ks);
	for (moved = 0; defrag_is_running(ks);)
		moved += defrag_step(ks, false, 16).moved;
	ck_assert_uint_ge(moved, KEYS / 2);
	keyspace_destroy(ks);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(what_a_snapshot_refers_to_stays)
{
	struct keyspace *ks = filled();
	struct entry *string = keyspace_ref(ks, find(ks, 100)),
		     *zset = keyspace_ref(ks, find(ks, KEYS));
	ck_assert_uint_gt(run_pass(ks, 100 * MB, false), 0);
	ck_assert_ptr_eq(entry_blob(string), entry_blob(find(ks, 100)));
	collection_check(entry_collection(zset));
	keyspace_unref(ks, string);
	keyspace_unref(ks, zset);
	keyspace_destroy(ks);
}
END_TEST

START_TEST(a_pass_during_a_snapshot_is_repeated_after_it)
{
	struct keyspace *ks = filled();
	ck_assert(keyspace_guard(ks, NULL));
	run_pass(ks, 100 * MB, false);
	ck_assert_uint_eq(run_pass(ks, 100 * MB, false), 0);
	keyspace_unguard(ks);
	ck_assert_uint_gt(run_pass(ks, 100 * MB, false), 0);
	ck_assert_uint_eq(run_pass(ks, 100 * MB, false), 0);
	keyspace_destroy(ks);
}
END_TEST

START_TEST(only_new_waste_begins_a_pass)
{
	struct keyspace *ks = filled();
	ck_assert_uint_eq(run_pass(ks, 2 * MB, false), 0);
	ck_assert_uint_gt(run_pass(ks, 2 * MB, true), 0);
	ck_assert_uint_eq(run_pass(ks, 2 * MB, true), 0);
	ck_assert_uint_gt(run_pass(ks, 100 * MB, false), 0);
	ck_assert_uint_eq(run_pass(ks, 100 * MB, false), 0);
	keyspace_destroy(ks);
}
END_TEST

/* Begins a pass with 30 MB of waste, and makes its second step with the given waste. */
static void
dip_in_a_pass(struct keyspace *ks, size_t waste)
{
	set_waste(30 * MB);
	defrag_step(ks, false, 16);
	ck_assert(defrag_is_running(ks));
	set_waste(waste);
	defrag_step(ks, false, 16);
}

START_TEST(waste_that_goes_and_returns_during_a_pass_repeats_it)
{
	struct keyspace *ks = filled();
	size_t one_pass = run_pass(ks, 10 * MB, false);
	dip_in_a_pass(ks, MB);
	size_t moved = run_pass(ks, 30 * MB, false);
	ck_assert(moved > one_pass && moved <= 2 * one_pass);
	ck_assert_uint_eq(run_pass(ks, 30 * MB, true), 0);
	keyspace_destroy(ks);
}
END_TEST

START_TEST(a_little_waste_that_returns_is_left_until_memory_is_short)
{
	struct keyspace *ks = filled();
	size_t one_pass = run_pass(ks, 10 * MB, false);
	dip_in_a_pass(ks, 28 * MB);
	ck_assert_uint_le(run_pass(ks, 30 * MB, false), one_pass);
	ck_assert_uint_eq(run_pass(ks, 30 * MB, false), 0);
	ck_assert_uint_gt(run_pass(ks, 30 * MB, true), 0);
	ck_assert_uint_eq(run_pass(ks, 30 * MB, true), 0);
	keyspace_destroy(ks);
}
END_TEST

static unsigned closings, openings;

static bool
close_area(struct allocator *a, size_t holes)
{
	(void)a, (void)holes;
	closings++;
	return true;
}

static void
open_area(struct allocator *a)
{
	(void)a;
	openings++;
}

static struct keyspace *
filled_with_areas(void)
{
	struct keyspace *ks = filled();
	memory.table.close_area = close_area;
	memory.table.open_area = open_area;
	closings = openings = 0;
	return ks;
}

START_TEST(only_a_pass_in_short_memory_closes_an_area_in_advance)
{
	struct keyspace *ks = filled_with_areas();
	ck_assert_uint_gt(run_pass(ks, 50 * MB, false), 0);
	ck_assert_uint_eq(closings, 0);
	ck_assert_uint_gt(run_pass(ks, 100 * MB, true), 0);
	ck_assert(closings == 1 && openings == 1);
	keyspace_destroy(ks);
}
END_TEST

START_TEST(a_pass_that_is_asked_for_closes_an_area_and_runs_once)
{
	struct keyspace *ks = filled_with_areas();
	uint64_t moved = 0;
	ck_assert(defrag_begin(ks));
	while (moved < KEYS / 2)
		moved += defrag_step(ks, false, 16).moved;
	ck_assert(!defrag_begin(ks));
	while (defrag_is_running(ks))
		moved += defrag_step(ks, false, 16).moved;
	ck_assert_uint_gt(moved, KEYS);
	ck_assert(closings == 1 && openings == 1);
	keyspace_destroy(ks);
}
END_TEST

START_TEST(a_pass_does_not_wait_for_ever_for_a_slot)
{
	static const uint8_t secret[16] = "a secret of 16.";
	_Atomic size_t mapped = 100 * MB;
	limited_init(&memory);
	memory.table.move = move;
	memory.table.mapped = &mapped;
	struct keyspace *ks = keyspace_create(&memory.table, secret, 1);
	struct keyspace *other = keyspace_join(ks, &memory.table);
	ck_assert(keyspace_lock(other, 7, 0) && keyspace_lock(other, 9, 0));
	unsigned steps = 0;
	do
		defrag_step(ks, false, SLOT_COUNT);
	while (defrag_is_running(ks) && ++steps < 10000);
	ck_assert(steps > 1000 && !defrag_is_running(ks));
	keyspace_unlock(other, 0);
	keyspace_destroy(other);
	keyspace_destroy(ks);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"defrag", a_pass_moves_everything_and_changes_nothing,
		a_pass_moves_the_buckets_of_a_large_slot,
		a_pass_skips_a_database_that_is_flushed_meanwhile, what_a_snapshot_refers_to_stays,
		a_pass_during_a_snapshot_is_repeated_after_it, only_new_waste_begins_a_pass,
		waste_that_goes_and_returns_during_a_pass_repeats_it,
		a_little_waste_that_returns_is_left_until_memory_is_short,
		only_a_pass_in_short_memory_closes_an_area_in_advance,
		a_pass_that_is_asked_for_closes_an_area_and_runs_once,
		a_pass_does_not_wait_for_ever_for_a_slot);
}
