/* app/sys/process/keeper.h - a second process that outlives the node. It shares the node's memory
 * and descriptors, so the port and the connection tables still exist when the node has ended. It
 * then does what a kernel does for a dead process (app/node/keeper/keeper_duty.h).
 *
 * The OOM killer ends all processes that share a memory. So a third one, the spare, takes the place
 * of a keeper that has ended with the node. It shares the descriptors, EAL's memory and that of
 * app/sys/memory/shared.h. It sees all other memory as it was at keeper_start().
 *
 * Both are named keeper/PID, after the node. They have sessions of their own, and ignore every
 * signal but SIGKILL. What kills all three processes looks like a lost host to others.
 */
#pragma once
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <sys/types.h>

#include <rte_config.h>

#include "app/sys/process/footprint.h"

struct keeper {
	/* The caller sets these. run() is called in the keeper when the node's lcores have stopped
	 * for good. It must neither log nor take a lock. It has to call keeper_await_threads(), and
	 * may free this struct after that. */
	void (*run)(void *owner);
	/* A helper thread of the node calls this when one of the two has ended before the node. */
	void (*ended)(void *owner, bool is_spare);
	void *owner;
	unsigned seconds;           /* after which run() is killed */
	char socket_path[PATH_MAX]; /* of the node's Unix socket, or empty */

	pid_t pid, spare_pid, node_pid; /* spare_pid is negative if there is no spare */
	int fd, spare_fd, node_fd, crash_fd, signal_fd, error;
	pid_t workers[RTE_MAX_LCORE]; /* the threads of all lcores but the main one */
	unsigned worker_count;
	pthread_t host;
	pthread_mutex_t watch_lock; /* for ended */
	sem_t started;
};

/* Starts the keeper. The struct must lie in EAL's memory. Returns 0 or negative errno.
 * Main lcore, while the others wait for work. */
int keeper_start(struct keeper *keeper);
/* Returns false if the keeper has been killed, or will be with this process 1. */
bool keeper_will_survive(const struct keeper *keeper);
/* After this, ended() is neither running nor called again. */
void keeper_stop_watching(struct keeper *keeper);
/* Ends a keeper that was started, without run(). */
void keeper_dismiss(struct keeper *keeper);
/* Ends only the spare. The node or run() may call it; in the spare it does nothing. */
void keeper_dismiss_spare(const struct keeper *keeper);
/* For run(): returns whether this process is the spare. */
bool keeper_is_spare(const struct keeper *keeper);
/* For run(): no signal ends a thread's wait for the disk, and its system call still takes effect.
 * The first returns whether no thread of the node is in one any more. The second waits for that,
 * however long it takes. */
bool keeper_threads_have_stopped(const struct keeper *keeper);
void keeper_await_threads(const struct keeper *keeper);
/* For run(): returns whether such a system call or a core dump may still read the node's memory. */
bool keeper_node_needs_memory(const struct keeper *keeper);
/* For run(), when the threads have stopped: closes what others would wait for. These are the node's
 * output, its Unix socket with the connections, its files with their locks, and the descriptors
 * that it has inherited. */
void keeper_close_files(const struct keeper *keeper);
/* For run(): calls step, and returns false if a fault or a failed assertion has ended that. */
bool keeper_try(void (*step)(void *owner), void *owner);
/* For run(): sleeps, and returns false as soon as a new node wants the port. */
bool keeper_rest(uint32_t us);

/* Tells the keepers of ended nodes in our network and PID namespaces to leave if their
 * footprints overlap ours, and waits until they have. Call it before the node opens its port, its
 * sockets or files of EAL. Returns 0, or a killed node that may still write to its files. */
pid_t keeper_relieve_others(const struct footprint *own, int records);
