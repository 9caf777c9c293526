/* tests/lab/faulty_port.c - makes a tap misbehave like a card. A test preloads this library into a
 * node, and creates files in the folder that POLLIS_PORT_FAULTS names:
 *
 *     reset, remove   the driver reports that event once, and deletes the file; after a reset the
 *                     port neither receives nor sends until it is started again
 *     hang            as reset, but without an event
 *     broken          rte_eth_dev_reset() fails while the file exists
 *     new-mac         the port has another address while the file exists
 *     slow            rte_eth_stats_get() blocks while the file exists, and creates "blocked"
 *     card            at start: the port claims to be on the PCI bus
 *     slow-start      rte_eth_dev_start() blocks while the file exists, and creates "starting"
 *     no-link         the port reports that its link is down while the file exists
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include <rte_bus.h>
#include <rte_ethdev.h>

#define REAL(name) ((typeof(&(name)))dlsym(RTLD_NEXT, #name))
#define POLL_US    10000

#pragma weak rte_eth_fp_ops /* stock servers beside the node load this library too */

static struct {
	int folder;
	uint16_t port_id;
	rte_eth_dev_cb_fn callback;
	void *argument;
} faults;

__attribute__((constructor)) static void
open_folder(void)
{
	const char *folder = getenv("POLLIS_PORT_FAULTS"); // NOLINT(concurrency-mt-unsafe)
	faults.folder = folder != NULL ? open(folder, O_DIRECTORY | O_CLOEXEC) : -1;
}

static bool
exists(const char *name)
{
	return faccessat(faults.folder, name, F_OK, 0) == 0;
}

static uint16_t
no_frames(void *queue, struct rte_mbuf **frames, uint16_t count)
{
	(void)queue, (void)frames, (void)count;
	return 0;
}

/* rte_eth_dev_start() puts the driver's functions back. */
static void
go_dead(void)
{
	rte_eth_fp_ops[faults.port_id].rx_pkt_burst = no_frames;
	rte_eth_fp_ops[faults.port_id].tx_pkt_burst = no_frames;
}

static void
strike(const char *name, enum rte_eth_event_type event)
{
	if (!exists(name))
		return;
	go_dead();
	if (event != RTE_ETH_EVENT_UNKNOWN)
		faults.callback(faults.port_id, event, faults.argument, NULL);
	unlinkat(faults.folder, name, 0);
}

static void *
watch_folder(void *unused)
{
	while (usleep(POLL_US) == 0 || errno == EINTR) {
		strike("reset", RTE_ETH_EVENT_INTR_RESET);
		strike("remove", RTE_ETH_EVENT_INTR_RMV);
		strike("hang", RTE_ETH_EVENT_UNKNOWN);
	}
	return unused;
}

int
rte_eth_dev_callback_register(uint16_t port_id, enum rte_eth_event_type event,
			      rte_eth_dev_cb_fn cb_fn, void *cb_arg)
{
	pthread_t thread;
	if (event == RTE_ETH_EVENT_INTR_RESET) {
		faults.port_id = port_id;
		faults.callback = cb_fn;
		faults.argument = cb_arg;
		if (pthread_create(&thread, NULL, watch_folder, NULL) != 0)
			abort();
	}
	return REAL(rte_eth_dev_callback_register)(port_id, event, cb_fn, cb_arg);
}

int
rte_eth_dev_reset(uint16_t port_id)
{
	return exists("broken") ? -EAGAIN : REAL(rte_eth_dev_reset)(port_id);
}

int
rte_eth_macaddr_get(uint16_t port_id, struct rte_ether_addr *mac_addr)
{
	int rc = REAL(rte_eth_macaddr_get)(port_id, mac_addr);
	/* The plan is made by now. From here on the node would look for a card in sysfs. */
	unlinkat(faults.folder, "card", 0);
	if (exists("new-mac"))
		mac_addr->addr_bytes[3] ^= 0xff;
	return rc;
}

static void
block_while(const char *name, const char *sign)
{
	while (exists(name)) {
		close(openat(faults.folder, sign, O_CREAT | O_WRONLY | O_CLOEXEC, 0644));
		usleep(POLL_US);
	}
}

int
rte_eth_stats_get(uint16_t port_id, struct rte_eth_stats *stats)
{
	block_while("slow", "blocked");
	return REAL(rte_eth_stats_get)(port_id, stats);
}

int
rte_eth_dev_start(uint16_t port_id)
{
	block_while("slow-start", "starting");
	return REAL(rte_eth_dev_start)(port_id);
}

int
rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link)
{
	int rc = REAL(rte_eth_link_get_nowait)(port_id, link);
	if (exists("no-link"))
		link->link_status = RTE_ETH_LINK_DOWN;
	return rc;
}

const char *
rte_bus_name(const struct rte_bus *bus)
{
	return exists("card") ? "pci" : REAL(rte_bus_name)(bus);
}
