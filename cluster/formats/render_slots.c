/* cluster/formats/render_slots.c - CLUSTER SLOTS and SHARDS: who serves what, for
 * clients that route by slot. Where data lcores have ports (lcore-ports), a run of slots ends with
 * its lcore's, and has that port.
 */

#include "cluster/address/naming.h"
#include "cluster/formats/node_line.h"
#include "cluster/formats/render.h"
#include "proto/base/assert.h"
#include "proto/resp/writer.h"

/* The replicas of every node: one walk over the view instead of one per range of slots. They are
 * sorted by id, as in Valkey, so that all nodes give the same reply. */
struct replica_lists {
	uint32_t first[CLUSTER_NODES_MAX], next[CLUSTER_NODES_MAX];
};

static void
replica_lists_make(struct replica_lists *lists, const struct cluster *c)
{
	ASSERT(c->high <= CLUSTER_NODES_MAX);
	for (uint32_t i = 0; i < c->high; i++)
		lists->first[i] = NODE_NONE;
	for (uint32_t i = c->high; i-- > 0;) {
		uint32_t primary = c->nodes[i].primary;
		if (!c->nodes[i].in_use || primary == NODE_NONE)
			continue;
		uint32_t *at = &lists->first[primary];
		while (*at != NODE_NONE && node_id_compare(&c->nodes[*at].id, &c->nodes[i].id) < 0)
			at = &lists->next[*at];
		lists->next[i] = *at;
		*at = i;
	}
}

static uint64_t
offset_of(const struct node *n, const struct cluster_facts *facts)
{
	return (n->flags & NODE_MYSELF) != 0 ? facts->offset : n->offset;
}

/* A replica that has failed or has no data cannot serve reads, so it is not listed (Redis:
 * isReplicaAvailable()). */
static bool
is_available(const struct node *n, const struct cluster_facts *facts)
{
	return (n->flags & NODE_FAIL) == 0 && offset_of(n, facts) != 0;
}

static void
reply_endpoint(const struct client_names *names, struct resp_writer *w)
{
	if (names->endpoint != nullptr)
		resp_bulk_text(w, names->endpoint);
	else
		resp_null(w);
}

static bool
has_zone(const struct node *n)
{
	return n->zone_name[0] != '\0';
}

static void
reply_zone(const struct node *n, struct resp_writer *w)
{
	if (!has_zone(n))
		return;
	resp_bulk_text(w, "availability-zone");
	resp_bulk_text(w, n->zone_name);
}

/* ---- SLOTS ---- */

static void
reply_server(const struct cluster *c, const struct node *n, unsigned slot,
	     const struct cluster_facts *facts, struct resp_writer *w)
{
	uint16_t port = node_client_port(n, facts->other_transport);
	bool ip = c->config.preferred_endpoint != ENDPOINT_IP;
	const struct client_names names = node_client_names(c, n, naming_of(c, n));
	bool hostname =
		c->config.preferred_endpoint != ENDPOINT_HOSTNAME && names.hostname[0] != '\0';
	resp_array(w, 4);
	reply_endpoint(&names, w);
	resp_integer(w, lcore_port_of(n->lcore_ports, slot, port));
	resp_bulk(w, (struct span){n->id.bytes, NODE_ID_LEN});
	resp_map(w, (size_t)ip + hostname + has_zone(n));
	if (ip) {
		resp_bulk_text(w, "ip");
		resp_bulk_text(w, names.ip);
	}
	if (hostname) {
		resp_bulk_text(w, "hostname");
		resp_bulk_text(w, names.hostname);
	}
	reply_zone(n, w);
}

/* Returns whether owner or one of its replicas has more than one lcore port. */
static bool
has_stripes(const struct cluster *c, const struct replica_lists *lists, uint32_t owner)
{
	bool has = c->nodes[owner].lcore_ports.count > 1;
	for (uint32_t i = lists->first[owner]; i != NODE_NONE && !has; i = lists->next[i])
		has = c->nodes[i].lcore_ports.count > 1;
	return has;
}

/* Finds the next run of slots with one owner and one port, at or after from. Returns false if there
 * is none. */
static bool
run_next(const struct cluster *c, const struct replica_lists *lists, unsigned from,
	 struct slot_range *out)
{
	while (from < SLOT_COUNT && c->owner[from] == NODE_NONE)
		from++;
	if (from == SLOT_COUNT)
		return false;
	unsigned end = slot_bitmap_seek(&c->nodes[c->owner[from]].slots, from, false);
	unsigned stripe_end = (from | (LCORE_STRIPE - 1)) + 1;
	if (stripe_end < end && has_stripes(c, lists, c->owner[from]))
		end = stripe_end;
	*out = (struct slot_range){from, end - 1};
	return true;
}

static void
reply_run(const struct cluster *c, const struct replica_lists *lists, struct slot_range run,
	  const struct cluster_facts *facts, struct resp_writer *w)
{
	uint32_t owner = c->owner[run.first];
	size_t servers = 1;
	for (uint32_t i = lists->first[owner]; i != NODE_NONE; i = lists->next[i])
		servers += is_available(&c->nodes[i], facts);
	resp_array(w, 2 + servers);
	resp_integer(w, run.first);
	resp_integer(w, run.last);
	reply_server(c, &c->nodes[owner], run.first, facts, w);
	for (uint32_t i = lists->first[owner]; i != NODE_NONE; i = lists->next[i])
		if (is_available(&c->nodes[i], facts))
			reply_server(c, &c->nodes[i], run.first, facts, w);
}

/* Redis: clusterReplyMultiBulkSlots(). */
void
render_slots(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	struct replica_lists lists;
	struct slot_range run;
	size_t count = 0;
	replica_lists_make(&lists, c);
	for (unsigned from = 0; run_next(c, &lists, from, &run); from = run.last + 1)
		count++;
	resp_array(w, count);
	for (unsigned from = 0; run_next(c, &lists, from, &run); from = run.last + 1)
		reply_run(c, &lists, run, facts, w);
}

/* ---- SHARDS ---- */

/* One of the lcores of a primary: with lcore-ports each is shown as a shard of its own. */
struct part {
	uint32_t primary;
	unsigned lcore, lcores;
};

static const char *
health_of(const struct node *n, const struct cluster_facts *facts)
{
	if ((n->flags & NODE_FAIL) != 0)
		return "fail";
	return !node_is_primary(n) && n->primary != NODE_NONE && offset_of(n, facts) == 0
		       ? "loading"
		       : "online";
}

/* Clients use the endpoint, and tools the node's own IP address. Redis:
 * addNodeDetailsToShardReply(). */
static void
reply_shard_node(const struct cluster *c, const struct node *n, const struct part *part,
		 const struct cluster_facts *facts, struct resp_writer *w)
{
	const struct client_names names = node_client_names(c, n, naming_of(c, n));
	bool hostname = names.hostname[0] != '\0';
	bool alike = n->lcore_ports.first != 0 && n->lcore_ports.count == part->lcores;
	uint16_t plain_port = c->config.tls_bus ? n->pport : n->port;
	uint16_t tls_port = c->config.tls_bus ? n->port : n->pport;
	resp_map(w, 6 + (size_t)(plain_port != 0) + (tls_port != 0) + hostname + has_zone(n));
	resp_bulk_text(w, "id");
	resp_bulk(w, (struct span){n->id.bytes, NODE_ID_LEN});
	if (plain_port != 0) {
		resp_bulk_text(w, "port");
		resp_integer(w, alike ? n->lcore_ports.first + part->lcore : plain_port);
	}
	if (tls_port != 0) {
		resp_bulk_text(w, "tls-port");
		resp_integer(w, tls_port);
	}
	resp_bulk_text(w, "ip");
	resp_bulk_text(w, n->ip);
	resp_bulk_text(w, "endpoint");
	reply_endpoint(&names, w);
	if (hostname) {
		resp_bulk_text(w, "hostname");
		resp_bulk_text(w, names.hostname);
	}
	resp_bulk_text(w, "role");
	resp_bulk_text(w, (n->flags & NODE_REPLICA) != 0 ? "replica" : "master");
	resp_bulk_text(w, "replication-offset");
	resp_integer(w, (int64_t)offset_of(n, facts));
	resp_bulk_text(w, "health");
	resp_bulk_text(w, health_of(n, facts));
	reply_zone(n, w);
}

/* Finds the next range of the node's slots that belongs to the part's lcore. */
static bool
part_range_next(const struct node *n, const struct part *part, unsigned from,
		struct slot_range *out)
{
	while (slot_range_next(&n->slots, from, out)) {
		unsigned end = (out->first | (LCORE_STRIPE - 1)) + 1;
		if (part->lcores > 1 && out->last >= end)
			out->last = end - 1;
		if ((out->first >> LCORE_STRIPE_BITS) % part->lcores == part->lcore)
			return true;
		from = out->last + 1;
	}
	return false;
}

static void
reply_slot_ranges(const struct node *n, const struct part *part, struct resp_writer *w)
{
	struct slot_range range;
	size_t count = 0;
	for (unsigned from = 0; part_range_next(n, part, from, &range); from = range.last + 1)
		count++;
	resp_array(w, 2 * count);
	for (unsigned from = 0; part_range_next(n, part, from, &range); from = range.last + 1) {
		resp_integer(w, range.first);
		resp_integer(w, range.last);
	}
}

static bool
is_shard(const struct node *n)
{
	return n->in_use && node_is_primary(n); /* a node in handshake has no role yet */
}

static unsigned
parts_of(const struct node *n)
{
	return n->lcore_ports.count > 1 ? n->lcore_ports.count : 1;
}

static void
reply_shard(const struct cluster *c, const struct replica_lists *lists, const struct part *part,
	    const struct cluster_facts *facts, struct resp_writer *w)
{
	uint32_t node = part->primary;
	size_t count = 1;
	for (uint32_t i = lists->first[node]; i != NODE_NONE; i = lists->next[i])
		count++;
	resp_map(w, 2);
	resp_bulk_text(w, "slots");
	reply_slot_ranges(&c->nodes[node], part, w);
	resp_bulk_text(w, "nodes");
	resp_array(w, count);
	reply_shard_node(c, &c->nodes[node], part, facts, w);
	for (uint32_t i = lists->first[node]; i != NODE_NONE; i = lists->next[i])
		reply_shard_node(c, &c->nodes[i], part, facts, w);
}

void
render_shards(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	struct replica_lists lists;
	size_t count = 0;
	replica_lists_make(&lists, c);
	for (uint32_t i = 0; i < c->high; i++)
		count += is_shard(&c->nodes[i]) ? parts_of(&c->nodes[i]) : 0;
	resp_array(w, count);
	for (uint32_t i = 0; i < c->high; i++) {
		struct part part = {.primary = i, .lcores = parts_of(&c->nodes[i])};
		for (; is_shard(&c->nodes[i]) && part.lcore < part.lcores; part.lcore++)
			reply_shard(c, &lists, &part, facts, w);
	}
}
