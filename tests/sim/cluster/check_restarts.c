/* tests/sim/cluster/check_restarts.c - K12: a node that cannot serve gives no sign of life to the
 * nodes that it knows. K13: a restarted primary does not replace the data of a node that has
 * more of the history that it led last, unless it keeps no files and has waited in vain. This
 * holds too if that node has restarted, is loading or did not follow it yet, and if the primary
 * only imports a slot.
 */
#include "tests/sim/cluster/check.h"

struct life {                             /* of one host's process */
	bool heard_stranger;              /* its last frame came from a node that it did not know */
	bool knows[WORLD_HOSTS_MAX];      /* that host is of its cluster, and was not forgotten */
	uint64_t undecided_us;            /* when it was last seen waiting for its replicas */
	uint32_t history, history_before; /* the last one that it went on with; that at its start */
};

static void
on_boot(void *state, struct world *w, const struct host *h)
{
	struct life *life = (struct life *)state + h->index;
	*life = (struct life){.history = life->history, .history_before = life->history};
	for (uint32_t i = 0; i < w->host_count; i++)
		life->knows[i] = view_find(h->cluster, &w->hosts[i].id) != NODE_NONE;
}

static void
on_receive(void *state, struct world *w, const struct host *h, const struct host *from,
	   const struct bus_msg *msg)
{
	(void)w;
	(void)from;
	uint32_t sender = view_find(h->cluster, &msg->head.sender);
	((struct life *)state)[h->index].heard_stranger = sender == NODE_NONE || sender == 0;
}

/* Votes and requests for a manual failover reach no node that decides on failures, and a frame that
 * waited for the disk was made earlier. The detector's frames are no sign of life. */
static void
on_send(void *state, struct world *w, const struct host *h, const struct bus_head *head,
	uint64_t after, uint32_t to)
{
	const struct life *life = (struct life *)state + h->index;
	if (!h->is_silent || after != 0 || to == HOST_NONE || head->type == BUS_AUTH_ACK ||
	    head->type == BUS_MFSTART || h->sends_for_detector)
		return;
	bool stranger = head->type == BUS_PONG && (life->heard_stranger || h->reads_forgery);
	if (!stranger)
		world_violate(w, VIOLATION_SAFETY, "K12: n%u cannot serve, but sends %s to n%u",
			      h->index + 1, bus_type_name(head->type), to + 1);
}

/* The age of the data does not matter, but a node that has changed its shard has none. */
static bool
could_take_over(const struct host *h, const struct replication *primary, uint64_t undecided_us)
{
	const struct replication *r = &h->repl;
	return !h->config.replica_no_failover && dataset_is_eligible(&r->belief) &&
	       !h->cluster->data_left &&
	       (r->booted_us <= primary->booted_us || r->booted_us <= undecided_us);
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	struct life *life = (struct life *)state + h->index;
	if (h->cluster->restart.state != RESTART_DECIDED)
		life->undecided_us = w->now_us;
	else
		life->history = h->repl.copy.history;
}

/* life is that of the primary. */
static enum exemption
exemption_of(const struct life *life, const struct host *h, const struct host *primary)
{
	if (!repl_takes_writes(primary->cluster))
		return EXEMPT_SLOTS_HAVE_LEFT;
	if (h->repl.copy_shard != primary->repl.shard || !life->knows[h->index])
		return EXEMPT_FOREIGN_REPLICA;
	if ((primary->repl.gave_up && primary->repl.is_cache) || !primary->config.restart_handover)
		return EXEMPT_EXPIRED_WAIT;
	if (!could_take_over(h, &primary->repl, life->undecided_us))
		return EXEMPT_REPLICA_CANNOT_STAND;
	return EXEMPT_NONE;
}

static void
on_full_sync(void *state, struct world *w, const struct host *h, const struct host *primary)
{
	const struct replication *r = &h->repl, *p = &primary->repl;
	if (p->led_history == HISTORY_NONE || p->led_history != p->copy.history ||
	    primary->life == 1)
		return; /* it has not restarted as a primary */
	uint64_t loaded = w->histories.list[p->led_history].at;
	const struct life *life = (struct life *)state + primary->index;
	struct copy led = {life->history_before, UINT64_MAX};
	if (history_lacks(&w->histories, r->copy, led) <
		    history_lacks(&w->histories, p->copy, led) &&
	    !exempt(w, exemption_of(life, h, primary)))
		world_violate(
			w, VIOLATION_SAFETY,
			"K13: n%u has restarted with offset %llu, and wipes n%u, which has %llu",
			primary->index + 1, (unsigned long long)loaded, h->index + 1,
			(unsigned long long)r->copy.end);
}

const struct checker check_restarts = {.name = "restarts",
				       .host_size = sizeof(struct life),
				       .boot = on_boot,
				       .full_sync = on_full_sync,
				       .send = on_send,
				       .receive = on_receive,
				       .stepped = on_stepped};
