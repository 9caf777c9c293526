/* app/db/exec/parts.c - the accessors of struct server. Link-time optimization inlines them. */
#include "app/db/exec/parts.h"

#include "app/db/exec/server_internal.h"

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
	return &server->stats.largest;
}

struct session_list *
server_sessions(struct server *server)
{
	return &server->sessions.list;
}

struct keyspace *
server_keys(const struct server *server)
{
	return server->keys;
}

struct server_group *
server_group(const struct server *server)
{
	return server->group;
}

unsigned
server_number(const struct server *server)
{
	return server->number;
}

struct server_hooks *
server_hooks(struct server *server)
{
	return &server->hooks;
}

const struct process_hooks *
server_process(const struct server *server)
{
	return &server->hooks.process;
}

void
server_process_events(struct server *server, bool busy)
{
	server->hooks.lcore.process_events(server->hooks.lcore.owner, busy);
}

void
server_note_flush(struct server *server)
{
	if (server->hooks.migration.flushed != NULL)
		server->hooks.migration.flushed(server->hooks.migration.owner);
}

struct feed *
server_feed(struct server *server)
{
	return &server->feed;
}

struct prng *
server_prng(struct server *server)
{
	return &server->prng;
}

struct allocator *
server_buffer_allocator(const struct server *server)
{
	return server->allocator;
}

struct allocator *
server_data_allocator(const struct server *server)
{
	return server->data;
}

const struct collection_rules *
server_rules(const struct server *server)
{
	return &server->rules;
}

const struct access *
server_access(const struct server *server)
{
	return &server->access;
}

const struct refusal_counters *
server_refusals(const struct server *server)
{
	return &server->refusals;
}

uint64_t
server_now_us(const struct server *server)
{
	return server->now_us;
}

uint64_t
server_unix_ms(const struct server *server)
{
	return server->unix_ms;
}

void
server_set_expiry_clock(struct server *server, uint64_t unix_ms)
{
	server->unix_ms = unix_ms;
}

uint64_t
server_pause_ends_at(const struct server *server)
{
	uint64_t at = server->now_us < server->pause.until_us ? server->pause.until_us : UINT64_MAX;
	uint64_t failover = atomic_load(&server->group->failover_until_us);
	return failover != 0 && failover < at ? failover : at;
}

bool
server_was_delayed(const struct server *server, uint32_t actions)
{
	return (server->delayed & actions) != 0;
}

bool
server_is_actor(const struct server *server)
{
	return server->acting;
}

bool
server_is_inside_command(const struct server *server)
{
	return server->in_script || server->group->actor != NULL;
}

void
server_add_wants(struct server *server, uint32_t wants)
{
	server->wants |= wants;
}

void
server_count_blocked(struct server *server, int change)
{
	server->blocked_clients.others += (uint64_t)change;
}

void
server_set_gathered(struct server *server, struct gathered *gathered)
{
	server->gathered = gathered;
}

uint64_t
server_new_session_id(struct server *server)
{
	uint64_t id = server->sessions.next_id;
	server->sessions.next_id += server->group->count;
	return id;
}

void
server_add_snapshot_bytes(struct server *server, uint64_t bytes)
{
	server->memory.snapshot_bytes += bytes;
	atomic_fetch_add(&server->group->budget.snapshots, bytes);
}

void
server_drop_snapshot_bytes(struct server *server, uint64_t bytes)
{
	server->memory.snapshot_bytes -= bytes;
	atomic_fetch_sub(&server->group->budget.snapshots, bytes);
}

struct keyspace_watch *
server_keyspace_watch(struct server *server)
{
	return &server->watch;
}

void
server_release_soon(struct server *server)
{
	server->memory.lazyfree_pending = true;
}
