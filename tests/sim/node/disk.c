/* tests/sim/node/disk.c - replaces the helper thread of app/sys/threads/disk.h by a task. Jobs take
 * time, and a crash loses those not done. */
#include "tests/sim/node/disk.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "app/sys/threads/disk.h"

#include "app/sys/threads/idle.h"
#include "proto/base/assert.h"
#include "tests/sim/node/scheduler.h"

#define FAST_US       300
#define SLOW_US       80000 /* one job in SLOW_ONE, at most */
#define SLOW_ONE      10
#define IDLE_FOR_EVER NEVER
#define ROOM_MAX      600000u

struct disk {
	struct idle *waker;
	bool background;
	int task;
	unsigned taken, run, given; /* jobs so far: submitted, done by the helper, given back */
	struct disk_job *jobs[DISK_JOBS_MAX];
};

static bool drains;
static int helpers[TASKS_MAX]; /* by the place in the scheduler's table: the task, or 0 */

void
disk_drain(bool on)
{
	drains = on;
}

bool
disk_is_helper(void)
{
	int self = scheduler_self();
	return self != TASK_NONE && helpers[self % TASKS_MAX] == self;
}

static uint64_t
takes_us(void)
{
	return scheduler_random(scheduler_random(SLOW_ONE) == 0 ? SLOW_US : FAST_US);
}

static bool *
full(void)
{
	static bool is_full;
	return &is_full;
}

void
disk_fill(bool is_full)
{
	*full() = is_full;
}

/* Limits the size of files during the job: writes beyond fail, some of them after a part. */
static void
run_without_room(struct disk_job *job)
{
	struct rlimit before, none;
	ASSERT(getrlimit(RLIMIT_FSIZE, &before) == 0);
	none = (struct rlimit){.rlim_cur = scheduler_random(ROOM_MAX), .rlim_max = before.rlim_max};
	ASSERT(setrlimit(RLIMIT_FSIZE, &none) == 0);
	job->run(job);
	ASSERT(setrlimit(RLIMIT_FSIZE, &before) == 0);
}

static void
help(void *owner)
{
	struct disk *disk = owner;
	for (;;) {
		while (disk->run == disk->taken)
			scheduler_wait(IDLE_FOR_EVER);
		scheduler_sleep(takes_us());
		struct disk_job *job = disk->jobs[disk->run % DISK_JOBS_MAX];
		if (*full() && disk->background)
			run_without_room(job);
		else
			job->run(job);
		scheduler_sleep(scheduler_random(FAST_US));
		disk->run++;
		idle_wake(disk->waker);
	}
}

struct disk *
disk_create(struct idle *waker, bool background)
{
	struct disk *disk = calloc(1, sizeof(*disk));
	ASSERT(disk != NULL);
	disk->waker = waker;
	disk->background = background;
	disk->task = scheduler_start(help, disk);
	helpers[disk->task % TASKS_MAX] = disk->task;
	return disk;
}

void
disk_destroy(struct disk *disk)
{
	if (disk == NULL)
		return;
	while (drains && disk->run != disk->taken && !scheduler_ended(disk->task)) {
		for (unsigned i = 0; i < TASKS_MAX; i++) /* it may wait for another helper */
			scheduler_wake(helpers[i], scheduler_now_us());
		scheduler_sleep(FAST_US);
	}
	scheduler_stop(disk->task);
	free(disk);
}

bool
disk_submit(struct disk *disk, struct disk_job *job)
{
	if (disk->taken - disk->given == DISK_JOBS_MAX - 1)
		return false;
	disk->jobs[disk->taken++ % DISK_JOBS_MAX] = job;
	scheduler_wake(disk->task, scheduler_now_us());
	return true;
}

struct disk_job *
disk_done(struct disk *disk)
{
	return disk_waiting(disk) ? disk->jobs[disk->given++ % DISK_JOBS_MAX] : NULL;
}

bool
disk_waiting(const struct disk *disk)
{
	return disk->given != disk->run;
}
