/* cluster/core/emit.h - functions that append effects and build frames, for the files of this
 * folder.
 *
 *     emit_ping(), emit_vote() ... --> header from durable or live state --> EFFECT_SEND
 *
 * - Rule "Durable or live state". PING, PONG, MEET, FAIL, UPDATE and MFSTART show the durable state
 *   and are sent at once. AUTH_REQUEST and AUTH_ACK show the live state and wait for its save
 *   (cluster.h "Persist before you reveal").
 * - Rule "No room for a message". A message for which there is no room is not sent. Functions that
 *   return a bool report that, and the caller must use the result. A trace for which there is no
 *   room is only counted.
 * - Rule "No false sign of life". A node that cannot serve (facts.data_alive) must be replaced, and
 *   peers take any frame for a sign of life. So it holds back heartbeats, FAIL, UPDATE and MODULE
 *   until it can serve again. It still votes, because replicas do not decide who has failed, and
 *   it answers nodes that it does not know yet, because they do not ask again. The detector goes
 *   on too (detector.h).
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

struct cluster;
struct voter_set;

enum emit_state { EMIT_DURABLE, EMIT_LIVE };

/* What a heartbeat carries after its gossip. That depends on what its receiver can read. */
enum emit_form {
	EMIT_BARE,
	EMIT_HOSTNAME,
	EMIT_EXTENDED,
	EMIT_ZONED,
	EMIT_SERVICE,
	EMIT_FORM_COUNT
};

struct emit_batch { /* messages that many links share within one step; it begins zeroed */
	struct bus_msg *heartbeats[EMIT_FORM_COUNT], *fail;
	unsigned frames;
};

/* Discards the result for a message whose loss a repetition or a timeout makes up for. */
static inline void
emit_may_be_lost(bool)
{
}

/* Empties out. */
void emit_begin(struct effects *out);
/* Appends an effect for the caller to fill in. It asserts that there is room. */
struct effect *emit_add(struct effects *out, enum effect_kind kind);
void emit_trace(struct cluster *c, struct effects *out, enum cluster_trace trace, uint32_t node,
		uint64_t number);
void emit_close(struct effects *out, bus_link link); /* does nothing for link 0 */
/*
 * Emits our new role: primary (NODE_NONE) or replica of node. The effect waits for the save, so
 * that roles change in the order of the decisions.
 */
struct effect *emit_role(struct cluster *c, struct effects *out, uint32_t node);

/* Returns whether count more messages with full gossip sections fit. */
bool emit_has_room(const struct cluster *c, const struct effects *out, unsigned count);
/* emit_ping() sends on the node's outbound link: a MEET if the node still needs one, and with less
 * gossip if brief. The _on forms send on the given link, whose node may be NODE_NONE. All return
 * false if nothing was sent. */
[[nodiscard]] bool emit_ping(struct cluster *c, struct effects *out, uint32_t node, bool brief);
[[nodiscard]] bool emit_ping_on(struct cluster *c, struct effects *out, uint32_t node,
				bus_link link);
[[nodiscard]] bool emit_pong_on(struct cluster *c, struct effects *out, uint32_t node,
				bus_link link);
/* Answers a PING or MEET that came on link from node, which may be NODE_NONE. */
[[nodiscard]] bool emit_answer(struct cluster *c, struct effects *out, uint32_t node, bus_link link,
			       const struct bus_head *ping);
/* Sends a PONG without gossip on a link of the node. */
[[nodiscard]] bool emit_state_on(struct cluster *c, struct effects *out, struct emit_batch *batch,
				 uint32_t node, bus_link link);
/* Sends a FAIL message. All those of a batch must be about the same node. */
[[nodiscard]] bool emit_fail_on(struct cluster *c, struct effects *out, struct emit_batch *batch,
				uint32_t failed, bus_link link);
/* Sends a client's message to all connected nodes, or to those of our shard. The texts are not
 * copied. */
void emit_publish(struct cluster *c, struct effects *out, bool shard,
		  const struct bus_publish *publish);
/* Sends one of our own messages, or returns false. */
[[nodiscard]] bool emit_module(struct cluster *c, struct effects *out, uint32_t node,
			       const struct module_msg *body);
/* The same, to the voters that have cluster-quick-election, except our primary. */
[[nodiscard]] bool emit_module_to_voters(struct cluster *c, struct effects *out,
					 const struct module_msg *body);
/* Sends MODULE_BEAT with this replication offset in its header. */
[[nodiscard]] bool emit_beat(struct cluster *c, struct effects *out, uint32_t node,
			     const struct beat *beat, uint64_t offset);
/* Pings the voters and our siblings, so that they learn of a PFAIL at once (fast_suspicion). */
[[nodiscard]] bool emit_ping_voters(struct cluster *c, struct effects *out);
/* Broadcasts a FAIL message; restart.h has the exception. Returns false if there is no room for
 * it in this step. */
[[nodiscard]] bool emit_fail_all(struct cluster *c, struct effects *out, uint32_t failed);
/* Sends a FAIL message about ourselves to one node, whose outbound link must be up. */
void emit_own_fail(struct cluster *c, struct effects *out, uint32_t node);
/* Asks these nodes for their votes. The caller has requested the epoch's save. */
void emit_auth_request(struct cluster *c, struct effects *out, const struct voter_set *nodes,
		       uint64_t epoch, bool force_ack);
/* Sends AUTH_ACK after a synced save, which it requests. The node's outbound link must be up. */
void emit_vote(struct cluster *c, struct effects *out, uint32_t node, uint64_t epoch);
/* Sends to the node to the epoch and slots of the node about. This and emit_mfstart() send nothing
 * while the outbound link is down. */
void emit_update(struct cluster *c, struct effects *out, uint32_t to, uint32_t about);
void emit_mfstart(struct cluster *c, struct effects *out, uint32_t node);
