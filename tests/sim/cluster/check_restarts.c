/* tests/sim/cluster/check_restarts.c - K12: a node that cannot serve gives no sign of life to the
 * nodes that it knows. K13: a restarted primary does not replace the data of a replica that has
 * more, unless it has waited for that replica in vain. This holds too if the replica has restarted
 * or is loading, and if the primary only imports a slot.
 */
#include "tests/sim/cluster/check.h"

struct life {                           /* of one host's process */
	bool heard_stranger;            /* its last frame came from a node that it did not know */
	bool replicas[WORLD_HOSTS_MAX]; /* its replicas, by nodes.conf at its start */
	bool foreign[WORLD_HOSTS_MAX];  /* those with a foreign_offset */
	uint64_t unsynced[WORLD_HOSTS_MAX]; /* and their unsynced_offset */
	uint64_t undecided_us;              /* when it was last seen waiting for its replicas */
};

static void
on_boot(void *state, struct world *w, const struct host *h)
{
	struct life *life = (struct life *)state + h->index;
	const struct cluster *c = h->cluster;
	*life = (struct life){0};
	bool takes_writes = repl_takes_writes(c);
	for (uint32_t i = 1; i < c->high && takes_writes; i++) {
		uint32_t host =
			c->nodes[i].primary == 0 ? world_find(w, &c->nodes[i].id) : HOST_NONE;
		if (host != HOST_NONE) {
			life->foreign[host] = c->nodes[i].foreign_offset != 0;
			life->replicas[host] = true;
			life->unsynced[host] = c->nodes[i].unsynced_offset;
		}
	}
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
	if (host_can_serve(w, h) || after != 0 || to == HOST_NONE || head->type == BUS_AUTH_ACK ||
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
	       (r->followed_us < primary->booted_us ||
		(r->followed_us == r->booted_us && r->booted_us <= undecided_us));
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	if (h->cluster->restart.state != RESTART_DECIDED)
		((struct life *)state)[h->index].undecided_us = w->now_us;
}

/* life is that of the primary, which has started with the offset loaded. */
static enum exemption
exemption_of(const struct life *life, const struct host *h, const struct host *primary,
	     uint64_t loaded)
{
	if (!repl_takes_writes(primary->cluster))
		return EXEMPT_SLOTS_HAVE_LEFT;
	if (!life->replicas[h->index])
		return h->repl.copy_shard == primary->repl.shard ? EXEMPT_UNLISTED_REPLICA
								 : EXEMPT_FOREIGN_REPLICA;
	if (life->foreign[h->index])
		return EXEMPT_FOREIGN_REPLICA;
	if (primary->repl.gave_up)
		return EXEMPT_EXPIRED_WAIT;
	if (!could_take_over(h, &primary->repl, life->undecided_us))
		return EXEMPT_REPLICA_CANNOT_STAND;
	/* The primary cannot tell such an offset from one of an abandoned history. */
	uint32_t node = view_find(primary->cluster, &h->id);
	bool doubtful = loaded != 0 && node != NODE_NONE &&
			primary->cluster->nodes[node].data_too_old &&
			h->repl.copy.end <= life->unsynced[h->index];
	return doubtful ? EXEMPT_DOUBTFUL_OFFSET : EXEMPT_NONE;
}

static void
on_full_sync(void *state, struct world *w, const struct host *h, const struct host *primary)
{
	const struct replication *r = &h->repl, *p = &primary->repl;
	if (p->led_history == HISTORY_NONE || p->led_history != p->copy.history ||
	    primary->life == 1)
		return; /* it has not restarted as a primary */
	uint64_t loaded = w->histories.list[p->led_history].at;
	if (r->copy.end > loaded && history_lacks(&w->histories, p->copy, r->copy) > 0 &&
	    !exempt(w, exemption_of((struct life *)state + primary->index, h, primary, loaded)))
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
