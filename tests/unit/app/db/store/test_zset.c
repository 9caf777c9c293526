/* tests/unit/app/db/store/test_zset.c - large sorted sets against a plain array, with names whose
 * hashes collide, a failing allocator and a snapshot. */
#include <stdio.h>
#include <stdlib.h>

#include "app/db/store/builder.h"
#include "app/db/store/collection_forms.h"
#include "app/db/store/lookahead.h"
#include "app/db/store/zset_index.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

constexpr uint32_t NAMES = 1500;
constexpr uint32_t TWINS = 24;
constexpr uint32_t CANDIDATES = 600000; /* have about 40 pairs of twins */
constexpr uint32_t STEPS = 24000;
constexpr size_t TEXT_MAX = 400;

static struct collection_rules rules = {.zset_entries_max = 128, .zset_value_max = 64};

enum scores { EQUAL, FEW, RANDOM, RISING, FALLING, SCORES_COUNT };

struct fact {
	bool there;
	double score;
};

static struct {
	char text[TEXT_MAX];
	size_t len;
} names[NAMES];

static struct {
	struct limited memory;
	struct prng prng;
	enum scores scores;
	double clock;
	struct collection *c;
	struct fact facts[NAMES];
	unsigned seen[NAMES], refused;
} f;

static struct span
name_of(uint32_t n)
{
	return (struct span){(const uint8_t *)names[n].text, names[n].len};
}

static uint32_t
number_of(struct span name)
{
	for (uint32_t n = 0; n < TWINS; n++)
		if (span_equal(name, name_of(n)))
			return n;
	char digits[5] = {};
	memcpy(digits, name.at + name.len - 4, 4);
	return (uint32_t)strtoul(digits, nullptr, 10);
}

static int
compare_words(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
	return (x > y) - (x < y);
}

static void
name_candidate(uint32_t n, uint32_t candidate)
{
	names[n].len = (size_t)snprintf(names[n].text, TEXT_MAX, "twin:%u", candidate);
}

/* The first names are pairs with the same hash. Some others are long, and begin alike. */
static void
make_names(void)
{
	static uint64_t hashes[CANDIDATES];
	uint32_t n = 0;
	name_secret_init(&rules.secret, (const uint8_t *)"a secret of 16 B");
	for (uint32_t i = 0; i < CANDIDATES; i++) {
		name_candidate(0, i);
		hashes[i] = (uint64_t)name_key(&rules, name_of(0)) << 32 | i;
	}
	qsort(hashes, CANDIDATES, sizeof(*hashes), compare_words);
	for (uint32_t i = 1; i < CANDIDATES && n < TWINS; i++)
		if (hashes[i - 1] >> 32 == hashes[i] >> 32) {
			name_candidate(n++, (uint32_t)hashes[i - 1]);
			name_candidate(n++, (uint32_t)hashes[i++]);
		}
	ck_assert_uint_eq(n, TWINS);
	for (; n < NAMES; n++)
		names[n].len = (size_t)snprintf(names[n].text, TEXT_MAX, "%0*u",
						n % 7 == 0 ? 300 : 4 + (int)(n % 20), n);
}

static double
some_score(void)
{
	f.clock++;
	const double scores[] = {
		[EQUAL] = 0,
		[FEW] = (double)prng_below(&f.prng, 5),
		[RANDOM] = (double)prng_below(&f.prng, 1u << 20) / 8 - 1000,
		[RISING] = f.clock,
		[FALLING] = -f.clock,
	};
	return scores[f.scores];
}

static void
see(void *, const struct item *item)
{
	uint32_t n = number_of(item->name);
	ck_assert(f.facts[n].there && f.facts[n].score == item_score(item));
	f.seen[n]++;
}

static void
compare(struct collection *c, const struct fact *facts)
{
	struct tree_cursor at;
	struct item before = {};
	struct digits digits[2];
	uint64_t count = 0;
	collection_check(c);
	for (uint32_t n = 0; n < NAMES; n++) {
		double score = 0;
		ck_assert(zset_score(&rules, c, name_of(n), &score) == facts[n].there);
		ck_assert(!facts[n].there || score == facts[n].score);
		count += facts[n].there;
	}
	ck_assert_uint_eq(collection_count(c), count);
	for (tree_seek(&c->scores, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item_in(&at, &digits[count++ % 2]);
		ck_assert(before.key < item.key ||
			  (before.key == item.key && name_compare(before.name, item.name) < 0));
		before = item;
	}
}

static void
put(uint32_t n)
{
	double score = some_score();
	enum put_result result = zset_put(&f.memory.table, &rules, f.c, name_of(n), score);
	f.refused += result == PUT_FULL;
	if (result == PUT_FULL)
		return;
	ck_assert(result == (f.facts[n].there ? PUT_OLD : PUT_NEW));
	f.facts[n] = (struct fact){true, score};
}

static void
take_out(uint32_t n)
{
	struct zset_place place;
	ck_assert(zset_find(&rules, f.c, name_of(n), nullptr, &place) == f.facts[n].there);
	if (place.found && zset_remove_found(&f.memory.table, f.c, &place))
		f.facts[n].there = false;
}

static void
take_out_run(void)
{
	struct item_run run;
	uint32_t which[TREE_GROUP_MAX];
	struct tree_cursor at;
	bool backwards = prng_below(&f.prng, 2) == 0;
	if (collection_count(f.c) == 0)
		return;
	tree_seek(&f.c->scores, prng_below(&f.prng, collection_count(f.c)), &at);
	if (!tree_own(&f.memory.table, &f.c->scores, &at))
		return;
	unsigned count = tree_run(&at, TREE_GROUP_MAX, backwards, &run);
	for (unsigned i = 0; i < count; i++)
		which[i] = number_of(run.items[i].name);
	count = zset_remove_run(&f.memory.table, &rules, f.c, &at,
				(struct zset_run){run.items, count, backwards});
	for (unsigned i = 0; i < count; i++)
		f.facts[which[i]].there = false;
}

/* Returns the name that it has drawn. */
static uint32_t
edit(unsigned puts_percent)
{
	uint32_t n = (uint32_t)prng_below(&f.prng, prng_below(&f.prng, 8) == 0 ? TWINS : NAMES);
	f.memory.refuse_in = prng_below(&f.prng, 3) == 0 ? 1 + prng_below(&f.prng, 6) : 0;
	if (prng_below(&f.prng, 100) < puts_percent)
		put(n);
	else if (prng_below(&f.prng, 12) == 0)
		take_out_run();
	else
		take_out(n);
	f.memory.refuse_in = 0;
	return n;
}

static void
begin(enum scores scores)
{
	if (names[0].len == 0)
		make_names();
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	prng_seed(&f.prng, 123 + scores);
	f.scores = scores;
	f.c = collection_create(&f.memory.table, VALUE_ZSET);
}

static void
end(void)
{
	ck_assert_uint_eq(collection_memory(&f.memory.table, f.c, 0), f.memory.table.used);
	collection_destroy(&f.memory.table, f.c);
	ck_assert_uint_eq(f.memory.table.used, 0);
}

START_TEST(edits_do_what_they_do_in_an_array_and_leave_a_snapshot_alone)
{
	static struct fact then[NAMES];
	for (enum scores scores = 0; scores < SCORES_COUNT; scores++) {
		begin(scores);
		for (unsigned round = 0; round < STEPS / 200; round++) {
			struct collection *held = collection_ref(&f.memory.table, f.c);
			memcpy(then, f.facts, sizeof(then));
			for (unsigned i = 0; i < 200; i++)
				edit(round / 20 % 2 == 0 ? 92 : 20);
			collection_check(f.c);
			if (round % 10 == 0) {
				compare(f.c, f.facts);
				compare(held, then);
			}
			collection_destroy(&f.memory.table, held);
		}
		ck_assert_uint_gt(f.refused, 100);
		end();
	}
}
END_TEST

START_TEST(a_scan_visits_each_lasting_member_once_while_scores_change)
{
	bool lasts[NAMES];
	for (enum scores scores = 0; scores < SCORES_COUNT; scores++) {
		uint64_t cursor = 0;
		unsigned calls = 0, lasting = 0;
		begin(scores);
		for (uint32_t n = 0; n < NAMES; n++) {
			put(n);
			lasts[n] = true;
		}
		do {
			cursor = collection_scan(&rules, f.c, cursor, 1 + prng_below(&f.prng, 9),
						 see, nullptr);
			for (unsigned i = 0; i < 8; i++) {
				edit(97);
				for (uint32_t n = 0; n < NAMES; n++)
					lasts[n] &= f.facts[n].there;
			}
			calls++;
		} while (cursor != 0);
		for (uint32_t n = 0; n < NAMES; n++) {
			ck_assert(lasts[n] ? f.seen[n] == 1 : f.seen[n] <= 1);
			lasting += lasts[n];
		}
		ck_assert(lasting > NAMES / 2 && calls > NAMES / 10);
		end();
	}
}
END_TEST

START_TEST(twins_in_one_zone_are_told_apart)
{
	begin(EQUAL);
	put(TWINS + 4); /* a long name makes it large */
	for (uint32_t n = 0; n < TWINS; n++)
		put(n);
	ck_assert_uint_le(f.c->index->zones.count, 2);
	for (uint64_t cursor = 0; (cursor = collection_scan(&rules, f.c, cursor, 1, see, nullptr));)
		;
	for (uint32_t n = 0; n < TWINS; n++)
		ck_assert_uint_eq(f.seen[n], 1);
	for (uint32_t n = 0; n < TWINS; n += 2)
		take_out(n);
	compare(f.c, f.facts);
	end();
}
END_TEST

static struct span
member(uint32_t n, char text[TEXT_MAX])
{
	return (struct span){(uint8_t *)text, (size_t)snprintf(text, TEXT_MAX, "member:%013u", n)};
}

/* Loads so many members in this order of scores, and then one of them again if it is not 0. */
static enum put_result
load(enum scores scores, uint32_t count, uint32_t again)
{
	struct builder b;
	char text[TEXT_MAX];
	enum put_result result = PUT_NEW;
	begin(scores);
	collection_destroy(&f.memory.table, f.c);
	ck_assert(builder_begin(&b, &f.memory.table, &rules, VALUE_ZSET, BUILD_IN_STEPS));
	for (uint32_t n = 0; n < count + (again > 0) && result == PUT_NEW; n++)
		result = builder_add_score(&b, member(n < count ? count - n : again, text),
					   some_score());
	result = result == PUT_NEW ? builder_end(&b, &f.c) : result;
	builder_free(&b);
	return result;
}

START_TEST(a_load_stores_each_name_once_and_finds_a_repeated_one)
{
	constexpr uint32_t COUNT = 9000;
	constexpr size_t BYTES_MAX = 20 + 21; /* for a member, whose name has 20 */
	char text[TEXT_MAX];
	double score;
	for (enum scores scores = 0; scores < SCORES_COUNT; scores++) {
		ck_assert(load(scores, COUNT, 0) == PUT_NEW);
		collection_check(f.c);
		for (uint32_t n = 0; n <= COUNT + 1; n++)
			ck_assert(zset_score(&rules, f.c, member(n, text), &score) ==
				  (n >= 1 && n <= COUNT));
		ck_assert_uint_le(f.memory.table.used, COUNT * BYTES_MAX);
		end();
		for (uint32_t again = 1; again <= COUNT; again += COUNT - 1) {
			ck_assert(load(scores, COUNT, again) == PUT_OLD);
			ck_assert_uint_eq(f.memory.table.used, 0);
		}
	}
}
END_TEST

/* From TREE_UNCACHED_MIN members on, searches and removals take other paths, which prefetch. */
START_TEST(groups_of_members_are_found_and_removed_in_a_large_set)
{
	constexpr uint32_t COUNT = TREE_UNCACHED_MIN + 2000;
	constexpr uint32_t GROUP = 40;
	char texts[GROUP][TEXT_MAX];
	struct span group[GROUP];
	for (enum scores scores = 0; scores < SCORES_COUNT; scores++) {
		struct lookahead ahead;
		struct zset_place place;
		struct item_run run;
		uint32_t found = 0;
		ck_assert(load(scores, COUNT, 0) == PUT_NEW);
		while (f.c->scores.count > TREE_UNCACHED_MIN + TREE_GROUP_MAX) {
			tree_seek(&f.c->scores, prng_below(&f.prng, f.c->scores.count), &place.at);
			unsigned count = tree_run(&place.at, TREE_GROUP_MAX, false, &run);
			ck_assert(zset_remove_run(&f.memory.table, &rules, f.c, &place.at,
						  (struct zset_run){run.items, count, false}) ==
				  count);
		}
		collection_check(f.c);
		for (uint32_t n = 0; n < COUNT + GROUP; n += GROUP) {
			for (uint32_t i = 0; i < GROUP; i++)
				group[i] = member(n + i, texts[i]);
			lookahead_begin(&ahead, group, 1, GROUP, false);
			for (uint32_t i = 0; i < GROUP; i++)
				found +=
					zset_find(&rules, f.c, group[i],
						  lookahead_hint(&ahead, &rules, f.c, i), &place) &&
					span_equal(tree_item(&place.at).name, group[i]);
		}
		ck_assert_uint_eq(found, f.c->scores.count);
		end();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("zset", edits_do_what_they_do_in_an_array_and_leave_a_snapshot_alone,
			 a_scan_visits_each_lasting_member_once_while_scores_change,
			 twins_in_one_zone_are_told_apart,
			 a_load_stores_each_name_once_and_finds_a_repeated_one,
			 groups_of_members_are_found_and_removed_in_a_large_set);
}
