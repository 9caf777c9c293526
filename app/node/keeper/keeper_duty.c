/* app/node/keeper/keeper_duty.c - the keeper's loop, its start, and its part in an orderly stop. */
#include "app/node/keeper/keeper_duty.h"

#include <stdio.h>

#include <rte_eal.h>
#include <rte_errno.h>

#include "app/data/stream/stream_memory.h"
#include "app/node/keeper/keeper_steps.h"
#include "app/node/keeper/last_streams.h"
#include "app/node/loop/node.h"
#include "app/sys/memory/arena.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/monotonic.h"

#define MARGIN_S 10 /* beyond keeper-timeout: for the resets, and to close the port */
/* After a crash, a new node has to wait so long for the repetitions of the notice and the resets,
 * and for a replica that has not got its stream. */
#define NOTICES_MS 100u
#define STREAMS_MS 1000u
/* Nothing answers during the seconds that a card needs to start, and a client would wait for that.
 * So if a replica takes over, the active clients are first refused until they have moved. */
#define CLIENTS_MS 5000u

/* Send queues may lie among the keys, so the streams come first. Returns whether more is left. */
static bool
free_some_memory(struct keeper_duty *duty)
{
	if (duty->backlog == NULL || keeper_steps_streams(duty->steps)->open_count > 0 ||
	    keeper_node_needs_memory(&duty->keeper))
		return false;
	if (arena_abandon_some())
		return true;
	stream_memory_abandon(duty->backlog);
	duty->backlog = NULL;
	return false;
}

/* A supervisor may restart the node at once, which must not cost a write or the quick election. */
static bool
may_hurry(const struct keeper_duty *duty, uint64_t ms)
{
	if (duty->has_successor != NULL && atomic_load(duty->has_successor))
		return ms >= CLIENTS_MS;
	return ms >= (keeper_steps_streams(duty->steps)->open_count > 0 ? STREAMS_MS : NOTICES_MS);
}

static void
take_turns(void *keeper_duty)
{
	struct keeper_duty *duty = keeper_duty;
	uint64_t begun_ms = monotonic_ms();
	bool has_spare = true, has_files = true, is_wanted = false;
	bool has_crashed = duty->backlog != NULL;
	for (uint32_t us; (us = keeper_steps_turn(duty->steps)) != KEEPER_STEPS_OVER;) {
		if (has_spare && keeper_steps_has_reset_clients(duty->steps)) {
			keeper_dismiss_spare(&duty->keeper);
			has_spare = false;
		}
		if (has_files && !has_spare && keeper_threads_have_stopped(&duty->keeper)) {
			keeper_close_files(&duty->keeper);
			has_files = false;
		}
		if (!has_files && free_some_memory(duty))
			us = 0;
		is_wanted |= !keeper_rest(us);
		if (is_wanted && (!has_crashed || may_hurry(duty, monotonic_ms() - begun_ms)))
			keeper_steps_hurry(duty->steps);
	}
}

/* A card is left to the kernel, as after a crash. To close it, some drivers wait for seconds for
 * EAL's interrupt thread, which has ended with the node. */
static void
run(void *keeper_duty)
{
	struct keeper_duty *duty = keeper_duty;
	/* The spare's copy of the driver does not know the queues of a restarted port. */
	if (keeper_is_spare(&duty->keeper) && duty->port->restarts > 0)
		duty->port->halted = true;
	if (!keeper_try(take_turns, duty)) {
		last_streams_end(keeper_steps_streams(duty->steps));
		take_turns(duty);
	}
	keeper_dismiss_spare(&duty->keeper);
	keeper_await_threads(&duty->keeper);
	if (!duty->closes_port)
		return;
	port_stop(duty->port);
	rte_eal_cleanup();
}

/* Replies do not rely on the spare alone, which cannot use every port or read every link. */
static void
note_end(void *keeper_duty, bool is_spare)
{
	const struct keeper_duty *duty = keeper_duty;
	struct repl *repl = duty->repl;
	atomic_store(is_spare ? &repl->lacks_spare : &repl->lacks_keeper, true);
	const char *effect = "Only the spare keeper is left to report a crash";
	if (repl->lacks_spare)
		effect = repl->lacks_keeper
				 ? "No keeper is left, so a crash will look like a lost host"
				 : "An OOM kill will look like a lost host";
	log_warning("the %s, process %d, has ended. %s: restart the node to get new keepers",
		    is_spare ? "spare keeper" : "keeper",
		    (int)(is_spare ? duty->keeper.spare_pid : duty->keeper.pid), effect);
}

static bool
port_has_card(const struct port *port)
{
	struct rte_eth_dev_info info;
	for (uint16_t i = 0; i < port->bond.count; i++)
		if (rte_eth_dev_info_get(port->bond.members[i], &info) == 0 && port_is_card(&info))
			return true;
	return port->plan.pci;
}

void
keeper_duty_begin(struct keeper_duty *duty, struct local_node *node)
{
	const struct config *config = node->config;
	struct keeper *keeper = &duty->keeper;
	if (config->keeper_timeout_ms == 0)
		return;
	duty->port = node->port;
	duty->repl = node->repl;
	duty->backlog = &node->repl->stream.memory;
	duty->has_successor = port_has_card(node->port) ? &node->risks.has_successor : NULL;
	duty->steps = keeper_steps_prepare(node);
	keeper->run = run;
	keeper->ended = note_end;
	keeper->owner = duty;
	keeper->seconds = config->keeper_timeout_ms / 1000 + MARGIN_S;
	snprintf(keeper->socket_path, sizeof(keeper->socket_path), "%s",
		 node->listeners.kernel.file.address.sun_path);
	int rc = duty->steps != NULL ? keeper_start(keeper) : -ENOMEM;
	if (rc < 0 || !keeper_will_survive(keeper))
		node->repl->lacks_keeper = node->repl->lacks_spare = true;
	else if (keeper->spare_pid < 0)
		node->repl->lacks_spare = true;
	if (rc < 0) {
		log_warning("cannot start the keeper: %s. After a crash, clients and replicas will "
			    "have to wait for their timeouts",
			    rte_strerror(-rc));
		keeper_steps_free(duty->steps);
		duty->steps = NULL;
	} else if (!keeper_will_survive(keeper)) {
		log_warning("the node is process 1, so its keeper ends with it and cannot report a "
			    "crash: start the node from an init process that waits for both");
	} else {
		log_notice("the keeper is process %d", (int)keeper->pid);
		if (keeper->spare_pid < 0)
			log_warning("cannot start the spare keeper, so an OOM kill will not be "
				    "reported: raise the limits of processes and memory");
	}
}

/* Where the kernel listens, it refuses connections as soon as the port is closed. */
bool
keeper_duty_hand_over(struct keeper_duty *duty, bool exits)
{
	if (duty->steps == NULL)
		return false;
	keeper_stop_watching(&duty->keeper);
	if (!exits || duty->port->uses_kernel || !keeper_will_survive(&duty->keeper)) {
		keeper_dismiss(&duty->keeper);
		keeper_steps_free(duty->steps); /* it has sent nothing */
		return false;
	}
	keeper_dismiss_spare(&duty->keeper);
	duty->backlog = NULL;
	duty->has_successor = NULL;
	keeper_steps_forget_node(duty->steps);
	port_watch_stop(&duty->port->watch);
	duty->closes_port = !port_has_card(duty->port);
	return true;
}
