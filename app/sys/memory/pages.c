/* app/sys/memory/pages.c - keeps the free pages of each NUMA node, and gets more blocks. */
#include "app/sys/memory/pages.h"

#include <pthread.h>
#include <stdint.h>
#include <sys/mman.h>

#include <rte_common.h>
#include <rte_cycles.h>
#include <rte_lcore.h>
#include <rte_malloc.h>
#include <rte_memory.h>

#include "app/sys/memory/eal_heap.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/memory/obstacles.h"
#include "app/sys/memory/shared.h"
#include "proto/base/compiler.h"
#include "proto/base/prng.h"

#define BLOCK_MIN      ((size_t)1 << 20)
#define BLOCK_OVERHEAD ((size_t)3 * EXTENT_PAGE) /* for EAL's header, and to align both ends */
#define BLOCK_SHARE    8u                        /* a new block is 1/8 of the pool */
/* 1/32 of the pool and at least 4 MB should be free in long ranges. That serves the commands
 * that maxmemory does not refuse, and the writes that come while keys are evicted or moved. */
#define HEADROOM_SHARE 32u
#define HEADROOM_MIN   ((size_t)4 << 20)
/* With less than half of it, nothing moves back from the overdraft. */
#define EXHAUSTED_SHARE 2u
/* Deleted keys leave scattered holes, so several times the missing bytes have to be freed. */
#define LACK_FACTOR 4u
/* pages_take_rest() leaves so much to the control lcore and the drivers, until the pool is full. */
#define LEFT_SHARE 8u
#define LEFT_MIN   ((size_t)16 << 20)
/* Even then so much stays in EAL's heap, for the mail of CONFIG SET and of CLUSTER commands. */
#define LEFT_ALWAYS ((size_t)1 << 20)
/* Emptying an area takes a pass over all keys, so it has 1/64 of the pool more than was asked for.
 * The next is due when no range has half of that. */
#define AREA_SHARE   64u
#define AREA_CHOICES 8u   /* the best of so many places is closed */
#define BLOCKS_MAX   256u /* later blocks get no areas */
#define ABANDON_STEP ((size_t)16 << 20)
#define FAULT_AHEAD  (2 * PURGE_WINDOW)
#ifndef MADV_POPULATE_WRITE /* glibc 2.34 lacks it */
#define MADV_POPULATE_WRITE 23
#endif

struct range {
	uint8_t *at;
	size_t size;
	bool is_reserve; /* it is listed only to be abandoned */
};

/* A process has one pool, as it has one heap of EAL.
 * NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables) */
static struct {
	pthread_mutex_t lock;
	struct extents sockets[RTE_MAX_NUMA_NODES];
	unsigned sockets_used; /* the others have no block */
	size_t total;
	size_t promised;      /* what total can reach, as pages_take_rest() has found */
	struct range *blocks; /* BLOCKS_MAX, shared with the keepers; unused ones are empty */
	unsigned block_count;
	struct extents area_free; /* the free ranges of the closed area */
	size_t area_for;          /* the size that it was closed for, or 0 */
	size_t refused_from;      /* EAL has lately refused blocks of this size and more, */
	uint64_t refused_at;      /* and is not asked for them for 1 s from this time (TSC) */
	struct purge purge;
	struct obstacles obstacles;
	bool ignores_obstacles; /* see best_place() */
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct {
	_Atomic size_t bytes;
	_Atomic bool exhausted;
} __rte_cache_aligned lack; /* every write reads it */

static struct {
	_Atomic(uint8_t *) at;
	_Atomic size_t size;
} __rte_cache_aligned area; /* every allocation reads it */
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

static struct extents *
extents_of(const void *at)
{
	if (rte_socket_count() == 1 || mapping_is_chosen())
		return &pool.sockets[0];
	return &pool.sockets[rte_mem_virt2memseg_list(at)->socket_id];
}

/* Memory of the other sockets is slower, and better than none. */
static void *
take_near(size_t size, int socket_id)
{
	void *at = rte_malloc_socket("pages", size, EXTENT_PAGE, socket_id);
	if (at == NULL && rte_socket_count() > 1)
		at = rte_malloc_socket("pages", size, EXTENT_PAGE, SOCKET_ID_ANY);
	return at;
}

static void
list_block(struct range block)
{
	if (pool.blocks != NULL && pool.block_count < BLOCKS_MAX)
		pool.blocks[pool.block_count++] = block;
}

static bool
add_block(size_t size, int socket_id)
{
	size = RTE_ALIGN_CEIL(size, mapping_is_chosen() ? PURGE_WINDOW : EXTENT_PAGE);
	if (!mapping_is_chosen() && pool.promised > 0 && pool.total + size > pool.promised)
		return false;
	void *at = mapping_is_chosen() ? mapping_grow(size) : take_near(size, socket_id);
	if (at == NULL)
		return false;
	struct extents *set = extents_of(at);
	extents_give(set, at, size);
	pool.sockets_used = RTE_MAX(pool.sockets_used, (unsigned)(set - pool.sockets) + 1);
	pool.total += size;
	list_block((struct range){.at = at, .size = size});
	return true;
}

/* Adds a block of at least this size. Once the memory is used up, each further request would cost
 * a search or system calls, so there is only one for each size and second. */
static bool
grow(size_t least, int socket_id)
{
	least = RTE_MAX(least, BLOCK_MIN);
	if (rte_rdtsc() - pool.refused_at >= rte_get_tsc_hz()) /* also if the TSC has gone back */
		pool.refused_from = SIZE_MAX;
	size_t size = RTE_MAX(least, pool.total / BLOCK_SHARE);
	for (; least < pool.refused_from; size = RTE_MAX(least, size / 2)) {
		if (size >= pool.refused_from)
			continue;
		if (add_block(size, socket_id))
			return true;
		pool.refused_from = size;
		pool.refused_at = rte_rdtsc();
	}
	return false;
}

/* Returns by how much the long free ranges fall short of wanted bytes. */
static size_t
missing(size_t wanted)
{
	for (unsigned i = 0; i < pool.sockets_used; i++)
		wanted -= RTE_MIN(wanted, pool.sockets[i].long_bytes);
	return wanted;
}

static size_t
headroom_of(size_t total)
{
	return RTE_MAX(HEADROOM_MIN, total / HEADROOM_SHARE);
}

static size_t
headroom(void)
{
	return headroom_of(pool.total);
}

/* The closed area's ranges count, because they will be available before the headroom is used up. */
static size_t
missing_headroom(void)
{
	size_t bytes = missing(headroom());
	return bytes - RTE_MIN(bytes, pool.area_free.long_bytes);
}

static void
publish_lack(void)
{
	size_t bytes = LACK_FACTOR * missing_headroom();
	bool exhausted = missing(headroom() / EXHAUSTED_SHARE) > 0;
	if (atomic_load_explicit(&lack.bytes, memory_order_relaxed) != bytes)
		atomic_store_explicit(&lack.bytes, bytes, memory_order_relaxed);
	if (atomic_load_explicit(&lack.exhausted, memory_order_relaxed) != exhausted)
		atomic_store_explicit(&lack.exhausted, exhausted, memory_order_relaxed);
}

static void *
take_from(struct extents *set, void *at, size_t size, size_t alignment)
{
	return at != NULL ? extents_take_at(set, at, size) : extents_take(set, size, alignment);
}

static void *
take_free(int socket_id, void *at, size_t size, size_t alignment)
{
	unsigned near = rte_socket_count() > 1 && socket_id > 0 ? (unsigned)socket_id : 0;
	void *taken = NULL;
	for (unsigned i = 0; i < RTE_MAX_NUMA_NODES && taken == NULL; i++)
		taken = take_from(&pool.sockets[(near + i) % RTE_MAX_NUMA_NODES], at, size,
				  alignment);
	return taken;
}

static void
keep_headroom(int socket_id)
{
	while (missing_headroom() > 0 && grow(BLOCK_MIN, socket_id))
		;
	publish_lack();
}

static void *
take_shared(int socket_id, void *at, size_t size, size_t alignment)
{
	pthread_mutex_lock(&pool.lock);
	void *taken = take_free(socket_id, at, size, alignment);
	if (taken == NULL && at == NULL && grow(size + alignment - EXTENT_PAGE, socket_id))
		taken = take_free(socket_id, NULL, size, alignment);
	if (taken != NULL) {
		obstacles_add(&pool.obstacles, (uintptr_t)taken, size);
		purge_note(&pool.purge, taken, size);
	}
	keep_headroom(socket_id);
	pthread_mutex_unlock(&pool.lock);
	return taken;
}

static bool
purge_pool(enum purge_kind kind, void *at, size_t size)
{
	pool.purge = (struct purge){.kind = kind, .free = extents_of(at), .lock = &pool.lock};
	return purge_open(&pool.purge, at, size);
}

static bool
open_mapping(void)
{
	size_t size;
	void *at = mapping_open(&size);
	return at != NULL && purge_pool(PURGE_HUGE, at, size);
}

/* The keepers keep only the bytes that were asked for, which hold the first allocations. */
static void *
map_reserve(struct page_user *user)
{
	size_t kept = user->reserve_size;
	uint8_t *at = mapping_for_buffers(&user->reserve_size);
	user->reserve_purge = (struct purge){
		.kind = PURGE_SHARED, .free = &user->reserve_free, .lock = &user->reserve_lock};
	if (at == NULL || !purge_open(&user->reserve_purge, at, user->reserve_size))
		return NULL;
	list_block((struct range){at + kept, user->reserve_size - kept, .is_reserve = true});
	return at;
}

bool
pages_open(struct page_user *user, int socket_id, size_t reserve)
{
	*user = (struct page_user){.socket_id = socket_id, .reserve_size = reserve};
	pthread_mutex_init(&user->reserve_lock, NULL);
	if (pool.blocks == NULL)
		pool.blocks = shared_map(BLOCKS_MAX * sizeof(*pool.blocks));
	if (mapping_is_chosen() && pool.purge.windows == NULL && !open_mapping())
		return false;
	if (reserve == 0)
		return true;
	user->reserve = mapping_is_chosen() ? map_reserve(user) : take_near(reserve, socket_id);
	if (user->reserve != NULL)
		extents_give(&user->reserve_free, user->reserve, user->reserve_size);
	return user->reserve != NULL;
}

void *
pages_take(struct page_user *user, void *at, size_t size, size_t alignment)
{
	void *taken = NULL;
	if (user->reserve != NULL) {
		pthread_mutex_lock(&user->reserve_lock);
		taken = take_from(&user->reserve_free, at, size, alignment);
		if (taken != NULL)
			purge_note(&user->reserve_purge, taken, size);
		pthread_mutex_unlock(&user->reserve_lock);
	}
	if (taken == NULL)
		taken = take_shared(user->socket_id, at, size, alignment);
	user->taken += taken != NULL ? size : 0;
	return taken;
}

void
pages_give(struct page_user *user, void *at, size_t size)
{
	user->taken -= size;
	if ((uintptr_t)at - (uintptr_t)user->reserve < user->reserve_size) {
		pthread_mutex_lock(&user->reserve_lock);
		extents_give(&user->reserve_free, at, size);
		purge_note(&user->reserve_purge, at, size);
		pthread_mutex_unlock(&user->reserve_lock);
		return;
	}
	pthread_mutex_lock(&pool.lock);
	obstacles_remove(&pool.obstacles, (uintptr_t)at, size);
	extents_give(pages_are_in_area(at, size) ? &pool.area_free : extents_of(at), at, size);
	purge_note(&pool.purge, at, size);
	publish_lack();
	pthread_mutex_unlock(&pool.lock);
}

bool
pages_are_free(void *at, size_t size)
{
	pthread_mutex_lock(&pool.lock);
	size_t found;
	bool begins = extents_from(extents_of((uint8_t *)at - 1), at, &found) == at;
	pthread_mutex_unlock(&pool.lock);
	return begins && found >= size;
}

/* ---- the closed area ---- */

/* Returns a random place for size bytes within one block, or NULL. */
static uint8_t *
random_place(struct prng *prng, size_t size)
{
	size_t places = 0;
	uint8_t *place = NULL;
	for (unsigned i = 0; i < pool.block_count; i++) {
		const struct range *block = &pool.blocks[i];
		if (block->size < size || block->is_reserve)
			continue;
		size_t more = block->size - size + 1;
		places += more;
		size_t drawn = prng_below(prng, places);
		place = drawn < more ? block->at + RTE_ALIGN_FLOOR(drawn, EXTENT_PAGE) : place;
	}
	return place;
}

/* Returns the best of some random places, or NULL. There are two rules, and an area that could not
 * be emptied switches to the other:
 *
 * - The fewest obstacles, then the most free bytes. This misses short allocations that cannot move.
 * - The most free bytes. This favours the surroundings of an obstacle once a pass has emptied them.
 */
static uint8_t *
best_place(size_t size)
{
	uint8_t *best = NULL, *at;
	size_t least_blocked = SIZE_MAX, most_free = 0;
	struct prng prng;
	prng_seed(&prng, rte_rdtsc());
	for (unsigned i = 0; i < AREA_CHOICES && (at = random_place(&prng, size)) != NULL; i++) {
		size_t blocked = pool.ignores_obstacles
					 ? 0
					 : obstacles_bytes_at(&pool.obstacles, (uintptr_t)at, size);
		if (blocked > least_blocked)
			continue;
		size_t bytes = extents_bytes_at(extents_of(at), at, size);
		if (blocked < least_blocked || bytes > most_free) {
			best = at;
			least_blocked = blocked;
			most_free = bytes;
		}
	}
	return best;
}

static bool
has_range(size_t size)
{
	bool found = false;
	for (unsigned i = 0; i < RTE_MAX_NUMA_NODES && !found; i++)
		found = extents_have(&pool.sockets[i], size);
	return found;
}

/* Opens the closed area, and closes the one at an address unless that is NULL. */
static void
set_area(uint8_t *at, size_t size)
{
	if (area.at != NULL) {
		extents_move_all(&pool.area_free, extents_of(area.at));
		purge_note(&pool.purge, area.at, area.size);
	}
	area.at = at;
	area.size = size;
	if (at != NULL)
		extents_move_at(extents_of(at), at, size, &pool.area_free);
	publish_lack();
}

static size_t
free_bytes(void)
{
	size_t bytes = pool.area_free.bytes;
	for (unsigned i = 0; i < RTE_MAX_NUMA_NODES; i++)
		bytes += pool.sockets[i].bytes;
	return bytes;
}

bool
pages_close_area(size_t size, size_t holes)
{
	pthread_mutex_lock(&pool.lock);
	size_t more = pool.total / AREA_SHARE, whole = RTE_ALIGN_CEIL(size + more, EXTENT_PAGE);
	bool wanted = !has_range(RTE_MAX(size + EXTENT_PAGE, more / 2));
	bool fits = whole + headroom() <= free_bytes() + holes;
	uint8_t *at = wanted && fits ? best_place(whole) : NULL;
	if (at != NULL) {
		set_area(at, whole);
		pool.area_for = size;
	}
	pthread_mutex_unlock(&pool.lock);
	return at != NULL;
}

bool
pages_area_has(size_t size)
{
	pthread_mutex_lock(&pool.lock);
	bool found = extents_have(&pool.area_free, size);
	pthread_mutex_unlock(&pool.lock);
	return found;
}

void
pages_open_area(void)
{
	pthread_mutex_lock(&pool.lock);
	set_area(NULL, 0);
	/* jemalloc pads a long allocation with a page. */
	if (pool.area_for > 0 && !has_range(pool.area_for + EXTENT_PAGE))
		pool.ignores_obstacles = !pool.ignores_obstacles;
	pool.area_for = 0;
	pthread_mutex_unlock(&pool.lock);
}

ALWAYS_INLINE size_t
pages_area_size(void)
{
	return atomic_load_explicit(&area.size, memory_order_relaxed);
}

ALWAYS_INLINE bool
pages_are_in_area(const void *at, size_t size)
{
	uintptr_t first = (uintptr_t)atomic_load_explicit(&area.at, memory_order_relaxed);
	return (uintptr_t)at < first + pages_area_size() && first < (uintptr_t)at + size;
}

/* ---- the whole pool ---- */

/* A node that lacks pages refuses writes, so nothing else may find that a limit has been raised. */
static void
follow_limits(void)
{
	size_t limit = mapping_limit();
	pthread_mutex_lock(&pool.lock);
	pool.promised = limit;
	keep_headroom(SOCKET_ID_ANY);
	pthread_mutex_unlock(&pool.lock);
}

/* Returns the bytes that were free in the socket's heap. No block spans two of EAL's memseg lists,
 * which hold 16 GB of 2 MB pages each. */
static size_t
take_rest_of(int socket_id)
{
	struct rte_malloc_socket_stats stats;
	if (rte_malloc_get_socket_stats(socket_id, &stats) != 0)
		return 0;
	size_t bytes = stats.heap_freesz_bytes;
	size_t wanted = bytes - RTE_MIN(bytes, RTE_MAX(LEFT_MIN, bytes / LEFT_SHARE));
	while (wanted > 0 && stats.greatest_free_size >= BLOCK_MIN) {
		size_t size = RTE_MIN(wanted, stats.greatest_free_size - BLOCK_OVERHEAD);
		if (!add_block(size, socket_id) ||
		    rte_malloc_get_socket_stats(socket_id, &stats) != 0)
			break;
		wanted -= size;
	}
	return bytes;
}

void
pages_take_rest(void)
{
	if (mapping_is_chosen()) {
		follow_limits();
		return;
	}
	eal_heap_close();
	pthread_mutex_lock(&pool.lock);
	size_t before = pool.total, rest = 0;
	for (unsigned i = 0; i < rte_socket_count(); i++)
		rest += take_rest_of(rte_socket_id_by_idx(i));
	pool.promised = before + rest - RTE_MIN(rest, LEFT_ALWAYS);
	publish_lack();
	pthread_mutex_unlock(&pool.lock);
}

/* Without hugepages, EAL has one list of segments. */
void
pages_purge_eal(void)
{
	const struct rte_memseg_list *list =
		pool.block_count > 0 ? rte_mem_virt2memseg_list(pool.blocks[0].at) : NULL;
	if (list != NULL)
		purge_pool(PURGE_SHARED, list->base_va, list->len);
}

void
pages_fault_ahead(void)
{
	/* A page lands on the NUMA node of the thread that takes its fault. */
	if (!mapping_is_chosen() || rte_socket_count() > 1)
		return;
	pthread_mutex_lock(&pool.lock);
	size_t from = pool.purge.noted_end * PURGE_WINDOW;
	size_t to = RTE_MIN(from + FAULT_AHEAD, pool.total);
	pthread_mutex_unlock(&pool.lock);
	if (from < to) /* Linux before 5.14 refuses it, and the lcore then takes the faults */
		madvise(pool.purge.base + from, to - from, MADV_POPULATE_WRITE);
}

size_t
pages_capacity(void)
{
	pthread_mutex_lock(&pool.lock);
	size_t bytes = pool.promised;
	pthread_mutex_unlock(&pool.lock);
	return bytes - RTE_MIN(bytes, headroom_of(bytes));
}

const _Atomic size_t *
pages_lack(void)
{
	return &lack.bytes;
}

const _Atomic bool *
pages_exhausted(void)
{
	return &lack.exhausted;
}

/* EAL's memory is a file, so unmapping it would free nothing. A step ends at a page boundary. */
bool
pages_abandon_some(void)
{
	for (unsigned i = 0; pool.blocks != NULL && i < BLOCKS_MAX; i++) {
		struct range *block = &pool.blocks[i];
		if (block->size == 0)
			continue;
		bool is_private = mapping_is_chosen() && !block->is_reserve;
		size_t page = mapping_is_chosen() ? PURGE_WINDOW
						  : rte_mem_virt2memseg_list(block->at)->page_sz;
		size_t step = RTE_MAX(ABANDON_STEP, page);
		/* A reserve is nearly all unused addresses, which would take very many steps. */
		size_t size = block->is_reserve
				      ? block->size
				      : RTE_MIN(block->size, step - (uintptr_t)block->at % step);
		uint8_t *from = RTE_PTR_ALIGN_CEIL(block->at, page);
		block->at += size;
		block->size -= size;
		uint8_t *to = RTE_PTR_ALIGN_FLOOR(block->at, page);
		if (from < to)
			madvise(from, (size_t)(to - from),
				is_private ? MADV_DONTNEED : MADV_REMOVE);
		return true;
	}
	return false;
}
