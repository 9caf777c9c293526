/* app/env/disk.c - two rings of pointers and a thread between them. */
#include "app/env/disk.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <rte_ring.h>

#include "app/env/idle.h"

#define RING_FLAGS       (RING_F_SP_ENQ | RING_F_SC_DEQ)
#define CACHE_LINE_BYTES 64
#define BACKGROUND_NICE  10

struct disk {
	struct rte_ring *todo, *done;
	struct idle *waker;
	bool background;
	int event_fd;
	_Atomic bool stopping;
	pthread_t thread;
};

static struct rte_ring *
ring_new(const char *name)
{
	ssize_t size = rte_ring_get_memsize(DISK_JOBS_MAX);
	struct rte_ring *ring =
		aligned_alloc(CACHE_LINE_BYTES, ((size_t)size + CACHE_LINE_BYTES - 1) /
							CACHE_LINE_BYTES * CACHE_LINE_BYTES);
	if (ring != NULL && rte_ring_init(ring, name, DISK_JOBS_MAX, RING_FLAGS) < 0) {
		free(ring);
		return NULL;
	}
	return ring;
}

static void *
help(void *owner)
{
	struct disk *disk = owner;
	uint64_t ignored;
	void *job;
	if (disk->background)
		setpriority(PRIO_PROCESS, 0, BACKGROUND_NICE); /* a failure is harmless */
	while (read(disk->event_fd, &ignored, sizeof(ignored)) > 0 || errno == EINTR) {
		while (rte_ring_sc_dequeue(disk->todo, &job) == 0) {
			((struct disk_job *)job)->run(job);
			/* The ring has room for all jobs that may be under way. */
			rte_ring_sp_enqueue(disk->done, job);
			idle_wake(disk->waker);
			if (disk->background)
				/*
				 * Otherwise a thread that needs this core waits for a 4 ms slice.
				 */
				sched_yield();
		}
		if (atomic_load_explicit(&disk->stopping, memory_order_acquire))
			break;
	}
	return NULL;
}

static void
wake_helper(struct disk *disk)
{
	uint64_t one = 1;
	while (write(disk->event_fd, &one, sizeof(one)) < 0 && errno == EINTR)
		;
}

struct disk *
disk_create(struct idle *waker, bool background)
{
	struct disk *disk = calloc(1, sizeof(*disk));
	if (disk == NULL)
		return NULL;
	disk->waker = waker;
	disk->background = background;
	disk->todo = ring_new("disk_todo");
	disk->done = ring_new("disk_done");
	disk->event_fd = eventfd(0, EFD_CLOEXEC);
	int rc = disk->todo == NULL || disk->done == NULL ? ENOMEM : 0;
	if (rc == 0 && disk->event_fd < 0)
		rc = errno;
	if (rc == 0)
		rc = pthread_create(&disk->thread, NULL, help, disk);
	if (rc == 0) {
		pthread_setname_np(disk->thread, "pollis-disk");
		return disk;
	}
	free(disk->todo);
	free(disk->done);
	if (disk->event_fd >= 0)
		close(disk->event_fd);
	free(disk);
	errno = rc;
	return NULL;
}

void
disk_destroy(struct disk *disk)
{
	if (disk == NULL)
		return;
	atomic_store_explicit(&disk->stopping, true, memory_order_release);
	wake_helper(disk);
	pthread_join(disk->thread, NULL);
	close(disk->event_fd);
	free(disk->todo);
	free(disk->done);
	free(disk);
}

bool
disk_submit(struct disk *disk, struct disk_job *job)
{
	/* The done ring must have room for all jobs: those in both rings, and the one that runs. */
	if (rte_ring_count(disk->todo) + rte_ring_count(disk->done) + 1 >= DISK_JOBS_MAX - 1 ||
	    rte_ring_sp_enqueue(disk->todo, job) != 0)
		return false;
	wake_helper(disk);
	return true;
}

struct disk_job *
disk_done(struct disk *disk)
{
	void *job;
	return rte_ring_sc_dequeue(disk->done, &job) == 0 ? job : NULL;
}

bool
disk_waiting(const struct disk *disk)
{
	return rte_ring_count(disk->done) > 0;
}
