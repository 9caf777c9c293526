/* app/data/repl/transitions.h - the states of replication links, and which may follow which.
 * Each state variable has one function that writes it, and that function checks here first.
 *
 *     our link      IDLE --> CONNECTING --> GREETING --> ASKING --> LOADING --> STREAMING
 *                   ASKING --> STREAMING: +CONTINUE
 *                   IDLE --> ASKING: a replica gives data back (recall.h)
 *                   any --> IDLE: it has ended
 *     its payload   AWAITED --> DIRECT, or TO_FILE --> IN_FILE --> FROM_FILE
 *                   any --> AWAITED: another full sync
 *     a replica     FREE --> ASKED --> SNAPSHOT --> LOADING --> ONLINE
 *                   ASKED --> ONLINE: +CONTINUE
 *                   SNAPSHOT --> ONLINE: it does not know the $EOF form
 *                   any --> FREE: it has gone, or was cut off
 */
#pragma once
#include "app/data/repl/primary/replicas.h"

/* The states of the link to our primary. */
enum sync_state {
	SYNC_IDLE,
	SYNC_CONNECTING,
	SYNC_GREETING,
	SYNC_ASKING,
	SYNC_LOADING,
	SYNC_STREAMING
};

/* The RDB of a full sync. */
enum payload {
	PAYLOAD_AWAITED,   /* empty lines until the primary has its snapshot */
	PAYLOAD_DIRECT,    /* from the connection into the keyspaces */
	PAYLOAD_TO_FILE,   /* into a file; the old keys stay */
	PAYLOAD_IN_FILE,   /* all of it is there */
	PAYLOAD_FROM_FILE, /* from there into the keyspaces */
};

bool sync_may_become(enum sync_state from, enum sync_state to);
bool payload_may_become(enum payload from, enum payload to);
bool replica_may_become(enum replica_state from, enum replica_state to);
