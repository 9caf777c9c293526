/* app/node/cluster/cluster_log.c - one line per decision. Decisions that can repeat with every
 * frame are logged at level debug.
 *
 * Monitoring tools look for redis-server's lines: where it has one, ours begins with the same
 * words, at the same level or a higher one.
 */
#include "app/node/cluster/cluster_log.h"

#include "app/db/exec/text.h"
#include "app/node/cluster/node_label.h"
#include "app/sys/threads/log.h"
#include "cluster/core/step.h"
#include "cluster/core/view.h"
#include "cluster/detection/health.h"
#include "cluster/election/ballot.h"
#include "cluster/election/election.h"
#include "cluster/election/manual.h"
#include "proto/base/number.h"

#define ID(c, i) NODE_LABEL_MAX, node_label(c, i).text

static const char *
reachable_again(const struct cluster *c, uint32_t node)
{
	if (!view_has(c, node))
		return "is reachable again.";
	if (node_is_replica(&c->nodes[node]))
		return "replica is reachable again.";
	return node_votes(&c->nodes[node])
		       ? "is reachable again and nobody is serving its slots after some time."
		       : "master without slots is reachable again.";
}

static void
log_failure(const struct cluster *c, const struct effect *e)
{
	switch (e->trace) {
	case TRACE_PFAIL:
		log_verbose("*** NODE %.*s possibly failing: no answer for %lu ms", ID(c, e->node),
			    e->number);
		break;
	case TRACE_PFAIL_CLEARED:
		log_verbose("Node %.*s is reachable again.", ID(c, e->node));
		break;
	case TRACE_REPORT:
		log_verbose("Node %.*s reported node %.*s as not reachable.",
			    ID(c, (uint32_t)e->number), ID(c, e->node));
		break;
	case TRACE_FAIL:
		log_notice("Marking node %.*s as failing (quorum reached).", ID(c, e->node));
		break;
	case TRACE_FAIL_TOLD:
		log_notice("FAIL message received from %.*s about %.*s", ID(c, (uint32_t)e->number),
			   ID(c, e->node));
		break;
	case TRACE_FAIL_CLEARED:
		log_notice("Clear FAIL state for node %.*s: %s", ID(c, e->node),
			   reachable_again(c, e->node));
		break;
	default:
		break;
	}
}

/* redis-server has one message for data that is too old and for data that was never complete. */
static void
log_no_bid(enum election_refusal refusal)
{
	if (refusal == ELECTION_DATA_TOO_OLD || refusal == ELECTION_NEVER_SYNCED)
		log_warning(
			"Currently unable to failover: Disconnected from master for longer than "
			"allowed. Please check the 'cluster-replica-validity-factor' "
			"configuration option. (%s)",
			election_refusal_name(refusal));
	else if (refusal == ELECTION_NOT_WHOLE || refusal == ELECTION_NOT_IN_SET)
		log_warning("Currently unable to failover: this replica may lack acknowledged "
			    "writes (sync-replication: %s)",
			    election_refusal_name(refusal));
	else if (refusal == ELECTION_DATA_STALLED || refusal == ELECTION_LOADING)
		log_warning("Currently unable to failover: %s", election_refusal_name(refusal));
	else
		log_verbose("Currently unable to failover: %s", election_refusal_name(refusal));
}

static void
log_no_vote(const struct cluster *c, const struct effect *e)
{
	static const char *const reasons[BALLOT_COUNT] = {
		[BALLOT_RESTARTING] = "this node has just started",
		[BALLOT_NOT_A_REPLICA] = "it is a master node",
		[BALLOT_PRIMARY_UNKNOWN] = "I don't know its master",
		[BALLOT_PRIMARY_ALIVE] = "its master is up",
		[BALLOT_OUTSIDER] = "it lacks the sync-replication of its shard",
		[BALLOT_TOO_SOON] = "can't vote about this master before two node timeouts",
		[BALLOT_NO_LINK] = "no cluster bus link to it",
	};
	enum ballot ballot = (enum ballot)e->number;
	uint32_t owner = c->owner[e->slot];
	if (ballot == BALLOT_NOT_A_VOTER) /* replicas are asked for votes, too, but never vote */
		return;
	if (ballot == BALLOT_STALE_SLOTS && owner != NODE_NONE)
		log_warning("Failover auth denied to %.*s: slot %u epoch (%lu) > reqEpoch (%lu)",
			    ID(c, e->node), e->slot, c->nodes[owner].config_epoch, e->epoch);
	else if (ballot == BALLOT_OLD_EPOCH)
		log_warning("Failover auth denied to %.*s: reqEpoch (%lu) < curEpoch(%lu)",
			    ID(c, e->node), e->epoch, c->live.current_epoch);
	else if (ballot == BALLOT_ALREADY_VOTED)
		log_warning("Failover auth denied to %.*s: already voted for epoch %lu",
			    ID(c, e->node), e->epoch);
	else
		log_warning("Failover auth denied to %.*s: %s (epoch %lu)", ID(c, e->node),
			    reasons[ballot] != NULL ? reasons[ballot] : ballot_name(ballot),
			    e->epoch);
}

static void
log_election(const struct cluster *c, const struct effect *e, uint64_t offset)
{
	switch (e->trace) {
	case TRACE_ELECTION_WAITING:
		log_warning(
			"Start of election delayed for %lu milliseconds (rank #%u, offset %lu).",
			e->number, c->election.rank, offset);
		break;
	case TRACE_ELECTION_ASKING:
		if (c->election.best)
			log_notice("This is the best ranked replica, so the election starts "
				   "without delay.");
		log_warning("Starting a failover election for epoch %lu.", e->number);
		break;
	case TRACE_ELECTION_EXPIRED:
		if (e->node == NODE_NONE)
			log_notice("Another replica has split the votes of epoch %lu.", e->number);
		else
			log_warning("Currently unable to failover: Failover attempt expired.");
		break;
	case TRACE_ELECTION_RESET:
		if (e->node == 0)
			log_warning("Failover election in progress or waiting to retry, but a "
				    "manual failover has started. Resetting the election.");
		else
			log_warning("Failover election in progress for epoch %lu, but another node "
				    "has claimed an equal or higher epoch. Resetting the election.",
				    e->number);
		break;
	case TRACE_ELECTION_REFUSED:
		log_no_bid((enum election_refusal)e->number);
		break;
	case TRACE_VOTE_RECEIVED:
		log_verbose("Failover auth granted by %.*s for epoch %lu", ID(c, e->node),
			    e->number);
		break;
	case TRACE_VOTE_IGNORED:
		log_debug("Vote of %.*s ignored: %s", ID(c, e->node),
			  vote_ignored_name((enum vote_ignored)e->number));
		break;
	case TRACE_VOTE:
		log_warning("Failover auth granted to %.*s for epoch %lu", ID(c, e->node),
			    e->number);
		break;
	case TRACE_BALLOT_REFUSED:
		log_no_vote(c, e);
		break;
	case TRACE_WON:
		log_warning("Failover election won: I'm the new master.");
		log_warning("configEpoch set to %lu after successful failover",
			    c->nodes[0].config_epoch);
		break;
	case TRACE_TAKEOVER:
		log_warning("Taking over the master (user request).");
		if (c->consent.on)
			log_warning("TAKEOVER bypasses sync-replication. Acknowledged writes that "
				    "this node lacks are lost.");
		break;
	default:
		break;
	}
}

static void
log_manual(const struct cluster *c, const struct effect *e)
{
	if (e->trace == TRACE_MANUAL_STARTED && e->node != 0)
		log_warning("Manual failover requested by replica %.*s.", ID(c, e->node));
	else if (e->trace == TRACE_MANUAL_STARTED &&
		 (c->manual.cause == FAILOVER_DISK_ERROR || c->manual.cause == FAILOVER_RECOVERY))
		log_notice("Starting a failover, because the shard cannot take writes.");
	else if (e->trace == TRACE_MANUAL_STARTED && c->manual.cause == FAILOVER_FAILBACK)
		log_notice(
			"Starting a failover, because this node has the better priority or zone.");
	else if (e->trace == TRACE_MANUAL_STARTED)
		log_warning("%s failover %s request accepted.",
			    e->number == MANUAL_FORCE ? "Forced" : "Manual",
			    c->manual.cause == FAILOVER_SHUTDOWN_HANDOVER ? "primary" : "user");
	else if (e->number == MANUAL_TIMED_OUT)
		log_warning("Manual failover timed out.");
	else
		log_notice("Manual failover ended: %s",
			   manual_end_name((enum manual_end)e->number));
}

static void
log_overdue(const struct cluster *c, const struct effect *e)
{
	char bytes[NODE_WAIT_MAX];
	struct text text = {.at = bytes, .size = sizeof(bytes)};
	node_describe_wait(c, (enum restart_wait)e->number, e->node, &text);
	log_warning("No replica has taken over yet, and this node goes on waiting: %.*s",
		    (int)text.len, bytes);
}

static void
log_restart(const struct cluster *c, const struct effect *e)
{
	switch (e->trace) {
	case TRACE_HANDOVER_STARTED:
		if (c->consent.on)
			log_warning("This node may have lost acknowledged writes in its restart. "
				    "Letting a replica take over (sync-replication).");
		else
			log_warning("Replica %.*s has writes that this node lost in its restart. "
				    "Letting a replica take over (cluster-restart-handover).",
				    ID(c, e->node));
		break;
	case TRACE_HANDOVER_EXPIRED:
		if (e->node != NODE_NONE)
			log_warning("Replica %.*s has not answered since the restart. This node "
				    "stays the primary and serves the data that it loaded.",
				    ID(c, e->node));
		else
			log_warning(
				"No replica has taken over in time. This node stays the primary, "
				"and its data replaces that of its replicas.");
		break;
	case TRACE_HANDOVER_OVERDUE:
		log_overdue(c, e);
		break;
	case TRACE_FILES_DIFFER:
		log_warning(
			"The loaded files are not those of this node's last shutdown: they were "
			"replaced, or not saved. A replica with newer data will take over. To "
			"restore a backup, keep the replicas stopped, and set "
			"cluster-restart-handover no.");
		break;
	default:
		break;
	}
}

static void
log_state(const struct cluster *c, const struct effect *e)
{
	switch (e->trace) {
	case TRACE_EPOCH_COLLISION:
		log_verbose("WARNING: configEpoch collision with node %.*s. configEpoch set to %lu",
			    ID(c, e->node), e->number);
		break;
	case TRACE_EPOCH_BUMP:
		log_warning("New configEpoch set to %lu", e->number);
		break;
	case TRACE_ROLE_CHANGED:
		log_notice("Node %.*s is now a %s.", ID(c, e->node),
			   view_has(c, e->node) && node_is_replica(&c->nodes[e->node]) ? "replica"
										       : "master");
		break;
	case TRACE_DEMOTED:
		log_warning("Configuration change detected. Reconfiguring myself as a replica of "
			    "%.*s",
			    ID(c, e->node));
		break;
	case TRACE_SUB_REPLICA:
		log_notice("I'm a sub-replica! Reconfiguring myself as a replica of %.*s from %.*s",
			   ID(c, e->node), ID(c, (uint32_t)e->number));
		break;
	case TRACE_EMPTIED:
		log_notice("My last slot was migrated to node %.*s. I am now an empty primary.",
			   ID(c, e->node));
		break;
	case TRACE_MIGRATED:
		log_warning("Migrating to orphaned master %.*s", ID(c, e->node));
		break;
	case TRACE_MANUAL_STARTED:
	case TRACE_MANUAL_ENDED:
		log_manual(c, e);
		break;
	case TRACE_SLOTS_LOADED:
		log_warning("RDB file has keys in %lu slots not owned by this node. Claiming the "
			    "unassigned slots and setting the others to importing state",
			    e->number);
		break;
	case TRACE_STATE_OK:
		log_warning("Cluster state changed: ok");
		break;
	case TRACE_STATE_FAIL:
		log_warning("Cluster state changed: fail (%s)",
			    health_reason_name((enum health_reason)e->number));
		break;
	default:
		break;
	}
}

static void
log_members(const struct cluster *c, const struct effect *e)
{
	switch (e->trace) {
	case TRACE_NODE_ADDED:
		log_verbose("Node %.*s added to the cluster.", ID(c, e->node));
		break;
	case TRACE_NODE_REMOVED:
		log_verbose("A node was removed from the cluster.");
		break;
	case TRACE_UPDATE_SENT:
		log_verbose("Node %.*s has old slots configuration, sending an UPDATE message.",
			    ID(c, e->node));
		break;
	case TRACE_UPDATE_TAKEN:
		log_verbose("UPDATE message applied for node %.*s, epoch %lu.", ID(c, e->node),
			    e->number);
		break;
	case TRACE_ADDRESS_CHANGED:
		log_warning("Address updated for node %.*s, now %s:%u", ID(c, e->node),
			    view_has(c, e->node) ? c->nodes[e->node].ip : "?",
			    view_has(c, e->node) ? c->nodes[e->node].port : 0);
		break;
	case TRACE_LINK_OVERFLOW:
		log_warning("Freeing cluster link with node %.*s: %lu bytes are queued, exceeding "
			    "send buffer memory limit.",
			    ID(c, e->node), e->number);
		break;
	case TRACE_MESSAGE_REFUSED:
		if (e->number == MESSAGE_WRONG_ID)
			log_notice("PONG contains mismatching sender ID. About node %.*s: another "
				   "node answers at its address.",
				   ID(c, e->node));
		else
			log_debug("Frame refused: %s",
				  message_refusal_name((enum message_refusal)e->number));
		break;
	default:
		break;
	}
}

static void
log_wait(const struct cluster *c, enum sync_wait wait)
{
	static const char *const texts[SYNC_WAIT_COUNT] = {
		[SYNC_WAIT_REPLICA] = "its primary waits for a replica",
		[SYNC_WAIT_ELECTION] = "it is electing a primary",
		[SYNC_WAIT_MEMBER] = "it waits for a member that does not answer. Start that node",
		[SYNC_WAIT_CENSUS] =
			"no member can prove that it has every acknowledged write. CONFIG "
			"SET sync-census yes on its nodes lets the best copy go on",
		[SYNC_WAIT_OPERATOR] =
			"no member can take over. Send CLUSTER FAILOVER TAKEOVER to the "
			"node with the greatest sync_epoch and offset",
	};
	char names[3 * NODE_LABEL_MAX];
	struct text silent = {.at = names, .size = sizeof(names)};
	node_names_of_silent(c, " No answer from ", &silent);
	if (wait == SYNC_WAIT_NONE)
		log_notice("The shard accepts writes again.");
	else if (node_is_sole_survivor(c))
		log_warning("The shard refuses writes: its other members are gone, "
			    "so " NODE_SURVIVOR_REMEDY ".%.*s",
			    (int)silent.len, names);
	else
		log_warning("The shard refuses writes: %s.%.*s", texts[wait], (int)silent.len,
			    names);
}

static void
log_consent(const struct cluster *c, const struct effect *e)
{
	switch (e->trace) {
	case TRACE_CONSENT_ASKED:
		log_notice("Asking the synchronous set for consent to epoch %lu.", e->number);
		break;
	case TRACE_VOTES_WAIVED:
		log_notice("Too few masters have voted. The shard elects by itself.");
		break;
	case TRACE_SHARD_RENAMED:
		log_warning(
			"Node %.*s leads another shard with the same shard id. Taking a new one.",
			ID(c, e->node));
		break;
	case TRACE_TERM_RECALLED:
		log_warning("The cluster config file is an old copy. Taking this node's role and "
			    "slots from its replica %.*s.",
			    ID(c, e->node));
		break;
	case TRACE_CONSENT_OVERDUE:
		log_warning("No replica of the synchronous set consents to epoch %lu.", e->number);
		break;
	case TRACE_CONSENT_RECEIVED:
		log_notice("Replica %.*s consents to epoch %lu.", ID(c, e->node), e->number);
		break;
	case TRACE_CONSENT_GIVEN:
		log_notice("Consent given to %.*s for epoch %lu.", ID(c, e->node), e->number);
		break;
	case TRACE_CONSENT_REFUSED:
		log_warning("Consent denied to %.*s: %s", ID(c, e->node),
			    consent_refusal_name((enum consent_refusal)e->number));
		break;
	case TRACE_CENSUS:
		log_warning(
			"Taking epoch %lu by a census (sync-census). No member of the shard has "
			"more data, but writes that all of them have lost are gone.",
			e->number);
		break;
	case TRACE_SHARD_WAITS:
		log_wait(c, (enum sync_wait)e->number);
		break;
	case TRACE_BAD_DISK:
		log_warning("Primary %.*s cannot write to its disk. Taking over.", ID(c, e->node));
		break;
	case TRACE_SYNC_SWITCHED:
		log_notice("sync-replication is now %s.", e->number != 0 ? "on" : "off");
		break;
	case TRACE_OUTSIDER:
		log_warning(
			"Replica %.*s does not use sync-replication, and could take over "
			"without acknowledged writes. %s refused until it has "
			"sync-replication yes or cluster-replica-no-failover yes, or is removed.",
			ID(c, e->node), e->number != 0 ? "Writes are" : "Its syncs are");
		break;
	default:
		break;
	}
}

static void
log_tiebreak(const struct cluster *c, const struct effect *e)
{
	if (e->trace == TRACE_TIEBREAK_GIVEN)
		log_notice("As the arbiter of its shard, allowing %.*s to go on alone.",
			   ID(c, e->node));
	else if (e->trace == TRACE_ARBITER_REFUSED)
		log_notice("As an arbiter, refusing a message of %.*s: %s", ID(c, e->node),
			   arbiter_refusal_name((enum arbiter_refusal)e->number));
	else if (e->trace == TRACE_TIEBREAK_WON)
		log_warning(
			"Arbiter %.*s allows this node to go on without the other member. Writes "
			"then have one copy until a replica joins.",
			ID(c, e->node));
}

static void
log_zones(const struct cluster *c, const struct effect *e)
{
	if (e->trace == TRACE_FAILBACK)
		log_notice("Failback from %.*s. The next one would wait for %lu seconds.",
			   ID(c, e->node), e->number);
	else if (e->trace == TRACE_ZONE_RISK && e->number == 0)
		log_notice("No shard depends on a single availability zone any more.");
	else if (e->trace == TRACE_ZONE_RISK)
		log_notice("The loss of one availability zone would stop shards. Zones with half "
			   "of the primaries or more: %u (set cluster-failback). Shards that need "
			   "one zone: %u (add replicas in other zones).",
			   c->zones.critical, c->zones.dependent_shards);
}

static void
log_quick_end(enum quick_end end)
{
	static const char *const reasons[QUICK_END_COUNT] = {
		[QUICK_SWITCHED_OFF] = "cluster-quick-election is off on this node or its primary",
		[QUICK_OTHER_HISTORY] = "this replica has not synced with the process that crashed",
		[QUICK_BEHIND] = "this replica lacks writes that the primary may have acknowledged",
		[QUICK_NO_QUORUM] = "this replica has no links to a majority of the primaries",
		[QUICK_OUTRANKED] = "another replica goes first",
		[QUICK_PRIMARY_HEARD] = "the primary is reachable again",
		[QUICK_NOT_ELECTED] = "this replica was not elected in time",
		[QUICK_CANNOT_WRITE] = "this replica cannot write to its disk",
	};
	log_notice("No quick failover: %s (%s).", reasons[end] != NULL ? reasons[end] : "see INFO",
		   quick_end_name(end));
}

/* On a busy machine a suspicion or a missing echo can recur many times in a second. */
static void
log_quick(const struct cluster *c, const struct effect *e, uint64_t offset)
{
	switch (e->trace) {
	case TRACE_CRASH_NOTICED:
		log_warning(
			"Primary %.*s has crashed. It had acknowledged writes up to offset %lu, "
			"and this replica is at %lu.",
			ID(c, e->node), e->number, offset);
		break;
	case TRACE_SILENCE_CONFIRMED:
		log_warning("Primary %.*s has been silent for %lu ms, and other nodes "
			    "confirm it (cluster-shard-timeout).",
			    ID(c, e->node), e->number);
		break;
	case TRACE_QUICK_ENDED:
		log_quick_end((enum quick_end)e->number);
		break;
	case TRACE_FAIL_DECLARED:
		log_notice("Marking node %.*s as failing (replaced in a quick election).",
			   ID(c, e->node));
		break;
	case TRACE_SUSPECTED:
		log_verbose("Primary %.*s has been silent for %lu ms. Asking the other primaries "
			    "to probe it.",
			    ID(c, e->node), e->number);
		break;
	case TRACE_SUSPICION_CONFIRMED:
		log_notice("Confirming to replica %.*s that its primary does not answer.",
			   ID(c, e->node));
		break;
	case TRACE_DISREGARDED:
		log_verbose(
			"Replica %.*s has not answered for %lu ms. Replies no longer wait for it.",
			ID(c, e->node), e->number);
		break;
	case TRACE_DETECTOR_REFUSED:
		log_debug("Shard detector message of %.*s refused: %s", ID(c, e->node),
			  detector_refusal_name((enum detector_refusal)e->number));
		break;
	default:
		break;
	}
}

void
cluster_log(const struct cluster *c, const struct effect *trace, uint64_t offset)
{
	log_failure(c, trace);
	log_election(c, trace, offset);
	log_restart(c, trace);
	log_state(c, trace);
	log_members(c, trace);
	log_consent(c, trace);
	log_tiebreak(c, trace);
	log_zones(c, trace);
	log_quick(c, trace, offset);
}
