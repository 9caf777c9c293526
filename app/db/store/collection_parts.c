/* app/db/store/collection_parts.c - shares, copies, measures, moves, checks and frees whole
 * collections. All of that goes by parts_of(), so a new part has to be listed only there. */
#include <stdcountof.h>
#include <string.h>

#include "app/db/store/collection_forms.h"
#include "app/db/store/order.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

#define FREE_AT_ONCE   8u                        /* nodes that are freed at once */
#define ADDRESS_MAX    ((UINT64_C(1) << 48) - 1) /* the highest user-space address */
#define TREES_MAX      10u
#define STEPS_PER_NAME 2u /* to find a member in the other tree, and to move it */

struct parts {
	struct tree *trees[TREES_MAX];
	unsigned count;
	/* The last tree may be an index, whose blobs are those of the tree before it; else NULL. */
	struct tree *index;
	struct collection *times; /* its trees are in the list too; may be NULL */
};

static void
list_stream(struct stream_value *s, struct parts *p)
{
	struct tree *trees[] = {&s->groups,         &s->consumers, &s->consumer_names,
				&s->pending,        &s->owned,     &s->by_time,
				&s->idmp.producers, &s->idmp.ids,  &s->idmp.order};
	static_assert(sizeof(trees) < sizeof(p->trees), "they fit behind the entries");
	for (size_t i = 0; i < countof(trees); i++)
		p->trees[p->count++] = trees[i];
}

static struct collection *
times_of(const struct collection *c)
{
	return collection_has_index(c) ? c->times : NULL;
}

static ALWAYS_INLINE void
parts_of(const struct collection *collection, struct parts *p)
{
	struct collection *c = (struct collection *)(uintptr_t)collection;
	p->count = 0;
	p->index = NULL;
	p->times = times_of(c);
	struct collection *zset = c->type == VALUE_ZSET ? c : p->times;
	if (c->type != VALUE_ZSET)
		p->trees[p->count++] = &c->items;
	if (zset != NULL) {
		p->trees[p->count++] = &zset->scores;
		p->trees[p->count++] = &zset->items;
		p->index = zset == c ? &zset->items : NULL;
	} else if (c->type == VALUE_STREAM) {
		list_stream(stream_of(c), p);
	}
}

/* Returns the memory of the parts that are not trees. */
static size_t
headers_memory(const struct allocator *a, const struct collection *c, const struct parts *p)
{
	return a->usable(a, collection_size(c)) +
	       (p->times != NULL ? a->usable(a, collection_size(p->times)) : 0);
}

/* A collection's ranks run through all its trees. Returns the tree that has this one, or NULL
 * behind the last, and sets *first to the rank at which that begins. */
static struct tree *
tree_with(const struct parts *p, uint64_t rank, uint64_t *first)
{
	*first = 0;
	for (unsigned i = 0; i < p->count; *first += p->trees[i++]->count)
		if (rank - *first < p->trees[i]->count)
			return p->trees[i];
	return NULL;
}

/* ---- sharing and copying ---- */

static struct collection *
copy_header(struct allocator *a, const struct collection *c)
{
	struct collection *copy = a->alloc(a, collection_size(c));
	return copy != NULL ? memcpy(copy, c, collection_size(c)) : NULL;
}

static struct collection *
share(struct allocator *a, const struct collection *c, enum reference_kind kind)
{
	struct parts p;
	struct collection *ref = copy_header(a, c);
	if (ref == NULL)
		return NULL;
	ASSERT(!c->kept);
	if (times_of(c) != NULL && (ref->times = copy_header(a, c->times)) == NULL) {
		a->release(a, ref, collection_size(c));
		return NULL;
	}
	parts_of(ref, &p);
	for (unsigned i = 0; i < p.count; i++)
		if (p.trees[i]->root != NULL)
			references_add_as(&p.trees[i]->root->references, kind);
	ref->kept = kind == REFERENCE_KEPT;
	if (ref->kept)
		allocator_count_kept(a, headers_memory(a, ref, &p));
	return ref;
}

struct collection *
collection_ref(struct allocator *a, const struct collection *c)
{
	return share(a, c, REFERENCE_LIVE);
}

struct collection *
collection_keep(struct allocator *a, const struct collection *c)
{
	return share(a, c, REFERENCE_KEPT);
}

/* An index is built anew, so that both trees have the same blobs again. */
static bool
unshare(struct allocator *a, const struct collection_rules *rules, struct collection *c)
{
	struct parts p;
	parts_of(c, &p);
	bool has_index = p.index != NULL && p.index->count > 0;
	if (has_index)
		tree_release(a, p.index);
	for (unsigned i = 0; i < p.count; i++)
		if (!tree_unshare(a, p.trees[i]))
			return false;
	return !has_index || zset_index_names(a, rules, c);
}

struct collection *
collection_copy(struct allocator *a, const struct collection_rules *rules,
		const struct collection *c)
{
	struct collection *copy = collection_ref(a, c);
	if (copy == NULL || unshare(a, rules, copy))
		return copy;
	collection_destroy(a, copy);
	return NULL;
}

/* ---- measuring ---- */

size_t
collection_memory(const struct allocator *a, const struct collection *c, uint64_t samples)
{
	struct parts p;
	parts_of(c, &p);
	size_t bytes = headers_memory(a, c, &p);
	for (unsigned i = 0; i < p.count; i++)
		bytes += tree_memory(a, p.trees[i], p.trees[i] != p.index, samples);
	return bytes;
}

bool
collection_measure_some(const struct allocator *a, const struct collection *c, uint64_t *rank,
			unsigned *steps, size_t *bytes)
{
	struct parts p;
	uint64_t first;
	parts_of(c, &p);
	for (const struct tree *t; (t = tree_with(&p, *rank, &first)) != NULL;) {
		if (*steps == 0)
			return false;
		*rank -= first;
		*bytes += tree_leaf_memory(a, t, t != p.index, rank, steps);
		*rank += first;
	}
	*bytes += headers_memory(a, c, &p);
	return true;
}

/* ---- moving ---- */

/* Moves the blob of a member of an index, if only that and the tree of scores refer to it. */
static void
move_name(struct allocator *a, const struct tree *scores, struct tree_cursor *by_name)
{
	struct item item = tree_item(by_name);
	struct tree_cursor by_score;
	double score;
	if (item.name_blob == NULL || item.name_blob->references != 2)
		return;
	memcpy(&score, item.value.at, sizeof(score));
	bool there = tree_find(scores, score_key(score), item.name, &by_score);
	ASSERT(there);
	if (tree_item(&by_score).name_blob != item.name_blob || tree_is_shared_at(&by_score))
		return;
	struct blob *moved = blob_move(a, item.name_blob);
	leaf_replace_name_blob(by_name->at[0].node, by_name->at[0].index, by_name->skip, moved);
	leaf_replace_name_blob(by_score.at[0].node, by_score.at[0].index, by_score.skip, moved);
}

/* Does so for members of one leaf from this rank on, and returns the rank behind them. */
static uint64_t
move_names(struct allocator *a, const struct parts *p, uint64_t rank, unsigned *steps)
{
	struct tree_cursor at;
	tree_seek(p->index, rank, &at);
	ASSERT(at.levels > 0);
	uint64_t end = rank + at.at[0].node->count - at.at[0].index;
	if (!at.at[0].node->had_blobs || tree_is_shared_at(&at)) {
		steps_spend(steps, 1);
		return end;
	}
	for (; rank<end && * steps> 0; rank++, tree_next(&at)) {
		move_name(a, p->trees[p->count - 2], &at);
		steps_spend(steps, STEPS_PER_NAME);
	}
	return rank;
}

/* The ranks behind the last tree stand for the members of the index once more. */
bool
collection_move_some(struct allocator *a, struct collection **moved, uint64_t *rank,
		     unsigned *steps)
{
	struct parts p;
	uint64_t first;
	struct collection *c = *moved = a->move(a, *moved, collection_size(*moved));
	if (times_of(c) != NULL)
		c->times = a->move(a, c->times, collection_size(c->times));
	parts_of(c, &p);
	for (;;) {
		struct tree *t = tree_with(&p, *rank, &first);
		if (t == NULL && (p.index == NULL || *rank - first >= p.index->count))
			return true;
		if (*steps == 0)
			return false;
		*rank = first + (t != NULL ? tree_move_leaf(a, t, *rank - first, steps)
					   : move_names(a, &p, *rank - first, steps));
	}
}

/* ---- checking ---- */

void
collection_check(const struct collection *c)
{
	struct parts p;
	parts_of(c, &p);
	for (unsigned i = 0; i < p.count; i++)
		tree_check(p.trees[i]);
	ASSERT(p.index == NULL || p.index->count == 0 ||
	       p.index->count == p.trees[p.count - 2]->count);
	ASSERT(!c->timed || c->type == VALUE_HASH);
	ASSERT(!c->timed || p.times != NULL || c->items.count <= SMALL_MAX);
	if (p.times != NULL) {
		ASSERT(p.times->type == VALUE_ZSET);
		ASSERT(collection_count(p.times) <= c->items.count);
		ASSERT(p.times->items.count == p.times->scores.count);
	}
	if (c->type == VALUE_STREAM)
		stream_check((const struct stream_value *)c);
}

/* ---- freeing ---- */

static bool
release_some(struct allocator *a, struct collection *c, unsigned *steps)
{
	struct parts p;
	parts_of(c, &p);
	for (unsigned i = 0; i < p.count; i++)
		if (!tree_release_some(a, p.trees[i], c->kept ? REFERENCE_KEPT : REFERENCE_LIVE,
				       steps))
			return false;
	if (c->kept)
		allocator_count_kept(a, -headers_memory(a, c, &p));
	if (p.times != NULL)
		a->release(a, p.times, collection_size(p.times));
	a->release(a, c, collection_size(c));
	return true;
}

void
collection_destroy(struct allocator *a, struct collection *c)
{
	unsigned steps;
	do
		steps = UINT32_MAX;
	while (!release_some(a, c, &steps));
}

/* The pointer to the next collection is stored in place of this one's count. */
static struct collection *
next_to_free(const struct collection *c)
{
	return (struct collection *)(uintptr_t)c->items.count;
}

static void
put_before(struct collection *c, const struct collection *next)
{
	c->items.count = (uintptr_t)next & ADDRESS_MAX;
	ASSERT(next_to_free(c) == next);
}

void
lazyfree_add(struct lazyfree *g, struct allocator *a, struct collection *c)
{
	unsigned steps = FREE_AT_ONCE;
	if (release_some(a, c, &steps))
		return;
	put_before(c, atomic_exchange(&g->first, NULL));
	atomic_store(&g->first, c);
}

bool
lazyfree_step(struct lazyfree *g, struct allocator *a, unsigned steps)
{
	if (atomic_load(&g->first) == NULL)
		return true;
	struct collection *c = atomic_exchange(&g->first, NULL);
	while (c != NULL && steps > 0) {
		struct collection *next = next_to_free(c);
		if (!release_some(a, c, &steps)) {
			put_before(c, next);
			break;
		}
		c = next;
	}
	atomic_store(&g->first, c);
	return c == NULL;
}
