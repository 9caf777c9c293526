/* app/net/port/port_internal.h - what the kinds of ports have in common. */
#pragma once
#include "app/net/port/port.h"

/* These return 0, or negative errno with one line in error. */

/* Clears the port, and creates its pools. */
int port_init(struct port *port, uint16_t id, int socket_id, const struct port_plan *plan,
	      uint16_t private_size, char error[PORT_ERROR_MAX]);
int port_shared_restart(struct port *port, char error[PORT_ERROR_MAX]);

void port_shared_stop(struct port *port);
/* Sets the flags that ask the device to cut a frame into TCP segments. */
void port_mark_long(const struct port *port, struct rte_mbuf *frame);
/* Calls port->tap_handler, and then the driver. */
uint16_t port_receive_from_tap(struct port *port, uint16_t queue, struct rte_mbuf **frames,
			       uint16_t max);
/* Makes a port that has its pools one without a device. */
void port_leave_to_kernel(struct port *port);
