/* tests/sim/eal.h - an EAL for simulators, without hugepages, cards or files. */
#pragma once
#include <sched.h>
#include <stdio.h>

#include <rte_eal.h>
#include <rte_errno.h>

/* EAL binds the thread to core 0. That is undone, or simulators that run at the same time would
 * share one core. False: the reason has been printed. */
static inline bool
sim_eal_start(char *megabytes)
{
	char *words[] = {"sim",
			 "--no-huge",
			 "-m",
			 megabytes,
			 "--no-pci",
			 "--no-shconf",
			 "--no-telemetry",
			 "--log-level=error",
			 "-l0",
			 NULL};
	cpu_set_t cores;
	bool known = sched_getaffinity(0, sizeof(cores), &cores) == 0;
	if (rte_eal_init(sizeof(words) / sizeof(words[0]) - 1, words) < 0) {
		fprintf(stderr, "EAL does not start: %s\n", rte_strerror(rte_errno));
		return false;
	}
	if (known)
		sched_setaffinity(0, sizeof(cores), &cores);
	return true;
}
