/* cluster/membership/link.h - the two TCP connections to each peer, and the heartbeat on
 * them (RULES.md "Nodes and links").
 *
 *     ours (outbound):  we PING, they PONG     theirs (inbound):  they PING, we PONG on it
 *
 * - Rule "Choice of the link". Messages that we initiate go on the outbound link; a PONG goes on
 *   the link of its PING. A PING for the lease also goes on the inbound link, if the outbound one
 *   brings no answer.
 * - Rule "Silence outlives a link". ping_sent_ms outlives a reconnect: silence on the old
 *   connection still counts.
 * - Rule "Closed links are forgotten". A link that was closed by us is forgotten: CLUSTER_LINK_DOWN
 *   for it, or for an unknown link, changes nothing.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

struct bus_ping;
struct cluster;
struct node;

#define LINK_RANDOM_PING_MS 1000 /* so often, one of five random nodes is pinged */
/* With fast_suspicion a voter pings each other voter 8 times in T, but at most one in 25 ms. */
#define LINK_VOTER_PINGS   8
#define LINK_VOTER_PING_MS 25
#define LINK_RENEWAL_PARTS 128 /* a PING for the lease leaves 1/128 T later than the usual one */
#define LINK_INBOUND_PINGS 4   /* in T, to a voter that leaves our own link unanswered */
#define LINK_RANDOM_PICKS  5
/* Attempts to connect are T/10 apart, as in Valkey 9.0, but within these bounds (RULES.md
 * "Periodic work"). */
#define LINK_RETRY_MS_MIN     100
#define LINK_RETRY_MS_MAX     1000
#define LINK_HANDSHAKE_MS_MIN 1000 /* RULES.md "Constants": max(T, 1 s) */

uint64_t link_handshake_timeout_ms(const struct cluster *c);
/* Returns T/2, less between voters (RULES.md "Improvements"), or what the directive says. */
uint64_t link_ping_interval_ms(const struct cluster *c, const struct node *n);
/* These handle CLUSTER_LINK_UP and CLUSTER_LINK_DOWN. */
void link_on_up(struct cluster *c, bus_link link, const char *own_ip, struct effects *out);
void link_on_down(struct cluster *c, bus_link link);
/* Handles CLUSTER_LINK_ACCEPTED (RULES.md "Return of a replaced primary"). */
void link_on_accept(struct cluster *c, struct effects *out);
/*
 * Binds an inbound link to the known node whose first frame came on it, and closes that node's
 * older one (RULES.md "Two links per peer").
 */
void link_bind_in(struct cluster *c, uint32_t node, bus_link link, struct effects *out);
/* Closes the outbound link, if there is one. The next tick connects again. */
void link_close_out(struct cluster *c, uint32_t node, struct effects *out);
/* Closes the inbound link, if there is one. */
void link_close_in(struct cluster *c, uint32_t node, struct effects *out);
/* Connects, reconnects or pings a node as due. Returns false if out is full; call it again in the
 * next step. It removes a node whose handshake has timed out. */
bool link_tick_node(struct cluster *c, uint32_t node, struct effects *out);
/* Pings the node with the oldest PONG among LINK_RANDOM_PICKS random ones. */
void link_tick_random(struct cluster *c, struct effects *out);
/* Handles CLUSTER_BURST: pings the node, unless a PING is unanswered. */
void link_on_burst(struct cluster *c, bus_link link, struct effects *out);
/* Handles a PONG on our outbound link. */
void link_on_pong(struct cluster *c, uint32_t node, struct effects *out);
/* Handles a PONG on the node's own link. That renews only the lease: it proves no address. */
void link_on_inbound_pong(struct cluster *c, uint32_t node, const struct bus_ping *pong);
/* Returns when this node's next ping is due, or when it becomes PFAIL, or when to connect to it.
 * UINT64_MAX means that nothing is due. */
uint64_t link_next_at(const struct cluster *c, uint32_t node);
