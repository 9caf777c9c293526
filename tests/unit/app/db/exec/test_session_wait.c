/* tests/unit/app/db/exec/test_session_wait.c - which waits count as blocked. */
#include "app/db/exec/clients/session.h"

#include "tests/unit/runner.h"

static const struct {
	enum session_wait wait;
	bool blocked; /* CLIENT LIST of redis-server 7.0.15 has b */
} waits[] = {
	{WAIT_NONE, false},     {WAIT_CALL, false},           {WAIT_BARRIER, false},
	{WAIT_KEY, true},       {WAIT_PAUSE, true},           {WAIT_REPLICAS, true},
	{WAIT_UNBLOCKED, true}, {WAIT_UNBLOCKED_ERROR, true}, {WAIT_SAVE, false},
	{WAIT_SHUTDOWN, false},
};

START_TEST(who_waits_for_others_is_blocked)
{
	for (unsigned i = WAIT_NONE; i <= WAIT_SHUTDOWN; i++) {
		struct session session = {.wait = (uint8_t)waits[i].wait};
		ck_assert_uint_eq(waits[i].wait, i);
		ck_assert_msg(session_is_blocked(&session) == waits[i].blocked, "%u", i);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("session_wait", who_waits_for_others_is_blocked);
}
