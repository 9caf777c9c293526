/* app/net/kernel/backoff.h - keeps the kernel's retransmissions about 1 s apart during a cut, for a
 * link between nodes. The kernel would double their interval up to 2 minutes.
 *
 * The socket's options are changed only while it has timeouts. Their side effects would otherwise
 * end a connection whose peer merely does not read.
 */
#pragma once
#include <stdint.h>

#define BACKOFF_CHECK_US 100000

struct backoff {
	uint64_t calm_us; /* when the socket was last known not to retransmit */
	bool is_limited;  /* its options are changed */
};

enum backoff_verdict {
	BACKOFF_IDLE,    /* the peer has acknowledged everything */
	BACKOFF_WAITING, /* check again after BACKOFF_CHECK_US */
	BACKOFF_ESCAPED, /* the kernel may now wait for minutes, so a new connection is needed */
};

/* Before the first check after an idle time, set calm_us to the time of the write or connect(). */
enum backoff_verdict backoff_check(struct backoff *backoff, int fd, uint64_t now_us);
/* Restores the options. Call it if the socket has bytes to deliver, and gets no more checks. */
void backoff_release(struct backoff *backoff, int fd);
