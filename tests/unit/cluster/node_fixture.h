/* tests/unit/cluster/node_fixture.h - one cluster node whose view the test builds itself, and
 * frames of peers that exist only in that view: for tests of single decisions.
 *
 *     node_fixture_new() -> node_fixture_primary('b'), node_fixture_replica('r') ... ->
 *         node_fixture_frame(type, from), change it -> node_fixture_deliver() ->
 *         ask out (node_fixture_ask.h)
 *
 * Node ids are one letter repeated forty times, so they sort like the letters; this node is 'm'.
 * Each peer has a link in both directions.
 */
#pragma once
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/core/step.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "tests/unit/cluster/settings.h"
#include "tests/unit/cluster/view_check.h"

#define HAND_T       1000 /* node timeout */
#define HAND_NODES   64
#define HAND_STARTED 100000
#define HAND_GOSSIP  64

struct node_fixture {
	struct cluster *c;
	struct effects *out;
	struct cluster_facts facts;
	struct bus_msg msg;
	struct bus_gossip gossip[HAND_GOSSIP];
	uint32_t keys[SLOT_COUNT];
	char from_ip[BUS_IP_LEN];
	bus_link accepted; /* the last inbound link */
	bool saves;        /* every save succeeds at once */
};

static inline struct node_id
node_fixture_id(char letter)
{
	struct node_id id;
	memset(id.bytes, letter, sizeof(id.bytes));
	return id;
}

static inline void
node_fixture_step(struct node_fixture *h, const struct cluster_event *event)
{
	cluster_step(h->c, event, &h->facts, h->out);
	cluster_check(h->c);
}

/* Reports saves as successful until none is under way. */
static inline void
node_fixture_saved(struct node_fixture *h)
{
	while (h->c->in_flight_number != 0) {
		struct cluster_event event = {.kind = CLUSTER_PERSISTED,
					      .number = h->c->in_flight_number};
		node_fixture_step(h, &event);
	}
}

static inline void
node_fixture_tick(struct node_fixture *h, uint64_t ms)
{
	h->facts.now_ms += ms;
	h->facts.unix_ms += ms;
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_TICK});
}

/* Returns a node that was started 10 s ago, so the delays after a start are over, and that has
 * saved its state. */
static inline struct node_fixture *
node_fixture_sized(uint32_t nodes_max)
{
	struct node_fixture *h = calloc(1, sizeof(*h));
	struct cluster_config config = settings_of_tests(HAND_T);
	memcpy(config.ip, "10.0.0.1", 9);
	h->c = cluster_format(calloc(1, cluster_size(nodes_max)), nodes_max, &config, 1,
			      HAND_STARTED);
	h->out = calloc(1, sizeof(*h->out));
	h->facts = (struct cluster_facts){.now_ms = HAND_STARTED,
					  .unix_ms = 1700000000000,
					  .offset = 100,
					  .has_data = true,
					  .primary_link_up = true,
					  .data_fresh_ms = HAND_STARTED,
					  .data_alive = true,
					  .slot_keys = h->keys};
	struct node_id me = node_fixture_id('m');
	view_rename(h->c, 0, &me);
	memcpy(h->from_ip, "10.0.0.9", 9);
	h->accepted = 1;
	node_fixture_tick(h, 10000);
	node_fixture_saved(h);
	return h;
}

static inline struct node_fixture *
node_fixture_new(void)
{
	return node_fixture_sized(HAND_NODES);
}

static inline void
node_fixture_free(struct node_fixture *h)
{
	free(h->c);
	free(h->out);
	free(h);
}

static inline uint32_t
node_fixture_add(struct node_fixture *h, char letter, uint16_t role)
{
	struct node_id id = node_fixture_id(letter);
	h->c->now_ms = h->facts.now_ms;
	uint32_t node = view_add(h->c, &id, role);
	struct node *n = &h->c->nodes[node];
	memcpy(n->ip, "10.0.1.1", 9);
	n->ip[7] = letter;
	n->port = 7000;
	n->cport = 17000;
	n->shard_id = id;
	n->offset = 100;
	n->pong_received_ms = n->data_received_ms = h->facts.now_ms;
	view_set_out(h->c, node, view_new_link(h->c, node));
	n->out_up = true;
	view_set_in(h->c, node, h->accepted += 2);
	return node;
}

/* Adds a primary that owns the slots first to last. Its config epoch is the letter's code. */
static inline uint32_t
node_fixture_primary(struct node_fixture *h, char letter, unsigned first, unsigned last)
{
	uint32_t node = letter == 'm' ? 0 : node_fixture_add(h, letter, NODE_PRIMARY);
	for (unsigned slot = first; slot <= last; slot++)
		view_set_owner(h->c, (uint16_t)slot, node);
	h->c->nodes[node].config_epoch = (uint64_t)letter;
	if ((uint64_t)letter > h->c->live.current_epoch)
		h->c->live.current_epoch = (uint64_t)letter;
	persist_want(h->c);
	return node;
}

static inline uint32_t
node_fixture_replica(struct node_fixture *h, char letter, uint32_t primary)
{
	uint32_t node = letter == 'm' ? 0 : node_fixture_add(h, letter, NODE_REPLICA);
	view_set_role(h->c, node, true, primary);
	h->c->nodes[node].shard_id = h->c->nodes[primary].shard_id;
	h->c->data_shard = h->c->nodes[0].shard_id;
	persist_want(h->c);
	return node;
}

/* Lets the node save what the test has changed in its view. */
static inline void
node_fixture_settle(struct node_fixture *h)
{
	node_fixture_tick(h, 1);
	node_fixture_saved(h);
}

/* Fills h->msg with the header that node `from` would send, as far as our view knows it. */
static inline struct bus_head *
node_fixture_frame(struct node_fixture *h, enum bus_type type, uint32_t from)
{
	const struct node *n = &h->c->nodes[from];
	const struct node *shown = n->primary == NODE_NONE ? n : &h->c->nodes[n->primary];
	h->msg = (struct bus_msg){.head = {.type = (uint16_t)type,
					   .port = n->port,
					   .cport = n->cport,
					   .current_epoch = h->c->live.current_epoch,
					   .config_epoch = shown->config_epoch,
					   .offset = n->offset,
					   .sender = n->id,
					   .slots = shown->slots,
					   .state_ok = true,
					   .flags = n->flags}};
	memcpy(h->msg.head.my_ip, n->ip, BUS_IP_LEN);
	if (n->primary != NODE_NONE)
		h->msg.head.replica_of = shown->id;
	if (type <= BUS_MEET)
		h->msg.ping.gossip = h->gossip;
	return &h->msg.head;
}
