/* tests/sim/cluster/exemption.c - see exemption.h. */
#include "tests/sim/cluster/exemption.h"

#include "tests/sim/cluster/world.h"

static const char *const names[EXEMPT_COUNT] = {
	[EXEMPT_VOTERS_CHANGED] = "voters_changed",
	[EXEMPT_EPOCH_WITHOUT_VOTES] = "epoch_without_votes",
	[EXEMPT_NEW_ID_UNSAVED] = "new_id_unsaved",
	[EXEMPT_UNWATCHED_FAILURE] = "unwatched_failure",
	[EXEMPT_ASYNCHRONOUS_LOSS] = "asynchronous_loss",
	[EXEMPT_FORCED_FAILOVER] = "forced_failover",
	[EXEMPT_ABANDONED_FILE] = "abandoned_file",
	[EXEMPT_EXPIRED_WAIT] = "expired_wait",
	[EXEMPT_FOREIGN_REPLICA] = "foreign_replica",
	[EXEMPT_REPLICA_CANNOT_STAND] = "replica_cannot_stand",
	[EXEMPT_SLOTS_HAVE_LEFT] = "slots_have_left",
	[EXEMPT_UNFENCED_PRIMARY] = "unfenced_primary",
	[EXEMPT_SUCCESSOR_GONE] = "successor_gone",
	[EXEMPT_UNTIMED_FAILOVER] = "untimed_failover",
	[EXEMPT_OPERATOR_ASSIGNS] = "operator_assigns",
	[EXEMPT_OPERATOR_FORGETS] = "operator_forgets",
	[EXEMPT_OPERATOR_MEETS] = "operator_meets",
	[EXEMPT_OPERATOR_REPLICATES] = "operator_replicates",
};

const char *
exemption_name(enum exemption exemption)
{
	return names[exemption];
}

bool
exempt(struct world *w, enum exemption exemption)
{
	if (exemption == EXEMPT_NONE)
		return false;
	w->counts.exempted[exemption]++;
	w->counts.exempted_seeds[exemption] = 1;
	world_say(w, "%s: %s", exemption < EXEMPT_FIRST_FAILURE ? "exemption" : "known failure",
		  names[exemption]);
	return true;
}
