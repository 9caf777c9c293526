/* app/sys/process/service.h - what other programs see of the process: notifications for systemd,
 * the pid file, the title in ps.
 *
 * service_supervise() reads the environment, so it is called before EAL starts threads. The control
 * lcore may call the others at any time; without a supervisor or a pid file they do nothing.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/config/choices.h"

#define SERVICE_PATH_MAX  512
#define SERVICE_TITLE_MAX 128

enum supervision {
	SUPERVISION_NONE,      /* not asked for, or "auto" without a supervisor */
	SUPERVISION_SYSTEMD,   /* the socket of NOTIFY_SOCKET takes messages */
	SUPERVISION_NO_SOCKET, /* "systemd" was asked for: NOTIFY_SOCKET is not set */
	SUPERVISION_NO_ANSWER, /* NOTIFY_SOCKET names no socket that can be written to */
};

struct service {
	bool is_supervised;
	int pid_folder;                  /* in which a relative pid_file begins */
	char pid_file[SERVICE_PATH_MAX]; /* empty: none was written */
	bool background;                 /* daemonize yes */
	int starter;                     /* pipe to the process that waits until we have started */
	int records; /* of footprints (footprint.h); open until the keeper has ended */
};

/* Initializes service, so it comes before the other functions. */
enum supervision service_supervise(struct service *service, enum supervised mode);
/* state: lines of sd_notify(3), "READY=1\nSTATUS=...". service may be NULL. */
void service_notify(const struct service *service, const char *state);
/* Continues in a new background process. The old process waits: its exit status is 0 when the new
 * one has started, 1 if that ends before. Returns 0 in the new process, or negative errno. Call
 * before EAL starts threads. */
int service_detach(struct service *service);
/* The node runs. A background process closes its terminal now, and the waiting process exits. */
void service_started(struct service *service);
/* Writes the pid file, which service_close() removes. Returns 0 or negative errno. */
int service_write_pid(struct service *service, const char *path);
/* Removes the pid file, and ends the notifications. */
void service_close(struct service *service);

/* To be called first in main(): moves the environment, to make room for a title in place of the
 * arguments. */
void service_title_prepare(int argc, char **argv);
/* Shows this title in ps instead of the arguments. */
void service_title_set(const char *title);
