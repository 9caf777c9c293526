/* app/node/cluster/publish.c - a word depends on its slot's owner and marks, on what is saved, and
 * on our role. find_due() has a line for each of these. */
#include "app/node/cluster/publish.h"

#include <stdio.h>

#include "app/db/config/config.h"
#include "app/db/store/slot_table.h"
#include "cluster/address/naming.h"
#include "cluster/formats/node_line.h"

static bool
has_failed(const struct cluster *c, uint32_t node)
{
	return !view_has(c, node) || (c->nodes[node].flags & NODE_FAIL) != 0;
}

/* The word for a slot that is ours but not yet saved (slots.h "Lose at once, win on disk"): clients
 * get the same redirect as before, unless it leads to a failed node. A word that names our former
 * primary stays for readers and subscribers; SLOT_MODE_FORMER_FAILED then stops the redirect. */
static uint32_t
word_until_saved(const struct cluster *c, uint32_t old, uint32_t former)
{
	enum slot_state state = slot_word_state(old);
	uint32_t node = slot_word_node(old);
	if ((state == SLOT_REMOTE || state == SLOT_IMPORTING) &&
	    (node == former || !has_failed(c, node)))
		return old;
	return slot_word(SLOT_UNOWNED, SLOT_NODE_NONE);
}

static uint32_t
word_of(const struct cluster *c, uint16_t slot, uint32_t old, uint32_t former)
{
	uint32_t owner = c->owner[slot], target = c->migrating_to[slot];
	if (target == NODE_NONE && slot == c->closing_slot)
		target = c->closing_to;
	if (slots_served_here(c, slot))
		return target != NODE_NONE ? slot_word(SLOT_MIGRATING, target)
					   : slot_word(SLOT_LOCAL, 0);
	if (owner == NODE_NONE)
		return slot_word(SLOT_UNOWNED, SLOT_NODE_NONE);
	if (owner == 0)
		return word_until_saved(c, old, former);
	if (c->importing_from[slot] != NODE_NONE && node_is_primary(&c->nodes[0]))
		return slot_word(SLOT_IMPORTING, owner);
	uint32_t primary = c->nodes[0].primary;
	if (primary != NODE_NONE && owner == primary && target != NODE_NONE && target != primary)
		return slot_word_open(owner, target);
	if (primary != NODE_NONE && owner != primary && c->importing_from[slot] != NODE_NONE)
		return slot_word_open(owner, primary);
	return slot_word(SLOT_REMOTE, owner);
}

/* True: the change needs no quiesce request. Either the new word allows every write that the old
 * one did, or, from LOCAL to MIGRATING, a command decides under the slot's lock whether its key is
 * missing, and then answers ASK. */
static bool
keeps_all(uint32_t old, uint32_t new)
{
	switch (slot_word_state(old)) {
	case SLOT_LOCAL:
		return slot_word_state(new) == SLOT_MIGRATING;
	case SLOT_MIGRATING:
	case SLOT_IMPORTING:
		return slot_word_state(new) == SLOT_LOCAL;
	case SLOT_UNOWNED:
	case SLOT_REMOTE:
		return true;
	}
	return true;
}

static bool
goes_to_another_node(uint32_t old, uint32_t new)
{
	enum slot_state was = slot_word_state(old);
	return (was == SLOT_LOCAL || was == SLOT_MIGRATING) && slot_word_state(new) == SLOT_REMOTE;
}

static void
endpoint_text(const struct cluster *c, const struct node *n, const struct service_endpoint *service,
	      const struct config *config, char text[SLOT_ENDPOINT_MAX])
{
	const char *host = node_client_names(c, n, service).endpoint;
	snprintf(text, SLOT_ENDPOINT_MAX, "%.*s:%u", BUS_NAME_MAX, host != nullptr ? host : "",
		 node_client_port(n, config->tls_cluster));
}

static void
publish_endpoint(struct slot_table *t, const struct cluster *c, uint32_t node,
		 const struct config *config)
{
	char text[SLOT_ENDPOINT_MAX];
	if (!view_has(c, node))
		return;
	const struct node *n = &c->nodes[node];
	endpoint_text(c, n, naming_of(c, n), config, text);
	slot_table_set_endpoint(t, node, text);
	slot_table_set_tls_port(t, node, node_client_port(n, !config->tls_cluster));
	slot_table_set_lcore_ports(t, node, n->lcore_ports);
}

void
publish_endpoints(struct slot_table *t, const struct cluster *c, const struct config *config)
{
	char text[SLOT_ENDPOINT_MAX];
	uint32_t successor = SLOT_NODE_NONE;
	for (uint32_t i = 0; i < c->high && i < SLOT_TABLE_NODES; i++) {
		if (i != 0 && c->nodes[i].in_use && node_votes(&c->nodes[i]) &&
		    node_id_equal(&c->nodes[i].shard_id, &c->nodes[0].shard_id))
			successor = i;
		publish_endpoint(t, c, i, config);
	}
	if (successor != SLOT_NODE_NONE)
		endpoint_text(c, &c->nodes[successor], nullptr, config, text);
	slot_table_set_successor(t, successor, text);
}

static uint32_t
mode_of_config(const struct config *config)
{
	return (config->cluster_allow_reads_when_down ? SLOT_MODE_READS_WHEN_DOWN : 0) |
	       (config->replica_serve_stale_data ? 0 : SLOT_MODE_STALE_REFUSED);
}

bool
publish_follows_config(const struct slot_table *t, const struct config *config)
{
	const uint32_t all = SLOT_MODE_READS_WHEN_DOWN | SLOT_MODE_STALE_REFUSED;
	return (slot_table_mode(t) & all) == mode_of_config(config);
}

/* Returns the slots whose words may differ from the table's, and brings p up to date. */
static struct slot_bitmap
find_due(struct published *p, struct cluster *c)
{
	const struct node *me = &c->nodes[0];
	struct slot_bitmap due = view_take_touched(c), served = slots_all_served_here(c);
	/* An unsaved slot stays due, since its word also depends on who has failed. */
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		due.bytes[byte] |= (uint8_t)((served.bytes[byte] ^ p->served.bytes[byte]) |
					     (served.bytes[byte] ^ me->slots.bytes[byte]));
	slot_bitmap_set(&due, p->closing_slot, true);
	slot_bitmap_set(&due, c->closing_slot, true);
	if (p->primary != me->primary || p->is_primary != node_is_primary(me))
		slot_bitmap_add_all(&due, &c->marked); /* no other word depends on our role */
	*p = (struct published){served, c->closing_slot, me->primary, node_is_primary(me)};
	return due;
}

bool
publish_slots(struct published *p, struct slot_table *t, struct cluster *c,
	      const struct config *config)
{
	const struct node *me = &c->nodes[0];
	bool replica = node_is_replica(me), taken = false;
	uint32_t before = slot_table_mode(t), mode = 0;
	/* A winner serves READONLY clients as before, until its slots are saved. */
	uint32_t former = node_votes(me) && !persist_role_is_durable(c) ? atomic_load(&t->primary)
									: SLOT_NODE_NONE;
	const struct slot_bitmap due = find_due(p, c);
	uint32_t last = UINT32_MAX; /* the word that was written last */
	if (replica && !(before & SLOT_MODE_REPLICA))
		slot_table_set_mode(t, before | SLOT_MODE_STEPS_DOWN, me->primary);
	for (uint16_t slot = 0; slot_bitmap_next(&due, &slot); slot++) {
		uint32_t old = slot_table_get(t, slot);
		uint32_t new = word_of(c, slot, old, former);
		if (new == old)
			continue;
		if (new != last) { /* the nodes that it names may be new to the table */
			publish_endpoint(t, c, slot_word_node(new), config);
			publish_endpoint(t, c, slot_word_goes_to(new), config);
		}
		last = new;
		taken = taken || !keeps_all(old, new);
		if (goes_to_another_node(old, new))
			atomic_store_explicit(&t->lost_at_us, c->now_ms * 1000,
					      memory_order_relaxed);
		slot_table_set(t, slot, new);
	}
	mode |= c->health.ok ? SLOT_MODE_OK : 0;
	mode |= replica ? SLOT_MODE_REPLICA : 0;
	mode |= mode_of_config(config);
	mode |= former != SLOT_NODE_NONE && has_failed(c, former) ? SLOT_MODE_FORMER_FAILED : 0;
	slot_table_set_mode(t, mode, replica ? me->primary : former);
	slot_table_publish(t);
	return taken || ((before & SLOT_MODE_OK) && !c->health.ok);
}
