/* app/node/cluster/effects.c - carries out the effects of a cluster step in their order, except
 * those that wait for the disk (cluster.h "Order of effects"). */
#include <inttypes.h>
#include <string.h>

#include "app/data/stream/peers.h"
#include "app/node/cluster/cluster_log.h"
#include "app/node/cluster/cluster_node_state.h"
#include "app/node/cluster/node_label.h"
#include "app/node/cluster/publish.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/log.h"
#include "cluster/formats/node_line.h"
#include "proto/bus/module.h"

#define DROPPED_LOG_MS 1000

uint64_t
effects_ask_quiesce(struct cluster_node *node)
{
	node->quiesce_asked++;
	counter_add(&node->counters.quiesces, 1);
	node->of.hooks.quiesce(node->of.hooks.owner, node->quiesce_asked);
	return node->quiesce_asked;
}

static void
connect_node(struct cluster_node *node, const struct effect *e)
{
	const struct node *n = &node->cluster->nodes[e->node];
	bus_connect(node->bus, e->link, n->ip, n->cport, node->now_us);
	if (e->number != 0)
		bus_pass_messages(node->bus, e->number, e->link);
}

static uint16_t
replication_port(const struct cluster_node *node, const struct node *n)
{
	return node_client_port(n, node->tls_replication != node->tls_cluster);
}

static void
store_id(_Atomic uint8_t *to, const struct node_id *id)
{
	for (unsigned i = 0; i < REPL_FACTS_ID_LEN; i++)
		atomic_store_explicit(&to[i], id->bytes[i], memory_order_relaxed);
}

static void
change_role(struct cluster_node *node, uint32_t primary, bool replica, bool same_shard)
{
	struct role_change *role = &node->role;
	role->is_replica = replica;
	role->stamp = replica ? (struct history_stamp){0} : position_stamp(node->cluster);
	role->shard_moves += !same_shard;
	role->host[0] = '\0';
	role->port = 0;
	if (replica && view_has(node->cluster, primary) && !node->was_held) {
		const struct node *n = &node->cluster->nodes[primary];
		memcpy(role->host, n->ip, sizeof(n->ip));
		role->port = replication_port(node, n);
		role->id = n->id;
	}
	node->followed = role->host[0] != '\0' ? primary : NODE_NONE;
	node->dataset_asked = cluster_node_dataset(node);
	if (replica)
		dataset_follow(&node->dataset_asked, same_shard);
	else
		dataset_lead(&node->dataset_asked);
	store_id(node->of.facts->node_id, &view_myself(node->cluster)->id);
	repl_facts_ask_role(node->of.facts, role);
	idle_wake(node->of.facts->first_idle);
	log_set_role(replica);
}

static void
pause_writes(struct cluster_node *node, uint64_t until_ms)
{
	const struct cluster_hooks *hooks = &node->of.hooks;
	node->pause_began_ms = node->now_ms;
	node->pause_until_ms = until_ms;
	node->paused_seen = false;
	hooks->pause(hooks->owner, until_ms);
	if (until_ms == 0)
		return;
	effects_ask_quiesce(node);
	node->pause_quiesce = node->quiesce_asked;
	node->pause_needs_round = node->of.service.use.is_chosen;
}

void
effects_follow_pause(struct cluster_node *node)
{
	if (!node->pause_needs_round || node->quiesce_answered < node->pause_quiesce)
		return;
	node->pause_needs_round = false;
	node->pause_quiesce = effects_ask_quiesce(node);
}

static void
publish_words(struct cluster_node *node)
{
	if (publish_slots(&node->published, node->slots, node->cluster, node->of.config))
		effects_ask_quiesce(node);
}

void
effects_publish(struct cluster_node *node)
{
	publish_endpoints(node->slots, node->cluster, node->of.config);
	publish_words(node);
}

/* Logs at most once a second; INFO counts every dropped message. */
static void
log_dropped(struct cluster_node *node, bus_link link)
{
	uint32_t to = view_by_link(node->cluster, link);
	if (node->now_ms < node->dropped_logged_ms + DROPPED_LOG_MS || to == NODE_NONE)
		return;
	node->dropped_logged_ms = node->now_ms;
	log_warning("Dropping Pub/Sub messages for node %s because they are too long or memory "
		    "has run out (%" PRIu64 " dropped in total, for all nodes)",
		    node_label(node->cluster, to).text,
		    atomic_load_explicit(&bus_counters(node->bus)->messages_dropped,
					 memory_order_relaxed));
}

static void
send_frame(struct cluster_node *node, const struct effect *e)
{
	unsigned type = e->msg->head.type;
	if (type == BUS_PUBLISH || type == BUS_PUBLISH_SHARD) {
		if (!bus_publish(node->bus, e->link, e->msg))
			log_dropped(node, e->link);
		return;
	}
	struct span frame = bus_frame_of(node->bus, e->msg);
	if (frame.len > 0)
		bus_send(node->bus, e->link, frame);
}

void
effects_count_trace(struct cluster_node_counters *c, const struct effect *e)
{
	counter_add(&c->traced[e->trace], 1);
	if (e->trace == TRACE_MESSAGE_REFUSED)
		counter_add(&c->refused[e->number], 1);
	else if (e->trace == TRACE_BALLOT_REFUSED)
		counter_add(&c->ballots[e->number], 1);
	else if (e->trace == TRACE_ELECTION_REFUSED)
		counter_add(&c->elections[e->number], 1);
	else if (e->trace == TRACE_VOTE_IGNORED)
		counter_add(&c->votes[e->number], 1);
	else if (e->trace == TRACE_CONSENT_REFUSED)
		counter_add(&c->consents[e->number], 1);
	else if (e->trace == TRACE_QUICK_ENDED)
		counter_add(&c->quick_ends[e->number], 1);
	else if (e->trace == TRACE_DETECTOR_REFUSED)
		counter_add(&c->detector_refusals[e->number], 1);
}

/* A sibling has prevailed while our win waited for the disk. With a history of our own we would
 * need a full sync, and could not replace that sibling until then. */
static bool
is_lost_promotion(const struct cluster *c, const struct effect *e)
{
	return e->node == NODE_NONE && node_is_replica(&c->nodes[0]) && c->claim.epoch != 0;
}

/* Carries out one effect. The state number that it waited for, if any, is on disk. */
static void
run(struct cluster_node *node, const struct effect *e)
{
	const struct cluster_hooks *hooks = &node->of.hooks;
	switch (e->kind) {
	case EFFECT_PERSIST:
		save_begin(node, e);
		break;
	case EFFECT_CONNECT:
		connect_node(node, e);
		break;
	case EFFECT_CLOSE:
		bus_close(node->bus, e->link);
		break;
	case EFFECT_SEND:
		send_frame(node, e);
		break;
	case EFFECT_SLOTS:
		if (e->number == SLOTS_ONLY)
			publish_words(node);
		else
			effects_publish(node);
		break;
	case EFFECT_ROLE:
		if (is_lost_promotion(node->cluster, e))
			return;
		node->role.promotions += e->node == NODE_NONE;
		change_role(node, e->node, e->node != NODE_NONE, e->number != ROLE_OTHER_SHARD);
		break;
	case EFFECT_PAUSE_WRITES:
		pause_writes(node, e->number);
		break;
	case EFFECT_DROP_SLOT:
		slot_bitmap_set(&node->dropped, e->slot, true);
		node->slots_dropped = true;
		break;
	case EFFECT_SHARE_MARK:
		cluster_node_replicate_import(node, e->slot);
		break;
	case EFFECT_DROP_ALL:
		node->role.resets++; /* this is part of the EFFECT_ROLE that follows */
		break;
	case EFFECT_PUBLISHED:
		hooks->published(hooks->owner, e->msg->head.type == BUS_PUBLISH_SHARD,
				 e->msg->publish.channel, e->msg->publish.text);
		break;
	case EFFECT_TRACE:
		effects_count_trace(&node->counters, e);
		cluster_log(node->cluster, e, cluster_node_offset(node));
		break;
	}
	timeline_on_effect(&node->timeline, node->cluster, e, clock_now_us(node->of.clock));
}

static void
defer(struct cluster_node *node, const struct effect *e)
{
	if (e->kind != EFFECT_SEND) {
		deferred_effects_add_change(&node->deferred, e);
		return;
	}
	struct span frame = bus_frame_of(node->bus, e->msg);
	if (frame.len > 0 && !deferred_effects_add_frame(&node->deferred, e, frame))
		counter_add(&node->counters.deferred_effects_refused, 1);
}

static void
drop_slots(struct cluster_node *node)
{
	if (!node->slots_dropped)
		return;
	node->of.hooks.drop_slots(node->of.hooks.owner, &node->dropped);
	memset(&node->dropped, 0, sizeof(node->dropped));
	node->slots_dropped = false;
}

static void
publish_orders(struct cluster_node *node)
{
	struct repl_facts *facts = node->of.facts;
	const struct sync_orders *orders = &node->cluster->consent.orders;
	if (!orders->on && !node->orders.on)
		return;
	/* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): padding is copied too */
	if (memcmp(orders, &node->orders, sizeof(*orders)) == 0)
		return;
	memcpy(&node->orders, orders, sizeof(*orders));
	/* CLUSTER RESET HARD gives a primary a new ID without a change of role. */
	store_id(facts->node_id, &view_myself(node->cluster)->id);
	shared_words_write(&facts->orders_version, facts->orders, orders,
			   REPL_FACTS_WORDS(*orders));
	idle_wake(facts->first_idle);
}

/* A PONG from a new address says nothing about the old one, to which the link goes
 * until the change is on disk. See RULES.md "The node at the primary's address". */
static void
confirm_primary(struct cluster_node *node)
{
	struct repl_facts *facts = node->of.facts;
	uint64_t doubted_ms = atomic_load(&facts->primary_doubted_ms);
	if (doubted_ms == 0 || doubted_ms == atomic_load(&facts->primary_confirmed_ms) ||
	    !view_has(node->cluster, node->followed))
		return;
	const struct node *n = &node->cluster->nodes[node->followed];
	if (n->acked_ms <= doubted_ms || strcmp(n->ip, node->role.host) != 0 ||
	    replication_port(node, n) != node->role.port)
		return;
	atomic_store(&facts->primary_confirmed_ms, doubted_ms);
	idle_wake(facts->first_idle);
}

static bool
sends_token(const struct effect *e)
{
	return e->kind == EFFECT_SEND && e->msg->head.type == BUS_MODULE &&
	       e->msg->module.type == MODULE_TOKEN;
}

void
effects_run(struct cluster_node *node)
{
	const struct effects *effects = node->effects;
	_Atomic bool *table_is_current = &node->of.facts->slot_claim.table_is_current;
	bool pending = persist_is_pending(node->cluster);
	if (pending)
		atomic_store(table_is_current, false);
	publish_orders(node);
	confirm_primary(node);
	if (node->of.peers != NULL)
		peers_follow(node->of.peers, node->cluster,
			     node->tls_replication != node->tls_cluster);
	bus_forget_frame(node->bus);
	for (unsigned i = 0; i < effects->count; i++) {
		const struct effect *e = &effects->list[i];
		if (sends_token(e))
			notice_calls_update(node);
		if (e->after > node->cluster->durable_number)
			defer(node, e);
		else
			run(node, e);
	}
	if (!pending && node->begun)
		atomic_store(table_is_current, true);
	drop_slots(node);
}

void
effects_begin(struct cluster_node *node)
{
	const struct node *me = view_myself(node->cluster);
	node->tls_cluster = node->of.config->tls_cluster;
	node->tls_replication = node->of.config->tls_replication;
	node->was_held = knock_holds(node);
	effects_publish(node);
	change_role(node, me->primary, node_is_replica(me), true);
}

void
effects_follow_tls(struct cluster_node *node)
{
	const struct config *config = node->of.config;
	if (!node->begun || (node->tls_cluster == config->tls_cluster &&
			     node->tls_replication == config->tls_replication))
		return;
	node->tls_cluster = config->tls_cluster;
	node->tls_replication = config->tls_replication;
	effects_publish(node);
	/* Otherwise a change of role waits for the disk, and will have the right port. */
	if (node->followed != NODE_NONE && node->followed == view_myself(node->cluster)->primary)
		change_role(node, node->followed, true, true);
}

void
effects_follow_knock(struct cluster_node *node)
{
	const struct node *me = view_myself(node->cluster);
	node->was_held = knock_holds(node);
	if (node_is_replica(me) && !cluster_node_changes_role(node))
		change_role(node, me->primary, true, true);
}

void
effects_release(struct cluster_node *node, uint64_t number)
{
	struct deferred_effect *item;
	while ((item = deferred_effects_take(&node->deferred, number)) != NULL) {
		if (item->effect.kind == EFFECT_SEND)
			bus_send(node->bus, item->effect.link,
				 (struct span){item->frame, item->len});
		else
			run(node, &item->effect);
		deferred_effects_free(&node->deferred, item);
	}
	drop_slots(node);
}
