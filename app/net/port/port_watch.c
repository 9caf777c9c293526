/* app/net/port/port_watch.c - two callbacks, and a thread that polls link and counters. */
#include "app/net/port/port_watch.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <rte_bus.h>
#include <rte_dev.h>
#include <rte_ethdev.h>

#include "app/sys/threads/log.h"
#include "app/sys/threads/thread.h"

#define US_PER_S        1000000
#define LOG_INTERVAL_US 60000000 /* dropped frames are worth a line a minute */

void
port_watch_lose(struct port_watch *watch, enum port_loss loss)
{
	enum port_loss here = PORT_HERE;
	if (loss == PORT_REMOVED)
		atomic_store(&watch->loss, loss);
	else
		atomic_compare_exchange_strong(&watch->loss, &here, loss);
}

static const enum rte_eth_event_type port_events[] = {
	RTE_ETH_EVENT_INTR_RMV, RTE_ETH_EVENT_INTR_RESET, RTE_ETH_EVENT_ERR_RECOVERING,
	RTE_ETH_EVENT_RECOVERY_SUCCESS, RTE_ETH_EVENT_RECOVERY_FAILED};

/* A driver that has recovered by itself need not have kept multicast groups and flow rules, so the
 * port is restarted as after a reset. After a failed recovery it can only be closed. */
static int
on_port_event(uint16_t, enum rte_eth_event_type type, void *port_watch, void *)
{
	struct port_watch *watch = port_watch;
	bool is_gone = type == RTE_ETH_EVENT_INTR_RMV || type == RTE_ETH_EVENT_RECOVERY_FAILED;
	if (type != RTE_ETH_EVENT_ERR_RECOVERING)
		port_watch_lose(watch, is_gone ? PORT_REMOVED : PORT_RESET);
	atomic_store(&watch->recovering, type == RTE_ETH_EVENT_ERR_RECOVERING);
	return 0;
}

/* vfio-pci asks for the card back before the kernel takes it away, and waits until we end. */
static void
on_card_event(const char *, enum rte_dev_event_type type, void *watch)
{
	if (type == RTE_DEV_EVENT_REMOVE)
		port_watch_lose(watch, PORT_REMOVED);
}

static bool
is_on_bus(const struct rte_eth_dev_info *info, const char *name)
{
	const struct rte_bus *bus = info->device != NULL ? rte_dev_bus(info->device) : NULL;
	return bus != NULL && strcmp(rte_bus_name(bus), name) == 0;
}

bool
port_is_card(const struct rte_eth_dev_info *info)
{
	return is_on_bus(info, "pci");
}

bool
port_drops_by_queue(const struct rte_eth_dev_info *info)
{
	return strcmp(info->driver_name, "net_ixgbe") == 0;
}

static bool
is_nic(uint16_t id)
{
	struct rte_eth_dev_info info;
	return rte_eth_dev_info_get(id, &info) == 0 &&
	       (port_is_card(&info) || is_on_bus(&info, "vmbus"));
}

bool
port_has_nic(uint16_t id, const struct bond *bond)
{
	for (uint16_t i = 0; i < bond->count; i++)
		if (is_nic(bond->members[i]))
			return true;
	return is_nic(id);
}

/* Returns the sum of the receive queues' error counters. */
static uint64_t
queue_errors(uint16_t id)
{
	int count = rte_eth_xstats_get_names(id, NULL, 0);
	if (count <= 0)
		return 0;
	struct rte_eth_xstat_name *names = calloc(count, sizeof(*names));
	struct rte_eth_xstat *values = calloc(count, sizeof(*values));
	uint64_t sum = 0;
	if (names != NULL && values != NULL &&
	    rte_eth_xstats_get_names(id, names, count) == count &&
	    rte_eth_xstats_get(id, values, count) == count)
		for (int i = 0; i < count; i++)
			if (fnmatch("rx_q[0-9]*_errors", names[i].name, 0) == 0)
				sum += values[i].value;
	free(names);
	free(values);
	return sum;
}

static uint64_t
found_ring_full(const struct port_watch *watch, const struct rte_eth_stats *stats)
{
	return stats->imissed + (watch->drops_by_queue ? queue_errors(watch->id) : 0);
}

unsigned
port_watch_take(struct port_watch *watch, const struct rte_eth_link *link,
		const struct rte_eth_stats *stats, uint64_t now_us)
{
	unsigned news = 0;
	bool up = link->link_status == RTE_ETH_LINK_UP, was_up = !watch->polled || watch->up;
	if (stats != NULL) {
		watch->ring_full = found_ring_full(watch, stats);
		watch->no_mbuf = stats->rx_nombuf;
		watch->damaged = stats->ierrors;
	}
	uint64_t drops = watch->ring_full + watch->no_mbuf;
	if (up != was_up)
		news = up ? PORT_LINK_UP : PORT_LINK_DOWN;
	if (up && !was_up)
		atomic_fetch_add_explicit(&watch->came_up, 1, memory_order_relaxed);
	if (drops < watch->logged) /* a reset has cleared the device's counters */
		watch->logged = 0;
	if (drops > watch->logged && now_us >= watch->log_at_us) {
		news |= PORT_DROPS;
		watch->log_at_us = now_us + LOG_INTERVAL_US;
	}
	watch->polled = true;
	watch->up = up;
	watch->mbps = up && link->link_speed != RTE_ETH_SPEED_NUM_UNKNOWN ? link->link_speed : 0;
	return news;
}

static void
log_news(struct port_watch *watch, unsigned news)
{
	uint64_t drops = watch->ring_full + watch->no_mbuf;
	if (news & PORT_LINK_DOWN)
		log_warning("The link of port %u is down: check the cable and the link partner",
			    watch->id);
	if (news & PORT_LINK_UP)
		log_notice("The link of port %u is up: %u Mbit/s", watch->id, watch->mbps);
	if (news & PORT_DROPS) {
		log_warning(
			"Port %u dropped %lu frames since the last report because the receive ring "
			"was full. Check busy_share in INFO, and rx-ring in drivers-config/",
			watch->id, drops - watch->logged);
		watch->logged = drops;
	}
}

static void
poll_member(struct port_watch *watch, struct watched_port *member)
{
	struct rte_eth_link link;
	if (rte_eth_link_get_nowait(member->id, &link) < 0 ||
	    member->is_down == (link.link_status == RTE_ETH_LINK_DOWN))
		return;
	member->is_down = !member->is_down;
	if (member->is_down)
		log_warning(
			"The link of bond member %u is down: check the cable and the link partner",
			member->id);
	else
		log_notice("The link of bond member %u is up", member->id);
	if (member->announces)
		atomic_fetch_add_explicit(&watch->came_up, 1, memory_order_relaxed);
}

/* A driver need not have either function. Without the first, link stays as it is. Returns whether
 * stats was filled in. */
static bool
ask_driver(struct port_watch *watch, struct rte_eth_link *link, struct rte_eth_stats *stats)
{
	struct rte_eth_link told;
	for (unsigned i = 1; i < watch->port_count; i++)
		poll_member(watch, &watch->ports[i]);
	if (rte_eth_link_get_nowait(watch->id, &told) == 0)
		*link = told;
	return rte_eth_stats_get(watch->id, stats) == 0;
}

static void
poll_port(struct port_watch *watch, uint64_t now_us)
{
	struct rte_eth_link link = {.link_status = RTE_ETH_LINK_UP};
	struct rte_eth_stats stats = {0};
	for (struct watched_port *p = watch->ports; p < watch->ports + watch->port_count; p++)
		if (p->card[0] != '\0' && !card_present(p->card, CARD_SYSFS))
			port_watch_lose(watch, PORT_REMOVED);
	if (watch->probe != NULL)
		watch->probe(watch->device, &link, &stats);
	if (atomic_load(&watch->loss) != PORT_HERE)
		return;
	bool has_stats = watch->probe != NULL;
	if (atomic_load(&watch->recovering)) /* no function of the driver may be called meanwhile */
		link.link_status = RTE_ETH_LINK_DOWN;
	else if (watch->probe == NULL)
		has_stats = ask_driver(watch, &link, &stats);
	log_news(watch, port_watch_take(watch, &link, has_stats ? &stats : NULL, now_us));
	if (watch->tend != NULL && !atomic_load(&watch->recovering))
		watch->tend(watch->device, has_stats && stats.ipackets < watch->received);
	if (has_stats)
		watch->received = stats.ipackets;
}

static void *
poll_each_second(void *port_watch)
{
	struct port_watch *watch = port_watch;
	struct timespec at;
	pthread_mutex_lock(&watch->driver);
	while (!watch->stopping) {
		clock_gettime(CLOCK_MONOTONIC, &at);
		if (atomic_load(&watch->loss) == PORT_HERE)
			poll_port(watch, (uint64_t)at.tv_sec * US_PER_S);
		clock_gettime(CLOCK_MONOTONIC, &at); /* a slow poll must still release the mutex */
		at.tv_sec++;
		if (!atomic_exchange(&watch->is_hurried, false))
			pthread_cond_clockwait(&watch->wake, &watch->driver, CLOCK_MONOTONIC, &at);
	}
	pthread_mutex_unlock(&watch->driver);
	return NULL;
}

static int
start_thread(struct port_watch *watch)
{
	int rc = thread_start(&watch->thread, "pollis-port", poll_each_second, watch);
	watch->started = rc == 0;
	return rc;
}

static void
listen_to(struct port_watch *watch, uint16_t id, const struct rte_eth_dev_info *info,
	  bool announces)
{
	pthread_mutex_lock(&watch->driver);
	struct watched_port *port = &watch->ports[watch->port_count++];
	port->id = id;
	port->announces = announces;
	if (port_is_card(info))
		snprintf(port->card, sizeof(port->card), "%s", rte_dev_name(info->device));
	pthread_mutex_unlock(&watch->driver);
	for (size_t i = 0; i < countof(port_events); i++)
		rte_eth_dev_callback_register(id, port_events[i], on_port_event, watch);
	if (port->card[0] != '\0')
		rte_dev_event_callback_register(port->card, on_card_event, watch);
}

int
port_watch_start(struct port_watch *watch, uint16_t id, const struct rte_eth_dev_info *info)
{
	*watch = (struct port_watch){
		.id = id, .driver = PTHREAD_MUTEX_INITIALIZER, .wake = PTHREAD_COND_INITIALIZER};
	watch->drops_by_queue = port_drops_by_queue(info);
	int rc = start_thread(watch);
	if (rc == 0)
		listen_to(watch, id, info, false);
	return rc;
}

int
port_watch_add_member(struct port_watch *watch, uint16_t id, bool announces)
{
	struct rte_eth_dev_info info;
	int rc = rte_eth_dev_info_get(id, &info);
	if (rc == 0)
		listen_to(watch, id, &info, announces);
	return rc;
}

int
port_watch_start_probing(struct port_watch *watch, port_probe *probe, void *device)
{
	*watch = (struct port_watch){.probe = probe,
				     .device = device,
				     .driver = PTHREAD_MUTEX_INITIALIZER,
				     .wake = PTHREAD_COND_INITIALIZER};
	return start_thread(watch);
}

void
port_watch_tend(struct port_watch *watch, port_tend *tend, void *device)
{
	pthread_mutex_lock(&watch->driver);
	watch->tend = tend;
	watch->device = device;
	pthread_mutex_unlock(&watch->driver);
}

void
port_watch_hurry(struct port_watch *watch)
{
	atomic_store(&watch->is_hurried, true);
	pthread_cond_signal(&watch->wake);
}

void
port_watch_stop(struct port_watch *watch)
{
	if (!watch->started)
		return;
	for (struct watched_port *p = watch->ports; p < watch->ports + watch->port_count; p++) {
		for (size_t i = 0; i < countof(port_events); i++)
			rte_eth_dev_callback_unregister(p->id, port_events[i], on_port_event,
							watch);
		if (p->card[0] != '\0')
			rte_dev_event_callback_unregister(p->card, on_card_event, watch);
	}
	pthread_mutex_lock(&watch->driver);
	watch->stopping = true;
	pthread_cond_signal(&watch->wake);
	pthread_mutex_unlock(&watch->driver);
	pthread_join(watch->thread, NULL);
	watch->started = false;
}

bool
port_watch_queue_hangs(struct queue_progress *progress, uint64_t offers, uint64_t taken)
{
	bool refused = offers != progress->offers && taken == progress->taken;
	*progress = (struct queue_progress){offers, taken, refused ? progress->checks + 1 : 0};
	return progress->checks >= PORT_HUNG_CHECKS;
}
