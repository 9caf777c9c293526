/* tests/sim/node/chaos/known.c - a fix deletes its row; the scenario must then pass. */
#include "tests/sim/node/chaos/known.h"

#include <string.h>

/* clang-format off */
static const struct known_failure {
	const char *scenario;
	const char *cause; /* words that a violation has only for this cause */
} failures[] = {
	{"stopped_pair_forgets_member", "ask for a forgotten member"},
	/* The targets of simultaneous atomic moves outbid each other's claims again and again. */
	{"jobs_cross_on_slow_disks", "claims have crossed"},
	{NULL},
};
/* clang-format on */

const char *
known_failure_in(const char *violation)
{
	const struct known_failure *f = failures;
	while (f->scenario != NULL && strstr(violation, f->cause) == NULL)
		f++;
	return f->scenario;
}

bool
known_failure_named(const char *name)
{
	for (const struct known_failure *f = failures; f->scenario != NULL && name != NULL; f++)
		if (strcmp(f->scenario, name) == 0)
			return true;
	return false;
}
