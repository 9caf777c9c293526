/* app/db/store/collection_parts.c - shares, copies, measures, moves, checks and frees whole
 * collections. All of that goes by parts_of(), so a new part has to be listed only there. */
#include <stdcountof.h>
#include <string.h>

#include "app/db/store/collection_forms.h"
#include "app/db/store/zset_index.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

#define FREE_AT_ONCE 8u                        /* nodes that are freed at once */
#define ADDRESS_MAX  ((UINT64_C(1) << 48) - 1) /* the highest user-space address */
#define TREES_MAX    10u

struct parts {
	struct tree *trees[TREES_MAX];
	unsigned count;
	/* Some trees may be in a second allocation: the index of a zset, or the times of a hash. */
	void *annex;
	size_t annex_size;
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

static ALWAYS_INLINE void
parts_of(const struct collection *collection, struct parts *p)
{
	struct collection *c = (struct collection *)(uintptr_t)collection;
	p->count = 0;
	p->annex = NULL;
	p->trees[p->count++] = collection_order(c);
	if (c->type == VALUE_ZSET && c->index != NULL) {
		p->annex = c->index;
		p->annex_size = sizeof(*c->index);
		p->trees[p->count++] = &c->index->entries;
		p->trees[p->count++] = &c->index->zones;
		p->trees[p->count++] = &c->index->fences;
	} else if (collection_has_index(c) && c->times != NULL) {
		p->annex = c->times;
		p->annex_size = sizeof(*c->times);
		p->trees[p->count++] = &c->times->scores;
		p->trees[p->count++] = &c->times->items;
	} else if (c->type == VALUE_STREAM) {
		list_stream(stream_of(c), p);
	}
}

/* Gives the collection another address of its annex, and lists its parts anew. */
static void
set_annex(struct collection *c, void *annex, struct parts *p)
{
	if (c->type == VALUE_ZSET)
		c->index = annex;
	else
		c->times = annex;
	parts_of(c, p);
}

/* Returns the memory of the parts that are not trees. */
static size_t
headers_memory(const struct allocator *a, const struct collection *c, const struct parts *p)
{
	return a->usable(a, collection_size(c)) +
	       (p->annex != NULL ? a->usable(a, p->annex_size) : 0);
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

static void *
copy_of(struct allocator *a, const void *header, size_t size)
{
	void *copy = a->alloc(a, size);
	return copy != NULL ? memcpy(copy, header, size) : NULL;
}

static struct collection *
share(struct allocator *a, const struct collection *c, enum reference_kind kind)
{
	struct parts p;
	struct collection *ref = copy_of(a, c, collection_size(c));
	if (ref == NULL)
		return NULL;
	ASSERT(!c->kept);
	parts_of(ref, &p);
	if (p.annex != NULL) {
		void *annex = copy_of(a, p.annex, p.annex_size);
		if (annex == NULL) {
			a->release(a, ref, collection_size(c));
			return NULL;
		}
		set_annex(ref, annex, &p);
	}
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

static bool
unshare(struct allocator *a, struct collection *c)
{
	struct parts p;
	parts_of(c, &p);
	for (unsigned i = 0; i < p.count; i++)
		if (!tree_unshare(a, p.trees[i]))
			return false;
	return true;
}

struct collection *
collection_copy(struct allocator *a, const struct collection *c)
{
	struct collection *copy = collection_ref(a, c);
	if (copy == NULL || unshare(a, copy))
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
		bytes += tree_memory(a, p.trees[i], samples);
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
		*bytes += tree_leaf_memory(a, t, rank, steps);
		*rank += first;
	}
	*bytes += headers_memory(a, c, &p);
	return true;
}

/* ---- moving ---- */

bool
collection_move_some(struct allocator *a, struct collection **moved, uint64_t *rank,
		     unsigned *steps)
{
	struct parts p;
	uint64_t first;
	struct collection *c = *moved = a->move(a, *moved, collection_size(*moved));
	parts_of(c, &p);
	if (p.annex != NULL)
		set_annex(c, a->move(a, p.annex, p.annex_size), &p);
	for (struct tree *t; (t = tree_with(&p, *rank, &first)) != NULL;) {
		if (*steps == 0)
			return false;
		*rank = first + tree_move_leaf(a, t, *rank - first, steps);
	}
	return true;
}

/* ---- checking ---- */

void
collection_check(const struct collection *c)
{
	struct parts p;
	parts_of(c, &p);
	for (unsigned i = 0; i < p.count; i++)
		tree_check(p.trees[i]);
	ASSERT(!c->timed || c->type == VALUE_HASH);
	ASSERT(!c->timed || p.annex != NULL || c->items.count <= SMALL_MAX);
	if (c->timed && p.annex != NULL) {
		ASSERT(c->times->type == VALUE_ZSET);
		ASSERT(collection_count(c->times) <= c->items.count);
		ASSERT(c->times->items.count == c->times->scores.count);
	}
	if (c->type == VALUE_ZSET && c->index != NULL)
		zset_index_check(c);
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
	if (p.annex != NULL)
		a->release(a, p.annex, p.annex_size);
	a->release(a, c, collection_size(c));
	return true;
}

void
collection_release_parts(struct allocator *a, struct collection *c)
{
	struct parts p;
	parts_of(c, &p);
	for (unsigned i = 0; i < p.count; i++)
		tree_release(a, p.trees[i]);
	if (p.annex != NULL)
		a->release(a, p.annex, p.annex_size);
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
