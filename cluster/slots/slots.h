/* cluster/slots/slots.h - who owns which slot: claims in headers, UPDATE messages, and the keys of
 * lost slots (RULES.md "Slot claims" to "Following the claimant").
 *
 * - Rule "Which claim wins". A claim wins if nobody owns the slot, if the owner stopped claiming
 *   it, or if the owner's config epoch is smaller.
 * - Rule "Lose at once, win on disk". A slot we lose is lost at once (slots_served_here()); one we
 *   win counts when it is on disk.
 * - Rule "Keys of lost slots". Keys of lost slots are dropped, unless we lost everything and become
 *   a replica: then the sync replaces them.
 * - Rule "Losing the last slot". If another node takes all our (or our primary's) slots, we follow
 *   it. With an open import we stay in our shard, which has the only copy of the keys that have
 *   arrived.
 * - Rule "Leaving with the primary". A replica does not leave for another shard before its primary
 *   does, or has fallen silent. Without sync-replication, a header in which the primary claims no
 *   slot is enough. With it, a member also loads its files first, which may have an import.
 *   One that has lost its data cannot know that, and waits even for a silent primary.
 *   A claim of exactly our slots needs no word of the primary, because it may be a successor's.
 *   A restarted primary with sync-replication first loads its files, and hears its replicas.
 * - Rule "Replicas keep open slots". A replica has the marks that its primary's stream brings, and
 *   keeps them when it takes over (RULES.md "Open slots and failovers").
 * - Rule "Unaware source". After an import our shard has the only copy of the keys. A node of the
 *   source's shard is unaware of that until it sends a header without the slot. If its claim wins
 *   before then, the import is open again: we keep the keys, and do not follow it.
 * - Rule "Unmoved keys". If a migrating slot is claimed while it still has keys here, we keep them
 *   and mark the slot as importing. Replicas get that mark by the stream. If we are replaced, we
 *   remove it, because our successor may have finished the move.
 * - Rule "Staying during an import". While our shard takes slots by an atomic migration, no claim
 *   makes it leave, or opens those slots. The migration keeps the keys, and claims the slots
 *   again.
 * - Rule "Served after a restart". A restarted primary that has served a slot before it hears of
 *   the slot's new shard keeps the keys, and marks the slot as importing, as it would have at its
 *   start (RULES.md "Keys found at a start"). That also holds if the shard's first claim loses, and
 *   a later one wins, as after a collision of epochs or a failover.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;

struct slot_flags {                      /* only this folder reads and writes these */
	struct slot_bitmap not_claiming; /* the last header of their owner did not claim them */
	struct slot_bitmap contested; /* ours; another shard claimed them when we first heard it */
	struct slot_bitmap imported;  /* SETSLOT has given them to this process */
	struct slot_bitmap ever_imported; /* the same, but also if they have left again */
	struct slot_bitmap unconfirmed;   /* their import ends if the source stops claiming them */
	struct slot_bitmap exported;      /* SETSLOT or a synchronous job has given them away */
	struct slot_bitmap leftover;      /* they are open only because we had keys of them */
	struct slot_bitmap hearsay; /* only a third node has said that they have left our shard */
	uint32_t hearsay_of;        /* our primary then; 0: no bit of hearsay is set */
	bool any_not_claiming;      /* a bit of not_claiming may be set */
	uint64_t imported_ms, unconfirmed_ms; /* when the last slot of our shard became so */
};

enum update_refusal {
	UPDATE_TAKEN,
	UPDATE_UNKNOWN_NODE,
	UPDATE_MYSELF,
	UPDATE_NOTHING_NEW,
	UPDATE_SHARD_UNKNOWN, /* the new owner may have joined our shard: we hear it first */
	UPDATE_REFUSAL_COUNT
};

/* Applies the slot claims in a known node's PING, PONG or MEET, and corrects stale ones. */
void slots_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		   struct effects *out);
/* Applies another primary's claim to these slots at that config epoch, by the rules above. */
void slots_claimed(struct cluster *c, uint32_t node, uint64_t epoch,
		   const struct slot_bitmap *claimed, struct effects *out);
/* Returns whether these are our primary's slots, and role_may_be_unknown_sibling() holds. */
bool slots_may_be_unknown_successor(const struct cluster *c, uint32_t node,
				    const struct slot_bitmap *claimed);
/* Applies an UPDATE message, or returns why not (RULES.md "UPDATE received"). */
enum update_refusal slots_on_update(struct cluster *c, uint32_t sender,
				    const struct bus_update *update, struct effects *out);
/* Call this before node becomes the slot's owner. If that ends an import of our shard, the nodes of
 * the old owner's shard become unaware (rule "Unaware source"). */
void slots_note_import(struct cluster *c, uint16_t slot, uint32_t node);
/* Sets a slot's owner for ADDSLOTS, DELSLOTS or SETSLOT NODE. If that is us, the import ends. */
void slots_assign(struct cluster *c, uint16_t slot, uint32_t node,
		  struct effects *out); /* NODE_NONE: no owner */
/* Carries out SETSLOT slot NODE. Besides slots_assign(), it ends the migration of an empty slot and
 * bumps our epoch if we imported the slot. If that was our last slot, we become a replica of node,
 * unless cluster-allow-replica-migration is off or an import is open. node must be a primary, and a
 * slot that we give away must have no keys. */
void slots_settle(struct cluster *c, uint16_t slot, uint32_t node, struct effects *out);
/* Sets both marks of a slot, for SETSLOT IMPORTING, MIGRATING and STABLE. */
void slots_open(struct cluster *c, uint16_t slot, uint32_t importing_from,
		uint32_t migrating_to); /* NODE_NONE: no such mark */
/* Makes the marks that name old name node, which has replaced it in a failover. */
void slots_redirect(struct cluster *c, uint32_t old, uint32_t node);
/* Ends the imports whose UPDATE may have been old, if this answer to our PING confirms it. */
void slots_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head,
		   struct effects *out);
/* Removes a replica's marks after a full sync, which may have skipped the end of a move. */
void slots_on_resync(struct cluster *c);
/* Removes all marks. The caller requests the save. */
void slots_close_all(struct cluster *c);
/* Keeps new keys out of our slot, which must be empty to be given to node. Until the second
 * function is called, clients get -ASK to node for keys that are not here. */
void slots_refuse_new_keys(struct cluster *c, uint16_t slot, uint32_t node);
void slots_accept_new_keys(struct cluster *c);
/* Checks the keys that were loaded at start (RULES.md "Keys found at a start", as Redis up to 7.2):
 * a primary takes their slots if nobody has them, and opens them as imports from their owner
 * otherwise. Returns how many slots changed.
 */
uint32_t slots_on_load(struct cluster *c, struct effects *out);
/* Returns whether an atomic migration is handing the slot over, to our shard or from it. */
bool slots_is_handed_over(const struct cluster *c, unsigned slot);
/* These read facts.slot_keys of the current step. */
uint32_t slots_key_count(const struct cluster *c, uint16_t slot);
/* Returns false if the slot is known to be empty here. */
bool slots_may_have_keys(const struct cluster *c, uint16_t slot);
bool slots_have_keys(const struct cluster *c); /* in any slot */
/* Returns whether our keys of the slot may be newer than this node's claim of it: we have served
 * since our restart before that claim reached us or won (rule "Served after a restart"). */
bool slots_served_unaware(const struct cluster *c, uint16_t slot, uint32_t node);
/* Lets a successor hold a slot that it does not claim, until any node does. A slot without a live
 * owner would stop all our other slots. Returns whether it has done so. */
bool slots_pass_unclaimed(struct cluster *c, uint16_t slot, uint32_t successor);
/* Returns whether a claim that may be stale has opened our import again. If the slot has no keys
 * here, SETSLOT NODE for the claimant closes it. */
bool slots_is_reopened(const struct cluster *c, uint16_t slot);
/* Returns whether that claim was the source's own, so that the slot returns to us by itself. */
bool slots_is_returning(const struct cluster *c, uint16_t slot);
/* Returns whether we import the slot, or have keys of it that we have not granted to another node.
 * Our files must have been loaded. */
bool slots_may_have_come(const struct cluster *c, uint16_t slot);
/* These read the flags not_claiming, exported and leftover. The last two clear the first one for a
 * new owner, and take its slots out of a map. */
bool slots_is_unclaimed(const struct cluster *c, unsigned slot);
bool slots_was_exported(const struct cluster *c, unsigned slot);
bool slots_is_leftover(const struct cluster *c, unsigned slot);
void slots_on_new_owner(struct cluster *c, unsigned slot);
void slots_omit_unclaimed(const struct cluster *c, struct slot_bitmap *slots);
bool slots_has_open_import(const struct cluster *c);
bool slots_are_none(const struct slot_bitmap *slots);
/* Lets a replica follow the node that took its shard's last slot, once it need not wait any more
 * (rule "Leaving with the primary"). */
void slots_leave_empty_shard(struct cluster *c, struct effects *out);
/* Returns whether our shard follows the node that takes its last slot. One with a service address
 * stays, because clients with the old map need their MOVED there. */
bool slots_may_follow_last(const struct cluster *c);
