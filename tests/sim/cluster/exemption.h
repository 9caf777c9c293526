/* tests/sim/cluster/exemption.h - what the checks let pass, and what the operator repairs.
 * tests/sim/cluster/EXEMPTIONS.md explains each. */
#pragma once

struct world;

enum exemption {
	EXEMPT_NONE,
	EXEMPT_VOTERS_CHANGED,
	EXEMPT_EPOCH_WITHOUT_VOTES,
	EXEMPT_NEW_ID_UNSAVED,
	EXEMPT_UNWATCHED_FAILURE,
	EXEMPT_ASYNCHRONOUS_LOSS,
	EXEMPT_FORCED_FAILOVER,
	EXEMPT_ABANDONED_FILE,
	EXEMPT_EXPIRED_WAIT,
	EXEMPT_FOREIGN_REPLICA,
	EXEMPT_REPLICA_CANNOT_STAND,
	EXEMPT_SLOTS_HAVE_LEFT,
	EXEMPT_UNFENCED_PRIMARY,
	EXEMPT_SUCCESSOR_GONE,
	EXEMPT_UNTIMED_FAILOVER,
	EXEMPT_OPERATOR_ASSIGNS,
	EXEMPT_OPERATOR_FORGETS,
	EXEMPT_OPERATOR_MEETS,
	EXEMPT_OPERATOR_REPLICATES,
	/* Known failures would follow here. */
	EXEMPT_COUNT
};
#define EXEMPT_FIRST_FAILURE (EXEMPT_OPERATOR_REPLICATES + 1)

const char *exemption_name(enum exemption exemption);
/* Counts one use. Returns false for EXEMPT_NONE, so that the caller reports its violation. */
bool exempt(struct world *w, enum exemption exemption);
