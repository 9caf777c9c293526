/* app/db/store/leaf.c - places grow from the front and texts from the back, like a slotted page of
 * a database. An item is found by binary search if there are keys, else by its index. Rejected:
 * lengths between the texts, as in Redis's listpack, where every step of a search has to wait for
 * the one before. */
#include "app/db/store/leaf.h"

#include <string.h>

#include "app/db/store/key_search.h"
#include "app/db/store/order.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"
#include "proto/base/prefetch.h"

#define BLOB_PREFETCH_MAX 512u /* bytes; the hardware prefetches the rest of a longer one */
#define INLINE_COMPARED   16u  /* bytes of two names; most differ within them */

static_assert(ITEM_INLINE_MAX < LEAF_NUMBER, "a length is one byte");
static_assert(sizeof(struct tree_node) + 2 * (size_t)(2 + 1 + 2 + ITEM_LONG_MAX) <= LEAF_WIDE_MAX,
	      "any two items must fit in a wide leaf");
static_assert(sizeof(struct tree_node) +
			      LEAF_ITEMS_MIN * (size_t)(8 + 2 + 2 * (1 + ITEM_INLINE_MAX)) <=
		      LEAF_MAX,
	      "any LEAF_ITEMS_MIN items must fit in a leaf");
static_assert(sizeof(struct tree_node) + LEAF_ITEMS_MIN * (size_t)(8 + 1 + ITEM_INLINE_MAX) <=
		      LEAF_MAX / 2,
	      "and in one of a sorted set");

int
name_compare(struct span a, struct span b)
{
	size_t len = a.len < b.len ? a.len : b.len;
	uint64_t x = 0, y = 0;
	if (len >= sizeof(x)) { /* the last word may overlap the one before */
		for (size_t i = 0; x == y && i < len && i < INLINE_COMPARED; i += sizeof(x)) {
			size_t at = i + sizeof(x) < len ? i : len - sizeof(x);
			x = load_be64(a.at + at);
			y = load_be64(b.at + at);
		}
	} else if (len >= sizeof(uint32_t)) {
		size_t last = len - sizeof(uint32_t);
		x = (uint64_t)load_be32(a.at) << 32 | load_be32(a.at + last);
		y = (uint64_t)load_be32(b.at) << 32 | load_be32(b.at + last);
	} else {
		for (size_t i = 0; i < len; i++) {
			x = x << 8 | a.at[i];
			y = y << 8 | b.at[i];
		}
	}
	if (x != y)
		return x < y ? -1 : 1;
	int order = len > INLINE_COMPARED ? memcmp(a.at, b.at, len) : 0;
	if (order != 0)
		return order;
	return (a.len > b.len) - (a.len < b.len);
}

/* ---- sizes ---- */

static_assert(LEAF_BLOB % 8 + 1 == sizeof(struct blob *) && LEAF_NUMBER % 8 == 0);
#define SIZE_OF(n)  ((n) <= ITEM_INLINE_MAX ? (n) : (n) % 8 + 1)
#define SIZES_4(n)  SIZE_OF(n), SIZE_OF((n) + 1), SIZE_OF((n) + 2), SIZE_OF((n) + 3)
#define SIZES_16(n) SIZES_4(n), SIZES_4((n) + 4), SIZES_4((n) + 8), SIZES_4((n) + 12)
#define SIZES_64(n) SIZES_16(n), SIZES_16((n) + 16), SIZES_16((n) + 32), SIZES_16((n) + 48)
const uint8_t leaf_text_sizes[] = {SIZES_64(0u), SIZES_64(64u), SIZES_64(128u), SIZES_64(192u)};

/* A text as a leaf stores it. */
struct stored {
	uint8_t length; /* the byte in its place */
	size_t size;    /* among the texts */
	uint64_t word;  /* a number, or the address of a blob */
};

static inline struct stored
stored_as(struct shape shape, struct span text, const struct blob *blob)
{
	int64_t number;
	if (blob != NULL)
		return (struct stored){LEAF_BLOB, sizeof(blob), (uintptr_t)blob};
	if (text.len > ITEM_INLINE_MAX)
		return (struct stored){LEAF_LONG, sizeof(uint16_t) + text.len, 0};
	if (!text_may_be_number(text) || !shape_is_compact(shape) ||
	    !number_parse(text.at, text.len, &number))
		return (struct stored){(uint8_t)text.len, text.len, 0};
	unsigned size = 8 - (unsigned)__builtin_clrsbll(number) / 8;
	return (struct stored){(uint8_t)(LEAF_NUMBER - 1 + size), size, (uint64_t)number};
}

struct stored_item {
	struct stored name, value;
};

static ALWAYS_INLINE struct stored_item
stored_item_as(struct shape shape, const struct item *item)
{
	struct stored_item s = {0};
	if (shape.key_form == KEY_NUMBER)
		return s;
	s.name = stored_as(shape, item->name, item->name_blob);
	if (shape.has_value)
		s.value = stored_as(shape, item->value, item->value_blob);
	return s;
}

static inline bool
is_number(uint8_t length)
{
	return length >= LEAF_NUMBER && length < LEAF_LONG;
}

size_t
leaf_item_size(struct shape shape, const struct item *item)
{
	struct stored_item s = stored_item_as(shape, item);
	return leaf_place_size(shape) + s.name.size + s.value.size;
}

size_t
leaf_packed_size(const struct tree_node *leaf)
{
	return sizeof(*leaf) + (size_t)leaf->count * leaf->place_size + leaf->live;
}

size_t
leaf_packed_size_as(const struct tree_node *leaf, struct shape shape)
{
	return sizeof(*leaf) + leaf->count * leaf_place_size(shape) + leaf->live;
}

struct shape
leaf_least_shape(const struct tree_node *leaf)
{
	if (leaf_max(leaf->shape) != LEAF_WIDE_MAX)
		return leaf->shape;
	for (unsigned i = 0; i < leaf->count; i++)
		if (*leaf_lengths_at(leaf, i) == LEAF_LONG)
			return leaf->shape;
	return leaf_packed_size_as(leaf, (struct shape){0}) <= LEAF_MAX ? (struct shape){0}
									: leaf->shape;
}

struct tree_node *
leaf_create(struct allocator *a, struct shape shape, size_t size)
{
	size_t real = a->usable(a, size);
	if (real > leaf_max(shape))
		real = leaf_max(shape);
	void *at = a->alloc(a, real);
	return at != NULL ? leaf_init(at, shape, real) : NULL;
}

/* ---- places ---- */

static uint8_t *
place_at(const struct tree_node *leaf, unsigned index)
{
	return (uint8_t *)(uintptr_t)leaf->bytes + (size_t)index * leaf->place_size;
}

/* Writes the lowest bytes of the key, or of the integer that it was made from. */
static inline void
key_write(uint8_t *place, struct shape shape, uint64_t key)
{
	uint8_t bytes[sizeof(key)];
	if (shape.key_form == KEY_NUMBER)
		key = (uint64_t)key_number(key);
	else if (shape.key_form == KEY_SCORE)
		key = (uint64_t)(int64_t)key_score(key);
	store_le64(bytes, key);
	/* A copy of a constant size needs no call. */
	if (shape.key_size == sizeof(uint32_t))
		memcpy(place, bytes, sizeof(uint32_t));
	else if (shape.key_size == sizeof(uint64_t))
		memcpy(place, bytes, sizeof(uint64_t));
	else if (shape.key_size == sizeof(uint16_t))
		memcpy(place, bytes, sizeof(uint16_t));
	else if (shape.key_size > 0)
		memcpy(place, bytes, shape.key_size);
}

/* Reads eight bytes that end with the key; the header guarantees that there are so many. Bytes
 * before the key are shifted out. */
static inline uint64_t
key_read(const uint8_t *place, struct shape shape)
{
	if (shape.key_size == 0)
		return 0;
	unsigned others = 64u - 8u * shape.key_size;
	uint64_t word = load_le64(place + shape.key_size - sizeof(word));
	if (shape.key_form == KEY_PLAIN)
		return word >> others;
	int64_t number = (int64_t)word >> others;
	return shape.key_form == KEY_NUMBER ? number_key(number) : score_key((double)number);
}

uint64_t
leaf_key(const struct tree_node *leaf, unsigned index)
{
	return key_read(place_at(leaf, index), leaf->shape);
}

/* Adds up text lengths, eight at a time, with one sum for even places and one for odd ones. Unless
 * they are coded, there must be no blobs or numbers. The total is less than LEAF_MAX. */
static ALWAYS_INLINE size_t
lengths_sum(const uint8_t *at, size_t count, bool coded)
{
	const uint64_t even = UINT64_C(0x00ff00ff00ff00ff), one_each = UINT64_C(0x0001000100010001);
	uint64_t sums = 0;
	size_t size = 0;
	for (; count >= sizeof(sums); count -= sizeof(sums), at += sizeof(sums)) {
		uint64_t word = load_le64(at);
		if (coded) { /* leaf_text_size() of each byte: a code has its upper four bits set */
			uint64_t codes = word & word >> 1;
			codes = (codes & codes >> 2) >> 4 & UINT64_C(0x0101010101010101);
			word = (word & ~(codes * 0xf8)) + codes;
		}
		sums += (word & even) + (word >> 8 & even);
	}
	while (count-- > 0)
		size += coded ? leaf_text_size(at[count]) : at[count];
	return size + (sums * one_each >> 48);
}

size_t
leaf_texts_size(const struct tree_node *leaf, unsigned from, unsigned to)
{
	const unsigned lengths = leaf_lengths(leaf->shape);
	const uint8_t *at = leaf_lengths_at(leaf, from);
	size_t size = 0;
	if (leaf_max(leaf->shape) == LEAF_WIDE_MAX) {
		for (; from < to; from++)
			size += leaf_own_size(leaf, from);
		return size;
	}
	const bool coded = leaf->had_blobs || leaf->had_numbers;
	if (lengths == leaf->place_size)
		return coded ? lengths_sum(at, (size_t)(to - from) * lengths, true)
			     : lengths_sum(at, (size_t)(to - from) * lengths, false);
	if (lengths == 1 && !coded) {
		for (; from < to; from++, at += leaf->place_size)
			size += *at;
		return size;
	}
	if (lengths == 2 && !coded) {
		for (; from < to; from++, at += leaf->place_size)
			size += (size_t)at[0] + at[1];
		return size;
	}
	for (; from < to; from++, at += leaf->place_size)
		size += leaf_lengths_size(leaf->shape, at);
	return size;
}

/* Adds up lengths from the nearer end. */
size_t
leaf_skip(const struct tree_node *leaf, unsigned index)
{
	if (index == 0 || leaf->shape.scattered || leaf->live == 0)
		return 0;
	if (index == leaf->count)
		return leaf->live;
	if (index <= leaf->count / 2u)
		return leaf_texts_size(leaf, 0, index);
	return leaf->live - leaf_texts_size(leaf, index, leaf->count);
}

/* ---- texts ---- */

/* Returns where the item's texts begin. lengths: those of the item. */
static inline uint8_t *
texts_at(const struct tree_node *leaf, const uint8_t *lengths, size_t skip)
{
	uint8_t *begin = (uint8_t *)(uintptr_t)leaf;
	uint16_t offset;
	if (!leaf->shape.scattered)
		return begin + leaf->size - skip - leaf_lengths_size(leaf->shape, lengths);
	memcpy(&offset, lengths - sizeof(offset), sizeof(offset));
	return begin + offset;
}

/* Reads eight bytes that end with the number, as key_read() does. */
static struct span
number_read(const uint8_t *at, uint8_t length, char digits[NUMBER_SIZE_MAX])
{
	size_t size = leaf_text_size(length);
	int64_t number = (int64_t)load_le64(at + size - sizeof(number)) >> (64 - 8 * size);
	return (struct span){(const uint8_t *)digits, number_format(number, digits)};
}

static inline const uint8_t *
text_read(const uint8_t *at, uint8_t length, struct span *text, struct blob **blob,
	  char digits[NUMBER_SIZE_MAX])
{
	*blob = NULL;
	if (length <= ITEM_INLINE_MAX) {
		*text = (struct span){at, length};
		return at + length;
	}
	if (length < LEAF_LONG) {
		*text = number_read(at, length, digits);
		return at + leaf_text_size(length);
	}
	if (length == LEAF_LONG) {
		*text = (struct span){at + sizeof(uint16_t), load_le16(at)};
		return text->at + text->len;
	}
	memcpy(blob, at, sizeof(*blob));
	*text = (struct span){blob_bytes(*blob), (*blob)->len};
	return at + sizeof(*blob);
}

static inline void
text_write(struct tree_node *leaf, uint8_t *at, uint8_t *length, struct span text,
	   struct stored stored)
{
	uint8_t number[sizeof(stored.word)];
	*length = stored.length;
	if (stored.length <= ITEM_INLINE_MAX) {
		copy_short(at, text.at, text.len);
	} else if (stored.length == LEAF_BLOB) {
		leaf->had_blobs = true;
		memcpy(at, &stored.word, sizeof(stored.word));
	} else if (stored.length == LEAF_LONG) {
		store_le16(at, (uint16_t)text.len);
		memcpy(at + sizeof(uint16_t), text.at, text.len);
	} else {
		leaf->had_numbers = true;
		store_le64(number, stored.word);
		copy_short(at, number, stored.size < sizeof(number) ? stored.size : sizeof(number));
	}
}

void
leaf_prefetch_texts(const struct tree_node *leaf, unsigned index, size_t skip)
{
	if (leaf->shape.key_form != KEY_NUMBER)
		__builtin_prefetch(texts_at(leaf, leaf_lengths_at(leaf, index), skip));
}

static ALWAYS_INLINE struct item
item_at(const struct tree_node *leaf, unsigned index, size_t skip, struct digits *digits)
{
	struct item item = {.key = key_read(place_at(leaf, index), leaf->shape)};
	if (leaf->shape.key_form == KEY_NUMBER)
		return item;
	const uint8_t *lengths = leaf_lengths_at(leaf, index);
	const uint8_t *at = texts_at(leaf, lengths, skip);
	at = text_read(at, lengths[0], &item.name, &item.name_blob, digits->name);
	if (leaf->shape.has_value)
		text_read(at, lengths[1], &item.value, &item.value_blob, digits->value);
	return item;
}

struct item
leaf_item(const struct tree_node *leaf, unsigned index, size_t skip, struct digits *digits)
{
	return item_at(leaf, index, skip, digits);
}

static inline void
prefetch_blob(const struct blob *blob, struct span text)
{
	if (blob != NULL)
		prefetch_to_read(
			text.at,
			text.at + (text.len < BLOB_PREFETCH_MAX ? text.len : BLOB_PREFETCH_MAX));
}

/* Prefetches the texts between those of two items, which are mostly those of the items between. */
static void
prefetch_wide(const struct tree_node *leaf, unsigned one, unsigned other)
{
	const uint8_t *a = texts_at(leaf, leaf_lengths_at(leaf, one), 0);
	const uint8_t *b = texts_at(leaf, leaf_lengths_at(leaf, other), 0);
	prefetch_to_read(a < b ? a : b, (a < b ? b : a) + 1);
}

void
leaf_items(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count, bool backwards,
	   struct item_run *run)
{
	struct item *out = run->items;
	if (leaf_max(leaf->shape) == LEAF_WIDE_MAX)
		prefetch_wide(leaf, from, backwards ? from + 1 - count : from + count - 1);
	for (unsigned i = 0;;) {
		out[i] = item_at(leaf, from, skip, &run->digits[i]);
		if (++i == count)
			break;
		if (!leaf->shape.scattered)
			skip += backwards ? -leaf_own_size(leaf, from - 1)
					  : leaf_own_size(leaf, from);
		from = backwards ? from - 1 : from + 1;
	}
	for (unsigned i = 1; leaf->had_blobs && i < count; i++) {
		prefetch_blob(out[i].name_blob, out[i].name);
		prefetch_blob(out[i].value_blob, out[i].value);
	}
}

void
leaf_keys(const struct tree_node *leaf, unsigned from, unsigned count, uint64_t *out)
{
	const struct shape shape = leaf->shape;
	const size_t size = leaf->place_size;
	const uint8_t *place = place_at(leaf, from);
	for (unsigned i = 0; i < count; i++, place += size)
		out[i] = key_read(place, shape);
}

/* Returns the first index from which on the hashes are at least key, by a walk from index. */
static inline unsigned
walk_to_hash(const struct tree_node *leaf, unsigned index, uint64_t key)
{
	const size_t size = leaf->place_size;
	const uint8_t *place = place_at(leaf, index);
	for (; index > 0 && load_le32(place - size) >= key; index--)
		place -= size;
	for (; index < leaf->count && load_le32(place) < key; index++)
		place += size;
	return index;
}

unsigned
leaf_prefetch_near(const struct tree_node *leaf, unsigned index, uint32_t key, bool writes)
{
	index = walk_to_hash(leaf, index, key);
	if (index < leaf->count && load_le32(place_at(leaf, index)) == key) {
		const uint8_t *at = texts_at(leaf, leaf_lengths_at(leaf, index), 0);
		prefetch_to_read(at, at + leaf_own_size(leaf, index));
	} else if (writes) {
		const uint8_t *low = (const uint8_t *)leaf + leaf->low;
		prefetch_to_read(low - CACHE_LINE, low);
	}
	if (writes)
		prefetch_to_read(place_at(leaf, index), place_at(leaf, leaf->count + 1u));
	return index;
}

static inline struct span
short_text(const uint8_t *at, uint8_t length, bool coded, char digits[NUMBER_SIZE_MAX])
{
	return coded && is_number(length) ? number_read(at, length, digits)
					  : (struct span){at, length};
}

unsigned
leaf_texts(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count,
	   unsigned wanted, struct item_texts *texts)
{
	const struct shape shape = leaf->shape;
	const uint8_t *lengths = leaf_lengths_at(leaf, from);
	const uint8_t *at = (const uint8_t *)leaf + leaf->size - skip;
	struct span *out = texts->at;
	DASSERT(count <= LEAF_TEXTS_MAX);
	if (shape.key_form == KEY_NUMBER)
		return 0;
	for (unsigned i = 0; i < count; i++, lengths += leaf->place_size) {
		uint8_t name = lengths[0], value = shape.has_value ? lengths[1] : 0;
		bool coded =
			__builtin_expect(name > ITEM_INLINE_MAX || value > ITEM_INLINE_MAX, false);
		if (coded && (name >= LEAF_LONG || value >= LEAF_LONG))
			return i;
		size_t own = coded ? leaf_text_size(name) : name;
		at = shape.scattered ? texts_at(leaf, lengths, 0)
				     : at - own - (coded ? leaf_text_size(value) : value);
		if (wanted & LEAF_NAMES)
			*out++ = short_text(at, name, coded, texts->digits[i].name);
		if (wanted & LEAF_VALUES)
			*out++ = short_text(at + own, value, coded, texts->digits[i].value);
	}
	return count;
}

/* ---- searching ---- */

struct known_skip { /* leaf_skip() of some index, from which that of a near one follows quickly */
	unsigned index;
	size_t skip;
};

static inline size_t
skip_from(const struct tree_node *leaf, struct known_skip *known, unsigned index)
{
	known->skip += index >= known->index ? leaf_texts_size(leaf, known->index, index)
					     : -leaf_texts_size(leaf, index, known->index);
	known->index = index;
	return known->skip;
}

/* Compares an item with a key and a name. shape is the leaf's. */
static ALWAYS_INLINE int
compare_at(const struct tree_node *leaf, struct shape shape, unsigned index, uint64_t key,
	   struct span name, struct known_skip *known)
{
	uint64_t here = key_read(place_at(leaf, index), shape);
	struct span text;
	struct blob *blob;
	char digits[NUMBER_SIZE_MAX];
	if (here != key || shape.key_form == KEY_NUMBER)
		return (here > key) - (here < key);
	const uint8_t *lengths = leaf_lengths_at(leaf, index);
	if (name.len == 0 && *lengths != LEAF_BLOB)
		return *lengths > 0;
	text_read(texts_at(leaf, lengths, shape.scattered ? 0 : skip_from(leaf, known, index)),
		  *lengths, &text, &blob, digits);
	return name_compare(text, name);
}

struct search_range {
	unsigned from, to, guess;
};

/* Searches the items [from, to). It begins with the one at guess and its neighbour, if that is
 * among them. */
static ALWAYS_INLINE unsigned
search_as(const struct tree_node *leaf, struct shape shape, struct search_range range, uint64_t key,
	  struct span name, bool *found)
{
	struct known_skip known = {};
	unsigned from = range.from, to = range.to, guess = range.guess;
	unsigned guesses = guess - from < to - from ? 2 : 0;
	*found = false;
	while (from < to) {
		unsigned middle = guesses > 0 ? guess : (from + to) / 2;
		int order = compare_at(leaf, shape, middle, key, name, &known);
		if (order == 0) {
			*found = true;
			return middle;
		}
		from = order < 0 ? middle + 1 : from;
		to = order < 0 ? to : middle;
		guesses -= guesses > 0;
		guess = order < 0 ? from : to - 1;
	}
	return from;
}

unsigned
leaf_search(const struct tree_node *leaf, unsigned guess, uint64_t key, struct span name,
	    bool *found)
{
	const struct shape shape = leaf->shape;
	const struct shape plain = {.key_size = sizeof(key), .scattered = shape.scattered};
	unsigned from = 0, to = leaf->count;
	if (shape.key_size != sizeof(key) || shape.key_form != KEY_PLAIN || to == 0)
		return search_as(leaf, shape, (struct search_range){from, to, LEAF_NO_GUESS}, key,
				 name, found);
	if (guess == LEAF_NO_GUESS) { /* mostly, at most one item has this key */
		from = keys_below(leaf->bytes, leaf->place_size, to, key);
		if (from + 1 < to && load_le64(place_at(leaf, from + 1)) != key)
			to = from + 1;
	}
	return search_as(leaf, plain, (struct search_range){from, to, guess}, key, name, found);
}

unsigned
leaf_search_near(const struct tree_node *leaf, unsigned index, uint64_t key, struct span name,
		 bool *found)
{
	static const struct shape by_hash = {.key_size = sizeof(uint32_t), .scattered = 1};
	const struct shape shape = leaf->shape;
	struct known_skip known = {};
	int order = -1;
	if (shape_is_by_hash(shape)) {
		index = walk_to_hash(leaf, index, key);
		while (index < leaf->count &&
		       (order = compare_at(leaf, by_hash, index, key, name, &known)) < 0)
			index++;
	} else {
		while (index > 0 && key_read(place_at(leaf, index - 1), shape) >= key)
			index--;
		while (index < leaf->count &&
		       (order = compare_at(leaf, shape, index, key, name, &known)) < 0)
			index++;
	}
	*found = order == 0;
	return index;
}

/* The constants of one copy of pass_inline(). */
enum pass_form { PASS_NAMES = 0, PASS_BACK = 1, PASS_PAIRS = 2, PASS_NUMBERS = 4 };

/* Searches texts that are in order and not blobs. Names often begin alike, so their last eight
 * bytes are compared first. The header guarantees that so many can be read. */
static ALWAYS_INLINE unsigned
pass_inline(const struct tree_node *leaf, unsigned from, size_t *skip, unsigned count,
	    struct span name, unsigned form)
{
	const bool has_value = form & PASS_PAIRS, backwards = form & PASS_BACK;
	const bool coded = form & PASS_NUMBERS;
	uint8_t number[sizeof(uint64_t)];
	size_t length = name.len;
	if (coded) {
		struct stored stored = stored_as(leaf->shape, name, NULL);
		length = stored.length;
		store_le64(number, stored.word);
		if (is_number(stored.length))
			name = (struct span){number, stored.size};
	}
	const uint8_t *lengths = leaf_lengths_at(leaf, from);
	const uint8_t *end = (const uint8_t *)leaf + leaf->size, *at = end - *skip;
	const ptrdiff_t step = backwards ? -leaf->place_size : leaf->place_size;
	uint64_t tail = 0, mask = 0;
	if (name.len >= sizeof(tail)) {
		tail = load_le64(name.at + name.len - sizeof(tail));
		mask = UINT64_MAX;
	}
	for (size_t i = 0; name.len < sizeof(tail) && i < name.len; i++) {
		tail = tail >> 8 | (uint64_t)name.at[i] << 56;
		mask = mask >> 8 | (uint64_t)UINT8_MAX << 56;
	}
	if (backwards)
		at -= leaf_own_size(leaf, from);
	for (unsigned i = 0; i < count; i++, lengths += step) {
		size_t own = coded ? leaf_text_size(lengths[0]) : lengths[0];
		size_t size = own + (!has_value ? 0u
				     : coded    ? leaf_text_size(lengths[1])
						: lengths[1]);
		at -= backwards ? 0 : size;
		uint64_t last = load_le64(at + own - sizeof(tail)) & mask;
		/* One branch for both: with a profile, gcc leaves a second one inside the loop. */
		uint64_t differences = (last ^ tail) | (lengths[0] ^ length);
		if (__builtin_expect(differences == 0, false) &&
		    bytes_equal(at, name.at, name.len)) {
			*skip = (size_t)(end - at) - size;
			return i;
		}
		at += backwards ? size : 0;
	}
	return count;
}

static unsigned
pass_any(const struct tree_node *leaf, unsigned from, size_t *skip, unsigned count,
	 struct span name, bool backwards)
{
	struct digits digits;
	const uint8_t length = stored_as(leaf->shape, name, NULL).length;
	for (unsigned i = 0; i < count; i++) {
		unsigned index = backwards ? from - i : from + i;
		const uint8_t *lengths = leaf_lengths_at(leaf, index);
		size_t size = leaf_lengths_size(leaf->shape, lengths);
		*skip -= backwards && i > 0 ? size : 0;
		if ((*lengths == length || *lengths == LEAF_BLOB) &&
		    span_equal(leaf_item(leaf, index, *skip, &digits).name, name))
			return i;
		*skip += backwards ? 0 : size;
	}
	return count;
}

static NOINLINE unsigned
pass_numbers(const struct tree_node *leaf, unsigned from, size_t *skip, unsigned count,
	     struct span name, bool backwards)
{
	if (leaf->shape.has_value)
		return pass_inline(leaf, from, skip, count, name, PASS_NUMBERS | PASS_PAIRS);
	return backwards ? pass_inline(leaf, from, skip, count, name, PASS_NUMBERS | PASS_BACK)
			 : pass_inline(leaf, from, skip, count, name, PASS_NUMBERS);
}

bool
leaf_find_linear(const struct tree_node *leaf, struct span name, unsigned *index, size_t *skip)
{
	*skip = 0;
	if (leaf->had_blobs || leaf->shape.scattered)
		*index = pass_any(leaf, 0, skip, leaf->count, name, false);
	else if (leaf->had_numbers)
		*index = pass_numbers(leaf, 0, skip, leaf->count, name, false);
	else if (leaf->shape.has_value)
		*index = pass_inline(leaf, 0, skip, leaf->count, name, PASS_PAIRS);
	else
		*index = pass_inline(leaf, 0, skip, leaf->count, name, PASS_NAMES);
	return *index < leaf->count;
}

unsigned
leaf_pass_others(const struct tree_node *leaf, unsigned from, size_t *skip, unsigned count,
		 struct span name, bool backwards)
{
	if (leaf->had_blobs || leaf->shape.scattered || leaf->shape.has_value)
		return pass_any(leaf, from, skip, count, name, backwards);
	if (leaf->had_numbers)
		return pass_numbers(leaf, from, skip, count, name, backwards);
	return backwards ? pass_inline(leaf, from, skip, count, name, PASS_BACK)
			 : pass_inline(leaf, from, skip, count, name, PASS_NAMES);
}

/* ---- editing ---- */

/* Writes an item into the gaps that were made for its place, and for its texts. */
static ALWAYS_INLINE void
write_item(struct tree_node *leaf, unsigned index, uint8_t *at, const struct stored_item *s,
	   const struct item *item)
{
	const size_t texts = s->name.size + s->value.size;
	const struct shape shape = leaf->shape;
	const uint16_t low = (uint16_t)(leaf->low - texts);
	uint8_t *place = place_at(leaf, index);
	uint8_t *lengths = place + leaf->place_size - leaf_lengths(shape);
	DASSERT(!item_is_long(item) || leaf_max(shape) == LEAF_WIDE_MAX);
	leaf->low = low;
	leaf->live = (uint16_t)(leaf->live + texts);
	leaf->count++;
	key_write(place, shape, item->key);
	if (shape.key_form == KEY_NUMBER)
		return;
	if (shape.scattered)
		memcpy(lengths - sizeof(low), &low, sizeof(low));
	text_write(leaf, at, &lengths[0], item->name, s->name);
	if (shape.has_value)
		text_write(leaf, at + s->name.size, &lengths[1], item->value, s->value);
}

void
leaf_insert(struct tree_node *leaf, unsigned index, size_t skip, const struct item *item)
{
	const struct shape shape = leaf->shape;
	const struct stored_item s = stored_item_as(shape, item);
	size_t place = leaf->place_size, texts = s.name.size + s.value.size;
	DASSERT(index <= leaf->count && leaf->level == 0);
	DASSERT(shape.scattered || skip == leaf_skip(leaf, index));
	ASSERT(leaf_free(leaf) >= place + texts);
	memmove(place_at(leaf, index + 1), place_at(leaf, index), (leaf->count - index) * place);
	uint8_t *at = (uint8_t *)leaf + leaf->low - texts;
	if (!shape.scattered) {
		size_t behind = leaf->live - skip;
		memmove(at, at + texts, behind);
		at += behind;
	}
	write_item(leaf, index, at, &s, item);
}

bool
leaf_push(struct tree_node *leaf, const struct item *item)
{
	const struct stored_item s = stored_item_as(leaf->shape, item);
	size_t texts = s.name.size + s.value.size;
	if (leaf_free(leaf) < leaf->place_size + texts)
		return false;
	write_item(leaf, leaf->count, (uint8_t *)leaf + leaf->low - texts, &s, item);
	return true;
}

void
leaf_remove(struct tree_node *leaf, unsigned index, size_t skip, unsigned count)
{
	uint8_t *low = (uint8_t *)leaf + leaf->low;
	size_t texts = 0, freed = 0;
	for (unsigned i = index + count; i-- > index;) {
		size_t size = leaf_own_size(leaf, i);
		if (!leaf->shape.scattered ||
		    texts_at(leaf, leaf_lengths_at(leaf, i), 0) == low + freed)
			freed += size;
		texts += size;
	}
	if (!leaf->shape.scattered)
		memmove(low + texts, low, leaf->live - skip - texts);
	leaf->low = (uint16_t)(leaf->low + freed);
	leaf->live = (uint16_t)(leaf->live - texts);
	leaf->count = (uint16_t)(leaf->count - count);
	leaf->is_incompressible = false;
	memmove(place_at(leaf, index), place_at(leaf, index + count),
		(leaf->count - index) * (size_t)leaf->place_size);
	if (leaf->count == 0)
		leaf->low = leaf->size;
}

/* Copies the texts of places that have just been appended to a leaf with scattered texts. Those of
 * a whole leaf without holes are copied together. */
static void
append_scattered(struct tree_node *to, const struct tree_node *from, unsigned first, unsigned count)
{
	const struct shape shape = to->shape;
	const size_t place = to->place_size;
	const bool whole = count == from->count && from->low + from->live == from->size;
	const size_t places_end = sizeof(*to) + (to->count + count) * place;
	uint8_t *at = place_at(to, to->count) + shape.key_size;
	size_t low = to->low, shift = low - from->size;
	if (whole) {
		ASSERT(low >= places_end + from->live);
		low -= from->live;
		memcpy((uint8_t *)to + low, (const uint8_t *)from + from->low, from->live);
	}
	for (unsigned i = 0; i < count; i++, at += place) {
		uint16_t offset;
		memcpy(&offset, at, sizeof(offset));
		if (!whole) {
			size_t size = leaf_own_size(from, first + i);
			ASSERT(low >= places_end + size);
			low -= size;
			memcpy((uint8_t *)to + low, (const uint8_t *)from + offset, size);
		}
		offset = (uint16_t)(whole ? offset + shift : low);
		memcpy(at, &offset, sizeof(offset));
	}
	to->live = (uint16_t)(to->live + to->low - low);
	to->low = (uint16_t)low;
}

static NOINLINE void
append_singly(struct tree_node *to, const struct tree_node *from, unsigned first, unsigned count)
{
	struct leaf_walk w = {.next = first, .skip = leaf_skip(from, first)};
	while (w.next < first + count && leaf_walk(from, &w)) {
		bool fits = leaf_push(to, &w.item);
		ASSERT(fits);
	}
}

void
leaf_append(struct tree_node *to, const struct tree_node *from, unsigned first, unsigned count)
{
	if (to->shape.scattered != from->shape.scattered) {
		append_singly(to, from, first, count);
		return;
	}
	size_t skip = leaf_skip(from, first), texts = leaf_skip(from, first + count) - skip;
	size_t places = (size_t)count * to->place_size;
	ASSERT(leaf_free(to) >= places + texts);
	memcpy(place_at(to, to->count), place_at(from, first), places);
	if (to->shape.scattered) {
		append_scattered(to, from, first, count);
	} else {
		to->low = (uint16_t)(to->low - texts);
		to->live = (uint16_t)(to->live + texts);
		memcpy((uint8_t *)to + to->low, (const uint8_t *)from + from->size - skip - texts,
		       texts);
	}
	to->count = (uint16_t)(to->count + count);
	to->had_blobs |= from->had_blobs;
	to->had_numbers |= from->had_numbers;
}

bool
leaf_overwrite(struct tree_node *leaf, unsigned index, size_t skip, struct span value)
{
	uint8_t *lengths = (uint8_t *)(uintptr_t)leaf_lengths_at(leaf, index);
	struct stored stored = stored_as(leaf->shape, value, NULL);
	if (stored.length != lengths[1])
		return false;
	uint8_t *at = texts_at(leaf, lengths, skip) + leaf_text_size(lengths[0]);
	if (is_number(stored.length))
		text_write(leaf, at, &lengths[1], value, stored);
	else if (value.len > 0)
		memmove(at, value.at, value.len);
	return true;
}

void
leaf_replace_value_blob(struct tree_node *leaf, unsigned index, size_t skip, struct blob *blob)
{
	const uint8_t *lengths = leaf_lengths_at(leaf, index);
	ASSERT(leaf->shape.has_value && lengths[1] == LEAF_BLOB);
	memcpy(texts_at(leaf, lengths, skip) + leaf_text_size(lengths[0]), &blob, sizeof(blob));
}

/* ---- all items ---- */

bool
leaf_walk(const struct tree_node *leaf, struct leaf_walk *w)
{
	if (w->next == leaf->count)
		return false;
	w->item = leaf_item(leaf, w->next, w->skip, &w->digits);
	w->skip += leaf_own_size(leaf, w->next++);
	return true;
}

bool
leaf_finds_blob(const struct tree_node *leaf)
{
	for (unsigned i = 0; i < leaf->count; i++)
		if (memchr(leaf_lengths_at(leaf, i), LEAF_BLOB, leaf_lengths(leaf->shape)) !=
		    nullptr)
			return true;
	return false;
}

void
leaf_ref_blobs(const struct tree_node *leaf)
{
	struct leaf_walk w = {0};
	while (leaf->had_blobs && leaf_walk(leaf, &w)) {
		if (w.item.name_blob != NULL)
			blob_ref(w.item.name_blob);
		if (w.item.value_blob != NULL)
			blob_ref(w.item.value_blob);
	}
}

unsigned
leaf_visit_blobs(struct allocator *a, const struct tree_node *leaf,
		 void (*visit)(struct allocator *a, struct blob *blob))
{
	unsigned count = 0;
	struct leaf_walk w = {0};
	while (leaf->had_blobs && leaf_walk(leaf, &w)) {
		if (w.item.name_blob != NULL)
			visit(a, w.item.name_blob);
		if (w.item.value_blob != NULL)
			visit(a, w.item.value_blob);
		count += (unsigned)(w.item.name_blob != NULL) + (w.item.value_blob != NULL);
	}
	return count;
}

static void
release_blob(struct allocator *a, struct blob *blob)
{
	blob_release(a, blob);
}

unsigned
leaf_release_blobs(struct allocator *a, const struct tree_node *leaf)
{
	return leaf->had_blobs ? leaf_visit_blobs(a, leaf, release_blob) : 0;
}

/* at is where the leaf has the address of the blob, which may be NULL. */
static bool
move_blob(struct allocator *a, struct blob *blob, uint8_t *at)
{
	if (blob == NULL || references_are_shared(&blob->references))
		return false;
	void *moved = blob_move(a, blob);
	memcpy(at, &moved, sizeof(moved));
	return true;
}

static bool
fails_to_own_blob(struct allocator *a, struct blob *blob, uint8_t *at)
{
	if (blob == NULL || !references_are_shared(&blob->references))
		return false;
	void *copy = blob_copy(a, blob);
	if (copy == NULL)
		return true;
	memcpy(at, &copy, sizeof(copy));
	blob_release(a, blob);
	return false;
}

/* Returns how often replace has returned true. */
static unsigned
replace_blobs(struct allocator *a, struct tree_node *leaf,
	      bool (*replace)(struct allocator *a, struct blob *blob, uint8_t *at))
{
	unsigned count = 0;
	struct leaf_walk w = {0};
	for (size_t skip = 0; leaf->had_blobs && leaf_walk(leaf, &w); skip = w.skip) {
		const uint8_t *lengths = leaf_lengths_at(leaf, w.next - 1);
		uint8_t *at = texts_at(leaf, lengths, skip);
		count += replace(a, w.item.name_blob, at);
		count += replace(a, w.item.value_blob, at + leaf_text_size(lengths[0]));
	}
	return count;
}

unsigned
leaf_move_blobs(struct allocator *a, struct tree_node *leaf)
{
	return replace_blobs(a, leaf, move_blob);
}

bool
leaf_own_blobs(struct allocator *a, struct tree_node *leaf)
{
	return replace_blobs(a, leaf, fails_to_own_blob) == 0;
}

void
leaf_value_blobs(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count,
		 const struct blob **out)
{
	const uint8_t *lengths = leaf_lengths_at(leaf, from);
	for (unsigned i = 0; i < count; i++, lengths += leaf->place_size) {
		size_t size = leaf_lengths_size(leaf->shape, lengths);
		DASSERT(leaf->shape.has_value && lengths[1] == LEAF_BLOB);
		memcpy(&out[i], texts_at(leaf, lengths, skip) + size - sizeof(void *),
		       sizeof(void *));
		__builtin_prefetch(out[i]);
		skip += size;
	}
}
