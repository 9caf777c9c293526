/* app/net/port/xdp/xdp.c - claims the ports first, so that a conflict does not disturb the
 * interface: many drivers restart their queues when a program is attached. */
#include "app/net/port/xdp/xdp.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <rte_common.h>
#include <rte_cycles.h>
#include <rte_errno.h>
#include <rte_malloc.h>

#include "app/sys/threads/log.h"
#include "proto/base/assert.h"

#define RX_FRAMES_MIN 512u /* of a socket, where many share the ring size of a port's queue */
/* The kernel frees the sockets of a process that has ended in the background. */
#define BUSY_TRIES    500
#define BUSY_PAUSE_US 10000
#define FLOWS_SPARE   65536 /* connections in TIME-WAIT */

static bool
refuse(const struct xdp *xdp, const char *step, int rc, char error[XDP_ERROR_MAX])
{
	const char *remedy = "this needs Linux 5.9 or newer, with XDP sockets";
	if (rc == -EPERM || rc == -EACCES)
		remedy =
			"run as root, or with CAP_NET_ADMIN, CAP_NET_RAW, CAP_BPF and CAP_PERFMON; "
			"a container's seccomp profile must allow bpf(); before Linux 5.11, also "
			"raise ulimit -l";
	else if (rc == -ENOBUFS || rc == -ENOMEM)
		remedy = "raise the limit of locked memory (ulimit -l), or grant CAP_IPC_LOCK";
	else if (rc == -EMFILE)
		remedy = "raise the hard limit of open files (ulimit -n) to 4096";
	else if (rc == -EBUSY || rc == -EEXIST)
		remedy = "another node or program uses XDP on this interface: see 'ip link show'";
	snprintf(error, XDP_ERROR_MAX, "interface %s: cannot %s: %s: %s", xdp->interface.name, step,
		 rte_strerror(-rc), remedy);
	return false;
}

bool
xdp_is_virtual(const struct interface *interface)
{
	static const char *const drivers[] = {"virtio_net", "hv_netvsc", "vif", "tun"};
	for (size_t i = 0; i < RTE_DIM(drivers); i++)
		if (strcmp(interface->driver, drivers[i]) == 0)
			return true;
	return !interface->is_hardware;
}

bool
xdp_claim(struct xdp *xdp, const uint16_t *ports, char error[XDP_ERROR_MAX])
{
	for (; *ports != 0; ports++) {
		int rc = claims_add(&xdp->claims, *ports);
		if (rc == 0)
			continue;
		snprintf(error, XDP_ERROR_MAX, "interface %s: cannot use TCP port %u: %s: %s",
			 xdp->interface.name, *ports, rte_strerror(-rc),
			 rc == -ENOSPC ? "the node has used too many ports, so restart it"
				       : "choose another port");
		return false;
	}
	return true;
}

static bool
add_flow(void *device, const struct flow *flow)
{
	return flows_add(&((const struct xdp *)device)->program.flows, flow);
}

static void
remove_flow(void *device, const struct flow *flow)
{
	flows_remove(&((const struct xdp *)device)->program.flows, flow);
}

/* A bond, and netvsc with a virtual function, hand a native program to the devices below them. The
 * frames of those devices cannot reach a socket of this interface. */
static bool
suits_native(const struct interface *interface)
{
	return strcmp(interface->driver, "veth") == 0 ||
	       (interface->is_hardware && strcmp(interface->driver, "hv_netvsc") != 0);
}

static bool
attach(struct xdp *xdp, enum xdp_mode mode, char error[XDP_ERROR_MAX])
{
	const struct interface *interface = &xdp->interface;
	bool automatic = mode == XDP_MODE_AUTO;
	xdp->is_native = automatic ? suits_native(interface) : mode == XDP_MODE_NATIVE;
	int rc = xdp_program_attach(&xdp->program, interface->index, xdp->is_native);
	if (rc < 0 && xdp->is_native && rc != -EBUSY && rc != -EEXIST && rc != -EPERM) {
		snprintf(error, XDP_ERROR_MAX,
			 "interface %s: its driver refuses native XDP (%s): use xdp-mode generic",
			 interface->name, rte_strerror(-rc));
		if (!automatic)
			return false;
		log_notice("interface %s: its driver refuses native XDP (%s)", interface->name,
			   rte_strerror(-rc));
		xdp->is_native = false;
		rc = xdp_program_attach(&xdp->program, interface->index, false);
	}
	return rc == 0 || refuse(xdp, "attach the XDP program", rc, error);
}

/* Makes the descriptor wake the lcore of a queue. */
static int
watch(const struct xdp *xdp, unsigned queue, int fd)
{
	struct epoll_event event = {.events = EPOLLIN};
	int epoll_fd = xdp->queues[queue].epoll_fd;
	return epoll_fd >= 0 && epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

static int
add_socket(struct xdp *xdp)
{
	const struct xdp_layout *layout = &xdp->layout;
	unsigned index = xdp->socket_count;
	unsigned sharing = RTE_MAX(xdp->interface.tx_queues / layout->queues, 1);
	struct xsk *xsk = &xdp->sockets[index];
	struct xsk_options options = {
		.interface = xdp->interface.index,
		.queue = index,
		.rx_frames = rte_align32pow2(RTE_MAX(layout->rx_frames / sharing, RX_FRAMES_MIN)),
		.tx_frames = index < layout->queues ? rte_align32pow2(layout->tx_frames) : 0,
		.mtu = layout->mtu,
		.pool = layout->pool,
		.unfinished_checksums = layout->unfinished_checksums,
	};
	int rc = xsk_open(xsk, &options);
	for (unsigned i = 0; i < BUSY_TRIES && rc == -EBUSY; i++) {
		rte_delay_us_sleep(BUSY_PAUSE_US);
		rc = xsk_open(xsk, &options);
	}
	if (rc < 0)
		return rc;
	xdp->socket_count++;
	rc = watch(xdp, index % layout->queues, xsk->fd);
	return rc < 0 ? rc : xdp_program_add_socket(&xdp->program, index, xsk->fd);
}

/* Not every driver tells how many queues it has, so sockets are opened until the kernel refuses. */
static int
add_sockets(struct xdp *xdp)
{
	int rc = 0;
	while (rc == 0 && xdp->socket_count < XDP_QUEUES_MAX)
		rc = add_socket(xdp);
	return rc == -ENXIO && xdp->socket_count >= xdp->layout.queues ? 0 : rc;
}

static bool
open_sockets(struct xdp *xdp, char error[XDP_ERROR_MAX])
{
	const struct xdp_layout *layout = &xdp->layout;
	int rc = 0;
	ASSERT(layout->queues > 0);
	for (unsigned q = 0; q < layout->queues && layout->wakes && rc == 0; q++) {
		xdp->queues[q].epoll_fd = epoll_create1(EPOLL_CLOEXEC);
		rc = xdp->queues[q].epoll_fd < 0 ? -errno : 0;
	}
	if (rc == 0)
		rc = watch(xdp, 0, xdp->syns.pipe[0]);
	if (rc == 0)
		rc = add_sockets(xdp);
	return rc == 0 || refuse(xdp, "open an AF_XDP socket", rc, error);
}

void
xdp_follow_queues(struct xdp *xdp, const struct interface *now)
{
	char error[XDP_ERROR_MAX];
	bool changed = now->rx_queues != xdp->rx_queues;
	xdp->rx_queues = now->rx_queues;
	if (!changed || now->rx_queues <= xdp->socket_count)
		return;
	int rc = add_sockets(xdp);
	if (rc == 0 || refuse(xdp, "serve its new queues", rc, error))
		log_notice("interface %s has new queues: %u sockets", now->name, xdp->socket_count);
	else
		log_warning("%s, and restart the node", error);
}

static bool
open_parts(struct xdp *xdp, const struct xdp_settings *settings, char error[XDP_ERROR_MAX])
{
	uint32_t half_open = settings->clients_max / 4 * xdp->layout.stacks;
	int rc = xdp_program_load(&xdp->program, settings->clients_max + half_open + FLOWS_SPARE);
	int opened = syns_open(&xdp->syns, xdp->layout.unfinished_checksums);
	if (rc < 0)
		return refuse(xdp, "load the XDP program", rc, error);
	if (opened < 0)
		return refuse(xdp, "open a raw socket", opened, error);
	if (!xdp_claim(xdp, settings->ports, error) || !attach(xdp, settings->mode, error) ||
	    !open_sockets(xdp, error))
		return false;
	rc = neighbours_start(&xdp->neighbours, &settings->addresses, &xdp->program, &xdp->syns,
			      xdp->layout.stacks);
	if (rc < 0)
		return refuse(xdp, "read the kernel's routes", rc, error);
	for (unsigned i = 0; i < xdp->layout.stacks; i++) {
		xdp->neighbours.feeds[i].add_flow = add_flow;
		xdp->neighbours.feeds[i].remove_flow = remove_flow;
		xdp->neighbours.feeds[i].device = xdp;
	}
	return true;
}

struct xdp *
xdp_open(const struct xdp_settings *settings, const struct xdp_layout *layout,
	 char error[XDP_ERROR_MAX])
{
	struct xdp *xdp = rte_zmalloc("xdp", sizeof(*xdp), RTE_CACHE_LINE_SIZE);
	if (xdp == NULL) {
		snprintf(error, XDP_ERROR_MAX, "out of memory: increase EAL memory (-m)");
		return NULL;
	}
	xdp->interface = settings->interface;
	xdp->layout = *layout;
	xdp->rx_queues = settings->interface.rx_queues;
	for (unsigned q = 0; q < XDP_PORT_QUEUES_MAX; q++)
		xdp->queues[q] = (struct xdp_queue){.next = q, .epoll_fd = -1};
	claims_init(&xdp->claims, &settings->addresses.networks);
	if (!open_parts(xdp, settings, error)) {
		xdp_close(xdp);
		return NULL;
	}
	log_notice("interface %s: driver %s, %s XDP, %u socket%s", xdp->interface.name,
		   xdp->interface.driver, xdp->is_native ? "native" : "generic", xdp->socket_count,
		   xdp->socket_count > 1 ? "s" : "");
	if (!xdp->is_native && xdp_is_virtual(&xdp->interface) &&
	    !xdp->sockets[0].takes_long_frames)
		log_warning(
			"interface %s: before Linux 6.6, generic XDP drops merged segments. If "
			"drop_port_full rises, run 'ethtool -K NIC gro off' for the NICs below it",
			xdp->interface.name);
	return xdp;
}

void
xdp_close(struct xdp *xdp)
{
	neighbours_stop(&xdp->neighbours);
	xdp_program_close(&xdp->program);
	syns_close(&xdp->syns);
	for (unsigned i = 0; i < xdp->socket_count; i++)
		xsk_close(&xdp->sockets[i]);
	for (unsigned q = 0; q < xdp->layout.queues; q++)
		if (xdp->queues[q].epoll_fd >= 0)
			close(xdp->queues[q].epoll_fd);
	claims_close(&xdp->claims);
	rte_free(xdp);
}

uint16_t
xdp_receive(struct xdp *xdp, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	struct xdp_queue *q = &xdp->queues[queue];
	unsigned first = q->next;
	unsigned sockets = atomic_load_explicit(&xdp->socket_count, memory_order_acquire);
	uint16_t count = 0;
	if (queue == 0 && unlikely(atomic_load(&xdp->syns.waiting) != 0))
		count = syns_receive(&xdp->syns, xdp->layout.pool, frames, max);
	do {
		struct xsk *xsk = &xdp->sockets[q->next];
		count = (uint16_t)(count +
				   xsk_receive(xsk, frames + count, (uint16_t)(max - count)));
		q->next += xdp->layout.queues;
		if (q->next >= sockets)
			q->next = queue;
	} while (count < max && q->next != first);
	return count;
}

uint16_t
xdp_send(struct xdp *xdp, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	return xsk_send(&xdp->sockets[queue], frames, count);
}
