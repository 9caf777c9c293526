/* app/node/loop/hangs.c - asks each thread that the service depends on for its progress. */
#include "app/node/loop/hangs.h"

#include "app/net/port/xdp/xdp.h"
#include "app/node/loop/node.h"
#include "app/node/requests/cork.h"
#include "app/sys/threads/log.h"

#define WATCH_US 20000
#define POLL_US  1000 /* while replies are held */
#define LOG_US   2000000
/* A longer step counts as a hang. The timeout of other nodes or of Sentinel begins only then. */
#define HANG_US 100000
/* A network thread stops only some clients, so a short wait for a core or for a lock of the kernel
 * must not delay the others. */
#define NETWORK_GRACE_US 1000000

struct hang {
	uint64_t us;
	const char *subject; /* for the log */
};

static void
consider(struct hang *longest, const char *subject, uint64_t us)
{
	if (us > longest->us)
		*longest = (struct hang){us, subject};
}

static struct hang
network_hang(struct local_node *node, uint64_t now_us)
{
	const struct listeners *l = &node->listeners;
	struct hang hang = {0};
	for (unsigned i = 0; i <= node->data_count; i++)
		if (l->tls[i] != NULL)
			consider(&hang, "A TLS thread", tls_stalled_us(l->tls[i], now_us));
	if (node->port->xdp != NULL)
		consider(&hang, "The thread for routes",
			 activity_stalled_us(&node->port->xdp->neighbours.activity, true, now_us));
	hang.us = elapsed(NETWORK_GRACE_US, hang.us);
	return hang;
}

static struct hang
longest_hang(struct local_node *node, uint64_t now_us)
{
	struct hang hang = network_hang(node, now_us);
	consider(&hang, "The append-only file",
		 aof_stalled_us(node->persist, stream_end(&node->repl->stream), now_us));
	if (node->cluster != NULL) {
		consider(&hang, "The cluster config file",
			 cluster_node_save_stalled_us(node->cluster, now_us));
		consider(&hang, "The control lcore",
			 activity_stalled_us(&node->hangs.control, true, now_us));
	}
	return hang;
}

static uint64_t
hold_after_us(const struct local_node *node, const struct config *config)
{
	uint64_t half_us = config->cluster_node_timeout_ms * UINT64_C(1000) / 2;
	return node->cluster != NULL && half_us > HANG_US ? half_us : HANG_US;
}

static void
log_hang(struct hangs *hangs, struct hang hang)
{
	if (hangs->logged == NULL && hang.us > LOG_US) {
		hangs->logged = hang.subject;
		log_warning("%s has made no progress for over %lu ms. If that lasts, this node "
			    "will be considered failed",
			    hang.subject, hang.us / 1000);
	} else if (hangs->logged != NULL && hang.us <= LOG_US) {
		log_warning("%s no longer holds up this node", hangs->logged);
		hangs->logged = NULL;
	}
}

void
hangs_turn(struct local_node *node, uint64_t now_us)
{
	activity_step(&node->hangs.control);
	struct hang hang = longest_hang(node, now_us);
	bool is_primary = node->cluster != NULL && cluster_node_is_primary(node->cluster);
	node->control_calls.hangs =
		hang.us > (is_primary ? HANG_US : hold_after_us(node, node->config));
	log_hang(&node->hangs, hang);
}

/* Writes wait for the last save, however long it takes. A cluster node is silent meanwhile. */
static bool
saves_to_exit(const struct data_lcore *d)
{
	uint64_t event = atomic_load(&d->node->persist->shutdown.event) % SHUTDOWN_EVENT_COUNT;
	return d->cluster == NULL && event == SHUTDOWN_EVENT_SAVING && !d->serve.draining;
}

void
hangs_watch(struct data_lcore *d, uint64_t now_us)
{
	struct hang_watch *watch = &d->hang_watch;
	bool hangs = saves_to_exit(d) || longest_hang(d->node, now_us).us >
						 hold_after_us(d->node, server_config(d->server));
	bool is_primary = !node_acts_as_replica(group_mode(&d->node->group));
	if (d->repl.hangs && watch->was_primary && !is_primary)
		reply_fences_abandon(&d->repl.node->fences);
	watch->was_primary = is_primary;
	watch->at_us = now_us + (hangs ? POLL_US : WATCH_US);
	if (hangs == d->repl.hangs)
		return;
	d->repl.hangs = hangs;
	cork_choose(&d->serve);
}
