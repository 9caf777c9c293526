/* app/node/cluster/rest.c - how long the control lcore may sleep, and when it was late. */
#include "app/db/config/config.h"
#include "app/db/exec/server.h"
#include "app/node/cluster/cluster_node_state.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

/* A quiet node rests for this part of cluster-node-timeout, which by default is one tick. */
constexpr uint64_t QUIET_RESTS_PER_TIMEOUT = 150;

static bool
knows_a_replica(struct cluster_node *node)
{
	const struct cluster *c = node->cluster;
	if (node->rest.view_version == c->version + 1)
		return node->rest.knows_a_replica;
	node->rest.view_version = c->version + 1;
	node->rest.knows_a_replica = false;
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++)
		node->rest.knows_a_replica |= n->in_use && node_is_replica(n);
	return node->rest.knows_a_replica;
}

/* While a data lcore is in a long command, only our turns read its queue of the port. The rules of
 * failovers need prompt turns at primaries, replicas and voters. */
static bool
always_polls(struct cluster_node *node)
{
	const struct cluster *c = node->cluster;
	return node->of.has_device || knows_a_replica(node) || c->consent.on ||
	       c->config.is_replica_set || c->config.service.is_chosen ||
	       service_address_exists(&node->of.config->service_address);
}

/* Returns whether something is under way whose progress may wake nobody. */
static bool
awaits_progress(const struct cluster_node *node)
{
	return node->outages != 0 || knock_holds(node) || node->pause_until_ms != 0 ||
	       node->cluster->marked_count > 0 || group_has(node->of.group, STOP_UNDECIDED) ||
	       !repl_facts_role_is_settled(node->of.facts) || bus_polls(node->bus) ||
	       node->of.hooks.is_busy(node->of.hooks.owner);
}

/* While a data lcore is in a long command, beats are received only by our turns. */
static uint64_t
short_rest_us(const struct cluster_node *node)
{
	uint64_t beat_us =
		node->of.config->cluster_shard_timeout_ms * UINT64_C(1000) / DETECTOR_BEATS;
	return beat_us != 0 ? sooner(beat_us, CLUSTER_NODE_REST_US) : CLUSTER_NODE_REST_US;
}

/* Timed wake-ups are nearly all that a quiet node costs. */
static uint64_t
longest_rest_us(struct cluster_node *node)
{
	const struct config *config = node->of.config;
	if (config->cluster_shard_timeout_ms != 0 || always_polls(node) || awaits_progress(node))
		return short_rest_us(node);
	uint64_t part_us =
		config->cluster_node_timeout_ms * UINT64_C(1000) / QUIET_RESTS_PER_TIMEOUT;
	return greater(CLUSTER_NODE_REST_US, sooner(part_us, CLUSTER_TICK_MS * UINT64_C(1000)));
}

uint64_t
cluster_node_begin_rest(struct cluster_node *node)
{
	uint64_t at_ms = cluster_next_at(node->cluster);
	if (node->save.retry_at_ms != 0)
		at_ms = sooner(at_ms, node->save.retry_at_ms);
	node->rest.until_us = sooner(at_ms * 1000, node->now_us + longest_rest_us(node));
	return node->rest.until_us;
}

/* The machine was paused, or another thread had our core. A delay of less than a short rest is
 * normal scheduling. */
void
rest_end(struct cluster_node *node, uint64_t now_us)
{
	uint64_t due_us = greater(node->now_us + short_rest_us(node), node->rest.until_us);
	node->rest.until_us = 0;
	if (!node->begun || now_us < due_us + short_rest_us(node))
		return;
	counter_add(&node->counters.stalls, 1);
	counter_raise(&node->counters.longest_stall_us, now_us - due_us);
	cluster_stalled(node->cluster, due_us / 1000, now_us / 1000);
}
