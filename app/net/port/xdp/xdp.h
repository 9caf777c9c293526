/* app/net/port/xdp/xdp.h - a port on an interface and an address that the kernel goes on using.
 *
 *     NIC queue 0..K-1 --XDP program--> socket 0..K-1 --> queue (socket % Q) of the port
 *                              '------> the kernel --SYN--> helper thread --> queue 0
 *     queue 0..Q-1 of the port --packet socket--> the qdisc --> NIC
 *
 * - Nothing outlives the process: program, sockets and claimed ports are all descriptors.
 * - The interface's queues, MTU and addresses are never changed.
 * - A port stays claimed until the end, because its connections survive CONFIG SET port.
 *
 * DPDK's net_af_xdp was rejected for this. It leaves its program attached after a crash, cannot
 * wake a sleeping lcore, and needs an lcore's queue for each queue of the NIC.
 */
#pragma once
#include "app/db/config/choices.h"
#include "app/net/port/xdp/claims.h"
#include "app/net/port/xdp/neighbours.h"
#include "app/net/port/xdp/program.h"
#include "app/net/port/xdp/sender.h"
#include "app/net/port/xdp/support.h"
#include "app/net/port/xdp/xsk.h"
#include "app/sys/process/interface.h"

#define XDP_DRIVER          "af_xdp" /* the name of its profile */
#define XDP_PORT_QUEUES_MAX 16
#define XDP_ERROR_MAX       256

struct xdp_settings { /* from the configuration */
	struct interface interface;
	struct router_settings addresses;
	enum xdp_mode mode;
	const uint16_t *ports; /* on which the node listens; 0 ends the list */
	uint32_t clients_max;
};

struct xdp_layout { /* from the port's plan */
	uint16_t queues, stacks;
	uint16_t rx_frames; /* for each queue of the port */
	uint16_t mtu;
	bool wakes, unfinished_checksums;
	struct rte_mempool *pool;
	_Atomic uint64_t *tx_lost[XDP_PORT_QUEUES_MAX];
};

struct xdp_queue {
	alignas(64) unsigned next; /* the socket to read first, so that none starves */
	int epoll_fd;              /* readable while one of its sockets is; -1: not wanted */
	struct sender sender;
};

struct xdp {
	struct interface interface; /* as at the start */
	struct xdp_program program;
	struct xdp_layout layout;
	bool is_native;
	_Atomic unsigned socket_count; /* it only grows, and publishes the new sockets */
	uint16_t rx_queues;            /* of the interface, as xdp_follow_queues() saw them last */
	struct xdp_queue queues[XDP_PORT_QUEUES_MAX];
	struct xsk sockets[XDP_QUEUES_MAX];
	struct claims claims;
	struct syns syns;
	struct neighbours neighbours;
};

/* Main thread. Returns 0, or negative errno with one line in error. -ENOTSUP: XDP cannot be used
 * here, but the kernel's sockets may serve the same ports. */
int xdp_open(const struct xdp_settings *settings, const struct xdp_layout *layout,
	     struct xdp **opened, char error[XDP_ERROR_MAX]);
void xdp_close(struct xdp *xdp);
/* Takes further ports from the kernel; 0 ends the list. It makes system calls, and is for one
 * thread at a time. Returns false with one line in error. */
bool xdp_claim(struct xdp *xdp, const uint16_t *ports, char error[XDP_ERROR_MAX]);
/* Opens sockets for queues that the interface has gained, and logs the result. It is for one helper
 * thread, and lcores go on meanwhile. */
void xdp_follow_queues(struct xdp *xdp, const struct interface *now);

/* Only one lcore at a time may use a queue. xsk.h and sender.h have the contracts. */
uint16_t xdp_receive(struct xdp *xdp, uint16_t queue, struct rte_mbuf **frames, uint16_t max);
[[nodiscard]] uint16_t xdp_send(struct xdp *xdp, uint16_t queue, struct rte_mbuf **frames,
				uint16_t count);
