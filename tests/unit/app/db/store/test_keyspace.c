/* tests/unit/app/db/store/test_keyspace.c - the keyspace beside a naive model: an array of names
 * with value and expiry.
 *
 * Half of the names share one slot by a hash tag, so that its table grows into segments and its
 * buckets into chains; the others are spread.
 */
#include "app/db/store/keyspace.h"

#include <string.h>

#include "app/db/store/blob.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/crc16.h"
#include "tests/unit/app/db/store/keys.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define NAMES_MAX   12000 /* half in one slot: more than its first array of buckets holds */
#define TAGGED_MAX  50000 /* keys of one slot: ten segments of buckets */
#define STEPS       150000
#define CHECK_EVERY 5000
/* Of the allocator, for one write: entry, blob, chain or segment, its list. */
#define CALLS_MAX    4
#define VALUE_MAX    (ENTRY_INLINE_MAX + 64)
#define SCAN_MAX     (2 * SLOT_COUNT + 100 * NAMES_MAX)
#define EXPIRE_TURNS (SLOT_COUNT + NAMES_MAX)

struct fact { /* what must be so for one name */
	bool there;
	uint32_t len;
	uint8_t fill; /* every byte of the value, but for the zeros behind kept */
	uint32_t kept;
	uint64_t expire_ms;
};

struct fixture {
	struct limited memory;
	struct keyspace *keys;
	struct prng prng;
	uint64_t now_ms;
	struct fact facts[NAMES_MAX];
	uint32_t seen[NAMES_MAX];
	uint8_t value[VALUE_MAX];
};

static struct fixture fixture;

static struct fixture *
setup(void)
{
	static const uint8_t secret[16] = "a secret of 16.";
	struct fixture *f = &fixture;
	memset(f, 0, sizeof(*f));
	limited_init(&f->memory);
	f->keys = keyspace_create(&f->memory.table, secret, 1);
	ck_assert_ptr_nonnull(f->keys);
	prng_seed(&f->prng, 7);
	f->now_ms = 1000000;
	return f;
}

static void
teardown(struct fixture *f)
{
	keyspace_check(f->keys);
	keyspace_destroy(f->keys);
	ck_assert_uint_eq(f->memory.table.used, 0);
}

/* The model's own expiry: what is due is not there. */
static struct fact *
fact_at(struct fixture *f, uint32_t n)
{
	struct fact *fact = &f->facts[n];
	if (fact->there && fact->expire_ms != 0 && fact->expire_ms <= f->now_ms)
		fact->there = false;
	return fact;
}

static void
check_entry(const struct fact *fact, const struct entry *e)
{
	ck_assert_int_eq(e != NULL, fact->there);
	if (e == NULL)
		return;
	struct span value = entry_value(e);
	ck_assert_uint_eq(value.len, fact->len);
	ck_assert_uint_eq(entry_expire_ms(e), fact->expire_ms);
	for (uint32_t i = 0; i < fact->len; i++)
		if (value.at[i] != (i < fact->kept ? fact->fill : 0))
			ck_abort_msg("byte %u of %u is %u", i, fact->len, value.at[i]);
}

static void
check_name(struct fixture *f, uint32_t n)
{
	char name[NAME_SIZE];
	struct key key;
	key_for(f->keys, n, &key, name);
	check_entry(fact_at(f, n), keyspace_find(f->keys, &key, f->now_ms));
}

/* What has expired may still be counted, until somebody comes by. */
static void
check_counts(struct fixture *f)
{
	uint64_t least = 0;
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		least += fact_at(f, n)->there;
	keyspace_check(f->keys);
	ck_assert_uint_ge(keyspace_count(f->keys), least);
}

static uint32_t
draw_len(struct fixture *f)
{
	static const uint32_t lens[] = {
		0, 1, 7, 64, 64, 64, ENTRY_INLINE_MAX, ENTRY_INLINE_MAX + 1};
	return lens[prng_below(&f->prng, sizeof(lens) / sizeof(lens[0]))];
}

static uint64_t
draw_expiry(struct fixture *f)
{
	return prng_below(&f->prng, 3) == 0 ? f->now_ms + 1 + prng_below(&f->prng, 3000) : 0;
}

/* ---- operations, on both ---- */

static void
do_put(struct fixture *f, uint32_t n)
{
	char name[NAME_SIZE];
	struct key key;
	struct fact new = {true, draw_len(f), (uint8_t)prng_next(&f->prng), 0, draw_expiry(f)};
	new.kept = new.len;
	memset(f->value, new.fill, new.len);
	key_for(f->keys, n, &key, name);
	if (keyspace_put(f->keys, &key, (struct span){f->value, new.len}, new.expire_ms) == KEY_OK)
		f->facts[n] = new;
}

static void
do_resize(struct fixture *f, uint32_t n)
{
	char name[NAME_SIZE];
	struct key key;
	struct fact *fact = fact_at(f, n);
	uint32_t len = draw_len(f);
	key_for(f->keys, n, &key, name);
	if (keyspace_resize(f->keys, &key, len, f->now_ms) == NULL)
		return;
	if (!fact->there)
		*fact = (struct fact){.there = true};
	fact->len = len;
	fact->kept = fact->kept < len ? fact->kept : len;
}

static void
do_expire(struct fixture *f, uint32_t n)
{
	char name[NAME_SIZE];
	struct key key;
	struct fact *fact = fact_at(f, n);
	uint64_t at = draw_expiry(f);
	key_for(f->keys, n, &key, name);
	enum key_result result = keyspace_expire(f->keys, &key, at, f->now_ms);
	if (!fact->there)
		ck_assert_int_eq(result, KEY_ABSENT);
	else if (result == KEY_OK)
		fact->expire_ms = at;
	else
		ck_assert_int_eq(result, KEY_FULL);
}

static void
do_delete(struct fixture *f, uint32_t n)
{
	char name[NAME_SIZE];
	struct key key;
	struct fact *fact = fact_at(f, n);
	key_for(f->keys, n, &key, name);
	ck_assert_int_eq(keyspace_delete(f->keys, &key, f->now_ms), fact->there);
	fact->there = false;
}

static void
do_one(struct fixture *f)
{
	static void (*const operations[])(struct fixture *, uint32_t) = {
		do_put, do_put, do_put, do_resize, do_expire, do_delete, check_name, check_name};
	uint32_t n = (uint32_t)prng_below(&f->prng, NAMES_MAX);
	f->now_ms += prng_below(&f->prng, 8) == 0;
	operations[prng_below(&f->prng, sizeof(operations) / sizeof(operations[0]))](f, n);
	check_name(f, n);
}

START_TEST(random_operations_agree_with_the_model)
{
	struct fixture *f = setup();
	for (unsigned step = 0; step < STEPS; step++) {
		uint64_t calls = f->memory.calls;
		do_one(f);
		ck_assert_uint_le(f->memory.calls - calls, 2 * CALLS_MAX);
		if (step % CHECK_EVERY == 0)
			check_counts(f);
	}
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		check_name(f, n);
	uint64_t there = 0, expiring = 0;
	for (uint32_t n = 0; n < NAMES_MAX; n++) {
		there += f->facts[n].there;
		expiring += f->facts[n].there && f->facts[n].expire_ms != 0;
	}
	ck_assert_uint_eq(keyspace_count(f->keys), there);
	ck_assert_uint_eq(keyspace_sums(f->keys).expires, expiring);
	ck_assert_uint_gt(keyspace_counters(f->keys)->expired, 0);
	keyspace_clear(f->keys);
	ck_assert_uint_eq(keyspace_count(f->keys), 0);
	teardown(f);
}
END_TEST

START_TEST(a_flush_is_over_at_once_and_released_in_steps)
{
	struct fixture *f = setup();
	uint64_t empty = f->memory.table.used, steps = 0;
	for (unsigned round = 0; round < 2; round++) { /* the second before the first is gone */
		for (uint32_t n = 0; n < NAMES_MAX; n++)
			do_put(f, n);
		uint64_t used = f->memory.table.used;
		keyspace_flush(f->keys);
		ck_assert_uint_eq(keyspace_count(f->keys), 0);
		ck_assert_uint_eq(keyspace_sums(f->keys).expires, 0);
		ck_assert_uint_ge(f->memory.table.used, used);
		keyspace_check(f->keys);
	}
	do_put(f, 1);
	while (!keyspace_release_some(f->keys, 100))
		steps++;
	ck_assert_uint_ge(steps, 2 * NAMES_MAX / 150);
	ck_assert_uint_eq(keyspace_count(f->keys), 1);
	ck_assert_uint_lt(f->memory.table.used, empty + 10000);
	ck_assert(keyspace_release_some(f->keys, 1));
	keyspace_flush(f->keys); /* a few are cleared */
	ck_assert_uint_eq(f->memory.table.used, empty);
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		do_put(f, n);
	f->memory.refuse_in = 1;
	keyspace_flush(f->keys); /* without memory, too, at once */
	ck_assert_uint_eq(f->memory.table.used, empty);
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		do_put(f, n);
	keyspace_flush(f->keys);
	teardown(f);
}
END_TEST

START_TEST(when_memory_is_refused_nothing_has_changed)
{
	struct fixture *f = setup();
	uint64_t refused = 0;
	for (unsigned step = 0; step < STEPS / 2; step++) {
		f->memory.refuse_in = prng_below(&f->prng, 4);
		do_one(f);
		refused += f->memory.refuse_in == 0;
	}
	f->memory.refuse_in = 0;
	check_counts(f);
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		check_name(f, n);
	ck_assert_uint_gt(refused, STEPS / 10);
	teardown(f);
}
END_TEST

START_TEST(a_full_store_says_so_and_keeps_its_count_of_memory)
{
	struct fixture *f = setup();
	char name[NAME_SIZE];
	struct key key;
	for (uint32_t n = 0; n < 2000; n++)
		do_put(f, n);
	size_t used = f->memory.table.used;
	uint64_t count = keyspace_count(f->keys);
	f->memory.refuse_all = true;
	for (uint32_t n = 2000; n < 2100; n++) {
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("value"), 0), KEY_FULL);
		ck_assert_ptr_null(keyspace_resize(f->keys, &key, 10, f->now_ms));
		ck_assert_ptr_null(keyspace_find(f->keys, &key, f->now_ms));
	}
	ck_assert_uint_eq(f->memory.table.used, used);
	ck_assert_uint_eq(keyspace_count(f->keys), count);
	f->memory.refuse_all = false;
	for (uint32_t n = 0; n < 2000; n++)
		check_name(f, n);
	teardown(f);
}
END_TEST

/* ---- expiry ---- */

START_TEST(a_key_is_gone_at_its_millisecond)
{
	struct fixture *f = setup();
	struct key key;
	keyspace_key(f->keys, SPAN("k"), &key);
	ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), 100), KEY_OK);
	ck_assert_ptr_nonnull(keyspace_find(f->keys, &key, 99));
	ck_assert_uint_eq(keyspace_counters(f->keys)->expired, 0);
	ck_assert_ptr_null(keyspace_find(f->keys, &key, 100));
	ck_assert_uint_eq(keyspace_counters(f->keys)->expired, 1);
	ck_assert_uint_eq(keyspace_count(f->keys), 0);
	ck_assert_int_eq(keyspace_expire(f->keys, &key, 200, 100), KEY_ABSENT);
	ck_assert(!keyspace_delete(f->keys, &key, 100));
	teardown(f);
}
END_TEST

/* Steps of one bucket each, until nothing is due. */
static unsigned
expire_all(struct fixture *f, uint64_t now_ms)
{
	unsigned steps = 0;
	while (keyspace_expire_some(f->keys, 1, now_ms) != STEP_DONE)
		ck_assert_uint_lt(steps++, EXPIRE_TURNS);
	return steps;
}

START_TEST(expired_keys_go_without_being_asked_for_from_chains_too)
{
	struct fixture *f = setup();
	char name[NAME_SIZE];
	struct key key;
	/* Every third key stays. */
	for (uint32_t n = 0; n < NAMES_MAX; n++) {
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), n % 3 == 0 ? 0 : 500 + n),
				 KEY_OK);
	}
	expire_all(f, 500 + NAMES_MAX / 2);
	keyspace_check(f->keys);
	ck_assert_uint_eq(keyspace_sums(f->keys).expires, NAMES_MAX / 3);
	expire_all(f, 500 + NAMES_MAX);
	ck_assert_uint_eq(keyspace_sums(f->keys).expires, 0);
	ck_assert_uint_eq(keyspace_count(f->keys), NAMES_MAX / 3);
	ck_assert_uint_eq(keyspace_next_due(f->keys), EXPIRY_NEVER);
	teardown(f);
}
END_TEST

START_TEST(a_slot_is_visited_when_its_next_key_is_due_and_no_other_is)
{
	struct fixture *f = setup();
	char name[NAME_SIZE];
	struct key key;
	for (uint32_t n = 0; n < NAMES_MAX; n++) {
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), n == 77 ? 500 : 0), KEY_OK);
	}
	ck_assert_uint_eq(keyspace_next_due(f->keys), 500);
	ck_assert_int_eq(keyspace_expire_some(f->keys, NAMES_MAX, 499), STEP_DONE);
	ck_assert_uint_eq(keyspace_sums(f->keys).expires, 1);
	ck_assert_uint_lt(expire_all(f, 500), 10); /* its slot has a handful of keys */
	ck_assert_uint_eq(keyspace_sums(f->keys).expires, 0);
	ck_assert_uint_eq(keyspace_next_due(f->keys), EXPIRY_NEVER);
	teardown(f);
}
END_TEST

/* A visit is half through its slot, which has thousands of keys, when a time is noted for one in
 * the part behind it. */
START_TEST(a_time_noted_during_a_visit_counts)
{
	struct fixture *f = setup();
	char name[NAME_SIZE];
	struct key key;
	for (uint32_t n = 0; n < NAMES_MAX; n += 2) {
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), n == 0 ? 500 : 0), KEY_OK);
	}
	ck_assert_int_eq(keyspace_expire_some(f->keys, NAMES_MAX / 20, 500), STEP_MORE);
	for (uint32_t n = 2; n < NAMES_MAX; n += 2) {
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_expire(f->keys, &key, 600 + n, 500), KEY_OK);
	}
	expire_all(f, 500);
	ck_assert_uint_eq(keyspace_next_due(f->keys), 602);
	key_for(f->keys, 10, &key, name);
	ck_assert_int_eq(keyspace_expire(f->keys, &key, 550, 500), KEY_OK); /* sooner than it was */
	ck_assert_uint_eq(keyspace_next_due(f->keys), 550);
	ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("w"), 540), KEY_OK);
	ck_assert_uint_eq(keyspace_next_due(f->keys), 540);
	expire_all(f, 700 + NAMES_MAX);
	ck_assert_uint_eq(keyspace_count(f->keys), 0);
	teardown(f);
}
END_TEST

/* Puts the keys from..to-1 of one hash tag. */
static void
put_tagged(struct fixture *f, uint32_t from, uint32_t to, uint64_t expire_ms)
{
	char name[NAME_SIZE];
	struct key key;
	for (uint32_t n = from; n < to; n++) {
		key_for(f->keys, 2 * n, &key, name);
		if (keyspace_put(f->keys, &key, SPAN("v"), expire_ms) != KEY_OK)
			ck_abort_msg("key %u was refused", n);
	}
}

/* A visit takes the first array, the key's segment, and one step for each other segment. */
START_TEST(a_visit_skips_the_lasting_keys_of_a_large_slot)
{
	struct fixture *f = setup();
	put_tagged(f, 0, TAGGED_MAX, 0);
	for (uint32_t n = 0; n < 20; n++)
		put_tagged(f, n, n + 1, 500 + n);
	for (uint32_t n = 0; n < 20; n++) {
		ck_assert_uint_eq(keyspace_next_due(f->keys), 500 + n);
		ck_assert_uint_lt(expire_all(f, 500 + n), 2100);
		ck_assert_uint_eq(keyspace_count(f->keys), TAGGED_MAX - n - 1);
	}
	ck_assert_uint_eq(keyspace_next_due(f->keys), EXPIRY_NEVER);
	teardown(f);
}
END_TEST

START_TEST(keys_expire_after_growth_has_moved_them_to_other_segments)
{
	struct fixture *f = setup();
	put_tagged(f, 0, 100, 500);
	put_tagged(f, 100, TAGGED_MAX, 0);
	keyspace_check(f->keys);
	expire_all(f, 500);
	ck_assert_uint_eq(keyspace_count(f->keys), TAGGED_MAX - 100);
	teardown(f);
}
END_TEST

START_TEST(a_visit_that_is_given_up_inside_a_segment_loses_no_time)
{
	struct fixture *f = setup();
	uint16_t slot = key_slot((const uint8_t *)"one", 3);
	put_tagged(f, 0, TAGGED_MAX, 0);
	put_tagged(f, 0, 500, 500);
	for (unsigned i = 0; i < 1030; i++)
		ck_assert_int_eq(keyspace_expire_some(f->keys, 1, 500), STEP_MORE);
	keyspace_spare_slot(f->keys, slot);
	expire_all(f, 500);
	keyspace_hide_slot(f->keys, slot, false);
	expire_all(f, 500);
	ck_assert_uint_eq(keyspace_count(f->keys), TAGGED_MAX - 500);
	teardown(f);
}
END_TEST

/* What the owner of hashes with timed fields does, in short: one field a call. */
static uint64_t field_times[] = {500, 500, 800, 0};
static unsigned fields_gone;

static uint64_t
one_field_due(void *owner, const struct key *key, struct entry *entry, uint64_t now_ms)
{
	struct fixture *f = owner;
	ck_assert_ptr_eq(keyspace_find(f->keys, key, now_ms), entry);
	if (field_times[fields_gone] <= now_ms)
		fields_gone++;
	return field_times[fields_gone];
}

START_TEST(a_hash_is_asked_for_its_fields_until_it_is_empty)
{
	static const struct keyspace_watch watch = {.owner = &fixture, .fields_due = one_field_due};
	const struct collection_rules rules = {.hash_entries_max = 8, .hash_value_max = 64};
	struct fixture *f = setup();
	struct key key;
	keyspace_set_watch(f->keys, &watch);
	struct collection *c = collection_create(&f->memory.table, VALUE_HASH);
	ck_assert_int_eq(collection_put(&f->memory.table, &rules, c, SPAN("field"), SPAN("value")),
			 PUT_NEW);
	keyspace_key(f->keys, SPAN("hash"), &key);
	ck_assert_int_eq(keyspace_put_collection(f->keys, &key, c, 0), KEY_OK);
	keyspace_note_fields(f->keys, &key, keyspace_find(f->keys, &key, 0), 500);
	expire_all(f, 499);
	ck_assert_uint_eq(fields_gone, 0);
	ck_assert_int_eq(keyspace_expire(f->keys, &key, 9000, 499), KEY_OK); /* an entry anew */
	expire_all(f, 500);
	ck_assert_uint_eq(fields_gone, 2);
	ck_assert_uint_eq(keyspace_next_due(f->keys), 800);
	expire_all(f, 800);
	ck_assert_uint_eq(keyspace_count(f->keys), 0);
	teardown(f);
}
END_TEST

/* ---- scan ---- */

static void
count_seen(void *owner, const struct entry *e)
{
	struct fixture *f = owner;
	f->seen[number_of(e)]++;
}

/* The first half of the names stays; of the others, some come and go while the scan is under
 * way. */
static void
scan_under_change(struct fixture *f, uint32_t stable, unsigned changes)
{
	uint32_t slot = keyspace_next_slot(f->keys, 0), cursor = 0;
	unsigned calls = 0;
	memset(f->seen, 0, sizeof(f->seen));
	do {
		cursor = keyspace_scan(f->keys, (uint16_t)slot, cursor, count_seen, f);
		if (cursor == 0)
			slot = keyspace_next_slot(f->keys, slot + 1);
		for (unsigned i = 0; i < changes; i++) {
			uint32_t n = stable + (uint32_t)prng_below(&f->prng, NAMES_MAX - stable);
			if (prng_below(&f->prng, 3) == 0)
				do_delete(f, n);
			else
				do_put(f, n);
		}
		ck_assert_uint_lt(++calls, SCAN_MAX);
	} while (slot < SLOT_COUNT);
}

START_TEST(a_scan_visits_what_stays_at_least_once)
{
	static const uint32_t stables[] = {1, 10, 100, 3000, NAMES_MAX - 1};
	for (unsigned i = 0; i < sizeof(stables) / sizeof(stables[0]); i++) {
		struct fixture *f = setup();
		char name[NAME_SIZE];
		struct key key;
		for (uint32_t n = 0; n < stables[i]; n++) {
			key_for(f->keys, n, &key, name);
			ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), 0), KEY_OK);
		}
		scan_under_change(f, stables[i], 3);
		for (uint32_t n = 0; n < stables[i]; n++)
			ck_assert_msg(f->seen[n] >= 1, "%u of %u was not seen", n, stables[i]);
		teardown(f);
	}
}
END_TEST

START_TEST(a_scan_of_what_does_not_change_visits_everything_once)
{
	struct fixture *f = setup();
	for (uint32_t n = 0; n < NAMES_MAX / 2; n++)
		do_put(f, n);
	scan_under_change(f, NAMES_MAX / 2, 0);
	for (uint32_t n = 0; n < NAMES_MAX; n++)
		ck_assert_uint_eq(f->seen[n], n < NAMES_MAX / 2);
	uint16_t slot = (uint16_t)keyspace_next_slot(f->keys, 0);
	keyspace_clear(f->keys);
	ck_assert_uint_eq(keyspace_next_slot(f->keys, 0), SLOT_COUNT);
	/* A cursor from before the clearing ends, whatever it was. */
	for (uint32_t cursor = 1; cursor < 1u << 30; cursor *= 3)
		ck_assert_uint_eq(keyspace_scan(f->keys, slot, cursor, count_seen, f), 0);
	teardown(f);
}
END_TEST

START_TEST(any_cursor_is_taken)
{
	struct fixture *f = setup();
	for (uint32_t n = 0; n < NAMES_MAX; n += 5)
		do_put(f, n);
	uint16_t slot = key_slot((const uint8_t *)"one", 3);
	for (unsigned i = 0; i < 10000; i++)
		(void)keyspace_scan(f->keys, slot, (uint32_t)prng_next(&f->prng), count_seen, f);
	ck_assert_uint_eq(keyspace_scan(f->keys, slot, UINT32_MAX, count_seen, f), 0);
	teardown(f);
}
END_TEST

START_TEST(a_random_entry_is_any_of_them)
{
	struct fixture *f = setup();
	ck_assert_ptr_null(keyspace_sample(f->keys, SAMPLE_ANY, &f->prng));
	for (uint32_t n = 0; n < 40; n += 2) /* of one slot */
		do_put(f, n);
	for (unsigned i = 0; i < 5000; i++)
		count_seen(f, keyspace_sample(f->keys, SAMPLE_ANY, &f->prng));
	for (uint32_t n = 0; n < 40; n++)
		ck_assert_int_eq(f->seen[n] > 0, n % 2 == 0);
	teardown(f);
}
END_TEST

/* RANDOMKEY may return any key. With so many in one slot, some lie in overflow buckets. */
START_TEST(a_random_entry_may_lie_in_an_overflow_bucket)
{
	struct fixture *f = setup();
	unsigned missed = 0;
	for (uint32_t n = 0; n < 2000; n += 2) /* of one slot */
		do_put(f, n);
	for (unsigned i = 0; i < 60000; i++)
		count_seen(f, keyspace_sample(f->keys, SAMPLE_ANY, &f->prng));
	for (uint32_t n = 0; n < 2000; n += 2)
		missed += f->seen[n] == 0;
	ck_assert_uint_eq(missed, 0);
	teardown(f);
}
END_TEST

/* ---- values ---- */

START_TEST(a_value_that_a_reply_holds_is_not_written_over)
{
	struct fixture *f = setup();
	struct key key;
	keyspace_key(f->keys, SPAN("k"), &key);
	memset(f->value, 'a', VALUE_MAX);
	ck_assert_int_eq(keyspace_put(f->keys, &key, (struct span){f->value, VALUE_MAX}, 0),
			 KEY_OK);
	struct blob *held = blob_ref(entry_blob(keyspace_find(f->keys, &key, 1)));
	uint8_t *at = keyspace_resize(f->keys, &key, VALUE_MAX, 1);
	ck_assert_ptr_nonnull(at);
	ck_assert_ptr_ne(at, held->bytes);
	at[0] = 'b';
	ck_assert_uint_eq(held->bytes[0], 'a');
	/* Alone again, it is written in place. */
	ck_assert_ptr_eq(keyspace_resize(f->keys, &key, VALUE_MAX, 1), at);
	/* Expiry moves the entry, not the bytes. */
	ck_assert_int_eq(keyspace_expire(f->keys, &key, 99, 1), KEY_OK);
	ck_assert_ptr_eq(entry_value(keyspace_find(f->keys, &key, 1)).at, at);
	ck_assert(keyspace_delete(f->keys, &key, 1));
	ck_assert_uint_eq(held->bytes[VALUE_MAX - 1], 'a');
	blob_release(&f->memory.table, held);
	teardown(f);
}
END_TEST

START_TEST(empty_keys_and_empty_values_are_keys_and_values)
{
	struct fixture *f = setup();
	struct key key;
	keyspace_key(f->keys, SPAN(""), &key);
	ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN(""), 0), KEY_OK);
	const struct entry *e = keyspace_find(f->keys, &key, 1);
	ck_assert_ptr_nonnull(e);
	ck_assert_uint_eq(entry_key(e).len + entry_value(e).len, 0);
	ck_assert(keyspace_delete(f->keys, &key, 1));
	teardown(f);
}
END_TEST

START_TEST(a_long_key_has_its_length_behind_the_header)
{
	static const size_t lengths[] = {254, 255, 256, 257, 511, 65536 + 255};
	static const uint8_t name[65536 + 255];
	struct fixture *f = setup();
	struct key key;
	for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		keyspace_key(f->keys, (struct span){name, lengths[i]}, &key);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("old"), 0), KEY_OK);
		const struct entry *e = keyspace_find(f->keys, &key, 1);
		ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("new"), 0), KEY_OK);
		ck_assert_ptr_eq(keyspace_find(f->keys, &key, 1), e);
		for (uint64_t expire_ms = 9, k = 0; k < 2; k++, expire_ms = 0) {
			ck_assert_int_eq(keyspace_expire(f->keys, &key, expire_ms, 1), KEY_OK);
			e = keyspace_find(f->keys, &key, 1);
			ck_assert(span_equal(entry_key(e), (struct span){name, lengths[i]}));
			ck_assert(span_equal(entry_value(e), SPAN("new")));
			ck_assert_uint_eq(entry_expire_ms(e), expire_ms);
		}
		ck_assert(keyspace_delete(f->keys, &key, 1));
	}
	teardown(f);
}
END_TEST

static void
put_all(struct fixture *f, size_t len)
{
	for (uint32_t n = 0; n < NAMES_MAX; n++) {
		char name[NAME_SIZE];
		struct key key;
		key_for(f->keys, n, &key, name);
		ck_assert_int_eq(keyspace_put(f->keys, &key, (struct span){f->value, len}, 0),
				 KEY_OK);
	}
}

/* Entries that are there, gone, behind full buckets, short, longer than two lines, and blobs. */
START_TEST(a_group_is_prefetched_whatever_it_names)
{
	struct fixture *f = setup();
	for (unsigned round = 0; round < 2; round++) {
		put_all(f, round == 0 ? 8 : ENTRY_INLINE_MAX + 1);
		for (uint32_t n = 0; n < 2 * NAMES_MAX; n += KEY_GROUP_MAX) {
			struct key keys[KEY_GROUP_MAX];
			const struct key *group[KEY_GROUP_MAX];
			char names[KEY_GROUP_MAX][NAME_SIZE];
			for (uint32_t i = 0; i < KEY_GROUP_MAX; i++) {
				key_for(f->keys, n + i, &keys[i], names[i]);
				group[i] = &keys[i];
			}
			keyspace_prefetch(f->keys, group, n % (KEY_GROUP_MAX + 1), n);
		}
	}
	teardown(f);
}
END_TEST

/* Who appends to a large value does not wait for a copy of it each time; who holds the value sees
 * it as it was. */
START_TEST(a_long_value_grows_where_it_lies)
{
	struct fixture *f = setup();
	const size_t begin = 5000000, steps = 1000;
	struct key key;
	keyspace_key(f->keys, SPAN("log"), &key);
	ck_assert_ptr_nonnull(keyspace_resize(f->keys, &key, begin, 1));
	ck_assert_ptr_nonnull(keyspace_resize(f->keys, &key, begin + 1, 1));
	uint64_t calls = f->memory.calls;
	for (size_t len = begin + 2; len < begin + steps; len++) {
		uint8_t *at = keyspace_resize(f->keys, &key, len, 1);
		ck_assert_uint_eq(at[len - 1], 0);
		at[len - 1] = 'x';
	}
	ck_assert_uint_eq(f->memory.calls, calls);
	struct entry *held = keyspace_ref(f->keys, keyspace_find(f->keys, &key, 1));
	uint8_t *at = keyspace_resize(f->keys, &key, begin + steps, 1);
	ck_assert_uint_eq(entry_value(held).len, begin + steps - 1);
	ck_assert_ptr_ne(entry_value(held).at, at);
	ck_assert_uint_eq(at[begin + steps - 2], 'x');
	keyspace_unref(f->keys, held);
	f->memory.refuse_all = true; /* keyspace.h "No change without memory" */
	ck_assert_ptr_null(keyspace_resize(f->keys, &key, 2 * begin, 1));
	f->memory.refuse_all = false;
	ck_assert_uint_eq(entry_value(keyspace_find(f->keys, &key, 1)).len, begin + steps);
	teardown(f);
}
END_TEST

/* Stamps wrap after 65,536 ms. Times change during visits, also to the past, and some visits come
 * several wraps late. */
START_TEST(active_expiry_deletes_exactly_what_is_due_whatever_the_stamps)
{
	enum { KEYS = 300 };
	struct fixture *f = setup();
	uint64_t now_ms = 1000000, at_ms[KEYS] = {0};
	char name[NAME_SIZE];
	struct key key;
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned round = 1; round <= 200; round++) {
		uint64_t live = 0;
		now_ms += prng_below(&prng, round % 50 == 0 ? 200000 : 5000);
		for (unsigned i = 0; i < 30; i++) {
			uint32_t n = (uint32_t)prng_below(&prng, KEYS);
			at_ms[n] = now_ms - 10000 + prng_below(&prng, 150000);
			key_for(f->keys, n, &key, name);
			ck_assert_int_eq(keyspace_put(f->keys, &key, SPAN("v"), at_ms[n]), KEY_OK);
			ck_assert_int_ne(keyspace_expire_some(f->keys, 1, now_ms), STEP_BUSY);
		}
		expire_all(f, now_ms);
		for (uint32_t n = 0; n < KEYS; n++)
			live += at_ms[n] > now_ms;
		ck_assert_uint_eq(keyspace_count(f->keys), live);
	}
	keyspace_check(f->keys);
	teardown(f);
}
END_TEST

/* Stores runs of keys, each in a slot of its own. Returns the memory that they take. */
static size_t
load_runs(const uint32_t *runs, size_t count, bool hints)
{
	struct fixture *f = setup();
	uint16_t previous = 0;
	for (unsigned pass = 0; pass < 2; pass++)
		for (size_t run = 0; run < count; run++)
			for (uint32_t i = 0; i < runs[run]; i++) {
				char name[40];
				struct key key;
				snprintf(name, sizeof(name), "{%zu}%u", run, i);
				keyspace_key(f->keys, span_of(name), &key);
				ck_assert_int_eq(keyspace_find(f->keys, &key, 0) != NULL, pass);
				ck_assert_int_eq(keyspace_load(f->keys, &key, SPAN("v"), 0),
						 KEY_OK);
				if (hints && key.slot != previous)
					keyspace_load_next(f->keys, previous, key.slot);
				previous = key.slot;
			}
	size_t used = f->memory.table.used;
	keyspace_check(f->keys);
	teardown(f);
	return used;
}

START_TEST(a_load_that_sizes_tables_ahead_wastes_little)
{
	static const uint32_t runs[] = {300, 280, 320, 9000, 1, 6000, 5200, 30, 2, 700, 20000, 3};
	const size_t count = sizeof(runs) / sizeof(runs[0]);
	ck_assert_uint_le(load_runs(runs, count, true), load_runs(runs, count, false) + 8192);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"keyspace", random_operations_agree_with_the_model,
		a_flush_is_over_at_once_and_released_in_steps,
		when_memory_is_refused_nothing_has_changed,
		a_full_store_says_so_and_keeps_its_count_of_memory,
		a_key_is_gone_at_its_millisecond,
		expired_keys_go_without_being_asked_for_from_chains_too,
		a_slot_is_visited_when_its_next_key_is_due_and_no_other_is,
		a_time_noted_during_a_visit_counts, a_visit_skips_the_lasting_keys_of_a_large_slot,
		keys_expire_after_growth_has_moved_them_to_other_segments,
		a_visit_that_is_given_up_inside_a_segment_loses_no_time,
		a_hash_is_asked_for_its_fields_until_it_is_empty,
		a_load_that_sizes_tables_ahead_wastes_little,
		a_scan_visits_what_stays_at_least_once,
		a_scan_of_what_does_not_change_visits_everything_once, any_cursor_is_taken,
		a_random_entry_is_any_of_them, a_random_entry_may_lie_in_an_overflow_bucket,
		a_value_that_a_reply_holds_is_not_written_over,
		empty_keys_and_empty_values_are_keys_and_values,
		a_long_key_has_its_length_behind_the_header,
		a_group_is_prefetched_whatever_it_names, a_long_value_grows_where_it_lies,
		active_expiry_deletes_exactly_what_is_due_whatever_the_stamps);
}
