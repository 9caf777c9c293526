/* app/node/loop/keeper_duty.c - the keeper's steps, and their timing. */
#include "app/node/loop/keeper_duty.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_errno.h>

#include "app/node/cluster/notice_socket.h"
#include "app/node/loop/aftermath.h"
#include "app/node/loop/node.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/monotonic.h"

/* Clients are reset after the election, so that their first question about slots finds its
 * winner. */
#define ELECTION_US 20000
#define AGAIN_MS    200
#define REST_US     500
#define SPARE_S     10 /* for the resets, and to close the port */

/* Ends the links of a bus that the kernel carries. A socket that has sent the notice stays open,
 * so that it can repeat it if the peer has not reacted. */
static void
reset_kernel_bus(const struct keeper_duty *duty)
{
	struct relay *bus = duty->relays[0];
	const uint8_t *notice = aftermath_notice(duty->aftermath);
	for (uint32_t i = 0; bus != NULL && i < bus->place_count; i++) {
		int fd = bus->places[i].fd;
		if (fd > 0 && (notice == NULL || !notice_socket_send(fd, notice)))
			shutdown(fd, SHUT_RDWR);
	}
}

/* The resets are repeated after intervals that double, as a kernel repeats its FIN. */
static void
refuse(const struct keeper_duty *duty)
{
	uint64_t begun_ms = monotonic_ms(), again_ms = AGAIN_MS;
	for (uint64_t ms = 0; ms < duty->timeout_ms; ms = monotonic_ms() - begun_ms) {
		if (ms >= again_ms) {
			reset_kernel_bus(duty);
			aftermath_reset_again(duty->aftermath);
			again_ms = 2 * ms + AGAIN_MS;
		}
		if (!keeper_rest(aftermath_refuse(duty->aftermath) ? 0 : REST_US))
			return;
	}
}

/* Closes the kernel's listeners, and ends its connections to other nodes. Returns whether one of
 * them was for replication. */
static bool
close_kernel_peers(const struct keeper_duty *duty)
{
	bool had_peers = false;
	for (unsigned i = 0; i < MAIL_LCORES_MAX; i++) {
		if (duty->relays[i] == NULL)
			continue;
		relay_close_listeners(duty->relays[i]);
		had_peers |= relay_close_sockets(duty->relays[i], true);
	}
	reset_kernel_bus(duty);
	return had_peers;
}

static void
run(void *keeper_duty)
{
	struct keeper_duty *duty = keeper_duty;
	bool had_peers = aftermath_reset_peers(duty->aftermath);
	if (close_kernel_peers(duty) || had_peers)
		usleep(ELECTION_US);
	aftermath_reset_clients(duty->aftermath);
	for (unsigned i = 1; i < MAIL_LCORES_MAX; i++)
		if (duty->relays[i] != NULL)
			relay_close_sockets(duty->relays[i], false);
	keeper_close_files(&duty->keeper);
	refuse(duty);
	if (!duty->closes_port)
		return;
	port_stop(duty->port);
	rte_eal_cleanup();
}

void
keeper_duty_begin(struct keeper_duty *duty, struct local_node *node)
{
	const struct config *config = node->config;
	struct keeper *keeper = &duty->keeper;
	if (config->keeper_timeout_ms == 0)
		return;
	duty->port = node->port;
	duty->timeout_ms = config->keeper_timeout_ms;
	duty->aftermath = aftermath_prepare(node);
	for (unsigned i = 0; i < MAIL_LCORES_MAX && node->port->xdp != NULL; i++)
		if (node->listeners.kernel.conns[i] != NULL)
			duty->relays[i] = kernel_conns_relay(node->listeners.kernel.conns[i]);
	keeper->run = run;
	keeper->owner = duty;
	keeper->seconds = duty->timeout_ms / 1000 + SPARE_S;
	if (realpath(config->dir, keeper->folder) == NULL)
		keeper->folder[0] = '\0';
	snprintf(keeper->socket_path, sizeof(keeper->socket_path), "%s",
		 node->listeners.kernel.file.address.sun_path);
	int rc = duty->aftermath != NULL ? keeper_start(keeper) : -ENOMEM;
	if (rc < 0) {
		log_warning("cannot start the keeper: %s. After a crash, clients and replicas will "
			    "have to wait for their timeouts",
			    rte_strerror(-rc));
		aftermath_free(duty->aftermath);
		duty->aftermath = NULL;
	} else if (!keeper_will_survive(keeper)) {
		log_warning("the node is process 1, so its keeper ends with it and cannot report a "
			    "crash: start the node from an init process that waits for both");
	} else {
		log_notice("the keeper is process %d", (int)keeper->pid);
	}
}

/* On a shared interface the kernel refuses connections as soon as the port is closed. */
bool
keeper_duty_hand_over(struct keeper_duty *duty, bool exits)
{
	if (duty->aftermath == NULL)
		return false;
	if (!exits || duty->port->xdp != NULL || !keeper_will_survive(&duty->keeper)) {
		keeper_dismiss(&duty->keeper);
		aftermath_free(duty->aftermath); /* it has sent nothing */
		return false;
	}
	aftermath_forget_node(duty->aftermath);
	port_watch_stop(&duty->port->watch);
	duty->closes_port = true;
	return true;
}
