/* tests/unit/app/db/store/test_hash_listpack.c - the conversions in one pass, beside listpack.h's
 * functions for single elements. */
#include "app/db/store/hash_listpack.h"

#include <stdlib.h>

#include "proto/rdb/listpack.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define BLOB_MAX (2 * HASH_LISTPACK_MAX)

static struct collection_rules rules;
static struct limited memory;

static void
begin(struct prng *prng)
{
	prng_seed(prng, 1);
	rules = (struct collection_rules){.hash_entries_max = SMALL_MAX, .hash_value_max = 300};
	limited_init(&memory);
	for (size_t i = 0; i < NAME_SECRET_WORDS; i++)
		rules.secret.words[i] = prng_next(prng);
}

/* Integers of every width, and strings up to len_max. */
static size_t
put_element(uint8_t *at, struct prng *prng, size_t len_max)
{
	uint8_t text[300];
	struct span s = {text, prng_below(prng, len_max + 1)};
	if (prng_below(prng, 4) == 0)
		return listpack_put_integer(at, (int64_t)prng_next(prng) >> prng_below(prng, 64));
	for (size_t i = 0; i < s.len; i++)
		text[i] = (uint8_t)prng_next(prng);
	return listpack_put(at, s);
}

static struct span
draw_listpack(uint8_t blob[BLOB_MAX], struct prng *prng, unsigned elements, size_t len_max)
{
	size_t len = LISTPACK_HEAD_SIZE, count = 0;
	for (; count < elements && len < HASH_LISTPACK_MAX; count++)
		len += put_element(blob + len, prng, len_max);
	listpack_seal(blob, len + 1, count);
	return (struct span){blob, len + 1};
}

/* Returns NULL if the blob is malformed, or has a field twice. */
static struct collection *
insert_singly(struct span blob)
{
	char name_text[NUMBER_SIZE_MAX], value_text[NUMBER_SIZE_MAX];
	struct packed_entry name, value;
	uint32_t count;
	if (listpack_check(blob, &count) != PACKED_OK || count % 2 != 0)
		return NULL;
	struct collection *c = collection_create(&memory.table, VALUE_HASH);
	for (size_t at = 0; listpack_next(blob, &at, &name) && listpack_next(blob, &at, &value);)
		collection_put(&memory.table, &rules, c, packed_text(&name, name_text),
			       packed_text(&value, value_text));
	if (collection_count(c) == count / 2)
		return c;
	collection_destroy(&memory.table, c);
	return NULL;
}

static bool
have_same_items(const struct collection *got, const struct collection *want)
{
	struct tree_cursor a, b;
	bool same = got->items.count == want->items.count && got->encoding == want->encoding;
	tree_seek(&got->items, 0, &a);
	for (tree_seek(&want->items, 0, &b); same && !tree_at_end(&b); tree_next(&a), tree_next(&b))
		same = span_equal(tree_item(&a).name, tree_item(&b).name) &&
		       span_equal(tree_item(&a).value, tree_item(&b).value);
	return same;
}

/* Returns whether the blob was taken. With is_shortest it must also come out again as it is. */
static bool
check_blob(struct span blob, bool is_shortest)
{
	uint8_t *copy = malloc(blob.len), *back = malloc(HASH_LISTPACK_MAX);
	blob.at = memcpy(copy, blob.at, blob.len);
	struct collection *want = insert_singly(blob);
	struct collection *got = collection_create(&memory.table, VALUE_HASH);
	bool taken = hash_from_listpack(&memory.table, &rules, got, blob);
	collection_check(got);
	ck_assert(taken ? want != NULL && have_same_items(got, want) : got->items.count == 0);
	if (taken && is_shortest)
		ck_assert(hash_fits_listpack(got) &&
			  span_equal((struct span){back, hash_to_listpack(got, back)}, blob));
	collection_destroy(&memory.table, got);
	if (want != NULL)
		collection_destroy(&memory.table, want);
	ck_assert_uint_eq(memory.table.used, 0);
	free(back);
	free(copy);
	return taken;
}

START_TEST(what_is_taken_is_the_hash_of_single_insertions)
{
	static const size_t lengths[] = {2, 8, 20, 40, 70, 255};
	uint8_t blob[BLOB_MAX];
	struct prng prng;
	unsigned taken = 0;
	begin(&prng);
	for (unsigned round = 0; round < 1500; round++) {
		unsigned elements = 2 + (unsigned)prng_below(&prng, 1100 >> round % 7);
		rules.hash_entries_max = round % 5 == 0 ? 10 : SMALL_MAX;
		rules.hash_value_max = round % 11 == 0 ? 19 : 300;
		taken += check_blob(draw_listpack(blob, &prng, elements, lengths[round % 6]), true);
	}
	ck_assert_uint_gt(taken, 150);
}
END_TEST

START_TEST(a_damaged_listpack_is_not_taken)
{
	uint8_t blob[BLOB_MAX];
	struct prng prng;
	begin(&prng);
	for (unsigned round = 0; round < 6; round++) {
		struct span whole = draw_listpack(blob, &prng, 8, 16 + 16 * round);
		ck_assert(check_blob(whole, true));
		for (size_t bit = 0; bit < 8 * whole.len; bit++) {
			blob[bit / 8] ^= (uint8_t)(1u << bit % 8);
			check_blob(whole, false);
			blob[bit / 8] ^= (uint8_t)(1u << bit % 8);
		}
		for (size_t len = whole.len - 1; len > LISTPACK_HEAD_SIZE; len--) {
			listpack_seal(blob, len, 8);
			ck_assert(!check_blob((struct span){blob, len}, false));
		}
	}
}
END_TEST

START_TEST(a_field_is_the_same_as_an_integer_and_as_a_string)
{
	struct prng prng;
	begin(&prng);
	ck_assert(check_blob(
		SPAN("\020\000\000\000\004\000\007\001\000\001\201\070\002\000\001\377"), false));
	ck_assert(!check_blob(
		SPAN("\020\000\000\000\004\000\007\001\000\001\201\067\002\000\001\377"), false));
}
END_TEST

START_TEST(a_hash_that_has_shrunk_gives_a_listpack_whatever_its_leaves)
{
	static const uint8_t value[40] = {'v'};
	uint8_t blob[HASH_LISTPACK_MAX];
	char text[NUMBER_SIZE_MAX];
	struct tree_cursor at;
	struct prng prng;
	begin(&prng);
	struct collection *c = collection_create(&memory.table, VALUE_HASH);
	for (int i = 0; i < 120; i++)
		collection_put(&memory.table, &rules, c,
			       (struct span){(uint8_t *)text, number_format(i, text)},
			       (struct span){value, sizeof(value)});
	for (uint64_t rank = 0; !hash_fits_listpack(c); rank++) {
		tree_seek(&c->items, rank, &at);
		collection_remove(&memory.table, &rules, c, &at);
	}
	ck_assert_uint_gt(c->items.root->level, 0);
	struct collection *again = insert_singly((struct span){blob, hash_to_listpack(c, blob)});
	ck_assert(again != NULL && have_same_items(again, c));
	collection_destroy(&memory.table, again);
	collection_destroy(&memory.table, c);
}
END_TEST

int
main(void)
{
	return RUN_CASES("hash_listpack", what_is_taken_is_the_hash_of_single_insertions,
			 a_damaged_listpack_is_not_taken,
			 a_hash_that_has_shrunk_gives_a_listpack_whatever_its_leaves,
			 a_field_is_the_same_as_an_integer_and_as_a_string);
}
