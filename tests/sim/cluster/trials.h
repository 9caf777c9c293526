/* tests/sim/cluster/trials.h - single faults in a healthy cluster, whose outcome is known exactly
 * (K18, K19 in check.h). With --quick they come before the random faults. */
#pragma once

struct world;

/* The nodes must agree. One of them may be down afterwards. */
void trials_run(struct world *w);
