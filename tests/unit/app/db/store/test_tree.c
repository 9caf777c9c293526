/* tests/unit/app/db/store/test_tree.c - trees of several shapes beside an array that
 * does the same, under refusals of memory, while earlier states are held and
 * compared with what the array was then. */
#include "app/db/store/tree.h"

#include <string.h>

#include "app/db/store/order.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/number.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define ITEMS_MAX   6000u
#define STEPS       21000u
#define PHASE       7000u
#define HELD_MAX    3u
#define TEXT_MAX    600u
#define CHECK_EVERY 3000u
#define LONG_ONE_IN 40u
#define CALLS_MAX   6u /* of the allocator for one edit, about */
#define LOOK_EVERY  97u

struct fact {
	uint64_t key;
	uint32_t name, value; /* numbers; text_of() makes the texts */
};

struct model {
	uint32_t count;
	struct fact at[ITEMS_MAX];
};

struct fixture {
	struct limited memory;
	struct prng prng;
	struct tree tree, held[HELD_MAX];
	struct model model, then[HELD_MAX + 1];
	bool holds[HELD_MAX];
	uint64_t refused, levels_max;
};

static struct fixture f;

/* A text that its number determines: short, or now and then longer than fits in a leaf. */
static struct span
text_of(uint32_t number, uint8_t *at)
{
	size_t len = 4 + number % 91;
	if (number % LONG_ONE_IN == 0)
		len = ITEM_INLINE_MAX - 2 + number % 300;
	for (size_t i = 0; i < len; i++)
		at[i] = (uint8_t)(number >> i % 4 * 8);
	at[0] = (uint8_t)(number >> 24); /* bytes order as numbers do */
	at[1] = (uint8_t)(number >> 16);
	at[2] = (uint8_t)(number >> 8);
	at[3] = (uint8_t)number;
	return (struct span){at, len};
}

static bool
text_is(struct span text, uint32_t number)
{
	uint8_t at[TEXT_MAX];
	struct span want = text_of(number, at);
	return want.len == text.len && memcmp(want.at, text.at, text.len) == 0;
}

static uint32_t
model_search(const struct model *m, uint64_t key, uint32_t name)
{
	uint32_t i = 0;
	while (i < m->count &&
	       (m->at[i].key < key || (m->at[i].key == key && m->at[i].name < name)))
		i++;
	return i;
}

/* The same texts, read many at once. */
static void
compare_texts(const struct tree *t, const struct model *m)
{
	const bool values = t->shape.has_value;
	struct tree_cursor c;
	struct item_texts texts;
	tree_seek(t, 0, &c);
	for (uint32_t i = 0; i < m->count;) {
		unsigned n = tree_texts(&c, 5, true, values, &texts);
		ck_assert_uint_le(n, 5);
		for (unsigned k = 0; k < n; k++, i++) {
			ck_assert(text_is(texts.at[values ? 2 * k : k], m->at[i].name));
			ck_assert(!values || text_is(texts.at[2 * k + 1], m->at[i].value));
		}
		if (n > 0)
			continue;
		struct item item = tree_item(&c);
		ck_assert(item.name.len > ITEM_INLINE_MAX || item.value_blob != NULL);
		tree_next(&c);
		i++;
	}
	ck_assert(tree_at_end(&c));
}

/* Some names, found without their keys: the first of several. */
static void
compare_looks(const struct tree *t, const struct model *m)
{
	uint8_t at[TEXT_MAX];
	struct tree_cursor c;
	for (uint32_t i = 0; i < m->count; i += LOOK_EVERY) {
		uint32_t first = 0;
		while (m->at[first].name != m->at[i].name)
			first++;
		ck_assert(tree_find_linear(t, text_of(m->at[i].name, at), &c));
		ck_assert_uint_eq(tree_rank(&c), first);
		ck_assert(text_is(tree_item(&c).name, m->at[i].name));
	}
	ck_assert(!tree_find_linear(t, (struct span){at, 1}, &c) && tree_at_end(&c));
}

/* The nearest item of a name within some distance, in both directions. */
static void
compare_looks_within(const struct tree *t, const struct model *m)
{
	uint8_t at[TEXT_MAX];
	struct tree_cursor c;
	struct prng prng;
	prng_seed(&prng, m->count);
	for (uint32_t from = 0; from < m->count; from += LOOK_EVERY) {
		bool backwards = prng_below(&prng, 2) == 0;
		uint32_t most = backwards ? from + 1 : m->count - from, passed = 0;
		uint32_t distance = (uint32_t)prng_below(&prng, most);
		uint32_t name = m->at[backwards ? from - distance : from + distance].name;
		uint64_t count = 1 + prng_below(&prng, most), left = count;
		while (passed < count &&
		       m->at[backwards ? from - passed : from + passed].name != name)
			passed++;
		tree_seek(t, from, &c);
		ck_assert(tree_find_within(&c, text_of(name, at), backwards, &left, NULL) ==
			  (passed < count));
		ck_assert_uint_eq(left, count - passed);
		if (left == 0)
			continue;
		ck_assert_uint_eq(tree_rank(&c), backwards ? from - passed : from + passed);
		ck_assert(text_is(tree_item(&c).name, name));
	}
}

static void
compare_runs(const struct tree *t, const struct model *m, bool backwards)
{
	struct item_run run;
	struct tree_cursor c;
	tree_seek(t, backwards ? m->count - 1 : 0, &c);
	for (uint32_t done = 0; done < m->count;) {
		unsigned count = tree_run(&c, 1 + done % (2 * TREE_GROUP_MAX), backwards, &run);
		for (unsigned i = 0; i < count; i++, done++)
			if (!text_is(run.items[i].name,
				     m->at[backwards ? m->count - 1 - done : done].name))
				ck_abort_msg("item %u of the runs differs", done);
		tree_pass_run(&c, count, backwards);
	}
}

/* A hint may be exact, or wrong after edits. */
static void
compare_hinted(const struct tree *t, const struct model *m)
{
	uint8_t at[TEXT_MAX];
	struct tree_hint hints[TREE_GROUP_MAX];
	struct tree_cursor plain, hinted;
	struct prng prng;
	prng_seed(&prng, m->count);
	for (uint32_t first = 0; first + TREE_GROUP_MAX <= m->count; first += LOOK_EVERY) {
		for (unsigned i = 0; i < TREE_GROUP_MAX; i++)
			hints[i] =
				(struct tree_hint){.key = (uint32_t)m->at[first + i].key - i % 2};
		tree_prefetch_group(t, hints, TREE_GROUP_MAX, first % 2 == 0);
		for (unsigned i = 0; i < TREE_GROUP_MAX; i++) {
			struct span name = text_of(m->at[first + i].name, at);
			if (i % 3 == 0) {
				hints[i].item = (uint16_t)prng_below(&prng, 300);
				hints[i].child[1] = (uint8_t)prng_below(&prng, TREE_CHILDREN_MAX);
			}
			ck_assert(tree_find_hinted(t, &hints[i], name, &hinted) ==
				  tree_find(t, hints[i].key, name, &plain));
			ck_assert_uint_eq(tree_rank(&hinted), tree_rank(&plain));
		}
	}
}

static void
compare_sought_together(const struct tree *t, const struct model *m)
{
	const uint64_t ranks[] = {m->count - 1, m->count / 3, 0, m->count / 3, m->count / 2};
	struct tree_cursor at[5];
	tree_seek_all(t, ranks, 5, at);
	for (unsigned i = 0; i < 5; i++) {
		ck_assert_uint_eq(tree_rank(&at[i]), ranks[i]);
		ck_assert(text_is(tree_item(&at[i]).name, m->at[ranks[i]].name));
	}
}

static void
compare(const struct tree *t, const struct model *m)
{
	struct tree_cursor c;
	tree_check(t);
	ck_assert_uint_eq(t->count, m->count);
	tree_seek(t, 0, &c);
	for (uint32_t i = 0; i < m->count; i++, tree_next(&c)) {
		struct item item = tree_item(&c);
		ck_assert(item.key == m->at[i].key && text_is(item.name, m->at[i].name));
		ck_assert(!t->shape.has_value || text_is(item.value, m->at[i].value));
	}
	ck_assert(tree_at_end(&c) && !tree_next(&c));
	compare_looks(t, m);
	compare_looks_within(t, m);
	compare_runs(t, m, false);
	compare_runs(t, m, true);
	if (shape_is_by_hash(t->shape))
		compare_hinted(t, m);
	if (m->count > 0)
		compare_sought_together(t, m);
	tree_seek(t, m->count, &c);
	for (uint32_t i = m->count; i-- > 0;) {
		ck_assert(tree_prev(&c));
		ck_assert_uint_eq(tree_rank(&c), i);
	}
	ck_assert(!tree_prev(&c));
	compare_texts(t, m);
}

/* With the trail of an earlier search, with its own, and with those of its neighbours. */
static void
compare_by_trail(const struct fact *fact, uint32_t rank, bool there)
{
	static tree_trail trail;
	static const int32_t changes[] = {0, 0, 1, -1, 256, -256};
	uint8_t at[TEXT_MAX];
	struct tree_cursor c;
	for (size_t i = 0; i < sizeof(changes) / sizeof(*changes); i++) {
		trail += (tree_trail)changes[i];
		ck_assert(tree_find_by_trail(&f.tree, &trail, fact->key, text_of(fact->name, at),
					     &c) == there &&
			  tree_rank(&c) == rank && tree_at_end(&c) == (rank == f.model.count));
	}
}

/* The place where something happens, in both; name: what is to be inserted. */
static uint32_t
choose(struct fact *fact, struct tree_cursor *c, bool *there)
{
	uint32_t rank;
	if (f.tree.shape.key_size == 0) {
		rank = (uint32_t)prng_below(&f.prng, f.model.count + 1);
		if (prng_below(&f.prng, 3) == 0)
			rank = prng_below(&f.prng, 2) == 0 ? 0 : f.model.count;
		tree_seek(&f.tree, rank, c);
		*there = rank < f.model.count;
		return rank;
	}
	uint8_t at[TEXT_MAX];
	if (f.model.count > 0 && prng_below(&f.prng, 4) == 0) {
		const struct fact *old = &f.model.at[prng_below(&f.prng, f.model.count)];
		fact->key = old->key;
		fact->name = old->name;
	}
	*there = tree_find(&f.tree, fact->key, text_of(fact->name, at), c);
	rank = model_search(&f.model, fact->key, fact->name);
	ck_assert_uint_eq(tree_rank(c), rank);
	if (!shape_is_by_hash(f.tree.shape))
		compare_by_trail(fact, rank, *there);
	ck_assert_int_eq(*there, rank < f.model.count && f.model.at[rank].key == fact->key &&
					 f.model.at[rank].name == fact->name);
	return rank;
}

static void
insert(uint32_t rank, const struct fact *fact, struct tree_cursor *c)
{
	uint8_t name[TEXT_MAX], value[TEXT_MAX];
	struct item item = {.key = fact->key,
			    .name = text_of(fact->name, name),
			    .value = text_of(fact->value, value)};
	if (f.model.count == ITEMS_MAX)
		return;
	if (!tree_insert(&f.memory.table, &f.tree, c, &item)) {
		f.refused++;
		return;
	}
	ck_assert(text_is(tree_item(c).name, fact->name));
	ck_assert_uint_eq(tree_rank(c), rank);
	memmove(&f.model.at[rank + 1], &f.model.at[rank],
		(f.model.count - rank) * sizeof(struct fact));
	f.model.at[rank] = *fact;
	f.model.count++;
}

static void
take_out(uint32_t rank, struct tree_cursor *c)
{
	if (!tree_remove(&f.memory.table, &f.tree, c)) {
		f.refused++;
		return;
	}
	f.model.count--;
	memmove(&f.model.at[rank], &f.model.at[rank + 1],
		(f.model.count - rank) * sizeof(struct fact));
	ck_assert_uint_eq(tree_rank(c), rank);
}

static void
alter(uint32_t rank, struct tree_cursor *c, uint32_t number)
{
	uint8_t text[TEXT_MAX];
	bool done;
	if (f.tree.shape.has_value) {
		done = tree_set_value(&f.memory.table, &f.tree, c, text_of(number, text));
		if (done)
			f.model.at[rank].value = number;
	} else if (f.tree.shape.key_size == 0) {
		done = tree_set_name(&f.memory.table, &f.tree, c, text_of(number, text));
		if (done)
			f.model.at[rank].name = number;
	} else {
		return;
	}
	f.refused += !done;
}

static void
ref_or_unref(void)
{
	uint32_t i = (uint32_t)prng_below(&f.prng, HELD_MAX);
	if (f.holds[i]) {
		compare(&f.held[i], &f.then[i]);
		unsigned steps = (unsigned)prng_below(&f.prng, 9);
		while (!tree_release_some(&f.memory.table, &f.held[i], REFERENCE_LIVE, &steps))
			steps = 1 + (unsigned)prng_below(&f.prng, 9);
	} else {
		f.held[i] = tree_ref(&f.tree);
		f.then[i] = f.model;
	}
	f.holds[i] = !f.holds[i];
}

static uint64_t
some_key(struct shape shape)
{
	uint64_t key = prng_below(&f.prng, 50) * 1000;
	if (shape.key_form == KEY_SCORE)
		return score_key((double)key - 20000);
	return shape.key_size == 0 ? 0 : key;
}

/* Some items at once, which the reference keeps. */
static void
cut(void)
{
	uint32_t rank = (uint32_t)prng_below(&f.prng, f.model.count + 1);
	uint32_t count = (uint32_t)prng_below(&f.prng, f.model.count - rank + 1);
	if (prng_below(&f.prng, 4) == 0)
		rank = 0;
	struct tree held = tree_ref(&f.tree);
	f.then[HELD_MAX] = f.model;
	if (tree_cut(&f.memory.table, &f.tree, rank, count)) {
		f.model.count -= count;
		memmove(&f.model.at[rank], &f.model.at[rank + count],
			(f.model.count - rank) * sizeof(struct fact));
	} else {
		f.refused++;
	}
	f.memory.refuse_in = 0;
	compare(&f.tree, &f.model);
	compare(&held, &f.then[HELD_MAX]);
	tree_release(&f.memory.table, &held);
}

/* grow: of 8, how many steps insert while the tree is to grow, and remove while it is to shrink. */
static void
step(unsigned number, unsigned grow)
{
	struct fact fact = {.key = some_key(f.tree.shape),
			    .name = (uint32_t)prng_below(&f.prng, 100000),
			    .value = (uint32_t)prng_below(&f.prng, 100000)};
	struct tree_cursor c;
	bool there, by_position = f.tree.shape.key_size == 0;
	if (prng_below(&f.prng, 4) == 0)
		f.memory.refuse_in = 1 + prng_below(&f.prng, CALLS_MAX);
	uint32_t rank = choose(&fact, &c, &there);
	bool grows = prng_below(&f.prng, 8) < grow;
	if (grows && (by_position || !there))
		insert(rank, &fact, &c);
	else if (there && prng_below(&f.prng, 3) == 0)
		alter(rank, &c, fact.value);
	else if (there)
		take_out(rank, &c);
	f.memory.refuse_in = 0;
	if (grow < 4 && number % 499 == 0) { /* while the tree shrinks */
		f.memory.refuse_in = prng_below(&f.prng, CALLS_MAX);
		cut();
	}
	if (number % 997 == 0)
		ref_or_unref();
	if (f.tree.root != NULL && f.tree.root->level > f.levels_max)
		f.levels_max = f.tree.root->level;
}

static void
run(struct shape shape)
{
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	prng_seed(&f.prng, 11 + shape.key_size);
	f.tree = tree_empty(shape);
	for (unsigned i = 0; i < STEPS; i++) {
		step(i, i / PHASE % 2 == 0 ? 7 : 2);
		if (i % CHECK_EVERY == 0)
			compare(&f.tree, &f.model);
	}
	compare(&f.tree, &f.model);
	for (unsigned i = 0; i < HELD_MAX; i++)
		if (f.holds[i])
			ref_or_unref();
	for (unsigned i = 0; i < HELD_MAX; i++) {
		if (f.holds[i])
			compare(&f.held[i], &f.then[i]);
		tree_release(&f.memory.table, &f.held[i]);
	}
	compare(&f.tree, &f.model);
	ck_assert_uint_eq(tree_memory(&f.memory.table, &f.tree, 0), f.memory.table.used);
	tree_release(&f.memory.table, &f.tree);
	ck_assert_uint_eq(f.memory.table.used, 0);
	ck_assert_uint_gt(f.refused, 50);
	ck_assert_uint_ge(f.levels_max, 2);
}

START_TEST(a_list_does_what_an_array_does)
{
	run((struct shape){0});
}
END_TEST

START_TEST(items_with_values_may_have_no_key)
{
	run((struct shape){.has_value = 1});
}
END_TEST

START_TEST(items_with_values_keep_the_order_of_a_short_key)
{
	run((struct shape){.key_size = 4, .has_value = 1, .scattered = 1});
}
END_TEST

START_TEST(items_without_values_keep_the_order_of_a_long_key)
{
	run((struct shape){.key_size = 8, .scattered = 1});
}
END_TEST

START_TEST(texts_in_line_keep_the_order_of_keys)
{
	run((struct shape){.key_size = 8});
}
END_TEST

START_TEST(scores_that_are_integers_keep_their_order)
{
	run((struct shape){.key_size = 4, .key_form = KEY_SCORE});
}
END_TEST

START_TEST(a_list_that_grows_at_an_end_fills_its_leaves)
{
	for (int front = 0; front < 2; front++) {
		struct tree t = tree_empty((struct shape){0});
		struct tree_cursor c;
		limited_init(&f.memory);
		for (uint32_t i = 0; i < 20000; i++) {
			struct item item = {.name = {(const uint8_t *)"ten bytes.", 10}};
			tree_seek(&t, front ? 0 : t.count, &c);
			ck_assert(tree_insert(&f.memory.table, &t, &c, &item));
		}
		tree_check(&t);
		ck_assert_uint_lt(f.memory.table.used, 20000 * 11 / 100 * 104);
		while (t.count > 0) {
			tree_seek(&t, front ? 0 : t.count - 1, &c);
			ck_assert(tree_remove(&f.memory.table, &t, &c));
		}
		ck_assert_uint_eq(f.memory.table.used, 0);
	}
}
END_TEST

START_TEST(numbers_are_in_order_though_their_texts_are_not)
{
	struct tree t = tree_empty((struct shape){.key_size = 8, .key_form = KEY_NUMBER});
	struct tree_cursor c;
	char text[NUMBER_SIZE_MAX];
	limited_init(&f.memory);
	prng_seed(&f.prng, 4);
	for (uint32_t i = 0; i < 3000; i++) {
		int64_t number = (int64_t)prng_next(&f.prng) >> prng_below(&f.prng, 64);
		struct item item = {.key = number_key(number),
				    .name = {(const uint8_t *)text, number_format(number, text)}};
		if (!tree_find(&t, number_key(number), item.name, &c))
			ck_assert(tree_insert(&f.memory.table, &t, &c, &item));
		ck_assert(tree_find(&t, number_key(number), item.name, &c));
	}
	tree_check(&t);
	int64_t last = INT64_MIN, number = 0;
	uint64_t count = 0;
	for (tree_seek(&t, 0, &c); !tree_at_end(&c); tree_next(&c), count++) {
		struct item item = tree_item(&c);
		ck_assert(number_parse(item.name.at, item.name.len, &number));
		ck_assert(count == 0 || last < number);
		last = number;
	}
	ck_assert_uint_eq(count, t.count);
	ck_assert_uint_gt(count, 1000);
	tree_release(&f.memory.table, &t);
	ck_assert_uint_eq(f.memory.table.used, 0);
}
END_TEST

START_TEST(a_blob_that_an_item_brings_is_shared)
{
	struct tree t = tree_empty((struct shape){.key_size = 8});
	struct tree_cursor c;
	limited_init(&f.memory);
	struct blob *blob = blob_create(&f.memory.table, 5);
	memcpy(blob->bytes, "hello", 5);
	struct item item = {.key = 1, .name = {blob->bytes, 5}, .name_blob = blob};
	ck_assert(!tree_find(&t, 1, item.name, &c));
	ck_assert(tree_insert(&f.memory.table, &t, &c, &item));
	ck_assert_uint_eq(blob->references, 2);
	struct tree held = tree_ref(&t);
	ck_assert(tree_find(&t, 1, item.name, &c));
	ck_assert(tree_remove(&f.memory.table, &t, &c));
	ck_assert_uint_eq(blob->references, 2);
	tree_release(&f.memory.table, &held);
	ck_assert_uint_eq(blob->references, 1);
	blob_release(&f.memory.table, blob);
	ck_assert_uint_eq(f.memory.table.used, 0);
}
END_TEST

/* ---- limits: trees that no memory could hold, made of shared subtrees ---- */

static bool
insert_first(struct tree *t, size_t len)
{
	static const uint8_t text[ITEM_INLINE_MAX];
	struct tree_cursor c;
	struct item item = {.name.at = text, .name.len = len};
	tree_seek(t, 0, &c);
	return tree_insert(&f.memory.table, t, &c, &item);
}

static struct tree
list_of_one(void)
{
	struct tree t = tree_empty((struct shape){0});
	limited_init(&f.memory);
	ck_assert(insert_first(&t, 1));
	return t;
}

/* Puts a new root above the tree, with so many children that are all the old root. */
static void
repeat(struct tree *t, unsigned times)
{
	size_t size = inner_size(TREE_CHILDREN_MAX);
	struct tree_node *root = f.memory.table.alloc(&f.memory.table, size);
	*root = (struct tree_node){.references = 1,
				   .size = (uint16_t)size,
				   .count = (uint16_t)times,
				   .level = (uint8_t)(t->root->level + 1),
				   .shape = t->shape};
	for (unsigned i = 0; i < times; i++)
		children(root)[i] = (struct child){.node = t->root, .items = t->count};
	t->root->references += times - 1;
	t->root = root;
	t->count = (t->count * (uint64_t)times) & TREE_COUNT_MAX;
}

/* The root is full, so the first leaf that is split needs another level. */
START_TEST(a_tree_grows_to_the_most_levels_and_no_further)
{
	for (unsigned levels = TREE_LEVELS_MAX - 1; levels <= TREE_LEVELS_MAX; levels++) {
		struct tree t = list_of_one();
		while (t.root->level + 2u < levels)
			repeat(&t, 1);
		repeat(&t, TREE_CHILDREN_MAX);
		unsigned added = 0, more_than_a_leaf = LEAF_MAX / ITEM_INLINE_MAX + 1;
		while (added < more_than_a_leaf && insert_first(&t, ITEM_INLINE_MAX))
			added++;
		ck_assert((added == more_than_a_leaf) == (levels < TREE_LEVELS_MAX));
		ck_assert_uint_eq(t.root->level + 1u, TREE_LEVELS_MAX);
		ck_assert_uint_eq(t.count, TREE_CHILDREN_MAX + added);
		tree_check(&t);
		tree_release(&f.memory.table, &t);
		ck_assert_uint_eq(f.memory.table.used, 0);
	}
}
END_TEST

START_TEST(a_tree_takes_the_most_items_and_no_more)
{
	struct tree t = list_of_one();
	struct tree_cursor c;
	for (unsigned i = 0; i < 8; i++)
		repeat(&t, 64);
	/* These are 2^48 items, which the count shows as 0. */
	struct tree before = tree_ref(&t);
	ck_assert(tree_cut(&f.memory.table, &t, 0, 2));
	tree_release(&f.memory.table, &before);
	ck_assert_uint_eq(t.count, TREE_COUNT_MAX - 1);
	ck_assert(insert_first(&t, 2));
	ck_assert(!insert_first(&t, 3));
	ck_assert_uint_eq(t.count, TREE_COUNT_MAX);
	tree_seek(&t, 0, &c);
	ck_assert_uint_eq(tree_item(&c).name.len, 2);
	tree_seek(&t, TREE_COUNT_MAX - 1, &c);
	ck_assert_uint_eq(tree_rank(&c), TREE_COUNT_MAX - 1);
	ck_assert(tree_next(&c) && tree_at_end(&c));
	tree_release(&f.memory.table, &t);
	ck_assert_uint_eq(f.memory.table.used, 0);
}
END_TEST

START_TEST(names_compare_as_with_memcmp)
{
	struct prng prng;
	prng_seed(&prng, 105);
	for (unsigned round = 0; round < 100000; round++) {
		uint8_t x[40], y[sizeof(x)];
		for (size_t i = 0; i < sizeof(x); i++)
			x[i] = y[i] = (uint8_t)prng_next(&prng);
		for (uint64_t n = prng_below(&prng, 4); n > 0; n--)
			y[prng_below(&prng, sizeof(y))] = (uint8_t)prng_next(&prng);
		struct span a = {x, prng_below(&prng, sizeof(x))};
		struct span b = {y, round & 1 ? a.len : prng_below(&prng, sizeof(y))};
		int want = memcmp(x, y, a.len < b.len ? a.len : b.len), order = name_compare(a, b);
		want = want != 0 ? want : (int)a.len - (int)b.len;
		if ((order < 0) != (want < 0) || (order > 0) != (want > 0))
			ck_abort_msg("round %u: %d, not %d", round, order, want);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("tree", a_list_does_what_an_array_does, items_with_values_may_have_no_key,
			 texts_in_line_keep_the_order_of_keys,
			 scores_that_are_integers_keep_their_order,
			 items_with_values_keep_the_order_of_a_short_key,
			 items_without_values_keep_the_order_of_a_long_key,
			 a_list_that_grows_at_an_end_fills_its_leaves,
			 numbers_are_in_order_though_their_texts_are_not,
			 a_blob_that_an_item_brings_is_shared,
			 a_tree_grows_to_the_most_levels_and_no_further,
			 a_tree_takes_the_most_items_and_no_more, names_compare_as_with_memcmp);
}
