/* app/data/persist/aof/aof_received.c - makes the snapshot of a full sync the base, without a
 * rewrite.
 *
 *     aof_adopt() --WAITING--> writer: begins an incr file at the snapshot's offset --STARTING-->
 *     the received file is synced --> writer: lists both --> ON
 *
 * After any failure the node falls back to a rewrite. Valkey: restartAOFWithSyncRdb().
 */
#include "app/data/persist/aof/aof_state.h"

bool
aof_received_path(const struct persist *node, char path[DISK_PATH_MAX])
{
	aof_folder_received_base(&node->aof->folder, path);
	return node->aof->state != AOF_OFF;
}

void
aof_adopt(struct persist_lcore *l, uint64_t size)
{
	const struct aof_hooks *hooks = l->node->hooks->aof;
	struct aof *aof = l->node->aof;
	aof_start_over(l);
	aof->received.size = size;
	aof->received.history = hooks->history(l->replication);
	aof->received.position = hooks->end(l->replication);
	aof->is_interrupted = true;
}

/* Nothing has held the stream's bytes since the snapshot, but the backlog normally has them. */
static void
start(struct persist_lcore *l)
{
	const struct aof_hooks *hooks = l->node->hooks->aof;
	struct aof *aof = l->node->aof;
	struct aof_received *r = &aof->received;
	uint8_t first;
	if (r->position < hooks->end(l->replication) &&
	    !hooks->read(l->replication, r->position, &first, 1)) {
		r->size = 0;
		return;
	}
	aof_order_at(l, AOF_ORDER_START, r->position, &r->history);
	aof_set_state(l, AOF_STARTING);
}

void
aof_received_step(struct persist_lcore *l)
{
	struct aof *aof = l->node->aof;
	struct aof_order *order = &aof->writer.order;
	if (aof->state == AOF_WAITING) {
		start(l);
		return;
	}
	order->base = (struct aof_base){.keeps_history = aof->keeps_history,
					.sequel = AOF_SEQUEL_TEMPORARY,
					.received_size = aof->received.size,
					.mark = aof->mark};
	aof_order(l, AOF_ORDER_ADOPT);
}

void
aof_received_note_order(struct persist_lcore *l, const struct aof_order *order)
{
	struct aof *aof = l->node->aof;
	uint64_t size = aof->received.size;
	if (aof->state != AOF_STARTING) /* the order was given for an earlier base */
		return;
	if (order->result < 0) {
		aof_break(l->node, 0);
	} else if (order->kind == AOF_ORDER_ADOPT) {
		aof->received.size = 0;
		aof->rewrite.scheduled |= !server_config(l->server)->aof_use_rdb_preamble;
		aof_rewrite_note_base(l, size);
	}
}
