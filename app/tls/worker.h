/* app/tls/worker.h - a helper thread that does the slow parts of TLS for one lcore.
 *
 *     tls_worker_submit(job) --> thread: run(job), notify() --> tls_worker_collect()
 *
 * Jobs run and come back in order. A job belongs to the thread until it is collected. The lcore
 * never waits, and its only system call is the wake-up of a sleeping thread. The thread runs on the
 * cores that no lcore has, or else on the control lcore's.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/env/idle.h"

#define TLS_JOBS_MAX 32u /* a power of two */

struct tls_worker {
	/* The owner zeroes the struct, and sets these three. Both functions run on the thread. */
	void (*run)(void *owner, void *job);
	void (*notify)(void *owner);
	void *owner;

	void *jobs[TLS_JOBS_MAX];
	_Atomic uint32_t submitted, finished;
	uint32_t collected;
	_Atomic bool stopping;
	bool started;
	pthread_t thread;
	struct idle idle;
};

/* Starts the thread, unless it runs already. Returns 0 or negative errno. */
int tls_worker_start(struct tls_worker *worker);
/* Waits for the submitted jobs and ends the thread, if any. The jobs can still be collected. */
void tls_worker_stop(struct tls_worker *worker);

bool tls_worker_has_room(const struct tls_worker *worker);
/* There must be room. */
void tls_worker_submit(struct tls_worker *worker, void *job);
/* Returns the next finished job, or NULL. */
void *tls_worker_collect(struct tls_worker *worker);
