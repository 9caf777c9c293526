/* tests/unit/app/data/repl/test_transitions.c - every pair of states, against the arrows that are
 * drawn at the top of transitions.h and shutdown.h. */
#include "app/data/repl/transitions.h"

#include <string.h>

#include "app/data/persist/shutdown.h"
#include "tests/unit/runner.h"

/* arrows: "from>to" as digits, between spaces. */
static bool
is_drawn(const char *arrows, unsigned from, unsigned to)
{
	const char arrow[] = {' ', (char)('0' + from), '>', (char)('0' + to), ' ', '\0'};
	return strstr(arrows, arrow) != NULL;
}

/* Every pair of states, from 0 to last. */
#define EXPECT_ARROWS(may_become, last, arrows)                                                    \
	for (unsigned from = 0; from <= (last); from++)                                            \
		for (unsigned to = 0; to <= (last); to++)                                          \
	ck_assert_msg(may_become(from, to) == is_drawn(arrows, from, to), "%u to %u", from, to)

START_TEST(our_link_takes_the_steps_of_the_handshake)
{
	/* 0 IDLE, 1 CONNECTING, 2 GREETING, 3 ASKING, 4 LOADING, 5 STREAMING */
	static const char arrows[] = " 0>1  1>2  2>3  3>4  3>5  4>5 "
				     " 0>0  1>0  2>0  3>0  4>0  5>0 ";
	EXPECT_ARROWS(sync_may_become, SYNC_STREAMING, arrows);
}
END_TEST

START_TEST(a_payload_is_loaded_once_and_begins_anew)
{
	/* 0 AWAITED, 1 DIRECT, 2 TO_FILE, 3 IN_FILE, 4 FROM_FILE */
	static const char arrows[] = " 0>1  0>2  2>3  3>4 "
				     " 0>0  1>0  2>0  3>0  4>0 ";
	EXPECT_ARROWS(payload_may_become, PAYLOAD_FROM_FILE, arrows);
}
END_TEST

START_TEST(a_replica_gets_a_snapshot_before_the_stream_or_none)
{
	/* 0 FREE, 1 ASKED, 2 SNAPSHOT, 3 LOADING, 4 ONLINE */
	static const char arrows[] = " 0>1  1>2  1>4  2>3  2>4  3>4 "
				     " 0>0  1>0  2>0  3>0  4>0 ";
	EXPECT_ARROWS(replica_may_become, REPLICA_ONLINE, arrows);
}
END_TEST

START_TEST(a_shutdown_that_is_over_cannot_be_taken_back)
{
	/* 0 IDLE, 1 LINGERING, 2 WAITING, 3 HANDING_OVER, 4 REDIRECTING, 5 SAVING, 6 DONE */
	static const char arrows[] = " 0>1  1>2  0>2  2>3  3>2  2>4  2>5  2>6  4>5  4>6  5>6 "
				     " 1>0  2>0  3>0  4>0  5>0 ";
	EXPECT_ARROWS(shutdown_may_become, SHUTDOWN_DONE, arrows);
}
END_TEST

int
main(void)
{
	return RUN_CASES("transitions", our_link_takes_the_steps_of_the_handshake,
			 a_payload_is_loaded_once_and_begins_anew,
			 a_replica_gets_a_snapshot_before_the_stream_or_none,
			 a_shutdown_that_is_over_cannot_be_taken_back);
}
