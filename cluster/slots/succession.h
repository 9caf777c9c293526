/* cluster/slots/succession.h - a primary that may have been replaced takes no epoch without votes
 * (RULES.md "Collision of epochs" and "Epoch without votes").
 *
 * A new epoch counts for all slots in the node's view. It would outbid a successor that the node
 * has not heard of, which would then discard its writes. With sync-replication the shard's own
 * rules prevent that, and these functions do nothing or return false.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;

struct succession {
	uint64_t won_epoch; /* with which this process has last replaced a primary */
	/* The last import that our primary has ended by its stream, and its source. 0: none. */
	uint32_t ended_slot, ended_from;
	struct node_id leaves_for; /* it took our last slot, and we could not follow yet */
	bool may_leave;            /* that need not wait for our primary */
};

/* Returns whether a node of our shard stands for election, or we have only just been out of touch
 * with the cluster. A collision of epochs is not urgent, and waits for the end of this. */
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
void succession_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head);
/* Makes a winner claim the slot whose import its primary had ended, but not announced. That primary
 * would otherwise return as the owner of this one slot, without the writes that we take for it. */
void succession_end_import(struct cluster *c, struct effects *out);
