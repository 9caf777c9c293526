/* app/db/exec/stats/latency.h - latency events (LATENCY), and a histogram for each command (LATENCY
 * HISTOGRAM, INFO latencystats).
 *
 *     timing_note() --> latency_count()  the command's histogram, if latency-tracking is on
 *                   --> latency_note()   an event's sample, from latency-monitor-threshold on
 *
 * - An event keeps its longest sample per second, for the newest LATENCY_SAMPLES seconds.
 * - A histogram has four buckets to each power of two of ticks, so a percentile is at most a
 *   quarter too high. Calls that are timed together (timing.h "Timed together") count with their
 *   mean.
 *
 * Each server has its own. LATENCY and INFO collect them one by one (gather.h).
 */
#pragma once
#include <stdint.h>

#include "app/db/exec/handler.h"

#define LATENCY_SAMPLES 160u
#define LATENCY_BUCKETS 128u

enum latency_event {
	LATENCY_COMMAND,
	LATENCY_FAST_COMMAND,
	LATENCY_EXPIRE,
	LATENCY_EVICTION,
	LATENCY_AOF_WRITE,
	LATENCY_AOF_FSYNC,
	/* These are phases of a long turn (stalls.h). */
	LATENCY_DEFRAG,
	LATENCY_LAZYFREE,
	LATENCY_SCRIPT_GC,
	LATENCY_CLIENTS,
	LATENCY_MESSAGES,
	LATENCY_PERSISTENCE,
	LATENCY_REPLICATION,
	LATENCY_MIGRATION,
	LATENCY_RECEIVE,
	LATENCY_TRANSMIT,
	LATENCY_OTHER,
	LATENCY_EVENT_COUNT
};

struct latency_sample {
	uint32_t unix_s, ms;
};

struct latency_series {
	uint32_t max_ms, count, next; /* next: where the next sample goes */
	struct latency_sample samples[LATENCY_SAMPLES];
};

struct latency {
	struct latency_series events[LATENCY_EVENT_COUNT];
};

struct latency_histogram { /* of one command, by ticks */
	uint32_t buckets[LATENCY_BUCKETS];
};

struct server;

/* Records a sample without checking the threshold. */
void latency_note(struct server *server, enum latency_event event, uint64_t duration_us);
/* Records a sample if the event took at least latency-monitor-threshold. */
void latency_note_ticks(struct server *server, enum latency_event event, uint64_t ticks);
/* Adds count calls, each of which took so many ticks. */
void latency_count(struct latency_histogram *histogram, uint32_t count, uint64_t ticks);
void latency_add(struct latency_histogram *sum, const struct latency_histogram *more);
/* Returns the smallest bound in ticks that covers percent of the calls; 0 if there are none. */
uint64_t latency_percentile(const struct latency_histogram *histogram, double percent);
