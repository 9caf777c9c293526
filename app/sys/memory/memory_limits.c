/* app/sys/memory/memory_limits.c - reads /proc and both versions of the cgroup file system. */
#include "app/sys/memory/memory_limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <rte_common.h>

#define LINE_BYTES        512
#define OVERCOMMIT_STRICT 2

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

static uint64_t
within(uint64_t bytes, const char *limit_path)
{
	uint64_t limit = number_in(limit_path, "");
	return limit > 0 ? RTE_MIN(bytes, limit) : bytes;
}

/* Applies the limits of our control group, and of those above it. */
static uint64_t
within_hierarchy(uint64_t bytes, const char *label, const char *root, const char *file)
{
	char line[LINE_BYTES], path[2 * LINE_BYTES], top[] = "";
	char *group = find_line("/proc/self/cgroup", label, line);
	group = group != NULL ? group : top;
	for (char *end = strchrnul(group, '\n'); end != NULL; end = strrchr(group, '/')) {
		*end = '\0';
		snprintf(path, sizeof(path), "%s%s/%s", root, group, file);
		bytes = within(bytes, path);
	}
	return bytes;
}

static uint64_t
within_cgroups(uint64_t bytes)
{
	bytes = within_hierarchy(bytes, "0::", "/sys/fs/cgroup", "memory.max");
	return within_hierarchy(bytes, ":memory:", "/sys/fs/cgroup/memory",
				"memory.limit_in_bytes");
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

uint64_t
limits_free_hugepages(void)
{
	return number_in("/proc/meminfo", "HugePages_Free:") *
	       number_in("/proc/meminfo", "Hugepagesize:") * 1024;
}
