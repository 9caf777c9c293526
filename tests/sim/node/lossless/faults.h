/* tests/sim/node/lossless/faults.h - the episodes of which a seed consists. Each begins with a
 * settled shard. The caller ends the faults that an episode leaves behind. */
#pragma once
#include <stdint.h>

#include "tests/sim/node/lossless/census.h"
#include "tests/sim/node/lossless/shard.h"
#include "tests/sim/node/lossless/workload.h"

struct episode {
	struct shard *shard;
	struct workload *workload;
	struct census_watch *census;
	unsigned p, r, q;     /* the primary, and the two replicas of its set in random order */
	unsigned s;           /* a spare, if there is one */
	uint64_t outage_us;   /* set by faults_single(): until a write was acknowledged again */
	bool began_calm;      /* shard_is_calm(): no earlier episode can cause a further fault */
	bool may_stop;        /* members have crashed, so the shard may need a census */
	unsigned stops;       /* for lack of sync-census, in all episodes so far */
	uint64_t recovery_us; /* the longest so far */
};

/* Strikes one member, and checks that writes go on while the fault lasts. */
void faults_single(struct episode *e);
/* Injects several faults that overlap, often right after a node has logged a step. */
void faults_storm(struct episode *e);
