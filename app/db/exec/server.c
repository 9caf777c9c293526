/* app/db/exec/server.c - creates, configures and destroys a server. */
#include "app/db/exec/server.h"

#include <string.h>

#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/set_gate.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/own_times.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/stats/hot_keys.h"
#include "app/db/exec/stats/slot_stats.h"
#include "app/db/store/slot_table.h"
#include "app/db/store/tree_compress.h"
#include "proto/base/compiler.h"

static void
feed_expired(void *owner, const struct entry *e)
{
	struct server *server = owner;
	server->counters.expired_keys++;
	if (server->expiring)
		pubsub_catch_up(server);
	feed_unlink(server, entry_key(e), server->config.lazy_expire);
	notify_expired(server, entry_key(e));
}

static void
make_run_id(struct server *server)
{
	for (unsigned i = 0; i < 40; i++)
		server->identity.run_id[i] = "0123456789abcdef"[prng_below(&server->prng, 16)];
	server->identity.run_id[40] = '\0';
}

static uint32_t
length_limit(uint64_t bytes)
{
	return bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
}

void
server_config_changed(struct server *server, unsigned steps)
{
	const struct config *config = &server->config;
	command_index_name(server); /* renamed commands point into the configuration */
	memory_config_changed(server);
	if (!(steps & APPLY_SERVER))
		return;
	server->rules = (struct collection_rules){
		.secret = server->rules.secret,
		.hash_entries_max = config->hash_max_listpack_entries,
		.hash_value_max = length_limit(config->hash_max_listpack_value),
		.zset_entries_max = config->zset_max_listpack_entries,
		.zset_value_max = length_limit(config->zset_max_listpack_value),
		.intset_entries_max = config->set_max_intset_entries,
		.list_compress_depth = config->list_compress_depth < COMPRESS_DEPTH_MAX
					       ? config->list_compress_depth
					       : COMPRESS_DEPTH_MAX,
		.stream_node_bytes = config->stream_node_max_bytes,
		.stream_node_entries = config->stream_node_max_entries,
		.idmp_duration_s = config->stream_idmp_duration,
		.idmp_max_ids = config->stream_idmp_maxsize,
	};
	notify_config_changed(server);
	timing_config_changed(server);
	slot_stats_config_changed(server);
}

static bool
open_keys(struct server *server, const struct server_options *options)
{
	server->keys = options->number == 0
			       ? keyspace_create(server->data, options->hash_secret,
						 config_databases(options->config))
			       : keyspace_join(options->group->servers[0]->keys, server->data);
	if (server->keys == NULL)
		return false;
	server->watch = (struct keyspace_watch){.owner = server,
						.expired = feed_expired,
						.fields_due = server->commands.fields_due,
						.changed = watch_note_change,
						.clears = watch_note_clear};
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
	server->watch_allocator = options->watches != NULL ? options->watches : server->data;
	server->number = options->number;
	server->commands = options->commands;
	server->stats.commands = a->alloc(a, call_rows(server) * sizeof(server->stats.commands[0]));
	server->stats.histograms =
		a->alloc(a, call_rows(server) * sizeof(server->stats.histograms[0]));
	server->scripting = server->commands.scripts.create(server);
	sessions_init(&server->sessions);
	slowlog_init(server);
	acl_log_init(&server->stats.acl_log);
	if (server->stats.commands == NULL || server->stats.histograms == NULL ||
	    server->scripting == NULL || !config_copy(&server->config, options->config) ||
	    !command_index_create(server) || !open_keys(server, options)) {
		server_destroy(server);
		return NULL;
	}
	memset(server->stats.commands, 0, call_rows(server) * sizeof(server->stats.commands[0]));
	memset(server->stats.histograms, 0,
	       call_rows(server) * sizeof(server->stats.histograms[0]));
	server->group = options->group != NULL ? options->group : &server->alone;
	server->alone = (struct server_group){.count = 1, .servers = {server}};
	if (options->group != NULL)
		options->group->servers[options->number] = server;
	server->hooks = options->hooks;
	server->identity.version = options->version;
	server->active_expire = true;
	server->turn.share = (struct turn_share){UINT64_MAX, UINT64_MAX};
	server->identity.started_us = options->now_us;
	server->stats.samples[0].at_us = server->stats.samples[1].at_us = options->now_us;
	server->sessions.next_id = options->number + 1;
	prng_seed(&server->prng, options->seed);
	make_run_id(server);
	name_secret_init(&server->rules.secret, options->hash_secret);
	server_config_changed(server, APPLY_SERVER);
	server_set_time(server, options->unix_ms, options->now_us);
	blocked_clients_init(server);
	pubsub_init(server);
	if (!users_open(server)) {
		server_destroy(server);
		return NULL;
	}
	server->stats.startup_bytes = memory_used(server);
	return server;
}

void
server_destroy(struct server *server)
{
	struct allocator *a = server->allocator;
	own_times_free(server);
	redirect_free(server);
	server->commands.scripts.destroy(server);
	if (server->group != NULL && server->number == 0) { /* for all servers */
		keyspace_set_exclusive(server->keys, true);
		watch_tables_free(server);
		pubsub_free(server);
		users_close(server);
	}
	tracking_free(server);
	blocked_clients_free(server);
	sessions_free(server);
	if (server->keys != NULL)
		keyspace_destroy(server->keys);
	config_free(&server->config);
	feed_free(server);
	slot_stats_free(server);
	hot_keys_free(server);
	slowlog_free(server);
	acl_log_clear(server);
	a->release(a, server->stats.commands,
		   call_rows(server) * sizeof(server->stats.commands[0]));
	a->release(a, server->stats.histograms,
		   call_rows(server) * sizeof(server->stats.histograms[0]));
	command_index_free(server);
	a->release(a, server, sizeof(*server));
}

void
server_set_time(struct server *server, uint64_t unix_ms, uint64_t now_us)
{
	server->unix_ms = server->wall_ms = unix_ms;
	server->now_us = now_us;
	server->access.now_ms = unix_ms;
	server->locks.busy_slot = LOCK_COUNT;
}

ALWAYS_INLINE void
server_thaw_time(struct server *server)
{
	server->unix_ms = server->wall_ms;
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

uint64_t
server_ticks(const struct server *server)
{
	return server->hooks.process.ticks != NULL ? server->hooks.process.ticks() : 0;
}

uint64_t
server_wall_us(const struct server *server)
{
	const struct lcore_hooks *hooks = &server->hooks.lcore;
	return hooks->wall_us != NULL ? hooks->wall_us(hooks->owner) : server->wall_ms * 1000;
}

uint32_t
group_mode(const struct server_group *group)
{
	return group->slots != NULL ? slot_table_mode(group->slots)
				    : atomic_load_explicit(&group->mode, memory_order_acquire);
}

/* Nobody must take a new member of a set for an empty primary. Outside a cluster, the role is that
 * of the last REPLICAOF, as in Redis. */
bool
node_shows_replica(const struct server_group *group)
{
	if (group->slots != NULL)
		return node_follows(group) || group_is_new_member(group);
	return node_acts_as_replica(group_mode(group)) && !group_has(group, STOP_RECALL);
}
