/* cluster/election/claim.h - the second phase of an election: the winner holds its replies until no
 * sibling seems able to win after it, or the wait times out (RULES.md "Acceptance of a win").
 *
 *     winner --its claim, then CLAIM--> voter       winner --its claim--> sibling
 *            <--ACCEPT, after a save--                     <--follows it--
 *
 * Either a quorum of voters or all siblings are enough. A voter that has saved the claim refuses
 * the siblings, because their requests are stale. Stock voters never accept, so waits are bounded.
 *
 * Where stock nodes would have held no election, the winner also waits until its predecessor cannot
 * return without learning of it (RULES.md "A win must be heard").
 */
#pragma once
#include "cluster/election/electorate.h"

struct received;

#define CLAIM_AGAIN_MS 5 /* the first pause before the question is repeated; it doubles */
/* How long a silent sibling is waited for, if the voters could accept, and if they could not. */
#define CLAIM_VOTERS_MS  2000
#define CLAIM_SIBLING_MS 200

struct own_claim {
	uint64_t epoch; /* that we have won; 0: the phase is over */
	uint32_t replaced;
	bool is_early;                  /* we had evidence of its end */
	bool was_failed;                /* it was FAIL when we won */
	uint64_t saved_ms, again_at_ms; /* 0: the win is not on disk yet */
	struct voter_set accepted;
	uint64_t late_ms;  /* when the replaced node may serve again; 0: we need not be heard */
	uint64_t heard_ms; /* since when enough nodes have answered; 0: they have not */
	/* The replaced node has ended, and is not FAIL yet (RULES.md "FAIL after the win"). */
	bool owes_fail;
	bool owes_accept; /* as a voter, to some node */
};

/* Notes that we are about to take the slots of our primary by an election. */
void claim_begin(struct cluster *c, uint64_t epoch, bool primary_has_ended);
/* Gives up a win that still waits for our disk, if the sender is a sibling that already serves.
 * Call it before the sender's claim is applied. */
void claim_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		   struct effects *out);
/* These handle CLAIM and ACCEPT. */
void claim_on_claim(struct cluster *c, const struct received *m, struct effects *out);
void claim_on_accept(struct cluster *c, const struct received *m, struct effects *out);
/* Returns whether a sibling may still win after us. Until then we take no other epoch: it could
 * outbid a sibling that serves, because it has seen our first one lose. */
bool claim_has_rival(const struct cluster *c);
/* Declares the replaced node FAIL if that is owed, and our claim is on disk. */
void claim_declare(struct cluster *c, struct effects *out);
/* Does what is due. Call it after the detector has run, and our state has been announced. */
void claim_run(struct cluster *c, struct effects *out);
uint64_t claim_next_at(const struct cluster *c);
