/* app/node/cluster/link_state.h - the states of a bus link (bus.c), and which may follow which.
 *
 *     FREE --> CONNECTING --> OPEN --> FAILED --> CLOSED --> FREE
 *     CONNECTING --> OPEN: the gate has checked who answers
 *     FREE --> OPEN: the peer has connected to us
 *     CONNECTING --> FAILED: there is no answer, or no route
 *     CONNECTING, OPEN --> CLOSED: the cluster has closed it
 */
#pragma once

enum link_state {
	LINK_FREE,
	LINK_CONNECTING,
	LINK_OPEN,
	LINK_FAILED, /* LINK_DOWN is not reported yet */
	LINK_CLOSED, /* closed by the cluster; its connection is released at the end of the turn */
};

static inline bool
link_may_become(enum link_state from, enum link_state to)
{
	static const unsigned next[] = {
		[LINK_FREE] = 1u << LINK_CONNECTING | 1u << LINK_OPEN,
		[LINK_CONNECTING] = 1u << LINK_OPEN | 1u << LINK_FAILED | 1u << LINK_CLOSED,
		[LINK_OPEN] = 1u << LINK_FAILED | 1u << LINK_CLOSED,
		[LINK_FAILED] = 1u << LINK_CLOSED,
		[LINK_CLOSED] = 1u << LINK_FREE,
	};
	return (next[from] >> to & 1) != 0;
}
