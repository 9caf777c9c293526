/* tests/sim/node/interleave.h - stops data lcores in the middle of their work on the keyspace.
 *
 * A task runs until it waits (scheduler.h), so no lcore would ever find a slot busy. The keyspace
 * therefore has switch points (enum lock_moment), at which an lcore stops in two cases:
 *
 *     by chance   for some microseconds, as if the others ran at the same time
 *     a stall     until it is released, as if the kernel had given its core to another process
 *
 * Data lcores are numbered from 1. The control lcore can be stopped after any effect of the cluster
 * protocol.
 */
#pragma once
#include <stdint.h>

#include "app/db/store/keyspace_lock.h"

#define ANY_SLOT UINT32_MAX

struct host;

struct lcore_stall {
	enum { STALL_NONE, STALL_ARMED, STALL_REACHED } state;
	enum lock_moment moment;
	uint32_t slot;
};

/* The control lcore stops for so long after the last of so many further effects. */
struct control_stop {
	unsigned effects; /* 0: it does not stop */
	uint64_t us;
};

/* Installs the switch points in a node that has just been created. */
void interleave_begin(struct host *host);
/* Lets the lcores finish the commands and waits in which they have stopped, so that the node can be
 * destroyed. */
void interleave_end(struct host *host);

/* Makes the lcore stall the next time that it comes to this moment while it holds the slot. */
void stall_arm(struct host *host, unsigned lcore, enum lock_moment moment, uint32_t slot);
/* Waits for at most so long until it has stalled, and returns whether it has. */
bool stall_await(const struct host *host, unsigned lcore, uint64_t patience_us);
/* Lets the lcore go on, or disarms a stall that it has not reached. */
void stall_release(struct host *host, unsigned lcore);
