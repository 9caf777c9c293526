/* app/node/loop/control.c - the control loop: sleep until a frame of the bus, mail, a signal, a
 * deadline or the next tick.
 *
 * Signals are read from a signalfd that is part of what the loop waits for, so that no handler
 * exists and nothing needs to be async-signal-safe.
 */
#include "app/node/loop/control.h"

#include <errno.h>
#include <signal.h>
#include <stdcountof.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <rte_errno.h>
#include <rte_malloc.h>
#include <rte_mempool.h>

#include "app/data/stream/stream_memory.h"
#include "app/db/config/proc_title.h"
#include "app/net/port/port.h"
#include "app/node/loop/data.h"
#include "app/node/loop/node.h"
#include "app/node/sentinel/port.h"
#include "app/node/service_address/service.h"
#include "app/sys/process/service.h"
#include "app/sys/process/stopping.h"
#include "app/sys/threads/crash.h"
#include "app/sys/threads/log.h"

#define CONTROL_CLOCK_US  1000000 /* wall clock is compared once a second */
#define CONTROL_LOG_US    100000  /* log lines of data lcores wait at most this long */
#define CONTROL_SIGNAL_US 100000  /* signals wait at most this long while control never sleeps */
#define CONTROL_BURST     64
#define CONTROL_MAILS     32 /* mails that are read in a turn */

static void
signals_of_interest(sigset_t *set)
{
	sigemptyset(set);
	sigaddset(set, SIGTERM);
	sigaddset(set, SIGINT);
	sigaddset(set, SIGALRM); /* a blocked signal is queued even if it is ignored */
}

/* Old logrotate files and closed terminals send SIGHUP. SIGXFSZ costs redis-server only the child
 * that saves; here the write fails with EFBIG. */
void
control_signals_ignore(void)
{
	static const int survived[] = {SIGHUP, SIGPIPE, SIGXFSZ, SIGALRM, SIGUSR2};
	for (size_t i = 0; i < countof(survived); i++)
		signal(survived[i], SIG_IGN);
}

int
control_signals_install(void)
{
	sigset_t set;
	signals_of_interest(&set);
	/* This runs before EAL starts its threads, so that they inherit the mask. */
	return -pthread_sigmask(SIG_BLOCK, &set, NULL);
}

/* If a ring is full, the next turn tries again. */
static void
post_stops(struct local_node *node)
{
	for (unsigned i = 0; node->stop_pending >> i != 0; i++)
		if ((node->stop_pending >> i & 1) != 0 &&
		    mail_send(node->mailboxes, 0, node->data[i]->index, MAIL_STOP, 0, 0))
			node->stop_pending &= ~(UINT32_C(1) << i);
}

static void
stop(struct local_node *node)
{
	if (node->stopping)
		return;
	node->stopping = true;
	if (node->service != NULL)
		stopping_announce(footprint_of(node->config));
	/* Redis sends this when a shutdown begins. Here a shutdown can still be aborted at that
	 * point, and systemd kills a service that has said STOPPING=1 and goes on running. */
	service_notify(node->service, "STOPPING=1\n");
	node->stop_pending = (UINT32_C(1) << node->data_count) - 1;
	post_stops(node);
}

/* A signal asks data lcore 1 to save the keys and end the node. SIGINT while that is under way ends
 * the node at once, without the save, and so with exit status 1. */
static void
read_signals(struct local_node *node, int fd)
{
	struct signalfd_siginfo info;
	while (read(fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
		if (info.ssi_signo == SIGALRM) {
			log_warning("Received SIGALRM. Pollis logs no stack trace on request: see "
				    "COMMANDLOG GET 10 stall, or attach a debugger");
			continue;
		}
		bool interrupt = info.ssi_signo == SIGINT;
		if (interrupt && group_has(&node->group, STOP_SHUTDOWN)) {
			log_warning("You insist... exiting now.");
			node->shutdown_abandoned |= !node->stopping;
			stop(node);
			return;
		}
		log_notice("Received %s scheduling shutdown...", interrupt ? "SIGINT" : "SIGTERM");
		node->signal_pending = true;
		node->shutdown_words = interrupt ? node->config->shutdown_on_sigint
						 : node->config->shutdown_on_sigterm;
		if (interrupt &&
		    node->shutdown_logged % SHUTDOWN_EVENT_COUNT == SHUTDOWN_EVENT_REDIRECTING)
			node->shutdown_words |= SHUTDOWN_NOW;
	}
	if (node->signal_pending)
		node->signal_pending =
			!mail_send(node->mailboxes, 0, 1, MAIL_SIGNAL, node->shutdown_words, 0);
}

/* Reports how a shutdown gets on, in redis-server's words. */
static void
log_departure(struct local_node *node)
{
	uint64_t event = atomic_load_explicit(&node->persist->shutdown.event, memory_order_relaxed);
	if (event == node->shutdown_logged)
		return;
	node->shutdown_logged = event;
	switch ((enum shutdown_event)(event % SHUTDOWN_EVENT_COUNT)) {
	case SHUTDOWN_EVENT_REDIRECTING:
		service_notify(node->service, "STATUS=Redirecting clients to the new primary\n");
		break;
	case SHUTDOWN_EVENT_SAVING:
		service_notify(node->service, "STATUS=Saving the final RDB snapshot\n");
		break;
	case SHUTDOWN_EVENT_SAVE_FAILED:
		log_warning("Error trying to save the DB, can't exit.");
		service_notify(node->service, "STATUS=Error trying to save the DB, can't exit.\n");
		break;
	case SHUTDOWN_EVENT_AOF_INCOMPLETE:
		log_warning("Errors trying to shut down the server. Check the logs for more "
			    "information.");
		service_notify(node->service, "STATUS=The AOF is incomplete, can't exit.\n");
		break;
	case SHUTDOWN_EVENT_ABORTED:
		log_notice("Shutdown manually aborted.");
		service_notify(node->service, "STATUS=Ready to accept connections\n");
		break;
	case SHUTDOWN_EVENT_NONE:
	case SHUTDOWN_EVENT_COUNT:
		break;
	}
}

/* While this lcore waited for a slow disk, the node would look like a lost host. */
static void
choose_log_writer(const struct local_node *node)
{
	bool beats = node->cluster != NULL && node->config->cluster_shard_timeout_ms != 0;
	int rc = beats ? log_use_thread() : 0;
	if (rc < 0)
		log_warning(
			"Cannot start the log thread (%s), so a slow disk can cause a failover. "
			"Raise the process and open file limits",
			rte_strerror(-rc));
}

/* Replaces control's copy of the configuration by the one that a data lcore sent after CONFIG
 * SET. */
static void
take_config(struct local_node *node, struct config *changed)
{
	char title[SERVICE_TITLE_MAX];
	config_free(node->config);
	*node->config = *changed;
	rte_free(changed);
	log_configure(node->config->loglevel, node->config->log_format,
		      node->config->log_timestamp_format);
	crash_log_enable(node->config->crash_log_enabled);
	choose_log_writer(node);
	listeners_follow_bus(node);
	if (node->service != NULL && node->config->set_proc_title &&
	    proc_title(node->config, program_invocation_name, title, sizeof(title)))
		service_title_set(title);
}

void
control_ready(const struct local_node *node)
{
	if (node->config->port != 0)
		log_notice("Ready to accept connections tcp");
	if (node->config->unixsocket[0] != '\0')
		log_notice("Ready to accept connections unix");
	if (node->config->tls_port != 0)
		log_notice("Ready to accept connections tls");
	service_notify(node->service, "STATUS=Ready to accept connections\nREADY=1\n");
}

/* The RDB file has been read: the node begins to serve. After an error it stops, since keys would
 * be missing. */
static void
end_loading(struct local_node *node)
{
	const struct rdb_load *load = &node->persist->load;
	if (node->failed) /* check_damage() may see the end of the load before this mail */
		return;
	if (load->error[0] != '\0') {
		log_warning("%s", load->error);
		node->failed = true;
		stop(node);
		return;
	}
	rdb_load_log(load);
	control_ready(node);
	if (node->cluster != NULL)
		control_calls_loaded(&node->control_calls);
}

/* A node that has started without its damaged files ends instead of becoming an empty primary. */
static void
check_damage(struct local_node *node)
{
	if (node->stopping || !group_has(&node->group, STOP_DAMAGED) ||
	    !stops_allow(stops_written(&node->group), ACTION_USE_KEYS))
		return;
	if (node->cluster != NULL ? cluster_node_may_get_copy(node->cluster)
				  : node->config->replicaof_port != 0)
		return;
	log_warning("No other node can provide the keys. %s", node->persist->load.damage);
	node->failed = true;
	stop(node);
}

static void
on_mail(struct local_node *node, const struct mail *mail)
{
	if (mail->kind == MAIL_STOPPED) {
		node->stopped_count++;
		if (mail->a > 0)
			log_warning("%lu connections did not close in time and were reset",
				    mail->a);
	} else if (mail->kind == MAIL_SHUTDOWN) {
		log_warning("User requested shutdown...");
		stop(node);
	} else if (mail->kind == MAIL_LOADED) {
		end_loading(node);
	} else if (mail->kind == MAIL_CONFIG_CHANGED) {
		take_config(node, (struct config *)(uintptr_t)mail->a);
	} else if (!rewrite_mail(&node->rewrite, mail) && node->cluster != NULL) {
		control_calls_mail(&node->control_calls, mail);
	}
}

static void
read_mail(struct local_node *node)
{
	struct mail mails[CONTROL_MAILS];
	unsigned n = mail_receive(node->mailboxes, 0, mails, CONTROL_MAILS);
	if (node->cluster != NULL)
		control_calls_publish(&node->control_calls);
	for (unsigned i = 0; i < n; i++)
		on_mail(node, &mails[i]);
	check_damage(node);
	if (node->stop_pending != 0)
		post_stops(node);
}

/* Logs the outcome of duplicate address detection. A duplicate is logged once, not at each try. */
static void
log_ipv6(struct local_node *node)
{
	char text[ADDRESS_TEXT_MAX];
	enum nd_state state = stack_ipv6_state(node->data[0]->stack);
	if (state == node->ipv6_logged || state == ND_TENTATIVE)
		return;
	node->ipv6_logged = state;
	address_text(node->config->networks.of[ADDRESS_IPV6].own, text);
	if (state == ND_ASSIGNED)
		log_notice("IPv6 address is ready: %s", text);
	else
		log_warning("Another host uses the IPv6 address %s or this node's MAC address. "
			    "IPv6 stays off until that ends: change ip, or remove the address from "
			    "the other host",
			    text);
}

#define POOL_POLL_US     100000
#define POOL_LOW_SHARE   4 /* of the most that was ever free */
#define POOL_AGAIN_SHARE 2

static void
check_pool(const struct rte_mempool *pool, const char *name, const char *remedy,
	   uint32_t *most_free, bool *low)
{
	uint32_t left = rte_mempool_avail_count(pool);
	*most_free = left > *most_free ? left : *most_free;
	if (!*low && left < *most_free / POOL_LOW_SHARE) {
		*low = true;
		log_warning("Packet buffers are running low: %u of %u %s mbufs are free. %s", left,
			    pool->size, name, remedy);
	} else if (*low && left > *most_free / POOL_AGAIN_SHARE) {
		*low = false;
		log_notice("Packet buffers: %u of %u %s mbufs are free again", left, pool->size,
			   name);
	}
}

/* Warns when packet buffers run short. From there on stacks give clients less, and drop what they
 * can do without (app/net/tcp/pressure.c). */
static void
pool_watch_turn(struct pool_watch *watch, const struct port *port, uint64_t now_us)
{
	if (now_us < watch->at_us)
		return;
	watch->at_us = now_us + POOL_POLL_US;
	check_pool(port->data_pool, "data",
		   "They are held by clients that do not read their replies (see omem in CLIENT "
		   "LIST). If there are many such clients, restart with more rx-mbufs",
		   &watch->data.most_free, &watch->data.low);
	check_pool(port->control_pool, "control", "The port is not transmitting its queued frames",
		   &watch->control.most_free, &watch->control.low);
}

/* Writes the log lines of data lcores, and looks whether packet buffers run short. */
static void
write_logs(struct local_node *node, uint64_t now_us)
{
	for (unsigned i = 0; i < node->data_count; i++)
		notes_log(&node->data[i]->notes);
	log_ipv6(node);
	pool_watch_turn(&node->pools, node->port, now_us);
}

/* A node whose port is gone cannot be reached. It saves its keys, even without save points, because
 * a supervisor may start it again, and ends. */
static void
check_port(struct local_node *node, uint64_t now_us)
{
	if (node->failed)
		return;
	enum port_health health = port_recovery_turn(&node->recovery, &node->wire, now_us);
	node->control_calls.port_down = health != PORT_WORKS;
	if (health == PORT_GONE) {
		node->failed = node->signal_pending = true;
		node->shutdown_words = SHUTDOWN_NOW | SHUTDOWN_FORCE | SHUTDOWN_SAVE;
	}
	uint32_t came_up = port_watch_came_up(&node->port->watch);
	if (node->control_stack != NULL && node->link_came_up != came_up) {
		node->link_came_up = came_up;
		stack_link_came_up(node->control_stack, node->port->mac);
	}
}

/* A broadcast leaves as fast as the port takes it and its answers are read. The rest stays in the
 * connections for the next turn. Returns whether a frame was sent. */
static bool
transmit(struct local_node *node, uint64_t now_us)
{
	struct rte_mbuf *frames[CONTROL_BURST];
	bool sent = false;
	wire_send(&node->wire, 0, NULL, 0);
	while (!wire_delays_control(&node->wire, now_us - node->bus_burst_us)) {
		uint16_t n = stack_output(node->control_stack, frames, CONTROL_BURST, now_us);
		wire_send(&node->wire, 0, frames, n);
		sent |= n > 0;
		if (n == CONTROL_BURST)
			node->bus_burst_us = now_us;
		if (n < CONTROL_BURST || wire_waiting(&node->wire, 0))
			break;
	}
	return sent;
}

/* One turn of the bus's stack. True: there was something to do. */
static bool
turn_stack(struct local_node *node, uint64_t now_us)
{
	struct stack *stack = node->control_stack;
	struct rte_mbuf *frames[CONTROL_BURST];
	uint16_t received = wire_receive(&node->wire, 0, frames, CONTROL_BURST, now_us);
	if (received > 0)
		stack_input(stack, frames, stack_shed(stack, frames, received), now_us);
	stack_poll_kernel(stack, now_us);
	stack_tick(stack, now_us);
	cluster_node_turn(node->cluster, now_us);
	if (cluster_node_must_exit(node->cluster)) {
		node->failed = true;
		stop(node);
	}
	control_calls_turn(&node->control_calls, now_us);
	if (node->address_service != NULL) {
		address_service_turn(node->address_service);
		kernel_ports_follow_service(node, now_us);
	}
	if (node->sentinel != NULL)
		sentinel_port_turn(node->sentinel, now_us);
	return transmit(node, now_us) || received > 0;
}

static void
transmit_all(struct local_node *node)
{
	struct rte_mbuf *frames[CONTROL_BURST];
	uint64_t now_us = clock_now_us(&node->clock);
	uint16_t n;
	do {
		n = stack_output(node->control_stack, frames, CONTROL_BURST, now_us);
		wire_send(&node->wire, 0, frames, n);
	} while (n == CONTROL_BURST);
	wire_flush(&node->wire, 0);
}

/* Resets every bus link, so that peers notice at once that this node has ended. */
void
control_end(struct local_node *node)
{
	if (node->control_stack == NULL)
		return;
	cluster_node_stop(node->cluster);
	transmit_all(node);
	cluster_node_leave_note(node->cluster, sync_repl_note(node->repl));
	stack_abort_all(node->control_stack);
	transmit_all(node);
}

static bool
work_is_waiting(void *control_node)
{
	const struct local_node *node = control_node;
	return mail_waiting(node->mailboxes, 0) || rewrite_waiting(&node->rewrite) ||
	       (node->sentinel != NULL && sentinel_port_has_work(node->sentinel)) ||
	       (node->address_service != NULL && address_service_has_work(node->address_service)) ||
	       (node->control_stack != NULL &&
		(wire_waiting(&node->wire, 0) || stack_is_rung(node->control_stack) ||
		 cluster_node_waiting(node->cluster) ||
		 control_calls_waiting(&node->control_calls)));
}

/* Sleeps until the next deadline or tick. */
static void
rest(struct local_node *node, uint64_t now_us)
{
	uint64_t sleep_us = CONTROL_LOG_US;
	if (node->control_stack != NULL) {
		uint64_t at = RTE_MIN(stack_next_at(node->control_stack),
				      cluster_node_begin_rest(node->cluster));
		if (node->address_service != NULL)
			at = RTE_MIN(at, address_service_next_at(node->address_service));
		sleep_us = at <= now_us ? 0 : at - now_us;
	}
	sleep_us = RTE_MIN(sleep_us, memory_watch_rest_us(node));
	idle_wait(&node->control_idle, sleep_us, work_is_waiting, node);
}

/* Returns the number of involuntary context switches of this thread. */
static long
preemptions(void)
{
	struct rusage usage;
	return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_nivcsw : 0;
}

/* Reports how long a turn took, unless the thread was preempted meanwhile. Time that the turn
 * itself waited, for a disk say, counts. */
static void
account(struct local_node *node, uint64_t started_us, long preempted_before)
{
	if (node->cluster == NULL)
		return;
	uint64_t took_us = clock_now_us(&node->clock) - started_us;
	if (cluster_node_is_longest_turn(node->cluster, took_us) &&
	    preemptions() == preempted_before)
		cluster_node_turned(node->cluster, took_us);
}

void
control_begin(struct local_node *node)
{
	if (node->control_stack != NULL)
		stack_announce(node->control_stack);
}

/* Logs each data lcore that has been stalled for longer than watchdog-period. Unlike Redis, it logs
 * no stack trace. */
static void
watchdog_turn(struct watchdog *watchdog, const struct config *config,
	      struct data_lcore *const *data, unsigned count, uint64_t now_us)
{
	uint64_t period_us = (uint64_t)config->watchdog_period_ms * 1000;
	for (unsigned i = 0; i < count; i++) {
		struct watchdog_lcore *seen = &watchdog->lcores[i];
		if (period_us == 0) {
			seen->since_us = 0;
			continue;
		}
		uint64_t turns = counter_read(&data[i]->counters.turns);
		if (turns != seen->turns || seen->since_us == 0 || idle_asleep(data[i]->idle))
			*seen = (struct watchdog_lcore){.turns = turns, .since_us = now_us};
		if (seen->logged || now_us - seen->since_us <= period_us)
			continue;
		seen->logged = true;
		log_warning("--- WATCHDOG TIMER EXPIRED --- Data lcore %u unresponsive for %lu ms",
			    i + 1, (now_us - seen->since_us) / 1000);
	}
}

void
control_turn(struct local_node *node)
{
	check_port(node, clock_now_us(&node->clock)); /* first, because a restart takes time */
	uint64_t now_us = clock_now_us(&node->clock);
	long preempted = node->cluster != NULL ? preemptions() : 0;
	bool busy = false;
	if (now_us >= node->clock_at_us) {
		clock_sync(&node->clock);
		node->clock_at_us = now_us + CONTROL_CLOCK_US;
	}
	hangs_turn(node, now_us);
	log_departure(node);
	if (node->cluster == NULL) /* in cluster mode the cluster's core sets it */
		log_set_role(node_acts_as_replica(group_mode(&node->group)));
	write_logs(node, now_us);
	read_mail(node);
	rewrite_turn(&node->rewrite);
	if (node->control_stack != NULL)
		busy = turn_stack(node, now_us);
	data_config_applied(node->data, node->data_count, node->config);
	watchdog_turn(&node->watchdog, node->config, node->data, node->data_count, now_us);
	repl_log_turn(&node->repl_log, node->repl, now_us);
	busy |= stream_memory_turn(&node->repl->stream);
	account(node, now_us, preempted);
	if (busy || node->stopped_count == node->data_count)
		idle_busy(&node->control_idle);
	else
		rest(node, now_us);
}

bool
control_open(struct local_node *node)
{
	sigset_t set;
	choose_log_writer(node);
	signals_of_interest(&set);
	node->signal_fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
	int rc = node->signal_fd < 0 ? -errno : idle_add_fd(&node->control_idle, node->signal_fd);
	if (rc == 0)
		return true;
	log_warning("cannot receive signals: %s: raise the open file limit", rte_strerror(-rc));
	return false;
}

/* A sleep reports the signalfd. An lcore that is too busy to sleep has to look for itself. */
static bool
may_have_signal(const struct local_node *node, uint64_t *due_us)
{
	uint64_t now_us = clock_now_us(&node->clock);
	bool is_due = now_us >= *due_us;
	if (is_due)
		*due_us = now_us + CONTROL_SIGNAL_US;
	return is_due || node->signal_pending ||
	       idle_was_woken_by(&node->control_idle, node->signal_fd);
}

int
control_run(struct local_node *node)
{
	uint64_t signals_due_us = 0;
	control_begin(node);
	while (node->stopped_count < node->data_count) {
		if (may_have_signal(node, &signals_due_us))
			read_signals(node, node->signal_fd);
		control_turn(node);
		risks_turn(node);
		memory_watch_turn(node);
	}
	control_end(node);
	close(node->signal_fd);
	return node->failed || node->shutdown_abandoned;
}
