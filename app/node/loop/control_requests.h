/* app/node/loop/control_requests.h - what a data lcore does when the control lcore asks:
 * answer quiesce requests, count keys, delete those of lost slots.
 *
 *     control --MAIL_QUIESCE n--> control_requests_mail()
 *                               ... end of turn, no mail left: control_requests_answer()
 *     control <--MAIL_QUIESCED n--
 *
 * - A quiesce request is answered when every command that had begun before it has run, and every
 *   mail that had arrived has been read. Where mail never ends, it is answered after
 *   CONTROL_REQUESTS_QUIESCE_TURNS turns.
 * - An answer that finds the ring full is sent on a later turn.
 * - Rule "Counting and deleting keys". Data lcore 1 counts and deletes the keys of a slot under its
 *   lock. If that is busy, it does so inside a barrier, and answers nothing until then.
 * - The keys of a lost slot are deleted only by a primary that has loaded its files and is sure
 *   that it leads, and never by a node that has become a replica meanwhile. Otherwise a partial
 *   sync could succeed without those keys, or the deletions could hide that a replica is ahead.
 *   A slot that is back by then keeps its keys, because clients may have written to it. After a
 *   crash during the wait, the keys are found again at the start (departed_slots.h).
 * - They also wait until a kept file has them (app/data/repl/lost_slots.h).
 * - Many slots can gather during that wait. A turn begins with no further one of them once it has
 *   deleted CONTROL_REQUESTS_DROPS_PER_TURN keys.
 * One per data lcore, which alone calls it.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

#define CONTROL_REQUESTS_QUIESCE_TURNS  256
#define CONTROL_REQUESTS_DROPS_PER_TURN 4096 /* keys */

struct data_lcore;
struct mail;

struct control_requests {
	uint64_t quiesce_asked, quiesce_answered;
	unsigned quiesce_turns;  /* turns that the quiesce request has waited for the end of mail */
	unsigned counts_pending; /* answers to MAIL_COUNT_KEYS that have not left */
	uint32_t *slot_keys;     /* the counts go here */
	uint32_t count_slot, count_end; /* the slots that are still to be counted */
	bool drops;                     /* some slots wait to be deleted */
	bool drops_waited;              /* their deletion had to wait, for our role or a file */
	struct slot_bitmap to_drop;
	struct slot_bitmap to_keep; /* no kept file has been asked for these yet */
	/* The last SETSLOT that waits for the replicas: its number (0: none), and its end in the
	 * replication stream. */
	uint64_t setslot_number, setslot_offset;
	bool setslot_unsent; /* one of those commands came while the stream was paused */
};

/* Handles a mail. Returns false if it is not a request of control. */
bool control_requests_mail(struct data_lcore *d, const struct mail *mail, uint64_t now_us);
/* The first returns whether work is left for a barrier (rule "Counting and deleting keys"). The
 * second does it there. */
bool control_requests_want_barrier(const struct data_lcore *d);
void control_requests_act(struct data_lcore *d);
/* At the end of a turn: answers what can be answered. mail_left: more mail has come than was read.
 * True: an answer is still pending. */
bool control_requests_answer(struct data_lcore *d, bool mail_left);
/* Returns whether the replicas have acknowledged a SETSLOT, and control has not been told yet. */
bool control_requests_acked(const struct data_lcore *d);
