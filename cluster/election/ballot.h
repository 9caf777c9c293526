/* cluster/election/ballot.h - a primary's answer to a replica that asks for its vote (RULES.md
 * "Granting a vote").
 *
 * - Rule "One vote per epoch". At most one vote per epoch, also across a crash: last_vote_epoch is
 *   on disk before the vote leaves (persist.h "Frames wait for their save").
 * - Rule "Silent refusal". A refusal gets no reply, except that a requester whose claim is stale
 *   gets an UPDATE (Valkey 8.1).
 * - Rule "Late votes". Our own candidates also get a late vote: one in an epoch below the current
 *   one, in which we have not voted. So shards elect side by side. The votes for one shard have
 *   rising epochs.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct bus_head;

/* Valkey 9.1: no vote so soon after a start (RULES.md "Safety across restarts"). */
#define BALLOT_RESTART_MS  2000
#define BALLOT_LATE_EPOCHS 8192 /* how late a vote can be: two rounds of the most shards */

/* The epochs below last_vote_epoch in which we have not voted, modulo BALLOT_LATE_EPOCHS. This is
 * not saved, so a restart spends them. */
struct unspent_epochs {
	uint64_t bits[BALLOT_LATE_EPOCHS / 64];
};

enum ballot {
	BALLOT_GRANTED,
	BALLOT_NOT_A_VOTER,     /* we are not a primary with slots */
	BALLOT_RESTARTING,      /* within BALLOT_RESTART_MS of our start, without FORCE_ACK */
	BALLOT_OLD_EPOCH,       /* the request's current epoch is below ours */
	BALLOT_ALREADY_VOTED,   /* we have voted in this epoch */
	BALLOT_NOT_A_REPLICA,   /* the requester is not a replica */
	BALLOT_PRIMARY_UNKNOWN, /* we do not know the requester's primary */
	BALLOT_PRIMARY_ALIVE,   /* its primary is not FAIL here, and FORCE_ACK is not set */
	BALLOT_OUTSIDER,        /* the requester lacks its shard's sync-replication (outsider.h) */
	BALLOT_TOO_SOON,        /* we voted for a replica of that primary less than 2T ago */
	BALLOT_STALE_SLOTS,     /* a claimed slot has an owner of greater epoch */
	BALLOT_NO_LINK,         /* we have no link to send the vote on, so we keep it */
	BALLOT_COUNT,
};

const char *ballot_name(enum ballot ballot);

/*
 * Decides on an AUTH_REQUEST of a known node, and changes nothing. *stale_slot is set with
 * BALLOT_STALE_SLOTS.
 */
enum ballot ballot_decide(const struct cluster *c, uint32_t node, const struct bus_head *request,
			  uint16_t *stale_slot);
/* Gives up our votes in all epochs up to the current one. */
void ballot_spend_all(struct cluster *c);
/* Acts on ballot_decide(): records and sends the vote (rule "One vote per epoch"), or traces the
 * refusal (rule "Silent refusal"). */
void ballot_on_request(struct cluster *c, uint32_t node, const struct bus_head *request,
		       struct effects *out);
