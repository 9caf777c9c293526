/* app/node/cluster/hold.c - tells the data lcores until when they may acknowledge writes (RULES.md
 * "Hold and disregard" and "Self-fencing").
 *
 *     OPEN --fenced or replaced after that time--> DEPOSED --quiesce: abandon held replies-->
 *       ^                                                                               |
 *       '--------------------------quiesce: lift the limit-- ABANDONED <----------------'
 *
 * After the first quiesce request no write runs any more. After the second, every data lcore has
 * reset the clients whose replies it held or found in its mail. A node that loses its slots before
 * that time was not replaced for its silence, so its replies leave as they do without the detector.
 */
#include "app/node/cluster/cluster_node_state.h"
#include "app/sys/threads/clock.h"
#include "proto/base/elapsed.h"

static void
set_limit(struct cluster_node *node, uint64_t until_ms)
{
	uint64_t until_us = until_ms == UINT64_MAX ? 0 : until_ms * 1000;
	if (until_us != node->hold.until_us)
		node->of.hooks.limit_replies(node->of.hooks.owner, until_us);
	node->hold.until_us = until_us;
}

static void
enter(struct cluster_node *node, enum hold_state state)
{
	node->hold.state = state;
	node->hold.quiesce = effects_ask_quiesce(node);
}

void
hold_turn(struct cluster_node *node)
{
	const struct cluster *c = node->cluster;
	struct hold *hold = &node->hold;
	if (node->quiesce_answered < hold->quiesce)
		return;
	if (hold->state == HOLD_DEPOSED) {
		node->of.hooks.abandon_replies(node->of.hooks.owner);
		enter(node, HOLD_ABANDONED);
	} else if (hold->state == HOLD_ABANDONED) {
		set_limit(node, UINT64_MAX);
		hold->state = HOLD_OPEN;
	} else if (node_votes(&c->nodes[0]) && !c->health.is_fenced) {
		uint64_t lease_ms =
			c->health.lease_until_ms != 0 ? c->health.lease_until_ms : UINT64_MAX;
		set_limit(node, sooner(c->detector.acknowledges_until_ms, lease_ms));
	} else if (hold->until_us != 0 && clock_now_us(node->of.clock) >= hold->until_us) {
		enter(node, HOLD_DEPOSED);
	} else {
		set_limit(node, UINT64_MAX);
	}
}
