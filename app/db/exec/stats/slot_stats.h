/* app/db/exec/stats/slot_stats.h - the CPU time and the traffic of each slot, for CLUSTER
 * SLOT-STATS.
 *
 * Each server counts its own calls. A call counts for the slot of its first key, together with all
 * that it runs. While cluster-slot-stats-enabled is no, server->stats.slots is NULL, and calls pay
 * nothing: they test for it together with MONITOR (server->observers).
 */
#pragma once
#include <stdint.h>

#include "app/db/config/slot_metrics.h"

struct call;
struct resp_writer;
struct server;
struct server_group;

struct slot_figures {
	uint64_t ticks, bytes_in, bytes_out;
};

/* Begins or ends the counting. Without memory nothing is counted. */
void slot_stats_config_changed(struct server *server);
void slot_stats_free(struct server *server);
/* Call these around a handler, if server->observers has OBSERVER_SLOTS. */
void slot_stats_begin(struct server *server, const struct call *call, struct resp_writer *w);
void slot_stats_end(struct server *server, const struct call *call, struct resp_writer *w);
/* Forgets the figures of slots that have left this shard. Call it periodically. */
void slot_stats_tick(struct server *server);
void slot_stats_reset(struct server *server);
/* Returns the sum of all servers' figures. Call it inside a barrier. */
struct slot_figures slot_stats_sum(const struct server_group *group, unsigned slot);
