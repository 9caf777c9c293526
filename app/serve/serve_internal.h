/* app/serve/serve_internal.h - what the files of this folder need of each other. Names of files say
 * where the functions below them are; without one they are in serve.c. */
#pragma once
#include "app/serve/serve.h"

#define SERVE_LOOK_AGAIN_US 5000 /* to look at what other lcores change without a mail */

enum pump {
	PUMP_FULL,      /* the group is full: run it and go on */
	PUMP_EXHAUSTED, /* the source is used up */
	PUMP_STARVED,   /* the next command is incomplete */
	PUMP_WIDE,      /* a command with very many arguments */
	PUMP_BROKEN,    /* protocol error */
	PUMP_PARKED,    /* its next commands run elsewhere */
};

/* True: the call has no keys, or its keys are on this lcore. */
bool serve_is_ours(const struct serve *serve, const struct call *call);
bool serve_runs_here(struct serve *serve, const struct call *call);
/* The stricter of CLIENT PAUSE and a manual failover. */
enum pause_level serve_pause_level(const struct serve *serve);
bool serve_client_stopped(const struct client *client);
/* Ends the client when this turn's groups have run. The first reason stays. */
void serve_mark_end(struct serve *serve, struct client *client, enum client_end end);
void serve_end_marked(struct serve *serve, uint64_t now_us);
/* Sends the reply to a protocol error, then ends the client. */
void serve_end_broken(struct serve *serve, struct client *client);
void serve_run_group(struct serve *serve);
/* Parses the next command of the source. Its arguments lie at the free end of serve->args. */
enum resp_status serve_parse(struct serve *serve, struct client *client, struct span source,
			     struct call *call, struct resp_command *command);
/* Does everything that can be done for the client now. */
void serve_pump(struct serve *serve, struct client *client);
/* The client goes on with what it has sent in the next turn. */
void serve_put_off(struct client *client);

/* serve_remote.c. Runs the calls here. False: it waits for a key, and is answered later. */
bool serve_remote_call(struct serve *serve, struct remote_call *p);
/* The remote call's client has left (remote_call.h Q3). */
void serve_leave(struct serve *serve, struct remote_call *p);
/* Called after everything that could be done for the client: if its peer has sent a FIN, it ends
 * now, or when its remote call is back. */
void serve_end_half_closed(struct serve *serve, struct client *client);
/* All its calls have replies: returns the remote call to its home lcore. */
void serve_answer(struct serve *serve, struct remote_call *p);
/* Runs the client's earlier commands, then sends this one off in a remote call. The client is
 * parked, and its arguments stay where they are (R2). */
enum pump serve_park(struct serve *serve, struct client *client, const struct call *call,
		     const struct resp_command *command);
/* Sends a remote call to the lcore that serves it, or lets it wait for the barrier. */
void serve_send_off(struct serve *serve, struct remote_call *p);
/* Parses the command that follows those of a parked client, without taking it. Returns false if
 * its source has no further whole command. */
bool serve_parse_next(struct serve *serve, struct client *client, struct call *call,
		      struct resp_command *command);
/* Makes an empty remote call for the client, with room for args arguments. NULL: no memory. */
struct remote_call *serve_new_remote_call(struct serve *serve, struct client *client,
					  uint32_t args);
/* Mails a remote call to the other data lcore that owns its keys. */
void serve_send_calls(struct serve *serve, struct remote_call *p);
/* These are the steps of serve_deliver(). The first makes the replies wait for the replication
 * stream, the second writes their next size bytes, and the third lets the client go on, or ends it
 * if a command was not answered. */
void serve_cork_calls(struct serve *serve, const struct remote_call *p);
void serve_write_replies(struct serve *serve, struct remote_call *p, size_t size);
void serve_unpark(struct serve *serve, struct client *client, bool answered);
/* Called at home: the replies go to the client, which goes on. */
void serve_deliver(struct serve *serve, struct remote_call *p);
/* Delivers the replies in serve->acted, or sends them to their clients' lcores. */
void serve_return_acted(struct serve *serve);
/* Runs a remote call of another lcore. */
void serve_others(struct serve *serve, struct remote_call *p);
/* Returns whether CLIENT KILL has hit the call's client: ours, or any inside a barrier. */
bool serve_is_killed(const struct remote_call *p);
/* Returns a remote call without replies, because its client has left. */
void serve_return_unanswered(struct serve *serve, struct remote_call *p);
/* Sends a remote call on to a lcore, after all that its commands have done here. */
void serve_pass_on(struct serve *serve, struct remote_call *p, unsigned to);
/* A reply has been sent: its memory goes back to the lcore that made it (remote_call.h Q4). */
void serve_part_done(void *serve, void *part);
/* Does the same for all parts of a list that will not be sent. */
void serve_drop_parts(struct serve *serve, struct remote_parts *parts);

/* serve_scatter.c. Returns whether the commands behind p's first one may run at the same time. */
bool serve_may_scatter(struct serve *serve, const struct remote_call *p);
/* Adds them to p and to remote calls for other lcores, and sends all off. */
void serve_scatter(struct serve *serve, struct remote_call *first);
/* serve_deliver() for a remote call of a scatter: when it is the last, the client goes on. */
void serve_collect(struct serve *serve, struct remote_call *back);

/* serve_gather.c. At home, before a call of ROUTE_GATHER leaves. False: no memory. */
bool serve_begin_gather(struct serve *serve, struct remote_call *p);
/* On each lcore that it reaches: adds this one's share, and sends it on. */
void serve_gather(struct serve *serve, struct remote_call *p);
/* Discards what the lcores have written for the call. */
void serve_drop_gathered(struct serve *serve, struct remote_call *p);
void serve_end_gather(struct serve *serve, struct remote_call *p); /* at home */

/* serve_wait.c. All writes of the client lie below the stream's current end, so WAIT waits for that
 * offset. A client that has sent no command before waits for offset 0, as in Redis. Wrong arguments
 * are answered at once, by the handler. */
void serve_begin_wait(struct serve *serve, struct remote_call *p);
void serve_answer_waits(struct serve *serve, uint64_t now_us);
/* SAVE and SHUTDOWN have begun in this barrier, and are answered when it is known how they end.
 * False: it is another command. */
bool serve_await_save(struct serve *serve, struct remote_call *p);
void serve_answer_saves(struct serve *serve);

/* serve.c. Creates the client of a new connection, or refuses it. */
void serve_accept(struct serve *serve, struct conn *conn, uint64_t now_us);

/* serve_pipeline.c. True: p, which is full or ends where another lcore's keys begin, is taken over,
 * and runs inside the barrier with what follows it. */
bool serve_begin_pipeline(struct serve *serve, struct remote_call *p, size_t size);
/* Returns whether p's client has a long pipeline of commands of about this size while lcores share
 * cores, where each remote call waits for the kernel's scheduler. */
bool serve_prefers_barrier(const struct serve *serve, const struct remote_call *p, size_t size);
/* Runs the waiting pipelines. Call it inside the barrier. */
void serve_run_pipelines(struct serve *serve);
/* Returns whether a pipeline's call that needs other lcores may run in this barrier. */
bool serve_runs_in_pipeline(struct serve *serve, const struct call *call);
/* Routes a call for another lcore into this barrier, if serve_runs_in_pipeline() allows it. */
void serve_route_in_pipeline(struct serve *serve, struct call *call);
/*
 * Returns false if a running pipeline must leave this call to the next turn, because it may take
 * long or enough calls have run.
 */
bool serve_pipeline_goes_on(struct serve *serve, struct client *client, const struct call *call);

/* serve_busy.c. Once a turn: refuses calls that wait for the barrier while a script keeps it. */
void serve_refuse_acting(struct serve *serve);

/* serve_pause.c. True: one of the calls has to wait. list: serve->paused or serve->held. */
bool serve_is_paused(struct serve *serve, const struct remote_call *p, enum pause_level level);
void serve_pause(struct serve *serve, struct remote_call *p, struct remote_call_list *list);
/* Once a turn: returns paused calls whose clients have left. */
void serve_drop_left(struct serve *serve, uint64_t now_us);

/* serve_cork.c. Called before a command runs whose reply must not leave before the stream, or
 * before such replies of another lcore are queued. */
void serve_cork(struct serve *serve, struct client *client, const struct call *call);
/* True: the client's next commands have to wait for another turn. */
bool serve_cork_ends_turn(struct serve *serve, const struct client *client);
void serve_forget_cork(struct serve *serve, struct client *client); /* the client ends */
uint64_t serve_cork_next_at(const struct serve *serve);
