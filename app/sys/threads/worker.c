/* app/sys/threads/worker.c - one ring of jobs, with three counters that follow one another. */
#include "app/sys/threads/worker.h"

#include <time.h>

#include "app/sys/threads/thread.h"
#include "app/sys/threads/yield.h"
#include "proto/base/assert.h"

/* Returns false after a signal, or when the next tick is due. */
static bool
await_post(struct worker *worker)
{
	struct timespec until;
	if (worker->tick == NULL)
		return sem_wait(&worker->posted) == 0;
	worker->tick(worker->owner);
	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec++;
	return sem_clockwait(&worker->posted, CLOCK_MONOTONIC, &until) == 0;
}

static void *
work(void *argument)
{
	struct worker *worker = argument;
	uint64_t yield_due_us = 0;
	for (;;) {
		activity_step(&worker->activity);
		if (!await_post(worker))
			continue;
		uint32_t next = atomic_load(&worker->finished);
		if (next == atomic_load(&worker->submitted))
			return NULL;
		worker->run(worker->owner, worker->jobs[next % WORKER_JOBS_MAX]);
		atomic_store(&worker->finished, next + 1);
		if (worker->notify != NULL)
			worker->notify(worker->owner);
		if (worker->background)
			yield_if_due(&yield_due_us);
	}
}

int
worker_start(struct worker *worker, const char *name)
{
	ASSERT(!worker->started && worker->jobs_max <= WORKER_JOBS_MAX);
	sem_init(&worker->posted, 0, 0);
	int rc = thread_start(&worker->thread, name, work, worker);
	worker->started = rc == 0;
	return rc;
}

void
worker_stop(struct worker *worker)
{
	if (!worker->started)
		return;
	sem_post(&worker->posted);
	pthread_join(worker->thread, NULL);
	sem_destroy(&worker->posted);
	worker->started = false;
}

bool
worker_has_room(const struct worker *worker)
{
	return atomic_load(&worker->submitted) - worker->collected < worker->jobs_max;
}

void
worker_submit(struct worker *worker, void *job)
{
	uint32_t next = atomic_load(&worker->submitted);
	ASSERT(worker_has_room(worker));
	worker->jobs[next % WORKER_JOBS_MAX] = job;
	atomic_store(&worker->submitted, next + 1);
	sem_post(&worker->posted);
}

bool
worker_has_finished(const struct worker *worker)
{
	return worker->collected != atomic_load(&worker->finished);
}

void *
worker_collect(struct worker *worker)
{
	if (!worker_has_finished(worker))
		return NULL;
	return worker->jobs[worker->collected++ % WORKER_JOBS_MAX];
}

uint64_t
worker_stalled_us(struct worker *worker, uint64_t now_us)
{
	bool has_jobs = atomic_load(&worker->finished) != atomic_load(&worker->submitted);
	return activity_stalled_us(&worker->activity, has_jobs, now_us);
}
