/* app/net/tls/key_pool.h - memory for the keys of connections, in transparent hugepages. In libc's
 * heap, each record of a node with many connections would miss the TLB.
 *
 * The memory is private to the process. Any thread may call these functions. They take a mutex, and
 * may make system calls.
 */
#pragma once
#include <pthread.h>
#include <stddef.h>
#include <sys/queue.h>

/* Set the first two fields, and zero the other. */
struct key_pool {
	pthread_mutex_t lock;
	size_t key_size;            /* a multiple of CACHE_LINE */
	LIST_HEAD(, key_page) open; /* the pages that have room */
};

/* Returns a place that is aligned to a cache line, or NULL without memory. */
void *key_pool_take(struct key_pool *pool);
/* Wipes a place and frees it. An empty page returns to the kernel, unless no other has room. */
void key_pool_give(struct key_pool *pool, void *key);
