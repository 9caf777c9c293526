/* app/cmd/admin/info_stats.c - counters and rates; a line for each command, error and histogram. */
#include "app/cmd/admin/info_stats.h"

#include <stdlib.h>
#include <string.h>

#include "app/cmd/admin/info_sums.h"
#include "app/cmd/command.h"
#include "app/server/text.h"

static void
add_traffic(const struct info_sums *sums, struct text *t)
{
	const struct info_rates *r = &sums->rates;
	const struct traffic *sum = &sums->counters.traffic;
	text_add(t, "instantaneous_ops_per_sec:%.0f\r\n", r->commands);
	text_add(t, "total_net_input_bytes:%lu\r\ntotal_net_output_bytes:%lu\r\n", sum->in,
		 sum->out);
	text_add(t, "total_net_repl_input_bytes:%lu\r\ntotal_net_repl_output_bytes:%lu\r\n",
		 sum->replica_in, sum->replica_out);
	text_add(t, "instantaneous_input_kbps:%.2f\r\ninstantaneous_output_kbps:%.2f\r\n", r->in,
		 r->out);
	text_add(t, "instantaneous_input_repl_kbps:%.2f\r\ninstantaneous_output_repl_kbps:%.2f\r\n",
		 r->replica_in, r->replica_out);
	text_add(t, "total_reads_processed:%lu\r\ntotal_writes_processed:%lu\r\n", sum->reads,
		 sum->writes);
}

static void
add_keys(const struct server *s, const struct info_sums *sums, struct text *t)
{
	const struct server_counters *c = &sums->counters;
	uint64_t per_ms =
		1000 * (s->hooks.process.ticks_per_us > 0 ? s->hooks.process.ticks_per_us : 1);
	text_add(t, "expired_keys:%lu\r\nexpired_stale_perc:%.2f\r\n", c->expired_keys,
		 100 * sums->stale);
	text_add(t, "expired_time_cap_reached_count:%lu\r\nexpire_cycle_cpu_milliseconds:%lu\r\n",
		 c->expire_capped, c->expire_ticks / per_ms);
	text_add(t, "expired_subkeys:%lu\r\n", c->expired_fields);
	text_add(t, "expired_fields:%lu\r\nevicted_keys:%lu\r\nevicted_clients:%lu\r\n",
		 c->expired_fields, c->evicted_keys, c->evicted_clients);
	text_add(t, "active_defrag_hits:%lu\r\nactive_defrag_misses:%lu\r\n", c->moved_keys,
		 c->kept_keys);
	text_add(t, "active_defrag_key_hits:%lu\r\nactive_defrag_key_misses:%lu\r\n", c->moved_keys,
		 c->kept_keys);
	text_add(t, "total_eviction_exceeded_time:%lu\r\ncurrent_eviction_exceeded_time:%lu\r\n",
		 sums->all_excess_us / 1000, sums->excess_us / 1000);
	text_add(t, "keyspace_hits:%lu\r\nkeyspace_misses:%lu\r\n", c->keyspace_hits,
		 c->keyspace_misses);
}

/* A cycle of the event loop is a turn of a data lcore. Idle turns count, but their time does
 * not. */
static void
add_loop(const struct server *s, const struct info_sums *sums, struct text *t)
{
	const struct loop_counts *loop = &sums->counters.loop;
	const struct info_rates *r = &sums->rates;
	uint64_t per_us = s->hooks.process.ticks_per_us > 0 ? s->hooks.process.ticks_per_us : 1;
	text_add(t,
		 "eventloop_cycles:%lu\r\neventloop_duration_sum:%lu\r\neventloop_duration_cmd_sum:"
		 "%lu\r\n",
		 loop->turns, loop->busy_ticks / per_us, sums->command_ticks / per_us);
	text_add(t,
		 "instantaneous_eventloop_cycles_per_sec:%.0f\r\ninstantaneous_eventloop_duration_"
		 "usec:%.0f\r\n",
		 r->turns, r->turns > 0 ? r->busy_ticks / r->turns / (double)per_us : 0);
	text_add(t,
		 "io_threaded_total_prefetch_batches:%lu\r\nio_threaded_total_prefetch_entries:%"
		 "lu\r\n",
		 loop->groups, loop->grouped_calls);
	text_add(t, "stalls:%lu\r\nturn_units_peak:%lu\r\nturn_units_budget:%u\r\n",
		 sums->counters.stalls, sums->turn_units, TURN_UNITS);
}

/* Nothing forks, times defragmentation or has threads for input and output. */
static void
add_what_never_happens(struct text *t)
{
	text_add(t, "latest_fork_usec:0\r\ntotal_forks:0\r\nslave_expires_tracked_keys:0\r\n"
		    "total_active_defrag_time:0\r\ncurrent_active_defrag_time:0\r\n"
		    "dump_payload_sanitizations:0\r\n"
		    "io_threaded_reads_processed:0\r\nio_threaded_writes_processed:0\r\n"
		    "reply_buffer_shrinks:0\r\nreply_buffer_expands:0\r\n");
}

void
info_stats(struct server *s, const struct info_sums *sums, struct text *t)
{
	const struct server_counters *c = &sums->counters;
	/* Redis does not count unknown subcommands. */
	text_add(t, "total_connections_received:%lu\r\ntotal_commands_processed:%lu\r\n",
		 c->connections, c->commands - sums->no_subcommand);
	add_traffic(sums, t);
	text_add(t, "rejected_connections:%lu\r\n", c->rejected_connections);
	text_add(t,
		 "client_query_buffer_limit_disconnections:%lu\r\n"
		 "client_output_buffer_limit_disconnections:%lu\r\n",
		 c->cut_input, c->cut_output);
	text_add(t, "keyspace_events_dropped:%lu\r\nslave_expires_dropped:%lu\r\n",
		 c->events_dropped, c->own_times_dropped);
	text_add(t, "short_script_runs:%lu\r\nshort_script_fallbacks:%lu\r\n", c->short_script_runs,
		 c->short_script_fallbacks);
	text_add(t, "evicted_scripts:%lu\r\n", c->evicted_scripts);
	add_keys(s, sums, t);
	text_add(t, "total_error_replies:%lu\r\nunexpected_error_replies:%lu\r\n", c->error_replies,
		 c->unexpected_errors);
	text_add(t, "pubsub_channels:%lu\r\npubsub_patterns:%lu\r\npubsubshard_channels:%lu\r\n",
		 pubsub_total(s->group, CHANNEL_PLAIN), pubsub_total(s->group, CHANNEL_PATTERN),
		 pubsub_total(s->group, CHANNEL_SHARD));
	text_add(t,
		 "acl_access_denied_auth:%lu\r\nacl_access_denied_cmd:%lu\r\n"
		 "acl_access_denied_key:%lu\r\nacl_access_denied_channel:%lu\r\n",
		 c->acl_denials[ACL_DENIED_AUTH], c->acl_denials[ACL_DENIED_COMMAND],
		 c->acl_denials[ACL_DENIED_KEY], c->acl_denials[ACL_DENIED_CHANNEL]);
	text_add(t, "acl_access_denied_tls_cert:%lu\r\nacl_access_denied_db:%lu\r\n",
		 c->acl_denials[ACL_DENIED_CERTIFICATE], c->acl_denials[ACL_DENIED_DATABASE]);
	const struct tracking_totals tracking = tracking_totals(s->group);
	text_add(t, "tracking_total_keys:%lu\r\ntracking_total_items:%lu\r\n", tracking.keys,
		 tracking.items);
	text_add(t, "tracking_total_prefixes:%lu\r\n", tracking.prefixes);
	add_loop(s, sums, t);
	add_what_never_happens(t);
}

void
info_commandstats(struct server *s, const struct info_sums *sums, struct text *t)
{
	uint64_t per_us = s->hooks.process.ticks_per_us > 0 ? s->hooks.process.ticks_per_us : 1;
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
	double per_us =
		s->hooks.process.ticks_per_us > 0 ? (double)s->hooks.process.ticks_per_us : 1;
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
info_errorstats(struct server *s, const struct info_sums *sums, struct text *t)
{
	(void)s;
	for (uint32_t i = 0; i < sums->error_count; i++) {
		/* A script chooses its error codes, which must not break the format of INFO. */
		char code[ERROR_CODE_MAX];
		memcpy(code, sums->errors[i].code, sizeof(code));
		for (char *at = code; (at = strpbrk(at, ":#\r\n")) != NULL;)
			*at = '_';
		text_add(t, "errorstat_%s:count=%lu\r\n", code, sums->errors[i].count);
	}
}
