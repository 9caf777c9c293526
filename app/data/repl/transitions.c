/* app/data/repl/transitions.c - the tables behind transitions.h: for each state a bit for each that
 * may follow it. */
#include "app/data/repl/transitions.h"

#define TO(state) (1u << (state))

bool
sync_may_become(enum sync_state from, enum sync_state to)
{
	static const uint8_t next[] = {
		[SYNC_IDLE] = TO(SYNC_IDLE) | TO(SYNC_CONNECTING) | TO(SYNC_ASKING),
		[SYNC_CONNECTING] = TO(SYNC_IDLE) | TO(SYNC_GREETING),
		[SYNC_GREETING] = TO(SYNC_IDLE) | TO(SYNC_ASKING),
		[SYNC_ASKING] = TO(SYNC_IDLE) | TO(SYNC_LOADING) | TO(SYNC_STREAMING),
		[SYNC_LOADING] = TO(SYNC_IDLE) | TO(SYNC_STREAMING),
		[SYNC_STREAMING] = TO(SYNC_IDLE),
	};
	return (next[from] & TO(to)) != 0;
}

bool
payload_may_become(enum payload from, enum payload to)
{
	static const uint8_t next[] = {
		[PAYLOAD_AWAITED] = TO(PAYLOAD_DIRECT) | TO(PAYLOAD_TO_FILE),
		[PAYLOAD_TO_FILE] = TO(PAYLOAD_IN_FILE),
		[PAYLOAD_IN_FILE] = TO(PAYLOAD_FROM_FILE),
		[PAYLOAD_FROM_FILE] = 0,
	};
	return to == PAYLOAD_AWAITED || (next[from] & TO(to)) != 0;
}

bool
replica_may_become(enum replica_state from, enum replica_state to)
{
	static const uint8_t next[] = {
		[REPLICA_FREE] = TO(REPLICA_ASKED),
		[REPLICA_ASKED] = TO(REPLICA_SNAPSHOT) | TO(REPLICA_ONLINE),
		[REPLICA_SNAPSHOT] = TO(REPLICA_LOADING) | TO(REPLICA_ONLINE),
		[REPLICA_LOADING] = TO(REPLICA_ONLINE),
		[REPLICA_ONLINE] = 0,
	};
	return to == REPLICA_FREE || (next[from] & TO(to)) != 0;
}
