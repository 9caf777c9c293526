/* cluster/slots/stale_marks.c - orders the primary's answer against its replication stream. */
#include "cluster/slots/stale_marks.h"

#include "cluster/core/view.h"
#include "cluster/slots/slots.h"

#define APPLY_MS 1000 /* for our offset to include a command that we have got */

void
stale_marks_on_setslot(struct cluster *c)
{
	c->stale_marks = (struct stale_marks){c->now_ms, UINT64_MAX};
}

bool
stale_marks_may_close(const struct cluster *c, uint32_t node)
{
	return node != NODE_NONE && c->nodes[node].primary == 0 && node_is_primary(&c->nodes[0]) &&
	       c->restart.state == RESTART_DECIDED && !c->facts->is_busy && c->marked_count == 0 &&
	       !persist_is_pending(c);
}

/* While we differ with our primary about a slot's owner, the mark protects the slot's keys. */
void
stale_marks_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	struct stale_marks *m = &c->stale_marks;
	if ((head->message_flags & BUS_NO_OPEN_SLOTS) == 0 || sender != c->nodes[0].primary ||
	    !c->facts->primary_link_up || c->now_ms <= m->setslot_ms + APPLY_MS)
		return;
	if (m->setslot_bound > c->facts->offset)
		m->setslot_bound = c->facts->offset;
	if (head->offset < m->setslot_bound || head->offset > c->facts->offset)
		return;
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++)
		if ((c->owner[slot] == sender) == slot_bitmap_has(&head->slots, slot))
			slots_open(c, slot, NODE_NONE, NODE_NONE);
}
