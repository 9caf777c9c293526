/* app/data/stream/handover.h - what data lcores and the control lcore tell each other when an
 * atomic migration changes the owner of slots.
 *
 *     data lcore:  FREE --handover_ask()--> ASKED          ANSWERED --handover_answer()--> FREE
 *     control:                                '--> UNDER_WAY --^
 *
 * One takeover runs at a time. A zeroed struct is ready for use.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/db/store/slot_table.h"
#include "app/sys/threads/idle.h"
#include "cluster/takeover.h"

enum handover_stage {
	HANDOVER_FREE,
	HANDOVER_FILLING,
	HANDOVER_ASKED,
	HANDOVER_UNDER_WAY,
	HANDOVER_ANSWERED,
};

/* Our shard's part in the handover of a slot, as its stream has it. */
enum handover_side { HANDOVER_NO_SIDE, HANDOVER_GIVES, HANDOVER_TAKES };

struct handover {
	_Atomic uint32_t stage; /* enum handover_stage; it says who may use the next three fields */
	struct takeover_request request;
	struct idle *asker; /* it is woken for the answer */
	enum takeover_state answer;
	/* The slot table shows all that the control lcore has decided: no slot and no role of ours
	 * waits for nodes.conf. */
	_Atomic bool table_is_current;
	_Atomic uint8_t sides[SLOT_COUNT]; /* enum handover_side */
	/* A data lcore sets the flag of a node that is to be probed (cluster/agreement.h), and then
	 * has_probes. The control lcore clears them in the opposite order. */
	_Atomic bool probes[SLOT_TABLE_NODES], has_probes;
};

/* Asks for a takeover. Returns false while another one runs. Then wake the control lcore. */
static inline bool
handover_ask(struct handover *h, const struct takeover_request *request, struct idle *asker)
{
	uint32_t stage = HANDOVER_FREE;
	if (!atomic_compare_exchange_strong(&h->stage, &stage, HANDOVER_FILLING))
		return false;
	h->request = *request;
	h->asker = asker;
	atomic_store(&h->stage, HANDOVER_ASKED);
	return true;
}

/* Returns how the caller's takeover has ended, once; until then it returns TAKEOVER_WAITING. After
 * TAKEOVER_TAKEN the slot table shows the slots as ours. */
static inline enum takeover_state
handover_answer(struct handover *h)
{
	if (atomic_load(&h->stage) != HANDOVER_ANSWERED)
		return TAKEOVER_WAITING;
	enum takeover_state answer = h->answer;
	atomic_store(&h->stage, HANDOVER_FREE);
	return answer;
}

/* These are cluster_facts.is_given and is_taken. */
static inline bool
handover_is_given(const void *handover, unsigned slot)
{
	const struct handover *h = handover;
	return atomic_load(&h->sides[slot]) == HANDOVER_GIVES;
}

static inline bool
handover_is_taken(const void *handover, unsigned slot)
{
	const struct handover *h = handover;
	return atomic_load(&h->sides[slot]) == HANDOVER_TAKES;
}
