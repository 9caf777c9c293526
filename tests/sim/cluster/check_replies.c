/* tests/sim/cluster/check_replies.c - K11: CLUSTER SLOTS changes only if the version of the view
 * does.
 *
 * Cached replies (app/node/cluster/replies.h) rely on this. The facts that the reply also depends
 * on are constant here.
 */
#include "cluster/formats/render.h"
#include "proto/base/assert.h"
#include "proto/resp/writer.h"
#include "tests/sim/cluster/check.h"

#define REPLIES_LOOK_EVERY 61 /* steps of a host between two checks; more in large clusters */
#define REPLIES_HOSTS      16
#define WINDOW             1024
#define FNV_OFFSET         0xcbf29ce484222325ull
#define FNV_PRIME          0x100000001b3ull

struct seen {
	uint64_t steps, version, hash;
	uint32_t life;
	bool any;
};

struct hashing { /* must begin with writer: hash_room() casts it back */
	struct resp_writer writer;
	uint64_t hash;
	uint8_t window[WINDOW];
};

static bool
hash_room(struct resp_writer *w, size_t need)
{
	struct hashing *h = (struct hashing *)w;
	ASSERT(need <= WINDOW);
	for (const uint8_t *at = h->window; w->at != NULL && at < w->at; at++)
		h->hash = (h->hash ^ *at) * FNV_PRIME;
	w->at = h->window;
	w->end = h->window + WINDOW;
	return true;
}

static uint64_t
hash_of(const struct cluster *c)
{
	static const struct resp_sink sink = {.room = hash_room};
	static const struct cluster_facts facts = {.now_ms = 1, .unix_ms = 1, .offset = 1};
	struct hashing h = {.writer = {.sink = &sink, .protocol = 3}, .hash = FNV_OFFSET};
	render_slots(c, &facts, &h.writer);
	hash_room(&h.writer, 1);
	return h.hash;
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	struct seen *s = (struct seen *)state + h->index;
	if (++s->steps % (REPLIES_LOOK_EVERY * (1 + w->host_count / REPLIES_HOSTS)) != 0)
		return;
	uint64_t hash = hash_of(h->cluster), version = h->cluster->version;
	if (s->any && s->life == h->life && s->version == version && s->hash != hash)
		world_violate(w, VIOLATION_SAFETY,
			      "K11: n%u's slots changed, its version is still %lu", h->index + 1,
			      version);
	s->any = true;
	s->life = h->life;
	s->version = version;
	s->hash = hash;
}

const struct checker check_replies = {
	.name = "replies", .host_size = sizeof(struct seen), .stepped = on_stepped};
