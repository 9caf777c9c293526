/* app/db/exec/clients/session_wait.c - what a client waits for: one thing at a time, written by one
 * function.
 *
 *     NONE --> CALL, BARRIER, KEY, PAUSE, REPLICAS --> NONE: its replies are there
 *     BARRIER --> SAVE, SHUTDOWN: the command has begun something
 *     REPLICAS --> UNBLOCKED, UNBLOCKED_ERROR: by another client
 */
#include "app/db/exec/clients/session.h"
#include "proto/base/assert.h"

#define TO(wait) (1u << (wait))

bool
session_may_wait(enum session_wait from, enum session_wait to)
{
	static const uint16_t next[WAIT_SHUTDOWN + 1] = {
		/* A server that is alone, as in tests, saves and ends without a barrier. */
		[WAIT_NONE] = TO(WAIT_CALL) | TO(WAIT_BARRIER) | TO(WAIT_KEY) | TO(WAIT_PAUSE) |
			      TO(WAIT_REPLICAS) | TO(WAIT_SAVE) | TO(WAIT_SHUTDOWN),
		[WAIT_BARRIER] = TO(WAIT_SAVE) | TO(WAIT_SHUTDOWN),
		[WAIT_REPLICAS] = TO(WAIT_UNBLOCKED) | TO(WAIT_UNBLOCKED_ERROR),
	};
	return to == WAIT_NONE || (next[from] & TO(to)) != 0;
}

void
session_set_wait(struct session *session, enum session_wait wait)
{
	DASSERT(session_may_wait(session->wait, wait));
	session->wait = wait;
}

bool
session_is_blocked(const struct session *session)
{
	return session->wait >= WAIT_KEY && session->wait <= WAIT_UNBLOCKED_ERROR;
}
