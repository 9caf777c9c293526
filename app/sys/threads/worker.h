/* app/sys/threads/worker.h - a helper thread that runs slow jobs for one lcore.
 *
 *     worker_submit(job) --> thread: run(job), notify() --> worker_collect()
 *
 * Jobs run and come back in order. A job belongs to the thread until it is collected. The lcore
 * never waits, and its only system call is the wake-up of a sleeping thread.
 */
#pragma once
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdint.h>

#include "app/sys/threads/activity.h"

#define WORKER_JOBS_MAX 64u /* a power of two */

struct worker {
	/* The owner zeroes the struct, and sets these. The functions run on the thread. */
	void (*run)(void *owner, void *job);
	void (*notify)(void *owner); /* may be NULL */
	void (*tick)(void *owner);   /* before each job, and each second without one; may be NULL */
	void *owner;
	uint32_t jobs_max; /* that may be under way; at most WORKER_JOBS_MAX */
	bool background;   /* it offers its core to other threads between jobs */

	void *jobs[WORKER_JOBS_MAX];
	_Atomic uint32_t submitted, finished;
	uint32_t collected;
	bool started;
	struct activity activity;
	pthread_t thread;
	sem_t posted; /* once for each job, and once for the end */
};

/* Starts the thread, which must not be running. Returns 0 or negative errno. */
int worker_start(struct worker *worker, const char *name);
/* Waits for the submitted jobs and ends the thread, if any. The jobs can still be collected. */
void worker_stop(struct worker *worker);

bool worker_has_room(const struct worker *worker);
/* There must be room. */
void worker_submit(struct worker *worker, void *job);
bool worker_has_finished(const struct worker *worker);
/* Returns the next finished job, or NULL. */
void *worker_collect(struct worker *worker);
/* Returns for how long jobs have waited since the last one ended. Any lcore may call it. */
uint64_t worker_stalled_us(struct worker *worker, uint64_t now_us);
