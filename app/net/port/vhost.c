/* app/net/port/vhost.c - follows the client of a net_vhost, in a callback from DPDK's thread. */
#include "app/net/port/vhost.h"

#include <dlfcn.h>
#include <string.h>

#include <rte_kvargs.h>
#ifdef RTE_LIB_VHOST
#include <rte_vhost.h>
#endif

#include "app/net/port/port.h"
#include "app/net/port/xdp/sender.h"
#include "proto/base/counter.h"

#define RX_OFFLOADS (RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_SCATTER)
#define SENDS_LONG  (RTE_BIT64(VIRTIO_NET_F_HOST_TSO4) | RTE_BIT64(VIRTIO_NET_F_HOST_TSO6))
#define TAKES_LONG                                                                                 \
	(RTE_BIT64(VIRTIO_NET_F_GUEST_TSO4) | RTE_BIT64(VIRTIO_NET_F_GUEST_TSO6) |                 \
	 RTE_BIT64(VIRTIO_NET_F_GUEST_CSUM) | RTE_BIT64(VIRTIO_NET_F_MRG_RXBUF))
#define LONG_RING_MIN 128 /* buffers of 1,500 bytes, so that two long frames fit */
#define LONG_STEP     2   /* frames that are received at once while long ones arrive */
#define BURST_MBUFS   48u /* no further step follows so many */

static bool
is_vhost(const struct rte_eth_dev_info *info)
{
	return strcmp(info->driver_name, "net_vhost") == 0;
}

void
vhost_describe(struct rte_eth_dev_info *info)
{
	if (!is_vhost(info))
		return;
	info->tx_offload_capa |= RTE_ETH_TX_OFFLOAD_TCP_TSO;
	info->rx_offload_capa |= RX_OFFLOADS;
}

void
vhost_hide_offloads(struct rte_eth_conf *conf)
{
	conf->txmode.offloads &= ~RTE_ETH_TX_OFFLOAD_TCP_TSO;
	conf->rxmode.offloads &= ~RX_OFFLOADS;
}

/* The driver copies what it receives. A full burst of long frames has 2 MB, and would have left the
 * cache before it is read. */
static uint16_t
receive(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	bool *gets_long = &port->queues[queue].gets_long;
	uint16_t count = 0, wanted, got;
	unsigned mbufs = 0;
	do {
		wanted = *gets_long ? (uint16_t)RTE_MIN(LONG_STEP, max - count) : max;
		got = rte_eth_rx_burst(port->id, queue, frames + count, wanted);
		for (uint16_t i = 0; i < got; i++)
			mbufs += frames[count++]->nb_segs;
	} while (got == wanted && count < max && mbufs < BURST_MBUFS);
	if (count > 0)
		*gets_long = mbufs >= 2u * count;
	return count;
}

/* A Linux guest that forwards the frame needs the length in the sum of the pseudo-header. DPDK
 * replaces that sum with one without the length, unless the headers lie in several mbufs. */
void
vhost_prepare_long(struct rte_mbuf *frame)
{
	sender_prepare_long(frame);
	struct rte_mbuf *rest = rte_pktmbuf_alloc(frame->pool);
	if (rest == NULL)
		return; /* at worst the frame is lost behind the guest, and TCP sends it again */
	rest->data_off = frame->data_off;
	rest->data_len = (uint16_t)(frame->data_len - frame->l2_len);
	memcpy(rte_pktmbuf_mtod(rest, void *),
	       rte_pktmbuf_mtod_offset(frame, void *, frame->l2_len), rest->data_len);
	rest->next = frame->next;
	frame->next = rest;
	frame->data_len = frame->l2_len;
	frame->nb_segs++;
}

/* A long frame that was built for the previous client could block the queue for ever. */
uint16_t
vhost_offer_short(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	uint16_t fit = 0;
	while (fit < count && (frames[fit]->ol_flags & RTE_MBUF_F_TX_TCP_SEG) == 0)
		fit++;
	uint16_t sent = rte_eth_tx_burst(port->id, queue, frames, fit);
	if (sent < fit || sent == count)
		return sent;
	rte_pktmbuf_free(frames[sent]);
	counter_add(&port->queues[queue].tx_lost, 1);
	return sent + 1;
}

/* The driver is a plugin, which the node does not link. */
static void *
driver_symbol(const struct rte_eth_dev_info *info, const char *name)
{
	Dl_info library;
	void *handle = dladdr(rte_dev_driver(info->device), &library) != 0
			       ? dlopen(library.dli_fname, RTLD_NOW | RTLD_NOLOAD)
			       : NULL;
	return handle != NULL ? dlsym(handle, name) : NULL;
}

void
vhost_init(struct port *port)
{
	struct rte_eth_dev_info info;
	if (rte_eth_dev_info_get(port->id, &info) < 0 || !is_vhost(&info))
		return;
	port->vhost = (struct vhost){
		.is_driver = true,
		.refuses_long = true,
		.client_of = driver_symbol(&info, "rte_eth_vhost_get_vid_from_port_id"),
		.lock = PTHREAD_MUTEX_INITIALIZER};
	if (port->plan.rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO)
		port->receive = receive;
}

#ifdef RTE_LIB_VHOST
static bool
client_takes_long(const struct port *port)
{
	struct rte_eth_link link;
	struct rte_vhost_vring ring;
	uint64_t features;
	if (rte_eth_link_get_nowait(port->id, &link) < 0 || !link.link_status)
		return false;
	int client = port->vhost.client_of(port->id);
	return client >= 0 && rte_vhost_get_negotiated_features(client, &features) == 0 &&
	       (features & TAKES_LONG) == TAKES_LONG &&
	       rte_vhost_get_vhost_vring(client, 0, &ring) == 0 && ring.size >= LONG_RING_MIN;
}

static void
follow_client(struct port *port)
{
	pthread_mutex_lock(&port->vhost.lock);
	port->vhost.refuses_long = !client_takes_long(port);
	pthread_mutex_unlock(&port->vhost.lock);
}

static int
on_link(uint16_t, enum rte_eth_event_type, void *port, void *)
{
	follow_client(port);
	return 0;
}

/* The device's own arguments for long frames take precedence. */
static void
offer_coalescing(uint16_t id)
{
	struct rte_eth_dev_info info;
	if (rte_eth_dev_info_get(id, &info) < 0)
		return;
	struct rte_kvargs *arguments = rte_kvargs_parse(rte_dev_devargs(info.device)->args, NULL);
	const char *path = rte_kvargs_get(arguments, "iface");
	if (path != NULL && rte_kvargs_get(arguments, "tso") == NULL &&
	    rte_kvargs_get(arguments, "ext-buffer") == NULL)
		rte_vhost_driver_enable_features(path, SENDS_LONG);
	rte_kvargs_free(arguments);
}

void
vhost_started(struct port *port)
{
	if (port->plan.rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO)
		offer_coalescing(port->id);
	if (port->vhost.client_of != NULL &&
	    rte_eth_dev_callback_register(port->id, RTE_ETH_EVENT_INTR_LSC, on_link, port) == 0)
		follow_client(port); /* it may have connected before the start */
}
#else
/* A DPDK that was built without the library has no net_vhost either. */
void
vhost_started(struct port *)
{
}
#endif
