/* app/data/persist/aof/aof_whole.c - when the claim is made, retracted and believed
 * (aof_claim.h). */
#include <stdio.h>
#include <string.h>

#include "app/data/persist/aof/aof_state.h"

#define RETRY_US 1000000

static bool
syncs_all(const struct aof *aof)
{
	return aof->state == AOF_ON && aof->wants_always && !aof->broken;
}

bool
aof_whole_is_wanted(const struct persist *node)
{
	return syncs_all(node->aof) && node->hooks->aof->is_whole(node->by_server[0]->replication);
}

/* A whole node acknowledges nothing before its claim is made, so a member of a set has one. */
uint64_t
aof_kept_offset(const struct persist *node)
{
	const struct aof *aof = node->aof;
	uint64_t durable = atomic_load(&node->fences->durable);
	if (aof->whole.state != AOF_CLAIM_NONE)
		return aof->whole.state == AOF_CLAIM_HELD && aof_whole_is_wanted(node) ? durable
										       : 0;
	if (!syncs_all(aof))
		return UINT64_MAX;
	return aof->whole.retry_at_us == 0 && aof_whole_is_wanted(node) ? 0 : durable;
}

void
aof_whole_step(struct persist_lcore *l)
{
	struct aof_whole *whole = &l->node->aof->whole;
	bool retracts = whole->state == AOF_CLAIM_HELD;
	whole->state = retracts ? AOF_CLAIM_RETRACTING : AOF_CLAIM_MAKING;
	aof_order(l, retracts ? AOF_ORDER_RETRACT : AOF_ORDER_CLAIM);
}

void
aof_whole_note_order(struct persist_lcore *l, const struct aof_order *order)
{
	struct aof *aof = l->node->aof;
	bool holds = order->kind == AOF_ORDER_CLAIM && order->result == 0;
	aof->whole.state = holds ? AOF_CLAIM_HELD : AOF_CLAIM_NONE;
	aof->whole.retry_at_us = order->result < 0 ? l->now_us + RETRY_US : 0;
	aof_set_state(l, aof->state);
}

/* ---- a start ---- */

bool
aof_open_claim(struct persist_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct persist *node = first->node;
	struct aof_claim_file *file = &node->aof->writer.claim;
	int rc = aof_claim_open(file, config,
				config->appendonly &&
					node->hooks->aof->is_member(first->replication));
	if (rc < 0)
		snprintf(node->load.error, sizeof(node->load.error),
			 "%.150s cannot be opened or emptied: %s", file->path,
			 strerrordesc_np(-rc));
	node->aof->dormant = false;
	if (aof_claim_exists(file))
		node->aof->whole.state = AOF_CLAIM_HELD;
	return rc == 0;
}

bool
aof_whole_judge_files(struct persist_lcore *l, const struct aof_position *position, bool is_damaged)
{
	struct aof *aof = l->node->aof;
	const struct aof_claim *claim = &aof->writer.claim.claim;
	if (aof->whole.state != AOF_CLAIM_HELD)
		return false;
	aof->whole.vouches = !is_damaged && !aof->was_edited &&
			     aof_claim_is_met(claim, position, &aof->whole.lineage);
	if (aof->whole.vouches)
		return true;
	notes_add(l->notes, NOTE_WARNING,
		  "sync-replication: this node is not whole, because its append-only files are "
		  "damaged, changed or incomplete. It had synced them up to %.*s:%lu",
		  (int)AOF_ID_LEN, claim->id, claim->synced);
	aof->whole.state = AOF_CLAIM_NONE;
	return false;
}

const struct aof_lineage *
aof_vouched_lineage(const struct persist *node)
{
	return node->aof->whole.vouches ? &node->aof->whole.lineage : NULL;
}
