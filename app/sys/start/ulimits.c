/* app/sys/start/ulimits.c - a table of needs, in the units of the shell's ulimit. */
#include "app/sys/start/ulimits.h"

#include <pthread.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <rte_common.h>

#include "app/sys/memory/mapping.h"
#include "app/sys/memory/memory_limits.h"
#include "app/sys/memory/reservation.h"
#include "app/sys/threads/log.h"

#define KB                ((rlim_t)1024)
#define LCORE_STACK_BYTES ((size_t)8 << 20) /* the usual ulimit -s; Lua and its libraries recurse */
/* The rest is for the smallest overdraft, the keepers and the first keys. */
#define ROOM_MIN    (RESERVATION_HEAP_ROOM + ((size_t)72 << 20))
#define FILES_AMPLE 128u
#define FILES_LATER 6u /* are opened between the creation of a node and its first client */
#define MESSAGE_MAX 160

struct need {
	int resource;
	char option; /* of ulimit */
	const char *name;
	rlim_t unit;
	rlim_t least; /* for EAL to start */
	rlim_t ample; /* for the default settings, also in cluster mode */
	bool raises;  /* the soft limit, which is no budget for the keys */
	/* Returns by how much a node that has been created falls short, in the kernel's units. */
	rlim_t (*missing)(rlim_t limit);
};

static rlim_t
missing_addresses(rlim_t)
{
	return ROOM_MIN - RTE_MIN(ROOM_MIN, limits_free_addresses());
}

static rlim_t
missing_data(rlim_t)
{
	return ROOM_MIN - RTE_MIN(ROOM_MIN, limits_free_commitment());
}

/* Under a low limit, the kernel's sockets get only the lower half of the numbers. Clients on a
 * DPDK port need none. */
static rlim_t
missing_files(rlim_t limit)
{
	if (!mapping_is_chosen() || limit >= FILES_AMPLE)
		return 0;
	int next = eventfd(0, EFD_CLOEXEC);
	if (next >= 0)
		close(next);
	return next >= 0 && (rlim_t)next + FILES_LATER < limit / 2 ? 0 : FILES_AMPLE - limit;
}

static const struct need stack = {RLIMIT_STACK, 's', "stack size", KB, 512, 8 * KB, true};
static const struct need needs[] = {
	{RLIMIT_AS, 'v', "virtual memory", KB, 300 * KB, 1024 * KB, false, missing_addresses},
	{RLIMIT_DATA, 'd', "data size", KB, 80 * KB, 256 * KB, false, missing_data},
	{RLIMIT_NOFILE, 'n', "open files", 1, 16, FILES_AMPLE, true, missing_files},
};

static bool
allows(const struct need *need, rlim_t wanted, char *message, size_t size)
{
	struct rlimit limit;
	if (getrlimit(need->resource, &limit) < 0 || limit.rlim_cur >= wanted * need->unit)
		return true;
	snprintf(message, size,
		 "the limit of %s is too low: raise ulimit -%c from %lu to %lu or more", need->name,
		 need->option, limit.rlim_cur / need->unit, RTE_MAX(wanted, need->ample));
	return false;
}

static bool
satisfy(const struct need *need, char *error, size_t size)
{
	struct rlimit limit;
	rlim_t ample = need->ample * need->unit;
	if (need->raises && getrlimit(need->resource, &limit) == 0 && limit.rlim_cur < ample) {
		limit.rlim_cur = RTE_MIN(ample, limit.rlim_max);
		setrlimit(need->resource, &limit);
	}
	return allows(need, need->least, error, size);
}

/* The locals of main() alone may exceed the limit. EAL starts the lcores with the default
 * attributes. */
__attribute__((constructor)) static void
prepare_stacks(void)
{
	char error[MESSAGE_MAX];
	pthread_attr_t defaults;
	size_t size = 0;
	if (!satisfy(&stack, error, sizeof(error))) {
		dprintf(STDERR_FILENO, "pollis: %s\n", error);
		_exit(EXIT_FAILURE);
	}
	if (pthread_getattr_default_np(&defaults) != 0)
		return;
	pthread_attr_getstacksize(&defaults, &size);
	pthread_attr_setstacksize(&defaults, RTE_MAX(size, LCORE_STACK_BYTES));
	pthread_setattr_default_np(&defaults);
	pthread_attr_destroy(&defaults);
}

bool
ulimits_check(char *error, size_t size)
{
	for (size_t i = 0; i < countof(needs); i++)
		if (!satisfy(&needs[i], error, size))
			return false;
	return true;
}

bool
ulimits_leave_room(char *error, size_t size)
{
	for (const struct need *need = needs; need < needs + countof(needs); need++) {
		struct rlimit limit;
		if (getrlimit(need->resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
			continue;
		rlim_t wanted = limit.rlim_cur + need->missing(limit.rlim_cur);
		if (!allows(need, wanted / need->unit, error, size))
			return false;
	}
	return true;
}

void
ulimits_log_warnings(void)
{
	char message[MESSAGE_MAX];
	for (size_t i = 0; i < countof(needs); i++)
		if (!allows(&needs[i], needs[i].ample, message, sizeof(message)))
			log_warning("The start may fail, because %s", message);
}
