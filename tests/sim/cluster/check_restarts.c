/* tests/sim/cluster/check_restarts.c - K12: a node that cannot serve gives no sign of life to the
 * nodes that it knows. K13: a restarted primary does not replace the data of a replica that has
 * more and could take over, unless it has waited for that replica in vain.
 */
#include <stdlib.h>

#include "proto/base/assert.h"
#include "tests/sim/cluster/check.h"

struct life {                           /* of one host's process */
	bool heard_stranger;            /* its last frame came from a node that it did not know */
	bool replicas[WORLD_HOSTS_MAX]; /* its replicas, by nodes.conf at its start */
	uint64_t loading_us;            /* when it was last seen in the load of a full sync */
	uint8_t link;                   /* enum repl_link, as of its last step */
};

static void *
init(const struct world *w)
{
	struct life *lives = calloc(w->host_count, sizeof(*lives));
	ASSERT(lives != NULL);
	return lives;
}

static void
on_boot(void *state, struct world *w, const struct host *h)
{
	struct life *life = (struct life *)state + h->index;
	const struct cluster *c = h->cluster;
	*life = (struct life){.link = REPL_DOWN};
	for (uint32_t i = 1; i < c->high && node_votes(&c->nodes[0]); i++) {
		uint32_t host =
			c->nodes[i].primary == 0 ? world_find(w, &c->nodes[i].id) : HOST_NONE;
		/* One that was ahead while this node served has a history that was given up. */
		if (host != HOST_NONE && c->nodes[i].foreign_offset == 0)
			life->replicas[host] = true;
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
 * waited for the disk was made earlier. */
static void
on_send(void *state, struct world *w, const struct host *h, const struct bus_head *head,
	uint64_t after, uint32_t to)
{
	const struct life *life = (struct life *)state + h->index;
	if (host_can_serve(w, h) || after != 0 || to == HOST_NONE || head->type == BUS_AUTH_ACK ||
	    head->type == BUS_MFSTART)
		return;
	bool stranger = head->type == BUS_PONG && (life->heard_stranger || h->reads_forgery);
	if (!stranger)
		world_violate(w, VIOLATION_SAFETY, "K12: n%u cannot serve, but sends %s to n%u",
			      h->index + 1, bus_type_name(head->type), to + 1);
}

static bool
could_take_over(const struct world *w, const struct host *h)
{
	const struct cluster_config *config = &h->config;
	uint64_t fresh_ms = h->repl.belief.fresh_us / US_PER_MS;
	uint64_t limit_ms = config->repl_ping_period_s * UINT64_C(1000) +
			    config->node_timeout_ms * config->replica_validity_factor;
	return !config->replica_no_failover && fresh_ms != 0 &&
	       host_now_ms(w, h) - fresh_ms <= limit_ms;
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	struct life *lives = state;
	const struct replication *r = &h->repl;
	bool begins = r->link == REPL_ASKED && lives[h->index].link != REPL_ASKED;
	if (r->link == REPL_LOADING || lives[h->index].link == REPL_LOADING)
		lives[h->index].loading_us = w->now_us;
	lives[h->index].link = (uint8_t)r->link;
	if (!begins)
		return;
	const struct host *primary = &w->hosts[r->primary];
	const struct replication *p = &primary->repl;
	if (p->led_history == HISTORY_NONE || p->led_history != r->coming.history || p->gave_up ||
	    r->followed_us >= p->booted_us || !lives[primary->index].replicas[h->index] ||
	    !could_take_over(w, h))
		return;
	if (lives[h->index].loading_us >= p->booted_us)
		return; /* it had no data to show when its primary came back (restart.h Y2) */
	if (primary->cluster == NULL || !node_votes(&primary->cluster->nodes[0]))
		return; /* its slots have gone to another shard meanwhile */
	uint64_t loaded = w->histories.list[p->led_history].at;
	if (r->copy.end > loaded)
		world_violate(
			w, VIOLATION_SAFETY,
			"K13: n%u has restarted with offset %llu, and wipes n%u, which has %llu",
			primary->index + 1, (unsigned long long)loaded, h->index + 1,
			(unsigned long long)r->copy.end);
}

const struct checker check_restarts = {.name = "restarts",
				       .init = init,
				       .free = free,
				       .boot = on_boot,
				       .send = on_send,
				       .receive = on_receive,
				       .stepped = on_stepped};
