/* app/net/port/port.c - configures and starts a port as planned by port_plan.c, and keeps frames
 * that the driver cannot take yet. */
#include "app/net/port/port.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_dev.h>
#include <rte_errno.h>
#include <rte_flow.h>
#include <rte_mbuf.h>
#include <rte_mbuf_pool_ops.h>
#include <rte_ring.h>

#include "app/net/port/isolate.h"
#include "app/net/port/lazy_pool.h"
#include "app/net/port/offload_probe.h"
#include "app/net/port/port_internal.h"
#include "app/net/port/xdp/sender.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/process/dpdk_compat.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/tsan.h"
#include "proto/base/compiler.h"
#include "proto/base/counter.h"
#include "proto/base/number.h"
#include "proto/inet/ipv6.h"
#include "proto/inet/mld.h"

#define POOL_CACHE 256
/* All caches together hold at most this share of a pool. It is less than what lies between "low"
 * and "very low" of app/net/tcp/pressure.c, so that filling caches cannot get a client reset. */
#define CACHES_SHARE 32
#define POOL_BURST   (POOL_CACHE + RTE_MEMPOOL_CACHE_MAX_SIZE) /* most that are taken at once */
#define CONTROL_SIZE (RTE_PKTMBUF_HEADROOM + 256)              /* for ARP, RST and pure ACK */
#define LINK_WAIT_MS 3000
#define FLUSH_TRIES  100
#define START_TRIES  100
#define START_GAP_US 10000

/* Takes a port's name or number. */
static bool
look_up(const char *name, uint16_t *port_id)
{
	int64_t number;
	if (!number_parse((const uint8_t *)name, strlen(name), &number))
		return rte_eth_dev_get_port_by_name(name, port_id) == 0;
	*port_id = (uint16_t)number;
	return number == *port_id && rte_eth_dev_is_valid_port(*port_id);
}

/* Writes what look_up() takes for each port, behind a blank. The ports of a device with several
 * have other names than that device. They are shown by number, because DPDK 26.11 is announced to
 * change rte_eth_dev_get_name_by_port(). */
static void
list_ports(char names[PORT_ERROR_MAX])
{
	struct rte_eth_dev_info info;
	names[0] = '\0';
	for (uint16_t id = 0; id < RTE_MAX_ETHPORTS; id++) {
		if (!rte_eth_dev_is_valid_port(id) || rte_eth_dev_info_get(id, &info) != 0)
			continue;
		const char *device = rte_dev_name(info.device);
		size_t len = strlen(names);
		uint16_t found;
		if (look_up(device, &found) && found == id)
			snprintf(names + len, PORT_ERROR_MAX - len, " %s", device);
		else
			snprintf(names + len, PORT_ERROR_MAX - len, " %u (on %s)", id, device);
	}
}

int
port_find(const char *name, uint16_t *port_id, char error[PORT_ERROR_MAX])
{
	char names[PORT_ERROR_MAX];
	if (name[0] != '\0' && look_up(name, port_id))
		return 0;
	list_ports(names);
	if (name[0] != '\0') {
		snprintf(error, PORT_ERROR_MAX, "no port is named %.40s: available ports:%.120s%s",
			 name, names,
			 strstr(name, "net_bonding") == NULL
				 ? ""
				 : ". A bond takes slave= before DPDK 23.11, and member= since");
		return -ENODEV;
	}
	for (*port_id = 0; *port_id < RTE_MAX_ETHPORTS; ++*port_id)
		if (rte_eth_dev_is_valid_port(*port_id) && bond_is_port(*port_id))
			return 0;
	*port_id = (uint16_t)rte_eth_find_next_owned_by(0, RTE_ETH_DEV_NO_OWNER);
	if (rte_eth_dev_count_avail() > 1)
		log_warning("EAL has several ports:%s. Using port %u; select another with --device",
			    names, *port_id);
	if (*port_id < RTE_MAX_ETHPORTS)
		return 0;
	/* eal_start() has seen a port, so it was taken away since. */
	snprintf(error, PORT_ERROR_MAX,
		 "the port disappeared because another process uses this --file-prefix: stop it, "
		 "or choose another prefix");
	return -ENODEV;
}

/* While one lcore is preempted in a dequeue, the ring's slots that others dequeue from do not
 * become free, and a pool loses mbufs that are put back into a full ring. So others may get ahead
 * of that lcore only by as many slots as the ring has to spare (head-tail distance,
 * rte_ring_rts.h). */
static void
limit_taking(struct rte_mempool *pool)
{
	struct rte_ring *ring = pool->pool_data;
	uint32_t spare = rte_ring_get_capacity(ring) - pool->size;
	uint32_t most = spare > POOL_BURST ? spare - POOL_BURST : 0;
	if (most < rte_ring_get_cons_htd_max(ring))
		rte_ring_set_cons_htd_max(ring, most);
}

/* An lcore's cache holds up to one and a half times its size, which no other lcore can take. */
static unsigned
cache_size(unsigned mbufs)
{
	unsigned size = mbufs / CACHES_SHARE / rte_lcore_count() * 2 / 3;
	return size < POOL_CACHE ? size : POOL_CACHE;
}

/* The usual ring of a pool has an lcore spin while another one is preempted in the middle of taking
 * mbufs, which lasts for a time slice where nodes share cores. This kind lets it go on. */
static struct rte_mempool *
create_pool(const char *name, unsigned count, unsigned cache, uint16_t private_size,
	    uint16_t data_size, int socket_id)
{
	if (mapping_is_chosen())
		return lazy_pool_create(name, count, cache, private_size, data_size);
	const char *ops = rte_mbuf_best_mempool_ops();
	bool usual = rte_mbuf_user_mempool_ops() == NULL && strcmp(ops, "ring_mp_mc") == 0;
	struct rte_mempool *pool =
		rte_pktmbuf_pool_create_by_ops(name, count, cache, private_size, data_size,
					       socket_id, usual ? "ring_mt_rts" : ops);
	if (pool != NULL && usual)
		limit_taking(pool);
	return pool;
}

static int
create_pools(struct port *port, uint16_t private_size, char error[PORT_ERROR_MAX])
{
	const struct port_plan *plan = &port->plan;
	char name[32];
	snprintf(name, sizeof(name), "data_%u", port->id);
	port->data_pool = create_pool(name, plan->data_mbufs, cache_size(plan->data_mbufs),
				      private_size, plan->mbuf_data_size, port->socket_id);
	snprintf(name, sizeof(name), "control_%u", port->id);
	port->control_pool = create_pool(name, plan->control_mbufs, POOL_CACHE, 0, CONTROL_SIZE,
					 port->socket_id);
	if (port->data_pool != NULL && port->control_pool != NULL) {
		tsan_show_pool(port->data_pool);
		tsan_show_pool(port->control_pool);
		return 0;
	}
	if (rte_errno == EINVAL) {
		snprintf(error, PORT_ERROR_MAX,
			 "DPDK lacks the mempool driver for %s: install it. The usual one is "
			 "librte_mempool_ring",
			 rte_mbuf_best_mempool_ops());
		return -EINVAL;
	}
	snprintf(error, PORT_ERROR_MAX,
		 "out of memory for %u mbufs of %u bytes: increase EAL memory (-m or hugepages), "
		 "or lower rx-mbufs",
		 plan->data_mbufs, plan->mbuf_data_size);
	return -ENOMEM;
}

/* net_virtio_user does not tell the size of its ring: it refuses the threshold if that is shorter
 * than the plan's, and frees late if it is longer. */
static int
set_up_tx_queue(const struct port *port, uint16_t queue, struct rte_eth_txconf conf)
{
	uint16_t size = port->plan.tx_descriptors;
	unsigned socket_id = (unsigned)port->socket_id;
	conf.tx_free_thresh = port->plan.tx_free_threshold;
	if (conf.tx_free_thresh != 0 &&
	    rte_eth_tx_queue_setup(port->id, queue, size, socket_id, &conf) == 0)
		return 0;
	return rte_eth_tx_queue_setup(port->id, queue, size, socket_id, NULL);
}

/* By default a full queue of ixgbe, igb or igc keeps its frames in the card's common buffer, where
 * they hold up those of all other queues. With one queue that buffer only adds room. A queue drops
 * frames only if they are counted, because nothing else would show the operator a short ring. */
static int
set_up_queues(struct port *port)
{
	const struct port_plan *plan = &port->plan;
	struct rte_eth_dev_info info;
	int rc = rte_eth_dev_info_get(port->id, &info);
	if (rc == 0 && plan->queues > 1 &&
	    (DPDK_COUNTS_QUEUE_ERRORS || !port_drops_by_queue(&info)))
		info.default_rxconf.rx_drop_en = 1;
	/* rte_ethdev.h prescribes this order. */
	for (uint16_t q = 0; q < plan->queues && rc == 0; q++)
		rc = set_up_tx_queue(port, q, info.default_txconf);
	for (uint16_t q = 0; q < plan->queues && rc == 0; q++)
		rc = rte_eth_rx_queue_setup(port->id, q, plan->rx_descriptors,
					    (unsigned)port->socket_id, &info.default_rxconf,
					    port->data_pool);
	return rc;
}

/* With -EAGAIN a driver asks for another attempt, and has not refused the configuration. */
static int
start_device(uint16_t port_id)
{
	int rc = rte_eth_dev_start(port_id);
	for (unsigned tries = 1; rc == -EAGAIN && tries < START_TRIES; tries++) {
		rte_delay_us_sleep(START_GAP_US);
		rc = rte_eth_dev_start(port_id);
	}
	return rc;
}

/* card_mtu: what the port had before it was first configured. */
static int
configure(struct port *port, uint16_t card_mtu, struct rss *rss)
{
	const struct port_plan *plan = &port->plan;
	struct rte_eth_conf conf = {
		.rxmode = {.offloads = plan->rx_offloads, .mtu = plan->mtu},
		.txmode = {.offloads = plan->tx_offloads},
	};
	conf.rxmode.max_lro_pkt_size = plan->rx_coalesced_max;
	conf.intr_conf = (struct rte_eth_intr_conf){
		.lsc = plan->link_events, .rxq = plan->rx_interrupts, .rmv = plan->removal_events};
	if (port->vhost.is_driver)
		vhost_hide_offloads(&conf);
	int rc = rss_configure(port->id, plan, &conf);
	if (rc == 0 && card_mtu != plan->mtu && plan->pci) {
		/* net_ena and net_gve tell their card only here; some drivers lack the function.
		 * Virtual devices are left out: they would change the kernel's interface. */
		rc = rte_eth_dev_set_mtu(port->id, plan->mtu);
		rc = rc == -ENOTSUP ? 0 : rc;
	}
	if (rc == 0)
		rc = set_up_queues(port);
	if (rc == 0)
		rc = start_device(port->id);
	if (rc == 0 && plan->isolated) /* key and queues are in a rule, which cannot be read */
		rss->result = plan->rss_hf != 0 ? RSS_UNREAD : RSS_OFF;
	else if (rc == 0)
		*rss = rss_program(port->id, plan);
	return rc;
}

/* Tries fewer queues while the device refuses: lcores can hand frames to one another. Returns the
 * first error if no number works. */
static int
configure_what_it_takes(struct port *port)
{
	uint16_t card_mtu = port->plan.mtu, wanted = port->plan.queues;
	rte_eth_dev_get_mtu(port->id, &card_mtu);
	int rc = configure(port, card_mtu, &port->rss), first = rc;
	while (rc < 0 && port->plan.queues > 1) {
		port->plan.queues = port_fewer_queues(port->plan.queues);
		if (port->plan.queues == 1)
			port->plan.rss_hf = 0;
		rc = configure(port, card_mtu, &port->rss);
	}
	if (rc == 0 && first < 0)
		log_notice("port %u: the device rejected %u queues (%s). Using %u, and "
			   "distributing frames to lcores in software",
			   port->id, wanted, rte_strerror(-first), port->plan.queues);
	return rc < 0 ? first : rc;
}

uint16_t
port_receive_from_tap(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	port->tap_handler(0);
	return rte_eth_rx_burst(port->id, queue, frames, max);
}

/* The driver sends its LACPDUs only inside a transmit burst, so an idle bond needs empty ones. The
 * lcore that may receive on a queue may also send on it. */
static uint16_t
receive_from_lacp(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t max)
{
	uint64_t now = clock_ticks();
	if (now >= port->queues[queue].lacp_at) {
		port->queues[queue].lacp_at = now + clock_ticks_per_us() * 1000 * BOND_LACP_MS;
		rte_eth_tx_burst(port->id, queue, frames, 0);
	}
	return rte_eth_rx_burst(port->id, queue, frames, max);
}

/* net_tap reads its descriptor only after a signal has told that a frame is there. The signal goes
 * to the process, so any thread may handle it, whenever that gets a core; until then polling finds
 * nothing. It is cheaper to call the signal handler before each burst than to take a signal for
 * each frame.
 */
static void
poll_without_signals(struct port *port)
{
	for (uint16_t q = 0; q < port->plan.queues; q++) {
		struct sigaction action;
		int fd = port->rx_fds[q], flags = fd < 0 ? -1 : fcntl(fd, F_GETFL);
		if (flags < 0 || (flags & O_ASYNC) == 0)
			continue;
		int number = fcntl(fd, F_GETSIG);
		if (sigaction(number > 0 ? number : SIGIO, NULL, &action) == 0 &&
		    action.sa_handler != SIG_IGN && fcntl(fd, F_SETFL, flags & ~O_ASYNC) == 0)
			port->tap_handler = action.sa_handler;
	}
	if (port->tap_handler != NULL)
		port->receive = port_receive_from_tap;
}

/* Some devices receive nothing until seconds after the start. If it takes even longer, peers have
 * to retransmit. */
static void
wait_for_link(uint16_t port_id)
{
	struct rte_eth_link link;
	for (unsigned ms = 0; ms < LINK_WAIT_MS; ms += 10) {
		if (rte_eth_link_get_nowait(port_id, &link) < 0 || link.link_status)
			return;
		rte_delay_us_sleep(10 * 1000);
	}
}

/* Neighbour discovery uses a few multicast groups. A device whose filter does not take them is
 * asked for all groups. One that has neither function usually has no filter. */
static void
join_groups(struct port *port)
{
	pthread_mutex_lock(&port->service_lock);
	struct packet_host host = {.ipv6 = port->plan.ipv6, .service_ipv6 = port->service_ipv6};
	port->lacks_groups = false;
	pthread_mutex_unlock(&port->service_lock);
	struct address groups[MLD_GROUPS_MAX + 1] = {ipv6_all_nodes};
	struct rte_ether_addr macs[countof(groups)];
	memcpy(host.mac.bytes, port->mac, MAC_SIZE);
	uint32_t count = 1 + mld_groups(&host, groups + 1);
	for (size_t i = 0; i < count; i++)
		memcpy(macs[i].addr_bytes, ipv6_group_mac(groups[i]).bytes, MAC_SIZE);
	int rc = rte_eth_dev_set_mc_addr_list(port->id, macs, count);
	if (rc < 0)
		rc = rte_eth_allmulticast_enable(port->id);
	if (rc < 0 && rc != -ENOTSUP)
		log_warning("port %u refuses to receive multicast (%s), so IPv6 neighbours may not "
			    "find this node. For a virtual function, set 'trust on' at its host",
			    port->id, rte_strerror(-rc));
}

void
port_set_service(struct port *port, struct address ipv6)
{
	if (address_equal(port->service_ipv6, ipv6) || port->uses_kernel || port->plan.isolated ||
	    address_is_none(port->plan.ipv6))
		return;
	pthread_mutex_lock(&port->service_lock);
	port->service_ipv6 = ipv6;
	port->lacks_groups = true;
	pthread_mutex_unlock(&port->service_lock);
	port_watch_hurry(&port->watch);
}

/* Since DPDK 26.07, iavf recovers from a reset without an event, and restores all but the table. */
static void
tend(void *device, bool was_reset)
{
	struct port *port = device;
	pthread_mutex_lock(&port->service_lock);
	bool lacks_groups = port->lacks_groups;
	pthread_mutex_unlock(&port->service_lock);
	if (lacks_groups)
		join_groups(port);
	if (was_reset && rss_restore(port->id, &port->plan, &port->rss))
		log_notice("Port %u has reset itself. Its RSS table was written again", port->id);
}

/* A port may drop unicast frames for other addresses than its own, as net_tap does since DPDK
 * 26.03. A driver without the function usually has no filter. */
static int
take_all_addresses(uint16_t port_id, char error[PORT_ERROR_MAX])
{
	int rc = rte_eth_promiscuous_enable(port_id);
	if (rc == 0)
		return 0;
	snprintf(error, PORT_ERROR_MAX,
		 "port %u refuses promiscuous mode (%s), which it needs to receive frames for "
		 "another MAC address: set mac-apart no in the profile",
		 port_id, rte_strerror(-rc));
	if (rc != -ENOTSUP)
		return rc;
	log_warning("%s", error);
	return 0;
}

/* Chooses the node's address, and makes the port receive the frames for it. */
static int
take_address(struct port *port, struct rte_ether_addr mac, char error[PORT_ERROR_MAX])
{
	/* ARP fails silently if both ends have the same address. On an isolated port the last octet
	 * stays: the next address may be that of the card's next port. */
	if (port->plan.isolated)
		mac.addr_bytes[0] ^= RTE_ETHER_LOCAL_ADMIN_ADDR;
	else
		mac.addr_bytes[5] ^= port->plan.mac_apart;
	if (memcmp(port->mac, mac.addr_bytes, sizeof(port->mac)) != 0)
		memcpy(port->mac, mac.addr_bytes, sizeof(port->mac));
	if (port->plan.isolated)
		return isolate_take(port->id, &port->plan, port->mac, error);
	if (!address_is_none(port->plan.ipv6))
		join_groups(port);
	return port->plan.mac_apart ? take_all_addresses(port->id, error) : 0;
}

static const char *
start_remedy(uint16_t port_id)
{
	struct rte_eth_dev_info info;
	if (rte_eth_dev_info_get(port_id, &info) == 0 &&
	    strcmp(info.driver_name, "net_af_xdp") == 0)
		return "if a killed node has left its xdp_prog on the interface, remove it with "
		       "'ip "
		       "link set NAME xdp off'. See drivers-config/net_af_xdp.conf";
	return "see drivers-config/";
}

/* The steps after the device was configured and started, which gave rc. */
static int
finish_start(struct port *port, int rc, char error[PORT_ERROR_MAX])
{
	struct rte_ether_addr mac;
	if (rc == 0 && rte_eth_fp_ops[port->id].rx_pkt_burst == NULL)
		rc = -ENOTSUP; /* net_gve starts a device with DQO queues, and cannot poll it */
	if (rc == 0)
		rc = rte_eth_macaddr_get(port->id, &mac);
	if (rc == 0)
		rc = bond_take_broadcasts(port->id, &port->bond);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX, "port %u failed to start: %s: %s", port->id,
			 rte_strerror(-rc), start_remedy(port->id));
		return rc;
	}
	rc = take_address(port, mac, error);
	if (rc < 0)
		return rc;
	for (uint16_t q = 0; q < PORT_QUEUES_MAX; q++)
		port->rx_fds[q] = port->plan.rx_interrupts && q < port->plan.queues
					  ? rte_eth_dev_rx_intr_ctl_q_get_fd(port->id, q)
					  : -1;
	poll_without_signals(port);
	if (port->vhost.is_driver)
		vhost_started(port);
	if (port->bond.lacp)
		port->receive = receive_from_lacp;
	return 0;
}

int
port_init(struct port *port, uint16_t id, int socket_id, const struct port_plan *plan,
	  uint16_t private_size, char error[PORT_ERROR_MAX])
{
	memset(port, 0, sizeof(*port));
	pthread_mutex_init(&port->service_lock, NULL);
	port->id = id;
	port->plan = *plan;
	port->socket_id = socket_id < 0 ? 0 : socket_id;
	return create_pools(port, private_size, error);
}

int
port_start(struct port *port, uint16_t port_id, const struct port_plan *plan, uint16_t private_size,
	   char error[PORT_ERROR_MAX])
{
	struct rte_eth_dev_info info;
	int rc =
		port_init(port, port_id, rte_eth_dev_socket_id(port_id), plan, private_size, error);
	if (rc == 0 && plan->isolated)
		rc = isolate_port(port_id, error);
	if (rc < 0)
		return rc;
	vhost_init(port);
	int configured = configure_what_it_takes(port);
	if (configured == 0) /* device_find() has reported what can fail here */
		bond_read(port_id, &port->bond);
	rc = finish_start(port, configured == 0 ? offload_probe(port) : configured, error);
	if (rc < 0) {
		if (configured == 0)
			port_stop(port);
		return rc;
	}
	wait_for_link(port_id);
	rc = rte_eth_dev_info_get(port_id, &info);
	if (rc == 0)
		rc = port_watch_start(&port->watch, port_id, &info);
	if (rc == 0)
		port_watch_tend(&port->watch, tend, port);
	for (uint16_t i = 0; i < port->bond.count && rc == 0; i++)
		rc = port_watch_add_member(&port->watch, port->bond.members[i], !port->bond.lacp);
	if (rc < 0)
		snprintf(error, PORT_ERROR_MAX, "port %u cannot be monitored: %s", port_id,
			 rte_strerror(-rc));
	return rc;
}

bool
port_halt(struct port *port)
{
	atomic_store(&port->halted, true);
	return atomic_load(&port->preparing) == 0;
}

static int
reset_and_start(struct port *port, char error[PORT_ERROR_MAX])
{
	struct rss rss; /* if the table differs now, lcores hand more frames on */
	if (port->plan.isolated)
		rte_flow_flush(port->id, NULL);
	int rc = rte_eth_dev_reset(port->id);
	if (rc == -ENOTSUP)
		rc = rte_eth_dev_stop(port->id);
	if (rc == 0)
		rc = bond_reset_members(&port->bond);
	if (rc < 0) {
		snprintf(error, PORT_ERROR_MAX, "port %u cannot be reset: %s", port->id,
			 rte_strerror(-rc));
		return rc;
	}
	rc = port->plan.isolated ? isolate_port(port->id, error) : 0;
	/* The device may have forgotten its MTU, whatever the library remembers. */
	return rc < 0 ? rc : finish_start(port, configure(port, RTE_ETHER_MTU, &rss), error);
}

int
port_restart(struct port *port, char error[PORT_ERROR_MAX])
{
	struct port_watch *watch = &port->watch;
	pthread_mutex_lock(&watch->driver);
	/* Cleared first, so that a reset that comes during this one is not lost. */
	enum port_loss loss = atomic_load(&watch->loss);
	if (loss != PORT_REMOVED)
		atomic_compare_exchange_strong(&watch->loss, &loss, PORT_HERE);
	int rc =
		port->xdp != NULL ? port_shared_restart(port, error) : reset_and_start(port, error);
	if (rc == 0) {
		counter_add(&port->restarts, 1);
		atomic_store(&port->halted, false);
		atomic_fetch_add(&watch->came_up, 1);
	} else {
		port_watch_lose(watch, PORT_RESET);
	}
	pthread_mutex_unlock(&watch->driver);
	return rc;
}

void
port_stop(struct port *port)
{
	for (uint16_t q = 0; q < port->plan.queues; q++)
		rte_pktmbuf_free_bulk(port->queues[q].backlog, port->queues[q].backlog_count);
	port_watch_stop(&port->watch);
	if (port->xdp != NULL)
		port_shared_stop(port);
	if (port->uses_kernel)
		return;
	rte_eth_dev_stop(port->id);
	rte_eth_dev_close(port->id);
}

void
port_mark_long(const struct port *port, struct rte_mbuf *frame)
{
	bool ipv6 = (frame->ol_flags & RTE_MBUF_F_TX_IPV6) != 0;
	frame->ol_flags = RTE_MBUF_F_TX_TCP_SEG | RTE_MBUF_F_TX_TCP_CKSUM |
			  (ipv6 ? RTE_MBUF_F_TX_IPV6 : RTE_MBUF_F_TX_IPV4);
	if (!ipv6 && (port->plan.tx_offloads & RTE_ETH_TX_OFFLOAD_IPV4_CKSUM))
		frame->ol_flags |= RTE_MBUF_F_TX_IP_CKSUM;
}

bool
port_prepare_long(void *port, struct rte_mbuf *frame)
{
	struct port *p = port;
	port_mark_long(p, frame);
	if (p->xdp != NULL) {
		sender_prepare_long(frame);
		return true;
	}
	if (p->vhost.is_driver) {
		vhost_prepare_long(frame);
		return true;
	}
	/* Drivers read their queue here, and the caller holds no queue's lock. Sequentially
	 * consistent, as in port_halt(): one of the two sees the other. */
	atomic_fetch_add(&p->preparing, 1);
	bool prepared = !atomic_load(&p->halted) && rte_eth_tx_prepare(p->id, 0, &frame, 1) == 1;
	atomic_fetch_sub(&p->preparing, 1);
	return prepared;
}

NOINLINE uint16_t
port_after_rx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	if (atomic_load_explicit(&port->is_captured, memory_order_relaxed))
		capture_frames(port, queue, frames, count, false);
	if (port->vlan == 0)
		return count;
	uint16_t ours = vlan_untag(port->vlan, frames, count);
	atomic_fetch_add_explicit(&port->alien, (uint64_t)(count - ours), memory_order_relaxed);
	return ours;
}

NOINLINE void
port_before_tx(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	if (port->vlan != 0)
		vlan_tag(port->vlan, frames, count);
	if (atomic_load_explicit(&port->is_captured, memory_order_relaxed))
		capture_frames(port, queue, frames, count, true);
}

void
port_backlog(struct port *port, uint16_t queue, struct rte_mbuf **frames, uint16_t count)
{
	struct port_queue *q = &port->queues[queue];
	uint32_t waiting = port_backlog_count(port, queue), room = PORT_BACKLOG_MAX - waiting;
	uint32_t kept = count < room ? count : room;
	if (kept > 0)
		memcpy(&q->backlog[waiting], frames, kept * sizeof(frames[0]));
	waiting += kept;
	if (kept < count) {
		counter_add(&q->tx_lost, count - kept);
		rte_pktmbuf_free_bulk(frames + kept, count - kept);
	}
	uint16_t sent = port_offer(port, queue, q->backlog, (uint16_t)waiting);
	counter_add(&q->offers, 1);
	counter_add(&q->taken, sent);
	waiting -= sent;
	memmove(q->backlog, q->backlog + sent, waiting * sizeof(q->backlog[0]));
	atomic_store_explicit(&q->backlog_count, waiting, memory_order_relaxed);
}

void
port_flush(struct port *port, uint16_t queue)
{
	for (unsigned i = 0; i < FLUSH_TRIES && port->queues[queue].backlog_count > 0; i++) {
		port_backlog(port, queue, NULL, 0);
		rte_delay_us_sleep(10);
	}
}
