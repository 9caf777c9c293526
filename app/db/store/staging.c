/* app/db/store/staging.c - the index is a hash table with linear probing that is at most 25% full.
 * The sort is a radix sort from the most significant bits in which the keys differ, so hashes need
 * one or two passes. */
#include "app/db/store/staging.h"

#include "app/db/store/collection.h"
#include "proto/base/assert.h"
#include "proto/base/copy.h"
#include "proto/base/sort.h"

#define ROOM_MIN       16u
#define TEXTS_PER_ITEM 32u /* bytes that are reserved at first */
#define FILTER_WORDS   2u  /* for each hash */
#define RADIX_BITS     9u
#define INSERTION_MAX  24u /* so many items are sorted by insertion */

static size_t
items_size(uint32_t room)
{
	return 3 * sizeof(struct staged) * room;
}

bool
staging_reserve(struct staging *s, struct allocator *a, uint32_t count)
{
	uint32_t room = ROOM_MIN;
	if (count <= s->room)
		return true;
	while (room < count)
		room *= 2;
	struct staged *items = a->alloc(a, items_size(room));
	if (items == NULL)
		return false;
	if (s->items != NULL) {
		memcpy(items, s->items, s->count * sizeof(*items));
		a->release(a, s->items, items_size(s->room));
	}
	s->items = items;
	s->room = room;
	s->indexed = 0;
	return true;
}

/* ---- texts ---- */

/* Returns the end of the text, or NULL if there is no memory. */
static inline uint8_t *
write_text(struct allocator *a, uint8_t *at, uint8_t *length, struct span text, bool is_blob)
{
	if (!is_blob) {
		*length = (uint8_t)text.len;
		copy_short(at, text.at, text.len);
		return at + text.len;
	}
	void *blob = blob_create(a, text.len);
	if (blob == NULL)
		return NULL;
	memcpy(((struct blob *)blob)->bytes, text.at, text.len);
	*length = LEAF_BLOB;
	memcpy(at, &blob, sizeof(blob));
	return at + sizeof(blob);
}

bool
staging_texts(struct staging *s, struct allocator *a, const struct item *item, uint32_t *at)
{
	struct buffer *b = &s->texts;
	bool long_name = item->name.len > ITEM_INLINE_MAX,
	     long_value = item->value.len > ITEM_INLINE_MAX;
	size_t size = 2 + (long_name ? sizeof(void *) : item->name.len) +
		      (long_value ? sizeof(void *) : item->value.len);
	if (size > b->size - b->len &&
	    !buffer_reserve(b, a, b->size > 0 ? size : size + (size_t)s->room * TEXTS_PER_ITEM))
		return false;
	uint8_t *lengths = b->at + b->len;
	uint8_t *name_end = write_text(a, lengths + 2, &lengths[0], item->name, long_name);
	if (name_end == NULL)
		return false;
	lengths[1] = 0; /* without memory for the value, staging_clear() still finds the name */
	uint8_t *end = write_text(a, name_end, &lengths[1], item->value, long_value);
	s->has_blobs |= long_name || long_value;
	*at = (uint32_t)b->len;
	b->len = (size_t)((end != NULL ? end : name_end) - b->at);
	return end != NULL;
}

/* The texts also have the values that were replaced. */
static void
release_blobs(const struct staging *s, struct allocator *a)
{
	const uint8_t *at = s->texts.at, *end = at + s->texts.len;
	while (at < end) {
		const uint8_t *lengths = at;
		at += 2;
		for (unsigned i = 0; i < 2; i++) {
			struct span text;
			struct blob *blob;
			at = staging_text(at, lengths[i], &text, &blob);
			if (blob != NULL)
				blob_release(a, blob);
		}
	}
}

void
staging_clear(struct staging *s, struct allocator *a)
{
	if (s->has_blobs)
		release_blobs(s, a);
	s->has_blobs = false;
	s->count = s->indexed = 0;
	s->texts.len = 0;
}

void
staging_free(struct staging *s, struct allocator *a)
{
	staging_clear(s, a);
	if (s->items != NULL)
		a->release(a, s->items, items_size(s->room));
	buffer_free(&s->texts, a);
	*s = (struct staging){0};
}

/* ---- finding ---- */

/* A used place of the index holds an item's number plus 1. The hash's lowest bits choose the place,
 * since the members of a large set arrive in the order of the highest. */
struct staged *
staging_find(struct staging *s, uint32_t hash, struct span name)
{
	if (s->count == 0)
		return NULL;
	uint32_t *index = (uint32_t *)(s->items + s->room), mask = 4 * s->room - 1, i;
	if (s->indexed == 0)
		memset(index, 0, (mask + (size_t)1) * sizeof(*index));
	while (s->indexed < s->count) {
		for (i = s->items[s->indexed].hash & mask; index[i] != 0;)
			i = (i + 1) & mask;
		index[i] = ++s->indexed;
	}
	for (i = hash & mask; index[i] != 0; i = (i + 1) & mask) {
		struct staged *other = &s->items[index[i] - 1];
		if (other->hash == hash && span_equal(staging_item(s, other).name, name))
			return other;
	}
	return NULL;
}

/* A filter of bits shows that most hashes are new. Only the others are searched for. */
bool
hashes_differ(const uint32_t *hashes, uint32_t count)
{
	uint64_t filter[FILTER_WORDS * SMALL_MAX];
	uint32_t words = FILTER_WORDS;
	ASSERT(count <= SMALL_MAX);
	while (words < FILTER_WORDS * count)
		words *= 2;
	memset(filter, 0, words * sizeof(*filter));
	for (uint32_t i = 0; i < count; i++) {
		uint64_t *word = &filter[hashes[i] / 64 & (words - 1)];
		uint64_t bit = UINT64_C(1) << hashes[i] % 64;
		for (uint32_t k = 0; (*word & bit) != 0 && k < i; k++)
			if (hashes[k] == hashes[i])
				return false;
		*word |= bit;
	}
	return true;
}

/* ---- sorting ---- */

static int
compare_names(const void *x, const void *y, const void *s)
{
	return name_compare(staging_item(s, x).name, staging_item(s, y).name);
}

static inline bool
is_before(const struct staging *s, const struct staged *x, const struct staged *y)
{
	return x->key != y->key ? x->key < y->key : compare_names(x, y, s) < 0;
}

static void
sort_by_insertion(const struct staging *s, struct staged *items, uint32_t count)
{
	for (uint32_t i = 1; i < count; i++) {
		struct staged next = items[i];
		uint32_t k = i;
		for (; k > 0 && is_before(s, &next, &items[k - 1]); k--)
			items[k] = items[k - 1];
		items[k] = next;
	}
}

static unsigned
bits_of(uint64_t number) /* which is not 0 */
{
	return 64u - (unsigned)__builtin_clzll(number);
}

/* Each level of the recursion takes at least 5 bits of the keys. */
static void
sort_range(const struct staging *s, struct staged *items, uint32_t count)
{
	struct staged *scratch = s->items + s->room;
	uint32_t ends[1u << RADIX_BITS];
	uint64_t least = UINT64_MAX, most = 0;
	for (uint32_t i = 0; i < count; i++) {
		least = items[i].key < least ? items[i].key : least;
		most = items[i].key > most ? items[i].key : most;
	}
	memcpy(scratch, items, count * sizeof(*items));
	if (least == most) {
		sort(scratch, count, sizeof(*items), compare_names, s);
		memcpy(items, scratch, count * sizeof(*items));
		return;
	}
	unsigned bits = bits_of(count) < RADIX_BITS ? bits_of(count) : RADIX_BITS;
	unsigned shift = bits_of(most - least) > bits ? bits_of(most - least) - bits : 0;
	uint32_t buckets = (uint32_t)((most - least) >> shift) + 1;
	memset(ends, 0, buckets * sizeof(*ends));
	for (uint32_t i = 0; i < count; i++)
		ends[(scratch[i].key - least) >> shift]++;
	for (uint32_t k = 0, begin = 0; k < buckets; k++) {
		uint32_t size = ends[k];
		ends[k] = begin;
		begin += size;
	}
	for (uint32_t i = 0; i < count; i++)
		items[ends[(scratch[i].key - least) >> shift]++] = scratch[i];
	for (uint32_t k = 0, begin = 0; k < buckets; begin = ends[k++])
		if (ends[k] - begin > INSERTION_MAX)
			sort_range(s, items + begin, ends[k] - begin);
}

/* Returns whether the items are in order, or in the reverse order. */
static bool
is_run(const struct staging *s, bool ascends)
{
	for (uint32_t i = 1; i < s->count; i++)
		if (is_before(s, &s->items[i - 1], &s->items[i]) != ascends)
			return false;
	return true;
}

void
staging_sort(struct staging *s)
{
	if (is_run(s, true))
		return;
	if (is_run(s, false)) {
		for (uint32_t i = 0, k = s->count - 1; i < k; i++, k--) {
			struct staged first = s->items[i];
			s->items[i] = s->items[k];
			s->items[k] = first;
		}
		return;
	}
	if (s->count > INSERTION_MAX)
		sort_range(s, s->items, s->count);
	sort_by_insertion(s, s->items, s->count); /* no item has far to move */
}
