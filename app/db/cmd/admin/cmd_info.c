/* app/db/cmd/admin/cmd_info.c - INFO: what exporters, redis-cli and operators read: sums of what
 * all servers have told (info_sums.h).
 *
 * Every field of Redis 7.0 is there. What the node does not do is a constant that says so: for
 * example, nothing forks.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/admin/info_stats.h"
#include "app/db/cmd/admin/info_sums.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/version.h"
#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/db/exec/info_fields.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/keyspace_hide.h"
#include "app/db/store/slot_table.h"
#include "proto/base/crc64.h"
#include "proto/base/elapsed.h"

#define INFO_SIZE ((size_t)32 * 1024) /* at first: it grows */

static void
add_port_listener(struct text *t, const char *start, const char *bind, uint16_t port)
{
	if (port == 0)
		return;
	text_add(t, "%s", start);
	for (const char *at = bind + strspn(bind, " "); *at != '\0'; at += strspn(at, " ")) {
		size_t len = strcspn(at, " ");
		text_add(t, ",bind=%.*s", (int)len, at);
		at += len;
	}
	text_add(t, ",port=%u\r\n", port);
}

/* The numbers are those that Redis and Valkey give to the three kinds. */
static void
add_listeners(const struct config *config, struct text *t)
{
	add_port_listener(t, "listener0:name=tcp", config->bind, config->port);
	if (config->unixsocket[0] != '\0')
		text_add(t, "listener1:name=unix,bind=%s\r\n", config->unixsocket);
	add_port_listener(t, "listener2:name=tls", config->bind, config->tls_port);
}

static void
info_server(struct server *s, const struct info_sums *, struct text *t)
{
	uint64_t uptime = (s->now_us - s->identity.started_us) / 1000000;
	char build[17], compiler[32];
	snprintf(build, sizeof(build), "%lx",
		 crc64(0, s->identity.version, strlen(s->identity.version)));
	snprintf(compiler, sizeof(compiler), "%i.%i.%i", __GNUC__, __GNUC_MINOR__,
		 __GNUC_PATCHLEVEL__);
	const struct info_field fields[] = {
		INFO_TEXT("redis_version", REPORTED_VERSION),
		INFO_TEXT("pollis_version", s->identity.version),
		INFO_TEXT("redis_mode", s->group->sharded ? "cluster" : "standalone"),
		INFO_TEXT("redis_git_sha1", "00000000"),
		INFO_NUMBER("redis_git_dirty", 0),
		INFO_TEXT("redis_build_id", build),
		INFO_TEXT("atomicvar_api", "c11-builtin"),
		INFO_TEXT("gcc_version", compiler),
		INFO_NUMBER("process_id", s->hooks.process.id),
		INFO_TEXT("process_supervised", s->hooks.process.supervised ? "systemd" : "no"),
		INFO_NUMBER("arch_bits", 64),
		INFO_TEXT("multiplexing_api", "dpdk"),
		INFO_TEXT("run_id", s->group->servers[0]->identity.run_id),
		INFO_NUMBER("tcp_port", config_main_port(&s->config)),
		INFO_NUMBER("server_time_usec", s->wall_ms * 1000),
		INFO_NUMBER("uptime_in_seconds", uptime),
		INFO_NUMBER("uptime_in_days", uptime / 86400),
		INFO_NUMBER("hz", s->config.hz),
		INFO_NUMBER("configured_hz", s->config.hz),
		INFO_NUMBER("lru_clock", s->wall_ms / 1000 & 0xffffff),
		INFO_TEXT("config_file", s->config.file),
		INFO_NUMBER("io_threads_active", 0),
		INFO_TEXT("availability_zone", s->config.availability_zone),
	};
	INFO_ADD(t, fields);
	add_listeners(&s->config, t);
}

/* The servers add their shares at different moments, so a sum may be slightly negative. */
static uint64_t
gauge(int64_t sum)
{
	return sum > 0 ? (uint64_t)sum : 0;
}

/* Only CLIENT PAUSE has a timeout that is known here. */
static void
add_pause(const struct server *s, struct text *t)
{
	static const char *const actions[] = {"none", "write", "all"};
	uint32_t stops = server_stops(s);
	unsigned good = (unsigned)__builtin_popcountll(s->group->good_replicas);
	const char *reason = stops_pause_name(stops);
	const struct info_field fields[] = {
		INFO_TEXT("paused_reason", reason != NULL ? reason : "none"),
		INFO_TEXT("paused_actions", actions[reason != NULL ? stops_pause_level(stops) : 0]),
		INFO_NUMBER("paused_timeout_milliseconds",
			    elapsed(s->now_us, s->pause.until_us) / 1000),
	};
	INFO_ADD(t, fields);
	text_add(t, "stop_reasons:");
	stops_describe(stops | stops_of_directives(&s->config, s->group->save_failed, good), t);
	text_add(t, "\r\n");
}

/* The node adds cluster_connections. */
static void
info_clients(struct server *s, const struct info_sums *sums, struct text *t)
{
	uint64_t connected = sums->memory.sessions + (s->group->primary != NULL) - sums->replicas;
	const struct info_field fields[] = {
		INFO_NUMBER("connected_clients", connected),
		INFO_NUMBER("maxclients", s->config.maxclients),
		INFO_NUMBER("client_recent_max_input_buffer", sums->largest.input),
		INFO_NUMBER("client_recent_max_output_buffer", sums->largest.output),
		INFO_NUMBER("blocked_clients", sums->blocked),
		INFO_NUMBER("tracking_clients", tracking_totals(s->group).clients),
		INFO_NUMBER("clients_in_timeout_table", 0),
		INFO_NUMBER("pubsub_clients", gauge(sums->gauges.subscribers)),
		INFO_NUMBER("watching_clients", gauge(sums->gauges.watchers)),
		INFO_NUMBER("total_watched_keys", gauge(sums->gauges.watched_keys)),
		INFO_NUMBER("total_blocking_keys", gauge(sums->gauges.blocking_keys)),
		INFO_NUMBER("total_blocking_keys_on_nokey", gauge(sums->gauges.needed_keys)),
	};
	INFO_ADD(t, fields);
	add_pause(s, t);
}

static void
info_memory(struct server *s, const struct info_sums *sums, struct text *t)
{
	memory_report_info(s, &sums->memory, t);
}

static void
info_persistence(struct server *s, const struct info_sums *, struct text *t)
{
	/* The node adds the rdb_ and aof_ fields. */
	const struct info_field fields[] = {
		INFO_NUMBER("loading", !server_allows(s, ACTION_USE_KEYS)),
		INFO_NUMBER("async_loading", group_has(s->group, STOP_SWAP)),
		INFO_NUMBER("current_cow_peak", 0),
		INFO_NUMBER("current_cow_size", 0),
		INFO_NUMBER("current_cow_size_age", 0),
		INFO_REAL("current_fork_perc", 0, 2),
		INFO_NUMBER("rdb_last_cow_size", 0),
		INFO_NUMBER("module_fork_in_progress", 0),
		INFO_NUMBER("module_fork_last_cow_size", 0),
	};
	INFO_ADD(t, fields);
}

static void
info_cluster(struct server *s, const struct info_sums *, struct text *t)
{
	text_add(t, "cluster_enabled:%d\r\n", config_is_sharded(&s->config));
}

/* The servers add their figures at different moments, so a sum may be slightly out of range. */
static uint64_t
at_most(uint64_t sum, uint64_t most)
{
	return (int64_t)sum < 0 ? 0 : sum < most ? sum : most;
}

static void
info_keyspace(struct server *s, const struct info_sums *sums, struct text *t)
{
	DATABASE_FOREACH (db, s->keys) {
		const struct keyspace_sums *of = &sums->databases[db];
		uint64_t keys = keyspace_less_hidden(s->keys, db, false,
						     keyspace_count_exactly(s->keys, db));
		uint64_t expires = keyspace_less_hidden(s->keys, db, true, of->expires);
		if (keys == 0)
			continue;
		text_add(t, "db%u:keys=%lu,expires=%lu,avg_ttl=%lu", db, keys,
			 at_most(expires, keys), expiry_average_ttl(of, s->wall_ms));
		/* Valkey's name and Redis's. Older exporters ignore a line that has them. */
		if ((int64_t)of->timed_hashes > 0)
			text_add(t, ",keys_with_volatile_items=%lu,subexpiry=%lu", of->timed_hashes,
				 of->timed_hashes);
		text_add(t, "\r\n");
	}
}

/* The node adds the risks, and the other counters for alert rules. */
static void
info_risks(struct server *, const struct info_sums *sums, struct text *t)
{
	text_add(t, "cluster_trend_stalls:%lu\r\n", sums->counters.stalls);
}

static void
info_nothing(struct server *, const struct info_sums *, struct text *)
{
}

static const struct {
	const char *name, *title;
	void (*write)(struct server *s, const struct info_sums *sums, struct text *t);
	bool on_request; /* not part of plain INFO */
} sections[] = {
	/* clang-format off */
	{"server",       "Server",       info_server,       false},
	{"clients",      "Clients",      info_clients,      false},
	{"memory",       "Memory",       info_memory,       false},
	{"persistence",  "Persistence",  info_persistence,  false},
	{"stats",        "Stats",        info_stats,        false},
	{"replication",  "Replication",  info_nothing,      false},
	{"cpu",          "CPU",          info_nothing,      false},
	{"modules",      "Modules",      info_nothing,      false},
	{"commandstats", "Commandstats", info_commandstats, true},
	{"errorstats",   "Errorstats",   info_errorstats,   false},
	{"latencystats", "Latencystats", info_latencystats, true},
	{"cluster",      "Cluster",      info_cluster,      false},
	{"keyspace",     "Keyspace",     info_keyspace,     false},
	{"tls",          "TLS",          info_nothing,      true},
	{"risks",        "Risks",        info_risks,        false},
	{"dpdk",         "Dpdk",         info_nothing,      false},
	/* clang-format on */
};

bool
info_wants(const struct call *call, const char *name, bool on_request)
{
	if (call->argc == 1)
		return !on_request;
	for (uint32_t i = 1; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (span_is(word, name) || span_is(word, "all") || span_is(word, "everything") ||
		    (span_is(word, "default") && !on_request))
			return true;
	}
	return false;
}

static void
write_all(struct server *server, const struct call *call, const struct info_sums *sums,
	  struct text *t)
{
	for (size_t i = 0; i < countof(sections); i++) {
		if (!info_wants(call, sections[i].name, sections[i].on_request))
			continue;
		text_add(t, "%s# %s\r\n", t->len > 0 ? "\r\n" : "", sections[i].title);
		sections[i].write(server, sums, t);
		server->hooks.lcore.info(server->hooks.lcore.owner, sections[i].name, &sums->node,
					 t);
	}
}

static void
reply(struct server *server, const struct call *call, struct info_sums *sums, struct resp_writer *w)
{
	struct text t;
	memory_report_end(&sums->memory, server->group);
	if (!text_open(&t, server->allocator, INFO_SIZE)) {
		reply_out_of_memory(w);
		return;
	}
	write_all(server, call, sums, &t);
	if (t.failed)
		reply_out_of_memory(w);
	else
		resp_verbatim(w, "txt", (struct span){(const uint8_t *)t.at, t.len});
	text_close(&t);
}

static void
cmd_info(struct server *server, struct call *call, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	size_t size = info_sums_size(server, call);
	if (server->gathered != NULL) {
		reply(server, call, server->gathered->sums, w);
		return;
	}
	struct info_sums *sums = a->alloc(a, size);
	if (sums == NULL) {
		reply_out_of_memory(w);
		return;
	}
	memset(sums, 0, size);
	for (unsigned i = 0; i < server->group->count; i++)
		info_sums_add(server->group->servers[i], call, sums);
	reply(server, call, sums, w);
	a->release(a, sums, size);
}

static void
share(struct server *server, const struct call *call, struct gathered *g)
{
	info_sums_add(server, call, g->sums);
}

static const struct gather gather_info = {.size = info_sums_size, .share = share};

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"info", cmd_info, -1, LOADING | STALE, SCOPE_GATHER, .gather = &gather_info,
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
	 SYNTAX("[section...]"),
	 ABOUT("1.0.0", "server", "@slow @dangerous", "Reports the server's state and counters")},
};
/* clang-format on */

const struct command_list info_commands = COMMAND_LIST(rows);
