/* tests/unit/cluster/cluster_fixture.c - the network and the disk of cluster_fixture.h: a sorted
 * list of events and a table of connections. */
#include "tests/unit/cluster/cluster_fixture.h"

#include <check.h>
#include <stdlib.h>

#include "cluster/core/step.h"
#include "cluster/membership/handshake.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "tests/unit/cluster/settings.h"
#include "tests/unit/cluster/view_check.h"

#define CONNS_MAX 100000

struct cluster_fixture_event {
	struct cluster_fixture_event *next;
	uint64_t at_ms, order, after;
	unsigned to;
	uint64_t life; /* restarts of the receiver when this was sent; a later process ignores it */
	enum cluster_event_kind kind;
	bus_link link;
	uint64_t number;
	struct bus_msg msg;
	struct bus_gossip *gossip;
	struct effect effect; /* when waiting */
};

struct cluster_fixture_conn {
	unsigned from, to;
	bus_link out, in;
	bool open;
};

static const char *
ip_of(unsigned node)
{
	static const char *const ips[CLUSTER_FIXTURE_MAX] = {
		"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4",  "10.0.0.5",  "10.0.0.6",
		"10.0.0.7", "10.0.0.8", "10.0.0.9", "10.0.0.10", "10.0.0.11", "10.0.0.12"};
	return ips[node];
}

static struct cluster_fixture_event *
post(struct cluster_fixture *t, unsigned to, enum cluster_event_kind kind, uint64_t delay_ms)
{
	struct cluster_fixture_event *e = calloc(1, sizeof(*e));
	*e = (struct cluster_fixture_event){.at_ms = t->now_ms + delay_ms,
					    .to = to,
					    .kind = kind,
					    .life = t->nodes[to].restarted};
	struct cluster_fixture_event **at = &t->queue;
	while (*at != NULL && (*at)->at_ms <= e->at_ms)
		at = &(*at)->next;
	e->next = *at;
	*at = e;
	return e;
}

static void
event_free(struct cluster_fixture_event *e)
{
	free(e->gossip);
	free(e);
}

static struct cluster_config
cluster_fixture_config(unsigned node)
{
	struct cluster_config config = settings_of_tests(CLUSTER_FIXTURE_TIMEOUT);
	memcpy(config.ip, ip_of(node), strlen(ip_of(node)));
	return config;
}

struct cluster_fixture *
cluster_fixture_new(unsigned count)
{
	struct cluster_fixture *t = calloc(1, sizeof(*t));
	t->count = count;
	t->now_ms = 1000000;
	t->out = calloc(1, sizeof(*t->out));
	t->conns = calloc(CONNS_MAX, sizeof(*t->conns));
	for (unsigned i = 0; i < count; i++) {
		struct cluster_config config = cluster_fixture_config(i);
		t->nodes[i] = (struct cluster_fixture_node){.alive = true,
							    .data_alive = true,
							    .link_up = true,
							    .offset = 1,
							    .save_ms = 1,
							    .link_ms = t->now_ms,
							    .role_of = NODE_NONE};
		t->nodes[i].keys = calloc(SLOT_COUNT, sizeof(uint32_t));
		t->nodes[i].c =
			cluster_format(calloc(1, cluster_size(64)), 64, &config, 1 + i, t->now_ms);
	}
	return t;
}

void
cluster_fixture_free(struct cluster_fixture *t)
{
	for (unsigned i = 0; i < t->count; i++) {
		struct cluster_fixture_node *n = &t->nodes[i];
		while (n->waiting != NULL) {
			struct cluster_fixture_event *e = n->waiting;
			n->waiting = e->next;
			event_free(e);
		}
		free(n->c);
		free(n->keys);
	}
	while (t->queue != NULL) {
		struct cluster_fixture_event *e = t->queue;
		t->queue = e->next;
		event_free(e);
	}
	free(t->conns);
	free(t->out);
	free(t);
}

static struct cluster_fixture_conn *
find_conn(struct cluster_fixture *t, unsigned node, bus_link link)
{
	for (unsigned i = t->conn_count; i-- > 0;) {
		struct cluster_fixture_conn *conn = &t->conns[i];
		if ((conn->from == node && conn->out == link) ||
		    (conn->to == node && conn->in == link))
			return conn;
	}
	return NULL;
}

static void
run_connect(struct cluster_fixture *t, unsigned from, const struct effect *effect)
{
	const struct node *target = &t->nodes[from].c->nodes[effect->node];
	unsigned to = t->count;
	for (unsigned i = 0; i < t->count; i++)
		to = strcmp(ip_of(i), target->ip) == 0 && target->cport == 17000 ? i : to;
	if (to == t->count || !t->nodes[to].alive) {
		post(t, from, CLUSTER_LINK_DOWN, 1)->link = effect->link;
		return;
	}
	ck_assert_uint_lt(t->conn_count, CONNS_MAX);
	struct cluster_fixture_conn *conn = &t->conns[t->conn_count++];
	*conn = (struct cluster_fixture_conn){.from = from,
					      .to = to,
					      .out = effect->link,
					      .in = ++t->links * 2 + 1,
					      .open = true};
	if (t->cut[from][to])
		return; /* SYN lost */
	post(t, to, CLUSTER_LINK_ACCEPTED, 1)->link = conn->in;
	post(t, from, CLUSTER_LINK_UP, 1)->link = conn->out;
}

static void
run_send(struct cluster_fixture *t, unsigned from, const struct effect *effect,
	 const struct bus_msg *msg)
{
	struct cluster_fixture_conn *conn = find_conn(t, from, effect->link);
	t->nodes[from].sent[msg->head.type]++;
	if (conn == NULL || !conn->open)
		return;
	unsigned to = conn->from == from && conn->out == effect->link ? conn->to : conn->from;
	if (!t->nodes[to].alive || t->cut[from][to])
		return;
	struct cluster_fixture_event *e = post(t, to, CLUSTER_MESSAGE, 1);
	e->link = conn->from == from && conn->out == effect->link ? conn->in : conn->out;
	e->msg = *msg;
	e->number = from;
	if (msg->head.type <= BUS_MEET && msg->ping.gossip_count > 0) {
		size_t size = msg->ping.gossip_count * sizeof(struct bus_gossip);
		e->gossip = malloc(size);
		memcpy(e->gossip, msg->ping.gossip, size);
		e->msg.ping.gossip = e->gossip;
	}
}

static void
run_close(struct cluster_fixture *t, unsigned from, bus_link link)
{
	struct cluster_fixture_conn *conn = find_conn(t, from, link);
	if (conn == NULL || !conn->open)
		return;
	conn->open = false;
	unsigned to = conn->from == from && conn->out == link ? conn->to : conn->from;
	if (t->nodes[to].alive && !t->cut[from][to])
		post(t, to, CLUSTER_LINK_DOWN, 1)->link = conn->from == to ? conn->out : conn->in;
}

static void
run_role(struct cluster_fixture_node *n, const struct effect *effect, uint64_t now_ms)
{
	n->role_of = effect->node;
	n->link_ms = now_ms;
	if (effect->node != NODE_NONE && n->offset == 0)
		n->offset = 1;
}

static void
run_trace(struct cluster_fixture *t, struct cluster_fixture_node *n, const struct effect *effect)
{
	n->traced[effect->trace]++;
	n->last_number[effect->trace] = effect->number;
	n->last_ms[effect->trace] = t->now_ms;
}

static void
run_effect(struct cluster_fixture *t, unsigned node, const struct effect *effect,
	   const struct bus_msg *msg)
{
	struct cluster_fixture_node *n = &t->nodes[node];
	switch (effect->kind) {
	case EFFECT_PERSIST:
		n->persists++;
		post(t, node, CLUSTER_PERSISTED, n->save_ms)->number = effect->number;
		break;
	case EFFECT_CONNECT:
		run_connect(t, node, effect);
		break;
	case EFFECT_CLOSE:
		run_close(t, node, effect->link);
		break;
	case EFFECT_SEND:
		run_send(t, node, effect, msg);
		break;
	case EFFECT_SLOTS:
		n->slots_effects++;
		break;
	case EFFECT_ROLE:
		run_role(n, effect, t->now_ms);
		n->histories += effect->node == NODE_NONE;
		break;
	case EFFECT_PAUSE_WRITES:
		n->pause_until_ms = effect->number;
		n->paused = effect->number != 0;
		break;
	case EFFECT_DROP_SLOT:
		n->dropped_slots++;
		n->keys[effect->slot] = 0;
		break;
	case EFFECT_SHARE_MARK:
		break;
	case EFFECT_DROP_ALL:
		n->drop_alls++;
		memset(n->keys, 0, SLOT_COUNT * sizeof(uint32_t));
		break;
	case EFFECT_PUBLISHED:
		n->published++;
		break;
	case EFFECT_TRACE:
		run_trace(t, n, effect);
		break;
	}
}

static void
wait_effect(struct cluster_fixture_node *n, const struct effect *effect)
{
	struct cluster_fixture_event *e = calloc(1, sizeof(*e)), **at = &n->waiting;
	e->effect = *effect;
	if (effect->kind == EFFECT_SEND) {
		e->msg = *effect->msg;
		if (e->msg.head.type <= BUS_MEET && e->msg.ping.gossip_count > 0) {
			size_t size = e->msg.ping.gossip_count * sizeof(struct bus_gossip);
			e->gossip = malloc(size);
			memcpy(e->gossip, effect->msg->ping.gossip, size);
			e->msg.ping.gossip = e->gossip;
		}
	}
	while (*at != NULL)
		at = &(*at)->next;
	*at = e;
}

static void
run_waiting(struct cluster_fixture *t, unsigned node)
{
	struct cluster_fixture_node *n = &t->nodes[node];
	struct cluster_fixture_event **at = &n->waiting;
	while (*at != NULL) {
		struct cluster_fixture_event *e = *at;
		if (e->effect.after > n->c->durable_number) {
			at = &e->next;
			continue;
		}
		*at = e->next;
		run_effect(t, node, &e->effect, &e->msg);
		event_free(e);
	}
}

static struct cluster_facts
facts_of(struct cluster_fixture *t, unsigned node)
{
	struct cluster_fixture_node *n = &t->nodes[node];
	return (struct cluster_facts){.now_ms = t->now_ms,
				      .unix_ms = 1700000000000 + t->now_ms,
				      .offset = n->offset,
				      .primary_link_up = n->link_up,
				      .has_data = n->offset != 0,
				      .data_fresh_ms = n->link_up ? t->now_ms : n->link_ms,
				      .data_alive = n->data_alive,
				      .writes_paused = n->paused,
				      .slot_keys = n->keys};
}

static void
carry_out(struct cluster_fixture *t, unsigned node)
{
	struct cluster_fixture_node *n = &t->nodes[node];
	cluster_check(n->c);
	for (unsigned i = 0; i < t->out->count; i++) {
		const struct effect *effect = &t->out->list[i];
		if (effect->after > n->c->durable_number)
			wait_effect(n, effect);
		else
			run_effect(t, node, effect, effect->msg);
	}
	run_waiting(t, node);
}

static void
step(struct cluster_fixture *t, unsigned node, const struct cluster_event *event)
{
	struct cluster_facts facts = facts_of(t, node);
	cluster_step(t->nodes[node].c, event, &facts, t->out);
	bool more = t->out->more;
	carry_out(t, node);
	if (more)
		step(t, node, &(struct cluster_event){.kind = CLUSTER_TICK});
}

struct effects *
cluster_fixture_begin(struct cluster_fixture *t, unsigned node)
{
	static struct cluster_facts facts;
	facts = facts_of(t, node);
	step_begin(t->nodes[node].c, &facts, t->out);
	return t->out;
}

void
cluster_fixture_end(struct cluster_fixture *t, unsigned node)
{
	step_end(t->nodes[node].c, t->out);
	carry_out(t, node);
}

static void
deliver(struct cluster_fixture *t, struct cluster_fixture_event *e)
{
	struct cluster_fixture_node *n = &t->nodes[e->to];
	if (!n->alive || e->life != n->restarted)
		return;
	struct cluster_event event = {.kind = e->kind, .link = e->link, .number = e->number};
	if (e->kind == CLUSTER_MESSAGE) {
		event.msg = &e->msg;
		event.ip = ip_of((unsigned)e->number);
		event.own_ip = ip_of(e->to);
	} else if (e->kind == CLUSTER_LINK_UP) {
		event.ip = ip_of(e->to);
	}
	step(t, e->to, &event);
}

static bool
run_once(struct cluster_fixture *t, uint64_t until_ms)
{
	uint64_t at_ms = until_ms;
	if (t->queue != NULL && t->queue->at_ms < at_ms)
		at_ms = t->queue->at_ms;
	unsigned ticker = CLUSTER_FIXTURE_MAX;
	for (unsigned i = 0; i < t->count; i++) {
		if (t->nodes[i].alive && cluster_next_at(t->nodes[i].c) < at_ms) {
			at_ms = cluster_next_at(t->nodes[i].c);
			ticker = i;
		}
	}
	if (at_ms >= until_ms)
		return false;
	if (at_ms > t->now_ms)
		t->now_ms = at_ms;
	if (ticker < CLUSTER_FIXTURE_MAX) {
		step(t, ticker, &(struct cluster_event){.kind = CLUSTER_TICK});
		return true;
	}
	struct cluster_fixture_event *e = t->queue;
	t->queue = e->next;
	deliver(t, e);
	event_free(e);
	return true;
}

void
cluster_fixture_run(struct cluster_fixture *t, uint64_t ms)
{
	uint64_t until_ms = t->now_ms + ms;
	while (run_once(t, until_ms))
		;
	t->now_ms = until_ms;
}

bool
cluster_fixture_run_until(struct cluster_fixture *t, unsigned node, enum cluster_trace trace,
			  uint64_t ms)
{
	uint64_t until_ms = t->now_ms + ms, before = t->nodes[node].traced[trace];
	while (t->nodes[node].traced[trace] == before) {
		if (!run_once(t, until_ms))
			return false;
	}
	return true;
}

void
cluster_fixture_kill(struct cluster_fixture *t, unsigned node)
{
	t->nodes[node].alive = false;
	t->nodes[node].restarted++;
	for (unsigned i = 0; i < t->conn_count; i++) {
		struct cluster_fixture_conn *conn = &t->conns[i];
		if (!conn->open || (conn->from != node && conn->to != node))
			continue;
		conn->open = false;
		unsigned other = conn->from == node ? conn->to : conn->from;
		if (!t->cut[node][other])
			post(t, other, CLUSTER_LINK_DOWN, 1)->link =
				conn->from == other ? conn->out : conn->in;
	}
}

void
cluster_fixture_cut(struct cluster_fixture *t, unsigned a, unsigned b, bool cut)
{
	t->cut[a][b] = t->cut[b][a] = cut;
}

void
cluster_fixture_isolate(struct cluster_fixture *t, unsigned node, bool cut)
{
	for (unsigned i = 0; i < t->count; i++)
		cluster_fixture_cut(t, node, i, i != node && cut);
}

struct cluster *
cluster_fixture_view(struct cluster_fixture *t, unsigned node)
{
	return t->nodes[node].c;
}

uint32_t
cluster_fixture_index(struct cluster_fixture *t, unsigned in, unsigned of)
{
	return view_find(t->nodes[in].c, &t->nodes[of].c->nodes[0].id);
}

struct node *
cluster_fixture_see(struct cluster_fixture *t, unsigned in, unsigned of)
{
	uint32_t node = cluster_fixture_index(t, in, of);
	ck_assert_uint_ne(node, NODE_NONE);
	return &t->nodes[in].c->nodes[node];
}

uint64_t
cluster_fixture_traced(struct cluster_fixture *t, enum cluster_trace trace)
{
	uint64_t count = 0;
	for (unsigned i = 0; i < t->count; i++)
		count += t->nodes[i].traced[trace];
	return count;
}

void
cluster_fixture_mesh(struct cluster_fixture *t)
{
	for (unsigned i = 1; i < t->count; i++) {
		cluster_fixture_begin(t, i);
		ck_assert_int_eq(handshake_start(t->nodes[i].c, ip_of(0), 7000, 17000),
				 MEET_STARTED);
		cluster_fixture_end(t, i);
	}
	cluster_fixture_run(t, 5000);
	for (unsigned i = 0; i < t->count; i++) {
		ck_assert_uint_eq(t->nodes[i].c->node_count, t->count);
		for (unsigned j = 0; j < t->count; j++)
			ck_assert_uint_ne(cluster_fixture_index(t, i, j), NODE_NONE);
	}
}

void
cluster_fixture_found(struct cluster_fixture *t, unsigned primaries)
{
	ck_assert_uint_gt(primaries, 0);
	cluster_fixture_mesh(t);
	for (unsigned i = 0; i < primaries; i++) {
		struct effects *out = cluster_fixture_begin(t, i);
		for (unsigned slot = i * SLOT_COUNT / primaries;
		     slot < (i + 1) * SLOT_COUNT / primaries; slot++)
			slots_assign(t->nodes[i].c, (uint16_t)slot, 0, out);
		cluster_fixture_end(t, i);
	}
	for (unsigned i = primaries; i < t->count; i++) {
		struct effects *out = cluster_fixture_begin(t, i);
		ck_assert_int_eq(role_replicate(t->nodes[i].c,
						cluster_fixture_index(t, i, i % primaries), out),
				 REPLICATE_ALLOWED);
		cluster_fixture_end(t, i);
	}
	cluster_fixture_run(t, 5000);
	for (unsigned i = 0; i < t->count; i++) {
		ck_assert(t->nodes[i].c->health.ok);
		ck_assert_uint_eq(t->nodes[i].c->voter_count, primaries);
		ck_assert_uint_eq(t->nodes[i].c->owned_count, SLOT_COUNT);
	}
}
