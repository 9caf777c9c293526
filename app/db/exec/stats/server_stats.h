/* app/db/exec/stats/server_stats.h - the statistics and logs that one server keeps for INFO,
 * SLOWLOG, LATENCY, ACL LOG, HOTKEYS and CLUSTER SLOT-STATS. */
#pragma once
#include <stdint.h>

#include "app/db/exec/stats/acl_log.h"
#include "app/db/exec/stats/counts.h"
#include "app/db/exec/stats/latency.h"
#include "app/db/exec/stats/slowlog.h"

struct server_stats {
	struct command_stats *commands; /* call_rows() of them */
	struct error_stats errors[ERROR_CODES_MAX];
	struct client_gauges gauges;
	struct rate_sample samples[2]; /* older, newer */
	struct buffer_sizes largest;   /* the peaks since the newer sample */
	uint64_t startup_bytes;        /* the memory in use before any client came */
	uint64_t over_since_us;        /* when maxmemory was exceeded; 0: it is not */
	double stale_share;            /* share of the sampled keys that had expired */
	struct slot_stats *slots;      /* slot_stats.h; NULL: none */
	struct hot_keys *hot_keys;     /* hot_keys.h; NULL: none */
	struct slowlog logs[LOG_KINDS];
	struct acl_log acl_log;
	struct latency latency;
	struct latency_histogram *histograms; /* call_rows() of them */
};
