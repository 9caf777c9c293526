/* tests/sim/node/chaos/repairs.h - what the manual tells an operator to do. Each repair counts as
 * an excuse. */
#pragma once
#include "tests/sim/node/chaos/run.h"

/* Those of this round. */
extern struct repairs {
	unsigned emptied; /* nodes whose data files were removed */
} repairs;

/* The node does not start with its damaged files. */
void repairs_remove_files(unsigned node);
