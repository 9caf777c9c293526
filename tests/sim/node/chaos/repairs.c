/* tests/sim/node/chaos/repairs.c - removes the data files of a node. */
#include "tests/sim/node/chaos/repairs.h"

#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/sim/node/excuses.h"

struct repairs repairs;

void
repairs_remove_files(unsigned node)
{
	char pattern[256];
	glob_t found = {0};
	excuse(DAMAGED_FILES_REMOVED, "n%u does not start", node);
	snprintf(pattern, sizeof(pattern), "%s{,.synced}/{dump.rdb,*.claim,appendonlydir/*}",
		 run.hosts[node].dir);
	glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		unlink(found.gl_pathv[i]);
	globfree(&found);
	repairs.emptied |= BIT(node);
}
