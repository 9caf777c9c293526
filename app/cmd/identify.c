/* app/cmd/identify.c - which command a call is, whose its keys are, and what
 * it may have to wait for. */
#include <string.h>

#include "app/cmd/command.h"
#include "app/cmd/redirect.h"
#include "app/cmd/refuse.h"
#include "app/cmd/scope.h"
#include "app/cmd/scripts.h"
#include "app/cmd/subcommand.h"
#include "app/cmd/transaction.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"

#define FEW_ITEMS 128u /* read or searched in microseconds */

/* Out of line, so that calls without subcommands pay one test. */
static NOINLINE int64_t
arity_by_words(const struct call *call)
{
	const struct subcommand_facts *sub =
		call->argc > 1 ? subcommand_facts_of(call->command->name, call->argv[1]) : NULL;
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

/* Allows replication commands from an authenticated client that bind would refuse. */
static bool
is_of_replica(const struct call *call)
{
	return (call->session->flags & SESSION_LINK) != 0 &&
	       (call->command->traits & TRAIT_FROM_REPLICA) != 0;
}

static ALWAYS_INLINE bool
may_be_admitted(const struct call *call)
{
	return call_arity_is_valid(call) &&
	       ((call->session->flags & SESSION_AUTHENTICATED) ||
		(call->command->flags & COMMAND_NO_AUTH) || is_of_replica(call));
}

bool
call_keys_are_together(const struct server_group *group, const struct call *call,
		       const struct call_keys *k)
{
	for (uint32_t i = 1; i < call_keys_count(k); i++) {
		struct span name = call->argv[call_keys_at(k, i)];
		if (group_member_of(group, key_slot(name.at, name.len)) != call->member)
			return false;
	}
	return true;
}

/*
 * Routes a call to the owner of its keys (S3). Keys of several members, which are allowed only
 * outside cluster mode, need a barrier.
 */
static ALWAYS_INLINE void
choose_member(const struct server_group *group, struct call *call, const struct call_keys *k)
{
	if (k == NULL)
		return;
	call->route = ROUTE_MEMBER;
	call->member = (uint8_t)group_member_of(group, call->key.slot);
	if (k->next == 0 || group->slots != NULL || group->count == 1)
		return; /* the first key's owner refuses keys of several slots */
	if (!call_keys_are_together(group, call, k))
		call->route = ROUTE_BARRIER;
}

static void
choose_lcores(const struct server_group *group, struct call *call, const struct call_keys *keys,
	      enum command_scope scope)
{
	if (group->count == 1)
		return;
	if (scope == SCOPE_FANOUT)
		call->route = call->session->flags & SESSION_ONE_LCORE ? ROUTE_HERE : ROUTE_GATHER;
	else if (scope == SCOPE_GATHER)
		call->route = ROUTE_GATHER;
	else if (scope == SCOPE_BARRIER)
		call->route = ROUTE_BARRIER;
	else
		choose_member(group, call, keys);
}

static void
choose_for_script(const struct server *server, struct call *call, const struct call_keys *keys)
{
	enum command_scope scope = script_choose_scope(server, call);
	call->member = (uint8_t)server->member;
	if (scope != SCOPE_CONN)
		choose_lcores(server->group, call, keys, scope);
	if (scope == SCOPE_SCRIPT && call->route != ROUTE_BARRIER)
		call->route = ROUTE_SCRIPT;
}

/* Scopes that mean something with one data lcore, too. */
static NOINLINE void
choose_special(const struct server *server, struct call *call, const struct call_keys *keys)
{
	const struct server_group *group = server->group;
	const struct command *c = call->command;
	enum command_scope scope = c->scope;
	if (scope == SCOPE_WORDS)
		scope = c->scope_of(server, call);
	switch (scope) {
	case SCOPE_STILL:
		call->route = ROUTE_BARRIER;
		return;
	case SCOPE_REPLICAS:
		if (server->hooks.replicate != NULL)
			call->route = ROUTE_WAIT;
		return;
	case SCOPE_MIGRATE:
		choose_member(group, call, keys);
		call->route = call->route == ROUTE_MEMBER ? ROUTE_MIGRATE : ROUTE_HERE;
		return;
	case SCOPE_SCAN:
		scan_choose_route(server, call);
		return;
	case SCOPE_CLUSTER:
		if (group->count > 1 || group->slots != NULL)
			cluster_choose_route(server, call);
		return;
	case SCOPE_FILE:
		call->route = ROUTE_REWRITE;
		return;
	case SCOPE_SCRIPT:
		choose_for_script(server, call, keys);
		return;
	case SCOPE_CONN:
	case SCOPE_SLOT:
	case SCOPE_GATHER:
	case SCOPE_FANOUT:
	case SCOPE_BARRIER:
	case SCOPE_WORDS:
		choose_lcores(group, call, keys, scope);
	}
}

/* keys is NULL if the call has none. A call that every lcore would refuse stays on this one. */
static ALWAYS_INLINE void
choose_route(const struct server *server, struct call *call, const struct call_keys *keys)
{
	const struct server_group *group = server->group;
	const struct command *c = call->command;
	if (!call->admitted)
		return;
	if (c->flags & COMMAND_BLOCKING) {
		choose_member(group, call, keys);
		call->route = call->route == ROUTE_MEMBER ? ROUTE_BLOCKING : call->route;
	} else if (c->scope > SCOPE_BARRIER) {
		choose_special(server, call, keys);
	} else {
		choose_lcores(group, call, keys, c->scope);
	}
}

bool
call_may_wait(const struct call *call)
{
	return call->command != NULL && (call->command->flags & COMMAND_BLOCKING) != 0;
}

enum pause_level
server_pause_level(const struct server *server)
{
	if (server->now_us < server->pause_until_us)
		return server->pause;
	return atomic_load_explicit(&server->group->shutting_down, memory_order_relaxed)
		       ? PAUSE_WRITES
		       : PAUSE_NONE;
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

/* Inside a barrier keys may be anybody's. */
static bool
key_is_locked(struct server *server, bool barrier, struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	const struct server *key_owner = barrier ? owner_of_key(server, &key) : server;
	return key_locks_have(&key_owner->key_locks, key.hash);
}

/* call is a single command, inside or outside a transaction. A script cannot wait halfway, so one
 * that may use any key counts as naming a locked one. */
static bool
names_locked_key(struct server *server, bool barrier, const struct call *call)
{
	struct call_keys k;
	if (!(call_flags(call) & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)))
		return false;
	if ((call->command->traits & TRAIT_RUNS_SCRIPT) && !script_keys_are_declared(server, call))
		return true;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return false;
	for (uint32_t i = 0; i < call_keys_count(&k); i++)
		if (key_is_locked(server, barrier, call->argv[call_keys_at(&k, i)]))
			return true;
	return false;
}

/* Returns whether we, or inside a barrier any member, have locked keys. */
static bool
some_keys_are_locked(const struct server *server, bool barrier)
{
	const struct server_group *group = server->group;
	bool locked = !SLIST_EMPTY(&server->key_locks);
	for (unsigned i = 0; barrier && !locked && i < group->count; i++)
		locked = !SLIST_EMPTY(&group->members[i]->key_locks);
	return locked;
}

static NOINLINE bool
writes_locked_key(struct server *server, bool barrier, const struct call *call)
{
	if (!call->admitted || call->queues || (call->session->flags & SESSION_PRIMARY))
		return false;
	const struct transaction *t = call_transaction(call);
	if (t == NULL)
		return names_locked_key(server, barrier, call);
	for (const struct queued_call *q = t->first; q != NULL; q = q->next)
		if (names_locked_key(server, barrier, &q->call))
			return true;
	return false;
}

ALWAYS_INLINE bool
call_writes_locked_key(struct server *server, const struct call *call)
{
	bool barrier = call->route == ROUTE_BARRIER;
	return some_keys_are_locked(server, barrier) && writes_locked_key(server, barrier, call);
}

bool
call_is_short(struct server *server, const struct call *call)
{
	if (command_is_short(call->command) || call->queues)
		return true;
	if ((call->command->traits & TRAIT_SIZED) == 0 || call->key.at == NULL)
		return false;
	const struct entry *e = keyspace_find(keys_of(server, &call->key), &call->key, 0);
	const struct collection *c = e != NULL ? entry_collection(e) : NULL;
	/* For a stream the count is that of its nodes, each with up to a hundred entries. */
	return c == NULL || collection_count(c) <= (e->type == VALUE_STREAM ? 1 : FEW_ITEMS);
}

bool
call_stands_alone(const struct call *call)
{
	return call->command != NULL && (call->command->traits & TRAIT_STANDS_ALONE) != 0;
}

bool
call_is_independent(const struct call *call)
{
	return call->route == ROUTE_MEMBER && call->key.at != NULL &&
	       (call->command->traits & (TRAIT_STANDS_ALONE | TRAIT_AT_ONCE)) == 0;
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
	call->command = command_lookup(server, call->argv[0]);
	call->key.at = NULL;
	call->route = ROUTE_HERE;
	call->admitted = call->command != NULL && may_be_admitted(call);
	if (call->command == NULL)
		return;
	bool has_keys = command_keys(call->command, call->argv, call->argc, &k);
	if (has_keys && known != NULL && is_named(known, call->argv[k.first])) {
		call->key = *known;
	} else if (has_keys) {
		keyspace_key(server->keys, call->argv[k.first], &call->key);
		keyspace_prefetch_table(server->keys, &call->key);
	}
	choose_route(server, call, has_keys ? &k : NULL);
}

void
call_identify(struct server *server, struct call *call)
{
	identify(server, call, NULL);
	call->queues = false;
	if (call->admitted && ((call->session->flags & SESSION_MULTI) || call_stands_alone(call)))
		transaction_choose_route(server, call);
}

/* Identifies a call of a transaction or script, which cannot wait for a gather or a lock. */
static void
identify_part(struct server *server, struct call *call, const struct key *known)
{
	identify(server, call, known);
	if (call->route == ROUTE_GATHER || call->route == ROUTE_SCRIPT)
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
	const struct keyspace *spaces[KEY_GROUP_MAX];
	if (count == 0)
		return;
	for (size_t i = 0; i < count; i++) {
		spaces[i] = keys_of(server, keys[i]);
		keyspace_prefetch_table(spaces[i], keys[i]);
	}
	keyspace_prefetch_across(spaces, keys, count);
}

static size_t
first_keys(const struct call *calls, size_t count, const struct key **keys)
{
	size_t n = 0;
	for (size_t i = 0; i < count; i++)
		if (calls[i].key.at != NULL)
			keys[n++] = &calls[i].key;
	return n;
}

void
call_prefetch_anywhere(struct server *server, const struct call *calls, size_t count)
{
	const struct key *keys[KEY_GROUP_MAX];
	server_prefetch_keys(server, keys, first_keys(calls, count, keys));
}

void
call_prefetch(struct server *server, const struct call *calls, size_t count)
{
	const struct key *keys[KEY_GROUP_MAX];
	if (count == 1 && calls->key.at != NULL && (calls->command->traits & TRAIT_RUNS_SCRIPT))
		keyspace_prefetch_bucket(server->keys, &calls->key); /* script_run() goes on */
	else
		keyspace_prefetch(server->keys, keys, first_keys(calls, count, keys));
}
