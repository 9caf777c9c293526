/* cluster/slots/acquire.h - the target of an atomic slot migration claims the slots (RULES.md
 * "Atomic migration").
 *
 *     acquire_begin() --> WAITING for a new epoch --> SAVING nodes.conf --> TAKEN
 *                             '--> refused <-------------'
 *
 * - Rule "All slots at once". All slots are claimed in one step, with an epoch that is greater than
 *   any known before.
 * - Rule "Save before serving". The slots are announced and served only when that is on disk
 *   (slots.h "Lose at once, win on disk").
 * - Rule "Deadline of a claim". Nothing is announced after the deadline, because the source may
 *   accept writes again by then. If the save ends too late, the claim is withdrawn. No frame has
 *   shown it by then. A failover of the source also ends a revocable grant, because the successor
 *   may lack its record, and accept writes.
 * - Rule "Check for a successor". A claim that may come at any later time first makes sure that
 *   this node has not been replaced. Its new epoch would otherwise take all slots from its
 *   successor.
 * - Rule "Taking slots back". A source takes slots back only if the voters that do not answer it
 *   are no quorum, and with an epoch that exceeds that of a claim which it has not heard. If they
 *   are its last slots, or the target's first, it needs a majority.
 * - Rule "No epoch over a TAKEOVER". A restarted primary cannot know whether a replica that it has
 *   not heard since has been given TAKEOVER, which a new epoch could outbid. So for an inherited
 *   job it takes none for slots that it already has, and claims no revocable grant. It claims a
 *   final one when that replica is marked as failed. A new job is not held back, because the
 *   replica may never return.
 * - Rule "Revocable claim". A source can lose the record of a revocable grant in a restart. So the
 *   target's headers say that its claim is revocable, until the import ends or the source fails.
 *   A source that has served the slots since its restart outbids such a claim. This covers the
 *   nodes that grant_note.h does not, such as a successor that has not saved a note yet.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;

enum acquire_kind {
	ACQUIRE_GRANTED,  /* all slots or none, right after the grant of a stock source */
	ACQUIRE_PREPARED, /* those that no third shard has (rule "Check for a successor") */
	/* We are the source, and request.source is the target (rules "Check for a successor" and
	 * "Taking slots back"). */
	ACQUIRE_BACK,
};

struct acquire_request {
	struct node_id source;
	struct slot_bitmap slots;
	/* Nothing is announced after this monotonic time. UINT64_MAX: the source's whole shard
	 * waits for the outcome, so the slots may also be taken from a node that has replaced the
	 * source. */
	uint64_t until_ms;
	uint64_t source_epoch; /* its config epoch, if it has told that with the grant; else 0 */
	enum acquire_kind kind;
	bool target_is_empty; /* ACQUIRE_BACK: these would be its first slots */
	bool is_inherited;    /* another primary or an earlier process began the job */
};

enum acquire_state {
	ACQUIRE_NONE,
	ACQUIRE_WAITING,
	ACQUIRE_SAVING,
	ACQUIRE_TAKEN,
	/* The rest are refusals. */
	ACQUIRE_NOT_A_PRIMARY,
	ACQUIRE_OTHER_OWNER,
	ACQUIRE_TOO_LATE,
};

struct acquire {
	enum acquire_state state;
	uint64_t known_epoch; /* the current epoch when it began */
	struct acquire_request request;
	uint64_t drawn_epoch; /* to which a repeated claim has skipped; 0: it has not */
	uint64_t asked_ms;    /* when the present round of PINGs began */
	uint32_t rounds;      /* that the voters have answered */
	/* The last slot of a revocable claim plus 1, or 0. It is in nodes.conf (rule
	 * "Revocable claim"). */
	uint64_t revocable_end;
	struct node_id revocable_by; /* its source; nobody after a restart */
	uint64_t withdrawal_number;  /* of the save that takes the claim back; 0: none */
};

static inline bool
acquire_is_over(enum acquire_state state)
{
	return state >= ACQUIRE_TAKEN;
}

/* Returns how many epochs a source skips to exceed a claim that it has not heard. */
uint64_t acquire_back_epochs(const struct cluster *c);
/* Begins to acquire slots, inside a step. No other request may be under way. */
void acquire_begin(struct cluster *c, const struct acquire_request *request);
/* Looks for a revocable claim in a heartbeat, before its claim is taken. */
void acquire_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		     struct effects *out);
/* Does what is due, after consent_run() of the same step. */
void acquire_run(struct cluster *c, struct effects *out);
