/* tests/sim/node/lossless/census.h - decides which losses a census excuses.
 *
 * When a member counts a census, the logs in the memory of all members are compared with the tokens
 * that clients have seen. It is a violation if the winner lacks one that another member has. A
 * token that no member has any more is excused, and the history of its group of keys is no longer
 * checked. Nothing is excused with appendfsync always.
 */
#pragma once
#include <stdint.h>

#include "tests/sim/node/lossless/workload.h"

struct census_watch {
	struct workload *workload;
	bool is_allowed; /* sync-census may be on at some member */
	uint64_t count;
	uint64_t excused; /* tokens */
	int task;
	unsigned boots[MEMBERS_MAX];
	uint64_t counted[MEMBERS_MAX]; /* by the member, in that boot */
};

void census_watch_start(struct census_watch *c, struct workload *w);
void census_watch_stop(struct census_watch *c);
