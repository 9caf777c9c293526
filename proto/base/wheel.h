/* proto/base/wheel.h - a hierarchical timing wheel: timers are added and cancelled in constant
 * time. A wheel belongs to one thread.
 *
 *     level 0   256 slots of 128 us        33 ms
 *     level 1   256 slots of 33 ms         8.4 s
 *     level 2   256 slots of 8.4 s         36 min
 *     level 3   256 slots of 36 min        6.4 days; later deadlines wait in its last slot and are
 *                                          put in again
 *
 * - A node is returned from the first wheel_advance() whose now is at or past its deadline
 *   rounded up to a tick, never before its deadline.
 * - Nodes are the caller's memory; one that is linked must not move or be freed.
 */
#pragma once
#include <stdint.h>

#define WHEEL_TICK_US 128u
#define WHEEL_LEVELS  4
#define WHEEL_SLOTS   256u

struct wheel_node {                      /* zeroed before its first use */
	struct wheel_node *next, **link; /* link NULL: not in a wheel */
	uint64_t at_us;
};

struct wheel {
	uint64_t tick; /* everything up to this tick has been handed out or is in due */
	struct wheel_node *due;
	uint64_t occupied[WHEEL_LEVELS][WHEEL_SLOTS / 64];
	struct wheel_node *slots[WHEEL_LEVELS][WHEEL_SLOTS];
};

/* Times are microseconds of any one monotonic clock. The wheel must not move while it has nodes. */
void wheel_init(struct wheel *wheel, uint64_t now_us);
/* The node must not be in a wheel. A deadline that has passed is allowed. */
void wheel_add(struct wheel *wheel, struct wheel_node *node, uint64_t at_us);
/* Does nothing for a node that is in no wheel. */
void wheel_cancel(struct wheel *wheel, struct wheel_node *node);
/* Removes and returns the next due node, or NULL. The order within a tick is unspecified. */
struct wheel_node *wheel_advance(struct wheel *wheel, uint64_t now_us);
/* Returns when to call wheel_advance() next, in microseconds: the start of the first occupied slot,
 * which is never after its nodes are due. Returns UINT64_MAX if the wheel is empty. */
uint64_t wheel_next_at(const struct wheel *wheel);
