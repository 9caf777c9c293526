/* tests/unit/app/db/exec/test_session_wait.c - what a client may wait for next: every pair, against
 * the arrows at the top of session_wait.c. */
#include "app/db/exec/session.h"

#include "tests/unit/runner.h"

static const struct {
	enum session_wait wait;
	const char *next; /* a letter for each value, in its order; any may be followed by NONE */
	bool blocked;     /* CLIENT LIST of redis-server 7.0.15 has b */
} waits[] = {
	{WAIT_NONE, "NCBKPR..SD", false},     {WAIT_CALL, "N.........", false},
	{WAIT_BARRIER, "N.......SD", false},  {WAIT_KEY, "N.........", true},
	{WAIT_PAUSE, "N.........", true},     {WAIT_REPLICAS, "N.....UE..", true},
	{WAIT_UNBLOCKED, "N.........", true}, {WAIT_UNBLOCKED_ERROR, "N.........", true},
	{WAIT_SAVE, "N.........", false},     {WAIT_SHUTDOWN, "N.........", false},
};

START_TEST(only_the_drawn_waits_follow_each_other)
{
	for (unsigned from = WAIT_NONE; from <= WAIT_SHUTDOWN; from++)
		for (unsigned to = WAIT_NONE; to <= WAIT_SHUTDOWN; to++)
			ck_assert_msg(session_may_wait(from, to) == (waits[from].next[to] != '.'),
				      "%u to %u", from, to);
}
END_TEST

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
	return RUN_CASES("session_wait", only_the_drawn_waits_follow_each_other,
			 who_waits_for_others_is_blocked);
}
