/* cluster/core/step.c - the dispatcher: every event enters here, and every frame is validated here
 * before another file sees it.
 *
 * A frame is processed in the order of Redis's clusterProcessPacket(): sender, epochs and offset,
 * PONG for a PING, identity and address, role, slots, epoch collision, gossip. The PONG is emitted
 * before the rest is processed, so that no decision delays a heartbeat.
 */
#include "cluster/core/step.h"

#include "cluster/address/naming.h"
#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/election/ballot.h"
#include "cluster/membership/gossip.h"
#include "cluster/membership/handshake.h"
#include "cluster/membership/link.h"
#include "cluster/membership/migrate.h"
#include "cluster/membership/namesake.h"
#include "cluster/membership/role.h"
#include "cluster/slots/agreement.h"
#include "cluster/slots/slots.h"
#include "cluster/slots/succession.h"
#include "cluster/sync/sync_switch.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

/* Header flags that say what a peer can do or wants; they change with its configuration. */
#define FLAGS_FOLLOWED    (NODE_NOFAILOVER | NODE_LIGHT_PUBLISH | NODE_LIGHT_MODULE)
#define TICK_NODES_PER_MS 16 /* the least time between two ticks is 1 ms for so many nodes */

static void
follow_text(struct cluster *c, char *to, const char *from, size_t size)
{
	if (memcmp(to, from, size) == 0)
		return;
	memcpy(to, from, size);
	to[size - 1] = 0;
	c->slots_changed = true;
	persist_want(c);
}

static void
follow_config(struct cluster *c)
{
	struct node *me = view_myself(c);
	const struct cluster_config *config = &c->config;
	if (me->port != config->port || me->pport != config->pport || me->cport != config->cport)
		persist_want(c);
	me->port = config->port;
	me->pport = config->pport;
	me->cport = config->cport;
	me->lcore_ports = config->lcore_ports; /* they do not change while the node runs */
	if (config->ip[0] != 0)
		follow_text(c, me->ip, config->ip, BUS_IP_LEN);
	follow_text(c, me->hostname, config->hostname, BUS_NAME_MAX);
	follow_text(c, me->nodename, config->nodename, BUS_NAME_MAX);
	zones_follow_config(c);
	naming_follow_config(c);
	if (c->was_quick != config->quick_election)
		c->broadcast = PONG_TO_ALL; /* peers go by the flag in our last frame */
	c->was_quick = config->quick_election;
	bool spare = c->consent.on && node_is_replica(me) && !consent_is_member(c);
	bool abstains = config->replica_no_failover || spare;
	if (abstains != node_has(me, NODE_NOFAILOVER))
		c->broadcast = PONG_TO_ALL; /* ranks and handovers go by the flag */
	me->flags =
		(uint16_t)(abstains ? me->flags | NODE_NOFAILOVER : me->flags & ~NODE_NOFAILOVER);
}

void
step_begin(struct cluster *c, const struct cluster_facts *facts, struct effects *out)
{
	ASSERT(c->facts == NULL && facts->now_ms > 0);
	emit_begin(out);
	c->facts = facts;
	if (facts->now_ms > c->now_ms)
		c->now_ms = facts->now_ms;
	follow_config(c);
	last_run_watch_keys(c);
}

static void
step_end_failover(struct cluster *c, struct effects *out)
{
	manual_run(c, out);
	if (c->failover_wanted) {
		c->failover_wanted = false;
		election_run(c, out);
	}
}

static void
count_version(struct cluster *c)
{
	c->version += c->slots_changed || c->owners_changed || c->save_wanted;
}

void
step_end(struct cluster *c, struct effects *out)
{
	role_follow_chain(c, out);
	detector_run(c, out);
	quick_run(c, out);
	claim_declare(c, out);
	failure_broadcast(c, out); /* before a request for votes: voters must know */
	sync_switch_run(c, out);
	recovery_run(c, out);
	consent_run(c, out);
	term_run(c, out);
	acquire_run(c, out);
	grant_note_run(c, out);
	step_end_failover(c, out);
	succession_watch_link(c);
	restart_run(c, out);
	tiebreak_run(c, out);
	arbiter_run(c, out);
	failure_tell_voters(c, out);
	if (c->health_wanted)
		health_run(c, out);
	c->health_wanted = false;
	announce_run(c, out);
	claim_run(c, out);
	if (c->slots_changed || c->owners_changed)
		emit_add(out, EFFECT_SLOTS)->number = c->slots_changed ? 0 : SLOTS_ONLY;
	count_version(c);
	c->slots_changed = c->owners_changed = false;
	consent_update_orders(c);
	persist_end(c, out);
	c->facts = NULL;
}

void
step_put_off(struct cluster *c)
{
	count_version(c);
	c->facts = NULL;
}

static bool
ticks_exactly(const struct cluster *c)
{
	const struct cluster_config *config = &c->config;
	return config->fast_suspicion || config->fast_election || config->self_fencing ||
	       config->ping_interval_ms != 0;
}

/* Schedules a tick in 100 ms, as Redis does, or with exact timing at the first deadline. A tick
 * visits every node, so a large cluster collects the deadlines of its links. */
static void
schedule_tick(struct cluster *c)
{
	uint64_t at_ms = c->now_ms + CLUSTER_TICK_MS;
	for (uint32_t i = 1; ticks_exactly(c) && c->facts->data_alive && i < c->high; i++) {
		uint64_t due_ms = c->nodes[i].in_use ? link_next_at(c, i) : UINT64_MAX;
		if (due_ms < at_ms)
			at_ms = due_ms;
	}
	uint64_t gap_ms = c->high / TICK_NODES_PER_MS;
	if (at_ms < c->now_ms + gap_ms)
		at_ms = c->now_ms + (gap_ms < CLUSTER_TICK_MS ? gap_ms : CLUSTER_TICK_MS);
	c->tick_at_ms = at_ms > c->now_ms ? at_ms : c->now_ms + 1;
}

static void
on_tick(struct cluster *c, struct effects *out)
{
	if (c->tick_cursor == 0) {
		migrate_count(c);
		failure_sweep(c);
		if (c->now_ms >= c->random_ping_at_ms && !c->debug.no_random_ping) {
			c->random_ping_at_ms = c->now_ms + LINK_RANDOM_PING_MS;
			link_tick_random(c, out);
		}
		c->tick_cursor = 1;
	}
	for (; c->tick_cursor < c->high; c->tick_cursor++) {
		if (c->nodes[c->tick_cursor].in_use && !link_tick_node(c, c->tick_cursor, out)) {
			out->more = true;
			return;
		}
	}
	c->tick_cursor = 0;
	zones_count(c, out);
	migrate_run(c, out);
	failback_run(c, out);
	namesake_tick(c);
	last_run_tick(c);
	c->failover_wanted = true;
	c->health_wanted = true;
	schedule_tick(c);
}

uint64_t
cluster_next_at(const struct cluster *c)
{
	uint64_t at_ms = sooner(c->tick_at_ms, sooner(election_next_at(c), claim_next_at(c)));
	if (c->fails_unsent && c->fails_at_ms > c->now_ms && c->fails_at_ms < at_ms)
		at_ms = c->fails_at_ms;
	bool waits = (c->manual.state == MANUAL_WAIT_OFFSET && c->manual.offset_known) ||
		     (c->manual.state == MANUAL_PAUSED_FOR && !c->manual.announced);
	if (waits && c->now_ms + MANUAL_OFFSET_POLL_MS < at_ms)
		at_ms = c->now_ms + MANUAL_OFFSET_POLL_MS;
	at_ms = sooner(at_ms, health_next_at(c));
	at_ms = sooner(at_ms, sooner(quick_next_at(c), c->detector.next_at_ms));
	return sooner(at_ms, sooner(consent_next_at(c), announce_next_at(c)));
}

static void
refuse(struct cluster *c, struct effects *out, uint32_t node, enum message_refusal refusal)
{
	emit_trace(c, out, TRACE_MESSAGE_REFUSED, node, refusal);
}

static enum message_refusal
judge_head(const struct cluster *c, const struct bus_head *head, const struct bus_msg *msg)
{
	if (!node_id_is_valid(&head->sender) ||
	    !(node_id_is_nobody(&head->replica_of) || node_id_is_valid(&head->replica_of)))
		return MESSAGE_BAD_ID;
	if (node_id_equal(&head->sender, &head->replica_of))
		return MESSAGE_OWN_REPLICA;
	if (!epoch_is_credible(c, head->current_epoch) ||
	    !epoch_is_credible(c, head->config_epoch) || !epoch_is_credible(c, head->term))
		return MESSAGE_EPOCH_TOO_GREAT;
	if (head->type == BUS_UPDATE && !epoch_is_credible(c, msg->update.config_epoch))
		return MESSAGE_EPOCH_TOO_GREAT;
	return MESSAGE_TAKEN;
}

/* Applies the header fields that every frame of a known node has (RULES.md "Message checks"). */
static void
take_head(struct cluster *c, uint32_t sender, const struct cluster_event *event,
	  struct effects *out)
{
	const struct bus_head *head = &event->msg->head;
	struct node *n = &c->nodes[sender];
	n->data_received_ms = c->now_ms;
	c->version +=
		(n->offset == 0) != (head->offset == 0); /* SLOTS hides replicas without data */
	n->generation = head->generation;
	n->priority = head->priority;
	n->is_unlisted = head->is_unlisted;
	n->offset = head->offset;
	n->offset_ms = c->now_ms;
	/* A sibling's offset may make us the best replica (election.h "No delay for the best"). */
	c->failover_wanted |= c->config.fast_election && c->election.state == ELECTION_WAITING &&
			      n->primary == c->nodes[0].primary;
	n->data_too_old = (head->message_flags & BUS_DATA_TOO_OLD) != 0;
	n->loading = (head->message_flags & BUS_LOADING) != 0;
	n->sync_replication = (head->message_flags & BUS_SYNC_REPLICATION) != 0;
	bool was_told_address = naming_is_sent_to(c, n);
	n->kind = head->generation != 0 ? PEER_PLAIN
					: PEER_STOCK;    /* stock nodes leave that field 0 */
	if ((head->message_flags & BUS_TWO_PHASES) != 0) /* always sent with BUS_QUICK_ELECTION */
		n->kind = PEER_QUICK;
	n->ping_pending |= !was_told_address && naming_is_sent_to(c, n);
	n->stands = (head->message_flags & BUS_STANDS) != 0;
	n->ping_pending |= n->stands && n->primary == 0; /* we wait for its end */
	n->lost_primary = (head->flags & NODE_PRIMARY_FAIL) != 0;
	if (head->state_ok && !c->consent.on)
		n->yields = false; /* it has given up, and takes writes again */
	failback_on_head(c, sender, head, out);
	quick_on_head(c, sender, head);
	link_bind_in(c, sender, event->link, out);
	epoch_on_head(c, sender, head);
	term_recall(c, sender, head, out);
	if ((head->message_flags & BUS_PAUSED) != 0)
		manual_on_paused(c, sender, head);
}

/* A shard id belongs to the role in the same header, which we may have rejected as old. */
static bool
names_current_shard(const struct node *n, const struct bus_msg *msg)
{
	return (msg->ping.extensions & BUS_EXT_SHARD_ID) != 0 &&
	       node_id_is_valid(&msg->ping.shard_id) &&
	       node_is_primary(n) == node_id_is_nobody(&msg->head.replica_of);
}

static void
take_heartbeat(struct cluster *c, uint32_t sender, const struct cluster_event *event,
	       struct effects *out)
{
	const struct bus_msg *msg = event->msg;
	struct node *n = &c->nodes[sender];
	c->version += ((n->flags ^ msg->head.flags) & NODE_NOFAILOVER) != 0;
	n->flags = (uint16_t)((n->flags & ~FLAGS_FOLLOWED) | (msg->head.flags & FLAGS_FOLLOWED));
	if ((msg->head.message_flags & BUS_EXT_DATA) != 0)
		n->flags |= NODE_EXTENSIONS;
	if (msg->head.type == BUS_PING)
		handshake_update_address(c, sender, event, out);
	bool is_answer = msg->head.type == BUS_PONG && event->link == n->out;
	if (is_answer)
		link_on_pong(c, sender, out);
	else if (msg->head.type == BUS_PONG && event->link == n->in)
		link_on_inbound_pong(c, sender, &msg->ping);
	namesake_on_heartbeat(c, sender, &msg->ping);
	succession_on_head(c, sender, &msg->head, out);
	claim_on_head(c, sender, &msg->head, out);
	bool is_newcomer = restart_is_newcomer(c, sender);
	bool is_current = term_on_role(c, sender, msg, is_answer, out);
	restart_note_offset(c, sender, is_newcomer);
	bool has_shard_id = names_current_shard(n, msg);
	if (has_shard_id)
		role_on_shard_id(c, sender, &msg->ping);
	acquire_on_head(c, sender, &msg->head, out);
	if (is_current && (has_shard_id || is_answer ||
			   !slots_may_be_unknown_successor(c, sender, &msg->head.slots)))
		term_on_claim(c, sender, msg, out);
	n->is_unheard = false;
	grant_note_on_head(c, sender, &msg->head);
	epoch_on_collision(c, sender, &msg->head, out);
	gossip_process(c, sender, msg, out);
	zones_on_heartbeat(c, sender, &msg->ping);
	naming_on_heartbeat(c, sender, &msg->ping);
	if (has_shard_id)
		role_set_shard(c, sender, &msg->ping.shard_id);
	gossip_process_extensions(c, sender, &msg->ping, out);
	if (msg->head.type != BUS_PONG || event->link != n->out)
		return;
	slots_on_pong(c, sender, &msg->head, out);
	stale_marks_on_pong(c, sender, &msg->head);
	agreement_on_pong(c, sender, &msg->head, out);
	if (has_shard_id)
		namesake_on_pong(c, sender, &msg->head, out);
}

/* See RULES.md "A set meets no other cluster". */
static bool
is_of_other_cluster(const struct cluster *c, const struct bus_msg *meet)
{
	const struct bus_ping *ping = &meet->ping;
	if ((meet->head.message_flags & BUS_REPLICA_SET) == 0)
		return true;
	return !slots_are_none(&meet->head.slots) &&
	       ((ping->extensions & BUS_EXT_SHARD_ID) == 0 ||
		!node_id_equal(&ping->shard_id, &c->nodes[0].shard_id));
}

/*
 * sender is a known node that is past its handshake; bound is the node whose outbound link this is.
 * Either may be NODE_NONE.
 */
static void
on_heartbeat(struct cluster *c, uint32_t sender, uint32_t bound, const struct cluster_event *event,
	     struct effects *out)
{
	uint16_t type = event->msg->head.type;
	if (c->config.is_replica_set && sender == NODE_NONE && type == BUS_MEET &&
	    is_of_other_cluster(c, event->msg)) {
		refuse(c, out, NODE_NONE, MESSAGE_UNKNOWN_SENDER);
		return;
	}
	if (type != BUS_PONG)
		handshake_learn_own_ip(c, event->own_ip, type == BUS_MEET);
	if (sender == NODE_NONE && type == BUS_MEET && handshake_on_meet(c, event) == MEET_FULL)
		refuse(c, out, NODE_NONE, MESSAGE_NODES_FULL);
	if (type != BUS_PONG && !emit_answer(c, out, sender, event->link, &event->msg->head) &&
	    sender != NODE_NONE)
		c->nodes[sender].pong_pending = true;
	if (bound != NODE_NONE && node_has(&c->nodes[bound], NODE_HANDSHAKE)) {
		sender = handshake_on_answer(c, bound, sender, event, out);
		if (sender == NODE_NONE)
			return;
		take_head(c, sender, event, out);
	}
	if (sender == NODE_NONE) {
		if (type != BUS_MEET)
			refuse(c, out, NODE_NONE, MESSAGE_UNKNOWN_SENDER);
		else
			gossip_process_meet(c, &event->msg->ping, out);
		return;
	}
	take_heartbeat(c, sender, event, out);
}

/*
 * Handles a frame from ourselves, after we connected to our own address. It is answered like an
 * unknown node's, and the handshake ends (RULES.md "Handshake").
 */
static void
on_own_frame(struct cluster *c, uint32_t bound, const struct cluster_event *event,
	     struct effects *out)
{
	uint16_t type = event->msg->head.type;
	if (type == BUS_PING || type == BUS_MEET)
		emit_may_be_lost(emit_pong_on(c, out, NODE_NONE, event->link));
	if (bound != NODE_NONE && node_has(&c->nodes[bound], NODE_HANDSHAKE))
		handshake_on_answer(c, bound, 0, event, out);
	refuse(c, out, 0, MESSAGE_FROM_MYSELF);
}

static void
on_other(struct cluster *c, uint32_t sender, const struct cluster_event *event, struct effects *out)
{
	static const enum message_refusal of_fail[FAIL_REFUSAL_COUNT] = {
		[FAIL_UNKNOWN_NODE] = MESSAGE_FAIL_UNKNOWN_NODE,
		[FAIL_MYSELF] = MESSAGE_FAIL_MYSELF,
		[FAIL_ALREADY] = MESSAGE_FAIL_ALREADY,
	};
	static const enum message_refusal of_update[UPDATE_REFUSAL_COUNT] = {
		[UPDATE_UNKNOWN_NODE] = MESSAGE_UPDATE_UNKNOWN_NODE,
		[UPDATE_MYSELF] = MESSAGE_UPDATE_MYSELF,
		[UPDATE_NOTHING_NEW] = MESSAGE_UPDATE_NOTHING_NEW,
		[UPDATE_SHARD_UNKNOWN] = MESSAGE_UPDATE_SHARD_UNKNOWN,
	};
	static const enum message_refusal of_mfstart[MFSTART_REFUSAL_COUNT] = {
		[MFSTART_NOT_A_PRIMARY] = MESSAGE_MFSTART_NOT_A_PRIMARY,
		[MFSTART_NOT_OUR_REPLICA] = MESSAGE_MFSTART_NOT_OUR_REPLICA,
	};
	const struct bus_msg *msg = event->msg;
	enum message_refusal refusal = MESSAGE_TAKEN;
	switch (msg->head.type) {
	case BUS_FAIL:
		refusal = of_fail[failure_on_message(c, &msg->failed, sender, out)];
		break;
	case BUS_AUTH_REQUEST:
		election_on_rival(c, sender, msg->head.current_epoch);
		ballot_on_request(c, sender, &msg->head, out);
		break;
	case BUS_AUTH_ACK:
		election_on_vote(c, sender, &msg->head, out);
		break;
	case BUS_UPDATE:
		if (!term_on_update(c, &msg->update, out))
			refusal = of_update[slots_on_update(c, sender, &msg->update, out)];
		break;
	case BUS_MFSTART:
		if ((msg->head.message_flags & BUS_FAILBACK) != 0 && failback_would_disturb(c))
			refusal = MESSAGE_FAILBACK_BUSY;
		else
			refusal = of_mfstart[manual_on_mfstart(c, sender, event->link, out)];
		break;
	case BUS_PUBLISH:
	case BUS_PUBLISH_SHARD:
		emit_add(out, EFFECT_PUBLISHED)->msg = msg;
		break;
	case BUS_MODULE:
		refusal = dispatch_module(c, sender, msg, out);
		break;
	default:
		refusal = MESSAGE_UNKNOWN_TYPE;
	}
	if (refusal != MESSAGE_TAKEN)
		refuse(c, out, sender, refusal);
}

/*
 * A light header has no sender, so the link identifies it (RULES.md "Light messages"). The codec
 * has already dropped types that have no light form.
 */
static void
on_light(struct cluster *c, const struct cluster_event *event, struct effects *out)
{
	uint32_t node = view_by_link(c, event->link);
	if (node == NODE_NONE || node_has(&c->nodes[node], NODE_HANDSHAKE)) {
		emit_close(out, event->link);
		link_on_down(c, event->link);
		refuse(c, out, NODE_NONE, MESSAGE_LIGHT_UNBOUND);
		return;
	}
	c->nodes[node].data_received_ms = c->now_ms;
	if (event->msg->head.type != BUS_MODULE)
		emit_add(out, EFFECT_PUBLISHED)->msg = event->msg;
}

static bool
is_outbound(bus_link link)
{
	return link != 0 && (link & 1) == 0;
}

/* Applies DEBUG DROP-CLUSTER-PACKET-FILTER. Returns true if the frame is dropped. */
static bool
is_filtered(struct cluster *c, const struct cluster_event *event, struct effects *out)
{
	uint16_t type = event->msg->head.type;
	if (type >= BUS_TYPE_COUNT || (c->debug.dropped_types >> type & 1) == 0)
		return false;
	if (c->debug.close_on_drop) {
		emit_close(out, event->link);
		link_on_down(c, event->link);
	}
	return true;
}

static void
on_wrong_id(struct cluster *c, uint32_t expected, uint32_t found, struct effects *out)
{
	if (found != NODE_NONE)
		handshake_pass_address(c, expected, found, out);
	handshake_on_wrong_id(c, expected, out);
	refuse(c, out, expected, MESSAGE_WRONG_ID);
}

static void
on_message(struct cluster *c, const struct cluster_event *event, struct effects *out)
{
	const struct bus_head *head = &event->msg->head;
	if (head->type < BUS_TYPE_COUNT)
		c->counters.received[head->type]++;
	if (is_filtered(c, event, out))
		return;
	uint32_t bound = is_outbound(event->link) ? view_by_link(c, event->link) : NODE_NONE;
	if (is_outbound(event->link) && bound == NODE_NONE) {
		refuse(c, out, NODE_NONE, MESSAGE_LINK_FORGOTTEN);
		return;
	}
	if (head->light) {
		on_light(c, event, out);
		return;
	}
	enum message_refusal refusal = judge_head(c, head, event->msg);
	if (refusal != MESSAGE_TAKEN) {
		refuse(c, out, NODE_NONE, refusal);
		return;
	}
	uint32_t sender = view_find(c, &head->sender);
	if (sender == 0) {
		on_own_frame(c, bound, event, out);
		return;
	}
	if (bound != NODE_NONE && bound != sender && !node_has(&c->nodes[bound], NODE_HANDSHAKE)) {
		on_wrong_id(c, bound, NODE_NONE, out);
		return;
	}
	if (sender != NODE_NONE && node_has(&c->nodes[sender], NODE_HANDSHAKE))
		sender = NODE_NONE;
	if (sender != NODE_NONE && !dispatch_is_detector_frame(event->msg))
		take_head(c, sender, event, out);
	if (head->type == BUS_PING || head->type == BUS_PONG || head->type == BUS_MEET)
		on_heartbeat(c, sender, bound, event, out);
	else if (sender == NODE_NONE)
		refuse(c, out, NODE_NONE, MESSAGE_UNKNOWN_SENDER);
	else
		on_other(c, sender, event, out);
}

void
cluster_count_malformed(struct cluster *c, uint16_t type)
{
	if (type < BUS_TYPE_COUNT)
		c->counters.received[type]++;
}

static void
on_loaded(struct cluster *c, struct effects *out)
{
	uint32_t slots = c->config.is_replica_set ? 0 : slots_on_load(c, out);
	c->restart.has_counted_keys = true;
	if (slots > 0)
		emit_trace(c, out, TRACE_SLOTS_LOADED, 0, slots);
}

void
cluster_step(struct cluster *c, const struct cluster_event *event,
	     const struct cluster_facts *facts, struct effects *out)
{
	step_begin(c, facts, out);
	switch (event->kind) {
	case CLUSTER_TICK:
		on_tick(c, out);
		break;
	case CLUSTER_LINK_UP:
		link_on_up(c, event->link, event->ip, out);
		break;
	case CLUSTER_LINK_DOWN:
		link_on_down(c, event->link);
		break;
	case CLUSTER_LINK_ACCEPTED: /* the first frame will tell its node */
		link_on_accept(c, out);
		break;
	case CLUSTER_MESSAGE:
		on_message(c, event, out);
		break;
	case CLUSTER_PERSISTED:
		persist_done(c, event->number);
		break;
	case CLUSTER_LOADED:
		on_loaded(c, out);
		break;
	case CLUSTER_RESYNCED:
		slots_on_resync(c);
		break;
	case CLUSTER_ACQUIRE:
		acquire_begin(c, event->acquire);
		break;
	case CLUSTER_PROBE:
		agreement_probe(c, (uint32_t)event->number, out);
		break;
	case CLUSTER_BURST:
		link_on_burst(c, event->link, out);
		break;
	case CLUSTER_NOTICE:
		quick_on_notice(c, event->notice);
		break;
	case CLUSTER_KEY:
		credential_set(c, (uint32_t)event->number, event->credential);
		break;
	case CLUSTER_WRONG_ID:
		on_wrong_id(c, view_by_link(c, event->link), (uint32_t)event->number, out);
		break;
	case CLUSTER_MOVED:
		handshake_follow_name(c, (uint32_t)event->number, event->ip, event->port, out);
		break;
	case CLUSTER_STOP:
		detector_on_stop(c, out);
		break;
	}
	step_end(c, out);
}

void
cluster_publish(struct cluster *c, bool shard, const struct bus_publish *publish,
		const struct cluster_facts *facts, struct effects *out)
{
	step_begin(c, facts, out);
	emit_publish(c, out, shard, publish);
	step_end(c, out);
}
