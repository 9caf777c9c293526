/* tests/unit/cluster/node_fixture_ask.h - delivers frames to the node of node_fixture.h and looks
 * for effects of its last step. */
#pragma once
#include "tests/unit/cluster/node_fixture.h"

static inline void
node_fixture_receive(struct node_fixture *h, bus_link link)
{
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_MESSAGE,
						     .link = link,
						     .msg = &h->msg,
						     .ip = h->from_ip,
						     .own_ip = "10.0.0.1"});
}

/* Delivers h->msg on the link that such a frame uses: a PONG on ours, others on the peer's. */
static inline void
node_fixture_deliver(struct node_fixture *h, uint32_t from)
{
	const struct node *n = &h->c->nodes[from];
	node_fixture_receive(h, h->msg.head.type == BUS_PONG ? n->out : n->in);
}

static inline const struct effect *
node_fixture_find(const struct node_fixture *h, enum effect_kind kind, unsigned skip)
{
	for (unsigned i = 0; i < h->out->count; i++) {
		if (h->out->list[i].kind == kind && skip-- == 0)
			return &h->out->list[i];
	}
	return NULL;
}

static inline unsigned
node_fixture_count(const struct node_fixture *h, enum effect_kind kind)
{
	unsigned count = 0;
	while (node_fixture_find(h, kind, count) != NULL)
		count++;
	return count;
}

/* Returns the first SEND of this type; NULL if there is none. */
static inline const struct effect *
node_fixture_sent(const struct node_fixture *h, enum bus_type type)
{
	const struct effect *effect;
	for (unsigned i = 0; (effect = node_fixture_find(h, EFFECT_SEND, i)) != NULL; i++) {
		if (effect->msg->head.type == type)
			return effect;
	}
	return NULL;
}

/* Checks that the last step has sent no PONG, ends its save, and returns the header of the PONG
 * that follows. */
static inline const struct bus_head *
node_fixture_announced(struct node_fixture *h)
{
	ck_assert_ptr_null(node_fixture_sent(h, BUS_PONG));
	node_fixture_step(h, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
						     .number = h->c->in_flight_number});
	const struct effect *pong = node_fixture_sent(h, BUS_PONG);
	ck_assert_ptr_nonnull(pong);
	return &pong->msg->head;
}

static inline unsigned
node_fixture_sent_count(const struct node_fixture *h, enum bus_type type)
{
	unsigned count = 0;
	for (unsigned i = 0; i < h->out->count; i++)
		count += h->out->list[i].kind == EFFECT_SEND &&
			 h->out->list[i].msg->head.type == type;
	return count;
}

static inline const struct effect *
node_fixture_traced(const struct node_fixture *h, enum cluster_trace trace)
{
	const struct effect *effect;
	for (unsigned i = 0; (effect = node_fixture_find(h, EFFECT_TRACE, i)) != NULL; i++) {
		if (effect->trace == trace)
			return effect;
	}
	return NULL;
}

/* Returns why the last frame was refused; MESSAGE_TAKEN if it was not. */
static inline enum message_refusal
node_fixture_refused(const struct node_fixture *h)
{
	const struct effect *effect = node_fixture_traced(h, TRACE_MESSAGE_REFUSED);
	return effect == NULL ? MESSAGE_TAKEN : (enum message_refusal)effect->number;
}

static inline bool
node_fixture_flagged(const struct node_fixture *h, uint32_t node, unsigned flags)
{
	return (h->c->nodes[node].flags & flags) != 0;
}
