/* app/node/loop/memory_watch.c - /proc/self/status stays open, because clients may take all other
 * descriptors. It is the only cheap source that counts hugepages. */
#include "app/node/loop/memory_watch.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_eal.h>

#include "app/net/port/lazy_pool.h"
#include "app/node/loop/node.h"
#include "app/sys/memory/arena.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/memory/memory_limits.h"
#include "app/sys/memory/purge.h"
#include "proto/base/elapsed.h"

#define MEASURE_US   100000u /* as in Redis */
#define PASS_US      500000u
#define STEP_US      250u /* between two steps of a pass, so that others get the locks */
#define LIMITS_US    5000000u
#define CEILING_US   1000000u
#define STATUS_BYTES 16384 /* the file lists the user's groups first */
/* A cgroup also counts page tables, socket buffers and the spare keeper. */
#define UNSEEN_BYTES (UINT64_C(16) << 20)
#define NEAR_BYTES   (UINT64_C(128) << 20)

static uint64_t
bytes_after(const char *status, const char *label)
{
	const char *at = strstr(status, label);
	return at != NULL ? strtoull(at + strlen(label), NULL, 10) * 1024 : 0;
}

static void
measure(struct memory_watch *watch)
{
	char status[STATUS_BYTES];
	ssize_t len = pread(watch->status_fd, status, sizeof(status) - 1, 0);
	status[len > 0 ? len : 0] = '\0';
	watch->ordinary = bytes_after(status, "\nVmRSS:");
	atomic_store(&watch->resident, watch->ordinary + bytes_after(status, "\nHugetlbPages:"));
}

/* Without a free descriptor nothing seems to be available, and the last ceiling stays. */
static void
find_ceiling(struct memory_watch *watch)
{
	uint64_t available = limits_available();
	if (available > 0)
		watch->ceiling = RTE_MIN(limits_of_cgroups(), watch->ordinary + available);
	watch->free_swap = limits_free_swap();
}

/* Near its ceiling a node uses up swap as fast as it grows, so each measurement looks at that. */
static bool
may_be_swapping(const struct memory_watch *watch)
{
	return watch->free_swap > 0 && watch->ceiling != 0 &&
	       watch->ordinary + NEAR_BYTES > watch->ceiling;
}

static void
tell_stream(const struct local_node *node)
{
	const struct memory_watch *watch = &node->memory_watch;
	struct repl *repl = node->repl;
	if (watch->ceiling == 0)
		return;
	uint64_t others = elapsed(stream_on_demand_bytes(&repl->stream), watch->ordinary);
	uint64_t growth = elapsed(budget_taken(&node->group.budget), node->config->maxmemory);
	atomic_store(&repl->retention.room, elapsed(others + UNSEEN_BYTES, watch->ceiling));
	atomic_store(&repl->retention.room_with_swap,
		     elapsed(others + UNSEEN_BYTES, watch->ceiling + watch->free_swap));
	atomic_store(&repl->retention.keys_growth, rte_eal_has_hugepages() ? 0 : growth);
}

void
memory_watch_open(struct memory_watch *watch)
{
	watch->status_fd = open("/proc/self/status", O_RDONLY | O_CLOEXEC);
	measure(watch);
}

static enum memory_pass
take_step(enum memory_pass pass, const struct port *port)
{
	if (pass != MEMORY_PASS_MBUFS && purge_step())
		return MEMORY_PASS_PAGES;
	if (mapping_is_chosen() && lazy_pool_purge_step(port->data_pool))
		return MEMORY_PASS_MBUFS;
	return MEMORY_PASS_NONE;
}

void
memory_watch_turn(struct local_node *node)
{
	struct memory_watch *watch = &node->memory_watch;
	uint64_t now_us = clock_now_us(&node->clock);
	if (now_us >= watch->step_at_us) {
		watch->pass = take_step(watch->pass, node->port);
		watch->step_at_us = clock_now_us(&node->clock) +
				    (watch->pass != MEMORY_PASS_NONE ? STEP_US : PASS_US);
	}
	if (now_us >= watch->measured_us + MEASURE_US) {
		measure(watch);
		if (now_us >= watch->ceiling_at_us || may_be_swapping(watch)) {
			find_ceiling(watch);
			watch->ceiling_at_us = now_us + CEILING_US;
		}
		tell_stream(node);
		watch->measured_us = now_us;
	}
	if (mapping_is_chosen() && now_us >= watch->limits_at_us) {
		atomic_store(&node->group.capacity, arena_take_rest());
		watch->limits_at_us = now_us + LIMITS_US;
	}
}

uint64_t
memory_watch_rest_us(const struct local_node *node)
{
	return node->memory_watch.pass != MEMORY_PASS_NONE ? STEP_US : UINT64_MAX;
}

void
memory_watch_close(struct memory_watch *watch)
{
	if (watch->status_fd >= 0)
		close(watch->status_fd);
}
