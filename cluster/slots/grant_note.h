/* cluster/slots/grant_note.h - the source of an atomic migration that has no append-only file
 * forgets its grant in a restart. A note in nodes.conf then says that one may be out (RULES.md
 * "Atomic migration").
 *
 * - Rule "Note before the pause". The note names the target, and is on disk before writes pause. It
 *   outlasts the job, so that a series of jobs needs one save. Changes of slots are synced
 *   meanwhile, because a new epoch would win back a reshard that the file lacks.
 * - Rule "Grant in doubt". A primary that starts with the note does not serve until it has heard
 *   the claim, or a header of the target that has no claim under way. If the target has become a
 *   replica, its primary takes its place.
 * - Rule "Silent target". When the time for a claim is over, and nothing else keeps the node from
 *   serving, it asks a majority of the voters, who would tell it of a claim or a successor. Then it
 *   outbids the claim that none has heard (acquire.h "Taking slots back"), unless a replica is
 *   silent too, because that may have won an election or been given TAKEOVER.
 * - Rule "Restarted heir". A replica that has restarted too lacks both the grant and the note. We
 *   skip the same epochs before we yield to it, so that its election outbids that claim.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;

#define GRANT_NOTE_KEEP_MS  2000 /* after the end of a job */
#define GRANT_NOTE_CLAIM_MS 5000 /* by default, a target withdraws a claim that takes longer */

struct grant_note {
	struct node_id target; /* it is in nodes.conf */
	bool exists;
	bool is_in_doubt; /* an earlier process has written it */
	uint64_t save_number, needed_ms;
	/* The rest is used while it is in doubt. */
	uint64_t asked_ms;   /* when the present round of PINGs began */
	uint32_t rounds;     /* that the voters have answered */
	uint64_t skipped_to; /* the current epoch after the skip; 0: not yet */
};

/* Returns whether a grant to this node may go out. */
bool grant_note_is_saved(const struct cluster *c, uint32_t node);
/* These report a heartbeat whose claim has been taken, and that node has won a slot from us. */
void grant_note_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head);
void grant_note_on_loss(struct cluster *c, uint32_t node);
/* Prepares the election of a replica that has restarted. Returns whether it may begin. */
bool grant_note_admit_heir(struct cluster *c);
/* Does what is due. */
void grant_note_run(struct cluster *c, struct effects *out);
