/* app/db/store/collection_forms.h - the forms in which the items of a collection are stored, for
 * the files that make collections. The top of collection.h lists them. */
#pragma once
#include "app/db/store/collection.h"
#include "app/db/store/name_hash.h"
#include "app/db/store/stream.h"
#include "proto/base/bytes.h"

/* A set of strings is searched linearly within these limits, which are Valkey's defaults. */
#define SMALL_SET_MAX      128u
#define SMALL_SET_NAME_MAX 64u

static const struct shape by_position = {0}, pairs = {.has_value = 1},
			  numbers = {.key_size = 1, .key_form = KEY_NUMBER},
			  by_hash = {.key_size = 4, .scattered = 1},
			  pairs_by_hash = {.key_size = 4, .has_value = 1, .scattered = 1},
			  pairs_by_time = {.key_size = 6, .has_value = 1},
			  integer_scores = {.key_size = 2, .key_form = KEY_SCORE},
			  any_scores = {.key_size = 8},
			  hashes_by_time = {.key_size = 8, .scattered = 1};

/* Returns the size of the collection's own allocation. */
static inline size_t
collection_size(const struct collection *c)
{
	return c->type == VALUE_ZSET     ? sizeof(struct collection)
	       : c->type == VALUE_STREAM ? sizeof(struct stream_value)
	       : collection_has_index(c) ? offsetof(struct collection, times) + sizeof(c->times)
					 : offsetof(struct collection, scores);
}

static inline bool
shape_equal(struct shape a, struct shape b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

/* Stores the same items in another form. Used for small collections only, and for intsets up to the
 * size that their directive allows. Returns false if there is no memory. */
bool collection_copy_as(struct allocator *a, const struct collection_rules *rules, struct tree *t,
			struct shape shape);

/* Does so unless they have that form already. */
static inline bool
collection_reshape(struct allocator *a, const struct collection_rules *rules, struct tree *t,
		   struct shape shape)
{
	return shape_equal(shape, t->shape) || collection_copy_as(a, rules, t, shape);
}

/* Frees all but the collection's own allocation. */
void collection_release_parts(struct allocator *a, struct collection *c);

static inline uint32_t
name_key(const struct collection_rules *rules, struct span name)
{
	return (uint32_t)name_hash(&rules->secret, name.at, name.len);
}

/* A hash for hashes_differ(), where a collision only leads to a slower path. It takes two
 * multiplications for a name of 4 to 16 bytes. */
static inline uint32_t
short_name_hash(const struct collection_rules *rules, struct span name)
{
	if (name.len < sizeof(uint32_t) || name.len > 2 * sizeof(uint64_t))
		return name_key(rules, name);
	const uint8_t *end = name.at + name.len;
	bool is_long = name.len >= sizeof(uint64_t);
	uint64_t head = is_long ? load_le64(name.at) : load_le32(name.at);
	uint64_t tail =
		is_long ? load_le64(end - sizeof(uint64_t)) : load_le32(end - sizeof(uint32_t));
	__uint128_t product =
		(__uint128_t)(head ^ rules->secret.words[0]) * (tail ^ rules->secret.words[1]);
	return (uint32_t)(((uint64_t)product ^ (uint64_t)(product >> 64)) *
				  rules->secret.words[2] >>
			  32);
}

/* Returns the form of a set of strings with so many members, the longest of which has len bytes. */
static inline struct shape
set_shape(uint64_t count, size_t len)
{
	return count <= SMALL_SET_MAX && len <= SMALL_SET_NAME_MAX ? by_position : by_hash;
}

/* Returns the form of an intset that has room for this number too. */
static inline struct shape
shape_with_number(struct shape shape, int64_t number)
{
	uint64_t magnitude = (uint64_t)(number < 0 ? ~number : number);
	while (shape.key_size < sizeof(number) && magnitude >> (8 * shape.key_size - 1) != 0)
		shape.key_size++;
	return shape;
}

/* A score that is no integer of up to seven bytes converts all scores to the eight-byte form. */
static inline struct shape
shape_with_score(struct shape shape, double score)
{
	if (shape.key_form != KEY_SCORE)
		return shape;
	bool fits = score > -0x1p55 && score < 0x1p55 && score == (double)(int64_t)score;
	return fits ? shape_with_number(shape, (int64_t)score) : any_scores;
}
