/* app/net/port/inherit.h - the port of a node that has ended, perhaps in the middle of a burst.
 * Only the keeper uses it (app/node/keeper/keeper_steps.h). It receives with port_rx(). */
#pragma once
#include <stdint.h>

struct port;
struct rte_mbuf;

struct inherited_port {
	struct port *port;
	uint16_t queue;
	int socket;   /* takes the place of the queue; -1: none */
	bool is_lost; /* the device must not be used */
};

/* Returns whether the port should be closed soon. The kernel then answers on a shared interface.
 * The peer of vhost or memif may wait on a control socket, which only the node has served. */
bool inherit_is_brief(const struct port *port);
/* queue: the one to send on. If an lcore was using it, its backlog is given up. */
struct inherited_port inherit_port(struct port *port, uint16_t queue, bool was_in_use);
/* Waits until the device has taken all earlier frames, for 0.1 s at most. Nothing may be sent or
 * received if it returns false, but a later call may succeed. */
bool inherit_is_ready(const struct inherited_port *inherited);
/* Takes ownership of the frames. */
void inherit_send(const struct inherited_port *inherited, struct rte_mbuf **frames, uint16_t count);
