/* app/ipc/mail.h - messages between lcores: a bounded single-producer single-consumer ring per
 * ordered pair.
 *
 *            to 0    to 1    to 2
 *     from 0   -      ring    ring       lcore 0 is control, the others serve data
 *     from 1  ring     -      ring
 *
 * M1  Mail is read in the order in which it was sent, whichever lcore sent it: it does not wait
 *     behind later mail of a busy lcore, and an effect is never read before its cause.
 * M2  If a ring is full, the sender keeps the mail and tries again on a later turn. No lcore waits
 *     for room.
 * M3  A sleeping receiver is woken (idle.h).
 * M4  MAIL_MESSAGES has rings of its own. The receiver reads them to their end before it runs the
 *     commands that came in the same turn, so that subscribers hear an earlier message before one
 *     that those commands publish.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/env/idle.h"

#define MAIL_LCORES_MAX       16         /* control and fifteen data lcores */
#define MAIL_RING_SIZE        1024       /* a power of two; one less fits */
#define MAIL_NEWS_SIZE        1024       /* for MAIL_MESSAGES; M4 holds until it is full */
#define MAIL_ROLE_OTHER_SHARD (1u << 16) /* our keys are from another replication history */

enum mail_kind {
	MAIL_STOP,     /* control -> data: drain and leave the loop */
	MAIL_STOPPED,  /* data -> control: it has left; a: connections that had to be reset */
	MAIL_SHUTDOWN, /* data -> control: SHUTDOWN has done its work, the node may end */
	/* Data 1 -> control: the RDB file has been loaded at start, or refused: struct rdb_load. */
	MAIL_LOADED,
	MAIL_LEAVE, /* control -> data 1: SIGTERM or SIGINT; a: flags as for SHUTDOWN */
	/* Data -> control: CONFIG SET; a: struct config *, a copy from
	 * rte_malloc(), the receiver frees it. */
	MAIL_CONFIG_CHANGED,
	MAIL_CALLS,   /* data -> data: a: struct remote_call *, to be served and sent back */
	MAIL_REPLIES, /* data -> data: a: struct remote_call *, served */
	/* Any -> data: a: struct remote_part *, to be freed by the lcore that made it; b: 1 if it
	 * is of a snapshot. */
	MAIL_PART_DONE,
	MAIL_MESSAGES, /* any -> any: a: first of a list of struct remote_part (messages.h) */
	/* Data -> data: a: struct remote_part * of a snapshot. NULL: the sender's share is
	 * complete; b: 1 if it failed. */
	MAIL_SNAPSHOT,
	/* Control -> data 1: a: address, b: client port of our primary, and MAIL_ROLE_OTHER_SHARD;
	 * both 0: we are a primary; a 0: it has no address yet. */
	MAIL_ROLE,
	MAIL_NEW_HISTORY, /* control -> data 1: we were promoted: shift the replication id */
	/* Control -> data 1: a manual failover is over. The pause that would end at a (us) ends in
	 * the next barrier. */
	MAIL_RESUME,
	MAIL_DROP_SLOT, /* control -> data: a: slot that was lost: delete its keys */
	MAIL_DROP_ALL,  /* control -> data 1: empty every keyspace */
	MAIL_FENCE,     /* control -> data: answer from a loop boundary; a: number */
	MAIL_FENCED,    /* data -> control: a: number */
	/* control -> data: a: uint32_t [SLOT_COUNT], fill in slot b; SLOT_COUNT: all of the
	 * receiver's */
	MAIL_COUNT_KEYS,
	MAIL_COUNTED, /* data -> control: that is done */
	MAIL_KIND_COUNT,
};

/* 32 bytes, which the ring copies. */
struct mail {
	uint32_t kind; /* enum mail_kind */
	uint32_t from;
	uint64_t a, b;
	uint64_t sent; /* when: TSC, which is the same on all cores */
};

struct mailboxes;

/* node: its number in this process. lcores: control and data together. NULL: no memory
 * (rte_errno). idles[i] wakes lcore i. */
struct mailboxes *mailboxes_create(unsigned node, unsigned lcores, struct idle *const *idles);
void mailboxes_destroy(struct mailboxes *mailboxes);
/* Called by lcore from. False: full (M2). */
bool mail_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind,
	       uint64_t a, uint64_t b);
/* Called by lcore to: at most max mails, the oldest first. Not MAIL_MESSAGES. */
unsigned mail_receive(struct mailboxes *mailboxes, unsigned to, struct mail *out, unsigned max);
/* These count and receive MAIL_MESSAGES only. Each costs one load when there are none. */
unsigned mail_news_count(const struct mailboxes *mailboxes, unsigned to);
unsigned mail_receive_news(struct mailboxes *mailboxes, unsigned to, struct mail *out,
			   unsigned max);
/* Called by lcore to, last before it sleeps: is there any mail? */
bool mail_waiting(const struct mailboxes *mailboxes, unsigned to);
