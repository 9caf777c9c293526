/* cluster/formats/node_line.h - one node as a line of CLUSTER NODES and of nodes.conf, as
 * Redis 7.0 writes it (RULES.md "Node line").
 *
 *     <id> <ip>:<port>@<cport>[,<hostname>] <flags> <primary|-> <ping ms> <pong ms> <epoch>
 *         <connected|disconnected>
 *          [<slot>|<first>-<last> ...] [[<slot>->-<id>] ...] [[<slot>-<-<id>] ...]
 *
 * Open slots are known of ourselves only. Times are unix ms; 0: none. A
 * replica's epoch is its primary's.
 */
#pragma once
#include "cluster/core/view.h"
#include "cluster/formats/text.h"

struct slot_range {
	unsigned first, last;
};

/* Finds the first run of set bits at or after from. Returns false if there is none. */
bool slot_range_next(const struct slot_bitmap *map, unsigned from, struct slot_range *out);

/* Returns the config epoch that is shown for a node: a replica shows its primary's. */
uint64_t node_epoch(const struct cluster *c, const struct node *n);

/* Returns the port for clients that use the bus's transport, or else the other one. As in Redis
 * 7.0, a node without the other port is shown with the first. */
static inline uint16_t
node_client_port(const struct node *n, bool other_transport)
{
	return other_transport && n->pport != 0 ? n->pport : n->port;
}

struct client_names {
	const char *ip, *hostname; /* the latter may be empty */
	const char *endpoint;      /* by cluster-preferred-endpoint-type; nullptr: it is unknown */
};

/* Returns where clients are sent for the node: to service, or to itself if that is nullptr. */
struct client_names node_client_names(const struct cluster *c, const struct node *n,
				      const struct service_endpoint *service);

/* These append the node's line, without a newline. A client gets a service address as the host
 * name, because Lettuce follows only redirections to what it has seen there. */
void node_line_for_client(struct text_writer *t, const struct cluster *c, const struct node *n,
			  const struct cluster_facts *facts);
void node_line(struct text_writer *t, const struct cluster *c, const struct node *n,
	       const struct cluster_facts *facts);
