/* app/db/cmd/scripts/scripting.c - life of a server's interpreters, and the run of one script. */
#include "app/db/cmd/scripts/scripting.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/cmd/scripts/busy.h"
#include "app/db/cmd/scripts/functions.h"
#include "app/db/cmd/version.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/tracking/tracking.h"
#include "proto/base/bytes.h"

#define MAXMEMORY_SHARE 32 /* the scripts of EVAL may take one in so many bytes */

#define REPLY_KEPT ((size_t)64 * 1024) /* a larger buffer is given back behind the script */
/* The limit for one interpreter. Scripts need more only if they store data in it. */
#define MEMORY_MAX ((size_t)256 << 20)
/* Lua's lexer copies a long bracket into this memory, and doubles its length in an int. */
static_assert(MEMORY_MAX <= INT32_MAX / 4, "only this limit guards against CVE-2025-46819");

/* ---- what the interpreter asks for ---- */

static void
log_line(void *owner, enum script_log_level level, struct span text)
{
	const struct scripting *s = owner;
	const struct lcore_hooks *hooks = &s->server->hooks.lcore;
	hooks->log(hooks->owner, level, text);
}

static void
set_targets(void *owner, unsigned targets)
{
	struct scripting *s = owner;
	s->run.targets = targets;
}

static uint64_t
clock_us(void *owner)
{
	const struct server *server = ((const struct scripting *)owner)->server;
	uint64_t per_us = server->hooks.process.ticks_per_us;
	return per_us != 0 ? server_ticks(server) / per_us : server->now_us;
}

/* ---- life ---- */

struct scripting *
scripting_create(struct server *server)
{
	struct scripting *s = server->allocator->alloc(server->allocator, sizeof(*s));
	if (s != NULL)
		*s = (struct scripting){.server = server, .session.address = "?:0"};
	return s;
}

struct interpreter *
scripting_new_interpreter(struct scripting *s, enum script_kind kind, struct allocator *allocator)
{
	struct server *server = s->server;
	const struct script_host host = {
		.call = script_command,
		.knows = script_knows,
		.permits = script_permits,
		.log = log_line,
		.set_targets = set_targets,
		.poll = script_poll,
		.redirect = script_redirect,
		.clock_us = clock_us,
		.owner = s,
		.uses_declared_keys = server->group->count > 1 ? script_uses_declared_keys : NULL,
	};
	return interpreter_create(&(struct interpreter_options){
		.allocator = allocator,
		.memory_max = MEMORY_MAX,
		.host = &host,
		.version = REPORTED_VERSION,
		.seed = (uint32_t)prng_next(&server->prng),
		.functions = kind == SCRIPT_FUNCTION,
	});
}

struct interpreter *
scripting_interpreter(struct scripting *s, enum script_kind kind, struct resp_writer *w)
{
	if (s->interpreters[kind] == NULL)
		s->interpreters[kind] = scripting_new_interpreter(s, kind, s->server->allocator);
	if (s->interpreters[kind] == NULL)
		reply_out_of_memory(w);
	return s->interpreters[kind];
}

static void
end_interpreter(struct scripting *s, enum script_kind kind)
{
	if (s->interpreters[kind] != NULL)
		interpreter_destroy(s->interpreters[kind]);
	s->interpreters[kind] = NULL;
}

void
scripting_end_interpreters(struct server_group *group, enum script_kind kind)
{
	for (unsigned i = 0; i < group->count; i++)
		end_interpreter(group->servers[i]->scripting, kind);
}

uint64_t
scripting_memory(const struct server *server)
{
	struct interpreter *const *all = server->scripting->interpreters;
	uint64_t bytes = shared_interpreter_memory(server->scripting);
	for (size_t i = 0; i < countof(server->scripting->interpreters); i++)
		bytes += all[i] != NULL ? interpreter_memory(all[i]) : 0;
	return bytes;
}

bool
scripting_collect(struct server *server)
{
	struct interpreter *const *all = server->scripting->interpreters;
	for (size_t i = 0; i < countof(server->scripting->interpreters); i++)
		if (all[i] != NULL && interpreter_collect_some(all[i]))
			return true;
	return shared_interpreter_collect(server->scripting);
}

void
scripting_free(struct server *server)
{
	struct allocator *a = server->allocator;
	struct scripting *s = server->scripting;
	if (s == NULL)
		return;
	for (unsigned kind = 0; kind < SCRIPT_KINDS; kind++)
		end_interpreter(s, kind);
	if (s->shared.in != NULL)
		shared_interpreter_end(server->group);
	buffer_free(&s->reply, a);
	a->release(a, s, sizeof(*s));
	if (server->group == NULL || server->number != 0)
		return;
	functions_free(server->group); /* for all servers */
	struct script_cache *cache = scripting_cache(server->group);
	if (cache == NULL)
		return;
	script_cache_clear(cache);
	cache->allocator->release(cache->allocator, cache, sizeof(*cache));
	atomic_store(&server->group->scripts, NULL);
}

/* ---- the cache of texts ---- */

struct script_cache *
scripting_cache(const struct server_group *group)
{
	return atomic_load_explicit(&group->scripts, memory_order_acquire);
}

struct script_cache *
scripting_open_cache(struct server *server)
{
	struct allocator *a = server->allocator;
	struct script_cache *cache = scripting_cache(server->group), *none = NULL;
	if (cache != NULL)
		return cache;
	cache = a->alloc(a, sizeof(*cache));
	if (cache == NULL)
		return NULL;
	memset(cache, 0, sizeof(*cache));
	cache->allocator = a;
	if (atomic_compare_exchange_strong(&server->group->scripts, &none, cache))
		return cache;
	a->release(a, cache, sizeof(*cache)); /* another server was first */
	return none;
}

/* Applications send the same few texts again and again: comparing one costs less than its
 * digest. */
struct script *
scripting_find_text(struct scripting *s, struct span text)
{
	struct script_cache *cache = scripting_cache(s->server->group);
	uint8_t digest[SHA1_SIZE];
	if (cache == NULL)
		return NULL;
	uint64_t end = text.len >= 8 ? load_le64(text.at + text.len - 8) : 0;
	struct script **recent = &s->recent[(text.len ^ end >> 32 ^ end) % SCRIPTS_RECENT];
	if (*recent != NULL && span_equal(script_text(*recent), text))
		return *recent;
	sha1(text, digest);
	struct script *script = script_cache_find(cache, digest);
	if (script != NULL)
		*recent = script;
	return script;
}

/* EVALSHA's digest is mostly one of the last few, in the form that SCRIPT LOAD gave. */
struct script *
scripting_find_name(struct scripting *s, struct span name)
{
	struct script_cache *cache = scripting_cache(s->server->group);
	uint8_t digest[SHA1_SIZE];
	if (cache == NULL || name.len != SCRIPT_NAME_SIZE)
		return NULL;
	struct script **recent = &s->recent_names[name.at[0] % SCRIPTS_RECENT];
	if (*recent != NULL && memcmp((*recent)->name, name.at, SCRIPT_NAME_SIZE) == 0)
		return *recent;
	struct script *script =
		script_digest_parse(name, digest) ? script_cache_find(cache, digest) : NULL;
	if (script != NULL)
		*recent = script;
	return script;
}

static void
forget_recent(struct scripting *s)
{
	memset(s->recent, 0, sizeof(s->recent));
	memset(s->recent_names, 0, sizeof(s->recent_names));
}

void
scripting_flush(struct server_group *group)
{
	struct script_cache *cache = scripting_cache(group);
	scripting_end_interpreters(group, SCRIPT_TEXT);
	for (unsigned i = 0; i < group->count; i++)
		forget_recent(group->servers[i]->scripting);
	if (cache != NULL)
		script_cache_clear(cache);
}

/* Scripts count as used memory, so on a small node they must not push the keys out. */
uint64_t
scripting_cache_limit(const struct config *config)
{
	uint64_t share = config->maxmemory / MAXMEMORY_SHARE;
	return config->maxmemory != 0 && share < config->eval_cache_size ? share
									 : config->eval_cache_size;
}

void
scripting_evict(struct server *server)
{
	const struct server_group *group = server->group;
	uint64_t limit = scripting_cache_limit(&server->config);
	struct script *script;
	while ((script = script_cache_evict(scripting_cache(group), limit)) != NULL) {
		for (unsigned i = 0; i < group->count; i++) {
			struct scripting *s = group->servers[i]->scripting;
			forget_recent(s);
			if (s->interpreters[SCRIPT_TEXT] != NULL)
				interpreter_forget(s->interpreters[SCRIPT_TEXT],
						   script->source.number);
		}
		script_free(script);
		server->counters.evicted_scripts++;
	}
}

/* ---- running ---- */

/* Returns the error if the script's shebang flags forbid this call, else NULL. */
static const char *
refusal_of_start(const struct server *server, const struct call *call, unsigned flags)
{
	if (flags & SCRIPT_UNFLAGGED)
		return NULL;
	if ((flags & SCRIPT_NO_CLUSTER) && server->group->sharded)
		return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
	if (!(flags & SCRIPT_NO_WRITES) && (call->command->flags & COMMAND_READONLY))
		return "ERR Can not execute a script with write flag using *_ro command.";
	return NULL;
}

static void
open_session(struct scripting *s, const struct session *client)
{
	const uint32_t same = SESSION_READONLY | SESSION_ASKING | SESSION_PRIMARY |
			      SESSION_NO_TOUCH | SESSION_TRACKING;
	s->session.flags = (client->flags & same) | SESSION_AUTHENTICATED | SESSION_SCRIPT;
	s->session.id = client->id;
	s->session.origin = session_origin(client);
	s->session.tracker = client->tracker;
	s->session.db = client->db; /* a SELECT in the script ends with it */
}

/* As in Redis, a script in a transaction evicts nothing, and sees the state before EXEC. */
static bool
lacks_memory(struct server *server, const struct call *call)
{
	if (call->session->flags & SESSION_MULTI)
		return call->session->transaction->out_of_memory;
	return !memory_make_room(server, call);
}

static void
begin(struct scripting *s, const struct call *call, const struct script_start *start)
{
	unsigned flags = start->flags;
	bool one_slot = !(flags & (SCRIPT_UNFLAGGED | SCRIPT_ALLOW_CROSS_SLOT));
	bool lacks = !(flags & SCRIPT_NO_WRITES) && lacks_memory(s->server, call); /* it evicts */
	/* Inside a transaction, a script without keys is bound to the slot of the transaction. */
	const struct key *first = call->session->flags & SESSION_MULTI
					  ? &call->session->transaction->key
					  : &call->key;
	s->run = (struct script_run){
		.call = call,
		.start = start,
		.read_only =
			(call->command->flags & COMMAND_READONLY) || (flags & SCRIPT_NO_WRITES),
		.oom_at_start = lacks && !(flags & SCRIPT_ALLOW_OOM),
		.targets = SCRIPT_TO_FILE | SCRIPT_TO_REPLICAS,
		.slot = one_slot && first->at != NULL ? first->slot : -1,
	};
	if (!call_is_inside(call))
		tracking_mail_broadcasts(s->server);
	open_session(s, call->session);
	s->server->in_script = true;
	script_begins(s, start->kind);
}

static void
end(struct scripting *s)
{
	struct allocator *a = s->server->allocator;
	script_ends(s);
	s->server->in_script = false;
	s->run.call = NULL;
	if (s->reply.size > REPLY_KEPT)
		buffer_free(&s->reply, a);
}

/* call_prefetch() has fetched the key's bucket. The entry arrives while Lua prepares the script. */
static void
prefetch_first_key(struct server *server, const struct call *call)
{
	const struct key *key = &call->key;
	if (key->at != NULL)
		keyspace_prefetch(server->keys, &key, 1, 0);
}

/* See rule "One state of a library". */
static bool
runs_shared(const struct script_start *start)
{
	return start->kind == SCRIPT_FUNCTION &&
	       atomic_load_explicit(start->reach, memory_order_relaxed) != SCRIPT_REACH_DECLARED;
}

void
script_run(struct scripting *s, struct call *call, const struct script_start *start,
	   uint32_t key_count, struct resp_writer *w)
{
	const char *why = refusal_of_start(s->server, call, start->flags);
	if (why != NULL) {
		resp_error(w, why);
		return;
	}
	bool is_shared = runs_shared(start);
	struct interpreter *in = is_shared ? shared_interpreter_take(s, w)
					   : scripting_interpreter(s, start->kind, w);
	if (in == NULL)
		return;
	const struct script_call what = {
		.source = start->source,
		.name = start->name,
		.keys = call->argv + 3,
		.key_count = key_count,
		.args = call->argv + 3 + key_count,
		.arg_count = call->argc - 3 - key_count,
		.lua_only = !s->server->config.short_script_interpreter,
	};
	bool counted;
	begin(s, call, start);
	s->run.writer = w;
	/* Replicas get the script's effects, as one transaction if there are several. */
	struct feed_mark mark = feed_begin(s->server);
	prefetch_first_key(s->server, call);
	enum script_engine engine = interpreter_run(in, &what, w, &counted);
	if (is_shared)
		shared_interpreter_return(s);
	s->server->counters.short_script_runs += engine != ENGINE_LUA;
	s->server->counters.short_script_fallbacks += engine == ENGINE_FALLBACK;
	/* Replicas get nothing of a script that SHUTDOWN NOSAVE has ended. */
	if (script_is_undone(s->server))
		feed_drop(s->server, mark);
	feed_end(s->server, mark);
	if (counted)
		w->error = NULL;
	end(s);
}
