/* app/data/repl/replica/sync_end.h - why the link to our primary ended.
 *
 * INFO replication counts each reason as master_link_end_NAME, and shows the last one's text as
 * master_link_error; the log has the same text. The replica connects again after any of them.
 */
#pragma once

enum sync_end {
	SYNC_END_NONE, /* the link goes on, or this node has no more use for it */
	/* Of the connection. */
	SYNC_END_NO_ADDRESS,
	SYNC_END_UNREACHABLE,
	SYNC_END_CLOSED,
	SYNC_END_NO_ANSWER,
	SYNC_END_SILENT,
	SYNC_END_KILLED,
	SYNC_END_NO_MBUF,
	/* Of the handshake. */
	SYNC_END_PING_REFUSED,
	SYNC_END_AUTH_REFUSED,
	SYNC_END_AUTH_NEEDED,
	SYNC_END_PSYNC_REFUSED,
	SYNC_END_LONG_LINE,
	SYNC_END_NO_HISTORY,
	SYNC_END_OTHER_HISTORY,
	/* Of sync-replication. */
	SYNC_END_NOT_IN_MODE,
	SYNC_END_OTHER_NODE,
	SYNC_END_UNCONFIRMED,
	SYNC_END_OLD_EPOCH,
	SYNC_END_PRIMARY_BEHIND,
	SYNC_END_ELIGIBILITY,
	/* Of a full sync. */
	SYNC_END_SNAPSHOT_FAILED,
	SYNC_END_NO_SNAPSHOT,
	SYNC_END_WRONG_MARK,
	SYNC_END_SHORT_SNAPSHOT,
	SYNC_END_BAD_SNAPSHOT,
	SYNC_END_BAD_VALUE,
	SYNC_END_OTHER_TYPE,
	SYNC_END_OTHER_DATABASE,
	SYNC_END_BAD_LIBRARY,
	SYNC_END_DISK_FULL,
	SYNC_END_WRITE_FAILED,
	SYNC_END_READ_FAILED,
	/* Of the stream of commands. */
	SYNC_END_BAD_STREAM,
	SYNC_END_LONG_COMMAND,
	SYNC_END_UNKNOWN_COMMAND,
	SYNC_END_WRITE_REFUSED,
	SYNC_END_SELECT,
	SYNC_END_NO_MEMORY,
	SYNC_END_COUNT,
};

/* Returns NAME: the enum value without its prefix, in lower case. */
const char *sync_end_name(enum sync_end end);
/* Returns a static sentence for operators, or NULL for SYNC_END_NONE. */
const char *sync_end_text(enum sync_end end);
