/* cluster/succession.c - the signs that another node of our shard may have been elected. */
#include "cluster/succession.h"

#include "cluster/failure.h"
#include "cluster/view.h"
#include "proto/base/elapsed.h"

static bool
was_out_of_touch(const struct cluster *c)
{
	uint64_t since_ms = elapsed(health_rejoin_ms(c), c->now_ms);
	return c->health.minority_ms > since_ms || c->restart.state != RESTART_DECIDED ||
	       !c->facts->data_alive ||
	       failure_stalled_ms(c, since_ms) >= c->config.node_timeout_ms / 2;
}

static bool
has_rival(const struct cluster *c, bool must_be_silent)
{
	if (c->consent.on || !node_votes(&c->nodes[0]))
		return false;
	bool was_away = was_out_of_touch(c);
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !view_same_shard(c, 0, i))
			continue;
		bool is_silent = c->now_ms - n->data_received_ms >= c->config.node_timeout_ms;
		if (n->stands && n->primary == 0 && !is_silent)
			return true;
		if (was_away && (!must_be_silent || (is_silent && !node_has(n, NODE_FAIL))))
			return true;
	}
	return false;
}

bool
succession_is_possible(const struct cluster *c)
{
	return has_rival(c, false);
}

bool
succession_is_suspected(const struct cluster *c)
{
	return has_rival(c, true);
}

/* Stock nodes and release 0.2.0 do not wait, so both sides would take the same epoch again. */
bool
succession_is_ours(const struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	if (c->consent.on || !c->health.ok || head->state_ok || !c->nodes[sender].two_phases ||
	    !view_same_shard(c, 0, sender))
		return false;
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		if ((head->slots.bytes[byte] & c->nodes[0].slots.bytes[byte]) != 0)
			return true;
	return false;
}
