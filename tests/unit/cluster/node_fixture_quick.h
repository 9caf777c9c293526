/* tests/unit/cluster/node_fixture_quick.h - the node of node_fixture.h among peers that have
 * cluster-quick-election, and our own MODULE messages. */
#pragma once
#include "proto/base/bytes.h"
#include "tests/unit/cluster/node_fixture_ask.h"

/* The tests write payloads without the codec, so they have their own lengths. */
#define DETECTOR_BEAT_LEN   (3 * sizeof(uint64_t))
#define CONSENT_ASK_LEN     (3 * 8 + NODE_ID_LEN)
#define ARBITER_REQUEST_LEN 9
#define ARBITER_ANSWER_LEN  (ARBITER_REQUEST_LEN + 25)

/* Switches the directive on here and at all peers, whose links have carried a PONG. The node
 * timeout becomes so long that it plays no part. */
static inline void
node_fixture_make_quick(struct node_fixture *h)
{
	h->c->config.quick_election = true;
	h->c->config.node_timeout_ms = 60000;
	for (uint32_t i = 1; i < h->c->high; i++) {
		struct node *n = &h->c->nodes[i];
		n->kind = PEER_QUICK;
		n->pong_on_out = true;
		n->offset_ms = h->facts.now_ms;
	}
	node_fixture_settle(h);
}

static inline struct bus_head *
node_fixture_quick_frame(struct node_fixture *h, enum bus_type type, uint32_t from)
{
	struct bus_head *head = node_fixture_frame(h, type, from);
	head->message_flags =
		h->c->nodes[from].kind == PEER_QUICK ? BUS_QUICK_ELECTION | BUS_TWO_PHASES : 0;
	return head;
}

static inline void
node_fixture_module(struct node_fixture *h, uint32_t from, enum module_type type,
		    struct span payload)
{
	node_fixture_quick_frame(h, BUS_MODULE, from);
	h->msg.module = (struct bus_module){module_id(), (uint8_t)type, payload};
	node_fixture_deliver(h, from);
}

/* Delivers a message of the detector. about: the replica that it names, or NODE_NONE. Returns why
 * it was refused. */
static inline enum detector_refusal
node_fixture_detector(struct node_fixture *h, uint32_t from, enum module_type type,
		      struct beat beat, uint32_t about)
{
	uint8_t payload[DETECTOR_BEAT_LEN + NODE_ID_LEN];
	store_be64(payload, beat.series);
	store_be64(payload + 8, beat.sent_ms);
	store_be64(payload + 16, beat.timeout_ms);
	if (about != NODE_NONE)
		memcpy(payload + DETECTOR_BEAT_LEN, h->c->nodes[about].id.bytes, NODE_ID_LEN);
	size_t len = about != NODE_NONE ? sizeof(payload) : DETECTOR_BEAT_LEN;
	node_fixture_module(h, from, type, (struct span){payload, len});
	const struct effect *refused = node_fixture_traced(h, TRACE_DETECTOR_REFUSED);
	return refused != NULL ? (enum detector_refusal)refused->number : DETECTOR_TAKEN;
}

/* Returns the payload of the message of this type that the last step sent to the node, or NULL. */
static inline const uint8_t *
node_fixture_told(const struct node_fixture *h, uint32_t to, enum module_type type)
{
	const struct effect *effect;
	for (unsigned i = 0; (effect = node_fixture_find(h, EFFECT_SEND, i)) != NULL; i++) {
		if (effect->link == h->c->nodes[to].out && effect->msg->head.type == BUS_MODULE &&
		    effect->msg->module.type == type)
			return effect->msg->module.payload.at;
	}
	return NULL;
}

/* The same for a message of the detector, which must have been sent. */
static inline struct beat
node_fixture_beat(const struct node_fixture *h, uint32_t to, enum module_type type)
{
	const uint8_t *at = node_fixture_told(h, to, type);
	ck_assert_ptr_nonnull(at);
	return (struct beat){load_be64(at), load_be64(at + 8), load_be64(at + 16)};
}
