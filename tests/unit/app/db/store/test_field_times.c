/* tests/unit/app/db/store/test_field_times.c - fields with times beside a table of facts, under
 * refusals of memory, while earlier states are held. */
#include "app/db/store/field_times.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/store/collection_forms.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define NAMES     700u
#define STEPS     30000u
#define TEXT_MAX  320u
#define CALLS_MAX 6u
#define NOW_MS    1000u
#define TWINS     24u     /* names: pairs that have the same hash */
#define TRIED     600000u /* names, among which about 40 pairs do */

static struct collection_rules rules = {
	.hash_entries_max = 20, .hash_value_max = 64, .zset_entries_max = 20, .zset_value_max = 64};

struct fact {
	bool there;
	uint32_t value;
	uint64_t at_ms;
};

struct fixture {
	struct limited memory;
	struct prng prng;
	struct collection *c, *held;
	struct fact facts[NAMES], then[NAMES];
	uint64_t refused;
	uint32_t names; /* that edit_at_random() uses */
	bool has_twins;
	uint32_t twins[TWINS]; /* the numbers in the first names */
};

static struct fixture f;

static struct span
name_of(uint32_t n, char at[TEXT_MAX])
{
	if (f.has_twins && n < TWINS)
		n = f.twins[n];
	int len = snprintf(at, TEXT_MAX, "%0*u", n % 9 == 8 ? 100 : 3, n); /* some are long */
	return (struct span){(uint8_t *)at, (size_t)len};
}

static int
compare_words(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
	return (x > y) - (x < y);
}

static void
find_twins(void)
{
	static uint64_t tried[TRIED]; /* a hash, and below it the name's number */
	char at[TEXT_MAX];
	unsigned found = 0;
	for (size_t i = 0; i < sizeof(rules.secret.words) / sizeof(rules.secret.words[0]); i++)
		rules.secret.words[i] = prng_next(&f.prng);
	for (uint32_t i = 0; i < TRIED; i++)
		tried[i] = (uint64_t)name_key(&rules, name_of(NAMES + i, at)) << 32 | (NAMES + i);
	qsort(tried, TRIED, sizeof(tried[0]), compare_words);
	for (uint32_t i = 1; i < TRIED && found < TWINS; i++)
		if (tried[i - 1] >> 32 == tried[i] >> 32) {
			f.twins[found++] = (uint32_t)tried[i - 1];
			f.twins[found++] = (uint32_t)tried[i++];
		}
	ck_assert_uint_eq(found, TWINS);
	f.has_twins = true;
}

static struct span
value_of(uint32_t n, char at[TEXT_MAX])
{
	return (struct span){(uint8_t *)at, (size_t)snprintf(at, TEXT_MAX, "%0*u",
							     n % 97 == 0 ? 300 : (int)(n % 70), n)};
}

/* The ranks of the live fields are distinct, and none is that of an expired one. */
static void
check_live_ranks(struct collection *c, uint64_t now_ms)
{
	bool seen[NAMES] = {false};
	struct tree_cursor at;
	uint64_t over = field_times_over(c, now_ms);
	if (over == 0 || !field_times_are_skipped(c, over, 0))
		return;
	for (uint64_t nth = 0; nth < collection_count(c) - over; nth++) {
		uint64_t rank = field_live_rank(c, over, nth);
		tree_seek(&c->items, rank, &at);
		ck_assert(!seen[rank] && field_time(&rules, c, tree_item(&at).name) > now_ms);
		seen[rank] = true;
	}
}

/* The walk by time names each field that has a time once. */
static void
check_walk(struct collection *c)
{
	bool seen[NAMES] = {false};
	struct tree_cursor at, field;
	if (!hash_has_times(c))
		return;
	for (field_times_begin(c, &at); field_times_at(&at) != FIELD_FOREVER; tree_next(&at)) {
		struct span name = field_times_name(c, &at);
		ck_assert(collection_find(&rules, c, name, &field) && !seen[tree_rank(&field)]);
		ck_assert_uint_eq(field_time(&rules, c, name), field_times_at(&at));
		seen[tree_rank(&field)] = true;
	}
}

static void
compare(struct collection *c, const struct fact *facts, uint64_t now_ms)
{
	uint64_t count = 0, over = 0, first_ms = FIELD_FOREVER;
	collection_check(c);
	check_live_ranks(c, now_ms);
	check_walk(c);
	for (uint32_t n = 0; n < NAMES; n++) {
		const struct fact *fact = &facts[n];
		char at[TEXT_MAX], value[TEXT_MAX];
		struct tree_cursor where;
		bool is_over = fact->there && fact->at_ms <= now_ms;
		ck_assert_int_eq(field_find(&rules, c, name_of(n, at), 0, &where), fact->there);
		if (fact->there)
			ck_assert(
				span_equal(tree_item(&where).value, value_of(fact->value, value)));
		ck_assert_int_eq(field_find(&rules, c, name_of(n, at), now_ms, &where),
				 fact->there && !is_over);
		ck_assert_uint_eq(field_time(&rules, c, name_of(n, at)),
				  fact->there ? fact->at_ms : FIELD_FOREVER);
		count += fact->there;
		over += is_over;
		if (fact->there && fact->at_ms < first_ms)
			first_ms = fact->at_ms;
	}
	ck_assert_uint_eq(collection_count(c), count);
	ck_assert_uint_eq(field_times_over(c, now_ms), over);
	ck_assert_uint_eq(field_times_over(c, 0), 0);
	ck_assert_uint_eq(field_times_first(c), first_ms);
	ck_assert_int_eq(hash_has_times(c), first_ms != FIELD_FOREVER);
}

/* Half of them are over at NOW_MS; many are the same. */
static uint64_t
some_time(void)
{
	if (f.has_twins && prng_below(&f.prng, 2) == 0)
		return NOW_MS;
	return prng_below(&f.prng, 3) == 0 ? FIELD_FOREVER : 1 + prng_below(&f.prng, 2 * NOW_MS);
}

static void
put(uint32_t n)
{
	struct fact *fact = &f.facts[n],
		    now = {true, (uint32_t)prng_below(&f.prng, 1000), some_time()};
	char at[TEXT_MAX], value[TEXT_MAX];
	enum put_result result = field_put(&f.memory.table, &rules, &f.c, name_of(n, at),
					   value_of(now.value, value), now.at_ms);
	if (result == PUT_FULL) {
		f.refused++;
		return;
	}
	ck_assert_int_eq(result, fact->there ? PUT_OLD : PUT_NEW);
	*fact = now;
}

static void
set_time(uint32_t n)
{
	char at[TEXT_MAX];
	uint64_t at_ms = some_time();
	if (!f.facts[n].there)
		return;
	if (field_set_time(&f.memory.table, &rules, &f.c, name_of(n, at), at_ms))
		f.facts[n].at_ms = at_ms;
	else
		f.refused++;
}

static void
take_out(uint32_t n)
{
	char at[TEXT_MAX];
	struct tree_cursor where;
	bool there = collection_find(&rules, f.c, name_of(n, at), &where);
	ck_assert_int_eq(there, f.facts[n].there);
	if (there && collection_remove(&f.memory.table, &rules, f.c, &where))
		f.facts[n].there = false;
	else
		f.refused += there;
}

static void
ref_or_unref(void)
{
	struct allocator *a = &f.memory.table;
	struct lazyfree g = {NULL};
	if (f.held == NULL) {
		f.held = collection_ref(a, f.c);
		memcpy(f.then, f.facts, sizeof(f.then));
		return;
	}
	compare(f.held, f.then, NOW_MS);
	lazyfree_add(&g, a, f.held);
	while (!lazyfree_step(&g, a, 1 + (unsigned)prng_below(&f.prng, 3)))
		;
	f.held = NULL;
}

static void
begin(void)
{
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	prng_seed(&f.prng, 9);
	f.names = NAMES;
	f.c = collection_create(&f.memory.table, VALUE_HASH);
}

static void
end(void)
{
	collection_destroy(&f.memory.table, f.c);
	ck_assert_uint_eq(f.memory.table.used, 0);
}

static void
edit_at_random(uint64_t refusals_min)
{
	for (unsigned i = 0; i < STEPS; i++) {
		uint32_t n = (uint32_t)prng_below(&f.prng, i < STEPS / 4 ? 25 : f.names);
		uint64_t what = prng_below(&f.prng, 100), puts = i / (STEPS / 6) % 2 ? 25 : 55;
		f.memory.refuse_in =
			prng_below(&f.prng, 4) == 0 ? 1 + prng_below(&f.prng, CALLS_MAX) : 0;
		if (what < puts)
			put(n);
		else if (what < 80)
			take_out(n);
		else
			set_time(n);
		f.memory.refuse_in = 0;
		if (i % 1499 == 0)
			ref_or_unref();
		if (i % 500 == 0)
			compare(f.c, f.facts, NOW_MS);
	}
	compare(f.c, f.facts, NOW_MS);
	ck_assert_uint_gt(f.refused, refusals_min);
	if (f.held != NULL)
		ref_or_unref();
	ck_assert_uint_eq(collection_memory(&f.memory.table, f.c, 0), f.memory.table.used);
}

START_TEST(fields_have_the_times_that_a_table_has)
{
	begin();
	edit_at_random(100);
	end();
}
END_TEST

START_TEST(fields_whose_names_have_the_same_hash_keep_their_own_times)
{
	begin();
	find_twins();
	edit_at_random(100);
	end();
}
END_TEST

/* Some values are blobs, and the fields take several leaves. */
START_TEST(a_small_hash_has_the_times_that_a_table_has)
{
	const struct collection_rules usual = rules;
	rules.hash_entries_max = SMALL_MAX;
	rules.hash_value_max = TEXT_MAX;
	begin();
	f.names = SMALL_MAX;
	edit_at_random(25); /* one tree allocates less often than three */
	ck_assert(f.c->timed && !collection_has_index(f.c) && f.c->items.root->level > 0);
	for (uint32_t n = 0; n < NAMES; n++)
		put(n);
	ck_assert(collection_has_index(f.c));
	compare(f.c, f.facts, NOW_MS);
	end();
	rules = usual;
}
END_TEST

/* Redis's listpack takes 10 bytes for a time. */
START_TEST(a_time_takes_six_bytes_in_a_small_hash)
{
	char at[TEXT_MAX];
	begin();
	for (uint32_t n = 0; n < 8; n++)
		field_put(&f.memory.table, &rules, &f.c, name_of(n, at), SPAN("v"), FIELD_FOREVER);
	size_t without = f.memory.table.used;
	for (uint32_t n = 0; n < 8; n++)
		ck_assert(
			field_set_time(&f.memory.table, &rules, &f.c, name_of(n, at), NOW_MS + n));

	ck_assert_uint_eq(f.memory.table.used - without, 8 * 6);
	end();
}
END_TEST

START_TEST(what_is_over_is_left_out_and_stays)
{
	char at[TEXT_MAX];
	struct tree_cursor where;
	struct span name;
	uint64_t last_ms = 0;
	begin();
	for (uint32_t n = 0; n < NAMES; n++)
		put(n);
	struct collection *live = field_times_live(&f.memory.table, &rules, f.c, NOW_MS);
	ck_assert_uint_eq(field_times_over(live, NOW_MS), 0);
	ck_assert_uint_eq(collection_count(live) + field_times_over(f.c, NOW_MS),
			  collection_count(f.c));
	for (uint32_t n = 0; n < NAMES; n++)
		ck_assert_int_eq(collection_find(&rules, live, name_of(n, at), &where),
				 f.facts[n].at_ms > NOW_MS);
	compare(f.c, f.facts, NOW_MS);
	collection_destroy(&f.memory.table, live);
	/* The earliest comes first. */
	while (field_times_next_over(f.c, NOW_MS, &where, &name)) {
		uint64_t at_ms = field_time(&rules, f.c, name);
		ck_assert_uint_ge(at_ms, last_ms);
		last_ms = at_ms;
		ck_assert(collection_find(&rules, f.c, name, &where));
		ck_assert(collection_remove(&f.memory.table, &rules, f.c, &where));
	}
	ck_assert_uint_gt(last_ms, 0);
	end();
}
END_TEST

START_TEST(a_hash_without_times_has_no_memory_for_them)
{
	begin();
	size_t before = f.memory.table.used;
	ck_assert_int_eq(
		field_put(&f.memory.table, &rules, &f.c, SPAN("a"), SPAN("b"), FIELD_FOREVER),
		PUT_NEW);
	ck_assert(field_set_time(&f.memory.table, &rules, &f.c, SPAN("a"), FIELD_FOREVER));
	ck_assert(!f.c->timed);
	ck_assert_int_eq(f.c->encoding, ENCODING_LISTPACK);
	ck_assert_uint_eq(f.memory.table.used - before, f.c->items.root->size);
	ck_assert(field_set_time(&f.memory.table, &rules, &f.c, SPAN("a"), 5));
	ck_assert(f.c->timed);
	ck_assert_int_eq(f.c->encoding, ENCODING_HASHTABLE);
	end();
}
END_TEST

START_TEST(times_are_kept_to_the_millisecond_however_late)
{
	static const uint64_t rows[][2] = {{0, 1},
					   {1, 1},
					   {1766395200123, 1766395200123},
					   {(UINT64_C(1) << 48) - 2, (UINT64_C(1) << 48) - 2},
					   {(UINT64_C(1) << 48) - 1, (UINT64_C(1) << 48) - 1},
					   {(UINT64_C(1) << 53) + 1, (UINT64_C(1) << 53) + 1},
					   {FIELD_TIME_MAX, FIELD_TIME_MAX},
					   {(UINT64_C(1) << 63) + 5, FIELD_TIME_MAX}};
	begin();
	field_put(&f.memory.table, &rules, &f.c, SPAN("a"), SPAN("b"), FIELD_FOREVER);
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		ck_assert(field_set_time(&f.memory.table, &rules, &f.c, SPAN("a"), rows[i][0]));
		ck_assert_uint_eq(field_time(&rules, f.c, SPAN("a")), rows[i][1]);
		ck_assert_uint_eq(field_times_first(f.c), rows[i][1]);
		ck_assert_uint_eq(field_times_over(f.c, rows[i][1]), 1);
		ck_assert_uint_eq(field_times_over(f.c, rows[i][1] - 1), 0);
	}
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("field_times", fields_have_the_times_that_a_table_has,
			 fields_whose_names_have_the_same_hash_keep_their_own_times,
			 a_small_hash_has_the_times_that_a_table_has,
			 a_time_takes_six_bytes_in_a_small_hash, what_is_over_is_left_out_and_stays,
			 a_hash_without_times_has_no_memory_for_them,
			 times_are_kept_to_the_millisecond_however_late);
}
