/* app/sys/process/machine.c - reads uname(), /proc and the size of EAL's heaps. */
#include "app/sys/process/machine.h"

#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_malloc.h>

#include "app/sys/memory/memory_limits.h"
#include "app/sys/process/kernel_file.h"
#include "proto/base/crc64.h"
#include "proto/base/sha256.h"

#define BOOT_ID_PATH "/proc/sys/kernel/random/boot_id"

static void
make_id(char id[MACHINE_ID_LEN + 1])
{
	char boot_id[MACHINE_PATH_MAX];
	uint8_t digest[SHA256_SIZE];
	kernel_file_text(boot_id, sizeof(boot_id), BOOT_ID_PATH);
	if (boot_id[0] == '\0')
		return;
	sha256(span_of(boot_id), digest);
	for (size_t i = 0; i < MACHINE_ID_LEN / 2; i++)
		snprintf(id + 2 * i, 3, "%02x", digest[i]);
}

void
machine_probe(struct machine *machine)
{
	struct utsname name;
	*machine = (struct machine){.physical_memory = limits_physical_memory()};
	if (uname(&name) == 0)
		snprintf(machine->os, sizeof(machine->os), "%.64s %.64s %.64s", name.sysname,
			 name.release, name.machine);
	ssize_t len = readlink("/proc/self/exe", machine->executable, MACHINE_PATH_MAX - 1);
	machine->executable[len > 0 ? len : 0] = '\0';
	make_id(machine->id);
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

uint64_t
machine_boot_digest(void)
{
	char id[MACHINE_PATH_MAX];
	kernel_file_text(id, sizeof(id), BOOT_ID_PATH);
	return crc64(0, id, strlen(id));
}

uint64_t
machine_ordinary_memory(void)
{
	uint64_t bytes = limits_available();
	return rte_eal_has_hugepages() ? bytes : bytes - RTE_MIN(bytes, machine_memory());
}
