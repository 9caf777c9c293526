/* app/serve/serve_internal.h - the functions that this folder's files share. A comment that begins
 * with a file's name says where the functions from there on are; the first are in serve.c. */
#pragma once
#include "app/serve/serve.h"

#define SERVE_POLL_US   5000   /* how often to poll what no mail announces */
#define SERVE_LIMITS_US 250000 /* how often clients are checked against the soft output limit */

enum pump {
	PUMP_FULL,      /* the group is full: run it and go on */
	PUMP_EXHAUSTED, /* the source is used up */
	PUMP_STARVED,   /* the next command is incomplete */
	PUMP_WIDE,      /* a command with very many arguments */
	PUMP_BROKEN,    /* protocol error */
	PUMP_PARKED,    /* its next commands run elsewhere */
};

/* Returns whether the call has no keys, or its keys are on this lcore. */
bool serve_is_ours(const struct serve *serve, const struct call *call);
bool serve_runs_here(struct serve *serve, const struct call *call);
/* Returns the stricter of the pauses of CLIENT PAUSE and of a manual failover. */
enum pause_level serve_pause_level(const struct serve *serve);
bool serve_client_stopped(const struct client *client);
/* Ends the client when this turn's groups have run. The first reason stays. */
void serve_mark_end(struct serve *serve, struct client *client, enum client_end end);
void serve_end_marked(struct serve *serve, uint64_t now_us);
/* Ends an open client that has no command under way. */
void serve_end_now(struct serve *serve, struct client *client, enum client_end end,
		   uint64_t now_us);
/* Marks clients of class normal to end whose output has exceeded the soft limit for too long. */
void serve_check_limits(struct serve *serve, uint64_t now_us);
/* Sends the reply to a protocol error, then ends the client. */
void serve_end_broken(struct serve *serve, struct client *client);
void serve_run_group(struct serve *serve);
/* Parses the next command of the source. Its arguments lie at the free end of serve->args. */
enum resp_status serve_parse(struct serve *serve, struct client *client, struct span source,
			     struct call *call, struct resp_command *command);
/* Does everything that can be done for the client now. */
void serve_pump(struct serve *serve, struct client *client);
/* Leaves the rest of the client's input for the next turn. */
void serve_put_off(struct client *client);

/* serve_remote.c. Runs the calls here. Returns false if the call has blocked on a key; then it is
 * answered later. */
bool serve_remote_call(struct serve *serve, struct remote_call *p);
/* Records that the remote call's client has left (remote_call.h Q3). */
void serve_leave(struct serve *serve, struct remote_call *p);
/* Ends a client whose peer has sent a FIN: now, or when its remote call is back. Call it after
 * serve_pump(). */
void serve_end_half_closed(struct serve *serve, struct client *client);
/* Returns a remote call to its home lcore, once all its calls have replies. */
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
/* Returns an empty remote call for the client, with room for args arguments, or NULL without
 * memory. */
struct remote_call *serve_new_remote_call(struct serve *serve, struct client *client,
					  uint32_t args);
/* Sends a remote call to the other data lcore that owns its keys, in a batch if it can. */
void serve_send_calls(struct serve *serve, struct remote_call *p);
/* Mails a remote call to p->to, now or when there is room (R3). */
void serve_post(struct serve *serve, struct remote_call *p);
/* Puts the writes made here into the replication stream, and mails what was published. Call it
 * before replies leave for another lcore. */
void serve_flush_effects(struct serve *serve);
/* Runs a remote call that another lcore has sent, or lets it wait for the end of a pause. */
void serve_take_calls(struct serve *serve, struct remote_call *p);
/* These are the steps of serve_deliver(). The first makes the replies wait for the replication
 * stream, the second writes their next size bytes, and the third lets the client go on, or ends it
 * if a command was not answered. */
void serve_cork_calls(struct serve *serve, const struct remote_call *p);
void serve_write_replies(struct serve *serve, struct remote_call *p, size_t size);
void serve_unpark(struct serve *serve, struct client *client, bool answered);
/* Gives the replies to the client, frees the remote call, and resumes the client. Call it at
 * home. */
void serve_deliver(struct serve *serve, struct remote_call *p);
/* Delivers the replies in serve->acted, or sends them to their clients' lcores. */
void serve_return_acted(struct serve *serve);
/* Returns whether CLIENT KILL has hit the call's client: ours, or any inside a barrier. */
bool serve_is_killed(const struct remote_call *p);
/* Returns a remote call without replies, because its client has left. */
void serve_return_unanswered(struct serve *serve, struct remote_call *p);
/* Sends a remote call on to a lcore, after all that its commands have done here. */
void serve_pass_on(struct serve *serve, struct remote_call *p, unsigned to);
/* Returns a part that has been sent to the lcore that made it (remote_call.h Q4). */
void serve_part_done(void *serve, void *part);
/* Does the same for all parts of a list that will not be sent. */
void serve_drop_parts(struct serve *serve, struct remote_parts *parts);

/* serve_batch.c. Adds a remote call that remote_batch_takes() to the next batch for p->to. */
void serve_stage(struct serve *serve, struct remote_call *p);
void serve_send_staged_to(struct serve *serve, unsigned to);
/* Runs another lcore's batch, and returns it. */
void serve_run_batch(struct serve *serve, struct remote_batch *batch);
/* Mails a batch home, or leaves it for serve_post_batches() if the ring is full. */
void serve_return_batch(struct serve *serve, struct remote_batch *batch);
void serve_post_batches(struct serve *serve);
/* Does serve_deliver() for the remote calls of a batch that is back. */
void serve_deliver_batch(struct serve *serve, struct remote_batch *batch);

/* serve_scatter.c. Returns whether the commands behind p's first one may run at the same time. */
bool serve_may_scatter(struct serve *serve, const struct remote_call *p);
/* Adds them to p and to remote calls for other lcores, and sends all off. */
void serve_scatter(struct serve *serve, struct remote_call *first);
/* serve_deliver() for a remote call of a scatter: when it is the last, the client goes on. */
void serve_collect(struct serve *serve, struct remote_call *back);

/* serve_gather.c. Prepares a call of ROUTE_GATHER, at home. Returns false without memory. */
bool serve_begin_gather(struct serve *serve, struct remote_call *p);
/* Adds this lcore's share to the call, and sends it on. */
void serve_gather(struct serve *serve, struct remote_call *p);
/* Discards what the lcores have written for the call. */
void serve_drop_gathered(struct serve *serve, struct remote_call *p);
void serve_end_gather(struct serve *serve, struct remote_call *p); /* at home */

/* serve_wait.c. All writes of the client lie below the stream's current end, so WAIT waits for that
 * offset. A client that has sent no command before waits for offset 0, as in Redis. Wrong arguments
 * are answered at once, by the handler. */
void serve_begin_wait(struct serve *serve, struct remote_call *p);
void serve_answer_waits(struct serve *serve, uint64_t now_us);
/* Queues a SAVE or SHUTDOWN that has begun in this barrier, until its outcome is known. Returns
 * false if the call waits for neither. */
bool serve_await_save(struct serve *serve, struct remote_call *p);
/* Holds back the replies of a call that has changed the configuration since that version, until the
 * control lcore has applied it too. Returns false if the call has changed nothing. */
bool serve_await_config(struct serve *serve, struct remote_call *p, uint64_t version);
void serve_answer_saves(struct serve *serve);

/* serve.c. Creates the client of a new connection, or refuses it. */
void serve_accept(struct serve *serve, struct conn *conn, uint64_t now_us);

/* serve_pipeline.c. Takes over p if it is worth running inside the barrier with the commands that
 * follow it, and returns whether it did. size is the bytes of its first command. */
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

/* serve_busy.c. Refuses the calls that wait for the barrier while a long script keeps it. Call it
 * once a turn. */
void serve_refuse_acting(struct serve *serve);

/* serve_pause.c. The first returns whether one of the calls has to wait. The second queues them on
 * list, which is serve->paused or serve->paused_remote. */
bool serve_is_paused(struct serve *serve, const struct remote_call *p, enum pause_level level);
void serve_pause(struct serve *serve, struct remote_call *p, struct remote_call_list *list);
/* Sends paused calls home whose clients have left. Call it once a turn. */
void serve_drop_left(struct serve *serve, uint64_t now_us);

/* serve_cork.c. Makes the client's replies wait for the stream if the call may write. Call it
 * before the call runs, or before its reply from another lcore is queued. */
void serve_cork(struct serve *serve, struct client *client, const struct call *call);
/* Returns whether the client's next commands have to wait for another turn. */
bool serve_cork_ends_turn(struct serve *serve, const struct client *client);
void serve_forget_cork(struct serve *serve, struct client *client); /* the client ends */
uint64_t serve_cork_next_at(const struct serve *serve);
