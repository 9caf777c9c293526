/* app/sys/threads/ipc/mail.h - messages between lcores: a bounded single-producer single-consumer
 * ring per ordered pair.
 *
 *            to 0    to 1    to 2
 *     from 0   -      ring    ring       lcore 0 is control, the others serve data
 *     from 1  ring     -      ring
 *
 * - Rule "Order of mail". Mail is read in the order in which it was sent, whichever lcore sent it:
 *   it does not wait behind later mail of a busy lcore, and an effect is never read before its
 *   cause.
 * - Rule "Full rings". If a ring is full, the sender keeps the mail and tries again on a later
 *   turn. No lcore waits for room.
 * - Rule "Mail wakes its receiver". A sleeping receiver is woken (idle.h).
 * - Published messages need no ring: each lcore has an inbox for them (messages.h).
 */
#pragma once
#include <stdint.h>

#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/message_inbox.h"

#define MAIL_LCORES_MAX 16   /* control and fifteen data lcores */
#define MAIL_RING_SIZE  1024 /* a power of two; a ring has room for one less */

/* Each comment names sender and receiver, and says what the arguments a and b are. */
enum mail_kind {
	MAIL_STOP,     /* control -> data: drain and leave the loop */
	MAIL_STOPPED,  /* data -> control: the loop has ended; a: connections that were reset */
	MAIL_SHUTDOWN, /* data -> control: SHUTDOWN has done its work, the node may end */
	/* Data 1 -> control: the RDB file has been loaded at start, or refused: struct rdb_load. */
	MAIL_LOADED,
	MAIL_SIGNAL, /* control -> data 1: SIGTERM or SIGINT; a: flags as for SHUTDOWN */
	/* Data -> control: CONFIG SET has run. a is a copy of struct config from rte_malloc(),
	 * which the receiver frees. */
	MAIL_CONFIG_CHANGED,
	/* Data -> any: a is a struct waiter, to be served and sent back. If b is not 0, control
	 * sets the atomic_bool at b instead of sending it back (lcore_hooks.ask_control). */
	MAIL_CALLS,
	MAIL_REPLIES, /* data -> data: a: struct waiter *, served */
	/* Any -> data: a is a struct remote_part that the receiver made and has to free. b is 1 if
	 * it belongs to a snapshot. */
	MAIL_PART_DONE,
	/* Data -> data: a is a struct remote_part of a snapshot, or NULL when the sender's share
	 * has ended; then b is 1 if it failed. */
	MAIL_SNAPSHOT,
	/* Control -> data 1: a manual failover is over. The pause that would end at a (us) ends in
	 * the next barrier. */
	MAIL_RESUME,
	MAIL_DROP_SLOT, /* control -> data 1: a: slot that was lost: delete its keys */
	MAIL_QUIESCE,   /* control -> data: answer from a loop boundary; a: number */
	MAIL_QUIESCED,  /* data -> control: a: number */
	/* Control -> data 1: write the key count of slot b into a, which is uint32_t[SLOT_COUNT].
	 * If b is SLOT_COUNT, write those of all slots. */
	MAIL_COUNT_KEYS,
	MAIL_COUNTED, /* data -> control: the counts are written */
	/* Data 1 -> control: a CLUSTER command of our primary. Control -> data 1: one for our
	 * replicas. a is a struct cluster_words, which the receiver frees. If b is not 0, it
	 * numbers a command that waits for the replicas. */
	MAIL_CLUSTER_WORDS,
	/* data 1 -> control: the stream is not paused, and the replicas have all commands up to
	 * number a. If b is not 0, a pause has kept some from them. */
	MAIL_CLUSTER_ACKED,
	/* Control -> data 1: a login on the bus has failed. a is a struct cluster_words with the
	 * user and the two ends of the link, which the receiver frees. */
	MAIL_LOGIN_FAILED,
	MAIL_LISTEN_AT_SERVICE, /* control -> data 1: kernel_ports_serve() is due */
};

/* The ring copies these 32 bytes. */
struct mail {
	uint32_t kind; /* enum mail_kind */
	uint32_t from;
	uint64_t a, b;
	uint64_t sent; /* its place in the order of all mail to its receiver */
};

struct mailboxes;

/* Creates the rings between lcores, a number that includes control. node is the node's number in
 * this process, and idles[i] wakes lcore i and must outlive the rings. Returns NULL and sets
 * rte_errno on failure. */
[[nodiscard]] struct mailboxes *mailboxes_create(unsigned node, unsigned lcores,
						 struct idle *const *idles);
/* Call this when all lcores have stopped. What unread mail points to is not freed. */
void mailboxes_destroy(struct mailboxes *mailboxes);
/* Sends a mail and wakes its receiver. Only lcore from may call it. Returns false if the ring is
 * full (rule "Full rings"). */
[[nodiscard]] bool mail_send(struct mailboxes *mailboxes, unsigned from, unsigned to,
			     enum mail_kind kind, uint64_t a, uint64_t b);
/* Returns whether the ring is more than half full. */
bool mail_is_backed_up(const struct mailboxes *mailboxes, unsigned from, unsigned to);
/* These return an inbox for messages, and wake its receiver. Any lcore may call them. */
struct message_inbox *mail_inbox(struct mailboxes *mailboxes, unsigned inbox);
void mail_wake_inbox(struct mailboxes *mailboxes, unsigned inbox);
/* Takes up to max mails, the oldest first, and returns their number. Only
 * lcore to may call this function and those below. */
unsigned mail_receive(struct mailboxes *mailboxes, unsigned to, struct mail *out, unsigned max);
/* Returns whether any mail waits. An lcore asks this last before it sleeps. */
bool mail_waiting(const struct mailboxes *mailboxes, unsigned to);
