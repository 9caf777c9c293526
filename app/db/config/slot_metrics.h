/* app/db/config/slot_metrics.h - the value of cluster-slot-stats-enabled: "yes" or "no" as in
 * Valkey, or any of "cpu", "net" and "mem" as in Redis. */
#pragma once

enum slot_metric {
	SLOT_METRIC_CPU = 1,
	SLOT_METRIC_NET = 2,
	SLOT_METRIC_UNKNOWN = 4, /* a word is none of these */
};

/* Returns bits of enum slot_metric. "mem" has none, because memory is not counted by slot. */
unsigned slot_metrics_of(const char *words);
