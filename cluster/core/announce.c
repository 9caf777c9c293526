/* cluster/core/announce.c - marks the nodes that are owed a frame, and serves the urgent ones
 * first. */
#include "cluster/core/announce.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"

#define ANSWER_UNREAD_MS 1000 /* how long a busy peer may leave a frame unread */

/* A pass begins when the one before it is complete. So on each link our claim precedes the FAIL,
 * and no node sees a failed owner. */
enum pass { PASS_SHARD, PASS_VOTERS, PASS_REST, PASS_ANSWERS, PASS_FAIL, PASS_COUNT };

void
announce_resume(struct cluster *c, uint32_t node)
{
	if (c->nodes[node].due != 0 && c->nodes[node].out_up && c->announce.at_ms == 0)
		c->announce.at_ms = c->now_ms;
}

static void
owe(struct cluster *c, uint32_t node, enum announce_due due)
{
	c->nodes[node].due |= (uint8_t)due;
	c->announce.at_ms = c->now_ms;
}

/* Our last PONG to a peer may still be unread on its own link when it reads our claim on ours.
 * Redis 7.0 then takes us for a replica again and leaves our slots without an owner, until the next
 * heartbeat. So a PONG with the new role follows on that link too. */
void
announce_promotion(struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++)
		if (c->nodes[i].in != 0 &&
		    c->now_ms - c->nodes[i].data_received_ms < ANSWER_UNREAD_MS)
			owe(c, i, DUE_ANSWER);
}

void
announce_replaced(struct cluster *c, uint32_t node)
{
	c->announce.replaced = node;
	for (uint32_t i = 1; i < c->high; i++)
		owe(c, i, DUE_FAIL);
}

/* A change is told after its own save, even if later ones keep the disk busy. */
static void
take_broadcast(struct cluster *c)
{
	struct announce *a = &c->announce;
	if (c->broadcast == PONG_TO_ALL) {
		a->last_save = persist_covers(c);
		a->first_save = a->awaits_save ? a->first_save : a->last_save;
		a->awaits_save = true;
	}
	bool is_saved = a->awaits_save && c->durable_number >= a->first_save;
	if (is_saved) {
		a->first_save = a->last_save;
		a->awaits_save = c->durable_number < a->last_save;
	}
	for (uint32_t i = 1; (is_saved || c->broadcast == PONG_TO_SIBLINGS) && i < c->high; i++)
		if (is_saved || view_is_sibling(c, &c->nodes[i]))
			owe(c, i, DUE_STATE);
	c->broadcast = PONG_TO_NOBODY;
}

/* After the node timeout each peer has its own opinion, which may be newer than ours. */
static bool
fail_is_current(const struct cluster *c)
{
	const struct node *n = &c->nodes[c->announce.replaced];
	return n->in_use && node_has(n, NODE_FAIL) && node_is_primary(n) && n->slot_count == 0 &&
	       node_is_primary(&c->nodes[0]) && c->now_ms - n->fail_ms <= c->config.node_timeout_ms;
}

/* Returns the link on which this pass serves the node, or 0. */
static bus_link
link_in_pass(const struct cluster *c, uint32_t node, enum pass pass)
{
	const struct node *n = &c->nodes[node];
	if (!n->in_use || node_has(n, NODE_HANDSHAKE) ||
	    (pass == PASS_SHARD && !view_same_shard(c, node, 0)) ||
	    (pass == PASS_VOTERS && !node_votes(n)))
		return 0;
	return pass == PASS_ANSWERS ? n->in : n->out_up ? n->out : 0;
}

/* Returns false if it has run out of room. */
static bool
run_pass(struct cluster *c, enum pass pass, struct emit_batch *batch, struct effects *out)
{
	unsigned due = pass == PASS_FAIL ? DUE_FAIL : pass == PASS_ANSWERS ? DUE_ANSWER : DUE_STATE;
	for (uint32_t i = 1; i < c->high; i++) {
		bus_link link = (c->nodes[i].due & due) != 0 ? link_in_pass(c, i, pass) : 0;
		if (link == 0)
			continue;
		if (batch->frames == ANNOUNCE_FRAMES_MAX)
			return false;
		if (due != DUE_FAIL && !emit_state_on(c, out, batch, i, link))
			return false;
		if (due == DUE_FAIL && fail_is_current(c) &&
		    !emit_fail_on(c, out, batch, c->announce.replaced, link))
			return false;
		c->nodes[i].due &= (uint8_t)~due;
	}
	return true;
}

/* A node that cannot serve stays silent. Each tick tries again, by announce_resume(). */
void
announce_run(struct cluster *c, struct effects *out)
{
	take_broadcast(c);
	if (c->now_ms < announce_next_at(c))
		return;
	struct emit_batch batch = {0};
	bool has_room = true;
	for (enum pass pass = 0; c->facts->data_alive && has_room && pass < PASS_COUNT; pass++)
		has_room = run_pass(c, pass, &batch, out);
	c->announce.at_ms = has_room ? 0 : c->now_ms + 1;
}

uint64_t
announce_next_at(const struct cluster *c)
{
	return c->announce.at_ms != 0 ? c->announce.at_ms : UINT64_MAX;
}
