/* app/sys/threads/thread.c - a new thread inherits the core of the lcore that starts it, so it is
 * moved. */
#include "app/sys/threads/thread.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>

#include <rte_lcore.h>

#include "app/sys/threads/crash.h"

static cpu_set_t *
allowed_cores(void)
{
	static cpu_set_t cores;
	return &cores;
}

/* This runs before EAL binds the main thread to the control lcore's core. */
__attribute__((constructor)) static void
note_allowed_cores(void)
{
	sched_getaffinity(0, sizeof(cpu_set_t), allowed_cores());
}

static cpu_set_t
spare_cores(void)
{
	cpu_set_t spare = *allowed_cores();
	unsigned id;
	RTE_LCORE_FOREACH(id)
	{
		cpu_set_t taken = rte_lcore_cpuset(id);
		CPU_AND(&taken, &taken, &spare);
		CPU_XOR(&spare, &spare, &taken);
	}
	return spare;
}

bool
thread_has_spare_core(void)
{
	cpu_set_t spare = spare_cores();
	return CPU_COUNT(&spare) > 0;
}

struct thread_entry {
	void *(*run)(void *);
	void *argument;
};

static void *
enter(void *thread_entry)
{
	struct thread_entry entry = *(struct thread_entry *)thread_entry;
	free(thread_entry);
	crash_prepare_thread(NULL);
	return entry.run(entry.argument);
}

int
thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument)
{
	cpu_set_t cores =
		thread_has_spare_core() ? spare_cores() : rte_lcore_cpuset(rte_get_main_lcore());
	struct thread_entry *entry = malloc(sizeof(*entry));
	if (entry == NULL)
		return -ENOMEM;
	*entry = (struct thread_entry){run, argument};
	pthread_attr_t attributes;
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES);
	int rc = pthread_create(thread, &attributes, enter, entry);
	pthread_attr_destroy(&attributes);
	if (rc != 0) {
		free(entry);
		return -rc;
	}
	/* This fails if the process has lost those cores since. The thread then stays. */
	pthread_setaffinity_np(*thread, sizeof(cores), &cores);
	pthread_setname_np(*thread, name);
	return 0;
}
