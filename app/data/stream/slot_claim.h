/* app/data/stream/slot_claim.h - what data lcores and the control lcore tell each other when an
 * atomic migration changes the owner of slots.
 *
 *     data lcore:  FREE --slot_claim_ask()--> ASKED          ANSWERED --slot_claim_answer()--> FREE
 *     control:                                '--> UNDER_WAY --^
 *
 * One request runs at a time. A zeroed struct is ready for use.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/store/slot_table.h"
#include "app/sys/threads/idle.h"
#include "cluster/slots/acquire.h"

enum slot_claim_stage {
	SLOT_CLAIM_FREE,
	SLOT_CLAIM_FILLING,
	SLOT_CLAIM_ASKED,
	SLOT_CLAIM_UNDER_WAY,
	SLOT_CLAIM_ANSWERED,
};

/* Our shard's part in the handover of a slot, as its stream has it. */
enum slot_claim_side : uint8_t { SLOT_CLAIM_NO_SIDE, SLOT_CLAIM_GIVES, SLOT_CLAIM_TAKES };

#define SLOT_CLAIM_NOTED 0x80000000u

struct slot_claim {
	_Atomic uint32_t stage; /* enum slot_claim_stage: who may use the next three fields */
	struct acquire_request request;
	struct idle *asker; /* it is woken for the answer */
	enum acquire_state answer;
	/* The slot table shows all that the control lcore has decided: no slot and no role of ours
	 * waits for nodes.conf. */
	_Atomic bool table_is_current;
	_Atomic enum slot_claim_side sides[SLOT_COUNT];
	/* A data lcore sets the flag of a node that is to be probed (cluster/slots/agreement.h),
	 * and then has_probes. The control lcore clears them in the opposite order. */
	_Atomic bool probes[SLOT_TABLE_NODES], has_probes;
	/* The export sets this to cluster_facts.grantee. The control lcore adds SLOT_CLAIM_NOTED
	 * when nodes.conf has the note. */
	_Atomic uint32_t grantee;
};

/* Asks for slots. Returns false while another request runs. Then wake the control lcore. */
static inline bool
slot_claim_ask(struct slot_claim *h, const struct acquire_request *request, struct idle *asker)
{
	uint32_t stage = SLOT_CLAIM_FREE;
	if (!atomic_compare_exchange_strong(&h->stage, &stage, SLOT_CLAIM_FILLING))
		return false;
	h->request = *request;
	h->asker = asker;
	atomic_store(&h->stage, SLOT_CLAIM_ASKED);
	return true;
}

/* Returns how the caller's request has ended, once; until then it returns ACQUIRE_WAITING. After
 * ACQUIRE_TAKEN the slot table shows the slots as ours. */
static inline enum acquire_state
slot_claim_answer(struct slot_claim *h)
{
	if (atomic_load(&h->stage) != SLOT_CLAIM_ANSWERED)
		return ACQUIRE_WAITING;
	enum acquire_state answer = h->answer;
	atomic_store(&h->stage, SLOT_CLAIM_FREE);
	return answer;
}

/* These are cluster_facts.is_given and is_taken. */
static inline bool
slot_claim_is_given(const void *slot_claim, unsigned slot)
{
	const struct slot_claim *h = slot_claim;
	return atomic_load(&h->sides[slot]) == SLOT_CLAIM_GIVES;
}

static inline bool
slot_claim_is_taken(const void *slot_claim, unsigned slot)
{
	const struct slot_claim *h = slot_claim;
	return atomic_load(&h->sides[slot]) == SLOT_CLAIM_TAKES;
}
