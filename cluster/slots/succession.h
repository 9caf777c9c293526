/* cluster/slots/succession.h - a primary that may have been replaced takes no epoch without votes
 * (RULES.md "Collision of epochs" and "Epoch without votes").
 *
 * A new epoch counts for all slots in the node's view. It would outbid a successor that the node
 * has not heard of, which would then discard its writes. With sync-replication the shard's own
 * rules prevent that, and these functions do nothing or return false.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;

struct succession {
	uint64_t won_epoch; /* with which this process has last replaced a primary */
	/* The imports that our primary has ended in its stream, and has not lost since. */
	struct slot_bitmap ended;
	struct slot_bitmap announced; /* those of them that its headers have shown */
	struct slot_bitmap replayed;  /* those that may be older than our replication link */
	uint64_t caught_up_ms;        /* from then on, the stream is taken to be current */
	uint64_t ended_epoch;         /* the current epoch at the last of them */
	struct node_id leaves_for;    /* it took our last slot, and we could not follow yet */
	bool may_leave;               /* that need not wait for our primary */
};

/* Returns whether we have only just been out of touch with the cluster, in either mode. */
bool succession_was_away(const struct cluster *c);
/* Returns whether we have not heard one of our replicas since our start. An operator may have given
 * it TAKEOVER, of which no epoch or vote that we know need tell. */
bool succession_lacks_replica(const struct cluster *c, bool even_failed);
/* Returns whether a node of our shard stands for election or may have won after us, or we have only
 * just been out of touch with the cluster. A collision of epochs waits for the end of this. */
bool succession_is_possible(const struct cluster *c);
/* Returns whether one stands, or is still silent after we were out of touch. No import ends
 * meanwhile. */
bool succession_is_suspected(const struct cluster *c);
/* The sender has our config epoch. Returns whether it is a primary of our shard that claims slots
 * that we serve, although it has stopped serving, or we have won that epoch. We then take the new
 * epoch, whatever our id. */
bool succession_is_ours(const struct cluster *c, uint32_t sender, const struct bus_head *head);
/* If this header shows that our replica has replaced us, gives up the epoch and the slots that
 * still wait for our disk. Nobody has seen them. Call it before the sender's role changes. */
void succession_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
			struct effects *out);
/* Forgets the end of an import if the slot has passed from its source to a third shard. */
void succession_on_claim(struct cluster *c, uint16_t slot, uint32_t old, uint32_t node);
/* Makes a candidate leave out the epoch that its primary may have taken for an import, unheard.
 * A stock primary with the smaller id would win the collision when it returns. */
void succession_skip_epoch(struct cluster *c);
/* Notes which ends of imports a gap in the stream may have followed. Call it in each step. */
void succession_watch_link(struct cluster *c);
/* Makes a winner claim the slots whose imports its primary had ended, unless they have left. That
 * primary would otherwise return as their owner, without the writes that we take for them. */
void succession_end_import(struct cluster *c, uint32_t primary, struct effects *out);
