/* app/node/cluster/replies.h - when the cached replies of CLUSTER SLOTS, SHARDS and NODES
 * (app/db/cmd/admin/reply_cache.h) are made, invalidated and freed.
 *
 *     call without a cached reply --> replies_answer(): renders it for RESP2 and RESP3, caches it
 *     cluster step, command       --> replies_follow(): invalidates what has changed
 *     reply was replaced          --> replies_unquiesced(), replies_quiesced(n) .. n is answered:
 *                                     replies_release(n) frees it once no client needs it
 *
 * - Rule "Invalidate first". A change of the configuration invalidates all three replies before any
 *   client or node learns of the change, so no client that knows of it can read an older state
 *   afterwards.
 * - Rule "Age of a reply". SHARDS and NODES also show offsets and times of pings, which may be up
 *   to REPLIES_AGE_MS old.
 * However many clients ask, a reply is rendered once per change, or ten times a second, and else
 * shared. Used by the control lcore only.
 */
#pragma once
#include <stdint.h>

#include "app/db/cmd/admin/reply_cache.h"
#include "app/db/store/buffer.h"
#include "cluster/cluster.h"

struct allocator;
struct resp_writer;

#define REPLIES_AGE_MS 100
/* How many replaced replies may wait for a data lcore that does not pass its loop boundary; beyond
 * that nothing is cached. */
#define REPLIES_KEPT_MAX 32

struct kept_text {
	struct cached_reply *text;
	uint64_t quiesce; /* 0: no quiesce request was sent yet */
};

struct replies_basis { /* the facts that the cached replies were made from */
	uint64_t version;
	enum endpoint_type endpoint;
	bool has_data;
};

struct replies {
	struct reply_cache reply_cache;
	struct allocator *allocator;
	struct replies_basis basis;
	uint64_t made_ms[REPLY_CACHE_KIND_COUNT];
	uint64_t made; /* how many were rendered since the start */
	/* The additional places are for replies_close(). */
	struct kept_text kept[REPLIES_KEPT_MAX + REPLY_CACHE_KIND_COUNT];
	unsigned kept_count, unquiesced;
	struct buffer scratch;
};

void replies_init(struct replies *r, struct allocator *allocator);
/* Frees all replies. Call it when no data lcore runs, and their send queues are gone. */
void replies_close(struct replies *r);
/* Writes the cached reply, and renders it first if there is none. False: nothing was written,
 * because there is no memory or too many replaced replies wait. */
bool replies_answer(struct replies *r, enum reply_cache_kind kind, const struct cluster *c,
		    const struct cluster_facts *facts, struct resp_writer *w);
/* Invalidates the replies if the view has changed (rule "Invalidate first"). Call it after each
 * step and command. */
void replies_follow(struct replies *r, const struct cluster *c, const struct cluster_facts *facts);
/* Invalidates replies that have become too old (rule "Age of a reply"). Once per turn. */
void replies_age(struct replies *r, uint64_t now_ms);
/* True: replies were replaced, and no quiesce request was sent since. Send one and pass its
 * number. */
bool replies_unquiesced(const struct replies *r);
void replies_quiesced(struct replies *r, uint64_t number);
/* The quiesce request with this number was answered: releases the replies that waited for it, and
 * frees those that no send queue refers to. Once per turn. */
void replies_release(struct replies *r, uint64_t number);
