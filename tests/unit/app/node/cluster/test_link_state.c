/* tests/unit/app/node/cluster/test_link_state.c - every pair of states, against the arrows at the
 * top of link_state.h. */
#include "app/node/cluster/link_state.h"

#include "tests/unit/runner.h"

START_TEST(only_the_drawn_states_follow_each_other)
{
	static const char *const next[] = {
		[LINK_FREE] = ".CO..",   [LINK_CONNECTING] = "..OFX", [LINK_OPEN] = "...FX",
		[LINK_FAILED] = "....X", [LINK_CLOSED] = "R....",
	};
	for (unsigned from = LINK_FREE; from <= LINK_CLOSED; from++)
		for (unsigned to = LINK_FREE; to <= LINK_CLOSED; to++)
			ck_assert_msg(link_may_become(from, to) == (next[from][to] != '.'),
				      "%u to %u", from, to);
}
END_TEST

int
main(void)
{
	return RUN_CASES("link_state", only_the_drawn_states_follow_each_other);
}
