/* app/net/port/vhost.h - TSO and LRO on net_vhost.
 *
 * The driver passes frames of many TCP segments both ways, but reports neither offload, because
 * they depend on its client. So the port follows what each client has negotiated.
 */
#pragma once
#include <pthread.h>
#include <stdint.h>

struct port;
struct rte_eth_conf;
struct rte_eth_dev_info;
struct rte_mbuf;

struct vhost {
	bool is_driver;
	_Atomic bool refuses_long; /* there is no client that takes frames of several segments */
	int (*client_of)(uint16_t port_id);
	pthread_mutex_t lock; /* DPDK's thread cannot free a client while this is held */
};

/* These two do nothing for other drivers. The first adds the offloads to a description. */
void vhost_describe(struct rte_eth_dev_info *info);
void vhost_init(struct port *port);

/* Removes the offloads that the driver would refuse. */
void vhost_hide_offloads(struct rte_eth_conf *conf);
/* Call this after each start of the device. */
void vhost_started(struct port *port);
/* For port_prepare_long(). */
void vhost_prepare_long(struct rte_mbuf *frame);
/* As port_offer(), while refuses_long is set. */
uint16_t vhost_offer_short(struct port *port, uint16_t queue, struct rte_mbuf **frames,
			   uint16_t count);
