/* app/sys/memory/arena.c - uses jemalloc's non-standard interface (mallocx) with an explicit arena
 * and thread cache. Long values take their pages straight from the pool. */
#include "app/sys/memory/arena.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <jemalloc/jemalloc.h>
#include <rte_malloc.h>

#include "app/sys/memory/mapping.h"
#include "app/sys/memory/overdraft.h"
#include "app/sys/memory/pages.h"
#include "proto/base/compiler.h"

/* A page that is up to 1/8 fuller than the average of its size class is emptied too, so that
 * evenly filled pages do not all stay. */
#define MOVE_MARGIN 8u
#define SMALL_MAX   1024u
#define SIZE_STEP   8u                /* divides all size classes */
#define TRIM_BYTES  ((size_t)8 << 20) /* freed since the cache was last emptied */
/* jemalloc rounds a long allocation up by as much as 25 %, and adds a page to it. In a hugepage all
 * of that is resident. So values between these sizes are *direct*: they take whole pages of the
 * pool. Shorter ones share slabs, and longer ones need the rounding to grow in few steps. */
#define DIRECT_ABOVE ((size_t)14 << 10)
#define DIRECT_MAX   ((size_t)4 << 20)
/* The overdraft gets more addresses than its size, for gaps and for jemalloc's metadata. */
#define OVERDRAFT_SPACE     2u
#define OVERDRAFT_SPACE_MIN ((size_t)16 << 20)
/* The reserve is the sum of these. A snapshot's guards take up to 1/10 of what its databases do. */
#define RESERVE_SHARE 4u /* of the overdraft's size */
#define RESERVE_MIN   ((size_t)8 << 20)

/* jemalloc would otherwise ask for ever larger extents, and keep what it does not need of them.
 * It would also create an arena at a thread's first malloc(), and crash if a limit refuses that.
 * NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): jemalloc declares it */
__attribute__((used, visibility("default"))) const char *malloc_conf = "retain:false,narenas:1";

struct arena {
	extent_hooks_t hooks; /* must be first: jemalloc passes its address to the hooks */
	struct page_user pages;
	_Atomic size_t overdrawn; /* bytes that its allocators have in the overdraft */
	_Atomic size_t direct;    /* bytes of its pages that jemalloc does not know */
	unsigned index;
	bool has_mapped; /* some metadata is not from the pool, so the arena is never destroyed */
	size_t query[3]; /* the MIB of experimental.utilization.query */
};

/* The state of one allocator: an lcore's cache in front of an arena. */
struct cache {
	struct arena *arena;
	bool owns_arena;
	int flags; /* MALLOCX_ARENA and MALLOCX_TCACHE */
	unsigned tcache;
	size_t peak; /* of pages.taken, since the cache was last emptied */
	uint16_t usable[SMALL_MAX / SIZE_STEP]; /* nallocx() of small sizes, which saves its call */
};

/* jemalloc still offers the free places of slabs in the closed area (pages.h). Each is kept on this
 * list until the area opens, so that it is not offered again.
 * NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): there is one area */
static _Atomic(void *) plugs;

/* The overdraft has an arena of its own and no caches, so that a place there is used only when the
 * pool has none.
 * NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): there is one */
static struct {
	struct overdraft account;
	struct arena arena;
	int flags;
	_Atomic size_t buffers; /* the bytes of arenas with a reserve, which hold no keys */
	_Atomic size_t stuck;   /* the longest value that has found no range to return to */
} overdraft;
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

/* ---- extents ---- */

/* jemalloc asks for its own metadata in blocks of 2 MB or more, with that alignment. A full pool
 * has none, and no key could be stored although pages are free. Then the kernel provides one.
 * A node that grows asks the kernel first, whose pages take no memory until they are used. */
#define METADATA_ALIGNMENT ((size_t)2 << 20)

static void *
map_metadata(struct arena *arena, size_t size)
{
	arena->has_mapped = true;
	uint8_t *at = mmap(NULL, size + METADATA_ALIGNMENT, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	return at != MAP_FAILED ? RTE_PTR_ALIGN_CEIL(at, METADATA_ALIGNMENT) : NULL;
}

/* The signatures are jemalloc's.
 * NOLINTBEGIN(readability-function-size,readability-non-const-parameter) */

static void *
extent_alloc(extent_hooks_t *hooks, void *new_addr, size_t size, size_t alignment, bool *zero,
	     bool *commit, unsigned)
{
	struct arena *arena = (struct arena *)hooks;
	*commit = true;
	void *at = alignment == METADATA_ALIGNMENT && mapping_is_chosen()
			   ? map_metadata(arena, size)
			   : NULL;
	if (at != NULL)
		return at;
	at = arena == &overdraft.arena ? overdraft_take(new_addr, size, alignment)
				       : pages_take(&arena->pages, new_addr, size, alignment);
	if (at == NULL && alignment == METADATA_ALIGNMENT)
		at = map_metadata(arena, size);
	if (at == NULL)
		return NULL;
	if (*zero)
		memset(at, 0, size);
	return at;
}

static bool
extent_dalloc(extent_hooks_t *hooks, void *at, size_t size, bool, unsigned)
{
	struct arena *arena = (struct arena *)hooks;
	if (arena == &overdraft.arena)
		overdraft_give(at, size);
	else
		pages_give(&arena->pages, at, size);
	return false;
}

static void
extent_destroy(extent_hooks_t *hooks, void *at, size_t size, bool committed, unsigned arena_index)
{
	extent_dalloc(hooks, at, size, committed, arena_index);
}

static bool
extent_refuse(extent_hooks_t *, void *, size_t, size_t, size_t, unsigned)
{
	return true;
}

static bool
extent_split(extent_hooks_t *, void *, size_t, size_t, size_t, bool, unsigned)
{
	return false;
}

/* Any neighbours may merge, because the pool takes back any range. */
static bool
extent_merge(extent_hooks_t *, void *, size_t, void *, size_t, bool, unsigned)
{
	return false;
}

/* NOLINTEND(readability-function-size,readability-non-const-parameter) */

static const extent_hooks_t hooks_template = {
	.alloc = extent_alloc,
	.dalloc = extent_dalloc,
	.destroy = extent_destroy,
	.commit = extent_refuse,
	.decommit = extent_refuse,
	.purge_lazy = extent_refuse,
	.purge_forced = extent_refuse,
	.split = extent_split,
	.merge = extent_merge,
};

/* ---- direct allocations ---- */

static inline bool
is_direct(const struct cache *cache, size_t size)
{
	return __builtin_expect(size > DIRECT_ABOVE, false) && size <= DIRECT_MAX &&
	       cache->arena->pages.reserve == NULL;
}

static size_t
whole_pages(size_t size)
{
	return RTE_ALIGN_CEIL(size, EXTENT_PAGE);
}

static NOINLINE void *
take_direct(struct arena *arena, size_t size)
{
	void *at = pages_take(&arena->pages, NULL, whole_pages(size), EXTENT_PAGE);
	arena->direct += at != NULL ? whole_pages(size) : 0;
	return at;
}

static NOINLINE void
give_direct(struct arena *arena, void *at, size_t size)
{
	arena->direct -= whole_pages(size);
	pages_give(&arena->pages, at, whole_pages(size));
}

/* These two work as mallocx() and sdallocx(), for any size. */
static inline void *
take(const struct cache *cache, size_t size, int flags)
{
	return is_direct(cache, size) ? take_direct(cache->arena, size) : mallocx(size, flags);
}

static inline void
give(const struct cache *cache, void *at, size_t size, int flags)
{
	if (is_direct(cache, size))
		give_direct(cache->arena, at, size);
	else
		sdallocx(at, size, flags);
}

/* ---- the closed area ---- */

static int
with_cache(const struct cache *cache)
{
	return MALLOCX_ARENA(cache->arena->index) | MALLOCX_TCACHE(cache->tcache);
}

static int
without_cache(const struct cache *cache)
{
	return MALLOCX_ARENA(cache->arena->index) | MALLOCX_TCACHE_NONE;
}

static void
plug(void *at)
{
	void **next = at;
	*next = atomic_load(&plugs);
	while (!atomic_compare_exchange_weak(&plugs, next, at))
		;
}

static void
free_plugs(void)
{
	void *at = atomic_load(&plugs) != NULL ? atomic_exchange(&plugs, NULL) : NULL;
	while (at != NULL) {
		void *next = *(void **)at;
		dallocx(at, MALLOCX_TCACHE_NONE);
		at = next;
	}
}

static void *
alloc_outside_area(const struct cache *cache, size_t size, int flags)
{
	void *at;
	if (is_direct(cache, size))
		return take_direct(cache->arena, size);
	while ((at = mallocx(size, flags)) != NULL && pages_are_in_area(at, size))
		plug(at);
	return at;
}

static bool
arena_close_area(struct allocator *, size_t holes)
{
	size_t stuck = atomic_exchange(&overdraft.stuck, 0);
	if (!pages_close_area(stuck, holes) && (stuck == 0 || !pages_close_area(0, holes)))
		return false;
	free_plugs(); /* of the area that it replaces */
	return true;
}

static void
arena_open_area(struct allocator *)
{
	pages_open_area();
	free_plugs();
}

/* Opens the area early if that may save a request which has failed. Returns true if it did. */
static bool
gives_up_area(struct allocator *a, size_t size)
{
	if (a->overdraws == OVERDRAW_NONE || pages_area_size() == 0 ||
	    (size > EXTENT_LONG && !pages_area_has(size)))
		return false;
	arena_open_area(a);
	return true;
}

/* ---- the overdraft ---- */

static bool
may_overdraw(const struct allocator *a, size_t more)
{
	size_t size = overdraft.account.size;
	if (a->overdraws == OVERDRAW_RESERVE)
		size += RESERVE_MIN + size / RESERVE_SHARE;
	if (more > size || atomic_load(&overdraft.account.used) > size - more)
		return false;
	if (a->overdraws == OVERDRAW_HALF)
		return atomic_load(&overdraft.buffers) + more <= size / 2;
	return a->overdraws != OVERDRAW_NONE;
}

/* The counts wrap around for a negative change. */
static void
count_overdrawn(struct arena *arena, size_t change)
{
	atomic_fetch_add_explicit(&arena->overdrawn, change, memory_order_relaxed);
	atomic_fetch_add_explicit(&overdraft.account.used, change, memory_order_relaxed);
	if (arena->pages.reserve != NULL)
		atomic_fetch_add_explicit(&overdraft.buffers, change, memory_order_relaxed);
}

static void *
overdraw(const struct allocator *a, size_t size)
{
	const struct cache *cache = a->state;
	size_t usable = nallocx(size, 0);
	atomic_store(&overdraft.account.capacity, pages_capacity());
	void *at = usable > 0 && may_overdraw(a, usable) ? mallocx(size, overdraft.flags) : NULL;
	if (at != NULL)
		count_overdrawn(cache->arena, usable);
	return at;
}

static NOINLINE void
repay(struct arena *arena, void *at, size_t size)
{
	count_overdrawn(arena, -nallocx(size, 0));
	sdallocx(at, size, overdraft.flags);
}

/* Returns false if the allocation would have to move. */
static bool
resize_overdrawn(const struct allocator *a, void *at, size_t old_size, size_t size)
{
	size_t from = nallocx(old_size, 0), to = nallocx(size, 0);
	if (to == 0 || (to > from && !may_overdraw(a, to - from)) ||
	    xallocx(at, size, 0, overdraft.flags) != to)
		return false;
	count_overdrawn(((const struct cache *)a->state)->arena, to - from);
	return true;
}

static void *
place_of_overdrawn(const struct allocator *a, size_t size)
{
	if (allocator_is_exhausted(a))
		return NULL;
	void *place = alloc_outside_area(a->state, size, without_cache(a->state));
	if (place == NULL) {
		size_t longest = atomic_load(&overdraft.stuck); /* one lcore at a time moves */
		atomic_store(&overdraft.stuck, RTE_MAX(longest, nallocx(size, 0)));
	}
	return place;
}

/* ---- the allocator table ---- */

static size_t
arena_usable(const struct allocator *a, size_t size)
{
	const struct cache *cache = a->state;
	if (size - 1 < SMALL_MAX)
		return cache->usable[(size - 1) / SIZE_STEP];
	return is_direct(cache, size) ? whole_pages(size) : nallocx(size, cache->flags);
}

/* first is what jemalloc has returned: NULL, or a place in the closed area. */
static NOINLINE void *
alloc_again(struct allocator *a, void *first, size_t size)
{
	struct cache *cache = a->state;
	void *at = NULL;
	if (first != NULL && is_direct(cache, size))
		return first; /* the area has been closed since */
	if (first != NULL) {
		plug(first);
		at = alloc_outside_area(cache, size, cache->flags);
	}
	if (at == NULL)
		at = overdraw(a, size);
	while (at == NULL && a->overdraws != OVERDRAW_NONE && a->reclaim != NULL &&
	       a->reclaim(a->reclaimer, size)) {
		at = alloc_outside_area(cache, size, cache->flags);
		at = at != NULL ? at : overdraw(a, size);
	}
	return at == NULL && gives_up_area(a, size) ? take(cache, size, cache->flags) : at;
}

static void *
arena_alloc(struct allocator *a, size_t size)
{
	struct cache *cache = a->state;
	void *at = take(cache, size, cache->flags);
	if (at == NULL || pages_are_in_area(at, size))
		at = alloc_again(a, at, size);
	if (at != NULL)
		a->used += arena_usable(a, size);
	return at;
}

static void
arena_release(struct allocator *a, void *at, size_t size)
{
	const struct cache *cache = a->state;
	if (at == NULL)
		return;
	a->used -= arena_usable(a, size);
	if (overdraft_contains(at))
		repay(cache->arena, at, size);
	else
		give(cache, at, size, cache->flags);
}

/* What experimental.utilization.query returns about the slab of an allocation. */
struct utilization {
	uint8_t *current; /* the slab that the next allocation of this size comes from */
	size_t free, regions, size;
	size_t all_free, all_regions; /* of all slabs of this size */
};

static bool
query_utilization(const struct arena *arena, void *at, struct utilization *u)
{
	size_t size = sizeof(*u);
	return mallctlbymib(arena->query, countof(arena->query), u, &size, &at, sizeof(at)) == 0;
}

static bool
is_in_sparse_slab(const struct arena *arena, void *at)
{
	struct utilization u;
	if (!query_utilization(arena, at, &u) || u.free == 0 || u.all_free < u.regions ||
	    (uintptr_t)at - (uintptr_t)u.current < u.size)
		return false;
	size_t average = (u.all_regions - u.all_free) * u.regions;
	return (u.regions - u.free) * u.all_regions <= average + average / MOVE_MARGIN;
}

/* It bypasses the cache, which would hand out the places that were just left. */
static void *
arena_place(struct allocator *a, void *at, size_t size)
{
	const struct cache *cache = a->state;
	if (overdraft_contains(at))
		return place_of_overdrawn(a, size);
	bool leaves = pages_are_in_area(at, size)
			      ? size < pages_area_size()
			      : !is_direct(cache, size) && is_in_sparse_slab(cache->arena, at);
	return leaves ? alloc_outside_area(cache, size, without_cache(cache)) : NULL;
}

static void *
arena_move(struct allocator *a, void *at, size_t size)
{
	const struct cache *cache = a->state;
	void *moved = arena_place(a, at, size);
	if (moved == NULL)
		return at;
	memcpy(moved, at, size);
	if (overdraft_contains(at))
		repay(cache->arena, at, size);
	else
		give(cache, at, size, without_cache(cache));
	return moved;
}

/* jemalloc may pad a long allocation with one of its pages, and begin it anywhere in the first. */
static bool
arena_grows_in_place(const struct allocator *a, void *at, size_t old_size, size_t size)
{
	const struct cache *cache = a->state;
	struct utilization u;
	if (overdraft_contains(at) || pages_are_in_area(at, size) || is_direct(cache, old_size) ||
	    is_direct(cache, size) || !query_utilization(cache->arena, at, &u))
		return false;
	size_t usable = nallocx(old_size, 0), page = RTE_MAX(u.size - usable, EXTENT_PAGE);
	uint8_t *first = RTE_PTR_ALIGN_FLOOR(at, page);
	return pages_are_free(first + u.size, nallocx(size, 0) - usable);
}

static NOINLINE void *
resize_by_copy(struct allocator *a, void *at, size_t old_size, size_t size)
{
	void *moved = arena_alloc(a, size);
	if (moved == NULL)
		return NULL;
	memcpy(moved, at, RTE_MIN(old_size, size));
	arena_release(a, at, old_size);
	return moved;
}

static void *
arena_resize(struct allocator *a, void *at, size_t old_size, size_t size)
{
	struct cache *cache = a->state;
	if (at == NULL)
		return arena_alloc(a, size);
	void *moved = NULL;
	size_t from = arena_usable(a, old_size), to = arena_usable(a, size);
	if (overdraft_contains(at))
		moved = resize_overdrawn(a, at, old_size, size) ? at : NULL;
	else if (is_direct(cache, old_size) || is_direct(cache, size))
		moved = from == to ? at : NULL;
	else
		moved = rallocx(at, size, cache->flags);
	if (moved == NULL)
		return resize_by_copy(a, at, old_size, size);
	a->used += to - from;
	return pages_are_in_area(moved, size) ? arena_move(a, moved, size) : moved;
}

/* While an area is closed the cache is not used, because it would keep places there. */
static void
arena_trim(struct allocator *a)
{
	struct cache *cache = a->state;
	bool closed = pages_area_size() > 0, begins = closed && cache->flags == with_cache(cache);
	cache->flags = closed ? without_cache(cache) : with_cache(cache);
	if (!closed)
		free_plugs(); /* of an lcore that saw the opening late */
	size_t mapped = allocator_mapped(a);
	cache->peak = RTE_MAX(cache->peak, mapped);
	if (!begins && cache->peak - mapped < TRIM_BYTES)
		return;
	mallctl("tcache.flush", NULL, NULL, &cache->tcache, sizeof(cache->tcache));
	cache->peak = allocator_mapped(a);
}

static size_t
arena_active(const struct allocator *a, bool refresh)
{
	const struct arena *arena = ((const struct cache *)a->state)->arena;
	uint64_t epoch = 1;
	size_t mib[4], count = 4, pages = 0, page_size = 0, size = sizeof(pages);
	if (refresh)
		mallctl("epoch", NULL, NULL, &epoch, sizeof(epoch));
	if (mallctl("arenas.page", &page_size, &size, NULL, 0) != 0 ||
	    mallctlnametomib("stats.arenas.0.pactive", mib, &count) != 0)
		return allocator_mapped(a);
	mib[2] = arena->index;
	return mallctlbymib(mib, count, &pages, &size, NULL, 0) == 0
		       ? pages * page_size + arena->direct + allocator_overdrawn(a)
		       : allocator_mapped(a);
}

static int
set_decay(const struct arena *arena, const char *name)
{
	size_t mib[3], count = 3;
	ssize_t at_once = 0;
	if (mallctlnametomib(name, mib, &count) != 0)
		return -ENOTSUP;
	mib[1] = arena->index;
	return -mallctlbymib(mib, count, NULL, NULL, &at_once, sizeof(at_once));
}

static int
open_cache(struct allocator *a, struct arena *arena, bool owns_arena, bool moves)
{
	struct cache *cache = rte_zmalloc("arena cache", sizeof(*cache), 0);
	size_t size = sizeof(cache->tcache);
	if (cache == NULL)
		return -ENOMEM;
	if (mallctl("tcache.create", &cache->tcache, &size, NULL, 0) != 0) {
		rte_free(cache);
		return -ENOTSUP;
	}
	cache->arena = arena;
	cache->owns_arena = owns_arena;
	cache->flags = with_cache(cache);
	for (size_t i = 0; i < countof(cache->usable); i++)
		cache->usable[i] = (uint16_t)nallocx((i + 1) * SIZE_STEP, 0);
	*a = (struct allocator){.alloc = arena_alloc,
				.resize = arena_resize,
				.release = arena_release,
				.usable = arena_usable,
				.active = arena_active,
				.move = moves ? arena_move : NULL,
				.place = moves ? arena_place : NULL,
				.grows_in_place = moves ? arena_grows_in_place : NULL,
				.close_area = arena_close_area,
				.open_area = arena_open_area,
				.trim = arena_trim,
				.mapped = &arena->pages.taken,
				.overdraft = &overdraft.account,
				.overdrawn = &arena->overdrawn,
				.lack = pages_lack(),
				.exhausted = pages_exhausted(),
				.state = cache};
	return 0;
}

static int
create_arena(struct arena *arena)
{
	extent_hooks_t *hooks = &arena->hooks;
	size_t size = sizeof(arena->index);
	arena->hooks = hooks_template;
	if (mallctl("arenas.create", &arena->index, &size, &hooks, sizeof(hooks)) != 0)
		return -ENOTSUP;
	int rc = set_decay(arena, "arena.0.dirty_decay_ms");
	return rc == 0 ? set_decay(arena, "arena.0.muzzy_decay_ms") : rc;
}

int
arena_allocator_init(struct allocator *a, int socket_id, size_t reserve)
{
	struct arena *arena = rte_zmalloc_socket("arena state", sizeof(*arena), 0, socket_id);
	if (arena == NULL)
		return -ENOMEM;
	if (!pages_open(&arena->pages, socket_id, reserve)) {
		rte_free(arena);
		return -ENOMEM;
	}
	overdraft.account.node_grows = mapping_is_chosen();
	size_t size = countof(arena->query);
	bool moves = mallctlnametomib("experimental.utilization.query", arena->query, &size) == 0;
	int rc = create_arena(arena);
	return rc == 0 ? open_cache(a, arena, true, moves) : rc;
}

int
arena_allocator_share(struct allocator *a, const struct allocator *first)
{
	const struct cache *cache = first->state;
	return open_cache(a, cache->arena, false, first->move != NULL);
}

size_t
arena_take_rest(void)
{
	pages_take_rest();
	size_t capacity = pages_capacity();
	atomic_store(&overdraft.account.capacity, capacity);
	return capacity;
}

void
arena_purge_eal(void)
{
	pages_purge_eal();
}

void
arena_fault_ahead(void)
{
	pages_fault_ahead();
}

int
arena_open_overdraft(size_t size)
{
	if (size > SIZE_MAX / 4 || !overdraft_map(OVERDRAFT_SPACE * size + OVERDRAFT_SPACE_MIN))
		return -ENOMEM;
	int rc = create_arena(&overdraft.arena);
	if (rc < 0)
		return rc;
	overdraft.flags = MALLOCX_ARENA(overdraft.arena.index) | MALLOCX_TCACHE_NONE;
	overdraft.account.size = size;
	return 0;
}

void
arena_allocator_close(struct allocator *a)
{
	struct cache *cache = a->state;
	size_t mib[3], count = 3;
	if (cache == NULL)
		return;
	arena_open_area(a);
	mallctl("tcache.destroy", NULL, NULL, &cache->tcache, sizeof(cache->tcache));
	if (cache->owns_arena && !cache->arena->has_mapped &&
	    mallctlnametomib("arena.0.destroy", mib, &count) == 0) {
		mib[1] = cache->arena->index;
		mallctlbymib(mib, count, NULL, NULL, NULL, 0);
	}
	rte_free(cache);
	a->state = NULL;
}

bool
arena_abandon_some(void)
{
	if (pages_abandon_some())
		return true;
	overdraft_abandon();
	return false;
}
