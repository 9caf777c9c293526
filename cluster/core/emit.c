/* cluster/core/emit.c - frames and effects. The frames of a broadcast differ only in their
 * extensions, so one to 4096 nodes needs at most five messages.
 */
#include "cluster/core/emit.h"

#include "cluster/address/naming.h"
#include "cluster/core/dispatch.h"
#include "cluster/core/view.h"
#include "cluster/election/election.h"
#include "cluster/membership/forget.h"
#include "cluster/membership/gossip.h"
#include "proto/base/assert.h"

void
emit_begin(struct effects *out)
{
	out->count = out->message_count = out->gossip_count = 0;
	out->more = false;
}

struct effect *
emit_add(struct effects *out, enum effect_kind kind)
{
	ASSERT(out->count < EFFECTS_MAX);
	struct effect *effect = &out->list[out->count++];
	*effect = (struct effect){.kind = kind, .node = NODE_NONE};
	return effect;
}

void
emit_trace(struct cluster *c, struct effects *out, enum cluster_trace trace, uint32_t node,
	   uint64_t number)
{
	c->counters.traced[trace]++;
	if (out->count >= EFFECT_TRACES_MAX) {
		c->counters.traces_cut++;
		return;
	}
	struct effect *effect = emit_add(out, EFFECT_TRACE);
	effect->trace = (uint16_t)trace;
	effect->node = node;
	effect->number = number;
}

void
emit_close(struct effects *out, bus_link link)
{
	if (link != 0)
		emit_add(out, EFFECT_CLOSE)->link = link;
}

struct effect *
emit_role(struct cluster *c, struct effects *out, uint32_t node)
{
	struct effect *effect = emit_add(out, EFFECT_ROLE);
	effect->node = node;
	effect->after = persist_number(c);
	return effect;
}

bool
emit_has_room(const struct cluster *c, const struct effects *out, unsigned count)
{
	return out->message_count + count + EFFECT_ROOM <= EFFECT_MESSAGES_MAX &&
	       out->gossip_count + count * gossip_room(c) <= EFFECT_GOSSIP_MAX &&
	       out->count + count <= EFFECTS_MAX / 4;
}

static void
send_to(struct cluster *c, struct effects *out, bus_link link, const struct bus_msg *msg,
	uint64_t after)
{
	struct effect *effect = emit_add(out, EFFECT_SEND);
	effect->link = link;
	effect->msg = msg;
	effect->after = after;
	c->counters.sent[msg->head.type]++;
}

/* A demoted node shows itself as a primary until it has saved its role, but does not serve. */
static bool
shows_lost_role(const struct cluster *c)
{
	return node_is_replica(&c->nodes[0]) && node_id_is_nobody(&c->durable.replica_of);
}

static void
fill_head(const struct cluster *c, struct bus_head *head, enum bus_type type,
	  const struct public_state *state)
{
	const struct node *me = &c->nodes[0];
	bool replica = !node_id_is_nobody(&state->replica_of);
	unsigned flags =
		me->flags & (NODE_MYSELF | NODE_NOFAILOVER | (replica ? 0u : NODE_MIGRATE_TO));
	struct position own = position_own(c);
	*head = (struct bus_head){.type = (uint16_t)type,
				  .port = me->port,
				  .pport = me->pport,
				  .cport = me->cport,
				  .current_epoch = state->current_epoch,
				  .config_epoch = state->config_epoch,
				  .offset = c->data_left ? 0 : own.offset,
				  .generation = own.generation,
				  .term = state->term,
				  .priority = me->priority,
				  .is_unlisted = me->is_unlisted,
				  .sender = me->id,
				  .replica_of = state->replica_of,
				  .slots = state->slots,
				  .state_ok = c->health.ok && !shows_lost_role(c)};
	/* Light messages are for peers that say they read them (RULES.md "Light messages"); bit 12
	 * promises more than that (RULES.md "Flags of a node"). */
	flags |= NODE_LIGHT_PUBLISH;
	/* Valkey 9.1 elects without delay if all replicas of a shard set this flag (RULES.md
	 * "Election delay"). Our own replicas wait for it in a quick election. */
	if (replica && me->primary != NODE_NONE &&
	    (node_has(&c->nodes[me->primary], NODE_FAIL) || c->quick.is_final))
		flags |= NODE_PRIMARY_FAIL;
	head->flags = (uint16_t)(flags | (replica ? NODE_REPLICA : NODE_PRIMARY));
	memcpy(head->my_ip, c->config.ip, BUS_IP_LEN);
	if (c->consent.on)
		head->message_flags |= BUS_SYNC_REPLICATION;
	if (c->acquire.revocable_end != 0)
		head->message_flags |= BUS_REVOCABLE;
	if (c->acquire.request.kind == ACQUIRE_PREPARED && !acquire_is_over(c->acquire.state))
		head->message_flags |= BUS_CLAIMING;
	if (c->config.quick_election)
		head->message_flags |= BUS_QUICK_ELECTION | BUS_TWO_PHASES;
	if (replica && c->config.quick_election && election_is_pending(c))
		head->message_flags |= BUS_STANDS;
	if (replica && c->failback.state != FAILBACK_WAITING)
		head->message_flags |= BUS_FAILBACK;
	if (type == BUS_MEET && c->config.is_replica_set)
		head->message_flags |= BUS_REPLICA_SET;
	if (manual_is_paused(c))
		head->message_flags |= BUS_PAUSED;
	if (c->facts->loading)
		head->message_flags |= BUS_LOADING;
	if (replica && election_data_is_too_old(c))
		head->message_flags |= BUS_DATA_TOO_OLD;
	if (type == BUS_PING || type == BUS_PONG || type == BUS_MEET)
		/* As in Valkey 8.0, the bit says that we understand extensions (RULES.md
		 * "Extensions"). */
		head->message_flags |= BUS_EXT_DATA;
}

static struct bus_msg *
new_message(struct cluster *c, struct effects *out, enum bus_type type, enum emit_state state)
{
	if (out->message_count == EFFECT_MESSAGES_MAX)
		return NULL;
	persist_live(c);
	struct bus_msg *msg = &out->messages[out->message_count++];
	fill_head(c, &msg->head, type, state == EMIT_LIVE ? &c->live : &c->durable);
	return msg;
}

/* Redis 7.0 shows that it reads extensions only if it has a host name itself. So ours goes to all
 * peers, as Redis 7.0's does (RULES.md "Extensions"). */
static void
fill_hostname(const struct cluster *c, struct bus_ping *ping)
{
	const struct node *me = &c->nodes[0];
	if (me->hostname[0] != 0) {
		ping->extensions |= BUS_EXT_HOSTNAME;
		memcpy(ping->hostname, me->hostname, BUS_NAME_MAX);
	}
}

static void
fill_extensions(const struct cluster *c, struct bus_ping *ping)
{
	const struct node *me = &c->nodes[0];
	fill_hostname(c, ping);
	if (me->nodename[0] != 0) {
		ping->extensions |= BUS_EXT_NODENAME;
		memcpy(ping->nodename, me->nodename, BUS_NAME_MAX);
	}
	ping->forgotten_count = (uint8_t)forget_list(c, ping->forgotten, BUS_FORGOTTEN_MAX);
	if (ping->forgotten_count > 0)
		ping->extensions |= BUS_EXT_FORGOTTEN;
	/*
	 * This is always sent: a 7.2 peer without our shard id may crash in a mixed cluster
	 * (RULES.md "Shard ids among versions").
	 */
	ping->extensions |= BUS_EXT_SHARD_ID;
	/* With our old role, a new shard id would tell our replicas that their shard has only been
	 * renamed, and they would offer its keys as those of the new one (role.h
	 * "Shard of our keys"). A primary saves a new shard id first (namesake.h). */
	bool shows_saved = !persist_role_is_durable(c) ||
			   (node_is_primary(me) && !node_id_is_nobody(&c->durable.shard_id));
	ping->shard_id = shows_saved ? c->durable.shard_id : me->shard_id;
}

/* A node that has been heard, and does not say that it reads extensions, is no 7.2 (RULES.md
 * "Shard ids among versions"). */
static enum emit_form
form_for(const struct cluster *c, uint32_t node)
{
	if (node != NODE_NONE && naming_is_sent_to(c, &c->nodes[node]))
		return EMIT_SERVICE;
	if (node != NODE_NONE && zones_are_sent_to(c, &c->nodes[node]))
		return EMIT_ZONED;
	/* A set has no stock members, and knows the MEET of its own by the shard id. */
	if (node != NODE_NONE &&
	    (node_has(&c->nodes[node], NODE_EXTENSIONS) || c->config.is_replica_set))
		return EMIT_EXTENDED;
	return node != NODE_NONE && c->nodes[node].offset_ms != 0 ? EMIT_HOSTNAME : EMIT_BARE;
}

/* Returns a PING, PONG or MEET without gossip, or NULL. */
static struct bus_msg *
new_heartbeat(struct cluster *c, struct effects *out, enum bus_type type, enum emit_form form)
{
	struct bus_msg *msg = new_message(c, out, type, EMIT_DURABLE);
	if (msg == NULL)
		return NULL;
	msg->ping = (struct bus_ping){.gossip = out->gossip + out->gossip_count};
	if (form == EMIT_SERVICE)
		msg->ping.service = c->nodes[0].service;
	if (form >= EMIT_ZONED && c->nodes[0].zone_name[0] != '\0') {
		msg->ping.extensions = BUS_EXT_ZONE;
		memcpy(msg->ping.zone, c->nodes[0].zone_name, BUS_NAME_MAX);
	}
	if (form >= EMIT_EXTENDED)
		fill_extensions(c, &msg->ping);
	else if (form == EMIT_HOSTNAME)
		fill_hostname(c, &msg->ping);
	return msg;
}

/* Draws the gossip of the heartbeats that were made since the last call. Returns its length. */
static uint16_t
add_gossip(struct cluster *c, struct effects *out, uint32_t receiver, bool brief)
{
	uint32_t count = gossip_build(c, receiver, brief, out->gossip + out->gossip_count,
				      EFFECT_GOSSIP_MAX - out->gossip_count);
	out->gossip_count += count;
	return (uint16_t)count;
}

static bool
ping_family(struct cluster *c, struct effects *out, enum bus_type type, uint32_t node,
	    bus_link link, bool brief)
{
	/* A node that cannot serve stays silent, so that it is replaced. */
	if (!c->facts->data_alive && node != NODE_NONE)
		return false;
	struct bus_msg *msg = new_heartbeat(c, out, type, form_for(c, node));
	if (msg == NULL)
		return false;
	msg->ping.gossip_count = add_gossip(c, out, node, brief);
	if (node != NODE_NONE && credential_signs(&c->nodes[node].credential))
		msg->ping.extensions |= BUS_EXT_KEYS;
	send_to(c, out, link, msg, 0);
	return true;
}

bool
emit_ping(struct cluster *c, struct effects *out, uint32_t node, bool brief)
{
	struct node *n = &c->nodes[node];
	bool meet = node_has(n, NODE_MEET);
	if (!c->facts->data_alive || n->out == 0)
		return false;
	/* A link that is still being established takes no frame, but the wait for
	 * an answer begins (RULES.md "PING by deadline"). */
	if (n->out_up && !ping_family(c, out, meet ? BUS_MEET : BUS_PING, node, n->out, brief))
		return false;
	if (n->ping_sent_ms == 0 && !node_has(n, NODE_HANDSHAKE))
		n->ping_sent_ms = c->now_ms;
	return true;
}

bool
emit_ping_on(struct cluster *c, struct effects *out, uint32_t node, bus_link link)
{
	return ping_family(c, out, BUS_PING, node, link, false);
}

bool
emit_pong_on(struct cluster *c, struct effects *out, uint32_t node, bus_link link)
{
	/* A PONG would clear the FAIL that we have declared about ourselves, or that of a primary
	 * whose damaged files will never let it serve. */
	bool is_damaged = c->restart.state == RESTART_LISTENING && c->facts->damaged;
	if ((c->restart.state == RESTART_YIELDING || is_damaged) && node != NODE_NONE)
		return false;
	return ping_family(c, out, BUS_PONG, node, link, false);
}

bool
emit_answer(struct cluster *c, struct effects *out, uint32_t node, bus_link link,
	    const struct bus_head *ping)
{
	if (!emit_pong_on(c, out, node, link))
		return false;
	struct bus_msg *pong = &out->messages[out->message_count - 1];
	if (stale_marks_may_close(c, node))
		pong->head.message_flags |= BUS_NO_OPEN_SLOTS;
	/* The view may not know yet what this PING says: its sender reads extensions. */
	if ((ping->message_flags & BUS_EXT_DATA) != 0 && form_for(c, node) < EMIT_EXTENDED)
		fill_extensions(c, &pong->ping);
	return true;
}

static bool
reachable(const struct node *n)
{
	return n->in_use && !node_has(n, NODE_MYSELF | NODE_HANDSHAKE) && n->out_up;
}

bool
emit_state_on(struct cluster *c, struct effects *out, struct emit_batch *batch, uint32_t node,
	      bus_link link)
{
	enum emit_form form = form_for(c, node);
	if (batch->heartbeats[form] == NULL)
		batch->heartbeats[form] = new_heartbeat(c, out, BUS_PONG, form);
	if (batch->heartbeats[form] == NULL)
		return false;
	send_to(c, out, link, batch->heartbeats[form], 0);
	batch->frames++;
	return true;
}

bool
emit_fail_on(struct cluster *c, struct effects *out, struct emit_batch *batch, uint32_t failed,
	     bus_link link)
{
	if (batch->fail == NULL)
		batch->fail = new_message(c, out, BUS_FAIL, EMIT_DURABLE);
	if (batch->fail == NULL)
		return false;
	batch->fail->failed = c->nodes[failed].id;
	send_to(c, out, link, batch->fail, 0);
	batch->frames++;
	return true;
}

bool
emit_ping_voters(struct cluster *c, struct effects *out)
{
	struct bus_msg *pings[EMIT_FORM_COUNT];
	if (out->message_count + EMIT_FORM_COUNT > EFFECT_MESSAGES_MAX || !c->facts->data_alive)
		return false;
	for (enum emit_form form = 0; form < EMIT_FORM_COUNT; form++)
		pings[form] = new_heartbeat(c, out, BUS_PING, form);
	uint16_t gossip_count = add_gossip(c, out, NODE_NONE, false);
	for (enum emit_form form = 0; form < EMIT_FORM_COUNT; form++) {
		ASSERT(pings[form] != NULL);
		pings[form]->ping.gossip_count = gossip_count;
	}
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (!reachable(n) || node_has(n, NODE_PFAIL | NODE_FAIL) ||
		    !(node_votes(n) || view_is_sibling(c, n)))
			continue;
		send_to(c, out, n->out, pings[form_for(c, i)], 0);
		if (n->ping_sent_ms == 0)
			n->ping_sent_ms = c->now_ms;
	}
	return true;
}

bool
emit_fail_all(struct cluster *c, struct effects *out, uint32_t failed)
{
	/* The remaining room is reserved for the end of the step: votes, a PONG, slots. */
	if (out->message_count + EFFECT_ROOM > EFFECT_MESSAGES_MAX ||
	    out->count + c->high > EFFECTS_MAX / 4)
		return false;
	struct bus_msg *msg = new_message(c, out, BUS_FAIL, EMIT_DURABLE);
	ASSERT(msg != NULL);
	msg->failed = c->nodes[failed].id;
	for (uint32_t i = 1; i < c->high; i++) {
		if (reachable(&c->nodes[i]) && (failed != 0 || !restart_excludes(c, i)))
			send_to(c, out, c->nodes[i].out, msg, 0);
	}
	return true;
}

void
emit_own_fail(struct cluster *c, struct effects *out, uint32_t node)
{
	struct bus_msg *msg =
		c->facts->data_alive ? new_message(c, out, BUS_FAIL, EMIT_DURABLE) : NULL;
	if (msg == NULL)
		return;
	msg->failed = c->nodes[0].id;
	send_to(c, out, c->nodes[node].out, msg, 0);
}

void
emit_auth_request(struct cluster *c, struct effects *out, const struct voter_set *nodes,
		  uint64_t epoch, bool force_ack)
{
	struct bus_msg *msg = new_message(c, out, BUS_AUTH_REQUEST, EMIT_LIVE);
	if (msg == NULL)
		return;
	msg->head.current_epoch = epoch;
	if (force_ack)
		msg->head.message_flags |= BUS_FORCE_ACK;
	for (uint32_t i = 1; i < c->high; i++) {
		if (reachable(&c->nodes[i]) && voter_set_has(nodes, i))
			send_to(c, out, c->nodes[i].out, msg, persist_covers(c));
	}
}

void
emit_vote(struct cluster *c, struct effects *out, uint32_t node, uint64_t epoch)
{
	struct bus_msg *msg = new_message(c, out, BUS_AUTH_ACK, EMIT_LIVE);
	if (msg == NULL)
		return;
	msg->head.current_epoch = epoch;
	if (msg->head.config_epoch > c->durable.config_epoch)
		c->nodes[node].vote_after = persist_number(c);
	send_to(c, out, c->nodes[node].out, msg, persist_number(c));
}

void
emit_update(struct cluster *c, struct effects *out, uint32_t to, uint32_t about)
{
	if (!c->nodes[to].out_up || !c->facts->data_alive)
		return;
	/* About ourselves we reveal only what is on disk (cluster.h
	 * "Persist before you reveal"). */
	if (about == 0 && !node_id_is_nobody(&c->durable.replica_of))
		return;
	struct bus_msg *msg = new_message(c, out, BUS_UPDATE, EMIT_DURABLE);
	if (msg == NULL)
		return;
	const struct node *n = &c->nodes[about];
	msg->update.id = n->id;
	msg->update.config_epoch = about == 0 ? c->durable.config_epoch : n->config_epoch;
	msg->update.slots = about == 0 ? c->durable.slots : n->slots;
	slots_omit_unclaimed(c, &msg->update.slots);
	send_to(c, out, c->nodes[to].out, msg, 0);
	emit_trace(c, out, TRACE_UPDATE_SENT, to, about);
}

void
emit_mfstart(struct cluster *c, struct effects *out, uint32_t node)
{
	struct bus_msg *msg = new_message(c, out, BUS_MFSTART, EMIT_DURABLE);
	if (msg != NULL && c->nodes[node].out_up)
		send_to(c, out, c->nodes[node].out, msg, 0);
}

static const struct bus_msg *
new_module(struct cluster *c, struct effects *out, const struct module_msg *body)
{
	if ((!c->facts->data_alive && !dispatch_is_of_detector(body->type)) ||
	    out->message_count + EFFECT_ROOM > EFFECT_MESSAGES_MAX ||
	    out->count + c->high > EFFECTS_MAX / 4)
		return NULL;
	uint8_t *payload = out->payloads[out->message_count];
	struct bus_msg *msg = new_message(c, out, BUS_MODULE, EMIT_DURABLE);
	ASSERT(msg != NULL);
	msg->module = module_encode(body, payload);
	return msg;
}

/* A published message of any size may lie in the outbound link, or unread at its other end. The
 * peer's link carries none of ours, so the detector then uses that (RULES.md "Beats"). */
static bus_link
link_for(const struct node *n, const struct module_msg *body)
{
	return n->gets_messages && n->in != 0 && dispatch_is_of_detector(body->type) ? n->in
										     : n->out;
}

bool
emit_module(struct cluster *c, struct effects *out, uint32_t node, const struct module_msg *body)
{
	const struct node *n = &c->nodes[node];
	const struct bus_msg *msg = reachable(n) ? new_module(c, out, body) : NULL;
	if (msg != NULL)
		send_to(c, out, link_for(n, body), msg, 0);
	return msg != NULL;
}

bool
emit_beat(struct cluster *c, struct effects *out, uint32_t node, const struct beat *beat,
	  uint64_t offset)
{
	if (!emit_module(c, out, node, &(struct module_msg){MODULE_BEAT, .beat = *beat}))
		return false;
	out->messages[out->message_count - 1].head.offset = offset;
	return true;
}

bool
emit_module_to_voters(struct cluster *c, struct effects *out, const struct module_msg *body)
{
	const struct bus_msg *msg = new_module(c, out, body);
	for (uint32_t i = 1; msg != NULL && i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (reachable(n) && node_votes(n) && n->kind == PEER_QUICK &&
		    i != c->nodes[0].primary)
			send_to(c, out, link_for(n, body), msg, 0);
	}
	return msg != NULL;
}

/*
 * A light header does not name its sender (RULES.md "Light messages"). So it is used only after a
 * PONG has shown that the peer associates this link with us.
 */
static bool
takes_light(const struct node *n)
{
	return node_has(n, NODE_LIGHT_PUBLISH) && n->pong_on_out;
}

/* A message also waits for a link that is still connecting. That excludes a suspected node: its
 * queue would fill again at each attempt, and publishers wait when memory is short. */
static bool
takes_messages(const struct node *n)
{
	return reachable(n) ||
	       (n->in_use && n->out != 0 && !node_has(n, NODE_HANDSHAKE | NODE_PFAIL | NODE_FAIL));
}

static void
publish_to(struct cluster *c, struct effects *out, enum bus_type type, bool light,
	   const struct bus_publish *publish)
{
	struct bus_msg *msg = NULL;
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		bool meant =
			type == BUS_PUBLISH || view_is_sibling(c, n) || i == c->nodes[0].primary;
		if (!takes_messages(n) || !meant || takes_light(n) != light)
			continue;
		if (msg == NULL)
			msg = new_message(c, out, type, EMIT_DURABLE);
		if (msg == NULL)
			return;
		msg->head.light = light;
		msg->publish = *publish;
		n->gets_messages = true;
		send_to(c, out, n->out, msg, 0);
	}
}

void
emit_publish(struct cluster *c, struct effects *out, bool shard, const struct bus_publish *publish)
{
	enum bus_type type = shard ? BUS_PUBLISH_SHARD : BUS_PUBLISH;
	publish_to(c, out, type, true, publish);
	publish_to(c, out, type, false, publish);
}
