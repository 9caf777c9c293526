/* app/db/cmd/admin/info_stats.c - counters and rates; a line for each command, error and
 * histogram. */
#include "app/db/cmd/admin/info_stats.h"

#include <stdlib.h>
#include <string.h>

#include "app/db/cmd/admin/info_sums.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/info_fields.h"

static uint64_t
ticks_per_us(const struct server *s)
{
	return s->hooks.process.ticks_per_us > 0 ? s->hooks.process.ticks_per_us : 1;
}

/* A cycle is a turn of a data lcore. Idle turns count, but their time does not. */
static void
add_turns(struct server *s, const struct info_sums *sums, struct text *t)
{
	const struct server_counters *c = &sums->counters;
	const struct info_rates *r = &sums->rates;
	uint64_t per_us = ticks_per_us(s);
	double turn_us = r->turns > 0 ? r->busy_ticks / r->turns / (double)per_us : 0;
	const struct info_field fields[] = {
		INFO_NUMBER("eventloop_cycles", c->loop.turns),
		INFO_NUMBER("eventloop_duration_sum", c->loop.busy_ticks / per_us),
		INFO_NUMBER("eventloop_duration_cmd_sum", sums->command_ticks / per_us),
		INFO_REAL("instantaneous_eventloop_cycles_per_sec", r->turns, 0),
		INFO_REAL("instantaneous_eventloop_duration_usec", turn_us, 0),
		INFO_NUMBER("io_threaded_total_prefetch_batches", c->loop.groups),
		INFO_NUMBER("io_threaded_total_prefetch_entries", c->loop.grouped_calls),
		INFO_NUMBER("stalls", c->stalls),
		INFO_NUMBER("turn_units_peak", sums->turn_units),
		INFO_NUMBER("turn_units_budget", TURN_UNITS),
	};
	INFO_ADD(t, fields);
}

/* Nothing forks, times defragmentation or has threads for input and output. */
static const struct info_field unused_fields[] = {
	INFO_NUMBER("latest_fork_usec", 0),
	INFO_NUMBER("total_forks", 0),
	INFO_NUMBER("slave_expires_tracked_keys", 0),
	INFO_NUMBER("total_active_defrag_time", 0),
	INFO_NUMBER("current_active_defrag_time", 0),
	INFO_NUMBER("dump_payload_sanitizations", 0),
	INFO_NUMBER("io_threaded_reads_processed", 0),
	INFO_NUMBER("io_threaded_writes_processed", 0),
	INFO_NUMBER("reply_buffer_shrinks", 0),
	INFO_NUMBER("reply_buffer_expands", 0),
};

void
info_stats(struct server *s, const struct info_sums *sums, struct text *t)
{
	const struct server_counters *c = &sums->counters;
	const struct info_rates *r = &sums->rates;
	uint64_t per_us = ticks_per_us(s);
	uint64_t commands = c->commands - sums->no_subcommand; /* as Redis counts them */
	const struct tracking_totals tracking = tracking_totals(s->group);
	const struct info_field fields[] = {
		INFO_NUMBER("total_connections_received", c->connections),
		INFO_NUMBER("total_commands_processed", commands),
		INFO_REAL("instantaneous_ops_per_sec", r->commands, 0),
		INFO_NUMBER("total_net_input_bytes", c->traffic.in),
		INFO_NUMBER("total_net_output_bytes", c->traffic.out),
		INFO_NUMBER("total_net_repl_input_bytes", c->traffic.replica_in),
		INFO_NUMBER("total_net_repl_output_bytes", c->traffic.replica_out),
		INFO_REAL("instantaneous_input_kbps", r->in, 2),
		INFO_REAL("instantaneous_output_kbps", r->out, 2),
		INFO_REAL("instantaneous_input_repl_kbps", r->replica_in, 2),
		INFO_REAL("instantaneous_output_repl_kbps", r->replica_out, 2),
		INFO_NUMBER("total_reads_processed", c->traffic.reads),
		INFO_NUMBER("total_writes_processed", c->traffic.writes),
		INFO_NUMBER("rejected_connections", c->rejected_connections),
		INFO_NUMBER("client_query_buffer_limit_disconnections", c->cut_input),
		INFO_NUMBER("client_output_buffer_limit_disconnections", c->cut_output),
		INFO_NUMBER("keyspace_events_dropped", c->events_dropped),
		INFO_NUMBER("slave_expires_dropped", c->own_times_dropped),
		INFO_NUMBER("short_script_runs", c->short_script_runs),
		INFO_NUMBER("short_script_fallbacks", c->short_script_fallbacks),
		INFO_NUMBER("evicted_scripts", c->evicted_scripts),
		INFO_NUMBER("expired_keys", c->expired_keys),
		INFO_REAL("expired_stale_perc", 100 * sums->stale, 2),
		INFO_NUMBER("expired_time_cap_reached_count", c->expire_capped),
		INFO_NUMBER("expire_cycle_cpu_milliseconds", c->expire_ticks / (1000 * per_us)),
		INFO_NUMBER("expired_subkeys", c->expired_fields),
		INFO_NUMBER("expired_fields", c->expired_fields),
		INFO_NUMBER("evicted_keys", c->evicted_keys),
		INFO_NUMBER("evicted_clients", c->evicted_clients),
		INFO_NUMBER("active_defrag_hits", c->moved_keys),
		INFO_NUMBER("active_defrag_misses", c->kept_keys),
		INFO_NUMBER("active_defrag_key_hits", c->moved_keys),
		INFO_NUMBER("active_defrag_key_misses", c->kept_keys),
		INFO_NUMBER("total_eviction_exceeded_time", sums->all_excess_us / 1000),
		INFO_NUMBER("current_eviction_exceeded_time", sums->excess_us / 1000),
		INFO_NUMBER("keyspace_hits", c->keyspace_hits),
		INFO_NUMBER("keyspace_misses", c->keyspace_misses),
		INFO_NUMBER("total_error_replies", c->error_replies),
		INFO_NUMBER("unexpected_error_replies", c->unexpected_errors),
		INFO_NUMBER("pubsub_channels", pubsub_total(s->group, CHANNEL_PLAIN)),
		INFO_NUMBER("pubsub_patterns", pubsub_total(s->group, CHANNEL_PATTERN)),
		INFO_NUMBER("pubsubshard_channels", pubsub_total(s->group, CHANNEL_SHARD)),
		INFO_NUMBER("acl_access_denied_auth", c->acl_denials[ACL_DENIED_AUTH]),
		INFO_NUMBER("acl_access_denied_cmd", c->acl_denials[ACL_DENIED_COMMAND]),
		INFO_NUMBER("acl_access_denied_key", c->acl_denials[ACL_DENIED_KEY]),
		INFO_NUMBER("acl_access_denied_channel", c->acl_denials[ACL_DENIED_CHANNEL]),
		INFO_NUMBER("acl_access_denied_tls_cert", c->acl_denials[ACL_DENIED_CERTIFICATE]),
		INFO_NUMBER("acl_access_denied_db", c->acl_denials[ACL_DENIED_DATABASE]),
		INFO_NUMBER("tracking_total_keys", tracking.keys),
		INFO_NUMBER("tracking_total_items", tracking.items),
		INFO_NUMBER("tracking_total_prefixes", tracking.prefixes),
	};
	INFO_ADD(t, fields);
	add_turns(s, sums, t);
	INFO_ADD(t, unused_fields);
}

void
info_commandstats(struct server *s, const struct info_sums *sums, struct text *t)
{
	uint64_t per_us = ticks_per_us(s);
	for (unsigned i = 0; i + 1 < call_rows(s); i++) {
		const struct command_stats *sum = &sums->commands[i];
		if (sum->calls + sum->rejected == 0)
			continue;
		double us = (double)sum->ticks / (double)per_us;
		text_add(t,
			 "cmdstat_%s:calls=%lu,usec=%.0f,usec_per_call=%.2f,rejected_calls=%lu,"
			 "failed_calls=%lu\r\n",
			 call_row_name(s, i), sum->calls, us,
			 sum->calls > 0 ? us / (double)sum->calls : 0, sum->rejected, sum->failed);
	}
}

/* Appends the latency at each of latency-tracking-info-percentiles. */
static void
add_percentiles(struct server *s, const struct latency_histogram *h, struct text *t)
{
	double per_us = (double)ticks_per_us(s);
	const char *at = s->config.latency_percentiles, *separator = "";
	for (char *end;; at = end) {
		double percent = strtod(at, &end);
		if (end == at)
			return;
		if (percent < 0 || percent > 100)
			continue;
		text_add(t, "%sp%.15g=%.3f", separator, percent,
			 (double)latency_percentile(h, percent) / per_us);
		separator = ",";
	}
}

void
info_latencystats(struct server *s, const struct info_sums *sums, struct text *t)
{
	for (unsigned i = 0; i + 1 < call_rows(s); i++) {
		const struct latency_histogram *sum = &sums->latencies[i];
		if (latency_percentile(sum, 100) == 0)
			continue;
		text_add(t, "latency_percentiles_usec_%s:", call_row_name(s, i));
		add_percentiles(s, sum, t);
		text_add(t, "\r\n");
	}
}

void
info_errorstats(struct server *, const struct info_sums *sums, struct text *t)
{
	for (uint32_t i = 0; i < sums->error_count; i++) {
		/* A script chooses its error codes, which must not break the format of INFO. */
		char code[ERROR_CODE_MAX];
		memcpy(code, sums->errors[i].code, sizeof(code));
		for (char *at = code; (at = strpbrk(at, ":#\r\n")) != NULL;)
			*at = '_';
		text_add(t, "errorstat_%s:count=%lu\r\n", code, sums->errors[i].count);
	}
}
