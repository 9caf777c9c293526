/* app/serve/serve_internal.h - the functions that this folder's files share. A comment that begins
 * with a file's name says where the functions from there on are; the first are in serve.c. */
#pragma once
#include "app/serve/serve.h"

#define SERVE_POLL_US   5000   /* how often to poll what no mail announces */
#define SERVE_RETRY_US  50     /* the shortest sleep while something waits for a slot */
#define SERVE_LIMITS_US 250000 /* how often clients are checked against the soft output limit */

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
/* Ends a client whose peer has sent a FIN: now, or when its commands have run. Call it after
 * serve_pump(). */
void serve_end_half_closed(struct serve *serve, struct client *client);

/* route.c. Runs the call of p on this lcore, which holds its locks. Returns false if it has
 * blocked on a key; then it is answered later. */
bool serve_remote_call(struct serve *serve, struct remote_call *p);
/* Takes a command out of the client's input as a remote call, and starts that. Nothing of the
 * client is parsed until it is back, and the arguments stay where they are (R2). */
void serve_set_apart(struct serve *serve, struct client *client, const struct call *call,
		     const struct resp_command *command);
/* Identifies a remote call again, after it has waited, and starts it. */
void serve_start_again(struct serve *serve, struct remote_call *p);
/* Records that the remote call's client has left (remote_call.h Q3). */
void serve_leave(struct serve *serve, struct remote_call *p);

/* deliver.c. Mails a remote call to p->to, now or when there is room (R3). */
void serve_post(struct serve *serve, struct remote_call *p);
/* Sends a remote call on to a lcore, after all that its commands have done here. */
void serve_pass_on(struct serve *serve, struct remote_call *p, unsigned to);
/* Returns a remote call to its home lcore, once all its calls have replies. */
void serve_answer(struct serve *serve, struct remote_call *p);
/* Does the same without replies, because its client has left. */
void serve_return_unanswered(struct serve *serve, struct remote_call *p);
/* Gives the replies to the client, frees the remote call, and resumes the client. Call it at
 * home. */
void serve_deliver(struct serve *serve, struct remote_call *p);
/* Delivers the replies in serve->acted. */
void serve_return_acted(struct serve *serve);
/* Returns a part that has been sent to the lcore that made it (remote_call.h Q4). */
void serve_part_done(void *serve, void *part);
/* Does the same for all parts of a list that will not be sent. */
void serve_drop_parts(struct serve *serve, struct remote_parts *parts);

/* park.c. Takes the locks of a client's call. Returns false if the call cannot run now; then
 * the caller either refuses it as BUSY, or parks its client. */
bool serve_lock(struct serve *serve, struct client *client, const struct call *call);
void serve_park(struct serve *serve, struct client *client);
/* Takes a client out of the parked ones. */
void serve_unpark(struct serve *serve, struct client *client);
/* Lets the parked clients whose slots are free try again. Call it once a turn. */
void serve_retry_parked(struct serve *serve, uint64_t now_us);

/* gather.c. Starts a call of ROUTE_GATHER, at home. Returns false without memory. */
bool serve_begin_gather(struct serve *serve, struct remote_call *p);
/* Adds this lcore's share to the call, and sends it on. */
void serve_gather(struct serve *serve, struct remote_call *p);
/* Discards what the lcores have written for the call. */
void serve_drop_gathered(struct serve *serve, struct remote_call *p);
void serve_end_gather(struct serve *serve, struct remote_call *p); /* at home */

/* wait.c. All writes of the client lie below the stream's current end, so WAIT waits for that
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

/* busy.c. Refuses the calls that wait for the barrier while a long script keeps it. Call it
 * once a turn. */
void serve_refuse_acting(struct serve *serve);
/* Mails a WATCH to the lcore whose BUSY script holds its slot, and returns whether it did. That
 * lcore calls serve_run_lent(). */
bool serve_lend_watch(struct serve *serve, struct remote_call *p);
void serve_run_lent(struct serve *serve, struct remote_call *p);
/* Answers a remote call with -BUSY if that is due, and returns whether it did. */
bool serve_refuse_as_busy(struct serve *serve, struct remote_call *p);

/* pause.c. Lets a call wait for the end of a pause, or of a MIGRATE of its keys. */
void serve_pause(struct serve *serve, struct remote_call *p);
/* Ends paused calls whose clients have left. Call it once a turn. */
void serve_drop_left(struct serve *serve);
/* Returns whether a pause is over, and another lcore has yet to run the calls that it stopped. */
bool serve_others_resume(const struct serve *serve);

/* cork.c. Makes the client's replies wait for the stream if the call may write. Call it
 * before the call runs, or before its reply from another lcore is queued. */
void serve_cork(struct serve *serve, struct client *client, const struct call *call);
/* Returns whether the client's next commands have to wait for another turn. */
bool serve_cork_ends_turn(struct serve *serve, const struct client *client);
void serve_forget_cork(struct serve *serve, struct client *client); /* the client ends */
uint64_t serve_cork_next_at(const struct serve *serve);
