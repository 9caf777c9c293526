/* tests/unit/app/db/store/test_collection.c - hashes, sets and sorted sets beside a table of
 * facts, under refusals of memory, while earlier states are held. Limits are small, so
 * that every form is passed through. */
#include "app/db/store/collection.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "proto/base/number.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define NAMES     900u
#define STEPS     30000u
#define TEXT_MAX  120u
#define CALLS_MAX 6u

static const struct collection_rules rules = {.hash_entries_max = 20,
					      .hash_value_max = 64,
					      .zset_entries_max = 20,
					      .zset_value_max = 64,
					      .intset_entries_max = 30};

struct fact {
	bool there;
	uint32_t value;
	double score;
};

struct fixture {
	struct limited memory;
	struct prng prng;
	struct collection *c, *held;
	struct fact facts[NAMES], then[NAMES];
	uint32_t seen[NAMES];
	uint64_t refused;
	bool integers; /* all names are */
};

static struct fixture f;

/* Small numbers have short names that are integers; large ones long names that
 * are not, unless all are. */
static struct span
name_of(uint32_t n, char at[TEXT_MAX])
{
	int len = f.integers || n < 10 ? snprintf(at, TEXT_MAX, "%d", (int)n - 450)
				       : snprintf(at, TEXT_MAX, "name:%u:", n);
	if (!f.integers && n % 9 == 8)
		while (len < 100)
			at[len++] = 'x';
	return (struct span){(uint8_t *)at, (size_t)len};
}

static uint32_t
number_of(struct span name)
{
	char text[TEXT_MAX + 1];
	bool is_name = name.len > 5 && memcmp(name.at, "name:", 5) == 0;
	memcpy(text, name.at, name.len);
	text[name.len] = '\0';
	return (uint32_t)(is_name ? strtol(text + 5, NULL, 10) : strtol(text, NULL, 10) + 450);
}

static struct span
value_of(uint32_t n, char at[TEXT_MAX])
{
	int len = snprintf(at, TEXT_MAX, "%0*u", (int)(n % 70), n);
	return (struct span){(uint8_t *)at, (size_t)len};
}

static void
see(void *owner, const struct item *item)
{
	(void)owner;
	f.seen[number_of(item->name)]++;
}

static void
compare(struct collection *c, const struct fact *facts)
{
	uint64_t count = 0;
	collection_check(c);
	for (uint32_t n = 0; n < NAMES; n++) {
		char at[TEXT_MAX], value[TEXT_MAX];
		struct tree_cursor where;
		double score = 0;
		bool there = c->type == VALUE_ZSET
				     ? zset_score(&rules, c, name_of(n, at), &score)
				     : collection_find(&rules, c, name_of(n, at), &where);
		ck_assert_int_eq(there, facts[n].there);
		count += there;
		if (there && c->type == VALUE_HASH)
			ck_assert(span_equal(tree_item(&where).value,
					     value_of(facts[n].value, value)));
		if (there && c->type == VALUE_ZSET) {
			ck_assert(score == facts[n].score);
			ck_assert(zset_seek(&rules, c, name_of(n, at), &where));
			struct item item = tree_item(&where);
			ck_assert(item_score(&item) == score);
		}
	}
	ck_assert_uint_eq(collection_count(c), count);
	memset(f.seen, 0, sizeof(f.seen));
	uint64_t cursor = 0;
	do
		cursor = collection_scan(&rules, c, cursor, 1 + prng_below(&f.prng, 30), see, NULL);
	while (cursor != 0);
	for (uint32_t n = 0; n < NAMES; n++)
		ck_assert_uint_eq(f.seen[n], facts[n].there);
}

static double
some_score(void)
{
	static const double special[] = {-INFINITY, INFINITY, 0, -1e300, 1e-300, 0.1};
	uint64_t n = prng_below(&f.prng, 40);
	return n < 6 ? special[n] : (double)n - 20;
}

static void
put(uint32_t n)
{
	struct allocator *a = &f.memory.table;
	struct fact *fact = &f.facts[n], now = {.there = true,
						.value = (uint32_t)prng_below(&f.prng, 1000),
						.score = some_score()};
	char at[TEXT_MAX], value[TEXT_MAX];
	enum put_result result =
		f.c->type == VALUE_ZSET
			? zset_put(a, &rules, f.c, name_of(n, at), now.score)
			: collection_put(a, &rules, f.c, name_of(n, at),
					 f.c->type == VALUE_HASH ? value_of(now.value, value)
								 : (struct span){NULL, 0});
	if (result == PUT_FULL) {
		f.refused++;
		return;
	}
	ck_assert_int_eq(result, fact->there ? PUT_OLD : PUT_NEW);
	*fact = now;
}

static enum put_result
remove_by_name(struct allocator *a, struct span name)
{
	struct zset_place place;
	if (!zset_find(&rules, f.c, name, nullptr, &place))
		return PUT_NEW;
	return zset_remove_found(a, f.c, &place) ? PUT_OLD : PUT_FULL;
}

static void
take_out(uint32_t n)
{
	struct allocator *a = &f.memory.table;
	char at[TEXT_MAX];
	struct tree_cursor where;
	enum put_result result = PUT_NEW;
	if (f.c->type == VALUE_ZSET && n % 2 == 0)
		result = remove_by_name(a, name_of(n, at));
	else if (f.c->type == VALUE_ZSET && zset_seek(&rules, f.c, name_of(n, at), &where))
		result = zset_remove_at(a, &rules, f.c, &where) ? PUT_OLD : PUT_FULL;
	else if (f.c->type == VALUE_ZSET)
		ck_assert(!f.facts[n].there);
	else if (collection_find(&rules, f.c, name_of(n, at), &where))
		result = collection_remove(a, &rules, f.c, &where) ? PUT_OLD : PUT_FULL;
	if (result == PUT_FULL) {
		f.refused++;
		return;
	}
	ck_assert_int_eq(result, f.facts[n].there ? PUT_OLD : PUT_NEW);
	f.facts[n].there = false;
}

static void
ref_or_unref(void)
{
	struct allocator *a = &f.memory.table;
	if (f.held == NULL) {
		f.held = collection_ref(a, f.c);
		memcpy(f.then, f.facts, sizeof(f.then));
		return;
	}
	compare(f.held, f.then);
	struct lazyfree g;
	atomic_init(&g.first, NULL);
	lazyfree_add(&g, a, f.held);
	while (!lazyfree_step(&g, a, 1 + (unsigned)prng_below(&f.prng, 3)))
		;
	f.held = NULL;
}

static void
run(enum value_type type, bool integers, enum encoding last)
{
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	prng_seed(&f.prng, 3 + type);
	f.integers = integers;
	f.c = collection_create(&f.memory.table, type);
	for (unsigned i = 0; i < STEPS; i++) {
		uint32_t names = i < STEPS / 4 ? 25 : NAMES;
		uint32_t n = (uint32_t)prng_below(&f.prng, names);
		f.memory.refuse_in =
			prng_below(&f.prng, 4) == 0 ? 1 + prng_below(&f.prng, CALLS_MAX) : 0;
		if (prng_below(&f.prng, 100) < (i / (STEPS / 6) % 2 ? 35 : 65))
			put(n);
		else
			take_out(n);
		f.memory.refuse_in = 0;
		if (i % 1499 == 0)
			ref_or_unref();
		if (i % 5000 == 0)
			compare(f.c, f.facts);
	}
	compare(f.c, f.facts);
	ck_assert_int_eq(f.c->encoding, last);
	ck_assert_uint_gt(f.refused, 0); /* integers rarely need more memory */
	if (f.held != NULL)
		ref_or_unref();
	ck_assert_uint_eq(collection_memory(&f.memory.table, f.c, 0), f.memory.table.used);
	collection_destroy(&f.memory.table, f.c);
	ck_assert_uint_eq(f.memory.table.used, 0);
}

START_TEST(a_hash_does_what_a_table_does)
{
	run(VALUE_HASH, false, ENCODING_HASHTABLE);
}
END_TEST

START_TEST(a_set_does_what_a_table_does)
{
	run(VALUE_SET, false, ENCODING_HASHTABLE);
}
END_TEST

START_TEST(a_set_of_integers_does_what_a_table_does)
{
	run(VALUE_SET, true, ENCODING_HASHTABLE);
}
END_TEST

START_TEST(a_zset_does_what_a_table_does)
{
	run(VALUE_ZSET, false, ENCODING_SKIPLIST);
}
END_TEST

START_TEST(scores_come_in_their_order_and_names_within)
{
	static const struct {
		double score;
		const char *name;
	} rows[] = {
		{-INFINITY, "z"}, {-1.5, "b"}, {-1.25, "a"}, {0, "a"},
		{0.5, "c"},       {2, "b"},    {2, "c"},     {INFINITY, "0"},
	};
	unsigned count = sizeof(rows) / sizeof(rows[0]);
	limited_init(&f.memory);
	struct collection *c = collection_create(&f.memory.table, VALUE_ZSET);
	struct tree_cursor at;
	for (unsigned i = 0; i < count; i++) { /* in another order; names are made unlike by i */
		unsigned n = (i * 5 + 3) % count;
		char name[8];
		int len = snprintf(name, sizeof(name), "%s%u", rows[n].name, n);
		ck_assert_int_eq(zset_put(&f.memory.table, &rules, c,
					  (struct span){(uint8_t *)name, (size_t)len},
					  rows[n].score),
				 PUT_NEW);
	}
	tree_seek(&c->scores, 0, &at);
	for (unsigned i = 0; i < count; i++, tree_next(&at)) {
		struct item item = tree_item(&at);
		ck_assert(item_score(&item) == rows[i].score);
		ck_assert_int_eq(item.name.at[1], '0' + (int)i);
	}
	zset_seek_score(c, 0, false, &at);
	ck_assert_uint_eq(tree_rank(&at), 3);
	zset_seek_score(c, 0, true, &at);
	ck_assert_uint_eq(tree_rank(&at), 4);
	zset_seek_score(c, INFINITY, true, &at);
	ck_assert(tree_at_end(&at));
	collection_destroy(&f.memory.table, c);
}
END_TEST

START_TEST(integers_take_the_bytes_that_the_longest_needs)
{
	static const struct {
		int64_t number;
		unsigned size;
	} rows[] = {
		{0, 1},         {-128, 1},        {127, 1},       {128, 2},       {-32769, 3},
		{INT32_MAX, 4}, {-2147483649, 5}, {INT64_MIN, 8}, {INT64_MAX, 8},
	};
	unsigned count = sizeof(rows) / sizeof(rows[0]);
	struct tree_cursor at;
	char text[NUMBER_SIZE_MAX];
	limited_init(&f.memory);
	struct collection *c = collection_create(&f.memory.table, VALUE_SET);
	for (unsigned i = 0; i < count; i++) {
		struct span name = {(uint8_t *)text, number_format(rows[i].number, text)};
		ck_assert_int_eq(
			collection_put(&f.memory.table, &rules, c, name, (struct span){NULL, 0}),
			PUT_NEW);
		ck_assert_uint_eq(c->items.shape.key_size, rows[i].size);
		for (unsigned k = 0; k < count; k++) {
			name.len = number_format(rows[k].number, text);
			ck_assert_int_eq(collection_find(&rules, c, name, &at), k <= i);
			ck_assert(k > i || span_equal(tree_item(&at).name, name));
		}
	}
	collection_destroy(&f.memory.table, c);
	ck_assert_uint_eq(f.memory.table.used, 0);
}
END_TEST

START_TEST(scores_stay_exact_when_one_is_no_small_integer)
{
	static const double rows[] = {1,        -5,    INT32_MAX,  INT32_MIN,   INT32_MAX + 1.0,
				      0.5,      1e300, 0x1p55 - 4, -0x1p55 + 4, 0x1p55,
				      -INFINITY};
	static const unsigned sizes[] = {[4] = 5, 8, 8, 7, 7, 8, 8};
	unsigned count = sizeof(rows) / sizeof(rows[0]);
	limited_init(&f.memory);
	for (unsigned wide = 4; wide < count; wide++) {
		struct collection *c = collection_create(&f.memory.table, VALUE_ZSET);
		for (uint8_t i = 0; i < 4; i++)
			zset_put(&f.memory.table, &rules, c, (struct span){&i, 1}, rows[i]);
		ck_assert_uint_eq(c->scores.shape.key_size, 4);
		uint8_t last = wide % 2 ? 0 : 4; /* an old one's new score, or a new one */
		zset_put(&f.memory.table, &rules, c, (struct span){&last, 1}, rows[wide]);
		ck_assert_uint_eq(c->scores.shape.key_size, sizes[wide]);
		for (uint8_t i = 0; i <= 4; i++) {
			double score = 0;
			bool there = zset_score(&rules, c, (struct span){&i, 1}, &score);
			ck_assert_int_eq(there, i < 4 || last == 4);
			ck_assert(!there || score == rows[i == last ? wide : i]);
		}
		collection_check(c);
		collection_destroy(&f.memory.table, c);
	}
}
END_TEST

START_TEST(a_large_collection_is_freed_in_steps)
{
	struct lazyfree g;
	atomic_init(&g.first, NULL);
	limited_init(&f.memory);
	for (unsigned round = 0; round < 2; round++) {
		struct collection *c = collection_create(&f.memory.table, VALUE_ZSET);
		for (uint32_t n = 0; n < 10000; n++) {
			char name[16];
			int len = snprintf(name, sizeof(name), "%u", n);
			zset_put(&f.memory.table, &rules, c,
				 (struct span){(uint8_t *)name, (size_t)len}, n);
		}
		lazyfree_add(&g, &f.memory.table, c);
		ck_assert_ptr_eq(g.first, c);
	}
	unsigned turns = 0;
	while (!lazyfree_step(&g, &f.memory.table, 10))
		turns++;
	ck_assert_uint_gt(turns, 5);
	ck_assert_ptr_null(g.first);
	ck_assert_uint_eq(f.memory.table.used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("collection", a_hash_does_what_a_table_does, a_set_does_what_a_table_does,
			 a_set_of_integers_does_what_a_table_does, a_zset_does_what_a_table_does,
			 scores_come_in_their_order_and_names_within,
			 integers_take_the_bytes_that_the_longest_needs,
			 scores_stay_exact_when_one_is_no_small_integer,
			 a_large_collection_is_freed_in_steps);
}
