/* app/net/kernel/tcp_socket.c - the options are those that Redis sets on its sockets. */
#include "app/net/kernel/tcp_socket.h"

#include <errno.h>
#include <limits.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define KEEPALIVE_MAX_S  32767u /* the kernel refuses more */
#define KEEPALIVE_PROBES 3
#define COUNT_ATTEMPTS   1000

bool
tcp_socket_set(int fd, int level, int name, int value)
{
	return setsockopt(fd, level, name, &value, sizeof(value)) == 0;
}

/* A server can listen on the source port of a connection only if both have SO_REUSEADDR. */
static int
open_for(const union socket_address *address)
{
	int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd >= 0)
		tcp_socket_set(fd, SOL_SOCKET, SO_REUSEADDR, true);
	return fd;
}

/* Returns the negative errno of the call that has failed. */
static int
give_up(int fd)
{
	int rc = -errno;
	close(fd);
	return rc;
}

bool
tcp_socket_can_bind(const union socket_address *at)
{
	int fd = open_for(at);
	if (fd < 0)
		return false;
	bool is_bound = bind(fd, &at->any, sizeof(*at)) == 0;
	close(fd);
	return is_bound;
}

int
tcp_socket_listen(const union socket_address *at, struct tcp_listen_options options)
{
	int fd = open_for(at);
	if (fd < 0)
		return -errno;
	tcp_socket_set(fd, IPPROTO_IP, IP_FREEBIND, options.may_be_missing);
	tcp_socket_prepare(fd, options.keepalive_s);
	if (options.send_buffer != 0)
		tcp_socket_set(fd, SOL_SOCKET, SO_SNDBUF, options.send_buffer);
	if (options.mark != 0)
		tcp_socket_set(fd, SOL_SOCKET, SO_MARK, (int)options.mark);
	if (at->any.sa_family == AF_INET6)
		tcp_socket_set(fd, IPPROTO_IPV6, IPV6_V6ONLY, true);
	return bind(fd, &at->any, sizeof(*at)) == 0 && listen(fd, options.backlog) == 0
		       ? fd
		       : give_up(fd);
}

int
tcp_socket_filter(int fd, int program)
{
	int rc = setsockopt(fd, SOL_SOCKET, SO_ATTACH_BPF, &program, sizeof(program));
	return rc == 0 ? fd : give_up(fd);
}

void
tcp_socket_unfilter(int fd)
{
	tcp_socket_set(fd, SOL_SOCKET, SO_DETACH_BPF, 0);
}

static int
begin_attempt(int fd, const union socket_address *to)
{
	return connect(fd, &to->any, sizeof(*to)) == 0 || errno == EINPROGRESS ? fd : give_up(fd);
}

int
tcp_socket_connect(const union socket_address *to)
{
	int fd = open_for(to);
	return fd < 0 ? -errno : begin_attempt(fd, to);
}

int
tcp_socket_connect_from(const union socket_address *from, const union socket_address *to)
{
	int fd = open_for(to);
	if (fd < 0)
		return -errno;
	tcp_socket_set(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, true);
	fd = bind(fd, &from->any, sizeof(*from)) == 0 ? begin_attempt(fd, to) : give_up(fd);
	return fd >= 0 ? fd : tcp_socket_connect(to);
}

void
tcp_socket_prepare(int fd, uint32_t keepalive_s)
{
	int idle_s = (int)(keepalive_s < KEEPALIVE_MAX_S ? keepalive_s : KEEPALIVE_MAX_S);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_NODELAY, true);
	tcp_socket_set(fd, SOL_SOCKET, SO_KEEPALIVE, idle_s != 0);
	if (idle_s == 0)
		return;
	tcp_socket_set(fd, IPPROTO_TCP, TCP_KEEPIDLE, idle_s);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_KEEPINTVL,
		       idle_s > KEEPALIVE_PROBES ? idle_s / KEEPALIVE_PROBES : 1);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
}

int
tcp_socket_error(int fd)
{
	int error = 0;
	socklen_t len = sizeof(error);
	return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 ? error : errno;
}

/* Unread input would turn the FIN into a RST, which discards the last replies. */
void
tcp_socket_prepare_close(int fd, bool resets)
{
	const struct linger at_once = {.l_onoff = true};
	if (resets)
		setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
	else
		recv(fd, NULL, INT_MAX, MSG_TRUNC);
}

uint32_t
tcp_socket_unacknowledged(int fd)
{
	int bytes = 0;
	ioctl(fd, SIOCOUTQ, &bytes);
	return (uint32_t)bytes;
}

/* The sum is right only if no ACK arrives between its two terms. */
bool
tcp_socket_written(int fd, uint32_t *written)
{
	struct tcp_info info = {0};
	for (unsigned i = 0; i < COUNT_ATTEMPTS; i++) {
		uint32_t waiting = tcp_socket_unacknowledged(fd);
		if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) < 0)
			return false;
		*written = (uint32_t)info.tcpi_bytes_acked + waiting;
		if (waiting == tcp_socket_unacknowledged(fd))
			return true;
	}
	return false;
}
