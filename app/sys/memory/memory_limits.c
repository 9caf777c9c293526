/* app/sys/memory/memory_limits.c - reads /proc and both versions of the cgroup file system. */
#include "app/sys/memory/memory_limits.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <rte_common.h>

#include "proto/base/elapsed.h"

#define LINE_BYTES        512
#define OVERCOMMIT_STRICT 2
#define ROOT_V1           "/sys/fs/cgroup/memory"
#define ROOT_V2           "/sys/fs/cgroup"

/* Reads the first line that contains label. Returns what follows the label, or NULL. */
static char *
find_line(const char *path, const char *label, char line[LINE_BYTES])
{
	char *found = NULL;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return NULL;
	while (found == NULL && fgets(line, LINE_BYTES, file) != NULL)
		found = strstr(line, label);
	fclose(file);
	return found != NULL ? found + strlen(label) : NULL;
}

/* Returns the number behind label in the file, or 0. */
static uint64_t
number_in(const char *path, const char *label)
{
	char line[LINE_BYTES];
	const char *number = find_line(path, label, line);
	return number != NULL ? strtoull(number, NULL, 10) : 0;
}

/* Returns the number in a group's file, or UINT64_MAX if it says "max" or cannot be read. */
static uint64_t
number_of(const char *group, const char *file)
{
	char line[LINE_BYTES], path[3 * LINE_BYTES];
	snprintf(path, sizeof(path), "%s/%s", group, file);
	const char *number = find_line(path, "", line);
	return number != NULL && isdigit((unsigned char)*number) ? strtoull(number, NULL, 10)
								 : UINT64_MAX;
}

/* These return what one group allows. Above a limit named "high" the kernel kills nothing, but puts
 * each thread that allocates to sleep, which is no better for a node. */
static uint64_t
memory_of_v2(const char *group)
{
	return RTE_MIN(number_of(group, "memory.max"), number_of(group, "memory.high"));
}

static uint64_t
memory_of_v1(const char *group)
{
	return number_of(group, "memory.limit_in_bytes");
}

static uint64_t
free_swap_of_v2(const char *group)
{
	uint64_t limit =
		RTE_MIN(number_of(group, "memory.swap.max"), number_of(group, "memory.swap.high"));
	return limit == UINT64_MAX ? limit
				   : elapsed(number_of(group, "memory.swap.current"), limit);
}

static uint64_t
swappiness_of_v1(const char *group)
{
	return number_of(group, "memory.swappiness");
}

/* Version 1 limits memory and swap together. */
static uint64_t
free_swap_of_v1(const char *group)
{
	char path[3 * LINE_BYTES];
	uint64_t memory = memory_of_v1(group);
	if (memory >= limits_physical_memory())
		return UINT64_MAX;
	snprintf(path, sizeof(path), "%s/memory.stat", group);
	return elapsed(memory + number_in(path, "total_swap "),
		       number_of(group, "memory.memsw.limit_in_bytes"));
}

/* Applies the limits of our control group, and of those above it. */
static uint64_t
within_hierarchy(uint64_t bytes, const char *label, const char *root,
		 uint64_t (*limit_of)(const char *group))
{
	char line[LINE_BYTES], path[2 * LINE_BYTES], top[] = "";
	char *group = find_line("/proc/self/cgroup", label, line);
	group = group != NULL ? group : top;
	for (char *end = strchrnul(group, '\n'); end != NULL; end = strrchr(group, '/')) {
		*end = '\0';
		snprintf(path, sizeof(path), "%s%s", root, group);
		bytes = RTE_MIN(bytes, limit_of(path));
	}
	return bytes;
}

static uint64_t
within_cgroups(uint64_t bytes)
{
	bytes = within_hierarchy(bytes, "0::", ROOT_V2, memory_of_v2);
	return within_hierarchy(bytes, ":memory:", ROOT_V1, memory_of_v1);
}

uint64_t
limits_physical_memory(void)
{
	return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t
limits_of_cgroups(void)
{
	return within_cgroups(limits_physical_memory());
}

static uint64_t
left_of(uint64_t limit, const char *path, const char *used_label)
{
	return limit - RTE_MIN(limit, number_in(path, used_label) * 1024);
}

static uint64_t
left_of_resource(int resource, const char *used_label)
{
	struct rlimit limit;
	if (getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY)
		return UINT64_MAX;
	return left_of(limit.rlim_cur, "/proc/self/status", used_label);
}

uint64_t
limits_free_addresses(void)
{
	return left_of_resource(RLIMIT_AS, "VmSize:");
}

uint64_t
limits_free_commitment(void)
{
	uint64_t bytes = left_of_resource(RLIMIT_DATA, "VmData:");
	if (number_in("/proc/sys/vm/overcommit_memory", "") != OVERCOMMIT_STRICT)
		return bytes;
	uint64_t limit = number_in("/proc/meminfo", "CommitLimit:") * 1024;
	return RTE_MIN(bytes, left_of(limit, "/proc/meminfo", "Committed_AS:"));
}

uint64_t
limits_available(void)
{
	return within_cgroups(number_in("/proc/meminfo", "MemAvailable:") * 1024);
}

uint64_t
limits_unused(void)
{
	return RTE_MIN(number_in("/proc/meminfo", "MemAvailable:") * 1024,
		       left_of(limits_of_cgroups(), "/proc/self/status", "VmRSS:"));
}

/* With a swappiness of 0, the kernel swaps nothing out at the limit of a cgroup. */
uint64_t
limits_free_swap(void)
{
	uint64_t bytes = number_in("/proc/meminfo", "SwapFree:") * 1024;
	if (bytes == 0)
		return 0;
	uint64_t swappiness = number_in("/proc/sys/vm/swappiness", "");
	if (within_hierarchy(swappiness, ":memory:", ROOT_V1, swappiness_of_v1) == 0 &&
	    limits_of_cgroups() < limits_physical_memory())
		return 0;
	bytes = within_hierarchy(bytes, "0::", ROOT_V2, free_swap_of_v2);
	return within_hierarchy(bytes, ":memory:", ROOT_V1, free_swap_of_v1);
}

uint64_t
limits_used_swap(void)
{
	return number_in("/proc/self/status", "VmSwap:") * 1024;
}
