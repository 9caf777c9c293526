/* app/node/cluster/replies.c - a reply is rendered into a scratch buffer, in RESP2 and then in
 * RESP3, and copied into memory of its exact size. */
#include "app/node/cluster/replies.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/store/allocator.h"
#include "cluster/formats/render.h"
#include "proto/base/assert.h"
#include "proto/resp/writer.h"

/* ---- rendering ---- */

struct making { /* writer must be first: making_room() casts it back */
	struct resp_writer writer;
	struct replies *replies;
};

static bool
making_room(struct resp_writer *w, size_t need)
{
	struct replies *r = ((struct making *)w)->replies;
	return buffer_extend_writer(&r->scratch, r->allocator, w, need);
}

static void
render(enum reply_cache_kind kind, const struct cluster *c, const struct cluster_facts *facts,
       struct resp_writer *w)
{
	if (kind == REPLY_CACHE_SLOTS || kind == REPLY_CACHE_TLS_SLOTS)
		render_slots(c, facts, w);
	else if (kind == REPLY_CACHE_SHARDS)
		render_shards(c, facts, w);
	else
		render_nodes(c, facts, w);
}

/* Returns NULL if there is no memory. */
static struct cached_reply *
make(struct replies *r, enum reply_cache_kind kind, const struct cluster *c,
     const struct cluster_facts *facts)
{
	static const struct resp_sink sink = {.room = making_room};
	struct making m = {.writer = {.sink = &sink, .protocol = 2}, .replies = r};
	render(kind, c, facts, &m.writer);
	size_t first = m.writer.failed ? 0 : (size_t)(m.writer.at - r->scratch.at);
	m.writer.protocol = 3;
	render(kind, c, facts, &m.writer);
	if (m.writer.failed)
		return NULL;
	size_t len = (size_t)(m.writer.at - r->scratch.at);
	struct cached_reply *text =
		r->allocator->alloc(r->allocator, sizeof(struct cached_reply) + len);
	if (text == NULL)
		return NULL;
	text->len[0] = first;
	text->len[1] = len - first;
	memcpy(text->bytes, r->scratch.at, len);
	return text;
}

static void
free_unused(struct replies *r)
{
	struct cached_reply *text, *next;
	for (text = reply_cache_take_unused(&r->reply_cache); text != NULL; text = next) {
		next = text->next_unused;
		r->allocator->release(r->allocator, text,
				      sizeof(*text) + text->len[0] + text->len[1]);
	}
}

static void
keep(struct replies *r, struct cached_reply *text)
{
	if (text == NULL)
		return;
	r->kept[r->kept_count++] = (struct kept_text){.text = text};
	r->unquiesced++;
}

bool
replies_answer(struct replies *r, enum reply_cache_kind kind, const struct cluster *c,
	       const struct cluster_facts *facts, struct resp_writer *w)
{
	ASSERT(kind < REPLY_CACHE_KIND_COUNT);
	replies_follow(r, c, facts);
	if (!reply_cache_has(&r->reply_cache, kind)) {
		struct cached_reply *text = NULL;
		if (r->kept_count < REPLIES_KEPT_MAX)
			text = make(r, kind, c, facts);
		if (text == NULL)
			return false;
		keep(r, reply_cache_put(&r->reply_cache, kind, text));
		r->made_ms[kind] = facts->now_ms;
		r->made++;
	}
	cached_reply_write(reply_cache_get(&r->reply_cache, kind), w);
	return true;
}

/* ---- invalidating ---- */

void
replies_follow(struct replies *r, const struct cluster *c, const struct cluster_facts *facts)
{
	const struct replies_basis now = {.version = c->version,
					  .endpoint = c->config.preferred_endpoint,
					  .has_data = facts->offset != 0};
	bool changed = now.version != r->basis.version || now.endpoint != r->basis.endpoint ||
		       now.has_data != r->basis.has_data;
	r->basis = now;
	for (enum reply_cache_kind kind = REPLY_CACHE_SLOTS;
	     changed && kind < REPLY_CACHE_KIND_COUNT; kind++)
		reply_cache_invalidate(&r->reply_cache, kind);
	replies_age(r, facts->now_ms);
}

void
replies_age(struct replies *r, uint64_t now_ms)
{
	static const enum reply_cache_kind aging[] = {REPLY_CACHE_SHARDS, REPLY_CACHE_NODES,
						      REPLY_CACHE_TLS_NODES};
	for (unsigned i = 0; i < countof(aging); i++)
		if (now_ms >= r->made_ms[aging[i]] + REPLIES_AGE_MS)
			reply_cache_invalidate(&r->reply_cache, aging[i]);
}

/* ---- freeing ---- */

bool
replies_unquiesced(const struct replies *r)
{
	return r->unquiesced > 0;
}

void
replies_quiesced(struct replies *r, uint64_t number)
{
	ASSERT(number > 0);
	for (unsigned i = 0; i < r->kept_count; i++)
		if (r->kept[i].quiesce == 0)
			r->kept[i].quiesce = number;
	r->unquiesced = 0;
}

void
replies_release(struct replies *r, uint64_t number)
{
	unsigned left = 0;
	for (unsigned i = 0; i < r->kept_count; i++) {
		const struct kept_text *k = &r->kept[i];
		if (k->quiesce != 0 && k->quiesce <= number)
			cached_reply_release(&r->reply_cache, k->text);
		else
			r->kept[left++] = *k;
	}
	r->kept_count = left;
	free_unused(r);
}

/* ---- life ---- */

void
replies_init(struct replies *r, struct allocator *allocator)
{
	memset(r, 0, sizeof(*r));
	r->allocator = allocator;
}

void
replies_close(struct replies *r)
{
	if (r->allocator == NULL)
		return;
	for (enum reply_cache_kind kind = REPLY_CACHE_SLOTS; kind < REPLY_CACHE_KIND_COUNT; kind++)
		keep(r, reply_cache_put(&r->reply_cache, kind, NULL));
	for (unsigned i = 0; i < r->kept_count; i++)
		cached_reply_release(&r->reply_cache, r->kept[i].text);
	free_unused(r);
	buffer_free(&r->scratch, r->allocator);
	memset(r, 0, sizeof(*r));
}
