/* tests/unit/app/db/store/test_builder.c - collections from the builder beside those from single
 * insertions, in every form and mode, and under refusals of memory. */
#include "app/db/store/builder.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define TEXT_MAX 400u
#ifdef __SANITIZE_ADDRESS__
#define ROUNDS 130u
#else
#define ROUNDS 400u
#endif

enum names { NAMES_ASCENDING, NAMES_INTEGERS, NAMES_MIXED, NAMES_SHORT, NAMES_LONG, NAMES_KINDS };
enum scores { SCORES_EQUAL, SCORES_FALLING, SCORES_RISING, SCORES_FEW, SCORES_ANY, SCORES_KINDS };

struct plan {
	enum value_type type;
	enum build_mode mode;
	enum names names;
	enum scores scores;
	uint32_t count;
	uint32_t distinct;    /* names are drawn from so many; 0: none comes again */
	uint32_t batch_count; /* 0: the mode's */
	uint64_t seed;
};

struct drawn {
	struct span name, value;
	double score;
	bool is_number;
	int64_t number;
	char name_text[TEXT_MAX], value_text[TEXT_MAX];
};

static struct collection_rules rules;
static struct limited memory;

static double
draw_score(const struct plan *p, struct prng *prng, uint32_t i)
{
	static const double edges[] = {-INFINITY, -1e300, -0.0, 0.0, 5e-324, 3e9, INFINITY};
	if (p->scores == SCORES_EQUAL)
		return 1;
	if (p->scores == SCORES_FALLING || p->scores == SCORES_RISING)
		return (p->scores == SCORES_RISING ? 1 : -1) * (double)(i >> 1);
	if (p->scores == SCORES_FEW)
		return (double)prng_below(prng, 5);
	uint64_t n = prng_below(prng, 1000000);
	return n % 10 == 0 ? edges[n % 7] : ldexp((double)n - 500000, (int)(n % 40) - 20);
}

static void
draw(const struct plan *p, struct prng *prng, uint32_t i, struct drawn *d)
{
	uint32_t n = p->distinct > 0 ? (uint32_t)prng_below(prng, p->distinct) : i;
	int width = p->names == NAMES_LONG ? (int)(n * 37 % 300) : 0;
	d->is_number = p->names < NAMES_MIXED || (p->names == NAMES_MIXED && n % 50 != 49);
	d->number = p->names == NAMES_ASCENDING ? (int64_t)n * 3 - 200
						: (int32_t)(n * 2654435761u) * (int64_t)(1 << 20);
	int len = d->is_number ? snprintf(d->name_text, TEXT_MAX, "%lld", (long long)d->number)
		  : n == 3     ? 0
			       : snprintf(d->name_text, TEXT_MAX, "n%0*u", width, n);
	d->name = (struct span){(uint8_t *)d->name_text, (size_t)len};
	d->value = (struct span){(uint8_t *)d->value_text, 0};
	if (p->type == VALUE_HASH)
		d->value.len = prng_below(prng, p->names == NAMES_LONG ? 300 : 20);
	memset(d->value_text, (int)i, d->value.len);
	d->score = draw_score(p, prng, i);
}

static double
lower_score(void *owner, double old, double score)
{
	(void)owner;
	return old < score ? old : score;
}

static enum put_result
add(struct builder *b, const struct plan *p, const struct drawn *d)
{
	if (p->type == VALUE_ZSET)
		return builder_add_score(b, d->name, d->score);
	if (p->type == VALUE_SET && d->is_number && p->seed % 2 == 0)
		return builder_add_number(b, d->number);
	return builder_add(b, d->name, d->value);
}

static enum put_result
add_together(struct builder *b, const struct plan *p, struct prng *prng, uint32_t count)
{
	struct drawn *all = malloc((count + 1) * sizeof(*all));
	struct span *texts = calloc(2 * (size_t)count + 1, sizeof(*texts));
	uint32_t used = 0;
	for (uint32_t i = 0; i < count; i++) {
		draw(p, prng, i, &all[i]);
		texts[used++] = all[i].name;
		if (p->type == VALUE_HASH)
			texts[used++] = all[i].value;
	}
	enum put_result result = builder_add_all(b, texts, used);
	free(texts);
	free(all);
	return result;
}

/* Returns the first result that ends the work. *repeats counts the other PUT_OLD. */
static enum put_result
build(const struct plan *p, struct collection **c, uint32_t *repeats)
{
	struct builder b;
	struct prng prng;
	struct drawn d;
	prng_seed(&prng, p->seed);
	*repeats = 0;
	if (!builder_begin(&b, &memory.table, &rules, p->type, p->mode))
		return PUT_FULL;
	b.combine = lower_score;
	if (p->batch_count > 0)
		b.batch_count = p->batch_count;
	builder_expect(&b, p->seed % 4 > 0 ? p->count : p->count / 2);
	bool together = p->type != VALUE_ZSET && p->seed % 3 == 0;
	uint32_t first = together ? (uint32_t)b.expected : 0;
	enum put_result result = add_together(&b, p, &prng, first);
	for (uint32_t i = first; i < p->count && result == PUT_NEW; i++) {
		draw(p, &prng, i, &d);
		result = add(&b, p, &d);
		if (result == PUT_OLD && p->mode == BUILD_REPLACING) {
			result = PUT_NEW;
			++*repeats;
		}
	}
	if (result == PUT_NEW)
		return builder_end(&b, c);
	builder_free(&b);
	return result;
}

static struct collection *
insert_singly(const struct plan *p)
{
	struct allocator *a = &memory.table;
	struct collection *c = collection_create(a, p->type);
	struct tree_cursor at;
	struct prng prng;
	struct drawn d;
	double old;
	prng_seed(&prng, p->seed);
	for (uint32_t i = 0; i < p->count; i++) {
		draw(p, &prng, i, &d);
		if (p->type == VALUE_LIST) {
			tree_seek(&c->items, i, &at);
			tree_insert(a, &c->items, &at, &(struct item){.name = d.name});
		} else if (p->type != VALUE_ZSET) {
			collection_put(a, &rules, c, d.name, d.value);
		} else if (!zset_score(&rules, c, d.name, &old) || d.score < old) {
			zset_put(a, &rules, c, d.name, d.score);
		}
	}
	return c;
}

static void
compare_trees(const struct tree *got, const struct tree *want)
{
	struct tree_cursor a, b, found;
	bool same = true;
	ck_assert_uint_eq(got->count, want->count);
	ck_assert(got->count == 0 || got->shape.scattered == want->shape.scattered);
	tree_seek(got, 0, &a);
	for (tree_seek(want, 0, &b); !tree_at_end(&b) && same; tree_next(&a), tree_next(&b)) {
		struct item x = tree_item(&a), y = tree_item(&b);
		same = x.key == y.key && span_equal(x.name, y.name) &&
		       span_equal(x.value, y.value) &&
		       (got->shape.key_size == 0 || tree_find(got, y.key, y.name, &found));
	}
	ck_assert(same);
}

/* Single insertions sort the integers that come before a small set's first string. */
static void
compare_members(const struct tree *got, const struct tree *want)
{
	struct tree_cursor at, found;
	ck_assert(got->count == want->count && got->shape.key_size == 0);
	for (tree_seek(want, 0, &at); !tree_at_end(&at); tree_next(&at))
		if (!tree_find_linear(got, tree_item(&at).name, &found))
			ck_abort_msg("a member is missing");
}

/* The zones may differ, but each name leads to its member. */
static void
compare_indexes(struct collection *got, const struct collection *want)
{
	struct tree_cursor at, found;
	bool same = (got->index == nullptr) == (want->index == nullptr);
	for (tree_seek(&want->scores, 0, &at); !tree_at_end(&at) && same; tree_next(&at))
		same = zset_seek(&rules, got, tree_item(&at).name, &found) &&
		       tree_rank(&found) == tree_rank(&at);
	ck_assert(same);
}

static void
check_plan(const struct plan *p)
{
	struct collection *want = insert_singly(p), *got = NULL;
	uint32_t repeats, missing = p->count - (uint32_t)collection_count(want);
	enum put_result result = build(p, &got, &repeats);
	ck_assert_int_eq(result, missing > 0 && p->mode != BUILD_REPLACING ? PUT_OLD : PUT_NEW);
	if (result == PUT_NEW) {
		collection_check(got);
		ck_assert(repeats == missing || (p->type != VALUE_ZSET && p->seed % 3 == 0));
		ck_assert_int_eq(got->encoding, want->encoding);
		if (p->type == VALUE_SET && want->items.shape.key_size == 0)
			compare_members(&got->items, &want->items);
		else
			compare_trees(collection_order(got), collection_order(want));
		if (p->type == VALUE_ZSET)
			compare_indexes(got, want);
		collection_destroy(&memory.table, got);
	}
	collection_destroy(&memory.table, want);
	ck_assert_uint_eq(memory.table.used, 0);
}

static struct plan
draw_plan(struct prng *prng, uint32_t count_max)
{
	static const uint32_t limits[] = {0, 20, 128, 512, 1000};
	uint32_t limit = limits[prng_below(prng, 5)], len = prng_below(prng, 4) > 0 ? 64 : 1000;
	rules = (struct collection_rules){limit, len, limit, len, limit};
	for (size_t i = 0; i < sizeof(rules.secret.words) / sizeof(uint64_t); i++)
		rules.secret.words[i] = prng_next(prng);
	struct plan p = {.seed = prng_next(prng)};
	p.type = (enum value_type)(VALUE_LIST + prng_below(prng, 4));
	p.mode = (enum build_mode)prng_below(prng, 3);
	p.names = (enum names)prng_below(prng, NAMES_KINDS);
	p.scores = (enum scores)prng_below(prng, SCORES_KINDS);
	p.count = (uint32_t)prng_below(prng, count_max >> prng_below(prng, 6));
	if (prng_below(prng, 4) == 0 && limit < count_max)
		p.count = limit + (uint32_t)prng_below(prng, 2);
	if (prng_below(prng, 3) == 0)
		p.distinct = 1 + p.count * (uint32_t)(1 + prng_below(prng, 2) * p.count);
	if (prng_below(prng, 2) == 0)
		p.batch_count = 1 + (uint32_t)prng_below(prng, p.count + 1);
	return p;
}

START_TEST(the_result_is_that_of_single_insertions)
{
	struct prng prng;
	prng_seed(&prng, 1);
	limited_init(&memory);
	for (unsigned i = 0; i < 3 * ROUNDS; i++) {
		struct plan p = draw_plan(&prng, 2500);
		check_plan(&p);
	}
}
END_TEST

START_TEST(large_collections_are_built_in_several_batches)
{
	limited_init(&memory);
	rules = (struct collection_rules){128, 64, 128, 64, 512};
	for (unsigned i = 0; i < 2 * SCORES_KINDS + 3; i++) {
		struct plan p = {
			.type = i < 3 ? (enum value_type[]){VALUE_LIST, VALUE_SET, VALUE_HASH}[i]
				      : VALUE_ZSET,
			.mode = i % 2 == 0 ? BUILD_IN_STEPS : BUILD_UNIQUE,
			.names = i % 3 == 0 ? NAMES_LONG : NAMES_SHORT,
			.scores = (enum scores)(i % SCORES_KINDS),
			.count = 25000,
			.seed = i};
		check_plan(&p);
	}
}
END_TEST

START_TEST(a_name_that_comes_again_after_thousands_is_refused)
{
	struct builder b;
	struct collection *c;
	char text[TEXT_MAX];
	limited_init(&memory);
	for (enum build_mode mode = BUILD_UNIQUE; mode <= BUILD_IN_STEPS; mode++) {
		ck_assert(builder_begin(&b, &memory.table, &rules, VALUE_ZSET, mode));
		for (unsigned i = 0; i <= 5000; i++) {
			struct span name = {(uint8_t *)text, 0};
			name.len = (size_t)snprintf(text, sizeof(text), "n%u", i % 5000);
			ck_assert(builder_add_score(&b, name, i) == PUT_NEW);
		}
		ck_assert_int_eq(builder_end(&b, &c), PUT_OLD);
		ck_assert_ptr_null(c);
		ck_assert_uint_eq(memory.table.used, 0);
	}
}
END_TEST

START_TEST(a_refusal_of_memory_is_reported_and_leaks_nothing)
{
	struct prng prng;
	struct collection *c;
	uint32_t repeats;
	prng_seed(&prng, 2);
	for (unsigned i = 0; i < ROUNDS; i++) {
		struct plan p = draw_plan(&prng, 1200);
		p.distinct = p.mode == BUILD_REPLACING ? p.distinct : 0;
		limited_init(&memory);
		ck_assert_int_eq(build(&p, &c, &repeats), PUT_NEW);
		uint64_t calls = memory.calls, count = collection_count(c);
		collection_destroy(&memory.table, c);
		for (unsigned k = 0; k < 6; k++) {
			memory.refuse_in = 1 + prng_below(&prng, calls);
			enum put_result result = build(&p, &c, &repeats);
			if (result == PUT_NEW) { /* joining small leaves is optional */
				ck_assert_uint_eq(collection_count(c), count);
				collection_destroy(&memory.table, c);
			}
			ck_assert_int_ne(result, PUT_OLD);
			ck_assert_uint_eq(memory.table.used, 0);
		}
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("builder", the_result_is_that_of_single_insertions,
			 large_collections_are_built_in_several_batches,
			 a_name_that_comes_again_after_thousands_is_refused,
			 a_refusal_of_memory_is_reported_and_leaks_nothing);
}
