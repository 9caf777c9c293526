/* app/db/cmd/admin/cmd_memory.c - MEMORY: how much a key takes, and how much the node takes. */
#include <stdio.h>

#include "app/db/cmd/admin/key_sizes.h"
#include "app/db/cmd/admin/memory_doctor.h"
#include "app/db/cmd/admin/memory_report.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"

#define SAMPLES_DEFAULT 5

static bool
take_samples(struct call *call, int64_t *samples, struct resp_writer *w)
{
	for (uint32_t i = 3; i < call->argc; i += 2) {
		if (!span_is(call->argv[i], "samples") || i + 1 == call->argc) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		if (!take_integer(call->argv[i + 1], samples, w))
			return false;
		if (*samples < 0) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

static void
memory_usage(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t samples = SAMPLES_DEFAULT;
	if (!take_samples(call, &samples, w))
		return;
	const struct entry *e = find_key(server, call->argv[2]);
	if (e == NULL) {
		resp_null(w);
		return;
	}
	resp_integer(w, (int64_t)entry_memory(server->data, e, (uint64_t)samples));
}

static void
add_count(struct resp_writer *w, const char *name, uint64_t value)
{
	resp_bulk_text(w, name);
	resp_integer(w, (int64_t)value);
}

static void
add_share(struct resp_writer *w, const char *name, double value)
{
	resp_bulk_text(w, name);
	resp_double(w, value);
}

/* What a database's tables take is counted as part of its keys. */
static void
add_database(struct resp_writer *w, uint32_t db)
{
	char name[sizeof("db.4294967295")];
	snprintf(name, sizeof(name), "db.%u", db);
	resp_bulk_text(w, name);
	resp_map(w, 3);
	add_count(w, "overhead.hashtable.main", 0);
	add_count(w, "overhead.hashtable.expires", 0);
	add_count(w, "overhead.hashtable.slot-to-keys", 0);
}

/* Names and order of Redis 7.0. */
static void
memory_stats(struct server *server, struct call *, struct resp_writer *w)
{
	struct memory_report r;
	memory_report(server->group, &r);
	double fragmentation = memory_ratio(r.active, r.used);
	size_t fields = 27;
	DATABASE_FOREACH (db, server->keys)
		fields += keyspace_count_of(server->keys, db) > 0;
	resp_map(w, fields);
	add_count(w, "peak.allocated", r.peak);
	add_count(w, "total.allocated", r.used);
	add_count(w, "startup.allocated", r.startup);
	add_count(w, "replication.backlog", r.node.backlog);
	add_count(w, "clients.slaves", r.node.replicas);
	add_count(w, "clients.normal", r.clients);
	add_count(w, "cluster.links", r.node.links);
	add_count(w, "aof.buffer", r.node.aof);
	add_count(w, "lua.caches", 0);
	add_count(w, "functions.caches", 0);
	DATABASE_FOREACH (db, server->keys)
		if (keyspace_count_of(server->keys, db) > 0)
			add_database(w, db);
	add_count(w, "overhead.total", r.used - r.data);
	add_count(w, "keys.count", r.keys);
	add_count(w, "keys.bytes-per-key", r.keys > 0 ? r.data / r.keys : 0);
	add_count(w, "dataset.bytes", r.data);
	add_share(w, "dataset.percentage", 100 * memory_ratio(r.data, r.used));
	add_share(w, "peak.percentage", 100 * memory_ratio(r.used, r.peak));
	add_count(w, "allocator.allocated", r.used);
	add_count(w, "allocator.active", r.active);
	add_count(w, "allocator.resident", r.active);
	add_share(w, "allocator-fragmentation.ratio", fragmentation);
	add_count(w, "allocator-fragmentation.bytes", r.active - r.used);
	add_share(w, "allocator-rss.ratio", 1);
	add_count(w, "allocator-rss.bytes", 0);
	add_share(w, "rss-overhead.ratio", memory_ratio(r.resident, r.active));
	add_count(w, "rss-overhead.bytes", r.resident - r.active);
	add_share(w, "fragmentation", memory_ratio(r.fragmented, r.used));
	add_count(w, "fragmentation.bytes", r.fragmented - r.used);
}

static void
memory_doctor(struct server *server, struct call *, struct resp_writer *w)
{
	char bytes[MEMORY_DOCTOR_TEXT_MAX];
	struct text t = {.at = bytes, .size = sizeof(bytes)};
	memory_doctor_write(server, &t);
	resp_verbatim(w, "txt", (struct span){(const uint8_t *)bytes, t.len});
}

static void
memory_malloc_stats(struct server *server, struct call *, struct resp_writer *w)
{
	char text[SERVER_GROUP_MAX * 128];
	size_t len = (size_t)snprintf(text, sizeof(text), "data %zu of %zu bytes\n",
				      keyspace_used(server->keys), allocator_mapped(server->data));
	const struct server_group *group = server->group;
	for (unsigned i = 0; i < group->count && len < sizeof(text); i++) {
		const struct server *m = group->servers[i];
		len += (size_t)snprintf(text + len, sizeof(text) - len,
					"lcore %u: buffers %zu of %zu bytes\n", i + 1,
					m->allocator->used, allocator_mapped(m->allocator));
	}
	resp_verbatim(w, "txt", span_of(text));
}

/* The node returns free pages by itself, within about a second. */
static void
memory_purge(struct server *, struct call *, struct resp_writer *w)
{
	resp_simple(w, "OK");
}

/* ---- the rows ---- */

/* MEMORY USAGE needs only its key; the reports need all lcores. */
static enum command_scope
memory_scope(const struct server *, const struct call *call)
{
	return call->argc == 2 && !span_is(call->argv[1], "help") ? SCOPE_BARRIER : SCOPE_SLOT;
}

/* clang-format off */
static const struct subcommand memory_rows[] = {
	{"memory|doctor", memory_doctor, 2, 0,
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
	 SUB_ABOUT("4.0.0", "@slow", "Explains problems with memory")},
	HELP_OF("memory", "@slow"),
	{"memory|malloc-stats", memory_malloc_stats, 2, 0,
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
	 SUB_ABOUT("4.0.0", "@slow", "Reports the allocator's statistics")},
	{"memory|purge", memory_purge, 2, 0,
	 .tips = "request_policy:all_shards response_policy:all_succeeded",
	 SUB_ABOUT("4.0.0", "@slow", "Lets the allocator release unused pages")},
	{"memory|stats", memory_stats, 2, 0,
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
	 SUB_ABOUT("4.0.0", "@slow", "Reports what the memory is used for")},
	{"memory|usage", memory_usage, -3, READONLY, .key = 2, .does = RO,
	 SYNTAX("key [SAMPLES:count/integer]"),
	 SUB_ABOUT("4.0.0", "@read @slow", "Estimates the memory of a key")},
};

static const struct command rows[] = {
	{"memory", run_subcommand, -2, 0, SCOPE_WORDS, KEYS_AT(2, 2, 1), .scope_of = memory_scope,
	 CONTAINER(memory_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("4.0.0", "server", "@slow", "Reports memory usage")},
};
/* clang-format on */

const struct command_list memory_commands = COMMAND_LIST(rows);
