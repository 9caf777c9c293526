/* app/node/cluster/marks.c - sends the state of a primary's slots to its replicas, as CLUSTER
 * SETSLOT (RULES.md "Open slots and failovers"). */
#include "app/node/cluster/cluster_node.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "proto/base/number.h"

/* other: the node that the action names, or NODE_NONE. */
static void
replicate_setslot(const struct cluster_node *node, unsigned slot, struct span action,
		  uint32_t other)
{
	char text[NUMBER_SIZE_MAX];
	struct span number = {(const uint8_t *)text, number_format_unsigned(slot, text)};
	struct span argv[5] = {SPAN("CLUSTER"), SPAN("SETSLOT"), number, action};
	uint32_t argc = 4;
	if (other != NODE_NONE)
		argv[argc++] = (struct span){node->cluster->nodes[other].id.bytes, NODE_ID_LEN};
	node->of.hooks.replicate(node->of.hooks.owner, argv, argc);
}

static void
replicate_mark(const struct cluster_node *node, unsigned slot)
{
	const struct cluster *c = node->cluster;
	if (c->migrating_to[slot] != NODE_NONE)
		replicate_setslot(node, slot, SPAN("MIGRATING"), c->migrating_to[slot]);
	else if (c->importing_from[slot] != NODE_NONE)
		replicate_setslot(node, slot, SPAN("IMPORTING"), c->importing_from[slot]);
}

void
cluster_node_replicate_open_slots(struct cluster_node *node)
{
	if (!cluster_node_is_primary(node))
		return;
	for (uint16_t slot = 0; slot_bitmap_next(&node->cluster->marked, &slot); slot++)
		replicate_mark(node, slot);
}

/* An import's mark goes first, or a replica would leave with what it takes for our last slot. */
void
cluster_node_replicate_slot(struct cluster_node *node, uint16_t slot)
{
	if (!cluster_node_is_primary(node))
		return;
	replicate_setslot(node, slot, SPAN("STABLE"), NODE_NONE);
	if (node->cluster->importing_from[slot] != NODE_NONE)
		replicate_mark(node, slot);
	if (node->cluster->owner[slot] != NODE_NONE)
		replicate_setslot(node, slot, SPAN("NODE"), node->cluster->owner[slot]);
	replicate_mark(node, slot);
}

/* The mark goes first, or a replica would leave with our last slot. */
void
cluster_node_replicate_import(struct cluster_node *node, uint16_t slot)
{
	const struct cluster *c = node->cluster;
	uint32_t owner = c->owner[slot] == 0 ? 0 : c->importing_from[slot];
	if (!cluster_node_is_primary(node))
		return;
	replicate_mark(node, slot);
	replicate_setslot(node, slot, owner != NODE_NONE ? SPAN("NODE") : SPAN("STABLE"), owner);
}
