/* app/db/cmd/admin/reply_cache.c - one pointer and one flag per kind; fresh is stored last and
 * loaded first. */
#include "app/db/cmd/admin/reply_cache.h"

#include "app/db/cmd/command.h"

enum reply_cache_kind
reply_cache_kind_of(const struct span *argv, uint32_t argc, bool tls)
{
	if (argc != 2)
		return REPLY_CACHE_KIND_COUNT;
	if (span_is(argv[1], "slots"))
		return tls ? REPLY_CACHE_TLS_SLOTS : REPLY_CACHE_SLOTS;
	if (span_is(argv[1], "nodes"))
		return tls ? REPLY_CACHE_TLS_NODES : REPLY_CACHE_NODES;
	return span_is(argv[1], "shards") ? REPLY_CACHE_SHARDS : REPLY_CACHE_KIND_COUNT;
}

bool
reply_cache_has(const struct reply_cache *reply_cache, enum reply_cache_kind kind)
{
	return reply_cache != NULL && kind < REPLY_CACHE_KIND_COUNT &&
	       atomic_load_explicit(&reply_cache->fresh[kind], memory_order_acquire);
}

struct cached_reply *
reply_cache_get(const struct reply_cache *reply_cache, enum reply_cache_kind kind)
{
	if (reply_cache == NULL || kind >= REPLY_CACHE_KIND_COUNT)
		return NULL;
	return atomic_load_explicit(&reply_cache->text[kind], memory_order_acquire);
}

void
cached_reply_write(struct cached_reply *text, struct resp_writer *w)
{
	struct span bytes = w->protocol == 3
				    ? (struct span){text->bytes + text->len[0], text->len[1]}
				    : (struct span){text->bytes, text->len[0]};
	atomic_fetch_add(&text->references, 1);
	resp_raw_reference(w, bytes, cached_reply_release, text->cache, text);
}

void
cached_reply_release(void *reply_cache, void *cached_reply)
{
	struct reply_cache *cache = reply_cache;
	struct cached_reply *text = cached_reply;
	if (atomic_fetch_sub(&text->references, 1) > 1)
		return;
	struct cached_reply *first = atomic_load(&cache->unused);
	do
		text->next_unused = first;
	while (!atomic_compare_exchange_weak(&cache->unused, &first, text));
}

struct cached_reply *
reply_cache_take_unused(struct reply_cache *reply_cache)
{
	if (atomic_load_explicit(&reply_cache->unused, memory_order_relaxed) == NULL)
		return NULL;
	return atomic_exchange(&reply_cache->unused, NULL);
}

struct cached_reply *
reply_cache_put(struct reply_cache *reply_cache, enum reply_cache_kind kind,
		struct cached_reply *text)
{
	if (text != NULL) {
		atomic_init(&text->references, 1);
		text->cache = reply_cache;
	}
	struct cached_reply *old =
		atomic_load_explicit(&reply_cache->text[kind], memory_order_relaxed);
	atomic_store_explicit(&reply_cache->text[kind], text, memory_order_release);
	atomic_store_explicit(&reply_cache->fresh[kind], text != NULL, memory_order_release);
	return old;
}

void
reply_cache_invalidate(struct reply_cache *reply_cache, enum reply_cache_kind kind)
{
	atomic_store_explicit(&reply_cache->fresh[kind], false, memory_order_release);
}
