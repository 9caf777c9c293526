/* app/db/exec/clients/transaction.h - MULTI, EXEC: commands that a session has queued, and where
 * they will run.
 *
 *     MULTI --> queue: call, call, ... --EXEC--> under the locks of all their slots, and of the
 *                  |                             watched keys'
 *                  '-- refused: EXECABORT        inside a barrier, if one of them needs that
 *
 * - A command that can be refused when it is queued is refused then, with the error that it would
 *   get if it ran.
 * - Rule "Isolation". EXEC runs all of it, in order, in one step: no other command of any client
 *   runs between two of them on any key they touch.
 * - A replica gets what they changed as one MULTI ... EXEC.
 * - The queue is its home's memory: the control lcore only reads it.
 * - Rule "Cluster transactions". A transaction that changes the cluster's view runs on the control
 *   lcore, as redis-cli --cluster fix needs it. Commands that need a data lcore are refused in it
 *   when they are queued: a change is saved only after all data lcores have ended their turns.
 */
#pragma once
#include "app/db/exec/server.h"

struct queued_call {
	struct queued_call *next;
	struct call call; /* argv and what it points to follow; session: to be set */
	size_t size;
};

struct transaction {
	struct server *home;
	struct queued_call *first, *last;
	uint64_t count, bytes;
	bool needs_barrier; /* some command needs the barrier */
	/* Some command needs the control lcore; a data lcore (rule "Cluster transactions"). */
	bool for_control, for_data;
	bool has_script;
	bool is_stale;      /* a watched key had changed before MULTI, so nothing is queued */
	bool out_of_memory; /* when EXEC began; only set if it has a script */
	uint32_t flags;     /* enum command_flag: of any of them */
	uint32_t in_common; /* of all of them */
	uint32_t db;        /* selected for the next call that is queued, or that EXEC runs */
	struct key key;     /* the first key; at NULL: there is none */
};

/* Decides for an identified call whether it is queued rather than run, and what EXEC and RESET
 * need. */
void transaction_choose_route(const struct server *server, struct call *call);
/* call_flags() of EXEC, of containers and of what runs scripts. */
unsigned call_flags_by_words(const struct call *call);
/* Flags of a call, with what its subcommand adds, or its queue or script. */
static inline unsigned
call_flags(const struct call *call)
{
	const struct command *c = call->command;
	const uint32_t more = TRAIT_RUNS_QUEUE | TRAIT_CONTAINER | TRAIT_RUNS_SCRIPT;
	return c->traits & more ? call_flags_by_words(call) : c->flags;
}
/* Returns the session's transaction if the call is an EXEC after MULTI, else NULL. */
const struct transaction *call_transaction(const struct call *call);
/* Queues a copy of an admitted call and replies QUEUED, or with an error. */
void transaction_queue(struct server *server, struct call *call, struct resp_writer *w);
/*
 * Both end the transaction of a refused EXEC; error is the refusal in RESP. A redirection is sent
 * as it is, and code names it. Other errors become EXECABORT.
 */
void transaction_redirected(struct server *server, struct call *call, struct span error,
			    const char *code, struct resp_writer *w);
void transaction_aborted(struct server *server, struct call *call, struct span error,
			 struct resp_writer *w);
/* Ends the session's transaction, if any, and all its watches. */
void transaction_end(struct server *server, struct session *session);
/* Frees the queue of a transaction that the control lcore has run. Call it on the session's own
 * lcore. */
void transaction_settle(struct session *session);
/* Ends the transaction and watches of a closing session. Call it on the session's own lcore. */
void transaction_close(struct server *server, struct session *session);
