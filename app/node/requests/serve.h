/* app/node/requests/serve.h - RESP over connections: from received bytes to queued replies.
 *
 *     stack_next_ready() --> parse all complete commands
 *         most commands           a group of <= CALL_GROUP_MAX calls, across connections:
 *                                 call_prefetch() for all, then call_lock() and call_execute() for
 *                                 each, in order
 *         it cannot run yet       the client is parked, and parsed again later (admit.h, park.c)
 *         its reply comes later   a waiter (route.c): for a key, the barrier, replicas, the
 *                                 control lcore, or a gather
 *
 * - A connection's commands run in the order they came, and its replies leave in that order.
 * - Rule "Arguments stay in place". Arguments point into received bytes; those are released only
 *   after the group has run, or the waiter is back.
 * - Rule "Queued mail". Mail that finds its ring full waits in QUEUE_MAIL, in order; its clients go
 *   on waiting.
 * One instance per data lcore.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/migration/migration.h"
#include "app/data/repl/repl.h"
#include "app/db/exec/server.h"
#include "app/db/store/buffer.h"
#include "app/net/resp/client.h"
#include "app/net/tcp/stack.h"
#include "app/node/requests/migrate.h"
#include "app/node/requests/waiter.h"
#include "app/sys/threads/ipc/barrier.h"
#include "app/sys/threads/ipc/mail.h"
#include "app/sys/threads/ipc/messages.h"
#include "app/sys/threads/ipc/notes.h"
#include "proto/base/counter.h"

/* A group has room for so many arguments. A command with more runs alone, from the heap. */
#define SERVE_ARGS_MAX 1024
/* This bit of message.kind tells another data lcore that the message needs no fence. */
#define SERVE_MESSAGE_PLAIN 0x100u
#define SERVE_FENCE_POLL_US 200 /* how often MIGRATE and messages for the bus check their fence */

struct serve_counters {
	_Atomic uint64_t batches, calls;
	_Atomic uint64_t calls_parked; /* times that a call found a slot busy */
	_Atomic uint64_t remote_calls_sent, barriers, mail_full;
	_Atomic uint64_t ended[CLIENT_END_COUNT]; /* clients, by reason */
};

TAILQ_HEAD(client_list, client);

/* What the waiters in a queue wait for. */
enum queue {
	QUEUE_BARRIER,
	QUEUE_REPLICAS, /* WAIT */
	QUEUE_OUTCOME,  /* of SAVE, SHUTDOWN or CONFIG SET */
	QUEUE_SLOT,     /* they were blocked on keys, and need a busy slot to leave them */
	QUEUE_MAIL,     /* room in a ring (rule "Queued mail") */
	QUEUE_ANSWERED, /* the delivery of their replies */
	QUEUE_COUNT
};

#define SERVE_FEW_CLIENTS 4u
#define RELEASED_ALL      UINT64_MAX /* replies have left without a fence */

/* Which output waits for the replication stream (cork.c). */
enum corks : uint8_t {
	CORKS_NOTHING,
	CORKS_WRITES, /* for a replica or the append-only file: replies to writes */
	CORKS_ALL,    /* fences are needed: all that depends on the keys */
};

/* The clients whose next command waits for a slot or for a later turn (park.c). */
struct parking {
	struct client_list clients, held; /* the longest waiting first */
	uint32_t count, held_count;       /* the first includes the second */
	uint64_t due_us;                  /* when they are looked at again, at the latest */
	unsigned closed_by;    /* barrier.deadlines, when a command was last put off for it */
	uint64_t closed_at_us; /* when the first was put off for that deadline */
};

/* The clients whose next command waits for a pause, a MIGRATE or its shard (pause.c). */
struct pausing {
	struct client_list clients; /* the longest waiting first */
	uint32_t count;
	enum pause_level level;   /* the strictest pause that stopped one of them */
	bool has_new;             /* a call was paused since they were last tried */
	uint32_t transfers_ended; /* that of the group, when they were last tried */
	uint64_t retry_at_us;     /* when to try those that wait for a MIGRATE; or UINT64_MAX */
	uint64_t sync_state;      /* sync_wait_state() of those that wait for their shard; or 0 */
};

/* The output that waits for the replication stream (cork.c). */
struct corking {
	enum corks holds;
	/* No reply of this lcore has depended on the stream beyond this offset. Only the keeper
	 * reads it, after the process has ended. */
	uint64_t released;
	uint32_t pushes_held; /* counts the pushes that were corked, and wraps */
	/* Of the fences that output waits for (reply_fences.h "Generations"). */
	uint32_t generation;
	/* There is a list for each enum client_cork, with the longest waiting first. */
	struct client_list clients[CORK_OVER + 1];
	uint32_t writers;         /* estimates how many clients take turns at waiting for fences */
	uint16_t fenced;          /* counts the fences that clients have got, and wraps */
	uint64_t fed_before_turn; /* feed.appended when the turn began */
	bool cut_short;           /* a client's turn ended at TURN_BYTES */
	/* The replicas were too slow. No reply waits for the stream to be sent until that time has
	 * come, and the stream has been sent up to that offset. */
	bool uncorked;
	uint64_t uncorked_until_us, uncorked_offset;
	uint64_t abandon_at_us; /* at shutdown: when output that is still held is given up */
};

/* The clients that may lack the reply to a write (receipts.c). */
struct receipts {
	bool are_kept;  /* the lcore has had a client at the service address */
	bool are_due;   /* the lcore has its bit in repl_facts.unreceived */
	bool redirects; /* likewise in repl_facts.unredirected */
	struct client_list clients, moved;
	uint64_t poll_at_us;
};

struct serve_options {
	struct stack *stack;
	struct server *server;
	struct allocator *allocator;
	struct mailboxes *mailboxes;
	struct barrier *barrier;
	_Atomic uint32_t *clients; /* the number of clients of the whole node */
	struct repl_lcore *repl;
	struct migration_lcore *slot_migration; /* may be NULL */
	struct notes *notes;
	unsigned self;     /* lcore, from 1; serves the group's server self - 1 */
	bool shares_cores; /* there are more data lcores than cores for them */
};

struct serve {
	struct serve_options of;
	bool time_is_old;      /* a script has received frames since the turn read the clock */
	bool defers_disk;      /* a later turn wakes the writer of the append-only file */
	bool draining;         /* shutting down: no new clients, no more commands */
	bool inside_script;    /* clients are being served in the middle of a script (busy.c) */
	bool has_backlog;      /* the last turn had no time for all parked clients */
	bool sweep_is_due;     /* some session has to be closed; serve_settle() looks for it */
	uint64_t dismissed_ms; /* set_member.dismissed_ms, as this lcore has seen it */
	uint32_t count, source_count, args_used;
	struct call calls[CALL_GROUP_MAX];
	struct client *owners[CALL_GROUP_MAX];
	size_t starts[CALL_GROUP_MAX]; /* where each call begins in its client's source */
	struct client *sources[CALL_GROUP_MAX];
	struct span args[SERVE_ARGS_MAX];
	STAILQ_HEAD(, client) closing; /* clients that end when this turn's groups have run */
	struct waiter_list queues[QUEUE_COUNT];
	struct parking park;
	struct pausing pause;
	uint64_t limits_at_us;          /* when the soft limits are checked next */
	struct remote_part *used_parts; /* other lcores' parts, sent and to be mailed back */
	struct messages messages;       /* to other lcores */
	bool relay_waits;               /* the next message from the bus has to wait */
	unsigned relayed;               /* in this turn */
	struct corking cork;
	struct receipts receipts;
	struct resp_writer discarded;           /* takes the pushes for a client that has ended */
	struct buffer bus_fenced, bus_unfenced; /* bus_messages.h */
	uint64_t bus_fence;
	struct migrate migration;
	uint64_t attack_logged_us; /* when SESSION_ATTACK was logged last; 0: never */
	struct serve_counters counters;
};

void serve_init(struct serve *serve, const struct serve_options *options);
/* Handles every connection with events: accepts, reads, executes, replies. */
void serve_ready(struct serve *serve, uint64_t now_us);
/* Runs the commands that wait in the group, and ends the clients that are marked for that. Call it
 * after the turn's last frame: more data would reset such a client before its reply has left. */
void serve_finish(struct serve *serve, uint64_t now_us);
/* Delivers what other lcores have published. Call it after frames or mail were taken in,
 * and before their commands run. Returns the number of messages. */
unsigned serve_receive_messages(struct serve *serve);
/* On data lcore 1, publishes some messages from the cluster bus. No lock may be held. */
unsigned serve_relay_messages(struct serve *serve);
bool serve_can_relay(const struct serve *serve);
/* Runs commands that waited for the end of a pause, if it is over, before those that came later. */
void serve_resume(struct serve *serve, uint64_t now_us);
/* Goes on with the parked clients, if has_backlog is set. Call it before the turn's frames are
 * received, so that no request waits for two long commands. */
void serve_backlog(struct serve *serve, uint64_t now_us);
/* Mails what was published here to the lcores that have subscribers. Call it before the publisher's
 * reply leaves, and before another lcore acts in the barrier. */
void serve_post_messages(struct serve *serve);
/* Returns whether a mail is for serve_mail(): waiters, and parts of their replies. */
bool serve_takes_mail(const struct mail *mail);
/* Handles such a mail. Call serve_settle() after a turn's last one. */
void serve_mail(struct serve *serve, const struct mail *mail);
/* Does what the turn left over: mail that waited, MIGRATE, WAIT, parked and paused calls, and
 * clients to be closed. Returns true if work is left, so that the lcore must not sleep. */
bool serve_settle(struct serve *serve, uint64_t now_us);
/* Queues a message for other lcores; publisher is the struct serve. This is
 * serve_hooks.publish. */
void serve_publish(void *publisher, uint32_t targets, unsigned kind, struct span channel,
		   struct span text);
/* These are serve_hooks.reveal, receive and open_reply, for the same publisher. */
void serve_reveal(void *publisher);
void serve_catch_up(void *publisher);
void serve_open_reply(void *publisher, struct blocked_client *blocked_client);
/* Returns the writer for a push, which is held like a reply. This is serve_hooks.writer. */
struct resp_writer *serve_push_writer(struct session *session);
bool serve_owes_reply(struct session *session); /* serve_hooks.owes_reply */
/* serve_wants_barrier() returns whether any call needs the barrier. serve_act() runs those calls
 * inside it, and serve_acted() gives their replies to the clients afterwards. */
bool serve_wants_barrier(const struct serve *serve);
void serve_act(struct serve *serve);
void serve_acted(struct serve *serve, uint64_t now_us);
/* Flushes the messages that were written for our subscribers, and mails those for other lcores.
 * Call it last before stack_output(). */
void serve_flush_listeners(struct serve *serve, uint64_t now_us);
/* Finds out which output has to wait (cork.c), and resumes the clients whose wait is over.
 * Call it before a turn's frames. Returns the number of those clients. */
unsigned serve_begin_corks(struct serve *serve);
/* Releases the output whose part of the stream is safe. Call it after the stream was sent.
 * Returns how many clients go on in the next turn. */
unsigned serve_uncork(struct serve *serve, uint64_t now_us);
/* Returns whether output of this turn is held until serve_uncork() has judged it. */
bool serve_holds_new_replies(const struct serve *serve);
/* Returns whether a waiting reply may leave now. The lcore asks before it sleeps. */
bool serve_cork_is_over(const struct serve *serve);
/* Returns whether one of few clients has begun to wait for the append-only file after since_us. */
bool serve_expects_file(const struct serve *serve, uint64_t since_us);
/* Returns when a client that waits next needs a turn; UINT64_MAX if none does. */
uint64_t serve_next_at(const struct serve *serve);
/* Returns whether a WAIT can be answered now. The lcore asks before it sleeps. */
bool serve_wait_is_over(const struct serve *serve);
/* Begins the shutdown: every client gets a FIN once its replies have left. */
void serve_drain(struct serve *serve, uint64_t now_us);
/* Refuses the commands of this lcore's clients, except those that may end the script. Call it from
 * within a script that has exceeded busy-reply-threshold. */
void serve_while_busy(struct serve *serve, uint64_t now_us);
/* Handles a mail during such a script: refuses other lcores' gathers, and delivers replies.
 * Returns false if the mail has to wait for the script's end. */
bool serve_refuse_mail(struct serve *serve, const struct mail *mail);
