/* app/db/exec/stats/hot_keys.c - DURATION needs no timer: a server stops at its first call after
 * the deadline, or when HOTKEYS asks. */
#include "app/db/exec/stats/hot_keys.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/elapsed.h"

/* The most time that a fast command can need (rule "Interruptions do not count"). */
#define FAST_US_MAX           20u
#define FAST_BYTES_PER_US_MIN 100u

struct hot_keys {
	/* These are about the call that is being measured. */
	const struct call *call; /* NULL: none */
	uint64_t ticks, position;
	uint64_t sums[HOT_CALL_KINDS][HOT_METRICS];
	uint64_t started_unix_ms, started_us, ends_us;
	uint64_t busy_ticks, busy_seen; /* since the start; the server's counter as last read */
	struct hot_settings settings;
	struct hot_table tables[HOT_METRICS];
};

static bool
is_tracking(const struct server *server)
{
	return (server->observers & OBSERVER_HOT_KEYS) != 0;
}

static uint64_t
read_busy_ticks(struct server *server)
{
	server_count_traffic(server);
	return server->counters.loop.busy_ticks;
}

/* CONFIG RESETSTAT may have cleared the counter. */
static void
count_busy_ticks(struct server *server)
{
	struct hot_keys *h = server->stats.hot_keys;
	uint64_t now = read_busy_ticks(server);
	h->busy_ticks += now >= h->busy_seen ? now - h->busy_seen : now;
	h->busy_seen = now;
}

static void
stop(struct server *server, uint64_t now_us)
{
	struct hot_keys *h = server->stats.hot_keys;
	if (!is_tracking(server))
		return;
	count_busy_ticks(server);
	h->ends_us = sooner(h->ends_us, now_us);
	h->call = nullptr;
	server->observers &= (uint8_t)~OBSERVER_HOT_KEYS;
}

/* ---- calls ---- */

/* EXEC and shard channels have a slot, but no key of their own. */
static bool
has_keys(const struct call *call)
{
	return call->key.at != nullptr && (call->command->traits & TRAIT_RUNS_QUEUE) == 0 &&
	       (call->command->specs[0].flags & KEY_NOT) == 0;
}

void
hot_keys_begin(struct server *server, const struct call *call, const struct resp_writer *w)
{
	struct hot_keys *h = server->stats.hot_keys;
	if (h->call != nullptr)
		return;
	if (server->now_us >= h->ends_us) {
		stop(server, server->now_us);
		return;
	}
	if (!has_keys(call) || (call->session->flags & SESSION_SCRIPT))
		return;
	h->call = call;
	h->position = resp_position(w);
	h->ticks = server_ticks(server);
}

/* A call that has blocked runs again when it is served, and its request is counted then. */
static uint64_t
bytes_of(const struct call *call, const struct resp_writer *w, uint64_t position)
{
	const struct blocked_client *blocked = call->blocked_client;
	uint64_t reply = resp_position(w) - position;
	if (blocked != nullptr && blocked->ready == 0 && blocked->waits)
		return 0;
	bool is_sent = w->sink != &call_nowhere && !w->failed && reply <= INT64_MAX;
	return timing_request_size(call) + (is_sent ? reply : 0);
}

static uint64_t
ticks_max(const struct server *server, const struct call *call, uint64_t bytes)
{
	if (!(call->command->flags & COMMAND_FAST) && !(call->command->traits & TRAIT_BRIEF))
		return UINT64_MAX;
	return (FAST_US_MAX + bytes / FAST_BYTES_PER_US_MIN) * server->hooks.process.ticks_per_us;
}

static void
share_among_keys(struct server *server, const struct call *call, const uint64_t cost[HOT_METRICS])
{
	struct hot_keys *h = server->stats.hot_keys;
	struct call_keys keys;
	if (!command_keys(call->command, call->argv, call->argc, &keys))
		return;
	uint32_t count = call_keys_count(&keys);
	for (uint32_t i = 0; i < count; i++) {
		struct span name = call->argv[call_keys_at(&keys, i)];
		struct key key = call->key;
		if (name.at != key.at)
			keyspace_key(server->keys, name, &key);
		for (unsigned m = 0; m < HOT_METRICS; m++)
			if (h->settings.tracks[m])
				hot_table_add(&h->tables[m], server->allocator, name, key.hash,
					      cost[m] / count);
	}
}

/* Returns the narrowest kind that includes the call. */
static enum hot_calls
kind_of(struct server *server, const struct call *call, const struct hot_settings *settings)
{
	if (settings->selects_slots && !hot_slot_is_selected(settings, call->key.slot))
		return HOT_ALL;
	if (settings->sample_ratio > 1 && prng_below(&server->prng, settings->sample_ratio) != 0)
		return HOT_SELECTED;
	return HOT_SAMPLED;
}

void
hot_keys_end(struct server *server, const struct call *call, const struct resp_writer *w)
{
	struct hot_keys *h = server->stats.hot_keys;
	if (h->call != call)
		return;
	h->call = nullptr;
	uint64_t cost[HOT_METRICS] = {[HOT_TICKS] = elapsed(h->ticks, server_ticks(server))};
	cost[HOT_BYTES] = bytes_of(call, w, h->position);
	cost[HOT_TICKS] = sooner(cost[HOT_TICKS], ticks_max(server, call, cost[HOT_BYTES]));
	enum hot_calls kind = kind_of(server, call, &h->settings);
	for (unsigned k = 0; k <= kind; k++)
		for (unsigned m = 0; m < HOT_METRICS; m++)
			h->sums[k][m] += cost[m];
	if (kind == HOT_SAMPLED)
		share_among_keys(server, call, cost);
}

void
hot_keys_free(struct server *server)
{
	struct hot_keys *h = server->stats.hot_keys;
	for (unsigned m = 0; h != nullptr && m < HOT_METRICS; m++)
		hot_table_free(&h->tables[m], server->allocator);
	server->allocator->release(server->allocator, h, sizeof(*h));
	server->stats.hot_keys = nullptr;
	server->observers &= (uint8_t)~OBSERVER_HOT_KEYS;
}

/* ---- all servers ---- */

bool
hot_keys_start(struct server *server, const struct hot_settings *settings)
{
	hot_keys_reset(server);
	for (unsigned i = 0; i < server->group->count; i++) {
		struct server *each = server->group->servers[i];
		struct hot_keys *h = each->allocator->alloc(each->allocator, sizeof(*h));
		if (h == nullptr) {
			hot_keys_reset(server);
			return false;
		}
		memset(h, 0, sizeof(*h));
		h->settings = *settings;
		h->started_unix_ms = server->wall_ms;
		h->started_us = server->now_us;
		h->ends_us = settings->duration_us > 0 ? server->now_us + settings->duration_us
						       : UINT64_MAX;
		h->busy_seen = read_busy_ticks(each);
		each->stats.hot_keys = h;
		each->observers |= OBSERVER_HOT_KEYS;
	}
	return true;
}

/* Another server's clock may be ahead, so that it has stopped already. */
bool
hot_keys_are_tracked(struct server *server)
{
	bool goes_on = is_tracking(server) && server->now_us < server->stats.hot_keys->ends_us;
	for (unsigned i = 0; i < server->group->count; i++)
		goes_on = goes_on && is_tracking(server->group->servers[i]);
	if (!goes_on)
		hot_keys_stop(server);
	return goes_on;
}

void
hot_keys_stop(struct server *server)
{
	for (unsigned i = 0; i < server->group->count; i++)
		stop(server->group->servers[i], server->now_us);
}

void
hot_keys_reset(struct server *server)
{
	for (unsigned i = 0; i < server->group->count; i++)
		hot_keys_free(server->group->servers[i]);
}

bool
hot_keys_summarize(struct server *server, struct hot_summary *out)
{
	const struct hot_keys *own = server->stats.hot_keys;
	if (own == nullptr)
		return false;
	*out = (struct hot_summary){.settings = &own->settings,
				    .is_active = hot_keys_are_tracked(server),
				    .started_unix_ms = own->started_unix_ms};
	out->duration_us = elapsed(own->started_us, out->is_active ? server->now_us : own->ends_us);
	for (unsigned i = 0; i < server->group->count; i++) {
		struct server *each = server->group->servers[i];
		if (out->is_active)
			count_busy_ticks(each);
		out->busy_ticks += each->stats.hot_keys->busy_ticks;
		for (unsigned k = 0; k < HOT_CALL_KINDS; k++)
			for (unsigned m = 0; m < HOT_METRICS; m++)
				out->sums[k][m] += each->stats.hot_keys->sums[k][m];
	}
	return true;
}

size_t
hot_keys_top(const struct server_group *group, enum hot_metric metric, struct hot_key *top)
{
	const struct hot_table *tables[SERVER_GROUP_MAX] = {};
	for (unsigned i = 0; i < group->count; i++)
		tables[i] = &group->servers[i]->stats.hot_keys->tables[metric];
	return hot_tables_top(tables, group->count, top,
			      group->servers[0]->stats.hot_keys->settings.count);
}
