/* app/node/sentinel/port.h - the connections of the sentinel port. The control lcore serves them,
 * so they are answered during a long command, and only that lcore calls these functions.
 *
 *     bus_ready() --> sentinel_port_notice() --> queue --> sentinel_port_turn() --> session.h
 *
 * - Rule "Wait, then close". Requests wait while the node can name no primary (session.h). When
 *   that has lasted for config_shard_wait_ms(), their connections and new ones are closed, so that
 *   clients ask another member. Subscribers stay, because Jedis subscribes again only after 5 s.
 * - Rule "The bus comes first". A turn takes a bounded number of steps, and clients get at most
 *   half of the stack's connections.
 * - Rule "One budget". A client that does not read is not read either. No limit of the node counts
 *   this port's memory, so it has its own: beyond MEMORY_MAX, the largest clients are reset.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/node/cluster/cluster_node.h"

struct sentinel_port;

struct sentinel_port_options {
	const struct config *config; /* read in each turn */
	const char *version;
	uint16_t port;
	uint64_t settle_ms; /* view.h "Replicas come up late" */
	struct stack *stack;
	struct cluster_node *cluster;
	struct cluster_hooks hooks;
	struct server_group *group;
	const _Atomic uint64_t *lease_until_us; /* ours, as a primary */
	/* As set_handover_begin() of app/data/repl/set/handover.h. */
	bool (*hand_over)(void *repl, const struct node_id *successor, uint64_t until_us);
	void *repl;
};

/* Returns NULL without memory. What options points to must outlive the port's last turn. */
[[nodiscard]] struct sentinel_port *
sentinel_port_create(const struct sentinel_port_options *options);
/* Call this after stack_destroy(). port may be NULL. */
void sentinel_port_destroy(struct sentinel_port *port);
/* Takes a connection that stack_next_ready() has returned. */
void sentinel_port_notice(struct sentinel_port *port, struct conn *conn, uint64_t now_us);
/* Publishes events and answers requests. Call it after cluster_node_turn(). */
void sentinel_port_turn(struct sentinel_port *port, uint64_t now_us);
/* Returns whether the last turn has left work. */
bool sentinel_port_has_work(const struct sentinel_port *port);
