/* app/serve/serve.h - RESP over connections: from received bytes to queued replies.
 *
 *     stack_next_ready() --> parse all complete commands
 *         keys of this lcore      a group of <= CALL_BATCH_MAX calls, across connections:
 *                                 call_prefetch() for all, then call_execute() for each, in order
 *         keys of another lcore   a remote call by mail; the client is parked meanwhile
 *         all data lcores         a remote call that waits for the barrier, or asks one after
 *                                 another (serve_gather.c)
 *         a pipeline over lcores  a remote call for each lcore (serve_scatter.c), or all of it
 *                                 inside the barrier (serve_pipeline.c)
 *
 * R1  A connection's commands run in the order they came, and its replies leave in that order.
 *     With pipeline-order slot, commands about keys of different slots may run in any order.
 * R2  Arguments point into received bytes; those are released only after the group has run, or
 *     the remote call is back.
 * R3  Mail that finds its ring full waits in outgoing, in order; its clients stay parked.
 * One instance per data lcore.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/client/client.h"
#include "app/client/messages.h"
#include "app/client/remote_call.h"
#include "app/cmd/server.h"
#include "app/ipc/barrier.h"
#include "app/ipc/mail.h"
#include "app/ipc/notes.h"
#include "app/net/stack.h"
#include "app/repl/repl.h"
#include "app/serve/migrate.h"
#include "proto/base/counter.h"

/* Arguments of a group; a command with more runs alone, from the heap. */
#define SERVE_ARGS_MAX 1024

/* Scatters that an lcore has under way. Each holds a remote call for every lcore, so this bounds
 * their memory while one lcore is slow. Further clients get one remote call at a time. */
#define SERVE_SCATTERS_MAX 128

struct serve_counters {
	_Atomic uint64_t batches, calls;
	_Atomic uint64_t calls_away; /* those in remote calls that were sent */
	_Atomic uint64_t remote_calls_sent, remote_calls_served, barriers, mail_full;
	_Atomic uint64_t scatters;
	_Atomic uint64_t ended[CLIENT_END_COUNT]; /* clients, by reason */
};

TAILQ_HEAD(client_list, client);

struct serve_options {
	struct stack *stack;
	struct server *server;
	struct allocator *allocator;
	struct mailboxes *mailboxes;
	struct barrier *barrier;
	_Atomic uint32_t *clients; /* of the whole node */
	struct repl_lcore *repl;
	struct notes *notes;
	unsigned self; /* lcore, from 1; serves the group's member self - 1 */
	uint32_t local_address;
	bool shares_cores; /* there are more data lcores than cores for them */
};

struct serve {
	struct serve_options of;
	bool draining; /* shutting down: no new clients, no more commands */
	bool fetched;  /* the group's keys have been prefetched */
	uint32_t count, source_count, args_used;
	struct call calls[CALL_BATCH_MAX];
	struct client *owners[CALL_BATCH_MAX];
	struct client *sources[CALL_BATCH_MAX];
	struct span args[SERVE_ARGS_MAX];
	STAILQ_HEAD(, client) closing;     /* clients that end when this turn's groups have run */
	struct remote_call_list outgoing;  /* R3 */
	struct remote_call_list acting;    /* wait for the barrier */
	struct remote_call_list acted;     /* have their replies */
	struct remote_call_list pipelines; /* serve_pipeline.c: wait for the barrier */
	bool acts;                         /* inside the barrier */
	bool in_pipelines;                 /* there: pipelines run */
	uint64_t pipelines_since;          /* server_ticks() when the first of them began to wait */
	uint64_t pipeline_client;          /* the last client that had one, by its id; when */
	uint64_t pipeline_at_us;
	uint64_t crowded_until_us;       /* several clients have pipelines at a time */
	uint32_t pipeline_calls;         /* so many more of their commands may run in it */
	uint32_t pipeline_queued;        /* what the client whose commands run had to be sent */
	uint32_t scatters;               /* under way */
	struct remote_call_list waiting; /* WAIT */
	struct remote_call_list saving;  /* SAVE, SHUTDOWN */
	/* Calls that may wait for a key, and whose clients have left. */
	TAILQ_HEAD(, remote_call) leaving;
	bool some_left; /* the client of a paused call may have left */
	/* Calls of our clients that wait for the end of a pause (CLIENT PAUSE, manual failover), or
	 * for the end of a MIGRATE of their keys. */
	struct remote_call_list paused;
	struct remote_call_list held; /* as paused, for other lcores' clients */
	/* When to look for those in held whose clients have left; UINT64_MAX: it is empty. */
	uint64_t held_look_us;
	/* When to look again at calls whose keys are in a MIGRATE of another lcore; UINT64_MAX:
	 * there are none. */
	uint64_t look_again_us;
	enum pause_level paused_at;     /* the strictest pause that stopped one of them */
	struct remote_part *used_parts; /* sent, of other lcores: to be mailed back */
	struct messages messages;       /* to other lcores */
	bool corks; /* a replica follows: replies to writes leave after the stream */
	struct client_list
		corked[CORK_OVER + 1]; /* by enum client_cork; the longest waiting first */
	bool cut_short;                /* a client's turn ended at SERVE_CORK_BYTES */
	uint64_t uncorked_until_us;    /* the replicas were too slow: no reply waits until then */
	uint64_t uncorked_offset;      /* nor until the stream has been sent up to here */
	struct migration migration;
	uint64_t attack_told_us; /* when SESSION_ATTACK was logged last; 0: never */
	struct serve_counters counters;
	struct remote_call_pool remote_calls;
};

void serve_init(struct serve *serve, const struct serve_options *options);
/* Handles every connection with events: accepts, reads, executes, replies. The last
 * group of commands is left for serve_finish(), so that its keys come from memory while the stack
 * looks at the next frames: stack_input() is all that may be called between the two. */
void serve_ready(struct serve *serve, uint64_t now_us);
void serve_finish(struct serve *serve, uint64_t now_us);
/* Delivers what clients of other lcores have published. Called after frames or mail were taken in,
 * and before their commands run. Returns how much there was. */
unsigned serve_hear(struct serve *serve);
/* Runs commands that waited for the end of a pause, if it is over, before those that came later. */
void serve_resume(struct serve *serve, uint64_t now_us);
/* Sends what was published here to the lcores that have subscribers: before the reply to the client
 * that published it, and before another lcore acts. */
void serve_post_messages(struct serve *serve);
/* Prefetches what serve_mail() will need for these mails, at most KEY_GROUP_MAX of any kind. */
void serve_prefetch_mail(struct serve *serve, const struct mail *mails, unsigned count);
/* Handles MAIL_CALLS, MAIL_REPLIES and MAIL_PART_DONE. serve_settle() follows the last one of a
 * turn. */
void serve_mail(struct serve *serve, const struct mail *mail, uint64_t now_us);
/* Does what the turn left over: mail that waited, WAITs, writes after a pause, clients to be ended.
 * True: mail still waits. */
bool serve_settle(struct serve *serve, uint64_t now_us);
/* struct server_hooks.publish; publisher is the struct serve. */
void serve_publish(void *publisher, uint32_t targets, unsigned kind, struct span channel,
		   struct span text);
/* Are there calls that need the barrier? serve_act() runs them inside it, and serve_acted() gives
 * their replies to the clients afterwards. */
bool serve_wants_barrier(const struct serve *serve);
void serve_act(struct serve *serve);
void serve_acted(struct serve *serve, uint64_t now_us);
/* Last before stack_output(): hands subscribers what this lcore, or one that acted, has written for
 * them, and sends what subscribers of other lcores are to get. */
void serve_flush_listeners(struct serve *serve, uint64_t now_us);
/* Replies to writes, see serve_cork.c. Before a turn's frames: finds out whether there is a replica
 * to wait for, and goes on with clients whose wait is over. Returns how many. */
unsigned serve_begin_corks(struct serve *serve);
/* Called when the replication stream has been sent. Returns how many clients go on in the next
 * turn. */
unsigned serve_uncork(struct serve *serve, uint64_t now_us);
/* Looked at before the lcore sleeps: has the stream been sent that a reply waits for? */
bool serve_cork_is_over(const struct serve *serve);
/* When a WAIT, a pause or a MIGRATE ends; UINT64_MAX: never. */
uint64_t serve_next_at(const struct serve *serve);
/* Looked at before the lcore sleeps: have replicas acknowledged what a WAIT waits for? */
bool serve_wait_is_over(const struct serve *serve);
/* Ends connections whose session is marked for it (CLIENT KILL, idle timeout). */
void serve_sweep(struct serve *serve, uint64_t now_us);
/* Shutdown: FIN to every client once its replies have left. */
void serve_drain(struct serve *serve, uint64_t now_us);
/* From within a script that runs for long: refuses what this lcore's clients ask, and lets them end
 * it. */
void serve_while_busy(struct serve *serve, uint64_t now_us);
/*
 * Called during a long script: refuses commands that other lcores have sent, and delivers their
 * replies. False: the mail must be handled later.
 */
bool serve_refuse_mail(struct serve *serve, const struct mail *mail);
