/* app/net/port/inherit.c - what some drivers need to go on in another process. */
#include "app/net/port/inherit.h"

#include <netpacket/packet.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>

#include "app/net/port/port.h"
#include "app/net/port/port_internal.h"

#define FLUSHES_MAX 100 /* of a millisecond each */

/* net_tap's signals still go to the node. No other driver handles a real-time signal. */
static void
poll_tap(struct port *port)
{
	struct sigaction action;
	for (int number = SIGRTMIN; number <= SIGRTMAX && port->receive == NULL; number++)
		if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_DFL &&
		    action.sa_handler != SIG_IGN) {
			port->tap_handler = action.sa_handler;
			port->receive = port_receive_from_tap;
		}
}

/* net_af_packet notes its place in the ring after the system call that sends. A busy node most
 * likely ends in that call, and the driver and the kernel then disagree. */
static int
open_socket(const struct port *port)
{
	struct rte_eth_dev_info info;
	if (port->uses_kernel || rte_eth_dev_info_get(port->id, &info) < 0 ||
	    strcmp(info.driver_name, "net_af_packet") != 0)
		return -1;
	struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_ifindex = (int)info.if_index};
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
	return bind(fd, (struct sockaddr *)&link, sizeof(link)) == 0 ? fd : -1;
}

bool
inherit_is_brief(const struct port *port)
{
	struct rte_eth_dev_info info;
	if (port->uses_kernel)
		return true;
	return rte_eth_dev_info_get(port->id, &info) == 0 &&
	       (strcmp(info.driver_name, "net_vhost") == 0 ||
		strcmp(info.driver_name, "net_memif") == 0);
}

struct inherited_port
inherit_port(struct port *port, uint16_t queue, bool was_in_use)
{
	struct inherited_port inherited = {port, queue, -1, port->halted};
	port->is_captured = false; /* its reader's thread has ended with the node */
	if (inherited.is_lost)
		return inherited;
	poll_tap(port);
	inherited.socket = open_socket(port);
	/* The frames of a shared interface may point at values, which a spare cannot read. */
	if (was_in_use || port->xdp != NULL)
		port->queues[queue].backlog_count = 0;
	return inherited;
}

static void
send_by_socket(const struct inherited_port *inherited, struct rte_mbuf **frames, uint16_t count)
{
	if (inherited->port->vlan != 0)
		vlan_tag(inherited->port->vlan, frames, count);
	for (uint16_t i = 0; i < count; i++)
		send(inherited->socket, rte_pktmbuf_mtod(frames[i], void *), frames[i]->data_len,
		     0);
	rte_pktmbuf_free_bulk(frames, count);
}

bool
inherit_is_ready(const struct inherited_port *inherited)
{
	struct port *port = inherited->port;
	if (inherited->is_lost || inherited->socket >= 0)
		return !inherited->is_lost;
	for (unsigned i = 0; i < FLUSHES_MAX && port_has_backlog(port, inherited->queue); i++)
		port_flush(port, inherited->queue);
	return !port_has_backlog(port, inherited->queue);
}

void
inherit_send(const struct inherited_port *inherited, struct rte_mbuf **frames, uint16_t count)
{
	if (inherited->socket >= 0)
		send_by_socket(inherited, frames, count);
	else
		port_tx(inherited->port, inherited->queue, frames, count);
}
