/* app/db/exec/stats/counts.h - a server's statistics by command and by error code, and samples for
 * rates. */
#pragma once
#include <stdint.h>

#include "app/db/exec/server.h"

struct command_stats {
	uint64_t calls, ticks, failed, rejected;
};
#define ERROR_CODES_MAX 24u /* further codes count only in the total */
#define ERROR_CODE_MAX  24u

struct error_stats {
	char code[ERROR_CODE_MAX]; /* "WRONGTYPE" */
	uint64_t count;
};

/* Counts at some moment: INFO computes rates from the older of two samples. at_us is monotonic. */
struct rate_sample {
	uint64_t at_us, commands;
	struct traffic traffic;
	struct loop_counts loop;
	struct buffer_sizes largest; /* in the second before */
};

/* These are one server's shares of sums for INFO clients. What one server has added, another may
 * subtract, so a share can be negative. */
struct client_gauges {
	int64_t subscribers; /* sessions with a subscription */
	int64_t watchers;    /* sessions with a watched key */
	int64_t watched_keys;
	int64_t blocking_keys; /* keys with a blocked client */
	int64_t needed_keys;   /* those with a client that their deletion would unblock */
};
