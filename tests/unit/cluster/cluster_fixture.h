/* tests/unit/cluster/cluster_fixture.h - a few complete cluster nodes in virtual time, on a network
 * that loses nothing unless a test cuts it.
 *
 *     cluster_fixture_new(n) -> cluster_fixture_mesh() ->
 *         cluster_fixture_run(ms) ... cluster_fixture_kill(), cluster_fixture_cut(),
 *         cluster_fixture_run() ... ask a node's view
 *
 * Each hop of a message and each save takes one millisecond. cluster_check() runs after every step.
 * Messages are passed as structs, without encoding.
 */
#pragma once
#include <stdint.h>

#include "cluster/core/view.h"

#define CLUSTER_FIXTURE_MAX     12
#define CLUSTER_FIXTURE_TIMEOUT 1000 /* node timeout, ms */

struct cluster_fixture_event;

struct cluster_fixture_node {
	struct cluster *c;
	bool alive, data_alive, link_up, paused;
	uint64_t offset, link_ms, save_ms, restarted;
	uint32_t *keys;
	uint32_t role_of; /* last EFFECT_ROLE */
	unsigned histories, dropped_slots, drop_alls, published, slots_effects, persists;
	uint64_t pause_until_ms;
	uint64_t sent[BUS_TYPE_COUNT];
	uint64_t traced[TRACE_COUNT], last_number[TRACE_COUNT], last_ms[TRACE_COUNT];
	/* Effects that wait for a save (cluster.h "Order of effects"). */
	struct cluster_fixture_event *waiting;
};

struct cluster_fixture {
	unsigned count;
	uint64_t now_ms, links;
	bool cut[CLUSTER_FIXTURE_MAX][CLUSTER_FIXTURE_MAX];
	struct cluster_fixture_node nodes[CLUSTER_FIXTURE_MAX];
	struct effects *out;
	struct cluster_fixture_event *queue;
	struct cluster_fixture_conn *conns;
	unsigned conn_count;
};

struct cluster_fixture *cluster_fixture_new(unsigned count);
void cluster_fixture_free(struct cluster_fixture *t);
/* Lets the nodes meet through node 0 and runs until all know each other, which takes at most 5
 * s. */
void cluster_fixture_mesh(struct cluster_fixture *t);
/* The first `primaries` nodes share the slots evenly; node p + k x primaries
 * replicates node p. Runs until all is ok. */
void cluster_fixture_found(struct cluster_fixture *t, unsigned primaries);
void cluster_fixture_run(struct cluster_fixture *t, uint64_t ms);
/* Runs until the node's counter of this trace grows. False: it did not grow within ms. */
bool cluster_fixture_run_until(struct cluster_fixture *t, unsigned node, enum cluster_trace trace,
			       uint64_t ms);
void cluster_fixture_kill(struct cluster_fixture *t, unsigned node);
/* Cuts or restores the network between a and b, in both directions. */
void cluster_fixture_cut(struct cluster_fixture *t, unsigned a, unsigned b, bool cut);
void cluster_fixture_isolate(struct cluster_fixture *t, unsigned node, bool cut);
/* A step of one node without an event, as for a command: call this, then a function of the cluster
 * core with the returned effects, then cluster_fixture_end(). */
struct effects *cluster_fixture_begin(struct cluster_fixture *t, unsigned node);
void cluster_fixture_end(struct cluster_fixture *t, unsigned node);
struct cluster *cluster_fixture_view(struct cluster_fixture *t, unsigned node);
/* Returns the index of node `of` in the view of node `in`; NODE_NONE if it is not there. */
uint32_t cluster_fixture_index(struct cluster_fixture *t, unsigned in, unsigned of);
struct node *cluster_fixture_see(struct cluster_fixture *t, unsigned in, unsigned of);
/* sum of all nodes */
uint64_t cluster_fixture_traced(struct cluster_fixture *t, enum cluster_trace trace);
