/* app/node/cluster/cluster_log.h - writes the cluster's decisions to the log, in redis-server's
 * words where it has such a line. */
#pragma once
#include <stdint.h>

struct cluster;
struct effect;

/* Logs an EFFECT_TRACE. Kinds that only tests need write nothing. offset: our replication
 * offset. */
void cluster_log(const struct cluster *c, const struct effect *trace, uint64_t offset);
