/* tests/unit/app/db/store/test_keyspace_guard.c - what a guarded walk takes while
 * everything changes is the state at the cut.
 *
 * A model remembers every key's value and expiry at the cut. Then random writes run, and between
 * them the walk takes a few pieces; one that is about to change is taken before. At the end each
 * key of the cut was taken once, as it was, and nothing else.
 */
#include <stdio.h>
#include <string.h>

#include "app/db/store/keyspace.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define NAMES  900 /* a third in one slot */
#define SEEDS  15
#define STEPS  4000
#define NOW_MS 1000000

struct fact {
	bool there;
	uint32_t number, len;
	uint64_t expire_ms;
};

struct fixture {
	struct limited memory;
	struct keyspace *keys;
	struct keyspace_watch watch;
	struct prng prng;
	uint64_t now_ms;
	uint32_t writes;
	bool cut, walks;
	struct fact at_cut[NAMES], taken[NAMES];
	unsigned times_taken[NAMES];
	unsigned before_change, expired; /* entries that the walk had not come to */
};

static struct fixture f;

static void
key_for(uint32_t n, struct key *key, char name[24])
{
	int len = snprintf(name, 24, n % 3 == 0 ? "{one}:%u" : "k:%u", n);
	keyspace_key(f.keys, (struct span){(const uint8_t *)name, (size_t)len}, key);
}

static uint32_t
number_in(const uint8_t *at, size_t len)
{
	uint32_t n = 0;
	for (size_t i = 0; i < len; i++)
		if (at[i] >= '0' && at[i] <= '9')
			n = n * 10 + at[i] - '0';
	return n;
}

static struct fact
fact_of(const struct entry *e)
{
	struct span value = entry_value(e);
	return (struct fact){.there = true,
			     .number = number_in(value.at, value.len),
			     .len = (uint32_t)value.len,
			     .expire_ms = entry_expire_ms(e)};
}

static void
remember(void *owner, const struct entry *e)
{
	struct span key = entry_key(e);
	(void)owner;
	f.at_cut[number_in(key.at, key.len)] = fact_of(e);
}

static void
take(void *owner, uint32_t db, const struct entry *e)
{
	(void)db;
	struct span key = entry_key(e);
	uint32_t n = number_in(key.at, key.len);
	(void)owner;
	ck_assert(f.cut);
	f.taken[n] = fact_of(e);
	f.times_taken[n]++;
	f.before_change += !f.walks;
}

static void
expired(void *owner, const struct entry *e)
{
	struct key key;
	(void)owner;
	ck_assert(entry_expire_ms(e) != 0 && entry_expire_ms(e) <= f.now_ms);
	/* It is there still, and what watches may read. */
	keyspace_key(f.keys, entry_key(e), &key);
	ck_assert_uint_gt(keyspace_slot_count(f.keys, key.slot), 0);
	f.expired++;
}

static void
write_something(void)
{
	struct key key;
	char name[24], value[400];
	uint32_t n = (uint32_t)prng_below(&f.prng, NAMES);
	uint64_t at = prng_below(&f.prng, 2) ? 0 : f.now_ms + prng_below(&f.prng, 400);
	int len = snprintf(value, sizeof(value), "%0*u", 1 + (int)prng_below(&f.prng, 350),
			   ++f.writes);
	key_for(n, &key, name);
	if (prng_below(&f.prng, 12) == 0)
		f.memory.refuse_in = 1 + prng_below(&f.prng, 2);
	switch (prng_below(&f.prng, 8)) {
	case 0:
	case 1:
	case 2:
		keyspace_put(f.keys, &key, (struct span){(const uint8_t *)value, (size_t)len}, at);
		break;
	case 3: {
		uint8_t *bytes = keyspace_resize(f.keys, &key, (size_t)len, f.now_ms);
		if (bytes != NULL)
			memcpy(bytes, value, (size_t)len);
		break;
	}
	case 4:
		keyspace_delete(f.keys, &key, f.now_ms);
		break;
	case 5:
		keyspace_expire(f.keys, &key, at, f.now_ms);
		break;
	case 6:
		keyspace_find(f.keys, &key, f.now_ms);
		break;
	default:
		keyspace_expire_some(f.keys, 50, f.now_ms);
		break;
	}
	f.memory.refuse_in = 0;
	if (prng_below(&f.prng, 4) == 0)
		f.now_ms += prng_below(&f.prng, 20);
	if (prng_below(&f.prng, 700) == 0)
		keyspace_slot_clear(f.keys, key.slot);
	if (prng_below(&f.prng, 3000) == 0)
		keyspace_flush(f.keys);
	if (prng_below(&f.prng, 10) == 0)
		keyspace_release_some(f.keys, 5);
}

static void
setup(uint64_t seed)
{
	static const uint8_t secret[16] = "a secret of 16.";
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	f.keys = keyspace_create(&f.memory.table, secret, 1);
	ck_assert_ptr_nonnull(f.keys);
	f.watch = (struct keyspace_watch){.owner = &f, .expired = expired, .take = take};
	keyspace_set_watch(f.keys, &f.watch);
	prng_seed(&f.prng, seed);
	f.now_ms = NOW_MS;
}

static void
teardown(void)
{
	keyspace_check(f.keys);
	keyspace_destroy(f.keys);
	ck_assert_uint_eq(f.memory.table.used, 0);
}

static void
cut(void)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		keyspace_slot_visit(f.keys, (uint16_t)slot, remember, NULL);
	ck_assert(keyspace_guard(f.keys, NULL));
	f.cut = true;
}

static bool
take_next(void)
{
	f.walks = true;
	bool more = keyspace_take_next(f.keys) != STEP_DONE;
	f.walks = false;
	return more;
}

static void
check_taken(void)
{
	for (uint32_t n = 0; n < NAMES; n++) {
		const struct fact *a = &f.at_cut[n], *b = &f.taken[n];
		ck_assert_msg(f.times_taken[n] == (a->there ? 1 : 0), "key %u: %u times", n,
			      f.times_taken[n]);
		ck_assert_msg(a->number == b->number && a->len == b->len &&
				      a->expire_ms == b->expire_ms,
			      "key %u: %u, taken as %u", n, a->number, b->number);
	}
}

static void
run(uint64_t seed)
{
	bool more = true;
	setup(seed);
	for (unsigned i = 0; i < STEPS; i++)
		write_something();
	cut();
	while (more) {
		write_something();
		for (uint64_t i = prng_below(&f.prng, 4); i > 0 && more; i--)
			more = take_next();
		if (seed % 3 == 0 && prng_below(&f.prng, 100) == 0)
			keyspace_flush(f.keys);
	}
	ck_assert_uint_gt(f.before_change, 0);
	check_taken();
	unsigned before = f.before_change;
	for (unsigned i = 0; i < 200; i++)
		write_something();
	ck_assert_uint_eq(f.before_change, before); /* nothing is guarded any more */
	ck_assert_uint_gt(f.expired, 0);
	teardown();
}

START_TEST(what_is_taken_is_the_state_at_the_cut)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++)
		run(seed);
}
END_TEST

START_TEST(a_guard_ends_with_the_first_change_of_its_key)
{
	struct key one, other;
	setup(1);
	keyspace_key(f.keys, SPAN("k:1"), &one);
	keyspace_key(f.keys, SPAN("k:2"), &other);
	keyspace_put(f.keys, &one, SPAN("1"), 0);
	cut();
	keyspace_put(f.keys, &other, SPAN("2"), 0); /* no key, no guard */
	keyspace_find(f.keys, &one, f.now_ms);
	ck_assert_uint_eq(f.before_change, 0);
	keyspace_put(f.keys, &one, SPAN("3"), 0);
	keyspace_put(f.keys, &one, SPAN("4"), 0);
	ck_assert_uint_eq(f.before_change, 1);
	ck_assert_uint_eq(f.taken[1].number, 1);
	while (take_next())
		;
	check_taken();
	teardown();
}
END_TEST

static struct key
put_in_one_slot(uint32_t n)
{
	static char name[24];
	struct key key;
	int len = snprintf(name, sizeof(name), "{one}:%u", n);
	keyspace_key(f.keys, (struct span){(const uint8_t *)name, (size_t)len}, &key);
	keyspace_put(f.keys, &key, SPAN("1"), 0);
	return key;
}

/* All of its keys have one hash tag: a change takes some dozens of them, not all. */
START_TEST(a_large_slot_is_taken_in_pieces)
{
	struct key key;
	unsigned pieces = 0;
	setup(1);
	for (uint32_t n = 0; n < NAMES; n++)
		key = put_in_one_slot(n);
	cut();
	keyspace_put(f.keys, &key, SPAN("2"), 0);
	ck_assert_uint_gt(f.before_change, 0);
	ck_assert_uint_lt(f.before_change, 100);
	while (take_next())
		pieces++;
	ck_assert_uint_ge(pieces, NAMES / 100);
	check_taken();
	teardown();
}
END_TEST

START_TEST(writes_to_a_tenth_of_the_keys_take_less_than_a_fifth)
{
	setup(1);
	for (uint32_t n = 0; n < NAMES; n++)
		put_in_one_slot(n);
	cut();
	for (uint32_t n = 0; n < NAMES; n += 10)
		put_in_one_slot(n);
	ck_assert_uint_ge(f.before_change, NAMES / 10);
	ck_assert_uint_lt(f.before_change, NAMES / 5);
	while (take_next())
		;
	check_taken();
	teardown();
}
END_TEST

/* Its new table has fewer buckets than the old one had pieces. */
START_TEST(a_slot_that_became_empty_is_not_guarded)
{
	struct key key;
	setup(1);
	for (uint32_t n = 0; n < NAMES; n++)
		put_in_one_slot(n);
	for (uint32_t n = 1; n < NAMES; n++) {
		key = put_in_one_slot(n);
		keyspace_delete(f.keys, &key, f.now_ms);
	}
	cut();
	key = put_in_one_slot(0);
	keyspace_delete(f.keys, &key, f.now_ms);
	for (uint32_t n = 1; n < NAMES; n++)
		put_in_one_slot(n);
	check_taken();
	teardown();
}
END_TEST

START_TEST(what_is_held_stays_as_it_was)
{
	static const struct collection_rules rules = {.hash_entries_max = 8};
	struct key list, text;
	struct tree_cursor at;
	char field[24];
	setup(1);
	keyspace_key(f.keys, SPAN("k:1"), &list);
	keyspace_key(f.keys, SPAN("k:2"), &text);
	struct collection *c = collection_create(&f.memory.table, VALUE_HASH);
	for (unsigned i = 0; i < 2000; i++) {
		int len = snprintf(field, sizeof(field), "field %u", i);
		struct span name = {(const uint8_t *)field, (size_t)len};
		ck_assert_int_eq(collection_put(&f.memory.table, &rules, c, name, name), PUT_NEW);
	}
	keyspace_put_collection(f.keys, &list, c, f.now_ms + 5);
	keyspace_resize(f.keys, &text, ENTRY_INLINE_MAX + 1, f.now_ms)[0] = 'a';
	struct entry *held[] = {keyspace_ref(f.keys, keyspace_find(f.keys, &list, f.now_ms)),
				keyspace_ref(f.keys, keyspace_find(f.keys, &text, f.now_ms))};
	ck_assert(collection_find(&rules, c, SPAN("field 7"), &at));
	ck_assert(collection_remove(&f.memory.table, &rules, c, &at));
	collection_put(&f.memory.table, &rules, c, SPAN("field 8"), SPAN("another"));
	keyspace_resize(f.keys, &text, ENTRY_INLINE_MAX + 1, f.now_ms)[0] = 'b';
	keyspace_clear(f.keys);
	c = entry_collection(held[0]);
	ck_assert_uint_eq(collection_count(c), 2000);
	ck_assert(collection_find(&rules, c, SPAN("field 7"), &at));
	ck_assert(collection_find(&rules, c, SPAN("field 8"), &at));
	ck_assert(span_equal(tree_item(&at).value, SPAN("field 8")));
	ck_assert(entry_expire_ms(held[0]) == f.now_ms + 5 && entry_key(held[0]).len == 3);
	ck_assert_int_eq(entry_value(held[1]).at[0], 'a');
	f.memory.refuse_in = 2;
	ck_assert_ptr_null(keyspace_ref(f.keys, held[0]));
	keyspace_unref(f.keys, held[0]);
	keyspace_unref(f.keys, held[1]);
	teardown();
}
END_TEST

START_TEST(a_change_that_is_refused_is_none)
{
	struct key key;
	setup(1);
	keyspace_key(f.keys, SPAN("k:1"), &key);
	ck_assert_int_eq(keyspace_put(f.keys, &key, SPAN("1"), 0), KEY_OK);
	uint64_t before = keyspace_counters(f.keys)->changes;
	f.memory.refuse_all = true;
	ck_assert_int_eq(keyspace_put(f.keys, &key, SPAN("longer"), 0), KEY_FULL);
	ck_assert_ptr_null(keyspace_resize(f.keys, &key, 50, f.now_ms));
	ck_assert_int_eq(keyspace_expire(f.keys, &key, f.now_ms + 1, f.now_ms), KEY_FULL);
	ck_assert_int_eq(keyspace_expire(f.keys, &key, 0, f.now_ms), KEY_OK);
	ck_assert_uint_eq(keyspace_counters(f.keys)->changes, before);
	ck_assert(!keyspace_guard(f.keys, NULL));
	f.memory.refuse_all = false;
	ck_assert(keyspace_delete(f.keys, &key, f.now_ms));
	ck_assert_uint_eq(keyspace_counters(f.keys)->changes, before + 1);
	teardown();
}
END_TEST

START_TEST(a_replica_keeps_what_has_expired)
{
	struct key key;
	setup(1);
	keyspace_keep_expired(f.keys, true);
	keyspace_key(f.keys, SPAN("k:1"), &key);
	keyspace_put(f.keys, &key, SPAN("1"), f.now_ms + 1);
	f.now_ms += 2;
	ck_assert_ptr_null(keyspace_find(f.keys, &key, f.now_ms));
	keyspace_expire_some(f.keys, 2 * SLOT_COUNT, f.now_ms);
	ck_assert_uint_eq(keyspace_count(f.keys), 1);
	ck_assert_uint_eq(f.expired, 0);
	ck_assert_ptr_nonnull(keyspace_find(f.keys, &key, 0));
	ck_assert(keyspace_delete(f.keys, &key, 0)); /* the primary's DEL, applied at time 0 */
	ck_assert_uint_eq(keyspace_count(f.keys), 0);
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("keyspace_guard", a_guard_ends_with_the_first_change_of_its_key,
			 a_large_slot_is_taken_in_pieces,
			 writes_to_a_tenth_of_the_keys_take_less_than_a_fifth,
			 a_slot_that_became_empty_is_not_guarded, what_is_held_stays_as_it_was,
			 a_change_that_is_refused_is_none, a_replica_keeps_what_has_expired,
			 what_is_taken_is_the_state_at_the_cut);
}
