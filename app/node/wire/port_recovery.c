/* app/node/wire/port_recovery.c - the states of port_recovery.h. */
#include "app/node/wire/port_recovery.h"

#include <errno.h>

#include <rte_errno.h>
#include <rte_timer.h>

#include "app/sys/threads/log.h"

#define CHECK_US 1000000
#define RETRY_US 250000

static uint64_t
frames_taken(const struct port *port)
{
	uint64_t taken = 0;
	for (uint16_t q = 0; q < port->plan.queues; q++)
		taken += port->queues[q].taken;
	return taken;
}

/* Only a NIC can hang. The peer of a virtual device may pause, and a restart would not help. After
 * each start, a bond with LACP keeps our announcement waiting until the switch has agreed. */
static bool
can_hang(const struct port_recovery *recovery, const struct port *port)
{
	return port->plan.has_nic && port->watch.up &&
	       (!port->bond.lacp || frames_taken(port) != recovery->taken_at_start);
}

static void
check_queues(struct port_recovery *recovery, struct port *port)
{
	bool is_watched = can_hang(recovery, port);
	for (uint16_t q = 0; q < port->plan.queues; q++) {
		struct queue_progress *progress = &recovery->queues[q];
		if (!is_watched)
			*progress = (struct queue_progress){0};
		else if (port_watch_queue_hangs(progress, port->queues[q].offers,
						port->queues[q].taken))
			port_watch_lose(&port->watch, PORT_HUNG);
	}
}

static enum port_health
give_up(const struct port *port, const char *why)
{
	log_warning("Port %u %s. Saving and shutting down so that a replica can take over. Restart "
		    "the node when the NIC is available",
		    port->id, why);
	return PORT_GONE;
}

/* The driver may have made new descriptors for its interrupts. Closed ones have left the sets. */
static void
watch_descriptors(struct wire *wire)
{
	for (uint16_t q = 0; q < wire->port->plan.queues; q++) {
		int fd = wire->port->rx_fds[q];
		int rc = fd < 0 ? 0 : idle_add_fd(wire->idles[wire->queues[q].poller], fd);
		if (rc < 0 && rc != -EEXIST)
			log_warning(
				"Queue %u no longer wakes its lcore (%s): expect higher latency", q,
				rte_strerror(-rc));
	}
}

static enum port_health
restart(struct port_recovery *recovery, struct wire *wire, uint64_t now_us)
{
	struct port *port = wire->port;
	char error[PORT_ERROR_MAX];
	if (now_us >= recovery->give_up_at_us)
		return give_up(port, "cannot be restarted");
	if (now_us < recovery->next_at_us || !wire_seize(wire) || !port_halt(port))
		return PORT_DOWN;
	if (port_restart(port, error) < 0) {
		if (recovery->failures++ == 0)
			log_warning("%s. Retrying for %u s", error, PORT_RECOVERY_US / 1000000);
		recovery->next_at_us = now_us + RETRY_US;
		return PORT_DOWN;
	}
	*recovery = (struct port_recovery){.next_at_us = now_us + CHECK_US,
					   .taken_at_start = frames_taken(port)};
	watch_descriptors(wire);
	wire_release(wire);
	log_notice("Port %u was restarted. Keys and connections were kept", port->id);
	return PORT_WORKS;
}

enum port_health
port_recovery_turn(struct port_recovery *recovery, struct wire *wire, uint64_t now_us)
{
	struct port *port = wire->port;
	if (!port->watch.started || recovery->health == PORT_GONE)
		return recovery->health;
	if (recovery->health == PORT_WORKS && now_us >= recovery->next_at_us) {
		recovery->next_at_us = now_us + CHECK_US;
		rte_timer_manage(); /* net_ena finds out by a timer that its device hangs */
		check_queues(recovery, port);
	}
	enum port_loss loss = atomic_load_explicit(&port->watch.loss, memory_order_relaxed);
	if (loss == PORT_REMOVED) {
		recovery->health = give_up(port, "was removed");
	} else if (recovery->health == PORT_DOWN) {
		recovery->health = restart(recovery, wire, now_us);
	} else if (loss != PORT_HERE) {
		log_warning("Port %u %s: restarting it", port->id,
			    loss == PORT_RESET ? "was reset by its host"
					       : "has a stalled transmit queue");
		*recovery = (struct port_recovery){.health = PORT_DOWN,
						   .give_up_at_us = now_us + PORT_RECOVERY_US};
	}
	return recovery->health;
}
