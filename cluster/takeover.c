/* cluster/takeover.c - checks a takeover in every step until its epoch is there, because the owner
 * or our role may change while the replicas are asked for their consent. */
#include "cluster/takeover.h"

#include "cluster/epoch.h"
#include "cluster/slots.h"
#include "cluster/succession.h"
#include "cluster/view.h"
#include "proto/base/assert.h"

void
takeover_begin(struct cluster *c, const struct takeover_request *request)
{
	ASSERT(c->takeover.state == TAKEOVER_NONE || takeover_is_over(c->takeover.state));
	epoch_raise_current(c, request->source_epoch);
	c->takeover = (struct takeover){TAKEOVER_WAITING, c->live.current_epoch, *request};
}

static bool
may_take_from(const struct cluster *c, uint32_t owner, uint32_t source)
{
	if (owner == NODE_NONE || source == NODE_NONE)
		return false;
	return owner == source || (c->takeover.request.until_ms == UINT64_MAX &&
				   (owner == 0 || view_same_shard(c, owner, source)));
}

static enum takeover_state
judge(const struct cluster *c)
{
	const struct takeover_request *request = &c->takeover.request;
	uint32_t source = view_find(c, &request->source);
	if (!node_is_primary(&c->nodes[0]))
		return TAKEOVER_NOT_A_PRIMARY;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(&request->slots, slot) &&
		    !may_take_from(c, c->owner[slot], source))
			return TAKEOVER_OTHER_OWNER;
	return c->now_ms > request->until_ms ? TAKEOVER_TOO_LATE : TAKEOVER_WAITING;
}

/* Returns whether we have an epoch that no other node has used, and asks for one otherwise. */
static bool
has_new_epoch(struct cluster *c, struct effects *out)
{
	if (c->nodes[0].config_epoch > c->takeover.known_epoch && epoch_is_greatest(c))
		return true;
	epoch_take(c, c->live.current_epoch + 1, out);
	return true;
}

static void
claim(struct cluster *c, struct effects *out)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(&c->takeover.request.slots, slot))
			slots_assign(c, (uint16_t)slot, 0, out);
	c->broadcast = PONG_TO_ALL;
	c->health_wanted = true;
	c->takeover.state = TAKEOVER_SAVING;
}

static bool
is_claimed(const struct cluster *c, unsigned slot)
{
	return slot_bitmap_has(&c->takeover.request.slots, slot) && c->owner[slot] == 0;
}

static bool
is_saved(const struct cluster *c)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (is_claimed(c, slot) && !slots_served_here(c, (uint16_t)slot))
			return false;
	return true;
}

/* The save has ended in this step, so no frame and no slot table has shown the claim yet. */
static void
withdraw(struct cluster *c, struct effects *out)
{
	uint32_t source = view_find(c, &c->takeover.request.source);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (!is_claimed(c, slot))
			continue;
		slots_assign(c, (uint16_t)slot, source, out);
		slot_bitmap_set(&c->durable.slots, slot, false);
	}
	c->health_wanted = true;
}

void
takeover_run(struct cluster *c, struct effects *out)
{
	struct takeover *t = &c->takeover;
	if (t->state == TAKEOVER_SAVING && is_saved(c)) {
		t->state = c->now_ms > t->request.until_ms ? TAKEOVER_TOO_LATE : TAKEOVER_TAKEN;
		if (t->state == TAKEOVER_TOO_LATE)
			withdraw(c, out);
	}
	if (t->state != TAKEOVER_WAITING)
		return;
	t->state = judge(c);
	/* During a manual failover our replica is about to claim the slots that it knows of. */
	if (t->state == TAKEOVER_WAITING && c->manual.state == MANUAL_IDLE &&
	    c->facts->data_alive && !succession_is_suspected(c) && has_new_epoch(c, out))
		claim(c, out);
}
