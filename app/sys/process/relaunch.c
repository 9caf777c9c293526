/* app/sys/process/relaunch.c - the program's path is read at the start, so that a file that has
 * replaced it since is the one that runs. */
#include "app/sys/process/relaunch.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

bool
relaunch_prepare(struct relaunch *relaunch, int argc, char *const *argv)
{
	char program[sizeof(relaunch->program)] = "";
	if (readlink("/proc/self/exe", program, sizeof(program) - 1) < 0)
		strncpy(program, argv[0], sizeof(program) - 1);
	*relaunch = (struct relaunch){.argv = calloc((size_t)argc + 1, sizeof(char *))};
	memcpy(relaunch->program, program, sizeof(program));
	sched_getaffinity(0, sizeof(relaunch->cores), &relaunch->cores);
	for (int i = 0; relaunch->argv != NULL && i < argc; i++) {
		relaunch->argv[i] = strdup(argv[i]);
		if (relaunch->argv[i] == NULL)
			return false;
	}
	return relaunch->argv != NULL;
}

void
relaunch_run(const struct relaunch *relaunch, unsigned delay_ms)
{
	/* Not closed now: EAL's threads still read their pipes. */
	close_range(STDERR_FILENO + 1, UINT_MAX, CLOSE_RANGE_CLOEXEC);
	poll(NULL, 0, (int)delay_ms);
	sched_setaffinity(0, sizeof(relaunch->cores), &relaunch->cores);
	execv(relaunch->program, relaunch->argv);
}

void
relaunch_free(struct relaunch *relaunch)
{
	for (char **word = relaunch->argv; word != NULL && *word != NULL; word++)
		free(*word);
	free(relaunch->argv);
}
