/* app/data/repl/primary/retention.c - a table of absent replicas, each with a bit in
 * stream.awaited. An lcore owns a place from the exchange of its until_us to the next store. */
#include "app/data/repl/primary/retention.h"

#include <string.h>

#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/info_fields.h"
#include "app/db/exec/memory.h"
#include "proto/base/crc64.h"

#define ABSENT_S       600u /* enough for a host to boot, and to load tens of gigabytes */
#define CHANGING       UINT64_MAX
#define DEFAULT_SOFT   (UINT64_C(64) << 20)
#define DEFAULT_SOFT_S 60u

/* ---- the budget ---- */

void
retention_init(struct repl *repl)
{
	atomic_init(&repl->retention.room, UINT64_MAX);
	atomic_init(&repl->retention.room_with_swap, UINT64_MAX);
	atomic_init(&repl->retention.budget, STREAM_BUDGET_BASE);
}

bool
retention_has_own_limit(const struct repl_lcore *l)
{
	const struct config *config = server_config(l->server);
	return config->replica_output_limit != STREAM_BUDGET_BASE ||
	       config->replica_output_soft != DEFAULT_SOFT ||
	       config->replica_output_soft_s != DEFAULT_SOFT_S;
}

/* One lcore may have freed what another has yet to report. */
static uint64_t
size_of_data(const struct repl *repl)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < repl->lcores; i++)
		sum += atomic_load(&repl_of(repl, i)->memory_used);
	return sum <= INT64_MAX ? sum : 0;
}

static void
renew_budget(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	uint64_t hard = server_config(l->server)->replica_output_limit;
	atomic_store(&l->memory_used, memory_used(l->server));
	struct stream_means means = {
		.data = size_of_data(repl),
		.room = atomic_load(&repl->retention.room),
		.room_with_swap = atomic_load(&repl->retention.room_with_swap),
		.keys_growth = atomic_load(&repl->retention.keys_growth),
		.addresses = stream_capacity(&repl->stream),
		.backlog = atomic_load(&repl->stream.backlog),
	};
	if (retention_has_own_limit(l))
		means.output_limit = hard != 0 ? hard : UINT64_MAX;
	struct stream_budget budget = stream_budget_of(&means);
	atomic_store(&repl->retention.limit, budget.connected.limit);
	atomic_store(&repl->retention.budget, budget.connected.bytes);
	atomic_store(&repl->retention.absent_limit, budget.absent.limit);
	atomic_store(&repl->stream.extended, budget.absent.bytes);
}

/* ---- absent replicas ---- */

static uint64_t
hash_address(const char *host, uint16_t port)
{
	return crc64(port, host, strlen(host));
}

static uint64_t
address_of(const struct replica_entry *e)
{
	char host[REPLICA_HOST_MAX];
	return hash_address(replica_entry_host(e, host), atomic_load(&e->port));
}

/* A node of a cluster may return with another address. */
static bool
is_same(const struct replica_entry *e, uint64_t address, uint32_t peer)
{
	return (peer != PEER_NONE && atomic_load(&e->peer) == peer) || address_of(e) == address;
}

static void
await(struct repl_lcore *l, uint64_t address, uint32_t peer, uint64_t offset)
{
	struct stream *stream = &l->node->stream;
	if (!l->node->backlog || atomic_load(&stream->backlog) < REPL_BACKLOG_MIN)
		return;
	for (unsigned i = 0; i < RETENTION_ABSENT_MAX; i++) {
		struct absent_replica *m = &l->node->retention.absent[i];
		uint64_t unused = 0;
		if (!atomic_compare_exchange_strong(&m->until_us, &unused, CHANGING))
			continue;
		atomic_store(&m->position, offset - atomic_load(&stream->shift));
		atomic_store(&m->address, address);
		atomic_store(&m->peer, peer);
		atomic_fetch_or(&stream->awaited, 1u << i);
		atomic_store(&m->until_us, l->now_us + ABSENT_S * UINT64_C(1000000));
		return;
	}
}

/* until_us is what the caller has read before the other fields. Returns false if the place is free,
 * or another lcore was faster. */
static bool
forget(struct repl *repl, unsigned i, uint64_t until_us)
{
	struct absent_replica *m = &repl->retention.absent[i];
	if (until_us == 0 || until_us == CHANGING ||
	    !atomic_compare_exchange_strong(&m->until_us, &until_us, CHANGING))
		return false;
	atomic_fetch_and(&repl->stream.awaited, ~(1u << i));
	atomic_store(&m->until_us, 0);
	return true;
}

/* A tool that reads the stream names no port. A replica may be back before its link ends. */
void
retention_await_replica(struct repl_lcore *l, const struct replica_entry *entry, uint64_t sent)
{
	uint64_t address = address_of(entry);
	uint32_t peer = atomic_load(&entry->peer);
	const struct replica_entry *all = l->node->replicas;
	if (atomic_load(&entry->port) == 0)
		return;
	for (const struct replica_entry *e = all; e < all + REPL_REPLICAS_MAX; e++)
		if (e != entry && atomic_load(&e->state) > REPLICA_ASKED &&
		    is_same(e, address, peer))
			return;
	await(l, address, peer, sent);
}

void
retention_welcome(struct repl_lcore *l, const struct replica_entry *entry)
{
	for (unsigned i = 0; i < RETENTION_ABSENT_MAX; i++) {
		const struct absent_replica *m = &l->node->retention.absent[i];
		uint64_t until_us = atomic_load(&m->until_us);
		if (is_same(entry, atomic_load(&m->address), atomic_load(&m->peer)))
			forget(l->node, i, until_us);
	}
}

void
retention_await_primary(struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct role_change *old = &repl->applied;
	char text[ADDRESS_TEXT_MAX];
	struct peer peer;
	if (!node_follows(repl->group) || old->host[0] == '\0')
		return;
	struct span id = {(const uint8_t *)&old->id, sizeof(old->id)};
	await(l, hash_address(address_text(repl->primary_address, text), old->port),
	      repl->peers != NULL ? peers_find(repl->peers, id, &peer) : PEER_NONE,
	      stream_end(&repl->stream));
}

void
retention_forget_all(struct repl *repl)
{
	for (unsigned i = 0; i < RETENTION_ABSENT_MAX; i++)
		forget(repl, i, atomic_load(&repl->retention.absent[i].until_us));
}

static void
give_up_if_due(struct repl_lcore *l, unsigned i)
{
	struct repl *repl = l->node;
	const struct absent_replica *m = &repl->retention.absent[i];
	uint64_t until_us = atomic_load(&m->until_us), position = atomic_load(&m->position);
	if (!repl->backlog || position < atomic_load(&repl->stream.first))
		forget(repl, i, until_us); /* its history has ended */
	else if (position < stream_oldest_position(&repl->stream) && forget(repl, i, until_us))
		notes_add(l->notes, NOTE_WARNING,
			  "An absent replica will need a full sync: it has missed more than the "
			  "stream's budget of %lu MB, which is set by %s",
			  atomic_load(&repl->stream.extended) >> 20,
			  stream_limit_text(atomic_load(&repl->retention.absent_limit)));
	else if (l->now_us >= until_us && forget(repl, i, until_us))
		notes_add(l->notes, NOTE_NOTICE,
			  "A replica has been absent for %u s, so only the backlog is kept for it",
			  ABSENT_S);
}

void
retention_watch(struct repl_lcore *l)
{
	renew_budget(l);
	for (uint32_t left = atomic_load(&l->node->stream.awaited); left != 0; left &= left - 1)
		give_up_if_due(l, (unsigned)__builtin_ctz(left));
}

void
retention_info(const struct repl *repl, struct text *out)
{
	const struct info_field fields[] = {
		INFO_NUMBER("repl_stream_budget", atomic_load(&repl->retention.budget)),
		INFO_TEXT("repl_stream_limited_by",
			  stream_limit_name(atomic_load(&repl->retention.limit))),
		INFO_NUMBER("repl_absent_replicas",
			    __builtin_popcount(atomic_load(&repl->stream.awaited))),
	};
	INFO_ADD(out, fields);
}
