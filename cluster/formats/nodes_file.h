/* cluster/formats/nodes_file.h - nodes.conf: what a node must still know after a crash, as text.
 *
 *     <node line>                     node_line.h, every node that is not in handshake, exactly as
 *                                     Redis 7.0 writes it
 *     vars shard-id:<id> <shard id>   ours: what a line of Redis 7.0 has no place for
 *     vars nodename:<id> <name>       ours
 *     vars foreign-offset:<id> <n>    ours (restart.h "Unrelated histories")
 *     vars absent:<id> <generation>,<offset>   ours (last_run.h "Absent peer")
 *     vars unaware:<id> <first slot>-<last slot>   ours (slots.h "Unaware source")
 *     vars key:<id> <public key>      ours (credential.h), or "unknown"; none: the node has no key
 *     vars signs:<id> yes|direct      ours: the state of that key (proto/bus/key.h)
 *     vars restarts <n>               ours (position.h)
 *     vars formerShard <n>            ours (restart.h), as are termBefore, termAfter, wonEarly,
 *                                     wonOffset and termResumed
 *     vars failbacks <n>              ours (failback.h)
 *     vars grantee <id>               ours (grant_note.h)
 *     vars replicaSet <name>,<address>,<address>,<address> [replicaSetSelf <address>]
 *                                     ours (view.h, struct set_note)
 *     vars copyOf <host>@<bus port>   ours (likewise): no node starts with this file
 *     vars syncPromise <n>            ours, once sync-replication has been on (consent.h)
 *     vars syncNote <replication id>,<offset>,<epoch>[,<id>[,<id>]]   ours (sync_facts.h)
 *     vars tiebreak:<n> <winner>      ours (arbiter.h)
 *     vars secretKey <key>            ours (credential.h)
 *     vars currentEpoch <n> lastVoteEpoch <n>
 *     vars slot:<n> <owner>,<migrating to>,<importing from> currentEpoch <n> lastVoteEpoch <n>
 *                                     ours, behind the text: what has become of the slot since; an
 *                                     id or "-" each
 *
 * - Rule "Stock loads our file". Every stock server from Redis 7.0 to Valkey 9.1 loads what we
 *   write: the lines are those of 7.0, which later versions accept because their users upgraded
 *   from it, and all skip vars that they do not know. The lines of 7.2 would not do: 7.0 takes the
 *   fields that 7.2 writes behind the host name (shard-id=...) for a part of the name.
 * - Rule "We load stock files". We load what any of them wrote; fields behind the host name that we
 *   do not know are passed over.
 * - Rule "Truncated files". A text that was cut short at any byte is refused: the epochs stand at
 *   its end, and they must be there. The newline behind them may be missing, unless a digit could
 *   be missing too. Appended lines count if they are complete, also those of nodes. Line ends at
 *   the end are what Redis 7.0 leaves when it is stopped between write and truncate; zeros, and
 *   what follows them, are what a power failure leaves of bytes that were not synced. Both are
 *   passed over.
 * - Rule "The live state is written". What is written is the decided state (view.h, live), so it is
 *   durable once this text is.
 */
#pragma once
#include "cluster/core/view.h"

enum nodes_file_status {
	NODES_FILE_OK,
	NODES_FILE_EMPTY,      /* nothing there: a new node */
	NODES_FILE_CUT_SHORT,  /* no whole line of epochs */
	NODES_FILE_NO_NEWLINE, /* the text ends in an epoch or a node's line that could be longer */
	NODES_FILE_BAD_LINE,   /* fewer than eight fields */
	NODES_FILE_BAD_ID,
	NODES_FILE_NODE_TWICE,
	NODES_FILE_TOO_MANY_NODES,
	NODES_FILE_BAD_ADDRESS,
	/* After the address, a host name is too long or a shard id is invalid. */
	NODES_FILE_BAD_FIELD,
	NODES_FILE_BAD_FLAG,
	NODES_FILE_BAD_ROLE, /* a node has both roles, or we have neither */
	NODES_FILE_NO_MYSELF,
	NODES_FILE_MYSELF_TWICE,
	NODES_FILE_BAD_PRIMARY,     /* not an id, itself, or of a node that is no replica */
	NODES_FILE_UNKNOWN_PRIMARY, /* a replica's primary has no line */
	NODES_FILE_BAD_NUMBER,      /* times, epochs */
	NODES_FILE_BAD_SLOT,
	NODES_FILE_SLOT_TWICE,
	NODES_FILE_SLOT_OF_REPLICA,   /* or of a node without a role */
	NODES_FILE_BAD_OPEN_SLOT,     /* not "[slot->-id]" or "[slot-<-id]", or not of ourselves */
	NODES_FILE_UNKNOWN_OPEN_NODE, /* an open slot's other end has no line */
	NODES_FILE_BAD_VARS,
	/* A "vars slot:" line does not name three valid nodes or "-". */
	NODES_FILE_BAD_CHANGED_SLOT,
	NODES_FILE_BAD_KEY,
	NODES_FILE_STATUS_COUNT,
};

/* Returns the text for the log. */
const char *nodes_file_status_text(enum nodes_file_status status);

/*
 * Returns the most that nodes_file_write() needs for a view of so many nodes. A node's lines
 * have less than 1536 bytes without its slots. A slot takes at most 6 bytes at its owner
 * (" 16383") and 51 as an open slot (" [16383->-<id>]"). A tiebreak takes at most 75 bytes, and
 * the line of a replica set less than its struct.
 */
static inline size_t
nodes_file_size_max(uint32_t nodes_max)
{
	return ((size_t)nodes_max + 1) * 1536 + 256 + (size_t)SLOT_COUNT * (6 + 51) +
	       (size_t)ARBITER_TIEBREAKS_MAX * 75 + sizeof(struct set_note);
}

/* Writes the file's text to at, and returns the bytes needed. The text is complete only if that is
 * at most size. With size 0 it only counts. */
size_t nodes_file_write(const struct cluster *c, const struct cluster_facts *facts, void *at,
			size_t size);

/* As nodes_file_write(), but only the slot lines of the last EFFECT_PERSIST (SAVE_SLOTS). */
size_t nodes_file_write_slots(const struct cluster *c, void *at, size_t size);

/* Loads the text into c, which must be fresh from cluster_format(). Our ports, names, no-failover
 * flag and configured address come from the configuration, all else from the file. On failure *line
 * is the bad line, counted from 1, or 0 if the text is empty or cut short, and c must
 * be formatted again. Nothing points into text afterwards. */
enum nodes_file_status nodes_file_read(struct cluster *c, struct span text, uint32_t *line);
