/* app/db/exec/locks.c - walks the slots of a call, and decides when their locks are released. */
#include "app/db/exec/locks.h"

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"

#define WORD_BITS 64u
#define SET_WORDS ((LOCK_COUNT + WORD_BITS - 1) / WORD_BITS)

/* A walk calls visit() for each lock of a call, and ends when that returns false. */
struct walk {
	bool (*visit)(const struct walk *walk, uint32_t slot);
	struct server *server;
	unsigned flags; /* enum lock_flag */
	uint64_t *set;  /* a bit for each lock */
};

static bool
visit_channel(const void *owner, uint32_t slot)
{
	const struct walk *walk = owner;
	return walk->visit(walk, slot);
}

static bool
walk_keys(const struct walk *walk, const struct call *call)
{
	struct call_keys k;
	if (call->locks == LOCKS_CHANNELS)
		return pubsub_walk_slots(walk->server, call, visit_channel, walk);
	if ((call->locks & LOCKS_ANY_KEY) && !walk->visit(walk, LOCK_ANY_KEY))
		return false;
	if ((call->locks & LOCKS_SLOT) && !walk->visit(walk, call->key.slot))
		return false;
	if (!(call->locks & LOCKS_MORE_KEYS) ||
	    !command_keys(call->command, call->argv, call->argc, &k))
		return true;
	for (uint32_t i = 1; i < call_keys_count(&k); i++) {
		struct span name = call->argv[call_keys_at(&k, i)];
		uint16_t slot =
			i < KEY_GROUP_MAX ? call->more_slots[i - 1] : key_slot(name.at, name.len);
		if (!walk->visit(walk, slot))
			return false;
	}
	return true;
}

static bool
walk_call(const struct walk *walk, const struct call *call)
{
	if (!(call->locks & LOCKS_TRANSACTION))
		return walk_keys(walk, call);
	for (const struct watch *w = call->session->watches; w != NULL; w = w->next)
		if (!walk->visit(walk, w->key->slot))
			return false;
	for (const struct queued_call *q = call->session->transaction->first; q != NULL;
	     q = q->next)
		if (!walk_keys(walk, &q->call))
			return false;
	return true;
}

static bool
take(const struct walk *walk, uint32_t slot)
{
	return keyspace_lock(walk->server->keys, slot, walk->flags);
}

static bool
collect(const struct walk *walk, uint32_t slot)
{
	walk->set[slot / WORD_BITS] |= UINT64_C(1) << slot % WORD_BITS;
	return true;
}

/* Spins on a slot only until it has been found busy once in this turn. */
static bool
take_patiently(struct server *server, uint32_t slot, unsigned flags)
{
	struct locks *locks = &server->locks;
	if (locks->spins && slot != locks->busy_slot)
		flags |= LOCK_SPINS;
	if (keyspace_lock(server->keys, slot, flags))
		return true;
	locks->busy_slot = slot;
	return false;
}

static bool
take_ascending(struct server *server, const struct call *call, unsigned flags)
{
	uint64_t set[SET_WORDS] = {0};
	walk_call(&(struct walk){.visit = collect, .server = server, .set = set}, call);
	for (uint32_t i = 0; i < SET_WORDS; i++)
		for (uint64_t left = set[i]; left != 0; left &= left - 1)
			if (!take_patiently(server, i * WORD_BITS + (uint32_t)__builtin_ctzll(left),
					    flags))
				return false;
	return true;
}

/* After a busy slot, releases all locks and takes the call's slots in ascending order. */
static NOINLINE bool
lock_again(struct server *server, const struct call *call, unsigned flags)
{
	server_unlock(server);
	bool locked = call->locks == LOCKS_SLOT ? take_patiently(server, call->key.slot, flags)
						: take_ascending(server, call, flags);
	if (!locked)
		server_unlock(server);
	return locked;
}

ALWAYS_INLINE uint64_t
server_effects(const struct server *server)
{
	return server->feed.commands + server->locks.published;
}

/* Releases locks before the next call. A changed slot stays locked until its change is in the
 * replication stream and its events are in the mail. */
static ALWAYS_INLINE void
release_before(struct server *server, bool is_short)
{
	struct locks *locks = &server->locks;
	if (server_effects(server) != locks->effects || locks->published != locks->mailed) {
		locks->effects = server_effects(server);
		locks->kept = keyspace_locks_held(server->keys);
	}
	if (is_short || locks->kept == 0)
		keyspace_unlock(server->keys, locks->kept);
	else
		server_unlock(server);
}

ALWAYS_INLINE bool
call_lock(struct server *server, const struct call *call, bool urgent)
{
	unsigned flags = urgent ? LOCK_URGENT : LOCK_YIELDS;
	bool is_short = !call->admitted || command_is_short(call->command);
	bool one = call->locks == LOCKS_SLOT, locked;
	if (one && is_short && keyspace_holds(server->keys, call->key.slot))
		return true;
	release_before(server, is_short);
	if (one)
		locked = keyspace_lock(server->keys, call->key.slot, flags);
	else
		locked = call->locks == 0 ||
			 walk_call(&(struct walk){take, server, flags, NULL}, call);
	if (!locked && !lock_again(server, call, flags))
		return false;
	if (__builtin_expect(
		    atomic_load_explicit(&server->group->pubsub.is_used, memory_order_relaxed),
		    false))
		pubsub_catch_up(server);
	return true;
}

bool
server_lock(struct server *server, uint32_t slot)
{
	return take_patiently(server, slot, 0);
}

static bool
take_also(const struct walk *walk, uint32_t slot)
{
	return take_patiently(walk->server, slot, LOCK_URGENT);
}

bool
call_lock_also(struct server *server, const struct call *call)
{
	return walk_call(&(struct walk){.visit = take_also, .server = server}, call);
}

static bool
await(const struct walk *walk, uint32_t slot)
{
	struct server *server = walk->server;
	if (keyspace_holds(server->keys, slot))
		return true;
	if (!keyspace_holds(server->keys, LOCK_ANY_KEY))
		return false;
	for (unsigned polls = 0; !keyspace_lock(server->keys, slot, LOCK_URGENT); polls++)
		if (!keyspace_may_lock(server->keys, slot, true))
			server->hooks.lcore.await_slot(server->hooks.lcore.owner, polls);
	pubsub_catch_up(server);
	return true;
}

bool
call_lock_in_script(struct server *server, const struct call *call)
{
	return walk_keys(&(struct walk){.visit = await, .server = server}, call);
}

void
server_unlock(struct server *server)
{
	if (!keyspace_needs_locks(server->keys) || server->in_script)
		return;
	if (!TAILQ_EMPTY(&server->blocked_clients.ready))
		blocked_clients_serve(server);
	if (server->locks.kept > 0 || server_effects(server) != server->locks.effects ||
	    server->locks.published != server->locks.mailed) {
		keyspace_interleave(server->keys, BEFORE_APPEND);
		server->hooks.serve.reveal(server->hooks.serve.owner);
	}
	server->locks.effects = server_effects(server);
	server->locks.mailed = server->locks.published;
	server->locks.kept = 0;
	if (keyspace_locks_held(server->keys) > 0)
		memory_settle(server);
	keyspace_unlock(server->keys, 0);
}

uint32_t
server_busy_slot(const struct server *server)
{
	return server->locks.busy_slot;
}

void
server_forget_busy_slot(struct server *server)
{
	server->locks.busy_slot = LOCK_COUNT;
}
