/* app/sys/threads/disk.c - a worker whose jobs bring their own function. */
#include "app/sys/threads/disk.h"

#include <errno.h>
#include <stdlib.h>

#include "app/sys/threads/idle.h"
#include "app/sys/threads/worker.h"

struct disk {
	struct worker worker;
};

static void
run(void *, void *job)
{
	((struct disk_job *)job)->run(job);
}

static void
notify(void *waker)
{
	idle_wake(waker);
}

struct disk *
disk_create(struct idle *waker, bool background)
{
	struct disk *disk = malloc(sizeof(*disk));
	if (disk == NULL)
		return NULL;
	disk->worker = (struct worker){.run = run,
				       .notify = notify,
				       .owner = waker,
				       .jobs_max = DISK_JOBS_MAX - 1,
				       .background = background};
	int rc = worker_start(&disk->worker, "pollis-disk");
	if (rc == 0)
		return disk;
	free(disk);
	errno = -rc;
	return NULL;
}

void
disk_destroy(struct disk *disk)
{
	if (disk == NULL)
		return;
	worker_stop(&disk->worker);
	free(disk);
}

bool
disk_submit(struct disk *disk, struct disk_job *job)
{
	if (!worker_has_room(&disk->worker))
		return false;
	worker_submit(&disk->worker, job);
	return true;
}

struct disk_job *
disk_done(struct disk *disk)
{
	return worker_collect(&disk->worker);
}

bool
disk_waiting(const struct disk *disk)
{
	return worker_has_finished(&disk->worker);
}
