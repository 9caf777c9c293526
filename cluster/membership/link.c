/* cluster/membership/link.c - connections and heartbeats. A node is pinged when its last PONG is
 * older than the interval and no ping waits; the random ping of every second keeps gossip
 * moving when nothing else does.
 */
#include "cluster/membership/link.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/detection/detector.h"
#include "cluster/detection/failure.h"
#include "cluster/membership/handshake.h"
#include "cluster/membership/lcore_ports.h"
#include "proto/base/elapsed.h"

static uint64_t
retry_ms(const struct cluster *c)
{
	uint64_t retry = c->config.node_timeout_ms / 10;
	if (retry < LINK_RETRY_MS_MIN)
		return LINK_RETRY_MS_MIN;
	return retry < LINK_RETRY_MS_MAX ? retry : LINK_RETRY_MS_MAX;
}

uint64_t
link_handshake_timeout_ms(const struct cluster *c)
{
	uint64_t timeout = c->config.node_timeout_ms;
	return timeout > LINK_HANDSHAKE_MS_MIN ? timeout : LINK_HANDSHAKE_MS_MIN;
}

/* The node timeout counts from a PING, so a voter that pings later suspects later. */
uint64_t
link_ping_interval_ms(const struct cluster *c, const struct node *n)
{
	uint64_t usual = c->config.node_timeout_ms / 2;
	if (c->config.ping_interval_ms != 0)
		return c->config.ping_interval_ms;
	if (!c->config.fast_suspicion || !node_votes(&c->nodes[0]) || !node_votes(n))
		return usual;
	uint64_t least = c->config.node_timeout_ms / LINK_VOTER_PINGS;
	uint64_t affordable = (uint64_t)c->voter_count * LINK_VOTER_PING_MS;
	return affordable < least ? least : affordable < usual ? affordable : usual;
}

/*
 * Brings the next tick forward to at_ms. With short ping intervals, new work must not wait for a
 * tick that was planned before it came up.
 */
static void
tick_by(struct cluster *c, uint64_t at_ms)
{
	bool short_intervals = c->config.ping_interval_ms != 0 ||
			       link_ping_interval_ms(c, &c->nodes[0]) < CLUSTER_TICK_MS;
	if (short_intervals && at_ms < c->tick_at_ms)
		c->tick_at_ms = at_ms > c->now_ms ? at_ms : c->now_ms;
}

/* The PING shows the durable state, so no PONG with it is due any more. */
static void
ping_new_link(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	n->ping_pending = !emit_ping(c, out, node, false);
	if (!n->ping_pending)
		n->due &= (uint8_t)~DUE_STATE;
}

void
link_on_up(struct cluster *c, bus_link link, const char *own_ip, struct effects *out)
{
	uint32_t node = view_by_link(c, link);
	if (node == NODE_NONE || c->nodes[node].out != link || c->nodes[node].out_up) {
		emit_close(out, link); /* it was given up meanwhile */
		return;
	}
	c->nodes[node].out_up = true;
	handshake_learn_own_ip(c, own_ip, false);
	/* A ping that waited since an earlier connection goes out on this one,
	 * or its answer would never come. */
	ping_new_link(c, node, out);
	announce_resume(c, node);
	detector_on_new_link(c, node);
	election_ask_again(c, node, out);
	if (c->restart.state == RESTART_YIELDING && !restart_excludes(c, node))
		emit_own_fail(c, out, node);
}

void
link_on_down(struct cluster *c, bus_link link)
{
	uint32_t node = view_by_link(c, link);
	if (node == NODE_NONE)
		return; /* we have closed and forgotten this link */
	struct node *n = &c->nodes[node];
	if (n->in == link) {
		/* A peer whose half of the handshake times out closes its link then. */
		uint64_t open_ms = c->now_ms - n->in_lost_ms,
			 timeout_ms = link_handshake_timeout_ms(c);
		n->invited = n->invited && open_ms >= timeout_ms / 2 && open_ms <= 2 * timeout_ms;
		view_set_in(c, node, 0);
		return;
	}
	bool refused = !n->out_up;
	view_set_out(c, node, 0);
	/* A peer that we cannot connect to counts as silent from now on (RULES.md
	 * "Periodic work"). */
	if (refused && n->ping_sent_ms == 0 && !node_has(n, NODE_HANDSHAKE) && c->facts->data_alive)
		n->ping_sent_ms = c->now_ms;
	/* Otherwise a brief refusal would become a silence as long as the shard timeout. */
	uint64_t beat_ms = c->config.shard_timeout_ms / DETECTOR_BEATS;
	if (beat_ms != 0 && !node_has(n, NODE_PFAIL | NODE_FAIL | NODE_HANDSHAKE))
		n->connect_at_ms = sooner(n->connect_at_ms,
					  n->out_created_ms + greater(beat_ms, LINK_RETRY_MS_MIN));
	tick_by(c, n->connect_at_ms);
}

/* The new link takes over the published messages that wait for the old attempt, if there is one.
 * Those for a suspected node end with the attempt, or they could wait without a limit. */
static void
connect_node(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	bus_link attempt = n->out, link = view_new_link(c, node);
	emit_close(out, attempt);
	view_set_out(c, node, link);
	n->connect_at_ms = c->now_ms + retry_ms(c);
	struct effect *effect = emit_add(out, EFFECT_CONNECT);
	effect->link = link;
	effect->node = node;
	effect->number = node_has(n, NODE_PFAIL | NODE_FAIL) ? 0 : attempt;
}

/* All are 0 if there is no such link. */
static struct link_facts
facts_of(const struct cluster *c, bus_link link)
{
	const struct cluster_facts *facts = c->facts;
	struct link_facts found;
	if (link == 0 || facts->link == NULL || !facts->link(facts->link_owner, link, &found))
		return (struct link_facts){};
	return found;
}

static uint64_t
queued_bytes(const struct cluster *c, bus_link link)
{
	return facts_of(c, link).buffer_used;
}

/* An attempt that began while the peer was down would wait seconds for its next SYN. */
static bool
needs_new_attempt(const struct cluster *c, const struct node *n)
{
	return n->out == 0 || (!n->out_up && c->now_ms - n->out_created_ms >= LINK_RETRY_MS_MIN);
}

void
link_bind_in(struct cluster *c, uint32_t node, bus_link link, struct effects *out)
{
	struct node *n = &c->nodes[node];
	/* A peer sends only one frame on its link until its half of the handshake is over. */
	n->invited = n->invited && n->in != link;
	if ((link & 1) == 0 || n->in == link || view_by_link(c, link) != NODE_NONE)
		return;
	/* If the peer has restarted, our own link is dead too, which only a frame reveals. */
	n->ping_pending = n->ping_pending || n->in != 0;
	emit_close(out, n->in);
	view_set_in(c, node, link);
	detector_on_new_link(c, node);
	quick_on_new_link(c, node);
	/* The peer has just connected, so it is reachable. It may ask for a vote, and our answer
	 * needs an outbound link. */
	if (!needs_new_attempt(c, n))
		return;
	if (queued_bytes(c, n->out) > 0 && !c->debug.no_reconnection) {
		connect_node(c, node, out);
	} else {
		link_close_out(c, node, out);
		tick_by(c, c->now_ms);
	}
}

void
link_close_out(struct cluster *c, uint32_t node, struct effects *out)
{
	emit_close(out, c->nodes[node].out);
	view_set_out(c, node, 0);
	c->nodes[node].connect_at_ms = c->now_ms;
}

void
link_close_in(struct cluster *c, uint32_t node, struct effects *out)
{
	emit_close(out, c->nodes[node].in);
	view_set_in(c, node, 0);
}

/* Returns whether more than cluster-link-sendbuf-limit waits on a link, and traces it if so. */
static bool
overflows(struct cluster *c, uint32_t node, bus_link link, struct effects *out)
{
	uint64_t limit = c->config.link_sendbuf_limit;
	uint64_t queued = limit != 0 ? queued_bytes(c, link) : 0;
	if (queued <= limit)
		return false;
	emit_trace(c, out, TRACE_LINK_OVERFLOW, node, queued);
	return true;
}

void
link_on_accept(struct cluster *c, struct effects *out)
{
	if (!node_is_primary(&c->nodes[0]) || c->debug.no_reconnection)
		return;
	for (uint32_t i = 1; i < c->high && emit_has_room(c, out, 2); i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || node_has(n, NODE_NOADDR | NODE_HANDSHAKE) ||
		    !node_is_primary(n) || !needs_new_attempt(c, n) || !view_same_shard(c, i, 0))
			continue;
		connect_node(c, i, out);
	}
}

static bool
withholds_lease(const struct cluster *c, const struct node *n)
{
	uint64_t part_ms = c->config.node_timeout_ms / HEALTH_HOLD_PARTS;
	return c->health.lease_until_ms != 0 && node_votes(n) && n->ping_sent_ms != 0 &&
	       elapsed(n->ping_sent_ms, c->now_ms) >
		       part_ms + failure_stalled_ms(c, n->ping_sent_ms);
}

/* A new connection must have time to renew the lease, as when a firewall has lost the old one. */
static bool
endangers_lease(const struct cluster *c, const struct node *n)
{
	uint64_t part_ms = c->config.node_timeout_ms / HEALTH_HOLD_PARTS;
	return withholds_lease(c, n) && c->now_ms + part_ms >= c->health.lease_until_ms;
}

/* A voter that we cannot dial may still dial us. It then never suspects us, so nobody would replace
 * us after our lease. Every node answers a PING on the link on which it came. */
static void
ask_on_inbound(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (n->in != 0 && withholds_lease(c, n) &&
	    c->now_ms - n->in_asked_ms >= c->config.node_timeout_ms / LINK_INBOUND_PINGS &&
	    emit_ping_on(c, out, node, n->in))
		n->in_asked_ms = c->now_ms;
}

/* A link older than T is stuck after T/2 without an answer (RULES.md "Reconnect"). Stock nodes keep
 * it as long as the peer's own frames arrive, so a PONG lost on a half-open connection never comes,
 * and a FAIL is never cleared. We close such a link after 2T, not counting the time that the PING
 * waits behind a long message. A mere attempt gets only T, because the peer's name may have had a
 * former address. */
static bool
is_stuck(const struct cluster *c, const struct node *n)
{
	uint64_t now = c->now_ms, timeout = c->config.node_timeout_ms;
	if (n->out == 0 || n->ping_sent_ms == 0 || now - n->out_created_ms <= timeout)
		return false;
	uint64_t asked_ms = greater(n->ping_sent_ms, facts_of(c, n->out).left_ms);
	uint64_t sign_ms =
		n->ping_sent_ms > n->data_received_ms ? n->ping_sent_ms : n->data_received_ms;
	bool silent = now - sign_ms > timeout / 2 + failure_stalled_ms(c, sign_ms);
	return silent || !n->out_up || endangers_lease(c, n) ||
	       (elapsed(asked_ms, now) > 2 * timeout && now - n->out_created_ms > 2 * timeout);
}

/* Replication waits for a PONG to prove that the node at our primary's address is our primary. */
static bool
is_doubted(const struct cluster *c, const struct node *n)
{
	uint64_t doubted_ms = c->facts->primary_doubted_ms;
	return doubted_ms != 0 && n->acked_ms <= doubted_ms &&
	       (uint32_t)(n - c->nodes) == c->nodes[0].primary;
}

/* Only an answer to our own PING renews the lease (health.h "Fenced without answers"). The usual
 * PING goes first, unless gossip or a late answer has put that off. */
static uint64_t
renewal_at(const struct cluster *c, const struct node *n)
{
	uint64_t timeout_ms = c->config.node_timeout_ms;
	if (c->health.lease_until_ms == 0 || !node_votes(n))
		return UINT64_MAX;
	return n->acked_ms + sooner(link_ping_interval_ms(c, n), timeout_ms / 2) +
	       timeout_ms / LINK_RENEWAL_PARTS + 1;
}

/* Replicas of a synchronous shard have no other traffic by which they could tell that the other one
 * still answers (RULES.md "Ready shard"). */
static bool
sibling_ping_is_due(const struct cluster *c, const struct node *n)
{
	return c->consent.on && n->out_up && n->ping_sent_ms == 0 && n->primary != 0 &&
	       view_is_sibling(c, n) && c->now_ms - n->acked_ms >= SYNC_SIBLING_PING_MS;
}

/* While a node counts as unaware of an import, a deliberate claim of it is taken for a stale one
 * (slots.h "Unaware source"). So we keep that time short. */
static bool
ping_is_due(const struct cluster *c, const struct node *n)
{
	return n->out != 0 && n->ping_sent_ms == 0 &&
	       (c->now_ms - n->pong_received_ms > link_ping_interval_ms(c, n) || is_doubted(c, n) ||
		n->unaware_end != 0);
}

/*
 * A peer that answers but has not connected to us may not know us, and gets another MEET, as in
 * Valkey 8.1. This is limited to peers that say that they can handle a repeated MEET, and to those
 * whose half of the handshake has failed. Any other peer may have forgotten us on purpose.
 */
static bool
needs_meet(const struct cluster *c, const struct node *n)
{
	return n->out_up && n->in == 0 && (node_has(n, NODE_LIGHT_MODULE) || n->invited) &&
	       !node_has(n, NODE_PFAIL | NODE_FAIL) &&
	       c->now_ms - n->in_lost_ms > link_handshake_timeout_ms(c);
}

static bool
tick_ping(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	bool brief = c->config.ping_interval_ms != 0;
	if (n->pong_pending && n->in != 0)
		n->pong_pending = !emit_pong_on(c, out, node, n->in);
	if (needs_meet(c, n)) {
		n->flags |= NODE_MEET;
		n->in_lost_ms = c->now_ms; /* the next MEET waits as long again */
		return emit_ping(c, out, node, false);
	}
	if (c->manual.state == MANUAL_PAUSED_FOR && c->manual.replica == node && n->out_up)
		return emit_ping(c, out, node, brief);
	if (ping_is_due(c, n))
		return emit_ping(c, out, node, brief);
	if (sibling_ping_is_due(c, n))
		return emit_ping(c, out, node, true);
	if (n->out == 0 || n->ping_sent_ms != 0 || c->now_ms < renewal_at(c, n))
		return true;
	/* It takes the place of a usual PING that is almost due, and then needs the gossip. */
	return emit_ping(c, out, node,
			 brief ||
				 c->now_ms - n->pong_received_ms < link_ping_interval_ms(c, n) / 2);
}

bool
link_tick_node(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (!emit_has_room(c, out, 3))
		return false;
	if (node_has(n, NODE_MYSELF) || handshake_expire(c, node, out))
		return true;
	if (node_has(n, NODE_NOADDR)) {
		failure_suspect(c, node, out);
		return true;
	}
	if (overflows(c, node, n->out, out))
		link_close_out(c, node, out);
	if (overflows(c, node, n->in, out))
		link_close_in(c, node, out);
	if (n->out == 0 && c->now_ms >= n->connect_at_ms && !c->debug.no_reconnection)
		connect_node(c, node, out);
	if (n->ping_pending && n->out_up)
		ping_new_link(c, node, out);
	if (node_has(n, NODE_HANDSHAKE))
		return true;
	announce_resume(c, node);
	if (n->ping_sent_ms != 0) /* its own PINGs may wait behind a long message */
		n->data_received_ms = greater(n->data_received_ms, facts_of(c, n->in).arrived_ms);
	if (is_stuck(c, n))
		link_close_out(c, node, out);
	if (c->facts->data_alive)
		tick_ping(c, node, out);
	ask_on_inbound(c, node, out);
	lcore_ports_announce(c, node, out);
	quick_send_token(c, node, out);
	epoch_outbid_failed(c, node, out);
	failure_suspect(c, node, out);
	return true;
}

void
link_tick_random(struct cluster *c, struct effects *out)
{
	uint32_t oldest = NODE_NONE;
	for (unsigned i = 0; i < LINK_RANDOM_PICKS; i++) {
		uint32_t node = (uint32_t)prng_below(&c->prng, c->high);
		const struct node *n = &c->nodes[node];
		if (!n->in_use || !n->out_up || n->ping_sent_ms != 0 ||
		    node_has(n, NODE_MYSELF | NODE_HANDSHAKE))
			continue;
		if (oldest == NODE_NONE || n->pong_received_ms < c->nodes[oldest].pong_received_ms)
			oldest = node;
	}
	if (oldest != NODE_NONE)
		emit_may_be_lost(emit_ping(c, out, oldest, false));
}

void
link_on_burst(struct cluster *c, bus_link link, struct effects *out)
{
	uint32_t node = view_by_link(c, link);
	if (node != NODE_NONE && c->nodes[node].ping_sent_ms == 0)
		emit_may_be_lost(emit_ping(c, out, node, true));
}

void
link_on_pong(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	n->pong_on_out = true;
	n->pong_received_ms = c->now_ms;
	if (n->ping_sent_ms > n->acked_ms)
		n->acked_ms = n->ping_sent_ms;
	n->ping_sent_ms = 0;
	n->flags &= (uint16_t)~NODE_MEET;
	failure_on_pong(c, node, out);
	if (is_doubted(c, n)) /* this has answered an older PING */
		emit_may_be_lost(emit_ping(c, out, node, true));
	health_on_answer(c, n);
	tick_by(c, link_next_at(c, node));
}

/* Broadcasts come on this link too. Those of Pollis have no gossip. Stock's look like an answer,
 * so a PONG counts only if TCP has delivered our PING. */
void
link_on_inbound_pong(struct cluster *c, uint32_t node, const struct bus_ping *pong)
{
	struct node *n = &c->nodes[node];
	const struct cluster_facts *facts = c->facts;
	if (pong->gossip_count == 0 || n->in_acked_ms == n->in_asked_ms ||
	    (facts->link_has_delivered != NULL &&
	     !facts->link_has_delivered(facts->link_owner, n->in)))
		return;
	n->in_acked_ms = n->in_asked_ms;
	health_on_answer(c, n);
}

uint64_t
link_next_at(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	if (node_has(n, NODE_MYSELF | NODE_NOADDR | NODE_HANDSHAKE))
		return UINT64_MAX;
	if (n->out == 0)
		return c->debug.no_reconnection ? UINT64_MAX : n->connect_at_ms;
	if (n->ping_sent_ms == 0)
		return sooner(n->pong_received_ms + link_ping_interval_ms(c, n) + 1,
			      renewal_at(c, n));
	return node_has(n, NODE_PFAIL | NODE_FAIL) ? UINT64_MAX : failure_suspect_at(c, node);
}
