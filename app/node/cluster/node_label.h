/* app/node/cluster/node_label.h - how the log and INFO name a node to an operator: by its
 * cluster-announce-human-nodename, or else by its address. */
#pragma once
#include <stdint.h>

#include "cluster/election/restart.h"

#define NODE_LABEL_MAX 128
#define NODE_WAIT_MAX  192 /* of the text of node_describe_wait() */

#define NODE_SURVIVOR_REMEDY "restore a lost folder, or run CLUSTER FAILOVER TAKEOVER on this node"

struct cluster;
struct text;

struct node_label {
	char text[NODE_LABEL_MAX];
};

/* The first returns the name or address. The second returns "ID (name)", as Valkey logs it, and so
 * does the first for a node that has neither. Both accept an index that is not in use. */
struct node_label node_name(const struct cluster *c, uint32_t node);
struct node_label node_label(const struct cluster *c, uint32_t node);
/* Appends intro and the names of the nodes of our shard that do not answer, if there are any. */
void node_names_of_silent(const struct cluster *c, const char *intro, struct text *t);
/* Returns whether all other members of our synchronous shard are forgotten, or have lost their
 * addresses to other nodes. */
bool node_is_sole_survivor(const struct cluster *c);
/* Appends the peer for which a restarted primary waits, and the command that ends the wait. */
void node_describe_wait(const struct cluster *c, enum restart_wait wait, uint32_t node,
			struct text *t);
