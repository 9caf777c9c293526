/* app/node/cluster/notice_calls.c - the sockets stay open until the keeper exits, and are then
 * reset. So the kernel repeats a lost notice, but never once the next node has started.
 *
 * Rejected: a datagram, which would need a rule in firewalls.
 */
#include "app/node/cluster/notice_calls.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "app/net/tcp/notice_conn.h"
#include "app/node/cluster/cluster_node_state.h"
#include "app/sys/threads/socket_address.h"

struct notice_calls *
notice_calls_of(struct cluster_node *node)
{
	return &node->notice_calls;
}

void
notice_calls_update(struct cluster_node *node)
{
	const struct cluster *c = node->cluster;
	unsigned count = 0;
	for (uint32_t i = 1; i < c->high && count < NOTICE_CALLS_MAX; i++)
		if (c->nodes[i].in_use && c->nodes[i].kind == PEER_QUICK &&
		    view_same_shard(c, 0, i))
			count += bus_describe_call(node->bus, c->nodes[i].out,
						   &node->notice_calls.at[count]);
	node->notice_calls.count = count;
}

static int
connect_to(const struct notice_call *call)
{
	const struct linger resets = {.l_onoff = true};
	const int shares_port = true; /* with a server that starts meanwhile */
	union socket_address from = socket_address_of(call->own, 0, 0);
	union socket_address to = socket_address_of(call->peer, call->port, 0);
	int fd = socket(to.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -1;
	if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &resets, sizeof(resets)) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &shares_port, sizeof(shares_port)) == 0 &&
	    bind(fd, &from.any, sizeof(from)) == 0 &&
	    (connect(fd, &to.any, sizeof(to)) == 0 || errno == EINPROGRESS))
		return fd;
	close(fd);
	return -1;
}

void
notice_calls_connect(struct notice_calls *calls)
{
	if (calls->count > NOTICE_CALLS_MAX) /* the crash has damaged it */
		calls->count = 0;
	for (unsigned i = 0; i < calls->count; i++)
		calls->at[i].fd = connect_to(&calls->at[i]);
}

void
notice_calls_send(struct notice_calls *calls, const uint8_t notice[NOTICE_LEN])
{
	uint8_t bytes[NOTICE_CONN_LEN] = NOTICE_MARK;
	memcpy(bytes + NOTICE_MARK_LEN, notice, NOTICE_LEN);
	for (struct notice_call *call = calls->at; call < calls->at + calls->count; call++)
		if (call->fd >= 0 &&
		    (send(call->fd, bytes, sizeof(bytes), MSG_NOSIGNAL) >= 0 || errno != EAGAIN))
			call->fd = -1;
}
