/* app/db/store/collection.h - the values that have members: lists, sets, sorted sets, hashes,
 * streams.
 *
 *     list               items: elements by position
 *     hash, set  small   items: by position, linear search          (listpack in Valkey)
 *                else    items: by hash of the name, then name
 *     intset             items: by number, as integers of the bytes that the longest one needs
 *     zset       small   scores: by score, then name; names by linear search. While all scores are
 *                        integers, they have the bytes that the longest one needs
 *                else    scores, and an index by hash of the name (zset_index.h)
 *     timed hash small   items: by expire time, then name; names by linear search (field_times.h)
 *                else    items: by hash of the name, and their times beside it (time_index.h)
 *     stream             items: nodes of entries; more trees for its groups (stream.h)
 *
 * - Rule "No empty collections". A key never has an empty collection: the caller that removes the
 *   last item deletes the key. Only a stream may be empty.
 * - If there is no memory nothing has changed.
 * - Rule "Encodings only grow". The encoding follows Redis's limits and never goes back to a
 *   smaller one. It determines the form in memory, except that linear search ends at SMALL_MAX,
 *   whatever the limits are. A set of strings or a timed hash is always ENCODING_HASHTABLE, but a
 *   small one has the small form.
 * - A complete scan with collection_scan() visits every item that exists all the time exactly
 *   once.
 */
#pragma once
#include "app/db/store/name_secret.h"
#include "app/db/store/tree_compress.h"
#include "proto/base/prng.h"

enum value_type {
	VALUE_STRING,
	VALUE_LIST,
	VALUE_SET,
	VALUE_ZSET,
	VALUE_HASH,
	VALUE_STREAM,
};

/* Returns the name that TYPE shows, such as "string" or "zset". */
const char *value_type_name(enum value_type type);

enum encoding {
	ENCODING_QUICKLIST, /* every list */
	ENCODING_LISTPACK,  /* a small hash or zset */
	ENCODING_INTSET,    /* a small set of integers */
	ENCODING_HASHTABLE,
	ENCODING_SKIPLIST,
	ENCODING_STREAM,
};

/* Returns the name that OBJECT ENCODING shows, such as "listpack". */
const char *encoding_name(enum encoding encoding);

#define SMALL_MAX 512u /* items for linear search: Redis's largest default */

/* Settings that all collections of an lcore share. */
struct collection_rules {
	uint32_t hash_entries_max, hash_value_max;
	uint32_t zset_entries_max, zset_value_max;
	uint32_t intset_entries_max;
	uint32_t list_compress_depth;                    /* tree_compress.h */
	uint64_t stream_node_bytes, stream_node_entries; /* 0: no limit */
	uint32_t idmp_duration_s, idmp_max_ids;          /* of new streams */
	struct name_secret secret;
};

struct collection {
	union [[gnu::packed]] {
		struct tree items;
		struct zset_index *index; /* of a zset, unless it is small */
	};
	uint8_t type : 3;     /* enum value_type */
	uint8_t timed : 1;    /* a hash whose fields may have times */
	uint8_t encoding : 3; /* enum encoding */
	uint8_t kept : 1;     /* it is from collection_keep() */
	/* The struct is allocated without this union where neither is needed. */
	union {
		struct tree scores;       /* of a zset */
		struct collection *times; /* see collection_has_index(); maybe empty */
	};
};
static_assert(offsetof(struct collection, scores) == 16, "small collections are counted in bytes");

/* Returns whether it is a timed hash that is not small, and so has the field times. */
static inline bool
collection_has_index(const struct collection *c)
{
	return c->timed && c->items.shape.scattered;
}

enum put_result { PUT_NEW, PUT_OLD, PUT_FULL };

/* Returns an empty collection; NULL if there is no memory. */
[[nodiscard]] struct collection *collection_create(struct allocator *a, enum value_type type);
/* Frees all of it at once, whatever its size. c must not be NULL. */
void collection_destroy(struct allocator *a, struct collection *c);
/* Offers the collection's nodes to allocator.move, from *rank on, which is 0 at first. *moved gets
 * its new address, and *steps is reduced by the leaves visited. Returns true when all are done. */
bool collection_move_some(struct allocator *a, struct collection **moved, uint64_t *rank,
			  unsigned *steps);
uint64_t collection_count(const struct collection *c); /* of a stream: its nodes */
/* Returns whether it is empty and not a stream, so that its key must be deleted (rule
 * "No empty collections"). */
bool collection_is_void(const struct collection *c);
/* Returns its memory, as the allocator counts it. samples is as for tree_memory(). */
size_t collection_memory(const struct allocator *a, const struct collection *c, uint64_t samples);
/* Adds the exact figure to *bytes in steps, as collection_move_some() works. The collection must
 * not change until all is done. */
bool collection_measure_some(const struct allocator *a, const struct collection *c, uint64_t *rank,
			     unsigned *steps, size_t *bytes);
/* Returns another reference to the same items, or NULL if there is no memory. They are shared until
 * one of the two changes, so a must be c's allocator. Release it with collection_destroy(). */
struct collection *collection_ref(struct allocator *a, const struct collection *c);
/* The same for a snapshot (references.h). The result may only be read and released. */
struct collection *collection_keep(struct allocator *a, const struct collection *c);
/* The same for a copy that shares nothing, and so takes as much memory as it will after a load. */
[[nodiscard]] struct collection *collection_copy(struct allocator *a, const struct collection *c);
void collection_check(const struct collection *c);

/* Returns the tree with all items in their order: scores of a zset, items of others. */
static inline struct tree *
collection_order(struct collection *c)
{
	return c->type == VALUE_ZSET ? &c->scores : &c->items;
}

/* ---- hash and set: name is a field or a member ---- */

/* Returns whether name exists, and sets *at to it. If it does not exist, *at may be unset. */
bool collection_find(const struct collection_rules *rules, struct collection *c, struct span name,
		     struct tree_cursor *at);
/* Adds a copy of name, in a hash with value. Returns PUT_NEW, PUT_OLD if name existed (a hash's
 * value is replaced), or PUT_FULL if there is no memory. A timed hash needs field_put(). */
enum put_result collection_put(struct allocator *a, const struct collection_rules *rules,
			       struct collection *c, struct span name, struct span value);
/* These two do the same with a hint for the name (lookahead.h), which may be NULL. */
static inline bool
collection_find_hinted(const struct collection_rules *rules, struct collection *c, struct span name,
		       const struct tree_hint *hint, struct tree_cursor *at)
{
	return hint != NULL ? tree_find_hinted(&c->items, hint, name, at)
			    : collection_find(rules, c, name, at);
}
enum put_result collection_put_hinted(struct allocator *a, const struct collection_rules *rules,
				      struct collection *c, struct span name, struct span value,
				      const struct tree_hint *hint);
/* Removes the item that collection_find() found, and a field's expire time. Returns false if there
 * is no memory. */
bool collection_remove(struct allocator *a, const struct collection_rules *rules,
		       struct collection *c, struct tree_cursor *at);
/* Returns an empty timed hash, which has an index of times unless it is small, or NULL if there is
 * no memory. Only field_times.c needs this. */
struct collection *collection_timed(struct allocator *a, bool small);

/* ---- zset ---- */

/* The result of a search by name, with which one edit of that member needs no second search. */
struct zset_place {
	bool found;
	uint32_t key;             /* of the name, unless the zset is small */
	double score;             /* if it was found */
	struct tree_cursor at;    /* likewise, in scores */
	struct tree_cursor entry; /* in the index, if there is one */
};

/* Returns whether the member exists. hint (lookahead.h) may be NULL. */
bool zset_find(const struct collection_rules *rules, const struct collection *c, struct span name,
	       const struct tree_hint *hint, struct zset_place *place);
/* As zset_put(), after zset_find(). */
enum put_result zset_put_found(struct allocator *a, const struct collection_rules *rules,
			       struct collection *c, struct span name, double score,
			       struct zset_place *place);
/* Removes the member that zset_find() has found. Returns false if there is no memory. */
bool zset_remove_found(struct allocator *a, struct collection *c, struct zset_place *place);
/* Returns whether the member exists, and sets *score if so. */
bool zset_score(const struct collection_rules *rules, struct collection *c, struct span name,
		double *score);
/* Adds the member (PUT_NEW) or changes its score (PUT_OLD). score must not be NaN. */
enum put_result zset_put(struct allocator *a, const struct collection_rules *rules,
			 struct collection *c, struct span name, double score);
/* Removes the item at this cursor of scores. Returns false if there is no memory. */
bool zset_remove_at(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		    struct tree_cursor *at);
struct zset_run { /* the result of tree_run() */
	const struct item *items;
	unsigned count;
	bool backwards;
};
/* Removes a run at this cursor of scores, whose path must be unshared (tree_own()). Returns how
 * many items it removed: without memory only the first ones. */
unsigned zset_remove_run(struct allocator *a, const struct collection_rules *rules,
			 struct collection *c, struct tree_cursor *at, struct zset_run run);
/* Sets *at to the member in scores. Returns false if there is none. */
bool zset_seek(const struct collection_rules *rules, struct collection *c, struct span name,
	       struct tree_cursor *at);
/* Finds the first item in scores with at least this score, or, with above, a greater one. */
void zset_seek_score(const struct collection *c, double score, bool above, struct tree_cursor *at);
double item_score(const struct item *item); /* of an item in scores */

/* ---- any ---- */

/* Visits at least want items, if there are so many. Begin with cursor 0. Returns the next cursor,
 * or 0 at the end. visit must not change the collection, and its item is valid only during the
 * call. */
uint64_t collection_scan(const struct collection_rules *rules, struct collection *c,
			 uint64_t cursor, uint64_t want,
			 void (*visit)(void *owner, const struct item *item), void *owner);

/* This lists deleted collections that are too large to be freed at once (lazy free). Its owner
 * takes the list out of first to work on it. At other times, any thread may take it over. */
struct lazyfree {
	_Atomic(struct collection *) first;
};

/* Frees the collection now if it is small, else in later calls of lazyfree_step(). The caller must
 * not use c any more. All collections of one list must be of allocators that share their memory. */
void lazyfree_add(struct lazyfree *g, struct allocator *a, struct collection *c);
/* Frees up to steps nodes. Returns true if nothing is left. */
bool lazyfree_step(struct lazyfree *g, struct allocator *a, unsigned steps);
