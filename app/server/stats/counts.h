/* app/server/stats/counts.h - a server's statistics by command and by error code, and samples for
 * rates. */
#pragma once
#include <stdint.h>

#include "app/server/server.h"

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
	struct buffer_sizes largest; /* in the second before */
};
