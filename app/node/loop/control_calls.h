/* app/node/loop/control_calls.h - the control lcore between its cluster node and the data lcores:
 * CLUSTER commands in, quiesce requests out.
 *
 *     data lcore --MAIL_CALLS--> control_calls_mail() --> cluster_node_command() --(on disk?)-->
 *         --MAIL_REPLIES--> data lcore
 *     cluster node --hooks--> MAIL_QUIESCE, MAIL_DROP_SLOT ... --> all data lcores
 *
 * - Remote calls run in the order they came, one command at a time; one that needs to know how
 *   many keys a slot holds waits for the data lcores' counts, and those behind it wait with it.
 *   So does CLUSTER INIT for its survey.
 * - Rule "Reply after the save". A reply leaves when the state that it tells of is on disk; that of
 *   SETSLOT waits for it only if this node gets the slot. That of a new role or primary also waits
 *   until the data lcores have it. With sync-replication FORGET waits for the member's replacement,
 *   for a limited time.
 * - Rule "Reply after a failed save". If an attempt to save fails meanwhile, the wait ends with an
 *   error. That replaces all replies of the waiter, because they may tell of the unsaved state.
 * - Rule "Unsent mail". Mail that finds its ring full is kept in order and sent on a later turn.
 *   Its causes bound it: a reply for each client that waits, one for each slot that is given up,
 *   and the quiesce requests, of which none comes any more when a data lcore stands still:
 *   heartbeats stop then.
 * - Rule "Mail is never dropped". Mail is never dropped, because it may carry a quiesce request or
 *   a reply. If CONTROL_UNSENT_MAX mails are kept, or there is no memory for another, control waits
 *   until a data lcore reads its ring. This is the one exception to mail.h "Full rings". Control
 *   sends no heartbeats while it waits.
 * - Rule "SETSLOT goes to replicas first". Outside of MULTI, a valid SETSLOT first goes to the
 *   replicas, if one understands it. Its call steps aside until they have acknowledged it, and the
 *   command is then checked again and run. If it fails then, or times out, the replicas are sent
 *   the slot's real state.
 * Control lcore only.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/allocator.h"
#include "app/node/cluster/cluster_node.h"
#include "app/node/loop/set_join.h"
#include "app/node/requests/waiter.h"
#include "app/sys/threads/ipc/mail.h"
#include "app/sys/threads/ipc/messages.h"

#define CONTROL_UNSENT_MAX (16u * SLOT_COUNT) /* they take 12 MB */

struct data_lcore;

/* A SETSLOT that waits until the replicas have acknowledged it. */
struct setslot_wait {
	uint64_t number; /* of the command; 0: it has not been sent to the replicas */
	uint64_t until_us;
	uint32_t repeats; /* control_calls.repeats when it was sent */
	uint16_t slot;
	bool was_paused;          /* by a manual failover, so it may not have been sent */
	enum setslot_stage stage; /* when the wait is over */
};

struct control_call { /* a waiter of CLUSTER commands */
	STAILQ_ENTRY(control_call) next;
	struct waiter *waiter;
	uint32_t done;                    /* how many of its calls have run */
	const struct queued_call *queued; /* the next command of an EXEC that runs */
	/* begun: the call at done has been prepared; silent: CLIENT REPLY suppresses its reply */
	bool begun, silent;
	bool changes_role; /* or our primary (rule "Reply after the save") */
	/* It has forgotten a member of our synchronous shard (rule "Reply after the save"). */
	bool forgets;
	/* Number of the state that must be on disk before the reply (rule
	 * "Reply after the save"). */
	uint64_t after;
	uint64_t failed_saves; /* their count when the calls had run */
	uint32_t answered;     /* a bit for each call that is not silent */
	struct setslot_wait setslot;
};

/* Mail that found its ring full. It is sent in order on a later turn. */
struct unsent_mail {
	STAILQ_ENTRY(unsent_mail) next;
	struct mail mail;
	unsigned to;
};

struct watched_lcore {
	uint64_t turns, turned_ms; /* its count of turns, and when that last changed */
	uint64_t woken_ms;         /* when it was first woken since then; 0: not yet */
};

STAILQ_HEAD(control_call_list, control_call);
STAILQ_HEAD(unsent_list, unsent_mail);

struct control_calls {
	struct cluster_node *cluster;
	struct repl_facts *facts;
	const struct repl *repl; /* offsets */
	const struct slot_migration *migration;
	struct set_join join;
	struct mailboxes *mailboxes;
	struct data_lcore *const *data;
	unsigned data_count;
	struct allocator allocator;
	struct control_call_list waiting; /* to run */
	/* Have run, and wait for the disk (rule "Reply after the save"). */
	struct control_call_list settling;
	/* Wait for the replicas (rule "SETSLOT goes to replicas first"). */
	struct control_call_list replicating;
	uint64_t setslots_sent, setslots_acked, setslots_pending;
	struct unsent_list unsent;
	uint32_t unsent_count;
	struct messages messages; /* from the bus, for data lcore 1, which passes them on */
	uint64_t busy_inbox_max, inbox_measure_at_us;
	/* dropped pub/sub messages that the log was told of, and when */
	uint64_t dropped_logged, dropped_logged_us;
	/* The last quiesce request that each data lcore answered. */
	uint64_t quiesce_seen[MAIL_LCORES_MAX];
	bool counting;
	bool counts_known; /* slot_keys is valid for the call in front */
	/* load_ended: the keys loaded at start must be counted; load_counts: that is under way */
	bool load_ended, load_counts;
	struct watched_lcore watched[MAIL_LCORES_MAX];
	uint64_t replicas_online; /* a bit for each entry, as of the last turn */
	uint32_t repeats;         /* how often the state of slots was sent again */
	uint32_t loads_seen;      /* full syncs that the cluster node has been told of */
	bool port_down;           /* set by the control loop while the port does not work */
	bool hangs;               /* likewise, while a helper thread hangs (hangs.h) */
	uint32_t slot_keys[SLOT_COUNT];
};

/* data: the data lcores in the order of their index, which begins at 1. */
void control_calls_init(struct control_calls *control_calls, struct mailboxes *mailboxes,
			struct data_lcore *const *data, unsigned data_count);
/* Frees the queues. Call it when the data lcores have ended. */
void control_calls_close(struct control_calls *control_calls);
/* Returns the hooks for cluster_node_create(). Their owner is control_calls. */
struct cluster_hooks control_calls_hooks(struct control_calls *control_calls);
/* Handles a mail to control. Returns false if it is of another kind. */
bool control_calls_mail(struct control_calls *control_calls, const struct mail *mail);
/* Sends what our clients have published to the other nodes. */
void control_calls_publish(struct control_calls *control_calls);
/* Runs waiting commands and sends replies. Call it once a turn, after cluster_node_turn(). */
void control_calls_turn(struct control_calls *control_calls, uint64_t now_us);
/* The RDB file at start has been loaded: its keys are counted, to see whether they are in slots of
 * this node. */
void control_calls_loaded(struct control_calls *control_calls);
/* Returns whether mail waits for room in a ring, so that control must not sleep. */
bool control_calls_waiting(const struct control_calls *control_calls);
