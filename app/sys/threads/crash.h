/* app/sys/threads/crash.h - handles fatal signals and failed assertions.
 *
 * The handler tells the keeper, records the facts, and lets the signal take its course: a core
 * dump, or the report of a sanitizer. A short-lived process that shares the node's memory, the
 * reporter, writes the log. A log that blocks therefore does not delay the failover.
 */
#pragma once
#include <sys/types.h>

#include "proto/base/assert_report.h"

#define CRASH_FRAMES_MAX 64

struct crash {
	pid_t pid, thread_id;
	char thread[16];
	int signal, code;                  /* si_signo and si_code */
	void *address;                     /* of a fault, if code is positive */
	pid_t sender;                      /* of the signal, otherwise */
	const char *command;               /* NULL: the thread ran none */
	struct failed_assertion assertion; /* its file is NULL if none has failed */
	bool in_full;                      /* crash-log-enabled */
	/* The frames end with NULL, and those up to handler_return are the handler's. */
	void *frames[CRASH_FRAMES_MAX + 1], *handler_return;
};

/* Installs the handlers, on the main thread. report runs in the reporter, and must neither allocate
 * nor take a lock. */
void crash_install(void (*report)(const struct crash *crash));
/* Takes the value of crash-log-enabled. */
void crash_log_enable(bool enabled);
/* Names the eventfd by which the keeper learns of a crash. */
void crash_set_keeper(int fd);
/* Gives the calling thread a stack on which a stack overflow can be handled. If the thread runs
 * commands, *command is the name of the current one, or NULL. */
void crash_prepare_thread(const char *const *command);
