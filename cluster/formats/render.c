/* cluster/formats/render.c - CLUSTER NODES, INFO, REPLICAS, LINKS and TCP-STATS.
 *
 * A text is written twice, first only to count it: a RESP string says its length before its bytes,
 * and a buffer for 4096 lines would be large.
 */
#include "cluster/formats/render.h"

#include "cluster/formats/node_line.h"
#include "proto/bus/codec.h"
#include "proto/resp/writer.h"

typedef void (*put_function)(struct text_writer *t, const struct cluster *c,
			     const struct cluster_facts *facts);

static void
reply_text(put_function put, const struct cluster *c, const struct cluster_facts *facts,
	   struct resp_writer *w)
{
	struct text_writer count = text_count(), reply = text_reply(w);
	put(&count, c, facts);
	bool verbatim = w->protocol == 3;
	text_word(&reply, verbatim ? "=" : "$");
	text_number(&reply, verbatim ? count.len + 4 : count.len);
	text_word(&reply, verbatim ? "\r\ntxt:" : "\r\n");
	put(&reply, c, facts);
	text_word(&reply, "\r\n");
}

/* ---- NODES, REPLICAS ---- */

void
render_nodes_text(struct text_writer *t, const struct cluster *c, const struct cluster_facts *facts)
{
	for (uint32_t i = 0; i < c->high; i++) {
		if (!c->nodes[i].in_use)
			continue;
		node_line_for_client(t, c, &c->nodes[i], facts);
		text_word(t, "\n");
	}
}

void
render_nodes(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	reply_text(render_nodes_text, c, facts, w);
}

static bool
is_replica_of(const struct cluster *c, uint32_t replica, uint32_t primary)
{
	return c->nodes[replica].in_use && c->nodes[replica].primary == primary;
}

void
render_replicas(const struct cluster *c, uint32_t node, const struct cluster_facts *facts,
		struct resp_writer *w)
{
	size_t count = 0;
	for (uint32_t i = 0; i < c->high; i++)
		count += is_replica_of(c, i, node);
	resp_array(w, count);
	for (uint32_t i = 0; i < c->high; i++) {
		if (!is_replica_of(c, i, node))
			continue;
		struct text_writer length = text_count(), reply = text_reply(w);
		node_line(&length, c, &c->nodes[i], facts);
		text_word(&reply, "$");
		text_number(&reply, length.len);
		text_word(&reply, "\r\n");
		node_line(&reply, c, &c->nodes[i], facts);
		text_word(&reply, "\r\n");
	}
}

/* ---- INFO ---- */

static void
put_count(struct text_writer *t, const char *name, uint64_t value)
{
	text_word(t, name);
	text_word(t, ":");
	text_number(t, value);
	text_word(t, "\r\n");
}

static void
put_slot_counts(struct text_writer *t, const struct cluster *c)
{
	unsigned assigned = c->owned_count, pfail = 0, fail = 0;
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++) {
		if (n->in_use && node_has(n, NODE_FAIL))
			fail += n->slot_count;
		else if (n->in_use && node_has(n, NODE_PFAIL))
			pfail += n->slot_count;
	}
	put_count(t, "cluster_slots_assigned", assigned);
	put_count(t, "cluster_slots_ok", assigned - pfail - fail);
	put_count(t, "cluster_slots_pfail", pfail);
	put_count(t, "cluster_slots_fail", fail);
}

/* Message types with a count of 0 are left out. */
static void
put_message_counts(struct text_writer *t, const uint64_t counts[BUS_TYPE_COUNT],
		   const char *direction)
{
	uint64_t total = 0;
	for (unsigned type = 0; type < BUS_TYPE_COUNT; type++) {
		if (counts[type] == 0)
			continue;
		total += counts[type];
		text_word(t, "cluster_stats_messages_");
		text_word(t, bus_type_name(type));
		put_count(t, direction, counts[type]);
	}
	text_word(t, "cluster_stats_messages");
	put_count(t, direction, total);
}

void
render_info_text(struct text_writer *t, const struct cluster *c, const struct cluster_facts *)
{
	bool ok = c->health.ok && !recovery_fails_state(c);
	text_word(t, ok ? "cluster_state:ok\r\n" : "cluster_state:fail\r\n");
	put_slot_counts(t, c);
	put_count(t, "cluster_known_nodes", c->node_count);
	put_count(t, "cluster_size", c->voter_count);
	put_count(t, "cluster_current_epoch", c->live.current_epoch);
	put_count(t, "cluster_my_epoch", node_epoch(c, &c->nodes[0]));
	put_message_counts(t, c->counters.sent, "_sent");
	put_message_counts(t, c->counters.received, "_received");
	put_count(t, "total_cluster_links_buffer_limit_exceeded",
		  c->counters.traced[TRACE_LINK_OVERFLOW]);
	if (c->zones.count > 0) {
		put_count(t, "cluster_zones", c->zones.count);
		put_count(t, "cluster_zones_critical", c->zones.critical);
		put_count(t, "cluster_zone_dependent_shards", c->zones.dependent_shards);
	}
	if (!c->consent.on)
		return;
	text_word(t, "sync_waits_for:");
	text_word(t, sync_wait_name(c->recovery.wait));
	text_word(t, "\r\n");
}

void
render_info(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	reply_text(render_info_text, c, facts, w);
}

/* ---- LINKS ---- */

/* Redis: addReplyClusterLinkDescription(). */
static void
reply_link(const struct node *n, bool outbound, const struct cluster_facts *facts,
	   struct resp_writer *w)
{
	/* The view lacks an inbound link's creation time; the node's is the fallback. */
	struct link_facts l = {.created_ms = outbound ? n->out_created_ms : n->created_ms};
	const char *events = outbound && !n->out_up ? "" : "r";
	if (facts->link != NULL && facts->link(facts->link_owner, outbound ? n->out : n->in, &l) &&
	    l.waits_to_send)
		events = outbound && !n->out_up ? "w" : "rw";
	uint64_t age_ms = facts->now_ms > l.created_ms ? facts->now_ms - l.created_ms : 0;
	resp_map(w, 6);
	resp_bulk_text(w, "direction");
	resp_bulk_text(w, outbound ? "to" : "from");
	resp_bulk_text(w, "node");
	resp_bulk(w, (struct span){n->id.bytes, NODE_ID_LEN});
	resp_bulk_text(w, "create-time");
	resp_integer(w, (int64_t)(facts->unix_ms > age_ms ? facts->unix_ms - age_ms : 0));
	resp_bulk_text(w, "events");
	resp_bulk_text(w, events);
	resp_bulk_text(w, "send-buffer-allocated");
	resp_integer(w, (int64_t)l.buffer_allocated);
	resp_bulk_text(w, "send-buffer-used");
	resp_integer(w, (int64_t)l.buffer_used);
}

void
render_links(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	size_t count = 0;
	for (uint32_t i = 0; i < c->high; i++)
		if (c->nodes[i].in_use)
			count += (c->nodes[i].out != 0) + (c->nodes[i].in != 0);
	resp_array(w, count);
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && n->out != 0)
			reply_link(n, true, facts, w);
		if (n->in_use && n->in != 0)
			reply_link(n, false, facts, w);
	}
}

/* ---- TCP-STATS ---- */

static void
put_tcp_line(struct text_writer *t, const struct node *n, bool outbound,
	     const struct cluster_facts *facts)
{
	struct link_facts l = {0};
	char figures[CONN_FIGURES_TEXT_MAX];
	bus_link link = outbound ? n->out : n->in;
	if (link == 0)
		return;
	if (facts->link != NULL)
		facts->link(facts->link_owner, link, &l);
	text_word(t, outbound ? "direction=to node=" : "direction=from node=");
	text_id(t, &n->id);
	text_word(t, " ");
	text_word(t, conn_figures_text(&l.tcp, ' ', figures));
	text_word(t, "\n");
}

static void
put_tcp_stats(struct text_writer *t, const struct cluster *c, const struct cluster_facts *facts)
{
	for (uint32_t i = 0; i < c->high; i++) {
		if (!c->nodes[i].in_use)
			continue;
		put_tcp_line(t, &c->nodes[i], true, facts);
		put_tcp_line(t, &c->nodes[i], false, facts);
	}
}

void
render_tcp_stats(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w)
{
	reply_text(put_tcp_stats, c, facts, w);
}
