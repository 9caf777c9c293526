/* cluster/core/names.c - the words of the counters, the scenario texts and the log: an enum value
 * without its prefix, in small letters. Where redis-server has a line of its own for a decision,
 * the log has that instead (app/node/cluster/cluster_log.c). */
#include <stdcountof.h>

#include "cluster/commands/request_refusal.h"
#include "cluster/core/step.h"
#include "cluster/detection/detector.h"
#include "cluster/detection/health.h"
#include "cluster/effect.h"
#include "cluster/election/ballot.h"
#include "cluster/election/election.h"
#include "cluster/election/manual.h"
#include "cluster/sync/arbiter.h"
#include "cluster/sync/consent.h"
#include "proto/base/assert.h"

#define NAME_OF(table, value)                                                                      \
	(ASSERT((size_t)(value) < countof(table) && (table)[value] != NULL), (table)[value])

static const char *const trace_names[TRACE_COUNT] = {
	[TRACE_NODE_ADDED] = "node_added",
	[TRACE_NODE_REMOVED] = "node_removed",
	[TRACE_PFAIL] = "pfail",
	[TRACE_PFAIL_CLEARED] = "pfail_cleared",
	[TRACE_REPORT] = "report",
	[TRACE_FAIL] = "fail",
	[TRACE_FAIL_TOLD] = "fail_told",
	[TRACE_FAIL_CLEARED] = "fail_cleared",
	[TRACE_ELECTION_WAITING] = "election_waiting",
	[TRACE_ELECTION_ASKING] = "election_asking",
	[TRACE_ELECTION_EXPIRED] = "election_expired",
	[TRACE_ELECTION_REFUSED] = "election_refused",
	[TRACE_VOTE_RECEIVED] = "vote_received",
	[TRACE_VOTE_IGNORED] = "vote_ignored",
	[TRACE_VOTE] = "vote",
	[TRACE_BALLOT_REFUSED] = "ballot_refused",
	[TRACE_WON] = "won",
	[TRACE_TAKEOVER] = "takeover",
	[TRACE_EPOCH_COLLISION] = "epoch_collision",
	[TRACE_EPOCH_BUMP] = "epoch_bump",
	[TRACE_ROLE_CHANGED] = "role_changed",
	[TRACE_DEMOTED] = "demoted",
	[TRACE_UPDATE_SENT] = "update_sent",
	[TRACE_UPDATE_TAKEN] = "update_taken",
	[TRACE_MANUAL_STARTED] = "manual_started",
	[TRACE_MANUAL_ENDED] = "manual_ended",
	[TRACE_MIGRATED] = "migrated",
	[TRACE_STATE_OK] = "state_ok",
	[TRACE_SLOTS_LOADED] = "slots_loaded",
	[TRACE_STATE_FAIL] = "state_fail",
	[TRACE_ADDRESS_CHANGED] = "address_changed",
	[TRACE_MESSAGE_REFUSED] = "message_refused",
	[TRACE_LINK_OVERFLOW] = "link_overflow",
	[TRACE_EMPTIED] = "emptied",
	[TRACE_SUB_REPLICA] = "sub_replica",
	[TRACE_ELECTION_RESET] = "election_reset",
	[TRACE_HANDOVER_STARTED] = "handover_started",
	[TRACE_HANDOVER_EXPIRED] = "handover_expired",
	[TRACE_HANDOVER_OVERDUE] = "handover_overdue",
	[TRACE_FILES_DIFFER] = "files_differ",
	[TRACE_CONSENT_ASKED] = "consent_asked",
	[TRACE_VOTES_WAIVED] = "votes_waived",
	[TRACE_DEPOSED_CLAIM] = "deposed_claim",
	[TRACE_SHARD_RENAMED] = "shard_renamed",
	[TRACE_TERM_RECALLED] = "term_recalled",
	[TRACE_CONSENT_OVERDUE] = "consent_overdue",
	[TRACE_CONSENT_RECEIVED] = "consent_received",
	[TRACE_CONSENT_GIVEN] = "consent_given",
	[TRACE_CONSENT_REFUSED] = "consent_refused",
	[TRACE_CENSUS] = "sync_censuses",
	[TRACE_SHARD_WAITS] = "sync_wait_changed",
	[TRACE_BAD_DISK] = "sync_bad_disk",
	[TRACE_SYNC_SWITCHED] = "sync_switched",
	[TRACE_TIEBREAK_GIVEN] = "tiebreaks_given",
	[TRACE_ARBITER_REFUSED] = "arbiter_refused",
	[TRACE_TIEBREAK_WON] = "tiebreaks_won",
	[TRACE_ZONE_RISK] = "zone_risk_changed",
	[TRACE_FAILBACK] = "failbacks",
	[TRACE_OUTSIDER] = "outsider",
	[TRACE_CRASH_NOTICED] = "crash_noticed",
	[TRACE_SILENCE_CONFIRMED] = "silence_confirmed",
	[TRACE_QUICK_ENDED] = "quick_ended",
	[TRACE_FAIL_DECLARED] = "fail_declared",
	[TRACE_TOKEN_RECEIVED] = "token_received",
	[TRACE_SUSPECTED] = "suspected",
	[TRACE_SUSPICION_CONFIRMED] = "suspicion_confirmed",
	[TRACE_DISREGARDED] = "disregarded",
	[TRACE_DETECTOR_REFUSED] = "detector_refused",
};

const char *
cluster_trace_name(enum cluster_trace trace)
{
	return NAME_OF(trace_names, trace);
}

const char *
election_refusal_name(enum election_refusal refusal)
{
	static const char *const names[ELECTION_REFUSAL_COUNT] = {
		[ELECTION_ALLOWED] = "allowed",
		[ELECTION_NOT_A_REPLICA] = "not_a_replica",
		[ELECTION_PRIMARY_UNKNOWN] = "primary_unknown",
		[ELECTION_PRIMARY_ALIVE] = "primary_alive",
		[ELECTION_PRIMARY_EMPTY] = "primary_empty",
		[ELECTION_SWITCHED_OFF] = "switched_off",
		[ELECTION_NEVER_SYNCED] = "never_synced",
		[ELECTION_DATA_TOO_OLD] = "data_too_old",
		[ELECTION_DATA_STALLED] = "data_stalled",
		[ELECTION_LOADING] = "loading",
		[ELECTION_NOT_WHOLE] = "not_whole",
		[ELECTION_NOT_IN_SET] = "not_in_set",
	};
	return NAME_OF(names, refusal);
}

const char *
consent_refusal_name(enum consent_refusal refusal)
{
	static const char *const names[CONSENT_REFUSAL_COUNT] = {
		[CONSENT_GIVEN] = "given",
		[CONSENT_MALFORMED] = "malformed",
		[CONSENT_NOT_IN_MODE] = "not_in_mode",
		[CONSENT_OTHER_SHARD] = "other_shard",
		[CONSENT_NOT_WHOLE] = "not_whole",
		[CONSENT_PROMISED] = "promised",
		[CONSENT_AHEAD] = "ahead",
	};
	return NAME_OF(names, refusal);
}

const char *
sync_wait_name(enum sync_wait wait)
{
	static const char *const names[SYNC_WAIT_COUNT] = {
		[SYNC_WAIT_NONE] = "none",         [SYNC_WAIT_REPLICA] = "replica",
		[SYNC_WAIT_ELECTION] = "election", [SYNC_WAIT_MEMBER] = "member",
		[SYNC_WAIT_CENSUS] = "census",     [SYNC_WAIT_OPERATOR] = "operator",
	};
	return NAME_OF(names, wait);
}

const char *
quick_end_name(enum quick_end end)
{
	static const char *const names[QUICK_END_COUNT] = {
		[QUICK_NO_OBSTACLE] = "no_obstacle",     [QUICK_SWITCHED_OFF] = "switched_off",
		[QUICK_OTHER_HISTORY] = "other_history", [QUICK_BEHIND] = "behind",
		[QUICK_NO_QUORUM] = "no_quorum",         [QUICK_OUTRANKED] = "outranked",
		[QUICK_PRIMARY_HEARD] = "primary_heard", [QUICK_NOT_ELECTED] = "not_elected",
		[QUICK_CANNOT_WRITE] = "cannot_write",
	};
	return NAME_OF(names, end);
}

const char *
detector_refusal_name(enum detector_refusal refusal)
{
	static const char *const names[DETECTOR_REFUSAL_COUNT] = {
		[DETECTOR_TAKEN] = "taken",
		[DETECTOR_MALFORMED] = "malformed",
		[DETECTOR_NOT_A_VOTER] = "not_a_voter",
		[DETECTOR_RESTARTING] = "restarting",
		[DETECTOR_OTHER_SHARD] = "other_shard",
		[DETECTOR_DISREGARDED] = "disregarded",
		[DETECTOR_CONFIRMED] = "confirmed",
		[DETECTOR_PRIMARY_ALIVE] = "primary_alive",
		[DETECTOR_STALE] = "stale",
		[DETECTOR_SIBLING_NOT_READY] = "sibling_not_ready",
	};
	return NAME_OF(names, refusal);
}

const char *
vote_ignored_name(enum vote_ignored ignored)
{
	static const char *const names[VOTE_IGNORED_COUNT] = {
		[VOTE_COUNTED] = "counted",         [VOTE_NOT_ASKING] = "not_asking",
		[VOTE_NOT_A_VOTER] = "not_a_voter", [VOTE_OTHER_EPOCH] = "other_epoch",
		[VOTE_REPEATED] = "repeated",
	};
	return NAME_OF(names, ignored);
}

const char *
ballot_name(enum ballot ballot)
{
	static const char *const names[BALLOT_COUNT] = {
		[BALLOT_GRANTED] = "granted",
		[BALLOT_NOT_A_VOTER] = "not_a_voter",
		[BALLOT_RESTARTING] = "restarting",
		[BALLOT_OLD_EPOCH] = "old_epoch",
		[BALLOT_ALREADY_VOTED] = "already_voted",
		[BALLOT_NOT_A_REPLICA] = "not_a_replica",
		[BALLOT_PRIMARY_UNKNOWN] = "primary_unknown",
		[BALLOT_PRIMARY_ALIVE] = "primary_alive",
		[BALLOT_OUTSIDER] = "outsider",
		[BALLOT_TOO_SOON] = "too_soon",
		[BALLOT_STALE_SLOTS] = "stale_slots",
		[BALLOT_NO_LINK] = "no_link",
	};
	return NAME_OF(names, ballot);
}

const char *
manual_end_name(enum manual_end end)
{
	static const char *const names[MANUAL_END_COUNT] = {
		[MANUAL_WON] = "won",
		[MANUAL_TIMED_OUT] = "timed_out",
		[MANUAL_REPLACED] = "replaced",
		[MANUAL_ROLE_CHANGED] = "role_changed",
	};
	return NAME_OF(names, end);
}

const char *
health_reason_name(enum health_reason reason)
{
	static const char *const names[HEALTH_REASON_COUNT] = {
		[HEALTH_OK] = "ok",
		[HEALTH_SLOT_UNOWNED] = "slot_unowned",
		[HEALTH_OWNER_FAILED] = "owner_failed",
		[HEALTH_MINORITY] = "minority",
		[HEALTH_FENCED] = "fenced",
		[HEALTH_STARTING] = "starting",
		[HEALTH_REJOINING] = "rejoining",
		[HEALTH_HANDOVER] = "handover",
		[HEALTH_MIGRATION] = "migration",
		[HEALTH_SHARD_WAITS] = "shard_waits",
	};
	return NAME_OF(names, reason);
}

const char *
message_refusal_name(enum message_refusal refusal)
{
	static const char *const names[MESSAGE_REFUSAL_COUNT] = {
		[MESSAGE_TAKEN] = "taken",
		[MESSAGE_LINK_FORGOTTEN] = "link_forgotten",
		[MESSAGE_UNKNOWN_SENDER] = "unknown_sender",
		[MESSAGE_BAD_ID] = "bad_id",
		[MESSAGE_FROM_MYSELF] = "from_myself",
		[MESSAGE_OWN_REPLICA] = "own_replica",
		[MESSAGE_EPOCH_TOO_GREAT] = "epoch_too_great",
		[MESSAGE_WRONG_ID] = "wrong_id",
		[MESSAGE_LIGHT_UNBOUND] = "light_unbound",
		[MESSAGE_BAD_GOSSIP] = "bad_gossip",
		[MESSAGE_UNKNOWN_TYPE] = "unknown_type",
		[MESSAGE_BAD_PAYLOAD] = "bad_payload",
		[MESSAGE_NODES_FULL] = "nodes_full",
		[MESSAGE_FAIL_UNKNOWN_NODE] = "fail_unknown_node",
		[MESSAGE_FAIL_MYSELF] = "fail_myself",
		[MESSAGE_FAIL_ALREADY] = "fail_already",
		[MESSAGE_UPDATE_UNKNOWN_NODE] = "update_unknown_node",
		[MESSAGE_UPDATE_MYSELF] = "update_myself",
		[MESSAGE_UPDATE_NOTHING_NEW] = "update_nothing_new",
		[MESSAGE_UPDATE_SHARD_UNKNOWN] = "update_shard_unknown",
		[MESSAGE_MFSTART_NOT_A_PRIMARY] = "mfstart_not_a_primary",
		[MESSAGE_MFSTART_NOT_OUR_REPLICA] = "mfstart_not_our_replica",
		[MESSAGE_FAILBACK_BUSY] = "failback_busy",
	};
	return NAME_OF(names, refusal);
}

const char *
arbiter_refusal_name(enum arbiter_refusal refusal)
{
	static const char *const names[ARBITER_REFUSAL_COUNT] = {
		[ARBITER_MALFORMED] = "malformed",
		[ARBITER_FULL] = "full",
		[ARBITER_TAKEN] = "taken",
		[ARBITER_UNKNOWN] = "unknown",
	};
	return NAME_OF(names, refusal);
}

const char *
request_refusal_name(enum request_refusal refusal)
{
	static const char *const names[REQUEST_REFUSAL_COUNT] = {
		[REQUEST_DONE] = "done",
		[REQUEST_SYNTAX] = "syntax",
		[REQUEST_UNKNOWN_NODE] = "unknown_node",
		[REQUEST_MYSELF] = "myself",
		[REQUEST_NOT_A_PRIMARY] = "not_a_primary",
		[REQUEST_ON_A_REPLICA] = "on_a_replica",
		[REQUEST_ON_A_PRIMARY] = "on_a_primary",
		[REQUEST_NOT_EMPTY] = "not_empty",
		[REQUEST_BAD_ADDRESS] = "bad_address",
		[REQUEST_NODES_FULL] = "nodes_full",
		[REQUEST_MY_PRIMARY] = "my_primary",
		[REQUEST_PRIMARY_UNKNOWN] = "primary_unknown",
		[REQUEST_PRIMARY_DOWN] = "primary_down",
		[REQUEST_LOADING] = "loading",
		[REQUEST_BAD_SLOT] = "bad_slot",
		[REQUEST_SLOT_BUSY] = "slot_busy",
		[REQUEST_SLOT_UNASSIGNED] = "slot_unassigned",
		[REQUEST_NOT_THE_OWNER] = "not_the_owner",
		[REQUEST_ALREADY_THE_OWNER] = "already_the_owner",
		[REQUEST_SAME_SHARD] = "same_shard",
		[REQUEST_NO_REPLICAS] = "no_replicas",
		[REQUEST_BAD_EPOCH] = "bad_epoch",
		[REQUEST_KNOWS_NODES] = "knows_nodes",
		[REQUEST_HAS_EPOCH] = "has_epoch",
		[REQUEST_NOT_IN_SET] = "not_in_set",
		[REQUEST_LAST_IN_SET] = "last_in_set",
	};
	return NAME_OF(names, refusal);
}
