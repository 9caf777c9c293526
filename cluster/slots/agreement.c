/* cluster/slots/agreement.c - compares a header with our view. */
#include "cluster/slots/agreement.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/slots/slots.h"

#define UPDATES_MAX 3 /* for one request */

/* Returns the first slot under handover in which the maps differ, or SLOT_COUNT. */
static unsigned
first_difference(const struct cluster *c, const struct slot_bitmap *a, const struct slot_bitmap *b)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++) {
		unsigned bits = a->bytes[byte] ^ b->bytes[byte];
		for (unsigned slot = byte * 8; bits != 0; bits >>= 1, slot++)
			if ((bits & 1) != 0 && slots_is_handed_over(c, slot))
				return slot;
	}
	return SLOT_COUNT;
}

static bool
is_saved(const struct cluster *c)
{
	const struct slot_bitmap *ours = &c->nodes[0].slots;
	return first_difference(c, ours, &c->durable.slots) == SLOT_COUNT &&
	       (c->in_flight_number == 0 ||
		first_difference(c, ours, &c->in_flight.slots) == SLOT_COUNT);
}

static void
agree(struct cluster *c, struct node *n, uint64_t asked_ms)
{
	n->agreed_ms = asked_ms;
	c->agreements++;
}

void
agreement_probe(struct cluster *c, uint32_t node, struct effects *out)
{
	if (!view_has(c, node))
		return;
	struct node *n = &c->nodes[node];
	if (node == 0 && is_saved(c))
		agree(c, n, c->now_ms);
	else if (node != 0 && n->ping_sent_ms == 0)
		n->is_probed = emit_ping(c, out, node, true);
}

void
agreement_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head,
		  struct effects *out)
{
	struct node *n = &c->nodes[sender];
	uint32_t primary = n->primary != NODE_NONE ? n->primary : sender;
	if (!n->is_probed)
		return;
	n->is_probed = false;
	c->agreements++;
	unsigned slot = first_difference(c, &head->slots, &c->nodes[primary].slots);
	if (slot == SLOT_COUNT)
		agree(c, n, n->acked_ms);
	else if (c->owner[slot] != NODE_NONE && c->owner[slot] != sender)
		emit_update(c, out, sender, c->owner[slot]);
}

void
agreement_on_ask(struct cluster *c, const struct received *m, struct effects *out)
{
	uint32_t sender = m->sender;
	uint32_t mine = view_my_primary(c);
	struct voter_set told = {0};
	if (mine == NODE_NONE || !view_same_shard(c, 0, sender))
		return;
	for (unsigned slot = 0; slot < SLOT_COUNT && told.count < UPDATES_MAX; slot++) {
		uint32_t owner = c->owner[slot];
		if (slot_bitmap_has(&m->head->slots, slot) == (owner == mine) ||
		    owner == NODE_NONE || owner == sender || voter_set_has(&told, owner))
			continue;
		voter_set_add(&told, owner);
		emit_update(c, out, sender, owner);
	}
}
