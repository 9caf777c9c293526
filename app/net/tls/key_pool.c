/* app/net/tls/key_pool.c - a page begins with its header, which a key finds by rounding down. */
#include "app/net/tls/key_pool.h"

#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include "proto/base/prefetch.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

#define PAGE_BYTES ((size_t)2 << 20)

struct key_page {
	LIST_ENTRY(key_page) link;
	void **freed; /* a chain of places; if it is empty, the first count places are in use */
	size_t count;
	alignas(CACHE_LINE) uint8_t places[];
};

static size_t
keys_per_page(const struct key_pool *pool)
{
	return (PAGE_BYTES - sizeof(struct key_page)) / pool->key_size;
}

static void
add_page(struct key_pool *pool)
{
	uint8_t *at = mmap(NULL, 2 * PAGE_BYTES, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (at == MAP_FAILED)
		return;
	size_t before = -(uintptr_t)at % PAGE_BYTES;
	struct key_page *page = (void *)(at + before);
	if (before > 0)
		munmap(at, before);
	munmap(at + before + PAGE_BYTES, PAGE_BYTES - before);
#ifdef __SANITIZE_ADDRESS__ /* keys point into the heap */
	__lsan_register_root_region(page, PAGE_BYTES);
#endif
	madvise(page, PAGE_BYTES, MADV_HUGEPAGE); /* small pages work too */
	LIST_INSERT_HEAD(&pool->open, page, link);
}

static void *
take_from(const struct key_pool *pool, struct key_page *page)
{
	void *key = page->freed;
	if (key != NULL)
		page->freed = *page->freed;
	else
		key = page->places + page->count * pool->key_size;
	if (++page->count == keys_per_page(pool))
		LIST_REMOVE(page, link);
	return key;
}

void *
key_pool_take(struct key_pool *pool)
{
	pthread_mutex_lock(&pool->lock);
	if (LIST_EMPTY(&pool->open))
		add_page(pool);
	void *key = LIST_EMPTY(&pool->open) ? NULL : take_from(pool, LIST_FIRST(&pool->open));
	pthread_mutex_unlock(&pool->lock);
	return key;
}

void
key_pool_give(struct key_pool *pool, void *key)
{
	struct key_page *page = (void *)((uintptr_t)key & ~(PAGE_BYTES - 1));
	explicit_bzero(key, pool->key_size);
	pthread_mutex_lock(&pool->lock);
	*(void **)key = page->freed;
	page->freed = key;
	if (page->count-- == keys_per_page(pool))
		LIST_INSERT_HEAD(&pool->open, page, link);
	if (page->count == 0 && LIST_NEXT(LIST_FIRST(&pool->open), link) != NULL) {
		LIST_REMOVE(page, link);
#ifdef __SANITIZE_ADDRESS__
		__lsan_unregister_root_region(page, PAGE_BYTES);
#endif
		munmap(page, PAGE_BYTES);
	}
	pthread_mutex_unlock(&pool->lock);
}
