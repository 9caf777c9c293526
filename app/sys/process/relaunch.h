/* app/sys/process/relaunch.h - executes the program again in the same process, for DEBUG
 * RESTART. */
#pragma once
#include <limits.h>
#include <sched.h>

struct relaunch {
	char program[PATH_MAX];
	char **argv;
	cpu_set_t cores; /* EAL binds the main thread to one of them */
};

/* Notes how the process was started, before its title overwrites the arguments. Returns false if
 * there is no memory. Call relaunch_free() in either case. */
bool relaunch_prepare(struct relaunch *relaunch, int argc, char *const *argv);
/* Waits, and executes the program, which inherits only the standard streams. It returns only if
 * that fails. */
void relaunch_run(const struct relaunch *relaunch, unsigned delay_ms);
void relaunch_free(struct relaunch *relaunch);
