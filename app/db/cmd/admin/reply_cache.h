/* app/db/cmd/admin/reply_cache.h - whole replies of CLUSTER SLOTS, SHARDS and NODES, made once by
 * the control lcore, copied by all data lcores.
 *
 *     app/node/cluster/replies.h          data lcores (cmd_cluster.c)
 *     reply_cache_put()                   reply_cache_has() is true: the call is answered here
 *     reply_cache_invalidate()            it is false: the call goes to control, which caches anew
 *
 * B1  A reply never changes once it is cached. One that was replaced is kept until every
 *     data lcore has passed a loop boundary since: what reply_cache_get() returns is
 *     good for the rest of the turn.
 * B2  After an invalidation, newly routed calls go to control. A call that was routed before still
 *     runs, with the reply that was valid then.
 * Writer: the control lcore. Readers: all.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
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

struct cached_reply {
	size_t len[2]; /* in RESP2, in RESP3 */
	uint8_t bytes[];
};

struct reply_cache {
	_Atomic(const struct cached_reply *) text[REPLY_CACHE_KIND_COUNT];
	atomic_bool fresh[REPLY_CACHE_KIND_COUNT];
};

/* Returns the kind of a CLUSTER command's reply; REPLY_CACHE_KIND_COUNT if it is not cached. */
enum reply_cache_kind reply_cache_kind_of(const struct span *argv, uint32_t argc, bool tls);

/* Returns whether a fresh reply is cached. Any lcore may call it; reply_cache may be NULL. */
bool reply_cache_has(const struct reply_cache *reply_cache, enum reply_cache_kind kind);
/* Returns the reply that was cached last (B1), or an empty span if there is none yet. */
struct span reply_cache_get(const struct reply_cache *reply_cache, enum reply_cache_kind kind,
			    uint8_t protocol);

/* Only the control lcore calls these. reply_cache_put() does not copy text. It returns the reply
 * that it replaced, or NULL, which the caller frees when B1 allows it. */
const struct cached_reply *reply_cache_put(struct reply_cache *reply_cache,
					   enum reply_cache_kind kind,
					   const struct cached_reply *text);
void reply_cache_invalidate(struct reply_cache *reply_cache, enum reply_cache_kind kind);
