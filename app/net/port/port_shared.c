/* app/net/port/port_shared.c - the functions of port.h for an interface that is shared with the
 * kernel.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <rte_errno.h>

#include "app/net/port/port.h"
#include "app/net/port/port_internal.h"
#include "app/net/port/xdp/xdp.h"
#include "app/sys/threads/log.h"

static_assert(PORT_QUEUES_MAX <= XDP_PORT_QUEUES_MAX && PORT_ERROR_MAX >= XDP_ERROR_MAX, "sizes");

static uint16_t
receive(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	return xdp_receive(port->xdp, queue, frames, max);
}

uint16_t
port_shared_send(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	if (port_has_device(port))
		return xdp_send(port->xdp, queue, frames, count);
	rte_pktmbuf_free_bulk(frames, count);
	return count;
}

/* Lcores read the MAC address, so a new one is taken by a restart, which keeps them away. */
static void
probe(void *device, struct rte_eth_link *link, struct rte_eth_stats *stats)
{
	struct port *port = device;
	struct xdp *xdp = port->xdp;
	struct interface now;
	int rc = interface_read(xdp->interface.index, &now);
	for (unsigned i = 0; i < xdp->socket_count; i++) {
		stats->imissed += xsk_dropped(&xdp->sockets[i]);
		stats->rx_nombuf += xdp->sockets[i].no_mbuf;
	}
	stats->imissed += xdp_program_lost_syns(&xdp->program) + xdp->syns.lost;
	if (rc == -ENODEV)
		port_watch_lose(&port->watch, PORT_REMOVED);
	if (rc < 0)
		return;
	xdp_follow_queues(xdp, &now);
	link->link_status = now.has_link;
	link->link_speed = now.mbps;
	if (memcmp(now.mac, port->mac, sizeof(now.mac)) != 0)
		port_watch_lose(&port->watch, PORT_RESET);
}

int
port_shared_restart(struct port *port, char error[PORT_ERROR_MAX])
{
	const struct interface *interface = &port->xdp->interface;
	struct interface now;
	int rc = interface_read(interface->index, &now);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX, "interface %s: %s", interface->name,
			 rte_strerror(-rc));
		return rc;
	}
	memcpy(port->mac, now.mac, sizeof(now.mac));
	return 0;
}

void
port_shared_stop(struct port *port)
{
	xdp_close(port->xdp);
}

int
port_start_shared(struct port *port, const struct xdp_settings *settings,
		  const struct port_plan *plan, uint16_t private_size, char error[PORT_ERROR_MAX])
{
	int rc = port_init(port, 0, 0, plan, private_size, error);
	if (rc < 0)
		return rc;
	struct xdp_layout layout = {
		.queues = plan->queues,
		.stacks = (uint16_t)(plan->data_lcores + 1),
		.rx_frames = plan->rx_descriptors,
		.mtu = plan->mtu,
		.wakes = plan->rx_interrupts,
		.unfinished_checksums = (plan->rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_CKSUM) != 0,
		.pool = port->data_pool,
	};
	for (uint16_t q = 0; q < plan->queues; q++)
		layout.tx_lost[q] = &port->queues[q].tx_lost;
	rc = xdp_open(settings, &layout, &port->xdp, error);
	if (rc == -ENOTSUP && settings->mode == XDP_MODE_AUTO) {
		log_warning("Serving through the kernel's sockets, without XDP: %s", error);
		port_leave_to_kernel(port);
		return 0;
	}
	if (rc < 0)
		return rc;
	port->uses_kernel = true;
	port->receive = receive;
	port->feeds = port->xdp->neighbours.feeds;
	memcpy(port->mac, settings->interface.mac, sizeof(port->mac));
	for (uint16_t q = 0; q < PORT_QUEUES_MAX; q++)
		port->rx_fds[q] = port->xdp->queues[q].epoll_fd;
	rc = port_watch_start_probing(&port->watch, probe, port);
	if (rc == 0)
		return 0;
	snprintf(error, PORT_ERROR_MAX, "the interface cannot be monitored: %s", rte_strerror(-rc));
	xdp_close(port->xdp);
	return rc;
}

bool
port_claim(struct port *port, const uint16_t *ports, char error[PORT_ERROR_MAX])
{
	return port->xdp == NULL || xdp_claim(port->xdp, ports, error);
}
