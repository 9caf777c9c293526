/* app/net/port/port.h - a started port with its mbuf pools and queues, and functions to receive and
 * send bursts.
 *
 * The main lcore calls port_start() and port_stop(); the lcore that uses a queue calls port_rx()
 * and port_tx().
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include <rte_ethdev.h>

#include "app/net/port/bond.h"
#include "app/net/port/capture.h"
#include "app/net/port/port_plan.h"
#include "app/net/port/port_watch.h"
#include "app/net/port/rss.h"
#include "app/net/port/vhost.h"
#include "app/net/port/vlan.h"

#define PORT_QUEUES_MAX 16
/* Frames that the driver could not take yet. More are dropped, as on a wire. */
#define PORT_BACKLOG_MAX 1024
#define PORT_ERROR_MAX   256

struct capture;
struct neighbour_feed;
struct xdp;
struct xdp_settings;

struct port_queue {
	alignas(64) _Atomic uint32_t backlog_count; /* written by the lcore that uses the queue */
	_Atomic uint64_t tx_lost;                   /* written by the same lcore */
	_Atomic uint64_t offers, taken; /* attempts to send the backlog, and frames sent in them */
	uint64_t lacp_at; /* ticks: when the bond's driver next gets a turn to send LACPDUs */
	bool gets_long;   /* net_vhost: the last burst had mostly long frames */
	struct rte_mbuf *backlog[PORT_BACKLOG_MAX];
};

struct port {
	uint16_t id;
	bool uses_kernel; /* which listens and connects: the port is shared, or has no device */
	/* Takes the place of rte_eth_rx_burst() where a device needs more than that; else NULL. */
	uint16_t (*receive)(struct port *port, uint16_t queue, struct rte_mbuf **frames,
			    uint16_t max);
	struct xdp *xdp; /* NULL unless the port is an interface that is shared with the kernel */
	struct vhost vhost;
	struct port_plan plan; /* queues: as many as the device took in the end */
	struct port_watch watch;
	struct rss rss;
	uint16_t vlan;                /* whose tag all frames have; 0: none */
	_Atomic uint16_t is_captured; /* as wide as vlan, so that one instruction joins them */
	_Atomic uint64_t alien;       /* frames dropped because they had another one, or none */
	uint8_t mac[6];               /* a restart may change it, and then raises watch.came_up */
	_Atomic bool halted;          /* from port_halt() until a restart has succeeded */
	_Atomic unsigned preparing;   /* lcores in port_prepare_long() */
	_Atomic uint64_t restarts;
	int socket_id;
	struct rte_mempool *data_pool, *control_pool;
	int rx_fds[PORT_QUEUES_MAX]; /* readable when frames wait; -1: not supported */
	void (*tap_handler)(int);    /* net_tap: called before each burst (port.c) */
	struct bond bond;
	struct capture *capture;      /* NULL before capture_open() */
	pthread_mutex_t service_lock; /* for the next two; never held in the driver */
	struct address service_ipv6;  /* port_set_service() */
	bool lacks_groups;            /* the driver has not been told of that address yet */
	/* On a shared interface: a feed for each lcore, control's first. Else NULL. */
	struct neighbour_feed *feeds;
	struct port_queue queues[PORT_QUEUES_MAX];
};

/* name: as EAL has it, 0000:18:00.0 or net_tap0, or the port's number; "": the first bond, or else
 * the first port that no other one has taken over, with a warning in the log if there are several.
 * Returns 0, or negative errno with one line in error. */
int port_find(const char *name, uint16_t *port_id, char error[PORT_ERROR_MAX]);
/* Creates the pools, starts the device, and waits up to 3 s for its link. A device that refuses the
 * plan's queues gets fewer: see port->plan. private_size: bytes of the private area of every data
 * mbuf. port must not move afterwards. Returns 0, or negative errno with one line in error. */
int port_start(struct port *port, uint16_t port_id, const struct port_plan *plan,
	       uint16_t private_size, char error[PORT_ERROR_MAX]);
/* The same for an interface that is shared with the kernel (xdp/xdp.h). */
int port_start_shared(struct port *port, const struct xdp_settings *settings,
		      const struct port_plan *plan, uint16_t private_size,
		      char error[PORT_ERROR_MAX]);
/* The same without a device: the kernel carries all connections. */
int port_start_kernel(struct port *port, const struct port_plan *plan, uint16_t private_size,
		      char error[PORT_ERROR_MAX]);
/* Makes sure that the port receives these TCP ports, as xdp_claim(). Only a shared one can fail. */
bool port_claim(struct port *port, const uint16_t *ports, char error[PORT_ERROR_MAX]);
/* Lets the port receive neighbour discovery for this service address, which may be ADDRESS_NONE.
 * The port's helper thread tells the driver soon afterwards. Main lcore. */
void port_set_service(struct port *port, struct address ipv6);
/* Closes the device, after all lcores have ended. The pools stay until EAL ends. */
void port_stop(struct port *port);
/* Begins a restart. The caller must keep all lcores off the queues until port_restart() has
 * succeeded. Returns false while another thread is still in the driver: call it again. */
bool port_halt(struct port *port);
/* Resets a halted port and starts it as planned; mac and rx_fds may change. It can block for
 * seconds. Main lcore. Returns 0, or negative errno with one line in error; the port then stays
 * halted, and the call may be repeated. */
int port_restart(struct port *port, char error[PORT_ERROR_MAX]);
/* port: struct port *. For a frame that the device is to cut into TCP segments: asks for that, and
 * gives the headers the form that the driver wants. False: it does not take such a frame, or the
 * port is halted. */
bool port_prepare_long(void *port, struct rte_mbuf *frame);
/* Keeps frames that the driver did not take. They are sent before new ones, so that the order is
 * kept. Those beyond PORT_BACKLOG_MAX are freed and counted in tx_lost. */
void port_backlog(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count);
/* For shutdown: tries to send the kept frames, for about a millisecond at most. */
void port_flush(struct port *port, uint16_t queue);

static inline bool
port_has_device(const struct port *port)
{
	return !port->uses_kernel || port->xdp != NULL;
}

/* True: frames need neither a tag nor a copy for a capture. */
static inline bool
port_is_plain(const struct port *port)
{
	return __builtin_expect(
		(atomic_load_explicit(&port->is_captured, memory_order_relaxed) | port->vlan) == 0,
		1);
}

/* What port_rx() and port_tx() do for other ports. A capture shows frames with their tags. */
uint16_t port_after_rx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count);
void port_before_tx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count);

/* Returns the number of frames, which the caller owns, without their VLAN tag. Only one lcore at a
 * time may use a queue. */
static inline uint16_t
port_rx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	uint16_t count = __builtin_expect(port->receive == NULL, 1)
				 ? rte_eth_rx_burst(port->id, queue, frames, max)
				 : port->receive(port, queue, frames, max);
	return port_is_plain(port) ? count : port_after_rx(port, queue, frames, count);
}

/* Any lcore: how many frames wait for the driver? The value may be old. */
static inline uint32_t
port_backlog_count(const struct port *port, uint16_t queue)
{
	return atomic_load_explicit(&port->queues[queue].backlog_count, memory_order_relaxed);
}

static inline bool
port_has_backlog(const struct port *port, uint16_t queue)
{
	return port_backlog_count(port, queue) > 0;
}

[[nodiscard]] uint16_t port_shared_send(struct port *port, uint16_t queue, struct rte_mbuf **frames,
					uint16_t count);

/* Returns how many frames the device has taken. The next offer must begin with the others. */
static inline uint16_t
port_offer(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	if (atomic_load_explicit(&port->vhost.refuses_long, memory_order_relaxed))
		return vhost_offer_short(port, queue, frames, count);
	return __builtin_expect(!port->uses_kernel, 1)
		       ? rte_eth_tx_burst(port->id, queue, frames, count)
		       : port_shared_send(port, queue, frames, count);
}

/* Takes ownership of all frames. Only one lcore at a time may use a queue
 * (app/node/wire/wire.h). */
static inline void
port_tx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	uint16_t sent = 0;
	if (!port_is_plain(port))
		port_before_tx(port, queue, frames, count);
	if (__builtin_expect(port_backlog_count(port, queue) == 0, 1)) {
		if (count == 0)
			return;
		sent = port_offer(port, queue, frames, count);
		if (__builtin_expect(sent == count, 1))
			return;
	}
	port_backlog(port, queue, frames + sent, (uint16_t)(count - sent));
}
