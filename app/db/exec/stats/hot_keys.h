/* app/db/exec/stats/hot_keys.h - the CPU time and the traffic of the busiest keys, for HOTKEYS.
 *
 * - Each server counts its own calls in its own tables (hot_table.h), and shares nothing.
 * - As in Redis, only calls with keys count, and their keys get equal shares. A script counts for
 *   its declared keys, and each command of a transaction for its own.
 * - Rule "Interruptions do not count". If another thread takes the core for 2 ms during a GET, that
 *   key would outweigh one with 10,000 GETs. So a fast command counts with at most the time that
 *   its bytes can explain. Other commands count with all the time that they took.
 * - While nothing is tracked, calls pay nothing: they test for it together with MONITOR
 *   (server->observers).
 */
#pragma once
#include <stdint.h>

#include "app/db/exec/stats/hot_table.h"
#include "proto/base/limits.h"

struct call;
struct resp_writer;
struct server;
struct server_group;

enum hot_metric { HOT_TICKS, HOT_BYTES, HOT_METRICS };

/* Each of these kinds of call includes the next. */
enum hot_calls { HOT_ALL, HOT_SELECTED, HOT_SAMPLED, HOT_CALL_KINDS };

struct hot_settings {
	bool tracks[HOT_METRICS];
	uint32_t count;        /* of the keys to report */
	uint32_t sample_ratio; /* one of so many selected calls counts for its keys */
	uint64_t duration_us;  /* 0: until it is stopped */
	bool selects_slots;
	uint64_t slots[SLOT_COUNT / 64];
};

struct hot_summary {
	const struct hot_settings *settings;
	bool is_active;
	uint64_t started_unix_ms, duration_us;
	uint64_t busy_ticks; /* of the data lcores, also outside commands */
	uint64_t sums[HOT_CALL_KINDS][HOT_METRICS];
};

static inline bool
hot_slot_is_selected(const struct hot_settings *settings, unsigned slot)
{
	return (settings->slots[slot / 64] >> slot % 64 & 1) != 0;
}

/* Call these around a handler, if server->observers has OBSERVER_HOT_KEYS. */
void hot_keys_begin(struct server *server, const struct call *call, const struct resp_writer *w);
void hot_keys_end(struct server *server, const struct call *call, const struct resp_writer *w);
/* Ends one server's tracking, and frees its figures. */
void hot_keys_free(struct server *server);

/* The rest acts on all servers of the group, so call it inside a barrier. */

/* Discards the earlier figures, and begins to track. Returns false without memory. */
bool hot_keys_start(struct server *server, const struct hot_settings *settings);
bool hot_keys_are_tracked(struct server *server);
void hot_keys_stop(struct server *server);
void hot_keys_reset(struct server *server);
/* Returns false if there are no figures. */
bool hot_keys_summarize(struct server *server, struct hot_summary *out);
/* Writes up to settings->count keys to top, and returns their number. There must be figures. */
size_t hot_keys_top(const struct server_group *group, enum hot_metric metric, struct hot_key *top);
