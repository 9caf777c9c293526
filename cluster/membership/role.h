/* cluster/membership/role.h - role changes: our own by decision, those of other nodes from their
 * headers (RULES.md "Role of a peer", "Following the claimant", "Shard ids" and
 * "Becoming a replica").
 *
 * - Rule "The header names the role". A node's role is what replica_of in its header says, whatever
 *   the flags.
 * - Rule "Slots stay in the shard". A primary that becomes a replica of its shard hands its slots
 *   to the new primary in our table, so that no slot is without owner in between (Valkey 8.0); one
 *   that leaves its shard leaves them unowned.
 * - Rule "Old headers change no role". A header older than what we know of the claim changes no
 *   role (Valkey 8.1).
 * - Rule "No chains of replicas". We replicate only primaries: if ours becomes a replica, we follow
 *   its primary.
 * - Rule "Shard of our keys". The shard of our keys is recorded when we begin to follow a primary,
 *   and is not derived from the view: our primary may have moved to another shard, with whose
 *   offsets ours has nothing to do.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct bus_head;
struct bus_ping;
struct node_id;

enum replicate_refusal {
	REPLICATE_ALLOWED,
	REPLICATE_UNKNOWN_NODE,
	REPLICATE_MYSELF,
	REPLICATE_A_REPLICA, /* "I can only replicate a master, not a replica." */
	/* "To set a master the node must be empty and without assigned slots." */
	REPLICATE_NOT_EMPTY,
	REPLICATE_LAST_IN_SET, /* sync-replication: our primary could not go on without us */
	REPLICATE_REFUSAL_COUNT,
};

/* Carries out CLUSTER REPLICATE, or returns why not. node is NODE_NONE for an unknown id. */
enum replicate_refusal role_replicate(struct cluster *c, uint32_t node, struct effects *out);
/*
 * Makes us a replica of node, a primary, and tells all nodes. We join its shard; pauses and
 * elections end, and so do slot marks, unless we are a replica of that shard already. We must own
 * no slots.
 */
void role_follow(struct cluster *c, uint32_t node, struct effects *out);
/* Makes us a primary, without slots, and begins a new replication history. It does nothing if we
 * are one. */
void role_lead(struct cluster *c, struct effects *out);
/* Makes us an empty primary of a new shard. */
void role_leave_shard(struct cluster *c, struct effects *out);
/* Updates the sender's role from its header, by the rules above. is_answer: the frame is a PONG on
 * our outbound link. */
void role_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head, bool is_answer,
		  struct effects *out);
/* Records that another node has become a primary. */
void role_set_primary(struct cluster *c, uint32_t node, struct effects *out);
/* Returns whether the node may have joined our shard while we were down. To follow it now would
 * cost us our history. Its answer to our PING will have its shard id, unless it has failed. */
bool role_may_be_unknown_sibling(const struct cluster *c, uint32_t node);
/* If our primary has become a replica, follows that node's primary. */
void role_follow_chain(struct cluster *c, struct effects *out);
/* Sets a node's shard id, and ours too if it is our primary and still leads. An empty id is
 * ignored. */
void role_set_shard(struct cluster *c, uint32_t node, const struct node_id *shard_id);
/* Notes that a heartbeat names our shard. Call it before the heartbeat's claim is applied, so that
 * we keep our history if the sender has replaced our primary. */
void role_on_shard_id(struct cluster *c, uint32_t sender, const struct bus_ping *ping);
