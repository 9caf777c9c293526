/* app/node/loop/memory_watch.c - /proc/self/status stays open, because clients may take all other
 * descriptors. It is the only cheap source that counts hugepages. */
#include "app/node/loop/memory_watch.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/net/port/lazy_pool.h"
#include "app/node/loop/node.h"
#include "app/sys/memory/arena.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/memory/purge.h"

#define MEASURE_US   100000u /* as in Redis */
#define PASS_US      500000u
#define LIMITS_US    5000000u
#define STATUS_BYTES 16384 /* the file lists the user's groups first */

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
	atomic_store(&watch->resident,
		     bytes_after(status, "\nVmRSS:") + bytes_after(status, "\nHugetlbPages:"));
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
				    (watch->pass != MEMORY_PASS_NONE ? MEMORY_STEP_US : PASS_US);
	}
	if (now_us >= watch->measure_at_us) {
		measure(watch);
		watch->measure_at_us = now_us + MEASURE_US;
	}
	if (mapping_is_chosen() && now_us >= watch->limits_at_us) {
		atomic_store(&node->group.capacity, arena_take_rest());
		watch->limits_at_us = now_us + LIMITS_US;
	}
}

void
memory_watch_close(struct memory_watch *watch)
{
	if (watch->status_fd >= 0)
		close(watch->status_fd);
}
