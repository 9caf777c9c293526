/* tests/fuzz/fuzz_cluster.h - how far the inputs of this process have got, for
 * tests/unit/cluster/test_fuzz_reach.c. */
#pragma once
#include "proto/bus/module.h"

/* The second byte of an input has a bit for each of these. */
enum mode {
	MODE_SYNC,       /* sync-replication */
	MODE_CENSUS,     /* sync-census */
	MODE_ALONE,      /* min-sync-replicas 0 */
	MODE_NEEDS_BOTH, /* min-sync-replicas 2 */
	MODE_HANDOVER,   /* cluster-restart-handover */
	MODE_SIBLINGS,   /* the first primary has two replicas, and the second none */
	MODE_PLACED,     /* zones, priorities and cluster-failback */
	MODE_PORTS,      /* lcore-ports */
	MODE_COUNT,
};

struct reach {
	bool handled[MODE_COUNT][2][MODULE_TYPE_COUNT]; /* with each mode off and on */
	bool sent[MODULE_TYPE_COUNT];
};

const struct reach *fuzz_cluster_reach(void);
