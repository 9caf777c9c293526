/* app/db/store/allocator.h - where keys, values and client buffers live.
 *
 * A table of functions, so that the store stays free of EAL: release builds give it a jemalloc
 * arena, sanitizer builds malloc. Not on the per-packet path: a request that creates or grows a
 * value may call it. resize() and release() are given the size that was asked for. A failed
 * resize() returns NULL and leaves the old memory as it is.
 *
 * Each allocator belongs to one lcore. Those for keys share their memory: each may release what
 * another has allocated, so only the sum of their counts has a meaning.
 *
 * A request that the node's memory cannot serve is taken from the *overdraft*, so that a write
 * which has begun can end. memory.h keeps the use of the overdraft short.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct overdraft { /* a node has one; all figures are bytes */
	size_t size;
	_Atomic size_t used;
	_Atomic size_t capacity; /* what the node can hold without it */
	bool node_grows; /* it has no fixed size, so the machine pays for each wasted page */
};

/* How much of the overdraft a request may use. Outside writes, all buffers together get half. A
 * reserve beyond its size lets a node be saved and loaded after writes have taken all of it. */
enum overdraw : uint8_t { OVERDRAW_HALF, OVERDRAW_ALL, OVERDRAW_NONE, OVERDRAW_RESERVE };

struct allocator {
	void *(*alloc)(struct allocator *a, size_t size); /* NULL: limit or no memory */
	void *(*resize)(struct allocator *a, void *at, size_t old_size,
			size_t size);                                /* at may be NULL */
	void (*release)(struct allocator *a, void *at, size_t size); /* at may be NULL */
	/* The bytes that an allocation of size really takes. */
	size_t (*usable)(const struct allocator *a, size_t size);
	/* Returns the bytes of pages that are in use, or 0 if that is unknown. refresh measures
	 * now, which takes the arenas' locks; otherwise the figure is from the last refresh of any
	 * allocator. */
	size_t (*active)(const struct allocator *a, bool refresh);
	/* Moves an allocation if that helps to empty a page or the overdraft, and returns its
	 * address. It may be NULL. */
	void *(*move)(struct allocator *a, void *at, size_t size);
	/* Returns the memory to which move would copy an allocation, or NULL if that would stay. It
	 * does not count as used until the caller adds it. The function may be NULL. */
	void *(*place)(struct allocator *a, void *at, size_t size);
	/* Returns whether resize would now lengthen a long allocation without copying it. It may be
	 * NULL. */
	bool (*grows_in_place)(const struct allocator *a, void *at, size_t old_size, size_t size);
	/* Closes an area of the node's memory if long free ranges have run out, or a value needs
	 * one to leave the overdraft: nothing is allocated there, and move empties it. holes are
	 * the unused bytes of the pages in use. Returns false if it has changed nothing, as when
	 * the area's contents would not fit elsewhere. Both may be NULL. */
	bool (*close_area)(struct allocator *a, size_t holes);
	void (*open_area)(struct allocator *a);
	/* Empties the allocator's cache if much has been freed or an area is closed, since each
	 * place that it keeps holds a page. It may be NULL. */
	void (*trim)(struct allocator *a);
	size_t used; /* bytes allocated less bytes released, as usable() counts them; it may wrap */
	/* The bytes of the pages from which they come, for all that share them. NULL: unknown. */
	const _Atomic size_t *mapped;
	const struct overdraft *overdraft; /* NULL: there is none */
	const _Atomic size_t *overdrawn;   /* its bytes that those have who share mapped */
	enum overdraw overdraws;
	/* This is 0 until the node's memory is about to run out, and then the bytes that should be
	 * freed. NULL: there is no such limit. */
	const _Atomic size_t *lack;
	const _Atomic bool *exhausted; /* only the last few pages are free; NULL: never */
	void *state;
	/* Returns whether the calling lcore may use the allocator: it is the owner, or inside a
	 * barrier. Sanitizer builds and tests/sim/node assert it at each use. It may be NULL. */
	bool (*may_use)(const struct allocator *a);
	const void *lcore; /* the owner, for may_use */
	/* Frees deleted data for a request of size bytes that would fail otherwise. Returns false
	 * if there was none. It may be NULL. */
	bool (*reclaim)(void *reclaimer, size_t size);
	void *reclaimer;
	/* The part of used that only snapshots need (references.h). It may wrap too. Other lcores
	 * read it. */
	_Atomic size_t kept;
};

static inline size_t
allocator_kept(const struct allocator *a)
{
	return atomic_load_explicit(&a->kept, memory_order_relaxed);
}

/* The count wraps around for a negative change. */
static inline void
allocator_count_kept(struct allocator *a, size_t change)
{
	atomic_store_explicit(&a->kept, allocator_kept(a) + change, memory_order_relaxed);
}

static inline bool
allocator_is_exhausted(const struct allocator *a)
{
	return a->exhausted != NULL && atomic_load_explicit(a->exhausted, memory_order_relaxed);
}

static inline size_t
allocator_lack(const struct allocator *a)
{
	return a->lack != NULL ? atomic_load_explicit(a->lack, memory_order_relaxed) : 0;
}

static inline size_t
allocator_mapped(const struct allocator *a)
{
	return a->mapped != NULL ? atomic_load_explicit(a->mapped, memory_order_relaxed) : 0;
}

static inline size_t
allocator_overdrawn(const struct allocator *a)
{
	return a->overdrawn != NULL ? atomic_load_explicit(a->overdrawn, memory_order_relaxed) : 0;
}

/* Sets a->overdraws, and returns its old value for the call that restores it. */
static inline enum overdraw
allocator_allow(struct allocator *a, enum overdraw overdraws)
{
	enum overdraw before = a->overdraws;
	a->overdraws = overdraws;
	return before;
}

/* Initializes an allocator that uses malloc() and free(), and counts the bytes. */
void allocator_init_libc(struct allocator *a);
