/* app/db/exec/session_wait.c - what a client waits for: one thing at a time, written by one
 * function.
 *
 *     NONE --> CALL, BARRIER, KEY, PAUSE, REPLICAS --> NONE: its replies are there
 *     BARRIER --> SAVE, SHUTDOWN: the command has begun something
 *             --> PAUSE: stopped before it could run
 *     CALL, PAUSE --> whatever its command needs, when it can run
 *     REPLICAS --> UNBLOCKED, UNBLOCKED_ERROR: by another client
 */
#include "app/db/exec/session.h"
#include "proto/base/assert.h"

#define TO(wait) (1u << (wait))
/* These are the waits that a command can begin with. */
#define BEGINS                                                                                     \
	(TO(WAIT_CALL) | TO(WAIT_BARRIER) | TO(WAIT_KEY) | TO(WAIT_PAUSE) | TO(WAIT_REPLICAS))

bool
session_may_wait(enum session_wait from, enum session_wait to)
{
	static const uint16_t next[] = {
		/* A server that is alone, as in tests, saves and ends without a barrier. */
		[WAIT_NONE] = BEGINS | TO(WAIT_SAVE) | TO(WAIT_SHUTDOWN),
		[WAIT_CALL] = BEGINS,
		[WAIT_BARRIER] = TO(WAIT_PAUSE) | TO(WAIT_SAVE) | TO(WAIT_SHUTDOWN),
		[WAIT_KEY] = 0,
		[WAIT_PAUSE] = BEGINS,
		[WAIT_REPLICAS] = TO(WAIT_UNBLOCKED) | TO(WAIT_UNBLOCKED_ERROR),
		[WAIT_UNBLOCKED] = 0,
		[WAIT_UNBLOCKED_ERROR] = 0,
		[WAIT_SAVE] = 0,
		[WAIT_SHUTDOWN] = 0,
	};
	return to == WAIT_NONE || (next[from] & TO(to)) != 0;
}

void
session_set_wait(struct session *session, enum session_wait wait)
{
	DASSERT(session_may_wait(session->wait, wait));
	session->wait = (uint8_t)wait;
}

bool
session_is_blocked(const struct session *session)
{
	return session->wait >= WAIT_KEY && session->wait <= WAIT_UNBLOCKED_ERROR;
}
