/* app/net/tcp/segmentation.h - TCP segmentation offload: the stack builds a long frame of several
 * mbufs, and the device cuts it into segments.
 *
 * stack_output() counts such a frame as its segments. So it may return fewer frames than it was
 * asked for and have more, for the next turn: stack_next_at() tells.
 *
 * The other way round is large receive offload: the device joins the segments of a connection to
 * a long frame. stack_input() takes one at any time, if its first mbuf has all headers and the
 * device vouches for its TCP checksum. TCP sees it as one segment.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct rte_mbuf;
struct stack;

#define STACK_FRAME_MBUFS_MAX 17

struct stack_segmentation {
	/* Most mbufs in one frame, up to STACK_FRAME_MBUFS_MAX; 0: no offload. */
	uint16_t mbufs_max;
	/* The device reads all of EAL's memory by virtual addresses, so long references need not be
	 * copied (pin.h). */
	bool zero_copy;
	bool may_drop; /* the device may begin to drop all such frames, without notice */
	/* Called once for each such frame, when its headers are there. False: the device refuses
	 * it, and gets no other one until stack_link_came_up(). */
	bool (*prepare)(void *device, struct rte_mbuf *frame);
	void *device;
	const _Atomic bool *is_paused; /* the device takes no such frames for now; may be NULL */
};

/* Returns whether the stack uses segmentation offload. */
bool stack_segments(const struct stack *stack);
/* Tells the stack how many bytes its user has for values. It keeps only a small share of that for
 * frames (pin.h "Pinned while idle"). */
void stack_limit_pins(struct stack *stack, size_t memory);
/* Returns the size of the references that are sent without a copy, and not released yet. */
size_t stack_pinned_bytes(const struct stack *stack);
