/* cluster/membership/handshake.h - how unknown peers join: MEET in both directions, identity,
 * addresses (RULES.md "Nodes and links" and "Address changes").
 *
 *     MEET ip port --> HANDSHAKE, random id --first PONG--> renamed to its sender
 *     frame MEET of a new peer --> HANDSHAKE, random id --our own PING, its PONG--> renamed
 *
 * - Rule "Joining needs MEET". An unknown peer joins only by MEET. Its PING is answered and changes
 *   nothing; its other frames are refused.
 * - Rule "Handshake deadline". A handshake completes within max(T, 1 s), or its node is removed.
 *   CLUSTER MEET gets at least 3.5 s while its SYN is unanswered.
 * - Rule "Source of an address". An address in our table is what its node last said of itself on a
 *   link it opened, one at which it has answered us, one at which gossip reports it healthy
 *   (RULES.md "Address changes"), or in a replica set the one to which its listed name leads.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

struct cluster;
struct cluster_event;

enum meet_result { MEET_STARTED, MEET_IN_PROGRESS, MEET_BAD_ADDRESS, MEET_FULL, MEET_RESULT_COUNT };

/* Starts a CLUSTER MEET; ip is canonical text. MEET_IN_PROGRESS is also answered with OK. */
enum meet_result handshake_start(struct cluster *c, const char *ip, uint16_t port, uint16_t cport);
/* Starts a handshake with an unknown node that has sent MEET. */
enum meet_result handshake_on_meet(struct cluster *c, const struct cluster_event *event);
/* Handles a frame on the outbound link of the node temporary, which is in handshake. sender is the
 * known node with the frame's id, or NODE_NONE. Returns temporary if it now has its real id, or
 * NODE_NONE if it was removed as a duplicate. */
uint32_t handshake_on_answer(struct cluster *c, uint32_t temporary, uint32_t sender,
			     const struct cluster_event *event, struct effects *out);
/* Handles a peer that answers with another id than we expected (RULES.md "Identity"). */
void handshake_on_wrong_id(struct cluster *c, uint32_t node, struct effects *out);
/* Gives the address of one node to another that has answered there, unless we have a link to that
 * one. Nodes that have exchanged their addresses would otherwise never hear of each other. */
void handshake_pass_address(struct cluster *c, uint32_t from, uint32_t to, struct effects *out);
/* Gives a node the address to which its listed name leads. A node that has lost its address has no
 * ports either. It gets the listed one, and a bus port at the same distance as ours. */
void handshake_follow_name(struct cluster *c, uint32_t node, const char *ip, uint16_t port,
			   struct effects *out);
/* Removes a node whose handshake has timed out, and returns whether it did. The index is then no
 * longer valid. */
bool handshake_expire(struct cluster *c, uint32_t node, struct effects *out);
/* Updates a known node's address from its PING (RULES.md "Address changes"). */
void handshake_update_address(struct cluster *c, uint32_t node, const struct cluster_event *event,
			      struct effects *out);
/* Learns our own address from a link, unless one is configured (RULES.md "Own address"). Only a
 * MEET replaces an address that we have. own_ip may be NULL. */
void handshake_learn_own_ip(struct cluster *c, const char *own_ip, bool meet);
