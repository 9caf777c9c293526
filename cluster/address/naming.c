/* cluster/address/naming.c - a node's endpoint stays in the view while that node is down. */
#include "cluster/address/naming.h"

#include "cluster/core/view.h"

/* Returns whether the endpoint is new. */
static bool
set_endpoint(struct cluster *c, struct node *n, const struct service_endpoint *endpoint)
{
	if (strcmp(n->service.ip, endpoint->ip) == 0 &&
	    strcmp(n->service.name, endpoint->name) == 0)
		return false;
	n->service = *endpoint;
	c->slots_changed = true;
	return true;
}

/* During a failover a shard can lack its voter for a moment, but then its slots lack an owner. */
static bool
has_lease(const struct cluster *c)
{
	bool had_voters = c->nodes[0].service.ip[0] != '\0' && c->owned_count < SLOT_COUNT;
	return c->consent.on ||
	       (c->config.self_fencing && (c->voter_count > view_quorum(c) || had_voters));
}

void
naming_follow_config(struct cluster *c)
{
	static const struct service_endpoint none;
	if (set_endpoint(c, view_myself(c), has_lease(c) ? &c->config.service.endpoint : &none))
		c->broadcast = PONG_TO_ALL;
}

/* A node that has just started sends no extensions at all. */
void
naming_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping)
{
	if ((ping->extensions & BUS_EXT_SHARD_ID) != 0)
		set_endpoint(c, &c->nodes[sender], &ping->service);
}

bool
naming_is_sent_to(const struct cluster *c, const struct node *n)
{
	return c->nodes[0].service.ip[0] != '\0' && n->kind != PEER_STOCK;
}

bool
naming_is_replaced(const struct cluster *c, const struct node *n)
{
	if (!node_is_primary(n) || node_votes(n))
		return false;
	for (const struct node *other = c->nodes; other < c->nodes + c->high; other++)
		if (other->in_use && node_votes(other) &&
		    node_id_equal(&other->shard_id, &n->shard_id))
			return true;
	return false;
}

const struct service_endpoint *
naming_of(const struct cluster *c, const struct node *n)
{
	if (n->service.ip[0] == '\0' || !node_is_primary(n))
		return nullptr;
	bool leads = node_votes(n) || (!node_has(n, NODE_FAIL) && !naming_is_replaced(c, n));
	return leads ? &n->service : nullptr;
}

bool
naming_is_taken(const struct cluster *c, const char *ip)
{
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		if (n->in_use && node_votes(n) && strcmp(n->service.ip, ip) == 0 &&
		    !node_id_equal(&n->shard_id, &c->nodes[0].shard_id))
			return true;
	return false;
}
