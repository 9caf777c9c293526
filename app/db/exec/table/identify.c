/* app/db/exec/table/identify.c - which command a call is, which locks it needs, and what it may
 * have to wait for. */
#include <string.h>

#include "app/db/exec/admit/access.h"
#include "app/db/exec/admit/held_slots.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/store/lookahead.h"
#include "app/db/store/slot_table.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"

/* Out of line, so that calls without subcommands pay one test. */
static NOINLINE int64_t
arity_by_words(const struct call *call)
{
	const struct subcommand *sub = call_subcommand(call);
	return sub != NULL ? sub->arity : call->command->arity;
}

bool
call_arity_is_valid(const struct call *call)
{
	int64_t arity = call->command->arity, argc = call->argc;
	if (__builtin_expect((call->command->traits & TRAIT_CONTAINER) != 0, false))
		arity = arity_by_words(call);
	return arity >= 0 ? argc == arity : argc >= -arity;
}

bool
call_is_authenticated(const struct call *call)
{
	return (call->session->flags & SESSION_AUTHENTICATED) ||
	       (call->command->flags & COMMAND_NO_AUTH);
}

static NOINLINE bool
has_permission(const struct server *server, const struct call *call)
{
	return call_is_authenticated(call) && access_allows(server, call);
}

static ALWAYS_INLINE bool
may_be_admitted(const struct server *server, const struct call *call)
{
	if (__builtin_expect(!call_arity_is_valid(call), false))
		return false;
	uint32_t flags = call->session->flags & (SESSION_AUTHENTICATED | SESSION_RESTRICTED);
	return __builtin_expect(flags == SESSION_AUTHENTICATED, true) ||
	       has_permission(server, call);
}

static NOINLINE void
find_more_slots(const struct server *server, struct call *call, const struct call_keys *k)
{
	for (uint32_t i = 1; i < call_keys_count(k) && i < KEY_GROUP_MAX; i++) {
		struct span name = call->argv[call_keys_at(k, i)];
		call->more_slots[i - 1] = key_slot(name.at, name.len);
		keyspace_prefetch_table(server->keys, call->more_slots[i - 1]);
	}
}

/* In cluster mode a client's keys are all in one slot, or the call is refused without using
 * them. */
static ALWAYS_INLINE void
choose_locks(const struct server *server, struct call *call, const struct call_keys *k)
{
	call->locks = LOCKS_SLOT;
	if (k->next == 0 || (server->group->sharded && !(call->session->flags & SESSION_PRIMARY)))
		return;
	call->locks |= LOCKS_MORE_KEYS;
	find_more_slots(server, call, k);
}

static void
lock_channels(struct call *call)
{
	call->locks = call->command->channels == CHANNELS_FIRST ? LOCKS_SLOT : LOCKS_CHANNELS;
	if (call->locks == LOCKS_SLOT)
		call->key.slot = key_slot(call->argv[1].at, call->argv[1].len);
}

static NOINLINE void
choose_route(const struct server *server, struct call *call)
{
	const struct command *c = call->command;
	bool several = server->group->count > 1;
	switch (c->scope == SCOPE_WORDS ? c->scope_of(server, call) : c->scope) {
	case SCOPE_CHANNELS:
		if (several)
			lock_channels(call);
		return;
	case SCOPE_GATHER:
		call->route = several ? ROUTE_GATHER : ROUTE_HERE;
		return;
	case SCOPE_BARRIER:
		call->route = several ? ROUTE_BARRIER : ROUTE_HERE;
		return;
	case SCOPE_STILL:
		call->route = ROUTE_BARRIER;
		return;
	case SCOPE_REPLICAS:
		call->route = ROUTE_WAIT;
		return;
	case SCOPE_MIGRATE:
		/* A script that may use any key cannot wait halfway, so no transfer begins during
		 * one. */
		call->locks |= several ? LOCKS_ANY_KEY : 0;
		call->route = call->key.at != NULL ? ROUTE_MIGRATE : ROUTE_HERE;
		return;
	case SCOPE_CLUSTER:
		server->commands.route_cluster(server, call);
		return;
	case SCOPE_FILE:
		call->route = ROUTE_REWRITE;
		return;
	case SCOPE_SCRIPT:
		server->commands.scripts.identify(server, call);
		return;
	default:
		if (several && (c->traits & TRAIT_ALL_SLOTS) &&
		    node_role(server->group) != ROLE_PRIMARY)
			call->locks |= LOCKS_ANY_KEY; /* wait for a batch of replicated writes */
		return;
	}
}

bool
call_may_wait(const struct call *call)
{
	return call->command != NULL && (call->command->flags & COMMAND_BLOCKING) != 0 &&
	       call->command->scope == SCOPE_SLOT;
}

ALWAYS_INLINE bool
call_is_paused(const struct call *call, enum pause_level level)
{
	if (level == PAUSE_NONE || !call->admitted ||
	    (call->session->flags & (SESSION_REPLICA | SESSION_PRIMARY)))
		return false;
	return level == PAUSE_ALL ||
	       (call_flags(call) & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
}

static bool
is_moving(struct server *server, struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	/* A call that lacks the lock is refused as CROSSSLOT. */
	return keyspace_holds(server->keys, key.slot) && watched_key_is_moving(server, &key);
}

/* call is a single command, inside or outside a transaction. A script cannot wait halfway, so one
 * that may use any key counts as naming a moving one. */
static bool
names_moving_key(struct server *server, const struct call *call)
{
	struct call_keys k;
	if (server->group->held_slots != NULL && held_slots_stop(server, call))
		return true;
	if (!(call_flags(call) & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) ||
	    atomic_load(&server->group->transfers) == GROUP_HOLDS_SLOTS)
		return false;
	if (call->command->traits & TRAIT_PICKS_DATABASE) /* SWAPDB */
		return true;
	if ((call->command->traits & TRAIT_RUNS_SCRIPT) &&
	    !server->commands.scripts.keys_are_declared(server, call))
		return true;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return false;
	for (uint32_t i = 0; i < call_keys_count(&k); i++)
		if (is_moving(server, call->argv[call_keys_at(&k, i)]))
			return true;
	return false;
}

static NOINLINE bool
writes_moving_key(struct server *server, const struct call *call)
{
	if (!call->admitted || call->queues || (call->session->flags & SESSION_PRIMARY))
		return false;
	const struct transaction *t = call_transaction(call);
	if (t == NULL)
		return names_moving_key(server, call);
	for (const struct queued_call *q = t->first; q != NULL; q = q->next)
		if (names_moving_key(server, &q->call))
			return true;
	return false;
}

ALWAYS_INLINE bool
call_writes_moving_key(struct server *server, const struct call *call)
{
	return atomic_load_explicit(&server->group->transfers, memory_order_relaxed) != 0 &&
	       writes_moving_key(server, call);
}

bool
call_stands_alone(const struct call *call)
{
	uint32_t traits = call->command != NULL ? call->command->traits : 0;
	if (__builtin_expect((traits & (TRAIT_STANDS_ALONE | TRAIT_PICKS_DATABASE)) == 0, true))
		return false;
	/* The rights of the calls after a SELECT depend on it (access.h "Database of a call"). */
	return (traits & TRAIT_STANDS_ALONE) || (call->session->flags & SESSION_RESTRICTED);
}

static inline bool
is_named(const struct key *key, struct span name)
{
	return key->at != NULL && key->len == name.len && memcmp(key->at, name.at, name.len) == 0;
}

/*
 * Identifies a call regardless of an open transaction. known is a key whose slot and hash are
 * already computed, or NULL.
 */
static ALWAYS_INLINE void
identify(struct server *server, struct call *call, const struct key *known)
{
	struct call_keys k;
	const struct command *c = command_lookup(server, call->argv[0]);
	/* A primary sends expiry and other effects under the original names of commands. */
	if (__builtin_expect(c == NULL, false) && (call->session->flags & SESSION_PRIMARY))
		c = command_lookup_original(server, call->argv[0]);
	call->command = c;
	call->key.at = NULL;
	call->route = ROUTE_HERE;
	call->locks = 0;
	call->admitted = c != NULL && may_be_admitted(server, call);
	if (c == NULL)
		return;
	bool has_keys = command_keys(c, call->argv, call->argc, &k);
	if (has_keys && known != NULL && is_named(known, call->argv[k.first])) {
		call->key = *known;
	} else if (has_keys) {
		keyspace_key(server->keys, call->argv[k.first], &call->key);
		keyspace_prefetch_table(server->keys, call->key.slot);
		if (server->group->sharded)
			__builtin_prefetch(&server->group->slots->words[call->key.slot]);
	}
	if (!call->admitted)
		return;
	if (has_keys && server->group->count > 1)
		choose_locks(server, call, &k);
	if (__builtin_expect(c->scope > SCOPE_SLOT, false))
		choose_route(server, call);
	else if (c->flags & COMMAND_BLOCKING)
		call->route = has_keys ? ROUTE_BLOCKING : ROUTE_HERE;
}

ALWAYS_INLINE void
call_identify(struct server *server, struct call *call)
{
	identify(server, call, NULL);
	call->queues = false;
	if (call->admitted && ((call->session->flags & SESSION_MULTI) || call_stands_alone(call)))
		transaction_choose_route(server, call);
}

/* Identifies a call of a transaction or script, which can neither wait for a gather nor see the
 * writes of other clients, as a client's SCAN and DBSIZE do. */
static void
identify_part(struct server *server, struct call *call, const struct key *known)
{
	identify(server, call, known);
	if (call->route == ROUTE_GATHER ||
	    (call->admitted && (call->command->traits & TRAIT_ALL_SLOTS) != 0 &&
	     server->group->count > 1))
		call->route = ROUTE_BARRIER;
}

void
call_identify_alone(struct server *server, struct call *call)
{
	identify_part(server, call, NULL);
}

void
call_identify_inside(struct server *server, struct call *call, const struct call *script)
{
	identify_part(server, call, &script->key);
}

void
server_prefetch_keys(struct server *server, const struct key *const *keys, size_t count)
{
	for (size_t i = 0; i < count; i++)
		keyspace_prefetch_table(server->keys, keys[i]->slot);
	keyspace_prefetch(server->keys, keys, count, 0);
}

/* Calls with more members have a lookahead of their own. */
static bool
names_one_member(const struct call *call)
{
	return call->key.at != NULL && call->command->member_at != 0 &&
	       call->argc - call->command->member_at - 1 < LOOKAHEAD_MIN;
}

/* Prefetches together the members that several calls name in the same large collection. */
static NOINLINE void
prefetch_members(struct server *server, const struct call *calls, size_t count)
{
	static_assert(KEY_GROUP_MAX <= TREE_GROUP_MAX, "one lookahead takes them all");
	uint32_t left = 0;
	for (size_t i = 0; i < count; i++)
		left |= (uint32_t)names_one_member(&calls[i]) << i;
	while (left != 0) {
		const struct key *key = &calls[__builtin_ctz(left)].key;
		struct span names[KEY_GROUP_MAX];
		struct lookahead ahead;
		lookahead_begin(&ahead, names, 1, 0, false);
		for (size_t i = 0; i < count; i++) {
			if ((left >> i & 1) == 0 || calls[i].key.hash != key->hash)
				continue;
			left &= ~(UINT32_C(1) << i);
			names[ahead.count++] = calls[i].argv[calls[i].command->member_at];
		}
		if (ahead.count < LOOKAHEAD_MIN)
			continue;
		const struct entry *e = keyspace_find_hash(server->keys, key->slot, key->hash);
		const struct collection *c = e != NULL ? entry_collection(e) : NULL;
		if (c != NULL && collection_count(c) >= TREE_UNCACHED_MIN)
			lookahead_prefetch(&ahead, &server->rules, c, 0);
	}
}

void
call_prefetch(struct server *server, const struct call *calls, size_t count)
{
	const struct key *keys[KEY_GROUP_MAX];
	uint32_t n = 0, writes = 0;
	keyspace_select(server->keys, calls->session->db); /* most groups use one database */
	if (count == 1 && calls->key.at != NULL && (calls->command->traits & TRAIT_RUNS_SCRIPT)) {
		keyspace_prefetch_bucket(server->keys, &calls->key); /* script_run() goes on */
		return;
	}
	for (size_t i = 0; i < count; i++) {
		if (calls[i].key.at == NULL)
			continue;
		writes |= (uint32_t)((calls[i].command->flags & COMMAND_WRITE) != 0) << n;
		keys[n++] = &calls[i].key;
	}
	if (keyspace_prefetch(server->keys, keys, n, writes) >= LOOKAHEAD_MIN)
		prefetch_members(server, calls, count);
}
