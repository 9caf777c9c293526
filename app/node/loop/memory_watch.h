/* app/node/loop/memory_watch.h - the system calls about memory, which the control lcore makes for
 * the data lcores. It returns free pages to the kernel, measures the resident size, and follows the
 * limits of a node that grows (app/sys/memory/mapping.h). It also tells the replication stream and
 * snapshots how much memory is left (app/data/stream/stream_budget.h). */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

struct local_node;

enum memory_pass { MEMORY_PASS_NONE, MEMORY_PASS_PAGES, MEMORY_PASS_MBUFS };

struct memory_watch {
	_Atomic uint64_t resident; /* bytes, or 0 if unknown; any lcore may read it */
	int status_fd;
	enum memory_pass pass;
	uint64_t ordinary; /* the resident bytes outside reserved hugepages */
	uint64_t ceiling;  /* what the container and the machine allow of those; 0: unknown */
	uint64_t free_swap;
	uint64_t step_at_us, measured_us, limits_at_us, ceiling_at_us;
};

/* Call the first before the data lcores start. */
void memory_watch_open(struct memory_watch *watch);
void memory_watch_turn(struct local_node *node);
/* Returns how long the control lcore may sleep at most. */
uint64_t memory_watch_rest_us(const struct local_node *node);
void memory_watch_close(struct memory_watch *watch);
