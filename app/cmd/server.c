/* app/cmd/server.c - life of a server, running a command, and what handlers share. */
#include "app/cmd/server.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/cmd/memory.h"
#include "app/cmd/monitor.h"
#include "app/cmd/own_times.h"
#include "app/cmd/refuse.h"
#include "app/cmd/transaction.h"
#include "app/config/admission.h"
#include "app/store/blob.h"
#include "app/store/slot_table.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define INDEX_BITS        10 /* several times the number of commands */
#define INDEX_SIZE        (1u << INDEX_BITS)
#define EXPIRE_US         100000  /* active expiry, as Redis's hz 10 */
#define SAMPLE_US         1000000 /* rates are told over one to two of it */
#define EXPIRE_POLL_US    1000000 /* the wall clock, which keys expire by, may be set */
#define EXPIRE_BUSY_US    1000    /* the same while more is due than a tick's budget allows */
#define RETRY_US          100     /* for work that has found a slot busy */
#define EXPIRE_LAZY_US    10000   /* ... and few of the keys that were looked at are over */
#define EXPIRE_WORTH      32u     /* keys with a time that may be looked at for each that is over */
#define EXPIRE_BUCKETS    32u     /* looked at between two looks at the clock */
#define RELEASED_PER_TICK 128u    /* nodes of deleted collections; tests/bench/steps.c times it */

/* ---- the table's index ---- */

/* Converts A to Z to lower case in eight bytes at once. */
static inline uint64_t
lower_case(uint64_t bytes)
{
	const uint64_t each = UINT64_C(0x0101010101010101);
	uint64_t low = bytes & 0x7f * each;
	uint64_t from_a = low + (0x80 - 'A') * each, behind_z = low + (0x7f - 'Z') * each;
	return bytes | (((from_a ^ behind_z) & ~bytes & 0x80 * each) >> 2);
}

/* Returns a word's first eight bytes in lower case as a number, padded with zeros. */
static inline uint64_t
name_head(const uint8_t *at, size_t len)
{
	uint64_t head = 0;
	if (len >= 8) {
		memcpy(&head, at, 8);
	} else if (len >= 4) { /* two halves that overlap */
		uint32_t first, last;
		memcpy(&first, at, 4);
		memcpy(&last, at + len - 4, 4);
		head = first | (uint64_t)last << 8 * (len - 4);
	} else if (len > 0) {
		head = at[0] | (uint64_t)at[len / 2] << 8 * (len / 2) |
		       (uint64_t)at[len - 1] << 8 * (len - 1);
	}
	return lower_case(head);
}

static uint32_t
name_hash(uint64_t head, size_t len)
{
	return (uint32_t)((head + len) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - INDEX_BITS));
}

/* Names that are longer than their heads. Out of line: the call in it would cost all look-ups. */
static NOINLINE const struct command *
lookup_long(const struct server *server, struct span name)
{
	uint64_t head = name_head(name.at, name.len);
	for (uint32_t i = name_hash(head, name.len); server->index[i].len != 0;
	     i = (i + 1) % INDEX_SIZE) {
		const struct command_name *known = &server->index[i];
		const struct command *row = &server->commands.rows[known->row];
		if (known->head == head && known->len == name.len &&
		    strncasecmp(row->name + 8, (const char *)name.at + 8, name.len - 8) == 0)
			return row;
	}
	return NULL;
}

ALWAYS_INLINE const struct command *
command_lookup(const struct server *server, struct span name)
{
	if (name.len > 8)
		return lookup_long(server, name);
	uint64_t head = name_head(name.at, name.len);
	for (uint32_t i = name_hash(head, name.len); server->index[i].len != 0;
	     i = (i + 1) % INDEX_SIZE)
		if (server->index[i].head == head && server->index[i].len == name.len)
			return &server->commands.rows[server->index[i].row];
	return NULL;
}

static void
index_build(struct server *server)
{
	for (unsigned row = 0; row < server->commands.row_count; row++) {
		const uint8_t *name = (const uint8_t *)server->commands.rows[row].name;
		uint8_t len = (uint8_t)strlen(server->commands.rows[row].name);
		uint64_t head = name_head(name, len);
		uint32_t i = name_hash(head, len);
		while (server->index[i].len != 0)
			i = (i + 1) % INDEX_SIZE;
		server->index[i] = (struct command_name){head, (uint16_t)row, len};
	}
}

/* ---- life ---- */

static void
feed_expired(void *owner, const struct entry *e)
{
	struct server *server = owner;
	server->counters.expired_keys++;
	if (server->expiring)
		pubsub_catch_up(server);
	feed_delete(server, entry_key(e));
	notify_expired(server, entry_key(e));
}

static void
make_run_id(struct server *server)
{
	for (unsigned i = 0; i < 40; i++)
		server->run_id[i] = "0123456789abcdef"[prng_below(&server->prng, 16)];
	server->run_id[40] = '\0';
}

/*
 * As in Redis, removing the password admits clients that are already connected, and a new password
 * applies to those again.
 */
static void
password_changed(struct server *server)
{
	const uint32_t let_in = SESSION_AUTHENTICATED | SESSION_NO_PASSWORD;
	bool open = server->config.requirepass.len == 0;
	struct session *session;
	TAILQ_FOREACH (session, &server->sessions, link) {
		if (open && (session->flags & (SESSION_AUTHENTICATED | SESSION_NOT_BOUND)) == 0)
			session->flags |= let_in;
		else if (!open && (session->flags & SESSION_NO_PASSWORD) != 0)
			session->flags &= ~let_in;
	}
}

void
server_config_changed(struct server *server)
{
	const struct config *config = &server->config;
	password_changed(server);
	server->rules = (struct collection_rules){
		.seed = server->rules.seed,
		.hash_entries_max = config->hash_max_listpack_entries,
		.hash_value_max = config->hash_max_listpack_value,
		.zset_entries_max = config->zset_max_listpack_entries,
		.zset_value_max = config->zset_max_listpack_value,
		.intset_entries_max = config->set_max_intset_entries,
		.stream_node_bytes = config->stream_node_max_bytes,
		.stream_node_entries = config->stream_node_max_entries,
	};
	notify_config_changed(server);
	memory_config_changed(server);
	timing_config_changed(server);
}

static bool
open_keys(struct server *server, const struct server_options *options)
{
	server->keys = options->member == 0
			       ? keyspace_create(server->data, options->hash_secret)
			       : keyspace_join(options->group->members[0]->keys, server->data);
	if (server->keys == NULL)
		return false;
	server->watch = (struct keyspace_watch){.owner = server,
						.expired = feed_expired,
						.fields_due = server->commands.fields_due,
						.changed = watch_note_change};
	keyspace_set_watch(server->keys, &server->watch);
	server->access.prng = &server->prng;
	keyspace_set_access(server->keys, &server->access);
	server->locks.spins = !options->shares_cores;
	server->retry_at_us = UINT64_MAX;
	return true;
}

struct server *
server_create(const struct server_options *options)
{
	struct allocator *a = options->allocator;
	struct server *server = a->alloc(a, sizeof(*server));
	if (server == NULL)
		return NULL;
	memset(server, 0, sizeof(*server));
	server->allocator = a;
	server->data = options->data != NULL ? options->data : a;
	server->member = options->member;
	server->commands = options->commands;
	server->stats = a->alloc(a, call_rows(server) * sizeof(server->stats[0]));
	server->index = a->alloc(a, INDEX_SIZE * sizeof(server->index[0]));
	server->histograms = a->alloc(a, call_rows(server) * sizeof(server->histograms[0]));
	server->scripting = server->commands.scripts.create(server);
	TAILQ_INIT(&server->sessions);
	slowlog_init(&server->slowlog);
	acl_log_init(&server->acl_log);
	if (server->stats == NULL || server->index == NULL || server->histograms == NULL ||
	    server->scripting == NULL || !config_copy(&server->config, options->config) ||
	    !open_keys(server, options)) {
		server_destroy(server);
		return NULL;
	}
	memset(server->stats, 0, call_rows(server) * sizeof(server->stats[0]));
	memset(server->histograms, 0, call_rows(server) * sizeof(server->histograms[0]));
	memset(server->index, 0, INDEX_SIZE * sizeof(server->index[0]));
	server->group = options->group != NULL ? options->group : &server->alone;
	server->alone = (struct server_group){.count = 1, .members = {server}};
	if (options->group != NULL)
		options->group->members[options->member] = server;
	server->hooks = options->hooks;
	server->version = options->version;
	server->active_expire = true;
	server->started_us = options->now_us;
	server->samples[0].at_us = server->samples[1].at_us = options->now_us;
	server->next_session_id = options->member + 1;
	prng_seed(&server->prng, options->seed);
	make_run_id(server);
	index_build(server);
	memcpy(&server->rules.seed, options->hash_secret, sizeof(server->rules.seed));
	server_config_changed(server);
	server_set_time(server, options->unix_ms, options->now_us);
	blocked_clients_init(server);
	STAILQ_INIT(&server->to_flush);
	STAILQ_INIT(&server->left_listeners);
	server->startup_bytes = memory_used(server);
	return server;
}

void
server_destroy(struct server *server)
{
	struct allocator *a = server->allocator;
	own_times_free(server);
	server->commands.scripts.destroy(server);
	if (server->group != NULL && server->member == 0) { /* for all members */
		keyspace_set_exclusive(server->keys, true);
		watch_tables_free(server);
		pubsub_free(server);
	}
	blocked_clients_free(server);
	if (server->keys != NULL)
		keyspace_destroy(server->keys);
	config_free(&server->config);
	feed_free(server);
	slowlog_clear(server);
	acl_log_clear(server);
	a->release(a, server->stats, call_rows(server) * sizeof(server->stats[0]));
	a->release(a, server->histograms, call_rows(server) * sizeof(server->histograms[0]));
	a->release(a, server->index, INDEX_SIZE * sizeof(server->index[0]));
	a->release(a, server, sizeof(*server));
}

void
server_set_time(struct server *server, uint64_t unix_ms, uint64_t now_us)
{
	server->unix_ms = server->wall_ms = unix_ms;
	server->now_us = now_us;
	server->access.now_ms = unix_ms;
	server->evicted_in_turn = 0;
	server->locks.busy_slot = LOCK_COUNT;
}

ALWAYS_INLINE void
server_thaw_time(struct server *server)
{
	server->unix_ms = server->wall_ms;
}

struct config *
server_config(struct server *server)
{
	return &server->config;
}

struct server_counters *
server_counters(struct server *server)
{
	return &server->counters;
}

struct buffer_sizes *
server_largest(struct server *server)
{
	return &server->largest;
}

struct session_list *
server_sessions(struct server *server)
{
	return &server->sessions;
}

uint32_t
server_take_wants(struct server *server)
{
	uint32_t wants = server->wants;
	if (keyspace_advanced_expiry(server->keys))
		wants |= SERVER_WANT_WAKE;
	server->wants = 0;
	return wants;
}

/* ---- sessions ---- */

void
session_open(struct server *server, struct session *session, const char *address,
	     const char *local_address, uint64_t now_ms)
{
	memset(session, 0, sizeof(*session));
	session->id = server->next_session_id;
	server->next_session_id += server->group->count;
	session->created_ms = session->active_ms = now_ms;
	session->protocol = 2;
	if (admission_of(&server->config) != ADMISSION_ALL)
		session->flags |= SESSION_NOT_BOUND;
	else if (server->config.requirepass.len == 0)
		session->flags |= SESSION_AUTHENTICATED;
	snprintf(session->address, sizeof(session->address), "%s", address);
	snprintf(session->local_address, sizeof(session->local_address), "%s", local_address);
	TAILQ_INSERT_TAIL(&server->sessions, session, link);
	server->session_count++;
	server->counters.connections++;
}

bool
session_rename(struct server *server, char **name, struct span to)
{
	struct allocator *a = server->allocator;
	char *copy = NULL;
	if (to.len > 0) {
		copy = a->alloc(a, to.len + 1);
		if (copy == NULL)
			return false;
		memcpy(copy, to.at, to.len);
		copy[to.len] = '\0';
	}
	if (*name != NULL)
		a->release(a, *name, strlen(*name) + 1);
	*name = copy;
	return true;
}

void
session_replicates(struct server *server, struct session *session)
{
	server->replica_sessions += (session->flags & SESSION_REPLICA) == 0;
	session->flags |= SESSION_REPLICA;
}

void
session_close(struct server *server, struct session *session)
{
	session_rename(server, &session->name, SPAN(""));
	session_rename(server, &session->lib_name, SPAN(""));
	session_rename(server, &session->lib_version, SPAN(""));
	session_rename(server, &session->replica_host, SPAN(""));
	session_rename(server, &session->replica_node_id, SPAN(""));
	transaction_close(server, session);
	pubsub_close(server, session);
	TAILQ_REMOVE(&server->sessions, session, link);
	server->session_count--;
	server->replica_sessions -= (session->flags & SESSION_REPLICA) != 0;
}

/* ---- running commands ---- */

/* CLIENT REPLY OFF and SKIP: what the command writes goes nowhere. */
static bool
nowhere_room(struct resp_writer *w, size_t need)
{
	static _Thread_local uint8_t bin[RESP_ROOM_MAX];
	(void)need;
	w->at = bin;
	w->end = bin + sizeof(bin);
	return true;
}

const struct resp_sink call_nowhere = {nowhere_room, NULL};

/* text is NULL for an error that was already counted when it happened. */
void
server_count_error(struct server *server, const char *text)
{
	if (text == NULL)
		return;
	size_t len = strcspn(text, " ");
	server->counters.error_replies++;
	for (unsigned i = 0; i < ERROR_CODES_MAX && len < ERROR_CODE_MAX; i++) {
		struct error_stats *e = &server->errors[i];
		if (e->count == 0)
			memcpy(e->code, text, len); /* the rest is zero */
		if (strncmp(e->code, text, len) == 0 && e->code[len] == '\0') {
			e->count++;
			return;
		}
	}
}

void
server_note_failure(struct server *server, const char *command, const char *text)
{
	struct span name = {(const uint8_t *)command, strlen(command)};
	server->stats[command_lookup(server, name) - server->commands.rows].failed++;
	server_count_error(server, text);
}

uint64_t
server_ticks(const struct server *server)
{
	return server->hooks.ticks != NULL ? server->hooks.ticks() : 0;
}

uint64_t
server_wall_us(const struct server *server)
{
	const struct server_hooks *hooks = &server->hooks;
	return hooks->wall_us != NULL ? hooks->wall_us(hooks->owner) : server->wall_ms * 1000;
}

void
server_begin_barrier(struct server *server)
{
	server->acting = true;
	server->group->actor = server;
	keyspace_set_exclusive(server->keys, true);
}

void
server_end_barrier(struct server *server)
{
	for (unsigned i = 0; i < server->group->count; i++) { /* the actor may have used any view */
		struct server *member = server->group->members[i];
		if (member != server)
			TAILQ_CONCAT(&server->blocked_clients.ready, &member->blocked_clients.ready,
				     ready_link);
	}
	blocked_clients_serve(server);
	memory_settle(server);
	keyspace_set_exclusive(server->keys, false);
	server->group->actor = NULL;
	server->acting = false;
}

void
server_stop_others(struct server *server)
{
	if (server->acting || server->group->count == 1)
		return;
	if (server->hooks.stop_others != NULL)
		server->hooks.stop_others(server->hooks.owner);
	pubsub_catch_up(server);
	server->stopped_others = true;
	server_begin_barrier(server);
}

static void
resume_others(struct server *server)
{
	server_end_barrier(server);
	server->stopped_others = false;
	if (server->hooks.resume_others != NULL)
		server->hooks.resume_others(server->hooks.owner);
}

/* Counts the changes that our commands have made. Expired keys are left out, since their deletion
 * has been fed already. */
static uint64_t
changes_so_far(const struct server *server)
{
	const struct keyspace_counters *c = keyspace_counters(server->keys);
	return c->changes - c->expired - server->ended_hashes;
}

static bool
runs_queue(const struct call *call)
{
	return (call->command->traits & TRAIT_RUNS_QUEUE) != 0;
}

static bool
runs_script(const struct call *call)
{
	return (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
}

static ALWAYS_INLINE void
run(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *session = call->session;
	unsigned row = call_row(server, call);
	bool writes = call->command->effect > EFFECT_INNER, feeds = writes && server->feed.on;
	uint64_t before = feeds ? changes_so_far(server) : 0;
	uint64_t begun = timing_begin(server, call);
	uint32_t errors = w->errors;
	session->last_command = __builtin_expect(row < server->commands.row_count, true)
					? call->command->name
					: call_row_name(server, row);
	server->feed.args = 0;
	server->feed.by_handler = false;
	bool notifies = __builtin_expect(server->notices.classes != 0, false);
	if (notifies)
		notify_begin(server, call);
	if (__builtin_expect(server->monitored, false) && runs_script(call))
		monitor_send(server, call); /* in front of what it runs */
	call->command->run(server, call, w);
	if (feeds && !server->feed.by_handler && before != changes_so_far(server))
		feed_call(server, call);
	if (writes && __builtin_expect(!server->config.replica_read_only, false) &&
	    server_is_replica(server) && (session->flags & SESSION_PRIMARY) == 0)
		own_times_note(server, call);
	if (notifies)
		notify_end(server, call);
	if (__builtin_expect(server->monitored, false) && !runs_script(call))
		monitor_send(server, call);
	timing_end(server, call,
		   begun); /* INFO and RESETSTAT do not count themselves, as in Redis */
	if (w->errors != errors)
		server->stats[row].failed++;
}

void
call_run(struct server *server, struct call *call, struct resp_writer *w)
{
	run(server, call, w);
}

void
server_note_call(struct server *server, const struct call *call, const char *error, uint64_t ticks)
{
	timing_note(server, call, 1, ticks);
	server->stats[call_row(server, call)].failed += error != NULL;
	if (error != NULL)
		server_count_error(server, error);
}

/* A refusal of EXEC itself ends the transaction, and has an error text of its own. */
static NOINLINE bool
refuse_exec(struct server *server, struct call *call, struct resp_writer *w)
{
	uint8_t text[RESP_ROOM_MAX];
	struct resp_writer own = {.at = text, .end = text + sizeof(text), .sink = &call_nowhere};
	enum refusal refusal = call_refuse(server, call, &own);
	if (refusal == REFUSAL_NONE)
		return false;
	struct span bytes = {text, (size_t)(own.at - text)};
	if (refusal == REFUSAL_REDIRECTED)
		transaction_redirected(server, call, bytes, own.error, w);
	else
		transaction_aborted(server, call, bytes, w);
	return true;
}

static bool
is_refused(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->command != NULL && runs_queue(call))
		return refuse_exec(server, call, w);
	if (call_refuse(server, call, w) == REFUSAL_NONE)
		return false;
	if (call->session->flags & SESSION_MULTI)
		call->session->flags |= SESSION_DIRTY_EXEC;
	return true;
}

/* Returns whether a script is running, in the middle of which this client is served. */
static bool
is_inside_script(const struct server *server)
{
	const struct server *actor = server->group->actor;
	return server->in_script || (actor != NULL && actor->in_script);
}

/* Only CLIENT REPLY does; other subcommands stay silent like any command. */
static bool
ends_silence(const struct call *call)
{
	return (call->command->traits & TRAIT_ENDS_SILENCE) != 0 && span_is(call->argv[1], "reply");
}

void
call_execute(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *session = call->session;
	session->commands++;
	session->active_ms = server->now_us / 1000;
	w->protocol = session->protocol;
	if (session->flags & SESSION_REPLY_SKIP_NEXT) {
		session->flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
		session->flags |= SESSION_REPLY_SKIP;
	}
	bool silent = (session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) != 0;
	struct resp_writer bin, *to = w;
	if (__builtin_expect(silent, false)) {
		bin = (struct resp_writer){.sink = &call_nowhere, .protocol = session->protocol};
		to = &bin;
	}
	uint32_t errors = to->errors;
	if (is_refused(server, call, to)) {
		if (call->command != NULL)
			server->stats[call_row(server, call)].rejected++;
	} else if (__builtin_expect(call->queues, false)) {
		transaction_queue(server, call, to);
	} else {
		if (silent && (ends_silence(call) || command_replies_by_push(call->command)))
			to = w;
		errors = to->errors;
		run(server, call, to);
	}
	if (to->errors != errors)
		server_count_error(server, to->error);
	session->flags &= ~(uint32_t)SESSION_REPLY_SKIP;
	if ((session->flags & SESSION_MULTI) == 0 &&
	    (call->command == NULL || (call->command->traits & TRAIT_KEEPS_ASKING) == 0))
		session->flags &= ~(uint32_t)SESSION_ASKING; /* of one command, or transaction */
	if (__builtin_expect(server->stopped_others || !TAILQ_EMPTY(&server->blocked_clients.ready),
			     false) &&
	    !is_inside_script(server)) {
		if (server->stopped_others)
			resume_others(server);
		else if (!call->mid_transaction)
			blocked_clients_serve(server);
	}
}

/* ---- time ---- */

/* As in Redis, clients that wait or only listen never count as idle. */
#define NEVER_IDLE (SESSION_SUBSCRIBED | SESSION_MONITOR | SESSION_REPLICA | SESSION_PRIMARY)

static void
sweep_idle_sessions(struct server *server)
{
	uint64_t limit_ms = (uint64_t)server->config.timeout_s * 1000;
	uint64_t now_ms = server->now_us / 1000;
	struct session *session;
	if (limit_ms == 0)
		return;
	TAILQ_FOREACH (session, &server->sessions, link) {
		if (session->wait >= WAIT_KEY || (session->flags & NEVER_IDLE) != 0 ||
		    elapsed(session->active_ms, now_ms) <= limit_ms)
			continue;
		if (server->hooks.moves != NULL && server->hooks.moves(session)) {
			session->active_ms = now_ms;
			continue;
		}
		session->flags |= SESSION_CLOSE_NOW;
		server->wants |= SERVER_WANT_SWEEP;
	}
}

void
server_count_traffic(struct server *server)
{
	if (server->hooks.count_traffic != NULL)
		server->hooks.count_traffic(server->hooks.owner);
}

static void
take_sample(struct server *server)
{
	const struct server_counters *c = &server->counters;
	if (server->now_us - server->samples[1].at_us < SAMPLE_US)
		return;
	server_count_traffic(server);
	server->samples[0] = server->samples[1];
	server->samples[1] = (struct rate_sample){.at_us = server->now_us,
						  .commands = c->commands,
						  .traffic = c->traffic,
						  .largest = server->largest};
	server->largest = (struct buffer_sizes){0};
}

/*
 * Work that exceeds the budget is resumed soon if this round found enough. When millions of keys
 * expire one by one, a visit of a slot would find one in hundreds, so the cycle waits until more
 * have expired, as Redis's does.
 */
static void
expire_some(struct server *server, uint64_t budget_us)
{
	const struct keyspace_counters *now = keyspace_counters(server->keys), before = *now;
	uint64_t start = server_ticks(server), ticks;
	enum step_result result;
	do {
		server->expiring = true;
		result = keyspace_expire_some(server->keys, EXPIRE_BUCKETS, server->unix_ms);
		server->expiring = false;
		server_unlock(server);
		ticks = server_ticks(server) - start;
	} while (result == STEP_MORE && ticks < budget_us * server->hooks.ticks_per_us);
	bool more = result != STEP_DONE;
	bool worth =
		(now->expired - before.expired) * EXPIRE_WORTH >= now->not_yet - before.not_yet;
	if (more)
		server->active_expire_at_us =
			server->now_us + (worth ? EXPIRE_BUSY_US : EXPIRE_LAZY_US);
	latency_note_ticks(server, LATENCY_EXPIRE, ticks);
	server->counters.expire_ticks += ticks;
	server->counters.expire_capped += more;
	uint64_t over = now->expired - before.expired, seen = over + now->not_yet - before.not_yet;
	if (seen > 0) /* a running average, as Redis's */
		server->stale_share =
			0.05 * (double)over / (double)seen + 0.95 * server->stale_share;
}

void
server_tick(struct server *server, uint64_t budget_us)
{
	server->retry_at_us = UINT64_MAX;
	watches_release_left(server);
	memory_tick(server);
	feed_shrink(server);
	server->lazyfree_pending = !keyspace_release_some(server->keys, RELEASED_PER_TICK);
	if (!server->lazyfree_pending)
		memory_trim(server);
	bool rounds = server->now_us >= server->active_expire_at_us;
	blocked_clients_tick(server, rounds);
	if (!rounds)
		return;
	server->active_expire_at_us = server->now_us + EXPIRE_US;
	if (server->active_expire && server_pause_level(server) == PAUSE_NONE)
		expire_some(server, budget_us);
	own_times_tick(server);
	sweep_idle_sessions(server);
	pubsub_tick(server);
	take_sample(server);
}

void
server_retry_soon(struct server *server)
{
	server->retry_at_us = server->now_us + RETRY_US;
}

static uint64_t
expire_next_at(const struct server *server)
{
	uint64_t due_ms = keyspace_next_due(server->keys), at = server->now_us;
	if (due_ms == EXPIRY_NEVER)
		return UINT64_MAX;
	if (due_ms > server->unix_ms + EXPIRE_POLL_US / 1000)
		at += EXPIRE_POLL_US;
	else if (due_ms > server->unix_ms)
		at += (due_ms - server->unix_ms) * 1000;
	return at > server->active_expire_at_us ? at : server->active_expire_at_us;
}

uint64_t
server_next_at(const struct server *server)
{
	if (server->over || server->lazyfree_pending || defrag_is_running(server->keys))
		return server->now_us;
	uint64_t at = blocked_clients_next_at(server), expire_at = expire_next_at(server);
	bool rounds = server->config.timeout_s > 0 ||
		      !LIST_EMPTY(&server->blocked_clients.waiting) || server->own_times != NULL;
	if (rounds && server->active_expire_at_us < at)
		at = server->active_expire_at_us;
	at = server->retry_at_us < at ? server->retry_at_us : at;
	return expire_at < at ? expire_at : at;
}

/* ---- helpers of the handlers ---- */

bool
server_is_replica(const struct server *server)
{
	return (group_mode(server->group) & (SLOT_MODE_REPLICA | SLOT_MODE_FOLLOWS)) != 0;
}

uint32_t
group_mode(const struct server_group *group)
{
	return group->slots != NULL ? slot_table_mode(group->slots)
				    : atomic_load_explicit(&group->mode, memory_order_relaxed);
}

bool
span_is(struct span word, const char *text)
{
	if (word.len > 0 && ((word.at[0] ^ (uint8_t)text[0]) & 0xdf) != 0)
		return false; /* most words differ in their first letter */
	return strlen(text) == word.len && strncasecmp(text, (const char *)word.at, word.len) == 0;
}

bool
take_integer(struct span word, int64_t *value, struct resp_writer *w)
{
	if (number_parse(word.at, word.len, value))
		return true;
	resp_error(w, ERROR_NOT_INTEGER);
	return false;
}

static struct entry *
find_at(struct server *server, struct span name, uint64_t unix_ms)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	return keyspace_find(server->keys, &key, unix_ms);
}

struct entry *
find_key(struct server *server, struct span name)
{
	return find_at(server, name, server->unix_ms);
}

struct entry *
find_key_as_left(struct server *server, struct span name)
{
	return find_at(server, name, 0);
}

void
count_lookup(struct server *server, const struct entry *e, struct span key)
{
	if (e != NULL) {
		server->counters.keyspace_hits++;
		return;
	}
	server->counters.keyspace_misses++;
	notify_miss(server, key);
}

ALWAYS_INLINE struct entry *
peek_first_key(struct server *server, struct call *call)
{
	struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	count_lookup(server, e, (struct span){call->key.at, call->key.len});
	return e;
}

struct entry *
find_first_key(struct server *server, struct call *call)
{
	struct entry *e = peek_first_key(server, call);
	if (e != NULL)
		keyspace_touch(server->keys, e);
	return e;
}

bool
check_type(const struct entry *e, enum value_type type, struct resp_writer *w)
{
	if (e == NULL || e->type == type)
		return true;
	resp_error(w, ERROR_TYPE);
	return false;
}

void
reply_blob(struct server *server, struct blob *blob, struct resp_writer *w)
{
	struct span value = {blob->bytes, blob->len};
	if (blob->len >= RESP_REF_MIN && w->sink->by_reference != NULL)
		resp_bulk_reference(w, value, blob_release, server->data, blob_ref(blob));
	else
		resp_bulk(w, value);
}

void
reply_value(struct server *server, const struct entry *e, struct resp_writer *w)
{
	struct blob *blob = e != NULL ? entry_blob(e) : NULL;
	if (e == NULL)
		resp_null(w);
	else if (blob != NULL)
		reply_blob(server, blob, w);
	else
		resp_bulk(w, entry_value(e));
}

void
reply_out_of_memory(struct resp_writer *w)
{
	resp_error(w, ERROR_OOM);
}

void
reply_wrong_arity(struct resp_writer *w, const char *name)
{
	resp_errorf(w, "ERR wrong number of arguments for '%s' command", name);
}

bool
take_expiry(struct server *server, const struct call *call, struct span word, unsigned form,
	    uint64_t *expire_ms, struct resp_writer *w)
{
	int64_t value;
	if (!take_integer(word, &value, w))
		return false;
	bool overflow = (form & EXPIRY_SECONDS) && __builtin_mul_overflow(value, 1000, &value);
	if ((form & EXPIRY_ABSOLUTE) == 0 && !overflow)
		overflow = __builtin_add_overflow(value, (int64_t)server->wall_ms, &value);
	if (overflow) {
		resp_errorf(w, "ERR invalid expire time in '%s' command", call->command->name);
		return false;
	}
	*expire_ms = (uint64_t)value;
	return true;
}
