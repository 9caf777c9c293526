/* cluster/formats/render.h - the view as the replies that clients, redis-cli and operators read
 * (RULES.md "Replies of CLUSTER" and "What redis-cli reads"), as Redis 7.0 words them.
 *
 *     NODES INFO       text, RESP3: verbatim    SLOTS SHARDS LINKS    arrays, RESP3: with maps
 *     REPLICAS         lines
 *
 * Nodes come in the order of the view; Redis's order is that of a hash table. facts is as for a
 * step; its now_ms and unix_ms convert our monotonic times to Unix times. These functions change
 * nothing, and may be called between steps. If memory for a reply runs out, w->failed shows it.
 */
#pragma once
#include "cluster/core/view.h"
#include "cluster/formats/text.h"

/* These write the texts of CLUSTER NODES and CLUSTER INFO without RESP framing. */
void render_nodes_text(struct text_writer *t, const struct cluster *c,
		       const struct cluster_facts *facts);
void render_info_text(struct text_writer *t, const struct cluster *c,
		      const struct cluster_facts *facts);

void render_nodes(const struct cluster *c, const struct cluster_facts *facts,
		  struct resp_writer *w);
void render_info(const struct cluster *c, const struct cluster_facts *facts, struct resp_writer *w);
/* Writes CLUSTER REPLICAS: a line for each replica of the node. */
void render_replicas(const struct cluster *c, uint32_t node, const struct cluster_facts *facts,
		     struct resp_writer *w);
/* Writes CLUSTER LINKS. Buffer sizes come from facts->link, and are 0 without it. */
void render_links(const struct cluster *c, const struct cluster_facts *facts,
		  struct resp_writer *w);
/* Writes CLUSTER TCP-STATS: a line for each link. These fields are not in CLUSTER LINKS, because
 * go-redis refuses a reply with unknown ones. */
void render_tcp_stats(const struct cluster *c, const struct cluster_facts *facts,
		      struct resp_writer *w);
/* Writes CLUSTER SLOTS: an entry for each run of slots with one owner. It lists only replicas that
 * have data and are not FAIL (RULES.md "Replies of CLUSTER"). */
void render_slots(const struct cluster *c, const struct cluster_facts *facts,
		  struct resp_writer *w);
/* Writes CLUSTER SHARDS: a shard per primary, as Redis 7.0 does (later ones go by shard id). */
void render_shards(const struct cluster *c, const struct cluster_facts *facts,
		   struct resp_writer *w);
