/* app/db/cmd/admin/info_sums.c - one server's share of INFO. */
#include "app/db/cmd/admin/info_sums.h"

#include <string.h>

#include "app/db/cmd/command.h"
#include "proto/base/elapsed.h"

#define RECENTLY_US 8000000 /* as client_recent_max_* of Redis */

/* ---- the memory ---- */

static size_t
databases_size(const struct server *server)
{
	return keyspace_databases(server->keys) * sizeof(struct keyspace_sums);
}

static size_t
errors_size(const struct server *server)
{
	return (size_t)server->group->count * ERROR_CODES_MAX * sizeof(struct error_stats);
}

static size_t
commands_size(const struct server *server, const struct call *call)
{
	return info_wants(call, "commandstats", true)
		       ? call_rows(server) * sizeof(struct command_stats)
		       : 0;
}

static size_t
latencies_size(const struct server *server, const struct call *call)
{
	return info_wants(call, "latencystats", true)
		       ? call_rows(server) * sizeof(struct latency_histogram)
		       : 0;
}

size_t
info_sums_size(const struct server *server, const struct call *call)
{
	return sizeof(struct info_sums) + databases_size(server) + errors_size(server) +
	       commands_size(server, call) + latencies_size(server, call);
}

static void
lay_out(const struct server *server, const struct call *call, struct info_sums *sums)
{
	uint8_t *at = (uint8_t *)(sums + 1) + databases_size(server);
	sums->errors = (struct error_stats *)at;
	at += errors_size(server);
	sums->commands = commands_size(server, call) > 0 ? (struct command_stats *)at : NULL;
	at += commands_size(server, call);
	sums->latencies = latencies_size(server, call) > 0 ? (struct latency_histogram *)at : NULL;
}

/* ---- the shares ---- */

static void
take_larger(struct buffer_sizes *sizes, const struct buffer_sizes *more)
{
	sizes->input = more->input > sizes->input ? more->input : sizes->input;
	sizes->output = more->output > sizes->output ? more->output : sizes->output;
}

static void
add_clients(struct info_sums *sums, const struct server *m)
{
	sums->replicas += m->sessions.replicas;
	sums->gauges.subscribers += m->stats.gauges.subscribers;
	sums->gauges.watchers += m->stats.gauges.watchers;
	sums->gauges.watched_keys += m->stats.gauges.watched_keys;
	sums->gauges.blocking_keys += m->stats.gauges.blocking_keys;
	sums->gauges.needed_keys += m->stats.gauges.needed_keys;
	sums->blocked += m->blocked_clients.others + counter_read(&m->blocked_clients.count);
	take_larger(&sums->largest, &m->stats.largest);
	for (unsigned i = 0; i < 2; i++)
		if (m->now_us - m->stats.samples[i].at_us < RECENTLY_US)
			take_larger(&sums->largest, &m->stats.samples[i].largest);
}

/* All fields are counts: they are added up word by word. */
static void
add_counters(struct info_sums *sums, const struct server *m)
{
	const uint64_t *from = (const uint64_t *)&m->counters;
	uint64_t *to = (uint64_t *)&sums->counters;
	for (size_t i = 0; i < sizeof(sums->counters) / sizeof(*to); i++)
		to[i] += from[i];
	for (unsigned i = 0; i < call_rows(m); i++)
		sums->command_ticks += m->stats.commands[i].ticks;
	if (m->turn.most_units > sums->turn_units)
		sums->turn_units = m->turn.most_units;
	sums->no_subcommand += m->stats.commands[call_rows(m) - 1].calls;
}

static void
add_rates(struct info_rates *sum, const struct server *m)
{
	const struct rate_sample *from = &m->stats.samples[0];
	const struct traffic *now = &m->counters.traffic, *then = &from->traffic;
	double seconds = (double)(m->now_us - from->at_us) / 1e6, kilobytes = seconds * 1024;
	if (m->now_us <= from->at_us)
		return;
	sum->commands += (double)(m->counters.commands - from->commands) / seconds;
	sum->turns += (double)(m->counters.loop.turns - from->loop.turns) / seconds;
	sum->busy_ticks += (double)(m->counters.loop.busy_ticks - from->loop.busy_ticks) / seconds;
	sum->in += (double)(now->in - then->in) / kilobytes;
	sum->out += (double)(now->out - then->out) / kilobytes;
	sum->replica_in += (double)(now->replica_in - then->replica_in) / kilobytes;
	sum->replica_out += (double)(now->replica_out - then->replica_out) / kilobytes;
}

static void
add_excess(struct info_sums *sums, const struct server *m)
{
	uint64_t us = m->stats.over_since_us != 0 ? elapsed(m->stats.over_since_us, m->now_us) : 0;
	uint64_t all_us = m->counters.over_us + us;
	sums->excess_us = us > sums->excess_us ? us : sums->excess_us;
	sums->all_excess_us = all_us > sums->all_excess_us ? all_us : sums->all_excess_us;
}

/* Finds or inserts the error's entry, keeping the entries sorted by code. */
static struct error_stats *
place_of(struct info_sums *sums, const struct error_stats *e)
{
	uint32_t at = 0;
	int order = -1;
	while (at < sums->error_count && (order = strcmp(sums->errors[at].code, e->code)) < 0)
		at++;
	struct error_stats *place = &sums->errors[at];
	if (at < sums->error_count && order == 0)
		return place;
	memmove(place + 1, place, (sums->error_count++ - at) * sizeof(*place));
	*place = *e;
	place->count = 0;
	return place;
}

static void
add_errors(struct info_sums *sums, const struct server *m)
{
	for (unsigned i = 0; i < ERROR_CODES_MAX; i++)
		if (m->stats.errors[i].count > 0)
			place_of(sums, &m->stats.errors[i])->count += m->stats.errors[i].count;
}

static void
add_rows(struct info_sums *sums, const struct server *m)
{
	for (unsigned i = 0; sums->commands != NULL && i < call_rows(m); i++) {
		const struct command_stats *of = &m->stats.commands[i];
		struct command_stats *sum = &sums->commands[i];
		sum->calls += of->calls;
		sum->ticks += of->ticks;
		sum->failed += of->failed;
		sum->rejected += of->rejected;
	}
	for (unsigned i = 0; sums->latencies != NULL && i < call_rows(m); i++)
		latency_add(&sums->latencies[i], &m->stats.histograms[i]);
}

void
info_sums_add(struct server *m, const struct call *call, struct info_sums *sums)
{
	if (sums->errors == NULL)
		lay_out(m, call, sums);
	server_count_traffic(m);
	add_clients(sums, m);
	memory_report_add(&sums->memory, m);
	DATABASE_FOREACH (db, m->keys)
		keyspace_add_sums(m->keys, db, &sums->databases[db]);
	add_counters(sums, m);
	add_rates(&sums->rates, m);
	add_excess(sums, m);
	sums->stale += m->stats.stale_share / m->group->count;
	add_errors(sums, m);
	add_rows(sums, m);
	sums->node.clients[m->number] = m->sessions.count;
	m->hooks.lcore.figures(m->hooks.lcore.owner, &sums->node);
}
