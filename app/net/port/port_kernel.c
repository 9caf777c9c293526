/* app/net/port/port_kernel.c - a port without a device. Connections through the kernel need only
 * its pools. It has one queue, on which nothing arrives, so that the lcores' loops need no second
 * form.
 */
#include "app/net/port/port.h"
#include "app/net/port/port_internal.h"

static uint16_t
receive_nothing(struct port *, uint16_t, struct rte_mbuf **, uint16_t)
{
	return 0;
}

void
port_leave_to_kernel(struct port *port)
{
	port->uses_kernel = true;
	port->plan.queues = 1;
	port->plan.tx_mbufs_max = 0;
	port->receive = receive_nothing;
	port->watch.up = true;
	for (uint16_t q = 0; q < PORT_QUEUES_MAX; q++)
		port->rx_fds[q] = -1;
}

int
port_start_kernel(struct port *port, const struct port_plan *plan, uint16_t private_size,
		  char error[PORT_ERROR_MAX])
{
	int rc = port_init(port, 0, 0, plan, private_size, error);
	port_leave_to_kernel(port);
	return rc;
}
