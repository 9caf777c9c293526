/* app/db/cmd/admin/info_sums.h - what INFO tells of all servers: each adds its share (gather.h).
 *
 * Counts that only grow are added up from words that only grow, so no call of INFO tells less than
 * one before it.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/cmd/admin/memory_report.h"
#include "app/db/exec/hooks.h"
#include "app/db/exec/server.h"
#include "app/db/exec/stats/counts.h"
#include "app/db/exec/stats/latency.h"

/* Rates per second, over the last one to two seconds, or since the last activity before that.
 * Traffic is in KiB. */
struct info_rates {
	double commands, in, out, replica_in, replica_out, turns, busy_ticks;
};

struct info_sums {
	uint64_t replicas, blocked;
	struct client_gauges gauges;
	struct buffer_sizes largest; /* of any client, during the last seconds */
	struct memory_report memory;
	struct server_counters counters;
	uint64_t command_ticks; /* spent in all calls */
	uint64_t turn_units;    /* the most of any turn */
	uint64_t no_subcommand; /* calls of unknown subcommands */
	struct info_rates rates;
	/*
	 * Time spent above maxmemory, currently and in total. Each is the maximum over the servers,
	 * since they all look at the same sum.
	 */
	uint64_t excess_us, all_excess_us;
	double stale; /* mean of the servers' stale_share */
	struct node_figures node;
	/* These arrays lie behind this struct. errors is sorted by code. The others have an entry
	 * for each row, and are NULL unless their section is wanted. */
	uint32_t error_count;
	struct error_stats *errors;
	struct command_stats *commands;
	struct latency_histogram *latencies;
	struct keyspace_sums databases[]; /* one for each database; the arrays follow them */
};

/* Returns whether the call asks for that section. on_request: plain INFO does not show it. */
bool info_wants(const struct call *call, const char *name, bool on_request);
/* These implement size and share of struct gather for INFO. sums has info_sums_size() bytes, zero
 * at first, and must not move between shares. */
size_t info_sums_size(const struct server *server, const struct call *call);
void info_sums_add(struct server *server, const struct call *call, struct info_sums *sums);
