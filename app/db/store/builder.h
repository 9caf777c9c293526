/* app/db/store/builder.h - makes a new list, set, sorted set or hash from many items.
 *
 *     builder_begin() --> builder_add*() ... --> builder_end()    or at any time builder_free()
 *
 * The items are collected in a batch, sorted, and written as whole leaves. What does not fit in the
 * first batch is inserted into the trees. The elements of a list go straight into leaves.
 *
 * - The result has the items and the encoding that single insertions would give, and in a small
 *   hash their order.
 * - The temporary memory is limited, and with BUILD_IN_STEPS so is the work of each call.
 * - After PUT_FULL, or PUT_OLD for names that must be unique, only builder_free() may follow.
 */
#pragma once
#include "app/db/store/collection.h"
#include "app/db/store/staging.h"

enum build_mode {
	/* A name that comes again gives PUT_OLD, and replaces the value or the score. */
	BUILD_REPLACING,
	/* It is an error, which may also be reported by a later call. */
	BUILD_UNIQUE,
	BUILD_IN_STEPS, /* the same, in batches that take a fraction of a millisecond */
};

struct builder {
	/* If the caller sets this, it gives the score of a member that comes again. */
	double (*combine)(void *owner, double old, double score);
	void *owner;
	struct collection *c; /* NULL: not begun */
	/* What follows is private to the builder. */
	struct allocator *allocator;
	const struct collection_rules *rules;
	enum build_mode mode;
	bool written;         /* the first batch is in the trees */
	bool integers;        /* all names are */
	bool unnamed;         /* the staged items are ascending integers, and have no texts yet */
	uint32_t batch_count; /* a batch ends with so many items */
	uint32_t batch_bytes; /* or bytes of texts */
	uint64_t expected;    /* items */
	size_t longest;       /* name or value */
	struct staging batch;
	struct tree_filler *filler; /* a list has this instead */
};

/* Returns false if there is no memory. type must not be VALUE_STREAM. */
bool builder_begin(struct builder *b, struct allocator *a, const struct collection_rules *rules,
		   enum value_type type, enum build_mode mode);
/* Says about how many items will come, to save reallocations. */
static inline void
builder_expect(struct builder *b, uint64_t count)
{
	b->expected = count;
}

/* Adds a copy of an element or a set's member, or of a field with its value. */
enum put_result builder_add(struct builder *b, struct span name, struct span value);
/* Does the same for count strings; in a hash, fields and values alternate. It is fastest if these
 * are all the expected items. With BUILD_REPLACING it does not report repeated names. */
enum put_result builder_add_all(struct builder *b, const struct span *texts, uint32_t count);
/* Adds an integer to a set. */
enum put_result builder_add_number(struct builder *b, int64_t number);
/* Adds a member to a zset. score must not be NaN. */
enum put_result builder_add_score(struct builder *b, struct span name, double score);
/* Frees the builder. With PUT_NEW the caller owns *c, which may be empty; otherwise it is NULL. */
enum put_result builder_end(struct builder *b, struct collection **c);
/* Abandons the collection. It may be called twice, and after builder_begin() has failed. */
void builder_free(struct builder *b);
