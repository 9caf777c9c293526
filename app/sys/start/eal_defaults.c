/* app/sys/start/eal_defaults.c - hugepages are not taken unasked, because they may be another
 * program's.
 */
#include "app/sys/start/eal_defaults.h"

#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/config/config.h"
#include "app/sys/process/eal_option.h"
#include "app/sys/start/eal.h"

#define ADDED_MAX 8

/* EAL holds only the fixed tables. These figures leave room, but EAL's record of each page makes
 * 1.2 % of its memory resident. */
#define BASE_MB      48u
#define LCORE_MB     16u
#define CLIENT_BYTES 2048u /* on each data lcore */
#define CLUSTER_MB   56u

#define CORE_TEXT_MAX   sizeof("1023,")
#define LCORES_TEXT_MAX (CPU_SETSIZE * CORE_TEXT_MAX)

static bool
has(const struct launch *launch, enum eal_option option)
{
	return eal_option(launch->eal_count, launch->eal, option, 0) != NULL;
}

/* Uses the first two cores on which the process may run. */
static void
choose_lcores(char *text, size_t size)
{
	cpu_set_t allowed;
	int cores[2] = {0, 0}, found = 0;
	if (sched_getaffinity(0, sizeof(allowed), &allowed) == 0)
		for (int core = 0; core < CPU_SETSIZE && found < 2; core++)
			if (CPU_ISSET(core, &allowed))
				cores[found++] = core;
	snprintf(text, size, "--lcores=0@%d,1@%d", cores[0], cores[found == 2]);
}

/* Lets the kernel place both lcores, or all nodes of a machine would crowd on two cores. */
static void
float_lcores(char text[LCORES_TEXT_MAX])
{
	cpu_set_t allowed;
	if (sched_getaffinity(0, sizeof(allowed), &allowed) < 0)
		return;
	char *at = stpcpy(text, "--lcores=(0,1)@(");
	for (int core = 0; core < CPU_SETSIZE; core++)
		if (CPU_ISSET(core, &allowed))
			at += snprintf(at, CORE_TEXT_MAX, "%d,", core);
	at[-1] = ')';
}

static uint64_t
choose_megabytes(const struct config *config, unsigned data_lcores)
{
	uint64_t lcore = LCORE_MB + ((uint64_t)config->maxclients * CLIENT_BYTES >> 20);
	return BASE_MB + data_lcores * lcore + (config->cluster_enabled ? CLUSTER_MB : 0);
}

static bool
has_size(const struct launch *launch)
{
	return has(launch, EAL_MEMORY) || has(launch, EAL_SOCKET_MEMORY);
}

static bool
asks_for_hugepages(const struct launch *launch)
{
	return has(launch, EAL_IN_MEMORY) || has(launch, EAL_HUGE_DIR) ||
	       has(launch, EAL_HUGE_OTHER);
}

bool
eal_defaults_let_grow(const struct launch *launch)
{
	return !has_size(launch) && (has(launch, EAL_NO_HUGE) || !asks_for_hugepages(launch));
}

static const char *
word_at(const struct launch *launch, const char *const *added, int index)
{
	return index < launch->eal_count ? launch->eal[index] : added[index - launch->eal_count];
}

/* Replaces launch->eal by one block with the array and all its words. */
static bool
append(struct launch *launch, const char *const *added, int added_count)
{
	int count = launch->eal_count + added_count;
	size_t array = ((size_t)count + 1) * sizeof(char *), size = array;
	for (int i = 0; i < count; i++)
		size += strlen(word_at(launch, added, i)) + 1;
	char **eal = malloc(size);
	if (eal == NULL)
		return false;
	char *text = (char *)eal + array;
	for (int i = 0; i < count; i++) {
		eal[i] = text;
		text = stpcpy(text, word_at(launch, added, i)) + 1;
	}
	eal[count] = NULL;
	free(launch->eal);
	launch->eal = eal;
	launch->eal_count = count;
	return true;
}

bool
eal_defaults_add(struct launch *launch, const struct config *config)
{
	const char *interface = config->interface;
	char lcores[LCORES_TEXT_MAX], memory[32], prefix[48];
	const char *added[ADDED_MAX] = {NULL};
	int count = 0;
	bool is_portless = interface[0] == '\0';
	bool has_lcores = has(launch, EAL_LCORES) || has(launch, EAL_CORE_MASK);
	choose_lcores(lcores, sizeof(lcores));
	if (is_portless)
		float_lcores(lcores);
	snprintf(memory, sizeof(memory), "-m%" PRIu64,
		 choose_megabytes(config, has_lcores ? EAL_DATA_LCORES_MAX : 1));
	snprintf(prefix, sizeof(prefix), "--file-prefix=pollis-%.15s",
		 is_portless ? "kernel" : interface);
	if (!has(launch, EAL_NO_PCI))
		added[count++] = "--no-pci";
	if (!has_lcores)
		added[count++] = lcores;
	bool chosen = has_size(launch) || asks_for_hugepages(launch) || has(launch, EAL_NO_HUGE);
	if (!chosen)
		added[count++] = "--no-huge";
	if (eal_defaults_let_grow(launch))
		added[count++] = memory;
	/* Without EAL's lock file, several nodes can share a prefix. */
	bool shares_prefix = !chosen || (is_portless && has(launch, EAL_NO_HUGE));
	if (shares_prefix && !has(launch, EAL_NO_SHCONF))
		added[count++] = "--no-shconf";
	if (!has(launch, EAL_FILE_PREFIX))
		added[count++] = prefix;
	/* Its socket would lie in a folder that all users share, unless systemd provides one. */
	if (is_portless && secure_getenv("RUNTIME_DIRECTORY") == NULL &&
	    !has(launch, EAL_FILE_PREFIX) && !has(launch, EAL_TELEMETRY))
		added[count++] = "--no-telemetry";
	return append(launch, added, count);
}

bool
eal_names_device(const struct launch *launch)
{
	return has(launch, EAL_VDEV) || has(launch, EAL_ALLOW) || has(launch, EAL_BLOCK);
}
