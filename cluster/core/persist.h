/* cluster/core/persist.h - which of our states is on disk, and what has to wait for it (cluster.h
 * "Order of effects", "Persist before you reveal" and "One save at a time").
 *
 *     decide --> live --EFFECT_PERSIST n--> in_flight --CLUSTER_PERSISTED n--> durable -->
 *         shown by PING and PONG
 *                  '-- persist_number(): n of the save that will hold what this step decided
 *
 * - Rule "Changes join the next save". One save at a time: a step that changes something meanwhile
 *   asks for the next save when the one under way has ended.
 * - Rule "Frames wait for their save". A frame that reveals a decision carries the number of a save
 *   that contains it; saves are numbered 1, 2, 3 ...
 * - Rule "What is synced". A new epoch, vote or role of ours, our first slot, and whatever an
 *   operator asks for, counts when it is on disk. Other owners of slots and their marks
 *   (importing, migrating) need only outlive the process: an operator moves thousands of slots,
 *   one after the other, and Redis does not fsync for those either. A power failure may take back
 *   the last second of them, except with appendfsync always. What else changes, as a peer's
 *   address, may be written later.
 *
 * Redis writes and fsyncs at the end of an event loop turn, before it writes to any socket
 * (clusterBeforeSleep()). That gives the same order, but its heartbeats wait too.
 */
#pragma once
#include <stdint.h>

#include "cluster/sync/roster.h"
#include "proto/bus/msg.h"

struct cluster;
struct effects;

struct public_state { /* what our frames say of ourselves */
	uint64_t current_epoch, config_epoch, term;
	struct node_id replica_of; /* all zero: we are a primary */
	struct node_id shard_id;
	struct slot_bitmap slots; /* own, or our primary's */
	/* These are persisted with the rest, and not sent. */
	uint64_t last_vote_epoch;
	uint64_t promised_epoch;    /* we follow no primary of an earlier term */
	struct roster saved_roster; /* the latest roster that we know */
};

#define CHANGED_SLOTS_MAX 32 /* in one save; beyond that the whole text is written */

struct changed_slots { /* slots whose owner or marks changed; one may be listed twice */
	uint32_t count;
	uint16_t slots[CHANGED_SLOTS_MAX];
};

/* These request a save: for any change of nodes.conf, or for one slot's owner or marks. */
void persist_want(struct cluster *c);
void persist_slot(struct cluster *c, uint16_t slot);
/* Requests a synced save of everything decided so far, and returns its number. */
uint64_t persist_number(struct cluster *c);
/* Returns the number of the save that covers the live state, without requesting one. */
uint64_t persist_covers(const struct cluster *c);
/* Copies config_epoch, replica_of and slots from the view into live. */
void persist_live(struct cluster *c);
/* Gives up the config epoch and the new slots that still wait for our disk. A waiting vote would
 * reveal them, so its link is closed. Our frames show the old role until a later save. */
void persist_retract_epoch(struct cluster *c, struct effects *out);
/* Shows a config epoch that is being saved only after the next save, which the caller requests.
 * It would otherwise win back a slot that we are giving away. */
void persist_delay_epoch(struct cluster *c);
/* Declares the live state durable, after the view was read from a file or newly made. */
void persist_loaded(struct cluster *c);
/* Returns whether a slot or role of ours is still waiting for its save to take effect. */
bool persist_is_pending(const struct cluster *c);
/* Returns whether our latest role is saved, and so in effect. Until then the facts about our data
 * are those of the old role. */
bool persist_role_is_durable(const struct cluster *c);
/* Emits at most one EFFECT_PERSIST, at the end of a step. */
void persist_end(struct cluster *c, struct effects *out);
/* Handles CLUSTER_PERSISTED. Any number but that of the save under way is ignored. */
void persist_done(struct cluster *c, uint64_t number);
