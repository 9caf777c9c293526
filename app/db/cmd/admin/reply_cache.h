/* app/db/cmd/admin/reply_cache.h - whole replies of CLUSTER SLOTS, SHARDS and NODES, made once by
 * the control lcore, sent by all data lcores.
 *
 *     app/node/cluster/replies.h          data lcores (cmd_cluster.c)
 *     reply_cache_put()                   reply_cache_has() is true: the call is answered here
 *     reply_cache_invalidate()            it is false: the call goes to control, which caches anew
 *
 * - Rule "Cached replies never change". A reply never changes once it is cached. One that was
 *   replaced is kept until every data lcore has passed a loop boundary since: what
 *   reply_cache_get() returns is good for the rest of the turn.
 * - After an invalidation, newly routed calls go to control. A call that was routed before still
 *   runs, with the reply that was valid then.
 * Send queues refer to a long reply, so that any number of slow readers share one copy. The lcore
 * that drops the last reference lists the reply as unused, and the control lcore frees it.
 * Writer: the control lcore. Readers: all.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

enum reply_cache_kind {
	REPLY_CACHE_SLOTS,
	REPLY_CACHE_SHARDS,
	REPLY_CACHE_NODES,
	REPLY_CACHE_TLS_SLOTS, /* these two have the ports for TLS clients */
	REPLY_CACHE_TLS_NODES,
	REPLY_CACHE_KIND_COUNT
};

struct resp_writer;

struct cached_reply {
	_Atomic uint64_t references; /* one of the cache, and those of send queues */
	struct reply_cache *cache;
	struct cached_reply *next_unused;
	size_t len[2]; /* in RESP2, in RESP3 */
	uint8_t bytes[];
};

struct reply_cache {
	_Atomic(struct cached_reply *) text[REPLY_CACHE_KIND_COUNT];
	atomic_bool fresh[REPLY_CACHE_KIND_COUNT];
	_Atomic(struct cached_reply *) unused;
};

/* Returns the kind of a CLUSTER command's reply; REPLY_CACHE_KIND_COUNT if it is not cached. */
enum reply_cache_kind reply_cache_kind_of(const struct span *argv, uint32_t argc, bool tls);

/* Returns whether a fresh reply is cached. Any lcore may call it; reply_cache may be NULL. */
bool reply_cache_has(const struct reply_cache *reply_cache, enum reply_cache_kind kind);
/* Returns the reply that was cached last (rule "Cached replies never change"), or NULL if there is
 * none yet. */
struct cached_reply *reply_cache_get(const struct reply_cache *reply_cache,
				     enum reply_cache_kind kind);
/* Writes the reply in the writer's protocol. */
void cached_reply_write(struct cached_reply *text, struct resp_writer *w);
/* Drops a reference, on any lcore. The signature is that of struct resp_sink's release. */
void cached_reply_release(void *reply_cache, void *cached_reply);

/* Only the control lcore calls these. reply_cache_put() does not copy text. It returns the reply
 * that it replaced, or NULL, which the caller releases when every data lcore has ended its turn. */
struct cached_reply *reply_cache_put(struct reply_cache *reply_cache, enum reply_cache_kind kind,
				     struct cached_reply *text);
/* Returns the list of replies that have lost their last reference, for the caller to free. */
struct cached_reply *reply_cache_take_unused(struct reply_cache *reply_cache);
void reply_cache_invalidate(struct reply_cache *reply_cache, enum reply_cache_kind kind);
