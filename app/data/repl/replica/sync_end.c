/* app/data/repl/replica/sync_end.c - the name and the text of each reason. */
#include "app/data/repl/replica/sync_end.h"

#include <stddef.h>

static const struct {
	const char *name, *text;
} ends[SYNC_END_COUNT] = {
	/* clang-format off */
	[SYNC_END_NONE] = {"none", NULL},
	[SYNC_END_NO_ADDRESS] = {"no_address", "the primary's host has no address of this node's IP version"},
	[SYNC_END_UNREACHABLE] = {"unreachable", "the primary cannot be reached"},
	[SYNC_END_CLOSED] = {"closed", "the primary closed or refused the connection"},
	[SYNC_END_NO_ANSWER] = {"no_answer", "the primary does not answer"},
	[SYNC_END_SILENT] = {"silent", "repl-timeout: no data received from the primary"},
	[SYNC_END_KILLED] = {"killed", "CLIENT KILL"},
	[SYNC_END_NO_MBUF] = {"no_mbuf", "the send buffer is full"},
	[SYNC_END_PING_REFUSED] = {"ping_refused", "the primary refused PING"},
	[SYNC_END_AUTH_REFUSED] = {"auth_refused", "the primary refused masterauth"},
	[SYNC_END_AUTH_NEEDED] = {"auth_needed",
		"the primary requires authentication: set masterauth"},
	[SYNC_END_PSYNC_REFUSED] = {"psync_refused", "the primary cannot sync now"},
	[SYNC_END_LONG_LINE] = {"long_line", "the primary sent an unterminated line"},
	[SYNC_END_NO_HISTORY] = {"no_history", "FULLRESYNC without a valid replication ID and offset"},
	[SYNC_END_OTHER_HISTORY] = {"other_history",
		"the primary sent CONTINUE, but a full sync was requested"},
	[SYNC_END_NOT_IN_MODE] = {"not_in_mode",
		"the primary does not use sync-replication, and may lack acknowledged writes"},
	[SYNC_END_OTHER_NODE] = {"other_node", "another node answers at the primary's address"},
	[SYNC_END_UNCONFIRMED] = {"unconfirmed",
		"the primary does not answer on the cluster bus, so masterauth is not sent"},
	[SYNC_END_PRIMARY_BEHIND] = {"primary_behind", "the primary has lost writes that this replica has"},
	[SYNC_END_OLD_EPOCH] = {"old_epoch", "the primary's epoch is below this replica's promise"},
	[SYNC_END_ELIGIBILITY] = {"eligibility", "cluster-replica-no-failover or sync-replication has changed"},
	[SYNC_END_SNAPSHOT_FAILED] = {"snapshot_failed", "the primary failed to create a snapshot"},
	[SYNC_END_NO_SNAPSHOT] = {"no_snapshot", "the primary did not send the announced RDB payload"},
	[SYNC_END_WRONG_MARK] = {"wrong_mark",
		"the EOF marker after the RDB payload does not match"},
	[SYNC_END_SHORT_SNAPSHOT] = {"short_snapshot", "the primary's snapshot is truncated"},
	[SYNC_END_BAD_SNAPSHOT] = {"bad_snapshot", "the primary's snapshot is damaged"},
	[SYNC_END_BAD_VALUE] = {"bad_value", "the primary sent a malformed value"},
	[SYNC_END_OTHER_TYPE] = {"other_type", "unsupported value type in the primary's RDB"},
	[SYNC_END_OTHER_DATABASE] = {"other_database",
		"the primary has keys in a database that this node lacks: restart it with more "
		"databases (cluster-databases in a cluster)"},
	[SYNC_END_BAD_LIBRARY] = {"bad_library",
		"a function library from the primary failed to load"},
	[SYNC_END_DISK_FULL] = {"disk_full",
		"the disk is full: the primary's snapshot does not fit into dir"},
	[SYNC_END_WRITE_FAILED] = {"write_failed",
		"the primary's snapshot cannot be written to dir"},
	[SYNC_END_READ_FAILED] = {"read_failed", "the primary's snapshot cannot be read back"},
	[SYNC_END_BAD_STREAM] = {"bad_stream", "protocol error in the replication stream"},
	[SYNC_END_LONG_COMMAND] = {"long_command",
		"the primary sent an argument of 4 GB or more"},
	[SYNC_END_UNKNOWN_COMMAND] = {"unknown_command",
		"the primary sent an unsupported command"},
	[SYNC_END_WRITE_REFUSED] = {"write_refused",
		"the primary sent a write that this replica refused"},
	[SYNC_END_SELECT] = {"select", 
		"the primary writes to a database that this node lacks: restart it with more "
		"databases (cluster-databases in a cluster)"},
	[SYNC_END_NO_MEMORY] = {"no_memory", "out of memory while receiving, loading or applying"},
	/* clang-format on */
};

const char *
sync_end_name(enum sync_end end)
{
	return ends[end].name;
}

const char *
sync_end_text(enum sync_end end)
{
	return ends[end].text;
}
