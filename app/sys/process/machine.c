/* app/sys/process/machine.c - reads uname(), /proc and the size of EAL's heaps. */
#include "app/sys/process/machine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_malloc.h>
#include <rte_memory.h>

#include "app/sys/threads/clock.h"
#include "proto/base/crc64.h"

void
machine_probe(struct machine *machine)
{
	struct utsname name;
	*machine = (struct machine){.ticks_per_us = clock_ticks_per_us()};
	if (uname(&name) == 0)
		snprintf(machine->os, sizeof(machine->os), "%.64s %.64s %.64s", name.sysname,
			 name.release, name.machine);
	ssize_t len = readlink("/proc/self/exe", machine->executable, MACHINE_PATH_MAX - 1);
	machine->executable[len > 0 ? len : 0] = '\0';
}

uint64_t
machine_memory(void)
{
	struct rte_malloc_socket_stats stats;
	uint64_t bytes = 0;
	for (int socket = 0; socket < RTE_MAX_NUMA_NODES; socket++)
		if (rte_malloc_get_socket_stats(socket, &stats) == 0)
			bytes += stats.heap_totalsz_bytes;
	return bytes;
}

static bool
find_line(const char *path, const char *label, char line[MACHINE_PATH_MAX])
{
	bool found = false;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	while (!found && fgets(line, MACHINE_PATH_MAX, file) != NULL)
		found = strncmp(line, label, strlen(label)) == 0;
	fclose(file);
	return found;
}

uint64_t
machine_boot_digest(void)
{
	char id[MACHINE_PATH_MAX];
	return find_line("/proc/sys/kernel/random/boot_id", "", id) ? crc64(0, id, strlen(id)) : 0;
}

/* Returns the number behind label at the start of a line of the file, or 0. */
static uint64_t
number_in(const char *path, const char *label)
{
	char line[MACHINE_PATH_MAX];
	return find_line(path, label, line) ? strtoull(line + strlen(label), NULL, 10) : 0;
}

static uint64_t
within(uint64_t bytes, const char *limit_path)
{
	uint64_t limit = number_in(limit_path, "");
	return limit > 0 ? RTE_MIN(bytes, limit) : bytes;
}

/* Applies the limits of our control group, and of those above it. */
static uint64_t
within_cgroups(uint64_t bytes)
{
	char group[MACHINE_PATH_MAX], path[2 * MACHINE_PATH_MAX];
	if (!find_line("/proc/self/cgroup", "0::/", group))
		snprintf(group, sizeof(group), "0::/");
	for (char *end = strchrnul(group, '\n'); end != NULL; end = strrchr(group, '/')) {
		*end = '\0';
		snprintf(path, sizeof(path), "/sys/fs/cgroup%s/memory.max", group + strlen("0::"));
		bytes = within(bytes, path);
	}
	return within(bytes, "/sys/fs/cgroup/memory/memory.limit_in_bytes"); /* version 1 */
}

uint64_t
machine_ordinary_memory(void)
{
	uint64_t bytes = within_cgroups(number_in("/proc/meminfo", "MemAvailable:") * 1024);
	return rte_eal_has_hugepages() ? bytes : bytes - RTE_MIN(bytes, machine_memory());
}

uint64_t
machine_free_hugepages(void)
{
	if (!rte_eal_has_hugepages())
		return 0;
	return number_in("/proc/meminfo", "HugePages_Free:") *
	       number_in("/proc/meminfo", "Hugepagesize:") * 1024;
}
