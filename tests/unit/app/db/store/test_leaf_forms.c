/* tests/unit/app/db/store/test_leaf_forms.c - the forms in which leaves store texts. A tree with
 * texts of all kinds is compared with an array of plain texts, under refusals of memory. */
#include <stdio.h>
#include <string.h>

#include "app/db/store/tree_compress.h"
#include "app/db/store/tree_fill.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define ITEMS_MAX 1500u
#define STEPS     3000u
#define SEEDS     12u
#define TEXT_MAX  (ITEM_LONG_MAX + 2)
#define IDS       4000u

struct model {
	uint32_t count;
	uint32_t ids
		[ITEMS_MAX]; /* text_of() makes an item's name from id, and its value from id + 1 */
};

static struct {
	struct limited memory;
	struct prng prng;
	struct tree tree, held;
	struct model model, then;
	uint32_t long_one_in, numeric_of_five, depth;
	struct leaf_buffer buffer;
} f;

static struct allocator *const a = &f.memory.table;

static size_t
length_of(uint32_t id)
{
	static const size_t edges[] = {
		ITEM_INLINE_MAX, ITEM_INLINE_MAX + 1, LEAF_LONG, LEAF_BLOB, 256,
		ITEM_LONG_MAX,   ITEM_LONG_MAX + 1};
	uint32_t kind = id / f.long_one_in % 40;
	if (id % f.long_one_in != 0)
		return id % 30;
	return kind < sizeof(edges) / sizeof(*edges) ? edges[kind] : 200 + id % 900;
}

/* Integers at the limits of each size, and texts that only look like them. */
static size_t
write_numeric(uint32_t id, char *at)
{
	static const char *const others[] = {"0",
					     "-0",
					     "007",
					     "+12",
					     "12 ",
					     "1.5",
					     "-",
					     "--1",
					     "1e3",
					     "9223372036854775808",
					     "-9223372036854775809",
					     "18446744073709551616"};
	uint64_t edge = (UINT64_C(1) << id % 64) + id / 64 % 3 - 1;
	if (id / 192 % 4 == 3)
		return (size_t)sprintf(at, "%s", others[id % (sizeof(others) / sizeof(*others))]);
	return (size_t)sprintf(at, "%lld", (long long)(id / 192 % 2 ? -edge : edge));
}

static struct span
text_of(uint32_t id, uint8_t at[TEXT_MAX])
{
	size_t len = length_of(id);
	if (id % f.long_one_in != 0 && id % 5 < f.numeric_of_five)
		return (struct span){at, write_numeric(id, (char *)at)};
	memset(at, 'a' + (int)(id % 7), len);
	for (size_t i = 0; i < len; i += 9)
		at[i] = (uint8_t)(id * (i + 1));
	return (struct span){at, len};
}

static struct item
item_of(uint32_t id)
{
	static uint8_t name[TEXT_MAX], value[TEXT_MAX];
	struct item item = {.name = text_of(id, name)};
	if (f.tree.shape.has_value)
		item.value = text_of(id + 1, value);
	return item;
}

static void
expect_item(struct span name, struct span value, uint32_t id)
{
	struct item want = item_of(id);
	if (!span_equal(name, want.name) ||
	    (f.tree.shape.has_value && !span_equal(value, want.value)))
		ck_abort_msg("item %u has other texts", id);
}

/* Reads the tree in each of the ways that there are. */
static void
compare(const struct tree *t, const struct model *m)
{
	const unsigned stride = 1u + t->shape.has_value;
	struct tree_cursor c;
	struct item_texts texts;
	struct item_run run;
	tree_check(t);
	ck_assert_uint_eq(t->count, m->count);
	tree_seek(t, 0, &c);
	for (uint32_t rank = 0, n; rank < m->count; rank += n) {
		tree_open(&c, &f.buffer);
		n = tree_texts(&c, 40, true, t->shape.has_value, &texts);
		for (size_t i = 0; i < n; i++)
			expect_item(texts.at[i * stride], texts.at[i * stride + stride - 1],
				    m->ids[rank + i]);
		if (n > 0)
			continue;
		struct item item = tree_item(&c);
		expect_item(item.name, item.value, m->ids[rank]);
		n = tree_next(&c);
	}
	tree_seek(t, m->count - (m->count > 0), &c);
	for (uint32_t left = m->count, n; left > 0; left -= n) {
		tree_open(&c, &f.buffer);
		n = tree_run(&c, left, true, &run);
		for (unsigned i = 0; i < n; i++)
			expect_item(run.items[i].name, run.items[i].value, m->ids[left - 1 - i]);
		tree_pass_run(&c, n, true);
	}
}

static uint32_t
draw(uint32_t bound)
{
	return (uint32_t)prng_below(&f.prng, bound);
}

static void
search(bool backwards)
{
	uint8_t wanted[TEXT_MAX], other[TEXT_MAX];
	struct tree_cursor c;
	const uint32_t count = f.model.count;
	struct span name = text_of(draw(2) == 0 ? f.model.ids[draw(count)] : draw(IDS), wanted);
	uint32_t passed = 0;
	while (passed < count &&
	       !span_equal(text_of(f.model.ids[backwards ? count - 1 - passed : passed], other),
			   name))
		passed++;
	uint64_t left = count;
	tree_seek(&f.tree, backwards ? count - 1 : 0, &c);
	ck_assert_int_eq(tree_find_within(&c, name, backwards, &left, &f.buffer), passed < count);
	ck_assert_uint_eq(left, count - passed);
	ck_assert(passed == count || span_equal(tree_item(&c).name, name));
	if (f.depth > 0)
		return;
	ck_assert_int_eq(tree_find_linear(&f.tree, name, &c), passed < count);
	ck_assert(passed == count || span_equal(tree_item(&c).name, name));
}

static void
edit(bool grows)
{
	struct model *m = &f.model;
	struct tree_cursor c;
	uint32_t id = draw(IDS), places = m->count + grows;
	uint32_t rank = draw(3) == 0 ? draw(places) : draw(2) * (places - 1);
	struct item item = item_of(id);
	tree_seek(&f.tree, rank, &c);
	if (rank < m->count && draw(2) == 0) /* as after a search */
		tree_open(&c, &f.buffer);
	if (grows && tree_insert(a, &f.tree, &c, &item)) {
		memmove(&m->ids[rank + 1], &m->ids[rank], (m->count++ - rank) * sizeof(id));
		m->ids[rank] = id;
	} else if (!grows && tree_remove(a, &f.tree, &c)) {
		memmove(&m->ids[rank], &m->ids[rank + 1], (--m->count - rank) * sizeof(id));
	} else {
		return;
	}
	if (rank < m->count) {
		item = tree_open_item(&c, &f.buffer);
		expect_item(item.name, item.value, m->ids[rank]);
	}
	tree_compress(a, &f.tree, f.depth, rank, grows);
}

static void
fill(uint32_t count)
{
	struct tree_filler filler;
	tree_fill_begin(&filler, a, &f.tree, 0);
	filler.depth = f.depth;
	for (f.model.count = 0; f.model.count < count; f.model.count++) {
		struct item item = item_of(f.model.ids[f.model.count] = draw(IDS));
		ck_assert(draw(2) == 0
				  ? tree_fill(&filler, &item)
				  : tree_fill_texts(&filler, (struct span[]){item.name, item.value},
						    1));
	}
	ck_assert(tree_fill_end(&filler));
}

static void
begin(struct shape shape, unsigned seed)
{
	memset(&f, 0, sizeof(f));
	limited_init(&f.memory);
	prng_seed(&f.prng, seed);
	f.long_one_in = (uint32_t[]){1, 3, 50, IDS}[seed % 4];
	f.numeric_of_five = (uint32_t[]){2, 5, 0}[seed / 4 % 3];
	f.tree = f.held = tree_empty(shape);
}

static void
run(struct shape shape, unsigned seed, uint32_t depth)
{
	begin(shape, seed);
	f.depth = depth;
	fill(seed % 3 * 400);
	for (unsigned i = 0; i < STEPS; i++) {
		bool grows = draw(8) < (i < STEPS / 2 ? 6u : 1u);
		f.memory.refuse_in = draw(4) == 0 ? 1 + draw(3) : 0;
		edit(f.model.count == 0 || (grows && f.model.count < ITEMS_MAX));
		f.memory.refuse_in = 0;
		if (f.model.count > 0 && i % 50 == 0)
			search(i % 100 == 0);
		if (i % 400 != 0)
			continue;
		compare(&f.tree, &f.model);
		compare(&f.held, &f.then);
		tree_release(a, &f.held);
		f.held = tree_ref(&f.tree);
		f.then = f.model;
	}
	ck_assert(tree_unshare(a, &f.tree));
	tree_release(a, &f.held);
	compare(&f.tree, &f.model);
	ck_assert_uint_eq(tree_memory(a, &f.tree, 0), a->used);
	tree_release(a, &f.tree);
	ck_assert_uint_eq(a->used, 0);
}

START_TEST(a_list_returns_the_texts_that_it_got)
{
	for (unsigned seed = 0; seed < SEEDS; seed++)
		run((struct shape){0}, seed, 0);
}
END_TEST

START_TEST(a_compressed_list_returns_the_texts_that_it_got)
{
	for (unsigned seed = 0; seed < SEEDS; seed++)
		run((struct shape){0}, seed, 1 + seed % 3);
}
END_TEST

static void
expect_plain_ends(const struct tree *t, uint32_t depth)
{
	struct tree_cursor c;
	unsigned leaves = 0, i = 0;
	for (uint64_t rank = 0; rank < t->count; rank += c.at[0].node->count, leaves++)
		tree_seek(t, rank, &c);
	for (uint64_t rank = 0; rank < t->count; rank += c.at[0].node->count, i++) {
		tree_seek(t, rank, &c);
		ck_assert_int_eq(c.at[0].node->form,
				 i < depth || i + depth >= leaves ? LEAF_PLAIN : LEAF_COMPRESSED);
	}
}

START_TEST(only_the_outer_leaves_of_a_queue_and_of_its_copy_are_plain)
{
	static const uint8_t text[400];
	struct tree_cursor c;
	for (uint32_t depth = 1; depth <= 3; depth++) {
		begin((struct shape){0}, depth);
		for (unsigned i = 0; i < 1000; i++) {
			bool pushes = i < 500;
			tree_seek(&f.tree, pushes == (depth % 2 == 0) ? 0 : f.tree.count - !pushes,
				  &c);
			ck_assert(pushes ? tree_insert(a, &f.tree, &c,
						       &(struct item){.name = {text, sizeof(text)}})
					 : tree_remove(a, &f.tree, &c));
			tree_compress(a, &f.tree, depth, 0, pushes);
			expect_plain_ends(&f.tree, depth);
			struct tree copy = tree_ref(&f.tree);
			ck_assert(tree_unshare(a, &copy));
			expect_plain_ends(&copy, depth);
			ck_assert_uint_eq(a->used, 2 * tree_memory(a, &copy, 0));
			tree_release(a, &copy);
		}
		ck_assert_uint_eq(a->used, 0);
	}
}
END_TEST

START_TEST(pairs_return_the_texts_that_they_got)
{
	for (unsigned seed = 0; seed < SEEDS; seed++)
		run((struct shape){.has_value = 1}, seed, 0);
}
END_TEST

/* The elements are pushed at the head, and the list is trimmed at its tail. */
START_TEST(a_capped_list_of_long_elements_has_little_unused_room)
{
	static const uint8_t text[500];
	const struct item item = {.name = {text, sizeof(text)}};
	const size_t cap = 40;
	struct tree_cursor c;
	begin((struct shape){0}, 0);
	for (unsigned i = 0; i < 10 * cap; i++) {
		tree_seek(&f.tree, 0, &c);
		ck_assert(tree_insert(a, &f.tree, &c, &item));
		if (f.tree.count <= cap)
			continue;
		tree_seek(&f.tree, cap, &c);
		ck_assert(tree_remove(a, &f.tree, &c));
		ck_assert(!c.at[0].node->had_blobs);
		ck_assert_uint_le(a->used, cap * sizeof(text) * 9 / 8);
	}
	tree_release(a, &f.tree);
}
END_TEST

int
main(void)
{
	return RUN_CASES("leaf_forms", a_list_returns_the_texts_that_it_got,
			 a_compressed_list_returns_the_texts_that_it_got,
			 only_the_outer_leaves_of_a_queue_and_of_its_copy_are_plain,
			 pairs_return_the_texts_that_they_got,
			 a_capped_list_of_long_elements_has_little_unused_room);
}
