/* app/net/kernel/backoff.c - Linux 6.15 has an option for this, and older kernels need a detour.
 *
 * Since 4.19 a retransmit timer is shortened so that it expires with TCP_USER_TIMEOUT, which counts
 * from the first retransmission. If that option has been raised meanwhile, the kernel retransmits
 * instead of giving up. So each check puts it LEAD_MS ahead. If the checks stop for as long, the
 * connection ends, and its user makes a new one.
 *
 * Rejected: a new connection after each cut. That loses published messages, and ends a full sync.
 */
#include "app/net/kernel/backoff.h"

#include <linux/tcp.h>
#include <sys/socket.h>

#include "app/net/kernel/tcp_socket.h"
#include "proto/base/elapsed.h"

#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44
#endif

#define RTO_MAX_MS         1000 /* the least that the kernel takes */
#define DEFAULT_RTO_MAX_MS 120000
#define LEAD_MS            800
#define GIVE_UP_MS         120000
#define SYN_RETRIES        127 /* the most that the kernel takes */
#define STATE_SYN_SENT     2   /* in tcpi_state */

/* The kernel's own patience is a number of timeouts, which would now soon be used up. */
static void
limit(struct backoff *backoff, int fd, uint64_t now_us)
{
	uint64_t end_ms = sooner(elapsed(backoff->calm_us, now_us) / 1000 + LEAD_MS, GIVE_UP_MS);
	bool is_capped = tcp_socket_set(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, RTO_MAX_MS);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, is_capped ? GIVE_UP_MS : (int)end_ms);
	backoff->is_limited = true;
}

void
backoff_release(struct backoff *backoff, int fd)
{
	if (!backoff->is_limited)
		return;
	tcp_socket_set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, DEFAULT_RTO_MAX_MS);
	backoff->is_limited = false;
}

/* An ICMP error takes back one doubling, and sets the timer anew without a look at the user timeout
 * (RFC 6069). The kernel sends itself such errors when a neighbour does not answer. */
static bool
has_escaped(const struct tcp_info *info)
{
	return info->tcpi_backoff < info->tcpi_retransmits && info->tcpi_rto > RTO_MAX_MS * 1000;
}

enum backoff_verdict
backoff_check(struct backoff *backoff, int fd, uint64_t now_us)
{
	struct tcp_info info = {0};
	getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)});
	if (info.tcpi_state == STATE_SYN_SENT) {
		if (!backoff->is_limited)
			tcp_socket_set(fd, IPPROTO_TCP, TCP_SYNCNT, SYN_RETRIES);
		limit(backoff, fd, now_us);
		return BACKOFF_WAITING;
	}
	if (info.tcpi_ca_state < TCP_CA_Recovery)
		backoff->calm_us = now_us;
	if (info.tcpi_retransmits == 0) {
		backoff_release(backoff, fd);
		return tcp_socket_unacknowledged(fd) > 0 ? BACKOFF_WAITING : BACKOFF_IDLE;
	}
	if (backoff->is_limited && has_escaped(&info))
		return BACKOFF_ESCAPED;
	if (backoff->is_limited || 2 * info.tcpi_rto > RTO_MAX_MS * 1000)
		limit(backoff, fd, now_us);
	return BACKOFF_WAITING;
}
