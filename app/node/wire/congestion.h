/* app/node/wire/congestion.h - tells a driver that is slower than what is sent to it from one that
 * takes nothing any more.
 *
 *     frames that it has not taken    state
 *     none                            flowing
 *     some, and fewer than before     congested
 *     some, as many for a while       congested until CONGESTION_STUCK_US, then stuck
 *
 * - Rule "Congested driver". Lcores build no more frames. Data that waits in a connection needs no
 *   retransmission, and several ACKs become one.
 * - Rule "Stuck driver". Lcores send on. The frames are lost as on any broken wire, and
 *   retransmission timers take care of them.
 * Counts and time are arguments. Each lcore has a struct congestion of its own, zeroed at first.
 */
#pragma once
#include <stdint.h>

/* Longer than a polling peer is preempted. Frames for a near peer may time out before that (5 ms);
 * TCP then takes the timeout back. */
#define CONGESTION_STUCK_US 20000

struct congestion {
	uint32_t pending;  /* frames the driver had not taken when it was last asked */
	uint64_t moved_us; /* when pending last fell, or began to be more than 0 */
};

/* Returns true if the driver is congested (rule "Congested driver"). pending is how many frames it
 * has not taken. */
static inline bool
congestion_update(struct congestion *c, uint32_t pending, uint64_t now_us)
{
	if (c->pending == 0 || pending < c->pending)
		c->moved_us = now_us;
	c->pending = pending;
	return pending > 0 && now_us < c->moved_us + CONGESTION_STUCK_US;
}
